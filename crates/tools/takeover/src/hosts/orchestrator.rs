//! cephadm's module in the manager. It would make OSDs of Ceph on blank disks, and replace stopped daemons.

use super::modules::MgrMap;
use crate::cluster::Cluster;
use crate::folder::Folder;
use runtime::say::aside;
use serde_json::json;

pub const MODULE: &str = "cephadm";
/// It exists if the takeover has disabled the module.
const RECORD: &str = "hosts-orchestrator";

pub async fn disable(cluster: &Cluster, folder: &Folder) -> anyhow::Result<()> {
    if MgrMap::of(cluster).await?.modules.iter().any(|module| module == MODULE) {
        aside("Disabling the manager's module cephadm");
        folder.save(RECORD, &MODULE)?;
        cluster.mon(json!({"prefix": "mgr module disable", "module": MODULE})).await?;
    }
    Ok(())
}

pub async fn restore(cluster: &Cluster, folder: &Folder) -> anyhow::Result<()> {
    if folder.load::<String>(RECORD)?.is_some() {
        aside("Enabling the manager's module cephadm");
        // A roll-back must not depend on a manager that runs and offers the module.
        cluster.mon(json!({"prefix": "mgr module enable", "module": MODULE, "force": "--force"})).await?;
        folder.remove(RECORD)?;
    }
    Ok(())
}
