//! Changes of the CRUSH map. `takeover_core::twins` makes them, and none may move data.

use crate::cluster::{Cluster, errno_of};
use anyhow::{Context, bail};
use crush::{CrushError, CrushMap};
use rados::Errno;
use serde_json::json;
use takeover_core::{settings, twins};

/// An edit is tried so often while others change the map, as Ceph's balancer does.
const ATTEMPTS: usize = 10;

pub async fn edit(
    cluster: &Cluster,
    change: impl Fn(&mut CrushMap) -> Result<(), CrushError>,
) -> anyhow::Result<()> {
    for _ in 0..ATTEMPTS {
        let map = cluster.osdmap().await;
        let mut edited = CrushMap::clone(&map.crush);
        change(&mut edited).context("cannot edit the CRUSH map")?;

        let features = map.encoding_features();
        let bytes = denc::to_bytes(&edited, features);
        if bytes == denc::to_bytes(&*map.crush, features) {
            return Ok(());
        }
        if let Some(pool) = twins::moved_pool(&map, &edited) {
            bail!("the change of the CRUSH map would move the data of the pool {pool}");
        }

        let command = json!({"prefix": "osd setcrushmap", "prior_version": map.crush_version});
        match cluster.mon_with_input(command, bytes).await {
            Err(e) if errno_of(&e) == Some(Errno::EPERM) => {}
            done => return done.map(drop),
        }
    }

    bail!("somebody else keeps changing the CRUSH map")
}

/// Gives the pools their former rules, and the buckets their former names.
pub async fn replace_originals(cluster: &Cluster) -> anyhow::Result<()> {
    edit(cluster, twins::redirect_rules).await?;

    let map = cluster.osdmap().await;
    for (id, pool) in map.pools.iter() {
        let rule = map.crush.rule_name_map.get(&pool.crush_rule.into());
        if let Some(original) = rule.and_then(|name| name.strip_suffix(twins::SUFFIX)) {
            cluster
                .mon(settings::set(map.pool_name(*id).unwrap_or_default(), "crush_rule", original))
                .await?;
        }
    }

    edit(cluster, twins::replace_originals).await
}
