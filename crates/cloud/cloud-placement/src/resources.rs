//! Classes of resources, what a host has of each, and what a server takes.

use cloud_state::compute::{Host, Used};
use http_core::Fault;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// The classes that hosts have. Stock knows many more, for devices.
pub const CLASSES: &[&str] = &["VCPU", "MEMORY_MB", "DISK_GB"];
/// Traits that every host has: what its agent and libvirt can do.
pub const TRAITS: &[&str] = &[
    "COMPUTE_NODE",
    "COMPUTE_DEVICE_TAGGING",
    "COMPUTE_IMAGE_TYPE_ISO",
    "COMPUTE_IMAGE_TYPE_RAW",
    "COMPUTE_NET_ATTACH_INTERFACE",
    "COMPUTE_NET_VIF_MODEL_VIRTIO",
    "COMPUTE_STORAGE_BUS_VIRTIO",
    "COMPUTE_VOLUME_EXTEND",
];

/// Total, kept back, and the factor by which more is given out than there is.
pub fn inventory(h: &Host, class: &str) -> Option<(u64, u64, f64)> {
    let f = h.facts.as_ref()?;
    let (total, reserved, ratio) = match class {
        "VCPU" => (f.vcpus.into(), h.reserved.cpus.into(), h.ratios.cpu_allocation_ratio.into()),
        "MEMORY_MB" => (f.memory_mib, h.reserved.memory_mib, h.ratios.ram_allocation_ratio.into()),
        // (Disks are thin, and in a cluster that all hosts share: how full it is, only Ceph knows.)
        "DISK_GB" => (f.disk_gib, 0, 16.0),
        _ => return None,
    };
    (total > 0).then_some((total, reserved, ratio))
}

pub fn inventory_json(h: &Host, class: &str) -> Option<Value> {
    let (total, reserved, ratio) = inventory(h, class)?;
    Some(json!({
        "total": total, "reserved": reserved, "min_unit": 1, "max_unit": total, "step_size": 1,
        "allocation_ratio": ratio,
    }))
}

/// So much can be taken of a class.
pub fn capacity(h: &Host, class: &str) -> u64 {
    inventory(h, class)
        .map_or(0, |(total, reserved, ratio)| (total.saturating_sub(reserved) as f64 * ratio) as u64)
}

pub fn of(used: &Used, class: &str) -> u64 {
    match class {
        "VCPU" => used.vcpus.into(),
        "MEMORY_MB" => used.ram_mib,
        "DISK_GB" => used.disk_gib,
        _ => 0,
    }
}

/// All classes of which something is taken; or all, with zeros.
pub fn amounts(used: &Used, with_zeros: bool) -> Value {
    let all = CLASSES.iter().map(|c| ((*c).to_owned(), of(used, c))).filter(|(_, n)| with_zeros || *n > 0);
    Value::Object(all.map(|(c, n)| (c, n.into())).collect::<Map<_, _>>())
}

/// `VCPU:1,MEMORY_MB:192`.
pub fn parse_resources(text: &str) -> Result<BTreeMap<String, u64>, Fault> {
    let one = |part: &str| {
        let (class, n) = part.split_once(':')?;
        Some((class.to_owned(), n.parse().ok().filter(|n| *n > 0)?))
    };
    let all: Option<BTreeMap<String, u64>> = text.split(',').map(one).collect();
    all.ok_or_else(|| Fault::bad_request(format!("Badly formed resources parameter. Expected resources query string parameter in form: ?resources=VCPU:2,MEMORY_MB:1024. Got: {text}.")))
}

/// Traits that a host must have, and must not have: `A,!B`.
pub fn fits(h: &Host, required: &str) -> bool {
    let own = h.facts.iter().flat_map(|f| &f.traits).map(String::as_str);
    let mut all: Vec<&str> = TRAITS.iter().copied().chain(own).collect();

    // (Nova asks for hosts without this one, so that none is taken that is switched off.)
    all.extend((!h.enabled).then_some("COMPUTE_STATUS_DISABLED"));
    required.split(',').filter(|t| !t.is_empty()).all(|t| match t.strip_prefix('!') {
        Some(not) => !all.contains(&not),
        None => all.contains(&t),
    })
}
