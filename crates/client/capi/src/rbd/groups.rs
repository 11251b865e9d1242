//! Groups of images, and their snapshots.

use crate::ffi::{Arg, Given, Handle, Out, OutBuffer, Text, answer};
use crate::rados::IoCtx;
use crate::rbd::create::{in_pool, texts};
use crate::rbd::image::Opened;
use crate::rbd::lists::{self, Record, record};
use crate::rbd::snap_info::{check_size, free_sized};
use crate::rbd::snaps::{Progress, progress, quiesce_of};
use ::rados::{Errno, Local, Pool};
use ::rbd::holders::{self, Command};
use ::rbd::{directory, group};
use std::ffi::{c_int, c_uint};
use std::future::Future;
use types::PoolId;

#[unsafe(no_mangle)]
extern "C" fn rbd_group_create(io: Handle<IoCtx>, name: Text) -> c_int {
    answer(|| {
        let name = name.str()?.to_owned();
        in_pool(io.get()?, async move |pool| group::create(&pool, &name).await).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_group_remove(io: Handle<IoCtx>, name: Text) -> c_int {
    answer(|| {
        let name = name.str()?.to_owned();
        in_pool(io.get()?, async move |pool| group::remove(&pool, &name).await).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_group_rename(io: Handle<IoCtx>, from: Text, to: Text) -> c_int {
    answer(|| {
        let from = from.str()?.to_owned();
        let to = to.str()?.to_owned();
        in_pool(io.get()?, async move |pool| group::rename(&pool, &from, &to).await).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_group_list(io: Handle<IoCtx>, buffer: OutBuffer, size: Out<usize>) -> c_int {
    answer(|| {
        let groups = in_pool(io.get()?, async |pool| group::list(&pool).await)?;
        Ok(texts(buffer, size, groups.into_keys())? as c_int)
    })
}

/// Does something with a group that is named: it gets the pool and the group's id.
fn named<T, F>(
    io: Handle<IoCtx>,
    name: Text,
    work: impl FnOnce(Pool<Local>, String) -> F + Send + 'static,
) -> Result<T, Errno>
where
    T: Send + 'static,
    F: Future<Output = Result<T, Errno>> + 'static,
{
    let name = name.str()?.to_owned();
    in_pool(io.get()?, async move |pool| {
        let id = group::id_of(&pool, &name).await?;
        work(pool, id).await
    })
}

// ---- images -----------------------------------------------------------------------------------------------

#[unsafe(no_mangle)]
extern "C" fn rbd_group_image_add(io: Handle<IoCtx>, name: Text, of: Handle<IoCtx>, image: Text) -> c_int {
    answer(|| {
        let there = ::rbd::on_thread(&of.get()?.pool());
        let image = image.str()?.to_owned();
        named(io, name, async move |pool, group| {
            let of = there(pool.rados.clone());
            group::image_add(&pool, &group, &of, &directory::id_of(&of, &image).await?).await
        })?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_group_image_remove(io: Handle<IoCtx>, name: Text, of: Handle<IoCtx>, image: Text) -> c_int {
    answer(|| {
        let there = ::rbd::on_thread(&of.get()?.pool());
        let image = image.str()?.to_owned();
        named(io, name, async move |pool, group| {
            let of = there(pool.rados.clone());
            group::image_remove(&pool, &group, &of, &directory::id_of(&of, &image).await?).await
        })?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_group_image_remove_by_id(
    io: Handle<IoCtx>,
    name: Text,
    of: Handle<IoCtx>,
    id: Text,
) -> c_int {
    answer(|| {
        let there = ::rbd::on_thread(&of.get()?.pool());
        let id = id.str()?.to_owned();
        named(io, name, async move |pool, group| {
            group::image_remove(&pool, &group, &there(pool.rados.clone()), &id).await
        })?;
        Ok(0)
    })
}

record! {
    /// `rbd_group_image_info_t`.
    Member { name: Given = Given::NONE, pool: i64 = -1, state: c_uint = 0 } owns name
}

/// The members with their names. Those in the trash have none, and are left out.
async fn members(pool: Pool<Local>, group: String) -> Result<Vec<(String, group::Member)>, Errno> {
    let mut all = Vec::new();
    for m in group::members(&pool, &group).await? {
        let of = Pool { id: PoolId(m.pool), ..pool.clone() };
        match directory::name_of(&of, &m.id).await {
            Ok(name) => all.push((name, m)),
            Err(Errno::ENOENT) => {}
            Err(e) => return Err(e),
        }
    }

    Ok(all)
}

/// Nothing instead of ENOENT, as with stock.
fn or_none<T>(found: Result<Vec<T>, Errno>) -> Result<Vec<T>, Errno> {
    if let Err(Errno::ENOENT) = found { Ok(Vec::new()) } else { found }
}

#[unsafe(no_mangle)]
extern "C" fn rbd_group_image_list(
    io: Handle<IoCtx>,
    name: Text,
    to: Out<Member>,
    size: usize,
    count: Out<usize>,
) -> c_int {
    answer(|| {
        check_size::<Member>(size)?;
        let member = |(name, m): &(String, group::Member)| Member {
            name: name.as_str().into(),
            pool: m.pool,
            state: m.state.into(),
        };
        Ok(lists::give(to, count, || or_none(named(io, name, members)), member)? as c_int)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_group_image_list_cleanup(of: Out<Member>, size: usize, count: usize) -> c_int {
    answer(|| {
        check_size::<Member>(size)?;
        lists::free(of, count);
        Ok(0)
    })
}

record! {
    /// `rbd_group_info_t`.
    GroupInfo { name: Given = Given::NONE, pool: i64 = -1 } owns name
}

/// The group that an image is in; an empty name without one.
#[unsafe(no_mangle)]
extern "C" fn rbd_get_group(image: Handle<Opened>, to: Out<GroupInfo>, size: usize) -> c_int {
    answer(|| {
        check_size::<GroupInfo>(size)?;
        to.needed()?.set(GroupInfo::EMPTY);

        let (name, pool) = image.get()?.wait(async |i| {
            i.refresh().await?;
            let Some(of) = i.header().group.clone() else { return Ok((String::new(), -1)) };
            let pool = Pool { id: PoolId(of.pool), ..i.pool().clone() };
            Ok((group::name_of(&pool, &of.id).await?, of.pool))
        })?;
        to.set(GroupInfo { name: name.as_str().into(), pool });
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_group_info_cleanup(of: Out<GroupInfo>, size: usize) -> c_int {
    free_sized(of, size)
}

// ---- snapshots --------------------------------------------------------------------------------------------

#[unsafe(no_mangle)]
extern "C" fn rbd_group_snap_create(io: Handle<IoCtx>, name: Text, snap: Text) -> c_int {
    rbd_group_snap_create2(io, name, snap, 0)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_group_snap_create2(io: Handle<IoCtx>, name: Text, snap: Text, flags: u32) -> c_int {
    answer(|| {
        let quiesce = quiesce_of(flags)?;
        let snap = snap.str()?.to_owned();
        let create =
            async move |pool, group: String| group::snap_create_with(&pool, &group, &snap, quiesce).await;
        named(io, name, create).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_group_snap_remove(io: Handle<IoCtx>, name: Text, snap: Text) -> c_int {
    answer(|| {
        let snap = snap.str()?.to_owned();
        named(io, name, async move |pool, group| {
            let snap = group::snap_named(&pool, &group, &snap).await?;
            group::snap_remove(&pool, &group, &snap).await
        })?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_group_snap_rename(io: Handle<IoCtx>, name: Text, from: Text, to: Text) -> c_int {
    answer(|| {
        let from = from.str()?.to_owned();
        let to = to.str()?.to_owned();
        named(io, name, async move |pool, group| group::snap_rename(&pool, &group, &from, &to).await)?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_group_snap_rollback_with_progress(
    io: Handle<IoCtx>,
    name: Text,
    snap: Text,
    tell: Progress,
    arg: Arg,
) -> c_int {
    answer(|| {
        let snap = snap.str()?.to_owned();
        named(io, name, async move |pool, group| {
            let snap = group::snap_named(&pool, &group, &snap).await?;
            for part in &snap.parts {
                let its_pool = Pool { id: types::PoolId(part.pool), ..pool.clone() };
                holders::check(&its_pool, &part.id, Command::Overwrite).await?;
            }
            group::snap_rollback(&pool, &snap, progress(tell, arg)).await
        })?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_group_snap_rollback(io: Handle<IoCtx>, name: Text, snap: Text) -> c_int {
    rbd_group_snap_rollback_with_progress(io, name, snap, None, Arg::NONE)
}

record! {
    /// `rbd_group_snap_info_t`.
    GroupSnap { name: Given = Given::NONE, state: c_uint = 0 } owns name
}

#[unsafe(no_mangle)]
extern "C" fn rbd_group_snap_list(
    io: Handle<IoCtx>,
    name: Text,
    to: Out<GroupSnap>,
    size: usize,
    count: Out<usize>,
) -> c_int {
    answer(|| {
        check_size::<GroupSnap>(size)?;
        let list = || or_none(named(io, name, async |pool, group| group::snaps(&pool, &group).await));
        let snap = |s: &group::GroupSnap| GroupSnap { name: s.name.as_str().into(), state: s.state.into() };
        Ok(lists::give(to, count, list, snap)? as c_int)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_group_snap_list_cleanup(of: Out<GroupSnap>, size: usize, count: usize) -> c_int {
    answer(|| {
        check_size::<GroupSnap>(size)?;
        lists::free(of, count);
        Ok(0)
    })
}
