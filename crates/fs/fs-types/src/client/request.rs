//! [`MClientRequest`]: a client asks for an operation on the namespace.

use super::op::{Op, SetattrMask};
use crate::Metadata;
use crate::caps::Caps;
use crate::ids::Ino;
use crate::macros::{flags, record, repeat};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use messages::{Message, Payload, kinds};
use types::{Epoch, Utime};

/// Bytes of the union of arguments.
const ARGS_SIZE: usize = 56;
/// The same in a head without a version, which lacks the birth time.
const LEGACY_ARGS_SIZE: usize = 48;
/// Bytes of a head of version 3.
const HEAD_V3_SIZE: u32 = 118;
/// In place of a user or group: none is named.
const NO_ID: u32 = u32::MAX;

flags! {
    /// Flags of a request.
    #[derive(Debug)]
    RequestFlags(u32) {
        /// An earlier MDS gave it an unsafe reply.
        REPLAY = 1,
        /// The reply should have the name, not only the inode.
        WANT_DENTRY = 2,
        /// The client did not wait for it.
        ASYNC = 4,
    }
}

record! {
    /// A client gives up caps and perhaps a lease with a request, because the request would revoke them.
    Release {
        /// The inode; for a lease its directory.
        ino: Ino,
        cap_id: u64,
        /// What the client keeps.
        caps: Caps,
        /// What it wants.
        wanted: Caps,
        /// The last grant that it saw.
        seq: u32,
        /// The last grant that it saw in a reply.
        issue_seq: u32,
        /// The cap's count of migrations.
        mseq: u32,
        /// The lease's number.
        name_seq: u32,
        /// The name whose lease it gives up; empty for none.
        name: Bytes,
    }

    /// The data of a mksnap.
    SnapPayload = "SnapPayload", 1/1 {
        /// What to note with the snapshot.
        metadata: Metadata,
    }
}

/// A path from an inode (`filepath`). Some operations put a plain string here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FilePath {
    /// Where it begins.
    pub ino: Ino,
    /// Names with slashes between them.
    pub path: Bytes,
}

impl FilePath {
    /// A path from `ino`.
    pub fn new(ino: Ino, path: impl Into<Bytes>) -> FilePath {
        FilePath { ino, path: path.into() }
    }

    /// Its names. An empty one stands for `.snap`, and the next is a snapshot's.
    pub fn components(&self) -> impl DoubleEndedIterator<Item = &[u8]> + Clone {
        let path = self.path.strip_suffix(b"/").unwrap_or(&self.path);
        path.split(|b| *b == b'/').filter(|_| !self.path.is_empty())
    }
}

impl Encode for FilePath {
    fn encode(&self, e: &mut Encoder) {
        e.u8(1);
        e.put(&self.ino);
        e.put(&self.path);
    }
}

impl Decode for FilePath {
    const MIN_SIZE: usize = 13;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        d.skip(1)?;
        Ok(FilePath { ino: d.get()?, path: d.get()? })
    }
}

/// A request. All heads are read. The one that every MDS since 12.2 reads is written, unless there is an
/// owner.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MClientRequest {
    /// What it asks for.
    pub op: Op,
    /// The client has the safe replies to all changes below this id.
    pub oldest_client_tid: u64,
    /// The client's MDS map.
    pub mdsmap_epoch: Epoch,
    pub flags: RequestFlags,
    /// How often it was sent before.
    pub num_retry: u32,
    /// The calling user.
    pub caller_uid: u32,
    /// That user's group.
    pub caller_gid: u32,
    /// That user's other groups.
    pub caller_gids: Vec<u64>,
    /// The user and group of a new inode. Through an idmapped mount they are not the caller's.
    pub owner: Option<(u32, u32)>,
    /// For a replay or an asynchronous create: the number of the new inode.
    pub ino: Ino,
    /// What it works on.
    pub path: FilePath,
    /// A second path, or a string: see [`Op`].
    pub path2: FilePath,
    /// Caps and leases that the client gives up with it.
    pub releases: Vec<Release>,
    /// The client's time, which new ctimes take; zero from very old clients.
    pub stamp: Utime,
    /// A second form of the new name, for encryption.
    pub alternate_name: Bytes,
    /// An xattr's value, a [`SnapPayload`], or the encoded xattrs of a new inode.
    pub data: Bytes,
}

impl Payload for MClientRequest {
    const KIND: u16 = kinds::CLIENT_REQUEST;
    const NAME: &'static str = "client_request";
    const VERSION: u16 = 5;
    const COMPAT: u16 = 1;

    fn encode_parts(&self, features: Features) -> (Bytes, Bytes, Bytes) {
        let mut e = Encoder::with_capacity(features, 256);
        let releases = &self.releases[..self.releases.len().min(u16::MAX.into())];
        e.u16(if self.owner.is_some() { 3 } else { 1 });
        e.u64(self.oldest_client_tid);
        e.put(&self.mdsmap_epoch);
        e.put(&self.flags);

        e.u8(self.num_retry.try_into().unwrap_or(u8::MAX));
        e.u8(0); // forwards
        e.u16(releases.len() as u16);
        e.u32(self.op.code());
        e.u32(self.caller_uid);
        e.u32(self.caller_gid);
        e.put(&self.ino);

        let args = e.len();
        self.op.encode_args(&mut e);
        e.raw(&[0; ARGS_SIZE][e.len() - args..]);

        if let Some(owner) = self.owner {
            e.u32(self.num_retry);
            e.u32(0); // forwards
            e.u32(HEAD_V3_SIZE);
            e.put(&owner);
        }

        e.put(&self.path);
        e.put(&self.path2);
        releases.iter().for_each(|release| e.put(release));
        e.put(&self.stamp);
        e.put(&self.caller_gids);
        e.put(&self.alternate_name);
        (e.finish(), Bytes::new(), self.data.clone())
    }

    fn decode_parts(msg: &Message) -> Result<Self, DencError> {
        let mut d = Decoder::new(&msg.front);
        let version = msg.header.version;
        let head_version = if version >= 4 { d.u16()? } else { 0 };
        let mut m = MClientRequest {
            oldest_client_tid: d.u64()?,
            mdsmap_epoch: d.get()?,
            flags: d.get()?,
            num_retry: d.u8()?.into(),
            data: msg.data.clone(),
            ..Self::default()
        };

        let _forwards = d.u8()?;
        let releases = d.u16()?;
        let code = d.u32()?;
        (m.caller_uid, m.caller_gid, m.ino) = (d.u32()?, d.u32()?, d.get()?);

        // A legacy setattr reads its birth time from the path behind it, and its mask then drops that.
        m.op = Op::decode_args(code, &mut d.clone())?;
        d.skip(if version >= 4 { ARGS_SIZE } else { LEGACY_ARGS_SIZE })?;

        match &mut m.op {
            Op::Setattr(args) if version < 4 => {
                (args.mask, args.btime) = (args.mask - SetattrMask::BTIME, Utime::ZERO);
            }
            Op::Setxattr(args) if version < 3 => args.osdmap_epoch = Epoch(0),
            _ => {}
        }

        if head_version >= 2 {
            (m.num_retry, _) = d.get::<(u32, u32)>()?;
        }

        if head_version >= 3 {
            // From here on the head has its length.
            let len = d.u32()? as usize;
            m.owner = Some(d.get::<(u32, u32)>()?).filter(|(uid, gid)| *uid != NO_ID && *gid != NO_ID);
            d.skip(len.saturating_sub(d.position()))?;
        }

        (m.path, m.path2, m.releases) = (d.get()?, d.get()?, repeat(&mut d, releases.into())?);
        if version >= 2 {
            m.stamp = d.get()?;
        }

        if version >= 4 {
            m.caller_gids = d.get()?;
        }

        if version >= 5 {
            m.alternate_name = d.get()?;
        }

        Ok(m)
    }
}
