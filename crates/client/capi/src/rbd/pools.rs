//! A pool of images as a whole: making it ready, its namespaces, how much is in it.

use crate::ffi::{Handle, Out, OutBuffer, Owned, Text, answer};
use crate::rados::{IoCtx, rados_application_enable};
use crate::rbd::create::{in_pool, texts};
use ::rados::Errno;
use ::rbd::{directory, stats};
use std::collections::BTreeMap;
use std::ffi::c_int;

#[unsafe(no_mangle)]
extern "C" fn rbd_pool_init(io: Handle<IoCtx>, force: bool) -> c_int {
    answer(|| {
        let enabled = rados_application_enable(io, Text::lent(b"rbd\0"), force.into());
        if enabled < 0 {
            return Ok(enabled);
        }
        in_pool(io.get()?, async |pool| directory::validate(&pool).await)?;
        Ok(0)
    })
}

// ---- namespaces -------------------------------------------------------------------------------------------

#[unsafe(no_mangle)]
extern "C" fn rbd_namespace_create(io: Handle<IoCtx>, name: Text) -> c_int {
    answer(|| {
        let name = name.str()?.to_owned();
        in_pool(io.get()?, async move |pool| directory::namespace_create(&pool, &name).await)?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_namespace_remove(io: Handle<IoCtx>, name: Text) -> c_int {
    answer(|| {
        let name = name.str()?.to_owned();
        in_pool(io.get()?, async move |pool| directory::namespace_remove(&pool, &name).await)?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_namespace_exists(io: Handle<IoCtx>, name: Text, out: Out<bool>) -> c_int {
    answer(|| {
        let name = name.str()?.to_owned();
        let exists = in_pool(io.get()?, async move |pool| directory::namespace_exists(&pool, &name).await)?;
        out.needed()?.set(exists);
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_namespace_list(io: Handle<IoCtx>, buffer: OutBuffer, size: Out<usize>) -> c_int {
    answer(|| {
        let all = in_pool(io.get()?, async |pool| directory::namespaces(&pool).await)?;
        Ok(texts(buffer, size, all)? as c_int)
    })
}

// ---- numbers ----------------------------------------------------------------------------------------------

/// What an `rbd_pool_stats_t` leads to: the numbers that a program wants, and its rooms for them.
pub type PoolStatsRequest = BTreeMap<c_int, Out<u64>>;

#[unsafe(no_mangle)]
extern "C" fn rbd_pool_stats_create(out: Out<Owned<PoolStatsRequest>>) {
    answer(|| {
        out.needed()?.set(Owned::new(PoolStatsRequest::new()));
        Ok(())
    });
}

#[unsafe(no_mangle)]
extern "C" fn rbd_pool_stats_destroy(request: Owned<PoolStatsRequest>) {
    request.close();
}

#[unsafe(no_mangle)]
extern "C" fn rbd_pool_stats_option_add_uint64(
    request: Owned<PoolStatsRequest>,
    option: c_int,
    out: Out<u64>,
) -> c_int {
    answer(|| {
        if !(0..8).contains(&option) {
            return Err(Errno::ENOENT);
        }
        let out = out.needed()?;
        request.with(|w| w.entry(option).or_insert(out).needed()).map(|_| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_pool_stats_get(io: Handle<IoCtx>, request: Owned<PoolStatsRequest>) -> c_int {
    answer(|| {
        let (images, trash) =
            in_pool(io.get()?, async |pool| Ok((stats::images(&pool).await?, stats::trash(&pool).await?)))?;

        // In the order of `rbd_pool_stat_option_t`.
        let all = [images, trash].into_iter().flat_map(|s| [s.images, s.bytes, s.max_bytes, s.snaps]);
        request.with(|w| {
            for (option, number) in (0..).zip(all) {
                w.get(&option).copied().unwrap_or(Out::NONE).set(number);
            }
        })?;
        Ok(0)
    })
}
