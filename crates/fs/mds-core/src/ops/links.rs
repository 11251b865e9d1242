//! The requests that add, remove and move names of existing inodes: link, unlink, rmdir and rename.
//!
//! An inode is stored in its primary name; its other names are remote links. When the primary name goes, the
//! inode moves to a stray directory.

use super::path::{Name, refuse_if, touch};
use crate::access::Access;
use crate::blocked::Stop;
use crate::context::{Context, Reply};
use crate::realm_tree::subvolume_of;
use crate::realms::RealmChange;
use bytes::Bytes;
use fs_types::client::MClientRequest;
use fs_types::{Caps, Ino};
use mds_store::{Entry, Txn};
use types::{Errno, SnapId, Utime};

fn check_same_subvolume(cx: &Context, a: Ino, b: Ino) -> Result<(), Stop> {
    refuse_if(a != b && subvolume_of(&cx.state.store, a) != subvolume_of(&cx.state.store, b), Errno::EXDEV)
}

pub(super) fn link(cx: &mut Context, request: &MClientRequest) -> Result<Reply, Stop> {
    let at = cx.resolve_name(request, &request.path)?;
    let found = cx.resolve(&request.path2)?;
    refuse_if(found.snap != SnapId::HEAD, Errno::EROFS)?;
    let ino = cx.checked(request, &found, Access::WRITE)?;
    cx.check_new_name(request, &at)?;
    let node = cx.node(ino)?;
    refuse_if(node.inode().mode.is_dir(), Errno::EPERM)?;
    refuse_if(node.inode().nlink == 0, Errno::ENOENT)?;
    refuse_if(node.inode().nlink >= i32::MAX.unsigned_abs(), Errno::EMLINK)?;
    // A stray lies in no subvolume; the name by which the client knows it does.
    let known_in = found.dentry.as_ref().map(|(dir, _)| *dir);
    if let Some(source) = known_in.or((!node.is_stray()).then_some(ino)) {
        check_same_subvolume(cx, source, at.dir)?;
    }
    cx.write(ino, Caps::LINK_SHARED);
    cx.write_name(at.dir, &at.name);
    cx.acquire()?;

    let stamp = cx.stamp(request);
    let change = RealmChange::for_link(&cx.state.store, ino);
    cx.commit(request, |txn| {
        touch(txn.inode_mut(ino), stamp).nlink += 1;
        txn.link(at.dir, &at.name, ino, Bytes::copy_from_slice(&request.alternate_name));
        change.iter().for_each(|change| change.store(txn));
    });
    if let Some(change) = change {
        cx.state.realm_changed(&change, Some(cx.client));
    }
    Ok(at.reply(Some(ino)))
}

/// A file's versions in snapshots stay behind under the name that it leaves, where a next daemon would not
/// find them. So its writers first flush what belongs into those.
fn flush_snapshots(cx: &mut Context, entry: &Entry) -> Result<(), Stop> {
    let node = cx.node(entry.ino)?;
    if entry.remote || node.inode().client_ranges.is_empty() {
        return Ok(());
    }

    let snaps = cx.state.store.snap_context(entry.ino).snaps;
    if snaps.first().is_some_and(|newest| *newest >= node.oldest_snap()) {
        cx.read_snapshot(entry.ino);
    }

    Ok(())
}

/// The removal of a name, by unlink, rmdir or a rename onto it.
struct Removal<'a> {
    at: &'a Name,
    ino: Ino,
    change: Option<RealmChange>,
}

impl<'a> Removal<'a> {
    /// Checks that the name leads to the expected type, and begins to take back caps.
    fn prepare(cx: &mut Context, at: &'a Name, entry: &Entry, of_dir: bool) -> Result<Removal<'a>, Stop> {
        let ino = entry.ino;
        let node = cx.node(ino)?;
        let is_dir = node.inode().mode.is_dir();
        refuse_if(is_dir != of_dir, if is_dir { Errno::EISDIR } else { Errno::ENOTDIR })?;

        if is_dir {
            let has_snapshots = node.realm().is_some_and(|realm| !realm.snaps.is_empty());
            cx.read(ino, Caps::FILE_SHARED);
            refuse_if(has_snapshots || !cx.state.store.is_empty(ino)?, Errno::ENOTEMPTY)?;
        }

        cx.write(ino, Caps::LINK_SHARED);
        cx.write_name(at.dir, &at.name);
        flush_snapshots(cx, entry)?;
        Ok(Removal { at, ino, change: RealmChange::for_unlink(&cx.state.store, at.dir, entry) })
    }

    fn apply(&self, txn: &mut Txn, stamp: Utime) {
        txn.unlink(self.at.dir, &self.at.name);
        let inode = touch(txn.inode_mut(self.ino), stamp);
        inode.nlink = inode.nlink.saturating_sub(1);
        self.change.iter().for_each(|change| change.store(txn));
    }

    fn finish(self, cx: &mut Context) {
        if let Some(change) = &self.change {
            cx.state.realm_changed(change, None);
        }
        cx.state.stray_found(self.ino);
    }
}

fn is_dot(name: &[u8]) -> bool {
    matches!(name, b"." | b"..")
}

pub(super) fn unlink(cx: &mut Context, request: &MClientRequest, of_dir: bool) -> Result<Reply, Stop> {
    let at = cx.resolve_name(request, &request.path)?;
    refuse_if(is_dot(&at.name), Errno::ENOTEMPTY)?;
    let removal = Removal::prepare(cx, &at, at.entry.as_ref().ok_or(Errno::ENOENT)?, of_dir)?;
    cx.acquire()?;

    let stamp = cx.stamp(request);
    cx.commit(request, |txn| removal.apply(txn, stamp));
    removal.finish(cx);
    Ok(at.reply(None))
}

/// At the safe reply to a rename, libcephfs drops *all* cached names of the replaced inode. Under a
/// directory's `Fs` it then takes them for absent. So it loses that bit for the directories in which we know
/// of other names.
fn protect_other_names(cx: &mut Context, dir: Ino, victim: Ino) -> Result<(), Stop> {
    let node = cx.node(victim)?;
    if node.inode().nlink > 1 {
        let primary = node.parent().filter(|_| !node.is_stray()).map(|(dir, _)| dir);
        primary.into_iter().chain([dir]).for_each(|dir| cx.expire_names(dir));
    }
    Ok(())
}

pub(super) fn rename(cx: &mut Context, request: &MClientRequest) -> Result<Reply, Stop> {
    let mut last_names =
        [&request.path, &request.path2].into_iter().filter_map(|path| path.components().next_back());
    refuse_if(last_names.any(is_dot), Errno::EBUSY)?;
    let to = cx.resolve_name(request, &request.path)?;
    let from = cx.resolve_name(request, &request.path2)?;
    let entry = from.entry.as_ref().ok_or(Errno::ENOENT)?;
    let ino = entry.ino;
    if to.entry.as_ref().is_some_and(|victim| victim.ino == ino) {
        // Two names of one inode: POSIX says that nothing happens.
        return cx.acquire().map(|()| Reply::default());
    }
    cx.check(request, ino, Access::WRITE)?;
    let is_dir = cx.node(ino)?.inode().mode.is_dir();
    refuse_if(is_dir && cx.state.store.is_ancestor(ino, to.dir), Errno::EINVAL)?;
    check_same_subvolume(cx, from.dir, to.dir)?;
    let removal = match &to.entry {
        Some(victim) => {
            refuse_if(victim.alternate_name != request.alternate_name, Errno::EINVAL)?;
            cx.check_pool_space(request, to.dir)?;
            protect_other_names(cx, to.dir, victim.ino)?;
            Some(Removal::prepare(cx, &to, victim, is_dir)?)
        }
        None => cx.check_new_name(request, &to).map(|()| None)?,
    };
    cx.write(ino, Caps::LINK_SHARED);
    cx.write_name(from.dir, &from.name);
    cx.write_name(to.dir, &to.name);
    flush_snapshots(cx, entry)?;
    if is_dir && from.dir != to.dir {
        cx.write_ancestry();
    }
    cx.acquire()?;
    let store = &cx.state.store;
    let changes_realm = !entry.remote && store.realm_of(from.dir) != store.realm_of(to.dir);
    if changes_realm && is_dir {
        cx.await_realms(ino)?;
    }

    let stamp = cx.stamp(request);
    let change = RealmChange::for_rename(&cx.state.store, from.dir, entry, to.dir);
    cx.commit(request, |txn| {
        removal.iter().for_each(|removal| removal.apply(txn, stamp));
        txn.rename(
            (from.dir, &from.name),
            (to.dir, &to.name),
            Bytes::copy_from_slice(&request.alternate_name),
        );
        touch(txn.inode_mut(ino), stamp);
        change.iter().for_each(|change| change.store(txn));
    });
    if let Some(removal) = removal {
        removal.finish(cx);
    }
    match change {
        Some(change) => cx.state.realm_changed(&change, Some(cx.client)),
        // No snapshot is involved yet, but the next one of the new realm must reach these inodes.
        None if changes_realm => cx.state.announce_subtree(ino, Some(cx.client)),
        None => {}
    }
    Ok(to.reply(Some(ino)))
}
