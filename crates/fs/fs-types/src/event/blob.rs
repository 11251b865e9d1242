//! [`MetaBlob`]: the new state of names and inodes, as most events carry it (`EMetaBlob`).

use crate::frag::{DirFrag, Frag};
use crate::ids::{Ino, RequestId};
use crate::inode::{Inode, InodeRecord, RecordRare};
use crate::macros::{copied, flags, open, record};
use crate::mode::FileType;
use crate::sparse::Usual;
use crate::stats::Fnode;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::BTreeMap;
use types::{EntityName, IntervalSet, SnapId};

flags! {
    /// What a replay must still do for an inode.
    #[derive(Debug)]
    FullBitState(u8) {
        /// Store it. Without this it is only context.
        DIRTY = 1,
        /// Store its backtrace.
        DIRTY_PARENT = 2,
        /// Store that in its former pools too.
        DIRTY_POOL = 4,
        /// Wait for a client's flush for a snapshot.
        NEED_SNAPFLUSH = 8,
        /// Pin it to a random rank.
        EPHEMERAL_RANDOM = 16,
    }
}

flags! {
    /// What a replay must know of a fragment.
    #[derive(Debug)]
    LumpState(u32) {
        /// The journal has all its names.
        COMPLETE = 2,
        /// It must be stored. Without this it is only context.
        DIRTY = 4,
        /// It has no object yet.
        NEW = 8,
        /// It comes from another rank.
        IMPORTING = 16,
        /// Its directory's tree of fragments must be stored.
        DIRTY_FRAG_TREE = 32,
    }
}

record! {
    /// A name that is a hard link.
    RemoteBit = "EMetaBlob::remotebit", 3/2 {
        name: Bytes,
        /// The first snapshot that sees it.
        first: SnapId,
        /// The last one, or the head.
        last: SnapId,
        /// The name's version.
        version: u64,
        ino: Ino,
        file_type: FileType,
        /// The name must be stored.
        dirty: bool,
        /// The name's second form.
        alternate_name: Bytes = since 3,
    }

    /// A name that does not exist.
    NullBit = "EMetaBlob::nullbit", 2/2 {
        name: Bytes,
        /// The first snapshot that lacks it.
        first: SnapId,
        /// The last one, or the head.
        last: SnapId,
        /// The name's version.
        version: u64,
        /// Its removal must be stored.
        dirty: bool,
    }
}

/// A name with the inode that lives in it; or, with an empty name, a base inode.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FullBit {
    pub name: Bytes,
    /// The first snapshot that sees it.
    pub first: SnapId,
    /// The last one, or the head.
    pub last: SnapId,
    /// The name's version.
    pub version: u64,
    pub record: InodeRecord,
    /// What a replay must still do.
    pub state: FullBitState,
    /// The name's second form.
    pub alternate_name: Bytes,
}

impl Encode for FullBit {
    fn encode(&self, e: &mut Encoder) {
        let InodeRecord { inode, xattrs, .. } = &self.record;
        let rare = &*self.record.rare;
        e.versioned(9, 5, |e| {
            e.put(&self.name);
            e.put(&self.first);
            e.put(&self.last);
            e.u64(self.version);
            e.put(inode);
            e.put(xattrs);
            if inode.mode.is_symlink() {
                e.put(&rare.symlink);
            }

            if inode.mode.is_dir() {
                e.put(&rare.frag_tree);
                rare.encode_realm(e);
            }

            e.put(&self.state);
            e.put(&Some(&rare.old_inodes).filter(|old| !old.is_empty()));
            if !inode.mode.is_dir() {
                rare.encode_realm(e);
            }
            e.put(&rare.oldest_snap);
            e.put(&self.alternate_name);
        });
    }
}

impl Decode for FullBit {
    const MIN_SIZE: usize = Inode::MIN_SIZE;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (struct_version, mut d) = open(d, "EMetaBlob::fullbit", 8, 9)?;
        let name = d.get()?;
        let first = d.get()?;

        let last = d.get()?;
        let version = d.u64()?;
        let (inode, xattrs): (Inode, _) = d.get()?;
        let mut rare = RecordRare::usual().clone();
        if inode.mode.is_symlink() {
            rare.symlink = copied(&mut d)?;
        }

        if inode.mode.is_dir() {
            rare.frag_tree = d.get()?;
            rare.decode_realm(&mut d)?;
        }

        let state = d.get()?;
        rare.old_inodes = d.get::<Option<_>>()?.unwrap_or_default();
        if !inode.mode.is_dir() {
            rare.decode_realm(&mut d)?;
        }

        rare.oldest_snap = d.get()?;
        let alternate_name = if struct_version >= 9 { copied(&mut d)? } else { Bytes::new() };
        let record = InodeRecord { inode, xattrs, rare: rare.into() };
        Ok(FullBit { name, first, last, version, record, state, alternate_name })
    }
}

/// A fragment with some of its names. A replay takes the three lists in this order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DirLump {
    /// The fragment's header.
    pub fnode: Fnode,
    /// What a replay must know of it.
    pub state: LumpState,
    /// Names with inodes.
    pub full: Vec<FullBit>,
    /// Hard links.
    pub remote: Vec<RemoteBit>,
    /// Removed names.
    pub null: Vec<NullBit>,
}

impl Encode for DirLump {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(2, 2, |e| {
            e.put(&self.fnode);
            e.put(&self.state);
            e.count(self.full.len());
            e.count(self.remote.len());
            e.count(self.null.len());
            e.length_prefixed(|e| e.put(&(&self.full, (&self.remote, &self.null))));
        });
    }
}

impl Decode for DirLump {
    const MIN_SIZE: usize = 250;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = open(d, "EMetaBlob::dirlump", 2, 2)?;
        let (fnode, state) = d.get()?;
        d.skip(12)?; // the three counts, which the lists repeat
        let mut d = d.sub("EMetaBlob::dirlump")?;
        Ok(DirLump { fnode, state, full: d.get()?, remote: d.get()?, null: d.get()? })
    }
}

/// Changes of the namespace and of the tables that belong together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetaBlob {
    /// Base inodes. A replay takes them first.
    pub roots: Vec<FullBit>,
    /// Fragments, each once, and after the one that holds its directory.
    pub lumps: Vec<(DirFrag, DirLump)>,
    /// Prepared changes of tables that are to be committed: the table, and the tid.
    pub table_tids: Vec<(u8, u64)>,
    /// A file that its creator holds open.
    pub opened_ino: Ino,
    /// A number that was taken from the table.
    pub allocated_ino: Ino,
    /// A number that was taken from the session of `client_name`.
    pub used_preallocated_ino: Ino,
    /// Numbers that went from the table to that session.
    pub preallocated_inos: IntervalSet,
    /// The client of that session.
    pub client_name: EntityName,
    /// The version of the table of numbers afterwards; 0 if it did not change.
    pub inotable_version: u64,
    /// The same for the table of sessions.
    pub sessionmap_version: u64,
    /// Files whose truncation begins.
    pub truncate_start: Vec<Ino>,
    /// Files whose truncation is done, each with the number of the segment in which it began.
    pub truncate_finish: BTreeMap<Ino, u64>,
    /// Inodes that are purged.
    pub destroyed_inodes: Vec<Ino>,
    /// The requests that this completes, each with its client's oldest id.
    pub client_requests: Vec<(RequestId, u64)>,
    /// The flushes that this completes, each with its client's oldest id.
    pub client_flushes: Vec<(RequestId, u64)>,
    /// A directory that was renamed.
    pub renamed_dir: Ino,
    /// Its fragments that are on other ranks.
    pub renamed_dir_frags: Vec<Frag>,
}

impl Encode for MetaBlob {
    fn encode(&self, e: &mut Encoder) {
        // Stock has the order apart from a sorted map.
        let mut sorted: Vec<_> = self.lumps.iter().collect();
        sorted.sort_unstable_by_key(|(dir_frag, _)| *dir_frag);
        e.versioned(8, 5, |e| {
            e.count(self.lumps.len());
            self.lumps.iter().for_each(|(dir_frag, _)| e.put(dir_frag));
            e.put(&sorted);
            e.put(&self.roots);
            e.put(&self.table_tids);
            e.put(&self.opened_ino);

            e.put(&self.allocated_ino);
            e.put(&self.used_preallocated_ino);
            e.put(&self.preallocated_inos);
            e.put(&self.client_name);
            e.u64(self.inotable_version);
            e.u64(self.sessionmap_version);
            e.put(&self.truncate_start);

            e.put(&self.truncate_finish);
            e.put(&self.destroyed_inodes);
            e.put(&self.client_requests);
            e.put(&self.renamed_dir);
            e.put(&self.renamed_dir_frags);
            e.put(&(-1i64, false)); // unused since version 7
            e.put(&self.client_flushes);
        });
    }
}

impl Decode for MetaBlob {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = open(d, "EMetaBlob", 8, 8)?;
        let (order, mut by_frag): (Vec<DirFrag>, BTreeMap<DirFrag, DirLump>) = d.get()?;
        let lump = |dir_frag: DirFrag| {
            let missing = DencError::Invalid { what: "EMetaBlob's order, at inode", value: dir_frag.ino.0 };
            by_frag.remove_entry(&dir_frag).ok_or(missing)
        };
        Ok(MetaBlob {
            lumps: order.into_iter().map(lump).collect::<Result<_, _>>()?,
            roots: d.get()?,
            table_tids: d.get()?,
            opened_ino: d.get()?,
            allocated_ino: d.get()?,
            used_preallocated_ino: d.get()?,
            preallocated_inos: d.get()?,
            client_name: d.get()?,
            inotable_version: d.u64()?,
            sessionmap_version: d.u64()?,
            truncate_start: d.get()?,
            truncate_finish: d.get()?,
            destroyed_inodes: d.get()?,
            client_requests: d.get()?,
            renamed_dir: d.get()?,
            renamed_dir_frags: d.get()?,
            client_flushes: d.skip(9).and_then(|()| d.get())?,
        })
    }
}
