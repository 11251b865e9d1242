//! [`Probation`]: a member that has restarted does not trust its own log in an election.
//!
//! Its store may be an old copy, which lacks entries that were committed on its word. Together with a member
//! that lags, it would elect a leader without them. So until it has been current once, it supports only a
//! candidate whose log is as new as that of every voter that it reaches. Voters show their logs in their own
//! requests for votes.
//!
//! It cannot wait for a voter that it does not reach, since that one may be dead.

use crate::config::Moment;
use std::collections::BTreeMap;

/// The term and the index of a log's last entry. The greater position is the newer log.
pub(crate) type Position = (u64, u64);

#[derive(Debug, Default)]
struct Peer {
    is_reached: bool,
    log: Option<Position>,
}

#[derive(Debug, Default)]
pub(crate) struct Probation {
    peers: BTreeMap<u64, Peer>,
    /// From then on, a peer that is silent or cannot win delays no election.
    until: Moment,
}

impl Probation {
    /// Only the first session with a peer prolongs the wait, so one that comes and goes blocks nothing.
    pub fn reached(&mut self, peer: u64, until: Moment) {
        if !self.peers.contains_key(&peer) {
            self.until = until;
        }
        self.peers.entry(peer).or_default().is_reached = true;
    }

    pub fn lost(&mut self, peer: u64) {
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.is_reached = false;
        }
    }

    pub fn note_log(&mut self, peer: u64, log: Position) {
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.log = Some(log);
        }
    }

    /// True if one of these voters has, or may have, a newer log than a candidate.
    pub fn doubts(&self, candidate: Position, voters: impl Iterator<Item = u64>, now: Moment) -> bool {
        let mut reached = voters.filter_map(|id| self.peers.get(&id)).filter(|peer| peer.is_reached);
        now < self.until && reached.any(|peer| peer.log.is_none_or(|log| log > candidate))
    }
}
