//! The requests that make an inode: create, mknod, mkdir and symlink.
//!
//! Clients work out a new inode's ACLs and security labels, and send them as its first xattrs.

use super::attributes::open_existing;
use super::layout;
use super::path::{Name, refuse_if};
use crate::access::{Access, Caller};
use crate::blocked::Stop;
use crate::context::{Context, Reply};
use bytes::Bytes;
use fs_types::client::{MClientRequest, MknodArgs, OpenArgs, OpenFlags};
use fs_types::{Caps, FileType, Ino, Inode, Layout, Mode, Xattrs};
use mds_store::NewInode;
use std::sync::Arc;
use types::{Errno, PoolId};

/// The longest target of a symbolic link.
const PATH_MAX: usize = 4096;

/// The user and group of a new inode in `dir`. The key must allow that owner to create it, too: else a key
/// that is bound to a user, or squashes root, could make set-id files of root's.
fn owner(cx: &Context, request: &MClientRequest, dir: Ino) -> Result<(u32, u32), Stop> {
    let Some((uid, gid)) = request.owner else { return Ok((request.caller_uid, request.caller_gid)) };
    let owner = Caller { uid, gid, groups: &request.caller_gids };
    refuse_if(!cx.state.may(cx.client, owner, dir, cx.node(dir)?.inode(), Access::WRITE), Errno::EACCES)?;
    Ok((uid, gid))
}

/// Adds `inode`, of which the caller has set what depends on its type.
fn add(cx: &mut Context, request: &MClientRequest, at: &Name, mut inode: Inode) -> Result<Ino, Stop> {
    cx.check_new_name(request, at)?;
    let (uid, gid) = owner(cx, request, at.dir)?;
    let xattrs: Xattrs = match request.data.is_empty() {
        true => Xattrs::default(),
        false => denc::from_bytes(&request.data).map_err(|_| Errno::EINVAL)?,
    };
    refuse_if(xattrs.pairs_size() as u64 > cx.state.settings.max_xattr_pairs_size, Errno::ENOSPC)?;
    cx.read(at.dir, Caps::AUTH_SHARED);
    cx.write_name(at.dir, &at.name);
    cx.acquire()?;

    let dir = cx.node(at.dir)?.inode();
    let inherits_group = dir.mode.permissions() & Mode::SETGID != 0;
    if inherits_group && inode.mode.is_dir() {
        inode.mode.0 |= Mode::SETGID;
    }
    (inode.uid, inode.gid) = (uid, if inherits_group { dir.gid } else { gid });
    [inode.btime, inode.ctime, inode.mtime, inode.atime] = [cx.stamp(request); 4];
    (inode.nlink, inode.xattr_version) = (1, 1);
    (inode.truncate_seq, inode.truncate_size) = (1, u64::MAX);
    // Copies, so that the cache does not keep the whole message.
    let target = if inode.mode.is_symlink() { &request.path2.path[..] } else { &[] };
    let symlink = Bytes::copy_from_slice(target);
    let alternate_name = Bytes::copy_from_slice(&request.alternate_name);
    let client = cx.client;
    if !inode.client_ranges.is_empty() {
        let noted = cx.state.store.note_data_location(client, &inode.layout);
        cx.reply_after(noted);
    }

    let replayed = Some(request.ino).filter(|ino| cx.replay && *ino != Ino::NONE);
    let allocation = cx.commit(request, |txn| {
        let allocation = txn.allocate(client, replayed);
        inode.ino = allocation.ino;
        txn.create(at.dir, &at.name, NewInode { inode, xattrs, symlink, alternate_name });
        allocation
    });
    cx.created(allocation.ino, allocation.may_reply_early);
    Ok(allocation.ino)
}

pub(super) fn create(cx: &mut Context, request: &MClientRequest, args: &OpenArgs) -> Result<Reply, Stop> {
    let found = cx.resolve(&request.path)?;
    if found.target.is_some() && !args.flags.contains(OpenFlags::EXCL) {
        return open_existing(cx, request, args, found);
    }

    let at = cx.last_name(request, found)?;
    let mut layout = layout::for_new_file(cx, at.dir);
    let fields = Layout {
        stripe_unit: args.stripe_unit,
        stripe_count: args.stripe_count,
        object_size: args.object_size,
        pool: PoolId(args.pool.into()),
        ..Layout::NONE
    };

    let wanted = layout::with_fields(&layout, &fields);
    layout::check(cx, request, &wanted, &layout)?;
    if wanted != *layout {
        cx.check(request, at.dir, Access::POLICY)?;
        layout = Arc::new(wanted);
    }

    let mut inode = Inode { mode: Mode::new(FileType::File, args.mode.0), layout, ..Inode::default() };
    if args.flags.writes() {
        inode.client_ranges.set(cx.client, cx.first_range(&inode.layout));
    }

    let ino = add(cx, request, &at, inode)?;
    cx.open(ino, args.flags.wanted());
    Ok(at.reply(Some(ino)))
}

pub(super) fn mknod(cx: &mut Context, request: &MClientRequest, args: &MknodArgs) -> Result<Reply, Stop> {
    let mode = match args.mode.file_type() {
        FileType::Unknown(0) => Mode::new(FileType::File, args.mode.0),
        FileType::Dir | FileType::Symlink | FileType::Unknown(_) => return Err(Errno::EINVAL.into()),
        file_type => Mode::new(file_type, args.mode.0),
    };

    let at = cx.resolve_name(request, &request.path)?;
    let layout = layout::for_new_file(cx, at.dir);
    let ino = add(cx, request, &at, Inode { mode, rdev: args.rdev, layout, ..Inode::default() })?;
    Ok(at.reply(Some(ino)))
}

pub(super) fn mkdir(cx: &mut Context, request: &MClientRequest, mode: Mode) -> Result<Reply, Stop> {
    let at = cx.resolve_name(request, &request.path)?;
    let ino = add(cx, request, &at, Inode { mode: Mode::new(FileType::Dir, mode.0), ..Inode::default() })?;
    Ok(at.reply(Some(ino)))
}

pub(super) fn symlink(cx: &mut Context, request: &MClientRequest) -> Result<Reply, Stop> {
    let target = &request.path2.path;
    refuse_if(target.is_empty(), Errno::ENOENT)?;
    refuse_if(target.len() > PATH_MAX, Errno::ENAMETOOLONG)?;
    refuse_if(target.contains(&0), Errno::EINVAL)?;

    let at = cx.resolve_name(request, &request.path)?;
    let mode = Mode::new(FileType::Symlink, 0o777);
    let layout = layout::for_new_file(cx, at.dir);
    let ino = add(cx, request, &at, Inode { mode, size: target.len() as u64, layout, ..Inode::default() })?;
    Ok(at.reply(Some(ino)))
}
