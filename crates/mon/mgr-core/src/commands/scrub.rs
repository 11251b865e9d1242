//! Requests to OSDs: `pg scrub`, `osd scrub`, `osd pool scrub` and their deep and repairing forms.

use super::args::{joined, osds_arg};
use super::run::Run::{self, Change};
use crate::shards::primary_shard;
use crate::{Cluster, Manager, ManagerEffects};
use command::{Answer, CommandRequest, fail, need, text, text_outs};
use messages::{MOsdScrub2, Message};
use std::collections::BTreeMap;
use types::{Errno, OsdId, PgId};

pub(super) const TABLE: &[(&str, Run)] = &[
    ("pg scrub", Change(scrub_pg)),
    ("pg deep-scrub", Change(scrub_pg)),
    ("pg repair", Change(scrub_pg)),
    ("osd scrub", Change(scrub_osds)),
    ("osd deep-scrub", Change(scrub_osds)),
    ("osd repair", Change(scrub_osds)),
    ("osd pool scrub", Change(scrub_pools)),
    ("osd pool deep-scrub", Change(scrub_pools)),
    ("osd pool repair", Change(scrub_pools)),
];

/// The last word of the command: `scrub`, `deep-scrub` or `repair`.
fn action(a: &CommandRequest) -> &str {
    a.prefix.rsplit(' ').next().unwrap_or("scrub")
}

/// Refuses a request to any of these OSDs that it could not carry out.
fn require_scrubs(
    cluster: &Cluster<'_>,
    mut osds: impl Iterator<Item = OsdId>,
) -> Result<(), (Errno, String)> {
    if !cluster.can_scrub && osds.any(|osd| cluster.is_ours(osd)) {
        let text = "scrub and repair need format level 2: run `loligo ceph format-level finalize` first";
        return Err((Errno::EPERM, text.to_owned()));
    }
    Ok(())
}

/// Tells an OSD to scrub PGs; false when it has no session with the manager.
fn send(
    mgr: &Manager,
    cluster: &Cluster<'_>,
    out: &mut ManagerEffects,
    osd: OsdId,
    pgs: Vec<PgId>,
    what: &str,
) -> bool {
    let Some(d) = mgr.daemons.values().find(|d| d.osd == Some(osd)) else { return false };
    let m = MOsdScrub2 {
        fsid: cluster.fsid,
        epoch: cluster.osdmap.epoch,
        scrub_pgs: pgs.into_iter().map(|pg| primary_shard(cluster.osdmap, pg)).collect(),
        repair: what == "repair",
        deep: what != "scrub",
    };
    out.to_osds.push((osd, Message::new(&m, d.features)));
    true
}

fn scrub_pg(
    mgr: &mut Manager,
    cluster: &Cluster<'_>,
    out: &mut ManagerEffects,
    a: &CommandRequest,
) -> Answer {
    let t = need(a, "pgid")?;
    let Ok(pg) = t.parse::<PgId>() else { return fail(Errno::EINVAL, format!("invalid pgid '{t}'")) };
    if !cluster.osdmap.pg_exists(pg) {
        return fail(Errno::ENOENT, format!("pg {t} does not exist"));
    }
    let Some(osd) = cluster.osdmap.acting_primary(pg) else {
        return fail(Errno::EAGAIN, format!("pg {pg} has no primary osd"));
    };

    require_scrubs(cluster, [osd].into_iter())?;
    if !send(mgr, cluster, out, osd, vec![pg], action(a)) {
        return fail(Errno::EAGAIN, format!("pg {pg} primary osd.{osd} is not currently connected"));
    }

    text_outs("", format!("instructing pg {pg} on osd.{osd} to {}", action(a)))
}

fn scrub_osds(
    mgr: &mut Manager,
    cluster: &Cluster<'_>,
    out: &mut ManagerEffects,
    a: &CommandRequest,
) -> Answer {
    let ids = osds_arg(cluster, a, "who")?;
    if let Some(o) = ids.iter().find(|o| !cluster.osdmap.exists(**o)) {
        return fail(Errno::ENOENT, format!("osd.{o} does not exist"));
    }

    require_scrubs(cluster, ids.iter().copied())?;
    let mut sent = Vec::new();
    let mut not = Vec::new();
    for o in ids {
        let pgs = mgr.pgmap.pgs.iter().filter(|(_, s)| s.acting_primary == o).map(|(p, _)| *p).collect();
        let was_sent = cluster.osdmap.is_up(o) && send(mgr, cluster, out, o, pgs, action(a));
        if was_sent { sent.push(o) } else { not.push(o) }
    }

    let not_up = format!("osd(s) {} are not up", joined(not.iter().copied()));
    if sent.is_empty() {
        return fail(Errno::EAGAIN, not_up);
    }

    let mut t = format!("instructed osd(s) {} to {}", joined(sent), action(a));
    if !not.is_empty() {
        t += &format!("; {not_up}");
    }

    text_outs("", t)
}

fn scrub_pools(
    mgr: &mut Manager,
    cluster: &Cluster<'_>,
    out: &mut ManagerEffects,
    a: &CommandRequest,
) -> Answer {
    for n in a.list("who") {
        let Some(id) = cluster.osdmap.pool_by_name(&n) else {
            return fail(Errno::ENOENT, format!("unrecognized pool '{n}'"));
        };

        let mut by: BTreeMap<OsdId, Vec<PgId>> = BTreeMap::new();
        for (pg, s) in mgr.pgmap.pool_pgs(id) {
            by.entry(s.acting_primary).or_default().push(*pg);
        }

        require_scrubs(cluster, by.keys().copied())?;
        for (o, pgs) in by {
            send(mgr, cluster, out, o, pgs, action(a));
        }
    }

    need(a, "who")?;
    text("")
}
