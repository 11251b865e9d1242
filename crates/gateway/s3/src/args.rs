//! The command line of `loligo s3`.

use crate::oidc::OidcCommand;
use crate::session::DEFAULT_POOL;
use clap::Subcommand;
use cmdline::{CephArgs, Output};
use ipnet::IpNet;
use s3_core::Rates;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

/// The arguments of `loligo s3`.
#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    pub(crate) cluster: Cluster,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The way to a cluster.
#[derive(Clone, clap::Args)]
pub struct Cluster {
    #[command(flatten)]
    pub(crate) ceph: CephArgs,
    /// The replicated pool with users, indexes and small objects
    #[arg(long, global = true, value_name = "POOL", default_value = DEFAULT_POOL)]
    pub(crate) index_pool: String,
}

#[derive(Subcommand)]
pub enum Command {
    /// Make the pools, the master key and the gateways' user client.s3; it can be repeated
    Init {
        /// The pool for large objects, which may be erasure coded [default: a new one, s3.data]
        #[arg(long, value_name = "POOL")]
        data_pool: Option<String>,
        /// A saved master key, for monitors that have lost it
        #[arg(long, value_name = "FILE")]
        master_key: Option<PathBuf>,
    },
    /// Run a gateway, in the foreground
    Serve(Serve),
    /// Check that each object has its data, and that no data is left over; gateways may run meanwhile
    Check {
        /// Remove data that is left over
        #[arg(long)]
        repair: bool,
        #[command(flatten)]
        output: Output,
    },
    /// Add a storage class, whose large objects go into a pool of their own
    AddClass {
        /// The name of the class, such as STANDARD_IA
        class: String,
        /// The pool, which must exist
        pool: String,
    },
    /// Choose the OIDC issuers whose tokens tenants may trade for temporary keys
    #[command(subcommand)]
    Oidc(OidcCommand),
    /// Let a cloud's users in, and put the gateways into its catalog; it can be repeated
    JoinCloud {
        /// The login of the cloud's administrator [default: DIR/openrc, or ./openrc]
        #[arg(long, value_name = "FILE")]
        openrc: Option<PathBuf>,
        /// Where clients reach a gateway, such as https://192.0.2.1:7480
        #[arg(long, value_name = "URL")]
        endpoint: String,
    },
    /// Print the master key, to keep it outside the cluster
    MasterKey,
    /// Seal all secrets and objects' keys with a new master key; gateways may run, and it can be repeated
    ReplaceMasterKey {
        /// The new key. If the file does not exist, a random key is saved there first
        file: PathBuf,
        #[command(flatten)]
        output: Output,
    },
    /// Default quotas, the longest retention, and how long a deleted project's buckets stay
    #[command(subcommand)]
    Limits(crate::limits::Command),
    /// Ask the cloud which projects are deleted, close their buckets, and list them
    DeletedProjects {
        #[command(flatten)]
        output: Output,
    },
    /// Print the certificate of the gateways' CA
    Ca,
}

fn network(text: &str) -> Result<IpNet, ipnet::AddrParseError> {
    text.parse::<IpAddr>().map(IpNet::from).or_else(|_| text.parse())
}

#[derive(Clone, clap::Args)]
pub struct Serve {
    /// Address and port; with any address but loopback it speaks only TLS
    #[arg(long, default_value = "127.0.0.1:7480")]
    pub listen: SocketAddr,
    /// Speak only TLS, also on loopback
    #[arg(long)]
    pub tls: bool,
    /// Speak plain HTTP, as behind a proxy
    #[arg(long, conflicts_with_all = ["tls", "certificate"])]
    pub plain: bool,
    /// Believe X-Forwarded-For and X-Forwarded-Proto from this address or network
    #[arg(long, value_name = "NETWORK", value_parser = network)]
    pub trusted_proxy: Vec<IpNet>,
    /// A name or address under which clients reach it; BUCKET.NAME then names a bucket
    #[arg(long, value_name = "NAME", default_value = "localhost")]
    pub domain: Vec<String>,
    /// Serve each bucket's static website at BUCKET.NAME; no API answers there
    #[arg(long, value_name = "NAME")]
    pub website_domain: Vec<String>,
    /// Your own chain and key as PEM, for clients that ask for its names; read again daily and at SIGHUP
    #[arg(long, value_name = "FILE")]
    pub certificate: Option<PathBuf>,
    /// Serve /metrics at this address, without a login
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub metrics: Option<SocketAddr>,
    /// Add the usage of each user and project to the metrics, by its id
    #[arg(long, requires = "metrics")]
    pub owner_metrics: bool,
    /// Write a line of JSON for each request into this file, or - for the standard output
    #[arg(long, value_name = "FILE")]
    pub access_log: Option<PathBuf>,
    /// Log into this file, and reopen it at SIGHUP [default: the option log_file, or stderr]
    #[arg(long, value_name = "FILE")]
    pub log_file: Option<String>,
    /// Write the process id into this file
    #[arg(long, value_name = "FILE")]
    pub pid_file: Option<PathBuf>,
    /// The number of threads that serve requests [default: half of the processors, at most 8]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub threads: Option<u16>,
    /// The most requests of one user in a second
    #[arg(long, value_name = "N", default_value_t = Rates::default().user)]
    pub user_rate: u64,
    /// The most requests of one address in a second that are anonymous, or have a wrong key
    #[arg(long, value_name = "N", default_value_t = Rates::default().anonymous)]
    pub anonymous_rate: u64,
    /// The most requests of one user or address at a time
    #[arg(long, value_name = "N", default_value_t = Rates::default().concurrent)]
    pub concurrent: u64,
}
