//! From the changed copy of the OSDMap to the proposal that makes it the next epoch.

use super::creating::Creating;
use super::history::inc_key;
use super::state::{Full, Pending, crc_of};
use super::{diff, fullness, temps};
use denc::Features;
use mgr_core::{primaries, upmaps};
use replica::Batch;
use std::sync::Arc;
use types::osdmap::{OsdMap, OsdMapIncremental};
use types::pool::flag;
use types::{PoolId, Release, Utime};

/// Pools whose PGs have all been created are not being created any more.
pub(super) fn end_creating(osd: &mut Pending<'_>) {
    if !osd.creating.is_dirty() {
        return;
    }

    let is_new = |id: &PoolId| osd.new_creating.iter().any(|pg| pg.pool == *id);
    let left = |id: &PoolId| osd.creating.names(&format!("{}.", id.0)).next().is_some();
    let pools = osd.peek().pools.iter().filter(|(_, p)| p.has_flag(flag::CREATING));
    let done: Vec<PoolId> = pools.map(|(id, _)| *id).filter(|id| !is_new(id) && !left(id)).collect();
    for id in done {
        if let Some(p) = osd.pool_mut(id) {
            p.flags &= !flag::CREATING;
        }
    }
}

/// Encodes the increment to `next`, if that says anything new.
pub(super) fn propose(
    osd: &mut Pending<'_>,
    mut next: OsdMap,
    batch: &mut Batch,
    now: Utime,
    release: Release,
) {
    let is = &osd.is.map;
    let moved = !Arc::ptr_eq(&next.crush, &is.crush)
        || !Arc::ptr_eq(&next.pools, &is.pools)
        || !Arc::ptr_eq(&next.osd_state, &is.osd_state)
        || !Arc::ptr_eq(&next.osd_weight, &is.osd_weight)
        || !Arc::ptr_eq(&next.pg_upmap, &is.pg_upmap)
        || !Arc::ptr_eq(&next.pg_upmap_items, &is.pg_upmap_items)
        || !Arc::ptr_eq(&next.pg_upmap_primaries, &is.pg_upmap_primaries);

    if moved {
        upmaps::prune(&mut next);
        primaries::prune(&mut next);
    }

    temps::prune(is, &mut next);
    fullness::mark_pools(&mut next);

    let features = release.map_features(&next);
    if let Some(inc) = diff(is, &next, now, features) {
        encode_incremental(osd, batch, inc, now, features);
    }
}

fn encode_incremental(
    osd: &mut Pending<'_>,
    batch: &mut Batch,
    mut inc: OsdMapIncremental,
    now: Utime,
    features: Features,
) {
    let is = &osd.is.map;
    let mut m = is.clone();
    m.crc = None;
    if let Err(e) = m.apply_incremental(&inc) {
        // Only a bug here can make an increment that does not fit its own map.
        panic!("increment {} does not apply to its own map: {e}", inc.epoch);
    }

    let bytes = m.to_bytes(features);
    inc.full_crc = crc_of(&bytes);
    m.crc = Some(inc.full_crc);

    let epoch = inc.epoch.0;
    batch.put(inc_key(epoch), denc::to_bytes(&inc, features));
    follow_creating(osd, &inc, &m, now);
    osd.last_epoch_clean.follow(&m);
    *osd.ready = Some(Full { map: m, bytes });
}

/// PGs that are being created follow the map to its next epoch, `m`.
fn follow_creating(osd: &mut Pending<'_>, inc: &OsdMapIncremental, m: &OsdMap, now: Utime) {
    let everywhere = moves_pgs(inc);
    if everywhere || !inc.new_pools.is_empty() {
        let mut moved = Vec::new();
        for name in osd.creating.names("") {
            let (Ok(pg), Some(c)) = (name.parse::<types::PgId>(), osd.creating.get(name)) else { continue };
            if !everywhere && !inc.new_pools.contains_key(&pg.pool) {
                continue;
            }
            let mut c = c.clone();
            if c.follow(pg, &osd.is.map, m) {
                moved.push((name.to_owned(), c));
            }
        }

        moved.into_iter().for_each(|(name, c)| osd.creating.set(name, c));
    }

    for pg in std::mem::take(osd.new_creating) {
        if m.pools.contains_key(&pg.pool) {
            osd.creating.set(pg.to_string(), Creating::new(pg, m, now));
        }
    }

    for pool in &inc.old_pools {
        let gone: Vec<String> = osd.creating.names(&format!("{}.", pool.0)).map(str::to_owned).collect();
        gone.iter().for_each(|k| osd.creating.remove(k));
    }
}

/// True when PGs of any pool may be elsewhere, or in another interval, after this.
fn moves_pgs(inc: &OsdMapIncremental) -> bool {
    !inc.fullmap.is_empty()
        || !inc.crush.is_empty()
        || inc.new_max_osd.is_some()
        || !inc.new_state.is_empty()
        || !inc.new_up_client.is_empty()
        || !inc.new_weight.is_empty()
        || !inc.new_pg_temp.is_empty()
        || !inc.new_primary_temp.is_empty()
        || !inc.new_primary_affinity.is_empty()
        || !inc.new_pg_upmap.is_empty()
        || !inc.old_pg_upmap.is_empty()
        || !inc.new_pg_upmap_items.is_empty()
        || !inc.old_pg_upmap_items.is_empty()
        || !inc.new_pg_upmap_primary.is_empty()
        || !inc.old_pg_upmap_primary.is_empty()
        || inc.change_stretch_mode.is_some()
}
