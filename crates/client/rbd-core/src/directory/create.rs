//! Making an image. One that is half made never opens by its name.

use super::entries::{enter, id_op, ignore, make_id_object, remove_parts};
use super::unfinished::{BEING_MADE, UNFINISHED, reclaim_headerless};
use crate::header::Rbd;
use crate::ids::name_of;
use crate::layout::{Layout, ORDERS};
use crate::names;
use bytes::Bytes;
use futures_util::future::join;
use rados_core::op::Cmp;
use rados_core::{Op, Pool, Rados};
use types::rbd::{feature, object_state};
use types::{Errno, PoolId};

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
    let id = reserve(pool, name, how).await?;
    let map = make_map(pool, &id, size, how, state);

    // The header comes last: a listed image without one is known to be garbage.
    let made = async {
        let (named, map) = join(pool.operate(names::id(name), id_op(&id)), map).await;
        named.and(map)?;
        make_header(pool, &id, size, how, Op::write().create(true)).await?;
        check_listed(pool, &id).await
    };

    let Err(e) = made.await else { return Ok(id) };
    remove_parts(pool, name, &id).await?;
    Err(e)
}

/// Makes the header, with the mark [`UNFINISHED`], and the object map.
pub(super) async fn make_unfinished<R: Rados>(
    pool: &Pool<R>,
    id: &str,
    size: u64,
    how: &Create,
) -> Result<(), Errno> {
    let create = Op::write().create(true).set_xattr(UNFINISHED, BEING_MADE);
    let header = make_header(pool, id, size, how, create);
    let (header, map) = join(header, make_map(pool, id, size, how, object_state::NONE)).await;
    header.and(map)
}

/// ENOENT if the image was removed meanwhile, and ECANCELED if another client has reclaimed its name.
pub(crate) async fn finish<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    make_id_object(pool, name, id).await?;

    let unmark =
        Op::write().assert_exists().cmp_xattr(UNFINISHED, Cmp::Eq, BEING_MADE).remove_xattr(UNFINISHED);
    pool.operate(names::header(id), unmark).await?;
    check_listed(pool, id).await
}

async fn check_listed<R: Rados>(pool: &Pool<R>, id: &str) -> Result<(), Errno> {
    ignore(Errno::EPERM, name_of(pool, id).await.map(drop))
}

/// Checks the name, the features and the data pool of a new image.
pub(super) async fn prepare<R: Rados>(pool: &Pool<R>, name: &str, how: &Create) -> Result<(), Errno> {
    plan(pool, how)?;
    if name.is_empty() {
        return Err(Errno::EINVAL);
    }

    validate(&Pool { id: how.data_pool.unwrap_or(pool.id), ..pool.clone() }).await
}

/// Lists a new image, and gives its id. The entry leads to all other parts.
pub(super) async fn reserve<R: Rados>(pool: &Pool<R>, name: &str, how: &Create) -> Result<String, Errno> {
    prepare(pool, name, how).await?;

    let id = new_id(&pool.rados);
    match enter(pool, name, &id).await {
        Err(Errno::EEXIST) => {
            reclaim_headerless(pool, name).await?;
            enter(pool, name, &id).await?;
        }
        entered => entered?,
    }
    Ok(id)
}

async fn make_map<R: Rados>(
    pool: &Pool<R>,
    id: &str,
    size: u64,
    how: &Create,
    state: u8,
) -> Result<(), Errno> {
    let (layout, features, _) = plan(pool, how)?;
    if features & feature::OBJECT_MAP == 0 {
        return Ok(());
    }
    size_map(pool, id, layout.objects(size), state).await
}

/// Makes an image that nobody finds until [`link`] gives it a name.
pub(crate) async fn create_unnamed<R: Rados>(
    pool: &Pool<R>,
    id: &str,
    size: u64,
    how: &Create,
) -> Result<(), Errno> {
    validate(&Pool { id: how.data_pool.unwrap_or(pool.id), ..pool.clone() }).await?;
    make_map(pool, id, size, how, object_state::NONE).await?;
    make_header(pool, id, size, how, Op::write().create(true)).await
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
    how: &Create,
    create: Op,
) -> Result<(), Errno> {
    let (layout, features, data_pool) = plan(pool, how)?;
    let prefix = data_prefix(pool.id, id, data_pool);
    let op = create.rbd("create", |e| {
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
