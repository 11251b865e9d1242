//! `loligo nfs serve`: the daemon that runs Ganesha on one of an NFS cluster's hosts, and stands by on the
//! others.
//!
//! Ring 4. `nfs-core` has the lease's rules and Ganesha's configuration. `serve` waits for the lease,
//! `tenure` holds it, and `exports` keeps a running Ganesha up to date.

mod args;
mod daemon;
mod exports;
mod folder;
mod ganesha;
mod ipv6;
mod serve;
mod sessions;
mod tenure;
mod watchdog;

pub use args::Args;
pub use ganesha::check_installed;

/// Runs `loligo nfs`.
pub fn main(args: Args) -> anyhow::Result<()> {
    let args::Command::Serve(serve) = &args.command;
    runtime::block_on(serve::run(&args.ceph, serve))
}
