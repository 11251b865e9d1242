//! `osd tier *`. A pool can be named the tier of another, and that taken back; that pools are so related is
//! all that follows from it. What would send clients' operations through a cache (an overlay, a cache mode)
//! is refused: no OSD here promotes or flushes.

use crate::osd;
use crate::osd::commands::map::pool_arg;
use crate::run::Run::{self, Across, Osd, Read};
use crate::state::{PendingState, View};
use crate::volatile::VolatileState;
use command::{Answer, CommandRequest, done, fail, need};
use types::pool::{PgPool, PoolType};
use types::{Errno, PoolId};

pub(crate) const COMMANDS: &[(&str, Run)] = &[
    ("osd tier add", Across(add)),
    ("osd tier rm", Osd(rm)),
    ("osd tier remove", Osd(rm)),
    ("osd tier cache-mode", Read(absent)),
    ("osd tier set-overlay", Read(absent)),
    ("osd tier rm-overlay", Osd(rm_overlay)),
    ("osd tier remove-overlay", Osd(rm_overlay)),
    ("osd tier add-cache", Read(absent)),
];

type Pool = (PoolId, String, PgPool);

fn pools(osd: &osd::Pending<'_>, a: &CommandRequest) -> Result<(Pool, Pool), (Errno, String)> {
    let (base, base_name) = pool_arg(osd, a)?;
    let tier_name = need(a, "tierpool")?;
    let m = osd.peek();
    let Some(tier) = m.pool_by_name(&tier_name) else {
        return Err((Errno::ENOENT, format!("unrecognized pool '{tier_name}'")));
    };

    let get = |id| m.pool(id).cloned().unwrap_or_default();
    Ok(((base, base_name, get(base)), (tier, tier_name, get(tier))))
}

fn name_of(osd: &osd::Pending<'_>, id: i64) -> String {
    osd.peek().pool_name(PoolId(id)).unwrap_or_default().to_owned()
}

fn add(v: &View, volatile: &VolatileState, d: &mut PendingState<'_>, a: &CommandRequest) -> Answer {
    let ((base, base_name, b), (tier, tier_name, t)) = pools(&d.osd, a)?;
    let yes = format!("pool '{tier_name}' is now (or already was) a tier of '{base_name}'");
    let many = "multiple tiers are not yet supported.";
    if base == tier {
        // (Stock 16.2.15 makes a pool its own tier.)
        return fail(Errno::EINVAL, format!("pool '{tier_name}' cannot be a tier of itself"));
    }

    if t.tier_of == base.0 {
        return done(yes);
    }
    if b.is_tier() {
        let of = name_of(&d.osd, b.tier_of);
        return fail(Errno::EINVAL, format!("pool '{base_name}' is already a tier of '{of}', {many}"));
    }

    if t.has_tiers() {
        let own: String = t.tiers.iter().map(|i| format!("'{}',", name_of(&d.osd, *i as i64))).collect();
        return fail(Errno::EINVAL, format!("pool '{tier_name}' has following tier(s) already:{own} {many}"));
    }

    if t.is_tier() {
        let of = name_of(&d.osd, t.tier_of);
        return fail(Errno::EINVAL, format!("tier pool '{tier_name}' is already a tier of '{of}'"));
    }
    if d.mds.peek().pool_in_use(tier.0) {
        return fail(Errno::EBUSY, format!("pool '{tier_name}' is in use by CephFS"));
    }

    let forced = a.text("force_nonempty") == "--force-nonempty";
    if volatile.manager.pgmap.pool_sum(tier).num_objects != 0 && !forced {
        return fail(
            Errno::ENOTEMPTY,
            format!("tier pool '{tier_name}' is not empty; --force-nonempty to force"),
        );
    }

    if t.kind == PoolType::Erasure {
        let why = format!("tier pool '{tier_name}' is an ec pool, which cannot be a tier");
        return fail(Errno::EOPNOTSUPP, why);
    }
    if !t.removed_snaps.is_empty() || !t.snaps.is_empty() {
        let why = "has snapshot state; it cannot be added as a tier without breaking the pool";
        return fail(Errno::ENOTEMPTY, format!("tier pool '{tier_name}' {why}"));
    }

    let next_epoch = v.osd.map.epoch.next();
    if let Some(p) = d.osd.pool_mut(base) {
        p.tiers.insert(tier.0 as u64);
        // Clients ask again whom to send to.
        p.last_force_op_resend = next_epoch;
        p.last_force_op_resend_prenautilus = next_epoch;
        p.last_force_op_resend_preluminous = next_epoch;
    }

    if let Some(p) = d.osd.pool_mut(tier) {
        p.tier_of = base.0;
    }

    done(yes)
}

fn rm(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let ((base, base_name, b), (tier, tier_name, t)) = pools(osd, a)?;
    if b.tiers.contains(&(tier.0 as u64)) || t.tier_of == base.0 {
        if let Some(p) = osd.pool_mut(base) {
            p.tiers.remove(&(tier.0 as u64));
        }
        if let Some(p) = osd.pool_mut(tier) {
            p.tier_of = -1;
            p.read_tier = -1;
            p.write_tier = -1;
        }
    }

    done(format!("pool '{tier_name}' is now (or already was) not a tier of '{base_name}'"))
}

fn rm_overlay(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let (id, name) = pool_arg(osd, a)?;
    let set = osd.peek().pool(id).is_some_and(|p| p.read_tier >= 0 || p.write_tier >= 0);
    if set {
        return unsupported(a);
    }
    done(format!("there is now (or already was) no overlay for '{name}'"))
}

fn absent(_: &View, a: &CommandRequest) -> Answer {
    unsupported(a)
}

fn unsupported(a: &CommandRequest) -> Answer {
    fail(
        Errno::EOPNOTSUPP,
        format!("'{}': cache tiers are not supported, OSDs neither promote nor flush", a.prefix),
    )
}

/// Why a pool that is a tier, or has tiers, cannot be removed.
pub(crate) fn in_use(osd: &osd::Pending<'_>, id: PoolId, name: &str) -> Result<(), String> {
    let m = osd.peek();
    match m.pool(id) {
        Some(p) if p.is_tier() => Err(format!("pool '{name}' is a tier of '{}'", name_of(osd, p.tier_of))),
        Some(p) if p.has_tiers() => {
            let tiers: String = p.tiers.iter().map(|t| format!(" {}", name_of(osd, *t as i64))).collect();
            Err(format!("pool '{name}' has tiers{tiers}"))
        }
        _ => Ok(()),
    }
}
