//! [`Announced`]: the format levels that the cloud's agents read, and the CAs that they accept.
//!
//! It is kept in memory only. A stored announcement would outlive a rollback, because a release that knows no
//! levels does not withdraw it. Agents announce with each request, so a new leader soon knows all that run.

use std::cell::RefCell;
use std::collections::BTreeMap;
use tls_core::{Fingerprint, Pins};

/// The newest format level of each agent, as this member last heard it.
#[derive(Debug, Default)]
pub struct Announced {
    agents: RefCell<BTreeMap<String, (u16, Option<Pins>)>>,
}

impl Announced {
    /// A host's agent has made a request.
    pub fn record_agent(&self, host: &str, reads: u16, pins: Option<Pins>) {
        self.agents.borrow_mut().insert(host.to_owned(), (reads, pins));
    }

    /// The newest level that a host's agent is known to read.
    pub fn agent(&self, host: &str) -> u16 {
        self.agents.borrow().get(host).map_or(levels::FIRST, |(reads, _)| *reads)
    }

    /// True if a host's agent is known to accept this CA.
    pub fn accepts(&self, host: &str, ca: &Fingerprint) -> bool {
        self.agents.borrow().get(host).and_then(|(_, pins)| pins.as_ref()).is_some_and(|pins| pins.has(ca))
    }

    /// Agents may have spoken to another leader since they were heard here.
    pub fn forget_agents(&mut self) {
        self.agents.get_mut().clear();
    }
}
