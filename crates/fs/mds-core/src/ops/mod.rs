//! The handlers of clients' requests (stock's `Server.cc`).
//!
//! Each has two phases. The first finds the inodes, checks the request and takes back caps; it may end in
//! [`Stop`], and then runs again from the start. The second changes everything in one transaction, and cannot
//! fail. Rights are checked before any cap is taken back, so a client cannot disturb inodes outside its
//! paths.

mod attributes;
mod create;
mod layout;
mod links;
mod locks;
mod lookup;
mod path;
mod readdir;
mod snapdiff;
mod snapshots;
mod vxattrs;
mod xattrs;

use crate::blocked::Stop;
use crate::context::{Context, Reply};
use fs_types::client::{MClientRequest, Op};
use types::Errno;

pub(crate) use snapshots::finish_create as finish_mksnap;

/// Runs a request.
pub(crate) fn handle(cx: &mut Context, request: &MClientRequest) -> Result<Reply, Stop> {
    match &request.op {
        Op::Lookup(mask) => lookup::lookup(cx, request, *mask),
        Op::Getattr(mask) | Op::LookupSnap(mask) => lookup::getattr(cx, request, *mask),
        Op::LookupIno(args) | Op::LookupHash(args) => lookup::by_number(cx, request, args),
        Op::LookupParent(args) => lookup::parent(cx, request, args),
        Op::LookupName(args) => lookup::name(cx, request, args),
        Op::Readdir(args) => readdir::readdir(cx, request, args),
        Op::Open(args) => attributes::open(cx, request, args),
        Op::Setattr(args) => attributes::setattr(cx, request, args),
        Op::Create(args) => create::create(cx, request, args),
        Op::Mknod(args) => create::mknod(cx, request, args),
        Op::Mkdir(mode) => create::mkdir(cx, request, *mode),
        Op::Symlink => create::symlink(cx, request),
        Op::Link => links::link(cx, request),
        Op::Unlink => links::unlink(cx, request, false),
        Op::Rmdir => links::unlink(cx, request, true),
        Op::Rename => links::rename(cx, request),
        Op::Setxattr(args) => xattrs::set(cx, request, args),
        Op::Rmxattr => xattrs::remove(cx, request),
        Op::Getvxattr => vxattrs::get(cx, request),
        Op::SetLayout(fields) => layout::set_fields(cx, request, fields, false),
        Op::SetDirLayout(fields) => layout::set_fields(cx, request, fields, true),
        Op::SetFileLock(args) => locks::set(cx, request, args),
        Op::GetFileLock(args) => locks::get(cx, request, args),
        Op::Lssnap(args) => readdir::lssnap(cx, request, args),
        Op::Mksnap => snapshots::create(cx, request),
        Op::Rmsnap => snapshots::remove(cx, request),
        Op::RenameSnap => snapshots::rename(cx, request),
        Op::ReaddirSnapdiff(args) => snapdiff::snapdiff(cx, request, args),
        Op::Unknown(_) => Err(Errno::EOPNOTSUPP.into()),
    }
}
