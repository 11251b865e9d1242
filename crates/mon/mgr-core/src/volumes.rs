//! The commands of stock's module `volumes`: `fs volume`, `fs subvolumegroup`, `fs subvolume`, `fs clone` and
//! `fs quiesce`.
//!
//! What the maps answer is answered here. All else goes to a worker with a client of the file system, which
//! also runs clones and purges. Those are recorded in the file system: a new manager only has them resumed.

use crate::commands::fs_status::short;
use crate::commands::progress;
use crate::space::pool_space;
use crate::{Cluster, DeferredCommand, Manager, ManagerEffects, Run, rbd};
use command::print::python_indented;
use command::{Answer, CommandRequest, Output, fail, need};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use types::fsmap::Filesystem;
use types::mdsmap::state;
use types::{AddrVec, Errno, PoolId, Utime};

/// Commands that wait for the worker; more are turned away.
const WAITING_MAX: usize = 1000;
/// The time until a worker that has failed gets a successor.
const RESUME_AFTER: Duration = Duration::from_secs(5);

macro_rules! table {
    ($($prefix:literal),* $(,)?) => {
        &[("fs volume ls", Run::Read(list)), $((concat!("fs ", $prefix), Run::Later(submit))),*]
    };
}

#[rustfmt::skip]
pub(crate) const TABLE: &[(&str, Run)] = table![
    "volume create", "volume rm", "volume info",
    "subvolumegroup ls", "subvolumegroup create", "subvolumegroup rm", "subvolumegroup info",
    "subvolumegroup resize", "subvolumegroup exist", "subvolumegroup getpath", "subvolumegroup pin",
    "subvolumegroup snapshot ls", "subvolumegroup snapshot create", "subvolumegroup snapshot rm",
    "subvolume ls", "subvolume create", "subvolume rm", "subvolume info", "subvolume resize",
    "subvolume exist", "subvolume getpath", "subvolume pin",
    "subvolume authorize", "subvolume deauthorize", "subvolume authorized_list", "subvolume evict",
    "subvolume metadata set", "subvolume metadata get", "subvolume metadata ls", "subvolume metadata rm",
    "subvolume snapshot ls", "subvolume snapshot create", "subvolume snapshot rm", "subvolume snapshot info",
    "subvolume snapshot protect", "subvolume snapshot unprotect", "subvolume snapshot clone",
    "subvolume snapshot getpath",
    "subvolume snapshot metadata set", "subvolume snapshot metadata get",
    "subvolume snapshot metadata ls", "subvolume snapshot metadata rm",
    "clone status", "clone cancel", "quiesce",
];

/// The module's options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// `mgr/volumes/max_concurrent_clones`; at least 1.
    pub max_concurrent_clones: usize,
    /// `mgr/volumes/snapshot_clone_delay`.
    pub snapshot_clone_delay: Duration,
}

impl Settings {
    fn of(c: &Cluster<'_>) -> Settings {
        let option = |name: &str| c.options.get(name).and_then(|value| value.parse::<u32>().ok());
        Settings {
            max_concurrent_clones: option("mgr/volumes/max_concurrent_clones").unwrap_or(4).max(1) as usize,
            snapshot_clone_delay: Duration::from_secs(
                option("mgr/volumes/snapshot_clone_delay").unwrap_or(0).into(),
            ),
        }
    }
}

/// A command whose sender has the right to give it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// For [`Report::Answered`].
    pub token: u64,
    pub prefix: String,
    pub arguments: Map<String, Value>,
    pub input: bytes::Bytes,
    /// The names of the file systems that the sender may know of.
    pub file_systems: Vec<String>,
    /// The monitors' addresses, as `info` shows them.
    pub mon_addrs: Vec<String>,
}

/// A request to the worker for volumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeRequest {
    /// The volume's name.
    pub volume: String,
    /// Its file system's id, unless the command makes or removes that.
    pub fscid: Option<i32>,
    /// The options now.
    pub settings: Settings,
    /// Without one, the worker only goes on with the volume's clones and purges.
    pub command: Option<Command>,
}

impl VolumeRequest {
    /// The report that it cannot be carried out.
    pub fn refuse(&self, errno: Errno, why: &str) -> Report {
        self.command
            .as_ref()
            .map_or(Report::Failed, |command| Report::Answered(command.token, fail(errno, why)))
    }
}

/// A report from that worker.
#[derive(Clone, Debug, PartialEq)]
pub enum Report {
    /// It has logged in with these addresses.
    At(AddrVec),
    /// The answer to a command.
    Answered(u64, Answer),
    /// A clone is being copied.
    Clone {
        id: String,
        /// What is cloned.
        message: String,
        /// The part that is done.
        part: f64,
        /// How it ended, if it has.
        outcome: Option<Result<(), String>>,
    },
    /// It has ended, and may have left work undone.
    Failed,
}

/// What the manager remembers of volumes.
#[derive(Default)]
pub(crate) struct Volumes {
    /// The commands that the worker has, by their tokens.
    waiting: BTreeMap<u64, CommandRequest>,
    /// The file systems whose clones and purges go on, with the options that they were given.
    resumed: BTreeMap<i32, Settings>,
    failed_at: Utime,
}

impl Volumes {
    pub(crate) fn tick(&mut self, c: &Cluster<'_>, out: &mut ManagerEffects) {
        if self.failed_at <= c.now && c.now.since(self.failed_at) < RESUME_AFTER {
            return;
        }

        self.resumed.retain(|fscid, _| c.fsmap.filesystems.contains_key(fscid));
        let settings = Settings::of(c);
        for (fscid, fs) in &c.fsmap.filesystems {
            let is_active = fs.mds_map.info_of_rank(0).is_some_and(|info| info.state == state::ACTIVE);
            if is_active && self.resumed.insert(*fscid, settings) != Some(settings) {
                let request = VolumeRequest {
                    volume: fs.mds_map.fs_name.clone(),
                    fscid: Some(*fscid),
                    settings,
                    command: None,
                };
                out.jobs.push(rbd::WorkerRequest::Volumes(Box::new(request)));
            }
        }
    }
}

/// The file systems that the sender may know of.
fn visible<'a>(c: &Cluster<'a>, a: &'a CommandRequest) -> impl Iterator<Item = &'a Filesystem> {
    let may_see = |name| a.file_systems.as_ref().is_none_or(|names| names.contains(name));
    c.fsmap.filesystems.values().filter(move |fs| may_see(&fs.mds_map.fs_name))
}

fn indented(value: &Value) -> Answer {
    command::text(python_indented(value) + "\n")
}

fn list(_: &Manager, c: &Cluster<'_>, a: &CommandRequest) -> Answer {
    indented(&visible(c, a).map(|fs| json!({"name": fs.mds_map.fs_name})).collect())
}

/// The volume that a command is about, with its id if the worker has to mount it.
fn volume_of(c: &Cluster<'_>, a: &CommandRequest) -> Result<(String, Option<i32>), (Errno, String)> {
    if a.prefix == "fs volume create" {
        return Ok((need(a, "name")?, None));
    }
    let name = need(a, "vol_name")?;
    let fscid = visible(c, a).find(|fs| fs.mds_map.fs_name == name).map(|fs| fs.fscid);
    if a.prefix != "fs volume rm" {
        return fscid
            .map(|id| (name.clone(), Some(id)))
            .ok_or((Errno::ENOENT, format!("FS '{name}' not found")));
    }
    if a.text("yes-i-really-mean-it") != "--yes-i-really-mean-it" {
        let warning = format!(
            "WARNING: this will *PERMANENTLY DESTROY* all data stored in the filesystem '{name}'. If you are \
             *ABSOLUTELY CERTAIN* that is what you want, re-issue the command followed by --yes-i-really-mean-it."
        );
        return Err((Errno::EPERM, warning));
    }
    if !c.settings.flag("mon_allow_pool_delete") {
        let why = "pool deletion is disabled; you must first set the mon_allow_pool_delete config option to true \
                   before volumes can be deleted";
        return Err((Errno::EPERM, why.to_owned()));
    }

    // Without a file system there may still be pools that an interrupted removal has left. The worker checks.
    if a.file_systems.as_ref().is_some_and(|visible| !visible.contains(&name)) {
        return Err((Errno::ENOENT, format!("volume {name} doesn't exist")));
    }
    Ok((name, None))
}

/// The answer to a `fs quiesce` that the map has. The *leader* keeps the quiesce sets: it is the active MDS.
fn quiesce_by_map(c: &Cluster<'_>, a: &CommandRequest) -> Option<Answer> {
    let name = a.text("vol_name");
    let fs = visible(c, a).find(|fs| fs.mds_map.fs_name == name)?;
    let Some(leader) = fs.mds_map.info_of_rank(0).filter(|info| info.state == state::ACTIVE) else {
        let why = format!("Couldn't resolve the quiesce leader for volume {name} ({})", fs.fscid);
        return Some(fail(Errno::ENOENT, why + ": no MDS is active"));
    };

    let gid = leader.global_id;
    if a.str("with_leader").is_some_and(|named| named != gid.to_string()) {
        return Some(fail(Errno::ENOENT, format!("the quiesce leader of volume {name} is mds.{gid}")));
    }

    let status = format!("Resolved the quiesce leader for volume '{name}' as gid {gid}");
    a.flag("leader").then(|| command::text_outs(format!("mds.{gid}\n"), status))
}

fn submit(mgr: &mut Manager, c: &Cluster<'_>, out: &mut ManagerEffects, deferred: DeferredCommand) {
    let DeferredCommand { request, token, .. } = deferred;
    if request.prefix == "fs quiesce"
        && let Some(answer) = quiesce_by_map(c, &request)
    {
        return out.answers.push((token, answer));
    }

    let answer = match volume_of(c, &request) {
        Err((Errno::ENOENT, _)) if request.flag("force") => Ok(Output::default()),
        Err(refusal) => Err(refusal),
        Ok(volume) => return enqueue(mgr, c, out, token, request, volume),
    };
    out.answers.push((token, answer));
}

/// Gives a command to the worker, with the name and id of its volume.
pub(crate) fn enqueue(
    mgr: &mut Manager,
    c: &Cluster<'_>,
    out: &mut ManagerEffects,
    token: u64,
    request: CommandRequest,
    (volume, fscid): (String, Option<i32>),
) {
    if mgr.volumes.waiting.len() >= WAITING_MAX {
        let why = format!("{WAITING_MAX} commands about volumes are under way, try again");
        return out.answers.push((token, fail(Errno::EAGAIN, why)));
    }

    let addrs = c.monmap.ranks.iter().filter_map(|name| c.monmap.mons.get(name));
    let mon_addrs = addrs.filter_map(|mon| mon.public_addrs.legacy_or_front().sock).map(|a| a.to_string());
    let command = Command {
        token,
        prefix: request.prefix.clone(),
        arguments: request.map.clone(),
        input: request.input.clone(),
        file_systems: visible(c, &request).map(|fs| fs.mds_map.fs_name.clone()).collect(),
        mon_addrs: mon_addrs.collect(),
    };

    let work = VolumeRequest { volume, fscid, settings: Settings::of(c), command: Some(command) };
    mgr.volumes.waiting.insert(token, request);
    out.jobs.push(rbd::WorkerRequest::Volumes(Box::new(work)));
}

/// Adds the pools to the worker's part of `fs volume info`.
fn with_pools(mgr: &Manager, c: &Cluster<'_>, a: &CommandRequest, output: &Output) -> Answer {
    let name = a.text("vol_name");
    let fs = c.fsmap.fs_by_name(&name).ok_or((Errno::ENOENT, format!("FS '{name}' not found")))?;
    let mut info: Map<String, Value> = serde_json::from_slice(&output.data).unwrap_or_default();
    let bytes = |n: u64| if a.flag("human_readable") { json!(short(n, 1024.0)) } else { json!(n) };
    if let Some(used) = info.get_mut("used_size") {
        *used = bytes(used.as_u64().unwrap_or(0));
    }

    let pool = |id: &i64| {
        let space = pool_space(&mgr.pgmap, c.osdmap, PoolId(*id));
        json!({"name": c.osdmap.pool_name(PoolId(*id)), "used": bytes(space.used), "avail": bytes(space.avail)})
    };
    let data: Vec<Value> = fs.mds_map.data_pools.iter().map(pool).collect();
    info.insert("pools".to_owned(), json!({"metadata": [pool(&fs.mds_map.metadata_pool)], "data": data}));
    indented(&Value::Object(info))
}

impl Manager {
    /// Takes a report from the worker for volumes.
    pub fn volumes_reported(&mut self, c: &Cluster<'_>, report: Report, out: &mut ManagerEffects) {
        match report {
            Report::Answered(token, answer) => {
                let Some(request) = self.volumes.waiting.remove(&token) else { return };
                let answer = match answer {
                    Ok(output) if request.prefix == "fs volume info" => {
                        with_pools(self, c, &request, &output)
                    }
                    answer => answer,
                };
                out.answers.push((token, answer));
            }
            Report::Clone { id, message, part, outcome } => {
                let refs = json!({"origin": "volumes"});
                match outcome {
                    Some(outcome) => {
                        progress::ended(&mut self.progress, c, &id, &message, refs, outcome.err())
                    }
                    None => progress::update_event(&mut self.progress, c, &id, &message, refs, part),
                }
            }
            Report::Failed => {
                self.volumes.resumed.clear();
                self.volumes.failed_at = c.now;
            }
            // The monitor's business.
            Report::At(_) => {}
        }
    }
}
