//! The steps of a site's shutdown.

use super::system::{exists, read_output, run, say};
use super::units;
use crate::wire::Level;
use deploy_core::{Daemon, Layer};
use host_state::shutdown_order::{self, OrderedGuest};
use std::time::{Duration, Instant};

/// A guest that is still booting misses its power button.
const ASK_AGAIN: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(500);

pub fn halt(layer: Layer) -> anyhow::Result<()> {
    // Unlike a name, a pattern is no error where the unit is not loaded.
    let units: &[&str] = match layer {
        Layer::Stewards => &["loligo-steward@*", "loligo-disks*"],
        Layer::Cloud => &["loligo-cloud*", "loligo-agent*"],
        Layer::Gateways => &["loligo-iscsi*", "loligo-nfs*", "loligo-s3*", "loligo-mirror@*"],
        Layer::FileSystems => &["loligo-mds@*", "ceph-mds@*"],
    };
    run(&[&["systemctl", "stop"], units].concat()).map(drop)
}

/// A libvirtd that hangs must not use up the battery.
fn virsh(words: &[&str]) -> anyhow::Result<String> {
    read_output(&[&["timeout", "30", "virsh", "--quiet", "--connect=qemu:///system"], words].concat())
}

fn guests(flags: &[&str]) -> anyhow::Result<Vec<String>> {
    let names = virsh(&[&["list"], flags].concat())?;
    Ok(names.split_whitespace().map(str::to_owned).collect())
}

/// The guests that have a start order, as the host's agent has last written them down.
pub fn ordered_guests() -> Vec<OrderedGuest> {
    let path = format!("{}/{}", units::home(&Daemon::Agent), shutdown_order::FILE);
    serde_json::from_slice(&std::fs::read(path).unwrap_or_default()).unwrap_or_default()
}

/// A host with the fake hypervisor has no libvirt.
fn has_libvirt() -> bool {
    exists("/usr/bin/virsh")
}

/// Asks the guests that `running` lists to shut down, until it lists none or the time is over.
///
/// A paused guest stays so: it may be in the middle of a volume's switch.
fn await_shutdown(seconds: u64, running: impl Fn() -> anyhow::Result<Vec<String>>) -> anyhow::Result<()> {
    let deadline = Instant::now() + Duration::from_secs(seconds);
    let mut next_request = Instant::now();
    while Instant::now() < deadline {
        let running = running()?;
        if running.is_empty() {
            break;
        }

        if Instant::now() >= next_request {
            say(Level::Progress, &format!("waiting for {}", running.join(", ")));
            // This fails for a guest that has just ended.
            running.iter().for_each(|guest| drop(virsh(&["shutdown", guest])));
            next_request = Instant::now() + ASK_AGAIN;
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}

/// A failure is only a warning, because [`halt_guests`] follows, and asks these guests again.
pub fn halt_first(ids: &[String], seconds: u64) {
    let running = || {
        let mut running = guests(&["--uuid", "--state-running"])?;
        running.retain(|id| ids.contains(id));
        Ok(running)
    };

    if has_libvirt()
        && let Err(e) = await_shutdown(seconds, running)
    {
        say(Level::Warning, &format!("the guests may not shut down in their order: {e:#}"));
    }
}

pub fn halt_guests(seconds: u32) -> anyhow::Result<()> {
    if !has_libvirt() {
        return Ok(());
    }

    await_shutdown(seconds.into(), || guests(&["--name", "--state-running"]))?;
    for guest in guests(&["--name"])? {
        if virsh(&["destroy", &guest]).is_ok() {
            say(Level::Warning, &format!("{guest} has not shut down, so its power was cut"));
        }
    }
    Ok(())
}

/// It comes a moment later, so that a deployer on this host can end its work.
pub fn power_off() -> anyhow::Result<()> {
    run(&["systemd-run", "--on-active=3", "--timer-property=AccuracySec=100ms", "systemctl", "poweroff"])
        .map(drop)
}
