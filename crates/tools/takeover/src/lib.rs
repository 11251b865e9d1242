//! `loligo takeover`: turns a running Ceph cluster into loligo, in place.
//!
//! Ring 4. `docs/operate/moving-from-ceph.md` is its manual, and `takeover-core` decides.
//! - `run` takes the steps, and keeps the `journal` in its `folder`. `checks` are what a command asks first.
//! - The steps' work: `pools`, `rules`, `users`, `images`, `objects`, `file_systems` and `hosts`.
//! - `cluster` has the sessions, and `report` the output.

mod checks;
mod cluster;
mod file_systems;
mod folder;
mod hosts;
mod images;
mod journal;
mod objects;
mod pools;
mod report;
mod rules;
mod run;
mod users;

use anyhow::{Context, bail, ensure};
use cluster::Cluster;
use cmdline::{CephArgs, Output};
use folder::Folder;
use hosts::{HostArgs, Hosts};
use journal::Journal;
use rados::Conf;
use report::Report;
use run::{Options, Run};
use std::path::{Path, PathBuf};
use takeover_core::{Goal, NewOsd};

/// The command line.
#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    ceph: CephArgs,
    #[command(flatten)]
    output: Output,
    /// The folder in which the takeover keeps its progress; all its commands need the same one
    #[arg(long, global = true, value_name = "DIR", default_value = "/var/lib/loligo-takeover")]
    state: PathBuf,
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Check the cluster, add loligo's OSDs and pools, and copy objects and files while clients run
    Start(StartArgs),
    /// Give clients the new pools; they must be stopped until the command says otherwise
    Switch {
        /// Shorten the stop: copy images that have clones after it, and reopen the clones before the commit
        #[arg(long)]
        parents_later: bool,
        /// Also if a file system once had several ranks; never raise its max_mds afterwards
        #[arg(long)]
        forget_stopped_ranks: bool,
    },
    /// Delete the old pools, and replace Ceph's daemons; there is no way back from here
    Commit {
        /// Confirm that the old pools and Ceph's daemons are to go
        #[arg(long)]
        yes_i_really_mean_it: bool,
        /// Also if a client that was not stopped has changed objects in an old pool
        #[arg(long)]
        discard_late_writes: bool,
    },
    /// Return to Ceph alone, with all that clients have written since the switch
    RollBack {
        /// Also if a client that was not stopped has changed objects in an old pool
        #[arg(long)]
        discard_late_writes: bool,
        /// Also if a file system once had several ranks; never raise its max_mds afterwards
        #[arg(long)]
        forget_stopped_ranks: bool,
    },
    /// Show how far the takeover is, and what comes next
    Status,
}

#[derive(clap::Args)]
struct StartArgs {
    /// A blank disk, partition or folder for a new OSD; repeat it. Add ,class=CLASS for a device class
    #[arg(long = "osd", value_name = "HOST:DEVICE")]
    osds: Vec<NewOsd>,
    /// Change nothing, and show the plan and what stands in its way
    #[arg(long)]
    dry_run: bool,
    /// Also if a file system once had several ranks; never raise its max_mds afterwards
    #[arg(long)]
    forget_stopped_ranks: bool,
    #[command(flatten)]
    hosts: HostArgs,
}

pub fn main(args: Args) -> anyhow::Result<()> {
    let mut report = Report::new(args.output);
    let result = runtime::block_on(execute(args, &mut report));
    report.finish().and(result)
}

async fn execute(args: Args, report: &mut Report) -> anyhow::Result<()> {
    let mut options = Options::default();
    let mut forgets_ranks = false;
    let goal = match args.command {
        Command::Status => return report.status(&Journal::expect(&Folder::peek(&args.state))?),
        Command::Start(start_args) => {
            return start(&load_conf(&args.ceph)?, &args.state, start_args, report).await;
        }
        Command::Switch { parents_later, forget_stopped_ranks } => {
            forgets_ranks = forget_stopped_ranks;
            options.copies_parents_later = parents_later;
            Goal::Switch
        }
        Command::Commit { yes_i_really_mean_it, discard_late_writes } => {
            options.is_confirmed = yes_i_really_mean_it;
            options.discards_late_writes = discard_late_writes;
            Goal::Commit
        }
        Command::RollBack { discard_late_writes, forget_stopped_ranks } => {
            forgets_ranks = forget_stopped_ranks;
            options.discards_late_writes = discard_late_writes;
            Goal::RollBack
        }
    };

    // A wrong path must not leave a new folder behind.
    Journal::expect(&Folder::peek(&args.state))?;
    let folder = Folder::lock(&args.state)?;
    let mut journal = Journal::expect(&folder)?;
    journal.plan.allow_forgetting_ranks(forgets_ranks);
    Run::new(&load_conf(&args.ceph)?, &folder, journal, options).reach(goal, report).await
}

fn load_conf(args: &CephArgs) -> anyhow::Result<Conf> {
    // Ceph's own ceph.conf has many lines for its daemons that mean nothing to a client.
    let (conf, _lines_without_effect) = args.load()?;
    Ok(conf)
}

async fn start(conf: &Conf, path: &Path, args: StartArgs, report: &mut Report) -> anyhow::Result<()> {
    if args.dry_run {
        let folder = Folder::peek(path);
        ensure!(Journal::load(&folder)?.is_none(), "a takeover has begun: see `loligo takeover status`");
        survey(conf, &folder, args, report).await?;
        return report
            .line("Nothing stands in the way, and nothing was changed. Repeat this without --dry-run.");
    }

    let folder = Folder::lock(path)?;
    let journal = match Journal::load(&folder)? {
        Some(journal) => resumed(journal, args)?,
        None => {
            let journal = survey(conf, &folder, args, report).await?;
            journal.save(&folder)?;
            journal
        }
    };
    Run::new(conf, &folder, journal, Options::default()).reach(Goal::Start, report).await
}

/// The journal of a start that is repeated, with the same OSDs or none.
fn resumed(mut journal: Journal, args: StartArgs) -> anyhow::Result<Journal> {
    let planned = &journal.plan.osds;
    let is_planned = |given: &NewOsd| {
        let is_same_class = |osd: &NewOsd| given.class.is_none() || given.class == osd.class;
        planned.iter().any(|osd| osd.host == given.host && osd.device == given.device && is_same_class(osd))
    };
    if !args.osds.is_empty() && (args.osds.len() != planned.len() || !args.osds.iter().all(is_planned)) {
        bail!("a takeover has begun with other OSDs: go on without --osd, or roll it back");
    }

    journal.plan.allow_forgetting_ranks(args.forget_stopped_ranks);
    if args.hosts.username.is_some() {
        journal.hosts = args.hosts;
    }
    Ok(journal)
}

/// Judges the cluster without changing it, and fails if something stands in the way.
async fn survey(
    conf: &Conf,
    folder: &Folder,
    args: StartArgs,
    report: &mut Report,
) -> anyhow::Result<Journal> {
    ensure!(!args.osds.is_empty(), "name the disks for loligo's OSDs, each by --osd HOST:DEVICE");
    folder.check_empty().context("--state needs a folder of its own")?;

    let cluster = Cluster::connect(conf).await?;
    let hosts = Hosts { args: &args.hosts, conf, folder };
    let (plan, findings) = checks::survey(&cluster, &hosts, args.osds, args.forget_stopped_ranks).await?;
    report.plan(&plan)?;
    report.findings(findings)?;

    Ok(Journal::new(&cluster, plan, args.hosts))
}
