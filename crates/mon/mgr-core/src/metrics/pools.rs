//! Pools with their space and traffic, and the states of PGs.

use super::page::Page;
use crate::pgmap::PgMap;
use crate::shards;
use crate::space::pool_space;
use std::collections::BTreeMap;
use types::PoolId;
use types::osdmap::OsdMap;
use types::pgstat::pg_state;
use types::pool::{PoolOpt, opt};

/// PG states that stock's exporter counts, each by pool.
const STATES: [&str; 34] = [
    "unknown",
    "wait",
    "laggy",
    "premerge",
    "failed_repair",
    "active",
    "clean",
    "down",
    "recovery_unfound",
    "backfill_unfound",
    "scrubbing",
    "degraded",
    "inconsistent",
    "peering",
    "repair",
    "recovering",
    "forced_recovery",
    "backfill_wait",
    "incomplete",
    "stale",
    "remapped",
    "deep",
    "backfilling",
    "forced_backfill",
    "backfill_toofull",
    "recovery_wait",
    "recovery_toofull",
    "undersized",
    "activating",
    "peered",
    "snaptrim",
    "snaptrim_wait",
    "snaptrim_error",
    "creating",
];

/// Space of the cluster and of each pool.
pub fn pools(p: &mut Page, pgmap: &PgMap, m: &OsdMap) {
    let sum = pgmap.osd_sum();
    let df = |what: &str| format!("DF {what}");
    p.gauge("cluster_total_bytes", &df("total_bytes"), &[], sum.total as f64);
    p.gauge("cluster_total_used_bytes", &df("total_used_bytes"), &[], sum.used() as f64);
    p.gauge("cluster_total_used_raw_bytes", &df("total_used_raw_bytes"), &[], sum.used_raw() as f64);

    for (id, pool) in m.pools.iter() {
        let num = id.to_string();
        let l = [("pool_id", num.as_str())];
        let name = m.pool_name(*id).unwrap_or("");
        let kind = if pool.is_erasure() { "erasure" } else { "replicated" };

        let description = match shards::data_shards(m, pool) {
            k if pool.is_erasure() => format!("ec:{k}+{}", pool.size.saturating_sub(k)),
            _ => format!("replica:{}", pool.size),
        };
        let compression_mode = match pool.opts.0.get(&opt::COMPRESSION_MODE) {
            Some(PoolOpt::Str(mode)) => mode.as_str(),
            _ => "none",
        };
        let labels = [
            ("pool_id", num.as_str()),
            ("name", name),
            ("type", kind),
            ("description", description.as_str()),
            ("compression_mode", compression_mode),
        ];
        p.untyped("pool_metadata", "POOL Metadata", &labels, 1.0);

        let s = pgmap.pool_stat(*id).stats.sum;
        let space = pool_space(pgmap, m, *id);
        let mut g = |n: &str, v: f64| p.gauge(&format!("pool_{n}"), &format!("DF pool {n}"), &l, v);
        g("stored", space.stored as f64);
        g("stored_raw", space.stored_raw as f64);
        g("max_avail", space.avail as f64);
        g("avail_raw", space.raw_avail as f64);

        g("bytes_used", space.used as f64);
        g("compress_bytes_used", space.compressed_used as f64);
        g("compress_under_bytes", space.compressed_original as f64);
        g("percent_used", space.percent.into());
        g("objects", s.num_objects.max(0) as f64);
        g("num_objects_recovered", s.num_objects_recovered.max(0) as f64);
        g("num_bytes_recovered", s.num_bytes_recovered.max(0) as f64);
        g("dirty", s.num_objects_dirty.max(0) as f64);
        g("quota_bytes", pool.quota_max_bytes as f64);
        g("quota_objects", pool.quota_max_objects as f64);

        let mut c = |n: &str, v: f64| p.counter(&format!("pool_{n}"), &format!("DF pool {n}"), &l, v);
        c("rd", s.num_rd.max(0) as f64);
        c("rd_bytes", s.num_rd_kb.max(0) as f64 * 1024.0);
        c("wr", s.num_wr.max(0) as f64);
        c("wr_bytes", s.num_wr_kb.max(0) as f64 * 1024.0);

        // (Stock calls the label so in this one.)
        let own = [("poolid", num.as_str())];
        let repaired = s.num_objects_repaired.max(0) as f64;
        p.counter("pool_objects_repaired", "Number of objects repaired in a pool", &own, repaired);

        let r = pgmap.pool_rates(*id);
        for (n, v) in [
            ("recovering_objects_per_sec", r.rec_objects),
            ("recovering_bytes_per_sec", r.rec_bytes),
            ("recovering_keys_per_sec", r.rec_keys),
        ] {
            p.gauge(&format!("pool_{n}"), &format!("OSD pool stats: {n}"), &l, v as f64);
        }
    }
}

/// PGs of each pool by state, and objects that are not where they should be.
pub fn pgs(p: &mut Page, pgmap: &PgMap, m: &OsdMap) {
    let mut by: BTreeMap<PoolId, (u64, BTreeMap<&str, u64>)> = BTreeMap::new();
    for id in m.pools.keys() {
        by.entry(*id).or_default();
    }

    for (pg, s) in &pgmap.pgs {
        let (total, states) = by.entry(pg.pool).or_default();
        *total += 1;
        let name = pg_state::name(s.state);
        for state in name.split('+') {
            if let Some(known) = STATES.iter().find(|n| **n == state) {
                *states.entry(known).or_insert(0) += 1;
            }
        }
    }

    for (id, (total, states)) in by {
        let num = id.to_string();
        let l = [("pool_id", num.as_str())];
        p.gauge("pg_total", "PG Total Count per Pool", &l, total as f64);
        for name in STATES {
            let n = states.get(name).copied().unwrap_or(0);
            p.gauge(&format!("pg_{name}"), &format!("PG {name} per Pool"), &l, n as f64);
        }
    }

    let sum = pgmap.total();
    for (n, v) in [
        ("num_objects_degraded", sum.num_objects_degraded),
        ("num_objects_misplaced", sum.num_objects_misplaced),
        ("num_objects_unfound", sum.num_objects_unfound),
    ] {
        p.gauge(n, &format!("{} objects", n.trim_start_matches("num_objects_")), &[], v.max(0) as f64);
    }
}
