//! [`leave`]: takes a stopped agent's domains, key and networks off its host.

use crate::folder::Folder;
use crate::hypervisor::timeouts;
use crate::key;
use anyhow::{Context, bail};
use host_state::shutdown_order::{self, OrderedGuest};
use hostnet::Kernel;
use libvirt::Libvirt;
use libvirt::core::{Fault, Hypervisor, Report, Stop, VirtCommand};
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

/// A guest has so long to shut down. (Nova's `shutdown_timeout`.)
const SHUTDOWN: Duration = Duration::from_secs(60);

/// Gives commands side by side, and waits for all of them.
async fn all(libvirt: &mut Libvirt, commands: impl IntoIterator<Item = VirtCommand>) -> anyhow::Result<()> {
    let mut open = 0;
    for command in commands {
        open += 1;
        libvirt.submit(Duration::ZERO, open, command);
    }

    while open > 0 {
        match libvirt.next().await {
            Report::Done(_, Ok(_) | Err(Fault::NoDomain(_))) => open -= 1,
            Report::Done(_, Err(fault)) => return Err(fault.into()),
            Report::Lost(why) => bail!("libvirt does not answer: {why}"),
            Report::Connected(_) | Report::Event(_) => {}
        }
    }

    Ok(())
}

/// An agent that has never had a desired state has left no file.
fn ordered_guests(folder: &Folder) -> Vec<OrderedGuest> {
    let text = std::fs::read(folder.start_orders()).unwrap_or_default();
    serde_json::from_slice(&text).unwrap_or_default()
}

/// Shuts the guests down, and removes all that the agent made on the host. The arguments are the agent's
/// `--dir`, `--connect` and `--tag`. The disks stay, so the next agent brings the servers back.
///
/// # Errors
/// When libvirt or the kernel refuse something. The call can be repeated.
pub async fn leave(dir: &Path, connect: &str, tag: &str) -> anyhow::Result<()> {
    let folder = Folder(dir.to_owned());
    let servers = folder.all();

    // Else the next agent would leave off the guests that shut down now, should this call be interrupted.
    remove_if_exists(&folder.run_records()).context("cannot remove the guests' records")?;

    let mut libvirt = Libvirt::start(connect.parse()?, timeouts());
    for stage in shutdown_order::early_stages(&ordered_guests(&folder), SHUTDOWN) {
        // A stop cuts the power when its time is over, so the stage's shorter timeout does not apply.
        let guests = stage.guests.iter().filter_map(|id| id.parse().ok());
        let stops = guests.map(|id| VirtCommand::Stop(id, Stop::Guest(SHUTDOWN)));
        all(&mut libvirt, stops).await.context("cannot stop the servers")?;
    }

    let stops = servers.iter().map(|id| VirtCommand::Stop(*id, Stop::Guest(SHUTDOWN)));
    all(&mut libvirt, stops).await.context("cannot stop the servers")?;

    let removals =
        servers.iter().map(|id| VirtCommand::Remove(*id)).chain([VirtCommand::Forget(key::uuid(tag))]);
    all(&mut libvirt, removals).await.context("cannot remove the servers' domains")?;
    Kernel::new(tag)?.remove_all().context("cannot remove the cloud's networks")?;
    hostnet::await_guards_end(tag).context("cannot list the host's filters")?;
    remove_if_exists(&folder.filters()).context("cannot remove the saved filters")
}

fn remove_if_exists(file: &Path) -> std::io::Result<()> {
    match std::fs::remove_file(file) {
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}
