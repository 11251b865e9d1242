//! Layouts: their inheritance, their checks, and their text as virtual xattrs.
//!
//! A file keeps the layout of its creation, unless it is changed before the first write. A directory's
//! layout is for the files that are made below it afterwards.

use super::path::{refuse_if, touch};
use crate::access::Access;
use crate::blocked::{Blocked, Stop};
use crate::context::{Context, Reply};
use crate::state::State;
use crate::undurable::Subject;
use bytes::Bytes;
use fs_types::client::MClientRequest;
use fs_types::{Caps, Ino, Inode, Layout};
use std::sync::Arc;
use types::{Epoch, Errno, PoolId};

/// The longest RADOS namespace, as OSDs take it by default.
const NAMESPACE_MAX: usize = 256;
/// The most objects in a set. A writer's range spans a set, and its recovery and purge visit each object.
const STRIPE_COUNT_MAX: u32 = 4096;

fn default_layout(state: &State) -> Layout {
    Layout::in_pool(PoolId(state.mdsmap.data_pools.first().copied().unwrap_or(-1)))
}

/// The layout that applies at an inode, and the inode that has it.
fn nearest(state: &State, ino: Ino) -> (Ino, Arc<Layout>) {
    let ancestors = std::iter::successors(state.store.node(ino), |node| state.store.node(node.parent()?.0));
    let owner = ancestors.map(|node| node.inode()).find(|inode| inode.layout.is_set());
    owner.map_or_else(
        || (Ino::ROOT, Arc::new(default_layout(state))),
        |inode| (inode.ino, inode.layout.clone()),
    )
}

pub(super) fn for_new_file(cx: &mut Context, dir: Ino) -> Arc<Layout> {
    // The client writes data by this layout at once, so a replay of its create must find the same.
    cx.show(Subject::Ancestry);
    nearest(cx.state, dir).1
}

/// `base` with those of `fields` that are positive.
pub(super) fn with_fields(base: &Layout, fields: &Layout) -> Layout {
    let or_base = |field: u32, base: u32| if field == 0 { base } else { field };
    Layout {
        stripe_unit: or_base(fields.stripe_unit, base.stripe_unit),
        stripe_count: or_base(fields.stripe_count, base.stripe_count),
        object_size: or_base(fields.object_size, base.object_size),
        pool: if fields.pool.0 > 0 { fields.pool } else { base.pool },
        namespace: base.namespace.clone(),
    }
}

/// Checks a layout that was made from `base`. That may come from stock's MDS, which has no limit on stripes.
pub(super) fn check(
    cx: &Context,
    request: &MClientRequest,
    layout: &Layout,
    base: &Layout,
) -> Result<(), Stop> {
    refuse_if(layout.stripe_count > STRIPE_COUNT_MAX.max(base.stripe_count), Errno::EINVAL)?;
    refuse_if(!layout.is_valid() || layout.namespace.len() > NAMESPACE_MAX, Errno::EINVAL)?;
    let map = &cx.state.mdsmap;
    if map.data_pools.contains(&layout.pool.0) {
        return Ok(());
    }

    // The pool may just have been added.
    Err(if request.mdsmap_epoch > map.epoch {
        Blocked::MdsMap(request.mdsmap_epoch).into()
    } else {
        Errno::EINVAL.into()
    })
}

/// Gives `ino` the layout that `edit` makes of its present one.
pub(super) fn change(
    cx: &mut Context,
    request: &MClientRequest,
    ino: Ino,
    of_dir: bool,
    edit: impl FnOnce(&State, &Layout) -> Result<Layout, Stop>,
) -> Result<Reply, Stop> {
    let mode = cx.node(ino)?.inode().mode;
    refuse_if(if of_dir { !mode.is_dir() } else { !mode.is_file() }, Errno::EINVAL)?;
    let (_, base) = nearest(cx.state, ino);
    let layout = edit(cx.state, &base)?;
    check(cx, request, &layout, &base)?;
    cx.write(ino, Caps::FILE_SHARED);
    cx.acquire()?;

    let inode = cx.node(ino)?.inode();
    refuse_if(!of_dir && (inode.size > 0 || inode.truncate_seq > 1), Errno::ENOTEMPTY)?;
    Ok(store(cx, request, ino, layout))
}

fn store(cx: &mut Context, request: &MClientRequest, ino: Ino, layout: Layout) -> Reply {
    if cx.state.store.node(ino).is_some_and(|node| node.inode().mode.is_dir()) {
        cx.write_ancestry();
    } else {
        // The reply's caps let the client sync data, which only this layout finds.
        cx.footprint.is_synchronous = true;
    }

    let stamp = cx.stamp(request);
    cx.commit(request, |txn| touch(txn.inode_mut(ino), stamp).layout = Arc::new(layout));
    Reply { target: Some(ino), ..Reply::default() }
}

/// setlayout and setdirlayout, the ioctls of Linux's client.
pub(super) fn set_fields(
    cx: &mut Context,
    request: &MClientRequest,
    fields: &Layout,
    of_dir: bool,
) -> Result<Reply, Stop> {
    let ino = cx.resolve_head(request, Access::POLICY)?;
    cx.check_pool_space(request, ino)?;
    refuse_if(of_dir && !cx.node(ino)?.inode().mode.is_dir(), Errno::ENOTDIR)?;
    change(cx, request, ino, of_dir, |_, old| Ok(with_fields(old, fields)))
}

/// Lets a directory inherit its layout again.
pub(super) fn remove(cx: &mut Context, request: &MClientRequest, dir: Ino) -> Result<Reply, Stop> {
    let inode = cx.node(dir)?.inode();
    refuse_if(dir == Ino::ROOT, Errno::EINVAL)?;
    refuse_if(!inode.mode.is_dir() || !inode.layout.is_set(), Errno::ENODATA)?;
    cx.write(dir, Caps::FILE_SHARED);
    cx.acquire()?;
    Ok(store(cx, request, dir, Layout::NONE))
}

/// Sets one field from its text. `client_epoch` is the client's OSD map, which may know a newer pool.
pub(super) fn parse_field(
    state: &State,
    layout: &mut Layout,
    (field, value): (&str, &str),
    client_epoch: Epoch,
) -> Result<(), Stop> {
    let number = || value.parse::<u32>().map_err(|_| Stop::from(Errno::EINVAL));
    let pool_id = || number().map(|id| PoolId(id.into()));
    let pool_named = || match state.osdmap.pool_by_name(value) {
        Some(pool) => Ok(pool),
        None if client_epoch > state.osdmap.epoch => Err(Stop::from(Blocked::OsdMap(client_epoch))),
        None => Err(Errno::EINVAL.into()),
    };

    match field {
        "stripe_unit" => layout.stripe_unit = number()?,
        "stripe_count" => layout.stripe_count = number()?,
        "object_size" => layout.object_size = number()?,
        "pool" => layout.pool = pool_id().or_else(|_| pool_named())?,
        "pool_id" => layout.pool = pool_id()?,
        "pool_name" => layout.pool = pool_named()?,
        "pool_namespace" => layout.namespace = Bytes::copy_from_slice(value.as_bytes()),
        _ => return Err(Errno::ENODATA.into()),
    }

    Ok(())
}

/// The fields of `layout.json`. The three sizes and a pool are required; its name wins over its id.
pub(super) fn json_fields(text: &str) -> Option<Vec<(&'static str, String)>> {
    let json: serde_json::Value = serde_json::from_str(text).ok()?;
    let field = |name: &'static str| {
        let value = json.get(name)?;
        Some((name, value.as_str().map_or_else(|| value.to_string(), str::to_owned)))
    };
    let pool = field("pool_name").filter(|(_, name)| !name.is_empty()).or_else(|| field("pool_id"))?;
    let required = [field("stripe_unit")?, field("stripe_count")?, field("object_size")?, pool];
    Some(required.into_iter().chain(field("pool_namespace")).collect())
}

/// The fields that clients do not work out themselves.
pub(super) fn show_field(state: &State, inode: &Inode, field: &str) -> Option<String> {
    let ino = inode.ino;
    let (owner, layout) =
        if inode.layout.is_set() { (ino, inode.layout.clone()) } else { nearest(state, ino) };
    let pool_name = state.osdmap.pool_name(layout.pool).unwrap_or_default();
    let quoted = |text: &str| serde_json::Value::from(text).to_string();

    let inheritance = match (*layout == default_layout(state), owner == ino) {
        (true, _) => "default",
        (false, true) => "set",
        (false, false) => "inherited",
    };

    Some(match field {
        "pool_name" => pool_name.to_owned(),
        "pool_id" => layout.pool.0.to_string(),
        "json" => format!(
            "{{\"stripe_unit\": {}, \"stripe_count\": {}, \"object_size\": {}, \"pool_name\": {}, \
             \"pool_id\": {}, \"pool_namespace\": {}, \"inheritance\": \"@{inheritance}\"}}",
            layout.stripe_unit,
            layout.stripe_count,
            layout.object_size,
            quoted(pool_name),
            layout.pool.0,
            quoted(&String::from_utf8_lossy(&layout.namespace)),
        ),
        _ => return None,
    })
}
