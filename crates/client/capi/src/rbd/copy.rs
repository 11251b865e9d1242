//! Copies of images.

use crate::ffi::{Arg, Handle, Owned, Text, answer};
use crate::rados::IoCtx;
use crate::rbd::image::Opened;
use crate::rbd::options::{CLONE_FORMAT, FLATTEN, Options};
use crate::rbd::snaps::{Progress, progress};
use ::rados::Errno;
use ::rbd::holders::{self, Command};
use ::rbd::{Create, LocalImage, Open};
use std::ffi::c_int;

/// How a copy is made: as its source, but for the options.
fn like(image: &Opened, to: &IoCtx, options: &Options) -> Result<Create, Errno> {
    let like = image.wait(async |i| {
        i.refresh().await?;
        Ok(i.like())
    })?;
    options.create(to, Some(like))
}

/// Copies the state that is read. Zeros in pieces of `piece` bytes take no space (0: whole objects).
fn copy(
    image: Handle<Opened>,
    to: Handle<IoCtx>,
    name: Text,
    options: Result<Options, Errno>,
    (tell, arg): (Progress, Arg),
    piece: usize,
) -> c_int {
    answer(|| {
        let image = image.get()?;
        let to = to.get()?;
        let name = name.str()?.to_owned();
        let options = options?;
        if options.number(FLATTEN).or(options.number(CLONE_FORMAT)).is_some() {
            return Err(Errno::EINVAL);
        }

        let how = like(image, to, &options)?;
        let piece = if piece == 0 { 1 << how.order } else { piece };
        let there = ::rbd::on_thread(&to.pool());
        image.wait(async move |i| {
            let to = there(i.pool().rados.clone());
            i.copy_to(&to, &name, &how, piece, progress(tell, arg)).await
        })?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_copy(image: Handle<Opened>, to: Handle<IoCtx>, name: Text) -> c_int {
    rbd_copy_with_progress(image, to, name, None, Arg::NONE)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_copy_with_progress(
    image: Handle<Opened>,
    to: Handle<IoCtx>,
    name: Text,
    tell: Progress,
    arg: Arg,
) -> c_int {
    copy(image, to, name, Ok(Options::default()), (tell, arg), 0)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_copy3(
    image: Handle<Opened>,
    to: Handle<IoCtx>,
    name: Text,
    options: Owned<Options>,
) -> c_int {
    rbd_copy4(image, to, name, options, 0)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_copy_with_progress3(
    image: Handle<Opened>,
    to: Handle<IoCtx>,
    name: Text,
    options: Owned<Options>,
    tell: Progress,
    arg: Arg,
) -> c_int {
    rbd_copy_with_progress4(image, to, name, options, tell, arg, 0)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_copy4(
    image: Handle<Opened>,
    to: Handle<IoCtx>,
    name: Text,
    options: Owned<Options>,
    piece: usize,
) -> c_int {
    rbd_copy_with_progress4(image, to, name, options, None, Arg::NONE, piece)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_copy_with_progress4(
    image: Handle<Opened>,
    to: Handle<IoCtx>,
    name: Text,
    options: Owned<Options>,
    tell: Progress,
    arg: Arg,
    piece: usize,
) -> c_int {
    copy(image, to, name, Options::of(&options), (tell, arg), piece)
}

/// Into an image that is open. (It is opened once more, as the two may live on the threads of two clients.)
#[unsafe(no_mangle)]
extern "C" fn rbd_copy_with_progress2(
    image: Handle<Opened>,
    to: Handle<Opened>,
    tell: Progress,
    arg: Arg,
) -> c_int {
    answer(|| {
        let image = image.get()?;
        let to = to.get()?;
        let id = to.wait(async |i| Ok(i.id().to_owned()))?;
        let there = ::rbd::on_thread(&to.pool);
        image.wait(async move |i| {
            let pool = there(i.pool().rados.clone());
            holders::check(&pool, &id, Command::Patch).await?;

            let to = LocalImage::open_id(&pool, &id, &Open::default()).await?;
            let piece = to.header().layout.object_size() as usize;
            let copied = i.copy_into(&to, piece, progress(tell, arg)).await;
            to.close().await?;
            copied
        })?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_copy2(image: Handle<Opened>, to: Handle<Opened>) -> c_int {
    rbd_copy_with_progress2(image, to, None, Arg::NONE)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_deep_copy_with_progress(
    image: Handle<Opened>,
    to: Handle<IoCtx>,
    name: Text,
    options: Owned<Options>,
    tell: Progress,
    arg: Arg,
) -> c_int {
    answer(|| {
        let image = image.get()?;
        let to = to.get()?;
        let name = name.str()?.to_owned();
        let options = Options::of(&options)?;
        let how = like(image, to, &options)?;
        let flat = options.number(FLATTEN).unwrap_or(0) != 0;

        let there = ::rbd::on_thread(&to.pool());
        image.wait(async move |i| {
            let to = there(i.pool().rados.clone());
            i.deep_copy_to(&to, &name, &how, flat, progress(tell, arg)).await
        })?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_deep_copy(
    image: Handle<Opened>,
    to: Handle<IoCtx>,
    name: Text,
    options: Owned<Options>,
) -> c_int {
    rbd_deep_copy_with_progress(image, to, name, options, None, Arg::NONE)
}
