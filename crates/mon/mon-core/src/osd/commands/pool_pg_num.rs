//! `osd pool set` of a pool's numbers of PGs, with stock's checks and words.
//!
//! `pg_num` and `pgp_num` only set targets. A manager, ours or stock's, moves towards them step by step with
//! `pg_num_actual` and `pgp_num_actual`. A merge that is begun here ends in `osd/merge.rs`.

use crate::osd;
use crate::state::View;
use levels::StorageLevel;
use types::pool::{PgPool, PoolOpt, flag, opt};
use types::{Errno, PoolId};

type Checked<T> = Result<T, (Errno, String)>;

/// Refuses `what` until the upgrade is finalized.
pub(super) fn require_resizing(v: &View, what: &str) -> Checked<()> {
    if v.can_resize() {
        return Ok(());
    }

    let text = format!(
        "{what} needs format level {}: finalize the upgrade first, with `ceph format-level finalize`",
        StorageLevel::V2
    );
    Err((Errno::EOPNOTSUPP, text))
}

/// The PGs of a new pool whose creator names no number: the default, or fewer if `mon_max_pg_per_osd` has no
/// room for it. Stock starts such a pool with one PG, and so does not refuse it.
pub(super) fn default_pg_num(v: &View, osd: &osd::Pending<'_>, size: u8) -> u32 {
    let default = v.cfg.settings.num("osd_pool_default_pg_num") as u32;
    let fits = |pg_num: u32| check_pgs_per_osd(v, osd, None, pg_num, size).is_ok();
    if fits(default) {
        return default;
    }

    // Half of the room stays for the next pool.
    let halves = std::iter::successors(Some(default / 2), |pg_num| Some(pg_num / 2));
    halves.take_while(|pg_num| *pg_num > 1).find(|pg_num| fits(pg_num * 2)).unwrap_or(1)
}

/// Checks `mon_max_pg_per_osd` for a new pool (`None`), or for a pool that is to have `pg_num` PGs.
pub(super) fn check_pgs_per_osd(
    v: &View,
    osd: &osd::Pending<'_>,
    pool: Option<PoolId>,
    pg_num: u32,
    size: u8,
) -> Checked<()> {
    let map = osd.peek();
    let max = v.cfg.settings.num("mon_max_pg_per_osd") as u64;
    let osds = (map.num_in() as u64).max(3);
    let others = map.pools.iter().filter(|(id, _)| Some(**id) != pool);
    let others: u64 = others.map(|(_, p)| u64::from(p.pg_num_target) * u64::from(p.size)).sum();
    let total = others + u64::from(pg_num) * u64::from(size);
    if max > 0 && total / osds > max {
        let of_pool = pool.map(|id| format!("pool id {id}")).unwrap_or_default();
        let text = format!(
            "{of_pool} pg_num {pg_num} size {size} would mean {total} total pgs, which exceeds max {} \
             (mon_max_pg_per_osd {max} * num_in_osds {osds})",
            max.saturating_mul(osds)
        );
        return Err((Errno::ERANGE, text));
    }

    Ok(())
}

/// Sets `pg_num`, `pgp_num`, `pg_num_actual` or `pgp_num_actual` of the pool `id`, which is `pool` now.
pub(super) fn set(
    v: &View,
    osd: &mut osd::Pending<'_>,
    id: PoolId,
    pool: &PgPool,
    var: &str,
    n: i64,
) -> Checked<()> {
    if pool.has_flag(flag::NOPGCHANGE) && var != "pg_num_actual" {
        let name = var.trim_end_matches("_actual");
        let text =
            format!("pool {name} change is disabled; you must unset nopgchange flag for the pool first");
        return Err((Errno::EPERM, text));
    }

    let mut next = pool.clone();
    match var {
        "pg_num" => set_target(v, osd, id, &mut next, pg_num_in_range(v, n)?)?,
        "pg_num_actual" => set_actual(v, osd, id, &mut next, pg_num_in_range(v, n)?)?,
        "pgp_num" => next.pgp_num_target = pgp_num_in_range(n, "pg_num", pool.pg_num_target)?,
        _ => {
            pgp_num_in_range(n, "pg_num", pool.pg_num)?;
            next.pgp_num = pgp_num_in_range(n, "pg_num_pending", pool.pg_num_pending)?;
        }
    }

    if next != *pool {
        require_resizing(v, &format!("changing {var}"))?;
        if let Some(p) = osd.pool_mut(id) {
            *p = PgPool { last_change: p.last_change, ..next };
        }
    }

    Ok(())
}

fn pg_num_in_range(v: &View, n: i64) -> Checked<u32> {
    let max = v.cfg.settings.num("mon_max_pool_pg_num") as u32;
    u32::try_from(n).ok().filter(|n| (1..=max).contains(n)).ok_or_else(|| {
        let text = format!(
            "'pg_num' must be greater than 0 and less than or equal to {max} (you may adjust 'mon max pool pg \
             num' for higher values)"
        );
        (Errno::ERANGE, text)
    })
}

fn pgp_num_in_range(n: i64, limit_name: &str, limit: u32) -> Checked<u32> {
    if n <= 0 {
        return Err((Errno::EINVAL, format!("specified pgp_num must > 0, but you set to {n}")));
    }
    let within = u32::try_from(n).ok().filter(|n| *n <= limit);
    within.ok_or_else(|| (Errno::EINVAL, format!("specified pgp_num {n} > {limit_name} {limit}")))
}

fn set_target(v: &View, osd: &osd::Pending<'_>, id: PoolId, pool: &mut PgPool, n: u32) -> Checked<()> {
    if n == pool.pg_num_target {
        return Ok(());
    }

    if n > pool.pg_num_target {
        check_pgs_per_osd(v, osd, Some(id), n, pool.size)?;
    }

    let bound = |key| match pool.opts.0.get(&key) {
        Some(PoolOpt::Int(bound)) if *bound > 0 => Some(*bound),
        _ => None,
    };
    if let Some(min) = bound(opt::PG_NUM_MIN).filter(|min| i64::from(n) < *min) {
        return Err((Errno::EINVAL, format!("specified pg_num {n} < pg_num_min {min}")));
    }

    if let Some(max) = bound(opt::PG_NUM_MAX).filter(|max| i64::from(n) > *max) {
        // (The sign is stock's.)
        return Err((Errno::EINVAL, format!("specified pg_num {n} < pg_num_max {max}")));
    }

    // A `pgp_num` that the operator set apart stays his, as far as it can.
    if pool.pgp_num_target == pool.pg_num_target || pool.pgp_num_target > n {
        pool.pgp_num_target = n;
    }
    pool.pg_num_target = n;
    Ok(())
}

/// Splits at once, or announces the merge of the last PG.
fn set_actual(v: &View, osd: &osd::Pending<'_>, id: PoolId, pool: &mut PgPool, n: u32) -> Checked<()> {
    if n == pool.pg_num || n == pool.pg_num_pending {
        return Ok(());
    }
    if pool.has_flag(flag::CREATING) || osd.creating.names(&format!("{id}.")).next().is_some() {
        return Err((Errno::EBUSY, "cannot adjust pg_num while initial PGs are being created".to_owned()));
    }
    if n < pool.pgp_num {
        return Err((Errno::EINVAL, format!("specified pg_num {n} < pgp_num {}", pool.pgp_num)));
    }

    if n < pool.pg_num - 1 {
        let text = format!(
            "specified pg_num {n} < pg_num ({}) - 1; only single pg decrease is currently supported",
            pool.pg_num
        );
        return Err((Errno::EINVAL, text));
    }

    // OSDs see each step in a map of its own: a split, a merge's announcement, its end.
    let is_as_committed =
        v.osd.map.pool(id).is_some_and(|p| (p.pg_num, p.pending_merge()) == (pool.pg_num, None));
    if !is_as_committed || pool.pending_merge().is_some() {
        return Err((Errno::EBUSY, "cannot adjust pg_num while a split or merge is pending".to_owned()));
    }

    // Old clients do not know that a split, or the announcement of a merge, begins an interval.
    let epoch = v.osd.map.epoch.next();
    pool.last_force_op_resend_preluminous = epoch;
    if n < pool.pg_num {
        pool.last_force_op_resend_prenautilus = epoch;
    }

    pool.pg_num = pool.pg_num.max(n);
    pool.pg_num_pending = n;
    Ok(())
}
