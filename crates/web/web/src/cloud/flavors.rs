//! Flavors as forms offer them.

use super::session::Session;
use crate::Field;
use crate::format::bytes;
use cloud_api::compute::flavors::Flavor;
use http_core::Fault;

/// The extra specs that limit a running server's growth.
pub const MAX_VCPUS: &str = "hw:hotplug_max_vcpus";
pub const MAX_MEMORY: &str = "hw:hotplug_max_memory_mb";
pub const PCI_ALIAS: &str = "pci_passthrough:alias";

/// How far a running server of this flavor can grow, such as `16 vCPU and 64 GiB`.
pub fn room(flavor: &Flavor) -> Option<String> {
    let limit = |key: &str| flavor.extra_specs.get(key)?.parse::<u32>().ok();
    let vcpus = limit(MAX_VCPUS).map(|vcpus| format!("{vcpus} vCPU"));
    let memory = limit(MAX_MEMORY).map(|mib| bytes(u64::from(mib) << 20));

    let limits = Vec::from_iter(vcpus.into_iter().chain(memory));
    (!limits.is_empty()).then(|| limits.join(" and "))
}

fn devices(flavor: &Flavor) -> Option<&str> {
    flavor.extra_specs.get(PCI_ALIAS).map(|value| value.trim()).filter(|value| !value.is_empty())
}

/// Those that the project may use, the smallest first. Those with devices come last, since a form begins
/// at the first, and a drive that was taken by mistake needs cleaning.
pub(super) async fn offered(s: &Session) -> Result<Vec<Flavor>, Fault> {
    let mut flavors = s.api.list::<Flavor>(&[]).await?;
    flavors.sort_by_key(|flavor| (devices(flavor).is_some(), flavor.ram_mib, flavor.vcpus, flavor.disk_gib));
    Ok(flavors)
}

fn label(flavor: &Flavor) -> String {
    let Flavor { summary, vcpus, ram_mib, disk_gib, .. } = flavor;
    let memory = bytes(ram_mib << 20);
    let room = room(flavor).map(|room| format!(", room for {room}")).unwrap_or_default();
    let devices = devices(flavor).map(|devices| format!(", PCI {devices}")).unwrap_or_default();
    format!("{}: {vcpus} vCPU, {memory} memory, {disk_gib} GiB disk{devices}{room}", summary.name)
}

fn choices(flavors: &[Flavor]) -> impl Iterator<Item = (&str, String)> {
    flavors.iter().map(|flavor| (flavor.summary.id.as_str(), label(flavor)))
}

pub(super) fn field(flavors: &[Flavor]) -> Field {
    let hint = if flavors.is_empty() { "There is none yet. An administrator makes them." } else { "" };
    Field::select("flavor", "Flavor", choices(flavors)).hint(hint)
}

/// It begins at the flavor with a name. If that is private or deleted, the user must choose one.
pub(super) fn field_at(flavors: &[Flavor], name: &str) -> Field {
    match flavors.iter().find(|flavor| flavor.summary.name == name) {
        Some(present) => field(flavors).value(present.summary.id.as_str()),
        None => {
            let none = ("", "Choose a flavor".to_owned());
            Field::select("flavor", "Flavor", [none].into_iter().chain(choices(flavors)))
        }
    }
}
