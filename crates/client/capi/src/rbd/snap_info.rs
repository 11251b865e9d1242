//! Snapshots by their ids: name, time, limit, and the namespaces that are not a user's.

use crate::ffi::{Given, Handle, Out, OutBuffer, Text, answer};
use crate::rbd::image::Opened;
use crate::rbd::info::{TimeSpec, fact};
use crate::rbd::lists::{self, Record, record};
use ::rados::{Errno, Pool};
use ::rbd::group::{self, Belongs};
use std::ffi::{c_int, c_uint};
use types::rbd::snap_ns;
use types::{PoolId, SnapId};

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_get_id(image: Handle<Opened>, name: Text, out: Out<u64>) -> c_int {
    answer(|| {
        let name = name.str()?.to_owned();
        Ok(fact(image, out, move |h, _| Ok(h.user_snap(&name)?.info.id.0)))
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_get_name(image: Handle<Opened>, id: u64, to: OutBuffer, size: Out<usize>) -> c_int {
    answer(|| {
        let name = image.get()?.wait(async move |i| {
            i.refresh().await?;
            Ok(i.header().snap(SnapId(id))?.info.name.clone())
        })?;
        to.give_text(size, name.as_bytes()).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_get_timestamp(image: Handle<Opened>, id: u64, out: Out<TimeSpec>) -> c_int {
    fact(image, out, move |h, _| Ok(h.snap(SnapId(id))?.info.timestamp.into()))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_get_namespace_type(image: Handle<Opened>, id: u64, out: Out<c_uint>) -> c_int {
    fact(image, out, move |h, _| Ok(h.snap(SnapId(id))?.info.namespace.kind))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_get_limit(image: Handle<Opened>, out: Out<u64>) -> c_int {
    answer(|| {
        let limit = image.get()?.wait(async |i| i.snap_limit().await)?;
        out.needed()?.set(limit.unwrap_or(u64::MAX));
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_set_limit(image: Handle<Opened>, limit: u64) -> c_int {
    let limit = Some(limit).filter(|l| *l != u64::MAX);
    answer(|| image.get()?.wait(async move |i| i.set_snap_limit(limit).await).map(|()| 0))
}

/// The name of a snapshot that was removed, but has clones.
#[unsafe(no_mangle)]
extern "C" fn rbd_snap_get_trash_namespace(
    image: Handle<Opened>,
    id: u64,
    to: OutBuffer,
    size: usize,
) -> c_int {
    answer(|| {
        let name = image.get()?.wait(async move |i| {
            i.refresh().await?;
            let header = i.header();
            let namespace = &header.snap(SnapId(id))?.info.namespace;
            if namespace.kind != snap_ns::TRASH {
                return Err(Errno::EINVAL);
            }
            denc::Decoder::new(&namespace.rest).string().map_err(|_| Errno::EIO)
        })?;
        to.fill_text(size, name.as_bytes()).map(|()| 0)
    })
}

record! {
    /// `rbd_snap_group_namespace_t`.
    GroupNamespace {
        pool: i64 = -1,
        group: Given = Given::NONE,
        snap: Given = Given::NONE,
    } owns group, snap
}

/// The group's snapshot that an image's belongs to.
#[unsafe(no_mangle)]
extern "C" fn rbd_snap_get_group_namespace(
    image: Handle<Opened>,
    id: u64,
    to: Out<GroupNamespace>,
    size: usize,
) -> c_int {
    answer(|| {
        check_size::<GroupNamespace>(size)?;
        to.needed()?.set(GroupNamespace::EMPTY);

        let (pool, group, snap) = image.get()?.wait(async move |i| {
            i.refresh().await?;
            let namespace = i.header().snap(SnapId(id))?.info.namespace.clone();
            if namespace.kind != snap_ns::GROUP {
                return Err(Errno::EINVAL);
            }

            let of = Belongs::read(&namespace)?;
            let pool = Pool { id: PoolId(of.pool), ..i.pool().clone() };
            let snaps = group::snaps(&pool, &of.group).await?;
            let snap = snaps.into_iter().find(|s| s.id == of.snap).ok_or(Errno::ENOENT)?;
            Ok((of.pool, group::name_of(&pool, &of.group).await?, snap.name))
        })?;
        to.set(GroupNamespace { pool, group: group.as_str().into(), snap: snap.as_str().into() });
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_group_namespace_cleanup(of: Out<GroupNamespace>, size: usize) -> c_int {
    free_sized(of, size)
}

/// ERANGE for a program with another idea of a record.
pub fn check_size<T>(size: usize) -> Result<(), Errno> {
    if size == size_of::<T>() { Ok(()) } else { Err(Errno::ERANGE) }
}

/// Takes the texts of one record back.
pub fn free_sized<T: Record>(record: Out<T>, size: usize) -> c_int {
    answer(|| {
        check_size::<T>(size)?;
        lists::free(record, 1);
        Ok(0)
    })
}
