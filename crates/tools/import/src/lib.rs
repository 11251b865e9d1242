//! `loligo import`: takes another cloud over, and leaves its disks where they are. Only VMware's are copied.
//!
//! Ring 4. `docs/operate/moving-from-openstack.md` is its manual.
//! - `source`: a session with an OpenStack, with retries. `openstack`: all that is read of it.
//!   `left_behind`: what is only named.
//! - `proxmox`: finds a guest's resources here. `vmware`: copies a VM. `names`: what flags name.
//! - `target`: this cloud. `handover`: the steps after the
//!   records. `report`: the output.

mod files;
mod handover;
mod left_behind;
mod names;
mod openstack;
mod proxmox;
mod report;
mod source;
mod target;
mod vmware;

use cmdline::{OpenrcArgs, Output};
use report::Report;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use target::Target;

/// The command line.
#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    openrc: OpenrcArgs,
    #[command(flatten)]
    output: Output,
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Import the users, networks, volumes and servers of an OpenStack whose disks are in this cloud's pools
    Openstack {
        /// A clouds.yaml with the login of the source's administrator
        clouds_yaml: PathBuf,
        /// The source's name in that file, if it has several
        #[arg(long)]
        os_cloud: Option<String>,
        /// A file with the users' ids and password hashes from Keystone's database
        #[arg(long, required_unless_present = "dry_run")]
        hashes: Option<PathBuf>,
        /// Change nothing, and list what cannot be imported
        #[arg(long)]
        dry_run: bool,
    },
    /// Make a server of a Proxmox guest whose disks are in a backend's pool
    Proxmox(proxmox::Args),
    /// Copy a VM of VMware, from its OVA, OVF or VMX, into a new server
    Vmware(Box<vmware::Args>),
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
    /// Stop routers and servers here, so that the source can run them again
    HandBack(handover::Units),
    /// Make the import final: the source cannot take over again; servers can be deleted, resized and moved
    Commit {
        /// Also if servers were not handed over; they stay shelved. No guest of the source may run
        #[arg(long)]
        force: bool,
    },
}

pub fn main(args: Args) -> anyhow::Result<()> {
    let openrc = args.openrc.path()?;
    let report = Rc::new(Report::new(args.output));
    report.finish(runtime::block_on(run(args.command, &openrc, &report)))
}

async fn run(command: Command, openrc: &Path, report: &Rc<Report>) -> anyhow::Result<()> {
    let target = async || Target::open(openrc, report.clone()).await;
    match command {
        Command::Openstack { clouds_yaml, os_cloud, hashes, dry_run } => {
            let hashes = hashes.map(|path| files::read(&path, import_core::hashes::parse)).transpose()?;
            let source = source::Source::open(&clouds_yaml, os_cloud.as_deref()).await?;
            openstack::import(&source, &target().await?, hashes, dry_run).await
        }
        Command::Proxmox(args) => proxmox::import(&target().await?, args).await,
        Command::Vmware(args) => vmware::import(&target().await?, &args).await,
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
