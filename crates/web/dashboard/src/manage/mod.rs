//! The pages that change the cluster. Each change is a command of the Ceph user that is logged in, so it
//! needs that user's caps, and the monitors' logs have it.

mod common;
mod disks;
mod exports;
mod pools;
mod schedules;
mod targets;

use common::{Ceph, Outcome};
use rados::Local;
use web::cloud::no_page;
use web::{NavGroup, Visit};

/// The side bar's links.
pub fn nav() -> NavGroup {
    let links = vec![
        ("Disks", disks::URL),
        ("New pool", "/dashboard/manage/pool"),
        ("New file system", "/dashboard/manage/filesystem"),
        ("iSCSI exports", exports::URL),
        ("Schedules", schedules::URL),
        ("Notifications", targets::URL),
    ];
    NavGroup { title: "Manage", links }
}

/// The page at a path below `/dashboard/manage/`.
pub async fn route(rados: Local, visit: &Visit, path: &[&str]) -> Outcome {
    let ceph = &Ceph(rados);
    match path {
        ["disks", rest @ ..] => disks::route(ceph, visit, rest).await,
        ["pool"] => pools::new_pool(ceph, visit).await,
        ["filesystem"] => pools::new_file_system(ceph, visit).await,
        ["exports", rest @ ..] => exports::route(ceph, visit, rest).await,
        ["schedules", rest @ ..] => schedules::route(ceph, visit, rest).await,
        ["notifications", rest @ ..] => targets::route(ceph, visit, rest).await,
        _ => Err(no_page()),
    }
}
