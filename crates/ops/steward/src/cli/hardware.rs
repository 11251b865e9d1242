//! `loligo hardware`: the image properties that decide a server's hardware.
//!
//! A server keeps those with which it was created. The call that gives a restored server its saved ones also
//! gives it others, and leaves its disks, cards and TPM as they are.

use super::servers::{find_server, login, send};
use super::table;
use crate::restore::machine;
use anyhow::{Context, anyhow, bail, ensure};
use backup_api::saved::Machine;
use cloud_api::IdOf;
use cloud_api::compute::servers::{Server, ServerStatus};
use cloud_client::Api;
use cmdline::{ClusterDir, Output};
use runtime::say;
use std::path::PathBuf;

/// The command line.
#[derive(clap::Args)]
pub struct Args {
    /// The server's name or id
    server: String,
    /// Give the stopped server this image property, such as hw_firmware_type=uefi. May be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_property)]
    set: Vec<(String, String)>,
    /// Take this image property from it. May be repeated
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    #[command(flatten)]
    dir: ClusterDir,
    /// An administrator's login [default: the OS_* variables, or DIR/openrc]
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    openrc: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
}

fn parse_property(text: &str) -> anyhow::Result<(String, String)> {
    let (key, value) = text.split_once('=').context("it must be KEY=VALUE")?;
    ensure!(!value.trim().is_empty(), "it has no value; --unset removes a property");
    Ok((key.to_owned(), value.to_owned()))
}

/// Runs the command.
pub fn main(args: Args) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(args: Args) -> anyhow::Result<()> {
    let api = login(&args.dir, args.openrc.as_deref())?.open().await?;
    let server = find_server(&api, &args.server).await?;

    let mut machine = read(&api, &server.id).await?;
    if !args.set.is_empty() || !args.unset.is_empty() {
        machine = change(&api, &server, &machine, &args).await?;
    }

    args.output.print(&machine.hardware, || {
        table(["PROPERTY", "VALUE"], machine.hardware.iter().map(|(key, value)| [key.clone(), value.clone()]))
    })
}

async fn read(api: &Api, server: &IdOf<Server>) -> anyhow::Result<Machine> {
    Ok(serde_json::from_value(send(api.machine(server)).await?)?)
}

async fn write(api: &Api, server: &IdOf<Server>, machine: &Machine) -> anyhow::Result<()> {
    machine::set(api, server, machine).await?.map_err(|refusal| anyhow!(refusal.message))
}

/// Returns the machine as it is afterwards.
async fn change(api: &Api, server: &Server, before: &Machine, args: &Args) -> anyhow::Result<Machine> {
    let is_stopped = matches!(
        server.status,
        ServerStatus::Shutoff | ServerStatus::Shelved | ServerStatus::ShelvedOffloaded
    );
    ensure!(is_stopped, "the server's status is {}: stop it first", server.status.as_str());

    // Without these two, the cloud keeps what the host has last reported.
    let mut wanted = Machine { tpm_state: None, uefi_variables: None, ..before.clone() };
    for key in &args.unset {
        ensure!(wanted.hardware.remove(key).is_some(), "the server has no property {key}");
    }
    wanted.hardware.extend(args.set.iter().cloned());

    write(api, &server.id, &wanted).await?;
    let after = read(api, &server.id).await?;

    // An image has other properties, too, so the cloud passes over a key that does not look like hardware.
    if let Some((key, _)) = args.set.iter().find(|(key, _)| !after.hardware.contains_key(key)) {
        write(api, &server.id, before).await?;
        bail!("{key} is no setting of a server's hardware");
    }

    if before.uefi_variables.is_some() && after.uefi_variables.is_none() {
        say::aside("the former firmware's UEFI variables are gone, with its boot entries");
    }
    Ok(after)
}
