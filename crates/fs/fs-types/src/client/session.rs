//! A session's life: opening, renewal, closing, and a gateway's reclaim of its predecessor's session.

use crate::Metadata;
use crate::macros::{codes, flags, payload, record};
use bytes::Bytes;
use denc::{Decoder, DencError, Encoder, Features};
use messages::{Message, Payload, kinds};
use types::mdsmap::FeatureBits;
use types::{AddrVec, Epoch, Utime};

/// The features that client and MDS tell each other when a session opens (`mds/cephfs_features.h`).
pub mod feature {
    use types::mdsmap::FeatureBits;

    /// Release 10.2.
    pub const JEWEL: usize = 5;
    /// Release 11.2.
    pub const KRAKEN: usize = 6;
    /// Release 12.2.
    pub const LUMINOUS: usize = 7;
    /// Release 13.2.
    pub const MIMIC: usize = 8;
    /// The parts of a reply are versioned.
    pub const REPLY_ENCODING: usize = 9;
    /// A session can be reclaimed.
    pub const RECLAIM_CLIENT: usize = 10;
    /// After a stale session, the client says again what it wants.
    pub const LAZY_CAP_WANTED: usize = 11;
    /// A reconnect may come in several messages.
    pub const MULTI_RECONNECT: usize = 12;
    /// The reply to a create can delegate inode numbers.
    pub const DELEG_INO: usize = 13;
    /// The client sends metrics.
    pub const METRIC_COLLECT: usize = 14;
    /// Names have a second form, for encryption.
    pub const ALTERNATE_NAME: usize = 15;
    /// The client understands the state of its session in a reject.
    pub const NOTIFY_SESSION_STATE: usize = 16;
    /// The MDS answers getvxattr.
    pub const OP_GETVXATTR: usize = 17;
    /// A request's head has 32 bits for the count of retries.
    pub const WIDE_RETRY_COUNT: usize = 18;
    /// Realms come with the time and the version of their `.snap`, in another encoding.
    pub const NEW_SNAPREALM_INFO: usize = 19;
    /// A request's head names the owner of a new inode, which an idmapped mount needs.
    pub const HAS_OWNER_UIDGID: usize = 20;
    /// The client checks opens that it does not send against [`super::CapAuth`]s.
    pub const MDS_AUTH_CAPS_CHECK: usize = 21;

    /// What our MDS always offers: all up to [`WIDE_RETRY_COUNT`], as 16.2.15 does.
    pub fn offered() -> FeatureBits {
        FeatureBits(vec![(2 << WIDE_RETRY_COUNT) - 1])
    }
}

codes! {
    /// The operation of a session message.
    SessionOp(u32) {
        /// The client asks for a session.
        RequestOpen = 0,
        /// It has one. Also the answer to a reconnect.
        Open = 1,
        /// The client asks to end it.
        RequestClose = 2,
        /// It has ended.
        Close = 3,
        /// The client is alive.
        RequestRenewCaps = 4,
        /// The answer, with the same `seq`.
        RenewCaps = 5,
        /// The client's caps and leases have expired.
        Stale = 6,
        /// The client should keep at most `max_caps`.
        RecallState = 7,
        /// The client should answer when it has handled all before this.
        FlushMsg = 8,
        /// That answer.
        FlushMsgAck = 9,
        /// The file system is read-only now.
        ForceReadOnly = 10,
        /// The session is refused; the metadata's `error_string` says why.
        Reject = 11,
        /// The client waits for safe replies.
        RequestFlushMdlog = 12,
    }
}

flags! {
    /// Flags of a session message.
    #[derive(Debug)]
    SessionFlags(u32) {
        /// The client was rejected because it is on the blocklist.
        BLOCKLISTED = 1,
    }
}

record! {
    /// The metrics that a side knows (`metric_spec_t`).
    MetricSpec = "metric_spec_t", 1/1 {
        /// One bit for each.
        flags: FeatureBits,
    }

    /// What one side of a session says of itself (`client_metadata_t`).
    ClientMetadata = "client_metadata_t", 3/1 {
        /// `root`, `entity_id`, `hostname` and others.
        entries: Metadata,
        /// Its bits of [`feature`].
        features: FeatureBits = since 2,
        metrics: MetricSpec = since 3,
    }

    /// Whom and what a grant covers (`MDSCapMatch`).
    CapMatch = "MDSCapMatch", 1/1 {
        /// The user; -1 for any.
        uid: i64,
        /// The caller must be in one of these groups, if there are any.
        gids: Vec<u32>,
        /// The directory, without a slash in front; empty for any.
        path: String,
        /// The file system; empty for any.
        fs_name: String,
        /// User 0 and group 0 may not write.
        root_squash: bool,
    }

    /// A grant of the client's key, for the client to check (`MDSCapAuth`). The last that matches decides.
    CapAuth = "MDSCapAuth", 1/1 {
        /// Whom and what it covers.
        scope: CapMatch,
        /// It allows reading.
        readable: bool,
        /// It allows writing.
        writeable: bool,
    }
}

impl ClientMetadata {
    /// One entry.
    pub fn get(&self, key: &str) -> Option<&[u8]> {
        self.entries.get(key.as_bytes()).map(|value| &value[..])
    }

    /// Adds or replaces an entry.
    pub fn set(&mut self, key: &'static str, value: impl Into<Bytes>) {
        self.entries.insert(key.into(), value.into());
    }
}

/// A step in a session's life.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MClientSession {
    pub op: SessionOp,
    /// For a renewal or a flush its number; else the count of messages that the MDS has pushed.
    pub seq: u64,
    /// Unused by today's clients.
    pub stamp: Utime,
    /// For a recall: how many caps the client may keep.
    pub max_caps: u32,
    /// Unused by today's clients.
    pub max_leases: u32,
    /// For an open or a reject: what the sender says of itself.
    pub metadata: ClientMetadata,
    /// For a reject. They are only sent together with metadata.
    pub flags: SessionFlags,
    /// For an open, to a client with [`feature::MDS_AUTH_CAPS_CHECK`]. They, too, need metadata.
    pub cap_auths: Vec<CapAuth>,
    /// The client has all safe replies below this id; 0 if it does not say. Read, never written.
    pub oldest_client_tid: u64,
}

impl MClientSession {
    /// A message without metadata.
    pub fn new(op: SessionOp, seq: u64) -> Self {
        MClientSession { op, seq, ..Self::default() }
    }
}

impl Payload for MClientSession {
    const KIND: u16 = kinds::CLIENT_SESSION;
    const NAME: &'static str = "client_session";
    const VERSION: u16 = 6;
    const COMPAT: u16 = 1;

    /// Old kernels refuse a message that is longer than its head.
    fn version(&self, _: Features) -> u16 {
        if self.metadata.entries.is_empty() && self.metadata.features.is_empty() {
            1
        } else if self.cap_auths.is_empty() {
            5
        } else {
            Self::VERSION
        }
    }

    fn encode_parts(&self, features: Features) -> (Bytes, Bytes, Bytes) {
        let mut e = Encoder::with_capacity(features, 28);
        e.put(&self.op);
        e.u64(self.seq);
        e.put(&self.stamp);
        e.u32(self.max_caps);
        e.u32(self.max_leases);

        if self.version(features) > 1 {
            e.put(&self.metadata.entries);
            e.put(&self.metadata.features);
            e.put(&self.metadata.metrics);
            e.put(&self.flags);
        }

        if self.version(features) > 5 {
            e.put(&self.cap_auths);
        }

        (e.finish(), Bytes::new(), Bytes::new())
    }

    fn decode_parts(msg: &Message) -> Result<Self, DencError> {
        let mut d = Decoder::new(&msg.front);
        let version = msg.header.version;
        let mut m = MClientSession::new(d.get()?, d.u64()?);
        (m.stamp, m.max_caps, m.max_leases) = (d.get()?, d.u32()?, d.u32()?);
        if version >= 2 {
            m.metadata.entries = d.get()?;
        }

        if version >= 3 {
            m.metadata.features = d.get()?;
        }

        if version >= 4 {
            m.metadata.metrics = d.get()?;
        }

        if version >= 5 {
            m.flags = d.get()?;
        }

        if version >= 6 {
            m.cap_auths = d.get()?;
        }

        if version >= 7 {
            m.oldest_client_tid = d.u64()?;
        }

        Ok(m)
    }
}

flags! {
    /// What a reclaim asks for.
    #[derive(Debug)]
    ReclaimFlags(u32) {
        /// End the old session, and keep nothing of it.
        RESET = 1,
        /// The reclaim is over. This message gets no answer.
        FINISH = 1 << 31,
    }
}

record! {
    /// A client takes over from the session that had this `uuid` in its metadata.
    MClientReclaim {
        /// The name that both use.
        uuid: Bytes,
        /// What it asks for.
        flags: ReclaimFlags,
    }

    /// The answer to a reclaim.
    MClientReclaimReply {
        /// 0, or a negative errno.
        result: i32,
        /// An OSD map that has the old client on its blocklist.
        epoch: Epoch,
        /// The old client's addresses.
        addrs: AddrVec,
    }
}
payload!(MClientReclaim = CLIENT_RECLAIM, "client_reclaim");
payload!(MClientReclaimReply = CLIENT_RECLAIM_REPLY, "client_reclaim_reply");
