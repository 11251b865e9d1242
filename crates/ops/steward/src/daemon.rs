//! The steward's loop. Each round reads the keys; the leader then decides, stores, and only then acts.

use crate::acme::{self, AcmeHost, AcmeLeader};
use crate::api::BackupApi;
use crate::cloud::{items, text};
use crate::cluster::{Changes, Cluster, ClusterArgs, read, to_json};
use crate::disk_health;
use crate::drill::Sweeper;
use crate::jobs::{self, Run, Running};
use crate::nfs_exports::{EXPORT_FAILED, ExportWatch};
use crate::notifier::{Notifier, stamp};
use crate::probes::Probes;
use crate::quorum::QuorumWatch;
use crate::requests::Requests;
use crate::settings_copy::{self, SettingsCopy};
use crate::webhook_queues::{self, WEBHOOK_BACKLOG};
use anyhow::Context;
use levels::{Level, StorageLevel};
use runtime::{Service, System, spawn_local};
use schedule::TimeZone;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::time::Duration;
use steward_core::alerts::{self, Damper, Observation};
use steward_core::devices::UNWATCHED;
use steward_core::disk_services::{self, DiskServiceWatch};
use steward_core::mirrors::{self, MirrorWatch};
use steward_core::standby::{Heartbeat, StandbyWatch};
use steward_core::{
    Check, Election, INTERRUPTED, Job, Lease, Origin, Outcome, Runs, Settings, State, Target, disk_jobs,
    keys, verification,
};
use tokio::task::JoinHandle;

/// In rounds: the leader renews its lease, and another takes a lease over that stands still.
const RENEWAL: u32 = 2;
const TAKEOVER: u32 = 8;
/// In rounds: the pause before a message is sent again, and between two requests to an Alertmanager or a
/// heartbeat URL.
const RETRY: u32 = 12;
/// In rounds: a lease that has stood still for so long shows that no steward ran.
const ABSENCE: u32 = 24;
/// The `--id` of the steward of `loligo up`. Its folder lies in the cluster's.
const UP_ID: &str = "up";
/// In rounds: the time between two looks for mirror daemons, disk services, NFS exports and S3's queues.
const DAEMON_LOOK: u32 = 6;
/// In rounds: the time between two heartbeats.
const HEARTBEAT: u32 = 12;
const SCRAPE_SECONDS: i64 = 3600;
const JOBS_MAX: usize = 8;
/// Of each check.
const LINES_MAX: usize = 50;

/// The command line.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The steward's own folder, which has the backup store `local`
    #[arg(long)]
    dir: PathBuf,
    /// Its name: that of the monitor that it runs beside
    #[arg(long)]
    id: String,
    /// The time between two rounds; another steward takes over after eight
    #[arg(long, default_value = "5s")]
    interval: schedule::Span,
    #[command(flatten)]
    acme: acme::HostArgs,
    /// Log into this file, and reopen it at SIGHUP [default: stderr]
    #[arg(long, value_name = "FILE")]
    log_file: Option<String>,
    /// Write the process id into this file
    #[arg(long, value_name = "FILE")]
    pid_file: Option<PathBuf>,
}

/// What only the leader has. Dropping it ends its jobs.
#[derive(Default)]
struct Leadership {
    /// It is ahead of the stored state only by what has really happened: runs' ends, and deliveries.
    state: State,
    damper: Damper,
    notifier: Notifier,
    jobs: BTreeMap<String, Running>,
    probing: Option<JoinHandle<(Probes, Vec<Check>)>>,
    probed: Vec<Check>,
    scraping: Option<JoinHandle<anyhow::Result<Vec<Check>>>>,
    /// The disks that gave the last scrape no verdict.
    unwatched: Vec<Check>,
    checking_exports: Option<JoinHandle<(ExportWatch, Vec<Check>)>>,
    export_watch: ExportWatch,
    failed_exports: Vec<Check>,
    checking_queues: Option<JoinHandle<Vec<Check>>>,
    backlogs: Vec<Check>,
    mirrors: MirrorWatch,
    disk_services: DiskServiceWatch,
    next_daemon_look: Duration,
    standbys: StandbyWatch,
    requests: Requests,
    api: BackupApi,
    sweeper: Sweeper,
    acme: AcmeLeader,
    renewed: Duration,
}

struct Steward {
    args: Args,
    cluster_args: ClusterArgs,
    interval: Duration,
    election: Election,
    leadership: Option<Leadership>,
    quorum: QuorumWatch,
    settings_copy: SettingsCopy,
    acme: AcmeHost,
    next_heartbeat: Duration,
}

impl Leadership {
    fn new(state: State, stored: &BTreeMap<String, String>) -> Leadership {
        // Until the first round of probes, what the last leader found holds.
        let is_probed = |check: &&Check| {
            ["CLOUD_", "GATEWAY_", "CERTIFICATE_"].iter().any(|of| check.code.starts_with(of))
        };
        Leadership {
            probed: state.checks.iter().filter(is_probed).cloned().collect(),
            unwatched: state.checks.iter().filter(|check| check.code == UNWATCHED).cloned().collect(),
            failed_exports: state
                .checks
                .iter()
                .filter(|check| check.code == EXPORT_FAILED)
                .cloned()
                .collect(),
            backlogs: state.checks.iter().filter(|check| check.code == WEBHOOK_BACKLOG).cloned().collect(),
            acme: AcmeLeader::resume(&state.checks),
            mirrors: MirrorWatch::resume(&state.checks),
            disk_services: DiskServiceWatch::resume(&state.checks),
            standbys: StandbyWatch::resume(&state.checks, stored),
            state,
            ..Leadership::default()
        }
    }

    /// Probes take their time aside, so that the lease does not wait for them.
    async fn probe(&mut self, settings: &Settings) {
        let mut probes = Probes::default();
        match self.probing.take() {
            Some(task) if !task.is_finished() => return self.probing = Some(task),
            Some(task) => (probes, self.probed) = task.await.unwrap_or_default(),
            None => {}
        }

        let settings = settings.clone();
        let before = self.probed.clone();
        self.probing = Some(spawn_local(async move {
            let checks = probes.run(&settings, &before).await;
            (probes, checks)
        }));
    }

    /// It runs aside too, since it may wait for an MDS.
    fn begin_export_check(&mut self, cluster: &Cluster) {
        if self.checking_exports.is_some() {
            return;
        }

        let mut watch = std::mem::take(&mut self.export_watch);
        let conf = cluster.conf.clone();
        let rados = cluster.rados.clone();
        let before = self.failed_exports.clone();
        self.checking_exports = Some(spawn_local(async move {
            let checks = watch.run(&conf, &rados, before).await;
            (watch, checks)
        }));
    }

    async fn end_export_check(&mut self) {
        if let Some(task) = self.checking_exports.take_if(|task| task.is_finished()) {
            (self.export_watch, self.failed_exports) = task.await.unwrap_or_default();
        }
    }

    fn begin_queue_check(&mut self, cluster: &Cluster) {
        if self.checking_queues.is_none() {
            let check = webhook_queues::check(cluster.rados.clone(), self.backlogs.clone());
            self.checking_queues = Some(spawn_local(check));
        }
    }

    async fn end_queue_check(&mut self) {
        if let Some(task) = self.checking_queues.take_if(|task| task.is_finished()) {
            self.backlogs = task.await.unwrap_or_default();
        }
    }

    /// Takes in the result of a scrape that has ended.
    async fn end_scrape(&mut self) {
        let Some(task) = self.scraping.take_if(|task| task.is_finished()) else { return };
        match task.await.map_err(anyhow::Error::from).flatten() {
            Ok(unwatched) => self.unwatched = unwatched,
            Err(e) => tracing::warn!("the disks' health is not read: {e:#}"),
        }
    }

    async fn check_mirrors(&mut self, cluster: &Cluster, monitors: &[&str]) -> anyhow::Result<()> {
        let users = mirrors::users(&cluster.json(json!({"prefix": "auth ls"})).await?);
        if users.is_empty() {
            self.mirrors = MirrorWatch::default();
            return Ok(());
        }

        let running = mirrors::running(&cluster.json(json!({"prefix": "service dump"})).await?);
        self.mirrors.observe(&users, &running, monitors);
        Ok(())
    }

    async fn look_for_disk_services(&mut self, cluster: &Cluster) -> anyhow::Result<()> {
        let heartbeats = disk_services::heartbeats(&cluster.keys(disk_jobs::PREFIX).await?);
        if heartbeats.is_empty() {
            self.disk_services = DiskServiceWatch::default();
            return Ok(());
        }

        let osds = cluster.json(json!({"prefix": "osd metadata"})).await?;
        let osd_hosts: Vec<&str> = items(&osds).iter().map(|osd| text(&osd["hostname"])).collect();
        self.disk_services.observe(&heartbeats, &osd_hosts, System::mono());
        Ok(())
    }

    /// The instants of the runs that may be drills. A schedule may have been removed while it runs.
    fn running_drills(&self, settings: &Settings) -> BTreeSet<i64> {
        let may_be_drill =
            |name| settings.schedules.get(name).is_none_or(|schedule| schedule.job == Job::Drill);
        self.state
            .runs
            .iter()
            .filter(|(name, _)| may_be_drill(*name))
            .filter_map(|(_, runs)| runs.running)
            .collect()
    }

    /// Takes in the runs that have ended, and gives a line for each.
    fn end_runs(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        for (name, runs) in self.state.runs.iter_mut().filter(|(_, runs)| runs.running.is_some()) {
            let outcome = match self.jobs.get_mut(name) {
                Some(job) => {
                    runs.waiting = job.waiting();
                    job.outcome()
                }
                None => Some(Outcome::failure(INTERRUPTED)),
            };
            if let Some(outcome) = outcome {
                lines.push(format!(
                    "schedule {name} {}: {}",
                    if outcome.is_ok { "ran" } else { "failed" },
                    outcome.summary
                ));
                runs.end(outcome);
                self.jobs.remove(name);
            }
        }

        lines
    }
}

/// Begins the runs that are due in `state`, and gives them with the checks of all schedules.
fn begin_runs(
    state: &mut State,
    settings: &Settings,
    stored: &BTreeMap<String, String>,
    changes: &mut Changes,
) -> (Vec<(String, i64)>, Vec<Check>) {
    let now = backup::now();
    let mut begun = Vec::new();
    let mut checks = Vec::new();
    state.runs.retain(|name, runs| runs.running.is_some() || settings.schedules.contains_key(name));

    let mut free_slots =
        JOBS_MAX.saturating_sub(state.runs.values().filter(|runs| runs.running.is_some()).count());
    for (name, schedule) in &settings.schedules {
        let zone = jobs::zone(schedule).unwrap_or_else(|e| {
            checks.push(Check::warning("STEWARD_SETTINGS", format!("{name} runs by UTC: {e:#}")));
            TimeZone::UTC
        });

        let runs = state.runs.entry(name.clone()).or_insert(Runs::new(now));
        let request = format!("{}{name}", keys::RUN);
        if free_slots > 0
            && let Some(at) = runs.begin(schedule, &zone, now, stored.get(&request).map(String::as_str))
        {
            free_slots -= 1;
            changes.extend(stored.contains_key(&request).then_some((request, None)));
            begun.push((name.clone(), at));
        }

        checks.extend(runs.checks(name, schedule, &zone, now));
    }

    let zone = |schedule: &_| jobs::zone(schedule).unwrap_or(TimeZone::UTC);
    checks.extend(verification::checks(settings, &state.runs, zone, now));
    (begun, checks)
}

fn bounded(mut checks: Vec<Check>) -> Vec<Check> {
    checks.sort();
    checks.chunk_by(|a, b| a.code == b.code).flat_map(|same| same.iter().take(LINES_MAX)).cloned().collect()
}

impl Steward {
    fn origin(&self, settings: &Settings, monmap: &Value) -> Origin {
        let own_folder = std::path::absolute(&self.args.dir).ok().filter(|_| self.args.id == UP_ID);
        let up_folder = own_folder.and_then(|dir| Some(dir.parent()?.to_str()?.to_owned()));
        Origin { up_folder, ..Origin::new(settings.name.as_deref(), monmap, &runtime::short_host()) }
    }

    async fn lead(
        &mut self,
        cluster: &Cluster,
        stored: &BTreeMap<String, String>,
        settings: &Settings,
        mut origin: Origin,
        monitors: &[&str],
        elapsed: Duration,
    ) -> anyhow::Result<()> {
        let lease = read::<Lease>(stored, keys::LEASE);
        let before = read::<State>(stored, keys::STATE).unwrap_or_default();
        let mut problems = Vec::new();
        if !settings.notify.is_empty() {
            let health: Value = cluster.json(json!({"prefix": "health", "detail": "detail"})).await?;
            problems = alerts::problems(&health, &cluster.json(json!({"prefix": "osd dump"})).await?);
            origin.muted = alerts::muted(&health);
        }
        let is_new = self.leadership.is_none();
        let leader = self.leadership.get_or_insert_with(|| Leadership::new(before.clone(), stored));
        leader.probe(settings).await;
        leader.end_scrape().await;
        leader.end_export_check().await;
        leader.end_queue_check().await;
        leader.acme.collect().await;
        if System::mono() >= leader.next_daemon_look {
            leader.next_daemon_look = System::mono() + self.interval * DAEMON_LOOK;
            leader.begin_export_check(cluster);
            leader.begin_queue_check(cluster);
            if let Err(e) = leader.check_mirrors(cluster, monitors).await {
                tracing::warn!("the mirror daemons are not checked: {e:#}");
            }
            if let Err(e) = leader.look_for_disk_services(cluster).await {
                tracing::warn!("the hosts' disk services are not checked: {e:#}");
            }
        }
        leader.notifier.collect(&mut leader.state.ledger).await;
        let mut lines = leader.end_runs();

        // If the write fails unanswered, it may have been made. What it begins then counts as interrupted.
        let state = &mut leader.state;
        let mut changes = Changes::new();
        let missed_before: Vec<Check> = state.checks.clone();
        let (begun, mut checks) = begin_runs(state, settings, stored, &mut changes);
        let is_newly_missed =
            |check: &&Check| check.code == "SCHEDULE_MISSED" && !missed_before.contains(check);
        lines
            .extend(checks.iter().filter(is_newly_missed).map(|check| format!("schedule {}", check.message)));
        checks.extend(leader.probed.iter().chain(&leader.unwatched).chain(&leader.mirrors.checks).cloned());
        checks.extend(
            settings
                .refused
                .iter()
                .map(|(key, why)| Check::warning("STEWARD_SETTINGS", format!("{key}: {why}"))),
        );
        let others: Vec<&str> = monitors.iter().copied().filter(|name| *name != self.args.id).collect();
        checks.extend(leader.standbys.observe(stored, &others, elapsed));
        checks.extend(leader.disk_services.checks.iter().cloned());
        checks.extend(leader.acme.checks.iter().cloned());
        checks.extend(leader.failed_exports.iter().cloned());
        checks.extend(leader.backlogs.iter().cloned());
        checks.extend(leader.notifier.checks(&settings.notify));
        let with_paused = Settings::read(stored).with_default_verification();
        checks.extend(with_paused.pause_check());
        checks.extend(settings_copy::check(stored, &with_paused));
        let omissions = read::<Vec<String>>(stored, keys::INCOMPLETE_RESTORE).unwrap_or_default();
        checks.extend(omissions.iter().map(|omission| Check::warning("RESTORE_INCOMPLETE", omission)));
        state.checks = bounded(checks);
        let targets = Target::recipients(&settings.notify);
        let is_old =
            |lease: &&Lease| backup::now() - lease.time > self.args.interval.secs() * i64::from(ABSENCE);
        if is_new && let Some(lease) = lease.as_ref().filter(is_old) {
            state.ledger.report_absence(lease.time, stamp(), targets.clone());
        }

        let damping = settings.damping;
        leader.damper.observe(
            &mut state.ledger,
            Observation { problems: &problems, elapsed, stamp: stamp(), targets, damping },
        );
        let is_requested = stored.contains_key(keys::SCRAPE);
        let is_idle = leader.scraping.is_none();
        let scrapes = is_idle && (is_requested || (backup::now() - state.scraped).abs() >= SCRAPE_SECONDS);
        if scrapes {
            state.scraped = backup::now();
            changes.insert(keys::SCRAPE.into(), None);
        }

        changes.extend((*state != before).then(|| (keys::STATE.into(), Some(to_json(state)))));
        if is_new || !changes.is_empty() || System::mono() - leader.renewed >= self.interval * RENEWAL {
            let lease = Lease {
                holder: self.args.id.clone(),
                beat: lease.map_or(0, |old| old.beat + 1),
                time: backup::now(),
            };

            changes.insert(keys::LEASE.into(), Some(to_json(&lease)));
            if !cluster.swap(keys::LEASE, stored.get(keys::LEASE).map(String::as_str), &changes).await? {
                self.leadership = None;
                return Ok(());
            }

            leader.renewed = System::mono();
            // Only here is it certain that this steward leads, has seen the health, and has a quorum.
            leader.notifier.send_heartbeats(&settings.notify, self.interval * RETRY);
        }

        leader.api.follow(&self.cluster_args, &self.args.dir, settings, &leader.state);
        lines.extend(is_new.then(|| format!("the steward {} leads", self.args.id)));
        leader.notifier.dispatch(&leader.state.ledger, &settings.notify, &origin, self.interval * RETRY);
        let drills = leader.running_drills(settings);
        leader.sweeper.follow(settings, drills);
        leader.acme.follow(acme::Round {
            cluster: cluster.clone(),
            settings: settings.clone(),
            dir: self.args.dir.clone(),
            interval: self.interval,
            stewards: others.iter().copied().chain([self.args.id.as_str()]).map(str::to_owned).collect(),
        });
        for (name, at) in begun {
            let by_hand_since = leader.state.runs.get(&name).and_then(|runs| runs.by_hand_since);
            let run =
                Run { by_hand_since, ..Run::new(name.clone(), at, settings.clone(), self.args.dir.clone()) };
            leader.jobs.insert(name, Running::start(self.cluster_args.clone(), run)?);
        }
        leader.requests.serve(cluster, stored, settings, &leader.state, &self.args.dir).await;
        if scrapes {
            leader.scraping = Some(spawn_local(disk_health::scrape(cluster.clone(), is_requested)));
        }
        for line in lines {
            tracing::info!("{line}");
            cluster.log(&line).await?;
        }
        Ok(())
    }

    /// Shows the leader that this steward runs.
    async fn send_heartbeat(&self, cluster: &Cluster) -> anyhow::Result<()> {
        if cluster.level().await? < StorageLevel::V4.number() {
            return Ok(());
        }

        let period = u32::try_from((self.interval * HEARTBEAT).as_secs()).unwrap_or(u32::MAX);
        let heartbeat = Heartbeat { time: backup::now(), period };
        let key = format!("{}{}", keys::HEARTBEAT, self.args.id);
        cluster.change(&[(key, Some(to_json(&heartbeat)))].into()).await
    }

    async fn round(
        &mut self,
        cluster: &Cluster,
        stored: &BTreeMap<String, String>,
        elapsed: Duration,
    ) -> anyhow::Result<()> {
        if self.settings_copy.give_back(cluster, stored).await? {
            return Ok(());
        }
        self.settings_copy.follow(cluster, stored);

        let monmap = cluster.json(json!({"prefix": "mon dump"})).await?;
        let mut settings = Settings::read(stored).with_default_verification().without_paused();
        settings.gateways.retain(|name, gateway| !gateway.is_orphaned(name, &monmap));
        let origin = self.origin(&settings, &monmap);
        self.quorum.learn(&settings, &origin, &monmap);

        let monitors: Vec<&str> = items(&monmap["mons"]).iter().map(|mon| text(&mon["name"])).collect();
        if monitors.contains(&self.args.id.as_str()) && System::mono() >= self.next_heartbeat {
            self.next_heartbeat = System::mono() + self.interval * HEARTBEAT;
            if let Err(e) = self.send_heartbeat(cluster).await {
                tracing::warn!("no heartbeat is sent: {e:#}");
            }
        }

        if let Err(e) = self.acme.follow(cluster, &settings, &self.args.id, &self.args.acme).await {
            tracing::warn!("ACME: {e:#}");
        }

        let lease = read::<Lease>(stored, keys::LEASE);
        // Whoever has led meanwhile has changed the state.
        if lease.as_ref().is_none_or(|lease| lease.holder != self.args.id) {
            self.leadership = None;
        }
        match self.election.may_lead(&self.args.id, lease.as_ref(), System::mono(), self.interval * TAKEOVER)
        {
            true => self.lead(cluster, stored, &settings, origin, &monitors, elapsed).await,
            false => Ok(()),
        }
    }
}

/// Runs until it is stopped. A kill spoils nothing either: a run under way counts as interrupted.
pub async fn run(cluster_args: ClusterArgs, args: Args) -> anyhow::Result<()> {
    let logging = cluster_args.conf()?;
    logging.set("log_file", "")?;
    let mut service = Service::start(&logging.config(), args.log_file.as_deref(), args.pid_file.as_deref())?;

    tokio::select! {
        failure = run_rounds(cluster_args, args) => failure,
        () = service.stopped() => {
            tracing::info!("the steward stops");
            Ok(())
        }
    }
}

async fn run_rounds(cluster_args: ClusterArgs, args: Args) -> anyhow::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&args.dir)
        .with_context(|| args.dir.display().to_string())?;
    let lock = File::open(&args.dir)?;
    lock.try_lock().with_context(|| format!("another steward runs in {}", args.dir.display()))?;

    let interval = Duration::from_secs(args.interval.secs().unsigned_abs());
    let quorum = QuorumWatch::load(&args.dir);
    let settings_copy = SettingsCopy::load(&args.dir);
    let mut steward = Steward {
        args,
        cluster_args,
        interval,
        election: Election::default(),
        leadership: None,
        quorum,
        settings_copy,
        acme: AcmeHost::default(),
        next_heartbeat: Duration::ZERO,
    };
    let mut session = None;
    let mut last = System::mono();
    let mut had_quorum = true;
    loop {
        let elapsed = System::mono() - std::mem::replace(&mut last, System::mono());
        let read = async {
            let cluster = match session.take() {
                Some(cluster) => cluster,
                None => steward.cluster_args.connect().await?,
            };
            cluster.keys(keys::PREFIX).await.map(|stored| (cluster, stored))
        };
        let read = read.await.inspect_err(|e| tracing::warn!("{e:#}"));

        // The time without a quorum says nothing of other problems.
        let counted = if std::mem::replace(&mut had_quorum, read.is_ok()) { elapsed } else { Duration::ZERO };
        match read {
            Ok((cluster, stored)) => {
                steward.round(&cluster, &stored, counted).await.unwrap_or_else(|e| tracing::warn!("{e:#}"));
                session = Some(cluster);
            }
            Err(_) => steward.election.forget(),
        }

        steward.quorum.observe(&steward.args.id, had_quorum, elapsed, interval * RETRY).await;
        tokio::time::sleep(interval).await;
    }
}
