//! Positions in the PGs of erasure coded pools. Each has its own shard, and one without an OSD is a hole.

use types::osdmap::OsdMap;
use types::pool::PgPool;
use types::{OsdId, PgId, ShardId, SpgId};

/// The OSDs of an up or acting set, without its holes.
pub fn present(osds: &[OsdId]) -> impl Iterator<Item = OsdId> {
    osds.iter().copied().filter(|osd| *osd != OsdId::NONE)
}

/// An up or acting set with its holes by name: `[0,NONE,2]`.
pub fn osd_list(osds: &[OsdId]) -> String {
    let name = |osd: &OsdId| if *osd == OsdId::NONE { "NONE".to_owned() } else { osd.to_string() };
    format!("[{}]", osds.iter().map(name).collect::<Vec<_>>().join(","))
}

/// The PG with its primary's shard, as requests to that OSD name it.
pub fn primary_shard(map: &OsdMap, pg: PgId) -> SpgId {
    let position = || {
        map.pool(pg.pool).filter(|pool| pool.is_erasure())?;
        let placement = map.pg_to_up_acting_osds(pg)?;
        let at = placement.acting.iter().position(|osd| Some(*osd) == placement.acting_primary)?;
        i8::try_from(at).ok()
    };
    SpgId { pg, shard: position().map_or(ShardId::NO_SHARD, ShardId) }
}

/// The shards that hold an object's data: k, or 1 in a replicated pool.
pub fn data_shards(map: &OsdMap, pool: &PgPool) -> u8 {
    let profile = map.erasure_code_profiles.get(&pool.erasure_code_profile).filter(|_| pool.is_erasure());
    profile.and_then(|profile| profile.get("k")?.parse().ok()).unwrap_or(1).max(1)
}

/// The raw bytes that a byte of the pool takes.
pub fn raw_factor(map: &OsdMap, pool: &PgPool) -> f64 {
    f64::from(pool.size) / f64::from(data_shards(map, pool))
}
