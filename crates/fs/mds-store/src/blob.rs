//! [`BlobWriter`]: copies cached names and inodes into an event, with the context that a replay needs.
//!
//! A replay reads no directory, so it must meet a directory's inode before any of its fragments. An inode
//! that the present segment already has needs no repeating.

use crate::cache::Cache;
use crate::directory::{Key, Link};
use crate::output::Seq;
use bytes::Bytes;
use fs_types::event::{DirLump, FullBit, FullBitState, LumpState, MetaBlob, NullBit, RemoteBit};
use fs_types::{DirFrag, Ino};
use std::collections::BTreeMap;
use types::SnapId;

/// What the cache has marked with the event's own number goes in as dirty, all else as context.
pub(crate) struct BlobWriter<'a> {
    cache: &'a mut Cache,
    blob: &'a mut MetaBlob,
    seq: Seq,
    segment: Seq,
    lumps: BTreeMap<DirFrag, usize>,
}

impl<'a> BlobWriter<'a> {
    pub fn new(cache: &'a mut Cache, blob: &'a mut MetaBlob, seq: Seq, segment: Seq) -> Self {
        BlobWriter { cache, blob, seq, segment, lumps: BTreeMap::new() }
    }

    /// Adds the fragment that holds a hash, with its context.
    pub fn fragment(&mut self, dir: Ino, hash: u32) -> &mut DirLump {
        let unknown =
            self.cache.ancestors(dir).take_while(|n| n.parent != Ino::NONE && n.journaled < self.segment);
        let context: Vec<(Ino, Key)> = unknown.map(|node| (node.parent, node.key(SnapId::HEAD))).collect();
        for (parent, key) in context.iter().rev() {
            let lump = self.lump(*parent, key.hash);
            self.add(lump, *parent, key);
        }

        let lump = self.lump(dir, hash);
        &mut self.blob.lumps[lump].1
    }

    /// Adds a cached name, with its context.
    pub fn name(&mut self, dir: Ino, key: &Key) {
        self.fragment(dir, key.hash);
        let lump = self.lump(dir, key.hash);
        self.add(lump, dir, key);
    }

    pub fn base(&mut self, ino: Ino) {
        let node = self.cache.cached(ino);
        let first = node.first;
        let record = node.record.clone();
        let state = FullBitState::DIRTY;
        self.blob.roots.push(FullBit { first, last: SnapId::HEAD, record, state, ..FullBit::default() });
    }

    fn lump(&mut self, dir: Ino, hash: u32) -> usize {
        let fragment = self.cache.fragment_mut(dir, hash);
        let at = DirFrag { ino: dir, frag: fragment.frag };
        *self.lumps.entry(at).or_insert_with(|| {
            let state = if fragment.dirty == self.seq { LumpState::DIRTY } else { LumpState::NONE };
            self.blob.lumps.push((at, DirLump { fnode: fragment.fnode, state, ..DirLump::default() }));
            self.blob.lumps.len() - 1
        })
    }

    fn add(&mut self, lump: usize, dir: Ino, key: &Key) {
        let dentry = self.cache.dentry(dir, key).expect("a changed name is cached");
        let lump = &mut self.blob.lumps[lump].1;
        let first = dentry.first;
        let last = dentry.last;
        let alternate_name = dentry.alternate_name();

        let name = Bytes::copy_from_slice(&key.name);
        let version = lump.fnode.version;
        let dirty = dentry.dirty == self.seq;
        match dentry.link {
            Link::Primary(ino, _) => {
                let node = self.cache.embedded_mut(ino, last).expect("a primary name has its inode");
                if std::mem::replace(&mut node.journaled, self.seq) == self.seq {
                    return;
                }

                let mut state = if dirty { FullBitState::DIRTY } else { FullBitState::NONE };
                if node.dirty_backtrace == self.seq {
                    state |= FullBitState::DIRTY_PARENT | FullBitState::DIRTY_POOL;
                }

                let record = node.record.clone();
                let version = node.inode().version;

                // Most lumps have one, and a vector's least size is four.
                if lump.full.is_empty() {
                    lump.full.reserve_exact(1);
                }
                lump.full.push(FullBit { name, first, last, version, record, state, alternate_name });
            }
            Link::Remote(ino, file_type) => {
                lump.remote.push(RemoteBit {
                    name,
                    first,
                    last,
                    version,
                    ino,
                    file_type,
                    dirty,
                    alternate_name,
                });
            }
            Link::Null | Link::Damaged => lump.null.push(NullBit { name, first, last, version, dirty }),
        }
    }
}
