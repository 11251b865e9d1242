//! Ceph's balancer runs unless an option says otherwise, and ours only if one says so.

use crate::cluster::Cluster;
use serde::Deserialize;
use serde_json::json;

const ACTIVE: &str = "mgr/balancer/active";

/// Stores Ceph's default, unless the cluster has a setting.
pub async fn keep_running(cluster: &Cluster) -> anyhow::Result<()> {
    #[derive(Deserialize)]
    struct Entry {
        name: String,
    }

    let entries: Vec<Entry> = cluster.mon_json(json!({"prefix": "config dump"})).await?;
    if entries.iter().all(|entry| entry.name != ACTIVE) {
        cluster.mon(json!({"prefix": "config set", "who": "mgr", "name": ACTIVE, "value": "true"})).await?;
    }
    Ok(())
}
