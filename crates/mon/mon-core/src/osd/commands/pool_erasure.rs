//! What `osd pool create` and `osd pool set` do for erasure coded pools.

use super::crush_edit::prepare_erasure_rule;
use super::ec::{chunk_size, profile_named, stripe_unit};
use super::pool_redundancy::Redundancy;
use crate::osd;
use crate::state::View;
use command::CommandRequest;
use levels::StorageLevel;
use mgr_core::{shards, upmaps};
use types::osdmap::OsdMap;
use types::{Errno, PgId, PoolId};

type Checked<T> = Result<T, (Errno, String)>;

/// An OSD holds whole stripes in memory.
const CHUNK_MAX: u64 = 4 << 20;
/// The PGs of a pool that are placed to see whether its rule finds enough OSDs.
const SAMPLED_PGS: u32 = 32;

/// The redundancy of a new pool, by the profile that the command names.
pub(super) fn redundancy(v: &View, map: &OsdMap, a: &CommandRequest) -> Checked<Redundancy> {
    if v.mon.level < StorageLevel::V3 {
        let text = format!(
            "an erasure coded pool needs format level {}: finalize the upgrade first, with \
             `ceph format-level finalize`",
            StorageLevel::V3
        );
        return Err((Errno::EOPNOTSUPP, text));
    }

    let name = a.str("erasure_code_profile").filter(|name| !name.is_empty()).unwrap_or("default".into());
    let profile = profile_named(map, &name)?;
    let refused = |why: String| (Errno::EOPNOTSUPP, format!("erasure code profile {name}: {why}"));
    let code = ec::Profile::parse(profile).map_err(|e| refused(e.to_string()))?;

    let default_unit = v.cfg.settings.num("osd_pool_erasure_code_stripe_unit") as u64;
    let chunk = chunk_size(profile, stripe_unit(profile)?.unwrap_or(default_unit));
    if !(1..=CHUNK_MAX).contains(&chunk) {
        return Err(refused(format!(
            "a stripe unit of {chunk} bytes is not supported: at most 4 MiB, not 0"
        )));
    }

    // A profile has at most 127 shards.
    let k = code.k as u8;
    let m = code.m as u8;
    Ok(Redundancy::Erasure { profile: name, k, m, stripe_width: u32::from(k) * chunk as u32 })
}

/// The rule of a new pool that names none. It is made unless it exists, and named after the pool; the pools
/// of the default profile share one.
pub(super) fn implicit_rule(osd: &mut osd::Pending<'_>, pool: &str, profile: &str) -> Checked<i32> {
    let name = if profile == "default" { "erasure-code" } else { pool };
    match osd.peek().crush.rule_id(name) {
        Some(rule) => Ok(rule),
        None => prepare_erasure_rule(osd, name, profile),
    }
}

/// What to add to a command's answer if the pool's rule cannot place all its shards. It is no error, since
/// pools may be made before their OSDs.
pub(super) fn placement_warning(map: &OsdMap, id: PoolId) -> Option<String> {
    let pool = map.pool(id).filter(|pool| pool.is_erasure())?;
    let placed = |seed| shards::present(&map.pg_to_raw_osds(PgId { pool: id, seed })).count();
    let fewest = (0..pool.pg_num.min(SAMPLED_PGS)).map(placed).min().filter(|n| *n < pool.size.into())?;
    let domain = upmaps::reach(map, id).and_then(|reach| map.crush.type_name(reach.domain)).unwrap_or("osd");

    let outcome = match fewest < pool.min_size.into() {
        true => "serves no I/O",
        false => "has less redundancy than its profile",
    };
    Some(format!(
        "; WARNING: its {} shards are spread by {domain}, but its rule finds OSDs for only {fewest} of them. \
         The pool {outcome} until you add {domain}s, or use a profile with fewer shards or another \
         crush-failure-domain",
        pool.size
    ))
}
