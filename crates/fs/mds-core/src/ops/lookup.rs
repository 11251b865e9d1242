//! lookup and getattr, and the lookups by number with which NFS servers turn file handles into names.

use super::path::{Resolved, refuse_if};
use crate::access::Access;
use crate::blocked::Stop;
use crate::context::{Context, Reply};
use bytes::Bytes;
use fs_types::client::{LookupInoArgs, MClientRequest};
use fs_types::{Caps, Ino};
use types::{Errno, SnapId};

/// Waits until the attributes in `mask` are current.
pub(super) fn refresh(cx: &mut Context, ino: Ino, snap: SnapId, mask: Caps) -> Result<(), Stop> {
    if snap == SnapId::HEAD {
        cx.read(ino, mask)
    } else {
        cx.read_snapshot(ino)
    }
    cx.acquire()
}

fn stat(cx: &mut Context, request: &MClientRequest, found: Resolved, mask: Caps) -> Result<Reply, Stop> {
    if found.target.is_none() {
        return cx.absent(request, found);
    }
    let ino = cx.checked(request, &found, Access::READ)?;
    refresh(cx, ino, found.snap, mask)?;
    Ok(Reply { dentry: found.dentry, target: Some(ino), snap: found.snap, ..Reply::default() })
}

pub(super) fn lookup(cx: &mut Context, request: &MClientRequest, mask: Caps) -> Result<Reply, Stop> {
    refuse_if(request.path.path.is_empty(), Errno::EINVAL)?;
    let found = cx.resolve(&request.path)?;
    stat(cx, request, found, mask)
}

pub(super) fn getattr(cx: &mut Context, request: &MClientRequest, mask: Caps) -> Result<Reply, Stop> {
    let mut found = cx.resolve(&request.path)?;
    found.dentry = None;
    stat(cx, request, found, mask)
}

pub(super) fn by_number(
    cx: &mut Context,
    request: &MClientRequest,
    args: &LookupInoArgs,
) -> Result<Reply, Stop> {
    let ino = request.path.ino;
    let snap = if args.snap == SnapId(0) { SnapId::HEAD } else { args.snap };
    if (ino, snap) == (Ino::GLOBAL_REALM, SnapId::HEAD) {
        cx.check(request, Ino::ROOT, Access::NONE)?;
        return Ok(Reply { target: Some(ino), ..Reply::default() });
    }

    let mut at = ino;
    if snap == SnapId::HEAD || args.parent == Ino::NONE {
        cx.load(ino)?;
    } else {
        // The file may be left only in an old name of that directory.
        cx.load(args.parent)?;
        refuse_if(!cx.node(args.parent)?.inode().mode.is_dir(), Errno::EINVAL)?;

        let hash = args.hash & 0xff_ffff;
        let frag = cx.state.store.load_fragment(args.parent, hash)?;
        let entry = cx.state.store.entries(args.parent, frag, snap, 0).find(|(.., entry)| entry.ino == ino);
        match entry.map(|(.., entry)| entry.remote) {
            Some(false) => at = args.parent,
            Some(true) | None => cx.load(ino)?,
        }
    }

    refuse_if(snap != SnapId::HEAD && !cx.state.store.snap_table().snaps.contains_key(&snap), Errno::ESTALE)?;
    cx.check_at(request, at, cx.inode_at(ino, snap)?, Access::NONE)?;
    if snap == SnapId::HEAD {
        cx.check_not_purged(ino)?;
    }

    refresh(cx, ino, snap, args.mask)?;
    Ok(Reply { target: Some(ino), snap, ..Reply::default() })
}

/// The primary name of the request's inode; none for the root and for strays.
fn primary_name(cx: &mut Context, request: &MClientRequest) -> Result<Option<(Ino, Bytes)>, Stop> {
    let ino = request.path.ino;
    cx.load(ino)?;
    cx.check(request, ino, Access::NONE)?;

    let node = cx.node(ino)?;
    let Some((dir, name)) = node.parent().filter(|_| !node.is_stray()) else { return Ok(None) };
    let name = Bytes::copy_from_slice(name);
    cx.check(request, dir, Access::READ)?;
    cx.read_name(dir, &name);
    Ok(Some((dir, name)))
}

pub(super) fn parent(
    cx: &mut Context,
    request: &MClientRequest,
    args: &LookupInoArgs,
) -> Result<Reply, Stop> {
    refuse_if(request.path.ino == Ino::ROOT, Errno::EINVAL)?;
    let (dir, _) = primary_name(cx, request)?.ok_or(Errno::ESTALE)?;
    refresh(cx, dir, SnapId::HEAD, args.mask)?;
    Ok(Reply { target: Some(dir), ..Reply::default() })
}

pub(super) fn name(cx: &mut Context, request: &MClientRequest, args: &LookupInoArgs) -> Result<Reply, Stop> {
    let (dir, name) = primary_name(cx, request)?.ok_or(Errno::ENOENT)?;
    refuse_if(![Ino::NONE, dir].contains(&request.path2.ino), Errno::ENOENT)?;
    refresh(cx, request.path.ino, SnapId::HEAD, args.mask)?;
    Ok(Reply { dentry: Some((dir, name)), target: Some(request.path.ino), ..Reply::default() })
}
