//! [`Txn`]: changes of names and inodes that apply at once and become one event.
//!
//! Statistics go up as in stock. An inode's `rstat` enters its fragment's header in the same event. A header
//! enters its directory's inode when a name in it changes, and else with [`Store::propagate_stats`]. Until
//! then the header's `accounted` fields show the difference, so whoever replays the journal can go on from
//! there.

use crate::blob::BlobWriter;
use crate::directory::{Key, Link};
use crate::node::Node;
use crate::output::{Output, Seq};
use crate::state::Store;
use crate::tables::lowest;
use bytes::Bytes;
use fs_types::event::{Event, LumpState, MetaBlob, Update};
use fs_types::{
    ClientId, DirFrag, FileType, Frag, Ino, Inode, InodeRecord, Layout, NestStat, RequestId, Xattrs,
};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;
use types::{PoolId, SnapId, Utime, hash};

/// A transaction. It cannot fail, and must be committed. It reads as the store itself.
///
/// Each inode that it is given must be cached, and each name looked up, since the store's last step. Before
/// either changes, its old version is kept if a snapshot sees it.
///
/// It keeps versions, statistics, former pools and the fields of a truncation, and a directory's times when a
/// name in it changes. All else is the caller's: link counts, other times, realms.
#[must_use]
pub struct Txn<'a> {
    pub(crate) store: &'a mut Store,
    op: &'static str,
    stamp: Utime,
    /// By how much it raises an inode's version.
    version_step: u64,
    /// The head inodes that changed, each with its pool before.
    inodes: BTreeMap<Ino, PoolId>,
    /// Those of them that moved.
    moved: Vec<Ino>,
    /// The names that changed. Those of `inodes` are added at the end.
    pub(crate) names: BTreeSet<(Ino, Key)>,
    /// Fragments to journal even if no name in them changed.
    pub(crate) headers: BTreeMap<DirFrag, LumpState>,
    /// Inodes to journal although they did not change.
    pub(crate) context: Vec<Ino>,
    /// Fragments in which a name came or went.
    relinked: Vec<DirFrag>,
    pub(crate) blob: MetaBlob,
}

/// A number for a new inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Allocation {
    pub ino: Ino,
    /// It is durably set aside for this client, so a replay of the request after a crash can have it again.
    pub may_reply_early: bool,
}

/// What [`Txn::create`] makes.
#[derive(Clone, Debug, Default)]
pub struct NewInode {
    /// Its attributes, with the number that [`Txn::allocate`] gave.
    pub inode: Inode,
    pub xattrs: Xattrs,
    /// A symbolic link's target.
    pub symlink: Bytes,
    /// The long form of its name.
    pub alternate_name: Bytes,
}

impl Store {
    /// Begins a transaction. `op` names it in the journal; `stamp` is the time for the directories that it
    /// changes.
    pub fn begin(&mut self, op: &'static str, stamp: Utime) -> Txn<'_> {
        self.roll_segment();
        Txn::new(self, op, stamp)
    }

    /// Brings the recursive statistics of all directories up to date. Each tick does that too.
    pub fn propagate_stats(&mut self) {
        if self.cache.unsettled.is_empty() && self.cache.unaccounted.is_empty() {
            return;
        }

        let mut txn = self.begin("propagate_stats", self.now);
        while let Some(ino) = txn.store.cache.unaccounted.pop_first() {
            txn.touch(ino);
            txn.account(ino);
        }

        // Directories are mostly younger than those above them.
        while let Some(at) = txn.store.cache.unsettled.pop_last() {
            txn.settle(at);
            txn.account(at.ino);
        }

        txn.commit();
    }
}

impl Deref for Txn<'_> {
    type Target = Store;

    fn deref(&self) -> &Store {
        self.store
    }
}

impl Drop for Txn<'_> {
    fn drop(&mut self) {
        // The cache has the change, so the journal must get it even if the caller forgot.
        if !self.inodes.is_empty() || !self.names.is_empty() {
            self.finish(None);
        }
    }
}

impl<'a> Txn<'a> {
    /// One in the present segment, even if that is full.
    pub(crate) fn new(store: &'a mut Store, op: &'static str, stamp: Utime) -> Self {
        Txn {
            store,
            op,
            stamp,
            version_step: 1,
            inodes: BTreeMap::new(),
            moved: Vec::new(),
            names: BTreeSet::new(),
            headers: BTreeMap::new(),
            context: Vec::new(),
            relinked: Vec::new(),
            blob: MetaBlob::default(),
        }
    }

    /// Notes the request that this completes, with the inode that it allocates.
    pub fn set_request(&mut self, client: ClientId, tid: u64, oldest_tid: u64) {
        self.blob.client_requests = vec![(RequestId::new(client, tid), oldest_tid)];
    }

    /// Notes that this repeats a request whose event a crash has lost.
    ///
    /// Its client has seen the versions of that event, and ignores what is said of an inode with a lower one.
    /// They are not known, and stock's MDS raises them in large steps, so this goes far beyond them.
    pub fn set_replayed(&mut self) {
        self.version_step = 1 << 20;
    }

    /// Notes the flush of caps that this completes.
    pub fn set_flush(&mut self, client: ClientId, tid: u64, oldest_tid: u64) {
        self.blob.client_flushes.push((RequestId::new(client, tid), oldest_tid));
    }

    /// Takes a number for a client, once in a transaction: `wanted`, if its session has that one.
    pub fn allocate(&mut self, client: ClientId, wanted: Option<Ino>) -> Allocation {
        let Store { tables, io, config, .. } = &mut *self.store;
        let blob = &mut self.blob;
        let session = tables.sessions.get_mut(&client);

        let preallocated = session.as_ref().and_then(|session| {
            let numbers = &session.record.preallocated;
            match wanted {
                Some(ino) => numbers.contains(ino.0).then_some(ino),
                None => numbers.first().map(Ino),
            }
        });

        let free = &tables.inos.state.free;
        let ino = preallocated.or(free.first().map(Ino)).expect("the table has numbers for centuries");
        let mut ino_steps = 0;
        let mut session_steps = 0;
        if preallocated.is_some() {
            (blob.used_preallocated_ino, session_steps) = (ino, 1);
        } else {
            (blob.allocated_ino, ino_steps) = (ino, 1);
        }

        let mut may_reply_early = false;
        if let Some(session) = session {
            let (refilled, lowest_new) = session.refill;
            may_reply_early = preallocated.is_some() && (refilled <= io.durable || ino < lowest_new);
            let left = session.record.preallocated.len() - session_steps;
            if left.saturating_mul(2) < config.limits.preallocated_inos {
                blob.preallocated_inos = lowest(free, config.limits.preallocated_inos - left, ino);
                let first = blob.preallocated_inos.first().map_or(Ino::NONE, Ino);
                session.refill =
                    (io.last.next(), if refilled <= io.durable { first } else { first.min(lowest_new) });
                (ino_steps, session_steps) = (ino_steps + 1, session_steps + 1);
            }
        }

        let raised = |version: u64, steps: u64| if steps == 0 { 0 } else { version.wrapping_add(steps) };
        blob.inotable_version = raised(tables.inos.version, ino_steps);
        blob.sessionmap_version = raised(tables.sessions_version, session_steps);
        blob.client_name = client.name();
        Allocation { ino, may_reply_early }
    }

    /// Makes an inode under a name that does not exist.
    pub fn create(&mut self, dir: Ino, name: &[u8], new: NewInode) {
        let NewInode { mut inode, xattrs, symlink, alternate_name } = new;
        let ino = inode.ino;
        let is_dir = inode.mode.is_dir();
        let default_pool = self.default_pool();
        (inode.truncate_seq, inode.truncate_size) = (1, u64::MAX);
        (inode.rstat, inode.accounted_rstat) = (NestStat::default(), NestStat::default());

        if is_dir {
            (inode.dir_hash, inode.rstat.rsubdirs) = (hash::STR_HASH_RJENKINS, 1);
        } else if !inode.layout.is_set() {
            inode.layout = Arc::new(Layout::in_pool(default_pool));
        }

        let mut record = InodeRecord { inode, xattrs, ..InodeRecord::default() };
        if !symlink.is_empty() {
            record.rare.symlink = Bytes::copy_from_slice(&symlink);
        }

        let key = self.key(dir, name);
        let first = self.next_snap();
        self.count_name(dir, &key, record.inode.mode.file_type(), 1, &NestStat::default());
        self.store.cache.insert(dir, &key, first, record, &alternate_name);
        self.store.cache.cached_mut(ino).unstored = true;
        self.inodes.insert(ino, default_pool);
        self.moved.push(ino);

        if is_dir {
            self.add_fragment(DirFrag { ino, frag: Frag::ROOT });
        }
    }

    /// Gives an inode a further name, which does not exist.
    pub fn link(&mut self, dir: Ino, name: &[u8], ino: Ino, alternate_name: Bytes) {
        let file_type = self.cache.cached(ino).inode().mode.file_type();
        self.add_name(dir, name, Link::Remote(ino, file_type), &alternate_name);
    }

    /// Removes a name. An inode that is stored in it moves to a stray directory.
    pub fn unlink(&mut self, dir: Ino, name: &[u8]) {
        if let link @ Link::Primary(ino, _) = self.remove_name(dir, name) {
            let path = self.cache.path(ino);
            self.store.cache.cached_mut(ino).record.inode.rare.stray_prior_path = path.into();
            self.add_name(Ino::stray_dir(ino.0), format!("{:x}", ino.0).as_bytes(), link, b"");
        }
    }

    /// Moves a name to one that does not exist.
    pub fn rename(&mut self, from: (Ino, &[u8]), to: (Ino, &[u8]), alternate_name: Bytes) {
        let link = self.remove_name(from.0, from.1);
        self.add_name(to.0, to.1, link, &alternate_name);
    }

    /// Moves a stray into this name, which is a hard link to it. Nothing changes that a client can see.
    pub fn reintegrate(&mut self, dir: Ino, name: &[u8]) {
        let entry = self.peek(dir, name, SnapId::HEAD).expect("the name exists");
        let stray = self.cache.cached(entry.ino);
        let stray_dir = stray.parent;
        let stray_name = stray.name.clone();

        // No time is earlier, so the directory keeps its own.
        let stamp = std::mem::replace(&mut self.stamp, Utime::ZERO);
        self.remove_name(dir, name);
        self.rename((stray_dir, &stray_name), (dir, name), entry.alternate_name);
        self.stamp = stamp;
        self.inode_mut(entry.ino).rare.stray_prior_path = Bytes::new();
    }

    /// An inode's attributes, to change them.
    pub fn inode_mut(&mut self, ino: Ino) -> &mut Inode {
        &mut self.touch(ino).record.inode
    }

    /// An inode's xattrs, to change them.
    pub fn xattrs_mut(&mut self, ino: Ino) -> &mut Xattrs {
        &mut self.touch(ino).record.xattrs
    }

    /// Shrinks a file that is not truncating. Its objects up to `from` are cut once this is durable.
    pub fn truncate(&mut self, ino: Ino, from: u64, to: u64) {
        let inode = self.inode_mut(ino);
        let from = from.max(inode.size);
        (inode.size, inode.truncate_size, inode.max_size_ever) = (to, to, inode.max_size_ever.max(from));
        inode.truncate_seq = inode.truncate_seq.wrapping_add(1);
        (inode.rare.truncate_from, inode.rare.truncate_pending) = (from, 1);
        self.blob.truncate_start.push(ino);
    }

    /// Journals the changes, and returns their event.
    pub fn commit(mut self) -> Seq {
        self.finish(None)
    }

    /// Journals the changes in an event of another kind.
    pub(crate) fn commit_as(mut self, event: &mut dyn FnMut(MetaBlob) -> Event) -> Seq {
        self.finish(Some(event))
    }

    /// The first snapshot that sees what is made now.
    pub(crate) fn next_snap(&self) -> SnapId {
        SnapId(self.newest_snap().0.saturating_add(1))
    }

    /// The key of a name's present version. It shares a cached name's allocation.
    fn key(&self, dir: Ino, name: &[u8]) -> Key {
        let node = self.cache.cached(dir);
        let hash = node.name_hash(name);
        let cached = node.directory.as_ref().and_then(|directory| directory.find(hash, name, SnapId::HEAD));
        Key {
            hash,
            name: cached.map_or_else(|| name.into(), |dentry| dentry.name.clone()),
            last: SnapId::HEAD,
        }
    }

    /// An inode that is about to change, after its old version is kept.
    pub(crate) fn touch(&mut self, ino: Ino) -> &mut Node {
        self.copy_inode(ino, self.newest_snap());
        self.touch_in_place(ino)
    }

    pub(crate) fn touch_in_place(&mut self, ino: Ino) -> &mut Node {
        let node = self.store.cache.cached_mut(ino);
        self.inodes.entry(ino).or_insert(node.inode().layout.pool);
        node
    }

    /// Adds a fragment that has no object yet.
    pub(crate) fn add_fragment(&mut self, at: DirFrag) {
        self.store.cache.set_complete(at);
        self.headers.insert(at, LumpState::NEW | LumpState::COMPLETE);
    }

    fn add_name(&mut self, dir: Ino, name: &[u8], link: Link, alternate_name: &[u8]) {
        let key = self.key(dir, name);
        let first = self.next_snap();
        let (file_type, rstat) = match link {
            Link::Primary(ino, file_type) => {
                let node = self.store.cache.cached_mut(ino);
                (node.parent, node.name, node.hash) = (dir, key.name.clone(), key.hash);
                node.first = node.first.max(first);
                self.moved.push(ino);
                (file_type, node.inode().accounted_rstat)
            }
            Link::Remote(_, file_type) => (file_type, NestStat::default()),
            Link::Null | Link::Damaged => unreachable!("a name that exists leads to an inode"),
        };
        self.count_name(dir, &key, file_type, 1, &rstat);
        self.store.cache.set_name(dir, &key, first, link, alternate_name);
    }

    /// Returns its link. An inode in it is then without a name, until it gets another or is removed.
    fn remove_name(&mut self, dir: Ino, name: &[u8]) -> Link {
        let key = self.key(dir, name);
        let (file_type, rstat) = match self.cache.dentry(dir, &key).map(|dentry| dentry.link) {
            Some(Link::Primary(ino, file_type)) => (file_type, self.touch(ino).inode().accounted_rstat),
            Some(Link::Remote(_, file_type)) => (file_type, NestStat::default()),
            _ => unreachable!("the name exists"),
        };

        self.copy_name(dir, &key);
        self.count_name(dir, &key, file_type, -1, &rstat);
        let first = self.next_snap();
        self.store.cache.set_name(dir, &key, first, Link::Null, b"")
    }

    /// Removes a stray with its name.
    pub(crate) fn destroy(&mut self, ino: Ino) {
        let node = self.cache.cached(ino);
        let dir = node.parent;
        let key = node.key(SnapId::HEAD);

        let first = self.next_snap();
        let file_type = node.inode().mode.file_type();
        let rstat = node.inode().accounted_rstat;
        self.count_name(dir, &key, file_type, -1, &rstat);
        self.store.cache.set_name(dir, &key, first, Link::Null, b"");
        self.store.cache.remove(ino, SnapId::HEAD);
        self.blob.destroyed_inodes.push(ino);
    }

    /// Enters into a fragment's header that a name comes (1) or goes (-1), with all below it.
    fn count_name(&mut self, dir: Ino, key: &Key, file_type: FileType, sign: i64, below: &NestStat) {
        // No client sees a stray directory, so its inode can wait.
        let timed = !dir.is_stray_dir() && !self.stamp.is_zero();
        let stamp = self.stamp;
        if timed {
            let inode = self.inode_mut(dir);
            (inode.mtime, inode.ctime, inode.change_attr) = (stamp, stamp, inode.change_attr.wrapping_add(1));
        }

        let at = self.resync(dir, key.hash);
        let fnode = &mut self.store.cache.fragment_mut(dir, key.hash).fnode;
        let count =
            if file_type == FileType::Dir { &mut fnode.fragstat.subdirs } else { &mut fnode.fragstat.files };
        *count = count.wrapping_add(sign);

        let none = NestStat::default();
        let (added, removed) = if sign > 0 { (below, &none) } else { (&none, below) };
        fnode.rstat.add_delta(added, removed);

        if timed {
            fnode.fragstat.mtime = fnode.fragstat.mtime.max(stamp);
            fnode.fragstat.change_attr = fnode.fragstat.change_attr.wrapping_add(1);
            fnode.rstat.rctime = fnode.rstat.rctime.max(stamp);
        }

        self.store.cache.unsettled.insert(at);
        self.relinked.push(at);
        self.names.insert((dir, key.clone()));
    }

    /// Stock raises the versions of a directory's statistics without its fragments that are not cached. Such
    /// a fragment is counted whole, whatever its `accounted` fields say.
    pub(crate) fn resync(&mut self, dir: Ino, hash: u32) -> DirFrag {
        let inode = self.cache.cached(dir).inode();
        let dirstat = inode.dirstat.version;
        let rstat = inode.rstat.version;
        let fragment = self.store.cache.fragment_mut(dir, hash);
        let fnode = &mut fragment.fnode;
        if fnode.accounted_fragstat.version != dirstat {
            fnode.fragstat.version = dirstat;
            fnode.accounted_fragstat = fnode.fragstat;
        }

        if fnode.accounted_rstat.version != rstat {
            fnode.rstat.version = rstat;
            fnode.accounted_rstat = fnode.rstat;
        }

        DirFrag { ino: dir, frag: fragment.frag }
    }

    /// Takes a fragment's statistics into its directory's inode.
    pub(crate) fn settle(&mut self, at: DirFrag) {
        self.store.cache.unsettled.remove(&at);
        self.resync(at.ino, at.frag.first());
        let fnode = &mut self.store.cache.fragment_mut(at.ino, at.frag.first()).fnode;
        let before = *fnode;
        (fnode.accounted_fragstat, fnode.accounted_rstat) = (fnode.fragstat, fnode.rstat);
        self.headers.entry(at).or_default();

        let inode = self.inode_mut(at.ino);
        inode.dirstat.add_delta(&before.fragstat, &before.accounted_fragstat);
        inode.rstat.add_delta(&before.rstat, &before.accounted_rstat);
        if inode.rare.quota.is_set() {
            self.store.output(Output::QuotaUsage(at.ino));
        }
    }

    /// Takes a changed inode's statistics into its fragment's header.
    fn account(&mut self, ino: Ino) {
        let node = self.store.cache.cached_mut(ino);
        let dir = node.parent;
        let hash = node.hash;
        let inode = &mut node.record.inode;
        if !inode.mode.is_dir() {
            (inode.rstat.rbytes, inode.rstat.rfiles) = (inode.size as i64, 1);
        }

        inode.rstat.rctime = inode.rstat.rctime.max(inode.ctime);
        let current = inode.rstat;
        let accounted = std::mem::replace(&mut inode.accounted_rstat, inode.rstat);
        if dir != Ino::NONE && current != accounted {
            let at = self.resync(dir, hash);
            let fragment = self.store.cache.fragment_mut(dir, hash);
            fragment.fnode.rstat.add_delta(&current, &accounted);
            if !fragment.is_settled() {
                self.store.cache.unsettled.insert(at);
            }
        }
    }

    fn finish(&mut self, event: Option<&mut dyn FnMut(MetaBlob) -> Event>) -> Seq {
        self.finish_stats();
        let seq = self.io.last.next();
        let bases = self.mark_dirty(seq);
        let mut blob = std::mem::take(&mut self.blob);
        let segment = self.segment();
        let context: Vec<_> = self.context.iter().map(|ino| self.cache.cached(*ino)).collect();
        let context: Vec<_> = context.into_iter().map(|node| (node.parent, node.key(SnapId::HEAD))).collect();
        let names = std::mem::take(&mut self.names);
        let mut writer = BlobWriter::new(&mut self.store.cache, &mut blob, seq, segment);
        bases.into_iter().for_each(|ino| writer.base(ino));
        // A replaced inode must reach its stray directory before its name gets another, or stock's replay
        // complains.
        for strays in [true, false] {
            for (dir, key) in names.iter().filter(|(dir, _)| dir.is_stray_dir() == strays) {
                writer.name(*dir, key);
            }
        }
        for (at, state) in &self.headers {
            writer.fragment(at.ino, at.frag.first()).state |= *state;
        }
        context.iter().for_each(|(dir, key)| writer.name(*dir, key));

        self.store.tables.apply_blob(&blob);
        let truncations = blob.truncate_start.clone();
        let table_tids = blob.table_tids.clone();
        let event = match event {
            Some(event) => event(blob),
            None => {
                Event::Update(Update { stamp: self.now, kind: self.op.into(), blob, ..Update::default() })
            }
        };
        self.store.submit(&event);
        truncations.into_iter().for_each(|ino| self.store.start_cut(ino, segment));
        table_tids.into_iter().for_each(|(_, tid)| self.store.commit_snap_change(tid));
        self.io.last
    }

    fn finish_stats(&mut self) {
        let files = self.inodes.keys().filter(|ino| !self.cache.cached(**ino).inode().mode.is_dir());
        let new_dirs = self.moved.iter().filter(|ino| self.cache.cached(**ino).inode().mode.is_dir());
        for ino in files.chain(new_dirs).copied().collect::<Vec<_>>() {
            self.account(ino);
        }

        for at in std::mem::take(&mut self.relinked) {
            self.store.consider_split(at);
            if !at.ino.is_stray_dir() && self.cache.unsettled.contains(&at) {
                self.settle(at);
            }
        }

        let dirs = self.inodes.keys().filter(|ino| self.cache.cached(**ino).inode().mode.is_dir());
        for ino in dirs.copied().collect::<Vec<_>>() {
            self.account(ino);
        }
    }

    /// Gives all that changed its new version, and marks it with the event. Returns the base inodes among it.
    fn mark_dirty(&mut self, seq: Seq) -> Vec<Ino> {
        let cache = &mut self.store.cache;
        let mut bases = Vec::new();
        let inodes = std::mem::take(&mut self.inodes);
        for (&ino, &pool_before) in &inodes {
            let node = cache.cached(ino);
            let dir = node.parent;
            let key = node.key(SnapId::HEAD);
            let version = node.inode().version.wrapping_add(self.version_step);
            if dir == Ino::NONE {
                cache.dirty_bases.insert(ino);
                bases.push(ino);
            } else {
                // Stock takes an inode as stored when its fragment is stored with a version that is not
                // lower.
                let fnode = &mut cache.fragment_mut(dir, key.hash).fnode;
                fnode.version = fnode.version.max(version);
                self.names.insert((dir, key));
            }

            let inode = &mut cache.cached_mut(ino).record.inode;
            inode.version = version;
            let new_pool = !inode.mode.is_dir() && inode.layout.pool != pool_before;
            if new_pool && let Err(at) = inode.rare.old_pools.binary_search(&pool_before) {
                inode.rare.old_pools.insert(at, pool_before);
            }

            if new_pool || self.moved.contains(&ino) {
                inode.backtrace_version = version;
                cache.dirty_backtrace(ino, seq);
            }
            cache.refresh(ino, SnapId::HEAD);
        }

        for (dir, key) in &self.names {
            let fnode = &mut cache.dirty_name(*dir, key, seq).fnode;
            fnode.version = fnode.version.wrapping_add(1);
            if key.last != SnapId::HEAD
                && let Some(Link::Primary(ino, _)) = cache.dentry(*dir, key).map(|dentry| dentry.link)
            {
                cache.refresh(ino, key.last);
            }
        }

        for at in self.headers.keys() {
            let fnode = &mut cache.dirty_fragment(at.ino, at.frag.first(), seq).fnode;
            fnode.version = fnode.version.wrapping_add(1);
            let version = fnode.version;
            if inodes.contains_key(&at.ino) {
                cache.record_fragment_version(*at, version);
            }
        }

        bases
    }
}
