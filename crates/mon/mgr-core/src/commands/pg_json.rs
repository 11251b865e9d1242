//! PGs, pools and OSDs as JSON: the parts of `pg dump`.
//!
//! Fields and their order are those of stock's `dump` methods, which the functions name.

use crate::pgmap::PgMap;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use types::osdmap::OsdMap;
use types::osdstat::{HbPingTime, PingTimes};
use types::pgstat::{ObjectStatSum, OsdStat, PgShard, PgStat, PoolStat, StoreStatfs, pg_state};
use types::{OsdId, PgId, PoolId, Utime};

pub(super) fn nums(osds: &[OsdId]) -> Vec<i32> {
    osds.iter().map(|o| o.0).collect()
}

/// `object_stat_sum_t::dump`.
fn sum_json(s: &ObjectStatSum) -> Value {
    json!({
        "num_bytes": s.num_bytes, "num_objects": s.num_objects, "num_object_clones": s.num_object_clones,
        "num_object_copies": s.num_object_copies,
        "num_objects_missing_on_primary": s.num_objects_missing_on_primary,
        "num_objects_missing": s.num_objects_missing, "num_objects_degraded": s.num_objects_degraded,
        "num_objects_misplaced": s.num_objects_misplaced, "num_objects_unfound": s.num_objects_unfound,
        "num_objects_dirty": s.num_objects_dirty, "num_whiteouts": s.num_whiteouts, "num_read": s.num_rd,
        "num_read_kb": s.num_rd_kb, "num_write": s.num_wr, "num_write_kb": s.num_wr_kb,
        "num_scrub_errors": s.num_scrub_errors, "num_shallow_scrub_errors": s.num_shallow_scrub_errors,
        "num_deep_scrub_errors": s.num_deep_scrub_errors, "num_objects_recovered": s.num_objects_recovered,
        "num_bytes_recovered": s.num_bytes_recovered, "num_keys_recovered": s.num_keys_recovered,
        "num_objects_omap": s.num_objects_omap, "num_objects_hit_set_archive": s.num_objects_hit_set_archive,
        "num_bytes_hit_set_archive": s.num_bytes_hit_set_archive, "num_flush": s.num_flush,
        "num_flush_kb": s.num_flush_kb, "num_evict": s.num_evict, "num_evict_kb": s.num_evict_kb,
        "num_promote": s.num_promote, "num_flush_mode_high": s.num_flush_mode_high,
        "num_flush_mode_low": s.num_flush_mode_low, "num_evict_mode_some": s.num_evict_mode_some,
        "num_evict_mode_full": s.num_evict_mode_full, "num_objects_pinned": s.num_objects_pinned,
        "num_legacy_snapsets": s.num_legacy_snapsets, "num_large_omap_objects": s.num_large_omap_objects,
        "num_objects_manifest": s.num_objects_manifest, "num_omap_bytes": s.num_omap_bytes,
        "num_omap_keys": s.num_omap_keys, "num_objects_repaired": s.num_objects_repaired,
    })
}

/// `store_statfs_t::dump`.
fn statfs_json(s: &StoreStatfs) -> Value {
    json!({
        "total": s.total, "available": s.available, "internally_reserved": s.internally_reserved,
        "allocated": s.allocated, "data_stored": s.data_stored, "data_compressed": s.data_compressed,
        "data_compressed_allocated": s.data_compressed_allocated,
        "data_compressed_original": s.data_compressed_original, "omap_allocated": s.omap_allocated,
        "internal_metadata": s.internal_metadata,
    })
}

/// Comma-separated, as stock prints sets.
fn shards(set: &BTreeSet<PgShard>) -> String {
    set.iter().map(PgShard::to_string).collect::<Vec<_>>().join(",")
}

/// `pg_stat_t::dump` with the id in front.
pub(super) fn pg_json(pg: PgId, s: &PgStat) -> Value {
    let t = |t: Utime| t.to_string();
    let v = |v: types::EVersion| v.to_string();
    let whole: Vec<String> = s.avail_no_missing.iter().map(PgShard::to_string).collect();
    let places: Vec<Value> =
        s.object_location_counts.iter().map(|(at, n)| json!({"shards": shards(at), "objects": n})).collect();

    // (Snapshot ids are printed in hexadecimal, and the length counts as one.)
    let purged: Vec<Value> = s
        .purged_snaps
        .iter()
        .map(|(start, length)| json!({"start": format!("{start:x}"), "length": format!("{length:x}")}))
        .collect();

    json!({
        "pgid": pg.to_string(), "version": v(s.version), "reported_seq": s.reported_seq,
        "reported_epoch": s.reported_epoch.0, "state": pg_state::name(s.state), "last_fresh": t(s.last_fresh),
        "last_change": t(s.last_change), "last_active": t(s.last_active), "last_peered": t(s.last_peered),
        "last_clean": t(s.last_clean), "last_became_active": t(s.last_became_active),
        "last_became_peered": t(s.last_became_peered), "last_unstale": t(s.last_unstale),
        "last_undegraded": t(s.last_undegraded), "last_fullsized": t(s.last_fullsized),
        "mapping_epoch": s.mapping_epoch.0, "log_start": v(s.log_start),
        "ondisk_log_start": v(s.ondisk_log_start), "created": s.created.0,
        "last_epoch_clean": s.last_epoch_clean.0, "parent": s.parent.to_string(),
        "parent_split_bits": s.parent_split_bits, "last_scrub": v(s.last_scrub),
        "last_scrub_stamp": t(s.last_scrub_stamp), "last_deep_scrub": v(s.last_deep_scrub),
        "last_deep_scrub_stamp": t(s.last_deep_scrub_stamp),
        "last_clean_scrub_stamp": t(s.last_clean_scrub_stamp), "log_size": s.log_size,
        "ondisk_log_size": s.ondisk_log_size, "stats_invalid": s.stats_invalid,
        "dirty_stats_invalid": s.dirty_stats_invalid, "omap_stats_invalid": s.omap_stats_invalid,
        "hitset_stats_invalid": s.hitset_stats_invalid,
        "hitset_bytes_stats_invalid": s.hitset_bytes_stats_invalid, "pin_stats_invalid": s.pin_stats_invalid,
        "manifest_stats_invalid": s.manifest_stats_invalid, "snaptrimq_len": s.snaptrimq_len,
        "stat_sum": sum_json(&s.stats.sum), "up": nums(&s.up), "acting": nums(&s.acting),
        "avail_no_missing": whole, "object_location_counts": places, "blocked_by": nums(&s.blocked_by),
        "up_primary": s.up_primary.0, "acting_primary": s.acting_primary.0, "purged_snaps": purged,
    })
}

/// `osd_alerts_t`, a line each.
fn alerts(s: &OsdStat) -> Vec<String> {
    let of = |(osd, all): (&OsdId, &BTreeMap<String, String>)| -> Vec<String> {
        all.iter().map(|(code, text)| format!(" osd: {} {code}:{text}", osd.0)).collect()
    };
    s.os_alerts.iter().flat_map(of).collect()
}

/// `osd_stat_t::dump_ping_time`: milliseconds.
fn ping_times(s: &OsdStat) -> Vec<Value> {
    let ms = |us: u32| f64::from(us) / 1000.0;
    let spans = |t: [u32; 3]| json!({"1min": ms(t[0]), "5min": ms(t[1]), "15min": ms(t[2])});
    let one = |name: &str, t: &PingTimes| {
        json!({
            "interface": name, "average": spans(t.average), "min": spans(t.min), "max": spans(t.max),
            "last": ms(t.last),
        })
    };

    let entry = |(osd, p): (&OsdId, &HbPingTime)| {
        let mut interfaces = vec![one("back", &p.back)];
        if p.front.average[0] != 0 {
            interfaces.push(one("front", &p.front));
        }
        let last = Utime { sec: p.last_update, nsec: 0 }.ctime();
        json!({"osd": osd.0, "last update": last, "interfaces": interfaces})
    };
    s.hb_pingtime.iter().map(entry).collect()
}

pub(super) fn osd_json(osd: Option<OsdId>, s: &OsdStat) -> Value {
    let mut m = Map::new();
    if let Some(o) = osd {
        m.insert("osd".into(), o.0.into());
    }

    let f = &s.statfs;
    let kb = |b: u64| b / 1024;
    let rest = json!({
        "up_from": s.up_from.0, "seq": s.seq, "num_pgs": s.num_pgs, "num_osds": s.num_osds,
        "num_per_pool_osds": s.num_per_pool_osds, "num_per_pool_omap_osds": s.num_per_pool_omap_osds,
        "kb": kb(f.total), "kb_used": kb(f.used_raw()), "kb_used_data": kb(f.allocated.max(0) as u64),
        "kb_used_omap": kb(f.omap_allocated.max(0) as u64),
        "kb_used_meta": kb(f.internal_metadata.max(0) as u64), "kb_avail": kb(f.available),
        "statfs": statfs_json(f), "hb_peers": nums(&s.hb_peers), "snap_trim_queue_len": s.snap_trim_queue_len,
        "num_snap_trimming": s.num_snap_trimming, "num_shards_repaired": s.num_shards_repaired,
        "op_queue_age_hist": {"histogram": s.op_queue_age_hist, "upper_bound": 1},
        "perf_stat": {
            "commit_latency_ms": s.commit_latency_ns / 1_000_000,
            "apply_latency_ms": s.apply_latency_ns / 1_000_000, "commit_latency_ns": s.commit_latency_ns,
            "apply_latency_ns": s.apply_latency_ns,
        },
        "alerts": alerts(s), "network_ping_times": ping_times(s),
    });

    if let Value::Object(r) = rest {
        m.extend(r);
    }

    Value::Object(m)
}

pub(super) fn osd_total(pgmap: &PgMap) -> OsdStat {
    let mut t = OsdStat::default();
    pgmap.osds.values().for_each(|s| t.add(s));
    t
}

pub(super) fn pool_sum_json(p: &PoolStat) -> Map<String, Value> {
    let v = json!({
        "stat_sum": sum_json(&p.stats.sum), "store_stats": statfs_json(&p.store_stats),
        "log_size": p.log_size, "ondisk_log_size": p.ondisk_log_size, "up": p.up, "acting": p.acting,
        "num_store_stats": p.num_store_stats,
    });

    match v {
        Value::Object(m) => m,
        _ => Map::new(),
    }
}

pub(super) fn total_stat(pgmap: &PgMap) -> PoolStat {
    let mut t = PoolStat::default();
    for s in pgmap.pgs.values() {
        t.stats.sum.add(&s.stats.sum);
        t.log_size = t.log_size.wrapping_add(s.log_size);
        t.ondisk_log_size = t.ondisk_log_size.wrapping_add(s.ondisk_log_size);
        t.up += s.up.len() as i32;
        t.acting += s.acting.len() as i32;
    }

    t
}

pub(super) fn pools_json(pgmap: &PgMap, map: &OsdMap) -> Vec<Value> {
    let ids: Vec<PoolId> = map.pools.keys().rev().copied().collect();
    ids.into_iter()
        .map(|id| {
            let mut m = Map::new();
            m.insert("poolid".into(), id.0.into());
            m.insert("num_pg".into(), pgmap.pool_pgs(id).count().into());
            m.extend(pool_sum_json(&pgmap.pool_stat(id)));
            Value::Object(m)
        })
        .collect()
}

pub(super) fn pg_list(pgmap: &PgMap) -> Vec<(&PgId, &PgStat)> {
    pgmap.pgs.iter().rev().map(|(pg, s)| (pg, &**s)).collect()
}

pub(super) fn all_json(pgmap: &PgMap, map: &OsdMap) -> Value {
    let osds: Vec<Value> = pgmap.osds.iter().rev().map(|(o, s)| osd_json(Some(*o), s)).collect();
    let pgs: Vec<Value> = pg_list(pgmap).into_iter().map(|(p, s)| pg_json(*p, s)).collect();
    let (sum, over) = pgmap.delta();
    let mut growth = PoolStat::default();
    growth.stats.sum = sum;
    let mut delta = pool_sum_json(&growth);
    delta.insert("stamp_delta".into(), format!("{}.{:06}", over.as_secs(), over.subsec_micros()).into());

    let fs: Vec<Value> = pgmap
        .pool_statfs
        .iter()
        .map(|((p, o), s)| {
            let mut m = Map::new();
            m.insert("poolid".into(), p.0.into());
            m.insert("osd".into(), o.0.into());
            if let Value::Object(r) = statfs_json(s) {
                m.extend(r);
            }
            Value::Object(m)
        })
        .collect();

    json!({
        "version": pgmap.version, "stamp": pgmap.stamp.to_string(), "last_osdmap_epoch": 0, "last_pg_scan": 0,
        "pg_stats_sum": pool_sum_json(&total_stat(pgmap)), "osd_stats_sum": osd_json(None, &osd_total(pgmap)),
        "pg_stats_delta": delta, "pg_stats": pgs, "pool_stats": pools_json(pgmap, map), "osd_stats": osds,
        "pool_statfs": fs,
    })
}
