//! The statistics of a guest that does nothing: each of its devices is there, and has counted 0.

use crate::values::{Param, Value};
use crate::xml::{DeviceName, Element, ObservedDomain};

/// By the description of the running guest.
pub(super) fn of(domain: &Element) -> Vec<Param> {
    let number = |name| domain.child(name).and_then(|child| child.text.parse::<u64>().ok()).unwrap_or(0);
    let mut params = Vec::new();
    let mut add = |field: String, value| params.push(Param { field, value });
    (0..number("vcpu")).for_each(|n| add(format!("vcpu.{n}.time"), Value::Ulong(0)));
    for name in ["current", "maximum"] {
        add(format!("balloon.{name}"), Value::Ulong(number("memory")));
    }

    for (n, device) in ObservedDomain::of(domain).devices.into_iter().enumerate() {
        let (kind, name, figures) = match device.name {
            DeviceName::Disk(target) => ("block", target, ["rd.bytes", "wr.bytes"]),
            DeviceName::Interface(_) => ("net", device.source, ["rx.bytes", "tx.bytes"]),
        };
        add(format!("{kind}.{n}.name"), Value::Text(name));
        figures.iter().for_each(|figure| add(format!("{kind}.{n}.{figure}"), Value::Ulong(0)));
    }

    params
}
