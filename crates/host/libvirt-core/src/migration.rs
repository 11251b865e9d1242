//! [`MigrationStep`]: one host's share of a live migration, in libvirt's "managed direct" protocol.
//!
//! The order is Begin (source), Prepare (target), Perform (source), Finish (target), Confirm (source). Each
//! step hands a cookie to the next. The guest is paused from the end of Perform until Finish.
//!
//! Finish makes the target's domain persistent before it starts the guest. So a domain that is not
//! persistent has never run there, and the source may go on.

use crate::xml::Domain;
use std::time::Duration;

/// A step of [`crate::VirtCommand::Migrate`].
#[derive(Clone, Debug)]
pub enum MigrationStep {
    /// Source: describes the running guest ([`crate::Outcome::Begun`]). It changes nothing.
    Begin,
    /// Target: starts a paused QEMU that waits for the memory ([`crate::Outcome::Cookie`]). libvirt destroys
    /// it when our connection closes.
    Prepare {
        /// The domain as this host would define it. Paths, secrets and monitors are taken from here.
        domain: Box<Domain>,
        /// The source's description, which has the hardware.
        xml: String,
        /// From Begin.
        cookie: String,
        /// The Unix socket that QEMU creates.
        socket: String,
    },
    /// Source: sends the memory, and leaves the guest paused ([`crate::Outcome::Cookie`]). After a failure
    /// libvirt resumes it.
    Perform {
        /// From Prepare.
        cookie: String,
        /// The Unix socket that takes the memory.
        socket: String,
    },
    /// Target: makes the domain persistent, and starts the guest.
    Finish {
        /// The domain's name.
        name: String,
        /// From Perform.
        cookie: String,
        /// The guest stays paused.
        paused: bool,
    },
    /// Source, after Perform has ended: destroys its copy, or with `cancelled` resumes it. If libvirt has
    /// forgotten the migration, a cancelled guest stays as it is.
    Confirm {
        /// It may be empty.
        cookie: String,
        /// The guest has not run on the target, and never will.
        cancelled: bool,
    },
    /// Source: makes a running Perform fail. Without one it does nothing.
    Abort,
    /// Target: destroys a domain that has never run here ([`crate::Outcome::Arrived`]).
    Discard,
    /// Source: says how far Perform is ([`crate::Outcome::Progress`]).
    Progress,
    /// Source: the longest pause for which QEMU may stop the guest.
    SetDowntime(Duration),
}

impl MigrationStep {
    /// False for the steps that are bound to their connection. The daemon may still be working on one.
    pub(crate) fn is_repeatable(&self) -> bool {
        matches!(self, MigrationStep::Abort | MigrationStep::Discard | MigrationStep::Progress)
    }
}
