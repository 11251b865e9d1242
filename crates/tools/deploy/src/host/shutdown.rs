//! The steps of a site's shutdown.

use super::system::{exists, read_output, run, say};
use crate::wire::Level;
use deploy_core::Layer;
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

fn guests(filter: &[&str]) -> anyhow::Result<Vec<String>> {
    let names = virsh(&[&["list", "--name"], filter].concat())?;
    Ok(names.lines().filter(|name| !name.is_empty()).map(str::to_owned).collect())
}

pub fn halt_guests(seconds: u32) -> anyhow::Result<()> {
    // A host with the fake hypervisor has no libvirt.
    if !exists("/usr/bin/virsh") {
        return Ok(());
    }

    // A paused guest stays so: it may be in the middle of a volume's switch.
    let deadline = Instant::now() + Duration::from_secs(seconds.into());
    let mut next_request = Instant::now();
    while Instant::now() < deadline {
        let running = guests(&["--state-running"])?;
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

    for guest in guests(&[])? {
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
