//! May OSDs stop, or go for good? `osd ok-to-stop`, `osd safe-to-destroy`, `osd destroy` and `osd purge`.
//!
//! The last two only check here, from the reports that the manager has. The monitors do the work: `osd
//! destroy-actual` and `osd purge-actual`, whose answer is the command's.
//!
//! A report can be seconds older than the map, so it counts only while its PG has stayed on the same OSDs.

use super::args::{joined, osd_number, osds_arg};
use super::run::Run::{self, Change, Read};
use crate::shards::{data_shards, present};
use crate::{Cluster, Manager, ManagerEffects};
use command::print::{compact, pretty};
use command::{Answer, CommandRequest, Format, Output, as_json, done, fail, text_outs};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use types::osdmap::OsdMap;
use types::pgstat::{PgStat, pg_state};
use types::{Errno, OsdId, PgId, ShardId};

pub(super) const TABLE: &[(&str, Run)] = &[
    ("osd ok-to-stop", Read(ok_to_stop)),
    ("osd safe-to-destroy", Read(safe_to_destroy)),
    ("osd destroy", Change(destroy)),
    ("osd purge", Change(destroy)),
];

/// A PG's report, beside its place in the present map.
struct PgReport<'a> {
    id: PgId,
    stat: &'a PgStat,
    /// The report is of the interval that the map has.
    is_current: bool,
    /// Its acting set, by the report or by the map.
    acting: BTreeSet<OsdId>,
    /// The same with its up set.
    mapped: BTreeSet<OsdId>,
}

impl<'a> PgReport<'a> {
    fn all(mgr: &'a Manager, cluster: &Cluster<'_>) -> Vec<PgReport<'a>> {
        let map = cluster.osdmap;
        let mut all = Vec::new();
        for (id, stat) in &mgr.pgmap.pgs {
            let now = map.pg_to_up_acting_osds(*id).unwrap_or_default();
            let has_moved = now.up != stat.up || now.acting != stat.acting;
            let has_booted_since = |osd| map.info(osd).is_some_and(|i| i.up_from > stat.reported_epoch);
            let is_current =
                mgr.pgmap.current(*id).is_some() && !has_moved && !present(&now.acting).any(has_booted_since);

            let acting: BTreeSet<OsdId> = present(&stat.acting).chain(present(&now.acting)).collect();
            let mut mapped = acting.clone();
            mapped.extend(present(&stat.up).chain(present(&now.up)));
            all.push(PgReport { id: *id, stat, is_current, acting, mapped });
        }

        all
    }

    fn is_active(&self) -> bool {
        self.is_current && self.stat.state & pg_state::ACTIVE != 0
    }

    /// True if no copy outside its acting set can be of use, not even to repair a damaged one.
    fn is_clean(&self) -> bool {
        self.is_active() && self.stat.state & (pg_state::CLEAN | pg_state::INCONSISTENT) == pg_state::CLEAN
    }

    /// The copies or shards that act and miss no object, without those on `stopped`.
    fn complete_copies(&self, stopped: &BTreeSet<OsdId>) -> usize {
        let acting = present(&self.stat.acting).filter(|osd| !stopped.contains(osd)).count();
        if self.stat.state & pg_state::DEGRADED == 0 {
            return acting;
        }

        // Stock also lists members that do not act, so a shard can be there twice.
        let mut copies = BTreeSet::new();
        for member in self.stat.avail_no_missing.iter().filter(|member| !stopped.contains(&member.osd)) {
            let replica = (member.shard == ShardId::NO_SHARD).then_some(member.osd);
            copies.insert((member.shard, replica));
        }

        acting.min(copies.len())
    }
}

/// The number of PGs that are mapped to each OSD.
fn count_mapped(pgs: &[PgReport<'_>]) -> BTreeMap<OsdId, usize> {
    let mut counts = BTreeMap::new();
    for osd in pgs.iter().flat_map(|pg| &pg.mapped) {
        *counts.entry(*osd).or_default() += 1;
    }

    counts
}

/// The OSDs that are up and store more PGs than are mapped to them.
fn stray_holders(mgr: &Manager, cluster: &Cluster<'_>, pgs: &[PgReport<'_>]) -> BTreeSet<OsdId> {
    let mapped = count_mapped(pgs);
    let mut holders = BTreeSet::new();
    for (osd, stat) in &mgr.pgmap.osds {
        if cluster.osdmap.is_up(*osd) && stat.num_pgs as usize > mapped.get(osd).copied().unwrap_or(0) {
            holders.insert(*osd);
        }
    }

    holders
}

/// The fate of PGs when some OSDs stop.
#[derive(Default)]
struct Offline {
    unknown: Vec<String>,
    bad_already: Vec<String>,
    bad_become: Vec<String>,
    ok_already: Vec<String>,
    ok_become: Vec<String>,
}

impl Offline {
    /// `strays` are the OSDs that have copies of PGs which are not mapped to them.
    fn of(map: &OsdMap, pgs: &[PgReport<'_>], strays: &BTreeSet<OsdId>, ids: &BTreeSet<OsdId>) -> Offline {
        let stops_strays = !strays.is_disjoint(ids);
        let mut r = Offline::default();
        for pg in pgs {
            let Some(pool) = map.pool(pg.id.pool).filter(|_| pg.stat.state != 0) else {
                r.unknown.push(pg.id.to_string());
                continue;
            };

            let left = pg.complete_copies(ids);
            if pg.acting.is_disjoint(ids) {
                // Nobody tells which PGs a stray has. Any that cannot help itself may be fetching from it.
                let may_need_others = !pg.is_active() || left < data_shards(map, pool).into();
                if !may_need_others || (!stops_strays && pg.mapped.is_disjoint(ids)) {
                    continue;
                }
            }

            let list = if !pg.is_active() {
                &mut r.bad_already
            } else if left < pool.min_size.into() {
                &mut r.bad_become
            } else if pg.acting.len() < pool.size.into() {
                &mut r.ok_already
            } else {
                &mut r.ok_become
            };
            list.push(pg.id.to_string());
        }

        r
    }

    fn bad(&self) -> usize {
        self.unknown.len() + self.bad_already.len() + self.bad_become.len()
    }

    fn json(&self, ids: &BTreeSet<OsdId>) -> Value {
        let nums: Vec<i32> = ids.iter().map(|o| o.0).collect();
        let mut v = json!({
            "ok_to_stop": self.bad() == 0, "osds": nums,
            "num_ok_pgs": self.ok_already.len() + self.ok_become.len(), "num_not_ok_pgs": self.bad(),
        });

        for (key, list) in [
            ("bad_no_pg_stats", &self.unknown),
            ("bad_already_inactive", &self.bad_already),
            ("bad_become_inactive", &self.bad_become),
            ("ok_already_degraded", &self.ok_already),
            ("ok_become_degraded", &self.ok_become),
        ] {
            if !list.is_empty() {
                v[key] = json!(list);
            }
        }

        v
    }
}

fn ok_to_stop(mgr: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let mut ids = osds_arg(cluster, a, "ids")?;
    let max = a.int("max").unwrap_or(1).clamp(1, 10_000) as usize;

    let pgs = PgReport::all(mgr, cluster);
    let strays = stray_holders(mgr, cluster, &pgs);
    let mut r = Offline::of(cluster.osdmap, &pgs, &strays, &ids);
    if r.bad() == 0 && ids.len() < max {
        // More of the same host, then of the buckets above it, as long as nothing becomes unavailable.
        let crush = &cluster.osdmap.crush;
        let mut at = ids.iter().next().map(|o| o.0);
        while let Some(p) = at.and_then(|i| crush.parent(i)) {
            let below: BTreeSet<OsdId> = crush.devices_under(p).into_iter().map(OsdId).collect();
            for o in below.into_iter().filter(|o| cluster.osdmap.exists(*o)) {
                if ids.len() >= max || ids.contains(&o) {
                    continue;
                }
                let mut more = ids.clone();
                more.insert(o);
                let next = Offline::of(cluster.osdmap, &pgs, &strays, &more);
                if next.bad() == 0 {
                    (ids, r) = (more, next);
                }
            }

            at = Some(p);
        }
    }

    let data = match a.format() {
        Format::JsonPretty => pretty(&r.json(&ids)) + "\n",
        _ => compact(&r.json(&ids)) + "\n",
    };
    let data = data.into_bytes();
    if r.bad() == 0 {
        return Ok(Output { data, ..Output::default() });
    }

    let outs = format!("unsafe to stop osd(s) at this time ({} PGs are or would become offline)", r.bad());
    Ok(Output { ret: Errno::EBUSY.negated(), outs, data })
}

/// OSDs by whether their data is needed.
#[derive(Default)]
struct Safety {
    safe: Vec<OsdId>,
    /// PGs are mapped to them.
    active: Vec<OsdId>,
    /// How many PGs that are.
    pgs: usize,
    /// Nothing is known of them while some PGs are not clean.
    silent: Vec<OsdId>,
    /// They still have data while some PGs are not clean.
    stored: Vec<OsdId>,
}

impl Safety {
    /// Fails when too little is known of the PGs.
    fn of(mgr: &Manager, cluster: &Cluster<'_>, ids: &BTreeSet<OsdId>) -> Result<Safety, (Errno, String)> {
        let pgs = PgReport::all(mgr, cluster);
        let unknown = pgs.iter().filter(|pg| pg.stat.state == 0).count();
        if unknown > 0 {
            let text = format!("{unknown} pgs have unknown state; cannot draw any conclusions");
            return Err((Errno::EAGAIN, text));
        }

        // A PG whose OSDs have all failed was `active+clean` in its last report. A stray may be all it has.
        let all_well = pgs.iter().all(PgReport::is_clean);
        let by_osd = count_mapped(&pgs);
        let mut s = Safety::default();
        for o in ids {
            let mapped = by_osd.get(o).copied().unwrap_or(0);
            let stat = mgr.pgmap.osds.get(o).filter(|_| cluster.osdmap.is_up(*o));
            let list = if !cluster.osdmap.exists(*o) {
                &mut s.safe
            } else if mapped > 0 {
                s.pgs += mapped;
                &mut s.active
            } else if all_well {
                &mut s.safe
            } else {
                match stat {
                    None => &mut s.silent,
                    Some(stat) if stat.num_pgs > 0 => &mut s.stored,
                    Some(_) => &mut s.safe,
                }
            };
            list.push(*o);
        }

        Ok(s)
    }

    /// Stock's words against it, if there is something to say.
    fn objection(&self) -> Option<(Errno, String)> {
        let busy = !self.active.is_empty() || !self.stored.is_empty();
        if !busy && self.silent.is_empty() {
            return None;
        }

        let osds = |l: &[OsdId]| joined(l.iter().copied());
        let mut t = String::new();
        if !self.safe.is_empty() {
            t += &format!(
                "OSD(s) {} are safe to destroy without reducing data durability. ",
                osds(&self.safe)
            );
        }

        if !self.active.is_empty() {
            t += &format!("OSD(s) {} have {} pgs currently mapped to them. ", osds(&self.active), self.pgs);
        }

        if !self.silent.is_empty() {
            t += &format!(
                "OSD(s) {} have no reported stats, and not all PGs are active+clean; \
                 we cannot draw any conclusions. ",
                osds(&self.silent)
            );
        }

        if !self.stored.is_empty() {
            t += &format!(
                "OSD(s) {} last reported they still store some PG data, and not all PGs are active+clean; \
                 we cannot be sure they aren't still needed.",
                osds(&self.stored)
            );
        }

        Some((if busy { Errno::EBUSY } else { Errno::EAGAIN }, t))
    }

    fn json(&self) -> Value {
        let nums = |l: &[OsdId]| l.iter().map(|o| o.0).collect::<Vec<i32>>();
        json!({
            "safe_to_destroy": nums(&self.safe), "active": nums(&self.active),
            "missing_stats": nums(&self.silent), "stored_pgs": nums(&self.stored),
        })
    }
}

fn safe_to_destroy(mgr: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let ids = osds_arg(cluster, a, "ids")?;
    let s = Safety::of(mgr, cluster, &ids)?;
    if a.format() != Format::Plain {
        return as_json(a, &s.json());
    }
    if let Some((e, text)) = s.objection() {
        return fail(e, text);
    }

    let text = format!("OSD(s) {} are safe to destroy without reducing data durability.", joined(ids));
    text_outs("", text)
}

/// `osd destroy` and `osd purge`: asks the monitors, if it is safe or forced.
fn destroy(mgr: &mut Manager, cluster: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    let Some(osd) = a.str("id").as_deref().and_then(osd_number) else {
        return fail(Errno::EINVAL, "must specify OSD id");
    };
    let objection = match Safety::of(mgr, cluster, &BTreeSet::from([osd])) {
        Ok(s) => s.objection(),
        Err(e) => Some(e),
    };

    if let Some((e, text)) = objection
        && !a.flag("force")
        && !a.flag("yes_i_really_mean_it")
    {
        let force = "You can proceed by passing --force, but be warned that this will likely mean real, \
                     permanent data loss.";
        return fail(e, format!("{text}\n{force}"));
    }

    let mut command_map = a.map.clone();
    command_map.insert("prefix".into(), format!("{}-actual", a.prefix).into());

    // The monitors ask whether somebody is sure. By now it is.
    command_map.insert("yes_i_really_mean_it".into(), true.into());
    out.answered_by = Some(Value::Object(command_map));
    done("")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{CLEAN, World};
    use std::sync::Arc;
    use types::osdmap::state;

    fn down(w: &mut World, osd: usize) {
        w.change(|m| {
            Arc::make_mut(&mut m.osd_state)[osd] &= !state::UP;
            Arc::make_mut(&mut m.osd_weight)[osd] = 0;
        });
    }

    #[test]
    fn an_osd_with_pgs_is_purged_only_by_force() {
        let mut w = World::new(4, 8);
        w.report();
        let (refused, out) = w.run(r#"{"prefix":"osd purge","id":1}"#);
        let (e, text) = refused.unwrap_err();
        assert_eq!(e, Errno::EBUSY);

        let lines: Vec<&str> = text.lines().collect();
        assert!(
            lines[0].starts_with("OSD(s) 1 have ") && lines[0].ends_with(" pgs currently mapped to them. ")
        );
        assert!(lines[1].starts_with("You can proceed by passing --force, but be warned that "));
        assert!(out.answered_by.is_none() && out.mon_commands.is_empty());

        let (_, out) = w.run(r#"{"prefix":"osd purge","id":"osd.1","force":true}"#);
        let forwarded = out.answered_by.expect("the monitors are asked");
        assert_eq!((&forwarded["prefix"], &forwarded["id"]), (&"osd purge-actual".into(), &"osd.1".into()));
        assert_eq!(forwarded["yes_i_really_mean_it"], true);
    }

    #[test]
    fn an_osd_without_pgs_may_go() {
        let mut w = World::new(4, 8);
        down(&mut w, 1);
        w.report();

        for (command, forwarded) in [("osd destroy", "osd destroy-actual"), ("osd purge", "osd purge-actual")]
        {
            let (answer, out) = w.run(&format!(r#"{{"prefix":"{command}","id":1}}"#));
            assert!(answer.is_ok(), "{answer:?}");
            assert_eq!(out.answered_by.expect("the monitors are asked")["prefix"], forwarded);
        }

        assert_eq!(w.run(r#"{"prefix":"osd purge"}"#).0.unwrap_err().1, "must specify OSD id");
    }

    #[test]
    fn nothing_is_safe_while_too_little_is_known() {
        let mut w = World::new(4, 8);
        let (refused, _) = w.run(r#"{"prefix":"osd purge","id":1}"#);
        let (e, text) = refused.unwrap_err();
        assert!(
            e == Errno::EAGAIN && text.starts_with("8 pgs have unknown state; cannot draw any conclusions\n")
        );

        // A PG moves, and the OSD that is down might have its last copy.
        down(&mut w, 1);
        w.report_as(|pg| if pg.seed == 0 { pg_state::ACTIVE } else { CLEAN }, |_| Default::default());

        let (refused, _) = w.run(r#"{"prefix":"osd safe-to-destroy","ids":["1"]}"#);
        let (e, text) = refused.unwrap_err();
        assert!(
            e == Errno::EAGAIN && text.starts_with("OSD(s) 1 have no reported stats, and not all PGs"),
            "{text}"
        );
    }

    #[test]
    fn a_shard_that_misses_objects_does_not_count() {
        let mut w = World::new(4, 1);
        w.report();
        w.change(|m| {
            let pools = Arc::make_mut(&mut m.pools).values_mut();
            pools.for_each(|pool| Arc::make_mut(pool).kind = types::PoolType::Erasure);

            for rule in Arc::make_mut(&mut m.crush).rules.iter_mut().flatten() {
                rule.kind = types::PoolType::Erasure as u8;
            }
        });

        let stat = w.mgr.pgmap.pgs.values_mut().next().unwrap();
        let acting = stat.acting.clone();
        let member = |at: usize| types::pgstat::PgShard { osd: acting[at], shard: types::ShardId(at as i8) };
        (stat.state, stat.avail_no_missing) =
            (pg_state::ACTIVE | pg_state::DEGRADED, vec![member(0), member(1)]);

        let command = |osd| format!(r#"{{"prefix":"osd ok-to-stop","ids":["{osd}"]}}"#);
        let codes: Vec<i32> = acting.iter().map(|osd| w.run(&command(*osd)).0.unwrap().ret).collect();
        assert_eq!(codes, [-16, -16, 0]);
    }

    #[test]
    fn more_osds_of_a_host_may_stop_with_one() {
        let mut w = World::of(crate::testing::map(4, 3, 32, "host"));
        w.report();
        let v = w.json(r#"{"prefix":"osd ok-to-stop","ids":["0"],"max":3}"#);
        assert_eq!((&v["ok_to_stop"], &v["osds"]), (&true.into(), &json!([0, 1, 2])));
    }
}
