//! Replacing Ceph's MDSs. To clients it is a failover.

use super::inventory::{Inventory, hosts_of, minimal_conf};
use super::sessions::{Located, Sessions};
use crate::cluster::{Cluster, wait_until};
use crate::folder::Folder;
use deploy_core::Daemon;
use deploy_core::takeover::{Kind, Task};
use runtime::say::aside;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use types::mdsmap::flag;

const RECORD: &str = "hosts-mdss";
const REPLAY_LIMIT: Duration = Duration::from_secs(1800);
/// "Minor log segments" and "quiesce subvolumes" of Ceph 19. The monitors give a rank only to an MDS that
/// announces all features of its file system. loligo's reads such a journal, but writes the earlier format.
const LATER_FEATURES: [u64; 2] = [11, 12];

/// The state before the first change.
#[derive(Serialize, Deserialize)]
struct Plan {
    mdss: Vec<Located>,
    /// MDSs that are set up but do not run. They get no successor.
    leftovers: Vec<Located>,
    /// The file systems that take an MDS, or have one.
    joinable: Vec<String>,
}

#[derive(Deserialize)]
struct MdsMap {
    fs_name: String,
    flags: u32,
    max_mds: u32,
    compat: Compat,
    info: BTreeMap<String, MdsInfo>,
}

#[derive(Deserialize)]
struct Compat {
    incompat: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct MdsInfo {
    state: String,
}

async fn mds_maps(cluster: &Cluster) -> anyhow::Result<Vec<MdsMap>> {
    #[derive(Deserialize)]
    struct FileSystem {
        mdsmap: MdsMap,
    }
    #[derive(Deserialize)]
    struct FsMap {
        filesystems: Vec<FileSystem>,
    }

    let map: FsMap = cluster.mon_json(json!({"prefix": "fs dump"})).await?;
    Ok(map.filesystems.into_iter().map(|fs| fs.mdsmap).collect())
}

async fn plan(cluster: &Cluster, sessions: &Sessions) -> anyhow::Result<Plan> {
    let inventory = Inventory::of(cluster).await?;
    let (mdss, leftovers) = inventory.divide(Kind::Mds, inventory.locate(sessions, Kind::Mds).await?)?;
    let maps = mds_maps(cluster).await?.into_iter();
    let joinable = maps
        .filter(|map| map.flags & flag::NOT_JOINABLE == 0 || !map.info.is_empty())
        .map(|map| map.fs_name)
        .collect();
    Ok(Plan { mdss, leftovers, joinable })
}

async fn set_joinable(cluster: &Cluster, names: &[String], is_joinable: bool) -> anyhow::Result<()> {
    for name in names {
        let value = is_joinable.to_string();
        cluster.mon(json!({"prefix": "fs set", "fs_name": name, "var": "joinable", "val": value})).await?;
    }
    Ok(())
}

pub async fn replace(cluster: &Cluster, sessions: &Sessions, folder: &Folder) -> anyhow::Result<()> {
    let plan = match folder.load(RECORD)? {
        Some(plan) => plan,
        None => plan(cluster, sessions).await?,
    };
    folder.save(RECORD, &plan)?;
    sessions.equip(&minimal_conf(cluster).await?, hosts_of(&plan.mdss)).await?;

    // No standby is to take a rank just before it stops, too.
    aside("Replacing the MDSs");
    set_joinable(cluster, &plan.joinable, false).await?;
    sessions.run_for(&plan.leftovers, Task::Retire).await?;
    sessions.run_for(&plan.mdss, Task::SwitchMds).await?;
    remove_later_features(cluster).await?;

    sessions.run_for(&plan.mdss, |old| Task::Start(Daemon::Mds(old.id))).await?;
    set_joinable(cluster, &plan.joinable, true).await?;

    let is_served = |map: &MdsMap| {
        let is_expected = plan.joinable.contains(&map.fs_name) && map.max_mds > 0 && !plan.mdss.is_empty();
        !is_expected || map.info.values().any(|mds| mds.state == "up:active")
    };
    let all_are_served = async || Ok(mds_maps(cluster).await?.iter().all(is_served));
    wait_until("each file system has an active MDS", REPLAY_LIMIT, all_are_served).await
}

async fn remove_later_features(cluster: &Cluster) -> anyhow::Result<()> {
    for MdsMap { fs_name, compat, .. } in mds_maps(cluster).await? {
        // An MDS that was killed is still in the map.
        cluster.mon(json!({"prefix": "fs fail", "fs_name": fs_name, "yes_i_really_mean_it": true})).await?;

        for feature in LATER_FEATURES.iter().filter(|n| compat.incompat.contains_key(&format!("feature_{n}")))
        {
            let command = json!({"prefix": "fs compat", "fs_name": fs_name, "subop": "rm_incompat", "feature": feature});
            cluster.mon(command).await?;
        }
    }
    Ok(())
}
