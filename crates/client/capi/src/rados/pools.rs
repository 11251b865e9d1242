//! Pools: making and removing them, their names, numbers and statistics.

use crate::ffi::{Handle, Out, OutBuffer, Text, answer};
use crate::rados::{Client, IoCtx};
use rados::{Errno, Rados, monitors};
use std::ffi::{c_int, c_uint};
use std::sync::Arc;
use types::PoolId;
use types::osdmap::OsdMap;
use types::pgstat::PoolStat;
use types::pool::PgPool;

/// The only user number that is left (`CEPH_AUTH_UID_DEFAULT`).
const AUID_DEFAULT: u64 = u64::MAX;

impl Client {
    /// Looks something up in the map, and in the newest one when it is not there.
    pub fn find<T>(&self, lookup: impl Fn(&OsdMap) -> Option<T>) -> Result<T, Errno> {
        let cluster = self.cluster()?;
        if let Some(found) = lookup(&cluster.map()) {
            return Ok(found);
        }
        self.newest_map()?;
        lookup(&cluster.map()).ok_or(Errno::ENOENT)
    }

    /// Waits for the newest map.
    pub fn newest_map(&self) -> Result<(), Errno> {
        self.call_monitors(|local| async move {
            local.await_map(None).await;
            Ok(())
        })
    }

    fn pool(&self, name: &Text) -> Result<PoolId, Errno> {
        let name = name.str()?;
        self.find(|map| map.pool_by_name(name))
    }

    fn pool_name(&self, pool: PoolId) -> Result<String, Errno> {
        self.find(|map| map.pool_name(pool).map(str::to_owned))
    }

    fn pool_info<T>(&self, pool: PoolId, read: impl Fn(&PgPool) -> T) -> Result<T, Errno> {
        self.cluster()?.map().pool(pool).map(read).ok_or(Errno::ENOENT)
    }
}

impl IoCtx {
    pub fn pool_name(&self) -> Result<String, Errno> {
        self.client.pool_name(self.settings().id)
    }

    /// Looks at the pool in the map that is there.
    pub fn pool_info<T>(&self, read: impl Fn(&PgPool) -> T) -> Result<T, Errno> {
        self.client.pool_info(self.settings().id, read)
    }
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_create(client: Handle<Client>, name: Text, to: Out<Handle<IoCtx>>) -> c_int {
    answer(|| {
        let client = client.share()?;
        let pool = client.pool(&name)?;
        to.needed()?.set(Handle::new(Arc::new(IoCtx::new(client, pool)?)));
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_create2(client: Handle<Client>, pool: i64, to: Out<Handle<IoCtx>>) -> c_int {
    answer(|| {
        let client = client.share()?;
        client.pool_name(PoolId(pool))?;
        to.needed()?.set(Handle::new(Arc::new(IoCtx::new(client, PoolId(pool))?)));
        Ok(0)
    })
}

/// Names, each with a zero, and one more zero. Answers the size that they need.
pub fn fill_names<'a>(
    names: impl Iterator<Item = &'a str>,
    to: OutBuffer,
    size: usize,
) -> Result<c_int, Errno> {
    let mut at = 0;
    let mut all = 0;
    for name in names {
        let len = name.len() + 1;
        // What does not fit ends the list.
        if at == all && at + len <= size {
            to.at(at).fill_text(len, name.as_bytes())?;
            at += len;
        }
        all += len;
    }

    if at < size {
        to.at(at).set(0);
    }

    Ok(c_int::try_from(all + 1).unwrap_or(c_int::MAX))
}

#[unsafe(no_mangle)]
extern "C" fn rados_pool_list(client: Handle<Client>, to: OutBuffer, size: usize) -> c_int {
    answer(|| {
        let map = client.get()?.cluster()?.map();
        if size > 0 {
            to.needed()?;
        }
        fill_names(map.pools.keys().filter_map(|id| map.pool_name(*id)), to, size)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_pool_lookup(client: Handle<Client>, name: Text) -> i64 {
    answer(|| Ok(client.get()?.pool(&name)?.0))
}

#[unsafe(no_mangle)]
extern "C" fn rados_pool_reverse_lookup(
    client: Handle<Client>,
    pool: i64,
    to: OutBuffer,
    size: usize,
) -> c_int {
    answer(|| {
        let name = client.get()?.pool_name(PoolId(pool))?;
        to.fill_text(size, name.as_bytes())?;
        Ok(name.len() as c_int)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_get_pool_name(io: Handle<IoCtx>, to: OutBuffer, size: c_uint) -> c_int {
    answer(|| {
        let name = io.get()?.pool_name()?;
        to.fill_text(size as usize, name.as_bytes())?;
        Ok(name.len() as c_int)
    })
}

fn create(client: Handle<Client>, name: Text, crush_rule: Option<u8>) -> Result<c_int, Errno> {
    let name = name.str()?.to_owned();
    if name.is_empty() {
        return Err(Errno::EINVAL);
    }

    client.get()?.call_monitors(move |local| async move {
        monitors::create_pool(&local, &name, crush_rule).await.map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_pool_create(client: Handle<Client>, name: Text) -> c_int {
    answer(|| create(client, name, None))
}

#[unsafe(no_mangle)]
extern "C" fn rados_pool_create_with_auid(client: Handle<Client>, name: Text, auid: u64) -> c_int {
    answer(|| if auid == AUID_DEFAULT { create(client, name, None) } else { Err(Errno::EINVAL) })
}

#[unsafe(no_mangle)]
extern "C" fn rados_pool_create_with_crush_rule(client: Handle<Client>, name: Text, rule: u8) -> c_int {
    answer(|| create(client, name, Some(rule)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_pool_create_with_all(client: Handle<Client>, name: Text, auid: u64, rule: u8) -> c_int {
    answer(|| if auid == AUID_DEFAULT { create(client, name, Some(rule)) } else { Err(Errno::EINVAL) })
}

#[unsafe(no_mangle)]
extern "C" fn rados_pool_delete(client: Handle<Client>, name: Text) -> c_int {
    answer(|| {
        let client = client.get()?;
        let pool = client.pool(&name)?;
        client
            .call_monitors(move |local| async move { monitors::delete_pool(&local, pool).await.map(|()| 0) })
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_pool_get_base_tier(client: Handle<Client>, pool: i64, base: Out<i64>) -> c_int {
    answer(|| {
        let of = client.get()?.pool_info(PoolId(pool), |p| p.tier_of)?;
        base.set(if of < 0 { pool } else { of });
        Ok(0)
    })
}

/// Appends to some erasure-coded pools must be whole stripes.
fn is_aligned(pool: &PgPool) -> c_int {
    (pool.is_erasure() && !pool.has_flag(types::pool::flag::EC_OVERWRITES)).into()
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_pool_requires_alignment(io: Handle<IoCtx>) -> c_int {
    answer(|| io.get()?.pool_info(is_aligned))
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_pool_requires_alignment2(io: Handle<IoCtx>, required: Out<c_int>) -> c_int {
    answer(|| {
        required.set(io.get()?.pool_info(is_aligned)?);
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_pool_required_alignment(io: Handle<IoCtx>) -> u64 {
    answer(|| io.get()?.pool_info(|p| p.stripe_width.into()))
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_pool_required_alignment2(io: Handle<IoCtx>, bytes: Out<u64>) -> c_int {
    answer(|| {
        bytes.set(io.get()?.pool_info(|p| p.stripe_width.into())?);
        Ok(0)
    })
}

/// `rados_pool_stat_t`.
#[repr(C)]
struct Stat {
    num_bytes: u64,
    num_kb: u64,
    num_objects: u64,
    num_object_clones: u64,
    num_object_copies: u64,
    num_objects_missing_on_primary: u64,
    num_objects_unfound: u64,
    num_objects_degraded: u64,
    num_rd: u64,
    num_rd_kb: u64,
    num_wr: u64,
    num_wr_kb: u64,
    num_user_bytes: u64,
    compressed_bytes_orig: u64,
    compressed_bytes: u64,
    compressed_bytes_alloc: u64,
}

impl Stat {
    /// `per_pool`: the OSDs account space by pool.
    fn new(of: &PoolStat, per_pool: bool) -> Stat {
        let sum = &of.stats.sum;
        let space = &of.store_stats;
        let (allocated, user) = if per_pool {
            (space.allocated + space.omap_allocated, space.data_stored + space.omap_allocated)
        } else {
            let bytes = sum.num_bytes + sum.num_bytes_hit_set_archive;
            (bytes, bytes + sum.num_omap_bytes)
        };

        let n = |n: i64| u64::try_from(n).unwrap_or(0);
        Stat {
            num_bytes: n(allocated),
            num_kb: n(allocated).div_ceil(1024),
            num_objects: n(sum.num_objects),
            num_object_clones: n(sum.num_object_clones),
            num_object_copies: n(sum.num_object_copies),
            num_objects_missing_on_primary: n(sum.num_objects_missing_on_primary),
            num_objects_unfound: n(sum.num_objects_unfound),
            num_objects_degraded: n(sum.num_objects_degraded) + n(sum.num_objects_misplaced),
            num_rd: n(sum.num_rd),
            num_rd_kb: n(sum.num_rd_kb),
            num_wr: n(sum.num_wr),
            num_wr_kb: n(sum.num_wr_kb),
            num_user_bytes: n(user),
            compressed_bytes_orig: n(space.data_compressed_original),
            compressed_bytes: n(space.data_compressed),
            compressed_bytes_alloc: n(space.data_compressed_allocated),
        }
    }
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_pool_stat(io: Handle<IoCtx>, to: Out<Stat>) -> c_int {
    answer(|| {
        let io = io.get()?;
        let name = io.pool_name()?;
        let names = vec![name.clone()];
        let all =
            io.client.call_monitors(|local| async move { monitors::pool_stats(&local, names).await })?;
        // A pool that is new has none yet.
        let stat = all.pool_stats.get(&name).cloned().unwrap_or_default();
        to.needed()?.set(Stat::new(&stat, all.per_pool));
        Ok(0)
    })
}

/// Owners of pools are no more (nor are they in stock).
#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_pool_set_auid(_io: Handle<IoCtx>, _auid: u64) -> c_int {
    Errno::EOPNOTSUPP.negated()
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_pool_get_auid(_io: Handle<IoCtx>, _auid: Out<u64>) -> c_int {
    Errno::EOPNOTSUPP.negated()
}
