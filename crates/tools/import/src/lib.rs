//! `loligo import`: takes another cloud over, and leaves its disks where they are.
//!
//! Ring 4. `docs/operate/moving-from-openstack.md` is its manual.
//! - `source`: a session with an OpenStack, with retries. `openstack`: all that is read of it.
//!   `left_behind`: what is only named.
//! - `proxmox`: finds a guest's resources here. `target`: this cloud. `handover`: the steps after the
//!   records.

mod files;
mod handover;
mod left_behind;
mod openstack;
mod proxmox;
mod source;
mod target;

use std::path::PathBuf;
use target::Target;

/// The command line.
#[derive(clap::Args)]
pub struct Args {
    /// The login of this cloud's administrator
    #[arg(long, global = true, default_value = "openrc")]
    openrc: PathBuf,
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Bring the records of an OpenStack whose disks are in this cloud's pools
    Openstack {
        /// The login of the source's administrator
        clouds_yaml: PathBuf,
        /// The source's name in that file, if it has several
        #[arg(long)]
        os_cloud: Option<String>,
        /// Ids and hashes from Keystone's database
        #[arg(long, required_unless_present = "dry_run")]
        hashes: Option<PathBuf>,
        /// Change nothing, and name what cannot come
        #[arg(long)]
        dry_run: bool,
    },
    /// Make a server of a Proxmox guest whose disks are in a backend's pool
    Proxmox(proxmox::Args),
    /// List the imported routers, load balancers and servers
    Status,
    /// Let routers and servers run here, with all that shares their networks
    HandOver {
        #[command(flatten)]
        units: handover::Units,
        /// Stop them at the source first, by its clouds.yaml
        #[arg(long, value_name = "CLOUDS_YAML")]
        stop_at: Option<PathBuf>,
        /// The source's name in that file, if it has several
        #[arg(long, requires = "stop_at")]
        os_cloud: Option<String>,
        /// Stop them although some could not run here, or other servers would be cut off
        #[arg(long, requires = "stop_at")]
        force: bool,
    },
    /// Stop them here, so that the source can run them again
    HandBack(handover::Units),
    /// Close the way back: what was imported can be deleted, resized and moved
    Commit {
        /// Servers that were not handed over stay shelved; no guest of the source may run
        #[arg(long)]
        force: bool,
    },
}

pub fn main(args: Args) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(args: Args) -> anyhow::Result<()> {
    let target = async || Target::open(&args.openrc).await;
    match args.command {
        Command::Openstack { clouds_yaml, os_cloud, hashes, dry_run } => {
            let hashes = hashes.map(|path| files::read(&path, import_core::hashes::parse)).transpose()?;
            let source = source::Source::open(&clouds_yaml, os_cloud.as_deref()).await?;
            openstack::import(&source, &target().await?, hashes, dry_run).await
        }
        Command::Proxmox(args) => proxmox::import(&target().await?, args).await,
        Command::Status => handover::status(&target().await?).await,
        Command::HandOver { units, stop_at, os_cloud, force } => {
            let source = match stop_at {
                Some(path) => Some(source::Source::open(&path, os_cloud.as_deref()).await?),
                None => None,
            };
            handover::hand_over(&target().await?, &units, source.as_ref(), force).await
        }
        Command::HandBack(units) => handover::hand_back(&target().await?, &units).await,
        Command::Commit { force } => handover::commit(&target().await?, force).await,
    }
}
