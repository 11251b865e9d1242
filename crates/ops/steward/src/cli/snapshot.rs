//! `loligo snapshot`: snapshots of all disks of a server. It needs only a member's login.

use super::servers::{find_server, login, send};
use super::table;
use anyhow::{Context, bail};
use cloud_api::IdOf;
use cloud_api::compute::servers::{Server, ServerStatus};
use cloud_api::compute::snapshots::{NewServerSnapshot, Rollback, ServerSnapshot, ServerSnapshotStatus};
use cloud_client::Api;
use cmdline::{ClusterDir, Output};
use runtime::say::Progress;
use std::path::PathBuf;
use std::time::Duration;

const POLL_PERIOD: Duration = Duration::from_millis(200);

/// The command line.
#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    dir: ClusterDir,
    /// A login for the server's project [default: the OS_* variables, or DIR/openrc]
    #[arg(long, global = true, value_name = "FILE", help_heading = "Cluster")]
    openrc: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Take a snapshot of all disks of a server, at one instant
    Create {
        /// The server's name or id
        server: String,
        /// A name that no other snapshot of the server has
        name: String,
        /// What the snapshot is for
        #[arg(long, value_name = "TEXT")]
        description: Option<String>,
    },
    /// List a server's snapshots, the oldest first
    List {
        /// The server's name or id
        server: String,
    },
    /// Give a server's disks the content of a snapshot. What was written since then is lost
    Rollback {
        /// The server's name or id
        server: String,
        /// The snapshot's name or id
        snapshot: String,
        /// Stop the server first, and discard the memory of a suspended one
        #[arg(long)]
        stop: bool,
        /// Start the server afterwards
        #[arg(long)]
        start: bool,
        /// Leave this disk of the snapshot as it is, such as vdb. May be repeated
        #[arg(long, value_name = "DEVICE")]
        exclude: Vec<String>,
    },
    /// Delete a snapshot
    Remove {
        /// The server's name or id
        server: String,
        /// The snapshot's name or id
        snapshot: String,
    },
}

/// Runs the command.
pub fn main(args: Args) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(args: Args) -> anyhow::Result<()> {
    let api = login(&args.dir, args.openrc.as_deref())?.open().await?;

    let (Command::Create { server, .. }
    | Command::List { server }
    | Command::Rollback { server, .. }
    | Command::Remove { server, .. }) = &args.command;
    let server = find_server(&api, server).await?;
    let snapshots = Snapshots { api, server: server.id, output: args.output, progress: Progress::start() };

    match args.command {
        Command::Create { name, description, .. } => {
            snapshots.create(NewServerSnapshot { name, description }).await
        }
        Command::List { .. } => snapshots.list().await,
        Command::Rollback { snapshot, stop, start, exclude, .. } => {
            snapshots.roll_back(&snapshot, Rollback { stop, start, exclude }).await
        }
        Command::Remove { snapshot, .. } => snapshots.remove(&snapshot).await,
    }
}

fn devices(snapshot: &ServerSnapshot, excluded: &[String]) -> String {
    let devices = snapshot.disks.iter().map(|disk| &disk.device).filter(|device| !excluded.contains(device));
    devices.cloned().collect::<Vec<_>>().join(", ")
}

/// The snapshots of one server.
struct Snapshots {
    api: Api,
    server: IdOf<Server>,
    output: Output,
    progress: Progress,
}

impl Snapshots {
    async fn find(&self, name: &str) -> anyhow::Result<ServerSnapshot> {
        let mut all = send(self.api.server_snapshots(&self.server)).await?;
        let by_id = all.iter().position(|snapshot| snapshot.id.as_str() == name);
        let at = by_id.or_else(|| all.iter().position(|snapshot| snapshot.name == name));
        Ok(all.swap_remove(at.with_context(|| format!("the server has no snapshot {name:?}"))?))
    }

    /// Waits for the end of the work on a snapshot, and fails if that has. `None` if the snapshot is gone.
    async fn await_end(&self, id: &IdOf<ServerSnapshot>) -> anyhow::Result<Option<ServerSnapshot>> {
        let mut shown = String::new();
        loop {
            let snapshot = match self.api.server_snapshot(&self.server, id).await {
                Err(error) if error.status() == Some(404) => return Ok(None),
                found => {
                    found.context("the work goes on without this command: see `loligo snapshot list`")?
                }
            };
            if matches!(snapshot.status, ServerSnapshotStatus::Available | ServerSnapshotStatus::Error) {
                return match &snapshot.reason {
                    Some(reason) => bail!("{reason}"),
                    None => Ok(Some(snapshot)),
                };
            }

            let step = snapshot.reason.unwrap_or_else(|| snapshot.status.as_str().replace('_', " "));
            if step != shown {
                self.progress.step(&step);
                shown = step;
            }
            tokio::time::sleep(POLL_PERIOD).await;
        }
    }

    async fn await_start(&self) -> anyhow::Result<()> {
        self.progress.step("starting the server");
        loop {
            let server = send(self.api.show(&self.server)).await?;
            if server.details.is_some_and(|details| details.task_state.is_some()) {
                tokio::time::sleep(POLL_PERIOD).await;
            } else if server.status == ServerStatus::Active {
                return Ok(());
            } else {
                bail!("the disks are rolled back, but the server's status is {}", server.status.as_str());
            }
        }
    }

    /// Prints the snapshot as JSON, or else a sentence.
    async fn report(&self, id: &IdOf<ServerSnapshot>, sentence: String) -> anyhow::Result<()> {
        if self.output.json {
            return self
                .output
                .document(&send(self.api.server_snapshot(&self.server, id).undecoded()).await?);
        }
        self.output.line(&sentence)
    }

    async fn create(&self, new: NewServerSnapshot) -> anyhow::Result<()> {
        let id = send(self.api.create_server_snapshot(&self.server, &new)).await?.id;
        let snapshot = self.await_end(&id).await?.context("the snapshot was deleted meanwhile")?;

        let frozen = if snapshot.frozen { ", with frozen file systems" } else { "" };
        self.report(&id, format!("took snapshot {:?} of {}{frozen}", snapshot.name, devices(&snapshot, &[])))
            .await
    }

    async fn list(&self) -> anyhow::Result<()> {
        let call = self.api.server_snapshots(&self.server);
        if self.output.json {
            return self.output.document(&send(call.undecoded()).await?);
        }

        let row = |snapshot: ServerSnapshot| {
            let obstacles = snapshot.disks.iter().filter_map(|disk| {
                Some(format!("{} cannot be rolled back: {}.", disk.device, disk.obstacle.as_ref()?))
            });
            let notes = snapshot.description.iter().chain(&snapshot.reason).cloned().chain(obstacles);
            let notes = notes.collect::<Vec<_>>().join(" ");

            let disks = devices(&snapshot, &[]);
            let frozen = if snapshot.frozen { "yes" } else { "no" }.to_owned();
            [snapshot.name, snapshot.created_at, snapshot.status.as_str().to_owned(), disks, frozen, notes]
        };
        table(["NAME", "TAKEN", "STATUS", "DISKS", "FROZEN", "NOTES"], send(call).await?.into_iter().map(row))
    }

    async fn roll_back(&self, name: &str, how: Rollback) -> anyhow::Result<()> {
        let id = self.find(name).await?.id;
        send(self.api.roll_back_server(&self.server, &id, &how)).await?;
        let snapshot = self.await_end(&id).await?.context("the snapshot was deleted meanwhile")?;
        if how.start {
            self.await_start().await?;
        }

        let mut sentence = format!("rolled {} back to {:?}", devices(&snapshot, &how.exclude), snapshot.name);
        let others = [how.exclude, snapshot.other_devices].concat();
        if !others.is_empty() {
            sentence += &format!("; not changed: {}", others.join(", "));
        }
        self.report(&id, sentence).await
    }

    async fn remove(&self, name: &str) -> anyhow::Result<()> {
        let ServerSnapshot { id, name, .. } = self.find(name).await?;
        send(self.api.delete_server_snapshot(&self.server, &id)).await?;
        self.await_end(&id).await?;

        self.output.document(&serde_json::json!({"id": id.as_str(), "name": name}))?;
        self.output.line(&format!("removed snapshot {name:?}"))
    }
}
