//! `MPoolOp`: pools and snapshots as librados asks for them, self-managed snapshot ids above all.

use super::commands::pool::{
    default_rule, deletable, fake_removal, prepare_mksnap, prepare_new_pool, prepare_remove_pool,
    prepare_rmsnap,
};
use super::commands::tier;
use super::state::Pending;
use crate::authz::mon_capable;
use crate::event::Peer;
use crate::mds;
use crate::osd::commands::pool_redundancy::{Redundancy, check_rule};
use crate::state::View;
use bytes::Bytes;
use cephx::caps::{OsdCap, R, W};
use messages::mon::pool_op;
use messages::{MPoolOp, MPoolOpReply, PaxosHeader};
use std::collections::BTreeMap;
use types::pool::{PoolType, flag};
use types::{Errno, PoolId, SnapId};

impl Pending<'_> {
    /// Carries out an operation; the answer. Nobody answers a client of another cluster.
    pub(crate) fn pool_op(
        &mut self,
        v: &View,
        mds: &mds::Pending<'_>,
        peer: &Peer,
        m: &MPoolOp,
    ) -> Option<MPoolOpReply> {
        if m.fsid != v.fsid() {
            return None;
        }

        let (code, data) = match self.do_pool_op(v, mds, peer, m) {
            Ok(data) => (0, data),
            Err(e) => (e.negated(), None),
        };

        // The epoch in which the answer is true: clients wait for it before they go on. Another client may
        // have asked for the same.
        let now = &v.osd.map;
        let next = self.peek();
        let pool = PoolId(i64::from(m.pool));
        let changed = code == 0 && (m.op == pool_op::CREATE || now.pool(pool) != next.pool(pool));

        Some(MPoolOpReply {
            paxos: PaxosHeader::new(v.version),
            fsid: m.fsid,
            reply_code: code,
            epoch: if changed { now.epoch.next() } else { now.epoch },
            response_data: data,
        })
    }

    fn do_pool_op(
        &mut self,
        v: &View,
        mds: &mds::Pending<'_>,
        peer: &Peer,
        m: &MPoolOp,
    ) -> Result<Option<Bytes>, Errno> {
        let pool = PoolId(i64::from(m.pool));
        if m.op == pool_op::CREATE {
            if self.peek().pool_by_name(&m.name).is_some() {
                return Err(Errno::EEXIST);
            }

            let args = BTreeMap::from([("pool".to_owned(), m.name.clone())]);
            if !mon_capable(peer, "osd", "osd pool create", &args, R | W) {
                return Err(Errno::EACCES);
            }
            if m.name.is_empty() || m.name.chars().any(char::is_control) {
                return Err(Errno::EINVAL);
            }

            let rule = match m.crush_rule {
                0.. => m.crush_rule as i32,
                _ => default_rule(v, &self.peek().crush).map_err(|(errno, _)| errno)?,
            };
            if self.peek().crush.rule(rule).is_none() {
                return Err(Errno::ENOENT);
            }

            let pg_num = (v.cfg.settings.num("osd_pool_default_pg_num") as u32).max(1);
            let size = (v.cfg.settings.num("osd_pool_default_size") as u8).max(1);
            check_rule(self.peek(), rule, PoolType::Replicated, size).map_err(|(errno, _)| errno)?;
            prepare_new_pool(v, self, &m.name, pg_num, rule as u8, Redundancy::Replicated(size));
            return Ok(None);
        }

        let Some(p) = self.peek().pool(pool).cloned() else {
            // Deleting what is gone is done already.
            return if m.op == pool_op::DELETE { Ok(None) } else { Err(Errno::ENOENT) };
        };

        let name = self.peek().pool_name(pool).unwrap_or("").to_owned();
        let allowed =
            |command: &str, args: BTreeMap<String, String>| mon_capable(peer, "osd", command, &args, R | W);

        // As stock: who may write to the pool may take snapshots of its own there (librbd of
        // `client.glance`).
        let writes_pool = || {
            let Some(entity) = cephx::AuthName::parse(&peer.entity).and_then(|n| v.auth.entity(&n)) else {
                return false;
            };
            let cap = entity.caps_text("osd").and_then(|text| OsdCap::parse(&text).ok());
            let addr = peer.addrs.0.first().copied().unwrap_or_default();
            cap.is_some_and(|c| c.writes_in(&name, &addr))
        };

        let pool_args = || BTreeMap::from([("poolname".to_owned(), name.clone())]);
        match m.op {
            pool_op::DELETE => {
                if !allowed("osd pool delete", BTreeMap::from([("pool".to_owned(), name.clone())])) {
                    return Err(Errno::EACCES);
                }
                if mds.peek().pool_in_use(pool.0) || tier::in_use(self, pool, &name).is_err() {
                    return Err(Errno::EBUSY);
                }
                deletable(v, self, pool).map_err(|_| Errno::EPERM)?;
                if !fake_removal(v, self, pool) {
                    prepare_remove_pool(self, pool);
                }
                Ok(None)
            }
            pool_op::CREATE_SNAP => {
                if !allowed("osd pool mksnap", pool_args()) {
                    return Err(Errno::EACCES);
                }
                if p.is_unmanaged_snaps_mode() {
                    return Err(Errno::EINVAL);
                }
                if p.snaps.values().any(|s| s.name == m.name) {
                    return Ok(None);
                }

                // Its removal would trim the clones of the file system's snapshot with the same id.
                if mds.peek().pool_in_use(pool.0) {
                    return Err(Errno::EOPNOTSUPP);
                }

                prepare_mksnap(v, self, pool, &m.name);
                Ok(None)
            }
            pool_op::DELETE_SNAP => {
                if !allowed("osd pool rmsnap", pool_args()) {
                    return Err(Errno::EACCES);
                }
                if p.is_unmanaged_snaps_mode() {
                    return Err(Errno::EINVAL);
                }

                let Some(snap) = p.snaps.values().find(|s| s.name == m.name).map(|s| s.snap) else {
                    return Ok(None);
                };
                prepare_rmsnap(v, self, pool, snap);
                Ok(None)
            }
            pool_op::CREATE_UNMANAGED_SNAP => {
                if !allowed("osd pool op unmanaged-snap", pool_args()) && !writes_pool() {
                    return Err(Errno::EPERM);
                }
                if p.is_pool_snaps_mode() {
                    return Err(Errno::EINVAL);
                }

                // The MDS hands out the same ids. librbd removes one at its first use of a pool, which would
                // trim a snapshot of the file system.
                if mds.peek().pool_in_use(pool.0) {
                    return Err(Errno::EOPNOTSUPP);
                }

                let epoch = v.osd.map.epoch.next();
                let p = self.pool_mut(pool).ok_or(Errno::ENOENT)?;
                if p.snap_seq.0 == 0 {
                    // The first id is 2: 1 marks the mode in the oldest encodings.
                    p.snap_seq = SnapId(1);
                }

                p.flags |= flag::SELFMANAGED_SNAPS;
                p.snap_seq = SnapId(p.snap_seq.0 + 1);
                p.snap_epoch = epoch;

                let snap = p.snap_seq.0;
                let data = denc::to_bytes(&snap, denc::Features::ALL);
                Ok(Some(data))
            }
            pool_op::DELETE_UNMANAGED_SNAP => {
                if !allowed("osd pool op unmanaged-snap", pool_args()) && !writes_pool() {
                    return Err(Errno::EPERM);
                }
                if p.is_pool_snaps_mode() {
                    return Err(Errno::EINVAL);
                }

                // A pool that never had such snapshots (a copy of one that did, say).
                if !p.is_unmanaged_snaps_mode() {
                    return Err(Errno::EOPNOTSUPP);
                }
                if m.snapid.0 > p.snap_seq.0 || m.snapid.0 == 0 {
                    return Err(Errno::ENOENT);
                }
                if self.snap_removed(pool, m.snapid) {
                    return Ok(None);
                }

                let epoch = v.osd.map.epoch.next();
                let p = self.pool_mut(pool).ok_or(Errno::ENOENT)?;
                p.flags |= flag::SELFMANAGED_SNAPS;
                p.snap_seq = SnapId(p.snap_seq.0 + 1);
                p.snap_epoch = epoch;

                let new = std::sync::Arc::make_mut(&mut self.next().new_removed_snaps);
                new.entry(pool).or_default().insert(m.snapid.0);

                // An MDS counts by itself, and may give that id to a snapshot.
                if !mds.peek().pool_in_use(pool.0) {
                    self.note_unused_snap_id(pool);
                }
                Ok(None)
            }
            _ => Err(Errno::EOPNOTSUPP),
        }
    }

    /// True when the snapshot's removal is pending, queued, or done long ago.
    pub(super) fn snap_removed(&self, pool: PoolId, snap: SnapId) -> bool {
        let m = self.peek();
        let has = |l: &types::osdmap::PoolSnaps| l.get(&pool).is_some_and(|s| s.contains(snap.0));
        has(&m.new_removed_snaps) || has(&m.removed_snaps_queue) || self.was_purged(pool, snap)
    }
}
