//! Which records a restore of everything begins with.
//!
//! A store may have backups of several clusters, and the newest need not be the right one: it may be a
//! trial's, with stale disks. So only the operator chooses between clusters.

use crate::jobs::backups::{is_whole, is_whole_cloud};
use anyhow::{Context, bail, ensure};
use backup::Backup;
use std::collections::BTreeMap;

/// True if the operator has named a cluster by its FSID, in place of a backup.
pub fn is_fsid(name: &str) -> bool {
    cloud_api::is_uuid(name)
}

/// The backups of one kind, oldest first, which must all be of one cluster unless `fsid` chooses one.
fn of_one_cluster<'b>(
    all: &'b [Backup],
    is_wanted: fn(&Backup) -> bool,
    fsid: Option<&str>,
) -> anyhow::Result<Vec<&'b Backup>> {
    let mut by_cluster = BTreeMap::<&str, Vec<&Backup>>::new();
    for backup in all.iter().filter(|backup| is_wanted(backup)) {
        by_cluster.entry(&backup.snapshot.hostname).or_default().push(backup);
    }

    if let Some(fsid) = fsid {
        return by_cluster
            .remove(fsid)
            .with_context(|| format!("the store has no such backup of cluster {fsid}"));
    }
    if by_cluster.len() <= 1 {
        return Ok(by_cluster.into_values().flatten().collect());
    }

    let mut lines = String::new();
    for (fsid, backups) in &by_cluster {
        let first = backups[0].snapshot.time;
        let last = backups[backups.len() - 1].snapshot.time;
        lines += &format!("\n  {fsid}  saved from {first} to {last}");
    }
    bail!(
        "the store has backups of several clusters. Choose one, and give its FSID as the backup's id:{lines}"
    )
}

/// The newest records of a whole cloud.
pub fn whole_cloud<'b>(all: &'b [Backup], fsid: Option<&str>) -> anyhow::Result<&'b Backup> {
    if let Some(newest) = of_one_cluster(all, is_whole_cloud, fsid)?.pop() {
        return Ok(newest);
    }

    ensure!(
        !all.iter().any(is_whole),
        "the store has no backup of a whole cloud. For its backups of `storage`, start a cluster, and run \
         `loligo backup restore-all` there"
    );
    bail!("the store has no backup of a whole cloud")
}

/// The records that `restore-all` begins with. A run of `cloud` goes before a newer one of `storage`, which
/// has the cloud's disks only as plain RBD images.
pub fn whole_run<'b>(all: &'b [Backup], fsid: Option<&str>) -> anyhow::Result<&'b Backup> {
    let runs = of_one_cluster(all, is_whole, fsid)?;
    let newest = runs.iter().rfind(|backup| is_whole_cloud(backup)).or(runs.last());
    newest.copied().context("the store has no backup of `cloud` or `storage`")
}
