//! Space: raw space by device class, and pools with the free space that is left in them. `df` shows all of
//! it.
//!
//! Functions over [`PgMap`] and [`OsdMap`] alone, because the monitors answer from them too (`df`, `statfs`).

use crate::pgmap::PgMap;
use crate::shards;
use command::print::{Align, TextTable, byte_u, percentify, si_u};
use command::{Answer, CommandRequest, render};
use crush::to_f32;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::osdmap::OsdMap;
use types::pgstat::{ObjectStatSum, StoreStatfs};
use types::pool::PgPool;
use types::{OsdId, PoolId};

/// Copies that an object of the pool takes in raw space.
fn raw_factor(m: &OsdMap, pool: PoolId) -> f64 {
    m.pool(pool).map_or(1.0, |p| shards::raw_factor(m, p))
}

/// Raw space that can be filled before the first OSD of the pool's rule is full (`get_rule_avail`).
fn rule_avail(pgmap: &PgMap, m: &OsdMap, pool: PoolId) -> u64 {
    let Some(p) = m.pool(pool) else { return 0 };
    let Some(number) = m.pool_rule(p) else { return 0 };
    if let Some(reported) = pgmap.digest_rule_avail(number) {
        return reported;
    }

    let Some(rule) = m.crush.rule(number) else { return 0 };
    let mut weights: BTreeMap<i32, f64> = BTreeMap::new();
    for s in rule.steps.iter().filter(|s| s.op == crush::op::TAKE) {
        let below: BTreeSet<i32> = m.crush.devices_under(s.arg1).into_iter().collect();
        for d in below {
            let w = f64::from(to_f32(m.crush.item_weight(d).unwrap_or(0)));
            *weights.entry(d).or_insert(0.0) += w * f64::from(m.weight_of(OsdId(d))) / 65536.0;
        }
    }

    let sum: f64 = weights.values().sum();
    if sum <= 0.0 {
        return 0;
    }

    let mut min: Option<f64> = None;
    for (d, w) in weights.iter().filter(|(_, w)| **w > 0.0) {
        let Some(s) = pgmap.osds.get(&OsdId(*d)) else { continue };
        if s.statfs.total == 0 {
            continue;
        }
        let unusable = s.statfs.total as f64 * (1.0 - f64::from(m.full_ratio));
        let avail = (s.statfs.available as f64 - unusable).max(0.0);
        let proj = avail / (w / sum);
        min = Some(min.map_or(proj, |x: f64| x.min(proj)));
    }

    min.unwrap_or(0.0) as u64
}

/// Space of a pool, in bytes, as `df`, the metrics and `fs status` have it.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct PoolSpace {
    /// Written by clients: one copy.
    pub stored: u64,
    /// The omap's part of it.
    pub omap: u64,
    /// `stored`, times the copies that there are.
    pub stored_raw: u64,
    /// Allocated on all OSDs.
    pub used: u64,
    /// The omap's part of it.
    pub used_omap: u64,
    /// Of `used` and `raw_avail`, how much is used: 0 to 1.
    pub percent: f32,
    /// Bytes that clients can still write.
    pub avail: u64,
    /// Bytes that can still be allocated.
    pub raw_avail: u64,
    /// The part of `used` that holds compressed data.
    pub compressed_used: u64,
    /// The size of that data before compression, on all OSDs.
    pub compressed_original: u64,
}

/// The space of a pool (`PGMapDigest::dump_object_stat_sum`).
pub fn pool_space(pgmap: &PgMap, m: &OsdMap, pool: PoolId) -> PoolSpace {
    let s = pgmap.pool_stat(pool);
    let sum = &s.stats.sum;
    let store = &s.store_stats;
    let (per_pool, per_pool_omap) = pgmap.counts_pools();

    // Copies that are missing take nothing.
    let there = match sum.num_object_copies {
        all if all > 0 => (all.saturating_sub(sum.num_objects_degraded)).max(0) as f64 / all as f64,
        _ => 1.0,
    };

    let whole = raw_factor(m, pool);
    let factor = whole * there;
    let each = |raw: u64| if factor > 0.0 { (raw as f64 / factor) as u64 } else { 0 };
    let bytes = |n: i64| n.max(0) as u64;
    let (data, used_data) = if per_pool {
        // An object smaller than a stripe has more parity than the profile's ratio, which is no data.
        let is_erasure = m.pool(pool).is_some_and(PgPool::is_erasure);
        let most = if is_erasure { bytes(sum.num_bytes) } else { u64::MAX };
        (each(bytes(store.data_stored)).min(most), bytes(store.allocated))
    } else {
        // An OSD does not tell its space by pool: an estimate.
        (bytes(sum.num_bytes), (bytes(sum.num_bytes) as f64 * whole) as u64)
    };

    let (omap, used_omap) = match per_pool_omap {
        true => (each(bytes(store.omap_allocated)), bytes(store.omap_allocated)),
        false => (bytes(sum.num_omap_bytes), bytes(sum.num_omap_bytes)),
    };
    let stored = data.saturating_add(omap);
    let used = used_data.saturating_add(used_omap);

    let raw_avail = rule_avail(pgmap, m, pool);
    let percent = if used > 0 { used as f64 / (used as f64 + raw_avail as f64) } else { 0.0 };
    PoolSpace {
        stored,
        omap,
        stored_raw: (stored as f64 * factor) as u64,
        used,
        used_omap,
        percent: percent as f32,
        avail: each(raw_avail),
        raw_avail,
        compressed_used: bytes(store.data_compressed_allocated),
        compressed_original: bytes(store.data_compressed_original),
    }
}

/// Bytes that clients can still write to the pool when all copies are there (`get_pool_free_space`).
pub fn pool_free_bytes(pgmap: &PgMap, m: &OsdMap, pool: PoolId) -> u64 {
    (rule_avail(pgmap, m, pool) as f64 / raw_factor(m, pool).max(1.0)) as u64
}

fn ratio(s: &StoreStatfs) -> f64 {
    if s.total == 0 { 0.0 } else { s.used_raw() as f64 / s.total as f64 }
}

fn by_class(pgmap: &PgMap, m: &OsdMap) -> BTreeMap<String, StoreStatfs> {
    if let Some(d) = &pgmap.digest {
        return d.osd_sum_by_class.iter().map(|(class, s)| (class.clone(), s.statfs.clone())).collect();
    }

    let mut all: BTreeMap<String, StoreStatfs> = BTreeMap::new();
    for (o, s) in &pgmap.osds {
        if let Some(class) = m.crush.device_class(o.0).filter(|c| !c.is_empty()) {
            all.entry(class.to_owned()).or_default().add(&s.statfs);
        }
    }

    all
}

fn space_json(s: &StoreStatfs) -> Value {
    json!({
        "total_bytes": s.total, "total_avail_bytes": s.available, "total_used_bytes": s.used_raw(),
        "total_used_raw_bytes": s.used_raw(), "total_used_raw_ratio": f64::from(ratio(s) as f32),
    })
}

/// A pool in `df`.
struct Row<'a> {
    id: PoolId,
    name: &'a str,
    pgs: usize,
    /// Most objects and bytes that it may have; 0 for no limit.
    quota: [u64; 2],
    sum: ObjectStatSum,
    space: PoolSpace,
}

impl Row<'_> {
    fn objects(&self) -> u64 {
        self.sum.num_objects.max(0) as u64
    }
}

fn rows<'a>(pgmap: &PgMap, m: &'a OsdMap) -> Vec<Row<'a>> {
    let row = |(id, p): (&PoolId, &Arc<PgPool>)| Row {
        id: *id,
        name: m.pool_name(*id).unwrap_or_default(),
        pgs: pgmap.num_pool_pgs(*id),
        quota: [p.quota_max_objects, p.quota_max_bytes],
        sum: pgmap.pool_sum(*id),
        space: pool_space(pgmap, m, *id),
    };
    m.pools.iter().map(row).collect()
}

/// The command `df`.
pub fn df(pgmap: &PgMap, m: &OsdMap, a: &CommandRequest) -> Answer {
    let detail = a.text("detail") == "detail";
    let total = pgmap.osd_sum();
    let classes = by_class(pgmap, m);
    let rows = rows(pgmap, m);
    let mut stats = space_json(&total);
    let [all, per_pool, per_pool_omap] = pgmap.num_osds();
    stats["num_osds"] = all.into();
    stats["num_per_pool_osds"] = per_pool.into();
    stats["num_per_pool_omap_osds"] = per_pool_omap.into();

    let by: Map<String, Value> = classes.iter().map(|(k, s)| (k.clone(), space_json(s))).collect();
    let pools: Vec<Value> = rows.iter().map(|r| pool_json(r, detail)).collect();
    let v = json!({"stats": stats, "stats_by_class": by, "pools": pools});
    render(a, &v, || {
        let raw = raw_table(&total, &classes);
        format!("--- RAW STORAGE ---\n{raw} \n--- POOLS ---\n{}", pool_table(&rows, detail))
    })
}

fn pool_json(r: &Row<'_>, detail: bool) -> Value {
    let sum = &r.sum;
    let space = &r.space;
    let mut s = Map::new();
    let mut add = |name: &str, v: Value| drop(s.insert(name.to_owned(), v));
    add("stored", space.stored.into());

    if detail {
        add("stored_data", space.stored.saturating_sub(space.omap).into());
        add("stored_omap", space.omap.into());
    }

    add("objects", r.objects().into());
    add("kb_used", space.used.div_ceil(1024).into());
    add("bytes_used", space.used.into());
    if detail {
        add("data_bytes_used", space.used.saturating_sub(space.used_omap).into());
        add("omap_bytes_used", space.used_omap.into());
    }

    add("percent_used", json!(f64::from(space.percent)));
    add("max_avail", space.avail.into());
    if detail {
        add("quota_objects", r.quota[0].into());
        add("quota_bytes", r.quota[1].into());
        add("dirty", 0.into());
        add("rd", sum.num_rd.into());

        add("rd_bytes", sum.num_rd_kb.saturating_mul(1024).into());
        add("wr", sum.num_wr.into());
        add("wr_bytes", sum.num_wr_kb.saturating_mul(1024).into());
        add("compress_bytes_used", space.compressed_used.into());
        add("compress_under_bytes", space.compressed_original.into());
        add("stored_raw", space.stored_raw.into());
        add("avail_raw", space.raw_avail.into());
    }

    json!({"name": r.name, "id": r.id.0, "stats": s})
}

fn raw_table(total: &StoreStatfs, classes: &BTreeMap<String, StoreStatfs>) -> TextTable {
    let l = Align::Left;
    let r = Align::Right;
    let mut t = TextTable::new().column("CLASS", l, l);
    for h in ["SIZE", "AVAIL", "USED", "RAW USED", "%RAW USED"] {
        t.define(h, r, r);
    }

    let all = classes.iter().map(|(k, s)| (k.as_str(), s)).chain([("TOTAL", total)]);
    for (name, s) in all {
        t.row([
            name.to_owned(),
            byte_u(s.total),
            byte_u(s.available),
            byte_u(s.used_raw()),
            byte_u(s.used_raw()),
            percentify((ratio(s) * 100.0) as f32),
        ]);
    }

    t
}

fn pool_table(rows: &[Row<'_>], detail: bool) -> TextTable {
    let l = Align::Left;
    let r = Align::Right;
    let mut t = TextTable::new().column("POOL", l, l);
    let few = ["ID", "PGS", "STORED", "OBJECTS", "USED", "%USED", "MAX AVAIL"];

    let all = [
        "ID",
        "PGS",
        "STORED",
        "(DATA)",
        "(OMAP)",
        "OBJECTS",
        "USED",
        "(DATA)",
        "(OMAP)",
        "%USED",
        "MAX AVAIL",
        "QUOTA OBJECTS",
        "QUOTA BYTES",
        "DIRTY",
        "USED COMPR",
        "UNDER COMPR",
    ];
    (if detail { &all[..] } else { &few[..] }).iter().for_each(|h| t.define(h, r, r));

    for row in rows {
        let s = &row.space;
        let mut c = vec![row.name.to_owned(), row.id.to_string(), row.pgs.to_string(), byte_u(s.stored)];
        if detail {
            c.extend([byte_u(s.stored.saturating_sub(s.omap)), byte_u(s.omap)]);
        }

        c.extend([si_u(row.objects()), byte_u(s.used)]);
        if detail {
            c.extend([byte_u(s.used.saturating_sub(s.used_omap)), byte_u(s.used_omap)]);
        }

        c.extend([percentify(s.percent * 100.0), byte_u(s.avail)]);
        if detail {
            let quota = |n: u64, f: fn(u64) -> String| if n == 0 { "N/A".to_owned() } else { f(n) };
            let [objects, bytes] = row.quota;
            c.extend([quota(objects, si_u), quota(bytes, byte_u), "N/A".to_owned()]);
            c.extend([byte_u(s.compressed_used), byte_u(s.compressed_original)]);
        }

        t.row(c);
    }

    t
}
