//! A pool's copies or shards, and whether a CRUSH rule fits them.

use crate::state::View;
use crush::{CrushMap, MsrTunables, Rule};
use types::osdmap::{OsdMap, release};
use types::pool::PoolType;
use types::{Errno, Release};

/// How a new pool keeps its objects.
pub(crate) enum Redundancy {
    /// So many whole copies.
    Replicated(u8),
    /// In shards.
    Erasure { profile: String, k: u8, m: u8, stripe_width: u32 },
}

impl Redundancy {
    pub(super) fn kind(&self) -> PoolType {
        match self {
            Redundancy::Replicated(_) => PoolType::Replicated,
            Redundancy::Erasure { .. } => PoolType::Erasure,
        }
    }

    pub(super) fn size(&self) -> u8 {
        match self {
            Redundancy::Replicated(size) => *size,
            Redundancy::Erasure { k, m, .. } => k + m,
        }
    }

    pub(super) fn min_size(&self, v: &View) -> u8 {
        match (self, v.cfg.settings.num("osd_pool_default_min_size") as u8) {
            // More than half.
            (Redundancy::Replicated(size), 0) => size - size / 2,
            (Redundancy::Replicated(size), min) => min.min(*size),
            // A shard to spare, unless the pool would then stop at the first failure.
            (Redundancy::Erasure { k, m, .. }, _) => k + u8::from(*m > 1),
        }
    }
}

/// Refuses MSR rules while a daemon or a client may not know them.
pub(super) fn check_msr(map: &OsdMap) -> Result<(), (Errno, String)> {
    // No map requires squid before the upgrade is finalized.
    Release::NEWEST.check_feature(map, release::SQUID, "an MSR rule")
}

/// Refuses a rule that such a pool cannot use.
pub(crate) fn check_rule(map: &OsdMap, id: i32, kind: PoolType, size: u8) -> Result<(), (Errno, String)> {
    if map.crush.rule(id).is_some_and(Rule::is_msr) {
        check_msr(map)?;
    }
    check_fit(&map.crush, id, kind, size)
}

/// Refuses a rule that would place no PG of such a pool.
fn check_fit(crush: &CrushMap, id: i32, kind: PoolType, size: u8) -> Result<(), (Errno, String)> {
    let text = match crush.rule(id) {
        Some(rule) if rule.pool_type() != kind as u8 => format!("crush rule {id} type does not match pool"),
        Some(rule) if size < rule.min_size => "pool size is smaller than the crush rule min size".to_owned(),
        Some(rule) if size > rule.max_size => "pool size is bigger than the crush rule max size".to_owned(),
        _ => return Ok(()),
    };
    Err((Errno::EINVAL, text))
}

/// Refuses a CRUSH map that not everybody could follow, or in which a pool's rule no longer fits it.
pub(super) fn check_rules(map: &OsdMap, crush: &CrushMap) -> Result<(), (Errno, String)> {
    if crush.has_msr_rules() {
        check_msr(map)?;
    }

    // Ceph's full OSDMaps omit these two, so a new client would place objects elsewhere than a running one.
    if crush.tunables.msr != MsrTunables::DEFAULT {
        let text = "the tunables msr_descents and msr_collision_tries cannot change: begin the rule with the \
                    steps set_msr_descents and set_msr_collision_tries instead";
        return Err((Errno::EINVAL, text.to_owned()));
    }

    for (id, pool) in map.pools.iter() {
        // Earlier releases let a replicated pool lose its rule's fit. That must not block other changes.
        if !pool.is_erasure() && check_fit(&map.crush, pool.crush_rule.into(), pool.kind, pool.size).is_err()
        {
            continue;
        }

        let named = |(e, why)| (e, format!("pool '{}': {why}", map.pool_name(*id).unwrap_or_default()));
        check_fit(crush, pool.crush_rule.into(), pool.kind, pool.size).map_err(named)?;
    }
    Ok(())
}
