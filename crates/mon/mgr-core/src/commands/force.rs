//! `pg force-recovery`, `pg force-backfill`, and their forms for pools and for cancelling.

use super::run::Run::{self, Change};
use crate::shards::primary_shard;
use crate::{Cluster, Manager, ManagerEffects};
use command::{Answer, CommandRequest, fail, text_outs};
use messages::{MOsdForceRecovery, Message};
use std::collections::{BTreeMap, BTreeSet};
use types::pgstat::pg_state;
use types::{Errno, OsdId, PgId};

pub(super) const TABLE: &[(&str, Run)] = &[
    ("pg force-recovery", Change(force)),
    ("pg force-backfill", Change(force)),
    ("pg cancel-force-recovery", Change(force)),
    ("pg cancel-force-backfill", Change(force)),
    ("osd pool force-recovery", Change(force)),
    ("osd pool force-backfill", Change(force)),
    ("osd pool cancel-force-recovery", Change(force)),
    ("osd pool cancel-force-backfill", Change(force)),
];

/// What differs between recovery and backfill.
struct Job {
    name: &'static str,
    activity: &'static str,
    /// In [`MOsdForceRecovery::options`].
    option: u8,
    needed_in: u64,
    forced: u64,
}

const RECOVERY: Job = Job {
    name: "recovery",
    activity: "recovery",
    option: 1,
    needed_in: pg_state::DEGRADED | pg_state::RECOVERY_WAIT | pg_state::RECOVERING,
    forced: pg_state::FORCED_RECOVERY,
};
const BACKFILL: Job = Job {
    name: "backfill",
    activity: "backfilling",
    option: 2,
    needed_in: pg_state::DEGRADED | pg_state::BACKFILL_WAIT | pg_state::BACKFILLING,
    forced: pg_state::FORCED_BACKFILL,
};
const CANCEL: u8 = 4;

/// The PGs that a command names, by id or by pool, and complaints about those that are none.
fn pgs_arg(
    mgr: &Manager,
    cluster: &Cluster<'_>,
    a: &CommandRequest,
) -> Result<(BTreeSet<PgId>, String), (Errno, String)> {
    let mut pgs = BTreeSet::new();
    let mut text = String::new();
    if a.prefix.starts_with("osd pool") {
        for n in a.list("who") {
            match cluster.osdmap.pool_by_name(&n) {
                Some(id) => pgs.extend(mgr.pgmap.pool_pgs(id).map(|(pg, _)| *pg)),
                None => return Err((Errno::ENOENT, format!("unrecognized pool '{n}'"))),
            }
        }
        return Ok((pgs, text));
    }

    for t in a.list("pgid") {
        match t.parse::<PgId>() {
            Ok(pg) if cluster.osdmap.pg_exists(pg) => drop(pgs.insert(pg)),
            Ok(pg) => text += &format!("pg {pg} does not exist; "),
            Err(()) => text += &format!("invalid pgid '{t}'; "),
        }
    }

    if pgs.is_empty() {
        let code = if text.starts_with("invalid") { Errno::EINVAL } else { Errno::ENOENT };
        return Err((code, text + "\n"));
    }

    Ok((pgs, text))
}

/// A PG that needs no request is no error: the operator's script may race with the cluster.
fn force(mgr: &mut Manager, cluster: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    let (pgs, mut text) = pgs_arg(mgr, cluster, a)?;
    let job = if a.prefix.ends_with("backfill") { BACKFILL } else { RECOVERY };
    let cancel = a.prefix.contains("cancel");
    let mut error = None;
    let mut by_primary: BTreeMap<OsdId, Vec<PgId>> = BTreeMap::new();
    for pg in pgs {
        let state = mgr.pgmap.pgs.get(&pg).map_or(0, |s| s.state);
        let forced = state & job.forced != 0;
        if cancel && !forced {
            text += &format!("pg {pg} {} not forced; ", job.name);
        } else if !cancel && state & job.needed_in == 0 {
            text += &format!("pg {pg} doesn't require {}; ", job.activity);
        } else if !cancel && forced {
            text += &format!("pg {pg} {} already forced; ", job.name);
            error = Some(Errno::EINVAL);
        } else if let Some(osd) = cluster.osdmap.acting_primary(pg) {
            by_primary.entry(osd).or_default().push(pg);
        } else {
            text += &format!("pg {pg} has no primary osd; ");
            error = Some(Errno::EAGAIN);
        }
    }

    error = error.filter(|_| by_primary.is_empty());
    let verb = a.prefix.rsplit(' ').next().unwrap_or_default();
    for (osd, pgs) in by_primary {
        let Some(daemon) = mgr.daemons.values().find(|d| d.osd == Some(osd)) else {
            text += &format!("osd.{osd} is not currently connected; ");
            error = Some(Errno::EAGAIN);
            continue;
        };
        let names: Vec<String> = pgs.iter().map(PgId::to_string).collect();
        text += &format!("instructing pg(s) [{}] on osd.{osd} to {verb}; ", names.join(","));

        let m = MOsdForceRecovery {
            fsid: cluster.fsid,
            forced_pgs: pgs.into_iter().map(|pg| primary_shard(cluster.osdmap, pg)).collect(),
            options: job.option | if cancel { CANCEL } else { 0 },
        };
        out.to_osds.push((osd, Message::new(&m, daemon.features)));
    }

    match error {
        Some(errno) => fail(errno, text + "\n"),
        None => text_outs("", text + "\n"),
    }
}
