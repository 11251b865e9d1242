//! Maps that change a pool's `pg_num`. This module replaces the PGs that split or merge, and tells the
//! monitors whether an announced merge may happen.
//!
//! Invariant: all PGs take in a map before any takes in the next, also at start. So the partners of a merge
//! meet at the same epoch.

use crate::core::{OsdCore, PgSlot, Phase, TokenOwner};
use crate::superblock::LoadError;
use crate::view::MapView;
use levels::{Level, StorageLevel};
use messages::{MOsdPgReadyToMerge, PaxosHeader};
use objstore::{CollId, ObjectStore, StoreError, TxnOp};
use pg::{ClusterMap, MergeReadiness, Pg, PgEvent, PgState, Resize, descendants};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use types::osdmap::OsdMap;
use types::{Epoch, PgId, SpgId};

/// Clients of two PGs wait for their merge at most this long before we ask to call it off.
const PREMERGE_MAX: Duration = Duration::from_secs(10);
/// The monitors are told again after this time.
const REPORT_AGAIN: Duration = Duration::from_secs(1);

/// An announced merge of which we lead the source or the target.
#[derive(Debug)]
pub(crate) struct Premerge {
    target: PgId,
    /// Both PGs have the same members and primary.
    colocated: bool,
    since: Duration,
    /// When the monitors were told, on the current map.
    reported: Option<Duration>,
}

impl OsdCore {
    /// Gives `map` to every PG that has an older one.
    pub(crate) fn advance_to(&mut self, map: &Arc<OsdMap>, store: &mut dyn ObjectStore) {
        let view = MapView::shared(map);
        let behind = |slot: &PgSlot| slot.pg.epoch() < map.epoch && slot.pg.state() != PgState::Gone;
        for pgid in self.pgs.keys().copied().collect::<Vec<_>>() {
            let Some(slot) = self.pgs.get(&pgid).filter(|s| behind(s)) else { continue };
            let numbers = slot.pg.pg_num().zip(map.pool(pgid.pg.pool).map(|p| p.pg_num));
            let Some((old, new, resize)) = numbers.and_then(|(o, n)| Some((o, n, Resize::of(pgid, o, n)?)))
            else {
                self.pg_event(pgid, PgEvent::AdvMap(view.clone()), store);
                continue;
            };

            // The monitors change `pg_num` only from this level on. Their notice of it may come after the
            // map.
            self.follow_level(StorageLevel::V2.number(), store);

            let family: Vec<SpgId> = match resize {
                Resize::Split => [pgid].into_iter().chain(descendants(pgid, old, new)).collect(),
                Resize::MergeInto(target) => {
                    [target].into_iter().chain(descendants(target, new, old)).collect()
                }
            };

            let conflicts = |id: &&SpgId| {
                let live = self.pgs.get(id).filter(|s| s.pg.state() != PgState::Gone);
                live.is_some_and(|s| !behind(s) || s.pg.pg_num() != Some(old))
            };
            if let Some(other) = family.iter().find(conflicts) {
                let why = format!("e{}: the stored pgs {pgid} and {other} overlap; remove one", map.epoch);
                return self.stop(why, true);
            }
            if let Err(e) = self.resize(resize, &family, map, store) {
                return self.stop(format!("e{}: pg {pgid} cannot follow pg_num {new}: {e}", map.epoch), true);
            }
        }
    }

    /// Replaces the copies of `family`: a PG and its descendants.
    fn resize(
        &mut self,
        resize: Resize,
        family: &[SpgId],
        map: &Arc<OsdMap>,
        store: &mut dyn ObjectStore,
    ) -> Result<(), StoreError> {
        self.reservations.retain(|pgid| !family.contains(&pgid));
        let mut parts = Vec::new();
        for pgid in family {
            let Some(mut slot) = self.pgs.remove(pgid) else { continue };
            self.held.extend(slot.pg.take_held());

            let coll = CollId::Pg(*pgid);
            if slot.pg.state() != PgState::Gone {
                parts.push(slot.pg);
            } else if store.collections().contains(&coll) {
                // Its removal is under way, and its name is needed now.
                self.queue(store, vec![TxnOp::RemoveColl { coll }].into(), TokenOwner::Nobody);
            }
        }

        let first = family[0];
        let view = MapView::shared(map);
        let pgs = if resize == Resize::Split {
            let parent = parts.remove(0);
            let inits = family.iter().map(|id| self.pg_init(*id)).collect();
            self.with_pg_ctx(first, store, |ctx| parent.split(inits, &view, ctx))?
        } else {
            let last_merge =
                map.pool(first.pg.pool).map(|p| p.last_pg_merge_meta.clone()).unwrap_or_default();
            let init = self.pg_init(first);
            vec![self.with_pg_ctx(first, store, |ctx| Pg::merge(parts, init, &view, &last_merge, ctx))?]
        };

        self.pgs.extend(pgs.into_iter().map(|pg| (pg.pgid(), PgSlot { pg, gone_at: None })));
        self.stats_changed();
        Ok(())
    }

    /// True when the PG does not exist, or was split or merged after `epoch`. What was said of it then must
    /// not create a copy: the copies that come of it may be here already.
    pub(crate) fn resized_since(
        &mut self,
        pgid: SpgId,
        epoch: Epoch,
        store: &dyn ObjectStore,
    ) -> Result<bool, LoadError> {
        let Some(pool) = self.map.pool(pgid.pg.pool) else { return Ok(false) };
        let now = pool.pg_num;
        let last_change = pool.last_change;
        if pgid.pg.seed >= now {
            return Ok(true);
        }

        for epoch in (epoch.max(self.sb.oldest_map).0..last_change.0).map(Epoch) {
            let then = self.maps.get(store, epoch)?.and_then(|m| m.pool(pgid.pg.pool).map(|p| p.pg_num));
            if then.is_some_and(|then| Resize::of(pgid, now, then).is_some()) {
                return Ok(true);
            }
        }

        Ok(false)
    }

    /// Notes the merges that the current map announces.
    pub(crate) fn find_premerges(&mut self) {
        let before = std::mem::take(&mut self.premerges);
        let view = MapView(self.map.clone());
        for (id, pool) in view.0.pools.iter() {
            let Some(seeds) = pool.pending_merge() else { continue };
            let [source, target] = [seeds.0, seeds.1].map(|seed| PgId { pool: *id, seed });
            let placements = [source, target].map(|pg| view.placement(pg));
            if placements.iter().any(|p| p.acting_primary == Some(self.cfg.whoami)) {
                let since = before.get(&source).map_or(self.mono, |p| p.since);
                let colocated = placements[0] == placements[1];
                self.premerges.insert(source, Premerge { target, colocated, since, reported: None });
            }
        }
    }

    /// Tells the monitors of merges that are ready, or will not be.
    pub(crate) fn settle_premerges(&mut self) {
        if self.premerges.is_empty() || self.phase != Phase::Active || !self.mon.open {
            return;
        }

        let mut premerges: BTreeMap<PgId, Premerge> = std::mem::take(&mut self.premerges);
        for (source, premerge) in &mut premerges {
            if premerge.reported.is_none_or(|at| self.mono >= at + REPORT_AGAIN)
                && let Some(report) = self.merge_report(*source, premerge)
            {
                premerge.reported = Some(self.mono);
                self.send_mon(&report);
            }
        }

        self.premerges = premerges;
    }

    fn merge_report(&self, source: PgId, premerge: &Premerge) -> Option<MOsdPgReadyToMerge> {
        let paxos = PaxosHeader::new(self.map.epoch.0.into());
        let not_ready = MOsdPgReadyToMerge { paxos, pgid: source, ready: false, ..Default::default() };
        let both = [source, premerge.target].map(|pg| {
            let slot = self.pgs.get(&self.shard_for(pg));
            slot.map_or(MergeReadiness::Soon, |s| s.pg.merge_readiness(self.mono))
        });
        match both {
            _ if !premerge.colocated || both.contains(&MergeReadiness::Refused) => Some(not_ready),
            [MergeReadiness::Ready(source), MergeReadiness::Ready(target)] => Some(MOsdPgReadyToMerge {
                source_version: source.version,
                target_version: target.version,
                last_epoch_started: source.last_epoch_started.min(target.last_epoch_started),
                last_epoch_clean: source.last_epoch_clean.min(target.last_epoch_clean),
                ready: true,
                ..not_ready
            }),
            _ => (self.mono >= premerge.since + PREMERGE_MAX).then_some(not_ready),
        }
    }
}
