//! `loligo schedule`.

use super::{print_outcome, selectors, table, warn_if_idle};
use crate::jobs::backups::{own_backups, release, release_temporary};
use crate::jobs::{self, Run};
use crate::{Cluster, ClusterArgs};
use anyhow::{Context, ensure};
use backup::Backup;
use cmdline::Output;
use runtime::say;
use schedule::{Calendar, Retention, timestamp};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;
use steward_core::verification::{DEFAULT_PREFIX, Unverified};
use steward_core::{Job, MANUAL, NO_STEWARD, Schedule, Selector, Settings, keys, pause};

const POLL: Duration = Duration::from_millis(250);

/// The command line.
#[derive(clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    cluster: ClusterArgs,
}

fn job(text: &str) -> Result<Job, String> {
    serde_json::from_value(text.into()).map_err(|e| e.to_string())
}

#[derive(clap::Subcommand)]
enum Command {
    /// Add a schedule, or replace it
    Add {
        /// The schedule's name
        name: String,
        /// What it does: backup, snapshot, drill, verify or prune
        #[arg(value_parser = job)]
        job: Job,
        /// What it saves: cloud, storage, records, project:ID, tag:TAG, server:ID, volume:ID, pool:POOL,
        /// rbd:POOL/IMAGE, fs:NAME:/PATH or bucket:NAME. Names work in place of ids. except:pool:POOL and
        /// except:rbd:POOL/IMAGE take RBD images out of cloud or storage
        select: Vec<Selector>,
        /// When it runs: hourly, "daily 02:30", "weekly sun 02:30", "monthly 1 02:30" or "every 15m"
        #[arg(long)]
        when: Calendar,
        /// The time zone of --when, such as Europe/Berlin [default: UTC]
        #[arg(long)]
        timezone: Option<String>,
        /// The name of the store; snapshots need none
        #[arg(long)]
        store: Option<String>,
        /// How many backups or snapshots stay, such as last=3,hourly=24,daily=7,weekly=4,monthly=12,yearly=2
        #[arg(long, default_value = "all")]
        keep: Retention,
    },
    /// List the schedules, with their last and next runs
    List(Output),
    /// Remove a schedule; what it has made stays. Removing verify:STORE switches that verification off
    Remove {
        /// The schedule's name
        name: String,
    },
    /// Have the steward run a schedule now, and wait for the end
    Run {
        /// The schedule's name
        name: String,
        #[command(flatten)]
        output: Output,
    },
}

async fn list(cluster: &Cluster, output: Output) -> anyhow::Result<()> {
    let (settings, state) = cluster.settings().await?;
    let settings = settings.with_default_verification();
    if output.json {
        let paused =
            Vec::from_iter(settings.schedules.keys().filter(|name| settings.is_schedule_paused(name)));
        return output
            .document(&json!({"schedules": settings.schedules, "runs": state.runs, "paused": paused}));
    }

    let row = |(name, schedule): (&String, &Schedule)| {
        let runs = state.runs.get(name);
        let zone = jobs::zone(schedule).unwrap_or(schedule::TimeZone::UTC);
        let waiting = runs.and_then(|runs| runs.waiting.as_ref());
        let next = match runs.and_then(|runs| runs.running) {
            Some(_) if waiting.is_some() => "waiting".to_owned(),
            Some(_) => "running".to_owned(),
            None if settings.is_schedule_paused(name) => "paused".to_owned(),
            None => timestamp(schedule.when.next_after(backup::now(), &zone)).to_string(),
        };

        let last = runs.and_then(|runs| runs.last.as_ref());
        let last = last.map(|(at, end)| {
            let verdict = match end.is_ok {
                true if end.is_empty(schedule.job) => "EMPTY",
                true => "ok",
                false if end.is_incomplete => "INCOMPLETE",
                false => "FAILED",
            };
            format!("{} {verdict}: {}", timestamp(*at), end.summary)
        });
        let what = [json!(schedule.job).as_str().unwrap_or_default().to_owned()].into_iter();
        let what = what
            .chain(schedule.select.iter().map(Selector::to_string))
            .chain(schedule.store.iter().map(|s| format!("({s})")));

        let when = format!("{} {}", schedule.when, schedule.timezone.as_deref().unwrap_or("UTC"));
        [
            name.clone(),
            Vec::from_iter(what).join(" "),
            when,
            schedule.keep.to_string(),
            next,
            last.unwrap_or_default(),
        ]
    };
    table(["NAME", "JOB", "WHEN", "KEEP", "NEXT", "LAST"], settings.schedules.iter().map(row))?;

    for (name, runs) in &state.runs {
        runs.waiting.iter().for_each(|waiting| say::aside(&format!("{name} is {waiting}")));
    }
    Ok(())
}

/// The disks keep snapshots for a next backup that will not come.
pub(crate) async fn release_disks(cluster: &Cluster, run: &Run) -> anyhow::Result<()> {
    let repository = run.repository().await?;
    let work = async {
        release_temporary(run, cluster, &repository).await;

        let own = own_backups(cluster, &repository, &run.name).await?;
        let mut seen = BTreeSet::new();
        for backup in own.iter().rev().filter(|backup: &&Backup| seen.insert(backup.item.clone())) {
            release(cluster, &repository, backup, &BTreeSet::new()).await?;
        }
        Ok(())
    };
    repository.locked(false, work).await
}

/// For a schedule that these earlier settings had, and that is gone.
pub(super) async fn clean_up(cluster: &Cluster, settings: Settings, name: String) {
    let has_disks = |s: &Schedule| s.job == Job::Backup && s.select != [Selector::Records];
    if settings.schedules.get(&name).is_some_and(has_disks)
        && let Err(e) =
            release_disks(cluster, &Run::new(name, 0, settings, crate::PACKAGE_FOLDER.into())).await
    {
        say::aside(&format!("a removed schedule's disks keep their snapshots loligo-backup.*: {e:#}"));
    }
}

async fn remove(cluster: &Cluster, name: String) -> anyhow::Result<()> {
    let (settings, _) = cluster.settings().await?;
    if let Some((store, entry)) =
        name.strip_prefix(DEFAULT_PREFIX).and_then(|s| settings.stores.get_key_value(s))
    {
        return cluster.set(store, &Unverified { url: entry.url.clone() }).await;
    }

    cluster.remove::<Schedule>(&name).await?;
    clean_up(cluster, settings, name).await;
    Ok(())
}

async fn run_now(cluster: &Cluster, name: &str, output: Output) -> anyhow::Result<()> {
    ensure!(cluster.has_steward().await?, NO_STEWARD);
    let settings = cluster.settings().await?.0.with_default_verification();
    ensure!(settings.schedules.contains_key(name), "no schedule is named {name:?}");
    ensure!(!settings.is_schedule_paused(name), "{name} is paused since the restore: {}", pause::ADVICE);

    let key = format!("{}{name}", keys::RUN);
    let request = crate::notifier::stamp().1;
    cluster.change(&[(key.clone(), Some(request.clone()))].into()).await?;

    let progress = say::Progress::start();
    let mut has_begun = false;
    let mut shown_wait = None;
    loop {
        // Another request may have replaced this one, and stands for it.
        let waits = cluster.keys(&key).await?.contains_key(&key);
        let (settings, state) = cluster.settings().await?;
        let job =
            settings.with_default_verification().schedules.get(name).context("the schedule was removed")?.job;

        let waiting = state.runs.get(name).and_then(|runs| runs.waiting.clone());
        if waiting != shown_wait {
            waiting.iter().for_each(|waiting| say::aside(waiting));
            shown_wait = waiting;
        }

        match state.runs.get(name).filter(|_| !waits) {
            Some(runs) if runs.running.is_none() || runs.request.is_none() => {
                let (_, outcome) = runs.last.as_ref().context("it has not run")?;
                if outcome.is_empty(job) {
                    say::aside(&format!("warning: the schedule has found nothing to {}", job.verb()));
                }
                return print_outcome(outcome, output);
            }
            Some(_) if !std::mem::replace(&mut has_begun, true) => {
                progress.step("it runs; ending this command does not end it")
            }
            _ => {}
        }

        tokio::time::sleep(POLL).await;
    }
}

pub fn main(args: Args) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(Args { command, cluster }: Args) -> anyhow::Result<()> {
    let cluster = cluster.connect().await?;
    match command {
        Command::Add { name, job, select, when, timezone, store, keep } => {
            let mut schedule = Schedule { job, when, timezone, store, select, keep };
            let (mut settings, _) = cluster.settings().await?;
            ensure!(name != MANUAL, "{MANUAL} names the backups of `loligo backup create`");
            if let Some(store) = schedule.store.as_ref().filter(|store| !settings.stores.contains_key(*store))
            {
                anyhow::bail!("no store is named {store:?}: see `loligo backup store add`");
            }

            jobs::zone(&schedule)?;
            selectors::resolve(&cluster, settings.cloud.as_ref(), &mut schedule.select).await?;
            cluster.set(&name, &schedule).await?;

            if job == Job::Snapshot {
                settings.schedules.insert(name.clone(), schedule);
                let run = Run::new(name, 0, settings, crate::PACKAGE_FOLDER.into());
                for failure in jobs::foreseen_failures(&run, &cluster).await.unwrap_or_default() {
                    say::aside(&format!("warning: {failure}"));
                }
            }
            warn_if_idle(&cluster).await
        }
        Command::List(output) => list(&cluster, output).await,
        Command::Remove { name } => remove(&cluster, name).await,
        Command::Run { name, output } => run_now(&cluster, &name, output).await,
    }
}
