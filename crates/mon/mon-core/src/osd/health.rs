//! Health of OSDs and pools, as far as the OSDMap tells of it. Codes and texts are stock's.

use super::flags::flag_names;
use super::mixed::mixed_pools;
use super::spread::unspread_pools;
use crate::state::View;
use mgr_core::pgmap::PgMap;
use std::collections::{BTreeMap, BTreeSet};
use types::OsdId;
use types::osdmap::{flag, state};
use types::pool::flag as pool_flag;
use types::servicemap::{HealthCheckMap, HealthStatus};

/// OSDs and pools that are not well.
pub(crate) fn checks(v: &View, pgs: &PgMap, b: &mut HealthCheckMap) {
    osd_checks(v, b);
    full_checks(v, b);
    flag_checks(v, b);
    pool_checks(v, pgs, b);
}

fn plural(n: usize, one: &str, many: &str) -> String {
    if n == 1 { one.to_owned() } else { many.to_owned() }
}

fn osd_checks(v: &View, b: &mut HealthCheckMap) {
    let m = &v.osd.map;
    let crush = &m.crush;
    let down: BTreeSet<OsdId> =
        m.osds().filter(|o| m.is_down(*o) && m.is_in(*o) && m.state_of(*o) & state::NEW == 0).collect();
    if m.num_osds() == 0 {
        // Stock says so by TOO_FEW_OSDS alone.
    } else if !down.is_empty() {
        let mut hosts_down: BTreeMap<i32, (String, Vec<OsdId>)> = BTreeMap::new();
        let mut detail = Vec::new();
        for o in &down {
            let mut loc = Vec::new();
            let mut at = o.0;
            while let Some(p) = crush.parent(at) {
                let kind = crush.bucket(p).map_or(0, |b| i32::from(b.kind));
                loc.push((
                    kind,
                    format!("{}={}", crush.type_name(kind).unwrap_or_default(), crush.shown_name(p)),
                ));

                let below = crush.devices_under(p);
                if below.iter().all(|d| !m.exists(OsdId(*d)) || !m.is_up(OsdId(*d))) && kind > 0 {
                    hosts_down
                        .entry(p)
                        .or_insert_with(|| (crush.type_name(kind).unwrap_or_default().to_owned(), Vec::new()))
                        .1
                        .push(*o);
                }

                at = p;
            }

            loc.sort_by_key(|(k, _)| std::cmp::Reverse(*k));
            let loc: Vec<String> = loc.into_iter().map(|(_, t)| t).collect();
            detail.push(format!("osd.{o} ({}) is down", loc.join(",")));
        }

        let n = down.len();
        b.add("OSD_DOWN", HealthStatus::Warn, format!("{n} osds down"), n, detail);
        let mut by_type: BTreeMap<String, Vec<(i32, usize)>> = BTreeMap::new();
        for (id, (kind, osds)) in hosts_down {
            by_type.entry(kind).or_default().push((id, osds.len()));
        }

        for (kind, buckets) in by_type {
            let osds: usize = buckets.iter().map(|(_, n)| n).sum();
            let n = buckets.len();
            let detail = buckets
                .iter()
                .map(|(id, n)| {
                    let mut loc: Vec<String> =
                        crush.location(*id).into_iter().map(|(t, v)| format!("{t}={v}")).collect();
                    loc.reverse();
                    format!("{kind} {} ({}) ({n} osds) is down", crush.shown_name(*id), loc.join(","))
                })
                .collect();

            let summary = format!("{n} {kind}{} ({osds} osds) down", plural(n, "", "s"));
            b.add(&format!("OSD_{}_DOWN", kind.to_uppercase()), HealthStatus::Warn, summary, n, detail);
        }
    }

    let want = v.cfg.settings.num("osd_pool_default_size") as usize;
    if v.cfg.settings.flag("mon_warn_on_osd_down_out_interval_zero")
        && v.cfg.settings.num("mon_osd_down_out_interval") == 0.0
    {
        b.add(
            "OSD_NO_DOWN_OUT_INTERVAL",
            HealthStatus::Warn,
            format!("mon_osd_down_out_interval = 0 on mon.{}, automatic out marking is disabled", v.cfg.name),
            0,
            Vec::new(),
        );
    }

    if m.num_osds() < want {
        let n = m.num_osds();
        let text = format!("OSD count {n} < osd_pool_default_size {want}");
        b.add("TOO_FEW_OSDS", HealthStatus::Warn, text, want - n, Vec::new());
    }
}

fn full_checks(v: &View, b: &mut HealthCheckMap) {
    let m = &v.osd.map;
    let failsafe = v.cfg.settings.num("osd_failsafe_full_ratio") as f32;
    let mut full = m.full_ratio;
    let mut back = m.backfillfull_ratio;

    let near = m.nearfull_ratio;
    let g = command::print::stringify_f32;
    let mut out_of_order = Vec::new();
    if back < near {
        out_of_order.push(format!(
            "backfillfull_ratio ({}) < nearfull_ratio ({}), increased",
            g(back),
            g(near)
        ));
        back = near;
    }

    if full < back {
        out_of_order.push(format!("full_ratio ({}) < backfillfull_ratio ({}), increased", g(full), g(back)));
        full = back;
    }

    if failsafe > 0.0 && failsafe < full {
        out_of_order.push(format!(
            "osd_failsafe_full_ratio ({}) < full_ratio ({}), increased",
            g(failsafe),
            g(full)
        ));
    }

    if !out_of_order.is_empty() {
        b.add(
            "OSD_OUT_OF_ORDER_FULL",
            HealthStatus::Err,
            "full ratio(s) out of order".into(),
            0,
            out_of_order,
        );
    }

    let having = |bit: u32, not: u32| -> Vec<OsdId> {
        m.osds().filter(|o| m.state_of(*o) & bit != 0 && m.state_of(*o) & not == 0).collect()
    };

    let mut level = |code: &str, sev, osds: Vec<OsdId>, label: &str, is: &str| {
        if osds.is_empty() {
            return;
        }
        let n = osds.len();
        let detail = osds.iter().map(|o| format!("osd.{o} is {is}")).collect();
        b.add(code, sev, format!("{n} {label} osd(s)"), n, detail);
    };

    level("OSD_FULL", HealthStatus::Err, having(state::FULL, 0), "full", "full");
    level(
        "OSD_BACKFILLFULL",
        HealthStatus::Warn,
        having(state::BACKFILLFULL, state::FULL),
        "backfillfull",
        "backfill full",
    );

    level(
        "OSD_NEARFULL",
        HealthStatus::Warn,
        having(state::NEARFULL, state::FULL | state::BACKFILLFULL),
        "nearfull",
        "near full",
    );
}

fn flag_checks(v: &View, b: &mut HealthCheckMap) {
    const WARN: u32 = flag::PAUSERD
        | flag::PAUSEWR
        | flag::NOUP
        | flag::NODOWN
        | flag::NOIN
        | flag::NOOUT
        | flag::NOBACKFILL
        | flag::NORECOVER
        | flag::NOSCRUB
        | flag::NODEEP_SCRUB
        | flag::NOTIERAGENT
        | flag::NOSNAPTRIM
        | flag::NOREBALANCE
        | flag::FULL;

    let m = &v.osd.map;
    if m.flags & WARN != 0 {
        let names = flag_names(m.flags & WARN);
        let count = names.len();
        b.add("OSDMAP_FLAGS", HealthStatus::Warn, format!("{names} flag(s) set"), count, Vec::new());
    }

    let bits = state::NOUP | state::NODOWN | state::NOIN | state::NOOUT;
    let detail: Vec<String> = m
        .osds()
        .filter(|o| m.state_of(*o) & bits != 0)
        .map(|o| format!("osd.{o} has flags {}", state::names(m.state_of(o) & bits).join(",")))
        .chain(m.crush_node_flags.iter().map(|(id, f)| {
            let kind = m.crush.bucket(*id).map_or(0, |b| i32::from(b.kind));
            let kind = m.crush.type_name(kind).unwrap_or_default();
            let name = m.crush.shown_name(*id);
            format!("{kind} {name} has flags {}", state::names(f & bits).join(","))
        }))
        .chain(m.device_class_flags.iter().map(|(id, f)| {
            let name = m.crush.class_name.get(id).cloned().unwrap_or_default();
            format!("device class '{name}' has flags {}", state::names(f & bits).join(","))
        }))
        .collect();

    if !detail.is_empty() {
        let n = detail.len();
        let text =
            format!("{n} OSDs or CRUSH {{nodes, device-classes}} have {{NOUP,NODOWN,NOIN,NOOUT}} flags set");
        b.add("OSD_FLAGS", HealthStatus::Warn, text, n, detail);
    }
}

fn pool_checks(v: &View, pgs: &PgMap, b: &mut HealthCheckMap) {
    let m = &v.osd.map;
    let name = |id| m.pool_name(id).unwrap_or_default().to_owned();
    let mut set = Vec::new();
    let mut detail = Vec::new();
    let bits = [(pool_flag::NOSCRUB, "noscrub"), (pool_flag::NODEEP_SCRUB, "nodeep-scrub")];
    for (bit, label) in bits {
        set.extend(m.pools.values().any(|p| p.flags & bit != 0).then_some(label));
    }

    for (id, p) in m.pools.iter() {
        let has = bits.iter().filter(|(bit, _)| p.flags & bit != 0);
        detail.extend(has.map(|(_, label)| format!("Pool {} has {label} flag", name(*id))));
    }

    if !set.is_empty() {
        let text = format!("Some pool(s) have the {} flag(s) set", set.join(", "));
        // No warning, with stock neither.
        b.add("POOL_SCRUB_FLAGS", HealthStatus::Ok, text, 0, detail);
    }

    let mixed = mixed_pools(v);
    if !mixed.is_empty() {
        let text = format!("{} pool(s) are placed on OSDs of loligo and of stock Ceph together", mixed.len());
        b.add("POOL_MIXED_OSDS", HealthStatus::Warn, text, mixed.len(), mixed);
    }

    if v.cfg.settings.flag("mon_warn_on_pool_no_redundancy") {
        let unspread = unspread_pools(v);
        if !unspread.is_empty() {
            let text = format!("{} pool(s) can keep all replicas of an object on one host", unspread.len());
            b.add("POOL_REPLICAS_SHARE_HOST", HealthStatus::Warn, text, unspread.len(), unspread);
        }

        let thin: Vec<String> = m
            .pools
            .iter()
            .filter(|(_, p)| p.size == 1 && !p.is_erasure())
            .map(|(id, _)| format!("pool '{}' has no replicas configured", name(*id)))
            .collect();

        if !thin.is_empty() {
            let n = thin.len();
            b.add(
                "POOL_NO_REDUNDANCY",
                HealthStatus::Warn,
                format!("{n} pool(s) have no replicas configured"),
                n,
                thin,
            );
        }
    }

    if v.cfg.settings.flag("mon_warn_on_pool_no_app") && !v.mgr.external {
        let mut detail: Vec<String> = m
            .pools
            .iter()
            .filter(|(id, p)| p.application_metadata.is_empty() && pgs.pool_sum(**id).num_objects > 0)
            .map(|(id, _)| format!("application not enabled on pool '{}'", name(*id)))
            .collect();

        if !detail.is_empty() {
            let n = detail.len();
            detail.push(
                "use 'ceph osd pool application enable <pool-name> <app-name>', where <app-name> is 'cephfs', 'rbd', 'rgw', or freeform \
                 for custom applications."
                    .into(),
            );

            b.add(
                "POOL_APP_NOT_ENABLED",
                HealthStatus::Warn,
                format!("{n} pool(s) do not have an application enabled"),
                n,
                detail,
            );
        }
    }

    let full: Vec<String> = m
        .pools
        .iter()
        .filter(|(_, p)| p.has_flag(types::pool::flag::FULL))
        .map(|(id, p)| {
            let quota = p.has_flag(types::pool::flag::FULL_QUOTA);
            format!(
                "pool '{}' is full ({})",
                name(*id),
                if quota { "running out of quota" } else { "no space" }
            )
        })
        .collect();

    if !full.is_empty() {
        let n = full.len();
        b.add("POOL_FULL", HealthStatus::Warn, format!("{n} pool(s) full"), n, full);
    }

    for (code, bit, label) in [
        ("POOL_BACKFILLFULL", types::pool::flag::BACKFILLFULL, "backfillfull"),
        ("POOL_NEARFULL", types::pool::flag::NEARFULL, "nearfull"),
    ] {
        let pools = m.pools.iter().filter(|(_, p)| p.has_flag(bit));
        let detail: Vec<String> = pools.map(|(id, _)| format!("pool '{}' is {label}", name(*id))).collect();
        if !detail.is_empty() {
            let n = detail.len();
            b.add(code, HealthStatus::Warn, format!("{n} pool(s) {label}"), n, detail);
        }
    }
}
