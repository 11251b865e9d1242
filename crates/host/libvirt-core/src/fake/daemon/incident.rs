//! [`Incident`]: the ways in which a guest ends, or nearly does, with the events that libvirt sends for each.

use super::Daemon;
use crate::event::{Event, Lifecycle, ShutoffReason};
use uuid::Uuid;

/// Something that happens to a guest without a command of ours.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Incident {
    /// The guest powers itself off.
    Poweroff,
    /// Somebody runs `virsh destroy`.
    Destroy,
    /// QEMU gets SIGKILL, as from the OOM killer.
    Kill,
    /// QEMU gets SIGTERM.
    Terminate,
    /// The guest's kernel panics.
    Panic,
    /// It panics, and boots its crash kernel.
    Kdump,
    /// Its watchdog expires, with the action `poweroff`.
    Watchdog,
}

impl Daemon {
    pub(super) fn suffer(&mut self, uuid: Uuid, incident: Incident) {
        if self.live(uuid).is_err() {
            return;
        }

        match incident {
            Incident::Poweroff => {
                self.push_event(uuid, Lifecycle::Shutdown);
                self.end(uuid, ShutoffReason::Shutdown);
            }
            Incident::Destroy => {
                self.push_event(uuid, Lifecycle::Terminated);
                self.end(uuid, ShutoffReason::Destroyed);
            }
            Incident::Kill => self.end(uuid, ShutoffReason::Crashed),
            Incident::Terminate => {
                self.push_event(uuid, Lifecycle::Terminated);
                self.end(uuid, ShutoffReason::Shutdown);
            }
            Incident::Panic => {
                // QEMU halts the guest, and libvirt may pass that on before it has handled the panic.
                self.push_event(uuid, Lifecycle::Suspended);
                self.push_event(uuid, Lifecycle::Panicked);
                self.end(uuid, ShutoffReason::Crashed);
            }
            Incident::Kdump => self.push_event(uuid, Lifecycle::CrashLoaded),
            Incident::Watchdog => {
                let expired = self.by_uuid(uuid).map(Event::WatchdogPoweroff);
                self.events.extend(expired);
                self.end(uuid, ShutoffReason::Crashed);
            }
        }
    }
}
