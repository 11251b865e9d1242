//! Realms: which snapshots apply where, and how clients learn it (stock's `SnapRealm.cc`).
//!
//! A client writes data with the snapshots of the file's realm, and the OSDs keep old data only for those. So
//! an inode must never lose a snapshot that holds it: when it moves, it takes the old location's
//! snapshots along in a realm of its own. An inode with several names is in the global realm, which has all.

use crate::realm_tree::{is_global, realm_above, stored_realm, subvolume_of};
use crate::state::State;
use bytes::Bytes;
use fs_types::client::{MClientSnap, RealmInfo, SnapOp, encode_new_snap_trace, encode_snap_trace, feature};
use fs_types::{ClientId, Ino, Realm, RealmFlags, SnapInfo, SnapdirStat};
use mds_store::{Entry, Store, Txn};
use std::collections::{BTreeMap, BTreeSet};
use types::{SnapId, Utime};

/// So many traces are kept encoded.
const CACHED_TRACES: usize = 4096;
/// The most inodes in one message.
const SPLIT_INODES: usize = 32768;

/// The snapshots in the `.snap` of a directory, oldest first.
pub(crate) fn snapshots_of(store: &Store, dir: Ino) -> impl Iterator<Item = &SnapInfo> {
    let oldest = store.node(dir).map_or(SnapId::HEAD, |node| node.oldest_snap());
    let ids = store.snap_context(dir).snaps.into_iter().rev().filter(move |id| *id >= oldest);
    ids.filter_map(|id| store.snap_table().snaps.get(&id))
}

/// A snapshot's name in the `.snap` of `dir`.
pub(crate) fn snapshot_name(snapshot: &SnapInfo, dir: Ino) -> Bytes {
    if snapshot.ino == dir { snapshot.name.clone() } else { snapshot.long_name().into() }
}

/// The snapshot of this name in the `.snap` of `dir`.
pub(crate) fn find_snapshot(store: &Store, dir: Ino, name: &[u8]) -> Option<SnapId> {
    snapshots_of(store, dir).find(|snapshot| snapshot_name(snapshot, dir) == name).map(|snapshot| snapshot.id)
}

/// A copy of the inode's realm, or a new one with the snapshots that apply to it now.
pub(crate) fn realm_or_new(store: &Store, ino: Ino) -> Realm {
    let node = store.node(ino);
    node.and_then(|node| node.realm()).cloned().unwrap_or_else(|| {
        // A directory can hold files that are older than itself.
        let file = node.filter(|node| !node.inode().mode.is_dir());
        let current_parent_since = file.map_or(SnapId(1), |node| node.oldest_snap());
        let newest = store.newest_snap();

        // The version of a directory's `.snap` must not go back.
        let above = stored_realm(store, store.realm_of(ino)).filter(|_| file.is_none());
        let snapdir = above.and_then(|realm| realm.snapdir);
        Realm { seq: newest, created: newest, current_parent_since, snapdir, ..Realm::default() }
    })
}

/// Notes that a snapshot of the realm is taken, renamed or removed.
pub(crate) fn touch_snapdir(realm: &mut Realm, stamp: Utime) {
    let change_attr = realm.snapdir.unwrap_or_default().change_attr.wrapping_add(1);
    realm.snapdir = Some(SnapdirStat { last_modified: stamp, change_attr });
}

/// Where no change is recorded, `.snap` is as old as the newest snapshot, or as the realm's directory.
fn snapdir_stat(store: &Store, ino: Ino) -> SnapdirStat {
    let Some((node, realm)) = store.node(ino).zip(stored_realm(store, ino)) else {
        return SnapdirStat::default();
    };

    let last_modified = realm.snaps.values().next_back().map_or(node.inode().btime, |newest| newest.stamp);
    realm.snapdir.unwrap_or(SnapdirStat { last_modified, change_attr: 0 })
}

/// An inode's new realm after a change of its names. It is computed before that change and stored after it.
pub(crate) struct RealmChange {
    ino: Ino,
    realm: Realm,
    /// Clients ignore a realm whose `seq` has not risen, and this one had the newest already.
    needs_fresh_seq: bool,
    /// Its clients could miss snapshots if they were not told; not while it stays in the global realm.
    pub must_announce: bool,
}

impl RealmChange {
    fn begin(store: &Store, ino: Ino) -> RealmChange {
        let realm = realm_or_new(store, ino);
        RealmChange { ino, must_announce: !is_global(&realm), realm, needs_fresh_seq: false }
    }

    /// Keeps the snapshots of `dir` from `first` on, and forgets those that were removed.
    fn inherit(&mut self, store: &Store, dir: Ino, first: SnapId) {
        let kept = &mut self.realm.past_parent_snaps;
        kept.retain(|id| store.snap_table().snaps.contains_key(id));
        kept.extend(store.snap_context(dir).snaps.into_iter().filter(|id| *id >= first));
    }

    /// Keeps the snapshots of the directory with the inode's primary name.
    fn leave_parent(&mut self, store: &Store) {
        // In the global realm, stock keeps the start of the primary name in `last_destroyed`.
        let realm = &mut self.realm;
        let since =
            if is_global(realm) { &mut realm.last_destroyed } else { &mut realm.current_parent_since };
        let first = std::mem::replace(since, SnapId(store.newest_snap().0 + 1));
        if let Some((dir, _)) = store.node(self.ino).and_then(|node| node.parent()) {
            self.inherit(store, dir, first);
        }

        if !is_global(&self.realm) {
            self.realm.seq = store.newest_snap();
        }
    }

    fn leave_name(&mut self, store: &Store, dir: Ino, entry: &Entry) {
        if entry.remote { self.inherit(store, dir, entry.first) } else { self.leave_parent(store) }
    }

    fn enter_global(&mut self, store: &Store) {
        self.leave_parent(store);
        self.realm.last_destroyed = self.realm.current_parent_since;
        self.realm.flags |= RealmFlags::PARENT_GLOBAL;
    }

    fn leave_global(&mut self, store: &Store) {
        self.leave_parent(store);
        self.realm.current_parent_since = std::mem::take(&mut self.realm.last_destroyed);
        self.realm.seq = store.newest_snap();
        self.realm.flags &= !RealmFlags::PARENT_GLOBAL;
        // A later split above it would give it another parent, without the snapshots that it has just kept.
        self.must_announce = true;
    }

    /// `ino` gets another name. Within a subvolume, all names have the same snapshots anyway.
    pub fn for_link(store: &Store, ino: Ino) -> Option<RealmChange> {
        if stored_realm(store, ino).is_some_and(is_global) || subvolume_of(store, ino).is_some() {
            return None;
        }
        let mut change = RealmChange::begin(store, ino);
        change.enter_global(store);
        Some(change)
    }

    /// This name in `dir` is removed.
    pub fn for_unlink(store: &Store, dir: Ino, entry: &Entry) -> Option<RealmChange> {
        let node = store.node(entry.ino)?;
        let links_left = node.inode().nlink.saturating_sub(1);
        let mut change = RealmChange::begin(store, entry.ino);
        if is_global(&change.realm) {
            change.leave_name(store, dir, entry);
            if links_left == 0 || (links_left == 1 && entry.remote && !node.is_stray()) {
                change.leave_global(store);
                change.must_announce = links_left > 0;
            }
        } else if entry.remote && !node.is_stray() {
            return None;
        } else if links_left > 0 && !entry.remote {
            // In a stray directory it would miss the snapshots of its other names.
            change.enter_global(store);
        } else {
            change.leave_name(store, dir, entry);
            change.must_announce = false;
            // A directory is empty by now, and no snapshot from before its time should keep it.
            change.realm.past_parent_snaps.retain(|id| *id >= node.oldest_snap());
            if node.realm().is_none() && change.realm.past_parent_snaps.is_empty() {
                return None;
            }
        }

        Some(change)
    }

    /// This name moves between two directories.
    pub fn for_rename(store: &Store, from: Ino, entry: &Entry, to: Ino) -> Option<RealmChange> {
        let node = store.node(entry.ino)?;
        let global = node.realm().is_some_and(is_global);
        if !global && (entry.remote || store.realm_of(from) == store.realm_of(to)) {
            return None;
        }

        let mut change = RealmChange::begin(store, entry.ino);
        change.leave_name(store, from, entry);

        let has_snapshots =
            !change.realm.past_parent_snaps.is_empty() || !store.snap_context(to).snaps.is_empty();
        let newest = store.newest_snap();
        change.needs_fresh_seq = has_snapshots
            && node.inode().mode.is_dir()
            && node.realm().is_some_and(|old| old.seq >= newest && old.current_parent_since <= newest);
        (has_snapshots || node.realm().is_some()).then_some(change)
    }

    /// The stray that this link in `dir` names moves there.
    pub fn for_reintegration(store: &Store, dir: Ino, entry: &Entry) -> RealmChange {
        let mut change = RealmChange::begin(store, entry.ino);
        change.inherit(store, dir, entry.first);
        let only_name = store.node(entry.ino).is_some_and(|node| node.inode().nlink == 1);
        if is_global(&change.realm) && only_name {
            change.leave_global(store);
        } else {
            change.leave_parent(store);
        }

        change
    }

    /// Call it last: old versions are copied for the snapshots of the old realm.
    pub fn store(&self, txn: &mut Txn) {
        let mut realm = self.realm.clone();
        if self.needs_fresh_seq {
            // A removal is the only change of the table that takes an id without making a snapshot.
            let unused = SnapId(txn.newest_snap().0 + 1);
            realm.seq = txn.destroy_snapshot(unused);
        }

        txn.set_realm(self.ino, Some(realm));
    }
}

/// A realm and its parents, as clients get them.
fn realm_chain(store: &Store, mut ino: Ino) -> Vec<RealmInfo> {
    let live = &store.snap_table().snaps;
    let mut chain = Vec::new();
    while let Some(realm) = stored_realm(store, ino) {
        let parent = if is_global(realm) { Some(Ino::GLOBAL_REALM) } else { realm_above(store, ino) };
        let prior = realm.past_parent_snaps.range(..realm.current_parent_since);
        chain.push(RealmInfo {
            ino,
            created: realm.created,
            parent: parent.unwrap_or(Ino::NONE),
            parent_since: realm.current_parent_since,
            seq: realm.seq,
            snaps: realm.snaps.keys().rev().copied().collect(),
            prior_parent_snaps: prior.rev().filter(|id| live.contains_key(id)).copied().collect(),
        });
        ino = parent.unwrap_or(Ino::NONE);
    }

    if ino == Ino::GLOBAL_REALM {
        let snaps = live.keys().rev().copied().collect();
        chain.push(RealmInfo { ino, seq: store.newest_snap(), snaps, ..RealmInfo::default() });
    }

    chain
}

fn encode_chain(store: &Store, chain: Vec<RealmInfo>, has_new_form: bool) -> Bytes {
    if !has_new_form {
        return encode_snap_trace(&chain);
    }

    let with_stat = |realm: RealmInfo| {
        let stat = snapdir_stat(store, realm.ino);
        (realm, stat)
    };
    encode_new_snap_trace(&chain.into_iter().map(with_stat).collect::<Vec<_>>())
}

/// What one client must move into a realm.
#[derive(Default)]
struct Split {
    inodes: Vec<Ino>,
    realms: BTreeSet<Ino>,
}

impl State {
    fn reads_new_realms(&self, client: ClientId) -> bool {
        self.sessions.get(client).is_some_and(|session| session.features.has(feature::NEW_SNAPREALM_INFO))
    }

    /// The snap trace of a realm, in the form that this client reads.
    pub(crate) fn snap_trace(&mut self, realm: Ino, client: ClientId) -> Bytes {
        let has_new_form = self.reads_new_realms(client);
        let traces = &mut self.namespace.traces;
        if traces.len() >= CACHED_TRACES {
            traces.clear();
        }

        let encode = || encode_chain(&self.store, realm_chain(&self.store, realm), has_new_form);
        traces.entry((realm, has_new_form)).or_insert_with(encode).clone()
    }

    /// Follows the commit of a change. `informed` learns it from its reply's trace.
    pub(crate) fn realm_changed(&mut self, change: &RealmChange, informed: Option<ClientId>) {
        self.namespace.traces.clear();
        if change.must_announce {
            self.announce_subtree(change.ino, informed);
        }
    }

    /// Tells those with caps at or below `top` in which realm these inodes are now. `informed` has `top` in
    /// its reply's trace, so it needs a message only for inodes further down.
    pub(crate) fn announce_subtree(&mut self, top: Ino, informed: Option<ClientId>) {
        self.namespace.traces.clear();
        let realm = self.store.realm_of(top);
        let mut splits = BTreeMap::<ClientId, Split>::new();
        let mut pending = vec![(top, None)];
        while let Some((ino, nested)) = pending.pop() {
            let own = stored_realm(&self.store, ino).filter(|_| ino != realm);
            if own.is_some_and(is_global) {
                continue;
            }

            let nested = nested.or(own.map(|_| ino));
            for client in self.caps.holders(ino) {
                let split = splits.entry(client).or_default();
                match nested {
                    Some(nested) => drop(split.realms.insert(nested)),
                    None => split.inodes.push(ino),
                }
            }

            pending.extend(self.store.cached_children(ino).map(|child| (child, nested)));
        }

        for (client, split) in splits {
            if Some(client) != informed || split.inodes != [top] || !split.realms.is_empty() {
                self.send_split(client, realm, split);
            }
        }
    }

    fn send_split(&mut self, client: ClientId, realm: Ino, split: Split) {
        let mut chain = realm_chain(&self.store, realm);
        let Some(first) = chain.first_mut() else { return };
        // Clients keep an inode in a realm that was created later, against races between several ranks.
        first.created = self.store.newest_snap();

        let trace = encode_chain(&self.store, chain, self.reads_new_realms(client));
        let mut split_realms: Vec<Ino> = split.realms.into_iter().collect();
        let no_inodes = split.inodes.is_empty().then_some(&[][..]);
        for inodes in split.inodes.chunks(SPLIT_INODES).chain(no_inodes) {
            let split_inos = inodes.to_vec();
            let split_realms = std::mem::take(&mut split_realms);
            let op = SnapOp::Split;
            self.send(
                client,
                &MClientSnap { op, split: realm, split_inos, split_realms, trace: trace.clone() },
            );
        }
    }

    /// Tells every client that a realm has gained, lost or renamed a snapshot.
    pub(crate) fn announce_snapshots(&mut self, realm: Ino, op: SnapOp) {
        self.namespace.traces.clear();
        for client in self.sessions.clients().collect::<Vec<_>>() {
            let trace = self.snap_trace(realm, client);
            self.send(client, &MClientSnap { op, split: realm, trace, ..MClientSnap::default() });
        }
    }

    /// Goes ahead of a reply or a cap message that comes before [`State::reconnect_realms`]. The client would
    /// otherwise write into the snapshots that it has not heard of, or flush nothing for them.
    pub(crate) fn reconnect_realm_of(&mut self, ino: Ino, client: ClientId) {
        let is_outdated = self.recovery.outdated.contains(&client) && self.caps.get(ino, client).is_some();
        if is_outdated && !self.store.snap_context(ino).snaps.is_empty() {
            self.send_split(
                client,
                self.store.realm_of(ino),
                Split { inodes: vec![ino], ..Split::default() },
            );
        }
    }

    /// The last daemon may have died before it announced a change, so each realm is sent again.
    pub(crate) fn reconnect_realms(&mut self, client: ClientId) {
        let mut splits = BTreeMap::<Ino, Split>::new();
        for ino in self.caps.of(client).filter(|ino| self.store.node(*ino).is_some()) {
            splits.entry(self.store.realm_of(ino)).or_default().inodes.push(ino);
        }

        for (realm, split) in splits {
            self.send_split(client, realm, split);
        }
    }
}
