//! The command line: that of ceph-deploy 1.5 and 2.x, and the commands that they lack.

use clap::{Parser, Subcommand};
use cmdline::{ClusterDir, Output};
use deploy_core::{Target, disks};
use ipnet::IpNet;
use std::net::IpAddr;
use std::path::PathBuf;
use uuid::Uuid;

/// Deploy a cluster on several hosts over ssh. The working folder (--dir, or the current one) keeps its keys
#[derive(Parser)]
#[command(name = "ceph-deploy")]
pub struct Args {
    /// Show each command that runs on a host
    #[arg(short, long, global = true)]
    pub(crate) verbose: bool,
    /// Show only warnings and errors
    #[arg(short, long, global = true, conflicts_with = "verbose")]
    pub(crate) quiet: bool,
    /// Without a subcommand: print the release of ceph-deploy whose commands this takes
    #[arg(long)]
    pub(crate) version: bool,
    /// The user for ssh: root, or one whose sudo needs no password
    #[arg(long, global = true)]
    pub(crate) username: Option<String>,
    /// Overwrite a ceph.conf that somebody else has changed
    #[arg(long, global = true)]
    pub(crate) overwrite_conf: bool,
    /// The cluster's configuration file; a relative path begins in the working folder
    #[arg(long, global = true, value_name = "FILE", default_value = "ceph.conf")]
    pub(crate) ceph_conf: PathBuf,
    /// The cluster's name
    #[arg(long = "cluster", hide = true, value_parser = ["ceph"])]
    _cluster: Option<String>,
    /// Print the plan, and change nothing
    #[arg(long, global = true)]
    pub(crate) dry_run: bool,
    /// Do not ask before removing hosts, daemons or data
    #[arg(long, global = true)]
    pub(crate) yes: bool,
    /// Let `disk zap`, `purgedata` and `forgetkeys` delete foreign data, or the last copy of live data
    #[arg(long, global = true)]
    pub(crate) yes_i_really_mean_it: bool,
    #[command(flatten)]
    pub(crate) dir: ClusterDir,
    #[command(subcommand)]
    pub command: Option<Command>,
}

#[derive(clap::Args)]
pub struct Hosts {
    /// HOST, USER@HOST or NAME:HOST
    #[arg(required = true, value_name = "HOST")]
    pub hosts: Vec<Target>,
}

#[derive(clap::Args)]
pub struct ListArgs {
    #[command(flatten)]
    pub hosts: Hosts,
    #[command(flatten)]
    pub output: Output,
}

#[derive(Subcommand)]
pub enum Command {
    /// Make the cluster as a file describes it: the first time, and after each edit
    Apply {
        /// The cluster.toml, with hosts, roles and disks
        file: PathBuf,
    },
    /// Check a cluster.toml and the files that it names, without ssh
    Check {
        /// The file [default: cluster.toml in the working folder]
        file: Option<PathBuf>,
        #[command(flatten)]
        output: Output,
    },
    /// Move all hosts to this program's build while clients work
    Upgrade,
    /// End an upgrade: new formats are written from then on, and it cannot be rolled back
    Finalize,
    /// Drain, reboot and await one host after another, while clients work
    Reboot {
        /// The hosts [default: all]
        #[arg(value_name = "HOST")]
        hosts: Vec<Target>,
    },
    /// Shut all servers down, and power all hosts off. The next boot brings everything back
    Shutdown {
        /// Cut the power of a guest that has not shut down after so long
        #[arg(long, value_name = "SECONDS", default_value_t = 120)]
        guest_timeout: u32,
    },
    /// Show all hosts with their daemons, and warn of what will break later
    Status(Output),
    /// Write ceph.conf and the monitors' key of a new cluster
    New {
        #[command(flatten)]
        mons: Hosts,
        /// The cluster's id
        #[arg(long)]
        fsid: Option<Uuid>,
        /// The network of monitors and clients
        #[arg(long, value_name = "CIDR")]
        public_network: Option<IpNet>,
        /// The network between OSDs
        #[arg(long, value_name = "CIDR")]
        cluster_network: Option<IpNet>,
        /// No effect: keys for ssh are never copied
        #[arg(long = "no-ssh-copykey")]
        _no_copy: bool,
    },
    /// Install this program as a package
    Install {
        #[command(flatten)]
        hosts: Hosts,
        /// No effect: there is no repository
        #[arg(long, aliases = ["stable", "repo-url", "gpg-url", "local-mirror", "dev-commit"])]
        release: Vec<String>,
        /// No effect: one package has all parts
        #[arg(long = "all", action = clap::ArgAction::Count)]
        #[arg(aliases = ["mon", "mgr", "mds", "osd", "cli", "common", "adjust-repos", "no-adjust-repos", "nogpgcheck"])]
        _parts: u8,
    },
    /// Create, add, move and destroy monitors
    #[command(subcommand)]
    Mon(Mon),
    /// Fetch the cluster's keys from a monitor
    Gatherkeys(Hosts),
    /// Create, replace and remove OSDs
    #[command(subcommand)]
    Osd(Osd),
    /// List and wipe disks
    #[command(subcommand)]
    Disk(Disk),
    /// Give hosts ceph.conf and the administrator's key
    Admin(Hosts),
    /// Copy ceph.conf to or from hosts
    #[command(subcommand)]
    Config(Config),
    /// Create metadata servers for CephFS, or switch their program
    #[command(subcommand)]
    Mds(Mds),
    /// Not needed: the monitors do the manager's work
    #[command(subcommand)]
    Mgr(Create),
    /// Remove and rename hosts
    #[command(subcommand)]
    Host(Host),
    /// Remove the package
    Uninstall(Hosts),
    /// Remove the package with its settings and logs
    Purge(Hosts),
    /// Delete configuration, keys and the monitors' stores
    Purgedata(Hosts),
    /// Delete the keys in the working folder
    Forgetkeys,
    #[command(hide = true, aliases = ["repo", "pkg", "calamari"])]
    Rgw {
        #[arg(allow_hyphen_values = true)]
        _words: Vec<String>,
    },
    /// The host's end of a session
    #[command(hide = true)]
    Serve,
}

#[derive(clap::Args)]
pub struct MonAt {
    /// The monitor's host
    pub host: Target,
    /// Its address, if the host has several
    #[arg(long)]
    pub address: Option<IpAddr>,
}

#[derive(Subcommand)]
pub enum Mon {
    /// Create monitors
    Create {
        /// Their hosts [default: those of mon_initial_members]
        hosts: Vec<Target>,
    },
    /// Create the first monitors, wait for their quorum, and gather keys
    CreateInitial,
    /// Add a monitor to a running cluster
    Add(MonAt),
    /// Move a monitor to its host's new address
    Move(MonAt),
    /// Remove monitors, also those of dead hosts
    Destroy(Hosts),
}

/// The flags that hold for each OSD of a command.
#[derive(clap::Args)]
pub struct OsdFlags {
    /// The device for the index: a partition, or a disk that gets one more partition
    #[arg(long, value_name = "DEVICE", value_parser = disks::path)]
    pub block_db: Option<String>,
    /// Encrypt data, journal and index. The monitors keep the passphrase, and the working folder a copy
    #[arg(long)]
    pub dmcrypt: bool,
    /// Divide the data's disk among so many OSDs
    #[arg(long, value_name = "N", default_value = "1", value_parser = disks::osds_per_device)]
    pub osds_per_device: u32,
}

#[derive(clap::Args)]
pub struct NewOsds {
    /// HOST:DATA[:JOURNAL]; with --data, one HOST
    #[arg(required = true)]
    pub places: Vec<String>,
    /// The device for the data: a disk, a partition, a logical volume, a multipath device or a folder
    #[arg(long)]
    pub data: Option<String>,
    /// The device for the journal: a disk, a partition or a new file
    #[arg(long, alias = "block-wal", requires = "data")]
    pub journal: Option<String>,
    #[command(flatten)]
    pub flags: OsdFlags,
    /// Wipe the data's device first
    #[arg(long)]
    pub zap_disk: bool,
    /// The file system [default: xfs, or ext4 on a host without xfsprogs]
    #[arg(long, value_parser = ["xfs", "ext4"])]
    pub fs_type: Option<String>,
    /// No effect: there is one kind of store
    #[arg(long = "bluestore", alias = "filestore")]
    _store: bool,
}

#[derive(clap::Args)]
pub struct HostPaths {
    /// HOST:PATH
    #[arg(required = true)]
    pub places: Vec<String>,
}

#[derive(Subcommand)]
pub enum Osd {
    /// Make OSDs, and start them
    Create(NewOsds),
    /// Make OSDs
    Prepare(NewOsds),
    /// Start OSDs, now and at each boot; also one whose disks came from another host
    Activate(HostPaths),
    /// Show the OSDs of hosts
    List(ListArgs),
    /// Give an OSD a new disk; it keeps its number
    Replace {
        /// The OSD's number
        id: u32,
        /// HOST:DATA[:JOURNAL]
        place: String,
        #[command(flatten)]
        flags: OsdFlags,
        /// Wipe the partitions for journal and index, to use the old ones again
        #[arg(long)]
        zap_journal: bool,
    },
    /// Give an OSD a blank partition for its index; no data moves
    ReplaceDb {
        /// The OSD's number
        id: u32,
        /// HOST:DEVICE: a partition, or a disk that gets one more
        place: String,
    },
    /// Move all data away from OSDs, and remove them
    Remove {
        /// Their numbers
        #[arg(required = true)]
        ids: Vec<u32>,
        /// Only this host's OSDs, also those that the cluster has forgotten
        #[arg(long)]
        host: Option<Target>,
    },
}

#[derive(Subcommand)]
pub enum Disk {
    /// Show disks and partitions, with the reason why each is not free
    List(ListArgs),
    /// Wipe disks or partitions that are not in use: HOST:DISK... or HOST DISK...
    Zap(HostPaths),
    /// The same as `osd prepare`
    Prepare(NewOsds),
    /// The same as `osd activate`
    Activate(HostPaths),
}

#[derive(Subcommand)]
pub enum Config {
    /// Copy ceph.conf to hosts
    Push(Hosts),
    /// Copy ceph.conf from the first host that has one
    Pull(Hosts),
}

#[derive(Subcommand)]
pub enum Create {
    /// Create daemons
    Create {
        /// HOST[:NAME]
        #[arg(required = true)]
        daemons: Vec<String>,
    },
}

#[derive(Subcommand)]
pub enum Mds {
    #[command(flatten)]
    Create(Create),
    /// Let daemons that run Debian's ceph-mds run loligo's MDS, one after the other
    Switch {
        /// HOST[:NAME]
        #[arg(required = true)]
        daemons: Vec<String>,
        /// Switch to Debian's ceph-mds instead, which apt installs
        #[arg(long)]
        stock: bool,
    },
}

#[derive(Subcommand)]
pub enum Host {
    /// Take a host out of the cluster, also a dead one
    Remove {
        /// The host
        host: Target,
    },
    /// Give a host a new name, without a move of data
    Rename {
        /// Its name so far
        old: Target,
        /// Its new name; ssh must reach it by that
        new: Target,
    },
}
