//! Snapshots: of whole pools, and those that programs manage themselves.

use crate::completion::Completion;
use crate::ffi::{Handle, List, Out, OutBuffer, Text, answer};
use crate::rados::IoCtx;
use rados::{Errno, Op};
use std::ffi::c_int;
use types::pool::PoolSnapInfo;
use types::{SnapContext, SnapId};

impl IoCtx {
    fn snap<T>(&self, id: u64, read: impl Fn(&PoolSnapInfo) -> T) -> Result<T, Errno> {
        self.pool_info(|p| p.snaps.get(&SnapId(id)).map(&read))?.ok_or(Errno::ENOENT)
    }

    fn snap_by_name(&self, name: &Text) -> Result<SnapId, Errno> {
        self.pool().snap_named(name.str()?)
    }

    fn rollback(&self, object: &Text, to: SnapId) -> Result<c_int, Errno> {
        self.change(object, Op::write().rollback(to))
    }
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_snap_create(io: Handle<IoCtx>, name: Text) -> c_int {
    answer(|| {
        let name = name.str()?.to_owned();
        io.get()?.run(|pool| async move { pool.create_snap(&name).await.map(|()| 0) })
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_snap_remove(io: Handle<IoCtx>, name: Text) -> c_int {
    answer(|| {
        let name = name.str()?.to_owned();
        io.get()?.run(|pool| async move { pool.remove_snap(&name).await.map(|()| 0) })
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_snap_rollback(io: Handle<IoCtx>, object: Text, name: Text) -> c_int {
    answer(|| {
        let io = io.get()?;
        io.rollback(&object, io.snap_by_name(&name)?)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_rollback(io: Handle<IoCtx>, object: Text, name: Text) -> c_int {
    rados_ioctx_snap_rollback(io, object, name)
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_snap_set_read(io: Handle<IoCtx>, snap: u64) {
    answer(|| {
        io.get()?.settings().snap = if snap == 0 { SnapId::HEAD } else { SnapId(snap) };
        Ok(())
    });
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_snap_list(io: Handle<IoCtx>, to: Out<u64>, count_max: c_int) -> c_int {
    answer(|| {
        let snaps: Vec<u64> = io.get()?.pool_info(|p| p.snaps.keys().map(|id| id.0).collect())?;
        let count = c_int::try_from(snaps.len()).map_err(|_| Errno::ERANGE)?;
        if count > count_max {
            return Err(Errno::ERANGE);
        }
        snaps.into_iter().enumerate().for_each(|(at, id)| to.at(at).set(id));
        Ok(count)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_snap_lookup(io: Handle<IoCtx>, name: Text, id: Out<u64>) -> c_int {
    answer(|| {
        id.needed()?.set(io.get()?.snap_by_name(&name)?.0);
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_snap_get_name(io: Handle<IoCtx>, id: u64, to: OutBuffer, size: c_int) -> c_int {
    answer(|| {
        let name = io.get()?.snap(id, |s| s.name.clone())?;
        to.fill_text(usize::try_from(size).unwrap_or(0), name.as_bytes()).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_snap_get_stamp(io: Handle<IoCtx>, id: u64, time: Out<i64>) -> c_int {
    answer(|| {
        time.needed()?.set(io.get()?.snap(id, |s| s.stamp.sec)?.into());
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_selfmanaged_snap_create(io: Handle<IoCtx>, id: Out<u64>) -> c_int {
    answer(|| {
        id.needed()?.set(io.get()?.run(|pool| async move { pool.create_snap_id().await })?.0);
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_ioctx_selfmanaged_snap_create(
    io: Handle<IoCtx>,
    id: Out<u64>,
    call: Handle<Completion>,
) {
    answer(|| {
        let create = move |pool: rados::Pool<rados::Local>| async move {
            id.set(pool.create_snap_id().await?.0);
            Ok(0)
        };
        io.share()?.spawn(call, create)
    });
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_selfmanaged_snap_remove(io: Handle<IoCtx>, id: u64) -> c_int {
    answer(|| io.get()?.run(move |pool| async move { pool.remove_snap_id(SnapId(id)).await.map(|()| 0) }))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_ioctx_selfmanaged_snap_remove(io: Handle<IoCtx>, id: u64, call: Handle<Completion>) {
    answer(|| {
        io.share()?.spawn(call, move |pool| async move { pool.remove_snap_id(SnapId(id)).await.map(|()| 0) })
    });
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_selfmanaged_snap_rollback(io: Handle<IoCtx>, object: Text, id: u64) -> c_int {
    answer(|| io.get()?.rollback(&object, SnapId(id)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_ioctx_selfmanaged_snap_set_write_ctx(
    io: Handle<IoCtx>,
    newest: u64,
    snaps: List<u64>,
    count: c_int,
) -> c_int {
    answer(|| {
        let count = usize::try_from(count).map_err(|_| Errno::EINVAL)?;
        let snaps = snaps.items(count)?.iter().map(|id| SnapId(*id)).collect();
        let snapc = SnapContext { seq: SnapId(newest), snaps };
        if !snapc.is_valid() {
            return Err(Errno::EINVAL);
        }
        io.get()?.settings().snapc = snapc;
        Ok(0)
    })
}
