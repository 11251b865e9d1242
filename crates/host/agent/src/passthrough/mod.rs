//! PCI passthrough on a host.
//!
//! - `inventory`: the devices, by sysfs. `host_use`: whether the host needs one itself.
//! - `vfio`: takes devices from the host's drivers, and gives them back.
//!
//! A driver can take seconds to let go of a device, and a dying drive never answers. So a thread does that.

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

enum Request {
    /// All devices that servers have claimed.
    Keep(Vec<PciAssignment>),
    /// Those of a server that is about to start.
    Prepare(Ticket, Uuid, Vec<PciAssignment>),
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
    /// As [`DesiredHostState::pci_claims`].
    claims: Option<Vec<PciAssignment>>,
    /// The devices of each server that has some.
    assignments: BTreeMap<Uuid, Vec<PciAssignment>>,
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
            claims: Vec::new(),
            reported: None,
            events: event_sender,
        };

        std::thread::Builder::new()
            .name("passthrough".into())
            .spawn(move || worker.run(&request_receiver))?;
        Ok(Passthrough { claims: None, assignments: BTreeMap::new(), requests, events })
    }

    pub fn set_desired(&mut self, desired: &DesiredHostState) {
        let servers = desired.servers.iter().filter(|server| !server.hardware.pci_devices.is_empty());
        self.assignments = servers
            .filter_map(|server| Some((server.id.parse().ok()?, server.hardware.pci_devices.clone())))
            .collect();

        if let Some(claims) = desired.pci_claims.as_ref().filter(|_| desired.pci_claims != self.claims) {
            self.claims = Some(claims.clone());
            drop(self.requests.send(Request::Keep(claims.clone())));
        }
    }

    /// True if a server's start must wait for [`PciEvent::Prepared`].
    pub fn delays_start(&self, ticket: Ticket, server: Uuid) -> bool {
        let Some(devices) = self.assignments.get(&server) else { return false };
        self.requests
            .send(Request::Prepare(ticket, server, devices.clone()))
            .expect("the thread outlives us");
        true
    }

    pub async fn next(&mut self) -> Option<PciEvent> {
        self.events.recv().await
    }
}

struct Worker {
    root: Root,
    vfio: Vfio,
    claims: Vec<PciAssignment>,
    reported: Option<Vec<PciDevice>>,
    events: UnboundedSender<PciEvent>,
}

impl Worker {
    fn run(mut self, requests: &Receiver<Request>) {
        // Before the cloud has spoken, nobody knows which devices may go back to the host.
        let mut request = requests.recv().map_err(|_| RecvTimeoutError::Disconnected);
        loop {
            match request {
                Ok(Request::Keep(claims)) => self.keep(claims),
                Ok(Request::Prepare(ticket, server, devices)) => {
                    let result = devices.iter().try_for_each(|device| self.vfio.take(device));
                    let result = result.map_err(|e| format!("{e:#}"));
                    drop(self.events.send(PciEvent::Prepared(ticket, server, result)));
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }

            let kept = self.claims.iter().flat_map(|claim| &claim.functions);
            let has_released = self.vfio.release_all_but(&kept.map(|function| function.address).collect());
            if !has_released {
                self.report();
            }
            request = requests.recv_timeout(if has_released { SCAN_DELAY } else { SCAN_INTERVAL });
        }
    }

    /// A stopped server keeps its devices from the host, too. Otherwise the host would activate the volumes
    /// and arrays that the guest has made on its drives.
    fn keep(&mut self, claims: Vec<PciAssignment>) {
        for claim in &claims {
            if let Err(e) = self.vfio.take(claim) {
                tracing::warn!("a server cannot get its device: {e:#}");
            }
        }
        self.claims = claims;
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
