//! Snapshots, sizes and features of an open image.

use crate::ffi::{Arg, Given, Handle, Out, Text, answer};
use crate::rbd::image::Opened;
use crate::rbd::lists::{self, record};
use ::rados::Errno;
use ::rbd::holders::{self, Command};
use ::rbd::{Quiesce, Snap};
use std::ffi::{c_int, c_void};
use types::SnapId;
use types::rbd::protection;

/// A program's function for progress: done, of all. (What it answers is not looked at.)
pub type Progress = Option<extern "C" fn(u64, u64, *mut c_void) -> c_int>;

record! {
    /// `rbd_snap_info_t`.
    SnapInfo { id: u64 = 0, size: u64 = 0, name: Given = Given::NONE } owns name
}

/// Tells a program how far the work is, on the client's thread.
pub fn progress(tell: Progress, arg: Arg) -> impl Fn(u64, u64) + Send + 'static {
    move |done, all| {
        if let Some(tell) = tell {
            tell(done, all, arg.raw());
        }
    }
}

/// The same, and the program may end the work.
pub fn steps(tell: Progress, arg: Arg) -> impl Fn(u64, u64) -> Result<(), Errno> + Send + 'static {
    move |done, all| match tell.map_or(0, |tell| tell(done, all, arg.raw())) {
        e if e < 0 => Err(Errno::new(e.saturating_neg())),
        _ => Ok(()),
    }
}

/// Snapshots of all kinds, oldest first.
#[unsafe(no_mangle)]
extern "C" fn rbd_snap_list(image: Handle<Opened>, to: Out<SnapInfo>, max: Out<c_int>) -> c_int {
    answer(|| {
        let info = |s: &Snap| SnapInfo {
            id: s.info.id.0,
            size: s.info.image_size,
            name: s.info.name.as_str().into(),
        };
        lists::give_ended(to, max, || image.get()?.wait(async |i| i.snaps().await), info)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_list_end(snaps: Out<SnapInfo>) {
    answer(|| {
        let has_name = |i: &usize| snaps.at(*i).get().is_ok_and(|s| !s.name.is_none());
        lists::free(snaps, (0..).take_while(has_name).count());
        Ok(())
    })
}

/// Does something with a snapshot that is named.
fn named<F>(
    image: Handle<Opened>,
    name: Text,
    work: impl FnOnce(::rbd::LocalImage, String) -> F + Send + 'static,
) -> c_int
where
    F: Future<Output = Result<(), Errno>> + 'static,
{
    answer(|| {
        let name = name.str()?.to_owned();
        image.get()?.wait(async move |i| {
            i.refresh().await?;
            work(i, name).await
        })?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_create(image: Handle<Opened>, name: Text) -> c_int {
    named(image, name, async |i, name| i.snap_create(&name).await)
}

/// File systems on the image are asked to rest before a snapshot, unless the program does not want it.
#[unsafe(no_mangle)]
extern "C" fn rbd_snap_create2(
    image: Handle<Opened>,
    name: Text,
    flags: u32,
    _tell: Progress,
    _arg: Arg,
) -> c_int {
    answer(|| {
        let quiesce = quiesce_of(flags)?;
        Ok(named(image, name, async move |i, name| i.snap_create_with(&name, quiesce).await))
    })
}

/// Flags of new snapshots: not to ask file systems to rest, or not to mind when they cannot.
pub fn quiesce_of(flags: u32) -> Result<Quiesce, Errno> {
    match flags {
        0 => Ok(Quiesce::Required),
        1 => Ok(Quiesce::Skip),
        2 => Ok(Quiesce::IgnoreErrors),
        _ => Err(Errno::EINVAL),
    }
}

const UNPROTECT: u32 = 1;
const FLATTEN: u32 = 2;

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_remove2(
    image: Handle<Opened>,
    name: Text,
    flags: u32,
    tell: Progress,
    arg: Arg,
) -> c_int {
    named(image, name, async move |i, name| {
        let snap = i.header().user_snap(&name)?.clone();
        if flags & FLATTEN != 0 {
            i.flatten_clones(snap.info.id, progress(tell, arg)).await?;
        }
        if flags & UNPROTECT != 0 && snap.protection != protection::UNPROTECTED {
            i.snap_unprotect(&name).await?;
        }
        i.snap_remove(snap.info.id).await
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_remove(image: Handle<Opened>, name: Text) -> c_int {
    named(image, name, async |i, name| {
        let id = i.header().user_snap(&name)?.info.id;
        i.snap_remove(id).await
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_remove_by_id(image: Handle<Opened>, id: u64) -> c_int {
    answer(|| image.get()?.wait(async move |i| i.snap_remove(SnapId(id)).await).map(|()| 0))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_rename(image: Handle<Opened>, name: Text, to: Text) -> c_int {
    answer(|| {
        let to = to.str()?.to_owned();
        Ok(named(image, name, async move |i, name| {
            let id = i.header().user_snap(&name)?.info.id;
            i.snap_rename(id, &to).await
        }))
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_protect(image: Handle<Opened>, name: Text) -> c_int {
    named(image, name, async |i, name| i.snap_protect(&name).await)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_unprotect(image: Handle<Opened>, name: Text) -> c_int {
    named(image, name, async |i, name| i.snap_unprotect(&name).await)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_is_protected(image: Handle<Opened>, name: Text, out: Out<c_int>) -> c_int {
    named(image, name, async move |i, name| {
        // (One that is about to lose its protection still has it.)
        out.needed()?.set((i.header().user_snap(&name)?.protection != protection::UNPROTECTED).into());
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_exists(image: Handle<Opened>, name: Text, out: Out<bool>) -> c_int {
    named(image, name, async move |i, name| {
        out.needed()?.set(i.header().user_snap(&name).is_ok());
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_rollback_with_progress(
    image: Handle<Opened>,
    name: Text,
    tell: Progress,
    arg: Arg,
) -> c_int {
    named(image, name, async move |i, name| {
        holders::check(i.pool(), i.id(), Command::Overwrite).await?;
        i.snap_rollback(&name, progress(tell, arg)).await
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_rollback(image: Handle<Opened>, name: Text) -> c_int {
    rbd_snap_rollback_with_progress(image, name, None, Arg::NONE)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_resize2(
    image: Handle<Opened>,
    size: u64,
    may_shrink: bool,
    tell: Progress,
    arg: Arg,
) -> c_int {
    answer(|| {
        image.get()?.wait(async move |i| {
            i.refresh().await?;
            if may_shrink && size < i.header().size {
                holders::check(i.pool(), i.id(), Command::Shrink).await?;
            }
            i.resize(size, may_shrink, progress(tell, arg)).await
        })?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_resize(image: Handle<Opened>, size: u64) -> c_int {
    rbd_resize2(image, size, true, None, Arg::NONE)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_resize_with_progress(image: Handle<Opened>, size: u64, tell: Progress, arg: Arg) -> c_int {
    rbd_resize2(image, size, true, tell, arg)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_flatten_with_progress(image: Handle<Opened>, tell: Progress, arg: Arg) -> c_int {
    answer(|| image.get()?.wait(async move |i| i.flatten(progress(tell, arg)).await).map(|()| 0))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_flatten(image: Handle<Opened>) -> c_int {
    rbd_flatten_with_progress(image, None, Arg::NONE)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_update_features(image: Handle<Opened>, bits: u64, on: u8) -> c_int {
    answer(|| image.get()?.wait(async move |i| i.update_features(bits, on != 0).await).map(|()| 0))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_rebuild_object_map(image: Handle<Opened>, tell: Progress, arg: Arg) -> c_int {
    answer(|| {
        image.get()?.wait(async move |i| i.rebuild_object_map(i.snap(), progress(tell, arg)).await)?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_sparsify(image: Handle<Opened>, piece: usize) -> c_int {
    rbd_sparsify_with_progress(image, piece, None, Arg::NONE)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_sparsify_with_progress(
    image: Handle<Opened>,
    piece: usize,
    tell: Progress,
    arg: Arg,
) -> c_int {
    answer(|| {
        image.get()?.wait(async move |i| i.sparsify(piece as u64, progress(tell, arg)).await).map(|()| 0)
    })
}
