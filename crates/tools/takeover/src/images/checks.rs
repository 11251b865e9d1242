//! What images have to say before a command goes on.

use super::scan::{Found, Route, namespaces, parents_of, pool_spec, scan};
use crate::cluster::{Cluster, wait_until};
use anyhow::bail;
use futures_util::{StreamExt, TryStreamExt, stream};
use rados::op::Watcher;
use rados::{Errno, Local, Op, Pool};
use rbd::{mirror, names};
use std::collections::BTreeSet;
use std::time::Duration;
use takeover_core::Finding;
use takeover_core::images::{self, ImageId, Obstacle};
use types::rbd::{feature, snap_ns};

const READS_AT_ONCE: usize = 16;
/// The directory lists images of format 1 in its bytes. An empty list takes so many.
const EMPTY_LIST_SIZE: u64 = 8;
/// Begins the cookie of the exclusive lock. Other locks were taken by `rbd lock add`.
const AUTOMATIC_COOKIE: &[u8] = b"auto ";
const CSI_DIRECTORY: &str = "csi.volumes.default";
/// Four times the default of `osd_client_watch_timeout`.
const WATCH_END_LIMIT: Duration = Duration::from_secs(120);

/// What keeps the images of these pools from migrating. Migrations along `route` are the takeover's own.
pub async fn obstacles(cluster: &Cluster, pools: &[i64], route: &Route) -> anyhow::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for pool in namespaces(cluster, pools.iter().copied()).await? {
        let subject = format!("pool {}", pool_spec(&pool));
        findings
            .extend(obstacles_of_pool(&pool).await?.into_iter().map(|obstacle| obstacle.finding(&subject)));
    }

    for image in scan(cluster, pools.iter().copied()).await? {
        let subject = format!("image {}", image.spec());
        findings
            .extend(obstacles_of_image(&image, route).into_iter().map(|obstacle| obstacle.finding(&subject)));
    }
    Ok(findings)
}

async fn obstacles_of_pool(pool: &Pool<Local>) -> Result<Vec<Obstacle>, Errno> {
    let has_format_one = match pool.stat(names::DIRECTORY).await {
        Err(Errno::ENOENT) => false,
        stat => stat?.0 > EMPTY_LIST_SIZE,
    };

    let all = [
        (has_format_one, Obstacle::FormatOne),
        (mirror::pool::is_enabled(pool).await?, Obstacle::Mirroring),
        (has_keys(pool, CSI_DIRECTORY).await?, Obstacle::Csi),
        (has_keys(pool, "rbd_task").await?, Obstacle::Tasks),
    ];
    Ok(those_that_hold(all))
}

fn obstacles_of_image(image: &Found, route: &Route) -> Vec<Obstacle> {
    let Some(header) = &image.header else { return vec![Obstacle::HalfRemoved] };
    let has_snaps = |kind: u32| header.snaps.values().any(|snap| snap.info.namespace.kind == kind);
    let is_ours = image.as_source(route).is_some() || image.as_target(&route.reversed()).is_some();

    those_that_hold([
        (header.has(feature::JOURNALING), Obstacle::Journaling),
        (header.has(feature::DIRTY_CACHE), Obstacle::DirtyCache),
        (has_snaps(snap_ns::GROUP), Obstacle::GroupSnapshots),
        (has_snaps(snap_ns::MIRROR), Obstacle::OtherSnapshots),
        (header.migration.is_some() && !is_ours, Obstacle::Migrating),
        (
            header.migration.is_none() && image.trash.as_ref().is_some_and(|entry| entry.state != 0),
            Obstacle::HalfRemoved,
        ),
    ])
}

fn those_that_hold(all: impl IntoIterator<Item = (bool, Obstacle)>) -> Vec<Obstacle> {
    all.into_iter().filter(|(holds, _)| *holds).map(|(_, obstacle)| obstacle).collect()
}

async fn has_keys(pool: &Pool<Local>, object: &'static str) -> Result<bool, Errno> {
    match pool.operate(object, Op::read().omap_get_keys(b"", 1)).await {
        Err(Errno::ENOENT) => Ok(false),
        answer => Ok(!rados::op::omap_keys(&answer?.output(0))?.0.is_empty()),
    }
}

/// What the operator should know about the move of these images.
pub async fn notes(cluster: &Cluster, pools: &[i64], all: &[Found]) -> anyhow::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for pool in namespaces(cluster, pools.iter().copied()).await? {
        if has_keys(&pool, "rbd_trash_purge_schedule").await? {
            let text = "Its schedules for purging the trash are not carried.";
            findings.push(Finding::note(format!("pool {}", pool_spec(&pool)), text));
        }
    }

    if !all.is_empty() {
        let text = "Between the switch and the commit, Linux's driver (`rbd map`) cannot map them, and \
                    they cannot be removed. They get new ids.";
        findings.push(Finding::note(format!("images ({})", all.len()), text));
    }

    let parents: BTreeSet<ImageId> = parents_of(all).into_values().collect();
    let sizes =
        all.iter().filter(|image| parents.contains(&image.id)).filter_map(|image| image.header.as_ref());
    let mib = sizes.map(|header| header.size >> 20).sum::<u64>();
    if !parents.is_empty() {
        let text = format!(
            "They hold up to {mib} MiB, and are copied while clients are stopped, unless you switch \
             with --parents-later."
        );
        findings.push(Finding::note(format!("images with clones ({})", parents.len()), text));
    }
    Ok(findings)
}

async fn watchers(cluster: &Cluster, image: &ImageId) -> Result<Vec<Watcher>, Errno> {
    let pool = cluster.pool(image.pool).in_namespace(image.namespace.clone());
    match pool.watchers(names::header(&image.id)).await {
        Err(Errno::ENOENT) => Ok(Vec::new()),
        watchers => watchers,
    }
}

/// Waits until no image is watched by a client on the blocklist. Ceph's OSDs may list such a watch until it
/// times out, and the image counts as open for so long.
pub async fn outwait_fenced_clients(cluster: &Cluster, route: &Route) -> anyhow::Result<()> {
    let map = cluster.osdmap().await;
    let outwait = async |image: Found| {
        let has_ended = async || {
            let all = watchers(cluster, &image.id).await?;
            Ok(!all.iter().any(|watcher| map.is_blocklisted(&watcher.addr)))
        };
        let what = format!("a blocklisted client's watch of the image {} has ended", image.spec());
        wait_until(&what, WATCH_END_LIMIT, has_ended).await
    };

    let all = scan(cluster, route.both_ends()).await?;
    stream::iter(all).map(outwait).buffered(READS_AT_ONCE).try_collect().await
}

/// The images that are open or locked, at either end of the route.
pub async fn clients(cluster: &Cluster, route: &Route) -> anyhow::Result<Vec<Finding>> {
    let check = async |image: Found| {
        let subject = format!("image {}", image.spec());
        let mut findings = Vec::new();
        for Watcher { name, addr, .. } in watchers(cluster, &image.id).await? {
            findings.push(Finding::refusal(
                &subject,
                format!("It is open by {name} at {addr}. Stop that client."),
            ));
        }

        let mut lockers = image.header.iter().flat_map(|header| header.lock.lockers.keys());
        if lockers.any(|locker| !locker.cookie.starts_with(AUTOMATIC_COOKIE)) {
            findings.push(Finding::refusal(&subject, "It is locked. Release the lock with `rbd lock rm`."));
        }
        Ok::<_, Errno>(findings)
    };

    let all = scan(cluster, route.both_ends()).await?;
    Ok(stream::iter(all).map(check).buffered(READS_AT_ONCE).try_concat().await?)
}

/// The images that a client which was never stopped has created in an old pool.
pub async fn stragglers(cluster: &Cluster, route: &Route) -> anyhow::Result<Vec<Finding>> {
    let text = "It was created in the old pool after the switch. Restart the client that made it, and move \
                it to the new pool with `rbd migration prepare`.";
    let all = scan(cluster, route.sources()).await?;
    let stragglers = all.iter().filter(|image| image.as_source(route).is_none());
    Ok(stragglers.map(|image| Finding::refusal(format!("image {}", image.spec()), text)).collect())
}

/// The last check before these pools are deleted.
pub async fn check_empty(cluster: &Cluster, pools: &[i64]) -> anyhow::Result<()> {
    match scan(cluster, pools.iter().copied()).await?.first() {
        Some(image) => {
            bail!("the image {} would be lost: migrate it to another pool, or remove it", image.spec())
        }
        None => Ok(()),
    }
}

/// The clients that have a clone open now, and may have opened an ancestor of it before that was copied.
pub async fn stale_readers(
    cluster: &Cluster,
    route: &Route,
    copied_in_stop: &BTreeSet<ImageId>,
) -> anyhow::Result<Vec<(ImageId, u64)>> {
    let all = scan(cluster, route.reversed().sources()).await?;
    let born_whole = all.iter().filter(|image| image.as_target(route).is_none()).map(|image| &image.id);
    let whole = born_whole.chain(copied_in_stop).cloned().collect();

    let mut readers = Vec::new();
    let parents = parents_of(&all);
    for clone in images::clones_of_uncopied(&parents, &whole) {
        readers.extend(
            watchers(cluster, clone).await?.iter().map(|watcher| (clone.clone(), watcher.name.num as u64)),
        );
    }
    Ok(readers)
}

/// Those of the [`stale_readers`] that have not reopened their clones.
pub async fn still_reading(cluster: &Cluster, readers: &[(ImageId, u64)]) -> anyhow::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for (image, client) in readers {
        let all = watchers(cluster, image).await?;
        let Some(Watcher { name, addr, .. }) = all.iter().find(|watcher| watcher.name.num as u64 == *client)
        else {
            continue;
        };

        let pool = cluster.pool(image.pool).in_namespace(image.namespace.clone());
        let image_name = rbd::directory::name_of(&pool, &image.id).await.unwrap_or_else(|_| image.id.clone());
        let text = format!(
            "{name} at {addr} opened it before its parent was copied, and still reads the old pool. \
             Restart that client, or migrate its guest to another host."
        );
        findings.push(Finding::refusal(format!("image {}/{image_name}", pool_spec(&pool)), text));
    }
    Ok(findings)
}
