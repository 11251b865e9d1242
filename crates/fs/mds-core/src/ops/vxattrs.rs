//! Virtual xattrs: the names under `ceph.` that stand for layouts, quotas, pins and subvolumes.
//!
//! Clients answer most reads themselves, from the inode. Pins are stored for the day when stock's MDS has the
//! file system with several ranks.

use super::layout;
use super::path::{refuse_if, touch};
use crate::access::Access;
use crate::blocked::Stop;
use crate::context::{Context, Reply};
use crate::realm_tree::{is_global, subvolume_of};
use crate::realms;
use fs_types::client::{MClientRequest, VxattrValue};
use fs_types::{Caps, Ino, InodeRare, RealmFlags};
use mds_store::Miss;
use types::{Epoch, Errno, SnapId};

/// The most names that one request searches for hard links. It holds up all others meanwhile.
const SEARCHED_NAMES_MAX: u64 = 100_000;
/// The search must fit into the cache, so it takes at most one name for so many of the cache's bytes.
const CACHE_BYTES_PER_SEARCHED_NAME: u64 = 4096;

/// A virtual xattr. The text is the field after the dot; it is empty for the whole.
#[derive(Clone, Copy)]
pub(super) enum Vxattr<'a> {
    Layout { of_dir: bool, field: &'a str },
    Quota(&'a str),
    Pin(&'a str),
    Subvolume,
}

impl<'a> Vxattr<'a> {
    pub fn parse(name: &'a [u8]) -> Option<Vxattr<'a>> {
        let name = str::from_utf8(name.strip_prefix(b"ceph.")?).ok()?;
        let field =
            |group| name.strip_prefix(group).and_then(|f| f.strip_prefix('.').or(f.is_empty().then_some(f)));
        (field("dir.layout").map(|field| Vxattr::Layout { of_dir: true, field }))
            .or(field("file.layout").map(|field| Vxattr::Layout { of_dir: false, field }))
            .or(field("quota").map(Vxattr::Quota))
            .or(field("dir.pin").map(Vxattr::Pin))
            .or((name == "dir.subvolume").then_some(Vxattr::Subvolume))
    }
}

/// One field's value, or the whole as `a=1 b=2`.
fn assignments<'a>(field: &'a str, value: &'a str) -> Result<Vec<(&'a str, &'a str)>, Errno> {
    if !field.is_empty() {
        return Ok(vec![(field, value)]);
    }
    value.split_ascii_whitespace().map(|pair| pair.split_once('=').ok_or(Errno::EINVAL)).collect()
}

fn parse_flag(value: &str) -> Result<bool, Errno> {
    [("0", false), ("1", true)]
        .iter()
        .find(|(text, _)| *text == value)
        .map(|(_, on)| *on)
        .ok_or(Errno::EINVAL)
}

pub(super) fn get(cx: &mut Context, request: &MClientRequest) -> Result<Reply, Stop> {
    let name = Vxattr::parse(&request.path2.path).ok_or(Errno::ENODATA)?;
    let found = cx.resolve(&request.path)?;
    let ino = cx.checked(request, &found, Access::READ)?;
    let inode = cx.inode_at(ino, found.snap)?;
    let is_dir = inode.mode.is_dir();
    let value = match name {
        Vxattr::Layout { of_dir, field } if of_dir == is_dir => layout::show_field(cx.state, inode, field),
        Vxattr::Pin("") if is_dir => Some(inode.rare.export_pin.to_string()),
        Vxattr::Pin("random") if is_dir => Some(f64::from_bits(inode.rare.random_pin_bits).to_string()),
        Vxattr::Pin("distributed") if is_dir => Some(u8::from(inode.rare.distributed_pin).to_string()),
        Vxattr::Subvolume if is_dir => Some(u8::from(is_subvolume(cx, ino)?).to_string()),
        _ => None,
    };

    let value = VxattrValue { value: value.ok_or(Errno::ENODATA)?.into() };
    cx.read(ino, Caps::NONE);
    cx.acquire()?;
    Ok(Reply { extra: denc::to_bytes(&value, cx.features), ..Reply::default() })
}

pub(super) fn set(
    cx: &mut Context,
    request: &MClientRequest,
    name: Vxattr,
    client_epoch: Epoch,
) -> Result<Reply, Stop> {
    let ino = cx.resolve_head(request, Access::POLICY)?;
    cx.check_pool_space(request, ino)?;

    let value = str::from_utf8(&request.data).map_err(|_| Errno::EINVAL)?;
    let is_dir = cx.node(ino)?.inode().mode.is_dir();
    match name {
        Vxattr::Layout { of_dir, field } => layout::change(cx, request, ino, of_dir, |state, old| {
            let json =
                (field == "json").then(|| layout::json_fields(value).ok_or(Errno::EINVAL)).transpose()?;
            let fields = match &json {
                Some(fields) => fields.iter().map(|(field, value)| (*field, value.as_str())).collect(),
                None => assignments(field, value)?,
            };
            refuse_if(fields.is_empty(), Errno::EINVAL)?;

            let mut new = old.clone();
            fields
                .into_iter()
                .try_for_each(|field| layout::parse_field(state, &mut new, field, client_epoch))?;
            Ok(new)
        }),
        Vxattr::Quota(field) if is_dir => set_quota(cx, request, ino, &assignments(field, value)?),
        Vxattr::Pin(field) if is_dir && ino != Ino::ROOT => set_pin(cx, request, ino, field, value),
        Vxattr::Subvolume if is_dir => set_subvolume(cx, request, ino, parse_flag(value)?),
        _ => Err(Errno::EINVAL.into()),
    }
}

pub(super) fn remove(cx: &mut Context, request: &MClientRequest, name: Vxattr) -> Result<Reply, Stop> {
    let ino = cx.resolve_head(request, Access::POLICY)?;
    match name {
        Vxattr::Layout { of_dir: true, field: "" } => layout::remove(cx, request, ino),
        Vxattr::Layout { of_dir, field: "pool_namespace" } => {
            layout::change(cx, request, ino, of_dir, |_, old| {
                Ok(fs_types::Layout { namespace: bytes::Bytes::new(), ..old.clone() })
            })
        }
        _ => Err(Errno::ENODATA.into()),
    }
}

/// Changes a directory's policy. With `flags` it gets a realm with those flags.
fn set_policy(
    cx: &mut Context,
    request: &MClientRequest,
    dir: Ino,
    flags: Option<RealmFlags>,
    edit: impl FnOnce(&mut InodeRare),
) -> Result<Reply, Stop> {
    let splits = flags.is_some() && cx.node(dir)?.realm().is_none();
    if splits {
        cx.await_realms(dir)?;
    }
    cx.read(dir, Caps::NONE);
    cx.acquire()?;

    let realm = flags.map(|flags| fs_types::Realm { flags, ..realms::realm_or_new(&cx.state.store, dir) });
    let stamp = cx.stamp(request);
    cx.commit(request, |txn| {
        let rare = &mut touch(txn.inode_mut(dir), stamp).rare;
        edit(rare);
        rare.shrink();
        if realm.is_some() {
            txn.set_realm(dir, realm);
        }
    });

    if splits {
        cx.state.announce_subtree(dir, None);
    }

    Ok(Reply { target: Some(dir), ..Reply::default() })
}

fn set_quota(
    cx: &mut Context,
    request: &MClientRequest,
    dir: Ino,
    fields: &[(&str, &str)],
) -> Result<Reply, Stop> {
    let node = cx.node(dir)?;
    let mut quota = node.inode().rare.quota;
    for &(field, value) in fields {
        let (limit, number) = match field {
            "max_bytes" => (&mut quota.max_bytes, types::options::parse_si(value, true).ok()),
            "max_files" => (&mut quota.max_files, value.parse().ok()),
            _ => return Err(Errno::EINVAL.into()),
        };
        *limit = number.and_then(|number| number.try_into().ok()).ok_or(Errno::EINVAL)?;
    }

    // Clients find the quotas above a file by going up its realms.
    let new_realm = (quota.is_set() && node.realm().is_none()).then_some(RealmFlags::NONE);
    let reply = set_policy(cx, request, dir, new_realm, |rare| rare.quota = quota)?;
    cx.state.store.propagate_stats();
    cx.state.push_quota(dir, true);
    Ok(reply)
}

fn set_pin(
    cx: &mut Context,
    request: &MClientRequest,
    dir: Ino,
    field: &str,
    value: &str,
) -> Result<Reply, Stop> {
    match field {
        "" => {
            let rank: i32 = value.parse().map_err(|_| Errno::EINVAL)?;
            set_policy(cx, request, dir, None, |rare| rare.export_pin = rank.max(-1))
        }
        "random" => {
            let share: f64 = value.parse().map_err(|_| Errno::EINVAL)?;
            refuse_if(!(0.0..=1.0).contains(&share), Errno::EDOM)?;
            set_policy(cx, request, dir, None, |rare| rare.random_pin_bits = share.to_bits())
        }
        "distributed" => {
            let on = parse_flag(value)?;
            set_policy(cx, request, dir, None, |rare| rare.distributed_pin = on)
        }
        _ => Err(Errno::EINVAL.into()),
    }
}

fn is_subvolume(cx: &Context, dir: Ino) -> Result<bool, Stop> {
    Ok(cx.node(dir)?.realm().is_some_and(|realm| realm.flags.contains(RealmFlags::SUBVOLUME)))
}

fn set_subvolume(cx: &mut Context, request: &MClientRequest, dir: Ino, on: bool) -> Result<Reply, Stop> {
    if is_subvolume(cx, dir)? == on {
        cx.read(dir, Caps::NONE);
        return cx.acquire().map(|()| Reply::default());
    }

    refuse_if(on && subvolume_of(&cx.state.store, dir).is_some(), Errno::EINVAL)?;
    if !on && subvolume_of(&cx.state.store, dir) == Some(dir) {
        refuse_hard_links(cx, dir)?;
    }

    let others = cx.node(dir)?.realm().map_or(RealmFlags::NONE, |realm| realm.flags & !RealmFlags::SUBVOLUME);
    set_policy(cx, request, dir, Some(others | RealmFlags::SUBVOLUME.when(on)), |_| {})
}

/// The files with several names in a subvolume are not in the global realm. Without the mark, a snapshot
/// further down could hold only the second name of one, and its writers would keep no data for that snapshot.
fn refuse_hard_links(cx: &mut Context, subvolume: Ino) -> Result<(), Stop> {
    let limit = SEARCHED_NAMES_MAX.min(cx.state.settings.store.cache_bytes / CACHE_BYTES_PER_SEARCHED_NAME);
    let store = &mut cx.state.store;
    let mut names = 0;
    let mut wait = None;

    let mut fragments = vec![(subvolume, 0)];
    while let Some((dir, hash)) = fragments.pop() {
        let frag = match store.load_fragment(dir, hash) {
            Ok(frag) => frag,
            Err(miss @ Miss::Wait(_)) => {
                // The other loads begin too, so that the request runs again only a few times.
                wait = Some(miss);
                continue;
            }
            Err(miss) => return Err(miss.into()),
        };
        if !frag.is_rightmost() {
            fragments.push((dir, frag.last() + 1));
        }

        for (.., entry) in store.entries(dir, frag, SnapId::HEAD, 0) {
            names += 1;
            refuse_if(names > limit, Errno::ENOTEMPTY)?;

            let Some(node) = store.node(entry.ino) else { continue };
            if node.inode().mode.is_dir() {
                fragments.push((entry.ino, 0));
            } else {
                refuse_if(node.inode().nlink > 1 && !node.realm().is_some_and(is_global), Errno::EMLINK)?;
            }
        }
    }

    wait.map_or(Ok(()), |miss| Err(miss.into()))
}
