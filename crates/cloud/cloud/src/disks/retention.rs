//! Bounds the former states of disks that wait in the trash, since they count against no quota.
//!
//! A disk keeps its oldest state, which precedes a series of attempts to get it right, and its newest ones.
//! Disks that are gone have no bound of their own, so their states go when the pool runs out of room.

use super::{At, DELETED, Fail, data_pool, id};
use backup::replace::FORMER_KEPT_DAYS;
use rados_core::{Host, Pool};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::pool::flag;
use types::rbd::TrashImage;

/// A former state waits for so long.
pub const KEPT: Duration = Duration::from_hours(FORMER_KEPT_DAYS * 24);
/// A disk keeps so many states beside its oldest.
const NEWEST_KEPT: usize = 2;

/// A pool at its quota does not count: that limit is meant to stop its users.
fn is_short_of_room<R: Host>(pool: &Pool<R>) -> bool {
    let is_short = |flags: u64| {
        flags & (flag::NEARFULL | flag::BACKFILLFULL | flag::FULL) != 0 && flags & flag::FULL_QUOTA == 0
    };
    pool.rados.map().pool(pool.id).is_some_and(|pool| is_short(pool.flags))
}

/// The ids of the entries that must go before their week has passed.
pub async fn surplus<R: Host>(
    pool: &Pool<R>,
    trash: &BTreeMap<String, TrashImage>,
) -> Result<BTreeSet<String>, Fail> {
    let mut disks: BTreeMap<&str, Vec<&String>> = BTreeMap::new();
    for (image_id, entry) in trash {
        // Another deferment is not the cloud's.
        let is_kept = entry.deferment_end_time == entry.deletion_time + KEPT;
        if let Some(disk) = entry.name.strip_suffix(DELETED)
            && is_kept
            && entry.deferment_end_time > pool.rados.now()
        {
            disks.entry(disk).or_default().push(image_id);
        }
    }
    if disks.is_empty() {
        return Ok(BTreeSet::new());
    }

    // A data pool that is missing must not stop the sweep.
    let data = data_pool(pool).await.ok().flatten();
    let needs_room = is_short_of_room(data.as_ref().unwrap_or(pool));

    let mut surplus = BTreeSet::new();
    for (disk, mut states) in disks {
        let is_given_up = needs_room && id(pool, disk).await.at(disk)?.is_none();
        if !is_given_up {
            states.sort_by_key(|image_id| trash[*image_id].deletion_time);
            states.remove(0);
            states.truncate(states.len().saturating_sub(NEWEST_KEPT));
        }
        surplus.extend(states.into_iter().cloned());
    }
    Ok(surplus)
}
