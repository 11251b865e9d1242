//! A pool's images: their names and ids, making, renaming and removing them, the trash, namespaces.
//!
//! Each step of a change leaves something that can be continued. An image moves to the trash before it loses
//! its first object, as with librbd, so it never opens with holes. Removing it again by its name ends well.

use crate::header::{Header, Rbd, Snap, input};
use crate::layout::{Layout, ORDERS};
use crate::migration::spec::Spec;
use crate::mirror::pool as mirroring;
use crate::names;
use crate::notify::{News, tell_all};
use crate::state::{Image, Open};
use crate::sync::{Boxed, GoOn};
use bytes::Bytes;
use denc::{Decode, Encoder};
use futures_util::future::join3;
use messages::OsdFlags;
use rados_core::{Host, Op, Pool, Rados};
use std::collections::BTreeMap;
use std::time::Duration;
use types::rbd::{TrashImage, feature, object_state, snap_ns};
use types::{Errno, PoolId, Utime};

pub use crate::ids::{id_of, name_of};

/// Entries that one request lists.
const PAGE: u64 = 1024;
/// Objects of 4 MiB.
const ORDER: u8 = 22;
/// `RBD_MAX_IMAGE_ID_LENGTH`: the names of data objects have no space for more.
const ID_MAX: usize = 14;
/// The text in [`names::INFO`] once the pool has proven that it can hold images.
const VALIDATED: &[u8] = b"overwrite validated";
/// `rbd_default_features` of stock: layering, exclusive-lock, object-map, fast-diff, deep-flatten.
pub const DEFAULT_FEATURES: u64 = feature::LAYERING
    | feature::EXCLUSIVE_LOCK
    | feature::OBJECT_MAP
    | feature::FAST_DIFF
    | feature::DEEP_FLATTEN;

/// States of an image in the trash.
pub(crate) mod state {
    pub const NORMAL: u8 = 0;
    pub const MOVING: u8 = 1;
    pub const REMOVING: u8 = 2;
    pub const RESTORING: u8 = 3;
}

/// Sources of images in the trash: a user, and a user who removed the last clone.
const BY_USERS: &[u8] = &[0, 4];
/// A mirror daemon has discarded its copy.
pub(crate) const TRASHED_BY_MIRRORING: u8 = 1;
/// The source of a migration waits there, too.
pub(crate) const TRASHED_BY_MIGRATION: u8 = 2;
/// An image passes through the trash while it is removed.
const TRASHED_BY_REMOVAL: u8 = 3;

/// How a new image is made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Create {
    /// log2 of the objects' size; 0 for the default.
    pub order: u8,
    /// `types::rbd::feature`.
    pub features: u64,
    /// Bytes that go to one object before the next one's turn; 0 for the default.
    pub stripe_unit: u64,
    /// Objects that take turns; 0 for the default.
    pub stripe_count: u64,
    /// Another pool for the data.
    pub data_pool: Option<PoolId>,
}

impl Default for Create {
    fn default() -> Self {
        Create { order: 0, features: DEFAULT_FEATURES, stripe_unit: 0, stripe_count: 0, data_pool: None }
    }
}

pub(crate) fn ignore(errno: Errno, result: Result<(), Errno>) -> Result<(), Errno> {
    if result == Err(errno) { Ok(()) } else { result }
}

fn decoded<T: Decode>(bytes: &Bytes) -> Result<T, Errno> {
    denc::from_bytes(bytes).map_err(|_| Errno::EIO)
}

/// All entries of a listing that gives a page behind a key.
pub(crate) async fn listed<R: Rados, T: Decode>(
    pool: &Pool<R>,
    object: &str,
    method: &str,
) -> Result<BTreeMap<String, T>, Errno> {
    let mut all = BTreeMap::new();
    let mut after = String::new();
    loop {
        let args = input(|e| {
            e.put(&after);
            e.u64(PAGE);
        });
        let page: BTreeMap<String, T> = match pool.call(object.to_owned(), "rbd", method, &args).await {
            Ok(page) => decoded(&page)?,
            Err(Errno::ENOENT) => BTreeMap::new(),
            Err(e) => return Err(e),
        };

        let count = page.len() as u64;
        let last = page.last_key_value().map(|(k, _)| k.clone());
        all.extend(page);
        match last {
            Some(last) if count >= PAGE && last > after => after = last,
            _ => return Ok(all),
        }
    }
}

/// Names and ids of the images.
pub async fn list<R: Rados>(pool: &Pool<R>) -> Result<BTreeMap<String, String>, Errno> {
    listed(pool, names::DIRECTORY, "dir_list").await
}

/// Proves that the pool can hold images: it takes snapshots, and bytes can be written over.
pub async fn validate<R: Rados>(pool: &Pool<R>) -> Result<(), Errno> {
    let pool = pool.in_namespace("");
    match pool.read(names::INFO, 0, 0).await {
        Ok(text) if text == VALIDATED => return Ok(()),
        Ok(_) | Err(Errno::ENOENT) => {}
        Err(e) => return Err(e),
    }

    let id = pool.create_snap_id().await?;
    pool.remove_snap_id(id).await?;
    for text in [b"validate".as_slice(), VALIDATED] {
        match pool.write(names::INFO, 0, Bytes::from_static(text)).await {
            // An erasure coded pool without overwrites.
            Err(Errno::EOPNOTSUPP) => return Err(Errno::EINVAL),
            written => written?,
        }
    }

    Ok(())
}

fn names_op(method: &str, name: &str, id: &str) -> Op {
    Op::write().rbd(method, |e| {
        e.put(name);
        e.put(id);
    })
}

fn id_op(id: &str) -> Op {
    Op::write().create(true).rbd("set_id", |e| e.put(id))
}

pub(crate) fn new_id<R: Rados>(rados: &R) -> String {
    let id = format!("{:x}{:x}", rados.global_id(), rados.random() as u32);
    id[id.len().saturating_sub(ID_MAX)..].to_owned()
}

/// Makes an image, and gives its id. EEXIST when there is one of that name, EINVAL for features that do not
/// go together.
pub async fn create<R: Rados>(pool: &Pool<R>, name: &str, size: u64, how: &Create) -> Result<String, Errno> {
    create_as(pool, name, size, how, object_state::NONE).await
}

/// Layout, features and data pool of a new image.
pub(crate) fn plan<R>(pool: &Pool<R>, how: &Create) -> Result<(Layout, u64, Option<PoolId>), Errno> {
    let order = if how.order == 0 { ORDER } else { how.order };
    if !ORDERS.contains(&order) {
        return Err(Errno::EDOM);
    }

    let layout = Layout::new(order, how.stripe_unit, how.stripe_count)?;
    let data_pool = how.data_pool.filter(|p| *p != pool.id);
    let mut features = how.features & !(feature::DATA_POOL | feature::STRIPINGV2);
    if data_pool.is_some() {
        features |= feature::DATA_POOL;
    }

    if layout.stripe() != (layout.object_size(), 1) {
        features |= feature::STRIPINGV2;
    }

    // As with librbd, there is no object map without fast-diff, and no fast-diff without a map.
    features = match features & feature::OBJECT_MAP {
        0 => features & !feature::FAST_DIFF,
        _ => features | feature::FAST_DIFF,
    };

    let needs = |a: u64, b: u64| features & a != 0 && features & b == 0;
    if needs(feature::OBJECT_MAP, feature::EXCLUSIVE_LOCK)
        || needs(feature::JOURNALING, feature::EXCLUSIVE_LOCK)
    {
        return Err(Errno::EINVAL);
    }
    if features & (feature::JOURNALING | feature::INTERNAL | feature::DIRTY_CACHE) != 0 {
        return Err(Errno::ENOSYS);
    }

    Ok((layout, features, data_pool))
}

/// Makes an image with an object map that shows this `state` for all objects.
pub(crate) async fn create_as<R: Rados>(
    pool: &Pool<R>,
    name: &str,
    size: u64,
    how: &Create,
    state: u8,
) -> Result<String, Errno> {
    let (layout, features, data_pool) = plan(pool, how)?;
    if name.is_empty() {
        return Err(Errno::EINVAL);
    }

    validate(&Pool { id: data_pool.unwrap_or(pool.id), ..pool.clone() }).await?;
    let id = new_id(&pool.rados);
    enter(pool, name, &id).await?;

    // The entry leads to all other parts, so they may come in any order.
    let map = async {
        match features & feature::OBJECT_MAP {
            0 => Ok(()),
            _ => size_map(pool, &id, layout.objects(size), state).await,
        }
    };

    let header = make_header(pool, &id, size, &layout, features, data_pool);
    let (named, header, map) = join3(pool.operate(names::id(name), id_op(&id)), header, map).await;
    let named = named.map(drop);
    let Err(e) = named.and(header).and(map) else { return Ok(id) };

    // (An object of this name that we did not make is another image's.)
    remove_parts(pool, if named.is_ok() { name } else { "" }, &id).await?;
    if named.is_err() {
        leave(pool, name, &id).await?;
    }

    Err(e)
}

async fn enter<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    let mut ready = Op::write();
    if !pool.nspace.is_empty() {
        // ENOENT when the namespace was removed.
        ready = ready.rbd("dir_state_assert", |e| e.u8(0));
    }

    let ops = [ready.ops, names_op("dir_add_image", name, id).ops].concat();
    pool.operate(names::DIRECTORY, Op { ops, ..Op::write() }).await.map(drop)
}

/// Makes an image that nobody finds until [`link`] gives it a name.
pub(crate) async fn create_unnamed<R: Rados>(
    pool: &Pool<R>,
    id: &str,
    size: u64,
    how: &Create,
) -> Result<(), Errno> {
    let (layout, features, data_pool) = plan(pool, how)?;
    validate(&Pool { id: data_pool.unwrap_or(pool.id), ..pool.clone() }).await?;
    if features & feature::OBJECT_MAP != 0 {
        size_map(pool, id, layout.objects(size), object_state::NONE).await?;
    }
    make_header(pool, id, size, &layout, features, data_pool).await
}

/// Gives such an image its name. That may be repeated. EEXIST when another has the name.
pub(crate) async fn link<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    if name_of(pool, id).await.as_deref() != Ok(name) {
        enter(pool, name, id).await?;
    }
    make_id_object(pool, name, id).await
}

async fn make_id_object<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    match pool.operate(names::id(name), id_op(id)).await.map(drop) {
        Err(Errno::EEXIST) if id_of(pool, name).await? == id => Ok(()),
        other => other,
    }
}

/// The beginning of the names of a new image's objects. A data pool may serve several pools.
pub(crate) fn data_prefix(pool: PoolId, id: &str, data_pool: Option<PoolId>) -> String {
    match data_pool.filter(|data| *data != pool) {
        Some(_) => format!("rbd_data.{}.{id}", pool.0),
        None => names::prefix(id),
    }
}

async fn make_header<R: Rados>(
    pool: &Pool<R>,
    id: &str,
    size: u64,
    layout: &Layout,
    features: u64,
    data_pool: Option<PoolId>,
) -> Result<(), Errno> {
    let prefix = data_prefix(pool.id, id, data_pool);
    let op = Op::write().create(true).rbd("create", |e| {
        e.u64(size);
        e.u8(layout.order());
        e.u64(features);
        e.put(&prefix);
        e.i64(data_pool.map_or(-1, |p| p.0));
    });

    pool.operate(names::header(id), op).await?;
    if features & feature::STRIPINGV2 != 0 {
        let (unit, count) = layout.stripe();
        // In a request of its own: on stock's OSDs it would not see the features that `create` writes.
        let op = Op::write().rbd("set_stripe_unit_count", |e| {
            e.u64(unit);
            e.u64(count);
        });
        pool.operate(names::header(id), op).await?;
    }

    Ok(())
}

/// Makes the object map of an image that nobody has locked, or a longer one. New objects get this `state`.
pub(crate) async fn size_map<R: Rados>(
    pool: &Pool<R>,
    id: &str,
    objects: u64,
    state: u8,
) -> Result<(), Errno> {
    let op = Op::write().rbd("object_map_resize", |e| {
        e.u64(objects);
        e.u8(state);
    });
    pool.operate(names::object_map(id, types::SnapId::HEAD), op).await.map(drop)
}

async fn leave<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    ignore(
        Errno::ENOENT,
        pool.operate(names::DIRECTORY, names_op("dir_remove_image", name, id)).await.map(drop),
    )
}

/// Removes all of an image but its data; the entry in the directory last.
pub(crate) async fn remove_parts<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    ignore(Errno::ENOENT, pool.remove(names::object_map(id, types::SnapId::HEAD)).await)?;
    ignore(Errno::ENOENT, pool.remove(names::header(id)).await)?;
    if !name.is_empty() {
        ignore(Errno::ENOENT, pool.remove(names::id(name)).await)?;
        leave(pool, name, id).await?;
    }

    Ok(())
}

/// The id of an image whose removal or move to the trash may have been interrupted. Such an image has lost
/// the object with its id, and only the directory still knows it.
pub(crate) async fn id_to_remove<R: Rados>(pool: &Pool<R>, name: &str) -> Result<String, Errno> {
    match id_of(pool, name).await {
        Err(Errno::ENOENT) => {}
        found => return found,
    }

    let id: String = match pool.call(names::DIRECTORY, "rbd", "dir_get_id", &input(|e| e.put(name))).await {
        Err(Errno::EPERM) => return Err(Errno::ENOENT),
        listed => decoded(&listed?)?,
    };

    // Any other image that is listed so may be live under another name, as a restore's staging image is in
    // its swap.
    let has_lost_header = matches!(pool.stat(names::header(&id)).await, Err(Errno::ENOENT));
    let is_moving = trash_entry(pool, &id).await.is_ok_and(|entry| entry.state == state::MOVING);
    if has_lost_header || is_moving { Ok(id) } else { Err(Errno::ENOENT) }
}

/// The images that had this name, and have left the directory for a removal that has not ended.
async fn unfinished_removals<R: Rados>(pool: &Pool<R>, name: &str) -> Result<Vec<String>, Errno> {
    let entries = match trash(pool).await {
        Err(Errno::EPERM) => return Ok(Vec::new()),
        entries => entries?,
    };

    let mut ids = Vec::new();
    for (id, entry) in entries {
        // An image whose removal ended at its first step is still listed, perhaps under a new name.
        if entry.source == TRASHED_BY_REMOVAL
            && entry.name == name
            && name_of(pool, &id).await == Err(Errno::ENOENT)
        {
            ids.push(id);
        }
    }
    Ok(ids)
}

/// The id of the image that a removal by this name means: the listed one, or else one that is half removed.
pub(crate) async fn find_for_removal<R: Rados>(pool: &Pool<R>, name: &str) -> Result<String, Errno> {
    match id_to_remove(pool, name).await {
        Err(Errno::ENOENT) => unfinished_removals(pool, name).await?.pop().ok_or(Errno::ENOENT),
        found => found,
    }
}

/// Removes an image. ENOTEMPTY while it has snapshots, EBUSY while somebody has it open or it is migrating.
/// An error of `progress` ends it; it can be continued.
pub async fn remove<R: Host, P: GoOn>(
    pool: &Pool<R>,
    name: &str,
    progress: impl Fn(u64, u64) -> P,
) -> Result<(), Errno> {
    let id = find_for_removal(pool, name).await?;
    remove_image(pool, name, &id, progress).await
}

/// The same for the image with this name and this id. It may be one whose removal was interrupted.
pub async fn remove_image<R: Host, P: GoOn>(
    pool: &Pool<R>,
    name: &str,
    id: &str,
    progress: impl Fn(u64, u64) -> P,
) -> Result<(), Errno> {
    let is_listed = match id_of(pool, name).await {
        Ok(there) => there == id,
        // Of all its parts the entry in the directory goes last.
        Err(Errno::ENOENT) => match name_of(pool, id).await {
            Err(Errno::ENOENT) => false,
            listed => listed? == name,
        },
        Err(e) => return Err(e),
    };

    if !is_listed && !is_half_removed(pool, name, id).await? {
        return Err(Errno::ENOENT);
    }

    remove_from(pool, is_listed.then_some(name), id, &|done, all| progress(done, all).go_on()).await
}

/// Whether this image is among the [`unfinished_removals`] of its name.
pub(crate) async fn is_half_removed<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<bool, Errno> {
    Ok(unfinished_removals(pool, name).await?.iter().any(|other| other == id))
}

/// Removes the image that is listed as `name`, or without a name one of the trash.
#[inline(never)]
pub(crate) fn remove_from<'a, R: Host>(
    pool: &'a Pool<R>,
    name: Option<&'a str>,
    id: &'a str,
    progress: &'a dyn Fn(u64, u64) -> Result<(), Errno>,
) -> Boxed<'a, Result<(), Errno>> {
    Box::pin(async move {
        let is_in_trash = remove_content(pool, name, id, progress).await?;

        // Once the image is in the trash, its name may be another image's.
        remove_parts(pool, name.filter(|_| !is_in_trash).unwrap_or_default(), id).await?;
        if is_in_trash { leave_trash(pool, id).await } else { Ok(()) }
    })
}

/// Sees to it that an image can be neither opened by its name nor restored: it is about to lose its data.
/// `name` is the one that it is listed by. False for a user who has no right to the trash, and so must remove
/// the image where it is.
async fn withdraw<R: Rados>(pool: &Pool<R>, name: Option<&str>, id: &str) -> Result<bool, Errno> {
    // A full pool needs the removal most, and may have no object for its trash yet.
    let pool = &Pool { flags: pool.flags | OsdFlags::FULL_FORCE, ..pool.clone() };

    if let Some(name) = name {
        match trash_move_by(TRASHED_BY_REMOVAL, pool, name, id, name, Duration::ZERO).await {
            Err(Errno::EPERM) => return Ok(false),
            moved => moved?,
        }
    }

    let entry = trash_entry(pool, id).await?;
    match entry.state {
        state::RESTORING => return Err(Errno::EBUSY),
        state::MOVING => finish_unlisting(pool, id).await?,
        _ => {}
    }
    set_trash_state(pool, id, state::REMOVING, entry.state).await?;
    Ok(true)
}

/// Takes an image off the directory, where an interrupted move to the trash may have left it.
async fn finish_unlisting<R: Rados>(pool: &Pool<R>, id: &str) -> Result<(), Errno> {
    let name = match name_of(pool, id).await {
        Err(Errno::ENOENT) => return Ok(()),
        name => name?,
    };

    match id_of(pool, &name).await {
        Ok(named) if named == id => ignore(Errno::ENOENT, pool.remove(names::id(&name)).await)?,
        Ok(_) | Err(Errno::ENOENT) => {}
        Err(e) => return Err(e),
    }
    leave(pool, &name, id).await
}

/// Removes an image's snapshots and data. True when the image is in the trash afterwards.
async fn remove_content<R: Host, P: GoOn>(
    pool: &Pool<R>,
    name: Option<&str>,
    id: &str,
    progress: impl Fn(u64, u64) -> P,
) -> Result<bool, Errno> {
    let header = match Header::load(pool, id, true).await {
        // An earlier removal came this far.
        Err(Errno::ENOENT) => return Ok(name.is_none()),
        header => header?,
    };

    if header.migration.is_some() {
        return Err(Errno::EBUSY);
    }

    let stays = |Snap { info, .. }: &Snap| {
        info.child_count > 0 || ![snap_ns::MIRROR, snap_ns::TRASH].contains(&info.namespace.kind)
    };
    if header.snaps.values().any(stays) {
        // A user who may not remove the image hears that first. This write cannot succeed.
        let probe = Op::write().assert_exists().create(true);
        let trying = Pool { flags: pool.flags | OsdFlags::FULL_TRY, ..pool.clone() };
        return match trying.operate(names::header(id), probe).await {
            Err(e @ (Errno::EPERM | Errno::EACCES)) => Err(e),
            _ => Err(Errno::ENOTEMPTY),
        };
    }

    let watchers = pool.watchers(names::header(id)).await?;
    if !watchers.is_empty() {
        let daemons = mirroring::daemons(pool).await?;
        watchers.iter().try_for_each(|watcher| daemons.get(&watcher.name).map(drop).ok_or(Errno::EBUSY))?;
    }

    if !header.snaps.is_empty() || header.has(feature::NON_PRIMARY) {
        // What follows cannot be undone, and the removal would be refused only after it.
        if header.group.is_some() {
            return Err(Errno::EMLINK);
        }
        end_mirroring(pool, id).await?;
    }

    let image = match Image::open_id(pool, id, &Open::default()).await {
        // Its parent is gone: the clone was never on the parent's list, or an earlier removal took it off.
        Err(Errno::ENOENT) if header.parent.is_some() => {
            pool.operate(names::header(id), Op::write().rbd("parent_detach", |_| {})).await?;
            Image::open_id(pool, id, &Open::default()).await?
        }
        image => image?,
    };

    let removed = async {
        let _operating = image.operate();
        image.remove_user_snaps(|_| false).await?;
        image.remove_mirror_snaps(|_| true).await?;

        // What follows cannot be undone, so all refusals come first.
        drop(image.alone_for_removal().await?);
        let is_in_trash = withdraw(pool, name, id).await?;
        image.remove_data(progress).await.map(|()| is_in_trash)
    };

    let removed = removed.await;
    image.close().await?;
    removed
}

/// Peers remove their copies of an image that goes. EROFS for a copy itself: its daemon would make it again.
async fn end_mirroring<R: Rados>(pool: &Pool<R>, id: &str) -> Result<(), Errno> {
    let mirror = match mirroring::image(pool, id).await {
        Ok(Some(mirror)) => mirror,
        Ok(None) | Err(Errno::EPERM) => return Ok(()),
        Err(e) => return Err(e),
    };

    match Header::load(pool, id, true).await?.features {
        // Only the journal knows which side this is.
        _ if !mirror.is_by_snapshots() => Err(Errno::EOPNOTSUPP),
        features if features & feature::NON_PRIMARY != 0 => Err(Errno::EROFS),
        _ => mirroring::remove_image(pool, id, &mirror).await,
    }
}

impl<R: Host> Image<R> {
    /// Takes the image's lock, if nothing prevents its removal.
    async fn alone_for_removal(&self) -> Result<impl Sized, Errno> {
        let alone = self.alone().await?;
        let header = self.header();
        if !header.snaps.is_empty() {
            return Err(Errno::ENOTEMPTY);
        }
        if header.group.is_some() {
            return Err(Errno::EMLINK);
        }

        Ok(alone)
    }

    pub(crate) async fn remove_data<P: GoOn>(&self, progress: impl Fn(u64, u64) -> P) -> Result<(), Errno> {
        let _alone = self.alone_for_removal().await?;
        let header = self.header();
        self.remove_all(0..header.layout.objects(header.size), &progress).await?;
        if let Some(parent) = &header.parent {
            crate::clone::detach_child(&self.0.pool, &self.0.id, parent).await?;
        }

        Ok(())
    }
}

/// Gives an image another name. EEXIST when that is taken.
pub async fn rename<R: Rados>(pool: &Pool<R>, from: &str, to: &str) -> Result<(), Errno> {
    let id = id_of(pool, from).await?;
    if to.is_empty() {
        return Err(Errno::EINVAL);
    }
    pool.operate(names::id(to), id_op(&id)).await?;

    let rename = Op::write().rbd("dir_rename_image", |e| {
        e.put(from);
        e.put(to);
        e.put(&id);
    });

    if let Err(e) = pool.operate(names::DIRECTORY, rename).await {
        pool.remove(names::id(to)).await?;
        return Err(e);
    }

    ignore(Errno::ENOENT, pool.remove(names::id(from)).await)?;
    tell_all(pool, names::header(&id), News::HeaderUpdated).await;
    Ok(())
}

// ---- the trash --------------------------------------------------------------------------------------------

async fn set_trash_state<R: Rados>(pool: &Pool<R>, id: &str, to: u8, from: u8) -> Result<(), Errno> {
    let op = Op::write().rbd("trash_state_set", |e| {
        e.put(id);
        e.u8(to);
        e.u8(from);
    });
    pool.operate(names::TRASH, op).await.map(drop)
}

/// Images in the trash, by their ids.
pub async fn trash<R: Rados>(pool: &Pool<R>) -> Result<BTreeMap<String, TrashImage>, Errno> {
    listed(pool, names::TRASH, "trash_list").await
}

/// Moves an image to the trash. It is not removed before `delay` has passed, unless by force. EBUSY while
/// it is migrating.
pub async fn trash_move<R: Rados>(pool: &Pool<R>, name: &str, delay: Duration) -> Result<(), Errno> {
    let id = id_to_remove(pool, name).await?;
    if Spec::load(pool, &id).await?.is_some() {
        return Err(Errno::EBUSY);
    }
    trash_move_as(pool, name, &id, name, delay).await
}

/// The same for the image with this name and this id, which is called `label` in the trash. It may be half
/// made, and an earlier move may have been interrupted.
pub async fn trash_move_as<R: Rados>(
    pool: &Pool<R>,
    name: &str,
    id: &str,
    label: &str,
    delay: Duration,
) -> Result<(), Errno> {
    end_mirroring(pool, id).await?;
    trash_move_by(BY_USERS[0], pool, name, id, label, delay).await
}

/// The same on behalf of `source`.
pub(crate) async fn trash_move_by<R: Rados>(
    source: u8,
    pool: &Pool<R>,
    name: &str,
    id: &str,
    label: &str,
    delay: Duration,
) -> Result<(), Errno> {
    let now = pool.rados.now();
    let entry = TrashImage {
        source,
        name: label.to_owned(),
        deletion_time: now,
        deferment_end_time: now + delay,
        state: state::MOVING,
    };
    let add = Op::write().rbd("trash_add", |e| {
        e.put(id);
        e.put(&entry);
    });
    match pool.operate(names::TRASH, add).await {
        Err(Errno::EEXIST) => take_over_move(pool, id, &entry).await?,
        added => drop(added?),
    }

    ignore(Errno::ENOENT, pool.remove(names::id(name)).await)?;
    leave(pool, name, id).await?;
    // (Somebody may have emptied the trash meanwhile.)
    ignore(Errno::ENOENT, set_trash_state(pool, id, state::NORMAL, state::MOVING).await)
}

/// Replaces the entry that an interrupted move has left, if the old or the new one is a removal's. Otherwise
/// a removal would delete an image that was to be kept in the trash, or not find its own.
async fn take_over_move<R: Rados>(pool: &Pool<R>, id: &str, entry: &TrashImage) -> Result<(), Errno> {
    let former = match trash_entry(pool, id).await {
        Err(Errno::ENOENT) => return Ok(()),
        former => former?,
    };

    // The restore would enter the image in the directory after we have removed the object with its id.
    if former.state == state::RESTORING && entry.source != TRASHED_BY_REMOVAL {
        return Err(Errno::EBUSY);
    }
    if former.state == state::REMOVING || ![former.source, entry.source].contains(&TRASHED_BY_REMOVAL) {
        return Ok(());
    }

    // The class has no method for this, and on stock's OSDs a call does not see the one before it.
    let pair = (Bytes::from(format!("id_{id}")), denc::to_bytes(entry, denc::Features::ALL));
    pool.operate(names::TRASH, Op::write().omap_set(&[pair].into())).await.map(drop)
}

/// Takes an image out of the trash; an empty name is the one that it had. EINVAL for a migration's source,
/// and EBUSY for an image whose move or removal has begun and not ended.
pub async fn trash_restore<R: Rados>(pool: &Pool<R>, id: &str, name: &str) -> Result<(), Errno> {
    if trash_entry(pool, id).await?.source == TRASHED_BY_MIGRATION {
        return Err(Errno::EINVAL);
    }
    restore(pool, id, name).await
}

/// The same for any image.
pub(crate) async fn restore<R: Rados>(pool: &Pool<R>, id: &str, name: &str) -> Result<(), Errno> {
    let entry: TrashImage = trash_entry(pool, id).await?;
    let name = if name.is_empty() { &entry.name } else { name };
    let is_busy = match entry.state {
        state::REMOVING => true,
        // A move that has taken the image off the directory is done, even if its client then died.
        state::MOVING => name_of(pool, id).await != Err(Errno::ENOENT),
        _ => false,
    };
    if is_busy {
        return Err(Errno::EBUSY);
    }

    if entry.state != state::RESTORING {
        set_trash_state(pool, id, state::RESTORING, entry.state).await?;
    }
    if let Err(e) = make_id_object(pool, name, id).await {
        set_trash_state(pool, id, state::NORMAL, state::RESTORING).await?;
        return Err(e);
    }
    let entered = pool.operate(names::DIRECTORY, names_op("dir_add_image", name, id)).await.map(drop);
    ignore(Errno::EEXIST, entered)?;
    leave_trash(pool, id).await
}

/// An image in the trash; ENOENT without it.
pub async fn trash_entry<R: Rados>(pool: &Pool<R>, id: &str) -> Result<TrashImage, Errno> {
    decoded(&pool.call(names::TRASH, "rbd", "trash_get", &input(|e| e.put(id))).await?)
}

/// Whether the restore of an image from the trash has begun and not ended.
pub async fn is_being_restored<R: Rados>(pool: &Pool<R>, id: &str) -> bool {
    trash_entry(pool, id).await.is_ok_and(|entry| entry.state == state::RESTORING)
}

/// Notes that an image in the trash will not come back.
pub(crate) async fn begin_removal<R: Rados>(pool: &Pool<R>, id: &str) -> Result<(), Errno> {
    set_trash_state(pool, id, state::REMOVING, state::NORMAL).await
}

/// True when that was noted, and the image is still there.
pub(crate) async fn is_being_removed<R: Rados>(pool: &Pool<R>, id: &str) -> Result<bool, Errno> {
    match trash_entry(pool, id).await {
        Err(Errno::ENOENT) => Ok(false),
        entry => Ok(entry?.state == state::REMOVING),
    }
}

async fn leave_trash<R: Rados>(pool: &Pool<R>, id: &str) -> Result<(), Errno> {
    let op = Op::write().rbd("trash_remove", |e| e.put(id));
    ignore(Errno::ENOENT, pool.operate(names::TRASH, op).await.map(drop))
}

/// Removes an image from the trash for good. EPERM before its time, unless by force. EBUSY when its restore
/// has begun and not ended.
pub async fn trash_remove<R: Host, P: GoOn>(
    pool: &Pool<R>,
    id: &str,
    force: bool,
    progress: impl Fn(u64, u64) -> P,
) -> Result<(), Errno> {
    let entry = trash_entry(pool, id).await?;
    if entry.deferment_end_time > pool.rados.now() && !force {
        return Err(Errno::EPERM);
    }
    // `withdraw` checks this again, but only after the image has lost its mirroring.
    if entry.state == state::RESTORING {
        return Err(Errno::EBUSY);
    }
    remove_from(pool, None, id, &|done, all| progress(done, all).go_on()).await
}

/// Removes those that users moved to the trash, and that may go by then. One that cannot go yet is tried
/// again after the others: it may be the parent of one of them.
pub async fn trash_purge<R: Host>(
    pool: &Pool<R>,
    by: Utime,
    progress: impl Fn(u64, u64),
) -> Result<(), Errno> {
    let mut old = trash(pool).await?;
    old.retain(|_, e| BY_USERS.contains(&e.source) && e.deferment_end_time.sec <= by.sec);

    let all = old.len() as u64;
    let mut done = 0;
    let mut left = Vec::from_iter(old.into_keys());
    while !left.is_empty() {
        let before = left.len();
        let mut failed = Ok(());
        for id in std::mem::take(&mut left) {
            match trash_remove(pool, &id, true, |_, _| ()).await {
                Ok(()) | Err(Errno::ENOENT) => {
                    done += 1;
                    progress(done, all);
                }
                Err(e @ (Errno::ENOTEMPTY | Errno::EBUSY | Errno::EMLINK)) => {
                    failed = Err(e);
                    left.push(id);
                }
                Err(e) => return Err(e),
            }
        }

        if left.len() == before {
            return failed;
        }
    }

    Ok(())
}

// ---- namespaces -------------------------------------------------------------------------------------------

async fn namespace_op<R: Rados>(pool: &Pool<R>, method: &str, name: &str) -> Result<(), Errno> {
    pool.in_namespace("").call_write(names::NAMESPACES, "rbd", method, &input(|e| e.put(name))).await
}

/// The pool's namespaces.
pub async fn namespaces<R: Rados>(pool: &Pool<R>) -> Result<Vec<String>, Errno> {
    let pool = pool.in_namespace("");
    let mut all = Vec::<String>::new();
    loop {
        let args = input(|e: &mut Encoder| {
            e.put(all.last().map_or("", String::as_str));
            e.u64(PAGE);
        });
        let page: Vec<String> = match pool.call(names::NAMESPACES, "rbd", "namespace_list", &args).await {
            Ok(page) => decoded(&page)?,
            Err(Errno::ENOENT) => Vec::new(),
            Err(e) => return Err(e),
        };

        let count = page.len() as u64;
        all.extend(page);
        if count < PAGE {
            return Ok(all);
        }
    }
}

/// True when the pool has this namespace. Unlike [`namespaces`], that takes no rights outside of it.
pub async fn namespace_exists<R: Rados>(pool: &Pool<R>, name: &str) -> Result<bool, Errno> {
    if name.is_empty() {
        return Ok(false);
    }

    let is_ready = Op::read().rbd("dir_state_assert", |e| e.u8(0));
    match pool.in_namespace(name.to_owned()).operate(names::DIRECTORY, is_ready).await {
        Ok(_) => Ok(true),
        Err(Errno::ENOENT) => Ok(false),
        Err(e) => Err(e),
    }
}

/// The name of the pool's namespace, for the records of parents and children. EINVAL unless it is UTF-8.
pub(crate) fn namespace_name<R>(pool: &Pool<R>) -> Result<String, Errno> {
    String::from_utf8(pool.nspace.to_vec()).map_err(|_| Errno::EINVAL)
}

/// Makes a namespace. EEXIST when it is there.
pub async fn namespace_create<R: Rados>(pool: &Pool<R>, name: &str) -> Result<(), Errno> {
    if name.is_empty() {
        return Err(Errno::EINVAL);
    }
    namespace_op(pool, "namespace_add", name).await?;
    let ready = Op::write().rbd("dir_state_set", |e| e.u8(0));
    pool.in_namespace(name.to_owned()).operate(names::DIRECTORY, ready).await.map(drop)
}

/// Removes a namespace. EBUSY while it has images.
pub async fn namespace_remove<R: Rados>(pool: &Pool<R>, name: &str) -> Result<(), Errno> {
    let inside = pool.in_namespace(name.to_owned());
    if !trash(&inside).await?.is_empty() {
        return Err(Errno::EBUSY);
    }

    // From here on nobody makes an image there; EBUSY when somebody did.
    let close = Op::write().rbd("dir_state_set", |e| e.u8(1));
    ignore(Errno::ENOENT, inside.operate(names::DIRECTORY, close).await.map(drop))?;
    for object in [names::DIRECTORY, names::TRASH, names::CHILDREN, names::INFO, names::MIRRORING] {
        ignore(Errno::ENOENT, inside.remove(object).await)?;
    }

    namespace_op(pool, "namespace_remove", name).await
}
