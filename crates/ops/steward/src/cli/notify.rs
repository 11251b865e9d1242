//! `loligo notify`.

use super::{read_optional, table, warn_if_idle};
use crate::notifier::stamp;
use crate::{Cluster, ClusterArgs, deliver};
use anyhow::ensure;
use cmdline::Output;
use runtime::say;
use schedule::Span;
use serde_json::json;
use std::path::PathBuf;
use steward_core::alerts::{Message, Problem, TEST};
use steward_core::webhook::Format;
use steward_core::{ClusterName, Damping, Origin, Target};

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
    /// Add a target for alerts (mail or a webhook), or replace it
    Add(Box<Add>),
    /// List the targets
    List(Output),
    /// Remove a target
    Remove {
        /// The target's name
        name: String,
    },
    /// Send a test alert from this machine to all targets, or to one
    Test {
        /// The target's name
        name: Option<String>,
        #[command(flatten)]
        output: Output,
    },
    /// Set what alerts call the cluster; until then, they use the host of its first monitor
    Name {
        /// Up to 32 letters, digits, dashes and underscores
        name: String,
    },
    /// Set how long a problem must last before an alert is sent
    Damping {
        /// Send an alert when a problem has lasted so long in all
        #[arg(long, default_value_t = Damping::default().after)]
        after: Span,
        /// End the alert when the problem has been gone for so long
        #[arg(long, default_value_t = Damping::default().clear_after)]
        clear_after: Span,
    },
}

#[derive(clap::Args)]
struct Add {
    /// The target's name
    name: String,
    /// A recipient; may be repeated
    #[arg(long, value_name = "ADDRESS", requires = "smtp")]
    mail: Vec<String>,
    /// The mail server: smtps://HOST (port 465), smtp://HOST (587, STARTTLS) or smtp+plain://HOST (25).
    /// A path, as in smtp://HOST/NAME, is the name for the greeting (EHLO)
    #[arg(long, value_name = "URL")]
    smtp: Option<String>,
    /// The sender [default: the first recipient]
    #[arg(long, value_name = "ADDRESS")]
    from: Option<String>,
    /// A URL that gets the alerts, or heartbeats
    #[arg(long, value_name = "URL")]
    webhook: Option<String>,
    /// A file with that URL
    #[arg(long, value_name = "FILE", conflicts_with = "webhook")]
    webhook_file: Option<PathBuf>,
    /// What the URL is sent: generic, slack, teams, google-chat, ntfy, alertmanager or heartbeat [default: by
    /// the URL, or generic]
    #[arg(long)]
    format: Option<Format>,
    /// A file with a bearer token for that URL
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// The login at the server
    #[arg(long, requires = "password_file")]
    user: Option<String>,
    /// A file with its password
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// The server's CA [default: the system's]
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
}

async fn add(cluster: &Cluster, add: Add) -> anyhow::Result<()> {
    let target = Target {
        mail: add.mail,
        smtp: add.smtp,
        from: add.from,
        user: add.user,
        password: read_optional(add.password_file.as_deref())?,
        webhook: add.webhook.or(read_optional(add.webhook_file.as_deref())?),
        format: add.format,
        token: read_optional(add.token_file.as_deref())?,
        ca: read_optional(add.ca_file.as_deref())?,
    };
    cluster.set(&add.name, &target).await?;

    // A workflow of Teams answers 202 to any body, so no test would show the mistake.
    let is_workflow = |host: &str| host.ends_with(".powerplatform.com") || host.ends_with(".logic.azure.com");
    if target.format.is_none() && target.url().is_ok_and(|url| url.host_str().is_some_and(is_workflow)) {
        say::aside("if this is a workflow of Microsoft Teams, add it again with --format teams");
    }
    warn_if_idle(cluster).await
}

/// Sends a test message from this machine. It fails unless all recipients are reached.
pub(crate) async fn send_test(cluster: &Cluster, target: Target) -> anyhow::Result<()> {
    let host = runtime::short_host();
    let (settings, _) = cluster.settings().await?;
    let monmap = cluster.json(json!({"prefix": "mon dump"})).await?;
    let origin = Origin::new(settings.name.as_deref(), &monmap, &host);

    let problem =
        Problem { code: TEST.into(), text: format!("this is a test from {host}"), ..Problem::default() };
    let (time, id) = stamp();
    let message = Message { id, time, problems: vec![problem], resolved: Vec::new(), open: 0 };

    let refused = deliver::send(target, origin, message).await?;
    ensure!(refused.is_empty(), "sent, but not to {}", refused.join("; "));
    Ok(())
}

pub fn main(args: Args) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(Args { command, cluster }: Args) -> anyhow::Result<()> {
    let cluster = cluster.connect().await?;
    match command {
        Command::Add(args) => add(&cluster, *args).await,
        Command::List(output) => {
            // The path of a webhook's URL may be a secret.
            let server = |target: &Target| {
                target.url().map_or(String::new(), |url| url[..url::Position::BeforePath].into())
            };
            let targets = cluster.settings().await?.0.notify;
            let entries = targets.iter().map(|(name, t)| {
                json!({"name": name, "server": server(t), "mail": t.mail, "format": t.webhook_format()})
            });
            let rows = targets.iter().map(|(name, t)| {
                let format = t.webhook_format().map_or("", Format::name);
                [name.clone(), server(t), t.mail.join(" "), format.to_owned()]
            });
            output.print(&Vec::from_iter(entries), || table(["NAME", "SERVER", "MAIL", "FORMAT"], rows))
        }
        Command::Remove { name } => cluster.remove::<Target>(&name).await,
        Command::Test { name, output } => {
            let mut targets = cluster.settings().await?.0.notify;
            let mut failed = 0;
            let mut results = Vec::new();
            targets.retain(|own, _| name.as_ref().is_none_or(|name| name == own));
            ensure!(!targets.is_empty(), "there is no such target: see `loligo notify add`");

            for (name, target) in targets {
                let failure = send_test(&cluster, target).await.err().map(|e| format!("{e:#}"));
                failed += usize::from(failure.is_some());
                output.line(&format!("{name}: {}", failure.as_deref().unwrap_or("sent")))?;
                results.push(json!({"name": name, "error": failure}));
            }

            output.document(&results)?;
            ensure!(failed == 0, "{failed} targets have failed");
            warn_if_idle(&cluster).await
        }
        Command::Name { name } => cluster.set(ClusterName::NAME, &ClusterName { name }).await,
        Command::Damping { after, clear_after } => {
            cluster.set(Damping::NAME, &Damping { after, clear_after }).await
        }
    }
}
