//! `loligo volume serve`: reports this host's disks, and runs the web page's jobs for them.
//!
//! A job becomes the plan of the `deploy` command that means the same, with this host as its only one. So
//! it has the same guards, and is repeated after a crash.

use super::cluster::Ceph;
use super::system::{self, put, read_trimmed, run, say};
use super::{gather, records, setup, steward};
use crate::wire::{self, Files, Level};
use anyhow::{Context, bail, ensure};
use deploy_core::conf::Conf;
use deploy_core::disks::Disks;
use deploy_core::facts::Host;
use deploy_core::path_info::{PathInfo, PathKind};
use deploy_core::{Planner, Stage, Step, World, files};
use levels::{Level as _, StorageLevel};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};
use steward_core::disk_jobs::{self as keys, Disk, DiskJob, Progress, Report, Task};
use steward_core::standby::Heartbeat;

pub const HOME: &str = "/var/lib/loligo/disks";
const NOTE: &str = "/var/lib/loligo/disks/layout";
const POLL: Duration = Duration::from_secs(3);
/// Between two scans of the disks, unless a device has come or gone.
const RESCAN_INTERVAL: Duration = Duration::from_secs(300);
const HEARTBEAT_SECONDS: u32 = 60;

pub fn make_user(host: &str) -> anyhow::Result<Files> {
    let (user, caps) = keys::host_user(host);
    Ok([(files::keyring(&user), Ceph::admin()?.keyring(&format!("client.{user}"), &["mon", &caps])?)].into())
}

pub fn set_service(keyring: Option<&String>) -> anyhow::Result<()> {
    const UNIT: &str = "loligo-disks.service";
    let Some(keyring) = keyring else {
        run(&["systemctl", "disable", "--now", UNIT])?;
        // An empty report has no heartbeat that the steward could miss.
        if let Err(e) = Outbox::open().and_then(|outbox| outbox.post(&Report::default())) {
            say(Level::Warning, &format!("DISK_SERVICE_DOWN may appear for this host: {e:#}"));
        }
        return Ok(std::fs::remove_dir_all(HOME)?);
    };

    steward::private_folder(HOME, "root")?;
    run(&["systemctl", "enable", UNIT])?;
    put(&format!("{HOME}/keyring"), keyring, 0o600, "root")?;
    run(&["systemctl", "restart", UNIT]).map(drop)
}

fn disk(path_info: &PathInfo) -> Disk {
    let osds = path_info.owners.iter().filter_map(|record| record.id).map(|id| format!("osd.{id}"));
    let notes = Vec::from_iter(osds.chain(path_info.user.clone()).chain(path_info.content.clone()));
    Disk {
        path: path_info.path.clone(),
        bytes: path_info.bytes,
        content: (!notes.is_empty()).then(|| notes.join(", ")),
    }
}

fn disks(host: &Host) -> Vec<Disk> {
    host.paths
        .iter()
        .filter(|path_info| path_info.kind == PathKind::Disk && path_info.bytes > 0)
        .map(disk)
        .collect()
}

/// The task that was begun and not finished, with its paths.
fn noted() -> Option<(Task, Disks)> {
    serde_json::from_str(&read_trimmed(NOTE).ok()?).ok()
}

/// The paths of a task's new OSD. They are noted, since the old OSD's record goes before the new one comes.
fn layout(task: &Task) -> anyhow::Result<Option<Disks>> {
    let (device, like) = match (task, noted()) {
        (Task::Remove { .. }, _) => return Ok(None),
        (_, Some((begun, disks))) if begun == *task => return Ok(Some(disks)),
        (Task::Add { device, is_encrypted }, _) => {
            (device, Disks { is_encrypted: *is_encrypted, ..Disks::on(String::new()) })
        }
        (Task::Replace { osd, device }, noted) => {
            let recorded =
                records::all()?.into_iter().find(|record| record.id == Some(*osd)).map(|r| r.requested);
            let noted =
                noted.filter(|(begun, _)| matches!(begun, Task::Replace { osd: id, .. } if id == osd));
            (
                device,
                recorded.or(noted.map(|(_, disks)| disks)).with_context(|| format!("it has no osd.{osd}"))?,
            )
        }
    };

    ensure!(like.osds_per_device == 1, "its disk has several OSDs: use `loligo deploy osd replace`");
    let is_free = |disk: &Disk| disk.path == *device && disk.content.is_none();
    ensure!(disks(&gather(None)?).iter().any(is_free), "{device} is no free disk");

    let disks = Disks { data: device.clone(), ..like };
    put(NOTE, &serde_json::to_string(&(task, &disks))?, 0o600, "root")?;
    Ok(Some(disks))
}

/// This host, and a monitor's that stands for the cluster.
fn world(ceph: &Ceph, host: Host) -> anyhow::Result<World> {
    let cluster = ceph.facts()?;
    let conf = host.conf.clone().context("it has no ceph.conf")?;
    let monitor = cluster.mons.first().context("the cluster has no monitor")?.0.clone();
    let mut hosts = std::collections::BTreeMap::from([(host.hostname.clone(), host)]);
    let speaker = hosts.entry(monitor.clone()).or_default();
    (speaker.conf, speaker.cluster) = (Some(conf.clone()), Some(cluster));

    Ok(World {
        hosts: hosts.into_iter().map(|(name, host)| (name, Ok(host))).collect(),
        conf: Some(Conf::parse(&conf)?),
        files: [files::CONF, files::BOOTSTRAP_OSD].map(String::from).into(),
        named_mons: [monitor].into(),
        ..World::default()
    })
}

fn execute(ceph: &Ceph, job: &DiskJob, mut report_step: impl FnMut(&Step)) -> anyhow::Result<()> {
    let name = runtime::short_host();
    let disks = layout(&job.task)?;
    let world = world(ceph, gather(Some(disks.iter().flat_map(Disks::paths).cloned().collect()))?)?;
    let mut planner = Planner::new(&world);
    match (&job.task, &disks) {
        (Task::Replace { osd, .. }, Some(disks)) => planner.replace_osd(*osd, &name, disks, true)?,
        (Task::Remove { osd }, _) => planner.remove_osds_of(&name, &[*osd])?,
        (_, Some(disks)) => {
            planner.prepare(&name, disks, None).and_then(|()| planner.activate(&name, &disks.data))?
        }
        (_, None) => unreachable!("only a removal needs no disk"),
    }

    let files = Files::from([(files::BOOTSTRAP_OSD.into(), job.bootstrap.clone())]);
    for stage in planner.finish().stages {
        let Stage::Hosts(steps) = stage else { bail!("this needs `loligo deploy`") };
        for step in steps.values().flatten().filter(|step| **step != Step::PushConf) {
            report_step(step);
            if !ceph.take_for_osd(step)? {
                super::take(step, &files)?;
            }
        }
    }

    if disks.is_some() {
        std::fs::remove_file(NOTE)?;
    }

    Ok(())
}

/// This host's login and its stored report. Heartbeats have a thread of their own, since a job can take
/// hours.
struct Outbox {
    host: String,
    ceph: Ceph,
    posted: Mutex<Option<Report>>,
}

impl Outbox {
    fn open() -> anyhow::Result<Outbox> {
        let host = runtime::short_host();
        let user = format!("client.{}", keys::host_user(&host).0);
        let ceph = Ceph::login(&user, &read_trimmed(format!("{HOME}/keyring"))?)?;
        Ok(Outbox { host, ceph, posted: Mutex::default() })
    }

    fn posted(&self) -> MutexGuard<'_, Option<Report>> {
        self.posted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores what `change` makes of the last report, unless that is the same.
    fn update(&self, change: impl FnOnce(Option<&Report>) -> Option<Report>) -> anyhow::Result<()> {
        let mut posted = self.posted();
        let report = change(posted.as_ref());
        if report != *posted {
            let notes = ["-i", "-", "config-key", "set", &keys::report_key(&self.host)];
            self.ceph.feed(&notes, &serde_json::to_string(&report)?)?;
            *posted = report;
        }

        Ok(())
    }

    fn post(&self, report: &Report) -> anyhow::Result<()> {
        self.update(|last| Some(Report { heartbeat: last.and_then(|last| last.heartbeat), ..report.clone() }))
    }

    fn send_heartbeat(&self) -> anyhow::Result<()> {
        let status = self.ceph.query(&["format-level", "status", "--format=json"])?;
        if serde_json::from_str::<levels::Status>(&status)?.in_use < StorageLevel::V4.number() {
            return Ok(());
        }

        let time = i64::try_from(SystemTime::UNIX_EPOCH.elapsed()?.as_secs())?;
        let heartbeat = Some(Heartbeat { time, period: HEARTBEAT_SECONDS });
        self.update(|last| last.map(|last| Report { heartbeat, ..last.clone() }))
    }

    /// Sends heartbeats until the sender of `stop` is dropped.
    fn send_heartbeats(&self, stop: &Receiver<()>) {
        let mut due = Instant::now();
        while stop.recv_timeout(POLL) == Err(RecvTimeoutError::Timeout) {
            if Instant::now() < due || self.posted().is_none() {
                continue;
            }
            due = Instant::now() + Duration::from_secs(HEARTBEAT_SECONDS.into());
            if let Err(e) = self.send_heartbeat() {
                say(Level::Warning, &format!("no heartbeat is sent: {e:#}"));
            }
        }
    }
}

struct Server<'a> {
    outbox: &'a Outbox,
    report: Report,
    /// When the disks were looked at, and the kernel's list of them then.
    last_scan: Option<(Instant, String)>,
}

impl Server<'_> {
    fn rescan(&mut self) -> anyhow::Result<()> {
        let devices = read_trimmed("/proc/partitions")?;
        if self
            .last_scan
            .as_ref()
            .is_none_or(|(at, last_devices)| at.elapsed() > RESCAN_INTERVAL || *last_devices != devices)
        {
            let host = gather(None)?;
            self.report.disks = disks(&host);
            self.report.osds =
                host.osds.iter().filter_map(|r| Some((r.id?, r.requested.to_string()))).collect();

            if let Some((Task::Replace { osd, .. }, _)) = noted()
                && self.report.osds.iter().all(|(id, _)| *id != osd)
            {
                self.report.osds.push((osd, "none: replace it again".into()));
            }

            self.last_scan = Some((Instant::now(), devices));
        }

        self.outbox.post(&self.report)
    }

    fn work(&mut self, job: &DiskJob) -> anyhow::Result<()> {
        let user = format!("client.{}", keys::lent_user(&self.outbox.host).0);
        let lent = Ceph::login(&user, &job.keyring)?;
        let done = execute(&lent, job, |step| {
            self.report.last = Some((job.id, job.task.clone(), Progress::Step(step.to_string())));
            drop(self.outbox.post(&self.report));
        });
        let end = done.map_or_else(|e| Progress::Failed(wire::failure(e).why), |()| Progress::Done);
        (self.report.last, self.last_scan) = (Some((job.id, job.task.clone(), end)), None);

        // The job goes last, so that the next one's user is not the one that is removed here.
        system::wait(system::TIMEOUT / 8, || lent.query(&["auth", "rm", &user]).map(drop)).or_else(|e| {
            say(Level::Warning, &format!("{user} may be left: {e:#}"));
            Ok(())
        })
    }

    fn round(&mut self) -> anyhow::Result<()> {
        let key = keys::job_key(&self.outbox.host);
        if let Ok(text) = self.outbox.ceph.query(&["config-key", "get", &key]) {
            match serde_json::from_str::<DiskJob>(&text) {
                Ok(job) if self.report.last.as_ref().is_some_and(|last| last.0 == job.id) => {}
                Ok(job) => self.work(&job)?,
                Err(_) => say(Level::Warning, &format!("{key} is no disk job")),
            }
            self.rescan()?;
            self.outbox.ceph.query(&["config-key", "rm", &key])?;
        }

        self.rescan()
    }
}

/// Runs until the program is replaced. systemd then starts the new one.
pub fn serve() -> anyhow::Result<()> {
    runtime::daemon::ignore_hangups()?;
    let outbox = &Outbox::open()?;
    std::thread::scope(|scope| {
        let (_running, stop) = mpsc::channel();
        scope.spawn(move || outbox.send_heartbeats(&stop));

        let mut server = Server { outbox, report: Report::default(), last_scan: None };
        let mut failure = None;
        while setup::is_installed_program() {
            let now = server.round().err().map(|e| format!("{e:#}"));
            now.iter().filter(|_| now != failure).for_each(|why| say(Level::Warning, why));
            failure = now;
            std::thread::sleep(POLL);
        }
    });
    Ok(())
}
