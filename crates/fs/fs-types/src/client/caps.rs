//! The messages about what a client may cache: caps, their release, leases on names, and quotas.

use crate::caps::Caps;
use crate::ids::Ino;
use crate::inode::{INLINE_NONE, Inode};
use crate::layout::Layout;
use crate::macros::{codes, flags, payload, record};
use crate::mode::Mode;
use crate::stats::Quota;
use crate::xattrs::Xattrs;
use bytes::Bytes;
use denc::{Decoder, DencError, Encoder, Features};
use messages::{Message, Payload, kinds};
use std::sync::Arc;
use types::{Epoch, SnapId, Utime};

codes! {
    /// The operation of a cap message.
    CapOp(u32) {
        /// From the MDS: more bits, or new attributes.
        Grant = 0,
        /// From the MDS: fewer bits. The client confirms with an update.
        Revoke = 1,
        /// From the MDS: the file was truncated.
        Trunc = 2,
        /// From the MDS: the cap has moved to another rank or, without a peer, is gone.
        Export = 3,
        /// From the MDS: the cap is here now, with a new id.
        Import = 4,
        /// From the client: what it holds, wants and has changed.
        Update = 5,
        /// Not sent any more.
        Drop = 6,
        /// From the client: as an update, with changes.
        Flush = 7,
        /// From the MDS: those changes are in the journal.
        FlushAck = 8,
        /// From the client: the attributes as of a snapshot.
        FlushSnap = 9,
        /// From the MDS: those are in the journal.
        FlushSnapAck = 10,
        /// Not sent any more.
        Release = 11,
        /// Not sent any more.
        Renew = 12,
    }
}

flags! {
    /// Flags of a client's cap message.
    #[derive(Debug)]
    CapMessageFlags(u32) {
        /// A caller waits for the acknowledgment.
        SYNC = 1,
        /// No flush for a snapshot follows.
        NO_CAPSNAP = 2,
        /// A flush for a snapshot follows.
        PENDING_CAPSNAP = 4,
    }
}

codes! {
    /// The action of a lease message.
    LeaseAction(u8) {
        /// From the MDS: give it up.
        Revoke = 1,
        /// From the client: it is given up.
        Release = 2,
        /// The client asks for more time, and the MDS grants it.
        Renew = 3,
        /// From the client: as a release, after a revocation.
        RevokeAck = 4,
    }
}

record! {
    /// The other end of an import or export (`ceph_mds_cap_peer`).
    #[derive(Copy)]
    CapPeer {
        /// The cap's id there; 0 for none.
        cap_id: u64,
        /// Its last grant there.
        seq: u32,
        /// Its count of migrations.
        mseq: u32,
        /// That rank; -1 for none.
        mds: i32,
        /// The flags of that cap.
        flags: u8,
    }

    /// A cap that a client has dropped whole.
    #[derive(Copy)]
    CapRelease {
        ino: Ino,
        cap_id: u64,
        /// Its count of migrations.
        mseq: u32,
        /// The last grant that the client saw in a reply.
        issue_seq: u32,
    }

    /// A step in the life of a lease on a name.
    MClientLease {
        action: LeaseAction,
        /// What the lease covers.
        mask: super::reply::LeaseMask,
        ino: Ino,
        /// The first snapshot of the name.
        first: SnapId,
        /// The last one, or the head.
        last: SnapId,
        /// The lease's number.
        seq: u32,
        /// For a renewal: how long it lasts.
        duration_ms: u32,
        name: Bytes,
    }

    /// A directory's limits and use, for the clients that enforce them.
    #[derive(Copy)]
    MClientQuota {
        ino: Ino,
        /// The latest ctime below it.
        rctime: Utime,
        /// Bytes below it.
        rbytes: i64,
        /// Files below it.
        rfiles: i64,
        /// Directories below it, and itself.
        rsubdirs: i64,
        quota: Quota,
    }
}
payload!(MClientLease = CLIENT_LEASE, "client_lease");
payload!(MClientQuota = CLIENT_QUOTA, "client_quota");

/// A client has dropped these caps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MClientCapRelease {
    pub caps: Vec<CapRelease>,
    /// Their next holder needs this OSD map.
    pub osd_epoch_barrier: Epoch,
}

impl Payload for MClientCapRelease {
    const KIND: u16 = kinds::CLIENT_CAPRELEASE;
    const NAME: &'static str = "client_cap_release";
    const VERSION: u16 = 2;
    const COMPAT: u16 = 1;

    fn encode_parts(&self, features: Features) -> (Bytes, Bytes, Bytes) {
        (denc::to_bytes(&(&self.caps, self.osd_epoch_barrier), features), Bytes::new(), Bytes::new())
    }

    fn decode_parts(msg: &Message) -> Result<Self, DencError> {
        let mut d = Decoder::new(&msg.front);
        let caps = d.get()?;
        Ok(Self { caps, osd_epoch_barrier: if msg.header.version >= 2 { d.get()? } else { Epoch(0) } })
    }
}

/// A change of one cap, with the inode's attributes. Fields without a comment are those of [`Inode`].
///
/// The header's `tid` numbers a flush, and its acknowledgment repeats it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MClientCaps {
    /// What it says.
    pub op: CapOp,
    pub ino: Ino,
    /// The inode's realm.
    pub realm: Ino,
    pub cap_id: u64,
    /// The number of this grant, or of the last that the client saw.
    pub seq: u32,
    /// The number of the last grant in a reply.
    pub issue_seq: u32,
    /// What the client may hold, or holds.
    pub caps: Caps,
    /// What it wants.
    pub wanted: Caps,
    /// The bits under which it changed attributes.
    pub dirty: Caps,
    /// The cap's count of migrations.
    pub mseq: u32,
    /// The changes came after this snapshot.
    pub snap_follows: SnapId,
    /// For an import: the inode's realms.
    pub snap_trace: Bytes,
    pub uid: u32,
    pub gid: u32,
    pub mode: Mode,
    pub nlink: u32,
    /// The version of `xattrs`.
    pub xattr_version: u64,
    /// The xattrs, if they changed.
    pub xattrs: Option<Xattrs>,
    pub size: u64,
    /// How far the client may write, or wants to.
    pub max_size: u64,
    pub truncate_size: u64,
    pub truncate_seq: u32,
    pub mtime: Utime,
    pub atime: Utime,
    pub ctime: Utime,
    pub btime: Utime,
    pub time_warp_seq: u32,
    pub change_attr: u64,
    pub layout: Arc<Layout>,
    /// For an import or export: the other end.
    pub peer: CapPeer,
    pub inline_version: u64,
    pub inline_data: Bytes,
    /// The receiver needs this OSD map before it uses the caps.
    pub osd_epoch_barrier: Epoch,
    /// The client has the acknowledgments of all flushes below this one.
    pub oldest_flush_tid: u64,
    /// The user who made the changes.
    pub caller_uid: u32,
    /// That user's group.
    pub caller_gid: u32,
    /// A client's flags.
    pub flags: CapMessageFlags,
    /// A directory's names of all but directories, and of directories.
    pub dir_entries: Option<(i64, i64)>,
}

impl MClientCaps {
    /// Bytes of the union that has the file's attributes, or the peer of an export.
    const BODY_SIZE: usize = 84;

    /// A message with the attributes of `inode`. It has nothing of the cap, no `max_size` and no xattrs.
    pub fn new(op: CapOp, inode: &Inode) -> MClientCaps {
        MClientCaps {
            op,
            ino: inode.ino,
            uid: inode.uid,
            gid: inode.gid,
            mode: inode.mode,
            nlink: inode.nlink,
            size: inode.size,
            truncate_size: inode.truncate_size,
            truncate_seq: inode.truncate_seq,
            mtime: inode.mtime,
            atime: inode.atime,
            ctime: inode.ctime,
            btime: inode.btime,
            time_warp_seq: inode.time_warp_seq,
            change_attr: inode.change_attr,
            layout: inode.layout.clone(),
            inline_version: inode.rare.inline_version,
            inline_data: inode.rare.inline_data.clone(),
            dir_entries: Some((inode.dirstat.files, inode.dirstat.subdirs)),
            ..MClientCaps::default()
        }
    }
}

impl Payload for MClientCaps {
    const KIND: u16 = kinds::CLIENT_CAPS;
    const NAME: &'static str = "client_caps";
    const VERSION: u16 = 11;
    const COMPAT: u16 = 1;

    fn encode_parts(&self, features: Features) -> (Bytes, Bytes, Bytes) {
        let xattrs = self.xattrs.as_ref().map_or(Bytes::new(), |x| Bytes::copy_from_slice(x.as_bytes()));
        let mut e = Encoder::with_capacity(features, 288);
        e.put(&self.op);
        e.put(&self.ino);
        e.put(&self.realm);
        e.u64(self.cap_id);

        e.u32(self.seq);
        e.u32(self.issue_seq);
        e.put(&self.caps);
        e.put(&self.wanted);
        e.put(&self.dirty);
        e.u32(self.mseq);
        e.put(&self.snap_follows);

        e.count(self.snap_trace.len());
        e.u32(self.uid);
        e.u32(self.gid);
        e.put(&self.mode);
        e.u32(self.nlink);
        e.count(xattrs.len());
        e.u64(self.xattr_version);

        if self.op == CapOp::Export {
            let body = e.len();
            e.put(&self.peer);
            e.raw(&[0; Self::BODY_SIZE][e.len() - body..]);
        } else {
            e.u64(self.size);
            e.u64(self.max_size);
            e.u64(self.truncate_size);
            e.u32(self.truncate_seq);
            e.put(&self.mtime);
            e.put(&self.atime);
            e.put(&self.ctime);
            self.layout.encode_legacy(&mut e);
            e.u32(self.time_warp_seq);
        }

        e.raw(&self.snap_trace);
        e.blob(&[]); // file locks, which only move between ranks
        if self.op == CapOp::Import {
            e.put(&self.peer);
        }

        e.u64(self.inline_version);
        e.put(&self.inline_data);
        e.put(&self.osd_epoch_barrier);
        e.u64(self.oldest_flush_tid);
        e.u32(self.caller_uid);

        e.u32(self.caller_gid);
        e.put(&self.layout.namespace);
        e.put(&self.btime);
        e.u64(self.change_attr);
        e.put(&self.flags);
        e.put(&self.dir_entries.unwrap_or((-1, -1)));
        (e.finish(), xattrs, Bytes::new())
    }

    fn decode_parts(msg: &Message) -> Result<Self, DencError> {
        let mut d = Decoder::new(&msg.front);
        let version = msg.header.version;
        let mut m =
            MClientCaps { op: d.get()?, ino: d.get()?, inline_version: INLINE_NONE, ..Self::default() };
        (m.realm, m.cap_id, m.seq, m.issue_seq) = (d.get()?, d.u64()?, d.u32()?, d.u32()?);
        (m.caps, m.wanted, m.dirty, m.mseq) = (d.get()?, d.get()?, d.get()?, d.u32()?);
        m.snap_follows = d.get()?;

        let snap_trace_len = d.u32()? as usize;
        (m.uid, m.gid, m.mode, m.nlink) = (d.u32()?, d.u32()?, d.get()?, d.u32()?);
        if d.u32()? != 0 {
            m.xattrs = Some(denc::from_bytes(&msg.middle)?);
        }

        m.xattr_version = d.u64()?;
        let mut layout = Layout::NONE;
        if m.op == CapOp::Export {
            m.peer = d.clone().get()?;
            d.skip(Self::BODY_SIZE)?;
        } else {
            (m.size, m.max_size, m.truncate_size, m.truncate_seq) = (d.u64()?, d.u64()?, d.u64()?, d.u32()?);
            (m.mtime, m.atime, m.ctime) = (d.get()?, d.get()?, d.get()?);
            (layout, m.time_warp_seq) = (Layout::decode_legacy(&mut d)?, d.u32()?);
        }

        m.snap_trace = d.take(snap_trace_len)?;
        if version >= 2 {
            d.sub("file locks")?;
        }

        if version >= 3 && m.op == CapOp::Import {
            m.peer = d.get()?;
        }

        if version >= 4 {
            (m.inline_version, m.inline_data) = d.get()?;
        }

        if version >= 5 {
            m.osd_epoch_barrier = d.get()?;
        }

        if version >= 6 {
            m.oldest_flush_tid = d.u64()?;
        }

        if version >= 7 {
            (m.caller_uid, m.caller_gid) = d.get()?;
        }

        if version >= 8 {
            layout.namespace = d.get()?;
        }

        if version >= 9 {
            (m.btime, m.change_attr) = d.get()?;
        }

        if version >= 10 {
            m.flags = d.get()?;
        }

        if version >= 11 {
            m.dir_entries = Some(d.get()?).filter(|entries| *entries != (-1, -1));
        }
        *Arc::make_mut(&mut m.layout) = layout;
        Ok(m)
    }
}
