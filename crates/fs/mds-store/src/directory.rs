//! [`Directory`]: the cached names of one directory, and the state of its fragments.
//!
//! All names are in one map, in the order of readdir. A fragment is a range of that map, so a split moves
//! nothing.

use crate::ino_map::Slot;
use crate::output::Seq;
use bytes::Bytes;
use fs_types::{FileType, Fnode, Frag, Ino};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::SnapId;

/// A name, shared by its dentry and its inode.
pub(crate) type Name = Arc<[u8]>;

/// One version of a name: what has a key of its own in a fragment's object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    pub hash: u32,
    pub name: Name,
    /// The last snapshot that sees it, or the head.
    pub last: SnapId,
}

/// What a name leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Link {
    /// Nothing: it was removed, or looked for in vain.
    Null,
    /// An inode that is stored in this name, and cached with it.
    Primary(Ino, FileType),
    /// An inode that is stored elsewhere.
    Remote(Ino, FileType),
    /// Its stored value cannot be read.
    Damaged,
}

pub(crate) struct Dentry {
    pub name: Name,
    pub first: SnapId,
    pub last: SnapId,
    pub link: Link,
    /// Its last change, until that is in the fragment's object.
    pub dirty: Seq,
    /// The cache's clock at its last use. That of a head inode's primary name is in the inode.
    pub used: u64,
    /// Where its inode lay in the cache, if it came with this name.
    pub slot: Slot,
    alternate_name: Option<Box<Bytes>>,
}

/// What a name in a directory leads to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub ino: Ino,
    /// The inode is stored in another name, and may not be cached.
    pub remote: bool,
    /// The inode's type.
    pub file_type: FileType,
    /// The first snapshot that sees this name.
    pub first: SnapId,
    /// The name's long form, which clients with encrypted names keep here.
    pub alternate_name: Bytes,
    /// For [`crate::Store::focus`].
    pub slot: Slot,
}

impl Dentry {
    pub fn key(&self, hash: u32) -> Key {
        Key { hash, name: self.name.clone(), last: self.last }
    }

    #[inline]
    pub fn alternate_name(&self) -> Bytes {
        self.alternate_name.as_deref().cloned().unwrap_or_default()
    }

    /// Copies it, so that a message's or an object's buffer does not stay alive.
    pub fn set_alternate_name(&mut self, name: &[u8]) {
        self.alternate_name = (!name.is_empty()).then(|| Box::new(Bytes::copy_from_slice(name)));
    }

    pub fn heap_size(&self) -> u64 {
        (self.name.len() + self.alternate_name.as_ref().map_or(0, |name| size_of::<Bytes>() + name.len()))
            as u64
    }

    #[inline]
    pub fn entry(&self) -> Option<Entry> {
        let (Link::Primary(ino, file_type) | Link::Remote(ino, file_type)) = self.link else { return None };
        let remote = matches!(self.link, Link::Remote(..));
        let first = self.first;
        let slot = self.slot;
        Some(Entry { ino, remote, file_type, first, alternate_name: self.alternate_name(), slot })
    }
}

/// A fragment whose header is known. It stays as long as its directory's inode is cached.
pub(crate) struct Fragment {
    pub frag: Frag,
    pub fnode: Fnode,
    /// If all its names were cached once: the hashes of those that were evicted since. Any other name that is
    /// not cached does not exist, so a create in a large directory needs no read.
    pub evicted: Option<BTreeSet<u32>>,
    /// The names that changed since the last write of its object was made.
    pub unwritten: BTreeSet<Key>,
    /// The oldest change since then: its position in the queue of dirty fragments.
    pub since: Option<Seq>,
    /// Its last change, until that is in its object.
    pub dirty: Seq,
    /// The cache's clock when it was last needed as a whole.
    pub listed: u64,
    /// Reads of single names that did not exist, since it was last loaded whole.
    pub misses: u64,
    /// How many old versions of names it holds, as far as is known.
    pub old_names: u64,
    /// Its object is known to exist.
    pub stored: bool,
    /// The version of the header that this store last read or wrote.
    pub stored_version: u64,
}

impl Fragment {
    pub fn is_complete(&self) -> bool {
        self.evicted.as_ref().is_some_and(BTreeSet::is_empty)
    }

    /// True when every stored name with this hash is cached.
    pub fn has_all(&self, hash: u32) -> bool {
        self.evicted.as_ref().is_some_and(|evicted| !evicted.contains(&hash))
    }

    /// True when the directory's inode counts all that this fragment does.
    pub fn is_settled(&self) -> bool {
        self.fnode.fragstat == self.fnode.accounted_fragstat && self.fnode.rstat == self.fnode.accounted_rstat
    }

    /// The number of keys in its object.
    pub fn len(&self) -> u64 {
        (self.fnode.fragstat.entries().max(0) as u64).saturating_add(self.old_names)
    }
}

#[derive(Default)]
pub(crate) struct Directory {
    /// By hash; those of one hash by name and last snapshot.
    names: BTreeMap<u32, Vec<Dentry>>,
    /// In order. They do not overlap.
    pub fragments: Vec<Fragment>,
    /// The hashes of each read in flight. Those names stay cached, since the read may bring an older value.
    pub loading: Vec<Frag>,
}

fn position(bucket: &[Dentry], name: &[u8], last: SnapId) -> Result<usize, usize> {
    bucket.binary_search_by(|dentry| (&*dentry.name, dentry.last).cmp(&(name, last)))
}

impl Directory {
    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    pub fn is_loading(&self, hash: u32) -> bool {
        self.loading.iter().any(|hashes| hashes.contains(hash))
    }

    pub fn get(&self, key: &Key) -> Option<&Dentry> {
        let bucket = self.names.get(&key.hash)?;
        bucket.get(position(bucket, &key.name, key.last).ok()?)
    }

    pub fn get_mut(&mut self, key: &Key) -> Option<&mut Dentry> {
        self.find_mut(key.hash, &key.name, key.last).filter(|dentry| dentry.last == key.last)
    }

    /// The oldest cached version of a name that ends at `snap` or later.
    pub fn find(&self, hash: u32, name: &[u8], snap: SnapId) -> Option<&Dentry> {
        let bucket = self.names.get(&hash)?;
        let (Ok(at) | Err(at)) = position(bucket, name, snap);
        bucket.get(at).filter(|dentry| *dentry.name == *name)
    }

    pub fn find_mut(&mut self, hash: u32, name: &[u8], snap: SnapId) -> Option<&mut Dentry> {
        let bucket = self.names.get_mut(&hash)?;
        let (Ok(at) | Err(at)) = position(bucket, name, snap);
        bucket.get_mut(at).filter(|dentry| *dentry.name == *name)
    }

    /// The dentry with this key, and whether it was made now, as a null one.
    pub fn get_or_insert(&mut self, key: &Key) -> (&mut Dentry, bool) {
        let bucket = self.names.entry(key.hash).or_default();
        match position(bucket, &key.name, key.last) {
            Ok(at) => (&mut bucket[at], false),
            Err(at) => {
                let name = key.name.clone();
                let last = key.last;
                let first = SnapId(0);
                let link = Link::Null;
                let dirty = Seq::NONE;

                // Nearly every hash has one name.
                bucket.reserve_exact(1);
                bucket.insert(
                    at,
                    Dentry {
                        name,
                        first,
                        last,
                        link,
                        dirty,
                        used: 0,
                        slot: Slot::default(),
                        alternate_name: None,
                    },
                );
                (&mut bucket[at], true)
            }
        }
    }

    pub fn remove(&mut self, key: &Key) -> Option<Dentry> {
        let bucket = self.names.get_mut(&key.hash)?;
        let dentry = bucket.remove(position(bucket, &key.name, key.last).ok()?);
        if bucket.is_empty() {
            self.names.remove(&key.hash);
        }
        Some(dentry)
    }

    /// The cached names of a fragment from a hash on, with their hashes.
    pub fn range(&self, frag: Frag, from: u32) -> impl Iterator<Item = (u32, &Dentry)> {
        let names =
            self.names.range(from.max(frag.first())..).take_while(move |(hash, _)| **hash <= frag.last());
        names.flat_map(|(hash, bucket)| bucket.iter().map(|dentry| (*hash, dentry)))
    }

    pub fn iter(&self) -> impl Iterator<Item = (u32, &Dentry)> {
        self.range(Frag::ROOT, 0)
    }

    fn fragment_index(&self, hash: u32) -> Option<usize> {
        let at = self.fragments.partition_point(|fragment| fragment.frag.first() <= hash).checked_sub(1)?;
        (hash <= self.fragments[at].frag.last()).then_some(at)
    }

    /// The cached fragment that holds this hash.
    pub fn fragment(&self, hash: u32) -> Option<&Fragment> {
        self.fragment_index(hash).map(|at| &self.fragments[at])
    }

    pub fn fragment_mut(&mut self, hash: u32) -> Option<&mut Fragment> {
        self.fragment_index(hash).map(|at| &mut self.fragments[at])
    }

    /// Adds a leaf of the directory's tree that is not cached yet, with an empty header.
    pub fn add_fragment(&mut self, frag: Frag) {
        let fragment = Fragment {
            frag,
            fnode: Fnode::default(),
            evicted: None,
            unwritten: BTreeSet::new(),
            since: None,
            dirty: Seq::NONE,
            listed: 0,
            misses: 0,
            old_names: 0,
            stored: false,
            stored_version: 0,
        };

        self.fragments.reserve_exact(1);
        self.fragments.insert(self.fragments.partition_point(|other| other.frag < frag), fragment);
    }
}
