//! `loligo iscsi`: a gateway that serves RBD images by iSCSI, and the commands for its exports and logins.
//!
//! Ring 4. `iscsi-core` decides. Here are the command line (`args`, `commands`), and the sockets and the
//! cluster's client, which share one thread (`serve`).

mod args;
mod cluster;
mod commands;
mod secrets;
mod serve;
mod shared_address;

// That crate has compiled the large operations on images: see `rbd_core::instantiate`.
use rbd as _;

pub use args::Args;
use args::Command;

/// Runs `loligo iscsi`.
pub fn main(args: Args) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(args: Args) -> anyhow::Result<()> {
    let cluster = args.cluster;
    match args.command {
        Command::Serve(serve) => serve::run(&cluster, &serve).await,
        Command::Export(command) => commands::export(&cluster, command).await,
        Command::Login(command) => commands::login(&cluster, command).await,
        Command::Gateway(command) => commands::gateway(&cluster, command).await,
    }
}
