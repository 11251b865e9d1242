//! `loligo acme`.

use super::{read_optional, table, warn_if_idle};
use crate::cluster::read;
use crate::{Cluster, ClusterArgs};
use anyhow::{Context, bail, ensure};
use cmdline::Output;
use runtime::say;
use schedule::Span;
use serde::Serialize;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use steward_core::acme::{Acme, Challenge};
use steward_core::certificates::{CertificateRecord, FAILED, PREFIX, REQUESTS};
use steward_core::{Described, Entry, Lease, keys};
use tls_core::acme::Service;

const POLL: Duration = Duration::from_millis(250);
/// In seconds: a lease that is older shows that no steward runs.
const LEASE_AGE_MAX: i64 = 120;
const NOT_SET_UP: &str = "ACME is not set up: add [acme] to cluster.toml, or run `loligo acme set`";

/// The command line.
#[derive(clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Name the CA and the services' names, in place of all earlier settings
    Set(Box<Set>),
    /// Show each certificate, and why an order has failed
    Status(Output),
    /// Order new certificates now, and wait for them
    Renew {
        /// cloud, s3, dashboard or console.HOST [default: all]
        service: Option<Service>,
        #[command(flatten)]
        output: Output,
    },
    /// Have the CA revoke a certificate whose key may have leaked, and order a new one
    Revoke {
        /// cloud, s3, dashboard or console.HOST
        service: Service,
        #[command(flatten)]
        output: Output,
    },
    /// End ACME, and serve its certificates no more
    Remove,
}

#[derive(clap::Args)]
struct Set {
    /// The CA's directory
    #[arg(long, value_name = "URL")]
    directory: String,
    /// Accept the CA's terms of service
    #[arg(long)]
    agree_tos: bool,
    /// A mail address at which the CA may reach you; may be repeated
    #[arg(long, value_name = "ADDRESS")]
    contact: Vec<String>,
    /// A DNS name of the cloud's API and web page; may be repeated
    #[arg(long, value_name = "NAME")]
    cloud: Vec<String>,
    /// A DNS name of the S3 gateways; may be repeated
    #[arg(long, value_name = "NAME")]
    s3: Vec<String>,
    /// A DNS name of the web page beside the monitors; may be repeated
    #[arg(long, value_name = "NAME")]
    dashboard: Vec<String>,
    /// Compute hosts serve their consoles as HOST.DOMAIN
    #[arg(long, value_name = "DOMAIN", requires = "console_host")]
    console_domain: Option<String>,
    /// A compute host that does so; may be repeated
    #[arg(long, value_name = "HOST", requires = "console_domain")]
    console_host: Vec<String>,
    /// Prove the names by TXT records, which the program dns-hook in each steward's folder publishes
    #[arg(long)]
    dns: bool,
    /// The time that a new TXT record needs to reach all name servers [default: 30s]
    #[arg(long, requires = "dns")]
    dns_delay: Option<Span>,
    /// Where the stewards answer HTTP challenges [default: port 80 of all addresses]
    #[arg(long, value_name = "ADDRESS:PORT", conflicts_with = "dns")]
    http_listen: Option<SocketAddr>,
    /// The CA of a private directory's own certificate [default: the system's]
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// The key id for external account binding
    #[arg(long, value_name = "ID", requires = "eab_key_file")]
    eab_kid: Option<String>,
    /// A file with the HMAC key for that binding
    #[arg(long, value_name = "FILE", requires = "eab_kid")]
    eab_key_file: Option<PathBuf>,
}

/// One service's certificate. It holds no key.
#[derive(Serialize)]
struct CertificateStatus {
    service: Service,
    names: Vec<String>,
    state: &'static str,
    ends: Option<String>,
    next_order: Option<String>,
    problems: Vec<String>,
}

async fn warn_if_deployed(cluster: &Cluster) -> anyhow::Result<()> {
    if Described::has_set(&cluster.keys(keys::PREFIX).await?, &Acme::key(Acme::NAME)) {
        say::aside("cluster.toml has [acme], so the next `loligo deploy apply` undoes this");
    }
    Ok(())
}

async fn set(cluster: &Cluster, set: Set) -> anyhow::Result<()> {
    let acme = Acme {
        directory: set.directory,
        agree_tos: set.agree_tos,
        contact: set.contact,
        cloud: set.cloud,
        s3: set.s3,
        dashboard: set.dashboard,
        console_domain: set.console_domain,
        console_hosts: set.console_host,
        challenge: if set.dns { Challenge::Dns } else { Challenge::Http },
        http_listen: set.http_listen,
        dns_delay: set.dns_delay,
        ca: read_optional(set.ca_file.as_deref())?,
        eab_kid: set.eab_kid,
        eab_key: read_optional(set.eab_key_file.as_deref())?,
    };
    crate::acme::check_settings(cluster, &acme).await?;
    cluster.set(Acme::NAME, &acme).await?;

    warn_if_deployed(cluster).await?;
    warn_if_idle(cluster).await
}

async fn status(cluster: &Cluster) -> anyhow::Result<Vec<CertificateStatus>> {
    let (settings, state) = cluster.settings().await?;
    let acme = settings.acme.context(NOT_SET_UP)?;
    let mut records = CertificateRecord::read_all(&cluster.keys(PREFIX).await?);
    let time = |seconds: i64| schedule::timestamp(seconds).to_string();

    let mut all = Vec::new();
    for (service, names) in acme.certificates() {
        let record = records.remove(&service).unwrap_or_default();
        let mut problems = Vec::from_iter(record.cause().map(|cause| format!("{service}: {cause}")));
        let undelivered = format!("{service} is not updated ");
        for check in state.checks.iter().filter(|check| check.code == FAILED) {
            if check.message.starts_with(&undelivered) {
                problems.push(check.message.clone());
            }
        }

        let is_due = record.is_due(&acme, &names, tls::now());
        let state = if record.is_running() {
            "ordering"
        } else if is_due {
            "due"
        } else if problems.is_empty() {
            "valid"
        } else {
            "failed"
        };

        let retry = record.attempts.as_ref().map(|attempts| attempts.next);
        let next_order = retry.or(record.issued.as_ref().map(|issued| issued.renewal()));
        all.push(CertificateStatus {
            service,
            names: names.into_iter().collect(),
            state,
            ends: record.issued.as_ref().map(|issued| time(issued.end())),
            next_order: next_order.filter(|_| !is_due && !record.is_running()).map(time),
            problems,
        });
    }

    Ok(all)
}

fn print_table(all: &[CertificateStatus]) -> anyhow::Result<()> {
    let or_dash = |time: &Option<String>| time.clone().unwrap_or_else(|| "-".into());
    let row = |one: &CertificateStatus| {
        [
            one.service.to_string(),
            one.state.into(),
            or_dash(&one.ends),
            or_dash(&one.next_order),
            one.names.join(", "),
        ]
    };
    table(["SERVICE", "STATE", "ENDS", "NEXT ORDER", "NAMES"], all.iter().map(row))
}

fn print_status(all: &[CertificateStatus]) -> anyhow::Result<()> {
    print_table(all)?;
    for problem in all.iter().flat_map(|one| &one.problems) {
        say::line(problem)?;
    }
    Ok(())
}

/// Waits for the end of a requested order, and returns the cause of its failure.
async fn await_order(cluster: &Cluster, service: &Service) -> anyhow::Result<Option<String>> {
    let request = format!("{REQUESTS}{service}");
    let key = CertificateRecord::key(service);
    loop {
        // The steward removes the request in the same write that begins the order.
        if !cluster.keys(&request).await?.contains_key(&request) {
            let record: CertificateRecord = read(&cluster.keys(&key).await?, &key).context(NOT_SET_UP)?;
            if !record.is_running() {
                return Ok(record.cause().map(str::to_owned));
            }
        }

        let lease: Option<Lease> = read(&cluster.keys(keys::LEASE).await?, keys::LEASE);
        let is_led = lease.is_some_and(|lease| backup::now() - lease.time < LEASE_AGE_MAX);
        ensure!(is_led, "{}. It will then make the order", steward_core::NO_STEWARD);
        tokio::time::sleep(POLL).await;
    }
}

async fn renew(cluster: &Cluster, only: Option<Service>, output: Output) -> anyhow::Result<()> {
    let acme = cluster.settings().await?.0.acme.context(NOT_SET_UP)?;
    let mut services = Vec::from_iter(acme.certificates().into_keys());
    if let Some(only) = only {
        ensure!(services.contains(&only), "{only} has no names; `loligo acme status` lists the services");
        services = vec![only];
    }

    let requests = services.iter().map(|service| (format!("{REQUESTS}{service}"), Some("now".to_owned())));
    cluster.change(&requests.collect()).await?;

    let mut failures = Vec::new();
    for service in &services {
        say::aside(&format!("waiting for the certificate of {service}"));
        if let Some(cause) = await_order(cluster, service).await? {
            failures.push(format!("{service}: {cause}"));
        }
    }

    let mut all = status(cluster).await?;
    all.retain(|one| services.contains(&one.service));
    output.print(&all, || print_table(&all))?;
    if !failures.is_empty() {
        bail!("{}", failures.join("\n"));
    }
    Ok(())
}

async fn revoke(cluster: &Cluster, service: Service, output: Output) -> anyhow::Result<()> {
    let acme = cluster.settings().await?.0.acme.context(NOT_SET_UP)?;
    crate::acme::revoke(cluster, &acme, &service).await.context("nothing was revoked")?;

    say::aside(&format!("the certificate of {service} is revoked"));
    cluster.log(&format!("ACME: the certificate of {service} is revoked")).await?;
    renew(cluster, Some(service), output).await
}

pub fn main(args: Args) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(Args { command, cluster }: Args) -> anyhow::Result<()> {
    let cluster = cluster.connect().await?;
    match command {
        Command::Set(given) => set(&cluster, *given).await,
        Command::Status(output) => {
            let all = status(&cluster).await?;
            output.print(&all, || print_status(&all))
        }
        Command::Renew { service, output } => renew(&cluster, service, output).await,
        Command::Revoke { service, output } => revoke(&cluster, service, output).await,
        Command::Remove => {
            ensure!(!cluster.keys(&Acme::key(Acme::NAME)).await?.is_empty(), "ACME is not set up");
            cluster.remove::<Acme>(Acme::NAME).await?;
            warn_if_deployed(&cluster).await
        }
    }
}
