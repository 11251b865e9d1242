//! `loligo up --steward`: one steward, with a login at the folder's cloud.

use crate::layout::{Layout, STEWARD};
use crate::process::{self, TIMEOUT};
use anyhow::ensure;
use runtime::say::{self, Progress};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use steward::{Cluster, ClusterArgs};

/// True once an `up` has had `--steward`.
pub fn is_enabled(layout: &Layout) -> bool {
    layout.home(STEWARD).is_dir()
}

async fn join_cloud(layout: &Layout, cluster: &Cluster) -> anyhow::Result<()> {
    let key = process::this_program()?.args(["cloud", "records-key", "--dir"]).arg(&layout.dir).output()?;
    ensure!(key.status.success(), "{}", String::from_utf8_lossy(&key.stderr));
    steward::join_cloud(cluster, &layout.dir.join("openrc"), str::from_utf8(&key.stdout)?).await
}

fn address_of(url: &str) -> Option<SocketAddr> {
    url.strip_prefix("http://")?.split('/').next()?.parse().ok()
}

/// Starts it unless it runs, and waits until one leads. It watches `servers`: each is a daemon's name, with
/// its URL if this folder runs it.
pub async fn start(
    layout: &Layout,
    progress: &Progress,
    has_cloud: bool,
    servers: &[(&str, Option<&str>)],
) -> anyhow::Result<()> {
    let home = layout.home(STEWARD);
    let cluster = ClusterArgs::of(&layout.conf()).connect().await?;

    // The administrator's password may be another by now.
    if has_cloud && let Err(e) = join_cloud(layout, &cluster).await {
        say::aside(&format!("the steward's link to the cloud is as it was: {e:#}"));
    }

    for (daemon, url) in servers {
        cluster.watch(&format!("{daemon}.up"), url.and_then(address_of)).await?;
    }

    std::os::unix::fs::DirBuilderExt::mode(std::fs::DirBuilder::new().recursive(true), 0o700)
        .create(&home)?;
    if process::running(layout, STEWARD).is_none() {
        process::wait_for_end(layout, STEWARD, TIMEOUT);
        layout.link_former_pid_file(STEWARD)?;
        let mut command = process::this_program()?;

        // It is the only one, and must tell of a lost quorum whichever monitors run.
        command
            .args([STEWARD, "run", "--id", "up", "--interval", "1s", "--conf"])
            .arg(layout.conf())
            .arg("--dir")
            .arg(&home);
        process::start_service(layout, progress, STEWARD, command)?;
    }

    let deadline = Instant::now() + TIMEOUT;
    while !cluster.has_steward().await? {
        ensure!(!process::gone(layout, STEWARD), "the steward died:\n{}", process::log_tail(layout, STEWARD));
        ensure!(Instant::now() < deadline, "the steward does not lead after {TIMEOUT:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }

    Ok(())
}
