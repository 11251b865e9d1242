//! [`Opened`]: what an `rbd_image_t` leads to; opening and closing.

use crate::completion::Completion;
use crate::ffi::{Handle, Out, Text, answer};
use crate::rados::{Client, IoCtx};
use crate::rbd::completions::Events;
use crate::rbd::counts::{Counts, Kind, Timed};
use crate::rbd::update_watchers::UpdateWatchers;
use ::rados::{Cluster, Errno, Local, Pool, Rados};
use ::rbd::{Image, LocalImage, Open};
use std::ffi::c_int;
use std::future::Future;
use std::sync::Arc;
use types::SnapId;

pub struct Opened {
    pub client: Arc<Client>,
    pub pool: Pool<Cluster>,
    pub image: Image,
    /// Who polls for completions.
    pub events: Events,
    /// Who is called when the header changes.
    pub update_watchers: Arc<UpdateWatchers>,
    counts: Option<Counts>,
}

impl Opened {
    /// A request begins, which is counted until the result is dropped.
    pub fn begin(&self, kind: Kind, length: u64) -> Option<Timed> {
        self.counts.as_ref().map(|c| c.begin(kind, length))
    }

    /// Does something with the image on its thread, and waits for it.
    pub fn wait<T, F>(&self, work: impl FnOnce(LocalImage) -> F + Send + 'static) -> Result<T, Errno>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Errno>> + 'static,
    {
        check_wait(&self.pool.rados)?;
        self.image.resident().run_blocking(work).unwrap_or(Err(Errno::ESHUTDOWN))
    }
}

/// A callback that waits for an image on the thread that works for it would never end.
pub fn check_wait(cluster: &Cluster) -> Result<(), Errno> {
    if cluster.is_this_thread() { Err(Errno::EDEADLK) } else { Ok(()) }
}

/// How the functions name an image.
enum Which {
    Name(String),
    Id(String),
}

async fn open_image(
    local: Local,
    client: Arc<Client>,
    pool: Pool<Cluster>,
    which: Which,
    how: Open,
) -> Result<Arc<Opened>, Errno> {
    let image = match &which {
        Which::Name(name) => Image::open(&pool, name, &how).await?,
        Which::Id(id) => Image::open_id(&pool, id, &how).await?,
    };

    let counts = match local.admin() {
        Some(_) => {
            let of_pool = local.map().pool_name(pool.id).unwrap_or_default().to_owned();
            let named = image.with(async |i| Ok((i.id().to_owned(), i.name()))).await?;
            let names = [named.0.as_str(), of_pool.as_str(), named.1.as_str()];
            Counts::new(&local, &Vec::from_iter(names.into_iter().chain(how.snap.as_deref())))
        }
        None => None,
    };

    Ok(Arc::new(Opened {
        client,
        pool,
        image,
        events: Events::default(),
        update_watchers: Arc::default(),
        counts,
    }))
}

/// The arguments of all functions that open.
fn open(
    io: Handle<IoCtx>,
    which: Result<Which, Errno>,
    out: Out<Handle<Opened>>,
    snap: Text,
    read_only: bool,
    done: Option<Handle<Completion>>,
) -> c_int {
    answer(|| {
        let io = io.get()?;
        let which = which?;
        let out = out.needed()?;
        let snap = match snap.given() {
            Some(name) if !name.is_empty() => Some(snap.str()?.to_owned()),
            _ => None,
        };

        let client = io.client.clone();
        let pool = io.pool();
        let how = Open { snap, snap_id: None, read_only, cache: true };
        let cluster = pool.rados.clone();
        let opener = client.clone();
        let opening = move |local| open_image(local, opener, pool, which, how);

        let Some(done) = done else {
            check_wait(&cluster)?;
            let opened = cluster.run_blocking(opening).unwrap_or(Err(Errno::ESHUTDOWN))?;
            out.set(Handle::new(opened));
            return Ok(0);
        };

        let done = done.share()?;
        cluster.post(move |local| {
            let opening = opening(local.clone());
            tokio::task::spawn_local(async move {
                let result = opening.await.map(|opened| out.set(Handle::new(opened)));
                done.finish(&client.finisher, result.map_or_else(|e| e.negated().into(), |()| 0), 0);
            });
        });
        Ok(0)
    })
}

fn named(name: Text) -> Result<Which, Errno> {
    name.str().map(|n| Which::Name(n.to_owned()))
}

fn with_id(id: Text) -> Result<Which, Errno> {
    id.str().map(|i| Which::Id(i.to_owned()))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_open(io: Handle<IoCtx>, name: Text, image: Out<Handle<Opened>>, snap: Text) -> c_int {
    open(io, named(name), image, snap, false, None)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_open_by_id(io: Handle<IoCtx>, id: Text, image: Out<Handle<Opened>>, snap: Text) -> c_int {
    open(io, with_id(id), image, snap, false, None)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_open_read_only(
    io: Handle<IoCtx>,
    name: Text,
    image: Out<Handle<Opened>>,
    snap: Text,
) -> c_int {
    open(io, named(name), image, snap, true, None)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_open_by_id_read_only(
    io: Handle<IoCtx>,
    id: Text,
    image: Out<Handle<Opened>>,
    snap: Text,
) -> c_int {
    open(io, with_id(id), image, snap, true, None)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_open(
    io: Handle<IoCtx>,
    name: Text,
    image: Out<Handle<Opened>>,
    snap: Text,
    c: Handle<Completion>,
) -> c_int {
    open(io, named(name), image, snap, false, Some(c))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_open_by_id(
    io: Handle<IoCtx>,
    id: Text,
    image: Out<Handle<Opened>>,
    snap: Text,
    c: Handle<Completion>,
) -> c_int {
    open(io, with_id(id), image, snap, false, Some(c))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_open_read_only(
    io: Handle<IoCtx>,
    name: Text,
    image: Out<Handle<Opened>>,
    snap: Text,
    c: Handle<Completion>,
) -> c_int {
    open(io, named(name), image, snap, true, Some(c))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_open_by_id_read_only(
    io: Handle<IoCtx>,
    id: Text,
    image: Out<Handle<Opened>>,
    snap: Text,
    c: Handle<Completion>,
) -> c_int {
    open(io, with_id(id), image, snap, true, Some(c))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_close(image: Handle<Opened>) -> c_int {
    answer(|| {
        let opened = image.close().ok_or(Errno::EINVAL)?;
        if opened.pool.rados.is_forked() {
            // The image is open in the parent.
            std::mem::forget(opened);
            return Ok(0);
        }
        opened.update_watchers.clear();
        opened.wait(async |i| i.close().await)?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_close(image: Handle<Opened>, c: Handle<Completion>) -> c_int {
    answer(|| {
        let opened = image.close().ok_or(Errno::EINVAL)?;
        let c = c.share()?;
        opened.update_watchers.clear();

        let image = opened.image.clone();
        image.resident().post(move |i| {
            tokio::task::spawn_local(async move {
                let result = i.close().await.map_or_else(|e| e.negated().into(), |()| 0);
                c.finish(&opened.client.finisher, result, 0);
            });
        });
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_set(image: Handle<Opened>, name: Text) -> c_int {
    answer(|| {
        let name = name.given().map(|_| name.str().map(str::to_owned)).transpose()?;
        image.get()?.wait(async move |i| {
            i.refresh().await?;
            let snap = match name.filter(|n| !n.is_empty()) {
                Some(name) => i.header().user_snap(&name)?.info.id,
                None => SnapId::HEAD,
            };
            i.set_snap(snap).await
        })?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_set_by_id(image: Handle<Opened>, id: u64) -> c_int {
    answer(|| {
        image.get()?.wait(async move |i| {
            i.refresh().await?;
            i.set_snap(SnapId(id)).await
        })?;
        Ok(0)
    })
}
