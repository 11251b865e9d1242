//! open and setattr, which both can truncate.

use super::lookup::refresh;
use super::path::{Resolved, refuse_if, touch};
use crate::access::{Access, is_chmod};
use crate::blocked::Stop;
use crate::context::{Context, Reply};
use fs_types::client::{MClientRequest, OpenArgs, OpenFlags, RequestFlags, SetattrArgs, SetattrMask as Mask};
use fs_types::{Caps, FileType, Ino, Inode, Mode};
use mds_store::Txn;
use types::{Errno, SnapId, Utime};

/// The fields of encrypted files, which newer clients send.
const FSCRYPT: Mask = Mask(3 << 11);

/// Sets a file's size. `client_size` is the size that the client knows: it may have written that far.
fn resize(txn: &mut Txn, ino: Ino, size: u64, client_size: u64) {
    let inode = txn.inode_mut(ino);
    let written = inode.size.max(client_size);
    if size < written { txn.truncate(ino, written, size) } else { inode.size = size }
}

/// The client's idea of the size, within what it can have written. A truncation visits each object up to
/// there.
fn plausible_size(cx: &Context, claimed: u64) -> u64 {
    claimed.min(cx.state.mdsmap.max_file_size)
}

fn check_resizable(mode: Mode) -> Result<(), Stop> {
    refuse_if(!mode.is_file(), if mode.is_dir() { Errno::EISDIR } else { Errno::EINVAL })
}

pub(super) fn open(cx: &mut Context, request: &MClientRequest, args: &OpenArgs) -> Result<Reply, Stop> {
    let found = cx.resolve(&request.path)?;
    if found.target.is_none() {
        return cx.absent(request, found);
    }
    open_existing(cx, request, args, found)
}

pub(super) fn open_existing(
    cx: &mut Context,
    request: &MClientRequest,
    args: &OpenArgs,
    found: Resolved,
) -> Result<Reply, Stop> {
    let flags = args.flags;
    let snap = found.snap;
    let mode = cx.inode_at(found.target.ok_or(Errno::ENOENT)?, snap)?.mode;
    // The client follows a symbolic link itself, and opens again.
    let follows = mode.is_symlink() && !flags.contains(OpenFlags::NOFOLLOW);
    let truncates = flags.contains(OpenFlags::TRUNC) && !follows;
    let write = truncates || (mode.is_file() && flags.writes());
    let read = !write || flags.reads();
    let ino = cx.checked(request, &found, Access { read, write, ..Access::NONE })?;
    refuse_if(flags.contains(OpenFlags::DIRECTORY) && !mode.is_dir() && !mode.is_symlink(), Errno::ENOTDIR)?;
    refuse_if(write && snap != SnapId::HEAD, Errno::EROFS)?;
    if truncates {
        check_resizable(mode)?;
        cx.resize(ino);
    }
    refresh(cx, ino, snap, args.mask & (Caps::AUTH_SHARED | Caps::XATTR_SHARED))?;

    if truncates {
        let stamp = cx.stamp(request);
        let client_size = plausible_size(cx, args.old_size);
        cx.commit(request, |txn| {
            resize(txn, ino, 0, client_size);
            touch(txn.inode_mut(ino), stamp).mtime = stamp;
        });
    }
    if snap == SnapId::HEAD && matches!(mode.file_type(), FileType::File | FileType::Dir) {
        cx.open(ino, if mode.is_file() { flags.wanted() } else { Caps::PIN });
    }
    let dentry = found.dentry.filter(|_| request.flags.contains(RequestFlags::WANT_DENTRY));
    Ok(Reply { dentry, target: Some(ino), snap, ..Reply::default() })
}

/// The mode after a setattr. An executable that changes hands loses its set-id bits.
fn new_mode(old: Mode, args: &SetattrArgs) -> Mode {
    let mask = args.mask;
    if mask.contains(Mask::MODE) {
        return old.with_permissions(args.mode.permissions());
    }

    let both = mask.intersects(Mask::UID | Mask::GID | Mask::KILL_SGUID) && old.permissions() & 0o111 != 0;
    let cleared = |bit, flag| if old.is_file() && (both || mask.contains(flag)) { bit } else { 0 };
    let cleared = cleared(Mode::SETUID, Mask::KILL_SUID) | cleared(Mode::SETGID, Mask::KILL_SGID);
    old.with_permissions(old.permissions() & !cleared)
}

fn apply(inode: &mut Inode, args: &SetattrArgs, stamp: Utime) {
    let mask = args.mask;
    inode.mode = new_mode(inode.mode, args);
    if mask.contains(Mask::SIZE) {
        inode.mtime = stamp;
    }

    for (flag, field, value) in [(Mask::UID, &mut inode.uid, args.uid), (Mask::GID, &mut inode.gid, args.gid)]
    {
        if mask.contains(flag) {
            *field = value;
        }
    }

    for (flag, field, value) in [
        (Mask::MTIME, &mut inode.mtime, args.mtime),
        (Mask::ATIME, &mut inode.atime, args.atime),
        (Mask::BTIME, &mut inode.btime, args.btime),
    ] {
        if mask.contains(flag) {
            *field = value;
        }
    }

    if mask.intersects(Mask::MTIME | Mask::ATIME | Mask::BTIME) {
        inode.time_warp_seq = inode.time_warp_seq.wrapping_add(1);
    }

    touch(inode, stamp);
}

fn check_setattr(cx: &Context, request: &MClientRequest, ino: Ino, args: &SetattrArgs) -> Result<(), Stop> {
    let inode = cx.node(ino)?.inode();
    let mask = args.mask;
    let new_uid = (mask.contains(Mask::UID) && args.uid != inode.uid).then_some(args.uid);
    let new_gid = (mask.contains(Mask::GID) && args.gid != inode.gid).then_some(args.gid);
    let as_owner = request.caller_uid == inode.uid || is_chmod(inode.mode, new_mode(inode.mode, args));
    cx.check(request, ino, Access { as_owner, new_uid, new_gid, ..Access::WRITE })
}

pub(super) fn setattr(cx: &mut Context, request: &MClientRequest, args: &SetattrArgs) -> Result<Reply, Stop> {
    let mask = args.mask;
    let ino = cx.resolve_head(request, Access::NONE)?;
    check_setattr(cx, request, ino, args)?;
    refuse_if(mask.intersects(FSCRYPT), Errno::EOPNOTSUPP)?;
    if mask.contains(Mask::SIZE) {
        check_resizable(cx.node(ino)?.inode().mode)?;
        cx.resize(ino);
    }
    let kills = Mask::KILL_SGUID | Mask::KILL_SUID | Mask::KILL_SGID;
    let auth =
        Caps::AUTH_SHARED.when(mask.intersects(Mask::MODE | Mask::UID | Mask::GID | Mask::BTIME | kills));
    cx.write(ino, auth | Caps::FILE_SHARED.when(mask.intersects(Mask::MTIME | Mask::ATIME)));
    cx.acquire()?;

    // Only now are owner and size those of the last flush.
    check_setattr(cx, request, ino, args)?;
    let inode = cx.node(ino)?.inode();
    let stamp = cx.stamp(request);
    let client_size = plausible_size(cx, args.old_size);
    if mask.contains(Mask::SIZE) && args.size > inode.size.max(client_size) {
        refuse_if(args.size > cx.state.mdsmap.max_file_size, Errno::EFBIG)?;
        cx.check_pool_space(request, ino)?;
    }
    cx.commit(request, |txn| {
        if mask.contains(Mask::SIZE) {
            resize(txn, ino, args.size, client_size);
        }
        apply(txn.inode_mut(ino), args, stamp);
    });
    Ok(Reply { target: Some(ino), ..Reply::default() })
}
