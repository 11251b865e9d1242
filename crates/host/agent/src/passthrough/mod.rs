//! PCI passthrough on a host.
//!
//! - `inventory`: the devices, by sysfs. `host_use`: whether the host needs one itself.
//! - `vfio`: takes devices from the host's drivers, and gives them back.
//!
//! A driver can take seconds to let go of a device, and a dying drive never answers. So a thread does all that.

mod host_use;
mod inventory;
#[cfg(test)]
mod tests;
mod vfio;

use crate::folder::Folder;
use host_state::DesiredHostState;
use host_state::pci::{DEVICES_MAX, PciAssignment, PciDevice};
use inventory::Root;
use libvirt::core::Ticket;
use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use uuid::Uuid;
use vfio::Vfio;

const SCAN_INTERVAL: Duration = Duration::from_secs(20);
/// The drives of a device that has come back appear a moment later.
const SCAN_DELAY: Duration = Duration::from_secs(2);

/// The devices of each server that has some.
type Assignments = BTreeMap<Uuid, Vec<PciAssignment>>;

enum Request {
    Keep(Assignments),
    Prepare(Ticket, Uuid),
}

#[derive(Debug)]
pub enum PciEvent {
    /// The host's devices have changed.
    Inventory(Vec<PciDevice>),
    /// The start with this ticket may go on, or fails for this reason.
    Prepared(Ticket, Uuid, Result<(), String>),
}

/// The agent's end of the thread.
pub struct Passthrough {
    /// `None` until the cloud has wanted the first report.
    assignments: Option<Assignments>,
    requests: Sender<Request>,
    events: UnboundedReceiver<PciEvent>,
}

impl Passthrough {
    pub fn start(folder: &Folder) -> std::io::Result<Passthrough> {
        let (requests, request_receiver) = std::sync::mpsc::channel();
        let (event_sender, events) = unbounded_channel();
        let root = Root("/".into());
        let worker = Worker {
            vfio: Vfio::new(root.clone(), folder.pci_functions()),
            root,
            assignments: Assignments::new(),
            reported: None,
            events: event_sender,
        };

        std::thread::Builder::new()
            .name("passthrough".into())
            .spawn(move || worker.run(&request_receiver))?;
        Ok(Passthrough { assignments: None, requests, events })
    }

    pub fn set_desired(&mut self, desired: &DesiredHostState) {
        let servers = desired.servers.iter().filter(|server| !server.hardware.pci_devices.is_empty());
        let assignments: Assignments = servers
            .filter_map(|server| Some((server.id.parse().ok()?, server.hardware.pci_devices.clone())))
            .collect();

        if desired.reports_pci && self.assignments.as_ref() != Some(&assignments) {
            self.assignments = Some(assignments.clone());
            drop(self.requests.send(Request::Keep(assignments)));
        }
    }

    /// True if a server's start must wait for [`PciEvent::Prepared`].
    pub fn delays_start(&self, ticket: Ticket, server: Uuid) -> bool {
        let has_devices = self.assignments.as_ref().is_some_and(|all| all.contains_key(&server));
        has_devices && self.requests.send(Request::Prepare(ticket, server)).is_ok()
    }

    pub async fn next(&mut self) -> Option<PciEvent> {
        self.events.recv().await
    }
}

struct Worker {
    root: Root,
    vfio: Vfio,
    assignments: Assignments,
    reported: Option<Vec<PciDevice>>,
    events: UnboundedSender<PciEvent>,
}

impl Worker {
    fn run(mut self, requests: &Receiver<Request>) {
        // Before the cloud has spoken, nobody knows which devices may go back to the host.
        let mut request = requests.recv().map_err(|_| RecvTimeoutError::Disconnected);
        loop {
            match request {
                Ok(Request::Keep(assignments)) => self.keep(assignments),
                Ok(Request::Prepare(ticket, server)) => {
                    let result = self.take(server).map_err(|e| format!("{e:#}"));
                    drop(self.events.send(PciEvent::Prepared(ticket, server, result)));
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }

            let kept = self.assignments.values().flatten().flat_map(|assignment| &assignment.functions);
            let has_released = self.vfio.release_all_but(&kept.map(|function| function.address).collect());
            if !has_released {
                self.report();
            }
            request = requests.recv_timeout(if has_released { SCAN_DELAY } else { SCAN_INTERVAL });
        }
    }

    /// A stopped server keeps its devices from the host, too. Otherwise the host would activate the volumes and
    /// arrays that the guest has made on its drives.
    fn keep(&mut self, assignments: Assignments) {
        self.assignments = assignments;
        for server in Vec::from_iter(self.assignments.keys().copied()) {
            if let Err(e) = self.take(server) {
                tracing::warn!("server {server} cannot start: {e:#}");
            }
        }
    }

    fn take(&mut self, server: Uuid) -> anyhow::Result<()> {
        let assignments = self.assignments.get(&server).into_iter().flatten();
        assignments.into_iter().try_for_each(|assignment| self.vfio.take(assignment))
    }

    fn report(&mut self) {
        let mut devices = inventory::scan(&self.root);
        let count = devices.len();
        devices.truncate(DEVICES_MAX);
        if self.reported.as_ref() == Some(&devices) {
            return;
        }

        if count > DEVICES_MAX {
            tracing::warn!(
                "of the host's {count} PCI devices, only the first {DEVICES_MAX} can be passed through"
            );
        }
        self.reported = Some(devices.clone());
        drop(self.events.send(PciEvent::Inventory(devices)));
    }
}
