//! Notes when a store was verified, for `ceph -s`, `backup store list` and the health checks.

use crate::Cluster;
use crate::cluster::{Changes, to_json};
use steward_core::Entry;
use steward_core::verification::Verification;

/// Notes that all of the store at `url` has been read. A failure to note it does not fail the verification.
pub async fn record(cluster: &Cluster, url: &str, is_whole: bool) {
    let entry = to_json(&Verification { url: url.to_owned(), time: backup::now(), is_whole });
    let write = async {
        let (settings, _) = cluster.settings().await?;
        let stores = settings.stores.iter().filter(|(_, store)| store.url == url);
        let changes: Changes =
            stores.map(|(name, _)| (Verification::key(name), Some(entry.clone()))).collect();
        cluster.change(&changes).await
    };

    if let Err(e) = write.await {
        runtime::say::aside(&format!("the time of this verification is not noted: {e:#}"));
    }
}
