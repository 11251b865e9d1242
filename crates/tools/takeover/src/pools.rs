//! A pool's successor: its creation, the swap of their names, and the deletion of one of the two.

use crate::cluster::{Cluster, wait_until};
use crate::folder::Folder;
use crate::objects::{self, Filter, Pass};
use crate::rules;
use anyhow::{Context, ensure};
use serde_json::{Value, json};
use std::time::Duration;
use takeover_core::names::{self, Handover};
use takeover_core::{Finding, Plan, PoolKind, PoolMove, images, settings, survey, twins};
use types::osdmap::OsdMap;
use types::pool::flag;
use types::{PgPool, PoolId};

const CREATION_LIMIT: Duration = Duration::from_secs(600);
/// Ceph's monitors allow overwrites of erasure coded pools only on BlueStore, because FileStore had no
/// checksums. loligo's store has them, so this option is set for that one command.
const ANY_STORE: &str = "mon_debug_no_require_bluestore_for_ec_overwrites";
/// A monitor applies a change of its own options within this time.
const OPTION_LIMIT: Duration = Duration::from_secs(30);

/// The objects that are copied as they are.
pub fn filter(pool: &PoolMove) -> Filter<'static> {
    match pool.kind {
        PoolKind::Images => &|_, name| images::is_plain_object(name),
        PoolKind::Objects | PoolKind::FileSystem => &|_, _| true,
    }
}

/// One of a pair of pools, as it is now.
struct Side<'a> {
    name: &'a str,
    pool: &'a PgPool,
}

fn side(map: &OsdMap, id: i64) -> Option<Side<'_>> {
    Some(Side { name: map.pool_name(PoolId(id))?, pool: map.pool(PoolId(id))? })
}

/// The old pool, and its successor.
fn pair<'a>(map: &'a OsdMap, pool: &PoolMove) -> anyhow::Result<(Side<'a>, Side<'a>)> {
    let old = side(map, pool.old).with_context(|| format!("the old pool {} is gone", pool.name))?;
    let new = pool.new.and_then(|id| side(map, id));
    Ok((old, new.with_context(|| format!("the successor of the pool {} is gone", pool.name))?))
}

async fn run_all(cluster: &Cluster, commands: Vec<Value>) -> anyhow::Result<()> {
    for command in commands {
        cluster.mon(command).await?;
    }
    Ok(())
}

/// Creates a pool like this one on loligo's OSDs, unless it is there, and returns its id.
pub async fn create_successor(cluster: &Cluster, pool: &PoolMove) -> anyhow::Result<i64> {
    let name = names::of_successor(&pool.name);
    let map = cluster.osdmap().await;
    let old = side(&map, pool.old).with_context(|| format!("the pool {} is gone", pool.name))?.pool;
    let rule = map.crush.rule_name_map.get(&old.crush_rule.into()).context("the pool's rule has no name")?;

    rules::edit(cluster, |crush| twins::add_rule(crush, old.crush_rule).map(drop)).await?;
    if map.pool_by_name(&name).is_none() {
        cluster.mon(settings::create(&name, &twins::name_of(rule), old)).await?;
    }

    let map = cluster.osdmap().await;
    let id = map.pool_by_name(&name).with_context(|| format!("the pool {name} is gone"))?;
    let is_created =
        async || Ok(cluster.osdmap().await.pool(id).is_some_and(|new| !new.has_flag(flag::CREATING)));
    wait_until(&format!("the PGs of {name} are created"), CREATION_LIMIT, is_created).await?;

    copy_settings(cluster, &PoolMove { new: Some(id.0), ..pool.clone() }).await?;
    Ok(id.0)
}

/// The switch judges the PGs by the manager's status, which hears of new ones some seconds late.
pub async fn await_active_pgs(cluster: &Cluster) -> anyhow::Result<()> {
    let are_active = async || {
        let status = cluster.mon_json(json!({"prefix": "status"})).await?;
        Ok(survey::shows_all_pgs_active(&*cluster.osdmap().await, &status))
    };
    wait_until("`ceph status` shows all PGs active", CREATION_LIMIT, are_active).await
}

async fn copy_settings(cluster: &Cluster, pool: &PoolMove) -> anyhow::Result<()> {
    let map = cluster.osdmap().await;
    let (old, new) = pair(&map, pool)?;
    run_all(cluster, settings::copy(new.name, pool.kind, old.pool, new.pool)).await?;

    if let Some(command) = settings::overwrites(new.name, old.pool, new.pool) {
        cluster
            .mon(json!({"prefix": "config set", "who": "mon", "name": ANY_STORE, "value": "true"}))
            .await?;
        cluster.mon_when_ready(command, OPTION_LIMIT).await?;
    }
    if old.pool.has_flag(flag::EC_OVERWRITES) {
        require_bluestore(cluster).await?;
    }
    Ok(())
}

async fn require_bluestore(cluster: &Cluster) -> anyhow::Result<()> {
    cluster.mon(json!({"prefix": "config rm", "who": "mon", "name": ANY_STORE})).await.map(drop)
}

pub async fn set_limits(cluster: &Cluster, plan: &Plan) -> anyhow::Result<()> {
    let map = cluster.osdmap().await;
    for pool in plan.all_pools() {
        let (old, new) = pair(&map, pool)?;
        run_all(cluster, settings::limits(new.name, old.pool, new.pool)).await?;
    }
    Ok(())
}

pub async fn lost_settings(cluster: &Cluster, plan: &Plan) -> Vec<Finding> {
    let map = cluster.osdmap().await;
    let lost = |pool: &PoolMove| {
        let (old, new) = pair(&map, pool).ok()?;
        settings::lost_by_roll_back(&pool.name, old.pool, new.pool)
    };
    plan.all_pools().filter_map(lost).collect()
}

pub async fn restore_autoscaler(cluster: &Cluster, plan: &Plan) -> anyhow::Result<()> {
    let map = cluster.osdmap().await;
    for (name, mode) in plan.autoscale_modes.iter().filter(|(name, _)| map.pool_by_name(name).is_some()) {
        cluster.mon(settings::set(name, "pg_autoscale_mode", mode)).await?;
    }
    Ok(())
}

/// Gives each successor its pool's last changes and its name.
pub async fn switch(cluster: &Cluster, folder: &Folder, plan: &Plan) -> anyhow::Result<()> {
    for pool in plan.all_pools() {
        let map = cluster.osdmap().await;
        let (old, new) = pair(&map, pool)?;
        if names::next(&pool.name, old.name, new.name) == Handover::CopyAndGiveUp {
            copy_settings(cluster, pool).await?;
        }
        hand_over(cluster, folder, pool, (old.name, new.name), Pass::Last).await?;
    }
    Ok(())
}

/// Takes [`switch`] back, however far it came.
pub async fn switch_back(cluster: &Cluster, folder: &Folder, plan: &Plan) -> anyhow::Result<()> {
    for pool in plan.all_pools() {
        let map = cluster.osdmap().await;
        let (old, new) = pair(&map, pool)?;
        hand_over(cluster, folder, pool, (new.name, old.name), Pass::Back).await?;
    }
    Ok(())
}

async fn hand_over(
    cluster: &Cluster,
    folder: &Folder,
    pool: &PoolMove,
    (giver, taker): (&str, &str),
    pass: Pass,
) -> anyhow::Result<()> {
    let next = names::next(&pool.name, giver, taker);
    if next == Handover::CopyAndGiveUp {
        // A file system's pools are copied with it.
        if pool.kind != PoolKind::FileSystem {
            objects::copy(cluster, folder, pool, pass, filter(pool)).await?;
        }

        let spare_name = if pass == Pass::Back { names::of_successor } else { names::of_retired };
        rename(cluster, giver, &spare_name(&pool.name)).await?;
    }

    if next != Handover::Done {
        rename(cluster, taker, &pool.name).await?;
    }
    Ok(())
}

async fn rename(cluster: &Cluster, from: &str, to: &str) -> anyhow::Result<()> {
    let mut command = json!({"prefix": "osd pool rename", "srcpool": from, "destpool": to});
    if to.starts_with('.') {
        command["yes_i_really_mean_it"] = true.into();
    }
    cluster.mon(command).await.map(drop)
}

pub async fn remove_retired(cluster: &Cluster, plan: &Plan) -> anyhow::Result<()> {
    let map = cluster.osdmap().await;
    for pool in plan.all_pools() {
        let Some(old) = side(&map, pool.old) else { continue };
        ensure!(
            old.name == names::of_retired(&pool.name),
            "the old pool {} was renamed to {}",
            pool.name,
            old.name
        );
        remove(cluster, &old).await?;
    }
    Ok(())
}

pub async fn remove_successors(cluster: &Cluster, plan: &Plan) -> anyhow::Result<()> {
    let map = cluster.osdmap().await;
    for pool in plan.all_pools() {
        // The journal lacks the ids if the pools' creation was interrupted.
        let id = map.pool_by_name(&names::of_successor(&pool.name));
        let new = id.and_then(|id| side(&map, id.0));
        if let Some(new) = new.filter(|new| twins::is_twin_rule(&map.crush, new.pool.crush_rule)) {
            // Its creation may have been interrupted.
            if new.pool.is_erasure() {
                require_bluestore(cluster).await?;
            }
            remove(cluster, &new).await?;
        }
    }

    // Their OSDs go next.
    let map = cluster.osdmap().await;
    let left = map.pools.iter().find(|(_, pool)| twins::is_twin_rule(&map.crush, pool.crush_rule));
    match left.and_then(|(id, _)| map.pool_name(*id)) {
        Some(name) => anyhow::bail!("the pool {name} is on loligo's OSDs"),
        None => Ok(()),
    }
}

/// Deletes the pool of Ceph's manager, which would create it again while it runs.
pub async fn remove_managers(cluster: &Cluster) -> anyhow::Result<()> {
    let map = cluster.osdmap().await;
    for pool in
        map.pools.keys().filter_map(|id| side(&map, id.0)).filter(|side| survey::is_managers(side.pool))
    {
        remove(cluster, &pool).await?;
    }
    Ok(())
}

async fn remove(cluster: &Cluster, side: &Side<'_>) -> anyhow::Result<()> {
    if side.pool.has_flag(flag::NODELETE) {
        cluster.mon(settings::set(side.name, "nodelete", false)).await?;
    }

    let name = side.name;
    let command =
        json!({"prefix": "osd pool rm", "pool": name, "pool2": name, "yes_i_really_really_mean_it": true});
    cluster.mon(command).await.map(drop)
}
