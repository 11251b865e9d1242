//! [`FileSystems`]: what the monitors say of CephFS.

use crate::Cluster;
use anyhow::Context;
use backup::file_system::FileSystemSettings;
use rados::Rados;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;
use std::collections::BTreeMap;
use types::PoolId;

#[derive(Deserialize)]
pub struct FileSystem {
    #[serde(rename = "fs_name")]
    pub name: String,
    metadata_pool: i64,
    data_pools: Vec<i64>,
    max_file_size: u64,
    /// The daemon of each rank.
    up: BTreeMap<String, u64>,
}

#[derive(Deserialize)]
struct Listed {
    mdsmap: FileSystem,
}

/// The output of `ceph fs dump`.
#[derive(Deserialize)]
pub struct FileSystems {
    filesystems: Vec<Listed>,
    standbys: Vec<IgnoredAny>,
}

impl FileSystems {
    pub async fn read(cluster: &Cluster) -> anyhow::Result<FileSystems> {
        Ok(serde_json::from_value(cluster.json(json!({"prefix": "fs dump"})).await?)?)
    }

    pub fn iter(&self) -> impl Iterator<Item = &FileSystem> {
        self.filesystems.iter().map(|listed| &listed.mdsmap)
    }

    pub fn find(&self, name: &str) -> Option<&FileSystem> {
        self.iter().find(|fs| fs.name == name)
    }

    pub fn get(&self, name: &str) -> anyhow::Result<&FileSystem> {
        self.find(name).with_context(|| format!("no file system is named {name:?}"))
    }

    /// True if a file system of this name has an MDS, or would get one.
    pub fn has_mds_for(&self, name: &str) -> bool {
        !self.standbys.is_empty() || self.find(name).is_some_and(|fs| !fs.up.is_empty())
    }
}

impl FileSystem {
    pub async fn settings(&self, cluster: &Cluster) -> FileSystemSettings {
        cluster.rados.await_map(None).await;
        let map = cluster.rados.map();
        let name = |pool: &i64| map.pool_name(PoolId(*pool)).map(str::to_owned);

        FileSystemSettings {
            metadata_pool: name(&self.metadata_pool).unwrap_or_default(),
            data_pools: self.data_pools.iter().filter_map(name).collect(),
            max_file_size: self.max_file_size,
        }
    }
}

/// The file system and the path in an item's id.
pub fn split_id(id: &str) -> (&str, &str) {
    id.split_once(':').unwrap_or((id, "/"))
}
