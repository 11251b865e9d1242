//! Runs `smartctl` for the disks of this host's OSDs, which may not do that themselves.

use super::setup;
use super::system::{self, entries, put, say};
use crate::wire::Level;
use anyhow::{Context, ensure};
use disk::Drive;
use serde_json::{Value, json};
use std::path::Path;
use std::process::Stdio;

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

fn smartctl(drive: &Drive) -> anyhow::Result<Value> {
    // Its exit code has a bit for each kind of finding, and a dying disk may never answer.
    let output = system::output(
        &["timeout", "60", "smartctl", "-x", "--json=c", &format!("/dev/{}", drive.name)],
        Stdio::null(),
    )?;
    serde_json::from_str(&String::from_utf8_lossy(&output.stdout)).ok().with_context(|| {
        let message = String::from_utf8_lossy(&output.stderr);
        format!("smartctl gives no report ({}) {}", output.status, message.trim())
    })
}

/// Leaves the disk's report for its OSD. A failure is left there too, so that the steward warns of it.
fn report(drive: &Drive) -> anyhow::Result<()> {
    let result = smartctl(drive);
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
    let failures = drives(osds)
        .into_iter()
        .filter_map(|drive| Some(format!("{}: {:#}", drive.name, report(&drive).err()?)));
    let failures: Vec<String> = failures.collect();
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}
