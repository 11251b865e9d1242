//! `loligo steward`: the daemon, and what `deploy` does for it.

use super::cloud_backup::Everything;
use super::{backup, read_text, stores};
use crate::jobs::records::CLOUD_FILE;
use crate::{ClusterArgs, Report, daemon, jobs};
use anyhow::Context;
use cmdline::{CephArgs, ClusterDir};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use steward_core::restorable::DeployedEntries;
use steward_core::{Described, Entry, Gateway, Schedule, Settings, StoreSettings, keys};

/// The command line.
#[derive(clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Run a steward in the foreground; each monitor's host should have one
    Run(daemon::Args),
    /// Give the stewards a login at the cloud
    JoinCloud {
        /// The login of the cloud's administrator [default: DIR/openrc, or ./openrc]
        #[arg(long, value_name = "FILE")]
        openrc: Option<PathBuf>,
        /// A file with the output of `loligo cloud records-key`
        #[arg(long, value_name = "FILE")]
        records_key_file: PathBuf,
    },
    /// Declare that the original of this restored cluster is gone, and start its schedules and alerts
    Resume,
    /// Raise an alert when a gateway takes no connections, or its certificate is about to expire
    Watch {
        /// The gateway's name in alerts
        name: String,
        /// Its address and port
        address: SocketAddr,
        /// The gateway speaks TLS
        #[arg(long)]
        tls: bool,
    },
    /// Stop watching a gateway
    Unwatch {
        /// The gateway's name
        name: String,
    },
    /// For `deploy`: set the entries in a file, in place of the last file's
    #[command(hide = true)]
    Configure {
        entries: PathBuf,
        /// The stewards run in the package's unit, and their folders must suit that
        #[arg(long)]
        packaged: bool,
    },
    /// For `deploy`: restore a cloud's disks from a store of such a file, or only fetch its records
    #[command(hide = true)]
    Restore {
        entries: PathBuf,
        store: String,
        backup: Option<String>,
        #[arg(long)]
        records: Option<PathBuf>,
    },
}

fn read_entries(file: &Path) -> anyhow::Result<BTreeMap<String, String>> {
    Ok(serde_json::from_slice(&std::fs::read(file)?)?)
}

async fn configure(
    cluster: &ClusterArgs,
    entries: BTreeMap<String, String>,
    is_packaged: bool,
) -> anyhow::Result<()> {
    let cluster = cluster.connect().await?;
    let desired = Settings::read(&entries);
    let stored = cluster.keys(keys::PREFIX).await?;
    let changes = Described::changes(&stored, entries);
    desired.schedules.values().try_for_each(|schedule| jobs::zone(schedule).map(drop))?;
    for (name, schedule) in &desired.schedules {
        cluster.check_level(schedule).await.with_context(|| format!("[schedules.{name}]"))?;
    }

    if let Some(acme) = &desired.acme {
        crate::acme::check_settings(&cluster, acme).await.context("[acme]")?;
    }

    for (name, target) in &desired.notify {
        cluster.check_level(target).await.with_context(|| format!("[notify.{name}]"))?;
    }

    for (name, store) in
        desired.stores.iter().filter(|(name, _)| changes.contains_key(&StoreSettings::key(name)))
    {
        let present = Settings::read(&stored);
        let prepare = async {
            cluster.check_level(store).await?;
            if is_packaged {
                stores::claim_for_package(store, &present)?;
            }
            backup::prepare(store, &present).await
        };
        prepare.await.with_context(|| format!("[stores.{name}]"))?;
    }

    if changes.is_empty() {
        return Ok(());
    }

    cluster.change(&changes).await?;
    for name in Settings::read(&stored).schedules.into_keys() {
        if changes.get(&Schedule::key(&name)) == Some(&None) {
            super::schedule::clean_up(&cluster, Settings::read(&stored), name).await;
        }
    }

    Ok(())
}

pub fn main(args: Args) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(Args { command, cluster }: Args) -> anyhow::Result<()> {
    match command {
        Command::Run(args) => {
            // Here `--dir` is the daemon's own folder, which clap hands to the global flag, too.
            let ceph = CephArgs { dir: ClusterDir::default(), ..cluster.ceph };
            daemon::run(ClusterArgs { ceph }, args).await
        }
        Command::JoinCloud { openrc, records_key_file } => {
            let openrc = cluster.ceph.dir.openrc(openrc.as_deref());
            crate::join_cloud(&cluster.connect().await?, &openrc, &read_text(&records_key_file)?).await
        }
        Command::Resume => cluster.connect().await?.resume().await,
        Command::Watch { name, address, tls } => {
            cluster.connect().await?.set(&name, &Gateway { address, tls }).await
        }
        Command::Unwatch { name } => cluster.connect().await?.remove::<Gateway>(&name).await,
        Command::Configure { entries, packaged } => {
            configure(&cluster, read_entries(&entries)?, packaged).await
        }
        Command::Restore { entries, store, backup, records } => {
            let store = Settings::read(&read_entries(&entries)?)
                .stores
                .remove(&store)
                .context("there is no such store")?;
            let repository = backup::open(&store).await?;
            let backup = backup.as_deref();
            let Some(records) = records else {
                let id = backup::find_whole_cloud(&repository, backup).await?.id.to_string();
                let wanted =
                    Everything { records: Some(&id), ..Everything::of(backup, DeployedEntries::Leave) };
                let report = Report::default();
                wanted.restore(&repository, &cluster, false, &report).await?;

                let Some(other) = report.other_cluster.take() else { return Ok(()) };
                return cluster.connect().await?.check_may_use(&other).await;
            };

            backup::dump(
                &repository,
                backup.unwrap_or("cloud"),
                Some(CLOUD_FILE),
                &mut std::fs::File::create(records)?,
            )
            .await
        }
    }
}
