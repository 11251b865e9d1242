//! [`Cache`]: inodes and names in memory, what of them is dirty, and the bytes that they take.
//!
//! Invariants:
//! - An inode is cached exactly when its primary name is. So all its ancestors are cached too.
//! - A cached name's fragment is cached.
//! - What is dirty stays cached, so a name that is not cached is as its fragment's object has it.
//!
//! Nothing here journals or keeps statistics: transactions, loads and the replay build on these steps.

use crate::directory::{Dentry, Directory, Fragment, Key, Link};
use crate::ino_map::InoMap;
use crate::node::{FIRST_SNAP, Node, Version};
use crate::output::Seq;
use fs_types::{DirFrag, Frag, Ino, InodeRecord, Layout, NestStat, Xattrs};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use types::SnapId;

/// An entry of a B-tree whose nodes are half full, as they are after inserts in order.
const fn in_tree<K, V>() -> u64 {
    2 * (size_of::<K>() + size_of::<V>()) as u64
}

const NODE_BYTES: u64 = size_of::<Node>() as u64;
/// With the counts of the shared name, and the allocator's rounding.
const DENTRY_BYTES: u64 = size_of::<Dentry>() as u64 + in_tree::<u32, Vec<Dentry>>() + 32;
/// With its directory, and the first node of that one's map.
const FRAGMENT_BYTES: u64 =
    (size_of::<Fragment>() + size_of::<Directory>()) as u64 + 6 * in_tree::<u32, Vec<()>>();
/// A name's key in its fragment, and its inode's entry in the queue of backtraces.
const DIRTY_BYTES: u64 = in_tree::<Key, ()>() + in_tree::<Seq, Ino>();
/// What a plain file takes.
pub(crate) const FILE_BYTES: u64 = NODE_BYTES + DENTRY_BYTES;

/// The least number of ticks of the clock for which something stays after its use. A request that waits for
/// one load so keeps what it found before.
pub(crate) const RECENT: u64 = 64;

/// The last few distinct values, so that equal ones share one allocation.
#[derive(Default)]
struct Shared<T>(VecDeque<T>);

impl<T: Clone + PartialEq> Shared<T> {
    const KEPT: usize = 8;

    fn share(&mut self, value: &mut T) {
        match self.0.iter().find(|known| **known == *value) {
            Some(known) => *value = known.clone(),
            None => {
                self.0.truncate(Self::KEPT - 1);
                self.0.push_front(value.clone());
            }
        }
    }
}

/// What the cache's size follows from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// Bytes of inodes, and what names own.
    pub owned_bytes: u64,
    pub dentries: u64,
    pub dirty_dentries: u64,
    pub fragments: u64,
    pub evicted_hashes: u64,
}

impl Counts {
    fn remove_dentry(&mut self, dentry: &Dentry) {
        self.dentries -= 1;
        self.owned_bytes -= dentry.heap_size();
        self.dirty_dentries -= u64::from(dentry.dirty != Seq::NONE);
    }

    pub fn set_evicted(&mut self, fragment: &mut Fragment, evicted: Option<BTreeSet<u32>>) {
        let len = |hashes: &Option<BTreeSet<u32>>| hashes.as_ref().map_or(0, |hashes| hashes.len() as u64);
        self.evicted_hashes = self.evicted_hashes + len(&evicted) - len(&fragment.evicted);
        fragment.evicted = evicted;
    }
}

#[derive(Default)]
pub(crate) struct Cache {
    pub nodes: InoMap<Box<Node>>,
    /// The old versions of plain files, which lie in old names; by their last snapshot.
    pub snapped: BTreeMap<(Ino, SnapId), Box<Node>>,
    pub counts: Counts,
    /// Advances with each insert, and with each use of something that was not used lately.
    pub clock: Cell<u64>,
    /// Where eviction goes on, and the clock when it last ran.
    pub hand: (Ino, u64),
    /// Visits that eviction may make beyond those for inserts.
    pub spare_visits: u64,
    /// By their oldest change that no write has.
    pub dirty_fragments: BTreeSet<(Seq, DirFrag)>,
    pub dirty_backtraces: BTreeSet<(Seq, Ino)>,
    pub dirty_bases: BTreeSet<Ino>,
    /// Fragments with statistics that their directory's inode lacks.
    pub unsettled: BTreeSet<DirFrag>,
    /// Inodes with statistics that their fragment lacks. Only stock's MDS leaves such.
    pub unaccounted: BTreeSet<Ino>,
    /// Files that a client may write.
    pub writers: BTreeSet<Ino>,
    layouts: Shared<Arc<Layout>>,
    xattrs: Shared<Xattrs>,
}

impl Cache {
    pub fn bytes(&self) -> u64 {
        let counts = &self.counts;
        counts.owned_bytes
            + self.nodes.bytes()
            + counts.dentries * DENTRY_BYTES
            + counts.dirty_dentries * DIRTY_BYTES
            + counts.fragments * FRAGMENT_BYTES
            + counts.evicted_hashes * in_tree::<u32, ()>()
    }

    /// The stamp for something that is used now, and was last used at `used`.
    #[inline]
    pub fn stamp(&self, used: u64) -> u64 {
        if used == 0 || self.clock.get() - used > RECENT / 2 {
            self.clock.set(self.clock.get() + 1);
            return self.clock.get();
        }
        used
    }

    #[inline]
    pub fn node(&self, ino: Ino) -> Option<&Node> {
        self.nodes.get(ino).map(|node| &**node)
    }

    /// An inode that the caller has made sure of.
    pub fn cached(&self, ino: Ino) -> &Node {
        self.node(ino).expect("the inode is cached")
    }

    pub fn cached_mut(&mut self, ino: Ino) -> &mut Node {
        self.nodes.get_mut(ino).expect("the inode is cached")
    }

    /// The inode in a primary name that ends at `last`.
    pub fn embedded(&self, ino: Ino, last: SnapId) -> Option<&Node> {
        if last == SnapId::HEAD { self.node(ino) } else { self.snapped.get(&(ino, last)).map(|node| &**node) }
    }

    pub fn embedded_mut(&mut self, ino: Ino, last: SnapId) -> Option<&mut Node> {
        let node =
            if last == SnapId::HEAD { self.nodes.get_mut(ino) } else { self.snapped.get_mut(&(ino, last)) };
        node.map(|node| &mut **node)
    }

    /// A plain file's old version that a snapshot sees, with its last snapshot.
    #[inline]
    pub fn snapped_at(&self, ino: Ino, snap: SnapId) -> Option<(SnapId, &Node)> {
        let ((found, last), node) = self.snapped.range((ino, snap)..).next()?;
        (*found == ino && node.first <= snap).then_some((*last, &**node))
    }

    #[inline]
    pub fn version(&self, ino: Ino, snap: SnapId) -> Option<Version<'_>> {
        let (last, node) = self.snapped_at(ino, snap).or_else(|| Some((SnapId::HEAD, self.node(ino)?)))?;
        node.used.set(self.stamp(node.used.get()));
        (!node.purging).then(|| node.version(snap, last))
    }

    /// An inode and those above it, up to a base inode.
    pub fn ancestors(&self, ino: Ino) -> impl Iterator<Item = &Node> {
        std::iter::successors(self.node(ino), |node| self.node(node.parent))
    }

    pub fn directory(&self, ino: Ino) -> Option<&Directory> {
        self.node(ino)?.directory.as_deref()
    }

    pub fn directory_mut(&mut self, ino: Ino) -> &mut Directory {
        self.cached_mut(ino).directory.get_or_insert_default()
    }

    pub fn dentry(&self, dir: Ino, key: &Key) -> Option<&Dentry> {
        self.directory(dir)?.get(key)
    }

    pub fn fragment(&self, at: DirFrag) -> Option<&Fragment> {
        self.directory(at.ino)?.fragment(at.frag.first()).filter(|fragment| fragment.frag == at.frag)
    }

    /// The fragment of a cached directory that holds a hash. If it is not cached, it begins with an empty
    /// header.
    pub fn fragment_mut(&mut self, dir: Ino, hash: u32) -> &mut Fragment {
        self.fragment_and_counts(dir, hash).0
    }

    pub fn fragment_and_counts(&mut self, dir: Ino, hash: u32) -> (&mut Fragment, &mut Counts) {
        let node = &mut **self.nodes.get_mut(dir).expect("the directory is cached");
        let directory = node.directory.get_or_insert_default();
        if directory.fragment(hash).is_none() {
            directory.add_fragment(node.record.rare.frag_tree.leaf(hash));
            self.counts.fragments += 1;
        }

        (directory.fragment_mut(hash).expect("it was just added"), &mut self.counts)
    }

    /// Notes that all of a fragment's names are cached.
    pub fn set_complete(&mut self, at: DirFrag) {
        let (fragment, counts) = self.fragment_and_counts(at.ino, at.frag.first());
        counts.set_evicted(fragment, Some(BTreeSet::new()));
    }

    /// Makes or overwrites a name, and returns its former link. The inodes of both links are the caller's.
    pub fn set_name(
        &mut self,
        dir: Ino,
        key: &Key,
        first: SnapId,
        link: Link,
        alternate_name: &[u8],
    ) -> Link {
        let used = self.clock.get();
        let node = self.nodes.get_mut(dir).expect("the directory is cached");
        let (dentry, new) = node.directory.get_or_insert_default().get_or_insert(key);
        if new {
            self.counts.dentries += 1;
            self.clock.set(used + 1);
        } else {
            self.counts.owned_bytes -= dentry.heap_size();
        }

        (dentry.first, dentry.used) = (first, used);
        dentry.set_alternate_name(alternate_name);
        self.counts.owned_bytes += dentry.heap_size();
        std::mem::replace(&mut dentry.link, link)
    }

    /// Forgets a name. An inode in it is the caller's.
    pub fn remove_name(&mut self, dir: Ino, key: &Key) {
        if let Some(dentry) = self.directory_mut(dir).remove(key) {
            self.counts.remove_dentry(&dentry);
        }
    }

    /// Adds an inode that is not cached, with its primary name; a base inode has the directory [`Ino::NONE`].
    pub fn insert(&mut self, dir: Ino, key: &Key, first: SnapId, record: InodeRecord, alternate_name: &[u8]) {
        let ino = record.inode.ino;
        let file_type = record.inode.mode.file_type();
        if dir != Ino::NONE {
            self.set_name(dir, key, first, Link::Primary(ino, file_type), alternate_name);
        }

        let node = Node::new(record, dir, key, first);
        node.used.set(self.clock.get());
        if key.last == SnapId::HEAD {
            let slot = self.nodes.insert(ino, node);
            if let Some(dentry) = self.nodes.get_mut(dir).and_then(|dir| dir.directory.as_mut()?.get_mut(key))
            {
                dentry.slot = slot;
            }
        } else {
            self.snapped.insert((ino, key.last), node);
        }

        self.refresh(ino, key.last);
    }

    pub fn insert_base(&mut self, record: InodeRecord) {
        self.insert(
            Ino::NONE,
            &Key { hash: 0, name: Arc::default(), last: SnapId::HEAD },
            FIRST_SNAP,
            record,
            b"",
        );
    }

    /// Takes back one of the store's own pins, if the inode still exists.
    pub fn release(&mut self, ino: Ino) {
        if let Some(node) = self.nodes.get_mut(ino) {
            node.holds -= 1;
        }
    }

    /// Brings sizes and indexes up to date after a change of an inode's record.
    pub fn refresh(&mut self, ino: Ino, last: SnapId) {
        let head = last == SnapId::HEAD;
        let node = if head { self.nodes.get_mut(ino) } else { self.snapped.get_mut(&(ino, last)) };
        let Some(node) = node else { return };
        let record = &mut node.record;

        // Stock subtracts later changes from a directory's old versions. FUSE answers a negative size with
        // EIO.
        if record.rare.old_inodes.values().any(|old| old.inode.rstat.rbytes < 0) {
            for old in record.rare.old_inodes.values_mut().filter(|old| old.inode.rstat.rbytes < 0) {
                let accounted = old.inode.accounted_rstat;
                old.inode.rstat = NestStat { rbytes: accounted.rbytes.max(0), ..accounted };
            }
        }

        record.shrink();
        self.layouts.share(&mut record.inode.layout);
        if !record.xattrs.is_empty() {
            self.xattrs.share(&mut record.xattrs);
        }

        // Shared xattrs count each time: which of them stay shared is not known.
        let old_xattrs = record.rare.old_inodes.values().filter(|old| old.xattrs != record.xattrs);
        let xattrs = record.xattrs.heap_size() + old_xattrs.map(|old| old.xattrs.heap_size()).sum::<usize>();
        let bytes = u32::try_from(NODE_BYTES + (record.heap_size() + xattrs) as u64).unwrap_or(u32::MAX);
        self.counts.owned_bytes = self.counts.owned_bytes + u64::from(bytes) - u64::from(node.bytes);
        node.bytes = bytes;

        if head {
            let inode = &node.record.inode;
            let writable = !inode.client_ranges.is_empty();
            let unaccounted = inode.rstat != inode.accounted_rstat && !ino.is_base();
            for (set, member) in [(&mut self.writers, writable), (&mut self.unaccounted, unaccounted)] {
                if member {
                    set.insert(ino);
                } else {
                    set.remove(&ino);
                }
            }
        }
    }

    /// Forgets an inode with all below it, dirty or not. Its primary name is the caller's.
    pub fn remove(&mut self, ino: Ino, last: SnapId) {
        let mut doomed = vec![(ino, last)];
        while let Some((ino, last)) = doomed.pop() {
            let head = last == SnapId::HEAD;
            let node = if head { self.nodes.remove(ino) } else { self.snapped.remove(&(ino, last)) };
            let Some(node) = node else { continue };
            self.counts.owned_bytes -= u64::from(node.bytes);

            if head {
                self.dirty_backtraces.remove(&(node.dirty_backtrace, ino));
                self.writers.remove(&ino);
                self.unaccounted.remove(&ino);
            }

            if let Some(directory) = node.directory {
                doomed.extend(self.forget_directory(ino, *directory));
            }
        }
    }

    /// Forgets all that a directory holds, dirty or not.
    pub fn clear_directory(&mut self, ino: Ino) {
        if let Some(directory) = self.cached_mut(ino).directory.take() {
            for (ino, last) in self.forget_directory(ino, *directory) {
                self.remove(ino, last);
            }
        }
    }

    /// Returns the inodes that were in it.
    fn forget_directory(&mut self, ino: Ino, mut directory: Directory) -> Vec<(Ino, SnapId)> {
        for fragment in &mut directory.fragments {
            self.forget_fragment(ino, fragment);
        }

        let mut inodes = Vec::new();
        for (_, dentry) in directory.iter() {
            self.counts.remove_dentry(dentry);
            if let Link::Primary(ino, _) = dentry.link {
                inodes.push((ino, dentry.last));
            }
        }

        inodes
    }

    fn forget_fragment(&mut self, ino: Ino, fragment: &mut Fragment) {
        let at = DirFrag { ino, frag: fragment.frag };
        self.counts.fragments -= 1;
        self.counts.set_evicted(fragment, None);
        self.unsettled.remove(&at);
        if let Some(since) = fragment.since {
            self.dirty_fragments.remove(&(since, at));
        }
    }

    /// Drops the fragments that a directory's tree no longer has. Their dirty names pass to the new ones,
    /// whose headers the caller must set.
    pub fn follow_frag_tree(&mut self, ino: Ino) {
        let node = self.cached_mut(ino);
        let Some(directory) = &mut node.directory else { return };
        let tree = &node.record.rare.frag_tree;
        let gone: Vec<_> =
            directory.fragments.extract_if(.., |fragment| !tree.is_leaf(fragment.frag)).collect();
        for mut fragment in gone {
            self.forget_fragment(ino, &mut fragment);
            for key in &fragment.unwritten {
                self.requeue(ino, key);
            }
        }
    }

    /// Notes a change of a fragment's header.
    pub fn dirty_fragment(&mut self, dir: Ino, hash: u32, seq: Seq) -> &mut Fragment {
        let fragment = self.fragment_mut(dir, hash);
        let at = DirFrag { ino: dir, frag: fragment.frag };
        let since = fragment.since;
        if since.is_none_or(|since| seq < since) {
            since.map(|since| self.dirty_fragments.remove(&(since, at)));
            self.dirty_fragments.insert((seq, at));
        }

        let fragment = self.fragment_mut(dir, hash);
        fragment.since = Some(since.map_or(seq, |since| since.min(seq)));
        fragment.dirty = fragment.dirty.max(seq);
        fragment
    }

    /// Notes a change of a cached name, or of the inode in it.
    pub fn dirty_name(&mut self, dir: Ino, key: &Key, seq: Seq) -> &mut Fragment {
        let dentry = self.directory_mut(dir).get_mut(key).expect("the name is cached");
        let key = dentry.key(key.hash);
        let was_clean = std::mem::replace(&mut dentry.dirty, seq) == Seq::NONE;
        self.counts.dirty_dentries += u64::from(was_clean);

        let fragment = self.dirty_fragment(dir, key.hash, seq);
        fragment.unwritten.insert(key);
        fragment
    }

    /// Puts a name that is still dirty back among those to write.
    pub fn requeue(&mut self, dir: Ino, key: &Key) {
        if let Some(seq) = self.dentry(dir, key).map(|dentry| dentry.dirty).filter(|seq| *seq != Seq::NONE) {
            self.dirty_name(dir, key, seq);
        }
    }

    pub fn dirty_backtrace(&mut self, ino: Ino, seq: Seq) {
        let before = std::mem::replace(&mut self.cached_mut(ino).dirty_backtrace, seq);
        self.dirty_backtraces.remove(&(before, ino));
        self.dirty_backtraces.insert((seq, ino));
    }

    /// Takes a cached fragment out of the queue, and returns the names to write. They stay dirty until
    /// `stored`.
    pub fn take_unwritten(&mut self, at: DirFrag) -> BTreeSet<Key> {
        let fragment = self.fragment_mut(at.ino, at.frag.first());
        let since = fragment.since.take();
        let keys = std::mem::take(&mut fragment.unwritten);
        since.map(|since| self.dirty_fragments.remove(&(since, at)));
        keys
    }

    /// Notes that these names are stored with all their changes up to `seq`.
    pub fn names_stored<'a>(&mut self, dir: Ino, keys: impl IntoIterator<Item = &'a Key>, seq: Seq) {
        let Some(directory) = self.nodes.get_mut(dir).and_then(|node| node.directory.as_mut()) else {
            return;
        };

        for key in keys {
            let Some(dentry) = directory.get_mut(key) else { continue };
            if dentry.dirty == Seq::NONE || dentry.dirty > seq {
                continue;
            }
            dentry.dirty = Seq::NONE;
            self.counts.dirty_dentries -= 1;
            if dentry.link == Link::Null && !directory.is_loading(key.hash) {
                directory.remove(key).inspect(|dentry| self.counts.remove_dentry(dentry));
            }
        }
    }

    /// Notes that a fragment's header is stored with all its changes up to `seq`.
    pub fn header_stored(&mut self, at: DirFrag, seq: Seq) {
        if self.fragment(at).is_some() {
            let fragment = self.fragment_mut(at.ino, at.frag.first());
            fragment.stored = true;
            if fragment.dirty <= seq {
                fragment.dirty = Seq::NONE;
            }
        }
    }

    /// Notes that an inode's backtrace is stored with all its changes up to `seq`.
    pub fn backtrace_stored(&mut self, ino: Ino, seq: Seq) {
        if let Some(node) = self.nodes.get_mut(ino).filter(|node| node.dirty_backtrace <= seq) {
            self.dirty_backtraces.remove(&(std::mem::take(&mut node.dirty_backtrace), ino));
        }
    }

    /// The leaf of a cached directory that holds a hash.
    pub fn leaf(&self, dir: Ino, hash: u32) -> DirFrag {
        DirFrag { ino: dir, frag: self.cached(dir).frag_tree().leaf(hash) }
    }

    /// The cached names of a fragment.
    pub fn names(&self, dir: Ino, frag: Frag) -> impl Iterator<Item = (u32, &Dentry)> {
        self.directory(dir).into_iter().flat_map(move |directory| directory.range(frag, 0))
    }

    pub fn path(&self, ino: Ino) -> Vec<u8> {
        let nodes: Vec<&Node> = self.ancestors(ino).collect();
        let mut path = Vec::new();
        for node in nodes.into_iter().rev() {
            match node.parent() {
                Some((_, name)) => path.extend(b"/".iter().chain(name)),
                None if node.inode().ino == Ino::MDS_DIR => path.extend(b"~mds0"),
                None => {}
            }
        }

        path
    }
}
