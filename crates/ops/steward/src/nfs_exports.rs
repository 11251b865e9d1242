//! [`ExportWatch`]: the check of the NFS exports that clients cannot use, although their server runs.

use anyhow::{Context, anyhow};
use futures_util::future::try_join_all;
use nfs_core::folders::FolderWatch;
use nfs_core::store::{self, KeyedExport};
use nfs_core::{Failure, Store};
use rados::{Conf, Errno, Local};
use std::collections::BTreeMap;
use std::time::Duration;
use steward_core::Check;
use tokio::time::timeout;

pub const EXPORT_FAILED: &str = "NFS_EXPORT_FAILED";

/// For all exports. Pools or an MDS that do not answer have checks of their own.
const TIMEOUT: Duration = Duration::from_secs(30);

fn failed((_, why): Failure) -> anyhow::Error {
    anyhow!(why)
}

/// The inode of the folder at each export's path, if there is one. All exports are of the file system `name`.
async fn folders(conf: &Conf, name: &str, exports: &[KeyedExport]) -> anyhow::Result<Vec<Option<u64>>> {
    let found = fs_mount::with_file_system(conf, name, async |fs| {
        let folder = async |keyed: &KeyedExport| match fs.resolve(&keyed.export.path).await {
            Ok(node) => Ok(node.is_dir().then_some(node.stat.ino.0)),
            Err(Errno::ENOENT | Errno::ENOTDIR) => Ok(None),
            Err(errno) => Err(errno),
        };
        try_join_all(exports.iter().map(folder)).await
    });

    match found.await {
        Err(Errno::ENOENT) => Ok(vec![None; exports.len()]),
        found => found.with_context(|| format!("the file system {name}")),
    }
}

#[derive(Default)]
pub struct ExportWatch {
    /// By the ids of the NFS clusters.
    clusters: BTreeMap<String, FolderWatch>,
}

impl ExportWatch {
    async fn of_cluster(
        &mut self,
        conf: &Conf,
        store: &Store<Local>,
        before: &[Check],
    ) -> anyhow::Result<Vec<Check>> {
        // A cluster that nobody serves raises `GATEWAY_DOWN`.
        let lease = store.lease().await.map_err(failed)?.filter(|(_, lease)| lease.holder.is_some());
        let Some((_, lease)) = lease else { return Ok(Vec::new()) };
        let Some(desired) = store.desired().await.map_err(failed)? else { return Ok(Vec::new()) };

        let mut by_file_system: BTreeMap<String, Vec<KeyedExport>> = BTreeMap::new();
        for keyed in desired.exports {
            by_file_system.entry(keyed.export.fsal.fs_name.clone()).or_default().push(keyed);
        }

        let mut exports = Vec::new();
        for (name, own) in by_file_system {
            let found = folders(conf, &name, &own).await?;
            exports.extend(own.into_iter().zip(found));
        }

        let check = |line: &str| Check::warning(EXPORT_FAILED, format!("{}:{line}", store.id));
        let watch = self.clusters.entry(store.id.clone()).or_default();
        let lines = watch.observe(&lease, exports, |line| before.contains(&check(line)));
        Ok(lines.iter().map(|line| check(line)).collect())
    }

    /// One round. `before` are the checks of the last one, which stay if this one fails.
    pub async fn run(&mut self, conf: &Conf, rados: &Local, before: Vec<Check>) -> Vec<Check> {
        let all = async {
            let mut checks = Vec::new();
            for id in store::clusters(rados).await.map_err(failed)? {
                let Some(store) = Store::open(rados, &id).await.map_err(failed)? else { continue };
                checks.extend(self.of_cluster(conf, &store, &before).await?);
            }
            anyhow::Ok(checks)
        };

        let result = timeout(TIMEOUT, all).await.context("no answer").flatten();
        result.unwrap_or_else(|e| {
            tracing::warn!("the NFS exports are not checked: {e:#}");
            before
        })
    }
}
