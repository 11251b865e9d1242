//! The records of monitors and cloud, as files of a backup.

use crate::{Cluster, cloud};
use anyhow::Context;
use backup_core::Key;
use bytes::Bytes;
use serde_json::json;
use steward_core::CloudLink;

/// What `loligo cloud restore` reads.
pub const CLOUD_FILE: &str = "cloud.backup";
/// Each file with its command. A JSON file has the command's JSON.
const OF_MONITORS: [(&str, &str); 7] = [
    ("keyring", "auth export"),
    ("config.json", "config dump"),
    ("config-key.json", "config-key dump"),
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

/// Each file's name and bytes.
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
