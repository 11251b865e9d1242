//! [`CpuWatch`]: when libvirt is asked for the host's CPU models, and for the features of a guest.

use host_state::{DesiredHostState, Power};
use libvirt::core::{Event, Lifecycle, Report};
use std::time::Duration;
use uuid::Uuid;

/// A failed question about the host's processor is asked again after this time.
const RETRY: Duration = Duration::from_secs(30);

/// Follows the cloud and libvirt, and keeps the questions that are due.
#[derive(Debug, Default)]
pub struct CpuWatch {
    /// As [`DesiredHostState::reports_cpus`].
    is_on: bool,
    processor_due: Option<Duration>,
    guests: Vec<Uuid>,
}

impl CpuWatch {
    /// A cloud that begins to want the reports gets them for all guests that run.
    pub fn set_desired(&mut self, desired: &DesiredHostState) {
        let was_on = std::mem::replace(&mut self.is_on, desired.reports_cpus);
        if self.is_on && !was_on {
            self.processor_due = Some(Duration::ZERO);
            let running = desired.servers.iter().filter(|s| s.power != Power::Gone);
            self.guests.extend(running.filter_map(|s| s.id.parse::<Uuid>().ok()));
        }
    }

    /// A libvirt that has started anew may have a new QEMU. A guest's processor changes only at its start.
    pub fn report(&mut self, report: &Report) {
        match report {
            Report::Connected(domains) if self.is_on => {
                self.processor_due = Some(Duration::ZERO);
                self.guests.extend(domains.iter().filter(|d| d.state.is_active()).map(|d| d.uuid));
            }
            Report::Event(Event::Lifecycle(domain, Lifecycle::Started)) if self.is_on => {
                self.guests.push(domain.uuid);
            }
            _ => {}
        }
    }

    /// libvirt has not described the host's processor.
    pub fn failed(&mut self, now: Duration) {
        self.processor_due = Some(now + RETRY);
    }

    /// True once each time that the host's processor is to be asked for.
    pub fn poll_processor(&mut self, now: Duration) -> bool {
        self.processor_due.take_if(|due| *due <= now).is_some()
    }

    /// A guest whose features are to be asked for.
    pub fn poll_guest(&mut self) -> Option<Uuid> {
        self.guests.pop()
    }
}
