//! Who has a file system mounted.

use crate::cluster::Cluster;
use anyhow::{Context, ensure};
use bytes::Bytes;
use fs_types::stored::SessionRecord;
use rados::fence::{self, DAEMON_TERM};
use serde_json::json;
use takeover_core::file_systems::{FileSystem, sessions};
use types::{EntityAddr, EntityType};

pub struct Sessions {
    /// A description of each.
    pub clients: Vec<String>,
    /// The manager's module `volumes` mounts a file system by itself, and holds nothing that a user wrote.
    pub of_manager: Vec<EntityAddr>,
}

fn describe(session: &SessionRecord) -> String {
    let told = |key: &str| {
        let value = session.metadata.entries.get(key.as_bytes());
        value.map_or_else(|| "?".to_owned(), |value| value.escape_ascii().to_string())
    };
    format!(
        "{} (user {}, host {}, directory {})",
        session.inst.name,
        told("entity_id"),
        told("hostname"),
        told("root")
    )
}

/// Reads the stored sessions, so it works while the file system is down. An active MDS first stores all that
/// only its journal has, which also shortens the journal that the switch must translate.
pub async fn list(cluster: &Cluster, fs: &FileSystem) -> anyhow::Result<Sessions> {
    if let Some(mds) = fs.active_mds() {
        let flush = json!({"prefix": "flush journal"}).to_string();
        let answer = cluster.teller.mds(&mds.to_string(), flush, Bytes::new()).await;
        ensure!(
            answer.code >= 0,
            "the MDS did not flush its journal, as when its host is down (error {}) {}",
            -answer.code,
            answer.outs
        );
    }

    // With the map that fences a stopped MDS, no OSD answers before it has stopped taking that one's writes.
    let map = cluster.osdmap().await;
    let mut found = Sessions { clients: Vec::new(), of_manager: Vec::new() };
    for session in sessions(&cluster.pool(fs.metadata_pool())).await? {
        if session.auth_name.kind == EntityType::MGR {
            found.of_manager.push(session.inst.addr);
        } else if !map.is_blocklisted(&session.inst.addr) {
            found.clients.push(describe(&session));
        }
    }
    Ok(found)
}

impl Sessions {
    pub fn ensure_no_clients(&self) -> anyhow::Result<()> {
        ensure!(self.clients.is_empty(), "unmount or evict its clients first: {}", self.clients.join(", "));
        Ok(())
    }

    /// Keeps a subvolume's clone that is under way from writing to the pools that the file system leaves.
    pub async fn fence_manager(&self, cluster: &Cluster) -> anyhow::Result<()> {
        for addr in &self.of_manager {
            fence::raise_or_renew(&cluster.rados, &fence::entry_name(addr), DAEMON_TERM)
                .await
                .context("cannot blocklist the manager's session")?;
        }
        Ok(())
    }
}
