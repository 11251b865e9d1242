//! The pages of a cluster, below `/dashboard/storage/`. What it does not tell shows as such, and the rest
//! stays.

pub(crate) mod cluster;
mod lists;
mod osds;
mod overview;
mod plots;
pub(crate) mod servers;

pub use cluster::Cluster;
pub use overview::Check;

use http_core::Fault;
use std::time::Duration;
use types::OsdId;
use web::{Action, Live, LocalFuture, Page, Visit};

/// The first page.
pub const ROOT: &str = "/dashboard/storage/";
/// Clusters announce no changes, so pages follow the clock.
pub(crate) const LIVE: Live = Live::Every(Duration::from_secs(2));

/// Each page's title, and its path below [`ROOT`].
const PAGES: [(&str, &str); 7] = [
    ("Health", ""),
    ("OSDs", "osds"),
    ("Monitors", "monitors"),
    ("Pools", "pools"),
    ("PGs", "pgs"),
    ("File systems", "filesystems"),
    ("Cluster log", "log"),
];

/// The page at a path below [`ROOT`]. The caller has checked who may see it.
///
/// The first page shows `cloud_checks` beside the cluster's own health checks.
pub fn page<'a>(
    clusters: &'a [Cluster],
    cloud_checks: Vec<Check>,
    visit: &'a Visit,
    path: &'a [&'a str],
) -> LocalFuture<'a, Result<Page, Fault>> {
    Box::pin(async move {
        let missing = || Fault::not_found("There is no such page.");
        let (fsid, path) = match path {
            ["clusters", fsid, rest @ ..] => (Some(*fsid), rest),
            _ => (None, path),
        };
        let cluster = clusters.iter().find(|cluster| cluster.fsid.as_deref() == fsid).ok_or_else(missing)?;
        let cloud_checks = if fsid.is_none() { cloud_checks } else { Vec::new() };

        let osd = |id: &str| id.parse::<u16>().map(|id| OsdId(id.into())).map_err(|_| missing());
        let (title, page) = match path {
            [] => ("Health", Ok(overview::page(cluster, clusters, cloud_checks, visit).await)),
            ["osds"] => ("OSDs", osds::tree(cluster, visit).await),
            ["osds", id] => ("OSD", osds::one(cluster, visit, osd(id)?).await),
            ["osds", id, "pgs"] => ("PGs", lists::pgs(cluster, visit, Some(osd(id)?)).await),
            ["servers"] if cluster.impact.is_some() => {
                ("Servers", servers::of_down_osds(cluster, visit).await)
            }
            ["monitors"] => ("Monitors", lists::monitors(cluster).await),
            ["pools"] => ("Pools", lists::pools(cluster, visit).await),
            ["pgs"] => ("PGs", lists::pgs(cluster, visit, None).await),
            ["filesystems"] => ("File systems", lists::file_systems(cluster).await),
            ["log"] => ("Cluster log", lists::log(cluster, visit, observer::Channel::Cluster).await),
            ["log", "commands"] => ("Commands", lists::log(cluster, visit, observer::Channel::Audit).await),
            _ => return Err(missing()),
        };
        let page = page.unwrap_or_else(|e| Page::new(title).with(cluster::unknown(&e))).live(LIVE);
        let Some(fsid) = fsid else { return Ok(page) };

        // The side bar leads to the cloud's own cluster.
        let links = PAGES.map(|(title, path)| Action::link(title, cluster.url(path)));
        Ok(page.under(format!("Cluster {fsid}"), cluster.url("")).menu(links))
    })
}
