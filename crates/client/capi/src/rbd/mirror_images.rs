//! Mirroring of images: enabling, sides, snapshots, and what daemons say.

use crate::completion::Completion;
use crate::ffi::{Given, Handle, Out, OutBuffer, Text, answer};
use crate::rados::IoCtx;
use crate::rbd::create::in_pool;
use crate::rbd::image::Opened;
use crate::rbd::lists::{self, Record, record};
use crate::rbd::mirror_pools::numbered;
use crate::rbd::snap_info::{check_size, free_sized};
use crate::rbd::snaps::quiesce_of;
use ::rados::{Errno, Local, Pool};
use ::rbd::mirror::{ImageMode, ImageState, Info, MirrorSnap, SiteStatus, pool};
use ::rbd::{LocalImage, directory};
use std::ffi::{c_int, c_uint};
use types::SnapId;

record! {
    /// `rbd_mirror_image_info_t`.
    ImageInfo { global_id: Given = Given::NONE, state: c_uint = 0, primary: bool = false } owns global_id
}
record! {
    /// `rbd_mirror_image_site_status_t`.
    Site {
        mirror_uuid: Given = Given::NONE,
        state: c_uint = 0,
        description: Given = Given::NONE,
        last_update: i64 = 0,
        up: bool = false,
    } owns mirror_uuid, description
}

/// `rbd_mirror_image_global_status_t`.
#[repr(C)]
#[derive(Clone, Copy)]
struct GlobalStatus {
    name: Given,
    info: ImageInfo,
    count: u32,
    sites: Out<Site>,
}

impl Record for GlobalStatus {
    const EMPTY: Self =
        GlobalStatus { name: Given::NONE, info: ImageInfo::EMPTY, count: 0, sites: Out::NONE };

    fn texts(&self) -> impl IntoIterator<Item = Given> {
        let sites = (0..self.count as usize).filter_map(|i| self.sites.at(i).get().ok());
        let texts = sites.flat_map(|site| [site.mirror_uuid, site.description]);
        Vec::from_iter(texts.chain([self.name, self.info.global_id, self.sites.into()]))
    }
}

/// `rbd_mirror_image_status_t`.
#[repr(C)]
#[derive(Clone, Copy)]
struct LocalStatus {
    name: Given,
    info: ImageInfo,
    state: c_uint,
    description: Given,
    last_update: i64,
    up: bool,
}

impl Record for LocalStatus {
    const EMPTY: Self = LocalStatus {
        name: Given::NONE,
        info: ImageInfo::EMPTY,
        state: 0,
        description: Given::NONE,
        last_update: 0,
        up: false,
    };

    fn texts(&self) -> impl IntoIterator<Item = Given> {
        [self.name, self.info.global_id, self.description]
    }
}

impl Record for Given {
    const EMPTY: Given = Given::NONE;

    fn texts(&self) -> impl IntoIterator<Item = Given> {
        [*self]
    }
}

/// An image, with what the sites say of it. This site is the first.
struct Described {
    name: String,
    info: Info,
    sites: Vec<SiteStatus>,
}

impl Described {
    async fn load(pool: &Pool<Local>, id: &str) -> Result<Described, Errno> {
        let info = Info::load(pool, id).await?;
        let sites = pool::status(pool, &info.mirror.global_id).await?.sites;
        Ok(Described { name: directory::name_of(pool, id).await?, info, sites })
    }
}

impl From<Info> for ImageInfo {
    fn from(Info { mirror, is_primary }: Info) -> ImageInfo {
        let state = if mirror.is(ImageState::Creating) { ImageState::Disabled as u8 } else { mirror.state };
        ImageInfo {
            global_id: mirror.global_id.as_str().into(),
            state: state.into(),
            primary: is_primary == Some(true),
        }
    }
}

impl From<Described> for GlobalStatus {
    fn from(Described { name, info, sites: all }: Described) -> GlobalStatus {
        let sites = Given::array(all.len());
        for (i, site) in all.iter().enumerate() {
            sites.at(i).set(Site {
                mirror_uuid: site.mirror_uuid.as_str().into(),
                state: site.state.into(),
                description: site.description.as_str().into(),
                last_update: site.last_update.sec.into(),
                up: site.up,
            });
        }

        GlobalStatus { name: name.as_str().into(), info: info.into(), count: all.len() as u32, sites }
    }
}

impl From<Described> for LocalStatus {
    fn from(Described { name, info, sites }: Described) -> LocalStatus {
        let SiteStatus { state, description, last_update, up, .. } =
            sites.into_iter().next().unwrap_or_default();
        LocalStatus {
            name: name.as_str().into(),
            info: info.into(),
            state: state.into(),
            description: description.as_str().into(),
            last_update: last_update.sec.into(),
            up,
        }
    }
}

/// Does something with an image and gives its result: at once, or before a completion.
fn call<T, U, F>(
    image: Handle<Opened>,
    completion: Option<Handle<Completion>>,
    out: Result<Out<U>, Errno>,
    work: impl FnOnce(LocalImage) -> F + Send + 'static,
) -> c_int
where
    T: Into<U> + Send + 'static,
    U: Send + 'static,
    F: Future<Output = Result<T, Errno>> + 'static,
{
    answer(|| {
        let opened = image.share()?;
        let out = out?;
        let Some(completion) = completion else {
            out.set(opened.wait(work)?.into());
            return Ok(0);
        };

        let completion = completion.share()?;
        opened.image.clone().resident().post(move |image| {
            tokio::task::spawn_local(async move {
                let result = work(image).await.map(|found| out.set(found.into()));
                completion.finish(
                    &opened.client.finisher,
                    result.map_or_else(|e| e.negated().into(), |()| 0),
                    0,
                );
            });
        });
        Ok(0)
    })
}

/// Declares a function of an image, with its form that ends in a completion.
macro_rules! both {
    ($plain:ident, $aio:ident, ($($arg:ident: $ty:ty),*), $out:expr, $work:expr) => {
        #[unsafe(no_mangle)]
        extern "C" fn $plain(image: Handle<Opened>, $($arg: $ty),*) -> c_int {
            call(image, None, $out, $work)
        }
        #[unsafe(no_mangle)]
        extern "C" fn $aio(image: Handle<Opened>, $($arg: $ty,)* completion: Handle<Completion>) -> c_int {
            call(image, Some(completion), $out, $work)
        }
    };
}

const NOTHING: Result<Out<()>, Errno> = Ok(Out::NONE);

fn sized<T>(out: Out<T>, size: usize) -> Result<Out<T>, Errno> {
    check_size::<T>(size).and(out.needed())
}

both!(
    rbd_mirror_image_promote,
    rbd_aio_mirror_image_promote,
    (force: bool),
    NOTHING,
    async move |i: LocalImage| Ok(i.mirror_promote(force).await?)
);
both!(rbd_mirror_image_demote, rbd_aio_mirror_image_demote, (), NOTHING, async |i: LocalImage| Ok(i
    .mirror_demote()
    .await?));
both!(
    rbd_mirror_image_create_snapshot2,
    rbd_aio_mirror_image_create_snapshot,
    (flags: u32, out: Out<u64>),
    quiesce_of(flags).map(|_| out),
    async move |i: LocalImage| Ok(i.mirror_snapshot_with(quiesce_of(flags)?).await?.0)
);
both!(
    rbd_mirror_image_get_info,
    rbd_aio_mirror_image_get_info,
    (out: Out<ImageInfo>, size: usize),
    sized(out, size),
    async |i: LocalImage| Info::load(i.pool(), i.id()).await
);
both!(
    rbd_mirror_image_get_mode,
    rbd_aio_mirror_image_get_mode,
    (out: Out<c_uint>),
    out.needed(),
    async |i: LocalImage| Ok(i.mirror().await?.ok_or(Errno::EINVAL)?.mode)
);
both!(
    rbd_mirror_image_get_global_status,
    rbd_aio_mirror_image_get_global_status,
    (out: Out<GlobalStatus>, size: usize),
    sized(out, size),
    async |i: LocalImage| Described::load(i.pool(), i.id()).await
);
both!(
    rbd_mirror_image_get_status,
    rbd_aio_mirror_image_get_status,
    (out: Out<LocalStatus>, size: usize),
    sized(out, size),
    async |i: LocalImage| Described::load(i.pool(), i.id()).await
);

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_image_create_snapshot(image: Handle<Opened>, out: Out<u64>) -> c_int {
    rbd_mirror_image_create_snapshot2(image, 0, out)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_image_enable2(image: Handle<Opened>, mode: c_uint) -> c_int {
    call(image, None, NOTHING, async move |i| Ok(i.mirror_enable(numbered(mode, ImageMode::of)?).await?))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_image_enable(image: Handle<Opened>) -> c_int {
    rbd_mirror_image_enable2(image, ImageMode::Journal as c_uint)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_image_disable(image: Handle<Opened>, force: bool) -> c_int {
    call(image, None, NOTHING, async move |i| Ok(i.mirror_disable(force).await?))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_image_resync(image: Handle<Opened>) -> c_int {
    call(image, None, NOTHING, async |i| Ok(i.mirror_resync().await?))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_image_get_instance_id(
    image: Handle<Opened>,
    to: OutBuffer,
    size: Out<usize>,
) -> c_int {
    answer(|| {
        let id = image.get()?.wait(async |i| {
            pool::instance(i.pool(), &i.mirror().await?.ok_or(Errno::EINVAL)?.global_id).await
        })?;
        to.give_text(size, id.ok_or(Errno::ENOENT)?.as_bytes()).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_image_get_info_cleanup(info: Out<ImageInfo>) {
    lists::free(info, 1);
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_image_global_status_cleanup(status: Out<GlobalStatus>) {
    lists::free(status, 1);
}

record! {
    /// `rbd_snap_mirror_namespace_t`.
    Namespace {
        state: c_uint = 0,
        peer_count: usize = 0,
        peers: Given = Given::NONE,
        complete: bool = false,
        primary_uuid: Given = Given::NONE,
        primary_snap: u64 = 0,
        last_copied_object: u64 = 0,
    } owns peers, primary_uuid
}

impl From<MirrorSnap> for Namespace {
    fn from(MirrorSnap { fields, .. }: MirrorSnap) -> Namespace {
        Namespace {
            state: fields.state.into(),
            peer_count: fields.peers.len(),
            peers: Given::text(Vec::from_iter(fields.peers).join("\0").as_bytes()),
            complete: fields.complete,
            primary_uuid: fields.primary_uuid.as_str().into(),
            primary_snap: fields.primary_snap,
            last_copied_object: fields.last_copied_object,
        }
    }
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_get_mirror_namespace(
    image: Handle<Opened>,
    id: u64,
    out: Out<Namespace>,
    size: usize,
) -> c_int {
    call(image, None, sized(out, size), async move |i| {
        i.refresh().await?;
        MirrorSnap::read(SnapId(id), &i.header().snap(SnapId(id))?.info.namespace).ok_or(Errno::EINVAL)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_mirror_namespace_cleanup(of: Out<Namespace>, size: usize) -> c_int {
    free_sized(of, size)
}

// ---- all images of a pool ---------------------------------------------------------------------------------

/// Where a list begins, and where its ids and their number go.
struct Page(Text, usize, Out<Given>, Out<usize>);

impl Page {
    /// Gives the ids of the images for which `find` has something, and calls `give` with each index.
    fn list<T: Send + 'static>(
        self,
        io: Handle<IoCtx>,
        find: impl AsyncFn(&Pool<Local>, &str, &str) -> Result<Option<T>, Errno> + Send + 'static,
        give: impl Fn(usize, T),
    ) -> c_int {
        let Page(after, max, ids, count) = self;
        answer(|| {
            let after = after.str()?.to_owned();
            let count = count.needed()?;
            let found = in_pool(io.get()?, async move |pool| {
                let mut found = Vec::new();
                for (id, global) in pool::images(&pool).await?.into_iter().filter(|(id, _)| *id > after) {
                    match find(&pool, &id, &global).await {
                        _ if found.len() == max => break,
                        Ok(Some(what)) => found.push((id, what)),
                        Ok(None) | Err(Errno::ENOENT) => {}
                        Err(e) => return Err(e),
                    }
                }

                Ok(found)
            })?;

            count.set(found.len());
            for (i, (id, what)) in found.into_iter().enumerate() {
                ids.at(i).set(id.as_str().into());
                give(i, what);
            }
            Ok(0)
        })
    }
}

/// Declares a list of the images with one record each, and its cleanup.
macro_rules! list {
    ($list:ident, $cleanup:ident, $record:ty, $find:expr) => {
        #[unsafe(no_mangle)]
        extern "C" fn $list(
            io: Handle<IoCtx>,
            after: Text,
            max: usize,
            ids: Out<Given>,
            to: Out<$record>,
            count: Out<usize>,
        ) -> c_int {
            Page(after, max, ids, count).list(io, $find, |i, found| to.at(i).set(found.into()))
        }
        #[unsafe(no_mangle)]
        extern "C" fn $cleanup(ids: Out<Given>, all: Out<$record>, count: usize) {
            lists::free(ids, count);
            lists::free(all, count);
        }
    };
}

async fn described(pool: &Pool<Local>, id: &str, _: &str) -> Result<Option<Described>, Errno> {
    Described::load(pool, id).await.map(Some)
}

async fn instance(pool: &Pool<Local>, _: &str, global: &str) -> Result<Option<String>, Errno> {
    pool::instance(pool, global).await
}

impl From<String> for Given {
    fn from(text: String) -> Given {
        text.as_str().into()
    }
}

list!(
    rbd_mirror_image_global_status_list,
    rbd_mirror_image_global_status_list_cleanup,
    GlobalStatus,
    described
);
list!(rbd_mirror_image_status_list, rbd_mirror_image_status_list_cleanup, LocalStatus, described);
list!(rbd_mirror_image_instance_id_list, rbd_mirror_image_instance_id_list_cleanup, Given, instance);

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_image_info_list(
    io: Handle<IoCtx>,
    only: Out<c_uint>,
    after: Text,
    max: usize,
    ids: Out<Given>,
    modes: Out<c_uint>,
    infos: Out<ImageInfo>,
    count: Out<usize>,
) -> c_int {
    let only = only.get().ok();
    let find = async move |pool: &Pool<Local>, id: &str, _: &str| {
        let info = Info::load(pool, id).await?;
        Ok(only.is_none_or(|mode| mode == c_uint::from(info.mirror.mode)).then_some(info))
    };
    Page(after, max, ids, count).list(io, find, |i, info| {
        modes.at(i).set(info.mirror.mode.into());
        infos.at(i).set(info.into());
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_image_info_list_cleanup(ids: Out<Given>, infos: Out<ImageInfo>, count: usize) {
    lists::free(ids, count);
    lists::free(infos, count);
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_image_status_summary(
    io: Handle<IoCtx>,
    states: Out<c_uint>,
    counts: Out<c_int>,
    capacity: Out<usize>,
) -> c_int {
    answer(|| {
        let all = in_pool(io.get()?, async |pool| pool::summary(&pool).await)?;
        if capacity.replace(all.len())? < all.len() {
            return Err(Errno::ERANGE);
        }
        for (i, (state, count)) in all.into_iter().enumerate() {
            states.at(i).set(state as c_uint);
            counts.at(i).set(count as c_int);
        }
        Ok(0)
    })
}
