//! The first page, and the strip of running and failed work.

use super::access::FLOATING;
use super::images::IMAGES;
use super::json::Json;
use super::networks::NETWORKS;
use super::resource::{Outcome, Resource, status};
use super::servers::SERVERS;
use super::session::Session;
use super::volumes::{self, BACKUPS, SNAPSHOTS, VOLUMES};
use crate::format::{bytes, count};
use crate::{Action, Block, Cell, Live, Meter, Page, Section, Tone, Work};
use serde_json::Value;
use std::collections::BTreeSet;

const NEWEST_SERVERS: usize = 6;
/// Entries of the strip.
const WORK_MAX: usize = 8;

/// A negative limit is none.
fn meter(label: &str, of: &Resource, used: &Value, limit: &Value, format: fn(u64) -> String) -> Meter {
    Meter {
        label: Cell::link(label, of.url),
        used: used.as_u64().unwrap_or(0),
        limit: limit.as_u64(),
        format,
    }
}

pub async fn page(s: &Session) -> Outcome {
    let compute = &s.get("/compute/v2.1/limits").await?["limits"]["absolute"];
    let volume = &s.get("/volume/v3/{project}/limits").await?["limits"]["absolute"];
    let network = &s.get("/network/v2.0/quotas/{project}/details").await?["quota"];
    let (mib, gib) = (|n: u64| bytes(n.saturating_mul(1 << 20)), |n: u64| bytes(n.saturating_mul(1 << 30)));
    let meters = vec![
        meter("Servers", &SERVERS, &compute["totalInstancesUsed"], &compute["maxTotalInstances"], count),
        meter("vCPUs", &SERVERS, &compute["totalCoresUsed"], &compute["maxTotalCores"], count),
        meter("Memory", &SERVERS, &compute["totalRAMUsed"], &compute["maxTotalRAMSize"], mib),
        meter("Disk space", &VOLUMES, &volume["totalGigabytesUsed"], &volume["maxTotalVolumeGigabytes"], gib),
        meter("Volumes", &VOLUMES, &volume["totalVolumesUsed"], &volume["maxTotalVolumes"], count),
        meter("Snapshots", &SNAPSHOTS, &volume["totalSnapshotsUsed"], &volume["maxTotalSnapshots"], count),
        meter("Networks", &NETWORKS, &network["network"]["used"], &network["network"]["limit"], count),
        meter(
            FLOATING.title,
            &FLOATING,
            &network["floatingip"]["used"],
            &network["floatingip"]["limit"],
            count,
        ),
    ];
    let newest = SERVERS.query(s, &format!("limit={NEWEST_SERVERS}")).await?;
    let servers = Section::new("Newest servers").action(Action::link("All servers", SERVERS.url));
    let page = Page::new("Overview")
        .live(Live::OnChange)
        .action(Action::link(SERVERS.create, format!("{}/new", SERVERS.url)).primary())
        .with(Block::Meters(meters))
        .with(servers.with(SERVERS.table(&newest).empty(SERVERS.empty)));
    Ok(page.into())
}

/// Failed work comes first. A service that refuses adds nothing: the page itself matters more.
pub async fn work(s: &Session) -> Vec<Work> {
    let latest = "sort_key=updated_at&sort_dir=desc";
    let own_latest = format!("owner={{project}}&{latest}");
    let mut lists = vec![(&SERVERS, "task_state=*"), (&SERVERS, "status=ERROR"), (&IMAGES, &*own_latest)];
    // The volume service gives no time of update to what it is still creating.
    lists.extend(
        [&VOLUMES, &SNAPSHOTS, &BACKUPS].into_iter().flat_map(|of| [(of, "status=creating"), (of, latest)]),
    );
    let (mut failed, mut running, mut listed) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (resource, query) in lists {
        let items = resource.query(s, &format!("{query}&limit={WORK_MAX}")).await.unwrap_or_default();
        for item in items.iter().filter(|item| listed.insert(item.id().to_owned())) {
            let (subject, state) = (resource.link(item), status(item));
            match state {
                Cell::Badge(_, Tone::Busy) => running.push(Work { subject, state, reason: String::new() }),
                Cell::Badge(_, Tone::Bad) if failed.len() < WORK_MAX => {
                    let reason = match item["fault"].text("message") {
                        "" => volumes::failure(s, item.id()).await,
                        message => message.to_owned(),
                    };
                    failed.push(Work { subject, state, reason });
                }
                _ => {}
            }
        }
    }
    // Old failures must leave room for what happens now.
    failed.truncate(WORK_MAX - running.len().min(WORK_MAX / 2));
    failed.into_iter().chain(running).take(WORK_MAX).collect()
}
