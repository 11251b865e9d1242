//! Writers acknowledge each new snapshot, since a client that has not heard of one still writes into it.
//!
//! The news is followed by a `FlushMsg`, which clients answer in order. The reply to mksnap waits for those
//! answers. So does the next change of the realms: after a failover, a writer that heard of that change first
//! would flush nothing for the snapshot.

use crate::blocked::Blocked;
use crate::realm_tree::{is_global, stored_realm};
use crate::state::State;
use fs_types::client::{MClientRequest, MClientSession, Op, SessionOp};
use fs_types::{Caps, ClientId, Ino};
use std::collections::BTreeSet;

/// Marks the sequence number of such a `FlushMsg`. The others are inode numbers.
pub(crate) const SNAP_ACK: u64 = 1 << 63;

impl State {
    /// The clients that can change, without a request, a file that the next snapshot of `dir` would hold.
    fn writers_below(&self, dir: Ino) -> BTreeSet<ClientId> {
        let revoked = self.caps.revocations().map(|(ino, ..)| ino);
        let mut writers = BTreeSet::new();
        for ino in self.store.files_with_writers().chain(revoked) {
            if self.store.is_ancestor(dir, ino) || stored_realm(&self.store, ino).is_some_and(is_global) {
                let writing = self.caps.on(ino).filter(|(_, cap)| cap.held.intersects(Caps::ANY_WR));
                writers.extend(writing.map(|(client, _)| client));
            }
        }
        writers
    }

    /// Asks the writers below `dir` to acknowledge all news of snapshots that they have been sent.
    pub(crate) fn request_snap_acks(&mut self, dir: Ino) {
        for client in self.writers_below(dir) {
            self.request_snap_ack(client);
        }
        self.expire_snap_acks();
    }

    fn request_snap_ack(&mut self, client: ClientId) {
        let seq = SNAP_ACK | self.store.newest_snap().0;
        self.namespace.awaited_snap_acks.insert(client, seq);
        self.send(client, &MClientSession::new(SessionOp::FlushMsg, seq));
    }

    /// Repeats the news of snapshots, which may have been lost with the client's last connection.
    pub(crate) fn resend_snapshots(&mut self, client: ClientId) {
        if !self.store.snap_table().snaps.is_empty() {
            self.reconnect_realms(client);
        }
        if self.namespace.awaited_snap_acks.contains_key(&client) {
            self.request_snap_ack(client);
        }
    }

    pub(crate) fn snap_ack_arrived(&mut self, client: ClientId, seq: u64) {
        if self.namespace.awaited_snap_acks.get(&client) == Some(&seq) {
            self.forget_snap_ack(client);
        }
    }

    pub(crate) fn forget_snap_ack(&mut self, client: ClientId) {
        self.namespace.awaited_snap_acks.remove(&client);
        self.waiters.wake(Blocked::SnapAck(client));
    }

    /// Stops waiting for silent clients. They do not use their caps before the answer to a renewal, which
    /// follows the news. A next daemon revokes those caps.
    pub(crate) fn expire_snap_acks(&mut self) {
        for client in self.namespace.awaited_snap_acks.keys().copied().collect::<Vec<_>>() {
            if self.is_silent(client) {
                self.mark_outdated(client);
                self.forget_snap_ack(client);
            }
        }
    }

    /// A writer below `dir` that may not know all snapshots.
    pub(crate) fn uninformed_writer(&self, dir: Ino) -> Option<ClientId> {
        let awaited = &self.namespace.awaited_snap_acks;
        if awaited.is_empty() {
            return None;
        }
        self.writers_below(dir).into_iter().find(|client| awaited.contains_key(client))
    }

    /// True for a mksnap that has taken its snapshot, under this daemon or an earlier one.
    pub(crate) fn has_taken_snapshot(&self, client: ClientId, tid: u64, request: &MClientRequest) -> bool {
        matches!(request.op, Op::Mksnap)
            && self.store.session(client).is_some_and(|record| record.completed_requests.contains_key(&tid))
    }
}
