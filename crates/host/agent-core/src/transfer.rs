//! What the two sides of a live migration share: what they see, and what they can do.

use crate::describe::Storage;
use crate::next::{Known, Next, next};
use host_state::Server;
use host_state::migration::{Migration, PeerResponse, PeerStep};
use libvirt_core::VirtCommand;
use std::time::Duration;

/// The pause before a command or a request is tried again.
pub const RETRY: Duration = Duration::from_secs(1);

/// A server, as a side sees it.
pub struct View<'a> {
    pub storage: &'a Storage,
    pub server: &'a Server,
    /// None once the cloud has ended this migration.
    pub part: Option<&'a Migration>,
    /// None while the domain may be changing.
    pub known: Option<&'a Known>,
}

impl View<'_> {
    /// True when neither the guest nor one of its devices needs a command.
    pub fn is_settled(&self) -> bool {
        self.known
            .is_some_and(|known| matches!(next(self.storage, self.server, known, &|_| false), Next::Nothing))
    }
}

/// Each has one command at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// The steps of the protocol.
    Main,
    /// Commands that watch or steer the copy.
    Side,
}

/// Something that a side wants done.
pub enum Action {
    Command(Lane, VirtCommand),
    /// To the target.
    Request(PeerStep),
    /// To the source, with the token of its request.
    Respond(u64, PeerResponse),
}
