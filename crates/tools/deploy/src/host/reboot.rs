//! The steps around a host's reboot.

use super::cluster::Ceph;
use super::members;
use super::system::{TIMEOUT, exists, run, wait};
use anyhow::Context;

/// `/run` is empty again after a boot.
const MARK: &str = "/run/loligo-rebooting";

pub fn is_pending() -> bool {
    exists(MARK)
}

/// The reboot comes a moment later, so that this step can answer.
pub fn begin() -> anyhow::Result<()> {
    run(&["systemd-run", "--on-active=1", "--timer-property=AccuracySec=100ms", "systemctl", "reboot"])?;
    std::fs::write(MARK, "").context(MARK)
}

pub fn drain(host: &str) -> anyhow::Result<()> {
    members::operate(&["host", "drain", host])
}

/// A fence may stand for some minutes after the host is back.
pub fn give_back(host: &str) -> anyhow::Result<()> {
    wait(TIMEOUT * 5, || members::operate(&["host", "enable", host, "--drained"]))
}

fn with_osds(command: &[&str], ids: &[u32]) -> anyhow::Result<()> {
    let ceph = Ceph::admin()?;
    let names = Vec::from_iter(ids.iter().map(|id| format!("osd.{id}")));
    let line = Vec::from_iter(command.iter().copied().chain(names.iter().map(String::as_str)));
    wait(TIMEOUT, || ceph.run(&line)).map(drop)
}

pub fn spare_osds(ids: &[u32]) -> anyhow::Result<()> {
    with_osds(&["osd", "ok-to-stop"], ids)?;
    with_osds(&["osd", "set-group", "noout"], ids)
}

pub fn release_osds(ids: &[u32]) -> anyhow::Result<()> {
    with_osds(&["osd", "unset-group", "noout"], ids)
}
