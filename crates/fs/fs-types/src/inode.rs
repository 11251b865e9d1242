//! Inodes as they are stored: [`Inode`] has the attributes, [`InodeRecord`] all that belongs to them.
//!
//! Both are laid out to be cached as they are. What few inodes use lies behind one pointer, `rare`.

use crate::frag::FragTree;
use crate::ids::{ClientId, Ino};
use crate::layout::Layout;
use crate::macros::{copied, open, record};
use crate::mode::Mode;
use crate::realm::{Realm, SnapInfo};
use crate::sparse::{NewerFields, Sparse, Usual};
use crate::stats::{FragStat, NestStat, Quota};
use crate::xattrs::Xattrs;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::BTreeMap;
use std::sync::Arc;
use types::{PoolId, SnapId, Utime};

/// The inline version of a file whose data is all in objects.
pub const INLINE_NONE: u64 = u64::MAX;

record! {
    /// The bytes that a client may write without asking (`client_writeable_range_t`).
    #[derive(Copy)]
    ClientRange = "client_writeable_range_t", 2/2 {
        /// Their start; always 0.
        first: u64,
        /// Their end: the client's `max_size`.
        last: u64,
        /// The client has flushed everything up to this snapshot.
        follows: SnapId,
    }

    /// An inode as some snapshots see it (`old_inode_t`). The last of them is its key.
    OldInode = "old_inode_t", 2/2 {
        /// The first of those snapshots.
        first: SnapId,
        /// Its attributes then.
        inode: Inode,
        /// Its xattrs then.
        xattrs: Xattrs,
    }
}

/// A file's writers with their ranges, in the order of their ids.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientRanges(Box<[(ClientId, ClientRange)]>);

impl ClientRanges {
    /// True without a writer.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All writers.
    pub fn iter(&self) -> impl Iterator<Item = (ClientId, ClientRange)> + '_ {
        self.0.iter().copied()
    }

    /// The range of one.
    pub fn get(&self, client: ClientId) -> Option<ClientRange> {
        self.0.binary_search_by_key(&client, |r| r.0).ok().map(|at| self.0[at].1)
    }

    /// The end of the longest range: no byte was written beyond it and the size.
    pub fn max_size(&self) -> u64 {
        self.0.iter().map(|r| r.1.last).max().unwrap_or(0)
    }

    /// Adds or replaces a writer's range.
    pub fn set(&mut self, client: ClientId, range: ClientRange) {
        match self.0.binary_search_by_key(&client, |r| r.0) {
            Ok(at) => self.0[at].1 = range,
            Err(at) => self.0 = [&self.0[..at], &[(client, range)], &self.0[at..]].concat().into(),
        }
    }

    /// Removes a writer.
    pub fn remove(&mut self, client: ClientId) {
        self.0 = self.iter().filter(|r| r.0 != client).collect();
    }
}

impl FromIterator<(ClientId, ClientRange)> for ClientRanges {
    fn from_iter<I: IntoIterator<Item = (ClientId, ClientRange)>>(ranges: I) -> Self {
        let mut ranges: Vec<_> = ranges.into_iter().collect();
        ranges.sort_by_key(|r| r.0);
        ranges.dedup_by_key(|r| r.0);
        ClientRanges(ranges.into())
    }
}

/// An inode's attributes (`inode_t`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inode {
    pub ino: Ino,
    /// Rises with each change. It comes from the version of the fragment that holds the inode.
    pub version: u64,
    /// Type and permissions.
    pub mode: Mode,
    pub uid: u32,
    pub gid: u32,
    /// Its names; 1 for a linked directory.
    pub nlink: u32,
    /// A device's number.
    pub rdev: u32,
    /// The last change of anything.
    pub ctime: Utime,
    /// Its creation.
    pub btime: Utime,
    /// The last change of its data.
    pub mtime: Utime,
    /// The last access.
    pub atime: Utime,
    /// Rises when mtime or atime is set, so that an earlier time can win over a later one.
    pub time_warp_seq: u32,
    /// Rises with each change; NFS's change attribute.
    pub change_attr: u64,
    pub size: u64,
    /// Its largest size before a truncation: a purge removes objects up to there.
    pub max_size_ever: u64,
    /// Rises with each truncation. A new inode has 1.
    pub truncate_seq: u32,
    /// The size after the last truncation. A new inode has `u64::MAX`.
    pub truncate_size: u64,
    /// A file's layout, or that which a directory passes on.
    pub layout: Arc<Layout>,
    /// The hash of a directory's names: see [`crate::name_hash`].
    pub dir_hash: u8,
    /// Who may write it, and how far.
    pub client_ranges: ClientRanges,
    /// What a directory holds directly.
    pub dirstat: FragStat,
    /// Itself and all below it.
    pub rstat: NestStat,
    /// The part of that which the fragment above it counts.
    pub accounted_rstat: NestStat,
    /// Rises with each change of its xattrs. A new inode has 1.
    pub xattr_version: u64,
    /// Its version when its path or pool last changed.
    pub backtrace_version: u64,
    /// All else.
    pub rare: Sparse<InodeRare>,
}

/// The attributes that most inodes leave at their defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InodeRare {
    /// The size before an unfinished truncation.
    pub truncate_from: u64,
    /// Unfinished truncations.
    pub truncate_pending: u32,
    /// A directory's limits.
    pub quota: Quota,
    /// Pools of former layouts, in order. Each has a backtrace of the file.
    pub old_pools: Vec<PoolId>,
    /// The path from which it was unlinked. Rights by path go by that.
    pub stray_prior_path: Bytes,
    /// The version of `inline_data`, or [`INLINE_NONE`].
    pub inline_version: u64,
    /// A small file's data, where the file system has that deprecated feature.
    pub inline_data: Bytes,
    /// `ceph.dir.pin`; -1 for none.
    pub export_pin: i32,
    /// `ceph.dir.pin.random`, as the bits of an `f64`.
    pub random_pin_bits: u64,
    /// `ceph.dir.pin.distributed`.
    pub distributed_pin: bool,
    /// The flags that Ceph 19 put into that pin's byte, such as `ceph.quiesce.block`.
    pub newer_flags: u8,
    /// It has the xattr `encryption.ctx`.
    pub fscrypt: bool,
    /// Stock no longer uses it. In a directory, our MDS records the version of the only fragment here.
    pub file_data_version: u64,
    /// Its version at the last scrub.
    pub last_scrub_version: u64,
    /// The time of that scrub.
    pub last_scrub_stamp: Utime,
    /// What a newer release added.
    pub newer: NewerFields,
}

impl Usual for InodeRare {
    fn usual() -> &'static Self {
        static USUAL: InodeRare = InodeRare {
            truncate_from: 0,
            truncate_pending: 0,
            quota: Quota::NONE,
            old_pools: Vec::new(),
            stray_prior_path: Bytes::new(),
            inline_version: INLINE_NONE,
            inline_data: Bytes::new(),
            export_pin: -1,
            random_pin_bits: 0,
            distributed_pin: false,
            newer_flags: 0,
            fscrypt: false,
            file_data_version: 0,
            last_scrub_version: 0,
            last_scrub_stamp: Utime::ZERO,
            newer: NewerFields::NONE,
        };

        &USUAL
    }
}

impl Inode {
    /// Bytes that it owns outside itself, without the shared layout.
    pub fn heap_size(&self) -> usize {
        let rare = &*self.rare;
        size_of_val(&*self.client_ranges.0)
            + self.rare.boxed_size()
            + size_of_val(&*rare.old_pools)
            + rare.stray_prior_path.len()
            + rare.inline_data.len()
            + rare.newer.get().map_or(0, |(_, bytes)| bytes.len())
    }
}

impl Encode for Inode {
    fn encode(&self, e: &mut Encoder) {
        let rare = &*self.rare;
        rare.newer.encode(e, 17, 6, |e| {
            e.put(&self.ino);
            e.u32(self.rdev);
            e.put(&self.ctime);
            e.put(&self.mode);
            e.u32(self.uid);

            e.u32(self.gid);
            e.u32(self.nlink);
            e.bool(false); // anchored
            e.u64(self.dir_hash.into());
            e.put(&self.layout);
            e.u64(self.size);
            e.u32(self.truncate_seq);

            e.u64(self.truncate_size);
            e.u64(rare.truncate_from);
            e.u32(rare.truncate_pending);
            e.put(&self.mtime);
            e.put(&self.atime);
            e.u32(self.time_warp_seq);
            e.put(&*self.client_ranges.0);

            e.put(&self.dirstat);
            e.put(&self.rstat);
            e.put(&self.accounted_rstat);
            e.u64(self.version);
            e.u64(rare.file_data_version);
            e.u64(self.xattr_version);
            e.u64(self.backtrace_version);

            e.put(&rare.old_pools);
            e.u64(self.max_size_ever);
            e.u64(rare.inline_version);
            e.put(&rare.inline_data);
            e.put(&rare.quota);
            e.put(&rare.stray_prior_path);
            e.u64(rare.last_scrub_version);

            e.put(&rare.last_scrub_stamp);
            e.put(&self.btime);
            e.u64(self.change_attr);
            e.i32(rare.export_pin);
            e.u64(rare.random_pin_bits);
            e.u8(u8::from(rare.distributed_pin) | rare.newer_flags);
            e.bool(rare.fscrypt);
        });
    }
}

impl Decode for Inode {
    const MIN_SIZE: usize = 300;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let mut rare = InodeRare::usual().clone();

        // An inode keeps its encoding until it changes, so old file systems have old versions.
        let (inode, newer) = NewerFields::decode(d, "inode_t", (6, 17), |v, d| {
            let ino = d.get()?;
            let rdev = d.u32()?;
            let ctime = d.get()?;
            let mode = d.get()?;
            let uid = d.u32()?;
            let gid = d.u32()?;
            let nlink = d.u32()?;

            let _anchored = d.bool()?;
            let dir_hash = d.u64()? as u8;
            let layout = d.get()?;
            let size = d.u64()?;
            let truncate_seq = d.u32()?;
            let truncate_size = d.u64()?;
            (rare.truncate_from, rare.truncate_pending) = d.get()?;

            let mtime = d.get()?;
            let atime = d.get()?;
            let time_warp_seq = d.u32()?;
            let client_ranges = d.get::<Vec<_>>()?.into_iter().collect();
            let dirstat = d.get()?;
            let rstat = d.get()?;
            let accounted_rstat = d.get()?;
            let version = d.u64()?;
            rare.file_data_version = d.u64()?;

            let (xattr_version, backtrace_version) = d.get()?;
            if v >= 7 {
                rare.old_pools = d.get()?;
            }

            let max_size_ever = if v >= 8 { d.u64()? } else { 0 };
            if v >= 9 {
                (rare.inline_version, rare.inline_data) = (d.u64()?, copied(d)?);
            }

            if v >= 11 {
                rare.quota = d.get()?;
            }

            if v >= 12 {
                rare.stray_prior_path = copied(d)?;
            }

            if v >= 13 {
                (rare.last_scrub_version, rare.last_scrub_stamp) = d.get()?;
            }

            let (btime, change_attr) = if v >= 14 { d.get()? } else { (Utime::ZERO, 0) };
            if v >= 15 {
                rare.export_pin = d.i32()?;
            }

            if v >= 16 {
                rare.random_pin_bits = d.u64()?;
                let flags = d.u8()?;
                rare.distributed_pin = flags & 1 != 0;
                rare.newer_flags = flags & !1;
            }

            rare.fscrypt = v >= 17 && d.bool()?;
            Ok(Inode {
                ino,
                version,
                mode,
                uid,
                gid,
                nlink,
                rdev,
                ctime,
                btime,
                mtime,
                atime,
                time_warp_seq,
                change_attr,
                size,
                max_size_ever,
                truncate_seq,
                truncate_size,
                layout,
                dir_hash,
                client_ranges,
                dirstat,
                rstat,
                accounted_rstat,
                xattr_version,
                backtrace_version,
                rare: Sparse::default(),
            })
        })?;
        Ok(Inode { rare: InodeRare { newer, ..rare }.into(), ..inode })
    }
}

/// An inode with all that is stored beside its attributes (`InodeStore`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InodeRecord {
    pub inode: Inode,
    pub xattrs: Xattrs,
    /// All else.
    pub rare: Sparse<RecordRare>,
}

/// The parts of a record that most inodes leave at their defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordRare {
    /// A symbolic link's target.
    pub symlink: Bytes,
    /// How a directory is split.
    pub frag_tree: FragTree,
    /// The realm that begins here.
    pub realm: Option<Box<Realm>>,
    /// Its former versions, each by the last snapshot that sees it.
    pub old_inodes: BTreeMap<SnapId, OldInode>,
    /// The oldest snapshot that may see it; the head if none ever did.
    pub oldest_snap: SnapId,
    /// What a repair tool could not restore. The journal lacks it.
    pub damage_flags: u32,
}

impl Usual for RecordRare {
    fn usual() -> &'static Self {
        static USUAL: RecordRare = RecordRare {
            symlink: Bytes::new(),
            frag_tree: FragTree::WHOLE,
            realm: None,
            old_inodes: BTreeMap::new(),
            oldest_snap: SnapId::HEAD,
            damage_flags: 0,
        };

        &USUAL
    }
}

impl RecordRare {
    pub(crate) fn encode_realm(&self, e: &mut Encoder) {
        e.length_prefixed(|e| self.realm.iter().for_each(|realm| e.put(&**realm)));
    }

    pub(crate) fn decode_realm(&mut self, d: &mut Decoder<'_>) -> Result<(), DencError> {
        let mut d = d.sub("sr_t")?;
        self.realm = if d.is_empty() { None } else { Some(Box::new(d.get()?)) };
        Ok(())
    }
}

impl InodeRecord {
    /// Bytes that it owns outside itself, without what can be shared: layouts and xattrs.
    pub fn heap_size(&self) -> usize {
        /// A B-tree's nodes have 11 slots, and are about half full.
        fn tree<T>(len: usize) -> usize {
            if len == 0 { 0 } else { (2 * len).max(11) * (size_of::<SnapId>() + size_of::<T>()) }
        }

        let rare = &*self.rare;
        let realm = rare.realm.as_ref().map_or(0, |realm| {
            size_of::<Realm>()
                + tree::<SnapInfo>(realm.snaps.len())
                + tree::<()>(realm.past_parent_snaps.len())
        });

        self.inode.heap_size()
            + self.rare.boxed_size()
            + rare.symlink.len()
            + size_of_val(rare.frag_tree.splits())
            + realm
            + tree::<OldInode>(rare.old_inodes.len())
            + rare.old_inodes.values().map(|old| old.inode.heap_size()).sum::<usize>()
    }

    /// Frees the rare parts that are back at their defaults.
    pub fn shrink(&mut self) {
        self.inode.rare.shrink();
        self.rare.shrink();
    }

    /// Reads the fields without a version before them, as names from before 16.2 hold them.
    pub(crate) fn decode_bare(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let inode: Inode = d.get()?;
        let mut rare = RecordRare::usual().clone();
        if inode.mode.is_symlink() {
            rare.symlink = copied(d)?;
        }

        rare.frag_tree = d.get()?;
        let xattrs = d.get()?;
        rare.decode_realm(d)?;
        rare.old_inodes = d.get()?;
        if !d.is_empty() {
            rare.oldest_snap = d.get()?;
        }

        if !d.is_empty() {
            rare.damage_flags = d.u32()?;
        }

        Ok(InodeRecord { inode, xattrs, rare: rare.into() })
    }
}

impl Encode for InodeRecord {
    fn encode(&self, e: &mut Encoder) {
        let rare = &*self.rare;
        e.versioned(6, 4, |e| {
            e.put(&self.inode);
            if self.inode.mode.is_symlink() {
                e.put(&rare.symlink);
            }

            e.put(&rare.frag_tree);
            e.put(&self.xattrs);
            rare.encode_realm(e);
            e.put(&rare.old_inodes);
            e.put(&rare.oldest_snap);
            e.u32(rare.damage_flags);
        });
    }
}

impl Decode for InodeRecord {
    const MIN_SIZE: usize = Inode::MIN_SIZE;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        InodeRecord::decode_bare(&mut open(d, "InodeStore", 4, 6)?.1)
    }
}
