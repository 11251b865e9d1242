//! [`MClientReply`], and the parts of its trace and its extra bytes.
//!
//! How the parts are written depends on the session: encode them with the features of [`reply_features`].
//! Only the versioned form is read, which every MDS since 14.2 sends to a client that asks for it.

use super::session::feature;
use crate::Metadata;
use crate::caps::Caps;
use crate::frag::{Frag, FragTree};
use crate::ids::Ino;
use crate::inode::{Inode, InodeRecord};
use crate::layout::Layout;
use crate::macros::{flags, open, payload, record, repeat};
use crate::mode::Mode;
use crate::stats::{NestStat, Quota};
use crate::xattrs::Xattrs;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use std::sync::Arc;
use types::mdsmap::FeatureBits;
use types::{Epoch, IntervalSet, SnapId, Utime};

// Features of a connection that add fields to the form without versions.
const DIRLAYOUTHASH: u64 = 1 << 7;
const REPLY_CREATE_INODE: u64 = 1 << 27;
const MDS_INLINE_DATA: u64 = 1 << 40;
const MDS_QUOTA: u64 = 1 << 47;
const FS_FILE_LAYOUT_V2: u64 = 1 << 58;
const FS_BTIME: u64 = 1 << 59;

/// The features with which to encode the parts of a session's replies. [`Features::ALL`], which no
/// connection has, means the versioned form.
pub fn reply_features(session: &FeatureBits, connection: Features) -> Features {
    if session.has(feature::REPLY_ENCODING) {
        Features::ALL
    } else {
        Features(connection.0 & types::features::SUPPORTED)
    }
}

fn is_versioned(e: &Encoder) -> bool {
    e.features() == Features::ALL
}

/// Writes one part, with a version if the session has them.
fn part(e: &mut Encoder, version: u8, body: impl FnOnce(&mut Encoder)) {
    if is_versioned(e) { e.versioned(version, 1, body) } else { body(e) }
}

flags! {
    /// Flags of a cap in a reply.
    #[derive(Debug)]
    CapGrantFlags(u8) {
        /// It comes from the rank that has the inode: always, with one rank.
        AUTH = 1,
    }
}

flags! {
    /// What a lease covers.
    #[derive(Debug)]
    LeaseMask(u16) {
        /// The name may be cached. Old and new clients look at different bits.
        VALID = 3,
        /// The inode lives in this name.
        PRIMARY_LINK = 4,
    }
}

flags! {
    /// Flags of a listing.
    #[derive(Debug)]
    ListingFlags(u16) {
        /// It reaches the fragment's end.
        FRAG_END = 1,
        /// It has the whole fragment.
        FRAG_COMPLETE = 1 << 8,
        /// It is in the order of hashes.
        HASH_ORDER = 1 << 9,
        /// The request's `offset_hash` was used.
        OFFSET_HASH = 1 << 10,
    }
}

record! {
    /// The answer to a request. A change gets two: an unsafe one with the trace, and a safe one without.
    MClientReply {
        /// The request's [`super::Op::code`].
        op: u32,
        /// 0, or a negative errno.
        result: i32,
        /// The sender's MDS map.
        mdsmap_epoch: Epoch,
        /// The change is in the journal.
        safe: bool,
        /// The trace has a [`DentryTrace`].
        is_dentry: bool,
        /// The trace ends with an [`InodeStat`].
        is_target: bool,
        /// An encoded [`Trace`].
        trace: Bytes,
        /// By operation: a [`Listing`], a [`Created`], a [`VxattrValue`] or a [`super::FileLock`].
        extra: Bytes,
        /// The realms of the trace: see [`super::encode_snap_trace`].
        snap_trace: Bytes,
    }

    /// The cap that comes with an inode in a reply (`ceph_mds_reply_cap`). Without bits, there is none.
    #[derive(Copy)]
    CapGrant {
        /// All that the client may hold now.
        caps: Caps,
        /// What the MDS believes it to want.
        wanted: Caps,
        cap_id: u64,
        /// This grant's number.
        seq: u32,
        /// The cap's count of migrations.
        mseq: u32,
        /// The inode's realm.
        realm: Ino,
        flags: CapGrantFlags,
    }

    /// The extra part of the reply to getvxattr.
    VxattrValue = "getvxattr", 1/1 {
        value: Bytes,
    }
}
payload!(MClientReply = CLIENT_REPLY, "client_reply", |m| 32
    + m.trace.len()
    + m.extra.len()
    + m.snap_trace.len());

impl MClientReply {
    /// Sets the trace and its two flags.
    pub fn set_trace(&mut self, trace: &Trace, features: Features) {
        let mut e = Encoder::with_capacity(features, 768);
        if let Some(dentry) = &trace.dentry {
            e.put(&dentry.dir);
            e.put(&dentry.dir_stat);
            e.put(&dentry.name);
            e.put(&dentry.lease);
        }

        if let Some(target) = &trace.target {
            e.put(target);
        }
        (self.is_dentry, self.is_target) = (trace.dentry.is_some(), trace.target.is_some());
        self.trace = e.finish();
    }

    /// Reads the trace.
    pub fn decode_trace(&self) -> Result<Trace, DencError> {
        let mut d = Decoder::new(&self.trace);
        let mut trace = Trace::default();
        if self.is_dentry && !d.is_empty() {
            trace.dentry =
                Some(DentryTrace { dir: d.get()?, dir_stat: d.get()?, name: d.get()?, lease: d.get()? });
        }

        if self.is_target && !d.is_empty() {
            trace.target = Some(d.get()?);
        }

        Ok(trace)
    }
}

/// What a reply tells of the name and the inode that its request was about.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trace {
    /// The name. Without a target, it does not exist.
    pub dentry: Option<DentryTrace>,
    pub target: Option<InodeStat>,
}

/// A name with its directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DentryTrace {
    pub dir: InodeStat,
    /// The fragment that holds the name.
    pub dir_stat: DirStat,
    pub name: Bytes,
    /// How long it may be cached.
    pub lease: Lease,
}

/// Where a fragment is. With one rank it is on rank 0, and has no replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DirStat {
    pub frag: Frag,
    /// The rank that has it, or a negative number for that of its directory.
    pub auth: i32,
}

impl Encode for DirStat {
    fn encode(&self, e: &mut Encoder) {
        part(e, 1, |e| {
            e.put(&self.frag);
            e.i32(self.auth);
            e.count(0);
        });
    }
}

impl Decode for DirStat {
    const MIN_SIZE: usize = 14;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("DirStat", 1)?;
        Ok(DirStat { frag: d.get()?, auth: d.i32()? })
    }
}

/// The right to cache a name (`LeaseStat`). The default grants nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lease {
    /// What it covers.
    pub mask: LeaseMask,
    /// How long it lasts.
    pub duration_ms: u32,
    /// Its number, which a release repeats.
    pub seq: u32,
    /// The name's second form.
    pub alternate_name: Bytes,
}

impl Encode for Lease {
    fn encode(&self, e: &mut Encoder) {
        part(e, 2, |e| {
            e.put(&self.mask);
            e.u32(self.duration_ms);
            e.u32(self.seq);
            if is_versioned(e) {
                e.put(&self.alternate_name);
            }
        });
    }
}

impl Decode for Lease {
    const MIN_SIZE: usize = 16;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (version, mut d) = d.open("LeaseStat", 2)?;
        Ok(Lease {
            mask: d.get()?,
            duration_ms: d.u32()?,
            seq: d.u32()?,
            alternate_name: if version >= 2 { d.get()? } else { Bytes::new() },
        })
    }
}

/// An inode as a client gets it. Fields without a comment are those of [`Inode`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InodeStat {
    pub ino: Ino,
    /// The snapshot in which it is seen, or the head.
    pub snap: SnapId,
    pub rdev: u32,
    /// Twice the inode's version. Stock adds 1 while a change is under way.
    pub version: u64,
    /// The version of `xattrs`; 0 without them.
    pub xattr_version: u64,
    /// The client's cap.
    pub cap: CapGrant,
    pub layout: Arc<Layout>,
    pub ctime: Utime,
    pub mtime: Utime,
    pub atime: Utime,
    pub btime: Utime,
    pub time_warp_seq: u32,
    pub change_attr: u64,
    pub size: u64,
    /// How far this client may write.
    pub max_size: u64,
    pub truncate_size: u64,
    pub truncate_seq: u32,
    pub mode: Mode,
    pub uid: u32,
    pub gid: u32,
    pub nlink: u32,
    /// A directory's names of all but directories.
    pub files: i64,
    /// A directory's names of directories.
    pub subdirs: i64,
    /// Its version is not sent.
    pub rstat: NestStat,
    pub frag_tree: FragTree,
    pub symlink: Bytes,
    pub dir_hash: u8,
    /// The xattrs, unless the client has them or does not need them.
    pub xattrs: Option<Xattrs>,
    pub inline_version: u64,
    pub inline_data: Bytes,
    pub quota: Quota,
    pub export_pin: i32,
    /// When the snapshot was taken.
    pub snap_btime: Utime,
    /// What was noted with the snapshot.
    pub snap_metadata: Metadata,
    pub fscrypt: bool,
}

impl InodeStat {
    /// `inode`, which is the head of `record` or one of its old versions, as seen in `snap`.
    ///
    /// It has no cap, no `max_size`, no xattrs, and nothing of the snapshot.
    #[inline]
    pub fn new(record: &InodeRecord, inode: &Inode, snap: SnapId) -> InodeStat {
        let rare = &*inode.rare;
        InodeStat {
            ino: inode.ino,
            snap,
            rdev: inode.rdev,
            version: inode.version.wrapping_mul(2),
            xattr_version: 0,
            cap: CapGrant { flags: CapGrantFlags::AUTH, ..CapGrant::default() },
            layout: inode.layout.clone(),
            ctime: inode.ctime,
            mtime: inode.mtime,
            atime: inode.atime,
            btime: inode.btime,
            time_warp_seq: inode.time_warp_seq,
            change_attr: inode.change_attr,
            size: inode.size,
            max_size: 0,
            truncate_size: inode.truncate_size,
            truncate_seq: inode.truncate_seq,
            mode: inode.mode,
            uid: inode.uid,
            gid: inode.gid,
            nlink: inode.nlink,
            files: inode.dirstat.files,
            subdirs: inode.dirstat.subdirs,
            rstat: inode.rstat,
            frag_tree: record.rare.frag_tree.clone(),
            symlink: record.rare.symlink.clone(),
            dir_hash: inode.dir_hash,
            xattrs: None,
            inline_version: rare.inline_version,
            inline_data: rare.inline_data.clone(),
            quota: rare.quota,
            export_pin: rare.export_pin,
            snap_btime: Utime::ZERO,
            snap_metadata: Metadata::new(),
            fscrypt: rare.fscrypt,
        }
    }

    fn encode_fields(&self, e: &mut Encoder) {
        e.put(&self.ino);
        e.put(&self.snap);
        e.u32(self.rdev);
        e.u64(self.version);
        e.u64(self.xattr_version);
        e.put(&self.cap);

        self.layout.encode_legacy(e);
        e.put(&self.ctime);
        e.put(&self.mtime);
        e.put(&self.atime);
        e.u32(self.time_warp_seq);
        e.u64(self.size);
        e.u64(self.max_size);

        e.u64(self.truncate_size);
        e.u32(self.truncate_seq);
        e.put(&self.mode);
        e.u32(self.uid);
        e.u32(self.gid);
        e.u32(self.nlink);
        e.i64(self.files);

        e.i64(self.subdirs);
        e.i64(self.rstat.rbytes);
        e.i64(self.rstat.rfiles);
        e.i64(self.rstat.rsubdirs);
        e.put(&self.rstat.rctime);
        e.put(&self.frag_tree);
        e.put(&self.symlink);

        if e.has(DIRLAYOUTHASH) {
            e.u64(self.dir_hash.into());
        }

        e.blob(self.xattrs.as_ref().map_or(&[], Xattrs::as_bytes));
        if e.has(MDS_INLINE_DATA) {
            e.u64(self.inline_version);
            e.put(&self.inline_data);
        }

        if e.has(MDS_QUOTA) {
            e.put(&self.quota);
        }

        if e.has(FS_FILE_LAYOUT_V2) {
            e.put(&self.layout.namespace);
        }

        if e.has(FS_BTIME) {
            e.put(&self.btime);
            e.u64(self.change_attr);
        }

        if is_versioned(e) {
            e.i32(self.export_pin);
            e.put(&self.snap_btime);
            e.i64(self.rstat.rsnaps);
            e.put(&self.snap_metadata);
            e.bool(self.fscrypt);
        }
    }
}

impl Encode for InodeStat {
    fn encode(&self, e: &mut Encoder) {
        part(e, 6, |e| self.encode_fields(e));
    }
}

impl Decode for InodeStat {
    const MIN_SIZE: usize = 300;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (version, mut d) = open(d, "InodeStat", 1, 6)?;
        let mut s = InodeStat { ino: d.get()?, snap: d.get()?, rdev: d.u32()?, ..InodeStat::default() };
        (s.version, s.xattr_version, s.cap) = (d.u64()?, d.u64()?, d.get()?);

        let layout = Layout::decode_legacy(&mut d)?;
        (s.ctime, s.mtime, s.atime, s.time_warp_seq) = (d.get()?, d.get()?, d.get()?, d.u32()?);
        (s.size, s.max_size, s.truncate_size, s.truncate_seq) = (d.u64()?, d.u64()?, d.u64()?, d.u32()?);
        (s.mode, s.uid, s.gid, s.nlink) = (d.get()?, d.u32()?, d.u32()?, d.u32()?);
        (s.files, s.subdirs, s.rstat.rbytes) = (d.i64()?, d.i64()?, d.i64()?);
        (s.rstat.rfiles, s.rstat.rsubdirs, s.rstat.rctime) = (d.i64()?, d.i64()?, d.get()?);
        (s.frag_tree, s.symlink, s.dir_hash) = (d.get()?, d.get()?, d.u64()? as u8);

        let mut xattrs = d.sub("xattrs")?;
        s.xattrs = if xattrs.is_empty() { None } else { Some(xattrs.get()?) };
        (s.inline_version, s.inline_data, s.quota) = (d.u64()?, d.get()?, d.get()?);
        s.layout = Arc::new(Layout { namespace: d.get()?, ..layout });
        (s.btime, s.change_attr) = d.get()?;
        s.export_pin = if version >= 2 { d.i32()? } else { -1 };

        if version >= 3 {
            s.snap_btime = d.get()?;
        }

        if version >= 4 {
            s.rstat.rsnaps = d.i64()?;
        }

        if version >= 5 {
            s.snap_metadata = d.get()?;
        }
        s.fscrypt = version >= 6 && d.bool()?;
        Ok(s)
    }
}

record! {
    /// One name of a listing.
    DirEntry {
        name: Bytes,
        /// How long it may be cached.
        lease: Lease,
        inode: InodeStat,
    }
}

/// The extra part of the reply to readdir and lssnap. [`ListingWriter`] writes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// The fragment that was listed.
    pub dir_stat: DirStat,
    pub flags: ListingFlags,
    pub entries: Vec<DirEntry>,
}

impl Decode for Listing {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let dir_stat = d.get()?;
        let count = d.u32()?;
        let flags = d.get()?;
        Ok(Listing { dir_stat, flags, entries: repeat(d, count)? })
    }
}

/// Writes a [`Listing`] name by name.
#[derive(Debug)]
pub struct ListingWriter {
    encoder: Encoder,
    /// Where the count lies; the flags follow it.
    count_at: usize,
    count: u32,
}

impl ListingWriter {
    /// More than an entry takes beside its names, xattrs, link target, namespace, fragment tree and snapshot
    /// notes.
    pub const ENTRY_BYTES: usize = 448;

    /// Begins the listing of a fragment, with capacity for so many names.
    pub fn new(features: Features, dir_stat: DirStat, names: usize) -> ListingWriter {
        let mut encoder = Encoder::with_capacity(features, (names + 1) * Self::ENTRY_BYTES);
        encoder.put(&dir_stat);
        let count_at = encoder.reserve_u32();
        encoder.u16(0);
        ListingWriter { encoder, count_at, count: 0 }
    }

    /// Adds a name.
    pub fn push(&mut self, name: &[u8], lease: &Lease, inode: &InodeStat) {
        self.encoder.blob(name);
        self.encoder.put(lease);
        self.encoder.put(inode);
        self.count += 1;
    }

    /// The reply's extra part.
    pub fn finish(mut self, flags: ListingFlags) -> Bytes {
        // The second patch overlaps the first: its low half is the count's high half.
        self.encoder.patch_u32(self.count_at, self.count);
        self.encoder.patch_u32(self.count_at + 2, u32::from(flags.0) << 16 | self.count >> 16);
        self.encoder.finish()
    }
}

record! {
    /// The extra part of the reply to a create that made the file (`openc_response_t`).
    Created = "openc_response_t", 1/1 {
        /// The new inode.
        ino: Ino,
        /// Numbers that the client may give to files without asking.
        delegated: IntervalSet,
    }
}

impl Created {
    /// The bytes for a session with these features.
    pub fn encode_for(&self, session: &FeatureBits, connection: Features) -> Bytes {
        if session.has(feature::DELEG_INO) {
            denc::to_bytes(self, connection)
        } else if connection.has(REPLY_CREATE_INODE) {
            denc::to_bytes(&self.ino, connection)
        } else {
            Bytes::new()
        }
    }
}
