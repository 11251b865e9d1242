//! `loligo down` and `loligo status`: stopping and looking at a cluster of `loligo up`.

use crate::layout::{DASHBOARD, Layout, S3, STEWARD};
use crate::process;
use crate::up_cloud::{self, Settings};
use runtime::say;
use runtime::say::Progress;
use std::path::PathBuf;

/// Which cluster.
#[derive(Debug, clap::Args)]
pub struct DirArgs {
    /// Folder of the cluster
    #[arg(long)]
    dir: PathBuf,
}

/// Each kind before those that it needs to say goodbye.
fn daemons(layout: &Layout) -> Vec<String> {
    let optional = [STEWARD, S3].into_iter().filter(|name| layout.home(name).is_dir()).map(str::to_owned);
    let of_kind = |kind| layout.ids(kind).into_iter().map(move |id| format!("{kind}.{id}"));
    optional.chain(["mds", "osd", "mon"].into_iter().flat_map(of_kind)).collect()
}

/// Shuts down the servers of a cloud, and stops every daemon.
pub fn down(args: DirArgs) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(args: DirArgs) -> anyhow::Result<()> {
    let layout = Layout::open(&args.dir)?;
    // It would report all that follows.
    let mut stopped = usize::from(process::stop(&layout, STEWARD));
    process::stop(&layout, DASHBOARD);
    stopped += match Settings::load(&layout)? {
        Some(cloud) => up_cloud::down(&layout, &Progress::start(), &cloud).await?,
        None => 0,
    };

    for daemon in daemons(&layout) {
        stopped += usize::from(process::stop(&layout, &daemon));
    }
    say::line(&format!("{stopped} daemons stopped"))?;
    Ok(())
}

/// Prints each daemon with its process and memory; fails when one does not run.
pub fn status(args: DirArgs) -> anyhow::Result<()> {
    let layout = Layout::open(&args.dir)?;
    let mut dead = Vec::new();
    let cloud = Settings::load(&layout)?;
    for daemon in cloud.iter().flat_map(up_cloud::daemons).chain(daemons(&layout)) {
        match process::running(&layout, &daemon) {
            Some(pid) => {
                let mib = process::rss_bytes(pid).unwrap_or(0) as f64 / f64::from(1 << 20);
                say::line(&format!("{daemon:<8} running   pid {pid:<8} {mib:6.1} MiB"))?;
            }
            None => {
                say::line(&format!("{daemon:<8} stopped"))?;
                dead.push(daemon);
            }
        }
    }

    anyhow::ensure!(dead.is_empty(), "not running: {}", dead.join(" "));
    Ok(())
}
