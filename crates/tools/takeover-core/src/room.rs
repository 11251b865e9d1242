//! Whether the new OSDs can hold the pools. The successors' PGs are placed on a copy of the CRUSH map.

use crate::{Finding, Plan, twins};
use crush::{CrushMap, ITEM_NONE};
use std::collections::BTreeMap;
use types::osdmap::OsdMap;
use types::{PgId, PgPool, PoolId};

const MIB: u64 = 1 << 20;

/// What one OSD gets.
#[derive(Clone, Copy, Default)]
struct Load {
    bytes: u64,
    pgs: u64,
}

/// `stored` has the bytes of each pool, without replicas and parity.
pub fn check(map: &OsdMap, plan: &Plan, stored: &BTreeMap<i64, u64>, max_pgs_per_osd: u64) -> Vec<Finding> {
    let first_id = map.max_osd.max(map.crush.max_devices);
    let mut crush = CrushMap::clone(&map.crush);
    let added = twins::add_buckets(&mut crush).and_then(|()| {
        (first_id..).zip(&plan.osds).try_for_each(|(id, osd)| twins::add_osd(&mut crush, id, osd))
    });
    if let Err(e) = added {
        return vec![Finding::refusal("CRUSH map", format!("It cannot take a second hierarchy: {e}."))];
    }

    let mut findings = Vec::new();
    let mut loads = BTreeMap::<i32, Load>::new();
    for planned in plan.all_pools() {
        let Some(pool) = map.pool(PoolId(planned.old)) else { continue };
        let bytes = stored.get(&planned.old).copied().unwrap_or(0);
        let share = bytes / u64::from(pool.pg_num_target.max(1)) / data_shards(map, pool);
        match place(&mut crush, PoolId(planned.old), pool) {
            Ok(osds) => {
                for osd in osds {
                    let load = loads.entry(osd).or_default();
                    load.bytes = load.bytes.saturating_add(share);
                    load.pgs += 1;
                }
            }
            Err(text) => findings.push(Finding::refusal(format!("pool {}", planned.name), text)),
        }
    }

    for (id, osd) in (first_id..).zip(&plan.osds) {
        let load = loads.get(&id).copied().unwrap_or_default();
        let subject = format!("{}:{}", osd.host, osd.device);
        let room = (osd.size as f64 * f64::from(map.nearfull_ratio)) as u64;
        if load.bytes > room {
            let text = format!(
                "It would get about {} MiB, and is nearly full with {} MiB. Give more or larger disks.",
                load.bytes / MIB,
                room / MIB
            );
            findings.push(Finding::refusal(&subject, text));
        }
        if load.pgs > max_pgs_per_osd {
            let text = format!(
                "It would get about {} PGs, and mon_max_pg_per_osd is {max_pgs_per_osd}. \
                 Give more disks, or raise that option.",
                load.pgs
            );
            findings.push(Finding::refusal(&subject, text));
        }
    }

    findings
}

fn data_shards(map: &OsdMap, pool: &PgPool) -> u64 {
    let profile = map.erasure_code_profiles.get(&pool.erasure_code_profile).filter(|_| pool.is_erasure());
    profile.and_then(|profile| profile.get("k")?.parse().ok()).unwrap_or(1).max(1)
}

/// The OSD of each replica or shard of each PG of the pool's successor.
fn place(crush: &mut CrushMap, id: PoolId, pool: &PgPool) -> Result<Vec<i32>, String> {
    let name = crush.rule_name_map.get(&pool.crush_rule.into()).cloned().unwrap_or_default();
    let rule = twins::add_rule(crush, pool.crush_rule)
        .map_err(|e| format!("Its rule {name} cannot be copied for the new OSDs: {e}."))?;

    let weights = vec![twins::ONE; crush.max_devices as usize];
    let mut all = Vec::new();
    for seed in 0..pool.pg_num_target {
        let x = pool.raw_pg_to_pps(PgId { pool: id, seed }) as i32;
        let mut osds = crush.do_rule(rule, x, pool.size.into(), &weights, None);
        osds.retain(|osd| *osd != ITEM_NONE);
        if osds.len() < pool.size.into() {
            return Err(format!(
                "Its rule {name} finds {} of the {} OSDs that it needs among the new ones. Give disks in \
                 more failure domains, and of the rule's device class if it has one.",
                osds.len(),
                pool.size
            ));
        }
        all.extend(osds);
    }

    Ok(all)
}
