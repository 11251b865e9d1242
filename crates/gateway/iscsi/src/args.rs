//! The command line of `loligo iscsi`.

use clap::Subcommand;
use cmdline::{CephArgs, Output};
use iscsi_core::Iqn;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

const PORT: u16 = 3260;

/// The arguments of `loligo iscsi`.
#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    pub(crate) cluster: Cluster,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(clap::Args)]
pub struct Cluster {
    #[command(flatten)]
    pub ceph: CephArgs,
    /// The pool that holds exports and secrets; keep it apart from the images' pools
    #[arg(long, global = true, value_name = "POOL", default_value = iscsi_core::DEFAULT_POOL)]
    pub exports_pool: String,
}

#[derive(Subcommand)]
pub enum Command {
    /// Run a gateway, in the foreground
    Serve(Serve),
    /// Add, remove and list targets
    #[command(subcommand)]
    Export(Export),
    /// Add and remove the CHAP logins of a target
    #[command(subcommand)]
    Login(Login),
    /// List gateways, and remove dead ones
    #[command(subcommand)]
    Gateway(Gateway),
}

#[derive(clap::Args)]
pub struct Serve {
    /// The address to listen on; the port is 3260 unless given
    #[arg(long, value_name = "ADDRESS[:PORT]", value_parser = address)]
    pub listen: SocketAddr,
    /// The address at which initiators reach this gateway, and no other [default: that of --listen]
    #[arg(long, value_name = "ADDRESS[:PORT]", value_parser = address)]
    pub portal: Option<SocketAddr>,
    /// A spare address that one living gateway holds, for initiators that know only one portal
    #[arg(long, value_name = "IPV4")]
    pub shared_address: Option<Ipv4Addr>,
    /// Log into this file, and reopen it at SIGHUP [default: the option log_file, or stderr]
    #[arg(long, value_name = "FILE")]
    pub log_file: Option<String>,
    /// Write the process id into this file
    #[arg(long, value_name = "FILE")]
    pub pid_file: Option<PathBuf>,
}

#[derive(Subcommand)]
pub enum Export {
    /// Export an image as LUN 0 of a target; nobody can use it before it has a login
    Add {
        /// The target's name, such as iqn.2025-01.com.example:disk1
        iqn: Iqn,
        /// The image
        #[arg(value_name = "POOL/[NAMESPACE/]IMAGE")]
        image: String,
        /// The disk's serial number, which must be unique in the world [default: a random one]
        #[arg(long)]
        serial: Option<String>,
    },
    /// Remove a target with its logins, sessions and reservations; the image stays
    Remove {
        /// The target's name
        iqn: Iqn,
    },
    /// List the targets with their images, owners and logins, without secrets
    List(Output),
}

#[derive(Subcommand)]
pub enum Login {
    /// Add a login; secrets that are not given are made and printed
    Add(AddLogin),
    /// Remove a login, and end its sessions
    Remove {
        /// The target's name
        iqn: Iqn,
        /// The CHAP user
        user: String,
    },
}

#[derive(clap::Args)]
pub struct AddLogin {
    /// The target's name
    pub iqn: Iqn,
    /// The CHAP user
    pub user: String,
    /// A file with the user's secret of 12 to 255 bytes, or - for the standard input
    #[arg(long, value_name = "FILE")]
    pub secret_file: Option<PathBuf>,
    /// The name by which the target authenticates itself, for mutual CHAP
    #[arg(long, value_name = "USER")]
    pub mutual_user: Option<String>,
    /// A file with the target's secret
    #[arg(long, value_name = "FILE", requires = "mutual_user")]
    pub mutual_secret_file: Option<PathBuf>,
    /// Admit only the initiator of this name
    #[arg(long, value_name = "IQN")]
    pub initiator: Option<String>,
    /// Let this login only read
    #[arg(long)]
    pub read_only: bool,
    #[command(flatten)]
    pub output: Output,
}

#[derive(Subcommand)]
pub enum Gateway {
    /// List the portals, and whether each one's gateway answers
    List(Output),
    /// Fence a dead gateway, and take its portal off the list
    Remove {
        /// Its portal
        #[arg(value_name = "ADDRESS[:PORT]", value_parser = address)]
        portal: SocketAddr,
    },
}

fn address(text: &str) -> Result<SocketAddr, &'static str> {
    let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    let with_default_port = |_| bare.parse::<IpAddr>().map(|ip| SocketAddr::new(ip, PORT));
    text.parse().or_else(with_default_port).map_err(|_| "it is no IP address with an optional port")
}
