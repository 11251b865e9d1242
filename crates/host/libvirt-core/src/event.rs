//! [`Event`]: what the daemon tells by itself.

use crate::values::{DomainRef, Param};
use crate::xdr::{self, BadBytes, Xdr};
use uuid::Uuid;

/// Events that are registered for, by libvirt's numbers: lifecycle, device removed, job with a disk, pass of
/// a migration, job done, removal failed.
pub(crate) const SUBSCRIBED: [i32; 6] = [0, 15, 16, 20, 21, 22];

#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// A domain began, ended, or something between.
    Lifecycle(DomainRef, Lifecycle),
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
    Stopped,
    /// The guest has shut down; `Stopped` follows.
    Shutdown,
    PmSuspended,
    Crashed,
    /// A value that came after libvirt 9.
    Other(i32),
}

const LIFECYCLES: [Lifecycle; 9] = [
    Lifecycle::Defined,
    Lifecycle::Undefined,
    Lifecycle::Started,
    Lifecycle::Suspended,
    Lifecycle::Resumed,
    Lifecycle::Stopped,
    Lifecycle::Shutdown,
    Lifecycle::PmSuspended,
    Lifecycle::Crashed,
];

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
                let (domain, (what, _detail)) = rest::<(i32, i32)>(payload)?;
                let known = usize::try_from(what).ok().and_then(|n| LIFECYCLES.get(n));
                Event::Lifecycle(domain, known.copied().unwrap_or(Lifecycle::Other(what)))
            }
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
            | Event::DeviceRemoved(d, _)
            | Event::RemovalFailed(d, _)
            | Event::BlockJob(d, ..)
            | Event::MigrationPass(d, _)
            | Event::JobDone(d, _) => d.uuid,
        }
    }
}
