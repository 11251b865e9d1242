//! setxattr and rmxattr. ACLs are xattrs like others: clients interpret them.

use super::path::{refuse_if, touch};
use super::vxattrs::{self, Vxattr};
use crate::access::Access;
use crate::blocked::Stop;
use crate::context::{Context, Reply};
use fs_types::client::{MClientRequest, SetxattrArgs, XattrFlags};
use fs_types::{Caps, Ino};
use types::{Errno, Fsid};

/// The longest name of an xattr.
const NAME_MAX: usize = 255;
/// With this name `cephfs-mirror` marks the root of a copy. It is stored as two xattrs.
const MIRROR_INFO: &[u8] = b"ceph.mirror.info";
const MIRROR_PARTS: [&[u8]; 2] = [b"ceph.mirror.info.cluster_id", b"ceph.mirror.info.fs_id"];
/// The only other name under `ceph.` that is stored as it is.
const MIRROR_SNAPSHOT: &[u8] = b"ceph.mirror.dirty_snap_id";

/// The parts of `cluster_id=UUID fs_id=N`.
fn mirror_values(value: &[u8]) -> Option<[&[u8]; 2]> {
    let (cluster, fs) = str::from_utf8(value).ok()?.strip_prefix("cluster_id=")?.split_once(" fs_id=")?;
    (cluster.parse::<Fsid>().is_ok() && fs.parse::<u64>().is_ok())
        .then_some([cluster.as_bytes(), fs.as_bytes()])
}

pub(super) fn set(cx: &mut Context, request: &MClientRequest, args: &SetxattrArgs) -> Result<Reply, Stop> {
    let removes = args.flags.contains(XattrFlags::REMOVE);
    match Vxattr::parse(&request.path2.path) {
        Some(name) if removes => vxattrs::remove(cx, request, name),
        Some(name) => vxattrs::set(cx, request, name, args.osdmap_epoch),
        None => change(cx, request, (!removes).then_some(&request.data), args.flags),
    }
}

pub(super) fn remove(cx: &mut Context, request: &MClientRequest) -> Result<Reply, Stop> {
    match Vxattr::parse(&request.path2.path) {
        Some(name) => vxattrs::remove(cx, request, name),
        None => change(cx, request, None, XattrFlags::REPLACE),
    }
}

fn change(
    cx: &mut Context,
    request: &MClientRequest,
    value: Option<&[u8]>,
    flags: XattrFlags,
) -> Result<Reply, Stop> {
    let name = &request.path2.path[..];
    refuse_if(name.is_empty() || name.len() > NAME_MAX, Errno::ERANGE)?;
    let ino = cx.resolve_head(request, Access::WRITE)?;
    let pairs: Vec<(&[u8], Option<&[u8]>)> = if name == MIRROR_INFO && ino == Ino::ROOT {
        let values = value.map(|value| mirror_values(value).ok_or(Errno::EINVAL)).transpose()?;
        (0..2).map(|part| (MIRROR_PARTS[part], values.map(|values| values[part]))).collect()
    } else {
        refuse_if(name.starts_with(b"ceph.") && name != MIRROR_SNAPSHOT, Errno::EINVAL)?;
        vec![(name, value)]
    };
    let limit = cx.state.settings.max_xattr_pairs_size;
    if let Some(value) = value {
        refuse_if(value.len() as u64 > limit, Errno::ENOSPC)?;
        cx.check_pool_space(request, ino)?;
    }
    cx.write(ino, Caps::XATTR_SHARED);
    cx.acquire()?;

    let old = cx.node(ino)?.xattrs();
    let mut new = old.clone();
    for (name, value) in pairs {
        let exists = old.get(name).is_some();
        refuse_if(exists && flags.contains(XattrFlags::CREATE), Errno::EEXIST)?;
        refuse_if(!exists && flags.contains(XattrFlags::REPLACE), Errno::ENODATA)?;
        match value {
            Some(value) => new.set(name, value),
            None => new.remove(name),
        }
    }
    refuse_if(new.pairs_size() as u64 > limit.max(old.pairs_size() as u64), Errno::ENOSPC)?;
    let stamp = cx.stamp(request);
    cx.commit(request, |txn| {
        *txn.xattrs_mut(ino) = new;
        let inode = touch(txn.inode_mut(ino), stamp);
        inode.xattr_version = inode.xattr_version.wrapping_add(1);
        if name == b"encryption.ctx" {
            inode.rare.fscrypt = true;
        }
    });
    Ok(Reply { target: Some(ino), ..Reply::default() })
}
