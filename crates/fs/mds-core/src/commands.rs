//! Admin commands about a rank, with stock's output: sessions, cache, journal, quiesce, scrub and damage.

use crate::{Rank, RankEffect};
use command::{Answer, CommandRequest, as_json, done, fail, need, need_int};
use fs_types::{ClientId, Ino};
use mds_store::{Damage, Miss, ScrubOptions, Store};
use serde_json::{Value, json};
use types::{Errno, SnapId, Utime};

/// A command that may have to wait for the rank's work. [`Running::poll`] has its answer.
pub(crate) struct Running {
    request: CommandRequest,
    stage: Stage,
}

enum Stage {
    New,
    Evicting(Vec<ClientId>),
    Trimming,
    /// It has this ticket.
    Quiescing(u64),
}

impl Running {
    pub fn new(request: CommandRequest) -> Running {
        Running { request, stage: Stage::New }
    }

    /// Goes on as far as possible. `None` means: again after the next events.
    pub fn poll(
        &mut self,
        rank: &mut Rank,
        is_active: bool,
        now: Utime,
        out: &mut Vec<RankEffect>,
    ) -> Option<Answer> {
        let request = &self.request;
        match &self.stage {
            Stage::Evicting(clients) => (!clients.iter().any(|c| rank.is_evicting(*c))).then(|| done("")),
            Stage::Trimming if rank.store().is_trimming() => None,
            Stage::Trimming => Some(as_json(request, &json!({"message": "", "return_code": 0}))),
            Stage::Quiescing(ticket) => rank.quiesce_answer(*ticket),
            Stage::New => {
                if let Some(value) = query(rank, request) {
                    return Some(value.and_then(|value| as_json(request, &value)));
                }

                self.stage = match request.prefix.as_str() {
                    // A client that will not come back should not hold up a recovery.
                    "client evict" | "session evict" => match evict(rank, request, now, out) {
                        Ok(clients) => Stage::Evicting(clients),
                        Err(refusal) => return Some(Err(refusal)),
                    },
                    _ if !is_active => return Some(fail(Errno::EAGAIN, "this MDS is not active")),
                    "quiesce db" => match rank.quiesce(now, request, out) {
                        Ok(ticket) => Stage::Quiescing(ticket),
                        Err(refusal) => return Some(Err(refusal)),
                    },
                    "flush journal" => {
                        rank.state.store.trim_journal();
                        Stage::Trimming
                    }
                    _ => {
                        return repair(&mut rank.state.store, request)
                            .transpose()
                            .map(|v| as_json(request, &v?));
                    }
                };
                self.poll(rank, is_active, now, out)
            }
        }
    }
}

type Refusal = (Errno, String);

/// The commands that change nothing.
fn query(rank: &Rank, request: &CommandRequest) -> Option<Result<Value, Refusal>> {
    let store = rank.store();
    Some(Ok(match request.prefix.as_str() {
        "session ls" | "client ls" => {
            return Some(rank.sessions_json(&request.list("filters")).map_err(|why| (Errno::EINVAL, why)));
        }
        "ops" | "dump_ops_in_flight" => rank.ops_json(),
        "cache status" => {
            let stats = store.stats();
            json!({"pool": {"items": stats.inodes + stats.dentries, "bytes": stats.cache_bytes}})
        }
        "damage ls" => store.damage().map(damage_json).collect(),
        "scrub status" => {
            let status = store.scrub_status().map_or("no active scrubs running".into(), |scrub| {
                let checked = scrub.inodes_checked;
                let queued = scrub.directories_queued;
                format!("scrub active ({checked} inodes checked, {queued} directories in the queue)")
            });
            json!({"status": status, "scrubs": {}})
        }
        _ => return None,
    }))
}

fn damage_json(damage: &Damage) -> Value {
    json!({
        "damage_type": damage.kind.to_string(),
        "id": damage.id,
        "ino": damage.ino.0,
        "frag": damage.frag.to_string(),
        "dname": String::from_utf8_lossy(&damage.name),
        "path": String::from_utf8_lossy(&damage.path),
    })
}

fn evict(
    rank: &mut Rank,
    request: &CommandRequest,
    now: Utime,
    out: &mut Vec<RankEffect>,
) -> Result<Vec<ClientId>, Refusal> {
    let filters = request.list("filters");
    if filters.is_empty() {
        // Stock 16.2 evicts every client then.
        return Err((Errno::EINVAL, "name the clients, such as id=4305".into()));
    }
    rank.evict(now, &filters, out).map_err(|why| (Errno::EINVAL, why))
}

/// The commands of scrub and damage. `None` while a path is loaded.
fn repair(store: &mut Store, request: &CommandRequest) -> Result<Option<Value>, Refusal> {
    match request.prefix.as_str() {
        "scrub start" => {
            if store.scrub_status().is_some() {
                return Err((Errno::EBUSY, "a scrub is running: see `scrub status`".into()));
            }
            // `force` asks for what is always done: also inodes that were scrubbed before are checked.
            let words = request.list("scrubops").join(",");
            let has = |word: &str| words.split(',').any(|given| given == word);
            let Some(ino) = resolve(store, &need(request, "path")?)? else { return Ok(None) };
            store.start_scrub(ino, ScrubOptions { recursive: has("recursive"), repair: has("repair") });
            return Ok(Some(json!({"return_code": 0, "mode": "asynchronous"})));
        }
        "scrub abort" => store.abort_scrub(),
        "damage rm" => {
            let id = need_int(request, "damage_id")?;
            if !store.forget_damage(id as u64) {
                return Err((Errno::ENOENT, format!("there is no damage {id}")));
            }
        }
        other => return Err((Errno::EINVAL, format!("unknown command '{other}'"))),
    }

    Ok(Some(json!({"return_code": 0})))
}

/// The inode at a path from the root, or from `~mdsdir`. `None` while a directory is loaded.
fn resolve(store: &mut Store, path: &str) -> Result<Option<Ino>, Refusal> {
    let mut names = path.split('/').filter(|name| !name.is_empty()).peekable();
    let is_own = names.next_if(|name| ["~mdsdir", "~mds0"].contains(name)).is_some();
    let mut ino = if is_own { Ino::MDS_DIR } else { Ino::ROOT };
    for name in names {
        if !store.node(ino).is_some_and(|node| node.inode().mode.is_dir()) {
            return Err((Errno::ENOTDIR, format!("{path}: not a directory")));
        }
        ino = match store.lookup(ino, name.as_bytes(), SnapId::HEAD) {
            Ok(entry) => entry.ok_or_else(|| (Errno::ENOENT, format!("{path} does not exist")))?.ino,
            Err(Miss::Wait(_)) => return Ok(None),
            Err(Miss::Damaged) => return Err((Errno::EIO, format!("{path} is damaged: see `damage ls`"))),
        };
    }

    Ok(Some(ino))
}
