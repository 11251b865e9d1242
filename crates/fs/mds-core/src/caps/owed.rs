//! Flushes for snapshots that a failover has lost, after their client had given its write caps back.
//!
//! Its reconnect tells of them, and it repeats them when it sees the rank active. Until then it counts as
//! holding `Fb`, so that readers of those snapshots wait.

use crate::state::State;
use fs_types::client::{CapMessageFlags, CapReconnect, MClientCaps, MClientSession, SessionOp};
use fs_types::{Caps, ClientId, Ino};
use std::time::Duration;
use types::SnapId;

impl State {
    pub(crate) fn await_snap_flushes(&mut self, client: ClientId, cap: &CapReconnect) {
        // Linux also names a snapshot context for changes that no snapshot has followed.
        let may_owe = cap.snap_follows > SnapId(0) && cap.snap_follows < self.store.newest_snap();
        if may_owe && !cap.issued.intersects(Caps::ANY_WR) {
            self.caps.hold_for_flush(cap.ino, client, Caps::FILE_BUFFER, self.now);
            self.recovery.owed_snap_flushes.insert((client, cap.ino));
        }
    }

    /// Flushes are repeated in their order, and each says whether one for a snapshot follows.
    pub(super) fn note_last_flush(&mut self, client: ClientId, report: &MClientCaps) {
        if !report.dirty.is_empty() && !report.flags.contains(CapMessageFlags::PENDING_CAPSNAP) {
            self.recovery.owed_snap_flushes.remove(&(client, report.ino));
        }
    }

    /// A client repeats all flushes of an inode at once. So its answer to this message follows the last.
    pub(super) fn snap_flush_arrived(&mut self, client: ClientId, ino: Ino) {
        if self.recovery.owed_snap_flushes.contains(&(client, ino)) {
            self.send_now(client, &MClientSession::new(SessionOp::FlushMsg, ino.0));
        }
    }

    pub(crate) fn snap_flushes_ended(&mut self, client: ClientId, ino: Ino) {
        if self.recovery.owed_snap_flushes.remove(&(client, ino)) {
            self.caps.end_hold(ino, client, Caps::FILE_BUFFER);
            self.caps_changed(ino);
        }
    }

    /// A client that renews its session long after the failover has nothing more to repeat.
    pub(crate) fn expire_snap_flushes(&mut self, client: ClientId) {
        let timeout = Duration::from_secs(self.mdsmap.session_autoclose.into());
        if self.now.since(self.recovery.since) <= timeout {
            return;
        }

        let owed = self.recovery.owed_snap_flushes.range((client, Ino(0))..=(client, Ino(u64::MAX)));
        for (_, ino) in owed.copied().collect::<Vec<_>>() {
            self.snap_flushes_ended(client, ino);
        }
    }
}
