//! The administrator's login in the folder: copies of the files that the first member writes.

use crate::layout::Layout;
use cloud_client::Api;
use runtime::{say, write_secret};
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use tls::client_files::variable;

const OPENRC: &str = "openrc";

pub fn copy_from_member(layout: &Layout) -> anyhow::Result<()> {
    // The `openrc` comes last: while it is stale, the next `up` copies both again.
    for name in ["clouds.yaml", OPENRC] {
        write_secret(&layout.dir.join(name), &fs::read_to_string(layout.home("cloud").join(name))?)?;
    }
    Ok(())
}

fn password(openrc: &Path) -> Option<String> {
    variable(&fs::read_to_string(openrc).ok()?, "OS_PASSWORD").map(str::to_owned)
}

/// `loligo cloud` writes a new password only into the member's folder. The copies take it over, unless they
/// have one that works: their owner may have changed it.
pub async fn follow_new_password(layout: &Layout, cloud: SocketAddr) -> anyhow::Result<()> {
    let copy = layout.dir.join(OPENRC);
    let original = layout.home("cloud").join(OPENRC);
    let modified = |path: &Path| fs::metadata(path).and_then(|file| file.modified()).ok();

    // Each failed login counts towards a lockout, so none is tried without a sign of a new password.
    let is_newer = copy.exists() && modified(&original) > modified(&copy);
    if !is_newer || password(&original) == password(&copy) || Api::log_in(cloud, &copy).await.is_ok() {
        return Ok(());
    }

    if Api::log_in(cloud, &original).await.is_ok() {
        copy_from_member(layout)?;
        say::aside(&format!("{} has the administrator's new password", copy.display()));
    }
    Ok(())
}
