//! Disks that fail or are worn, each with what finds it in its host.

use crate::Cluster;
use crate::commands::devices::{devices, expectancy, record, slot};
use steward_core::devices::{MONITORING, WORN_PERCENT};
use types::osdmap::state;
use types::servicemap::{HealthCheckMap, HealthStatus};

/// Stock's default of `mgr/devicehealth/warn_threshold`.
const WARN_SECONDS: i64 = 12 * 7 * 86_400;

pub(super) fn checks(c: &Cluster<'_>, out: &mut HealthCheckMap) {
    let has_records =
        c.keys.range("device-".to_owned()..).next().is_some_and(|(key, _)| key.starts_with("device-"));
    if !has_records || c.options.get(MONITORING).is_some_and(|on| on == "false") {
        return;
    }

    let mut failing = Vec::new();
    let mut worn = Vec::new();
    for (id, mut users) in devices(c) {
        // The operator has dealt with the disk of a destroyed OSD.
        users.retain(|(osd, ..)| c.osdmap.state_of(*osd) & state::DESTROYED == 0);
        let (Some(first), mut device) = (users.first(), record(c, &id)) else { continue };
        let end = expectancy(c, &id).and_then(|[from, to]| to.or(from));
        let end = end.filter(|end| end - i64::from(c.now.sec) < WARN_SECONDS).map(schedule::timestamp);
        device.faults.extend(end.map(|end| format!("it is expected to fail by {}", end.strftime("%F"))));

        let daemons = Vec::from_iter(users.iter().map(|(osd, ..)| format!("osd.{osd}"))).join(", ");
        let known = [("serial number", device.serial.as_str()), ("slot", slot(c, first))];
        let known: String =
            known.iter().filter(|(_, v)| !v.is_empty()).map(|(name, v)| format!(", {name} {v}")).collect();
        let disk = format!("{id} ({}:{}{known}; {daemons})", first.1, first.2);
        failing.extend((!device.faults.is_empty()).then(|| format!("{disk}: {}", device.faults.join("; "))));
        let wear = device.wear_percent.filter(|percent| *percent >= WORN_PERCENT);
        worn.extend(wear.map(|percent| format!("{disk} has had {percent}% of its rated writes")));
    }

    for (code, what, detail) in
        [("DEVICE_HEALTH", "expected to fail soon", failing), ("DEVICE_WEAR", "worn", worn)]
    {
        if !detail.is_empty() {
            out.add(
                code,
                HealthStatus::Warn,
                format!("{} device(s) {what}", detail.len()),
                detail.len(),
                detail,
            );
        }
    }
}
