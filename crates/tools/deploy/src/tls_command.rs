//! `loligo tls`: switches a running cloud to TLS, gives it the operator's certificate, or new CAs.

use anyhow::{Context, ensure};
use cloud_api::compute::operator::CaStep;
use cloud_client::Openrc;
use cmdline::{OpenrcArgs, Output};
use runtime::say;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tls::{client_files, pem};
use tls_core::Mode;
use tls_core::api::{AcmeStatus, Status, Update};

/// Each member serves TLS within this time of the first.
const SPREAD: Duration = Duration::from_secs(10);
/// A running agent has learned the new CA, and said so, within this time.
const AGENTS: Duration = Duration::from_secs(45);
/// Each member checks its settings several times within this time.
const SWITCH: Duration = Duration::from_secs(2);

/// The command line.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    openrc: OpenrcArgs,
    #[command(flatten)]
    output: Output,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Show the mode, the CA's fingerprint and the operator's certificate
    Status,
    /// Serve TLS and refuse plain HTTP; write the CAs beside the openrc, and point it and clouds.yaml at them
    Enable {
        /// Go on serving plain HTTP, too, until all clients have moved
        #[arg(long)]
        allow_plain: bool,
        /// A further DNS name or IP address of the cloud; may be repeated, and replaces the earlier ones
        #[arg(long = "name", value_name = "NAME")]
        names: Vec<String>,
    },
    /// Serve your own certificate to the clients that ask for one of its names; repeat it to renew
    Certificate {
        /// PEM file with the certificate and its chain
        #[arg(long, value_name = "FILE", required_unless_present = "remove")]
        cert: Option<PathBuf>,
        /// PEM file with its key, if that is not in the same file
        #[arg(long, value_name = "FILE", requires = "cert")]
        key: Option<PathBuf>,
        /// Serve only certificates of the cloud's own CA again
        #[arg(long, conflicts_with = "cert")]
        remove: bool,
    },
    /// Make new CAs, and write them with the old ones beside the openrc; hand those files out, then --finish
    ReplaceCas {
        /// Serve certificates of the new CAs, and forget the old ones
        #[arg(long)]
        finish: bool,
        /// Also if a compute host has not heard of them; it then needs a new secret
        #[arg(long, requires = "finish")]
        force: bool,
    },
}

/// Plain HTTP is refused last, over TLS. So a run that is cut off locks nobody out, and can be repeated.
async fn enable(openrc: &Path, mode: Mode, given: Vec<String>) -> anyhow::Result<Status> {
    let login = Openrc::read(openrc)?;
    let api = login.open().await?;
    let mut status = api.tls_status().await?;
    if status.mode == Mode::Off || !given.is_empty() {
        let mut names = given;
        names.extend(Some(login.server()?.0.to_owned()).filter(|host| !names.contains(host)));
        let mode = (status.mode == Mode::Off).then_some(Mode::Optional);
        status = api.update_tls(&Update { mode, names: Some(names), ..Update::default() }).await?;
    }

    let roots = status.ca.context("the cloud names no CA")?;
    for (name, text) in [(client_files::CA, &roots.api), (client_files::CONSOLE_CA, &roots.console)] {
        let path = openrc.with_file_name(name);
        let is_free = std::fs::read(&path).ok().is_none_or(|old| old == text.as_bytes());
        ensure!(is_free, "{} holds something else: move it away, and repeat this", path.display());
    }

    client_files::secure(openrc, &roots)?;
    let login = Openrc::read(openrc)?;
    let began = Instant::now();
    let api = loop {
        match login.open().await {
            Err(_) if began.elapsed() < SPREAD => tokio::time::sleep(Duration::from_millis(200)).await,
            api => break api.context("the cloud's mode was not set")?,
        }
    };
    Ok(api.update_tls(&Update { mode: Some(mode), ..Update::default() }).await?)
}

async fn set_certificate(openrc: &Path, chain: Option<&Path>, key: Option<&Path>) -> anyhow::Result<Status> {
    let login = Openrc::read(openrc)?;
    ensure!(login.is_tls(), "{} speaks plain HTTP: run `loligo tls enable` first", openrc.display());
    let given = chain.map(|chain| pem::read(chain, key)).transpose()?;
    let checked = given.map(|given| pem::check(&given, tls::now())).transpose();
    let checked = checked.context("the certificate is refused, and nothing was changed")?;
    let certificate = Some(checked.map(|checked| checked.identity));
    Ok(login.open().await?.update_tls(&Update { certificate, ..Update::default() }).await?)
}

/// Each step may be repeated, so a run that is cut off can be.
async fn replace_cas(openrc: &Path, finish: bool, force: bool, output: Output) -> anyhow::Result<Status> {
    let take = async |step: CaStep| {
        let api = Openrc::read(openrc)?.open().await?;
        api.replace_cas(step, force).await?;
        let status = api.tls_status().await?;
        client_files::secure(openrc, status.ca.as_ref().context("the cloud names no CA")?)?;
        anyhow::Ok(status)
    };

    if !finish {
        let status = take(CaStep::Prepare).await?;
        output.line(
            "ca.pem and console-ca.pem have the old and the new CAs. Give them to all clients, and run `loligo \
             deploy apply cluster.toml` or `loligo up` for the steward and the S3 gateways. Then repeat this \
             with --finish",
        )?;
        return Ok(status);
    }

    let began = Instant::now();
    let status = Openrc::read(openrc)?.open().await?.tls_status().await?;
    let roots = status.ca.as_ref().context("the cloud names no CA")?;
    if roots.other_fingerprint.is_none() {
        // A run that was cut off at its end has left the old CAs in the clients' files.
        let pins = roots.pins().to_string();
        let text = std::fs::read_to_string(openrc)?;
        let pinned = client_files::variable(&text, client_files::FINGERPRINT_VARIABLE);
        ensure!(
            pinned.is_some_and(|pinned| pinned != pins),
            "no new CAs are prepared: run this without --finish first"
        );

        client_files::secure(openrc, roots)?;
        return Ok(status);
    }

    while let Err(e) = take(CaStep::Switch).await {
        ensure!(began.elapsed() < AGENTS, "{e:#}\nStart that agent, or give --force");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }

    tokio::time::sleep(SWITCH).await;
    take(CaStep::Forget).await
}

/// Runs the command, and prints the settings that hold after it.
pub fn main(args: Args) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(Args { openrc, output, command }: Args) -> anyhow::Result<()> {
    let openrc = openrc.path()?;
    let status = match command {
        Command::Status => Openrc::read(&openrc)?.open().await?.tls_status().await?,
        Command::Enable { allow_plain, names } => {
            enable(&openrc, if allow_plain { Mode::Optional } else { Mode::Required }, names).await?
        }
        Command::ReplaceCas { finish, force } => replace_cas(&openrc, finish, force, output).await?,
        Command::Certificate { cert, key, .. } => {
            set_certificate(&openrc, cert.as_deref(), key.as_deref()).await?
        }
    };

    output.print(&status, || print_status(&status))
}

fn print_status(status: &Status) -> anyhow::Result<()> {
    say::line(match status.mode {
        Mode::Off => "mode: off, only plain HTTP is served",
        Mode::Optional => "mode: optional, plain HTTP is served too",
        Mode::Required => "mode: required, plain HTTP is refused",
    })?;

    if let Some(roots) = &status.ca {
        say::line(&format!("CA: SHA-256 {}", roots.fingerprint))?;
        if let Some(other) = &roots.other_fingerprint {
            say::line(&format!("also trusted until `replace-cas --finish`: SHA-256 {other}"))?;
        }
    }

    if !status.names.is_empty() {
        say::line(&format!("extra names: {}", status.names.join(", ")))?;
    }

    if let Some(validity) = &status.certificate {
        say::line(&format!(
            "your certificate: {}; until {}",
            validity.names.join(", "),
            pem::expiry(validity)
        ))?;
    }

    for (service, AcmeStatus { validity, .. }) in &status.acme {
        let names = validity.names.join(", ");
        say::line(&format!("from ACME, for {service}: {names}; until {}", pem::expiry(validity)))?;
    }

    Ok(())
}
