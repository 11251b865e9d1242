//! The pages that change the cluster, below `/dashboard/manage/` and `/dashboard/s3/`.
//!
//! Both sites have them. They act by the Ceph client of a [`Manager`], and so need its user's caps.

mod alerts;
mod disks;
mod exports;
mod images;
mod manager;
mod nfs;
mod pools;
mod s3_store;
mod s3_users;
mod schedules;
mod steward;
mod stores;

pub use manager::{CLOUD_USER, Cloud, Manager};
pub use s3_store::{AccessKey, OpenS3, S3Store, S3User};

use manager::Outcome;
use web::cloud::no_page;
use web::{Action, Block, LocalFuture, NavGroup, Page, Tone, Visit};

/// The side bar's links to all pages of the cluster: these, and those of [`crate::storage`].
pub fn nav() -> [NavGroup; 2] {
    let storage = vec![
        ("Pools", "/dashboard/storage/pools"),
        ("File systems", "/dashboard/storage/filesystems"),
        ("NFS exports", nfs::URL),
        ("iSCSI exports", exports::URL),
        ("S3 users", s3_users::URL),
        ("Disks", disks::URL),
        ("OSDs", "/dashboard/storage/osds"),
        ("PGs", "/dashboard/storage/pgs"),
        ("Monitors", "/dashboard/storage/monitors"),
    ];
    let backups = vec![("Schedules", schedules::URL), ("Stores", steward::STORES_URL)];
    [NavGroup { title: "Backups", links: backups }, NavGroup { title: "Storage", links: storage }]
}

/// The links at the top of the side bar.
pub fn home_nav() -> NavGroup {
    let links = vec![
        ("Health", crate::storage::ROOT),
        ("Alerts", alerts::URL),
        ("Cluster log", "/dashboard/storage/log"),
    ];
    NavGroup { title: "", links }
}

/// Adds the buttons that lead here to the page at a path below [`crate::storage::ROOT`].
pub fn with_buttons(page: Page, path: &[&str]) -> Page {
    match path {
        ["pools"] => page.action(Action::link("Create pool", "/dashboard/manage/pool").primary()),
        ["filesystems"] => {
            page.action(Action::link("Create file system", "/dashboard/manage/filesystem").primary())
        }
        _ => page,
    }
}

/// In place of each of these pages, at a cloud's node that has no key for them.
pub(crate) fn without_key() -> Page {
    let notice = format!(
        "This node of the cloud has no valid key of the Ceph user client.{CLOUD_USER}. Without it, the \
         Operator tab shows the cluster, but can neither change it nor read its settings."
    );
    let deploy = "If the cluster has a cluster.toml, take \"manage_from_cloud = false\" out of it, and run \
                  \"loligo deploy apply\".";
    let up = format!(
        "If \"loligo up\" has made the cluster, delete cloud/ceph.client.{CLOUD_USER}.keyring from its \
         folder, and run \"loligo up\" again."
    );

    Page::new("The cluster is read-only here")
        .with(Block::Notice(Tone::Warn, notice))
        .with(Block::Text(deploy.into()))
        .with(Block::Text(up))
}

/// The page at a path below `/dashboard/`. The caller has checked who may see it, and who may post to it.
pub fn route<'a>(
    manager: &'a Manager<'a>,
    visit: &'a mut Visit,
    path: &'a [&'a str],
) -> LocalFuture<'a, Outcome> {
    match path {
        ["manage", "disks", rest @ ..] => Box::pin(disks::route(manager, visit, rest)),
        ["manage", "pool"] => Box::pin(pools::new_pool(manager, visit)),
        ["manage", "filesystem"] => Box::pin(pools::new_file_system(manager, visit)),
        ["manage", "exports", rest @ ..] => Box::pin(exports::route(manager, visit, rest)),
        ["manage", "nfs", rest @ ..] => Box::pin(nfs::route(manager, visit, rest)),
        ["manage", "stores", rest @ ..] => Box::pin(stores::route(manager, visit, rest)),
        ["manage", "schedules", rest @ ..] => Box::pin(schedules::route(manager, visit, rest)),
        ["manage", "notifications", rest @ ..] => Box::pin(alerts::route(manager, visit, rest)),
        ["s3", rest @ ..] => Box::pin(s3_users::route(manager, visit, rest)),
        _ => Box::pin(async { Err(no_page()) }),
    }
}
