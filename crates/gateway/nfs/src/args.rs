//! The command line of `loligo nfs`.

use cmdline::CephArgs;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

/// The arguments of `loligo nfs`.
#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    pub(crate) ceph: CephArgs,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(clap::Subcommand)]
pub enum Command {
    /// Run Ganesha for an NFS cluster, or stand by while another host does; in the foreground
    Serve(Serve),
}

#[derive(clap::Args)]
pub struct Serve {
    /// The id that `ceph nfs cluster create` has given the cluster
    pub cluster_id: String,
    /// The folder for Ganesha's configuration, which holds keys
    #[arg(long, value_name = "FOLDER", default_value = "/var/lib/loligo/nfs")]
    pub state_dir: PathBuf,
    /// The address to serve at, if the cluster has no virtual IP
    #[arg(long, value_name = "ADDRESS")]
    pub listen: Option<IpAddr>,
    /// Accept connections here, for a check that this daemon runs
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub monitor: Option<SocketAddr>,
    /// This daemon's name in `ceph nfs cluster info` [default: the host's short name]
    #[arg(long, value_name = "NAME")]
    pub host: Option<String>,
    /// Log into this file, and reopen it at SIGHUP [default: the option log_file, or stderr]
    #[arg(long, value_name = "FILE")]
    pub log_file: Option<String>,
    /// Write the process id into this file
    #[arg(long, value_name = "FILE")]
    pub pid_file: Option<PathBuf>,
}
