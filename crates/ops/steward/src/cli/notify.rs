//! `loligo notify`.

use super::{read_optional, table, warn_without_steward};
use crate::notifier::stamp;
use crate::{ClusterArgs, deliver};
use anyhow::ensure;
use cmdline::Output;
use schedule::Span;
use serde_json::json;
use std::path::PathBuf;
use steward_core::alerts::{Message, Problem};
use steward_core::{Damping, Target};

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
    /// Add a target, or replace it
    Add(Box<Add>),
    /// List the targets
    List(Output),
    /// Remove a target
    Remove {
        /// Its name
        name: String,
    },
    /// Send a message from this machine to all targets, or to one
    Test {
        /// The target's name
        name: Option<String>,
        #[command(flatten)]
        output: Output,
    },
    /// Set how long a change must last before it is reported
    Damping {
        /// A problem is reported when it has lasted so long in all
        #[arg(long, default_value_t = Damping::default().after)]
        after: Span,
        /// It is over when it has been gone for so long
        #[arg(long, default_value_t = Damping::default().clear_after)]
        clear_after: Span,
    },
}

#[derive(clap::Args)]
struct Add {
    /// Its name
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
    /// A URL that gets JSON by POST
    #[arg(long, value_name = "URL")]
    webhook: Option<String>,
    /// A file with that URL
    #[arg(long, value_name = "FILE", conflicts_with = "webhook")]
    webhook_file: Option<PathBuf>,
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

/// Sends a test message from this machine. It fails unless all recipients are reached.
pub(crate) async fn send_test(cluster: &crate::Cluster, target: Target) -> anyhow::Result<()> {
    let text = format!("this is a test from {}", runtime::short_host());
    let (time, id) = stamp();
    let problem = Problem { code: deliver::TEST.into(), subject: String::new(), is_error: false, text };
    let message = Message { id, time, problems: vec![problem], resolved: Vec::new(), open: 0 };

    let refused = deliver::send(target, cluster.fsid(), message).await?;
    ensure!(refused.is_empty(), "sent, but not to {}", refused.join("; "));
    Ok(())
}

pub fn main(args: Args) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(Args { command, cluster }: Args) -> anyhow::Result<()> {
    let cluster = cluster.connect().await?;
    match command {
        Command::Add(add) => {
            let Add { name, mail, smtp, from, webhook, webhook_file, user, password_file, ca_file } = *add;
            let password = read_optional(password_file.as_deref())?;
            let ca = read_optional(ca_file.as_deref())?;
            let webhook = webhook.or(read_optional(webhook_file.as_deref())?);
            cluster.set(&name, &Target { mail, smtp, from, user, password, webhook, ca }).await?;
            warn_without_steward(&cluster).await
        }
        Command::List(output) => {
            // The path of a webhook's URL may be a secret.
            let server = |target: &Target| {
                target.url().map_or(String::new(), |url| url[..url::Position::BeforePath].into())
            };
            let targets = cluster.settings().await?.0.notify;
            let entries =
                targets.iter().map(|(name, t)| json!({"name": name, "server": server(t), "mail": t.mail}));
            let rows = targets.iter().map(|(name, t)| [name.clone(), server(t), t.mail.join(" ")]);
            output.print(&Vec::from_iter(entries), || table(["NAME", "SERVER", "MAIL"], rows))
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
            warn_without_steward(&cluster).await
        }
        Command::Damping { after, clear_after } => {
            cluster.set(Damping::NAME, &Damping { after, clear_after }).await
        }
    }
}
