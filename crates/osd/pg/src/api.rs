//! The types at the border of a PG: [`PgEvent`] goes in, [`PgEffect`] comes out, [`PgCtx`] is lent for each
//! call, and [`ClientOp`] is a client's request.

use crate::budget::{Budget, BudgetRequest};
use crate::jobs::scrub::{ScrubEvent, Scrubs};
use crate::lease::Leases;
use crate::map::{ClusterMap, Member};
use crate::msg::PgMsg;
use crate::reservations::Reservations;
use crate::space::SpaceReservations;
use bytes::Bytes;
use levels::StorageLevel;
use messages::OsdOp;
use objstore::{CommitToken, ObjectStore};
use osd_ops::{CopyRequest, CopyResult};
use std::sync::Arc;
use std::time::Duration;
use types::{EVersion, EntityAddr, Epoch, HObject, OsdId, ReqId, SnapContext, SpgId, Utime};

/// A client session, as osd-core numbers them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct SessionId(pub u64);

/// Flags of a whole op (`CEPH_OSD_FLAG_*`).
pub mod op_flags {
    /// Ack wanted (legacy).
    pub const ACK: u32 = 0x0001;
    /// Durable ack wanted.
    pub const ONDISK: u32 = 0x0004;
    /// A resend.
    pub const RETRY: u32 = 0x0008;
    pub const READ: u32 = 0x0010;
    pub const WRITE: u32 = 0x0020;
    /// Reads are ordered behind writes and the reverse.
    pub const RWORDERED: u32 = 0x4000;
    /// Try in spite of full flags.
    pub const FULL_TRY: u32 = 0x80_0000;
    /// Go on in spite of full flags.
    pub const FULL_FORCE: u32 = 0x100_0000;
    /// Keep per-op results of writes.
    pub const RETURNVEC: u32 = 0x400_0000;
    /// The client accepts a read from any replica.
    pub const BALANCE_READS: u32 = 0x0100;
    /// The same, for the nearest.
    pub const LOCALIZE_READS: u32 = 0x2000;
}

/// One client request, decoded and authorised: what osd-core makes of an `MOSDOp`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClientOp {
    /// Session to answer on.
    pub session: SessionId,
    /// Transaction id of the message.
    pub tid: u64,
    /// Identity for dedup: entity, tid and incarnation.
    pub reqid: ReqId,
    /// The client's address (watchers are listed by it).
    pub addr: EntityAddr,
    /// The client's feature bits.
    pub features: u64,
    /// The object: head or the snapshot that is read, with its hash.
    pub oid: HObject,
    /// Epoch of the client's map.
    pub epoch: Epoch,
    /// `CEPH_OSD_FLAG_*`.
    pub flags: u32,
    /// The client's clock.
    pub mtime: Utime,
    /// Snap context of a write.
    pub snapc: SnapContext,
    /// Attempt number (`retry_attempt`), for the reply.
    pub retry_attempt: i32,
    pub ops: Vec<OsdOp>,
}

impl ClientOp {
    /// Any copy may answer, not the primary alone.
    pub fn accepts_any_copy(&self) -> bool {
        self.flags & (op_flags::BALANCE_READS | op_flags::LOCALIZE_READS) != 0
            && self.flags & op_flags::WRITE == 0
    }
}

/// The answer to a [`ClientOp`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClientReply {
    /// The request, whose ids the reply repeats.
    pub op: Arc<ClientOp>,
    /// 0 or a positive result, or a negated errno.
    pub result: i32,
    /// Per-op result and output, one per op.
    pub outputs: Vec<(i32, Bytes)>,
    /// `replay_version`.
    pub version: EVersion,
    pub user_version: u64,
    /// Epoch of the map that the PG is on.
    pub epoch: Epoch,
    /// ACK | ONDISK for durable writes.
    pub flags: u32,
}

/// Something that happens to a PG.
#[allow(clippy::large_enum_variant)] // moved once or twice; a box would cost an allocation per message
#[derive(Clone)]
pub enum PgEvent {
    /// The next map. Maps come in order; gaps (maps the OSD could not get) are survived pessimistically.
    AdvMap(Arc<dyn ClusterMap>),
    /// The OSD has taken in all maps it has and is up in the last one: act on it.
    ActMap,
    /// Another copy speaks. osd-core has checked that `from` is who the map says (address of the
    /// session).
    Message { from: Member, epoch: Epoch, msg: PgMsg },
    /// A client asks; caps are checked.
    ClientOp(Arc<ClientOp>),
    /// A client session ended: its watches go "disconnected", its waiting ops are dropped.
    SessionReset(SessionId),
    /// The OSD has sent this session a backoff for the PG: its waiting ops are dropped.
    BackedOff(SessionId),
    /// A transaction of ours is durable.
    Committed(CommitToken),
    /// The operator gives up the unfound objects. [`crate::Pg::marked_lost`] tells how that ends.
    MarkUnfoundLost(crate::lost::state::LostMode),
    /// Time passes (about once a second): watch timeouts, trimming.
    Tick,
    /// Since [`PgEffect::NeedLease`] some OSD has granted us a lease, or an old one may have ended.
    LeaseRenewed,
    /// There may be space for what waits since [`PgEffect::NeedSpace`].
    SpaceReserved,
    /// An [`objstore::Fetch`] of this PG's collection is no longer pending.
    Fetched,
    /// Background jobs may go on after [`PgEffect::NeedBudget`].
    BudgetRefilled,
    /// This PG has gained or lost a slot ([`Reservations::next_changed`]).
    ReservationChanged,
    /// An operator's request to recover or backfill this PG before others.
    Force {
        /// `FORCED_RECOVERY`, `FORCED_BACKFILL` or both, of [`crate::state`].
        bits: u64,
        /// False takes the order back.
        on: bool,
    },
    /// The contents that a [`PgEffect::CopyFrom`] asked for; none when the client is gone and the op with it.
    Copied {
        /// The op that waits for them.
        op: Arc<ClientOp>,
        /// One for each request.
        results: Vec<CopyResult>,
    },
    /// For the PG's scrub.
    Scrub(ScrubEvent),
    /// The OSD's store is an old copy of the one that it last ran on. This comes before the first `ActMap`.
    StoreOutdated,
}

impl PgEvent {
    /// True for a client's request, also when its primary replicates it.
    pub(crate) fn is_for_a_client(&self) -> bool {
        match self {
            PgEvent::ClientOp(_) => true,
            PgEvent::Message { msg: PgMsg::RepOp(r), .. } => {
                r.entries.last().is_some_and(|e| e.reqid != ReqId::default())
            }
            PgEvent::Message { msg: PgMsg::ShardRead(r), .. } => r.for_client,
            _ => false,
        }
    }
}

/// A command of a PG to its surroundings. Effects are executed in order.
#[allow(clippy::large_enum_variant)] // moved once or twice; a box would cost an allocation per message
#[derive(Clone, Debug, PartialEq)]
pub enum PgEffect {
    /// To another copy, over an ordered, lossless session. Sent with our map epoch.
    SendToPeer {
        /// The receiver.
        peer: Member,
        /// Our map epoch when it was said.
        epoch: Epoch,
        msg: PgMsg,
    },
    /// As [`PgEffect::SendToPeer`], to several replicas: a change goes to all members.
    SendToPeers {
        /// The receivers.
        peers: Vec<Member>,
        /// Our map epoch when it was said.
        epoch: Epoch,
        msg: PgMsg,
    },
    /// To the client that asked.
    ReplyClient(ClientReply),
    /// Another shard on this OSD leads now. Not all clients notice that, so that one must get the request.
    Redirect(Arc<ClientOp>),
    /// A `watch_notify` message to a watcher or notifier.
    WatchNotify {
        session: SessionId,
        /// The message's fields.
        notify: WatchNotify,
    },
    /// The op needs other objects' contents: fetch them, then answer with [`PgEvent::Copied`].
    CopyFrom {
        /// The op, which keeps its place.
        op: Arc<ClientOp>,
        /// The contents that it needs.
        requests: Vec<CopyRequest>,
    },
    /// Clients wait because these OSDs' leases have ended: ping them, then say [`PgEvent::LeaseRenewed`].
    NeedLease(Vec<OsdId>),
    /// Changes wait for space, here or at members (who are in [`SpaceReservations::questions`]): say
    /// [`PgEvent::SpaceReserved`] when some is reserved.
    NeedSpace,
    /// A background job waits for the I/O budget: give it to [`Budget::enqueue`].
    NeedBudget(BudgetRequest),
    /// The monitors must record that we are alive in this epoch before we can activate (`osd_alive`).
    RequestUpThru(Epoch),
    /// The monitors should let these OSDs act for the PG; empty withdraws the request (`osd_pg_temp`).
    /// The PG repeats it with each tick, for as long as it wants that.
    RequestPgTemp {
        pgid: types::PgId,
        /// Wanted acting set.
        osds: Vec<OsdId>,
    },
    /// [`crate::Pg::status`] has changed and should be reported.
    StatsDirty,
    /// The monitors may be told that this pool's creating PG is created (`osd_pg_created`).
    Created(types::PgId),
    /// The copy is gone (its collection is queued for removal): drop the [`crate::Pg`] when the token
    /// commits.
    Gone(SpgId),
    /// This copy has missed a part of its primary's log, for the reason given. It needs a new interval.
    LogHole(String),
    /// The store failed in a way that only a restart cures.
    StoreFailed(String),
    /// For the cluster log, at its lowest priority.
    ClusterDebug(String),
    /// For the cluster log.
    ClusterLog {
        /// An error, or a warning.
        error: bool,
        text: String,
    },
}

/// Fields of a `watch_notify` message (41).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct WatchNotify {
    /// 1 notify, 2 complete, 3 disconnect.
    pub opcode: u8,
    /// The watcher's cookie.
    pub cookie: u64,
    /// Object version.
    pub version: u64,
    pub notify_id: u64,
    /// Payload, or the collected replies.
    pub payload: Bytes,
    /// 0 or a negated errno.
    pub return_code: i32,
    /// The client that notified.
    pub notifier_gid: u64,
}

/// The context that a PG borrows for one event.
pub struct PgCtx<'a> {
    pub now: Utime,
    /// The monotonic clock: what leases are counted by.
    pub mono: Duration,
    /// Leases of the OSD, shared by its PGs.
    pub leases: &'a mut Leases,
    /// Space reservations, shared by its PGs.
    pub space: &'a mut SpaceReservations,
    /// The I/O budget of background jobs, shared by its PGs.
    pub budget: &'a mut Budget,
    /// The slots for recovery and backfill, shared by its PGs.
    pub reservations: &'a mut Reservations,
    /// Options, slots and timers of scrubs, shared by its PGs.
    pub scrubs: &'a mut Scrubs,
    /// The local store, shared by all PGs of the OSD.
    pub store: &'a mut dyn ObjectStore,
    /// Where commit tokens come from: the OSD's counter, one up for each queued transaction.
    pub next_token: &'a mut u64,
    /// Random bits.
    pub random: &'a mut dyn FnMut() -> u64,
    /// Its effects, in order.
    pub out: &'a mut Vec<PgEffect>,
}

impl PgCtx<'_> {
    /// The monotonic clock for the timeouts of watches, which must not end when the wall clock is set.
    pub(crate) fn uptime(&self) -> Utime {
        Utime::ZERO + self.mono
    }

    /// The format level in use: a PG sends and stores nothing of a newer one.
    pub fn level(&self) -> StorageLevel {
        self.store.level()
    }
}

/// Knobs, with Ceph's option names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PgConfig {
    /// `osd_min_pg_log_entries`: a clean PG's log is trimmed to this.
    pub min_log_entries: usize,
    /// `osd_max_pg_log_entries`: a degraded PG's log may grow to this.
    pub max_log_entries: usize,
    /// `osd_pg_log_dups_tracked`: requests remembered, entries included.
    pub dups_tracked: usize,
    /// Families per backfill scan (`osd_backfill_scan_max`).
    pub backfill_scan_max: u32,
    /// Objects in one transaction of a copy's removal.
    pub removal_step: usize,
    /// The messenger's limit for the front of a message.
    pub front_bytes_max: usize,
    /// The messenger's limit for the data part of a message.
    pub data_bytes_max: usize,
    /// Bytes in one piece of an object, unless that is a single omap value or the object's xattrs.
    pub piece_bytes_max: u64,
    /// Ranges of an object that a partial recovery keeps apart. Beyond that, the nearest ones are joined.
    pub dirty_ranges_max: usize,
    /// Bytes of objects' names in one message of backfill. A scan adds the rest of its last family.
    pub listing_bytes_max: usize,
    /// Snapshots that are stored as purged at once.
    pub snap_trim_batch: usize,
    /// Only so many snapshots at the start of the map's queue are trimmed. It bounds `purged_snaps`.
    pub snap_trim_window: usize,
    /// A bug to show that the cluster tests see it.
    #[cfg(feature = "planted")]
    pub planted: Option<Planted>,
}

/// Bugs that the cluster tests must see (feature `planted`, tests only).
#[cfg(feature = "planted")]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Planted {
    AnswerBeforeAll,
    ReadUndurable,
    ScrubIgnoresWrites,
    RepairSkipsMembers,
    ForgetPastIntervals,
    SkipUpThru,
    ForgetResends,
    LostWithoutProbing,
    MemberIgnoresLost,
    KeepOldIncarnation,
    IgnoreMinSize,
    SpeakOfUndurable,
    NewestLogWins,
    ChangeWhileCopying,
    ForgetBackfillStart,
    NoFlush,
    StaleCommitCounts,
    ServeWithoutLease,
    NoWaitForLeases,
    ReplicaShowsUncommitted,
    ReplicaWithoutLease,
    NoWaitForReplicas,
    SplitForgetsRequests,
    SplitForgetsMissing,
    MergeForgetsRequests,
    MergeTrustsOldCopy,
    IgnoreReservations,
    LeakReservation,
    OvertakeFetch,
    FastReadPassesQueue,
    NoUndo,
    UndoDroppedEarly,
    UndoForgetsData,
    LongestShardLogWins,
    DeltaForgetsOldData,
    LogsIgnoreSpace,
    PeeredCountsAsStarted,
    LostOsdVouches,
    NewDiskVouches,
    OldDiskVouches,
    GapCountsAsIdle,
    SkipsKeptMaps,
    PurgesWhileUnfound,
    WaitsForDeadStandIn,
    DropsHeldMessages,
    ShortestShardLogWins,
    LeaseOutlastsDetector,
    RangesForgetTruncation,
    RangesOfNewestEntry,
}

impl PgConfig {
    /// The limits of the log, by the names of their options.
    pub fn log_options(&mut self) -> [(&'static str, &mut usize); 3] {
        [
            ("osd_min_pg_log_entries", &mut self.min_log_entries),
            ("osd_max_pg_log_entries", &mut self.max_log_entries),
            ("osd_pg_log_dups_tracked", &mut self.dups_tracked),
        ]
    }
}

impl Default for PgConfig {
    fn default() -> Self {
        PgConfig {
            min_log_entries: 250,
            max_log_entries: 10_000,
            dups_tracked: 3000,
            backfill_scan_max: 256,
            removal_step: 30,
            front_bytes_max: 64 << 20,
            data_bytes_max: 512 << 20,
            piece_bytes_max: 8 << 20,
            dirty_ranges_max: 256,
            listing_bytes_max: 1 << 20,
            snap_trim_batch: 256,
            snap_trim_window: 10_000,
            #[cfg(feature = "planted")]
            planted: None,
        }
    }
}
