//! The snapshots of a copy's pool, as the monitors keep them: which ids are taken, named and removed.

use super::error::CopyError;
use denc::Features;
use futures_util::future::{select, try_join_all};
use messages::{MRemoveSnaps, Message, PaxosHeader};
use rados_core::{Pool, Rados};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;
use types::osdmap::OsdMap;
use types::pool::PgPool;
use types::{Errno, PoolId, SnapId};

/// The monitors put the requests that wait together into one epoch.
const IDS_AT_ONCE: u64 = 512;
/// Pool snapshots with this prefix only take an id that the source no longer uses.
const FILLER_PREFIX: &str = "loligo-takeover-";
const REMOVAL_POLLS: u32 = 50;
const REMOVAL_POLL_PERIOD: Duration = Duration::from_millis(200);

/// True for a removed snapshot that the OSDs have not trimmed everywhere yet.
pub(super) fn is_queued(map: &OsdMap, pool: PoolId, snap: SnapId) -> bool {
    map.removed_snaps_queue.get(&pool).is_some_and(|queue| queue.contains(snap.0))
}

fn failure<R>(target: &Pool<R>, why: impl ToString) -> CopyError {
    CopyError::Snapshots { pool: target.id, why: why.to_string() }
}

fn info_of<R: Rados>(pool: &Pool<R>) -> Result<PgPool, CopyError> {
    let info = pool.rados.map().pool(pool.id).cloned();
    info.ok_or(CopyError::List { pool: pool.id, errno: Errno::ENOENT })
}

/// Removes self-managed snapshots from the target that the source has lost.
pub(super) async fn remove_lost<R: Rados>(
    source: &Pool<R>,
    target: &Pool<R>,
    lost: &BTreeSet<SnapId>,
) -> Result<(), CopyError> {
    let rados = &target.rados;
    let map = rados.map();
    let due: Vec<SnapId> = lost.iter().copied().filter(|snap| !is_queued(&map, target.id, *snap)).collect();
    if due.is_empty() || info_of(source)?.is_pool_snaps_mode() {
        return Ok(());
    }

    // The MDS's message takes any id. The pool operation would refuse one above the pool's `snap_seq`, and
    // would use up a further id, which the source may yet hand out.
    let snap_epoch = info_of(target)?.snap_epoch;
    let request = MRemoveSnaps { paxos: PaxosHeader::default(), snaps: [(target.id.0 as i32, due)].into() };
    let request = rados.ask_mon(Message::new(&request, Features::ALL));

    // Its reply names no request, so the map tells when it is done. It does not change for snapshots that
    // were purged before a client with an old snap context made a clone for them.
    let done = async {
        for _ in 0..REMOVAL_POLLS {
            rados.sleep(REMOVAL_POLL_PERIOD).await;
            rados.await_map(None).await;
            if info_of(target)?.snap_epoch > snap_epoch {
                break;
            }
        }
        Ok(())
    };
    let request = async {
        request.await;
        Ok(())
    };
    select(pin!(request), pin!(done)).await.factor_first().0
}

pub(super) async fn reserve_ids<R: Rados>(source: &Pool<R>, target: &Pool<R>) -> Result<(), CopyError> {
    source.rados.await_map(None).await;
    let original = info_of(source)?;
    loop {
        let copy = info_of(target)?;
        let lacking = original.snap_seq.0.saturating_sub(copy.snap_seq.0);
        if lacking == 0 {
            return Ok(());
        }

        let taken = if original.is_pool_snaps_mode() {
            match PoolSnapStep::next(&names_of(&original), &names_of(&copy), SnapId(copy.snap_seq.0 + 1)) {
                PoolSnapStep::Create(name) => target.create_snap(&name).await,
                PoolSnapStep::Remove(name) => target.remove_snap(&name).await,
            }
        } else {
            try_join_all((0..lacking.min(IDS_AT_ONCE)).map(|_| target.create_snap_id())).await.map(drop)
        };
        taken.map_err(|errno| failure(target, errno))?;
    }
}

pub(super) async fn remove_others<R: Rados>(source: &Pool<R>, target: &Pool<R>) -> Result<(), CopyError> {
    let wanted = names_of(&info_of(source)?);
    let present = names_of(&info_of(target)?);
    if let Some((id, name)) = wanted.iter().find(|(id, name)| present.get(*id) != Some(*name)) {
        return Err(failure(target, format!("it has already used the id {} of the snapshot {name}", id.0)));
    }

    let others = present.iter().filter(|(id, _)| !wanted.contains_key(*id));
    let removals = try_join_all(others.map(|(_, name)| target.remove_snap(name))).await;
    removals.map(drop).map_err(|errno| failure(target, errno))
}

type Names = BTreeMap<SnapId, String>;

fn names_of(pool: &PgPool) -> Names {
    pool.snaps.iter().map(|(id, snap)| (*id, snap.name.clone())).collect()
}

/// A pool snapshot gets the pool's next id. In some releases of Ceph, a removal takes an id too.
#[derive(Debug, PartialEq, Eq)]
enum PoolSnapStep {
    Create(String),
    Remove(String),
}

impl PoolSnapStep {
    fn next(wanted: &Names, present: &Names, next_id: SnapId) -> PoolSnapStep {
        let is_taken = |name: &&String| present.values().any(|other| other == *name);
        if let Some(name) = wanted.get(&next_id) {
            return if is_taken(&name) {
                PoolSnapStep::Remove(name.clone())
            } else {
                PoolSnapStep::Create(name.clone())
            };
        }

        // The source no longer uses this id, so a removal may take it. A name that comes again goes first.
        let reused = wanted.range(next_id..).map(|(_, name)| name).find(is_taken);
        let mut obsolete = present.iter().filter(|(id, _)| !wanted.contains_key(*id)).map(|(_, name)| name);
        match reused.or_else(|| obsolete.find(|name| !name.starts_with(FILLER_PREFIX))) {
            Some(name) => PoolSnapStep::Remove(name.clone()),
            None => PoolSnapStep::Create(format!("{FILLER_PREFIX}{}", next_id.0)),
        }
    }
}
