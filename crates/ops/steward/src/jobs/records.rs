//! The records of monitors, cloud, NFS, iSCSI and S3, as files of a backup.

use crate::{Cluster, cloud};
use anyhow::Context;
use backup_core::Key;
use bytes::Bytes;
use serde_json::json;
use std::time::Duration;
use steward_core::CloudLink;

const OSD_TIMEOUT: Duration = Duration::from_secs(120);

/// What `loligo cloud restore` reads.
pub const CLOUD_FILE: &str = "cloud.backup";
/// S3's users and settings, if the cluster has S3.
pub const S3_FILE: &str = "s3.json";
/// The NFS clusters and their exports, if there are any.
pub const NFS_FILE: &str = "nfs.json";
/// The operator's iSCSI exports, if there are any.
pub const ISCSI_FILE: &str = "iscsi.json";
pub const CONFIG_KEY_FILE: &str = "config-key.json";
pub const KEYRING_FILE: &str = "keyring";
/// Each file with its command. A JSON file has the command's JSON.
const OF_MONITORS: [(&str, &str); 7] = [
    (KEYRING_FILE, "auth export"),
    ("config.json", "config dump"),
    (CONFIG_KEY_FILE, "config-key dump"),
    ("crushmap", "osd getcrushmap"),
    ("osdmap.json", "osd dump"),
    ("fsmap.json", "fs dump"),
    ("monmap.json", "mon dump"),
];

async fn of_cloud(link: &CloudLink) -> anyhow::Result<Bytes> {
    let api = cloud::log_in(Some(link)).await?;
    let records = api.records().await?;
    let opened = Key::derive(link.records_key.as_bytes()).open(&records);
    Ok(opened.context("the steward's key does not open the cloud's records: join the cloud again")?.into())
}

/// The bytes of [`S3_FILE`]. It needs OSDs, and the files of [`fetch`] must not wait for those.
pub async fn of_s3(cluster: &Cluster) -> anyhow::Result<Option<Bytes>> {
    let read = tokio::time::timeout(OSD_TIMEOUT, s3::SavedStore::read(&cluster.rados)).await;
    let store = read.context("S3's pool does not answer")??;
    Ok(store.map(|store| serde_json::to_vec_pretty(&store)).transpose()?.map(Bytes::from))
}

/// The same for [`NFS_FILE`].
pub async fn of_nfs(cluster: &Cluster) -> anyhow::Result<Option<Bytes>> {
    let read = tokio::time::timeout(OSD_TIMEOUT, nfs_core::saved::read(&cluster.rados)).await;
    let clusters = read.context("the pool .nfs does not answer")?.map_err(|(_, why)| anyhow::anyhow!(why))?;
    Ok(if clusters.is_empty() { None } else { Some(serde_json::to_vec_pretty(&clusters)?.into()) })
}

/// The same for [`ISCSI_FILE`].
pub async fn of_iscsi(cluster: &Cluster) -> anyhow::Result<Option<Bytes>> {
    let read = backup::iscsi::read(&cluster.rados, |image| cloud::owner_id(image).is_some());
    let exports =
        tokio::time::timeout(OSD_TIMEOUT, read).await.context("the pool iscsi does not answer")??;
    Ok(if exports.is_empty() { None } else { Some(serde_json::to_vec_pretty(&exports)?.into()) })
}

/// The name and bytes of each other file.
pub async fn fetch(
    cluster: &Cluster,
    link: Option<&CloudLink>,
) -> anyhow::Result<Vec<(&'static str, Bytes)>> {
    let mut files = Vec::new();
    if let Some(link) = link {
        files.push((CLOUD_FILE, of_cloud(link).await?));
    }

    for (name, prefix) in OF_MONITORS {
        let format = if name.ends_with(".json") { "json-pretty" } else { "plain" };
        files.push((name, cluster.command(json!({"prefix": prefix, "format": format})).await?));
    }

    Ok(files)
}
