//! mksnap, rmsnap and renamesnap: mkdir, rmdir and rename in a `.snap`.
//!
//! Taking a snapshot copies nothing and takes back no cap. Each client flushes what it had changed when the
//! news reaches it, and the store copies an inode when it next changes. The reply to mksnap waits until the
//! writers have that news.

use super::path::{refuse_if, touch};
use crate::access::Access;
use crate::blocked::{Blocked, Stop};
use crate::context::{Context, Reply};
use crate::realm_tree::{stored_realm, subvolume_of};
use crate::realms;
use bytes::Bytes;
use fs_types::client::{FilePath, MClientRequest, SnapOp, SnapPayload};
use fs_types::{Caps, Ino, Metadata, Realm, SnapInfo};
use types::{Errno, SnapId};

/// The longest name. Further down a snapshot is called `_NAME_INO`, which must fit into 255 bytes.
const NAME_MAX: usize = 240;

/// The directory whose `.snap` the request changes, with a copy of its realm.
fn directory(cx: &mut Context, request: &MClientRequest) -> Result<(Ino, Realm), Stop> {
    let dir = request.path.ino;
    cx.load(dir)?;
    cx.check(request, dir, Access::SNAPSHOT)?;
    refuse_if(!cx.node(dir)?.inode().mode.is_dir(), Errno::ENOTDIR)?;

    let limits = &cx.state.settings;
    refuse_if(
        !(limits.snap_min_uid..=limits.snap_max_uid).contains(&request.caller_uid.into()),
        Errno::EPERM,
    )?;
    cx.read(dir, Caps::NONE);
    cx.acquire()?;
    Ok((dir, realms::realm_or_new(&cx.state.store, dir)))
}

/// The snapshot's name in a path. Names with an underscore in front are those of directories further up.
fn name_in(path: &FilePath) -> Result<&[u8], Errno> {
    path.components().next_back().filter(|name| !name.is_empty() && name[0] != b'_').ok_or(Errno::EINVAL)
}

fn id_of(realm: &Realm, name: &[u8]) -> Option<SnapId> {
    realm.snaps.values().find(|snapshot| snapshot.name == name).map(|snapshot| snapshot.id)
}

fn new_name(realm: &Realm, path: &FilePath) -> Result<Bytes, Stop> {
    let name = name_in(path)?;
    refuse_if(name.len() > NAME_MAX, Errno::ENAMETOOLONG)?;
    refuse_if(name.contains(&0), Errno::EINVAL)?;
    refuse_if(matches!(name, b"." | b"..") || id_of(realm, name).is_some(), Errno::EEXIST)?;
    Ok(Bytes::copy_from_slice(name))
}

/// What the client notes with a snapshot. Linux sends a new directory's xattrs here; they are ignored.
fn metadata(request: &MClientRequest) -> Metadata {
    let own = Bytes::copy_from_slice(&request.data);
    denc::from_bytes::<SnapPayload>(&own).map(|payload| payload.metadata).unwrap_or_default()
}

pub(super) fn create(cx: &mut Context, request: &MClientRequest) -> Result<Reply, Stop> {
    if !cx.state.mdsmap.has_flag(types::mdsmap::flag::ALLOW_SNAPS) {
        refuse_if(request.mdsmap_epoch <= cx.state.mdsmap.epoch, Errno::EPERM)?;
        return Err(Blocked::MdsMap(request.mdsmap_epoch).into());
    }
    let (dir, mut realm) = directory(cx, request)?;
    let store = &cx.state.store;
    let limits = &cx.state.settings;
    let node = cx.node(dir)?;
    refuse_if(node.is_stray(), Errno::ENOENT)?;
    refuse_if(subvolume_of(store, dir).is_some_and(|subvolume| subvolume != dir), Errno::EPERM)?;
    let name = new_name(&realm, &request.path)?;
    refuse_if(realms::snapshots_of(store, dir).count() as u64 >= limits.max_snaps_per_dir, Errno::EMLINK)?;
    refuse_if(request.data.len() as u64 > limits.max_xattr_pairs_size, Errno::E2BIG)?;
    cx.check_pool_space(request, dir)?;
    let splits = node.realm().is_none();
    // Also without a split: until then, clients may have inodes in the wrong realm.
    cx.await_realms(dir)?;

    let stamp = cx.stamp(request);
    let id = cx.commit(request, |txn| {
        touch(txn.inode_mut(dir), stamp);
        let id = txn.create_snapshot(dir, &name, stamp);
        realm.snaps.insert(id, SnapInfo { id, ino: dir, stamp, name, metadata: metadata(request) });
        (realm.seq, realm.created, realm.last_created) = (id, id, id);
        realms::touch_snapdir(&mut realm, stamp);
        txn.set_realm(dir, Some(realm));
        id
    });
    cx.state.announce_snapshots(Ino::GLOBAL_REALM, SnapOp::Update);
    if splits {
        cx.state.announce_subtree(dir, None);
    } else {
        cx.state.announce_snapshots(dir, SnapOp::Create);
    }
    cx.state.request_snap_acks(dir);

    cx.await_realms(dir)?;
    Ok(Reply { target: Some(dir), snap: id, ..Reply::default() })
}

/// The later runs of a mksnap that has taken its snapshot.
pub(crate) fn finish_create(cx: &mut Context, request: &MClientRequest) -> Result<Reply, Stop> {
    let dir = request.path.ino;
    cx.await_realms(dir)?;
    cx.reply_after(cx.state.store.last_seq());

    // Another client may have removed it meanwhile.
    let name = name_in(&request.path)?;
    match stored_realm(&cx.state.store, dir).and_then(|realm| id_of(realm, name)) {
        Some(snap) if cx.check(request, dir, Access::SNAPSHOT).is_ok() => {
            Ok(Reply { target: Some(dir), snap, ..Reply::default() })
        }
        _ => Ok(Reply::default()),
    }
}

pub(super) fn remove(cx: &mut Context, request: &MClientRequest) -> Result<Reply, Stop> {
    let (dir, mut realm) = directory(cx, request)?;
    let id = id_of(&realm, name_in(&request.path)?).ok_or(Errno::ENOENT)?;
    // A client that got the new `seq` first would flush nothing for a snapshot that it has yet to hear of.
    cx.await_realms(dir)?;

    let stamp = cx.stamp(request);
    cx.commit(request, |txn| {
        touch(txn.inode_mut(dir), stamp);
        let seq = txn.destroy_snapshot(id);
        realm.snaps.remove(&id);
        (realm.seq, realm.last_destroyed) = (seq, seq);
        realms::touch_snapdir(&mut realm, stamp);
        txn.set_realm(dir, Some(realm));
    });
    // After a failover this may be the first news of another snapshot, for which libcephfs would flush
    // nothing if the message said `Destroy`.
    cx.state.announce_snapshots(Ino::GLOBAL_REALM, SnapOp::Update);
    cx.state.announce_snapshots(dir, SnapOp::Update);
    // The snapshot may have been the last to keep some of them.
    cx.state.store.scan_strays();
    Ok(Reply::default())
}

pub(super) fn rename(cx: &mut Context, request: &MClientRequest) -> Result<Reply, Stop> {
    refuse_if(request.path.ino != request.path2.ino, Errno::EINVAL)?;
    let (dir, mut realm) = directory(cx, request)?;
    let id = id_of(&realm, name_in(&request.path2)?).ok_or(Errno::ENOENT)?;
    let name = new_name(&realm, &request.path)?;

    let stamp = cx.stamp(request);
    cx.commit(request, |txn| {
        touch(txn.inode_mut(dir), stamp);
        txn.rename_snapshot(id, &name);
        realm.snaps.entry(id).and_modify(|snapshot| snapshot.name = name);
        realms::touch_snapdir(&mut realm, stamp);
        txn.set_realm(dir, Some(realm));
    });
    cx.state.announce_snapshots(dir, SnapOp::Update);
    Ok(Reply { target: Some(dir), snap: id, ..Reply::default() })
}
