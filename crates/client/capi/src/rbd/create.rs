//! A pool's images: making, cloning, removing, renaming and listing them.

use crate::ffi::{Arg, Given, Handle, Out, OutBuffer, Owned, Text, answer};
use crate::rados::IoCtx;
use crate::rbd::image::check_wait;
use crate::rbd::lists::{self, record};
use crate::rbd::options::{FLATTEN, Options};
use crate::rbd::snaps::{Progress, steps};
use ::rados::{Errno, Local, Pool};
use ::rbd::{Create, LocalImage, Open, directory, removal};
use std::ffi::c_int;
use std::future::Future;

/// Does something with the pool on the client's thread, and waits for it.
pub fn in_pool<T, F>(io: &IoCtx, work: impl FnOnce(Pool<Local>) -> F + Send + 'static) -> Result<T, Errno>
where
    T: Send + 'static,
    F: Future<Output = Result<T, Errno>> + 'static,
{
    let pool = io.pool();
    check_wait(&pool.rados)?;
    let there = rbd::on_thread(&pool);
    pool.rados.run_blocking(move |local| work(there(local))).unwrap_or(Err(Errno::ESHUTDOWN))
}

fn create(io: &IoCtx, name: Text, size: u64, options: &Options) -> Result<c_int, Errno> {
    let name = name.str()?.to_owned();
    let how = options.create(io, None)?;
    in_pool(io, async move |pool| directory::create(&pool, &name, size, &how).await)?;
    Ok(0)
}

/// Does the work with the order that a program wants, and tells it the one that the image got.
fn with_order(
    io: Handle<IoCtx>,
    order: Out<c_int>,
    make: impl FnOnce(&IoCtx, u64) -> Result<c_int, Errno>,
) -> c_int {
    answer(|| {
        let io = io.get()?;
        let wanted = order.get().unwrap_or(0);
        let done = make(io, u64::try_from(wanted).map_err(|_| Errno::EDOM)?)?;
        if wanted == 0 {
            order.set(Options::default().create(io, None)?.order.into());
        }
        Ok(done)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_create(io: Handle<IoCtx>, name: Text, size: u64, order: Out<c_int>) -> c_int {
    with_order(io, order, |io, order| create(io, name, size, &Options::new(None, order, (0, 0))))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_create2(
    io: Handle<IoCtx>,
    name: Text,
    size: u64,
    features: u64,
    order: Out<c_int>,
) -> c_int {
    rbd_create3(io, name, size, features, order, 0, 0)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_create3(
    io: Handle<IoCtx>,
    name: Text,
    size: u64,
    features: u64,
    order: Out<c_int>,
    stripe_unit: u64,
    stripe_count: u64,
) -> c_int {
    let options = |order| Options::new(Some(features), order, (stripe_unit, stripe_count));
    with_order(io, order, |io, order| create(io, name, size, &options(order)))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_create4(io: Handle<IoCtx>, name: Text, size: u64, options: Owned<Options>) -> c_int {
    answer(|| create(io.get()?, name, size, &Options::of(&options)?))
}

// ---- clones -----------------------------------------------------------------------------------------------

fn clone(
    from: Handle<IoCtx>,
    (image, snap): (Text, Text),
    to: &IoCtx,
    name: Text,
    options: &Options,
) -> Result<c_int, Errno> {
    if options.number(FLATTEN).is_some() {
        return Err(Errno::EINVAL);
    }

    let image = image.str()?.to_owned();
    let snap = snap.str()?.to_owned();
    let name = name.str()?.to_owned();
    let like = in_pool(from.get()?, async move |pool| {
        let how = Open { snap: Some(snap.clone()), read_only: true, ..Open::default() };
        let parent = LocalImage::open(&pool, &image, &how).await?;
        let like = parent.like();
        parent.close().await?;
        Ok((like, image, snap))
    });

    let (like, image, snap) = like?;
    let how = options.create(to, Some(Create { data_pool: None, ..like }))?;
    let there = rbd::on_thread(&to.pool());
    let version = options.clone_version(to);
    in_pool(from.get()?, async move |pool| {
        let how_opened = Open { read_only: true, ..Open::default() };
        let parent = LocalImage::open(&pool, &image, &how_opened).await?;
        let cloned = parent.clone_to(&snap, &there(pool.rados.clone()), &name, &how, version).await;
        parent.close().await?;
        cloned
    })?;

    Ok(0)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_clone(
    from: Handle<IoCtx>,
    image: Text,
    snap: Text,
    to: Handle<IoCtx>,
    name: Text,
    features: u64,
    order: Out<c_int>,
) -> c_int {
    rbd_clone2(from, image, snap, to, name, features, order, 0, 0)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_clone2(
    from: Handle<IoCtx>,
    image: Text,
    snap: Text,
    to: Handle<IoCtx>,
    name: Text,
    features: u64,
    order: Out<c_int>,
    stripe_unit: u64,
    stripe_count: c_int,
) -> c_int {
    let stripes = (stripe_unit, u64::try_from(stripe_count).unwrap_or(0));
    let options = |order| Options::new(Some(features), order, stripes);
    with_order(to, order, |to, order| clone(from, (image, snap), to, name, &options(order)))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_clone3(
    from: Handle<IoCtx>,
    image: Text,
    snap: Text,
    to: Handle<IoCtx>,
    name: Text,
    options: Owned<Options>,
) -> c_int {
    answer(|| clone(from, (image, snap), to.get()?, name, &Options::of(&options)?))
}

// ---- images that are there --------------------------------------------------------------------------------

#[unsafe(no_mangle)]
extern "C" fn rbd_remove_with_progress(io: Handle<IoCtx>, name: Text, tell: Progress, arg: Arg) -> c_int {
    answer(|| {
        let name = name.str()?.to_owned();
        in_pool(io.get()?, async move |pool| removal::remove(&pool, &name, steps(tell, arg)).await)?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_remove(io: Handle<IoCtx>, name: Text) -> c_int {
    rbd_remove_with_progress(io, name, None, Arg::NONE)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_rename(io: Handle<IoCtx>, from: Text, to: Text) -> c_int {
    answer(|| {
        let from = from.str()?.to_owned();
        let to = to.str()?.to_owned();
        in_pool(io.get()?, async move |pool| directory::rename(&pool, &from, &to).await)?;
        Ok(0)
    })
}

/// Texts one behind the other, each with its zero. ERANGE, with the size, when the buffer is too small.
pub fn texts(
    buffer: OutBuffer,
    size: Out<usize>,
    texts: impl IntoIterator<Item = String>,
) -> Result<usize, Errno> {
    let all: Vec<u8> = texts.into_iter().flat_map(|t| [t.as_bytes(), b"\0"].concat()).collect();
    let capacity = size.get()?;
    size.set(all.len());
    buffer.fill(capacity, &all)?;
    Ok(all.len())
}

#[unsafe(no_mangle)]
extern "C" fn rbd_list(io: Handle<IoCtx>, buffer: OutBuffer, size: Out<usize>) -> c_int {
    answer(|| {
        let names = in_pool(io.get()?, async |pool| directory::list(&pool).await)?;
        Ok(texts(buffer, size, names.into_keys())? as c_int)
    })
}

record! {
    /// `rbd_image_spec_t`.
    ImageSpec { id: Given = Given::NONE, name: Given = Given::NONE } owns id, name
}

#[unsafe(no_mangle)]
extern "C" fn rbd_list2(io: Handle<IoCtx>, to: Out<ImageSpec>, count: Out<usize>) -> c_int {
    answer(|| {
        let list = || Ok(Vec::from_iter(in_pool(io.get()?, async |pool| directory::list(&pool).await)?));
        let spec =
            |(name, id): &(String, String)| ImageSpec { id: id.as_str().into(), name: name.as_str().into() };
        lists::give(to, count, list, spec).map(|_| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_image_spec_list_cleanup(specs: Out<ImageSpec>, count: usize) {
    lists::free(specs, count);
}

#[unsafe(no_mangle)]
extern "C" fn rbd_image_spec_cleanup(spec: Out<ImageSpec>) {
    lists::free(spec, 1);
}
