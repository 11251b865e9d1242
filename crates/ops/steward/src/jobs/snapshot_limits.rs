//! The cloud's limits that a `snapshot` schedule will run into, found before it does.

use super::selection::Selection;
use crate::cloud;
use backup_core::Kind;
use cloud_client::QuotaService;
use schedule::Retention;
use std::collections::BTreeMap;

/// The cloud's limit for one server.
const SERVER_SNAPSHOTS_MAX: u64 = 32;

/// How many snapshots of one item there can be at a time. The new one comes before an old one goes. `None`
/// if all stay.
fn most_snapshots(mut keep: Retention) -> Option<u64> {
    let counts = keep.rules().map(|(_, count)| u64::from(*count));
    // Each rule but the first counts the newest snapshot again.
    let rules = counts.iter().filter(|count| **count > 0).count() as u64;
    (rules > 0).then(|| counts.iter().sum::<u64>() - (rules - 1) + 1)
}

/// A sentence for each limit that is too low for this retention.
pub async fn shortfalls(selection: &Selection, keep: Retention) -> anyhow::Result<Vec<String>> {
    let Some((api, most)) = selection.api.as_ref().zip(most_snapshots(keep)) else { return Ok(Vec::new()) };

    let mut volumes = BTreeMap::<&str, u64>::new();
    for resource in selection.items.values() {
        let count = resource.disks.iter().filter(|disk| disk.volume.is_some()).count() as u64;
        *volumes.entry(&resource.project).or_default() += count;
    }

    let mut sentences = Vec::new();
    for (project, count) in volumes.into_iter().filter(|(_, count)| *count > 0) {
        let quotas = api.quotas(QuotaService::Volume, &project.into()).await?;
        let limit = quotas.get("snapshots").and_then(|quota| u64::try_from(quota.limit).ok());
        let needed = count * most;
        if let Some(limit) = limit.filter(|limit| *limit < needed) {
            sentences.push(format!(
                "it will need {needed} volume snapshots, and the quota is {limit}: run `openstack quota set \
                 --snapshots {needed} {project}`"
            ));
        }
    }

    let has_servers = selection.items.keys().any(|item| item.kind == Kind::Server);
    if has_servers && most > SERVER_SNAPSHOTS_MAX && cloud::has_server_snapshots(api).await? {
        sentences.push(format!(
            "it will need {most} snapshots of a server, which can have {SERVER_SNAPSHOTS_MAX}"
        ));
    }
    Ok(sentences)
}
