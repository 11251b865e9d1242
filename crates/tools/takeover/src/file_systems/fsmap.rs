//! The monitors' commands about a file system. Each function may be repeated.

use crate::cluster::{Cluster, wait_until};
use crate::objects::id_on;
use anyhow::{Context, ensure};
use serde_json::json;
use std::time::Duration;
use takeover_core::file_systems::{FileSystem, FsDump, Settings, Side};
use takeover_core::{FileSystemMove, PoolMove};
use types::PoolId;
use types::pool::{PoolOpt, opt};

const ACTIVE_TIMEOUT: Duration = Duration::from_secs(600);

pub async fn get(cluster: &Cluster, fs: &FileSystemMove) -> anyhow::Result<Option<FileSystem>> {
    let dump: FsDump = cluster.mon_json(json!({"prefix": "fs dump"})).await?;
    Ok(dump.into_file_system(fs.id))
}

pub async fn require(cluster: &Cluster, fs: &FileSystemMove) -> anyhow::Result<FileSystem> {
    get(cluster, fs).await?.with_context(|| format!("the file system {} is gone", fs.name))
}

/// Stops it, and puts its MDS on the blocklist.
pub async fn fail(cluster: &Cluster, fs: &FileSystemMove) -> anyhow::Result<()> {
    // The confirmation is for an MDS with a long journal or a large cache. Ceph 16 ignores it.
    cluster.mon(json!({"prefix": "fs fail", "fs_name": fs.name, "yes_i_really_mean_it": true})).await?;
    Ok(())
}

/// Its pools stay as they are.
pub async fn remove(cluster: &Cluster, fs: &FileSystemMove) -> anyhow::Result<()> {
    cluster.mon(json!({"prefix": "fs rm", "fs_name": fs.name, "yes_i_really_mean_it": true})).await?;
    Ok(())
}

async fn name_on(cluster: &Cluster, pool: &PoolMove, side: Side) -> anyhow::Result<String> {
    let id = PoolId(id_on(pool, side)?);
    Ok(cluster.osdmap().await.pool_name(id).with_context(|| format!("pool {id} is gone"))?.to_owned())
}

/// Enters it on one side's pools. With `recover`, it stays down, and its MDS will replay what the pools have.
pub async fn create(cluster: &Cluster, fs: &FileSystemMove, side: Side) -> anyhow::Result<()> {
    let (default_pool, other_pools) = fs.data_pools.split_first().context("a file system has a data pool")?;
    if get(cluster, fs).await?.is_none() {
        let command = json!({
            "prefix": "fs new",
            "fs_name": fs.name,
            "metadata": name_on(cluster, &fs.metadata_pool, side).await?,
            "data": name_on(cluster, default_pool, side).await?,
            "fscid": fs.id,
            "force": true,
            "recover": true,
        });
        cluster.mon(command).await?;
    }

    let present = require(cluster, fs).await?;
    for pool in other_pools {
        if present.data_pools().contains(&id_on(pool, side)?) {
            continue;
        }

        // The monitors refuse a pool that is tagged for a file system, even for this one.
        let name = name_on(cluster, pool, side).await?;
        let map = cluster.osdmap().await;
        let tags =
            map.pool(PoolId(id_on(pool, side)?)).and_then(|info| info.application_metadata.get("cephfs"));
        if tags.is_some_and(|tags| tags.contains_key("data")) {
            let untag =
                json!({"prefix": "osd pool application rm", "pool": name, "app": "cephfs", "key": "data"});
            cluster.mon(untag).await?;
        }
        cluster.mon(json!({"prefix": "fs add_data_pool", "fs_name": fs.name, "pool": name})).await?;
    }
    Ok(())
}

/// `fs new` sets three options of the metadata pool. This gives them the values of the pool that it replaces.
pub async fn restore_pool_options(cluster: &Cluster, pool: &PoolMove, side: Side) -> anyhow::Result<()> {
    let name = name_on(cluster, pool, side).await?;
    let map = cluster.osdmap().await;
    let former = map.pool(PoolId(id_on(pool, side.other())?)).context("the former metadata pool is gone")?;
    let present = map.pool(PoolId(id_on(pool, side)?)).context("the metadata pool is gone")?;

    for key in [opt::RECOVERY_PRIORITY, opt::PG_NUM_MIN, opt::PG_AUTOSCALE_BIAS] {
        let value = match former.opts.0.get(&key) {
            wanted if wanted == present.opts.0.get(&key) => continue,
            // The monitors would refuse it.
            Some(PoolOpt::Int(least)) if key == opt::PG_NUM_MIN && *least > i64::from(present.pg_num) => {
                continue;
            }
            Some(PoolOpt::Int(number)) => number.to_string(),
            Some(PoolOpt::Double(number)) => number.to_string(),
            Some(PoolOpt::Str(text)) => text.clone(),
            None => "0".to_owned(),
        };
        let variable = opt::NAMES[key as usize];
        cluster.mon(json!({"prefix": "osd pool set", "pool": name, "var": variable, "val": value})).await?;
    }
    Ok(())
}

pub async fn apply(cluster: &Cluster, fs: &FileSystemMove, settings: &Settings) -> anyhow::Result<()> {
    let present = require(cluster, fs).await?.settings();
    for (variable, value) in &settings.variables {
        // Until it is set, the number of standbys reads 0, and rises by itself.
        if present.variables.get(variable) != Some(value) || variable == "standby_count_wanted" {
            cluster
                .mon(json!({"prefix": "fs set", "fs_name": fs.name, "var": variable, "val": value}))
                .await?;
        }
    }

    for feature in &settings.required_client_features {
        let command = json!({"prefix": "fs required_client_features", "fs_name": fs.name, "subop": "add", "val": feature});
        cluster.mon(command).await?;
    }
    if settings.is_default {
        cluster.mon(json!({"prefix": "fs set-default", "fs_name": fs.name})).await?;
    }
    Ok(())
}

/// Lets a standby take the rank, and waits until it serves.
pub async fn open(cluster: &Cluster, fs: &FileSystemMove) -> anyhow::Result<()> {
    if !require(cluster, fs).await?.is_joinable() {
        cluster
            .mon(json!({"prefix": "fs set", "fs_name": fs.name, "var": "joinable", "val": "true"}))
            .await?;
    }

    let is_active = async || {
        let present = require(cluster, fs).await?;
        ensure!(
            !present.is_damaged(),
            "the MDS has marked the file system {} as damaged; see its log",
            fs.name
        );
        Ok(present.active_mds().is_some())
    };
    wait_until(&format!("an MDS serves the file system {}", fs.name), ACTIVE_TIMEOUT, is_active).await
}
