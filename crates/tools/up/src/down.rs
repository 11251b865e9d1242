//! `loligo down` and `loligo status`: stopping and looking at a cluster of `loligo up`.

use crate::layout::{DASHBOARD, Layout, NFS, S3, STEWARD};
use crate::up_cloud::{self, Settings};
use crate::{foreground, process, service, up_nfs, up_s3, up_steward};
use anyhow::ensure;
use cmdline::{ClusterDir, Output};
use runtime::say::Progress;
use serde::Serialize;

/// Which cluster.
#[derive(Debug, clap::Args)]
pub struct DirArgs {
    #[command(flatten)]
    dir: ClusterDir,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Stopped {
    stopped: usize,
}

#[derive(Serialize)]
struct Status {
    daemons: Vec<DaemonStatus>,
}

#[derive(Serialize)]
struct DaemonStatus {
    name: String,
    is_running: bool,
    pid: Option<u32>,
    memory_bytes: Option<u64>,
}

impl DaemonStatus {
    fn of(layout: &Layout, name: String) -> DaemonStatus {
        let pid = process::running(layout, &name);
        DaemonStatus { name, is_running: pid.is_some(), pid, memory_bytes: pid.and_then(process::rss_bytes) }
    }

    fn line(&self) -> String {
        let name = &self.name;
        let mib = self.memory_bytes.unwrap_or(0) as f64 / f64::from(1 << 20);
        match self.pid {
            Some(pid) => format!("{name:<8} running   pid {pid:<8} {mib:6.1} MiB"),
            None => format!("{name:<8} stopped"),
        }
    }
}

/// The daemons that have a data folder, and those that still run although theirs is gone.
fn of_kind(layout: &Layout, kind: &str) -> Vec<String> {
    let with_data: Vec<String> = layout.ids(kind).iter().map(|id| format!("{kind}.{id}")).collect();
    let mut without_data = layout.started(kind);
    without_data.retain(|name| !with_data.contains(name) && !process::gone(layout, name));
    [with_data, without_data].concat()
}

/// Each kind before those that it needs to say goodbye.
fn daemons(layout: &Layout) -> Vec<String> {
    let optional = [
        (STEWARD, up_steward::is_enabled(layout)),
        (S3, up_s3::is_enabled(layout)),
        (NFS, up_nfs::is_enabled(layout)),
    ];
    let optional =
        optional.into_iter().filter(|(_, is_enabled)| *is_enabled).map(|(name, _)| name.to_owned());
    optional.chain(["mds", "osd", "mon"].into_iter().flat_map(|kind| of_kind(layout, kind))).collect()
}

/// The daemons of the folder's cloud and storage.
pub(crate) fn all_daemons(layout: &Layout) -> anyhow::Result<Vec<String>> {
    let cloud = Settings::load(layout)?;
    Ok(cloud.iter().flat_map(up_cloud::daemons).chain(daemons(layout)).collect())
}

/// Stops everything, and answers how many daemons ran.
pub(crate) async fn stop_all(layout: &Layout) -> anyhow::Result<usize> {
    // It would report all that follows.
    let mut stopped = usize::from(process::stop(layout, STEWARD));
    process::stop(layout, DASHBOARD);
    stopped += match Settings::load(layout)? {
        Some(cloud) => up_cloud::down(layout, &Progress::start(), &cloud).await?,
        None => 0,
    };

    for daemon in daemons(layout) {
        stopped += usize::from(process::stop(layout, &daemon));
    }

    Ok(stopped)
}

/// Shuts down the servers of a cloud, and stops every daemon.
pub fn down(args: DirArgs) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(args: DirArgs) -> anyhow::Result<()> {
    let layout = Layout::open(&args.dir.require()?)?;
    ensure!(
        !deploy::is_working_folder(&layout.dir),
        "{} is the working folder of `loligo deploy`, and `down` stops only a cluster of `loligo up`: see \
         docs/operate/shutdown.md",
        layout.dir.display()
    );

    let mut stopped = 0;
    if service::is_installed(&layout) {
        let running =
            all_daemons(&layout)?.into_iter().filter(|name| process::alive(&layout, name).is_some());
        let running: Vec<String> = running.collect();
        service::stop(&layout)?;
        stopped = running.iter().filter(|name| process::gone(&layout, name)).count();
    }

    foreground::check_unclaimed(&layout)?;
    stopped += stop_all(&layout).await?;
    args.output.line(&format!("{stopped} daemons stopped"))?;
    args.output.document(&Stopped { stopped })
}

/// Prints each daemon with its process and memory; fails when one does not run.
pub fn status(DirArgs { dir, output }: DirArgs) -> anyhow::Result<()> {
    let layout = Layout::open(&dir.require()?)?;
    if deploy::is_working_folder(&layout.dir) {
        return deploy::status(&layout.dir, output);
    }

    let names = all_daemons(&layout)?;
    ensure!(!names.is_empty(), "{} has no cluster of `loligo up` or `loligo deploy`", layout.dir.display());

    let status = Status { daemons: names.into_iter().map(|name| DaemonStatus::of(&layout, name)).collect() };
    status.daemons.iter().try_for_each(|daemon| output.line(&daemon.line()))?;
    output.document(&status)?;

    let dead = status.daemons.iter().filter(|daemon| !daemon.is_running);
    let dead: Vec<&str> = dead.map(|daemon| daemon.name.as_str()).collect();
    ensure!(dead.is_empty(), "not running: {}", dead.join(" "));
    Ok(())
}
