//! [`Migration`]: a host's side of the live migration of one server, whichever side that is.

use crate::incoming::Incoming;
use crate::outgoing::Outgoing;
use crate::transfer::{Action, Lane, View};
use host_state::migration::{self as wire, Report, Role};
use libvirt_core::{Fault, Outcome};
use std::time::Duration;

/// It lasts until the cloud has ended it, and its last command has a result.
#[derive(Debug)]
pub struct Migration {
    pub id: String,
    pub side: Side,
}

#[derive(Debug)]
pub enum Side {
    Source(Outgoing),
    Target(Incoming),
}

impl Migration {
    pub fn new(part: &wire::Migration) -> Migration {
        let side = match part.role {
            Role::Source => Side::Source(Outgoing::new(part.phase)),
            Role::Target => Side::Target(Incoming::new(part.phase)),
        };
        Migration { id: part.id.clone(), side }
    }

    /// True while the guest must get no ordinary command.
    pub fn holds(&self) -> bool {
        !matches!(&self.side, Side::Source(source) if !source.holds())
    }

    /// True when the end of its QEMU is the guest's own doing.
    pub fn has_guest(&self) -> bool {
        matches!(&self.side, Side::Source(source) if source.has_guest())
    }

    /// True when it can be forgotten, once the cloud has ended it.
    pub fn is_over(&self) -> bool {
        match &self.side {
            Side::Source(source) => source.is_over(),
            Side::Target(target) => !target.is_pending(),
        }
    }

    pub fn poll(&mut self, now: Duration, view: &View<'_>) -> Option<Action> {
        match &mut self.side {
            Side::Source(source) => source.poll(now, view),
            Side::Target(target) => target.poll(now, view),
        }
    }

    /// The result of a command.
    pub fn done(&mut self, now: Duration, lane: Lane, result: Result<Outcome, Fault>) {
        match (&mut self.side, lane) {
            (Side::Source(source), Lane::Main) => source.done(now, result),
            (Side::Source(source), Lane::Side) => source.side_done(now, result),
            (Side::Target(target), _) => target.done(now, result),
        }
    }

    /// When it wants to be polled, if that is still to come.
    pub fn due(&self) -> Duration {
        match &self.side {
            Side::Source(source) => source.due,
            Side::Target(target) => target.due,
        }
    }

    pub fn report(&self) -> Option<Report> {
        let status = match &self.side {
            Side::Source(source) => source.status.clone(),
            Side::Target(target) => target.status(),
        };
        Some(Report { id: self.id.clone(), status: status? })
    }
}
