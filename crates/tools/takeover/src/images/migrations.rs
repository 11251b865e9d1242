//! The migrations of all images, forward and back.

use super::scan::{Found, Route, allow, namespaces, parents_of, pool_spec, scan};
use super::trash;
use crate::cluster::Cluster;
use anyhow::Context;
use futures_util::{StreamExt, TryStreamExt, stream};
use rados::op;
use rados::pool::key_set;
use rados::{Errno, Local, Op, Pool};
use rbd::header::Rbd;
use rbd::migration::{self, Spec, State};
use rbd::{Create, Header, directory, metadata, names};
use runtime::say::Meter;
use std::collections::{BTreeMap, BTreeSet};
use takeover_core::images::{self, ImageId};
use types::rbd::feature;
use types::{PoolId, SnapId};

const IMAGES_AT_ONCE: usize = 8;
/// Keys of a header that a migration does not copy.
const UNCOPIED_KEYS: [&str; 2] = ["create_timestamp", "snap_limit"];
/// `TRASH_IMAGE_STATE_REMOVING`: a source in this state is being committed.
const REMOVING: u8 = 2;

/// Works on the chosen ones of all images, several at a time. A parent is done before its clones begin.
async fn for_each(
    all: &[Found],
    what: &str,
    is_chosen: impl Fn(&Found) -> bool,
    work: impl AsyncFn(&Found) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let chosen: Vec<&Found> = all.iter().filter(|image| is_chosen(image)).collect();
    let meter = Meter::new(what, chosen.len());
    let work_on = async |image: &Found| {
        work(image).await.with_context(|| format!("image {}", image.spec()))?;
        meter.step();
        anyhow::Ok(())
    };

    for generation in images::generations(chosen, &parents_of(all), |image| &image.id) {
        let jobs = stream::iter(generation).map(|image| Box::pin(work_on(image)));
        jobs.buffer_unordered(IMAGES_AT_ONCE).try_collect::<()>().await?;
    }
    Ok(())
}

/// Begins the migration of each image of the route's sources. Nobody may have them open.
pub async fn prepare(cluster: &Cluster, route: &Route) -> anyhow::Result<()> {
    for from in namespaces(cluster, route.sources()).await?.iter().filter(|pool| !pool.nspace.is_empty()) {
        let created = create_namespace(&destination(from, route)).await;
        created.with_context(|| format!("cannot create the namespace {}", pool_spec(from)))?;
    }

    let is_waiting = |image: &Found| {
        // A commit takes its source's record before it removes the source.
        let is_committing = image.trash.as_ref().is_some_and(|entry| entry.state == REMOVING);
        route.target_of(image.id.pool).is_some() && image.migration().is_none() && !is_committing
    };
    let all = scan(cluster, route.both_ends()).await?;
    for_each(&all, "reading the trash", is_waiting, async |image| Ok(trash::reveal(image).await?)).await?;

    let is_unfinished = |image: &Found| {
        image.as_source(route).is_some_and(|spec| !matches!(spec.state, State::Executing | State::Executed))
    };
    let all = scan(cluster, route.both_ends()).await?;
    let is_chosen = |image: &Found| is_waiting(image) || is_unfinished(image);
    for_each(&all, "preparing images", is_chosen, async |image| prepare_one(image, route).await).await
}

fn destination(from: &Pool<Local>, route: &Route) -> Pool<Local> {
    Pool { id: route.target_of(from.id.0).map_or(from.id, PoolId), ..from.clone() }
}

async fn create_namespace(pool: &Pool<Local>) -> Result<(), Errno> {
    allow(Errno::EEXIST, directory::namespace_create(pool, &String::from_utf8_lossy(&pool.nspace)).await)?;
    // A creation that was interrupted has not come as far as this.
    pool.operate(names::DIRECTORY, Op::write().rbd("dir_state_set", |e| e.u8(0))).await.map(drop)
}

async fn prepare_one(image: &Found, route: &Route) -> anyhow::Result<()> {
    let source = image.header.as_ref().context("it has no header")?;
    if image.migration().is_some_and(|spec| spec.state == State::Aborting) {
        migration::abort(&image.pool, &image.name, |_, _| ()).await?;
    }

    let to = destination(&image.pool, route);
    let data_pool = source.data_pool.map(|pool| route.target_of(pool.0).map_or(pool, PoolId));
    let how = Create { data_pool, ..Create::like(source) };
    migration::prepare(&image.pool, &image.name, &to, "", &how, false).await?;

    let target_id = directory::id_of(&to, &image.name).await?;
    Ok(copy_times(image, source, &to, &target_id).await?)
}

/// Schedules remove snapshots by their age, so the target's must not be born today.
async fn copy_times(image: &Found, source: &Header, to: &Pool<Local>, target_id: &str) -> Result<(), Errno> {
    let target = Header::load(to, target_id, true).await?;
    for (old, new) in target.migration.iter().flat_map(|spec| &spec.snaps) {
        let timestamp = source.snap(*old)?.info.timestamp;
        trash::edit_snap(to, target_id, *new, |record| record.timestamp = timestamp).await?;
    }

    let read = Op::read().omap_get_by_keys(&key_set(UNCOPIED_KEYS));
    let pairs = op::pairs(&image.pool.operate(names::header(&image.id.id), read).await?.output(0))?;
    to.operate(names::header(target_id), Op::write().omap_set(&pairs)).await.map(drop)
}

async fn execute(image: &Found) -> anyhow::Result<()> {
    Ok(migration::execute(&image.pool, &image.name, |_, _| ()).await?)
}

/// Copies the images that have clones, and returns their ids.
pub async fn copy_parents(cluster: &Cluster, route: &Route) -> anyhow::Result<BTreeSet<ImageId>> {
    let all = scan(cluster, route.both_ends()).await?;
    let parents: BTreeSet<ImageId> = parents_of(&all).into_values().collect();
    let is_chosen = |image: &Found| image.as_target(route).is_some() && parents.contains(&image.id);
    for_each(&all, "copying images", is_chosen, execute).await?;
    Ok(parents)
}

/// All images, after those targets are revealed that clients have moved to the trash. A migration reaches
/// its target by name.
async fn scan_revealed(cluster: &Cluster, route: &Route) -> anyhow::Result<Vec<Found>> {
    let all = scan(cluster, route.both_ends()).await?;
    let is_trashed = |image: &Found| image.as_target(route).is_some() && image.trash.is_some();
    if !all.iter().any(is_trashed) {
        return Ok(all);
    }

    for_each(&all, "reading the trash", is_trashed, async |image| Ok(trash::reveal(image).await?)).await?;
    scan(cluster, route.both_ends()).await
}

/// Copies all images. Clients may use them meanwhile.
pub async fn copy(cluster: &Cluster, route: &Route) -> anyhow::Result<()> {
    let all = scan_revealed(cluster, route).await?;
    for_each(&all, "copying images", |image| image.as_target(route).is_some(), execute).await
}

/// Ends the migrations, and removes their sources.
pub async fn commit(cluster: &Cluster, route: &Route) -> anyhow::Result<()> {
    finish(cluster, route).await?;
    hide_trash(cluster, &route.reversed().sources()).await
}

async fn finish(cluster: &Cluster, route: &Route) -> anyhow::Result<()> {
    let all = scan_revealed(cluster, route).await?;
    let is_target = |image: &Found| image.as_target(route).is_some();
    let is_pending = |image: &Found| image.as_target(route).is_some_and(|spec| spec.state != State::Executed);
    for_each(&all, "copying images", is_pending, execute).await?;

    let commit = async |image: &Found| Ok(migration::commit(&image.pool, &image.name, |_, _| ()).await?);
    for_each(&all, "committing images", is_target, commit).await
}

async fn hide_trash(cluster: &Cluster, pools: &[i64]) -> anyhow::Result<()> {
    let all = scan(cluster, pools.iter().copied()).await?;
    for_each(
        &all,
        "restoring the trash",
        |image| image.header.is_some(),
        async |image| Ok(trash::hide(image).await?),
    )
    .await
}

/// Brings all images back to the route's sources, with all that has happened to them.
///
/// An abort is quick, but would lose a new name, new features, new snapshots, a flattening or a move to the
/// trash. Such an image ends its migration, and then migrates back, as the images do that were created after
/// the switch.
pub async fn take_back(cluster: &Cluster, route: &Route) -> anyhow::Result<()> {
    let all = scan(cluster, route.both_ends()).await?;
    let by_id: BTreeMap<&ImageId, &Found> = all.iter().map(|image| (&image.id, image)).collect();
    let target_of = |source: &Found| {
        let spec = source.as_source(route)?;
        let id = ImageId { pool: spec.pool, namespace: spec.namespace.clone(), id: spec.image_id.clone() };
        let target = by_id.get(&id).copied()?;
        let is_usable =
            |spec: &Spec| matches!(spec.state, State::Prepared | State::Executing | State::Executed);
        (is_usable(spec) && target.as_target(route).is_some_and(is_usable)).then_some(target)
    };

    let can_abort = |source: &Found| {
        let is_committing = source.trash.as_ref().is_some_and(|entry| entry.state == REMOVING);
        let is_changed = target_of(source).is_some_and(|target| has_diverged(source, target));
        source.as_source(route).is_some() && !is_committing && !is_changed
    };
    let abort = async |source: &Found| {
        if let Some(target) = target_of(source) {
            copy_metadata(target, source).await?;
        }
        Ok(migration::abort(&source.pool, &source.name, |_, _| ()).await?)
    };
    for_each(&all, "aborting migrations", can_abort, abort).await?;
    finish(cluster, route).await?;

    let back = route.reversed();
    prepare(cluster, &back).await?;
    commit(cluster, &back).await
}

/// True if the target differs from its source in something that an abort does not bring back.
fn has_diverged(source: &Found, target: &Found) -> bool {
    let (Some(old), Some(new), Some(spec)) = (&source.header, &target.header, target.migration()) else {
        return false;
    };

    let expected = old.snaps.iter().map(|(id, snap)| (spec.snaps.get(id), &snap.info.name, snap.protection));
    let present = new.snaps.iter().map(|(id, snap)| (Some(id), &snap.info.name, snap.protection));
    let changed_features = (old.features ^ new.features) & !feature::INTERNAL;
    let extent = |header: &Header| (header.size, header.overlap_at(SnapId::HEAD));
    let has_moved = source.name != target.name || target.trash.is_some();

    has_moved || changed_features != 0 || extent(old) != extent(new) || !expected.eq(present)
}

async fn copy_metadata(from: &Found, to: &Found) -> Result<(), Errno> {
    let header = names::header(&to.id.id);
    let wanted = metadata::list(&from.pool, &names::header(&from.id.id)).await?;
    let present = metadata::list(&to.pool, &header).await?;

    for key in present.keys().filter(|key| !wanted.contains_key(*key)) {
        metadata::remove(&to.pool, &header, key).await?;
    }
    for (key, value) in wanted.iter().filter(|(key, value)| present.get(*key) != Some(value)) {
        metadata::set(&to.pool, &header, key, value).await?;
    }
    Ok(())
}
