//! `loligo volume`, also called `ceph-volume`: the disks of this host. It takes the calls that stock's
//! ceph-deploy makes.

use crate::wire::{self, Files};
use crate::{host, show};
use anyhow::Context;
use clap::{Parser, Subcommand};
use deploy_core::disks::{self, Disks};
use deploy_core::{Step, files};

const BOOTSTRAP: &str = "/var/lib/ceph/bootstrap-osd/ceph.keyring";

/// Make OSDs on this host's disks
#[derive(Parser)]
#[command(name = "ceph-volume")]
pub struct Args {
    /// The cluster's name
    #[arg(long = "cluster", hide = true, value_parser = ["ceph"])]
    _cluster: Option<String>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// The commands of stock's `lvm`. They make GPT partitions, not logical volumes
    #[command(subcommand)]
    Lvm(Lvm),
    /// Wait for an OSD's disks, and mount them. Its unit calls this
    Prestart {
        /// The OSD's number
        id: u32,
    },
}

#[derive(Subcommand)]
enum Lvm {
    /// Make an OSD, and start it
    Create {
        /// A disk, a partition or a folder
        #[arg(long, value_parser = disks::path)]
        data: String,
        /// A disk, a partition or a new file
        #[arg(long, alias = "block.wal", value_parser = disks::path)]
        journal: Option<String>,
        /// No effect: there is one kind of store
        #[arg(long = "bluestore", alias = "filestore")]
        _store: bool,
    },
    /// Show this host's OSDs
    List,
    /// Wipe a disk or partition that is not in use
    Zap {
        /// The device
        #[arg(value_parser = disks::path)]
        device: String,
    },
}

fn run(command: Command) -> anyhow::Result<()> {
    match command {
        Command::Prestart { id } => host::prestart(id)?,
        Command::Lvm(Lvm::List) => show::osds(&host::look(None)?).iter().for_each(|line| println!("{line}")),
        Command::Lvm(Lvm::Zap { device }) => _ = host::take(&Step::Zap(device), &Files::new())?,
        Command::Lvm(Lvm::Create { data, journal, .. }) => {
            let key = std::fs::read_to_string(BOOTSTRAP).context(BOOTSTRAP)?;
            let prepare =
                Step::Prepare { disks: Disks { data: data.clone(), journal }, id: None, fs_type: None };
            host::take(&prepare, &[(files::BOOTSTRAP_OSD.into(), key)].into())?;
            host::take(&Step::Activate(data), &Files::new())?;
        }
    }
    Ok(())
}

/// Runs the command. An error ends with the next step.
pub fn main(args: Args) -> anyhow::Result<()> {
    let failure = run(args.command).map_err(|e| wire::failure(e).on(&runtime::short_host()));
    failure.map_err(|f| anyhow::anyhow!("{}\nnext: {}", f.why, f.next))
}
