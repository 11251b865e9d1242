//! [`MClientReconnect`]: a client tells a new MDS what it holds. Caps and file locks are stored nowhere else.

use super::filelock::FileLock;
use crate::caps::Caps;
use crate::ids::Ino;
use crate::macros::record;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use messages::{Message, Payload, kinds};
use types::SnapId;

/// A cap that a client holds (`cap_reconnect_t`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CapReconnect {
    pub ino: Ino,
    pub cap_id: u64,
    /// What the client wants.
    pub wanted: Caps,
    /// What it holds.
    pub issued: Caps,
    /// The realm in which it believes the inode to be.
    pub realm: Ino,
    /// Where `path` begins; none if the client knows no name.
    pub path_base: Ino,
    /// A path to the inode, which may be out of date.
    pub path: Bytes,
    /// Its locks on byte ranges.
    pub fcntl_locks: Vec<FileLock>,
    /// Its locks on the whole file.
    pub flock_locks: Vec<FileLock>,
    /// It has flushed everything up to this snapshot.
    pub snap_follows: SnapId,
}

impl CapReconnect {
    fn decode_fields(ino: Ino, d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let mut cap = CapReconnect { ino, path: d.get()?, cap_id: d.u64()?, ..Self::default() };
        (cap.wanted, cap.issued, cap.realm, cap.path_base) = (d.get()?, d.get()?, d.get()?, d.get()?);
        let mut locks = d.sub("file locks")?;
        if !locks.is_empty() {
            (cap.fcntl_locks, cap.flock_locks) = locks.get()?;
        }

        Ok(cap)
    }
}

impl Encode for CapReconnect {
    fn encode(&self, e: &mut Encoder) {
        e.put(&self.ino);
        e.versioned(2, 1, |e| {
            e.put(&self.path);
            e.u64(self.cap_id);
            e.put(&self.wanted);
            e.put(&self.issued);
            e.put(&self.realm);
            e.put(&self.path_base);

            e.length_prefixed(|e| {
                if !self.fcntl_locks.is_empty() || !self.flock_locks.is_empty() {
                    e.put(&(&self.fcntl_locks, &self.flock_locks));
                }
            });
            e.put(&self.snap_follows);
        });
    }
}

impl Decode for CapReconnect {
    const MIN_SIZE: usize = 54;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let ino = d.get()?;
        let (version, mut d) = d.open("cap_reconnect_t", 2)?;
        let cap = CapReconnect::decode_fields(ino, &mut d)?;
        Ok(CapReconnect { snap_follows: if version >= 2 { d.get()? } else { SnapId(0) }, ..cap })
    }
}

record! {
    /// A realm as a client knows it.
    #[derive(Copy)]
    RealmReconnect = "snaprealm_reconnect_t", 1/1 {
        ino: Ino,
        /// The last change of it that the client saw.
        seq: SnapId,
        parent: Ino,
    }
}

/// All that a client holds, or a part of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MClientReconnect {
    pub caps: Vec<CapReconnect>,
    pub realms: Vec<RealmReconnect>,
    /// Another part follows.
    pub more: bool,
}

impl Payload for MClientReconnect {
    const KIND: u16 = kinds::CLIENT_RECONNECT;
    const NAME: &'static str = "client_reconnect";
    const VERSION: u16 = 5;
    const COMPAT: u16 = 4;

    fn encode_parts(&self, features: Features) -> (Bytes, Bytes, Bytes) {
        (Bytes::new(), Bytes::new(), denc::to_bytes(&((&self.caps, &self.realms), self.more), features))
    }

    fn decode_parts(msg: &Message) -> Result<Self, DencError> {
        let mut d = Decoder::new(&msg.data);
        let version = msg.header.version;
        let caps = match version {
            0 | 1 => return Err(DencError::TooOld { what: Self::NAME, version: version as u8, oldest: 2 }),
            2 => (0..d.u32()?)
                .map(|_| CapReconnect::decode_fields(d.get()?, &mut d))
                .collect::<Result<_, _>>()?,
            _ => d.get()?,
        };

        if version >= 4 {
            return Ok(MClientReconnect { caps, realms: d.get()?, more: version >= 5 && d.bool()? });
        }

        let mut realms = Vec::new();
        while !d.is_empty() {
            realms.push(RealmReconnect { ino: d.get()?, seq: d.get()?, parent: d.get()? });
        }

        Ok(MClientReconnect { caps, realms, more: false })
    }
}
