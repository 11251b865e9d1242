//! Snapshots: which of them see an inode, the copies of old versions, and changes of their table.
//!
//! As in stock, a plain file's old version goes into an old name of its directory, so the file itself can be
//! purged. A directory, or a file with several links or a realm, keeps its old versions in itself, and old
//! names link to it.

use crate::directory::{Key, Link};
use crate::output::{Miss, Output};
use crate::state::{OldName, Store};
use crate::txn::Txn;
use bytes::Bytes;
use denc::{Encode, Features};
use fs_types::event::{Event, SNAP_TABLE, TableClient, TableOp, TableServer};
use fs_types::stored::{SnapMutation, SnapState};
use fs_types::{ClientRanges, DirFrag, Ino, Inode, InodeRecord, OldInode, Realm, RealmFlags, Xattrs};
use std::collections::{BTreeMap, BTreeSet};
use types::{PoolId, SnapContext, SnapId, Utime};

/// One version of an inode, to change it.
pub struct Edit<'a> {
    inode: &'a mut Inode,
    xattrs: &'a mut Xattrs,
}

impl Edit<'_> {
    pub fn inode(&mut self) -> &mut Inode {
        self.inode
    }

    /// Replaces its xattrs.
    pub fn set_xattrs(&mut self, xattrs: Xattrs) {
        *self.xattrs = xattrs;
    }
}

impl<'a> From<&'a mut InodeRecord> for Edit<'a> {
    fn from(record: &'a mut InodeRecord) -> Self {
        Edit { inode: &mut record.inode, xattrs: &mut record.xattrs }
    }
}

fn any_in(snaps: &BTreeSet<SnapId>, first: SnapId, last: SnapId) -> bool {
    snaps.range(first..).next().is_some_and(|snap| *snap <= last)
}

/// An old version has no writers, and no truncation to finish.
fn frozen(inode: &Inode) -> Inode {
    let mut old = Inode { client_ranges: ClientRanges::default(), ..inode.clone() };
    if old.rare.truncate_pending > 0 {
        (old.rare.truncate_pending, old.rare.truncate_from) = (0, 0);
    }
    old
}

impl Store {
    /// The id of the last creation or removal of a snapshot anywhere.
    pub fn newest_snap(&self) -> SnapId {
        self.tables.newest_snap()
    }

    /// Caches the version of a cached inode that [`Txn::edit_after`] changes for a snapshot's flush. After a
    /// failover, the old name that holds it may be only in its directory's object.
    pub fn load_version_after(&mut self, ino: Ino, follows: SnapId) -> Result<(), Miss> {
        let Some(node) = self.node(ino).filter(|node| !node.is_stray()) else { return Ok(()) };
        let next = self.realm_snaps(ino).1.into_iter().find(|snap| *snap > follows);
        let in_old_name = next.filter(|snap| *snap < node.first && node.old_inode(*snap).is_none());
        let Some((snap, (dir, name))) = in_old_name.zip(node.parent()) else { return Ok(()) };

        let name = name.to_vec();
        self.lookup_name(dir, &name, snap).map(drop)
    }

    /// All snapshots of the file system.
    pub fn snap_table(&self) -> &SnapState {
        &self.tables.snaps.state
    }

    /// The inode itself or the nearest one above it that has a realm.
    #[inline]
    pub fn realm_of(&self, ino: Ino) -> Ino {
        self.cache
            .ancestors(ino)
            .find(|node| node.realm().is_some())
            .map_or(Ino::ROOT, |node| node.inode().ino)
    }

    /// What a write to a cached inode's objects must respect.
    pub fn snap_context(&self, ino: Ino) -> SnapContext {
        let (seq, snaps) = self.realm_snaps(ino);
        SnapContext {
            seq: snaps.last().map_or(seq, |last| seq.max(*last)),
            snaps: snaps.into_iter().rev().collect(),
        }
    }

    /// The last change of an inode's realms, and their snapshots.
    fn realm_snaps(&self, ino: Ino) -> (SnapId, BTreeSet<SnapId>) {
        let live = &self.snap_table().snaps;
        let mut seq = SnapId(0);
        let mut since = SnapId(0);
        let mut snaps = BTreeSet::new();
        for realm in self.cache.ancestors(ino).filter_map(|node| node.realm()) {
            seq = seq.max(realm.seq);
            snaps.extend(realm.snaps.range(since..).map(|(id, _)| *id));
            snaps.extend(realm.past_parent_snaps.range(since..).filter(|id| live.contains_key(id)));
            since = since.max(realm.current_parent_since);
            if realm.flags.contains(RealmFlags::PARENT_GLOBAL) {
                snaps.extend(live.range(since..).map(|(id, _)| *id));
                return (seq.max(self.newest_snap()), snaps);
            }
        }

        (seq, snaps)
    }

    /// Notes that the monitors have removed these snapshots from the pools.
    pub fn snaps_removed(&mut self, removed: &BTreeMap<PoolId, Vec<SnapId>>) {
        let mut purged: BTreeMap<i32, Vec<SnapId>> = BTreeMap::new();
        for (pool, ids) in &self.snap_table().need_to_purge {
            let removed = removed.get(&PoolId((*pool).into())).into_iter().flatten();
            removed.filter(|id| ids.contains(id)).for_each(|id| purged.entry(*pool).or_default().push(*id));
        }

        if !purged.is_empty() {
            self.roll_segment();
            self.submit_snap_step(TableOp::ServerUpdate, 0, denc::to_bytes(&purged, Features::ALL));
        }
    }

    /// Asks for the removal of the snapshots that the table no longer has. The pools cannot take that back,
    /// so only those count whose removal is durable.
    pub(crate) fn request_snap_removal(&mut self) {
        let wanted = &self.snap_table().need_to_purge;
        if !wanted.is_empty() && self.tables.last_snap_change <= self.io.durable {
            let ids =
                wanted.iter().map(|(pool, ids)| (PoolId((*pool).into()), ids.iter().copied().collect()));
            self.output(Output::RemoveSnaps(ids.collect()));
        }
    }

    fn submit_snap_step(&mut self, op: TableOp, tid: u64, mutation: Bytes) {
        let version = self.tables.snaps.version.wrapping_add(1);
        let (request, rank, tid) = if op == TableOp::Prepare { (version, 0, version) } else { (0, -1, tid) };
        let table = SNAP_TABLE.into();
        let event = TableServer { stamp: self.now, table, op, request, rank, mutation, tid, version };
        self.tables.apply_snaps(&event, &self.config.data_pools).expect("the step is the table's next one");
        self.tables.last_snap_change = self.submit(&Event::TableServer(event));
    }

    /// Ends a change of the table whose event is journaled.
    pub(crate) fn commit_snap_change(&mut self, tid: u64) {
        let removed = self.snap_table().pending_destroy.get(&tid);
        let removed =
            removed.and_then(|(id, _)| self.snap_table().snaps.get(id)).map(|info| (info.ino, info.stamp));
        if self.tables.snaps.pending.contains_key(&tid) {
            self.submit_snap_step(TableOp::Commit, tid, Bytes::new());
        }

        let table = SNAP_TABLE.into();
        self.submit(&Event::TableClient(TableClient { stamp: self.now, table, op: TableOp::Ack, tid }));
        if let Some((dir, taken)) = removed {
            self.start_sweep(dir, taken);
        }
    }

    /// After a replay: a prepared change holds if an event has used it, and is dropped otherwise.
    pub(crate) fn recover_snap_changes(&mut self) {
        for tid in std::mem::take(&mut self.replay.agreed) {
            self.commit_snap_change(tid);
        }

        while let Some((&tid, _)) = self.tables.snaps.pending.first_key_value() {
            self.submit_snap_step(TableOp::Rollback, tid, Bytes::new());
        }
        self.restore_old_versions();

        // The replay has brought back the old versions that a sweep had dropped.
        if self.snap_table().last_destroyed >= self.snap_table().realms_v2_since {
            for at in self.cache.dirty_fragments.iter().map(|(_, at)| *at).collect::<Vec<_>>() {
                self.drop_stale_versions(at);
            }
        }
    }

    /// Stock journals an inode that it moves or unlinks before it keeps the old version. So a replay lacks
    /// that version, or for a plain file the note that snapshots see it, without which a purge takes their
    /// data. Nothing else has changed since, or a later event would have both: the present version can stand
    /// in.
    fn restore_old_versions(&mut self) {
        for (ino, OldName { first, last, has_version }) in std::mem::take(&mut self.replay.left_behind) {
            let Some(node) = self.cache.node(ino) else { continue };
            let kept = node.record.rare.old_inodes.keys().next_back();
            let missing = kept.map_or(first, |kept| first.max(SnapId(kept.0.saturating_add(1))));
            let lacks_version = !has_version
                && node.is_multiversion()
                && node.first > last
                && self.cache.embedded(ino, last).is_none()
                && any_in(&self.realm_snaps(ino).1, missing, last);
            if !lacks_version && node.oldest_snap() <= first {
                continue;
            }

            let unlinked = u32::from(node.is_stray());
            let mut txn = self.begin("restore_old_version", self.now);
            if lacks_version {
                txn.store.cache.cached_mut(ino).first = missing;
            }

            let rare = &mut *txn.touch(ino).record.rare;
            rare.oldest_snap = rare.oldest_snap.min(first);
            if let Some(mut old) = rare.old_inodes.last_entry().filter(|_| lacks_version) {
                old.get_mut().inode.nlink = old.get().inode.nlink.saturating_add(unlinked);
            }
            txn.commit();
        }
    }

    /// Drops the old versions in a fragment's cached names that no snapshot sees any more. That needs no
    /// event: after a crash they are dropped again.
    pub(crate) fn drop_stale_versions(&mut self, at: DirFrag) {
        let mut of_dir = None;
        let mut old_names = 0;
        let mut stale = Vec::new();
        for (hash, dentry) in self.cache.names(at.ino, at.frag) {
            if dentry.last != SnapId::HEAD && dentry.link != Link::Null {
                let snaps = of_dir.get_or_insert_with(|| self.realm_snaps(at.ino).1);
                if dentry.link == Link::Damaged || any_in(snaps, dentry.first, dentry.last) {
                    old_names += 1;
                } else {
                    stale.push((dentry.key(hash), dentry.link));
                }
            } else if let Link::Primary(ino, _) = dentry.link
                && self.cache.cached(ino).has_old_versions()
            {
                let snaps = self.realm_snaps(ino).1;
                let versions = &self.cache.cached(ino).record.rare.old_inodes;
                if versions.iter().any(|(last, old)| !any_in(&snaps, old.first, *last)) {
                    stale.push((dentry.key(hash), dentry.link));
                }
            }
        }

        for (key, link) in &stale {
            match *link {
                Link::Primary(ino, _) if key.last == SnapId::HEAD => {
                    let snaps = self.realm_snaps(ino).1;
                    let versions = &mut self.cache.cached_mut(ino).record.rare.old_inodes;
                    versions.retain(|last, old| any_in(&snaps, old.first, *last));
                    self.cache.refresh(ino, SnapId::HEAD);
                }
                _ => {
                    if let Link::Primary(ino, _) = self.cache.set_name(at.ino, key, key.last, Link::Null, b"")
                    {
                        self.cache.remove(ino, key.last);
                    }
                }
            }

            self.cache.dirty_name(at.ino, key, self.io.last);
        }

        self.cache.fragment_mut(at.ino, at.frag.first()).old_names = old_names;
    }
}

impl Txn<'_> {
    /// Sets or removes the realm that begins at an inode.
    pub fn set_realm(&mut self, ino: Ino, realm: Option<Realm>) {
        let count = |realm: Option<&Realm>| realm.map_or(0, |realm| realm.snaps.len() as i64);
        let node = self.touch(ino);
        let added = count(realm.as_ref()) - count(node.realm());
        node.record.inode.rstat.rsnaps = node.record.inode.rstat.rsnaps.wrapping_add(added);
        node.record.rare.realm = realm.map(Box::new);
    }

    /// Enters a snapshot of a directory into the table, from the commit on. The caller adds it to the realm.
    pub fn create_snapshot(&mut self, dir: Ino, name: &[u8], stamp: Utime) -> SnapId {
        self.prepare(&SnapMutation::Create { ino: dir, name: Bytes::copy_from_slice(name), stamp })
    }

    /// Renames a snapshot in the table, from the commit on.
    pub fn rename_snapshot(&mut self, id: SnapId, name: &[u8]) {
        if let Some(info) = self.snap_table().snaps.get(&id) {
            let ino = info.ino;
            let stamp = info.stamp;
            let name = Bytes::copy_from_slice(name);
            self.prepare(&SnapMutation::Update { ino, id, name, stamp });
        }
    }

    /// Removes a snapshot from the table, if it is there, from the commit on. Returns the id that the removal
    /// takes.
    pub fn destroy_snapshot(&mut self, id: SnapId) -> SnapId {
        let ino = self.snap_table().snaps.get(&id).map_or(Ino::NONE, |info| info.ino);
        self.prepare(&SnapMutation::Destroy { ino, id })
    }

    /// Returns the table's last id afterwards.
    fn prepare(&mut self, mutation: &impl Encode) -> SnapId {
        self.store.submit_snap_step(TableOp::Prepare, 0, denc::to_bytes(mutation, Features::ALL));
        self.blob.table_tids.push((SNAP_TABLE, self.store.tables.snaps.version));
        self.snap_table().last_snap
    }

    /// The version of an inode into which a client flushes what it changed after the snapshot `follows`. What
    /// that snapshot and older ones see stays as it is.
    ///
    /// With `to_head` it is the present version. Else it is the one that the next snapshot sees, if there is
    /// such a snapshot and that version is cached.
    pub fn edit_after(&mut self, ino: Ino, follows: SnapId, to_head: bool) -> Option<Edit<'_>> {
        let follows = follows.min(self.newest_snap());
        let after = SnapId(follows.0.saturating_add(1));
        let snap = if to_head { SnapId::HEAD } else { *self.realm_snaps(ino).1.range(after..).next()? };
        let node = self.cache.cached(ino);
        if snap >= node.first {
            self.copy_inode(ino, follows);
            return Some((&mut self.touch_in_place(ino).record).into());
        }

        if let Some((last, _)) = node.old_inode(snap) {
            let versions = &mut self.touch_in_place(ino).record.rare.old_inodes;
            let earlier = versions.get(&last).filter(|old| old.first <= follows).cloned();
            versions.extend(earlier.map(|earlier| (follows, earlier)));
            let old = versions.get_mut(&last)?;
            old.first = old.first.max(after);
            return Some(Edit { inode: &mut old.inode, xattrs: &mut old.xattrs });
        }

        let (last, node) = self.cache.snapped_at(ino, snap)?;
        self.names.insert((node.parent, node.key(last)));
        self.copy_into_name(ino, last, follows);
        Some((&mut self.store.cache.embedded_mut(ino, last)?.record).into())
    }

    /// Keeps an inode's present version for the snapshots up to `follows` that see it.
    pub(crate) fn copy_inode(&mut self, ino: Ino, follows: SnapId) {
        let node = self.cache.cached(ino);
        if follows < node.first {
            return;
        }
        if !node.is_multiversion() {
            return self.copy_into_name(ino, SnapId::HEAD, follows);
        }

        let snaps = self.realm_snaps(ino).1;
        let node = self.store.cache.cached_mut(ino);
        let first = std::mem::replace(&mut node.first, SnapId(follows.0.saturating_add(1)));
        let record = &mut node.record;
        record.rare.old_inodes.retain(|last, old| any_in(&snaps, old.first, *last));

        if any_in(&snaps, first, follows) {
            let old = OldInode { first, inode: frozen(&record.inode), xattrs: record.xattrs.clone() };
            record.rare.old_inodes.insert(follows, old);
            record.rare.oldest_snap = record.rare.oldest_snap.min(first);
        }
    }

    /// Makes the version of a plain file that ends at `last` begin after `follows`. The snapshots up to there
    /// get a copy in an old name.
    fn copy_into_name(&mut self, ino: Ino, last: SnapId, follows: SnapId) {
        let Some(node) = self.cache.embedded(ino, last) else { return };
        let dir = node.parent;
        let key = node.key(last);
        let after = SnapId(follows.0.saturating_add(1));
        let Some(dentry) = self.cache.dentry(dir, &key).filter(|dentry| dentry.first <= follows) else {
            return;
        };

        let first = dentry.first;
        let link = dentry.link;
        let alternate_name = dentry.alternate_name();
        let copy = any_in(&self.realm_snaps(dir).1, first, follows)
            .then(|| InodeRecord { inode: frozen(node.inode()), ..node.record.clone() });
        self.store.cache.set_name(dir, &key, after, link, &alternate_name);

        let Some(node) = self.store.cache.embedded_mut(ino, last) else { return };
        node.first = after;
        if let Some(copy) = copy {
            node.record.rare.oldest_snap = node.record.rare.oldest_snap.min(first);
            let old = Key { last: follows, ..key };
            self.store.cache.insert(dir, &old, first, copy, &alternate_name);
            self.add_old_name(dir, old);
        }
    }

    /// Keeps a name that is about to go as a link for the snapshots that see it.
    pub(crate) fn copy_name(&mut self, dir: Ino, key: &Key) {
        let follows = self.newest_snap();
        let Some(dentry) = self.cache.dentry(dir, key).filter(|dentry| dentry.first <= follows) else {
            return;
        };
        let (Link::Primary(ino, file_type) | Link::Remote(ino, file_type)) = dentry.link else { return };

        let first = dentry.first;
        let alternate_name = dentry.alternate_name();
        if any_in(&self.realm_snaps(dir).1, first, follows) {
            let old = Key { last: follows, ..key.clone() };
            self.store.cache.set_name(dir, &old, first, Link::Remote(ino, file_type), &alternate_name);
            self.add_old_name(dir, old);
        }
    }

    fn add_old_name(&mut self, dir: Ino, key: Key) {
        let fragment = self.store.cache.fragment_mut(dir, key.hash);
        fragment.old_names += 1;
        let at = DirFrag { ino: dir, frag: fragment.frag };
        self.store.consider_split(at);
        self.names.insert((dir, key));
    }
}
