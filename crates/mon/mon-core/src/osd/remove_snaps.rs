//! `MRemoveSnaps`: an MDS has deleted snapshots of its file system, and the OSDs shall trim their clones.
//!
//! The MDS counts the ids itself, so they may lie above a pool's `snap_seq`. It repeats its request with each
//! new OSDMap until the same list comes back.

use super::state::Pending;
use crate::event::LogLevel;
use crate::response::Response;
use crate::session::Session;
use crate::state::View;
use messages::{MRemoveSnaps, Message, PaxosHeader};
use std::sync::Arc;
use types::pool::flag;
use types::{PoolId, SnapId};

/// No MDS counts so far. The ids near `u64::MAX` have meanings of their own, and a pool must be able to count
/// on.
const SNAP_ID_MAX: u64 = 1 << 62;

impl Pending<'_> {
    /// Prepares the removals, and acknowledges them when they are committed.
    pub(crate) fn remove_snaps(&mut self, v: &View, s: &Session, mut m: MRemoveSnaps) -> Response {
        m.snaps.retain(|pool, snaps| {
            let pool = PoolId(i64::from(*pool));
            let Some(p) = self.peek().pool(pool) else { return true };
            if p.is_pool_snaps_mode() {
                // The same ids name snapshots of the pool, which would lose their data.
                let line = format!("{} cannot remove snapshots in pool {}", s.peer.entity, pool.0);
                v.note(LogLevel::Error, format!("{line}: it has pool snapshots"));
                return false;
            }

            snaps.retain(|snap| (1..=SNAP_ID_MAX).contains(&snap.0));
            for snap in snaps.iter() {
                self.remove_snap(pool, *snap);
            }
            true
        });

        Response::Later(Message::new(
            &MRemoveSnaps { paxos: PaxosHeader::new(0), snaps: m.snaps },
            s.features(),
        ))
    }

    fn remove_snap(&mut self, pool: PoolId, snap: SnapId) {
        if self.snap_removed(pool, snap) {
            return;
        }

        let epoch = self.is.map.epoch.next();
        let Some(p) = self.pool_mut(pool) else { return };
        p.flags |= flag::SELFMANAGED_SNAPS;
        p.snap_seq = p.snap_seq.max(snap);
        p.snap_epoch = epoch;
        Arc::make_mut(&mut self.next().new_removed_snaps).entry(pool).or_default().insert(snap.0);
    }
}
