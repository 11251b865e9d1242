//! What a host's processor can run, and what a running guest has got. These decide where a guest can go.
//!
//! A model's name implies features, so only expanded lists can be compared. libvirt's baseline calls expand.

use super::context::JobContext;
use super::power::find_if_exists;
use crate::calls::{BASELINE_EXPANDED, BaselineCpu, BaselineHostCpu, DomainCapabilities, DomainXml};
use crate::command::{Fault, Outcome};
use crate::xml::{self, Element};
use host_state::cpu::{ModelSupport, Processor, is_vmx_detail};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

const ARCH: &str = "x86_64";

fn domain_type(accelerated: bool) -> &'static str {
    if accelerated { "kvm" } else { "qemu" }
}

/// The host's domain capabilities, and its own model.
async fn capabilities(ctx: &JobContext, accelerated: bool) -> Result<(Element, Element), Fault> {
    let arch = Some(ARCH.to_owned());
    let kind = Some(domain_type(accelerated).to_owned());
    let call = DomainCapabilities { emulator: None, arch, machine: None, kind, flags: 0 };
    let capabilities = Element::parse(&ctx.call(call).await?)?;
    let model = xml::host_model(&capabilities);
    let model =
        model.ok_or_else(|| Fault::Precondition("libvirt knows no model of this processor".into()))?;
    Ok((capabilities, model))
}

/// The features of a guest's `<cpu>` on this host.
async fn expand(ctx: &JobContext, domain_type: &str, cpu: &Element) -> Result<BTreeSet<String>, Fault> {
    let arch = Some(ARCH.to_owned());
    let kind = Some(domain_type.to_owned());
    let cpus = vec![cpu.to_xml()];
    let call = BaselineCpu { emulator: None, arch, machine: None, kind, cpus, flags: BASELINE_EXPANDED };
    Ok(xml::cpu_features(&Element::parse(&ctx.call(call).await?)?))
}

/// The features of a named model. [`expand`] would leave out those that this host lacks.
async fn model_features(ctx: &JobContext, model: &str) -> Result<BTreeSet<String>, Fault> {
    let cpu = Element::new("cpu").holding([Element::text("arch", ARCH), Element::text("model", model)]);
    let call = BaselineHostCpu { cpus: vec![cpu.to_xml()], flags: BASELINE_EXPANDED };
    Ok(xml::cpu_features(&Element::parse(&ctx.call(call).await?)?))
}

pub(super) async fn host_features(ctx: &JobContext, accelerated: bool) -> Result<Outcome, Fault> {
    let (_, model) = capabilities(ctx, accelerated).await?;
    expand(ctx, domain_type(accelerated), &model).await.map(Outcome::CpuFeatures)
}

pub(super) async fn processor(ctx: &JobContext, accelerated: bool) -> Result<Outcome, Fault> {
    let (capabilities, own) = capabilities(ctx, accelerated).await?;
    let features = expand(ctx, domain_type(accelerated), &own).await?;
    let mut models = BTreeMap::new();
    for (name, is_usable) in xml::cpu_models(&capabilities) {
        let mut all = match model_features(ctx, &name).await {
            // One model that libvirt cannot expand must not hide the others.
            Err(Fault::Refused(_)) => continue,
            other => other?,
        };
        all.retain(|feature| !is_vmx_detail(feature));

        let missing = if is_usable { BTreeSet::new() } else { &all - &features };
        if missing.len() <= ModelSupport::MISSING_MAX {
            models.insert(name, ModelSupport { features: all.len(), missing });
        }
    }

    let vendor = own.child("vendor").filter(|_| accelerated).map(|vendor| vendor.text.clone());
    Ok(Outcome::Processor(Processor { vendor, features, models }))
}

/// At a start, libvirt writes what QEMU has really given the guest into the running domain's description.
pub(super) async fn guest_features(ctx: &JobContext, uuid: Uuid) -> Result<Outcome, Fault> {
    let Some(domain) = find_if_exists(ctx, uuid).await? else { return Ok(Outcome::Done) };
    let domain = Element::parse(&ctx.call(DomainXml { domain, flags: 0 }).await?)?;
    // Only a domain that runs has an id.
    let cpu = domain.attribute("id").and(domain.child("cpu")).and_then(xml::cpu_definition);
    let Some((cpu, domain_type)) = cpu.zip(domain.attribute("type")) else { return Ok(Outcome::Done) };
    Ok(Outcome::GuestCpu(uuid, expand(ctx, domain_type, &cpu).await?))
}
