//! Whole states for members that lack too much of the log: who needs one, what is offered, and what is
//! fetched.
//!
//! A state is large, so Raft's message only offers it. At the leader, the shell holds a view of the state
//! ([`Effect::NeedSnapshot`]). A member that is offered one keeps Raft's message until its shell has fetched
//! the state ([`Effect::Fetch`]). Then the library hears of the offer, and takes it over in one transaction.
//!
//! Invariants: a view is held only while this member leads and somebody may need it. The entries behind an
//! offered state stay in the log (within [`crate::Limits::hold_bytes`]), so whoever has fetched it can go on
//! from there. What is fetched is never more than an offer: a change of leaders makes it void.

use crate::codec::{SnapshotBody, to_bytes};
use crate::config::{Moment, NodeId};
use crate::event::Effect;
use crate::log::Point;
use crate::machine::Quorum;
use bytes::Bytes;
use raft::eraftpb::{Message, MessageType};
use raft::{ProgressState, SnapshotStatus, StateRole};

/// The view that the shell holds, or shall hold.
#[derive(Debug, Default)]
pub(crate) struct Offered {
    /// The shell was asked for a view and has not answered.
    requested: bool,
    /// When somebody needed it last.
    needed: Moment,
    /// Whoever gets the state needs the entries behind this index.
    pub needs_behind: Option<u64>,
}

impl Quorum {
    /// Offers again what was not acknowledged for long, and gives up a view that nobody needs.
    pub(crate) fn retry_snapshots(&mut self) {
        let Some(l) = &mut self.leading else { return };
        let prs = self.raw.raft.prs().iter();
        let sending: Vec<u64> =
            prs.filter(|(_, p)| p.state == ProgressState::Snapshot).map(|(id, _)| *id).collect();
        l.snapshots.retain(|id, _| sending.contains(id));

        let mut late = Vec::new();
        for id in &sending {
            let since = *l.snapshots.entry(*id).or_insert(self.now);
            if self.now.since(since) >= self.cfg.timing.snapshot_retry {
                l.snapshots.remove(id);
                late.push(*id);
            }
        }

        for id in late {
            self.raw.report_snapshot(id, SnapshotStatus::Failure);
        }

        if self.raw.store().take_snapshot_requested() || !sending.is_empty() {
            self.offered.needed = self.now;
        } else if self.now.since(self.offered.needed) >= self.cfg.timing.snapshot_retry {
            self.drop_snapshot();
        }
    }

    /// Raft needs a state that is not offered yet.
    pub(crate) fn request_snapshot(&mut self) {
        let at_least = self.conf().index.max(self.raw.store().start().index);
        // (Raft asks again with the next heartbeat.)
        if self.offered.requested || self.durable < at_least {
            return;
        }

        self.drop_snapshot();
        self.offered = Offered { requested: true, needed: self.now, needs_behind: Some(self.durable) };
        self.effects.push(Effect::NeedSnapshot { at_least });
    }

    /// The shell holds a view.
    pub(crate) fn offer_snapshot(&mut self, index: u64, offer: Bytes) {
        let store = self.raw.store();
        let fits = self.leading.is_some() && index >= store.conf.index && index <= self.applied;
        let term = store.term_of(index).filter(|_| fits);
        let needs_behind = term.map(|_| index);
        self.offered = Offered { requested: false, needed: self.now, needs_behind };

        let Some(term) = term else { return self.effects.push(Effect::DropSnapshot) };
        let body = SnapshotBody { names: store.conf.names.clone(), offer };
        self.raw.mut_store().offer_snapshot(Point { index, term }, to_bytes(&body));
    }

    /// Nobody needs what is offered, or it is of no use any more.
    pub(crate) fn drop_snapshot(&mut self) {
        self.offered.needs_behind = None;
        if self.raw.mut_store().drop_snapshot() {
            self.effects.push(Effect::DropSnapshot);
        }
    }

    /// True for the offer of a state that we need: the library hears of it when it is here.
    pub(crate) fn must_fetch(&self, m: &Message) -> bool {
        let raft = &self.raw.raft;
        let at = m.get_snapshot().get_metadata();
        m.get_msg_type() == MessageType::MsgSnapshot
            && raft.state != StateRole::Leader
            && m.term >= raft.term
            && at.index > raft.raft_log.committed
            && !raft.raft_log.match_term(at.index, at.term)
    }

    /// Has the shell fetch the state that a message offers.
    pub(crate) fn fetch(&mut self, message: Message) {
        let s = message.get_snapshot();
        // (It was decoded when the message was let in.)
        let Ok(SnapshotBody { offer, .. }) = denc::from_bytes_exact(&s.data) else { return };
        let from = NodeId(message.from);
        let index = s.get_metadata().index;
        self.effects.push(Effect::Fetch { from, index, offer });
        self.fetching = Some(message);
    }

    /// A state is here: now the library may take it over.
    pub(crate) fn fetched(&mut self, index: u64) {
        let is_it = |m: &mut Message| m.get_snapshot().get_metadata().index == index;
        let Some(message) = self.fetching.take_if(is_it) else { return };
        match self.admit(&message) {
            Ok(()) => drop(self.raw.step(message)),
            Err(f) => self.fault(f),
        }

        if self.raw.snap().is_none_or(|s| s.get_metadata().index != index) {
            self.effects.push(Effect::DropFetched);
        }
    }

    /// An offer is void once there is another leader, or the log brought us as far.
    pub(crate) fn forget_fetched(&mut self) {
        let raft = &self.raw.raft;
        let is_void = |m: &Message| {
            m.term < raft.term || m.get_snapshot().get_metadata().index <= raft.raft_log.committed
        };
        if self.fetching.take_if(|m| is_void(m)).is_some() {
            self.effects.push(Effect::DropFetched);
        }
    }
}
