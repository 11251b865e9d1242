//! The trash of a pool: images that wait for their deletion.

use crate::ffi::{Arg, Given, Handle, Out, Text, answer};
use crate::rados::IoCtx;
use crate::rbd::create::in_pool;
use crate::rbd::lists::{self, Record, record};
use crate::rbd::snaps::{Progress, progress, steps};
use ::rados::{Errno, Rados};
use ::rbd::{directory, removal};
use std::ffi::{c_int, c_uint};
use std::time::Duration;
use types::Utime;
use types::rbd::TrashImage;

record! {
    /// `rbd_trash_image_info_t`.
    Entry {
        id: Given = Given::NONE,
        name: Given = Given::NONE,
        source: c_uint = 0,
        deleted: i64 = 0,
        kept_until: i64 = 0,
    } owns id, name
}

fn entry(id: &str, of: &TrashImage) -> Entry {
    Entry {
        id: id.into(),
        name: of.name.as_str().into(),
        source: of.source.into(),
        deleted: of.deletion_time.sec.into(),
        kept_until: of.deferment_end_time.sec.into(),
    }
}

#[unsafe(no_mangle)]
extern "C" fn rbd_trash_move(io: Handle<IoCtx>, name: Text, delay: u64) -> c_int {
    answer(|| {
        let name = name.str()?.to_owned();
        let delay = Duration::from_secs(delay);
        in_pool(io.get()?, async move |pool| removal::move_to_trash(&pool, &name, delay).await)?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_trash_restore(io: Handle<IoCtx>, id: Text, name: Text) -> c_int {
    answer(|| {
        let id = id.str()?.to_owned();
        let name = name.str()?.to_owned();
        in_pool(io.get()?, async move |pool| directory::trash_restore(&pool, &id, &name).await)?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_trash_get(io: Handle<IoCtx>, id: Text, to: Out<Entry>) -> c_int {
    answer(|| {
        to.needed()?.set(Entry::EMPTY);
        let id = id.str()?.to_owned();
        let (id, found) = in_pool(io.get()?, async move |pool| {
            let found = directory::trash_entry(&pool, &id).await?;
            Ok((id, found))
        })?;
        to.set(entry(&id, &found));
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_trash_get_cleanup(of: Out<Entry>) {
    lists::free(of, 1);
}

#[unsafe(no_mangle)]
extern "C" fn rbd_trash_list(io: Handle<IoCtx>, to: Out<Entry>, count: Out<usize>) -> c_int {
    answer(|| {
        let list = || Ok(Vec::from_iter(in_pool(io.get()?, async |pool| directory::trash(&pool).await)?));
        Ok(lists::give(to, count, list, |(id, of)| entry(id, of))? as c_int)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_trash_list_cleanup(of: Out<Entry>, count: usize) {
    lists::free(of, count);
}

#[unsafe(no_mangle)]
extern "C" fn rbd_trash_remove_with_progress(
    io: Handle<IoCtx>,
    id: Text,
    force: bool,
    tell: Progress,
    arg: Arg,
) -> c_int {
    answer(|| {
        let id = id.str()?.to_owned();
        let remove = async move |pool| removal::remove_from_trash(&pool, &id, force, steps(tell, arg)).await;
        in_pool(io.get()?, remove).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_trash_remove(io: Handle<IoCtx>, id: Text, force: bool) -> c_int {
    rbd_trash_remove_with_progress(io, id, force, None, Arg::NONE)
}

/// Removes what may go by a time (0: now). To remove until the pool is empty enough is not there.
#[unsafe(no_mangle)]
extern "C" fn rbd_trash_purge_with_progress(
    io: Handle<IoCtx>,
    by: i64,
    threshold: f32,
    tell: Progress,
    arg: Arg,
) -> c_int {
    answer(|| {
        if threshold != -1.0 {
            return Err(Errno::EOPNOTSUPP);
        }
        let by = u32::try_from(by).map_err(|_| Errno::EINVAL)?;
        in_pool(io.get()?, async move |pool| {
            let by = if by == 0 { pool.rados.now() } else { Utime { sec: by, nsec: 0 } };
            directory::trash_purge(&pool, by, progress(tell, arg)).await
        })?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_trash_purge(io: Handle<IoCtx>, by: i64, threshold: f32) -> c_int {
    rbd_trash_purge_with_progress(io, by, threshold, None, Arg::NONE)
}
