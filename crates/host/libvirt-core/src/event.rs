//! [`Event`]: what the daemon tells by itself.

use crate::values::{DomainRef, Param};
use crate::xdr::{self, BadBytes, Xdr};
use uuid::Uuid;

/// Events that are registered for, by libvirt's numbers: lifecycle, watchdog, device removed, job with a
/// disk, pass of a migration, job done, removal failed.
pub(crate) const SUBSCRIBED: [i32; 7] = [0, 3, 15, 16, 20, 21, 22];

/// `VIR_DOMAIN_EVENT_WATCHDOG_POWEROFF`.
const WATCHDOG_POWEROFF: i32 = 3;

#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// A domain began, ended, or something between.
    Lifecycle(DomainRef, Lifecycle),
    /// The guest's watchdog has expired, and cuts its power. QEMU then exits as if it had crashed.
    WatchdogPoweroff(DomainRef),
    /// The guest has let go of a device (its alias).
    DeviceRemoved(DomainRef, String),
    /// The guest said that it keeps a device (its alias).
    RemovalFailed(DomainRef, String),
    /// Work with a disk changed its state: kind and status by libvirt's numbers (0: done, 1: failed, 2: ended
    /// by somebody, 3: ready).
    BlockJob(DomainRef, String, i32, i32),
    /// A migration begins to send the memory once more: the number of the pass.
    MigrationPass(DomainRef, i32),
    /// A migration or a save ended.
    JobDone(DomainRef, Vec<Param>),
}

/// A step in a domain's lifecycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifecycle {
    Defined,
    Undefined,
    Started,
    Suspended,
    Resumed,
    /// It runs no more.
    Stopped(ShutoffReason),
    /// The guest has shut down; `Stopped` follows.
    Shutdown,
    /// QEMU has got a signal to end. `Stopped` follows, with the reason of an ordinary shutdown.
    Terminated,
    PmSuspended,
    /// The guest's kernel has panicked; `Stopped` follows.
    Panicked,
    /// The guest's kernel has panicked, and handles that itself, as by kdump. The domain runs on.
    CrashLoaded,
    /// A value that came after libvirt 9.
    Other(i32),
}

impl Lifecycle {
    /// By `virDomainEventType` and its detail.
    fn of(event: i32, detail: i32) -> Lifecycle {
        match (event, detail) {
            (0, _) => Lifecycle::Defined,
            (1, _) => Lifecycle::Undefined,
            (2, _) => Lifecycle::Started,
            (3, _) => Lifecycle::Suspended,
            (4, _) => Lifecycle::Resumed,
            (5, _) => Lifecycle::Stopped(ShutoffReason::of_event(detail)),
            (6, 2) => Lifecycle::Terminated,
            (6, _) => Lifecycle::Shutdown,
            (7, _) => Lifecycle::PmSuspended,
            (8, 0) => Lifecycle::Panicked,
            (8, 1) => Lifecycle::CrashLoaded,
            _ => Lifecycle::Other(event),
        }
    }
}

/// Why a domain has stopped. libvirt keeps it in memory, so its daemon forgets it when it ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShutoffReason {
    /// QEMU has announced its end.
    Shutdown,
    /// A client of libvirt has cut its power.
    Destroyed,
    /// QEMU has died, or the guest has panicked.
    Crashed,
    /// It has migrated, was saved, did not start or was killed by the daemon; or the reason is unknown.
    Other,
}

impl ShutoffReason {
    /// By `virDomainEventStoppedDetailType`. A panic is `CRASHED` there, and QEMU's death `FAILED`.
    fn of_event(detail: i32) -> ShutoffReason {
        match detail {
            0 => ShutoffReason::Shutdown,
            1 => ShutoffReason::Destroyed,
            2 | 5 => ShutoffReason::Crashed,
            _ => ShutoffReason::Other,
        }
    }

    /// By `virDomainShutoffReason`.
    pub(crate) fn of_state(reason: i32) -> ShutoffReason {
        match reason {
            1 => ShutoffReason::Shutdown,
            2 => ShutoffReason::Destroyed,
            3 => ShutoffReason::Crashed,
            _ => ShutoffReason::Other,
        }
    }

    /// The reverse, for the fake daemon.
    pub(crate) fn state_number(self) -> i32 {
        match self {
            ShutoffReason::Other => 0,
            ShutoffReason::Shutdown => 1,
            ShutoffReason::Destroyed => 2,
            ShutoffReason::Crashed => 3,
        }
    }
}

/// A callback's number, which every event begins with, and the rest.
type Of<T> = (i32, (DomainRef, T));

impl Event {
    /// Reads the event of a procedure; `None` for one that nobody wants.
    pub(crate) fn decode(procedure: u32, payload: &[u8]) -> Result<Option<Event>, BadBytes> {
        fn rest<T: Xdr>(payload: &[u8]) -> Result<(DomainRef, T), BadBytes> {
            xdr::decode::<Of<T>>(payload).map(|(_, rest)| rest)
        }

        Ok(Some(match procedure {
            318 => {
                let (domain, (event, detail)) = rest::<(i32, i32)>(payload)?;
                Event::Lifecycle(domain, Lifecycle::of(event, detail))
            }
            321 => match rest::<i32>(payload)? {
                (domain, WATCHDOG_POWEROFF) => Event::WatchdogPoweroff(domain),
                _ => return Ok(None),
            },
            333 => rest(payload).map(|(domain, alias)| Event::DeviceRemoved(domain, alias))?,
            367 => rest(payload).map(|(domain, alias)| Event::RemovalFailed(domain, alias))?,
            339 => {
                let (domain, (disk, (kind, status))) = rest(payload)?;
                Event::BlockJob(domain, disk, kind, status)
            }
            359 => rest(payload).map(|(domain, pass)| Event::MigrationPass(domain, pass))?,
            363 => rest(payload).map(|(domain, params)| Event::JobDone(domain, params))?,
            _ => return Ok(None),
        }))
    }

    /// The domain that it is about.
    pub fn domain(&self) -> Uuid {
        match self {
            Event::Lifecycle(d, _)
            | Event::WatchdogPoweroff(d)
            | Event::DeviceRemoved(d, _)
            | Event::RemovalFailed(d, _)
            | Event::BlockJob(d, ..)
            | Event::MigrationPass(d, _)
            | Event::JobDone(d, _) => d.uuid,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn domain() -> DomainRef {
        DomainRef { name: "instance-00000001".into(), uuid: Uuid::from_u128(1), id: 1 }
    }

    #[test]
    fn the_detail_tells_a_crash_from_a_shutdown() {
        for (numbers, expected) in [
            ((5, 0), Lifecycle::Stopped(ShutoffReason::Shutdown)),
            ((5, 1), Lifecycle::Stopped(ShutoffReason::Destroyed)),
            ((5, 2), Lifecycle::Stopped(ShutoffReason::Crashed)),
            ((5, 3), Lifecycle::Stopped(ShutoffReason::Other)),
            ((5, 5), Lifecycle::Stopped(ShutoffReason::Crashed)),
            ((6, 1), Lifecycle::Shutdown),
            ((6, 2), Lifecycle::Terminated),
            ((8, 0), Lifecycle::Panicked),
            ((8, 1), Lifecycle::CrashLoaded),
        ] {
            let message: Of<(i32, i32)> = (0, (domain(), numbers));
            let event = Event::decode(318, &xdr::encode(&message)).unwrap();
            assert_eq!(event, Some(Event::Lifecycle(domain(), expected)));
        }
    }

    #[test]
    fn only_a_watchdog_that_cuts_the_power_is_reported() {
        const RESET: i32 = 2;
        let decode = |action: i32| Event::decode(321, &xdr::encode(&(0, (domain(), action)))).unwrap();

        assert_eq!(decode(WATCHDOG_POWEROFF), Some(Event::WatchdogPoweroff(domain())));
        assert_eq!(decode(RESET), None);
    }
}
