//! `osd pg-temp`, `osd primary-temp`, `osd pg-upmap*`, `osd rm-pg-upmap*`: exceptions to what CRUSH says, by
//! hand.

use crate::osd;
use crate::run::Run::{self, Osd};
use crate::state::View;
use command::{Answer, CommandRequest, done, fail, need};
use std::sync::Arc;
use types::osdmap::release;
use types::{Errno, OsdId, PgId};

pub(crate) const COMMANDS: &[(&str, Run)] = &[
    ("osd pg-temp", Osd(pg_temp)),
    ("osd primary-temp", Osd(primary_temp)),
    ("pg repeer", Osd(repeer)),
    ("osd pg-upmap", Osd(upmap)),
    ("osd rm-pg-upmap", Osd(rm_upmap)),
    ("osd pg-upmap-items", Osd(upmap_items)),
    ("osd rm-pg-upmap-items", Osd(rm_upmap_items)),
    ("osd pg-upmap-primary", Osd(upmap_primary)),
    ("osd rm-pg-upmap-primary", Osd(rm_upmap_primary)),
    ("osd rm-pg-upmap-primary-all", Osd(rm_upmap_primaries)),
];

/// The PG that a command names, which must exist.
pub(crate) fn pg_arg(osd: &osd::Pending<'_>, a: &CommandRequest) -> Result<PgId, (Errno, String)> {
    let t = need(a, "pgid")?;
    let pg: PgId = t.parse().map_err(|_| (Errno::EINVAL, format!("invalid pgid '{t}'")))?;
    if osd.peek().pg_exists(pg) {
        return Ok(pg);
    }
    Err((Errno::ENOENT, format!("pg {pg} does not exist")))
}

/// A number, or `osd.N`.
fn parse_osd(word: &str) -> Result<OsdId, (Errno, String)> {
    let number = word.strip_prefix("osd.").unwrap_or(word);
    number.parse().map(OsdId).map_err(|_| (Errno::EINVAL, format!("unable to parse osd id '{word}'")))
}

fn id(a: &CommandRequest) -> Result<OsdId, (Errno, String)> {
    parse_osd(&need(a, "id")?)
}

fn ids(a: &CommandRequest) -> Result<Vec<OsdId>, (Errno, String)> {
    a.list("id").iter().map(|word| parse_osd(word)).collect()
}

fn exists(osd: &osd::Pending<'_>, o: OsdId) -> Result<(), (Errno, String)> {
    if osd.peek().exists(o) {
        return Ok(());
    }
    Err((Errno::ENOENT, format!("osd.{o} does not exist")))
}

fn count(osd: &osd::Pending<'_>, pg: PgId, n: usize) -> Result<(), (Errno, String)> {
    let p = osd.peek().pool(pg.pool).cloned().unwrap_or_default();
    let min = usize::from(p.min_size);
    let max = usize::from(p.size);
    if p.is_erasure() && n != max {
        let text = format!("pg {pg} is erasure coded: name an osd for each of its {max} shards");
        return Err((Errno::EINVAL, text));
    }

    if n < min {
        return Err((Errno::EINVAL, format!("num of osds ({n}) < pool min size ({min})")));
    }
    if n > max {
        return Err((Errno::EINVAL, format!("num of osds ({n}) > pool size ({max})")));
    }

    Ok(())
}

fn pg_temp(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let pg = pg_arg(osd, a)?;
    let osds = ids(a)?;
    if osds.is_empty() {
        Arc::make_mut(&mut osd.next().pg_temp).remove(&pg);
        return done(format!("done cleaning up pg_temp of {pg}"));
    }

    let has_holes = osd.peek().pool(pg.pool).is_some_and(|p| p.is_erasure());
    osds.iter().filter(|o| !has_holes || **o != OsdId::NONE).try_for_each(|o| exists(osd, *o))?;
    count(osd, pg, osds.len())?;

    let text = command::print::osd_list(&osds);
    Arc::make_mut(&mut osd.next().pg_temp).insert(pg, osds);
    done(format!("set {pg} pg_temp mapping to {text}"))
}

fn primary_temp(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let pg = pg_arg(osd, a)?;
    let o = id(a)?;
    if o.0 == -1 {
        Arc::make_mut(&mut osd.next().primary_temp).remove(&pg);
    } else {
        exists(osd, o)?;
        Arc::make_mut(&mut osd.next().primary_temp).insert(pg, o);
    }

    done(format!("set {pg} primary_temp mapping to {o}"))
}

/// Makes a PG peer anew: for a while another set of OSDs acts, until its primary asks for the right one
/// again.
fn repeer(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let pg = pg_arg(osd, a).map_err(|(e, text)| match e {
        Errno::ENOENT => (e, format!("pg '{}' does not exist", a.text("pgid"))),
        _ => (e, text),
    })?;

    let map = osd.peek();
    let p = map.pg_to_up_acting_osds(pg).unwrap_or_default();
    let Some(primary) = p.acting_primary else {
        return Err((Errno::EAGAIN, "pg currently has no primary".to_owned()));
    };

    let set = if map.pool(pg.pool).is_some_and(|pool| pool.is_erasure()) {
        // The primary has only the shard of its own position.
        p.acting.iter().map(|o| if *o == primary { primary } else { OsdId::NONE }).collect()
    } else if p.acting.len() > 1 {
        vec![primary]
    } else {
        let other = map.osds().find(|o| map.is_up(*o) && !p.acting.contains(o));
        let Some(other) = other else {
            return Err((Errno::EAGAIN, "not enough up OSDs in the cluster to force repeer".to_owned()));
        };
        vec![primary, other]
    };
    Arc::make_mut(&mut osd.next().pg_temp).insert(pg, set);
    done("")
}

/// Upmaps are for clients that know them.
fn compatible(osd: &osd::Pending<'_>) -> Result<(), (Errno, String)> {
    let have = osd.peek().require_min_compat_client;
    let luminous = release::parse("luminous").unwrap_or(u8::MAX);
    if have >= luminous {
        return Ok(());
    }

    let text = format!(
        "min_compat_client {} < luminous, which is required for pg-upmap. Try 'ceph osd set-require-min-compat-client luminous' before using \
         the new interface",
        release::name(have)
    );
    Err((Errno::EPERM, text))
}

fn upmap(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    compatible(osd)?;
    let pg = pg_arg(osd, a)?;
    let osds = ids(a)?;
    count(osd, pg, osds.len())?;

    let (mut set, mut text): (Vec<OsdId>, String) = Default::default();
    let has_positions = osd.peek().pool(pg.pool).is_some_and(|p| p.is_erasure());
    for o in osds {
        if o != OsdId::NONE {
            exists(osd, o)?;
        }

        if set.contains(&o) && has_positions {
            return fail(Errno::EINVAL, format!("osd.{o} is named for two shards of pg {pg}"));
        } else if set.contains(&o) {
            text += &format!("osd.{o} already exists, ");
        } else {
            set.push(o);
        }
    }

    if set.is_empty() {
        return fail(Errno::EINVAL, "no valid upmap items(pairs) is specified");
    }

    text += &format!("set {pg} pg_upmap mapping to {}", command::print::osd_list(&set));
    Arc::make_mut(&mut osd.next().pg_upmap).insert(pg, set);
    done(text)
}

fn rm_upmap(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    compatible(osd)?;
    let pg = pg_arg(osd, a)?;
    Arc::make_mut(&mut osd.next().pg_upmap).remove(&pg);
    done(format!("clear {pg} pg_upmap mapping"))
}

fn upmap_items(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    compatible(osd)?;
    let pg = pg_arg(osd, a)?;
    let osds = ids(a)?;
    if !osds.len().is_multiple_of(2) {
        return fail(Errno::EINVAL, "you must specify pairs of osd ids to be remapped");
    }

    let max = osd.peek().pool(pg.pool).map_or(0, |p| usize::from(p.size));
    if osds.len() / 2 > max {
        return fail(Errno::EINVAL, format!("num of osd pairs ({}) > pool size ({max})", osds.len() / 2));
    }

    let (mut items, mut text): (Vec<(OsdId, OsdId)>, String) = Default::default();
    for p in osds.chunks(2) {
        let from = p[0];
        let to = p[1];
        if from == to {
            text += &format!("from osd.{from} == to osd.{to}, ");
            continue;
        }

        exists(osd, from)?;
        if to != OsdId::NONE {
            exists(osd, to)?;
        }

        if items.contains(&(from, to)) {
            text += &format!("osd.{from} -> osd.{to} already exists, ");
            continue;
        }

        items.push((from, to));
    }

    if items.is_empty() {
        return fail(Errno::EINVAL, text + "no valid upmap items(pairs) is specified");
    }

    let list: Vec<String> = items.iter().map(|(f, t)| format!("{f}->{t}")).collect();
    text += &format!("set {pg} pg_upmap_items mapping to [{}]", list.join(","));
    Arc::make_mut(&mut osd.next().pg_upmap_items).insert(pg, items);
    done(text)
}

fn rm_upmap_items(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    compatible(osd)?;
    let pg = pg_arg(osd, a)?;
    Arc::make_mut(&mut osd.next().pg_upmap_items).remove(&pg);
    done(format!("clear {pg} pg_upmap_items mapping"))
}

fn upmap_primary(v: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    v.release().check_feature(osd.peek(), release::REEF, "pg-upmap-primary")?;
    let pg = pg_arg(osd, a)?;
    let primary = id(a)?;
    exists(osd, primary)?;

    // Two shards would change places.
    if osd.peek().pool(pg.pool).is_some_and(|pool| pool.is_erasure()) {
        return fail(Errno::EINVAL, "pg-upmap-primary is only supported for replicated pools");
    }

    let osds = osd.peek().pg_to_up_acting_osds(pg).unwrap_or_default();
    let is_repeated = osd.peek().pg_upmap_primaries.get(&pg) == Some(&primary);
    if osds.acting_primary == Some(primary) && !is_repeated {
        return fail(Errno::EINVAL, format!("osd.{primary} is already primary for pg {pg}"));
    }
    if !osds.acting.contains(&primary) || !osds.up.contains(&primary) {
        return fail(Errno::EINVAL, format!("osd.{primary} is not in acting set for pg {pg}"));
    }

    Arc::make_mut(&mut osd.next().pg_upmap_primaries).insert(pg, primary);
    done(format!("change primary for pg {pg} to osd.{primary}"))
}

fn rm_upmap_primary(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let pg = pg_arg(osd, a)?;
    Arc::make_mut(&mut osd.next().pg_upmap_primaries).remove(&pg);
    done(format!("clear {pg} pg_upmap_primary mapping"))
}

fn rm_upmap_primaries(_: &View, osd: &mut osd::Pending<'_>, _: &CommandRequest) -> Answer {
    osd.next().pg_upmap_primaries = Arc::default();
    done("cleared all pg_upmap_primary mappings")
}
