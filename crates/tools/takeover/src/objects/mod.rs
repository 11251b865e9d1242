//! Copies of a pool's objects, with their snapshots: how many passes, and what the operator sees of them.

mod ledger;

use crate::cluster::Cluster;
use crate::folder::Folder;
use anyhow::{Context, bail};
use ledger::LedgerFile;
use rados::op::Listed;
use rados::{Local, monitors};
use runtime::say::{Meter, aside};
use std::time::Duration;
use takeover_core::file_systems::Side;
use takeover_core::objects::{PassReport, PoolCopy, Rules, Scope};
use takeover_core::{Finding, PoolKind, PoolMove};
use types::PoolId;

/// While clients run, passes repeat as long as each has at most half the work of the one before.
const LIVE_PASSES_MAX: u32 = 5;
/// A pool that has not come to rest after so many passes still has a client.
const LAST_PASSES_MAX: u32 = 8;
/// Before an object is tried again that waited for the OSDs to trim it.
const UNSETTLED_PAUSE: Duration = Duration::from_secs(2);

/// Chooses objects by their namespace and name.
pub type Filter<'a> = &'a dyn Fn(&[u8], &[u8]) -> bool;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pass {
    /// From the old pool to the new one, while clients write to the old one.
    First,
    /// The same while clients are stopped. Afterwards the pools are equal.
    Last,
    /// From the new pool to the old one, while clients are stopped. Afterwards the pools are equal.
    Back,
}

/// What is known of a source's clients.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Clients {
    Running,
    /// The operator has stopped them. Only a pass that finds no change shows that.
    Stopped,
    /// None of them can write.
    Fenced,
}

struct Chosen<'a>(Filter<'a>);

impl Rules for Chosen<'_> {
    fn scope(&self, object: &Listed) -> Scope {
        if (self.0)(&object.nspace, &object.name) { Scope::Copied } else { Scope::Ignored }
    }
}

/// Changes nothing.
pub async fn survey(cluster: &Cluster, pool: &PoolMove) -> anyhow::Result<Vec<Finding>> {
    let map = cluster.osdmap().await;
    let info = map.pool(PoolId(pool.old)).with_context(|| format!("the pool {} is gone", pool.name))?;
    if info.snaps.is_empty() {
        return Ok(Vec::new());
    }

    let subject = format!("pool {}", pool.name);
    let finding = match pool.kind {
        PoolKind::Objects => Finding::note(
            subject,
            "Its pool snapshots keep their names and ids, but get the date of the copy.",
        ),
        PoolKind::Images | PoolKind::FileSystem => Finding::refusal(
            subject,
            "It has pool snapshots, which cannot come along with images or a file system. Remove them with \
             `ceph osd pool rmsnap`.",
        ),
    };
    Ok(vec![finding])
}

/// Objects that `is_chosen` rejects are neither read, written nor removed, in either pool.
pub async fn copy(
    cluster: &Cluster,
    folder: &Folder,
    pool: &PoolMove,
    pass: Pass,
    is_chosen: Filter<'_>,
) -> anyhow::Result<()> {
    let (to, clients) = match pass {
        Pass::First => (Side::New, Clients::Running),
        Pass::Last => (Side::New, Clients::Stopped),
        Pass::Back => (Side::Old, Clients::Stopped),
    };

    // The old pool gives up its name after the last pass. From then on, clients may write to the new one.
    if to == Side::New && cluster.osdmap().await.pool_by_name(&pool.name) != Some(PoolId(pool.old)) {
        return Ok(());
    }
    copy_by_rules(cluster, folder, pool, to, clients, &Chosen(is_chosen)).await
}

/// Describes a few of the changes that the old pool has had since [`Pass::Last`]. A client that was never
/// stopped keeps the old pool's id, and goes on writing there.
pub async fn late_writes(
    cluster: &Cluster,
    folder: &Folder,
    pool: &PoolMove,
    is_chosen: Filter<'_>,
) -> anyhow::Result<Vec<String>> {
    let ledger = LedgerFile::open(folder, pool.old, id_on(pool, Side::New)?, Side::New)?;
    Ok(pool_copy(cluster, pool, Side::New, &Chosen(is_chosen), &ledger)?.late_writes().await?)
}

fn pool_copy<'a>(
    cluster: &Cluster,
    pool: &PoolMove,
    to: Side,
    rules: &'a dyn Rules,
    ledger: &'a LedgerFile,
) -> anyhow::Result<PoolCopy<'a, Local>> {
    Ok(PoolCopy {
        source: cluster.pool(id_on(pool, to.other())?),
        target: cluster.pool(id_on(pool, to)?),
        rules,
        ledger,
        has_same_snaps: pool.kind != PoolKind::Images,
    })
}

/// The id of a pool on one side of its move.
pub(crate) fn id_on(pool: &PoolMove, side: Side) -> anyhow::Result<i64> {
    match side {
        Side::Old => Ok(pool.old),
        Side::New => pool.new.with_context(|| format!("the pool {} has no successor yet", pool.name)),
    }
}

pub(crate) async fn copy_by_rules(
    cluster: &Cluster,
    folder: &Folder,
    pool: &PoolMove,
    to: Side,
    clients: Clients,
    rules: &dyn Rules,
) -> anyhow::Result<()> {
    let ledger = LedgerFile::open(folder, pool.old, id_on(pool, Side::New)?, to)?;
    let copy = pool_copy(cluster, pool, to, rules, &ledger)?;

    let passes = async {
        match clients {
            Clients::Running => catch_up(cluster, &copy, &pool.name).await?,
            Clients::Stopped | Clients::Fenced => settle(cluster, &copy, &pool.name, clients).await?,
        }

        if pool.kind == PoolKind::Objects {
            copy.reserve_snap_ids().await?;
            if clients != Clients::Running {
                copy.remove_other_pool_snaps().await?;
            }
        }
        anyhow::Ok(())
    };
    passes.await.with_context(|| format!("cannot copy the pool {}", pool.name))
}

async fn catch_up(cluster: &Cluster, copy: &PoolCopy<'_, Local>, name: &str) -> anyhow::Result<()> {
    let mut before = u64::MAX;
    for _ in 0..LIVE_PASSES_MAX {
        let report = run_pass(cluster, copy, name).await?;
        let work = report.changed + report.unsettled;
        if work == 0 || work > before / 2 {
            break;
        }
        before = work;
    }
    Ok(())
}

async fn settle(
    cluster: &Cluster,
    copy: &PoolCopy<'_, Local>,
    name: &str,
    clients: Clients,
) -> anyhow::Result<()> {
    let mut example = String::new();
    for _ in 0..LAST_PASSES_MAX {
        let report = run_pass(cluster, copy, name).await?;
        if report.unsettled > 0 {
            tokio::time::sleep(UNSETTLED_PAUSE).await;
        } else if report.changed == 0 || clients == Clients::Fenced {
            return Ok(());
        }
        example = report.example.unwrap_or_default();
    }
    bail!(
        "{example} still changes after {LAST_PASSES_MAX} passes: stop the pool's clients, and repeat the command"
    )
}

async fn run_pass(cluster: &Cluster, copy: &PoolCopy<'_, Local>, name: &str) -> anyhow::Result<PassReport> {
    let meter = Meter::new(format!("pool {name}"), count_objects(cluster, copy.source.id).await?);
    let report = copy.pass(&|| meter.step()).await?;
    drop(meter);

    let PassReport { objects, changed, unsettled, written_bytes, .. } = report;
    let mebibytes = written_bytes.div_ceil(1 << 20);
    aside(&format!(
        "pool {name}: {} of {objects} objects differed, {mebibytes} MiB copied",
        changed + unsettled
    ));
    Ok(report)
}

/// About how many objects a listing of the pool has.
pub(crate) async fn count_objects(cluster: &Cluster, pool: PoolId) -> anyhow::Result<usize> {
    let name =
        cluster.osdmap().await.pool_name(pool).with_context(|| format!("pool {pool} is gone"))?.to_owned();
    let stats = monitors::pool_stats(&cluster.rados, vec![name.clone()]).await?;
    let heads = stats
        .pool_stats
        .get(&name)
        .map_or(0, |pool| pool.stats.sum.num_objects - pool.stats.sum.num_object_clones);
    Ok(usize::try_from(heads).unwrap_or(0))
}
