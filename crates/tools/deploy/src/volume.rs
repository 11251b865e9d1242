//! `loligo volume`, also called `ceph-volume`: the disks of this host. It takes the calls that stock's
//! ceph-deploy makes.

use crate::wire;
use crate::{host, show};
use anyhow::Context;
use clap::{Parser, Subcommand, ValueEnum};
use deploy_core::disks::{self, Disks};
use deploy_core::{Step, files};
use runtime::say;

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
    /// The commands of stock's `lvm`. They take logical volumes, but give a whole disk GPT partitions
    #[command(subcommand)]
    Lvm(Lvm),
    /// Ask the disks of this host's OSDs for their health, by smartctl. A timer calls this
    Smart {
        /// The folder that has the OSDs' folders
        #[arg(long, default_value = "/var/lib/ceph/osd")]
        osds: std::path::PathBuf,
    },
    /// Report this host's disks to the web page, and run its disk jobs. A unit calls this
    Serve,
    /// Wait for an OSD's disks, unlock them, and mount them. Its unit calls this
    Prestart {
        /// The OSD's number
        id: u32,
    },
}

#[derive(clap::Args)]
struct Flags {
    /// Encrypt data, journal and index. The monitors keep the passphrase
    #[arg(long)]
    dmcrypt: bool,
    /// No effect: there is one kind of store
    #[arg(long = "bluestore", alias = "filestore")]
    _store: bool,
}

#[derive(Subcommand)]
enum Lvm {
    /// Make an OSD, and start it
    Create {
        /// A disk, a partition, a logical volume, a multipath device or a folder
        #[arg(long, value_parser = disks::path)]
        data: String,
        /// A disk, a partition, a volume or a new file
        #[arg(long, alias = "block.wal", value_parser = disks::path)]
        journal: Option<String>,
        /// For the index: a partition, or a disk that gets one more
        #[arg(long = "block.db", value_name = "DEVICE", value_parser = disks::path)]
        db: Option<String>,
        #[command(flatten)]
        flags: Flags,
    },
    /// Make OSDs on several disks, or several on each, and start them
    Batch {
        /// The disks for data
        #[arg(required = true, value_parser = disks::path)]
        devices: Vec<String>,
        /// Disks for the journals, which the data's disks take in turn
        #[arg(long, alias = "wal-devices", num_args = 1.., value_parser = disks::path)]
        journal_devices: Vec<String>,
        /// The same for the indexes
        #[arg(long, num_args = 1.., value_parser = disks::path)]
        db_devices: Vec<String>,
        /// Divide each disk among so many OSDs
        #[arg(long, value_name = "N", default_value = "1", value_parser = disks::osds_per_device)]
        osds_per_device: u32,
        /// Print the plan, and change nothing
        #[arg(long)]
        report: bool,
        /// Go ahead
        #[arg(long, required_unless_present = "report")]
        yes: bool,
        /// No effect: each of DEVICES gets data, whether it rotates or not
        #[arg(long = "no-auto")]
        _no_auto: bool,
        #[command(flatten)]
        flags: Flags,
    },
    /// Show this host's OSDs
    List {
        /// Only the OSD with this number, or those on this device
        #[arg(value_name = "ID|DEVICE")]
        which: Option<String>,
        /// The form of the list
        #[arg(long, default_value = "pretty")]
        format: Format,
    },
    /// Wipe disks, partitions or volumes that are not in use
    Zap {
        /// The devices
        #[arg(required = true, value_parser = disks::path)]
        devices: Vec<String>,
        /// Also remove the partition or the logical volume, and all logical volumes that lie on the device
        #[arg(long)]
        destroy: bool,
        /// Wipe foreign data, or what may be the last copy of live data
        #[arg(long)]
        yes_i_really_mean_it: bool,
    },
}

#[derive(Clone, Copy, ValueEnum)]
enum Format {
    Pretty,
    Json,
}

fn list(which: Option<&str>, format: Format) -> anyhow::Result<()> {
    let mut facts = host::gather(None)?;
    if let Some(which) = which {
        match which.parse::<u32>() {
            Ok(id) => facts.osds.retain(|record| record.id == Some(id)),
            Err(_) => {
                let path = disks::path(which).map_err(anyhow::Error::msg)?;
                facts.osds = host::gather(Some(vec![path.clone()]))?.path_info(&path).owners;
            }
        }
    }

    if let Format::Json = format {
        return Ok(say::line(&serde_json::to_string_pretty(&host::list_devices(&facts)?)?)?);
    }

    anyhow::ensure!(which.is_none() || !facts.osds.is_empty(), "No valid Ceph lvm devices found");
    Ok(show::osds(&facts).lines().iter().try_for_each(|line| say::line(line))?)
}

/// The steps that make and start the OSDs of these disks. It checks all of them.
fn steps(all: &[Disks]) -> anyhow::Result<Vec<Step>> {
    let mut steps = Vec::new();
    for disks in all {
        for share in disks.shares() {
            if host::examine(disks, share)?.is_some() {
                steps.push(Step::Prepare { disks: disks.clone(), share, id: None, fs_type: None });
            }
        }
        steps.push(Step::Activate(disks.data.clone()));
    }

    Ok(steps)
}

fn create(all: &[Disks]) -> anyhow::Result<()> {
    let key = std::fs::read_to_string(host::BOOTSTRAP_KEYRING).context(host::BOOTSTRAP_KEYRING)?;
    let files = [(files::BOOTSTRAP_OSD.into(), key)].into();
    if all.iter().any(|disks| disks.is_encrypted) {
        eprintln!(
            "Only the monitors will have the passphrase. Save a copy afterwards: `loligo deploy gatherkeys` in the \
             working folder, or `ceph config-key dump dm-crypt/` and `ceph auth export`."
        );
    }

    steps(all)?.iter().try_for_each(|step| host::take(step, &files).map(drop))
}

fn run(command: Command) -> anyhow::Result<()> {
    match command {
        Command::Smart { osds } => host::collect_smart(&osds)?,
        Command::Serve => host::serve_disk_jobs()?,
        Command::Prestart { id } => host::prestart(id)?,
        Command::Lvm(Lvm::List { which, format }) => list(which.as_deref(), format)?,
        Command::Lvm(Lvm::Zap { devices, destroy, yes_i_really_mean_it }) => {
            let options = host::ZapOptions { destroys: destroy, may_wipe_last_copies: yes_i_really_mean_it };
            host::zap_by_hand(&devices, options)?;
        }
        Command::Lvm(Lvm::Create { data, journal, db, flags }) => {
            create(&[Disks { journal, db, is_encrypted: flags.dmcrypt, ..Disks::on(data) }])?;
        }
        Command::Lvm(Lvm::Batch {
            devices,
            journal_devices,
            db_devices,
            osds_per_device,
            report,
            flags,
            ..
        }) => {
            let twice = devices.iter().enumerate().find(|(n, data)| {
                devices[..*n].iter().chain(&journal_devices).chain(&db_devices).any(|other| other == *data)
            });
            anyhow::ensure!(twice.is_none(), "{} is named twice", twice.map_or("", |(_, data)| data));

            let disks = |(n, data)| Disks {
                data,
                journal: journal_devices.iter().cycle().nth(n).cloned(),
                db: db_devices.iter().cycle().nth(n).cloned(),
                is_encrypted: flags.dmcrypt,
                osds_per_device,
            };

            let all: Vec<Disks> = devices.into_iter().enumerate().map(disks).collect();
            if report {
                steps(&all)?.iter().for_each(|step| println!("{step}"));
            } else {
                create(&all)?;
            }
        }
    }

    Ok(())
}

/// Runs the command. An error ends with the next step.
pub fn main(args: Args) -> anyhow::Result<()> {
    let failure = run(args.command).map_err(|e| wire::failure(e).on(&runtime::short_host()));
    failure.map_err(|f| anyhow::anyhow!("{}\nnext: {}", f.why, f.next))
}
