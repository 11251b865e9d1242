//! What each command checks before it changes anything.

use crate::cluster::Cluster;
use crate::folder::Folder;
use crate::hosts::Hosts;
use crate::images::{self, Route};
use crate::journal::Journal;
use crate::{file_systems, objects, pools};
use anyhow::{Context, ensure};
use bytes::Bytes;
use serde::Deserialize;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use takeover_core::survey::{self, Facts, FileSystem};
use takeover_core::{Finding, NewOsd, Plan, PoolKind, PoolMove, names};

/// Each takeover has a config-key below this one.
const CLAIMS: &str = "loligo/takeover/";

pub fn claim_key(token: &str) -> String {
    format!("{CLAIMS}{token}")
}

/// Where the takeovers of this cluster run, by their config-keys.
pub async fn claims(cluster: &Cluster) -> anyhow::Result<BTreeMap<String, String>> {
    cluster.mon_json(json!({"prefix": "config-key dump", "key": CLAIMS})).await
}

/// The plan of a new takeover, and all that there is to say about it.
pub async fn survey(
    cluster: &Cluster,
    hosts: &Hosts<'_>,
    mut osds: Vec<NewOsd>,
    forgets_ranks: bool,
) -> anyhow::Result<(Plan, Vec<Finding>)> {
    if let Some(place) = claims(cluster).await?.into_values().next() {
        anyhow::bail!("a takeover of this cluster has begun in {place}: go on there");
    }

    let map = cluster.osdmap().await;
    let status = cluster.mon_json(json!({"prefix": "status"})).await?;

    // Reads of a PG that is not active would wait for ever.
    let unavailable = survey::availability(&map, &status);
    if !unavailable.is_empty() {
        return Ok((Plan::default(), unavailable));
    }

    let mut findings = survey::locate(&map, &mut osds);
    if findings.is_empty() {
        findings.extend(hosts.survey(cluster, &mut osds).await?);
    }

    let all_images = images::scan(cluster, map.pools.keys().map(|id| id.0)).await?;
    let facts = Facts {
        map: &map,
        status,
        versions: versions(cluster).await?,
        file_systems: file_systems_of(cluster).await?,
        stored: stored_bytes(cluster).await?,
        image_pools: images::pools_of(&all_images),
        allows_pool_deletion: allows_pool_deletion(cluster).await?,
        max_pgs_per_osd: monitors_option(cluster, "mon_max_pg_per_osd").await?[0].parse()?,
    };
    let (mut plan, judged) = survey::judge(&facts, osds);
    plan.allow_forgetting_ranks(forgets_ranks);
    findings.extend(judged);

    let image_pools: Vec<i64> = plan.pools_of(PoolKind::Images).map(|pool| pool.old).collect();
    findings.extend(images::obstacles(cluster, &image_pools, &Route::default()).await?);
    findings.extend(images::notes(cluster, &image_pools, &all_images).await?);
    for pool in plan.pools_of(PoolKind::Objects) {
        findings.extend(objects::survey(cluster, pool).await?);
    }
    for fs in &plan.file_systems {
        findings.extend(file_systems::survey(cluster, fs).await?);
    }

    Ok((plan, findings))
}

/// What may have come in the way since the start.
pub async fn before_switch(cluster: &Cluster, plan: &Plan) -> anyhow::Result<Vec<Finding>> {
    let mut findings = before_going_on(cluster, plan).await?;
    if !findings.is_empty() {
        return Ok(findings);
    }

    let route = Route::forward(plan);
    findings.extend(images::obstacles(cluster, &route.sources(), &route).await?);

    let with_images = images::pools_of(&images::scan(cluster, plan.all_pools().map(|pool| pool.old)).await?);
    let file_systems = file_systems_of(cluster).await?;
    let with_files =
        file_systems.iter().flat_map(|fs| fs.mdsmap.data_pools.iter().chain([&fs.mdsmap.metadata_pool]));
    let with_files: BTreeSet<i64> = with_files.copied().collect();
    for pool in plan.all_pools() {
        let has_gained_images = pool.kind != PoolKind::Images && with_images.contains(&pool.old);
        if has_gained_images || (pool.kind == PoolKind::FileSystem) != with_files.contains(&pool.old) {
            let text = "It is used for something else than at the start. Roll back, and start again.";
            findings.push(Finding::refusal(format!("pool {}", pool.name), text));
        }
    }

    Ok(findings)
}

/// What would be lost with the old pools. `late_writes` comes on top of it.
pub async fn before_commit(cluster: &Cluster, journal: &Journal) -> anyhow::Result<Vec<Finding>> {
    let mut findings = before_going_on(cluster, &journal.plan).await?;
    if findings.is_empty() {
        findings.extend(images::stragglers(cluster, &Route::forward(&journal.plan)).await?);
        findings.extend(images::still_reading(cluster, &journal.stale_readers).await?);
    }
    Ok(findings)
}

/// A client that was never stopped keeps its pool's id, and so writes to the old pool. A commit would
/// delete that, and a roll-back would overwrite it.
pub async fn late_writes(cluster: &Cluster, folder: &Folder, plan: &Plan) -> anyhow::Result<Vec<Finding>> {
    let map = cluster.osdmap().await;
    let is_switched =
        |pool: &&PoolMove| pool.new.is_some() && map.pool_by_name(&pool.name).map(|id| id.0) == pool.new;

    let mut findings = Vec::new();
    for pool in plan.pools.iter().filter(is_switched) {
        let changed = objects::late_writes(cluster, folder, pool, pools::filter(pool)).await?;
        if !changed.is_empty() {
            let text = format!(
                "A client has changed objects there after the switch: {}. Restart that client, copy what \
                 it wrote to the pool {}, and add --discard-late-writes.",
                changed.join(", "),
                pool.name
            );
            findings.push(Finding::refusal(format!("pool {}", names::of_retired(&pool.name)), text));
        }
    }
    Ok(findings)
}

pub async fn before_roll_back(
    cluster: &Cluster,
    plan: &Plan,
    has_switched: bool,
) -> anyhow::Result<Vec<Finding>> {
    let mut findings = survey::strays(&*cluster.osdmap().await, plan, true);
    findings.extend(deletion(cluster).await?);
    if has_switched {
        let route = Route::forward(plan).reversed();
        findings.extend(images::obstacles(cluster, &route.sources(), &route).await?);
        findings.extend(pools::lost_settings(cluster, plan).await);
    }
    Ok(findings)
}

/// The clients that can be seen. One that only reads and writes objects cannot.
pub async fn clients(cluster: &Cluster, plan: &Plan) -> anyhow::Result<Vec<Finding>> {
    let mut findings = images::clients(cluster, &Route::forward(plan)).await?;
    for fs in &plan.file_systems {
        for client in file_systems::clients(cluster, fs).await? {
            let text = format!("It is mounted by {client}. Unmount it.");
            findings.push(Finding::refusal(format!("file system {}", fs.name), text));
        }
    }
    Ok(findings)
}

async fn before_going_on(cluster: &Cluster, plan: &Plan) -> anyhow::Result<Vec<Finding>> {
    let map = cluster.osdmap().await;
    let status = cluster.mon_json(json!({"prefix": "status"})).await?;

    let mut findings = survey::availability(&map, &status);
    findings.extend(survey::strays(&map, plan, false));
    findings.extend(deletion(cluster).await?);
    Ok(findings)
}

async fn deletion(cluster: &Cluster) -> anyhow::Result<Option<Finding>> {
    Ok((!allows_pool_deletion(cluster).await?).then(survey::deletion_forbidden))
}

async fn allows_pool_deletion(cluster: &Cluster) -> anyhow::Result<bool> {
    Ok(monitors_option(cluster, "mon_allow_pool_delete").await?.iter().all(|value| value == "true"))
}

/// An option's value in each monitor of the quorum. Only the daemon knows it, because `ceph.conf` may set it.
async fn monitors_option(cluster: &Cluster, option: &str) -> anyhow::Result<Vec<String>> {
    #[derive(Deserialize)]
    struct Quorum {
        quorum_names: Vec<String>,
    }

    let quorum: Quorum = cluster.mon_json(json!({"prefix": "quorum_status"})).await?;
    let command = json!({"prefix": "config get", "var": option, "format": "json"}).to_string();
    let mut values = Vec::new();
    for name in &quorum.quorum_names {
        let answer = cluster.teller.monitor(name, command.clone(), Bytes::new()).await;
        let pairs = serde_json::from_slice::<BTreeMap<String, String>>(&answer.outbl);
        ensure!(
            answer.outs.is_empty() || pairs.is_ok(),
            "mon.{name} refuses to tell its {option}: {}",
            answer.outs
        );

        let value = pairs.ok().and_then(|mut pairs| pairs.remove(option));
        let is_silent = || format!("mon.{name} does not tell its {option}: start its host, if that is down");
        values.push(value.with_context(is_silent)?);
    }

    ensure!(!values.is_empty(), "the monitors have no quorum");
    Ok(values)
}

async fn versions(cluster: &Cluster) -> anyhow::Result<Vec<String>> {
    let by_kind: BTreeMap<String, BTreeMap<String, u64>> =
        cluster.mon_json(json!({"prefix": "versions"})).await?;
    Ok(by_kind.into_values().flat_map(BTreeMap::into_keys).collect())
}

async fn file_systems_of(cluster: &Cluster) -> anyhow::Result<Vec<FileSystem>> {
    #[derive(Deserialize)]
    struct FsMap {
        filesystems: Vec<FileSystem>,
    }

    Ok(cluster.mon_json::<FsMap>(json!({"prefix": "fs dump"})).await?.filesystems)
}

async fn stored_bytes(cluster: &Cluster) -> anyhow::Result<BTreeMap<i64, u64>> {
    #[derive(Deserialize)]
    struct Df {
        pools: Vec<DfPool>,
    }
    #[derive(Deserialize)]
    struct DfPool {
        id: i64,
        stats: DfStats,
    }
    #[derive(Deserialize)]
    struct DfStats {
        stored: u64,
    }

    let df: Df = cluster.mon_json(json!({"prefix": "df"})).await?;
    Ok(df.pools.into_iter().map(|pool| (pool.id, pool.stats.stored)).collect())
}
