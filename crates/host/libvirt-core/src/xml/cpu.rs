//! The `<cpu>` of a domain, and the processor that a host's domain capabilities describe.

use super::Element;
use host_state::cpu::CustomCpu;
use host_state::hardware::{CpuModel, Hardware};
use std::collections::BTreeSet;

/// x86-64-v2 and no more: AVX is slow to emulate. So is the page table isolation that guests turn on for
/// Intel's models.
const EMULATED: (&str, [&str; 3]) = ("Opteron_G3", ["ssse3", "sse4.1", "sse4.2"]);

/// A domain's `<cpu>`, without its topology.
pub(super) fn of_domain(hardware: &Hardware, accelerated: bool) -> Element {
    let cpu = Element::new("cpu");
    if hardware.cpu == CpuModel::Qemu64 {
        return cpu;
    }

    let CustomCpu { mut model, mut flags } = hardware.custom_cpu.clone().unwrap_or_default();
    if model.is_none() && !accelerated {
        model = Some(EMULATED.0.to_owned());
        for name in EMULATED.1 {
            flags.entry(name.to_owned()).or_insert(true);
        }
    }

    let cpu = match model {
        None => cpu.with("mode", "host-model"),
        // libvirt's own check refuses models that QEMU calls usable, where the two define them differently.
        // It still records what the guest has got, and demands exactly that in a migration.
        Some(model) => {
            cpu.with("mode", "custom").with("check", "none").holding([Element::text("model", model)])
        }
    };

    cpu.holding(flags.into_iter().map(|(name, is_on)| {
        Element::new("feature").with("policy", if is_on { "require" } else { "disable" }).with("name", name)
    }))
}

fn mode<'a>(capabilities: &'a Element, name: &str) -> Option<&'a Element> {
    capabilities.child("cpu")?.children.iter().find(|mode| mode.attribute("name") == Some(name))
}

/// A `<cpu>` with only the model, vendor and features that an element has.
pub fn cpu_definition(of: &Element) -> Option<Element> {
    of.child("model")?;
    let parts = of.children.iter().filter(|c| matches!(c.name.as_str(), "model" | "vendor" | "feature"));
    Some(Element::new("cpu").holding(parts.cloned()))
}

/// The `<cpu>` that `host-model` stands for, out of a host's domain capabilities.
pub fn host_model(capabilities: &Element) -> Option<Element> {
    cpu_definition(mode(capabilities, "host-model")?)
}

/// The named models in a host's domain capabilities, each with true if QEMU can run it as it is.
pub fn cpu_models(capabilities: &Element) -> Vec<(String, bool)> {
    let models = mode(capabilities, "custom").into_iter().flat_map(|mode| &mode.children);
    let models = models.filter(|model| model.name == "model");
    models.map(|model| (model.text.clone(), model.attribute("usable") == Some("yes"))).collect()
}

/// The features that a `<cpu>` requires by name.
pub fn cpu_features(cpu: &Element) -> BTreeSet<String> {
    let required = cpu.children.iter().filter(|c| c.attribute("policy") == Some("require"));
    required.filter_map(|feature| feature.attribute("name")).map(str::to_owned).collect()
}
