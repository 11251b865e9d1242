//! Runs `smartctl` for the disks of this host's OSDs, which may not do that themselves.

use super::raid::Controller;
use super::system::{entries, put, say};
use super::{setup, smartctl};
use crate::wire::Level;
use anyhow::ensure;
use disk::Drive;
use serde_json::{Value, json};
use std::collections::btree_map::{BTreeMap, Entry};
use std::path::Path;
use steward_core::devices;

/// A disk without an id is a virtual one, or is unknown to udev.
fn drives(osds: &Path) -> Vec<Drive> {
    let mut all: Vec<Drive> = entries(osds).iter().flat_map(|osd| disk::drives_below(osd)).collect();
    all.sort_by(|a, b| a.name.cmp(&b.name));
    all.dedup();
    all.retain(|drive| drive.id.is_some());
    all
}

/// Installs `smartctl` if a disk needs it. A host without a mirror goes on.
pub fn equip_host() {
    if !drives(Path::new("/var/lib/ceph/osd")).is_empty()
        && let Err(e) = setup::apt_install(&["smartmontools"])
    {
        say(Level::Warning, &format!("its disks' health is not watched: {e:#}"));
    }
}

/// The reports of the controllers' disks, which are read once for all volumes.
type Controllers = BTreeMap<Controller, Vec<Value>>;

/// A volume's report has those of all its controller's disks, since only the maker's tool knows which ones
/// it lies on. The disks with the serial numbers `direct` have reports of their own.
fn through_controller(
    drive: &Drive,
    report: Value,
    direct: &[Value],
    controllers: &mut Controllers,
) -> anyhow::Result<Value> {
    let Some(controller) = Controller::of_volume(&drive.name, &report) else { return Ok(report) };
    let disks = match controllers.entry(controller) {
        Entry::Occupied(known) => known.into_mut(),
        Entry::Vacant(new) => new.insert(controller.disks(&node(drive))?),
    };

    let hidden = disks.iter().filter(|disk| !direct.contains(&disk["serial_number"]));
    Ok(devices::volume_report(hidden.cloned().collect()))
}

fn node(drive: &Drive) -> String {
    format!("/dev/{}", drive.name)
}

/// Leaves the disk's report for its OSD. A failure is left there too, so that the steward warns of it.
fn leave(drive: &Drive, result: anyhow::Result<Value>) -> anyhow::Result<()> {
    let report = match &result {
        Ok(report) => report.clone(),
        Err(e) => json!({"error": format!("{e:#}")}),
    };

    // A hypervisor's disk has no health of its own that could be missed.
    let file = drive.report_file();
    if !drive.is_virtual || report.get("smart_status").is_some() {
        put(&file.to_string_lossy(), &report.to_string(), 0o644, "root")?;
    } else if file.exists() {
        std::fs::remove_file(file)?;
    }
    result.map(drop)
}

/// One disk's failure keeps no other from its report.
pub fn collect(osds: &Path) -> anyhow::Result<()> {
    let drives = drives(osds);
    let results = Vec::from_iter(drives.iter().map(|drive| smartctl::report(&[&node(drive)])));
    let serials = results.iter().flatten().filter_map(|report| report.get("serial_number"));
    let direct = Vec::from_iter(serials.cloned());

    let mut controllers = Controllers::new();
    let mut failures = Vec::new();
    for (drive, result) in drives.iter().zip(results) {
        let result = result.and_then(|report| through_controller(drive, report, &direct, &mut controllers));
        if let Err(e) = leave(drive, result) {
            failures.push(format!("{}: {e:#}", drive.name));
        }
    }

    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}
