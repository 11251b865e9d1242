//! The steward of `loligo up`: a single one, with a login at the folder's cloud.

use crate::layout::{Layout, STEWARD};
use crate::monitors;
use crate::process::{self, TIMEOUT};
use anyhow::ensure;
use levels::{Level, StorageLevel};
use runtime::say::{self, Progress};
use runtime::write_secret;
use serde_json::json;
use std::fs::{self, DirBuilder};
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use steward::{Cluster, ClusterArgs};

/// If it is set, a folder that has no steward yet gets one only by `--steward`.
const NO_STEWARD_VARIABLE: &str = "LOLIGO_NO_STEWARD";

/// The flags of `up` for the steward.
#[derive(Debug, clap::Args)]
pub struct StewardArgs {
    /// Run the steward, which makes backups and sends alerts. That is the default until --no-steward
    #[arg(long, conflicts_with = "ceph_conf")]
    pub steward: bool,
    /// Run no steward in this folder, now and later, until --steward
    #[arg(long, conflicts_with = "steward")]
    no_steward: bool,
}

/// The folder's steward is off while this file exists.
fn off_switch(layout: &Layout) -> PathBuf {
    layout.dir.join("no-steward")
}

/// True if the folder runs a steward.
pub fn is_enabled(layout: &Layout) -> bool {
    layout.home(STEWARD).is_dir() && !off_switch(layout).exists()
}

/// Below this level a cluster may go back to a release whose `down` would leave the steward running.
async fn has_default_level(layout: &Layout) -> anyhow::Result<bool> {
    let mon = monitors::connect(layout, &layout.conf()).await?;
    // The monitors of release 0.1, which may still run, do not know the command.
    let status =
        monitors::mon_command(&mon, json!({"prefix": "format-level status", "format": "json"})).await;
    let status = status.ok().and_then(|text| serde_json::from_str::<levels::Status>(&text).ok());
    Ok(status.is_some_and(|status| status.in_use >= StorageLevel::V4.number()))
}

/// Notes in the folder whether it runs a steward. Its storage is up.
pub async fn choose(layout: &Layout, args: &StewardArgs) -> anyhow::Result<()> {
    let home = layout.home(STEWARD);
    let is_opted_out = std::env::var_os(NO_STEWARD_VARIABLE).is_some_and(|value| !value.is_empty());
    if args.no_steward || (is_opted_out && !args.steward && !home.is_dir()) {
        write_secret(&off_switch(layout), "`loligo up --steward` removes this file.\n")?;
        process::stop(layout, STEWARD);
        return Ok(());
    }

    if args.steward && off_switch(layout).exists() {
        fs::remove_file(off_switch(layout))?;
    }

    let is_undecided = !home.is_dir() && !off_switch(layout).exists();
    if is_undecided && (args.steward || has_default_level(layout).await?) {
        DirBuilder::new().mode(0o700).create(home)?;
    }
    Ok(())
}

/// Gives the steward and the commands about backups a login at the folder's cloud.
pub async fn join_cloud(layout: &Layout, cluster: &Cluster) -> anyhow::Result<()> {
    let key = process::this_program()?.args(["cloud", "records-key", "--dir"]).arg(&layout.dir).output()?;
    ensure!(key.status.success(), "{}", String::from_utf8_lossy(&key.stderr));
    steward::join_cloud(cluster, &layout.dir.join("openrc"), str::from_utf8(&key.stdout)?).await
}

fn address_of(url: &str) -> Option<SocketAddr> {
    url.split_once("://")?.1.split('/').next()?.parse().ok()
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
