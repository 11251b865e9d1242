//! Reading the namespace: inodes, names and listings, as the present or a snapshot sees them.

use crate::damage::DamageKind;
use crate::directory::{Entry, Link};
use crate::ino_map::Slot;
use crate::node::{Node, Version};
use crate::output::Miss;
use crate::state::{Scope, Store};
use fs_types::{DirFrag, Frag, Ino};
use types::SnapId;

impl Store {
    /// An inode's present version, if it is cached. Then so are all directories above it.
    #[inline]
    pub fn node(&self, ino: Ino) -> Option<&Node> {
        let node = self.cache.node(ino).filter(|node| !node.purging)?;
        node.used.set(self.cache.stamp(node.used.get()));
        Some(node)
    }

    /// Where an inode lies in the cache.
    pub fn slot(&self, ino: Ino) -> Slot {
        self.cache.nodes.slot_of(ino)
    }

    /// Spares the next calls about an inode their search, if it still lies in this slot.
    #[inline]
    pub fn focus(&self, ino: Ino, slot: Slot) {
        self.cache.nodes.suggest(ino, slot);
    }

    /// Has the inodes in these slots fetched into the processor's cache.
    pub fn prefetch(&self, slots: impl Iterator<Item = Slot>) {
        let nodes = slots.filter_map(|slot| self.cache.nodes.in_slot(slot)).map(|node| &**node);
        crate::ino_map::prefetch(nodes, Node::sample);
    }

    /// An inode as a snapshot or the present sees it, if that is cached. A deleted file that only snapshots
    /// have is cached once its old name is.
    #[inline]
    pub fn version(&self, ino: Ino, snap: SnapId) -> Option<Version<'_>> {
        self.cache.version(ino, snap)
    }

    /// What a name in a cached directory leads to. That inode is then cached, even behind a hard link.
    pub fn lookup(&mut self, dir: Ino, name: &[u8], snap: SnapId) -> Result<Option<Entry>, Miss> {
        let Some(entry) = self.lookup_name(dir, name, snap)? else { return Ok(None) };
        if self.version(entry.ino, snap).is_none() && !(entry.remote && self.load_inode(entry.ino)?) {
            self.report(DamageKind::Dentry, self.cache.leaf(dir, self.name_hash(dir, name)), name);
            return Err(Miss::Damaged);
        }
        Ok(Some(entry))
    }

    pub(crate) fn lookup_name(&mut self, dir: Ino, name: &[u8], snap: SnapId) -> Result<Option<Entry>, Miss> {
        let Some(node) = self.node(dir).filter(|node| node.inode().mode.is_dir()) else { return Ok(None) };
        let hash = node.name_hash(name);
        if let Some(directory) = &node.directory {
            let dentry = directory.find(hash, name, snap);
            // A cached version that begins later says nothing of earlier ones.
            match dentry
                .filter(|dentry| snap == SnapId::HEAD || dentry.first <= snap && dentry.link != Link::Null)
            {
                Some(dentry) if dentry.link == Link::Damaged => return Err(Miss::Damaged),
                Some(dentry) => {
                    let entry = dentry.entry();
                    let used = dentry.used;
                    if dentry.last != SnapId::HEAD || !matches!(dentry.link, Link::Primary(..)) {
                        let used = self.cache.stamp(used);
                        self.cache
                            .directory_mut(dir)
                            .find_mut(hash, name, snap)
                            .into_iter()
                            .for_each(|d| d.used = used);
                    }

                    return Ok(entry);
                }
                None if directory.fragment(hash).is_some_and(|fragment| fragment.has_all(hash)) => {
                    return Ok(None);
                }
                None => {}
            }
        }

        let at = self.cache.leaf(dir, hash);
        let whole = snap != SnapId::HEAD || self.is_worth_loading(at);
        Err(self.load(at, if whole { Scope::Whole } else { Scope::Name(hash, name.into()) }))
    }

    /// What a name leads to, if that is cached.
    pub fn peek(&self, dir: Ino, name: &[u8], snap: SnapId) -> Option<Entry> {
        let node = self.cache.node(dir)?;
        node.directory.as_ref()?.find(node.name_hash(name), name, snap).filter(|d| d.first <= snap)?.entry()
    }

    /// Brings all names of the fragment that holds a hash into the cache, and returns that fragment.
    pub fn load_fragment(&mut self, dir: Ino, hash: u32) -> Result<Frag, Miss> {
        let at = self.cache.leaf(dir, hash);
        match self.cache.fragment(at) {
            Some(fragment) if fragment.is_complete() => {
                self.cache.fragment_mut(dir, at.frag.first()).listed = self.cache.clock.get();
                Ok(at.frag)
            }
            _ => Err(self.load(at, Scope::Whole)),
        }
    }

    /// The names of a fragment that [`Store::load_fragment`] returned, from a hash on: in the order of
    /// readdir, each with its hash. The inodes behind hard links may not be cached.
    pub fn entries(
        &self,
        dir: Ino,
        frag: Frag,
        snap: SnapId,
        from_hash: u32,
    ) -> impl Iterator<Item = (u32, &[u8], Entry)> {
        let names = self.cache.directory(dir).into_iter().flat_map(move |names| names.range(frag, from_hash));
        let visible = names.filter(move |(_, dentry)| (dentry.first..=dentry.last).contains(&snap));
        visible.filter_map(|(hash, dentry)| Some((hash, &*dentry.name, dentry.entry()?)))
    }

    /// The cached inodes that are stored in a directory.
    pub fn cached_children(&self, dir: Ino) -> impl Iterator<Item = Ino> {
        self.entries(dir, Frag::ROOT, SnapId::HEAD, 0)
            .filter(|(.., entry)| !entry.remote)
            .map(|(.., entry)| entry.ino)
    }

    /// The 24 bits that place a name in a cached directory.
    pub fn name_hash(&self, dir: Ino, name: &[u8]) -> u32 {
        self.cache.cached(dir).name_hash(name)
    }

    /// How many names the fragment has that holds this one, once it has been looked up.
    pub fn fragment_len(&self, dir: Ino, name: &[u8]) -> u64 {
        let fragment = self.cache.fragment(self.cache.leaf(dir, self.name_hash(dir, name)));
        fragment.map_or(0, |fragment| fragment.fnode.fragstat.entries().max(0) as u64)
    }

    /// True when a cached directory has no name.
    pub fn is_empty(&mut self, dir: Ino) -> Result<bool, Miss> {
        let mut empty = true;
        let mut miss = None;

        // The headers decide, since stock's MDS may have left the directory's own count behind.
        for frag in self.cache.cached(dir).frag_tree().leaves().collect::<Vec<_>>() {
            match self.load_header(DirFrag { ino: dir, frag }) {
                Ok(entries) => empty &= entries <= 0,
                Err(why) => miss = Some(why),
            }
            if !empty {
                return Ok(false);
            }
        }

        miss.map_or_else(|| Ok(self.entries(dir, Frag::ROOT, SnapId::HEAD, 0).next().is_none()), Err)
    }

    /// Brings a fragment's header into the cache, and returns its number of names.
    pub(crate) fn load_header(&mut self, at: DirFrag) -> Result<i64, Miss> {
        match self.cache.fragment(at) {
            Some(fragment) => Ok(fragment.fnode.fragstat.entries()),
            None => Err(self.load(at, Scope::Header)),
        }
    }

    /// A cached inode's path: `/a/b`, nothing for the root, and `~mds0/stray3/10000000001` for a stray.
    pub fn path(&self, ino: Ino) -> Vec<u8> {
        self.cache.path(ino)
    }

    /// True when `ancestor` is the cached inode `of`, or a directory above it.
    pub fn is_ancestor(&self, ancestor: Ino, of: Ino) -> bool {
        self.cache.ancestors(of).any(|node| node.inode().ino == ancestor)
    }

    /// Keeps a cached inode in the cache, with its cached old versions, until it is unpinned as often.
    #[inline]
    pub fn pin(&mut self, ino: Ino) {
        if let Some(node) = self.cache.nodes.get_mut(ino) {
            node.pins += 1;
        }
    }

    /// Takes back one pin.
    #[inline]
    pub fn unpin(&mut self, ino: Ino) {
        if let Some(node) = self.cache.nodes.get_mut(ino) {
            node.pins = node.pins.saturating_sub(1);
        }
    }

    /// True while the owner has an inode pinned.
    pub fn is_pinned(&self, ino: Ino) -> bool {
        self.cache.node(ino).is_some_and(|node| node.pins > 0)
    }

    /// The cached files that a client may write. They stay cached, and in the journal. One that stock's MDS
    /// has trimmed from its journal appears when it is loaded.
    pub fn files_with_writers(&self) -> impl Iterator<Item = Ino> {
        self.cache.writers.iter().copied()
    }

    /// The files whose objects are being cut.
    pub fn files_being_truncated(&self) -> impl Iterator<Item = Ino> {
        self.jobs.truncations.keys().copied()
    }
}
