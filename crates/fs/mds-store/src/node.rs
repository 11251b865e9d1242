//! [`Node`]: a cached inode, with its location in the tree and its state in the journal.

use crate::directory::{Directory, Key, Name};
use crate::output::Seq;
use fs_types::{FragTree, Ino, Inode, InodeRecord, OldInode, Realm, Xattrs};
use std::cell::Cell;
use types::SnapId;

/// The first id that a snapshot can have.
pub(crate) const FIRST_SNAP: SnapId = SnapId(2);

/// A cached inode.
pub struct Node {
    pub(crate) record: InodeRecord,
    /// The directory of its primary name; none for a base inode.
    pub(crate) parent: Ino,
    pub(crate) name: Name,
    pub(crate) hash: u32,
    /// The first snapshot that sees this version.
    pub(crate) first: SnapId,
    /// A directory's names, from its first use on.
    pub(crate) directory: Option<Box<Directory>>,
    /// The last event that holds it. Whoever replays that event's segment knows the inode from there on.
    pub(crate) journaled: Seq,
    /// The last change of its location or pool, until that is in its backtrace.
    pub(crate) dirty_backtrace: Seq,
    /// The cache's clock at its last use.
    pub(crate) used: Cell<u64>,
    /// What the cache counts for it.
    pub(crate) bytes: u32,
    /// The owner's pins.
    pub(crate) pins: u32,
    /// The pins of the store's own work.
    pub(crate) holds: u32,
    /// This store made it, and has written no object for it.
    pub(crate) unstored: bool,
    /// It is on its way into the purge queue, and hidden.
    pub(crate) purging: bool,
}

/// An inode as the present or a snapshot sees it.
#[derive(Clone, Copy, Debug)]
pub struct Version<'a> {
    pub inode: &'a Inode,
    pub xattrs: &'a Xattrs,
    /// A symbolic link's target.
    pub symlink: &'a [u8],
    /// The record that holds it. Its own attributes may be those of a later version.
    pub record: &'a InodeRecord,
    /// The first snapshot that sees it.
    pub first: SnapId,
    /// The last one, or the head.
    pub last: SnapId,
}

impl Node {
    pub(crate) fn new(record: InodeRecord, parent: Ino, key: &Key, first: SnapId) -> Box<Node> {
        let mut node = Box::new(Node {
            record,
            parent,
            name: key.name.clone(),
            hash: key.hash,
            first,
            directory: None,
            journaled: Seq::NONE,
            dirty_backtrace: Seq::NONE,
            used: Cell::new(0),
            bytes: 0,
            pins: 0,
            holds: 0,
            unstored: false,
            purging: false,
        });
        node.set_first(first);
        node
    }

    /// Only a name's first snapshot is stored. The inode's follows from that and from its old versions.
    pub(crate) fn set_first(&mut self, of_name: SnapId) {
        let last_old = self.record.rare.old_inodes.keys().next_back();
        self.first = last_old.map_or(of_name, |last| of_name.max(SnapId(last.0.saturating_add(1))));
    }

    pub fn inode(&self) -> &Inode {
        &self.record.inode
    }

    pub fn xattrs(&self) -> &Xattrs {
        &self.record.xattrs
    }

    /// A symbolic link's target.
    pub fn symlink(&self) -> &[u8] {
        &self.record.rare.symlink
    }

    /// The realm that begins here.
    pub fn realm(&self) -> Option<&Realm> {
        self.record.rare.realm.as_deref()
    }

    /// How a directory is split.
    pub fn frag_tree(&self) -> &FragTree {
        &self.record.rare.frag_tree
    }

    /// The directory and the name in which it is stored.
    pub fn parent(&self) -> Option<(Ino, &[u8])> {
        (self.parent != Ino::NONE).then_some((self.parent, &*self.name))
    }

    /// True when its primary name is in a stray directory.
    pub fn is_stray(&self) -> bool {
        self.parent.is_stray_dir()
    }

    /// True until [`crate::Output::Truncated`].
    pub fn is_truncating(&self) -> bool {
        self.record.inode.rare.truncate_pending > 0
    }

    /// True when it holds old versions of itself for snapshots.
    pub fn has_old_versions(&self) -> bool {
        !self.record.rare.old_inodes.is_empty()
    }

    /// The first snapshot that sees its present version.
    pub fn first(&self) -> SnapId {
        self.first
    }

    /// The oldest snapshot that may see any version of it.
    pub fn oldest_snap(&self) -> SnapId {
        let oldest_kept = self.record.rare.old_inodes.values().next().map_or(self.first, |old| old.first);
        oldest_kept.min(self.record.rare.oldest_snap)
    }

    /// True when its old versions go into the inode itself. Those of a plain file go into old names instead.
    pub(crate) fn is_multiversion(&self) -> bool {
        self.inode().mode.is_dir()
            || self.inode().nlink > 1
            || self.realm().is_some()
            || self.has_old_versions()
    }

    /// The old version in the inode that a snapshot sees, with its last snapshot.
    #[inline]
    pub(crate) fn old_inode(&self, snap: SnapId) -> Option<(SnapId, &OldInode)> {
        let (last, old) = self.record.rare.old_inodes.range(snap..).next()?;
        (old.first <= snap).then_some((*last, old))
    }

    /// What `snap` sees of this inode, whose own version ends at `last`.
    #[inline]
    pub(crate) fn version(&self, snap: SnapId, last: SnapId) -> Version<'_> {
        let record = &self.record;
        let symlink = self.symlink();
        match self.old_inode(snap) {
            Some((last, OldInode { first, inode, xattrs })) => {
                Version { inode, xattrs, symlink, record, first: *first, last }
            }
            None => Version {
                inode: self.inode(),
                xattrs: self.xattrs(),
                symlink,
                record,
                first: self.first,
                last,
            },
        }
    }

    /// Reads fields all over it, to have its memory fetched.
    pub(crate) fn sample(&self) -> u64 {
        let inode = self.inode();
        let small = u64::from(self.pins ^ inode.nlink ^ inode.ctime.sec);
        let flags = u64::from(self.record.xattrs.is_empty() ^ inode.client_ranges.is_empty());
        let stats = (inode.dirstat.files ^ inode.rstat.rbytes) as u64;
        small ^ flags ^ stats ^ inode.ino.0 ^ inode.size ^ self.parent.0 ^ self.used.get()
    }

    /// The key of its primary name.
    pub(crate) fn key(&self, last: SnapId) -> Key {
        Key { hash: self.hash, name: self.name.clone(), last }
    }

    pub(crate) fn name_hash(&self, name: &[u8]) -> u32 {
        fs_types::name_hash(self.inode().dir_hash, name)
    }
}
