//! Runs `smartctl` for the disks of this host's OSDs, which may not do that themselves.

use super::setup;
use super::system::{self, entries, put, say};
use crate::wire::Level;
use anyhow::{Context, ensure};
use disk::Drive;
use serde_json::Value;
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

fn report(drive: &Drive) -> anyhow::Result<()> {
    // Its exit code has a bit for each kind of finding, and a dying disk may never answer.
    let output = system::output(
        &["timeout", "60", "smartctl", "-x", "--json=c", &format!("/dev/{}", drive.name)],
        Stdio::null(),
    )?;
    let text = String::from_utf8_lossy(&output.stdout);
    serde_json::from_str::<Value>(&text)
        .with_context(|| format!("smartctl: {}", String::from_utf8_lossy(&output.stderr).trim()))?;
    put(&drive.report_file().to_string_lossy(), &text, 0o644, "root")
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
