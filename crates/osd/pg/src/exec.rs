//! What a PG gives its [`Engine`](crate::engine::Engine) to run an operation, and what it gets back.

use crate::api::PgConfig;
use crate::info::PgCounters;
use crate::log::{LogEntry, PgLog};
use crate::map::PoolView;
use crate::missing::Missing;
use bytes::Bytes;
use objstore::{CollId, ObjectStore, Transaction, TxnOp};
use osd_ops::watch::WatchOrigin;
use osd_ops::{CopyRequest, CopyResult, ObjectInfo, WatchEffect};
use types::interval_set::IntervalSet;
use types::{EVersion, EntityAddr, Epoch, Errno, HObject, SpgId, Utime};

/// How an op must be ordered.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct OpClass {
    /// Needs a transaction, full checks, a log entry.
    pub writes: bool,
    /// Reads the object.
    pub reads: bool,
    /// Names no object: lists the PG.
    pub pg_op: bool,
    /// Frees space (only deletes): allowed when full.
    pub frees_space: bool,
    /// Only reads, and needs no order with others that do.
    pub plain_read: bool,
    /// Reads the source of a copy-from.
    pub copy_source: bool,
}

/// Everything that the engine may look at while it runs an op.
pub struct ExecCtx<'a> {
    pub cfg: &'a PgConfig,
    pub pgid: SpgId,
    /// This copy leads, so it keeps the watches.
    pub is_primary: bool,
    pub coll: CollId,
    pub store: &'a dyn ObjectStore,
    pub now: Utime,
    /// The monotonic clock, as `Engine::tick` and the engine's other calls get it.
    pub uptime: Utime,
    /// Map epoch.
    pub epoch: Epoch,
    /// The version that the op's first log entry will have; further ones count up.
    pub at_version: EVersion,
    /// The PG's newest user version.
    pub last_user_version: u64,
    /// Objects that are not here (yet): listings name them all the same.
    pub missing: &'a Missing,
    pub log: &'a PgLog,
    /// When the PG was created, or began anew from a partial copy.
    pub epoch_created: Epoch,
    /// What the last scrub found.
    pub scrub_findings: Option<&'a osd_ops::inconsistent::Findings>,
    /// Snapshots that the map says are removed: not cloned for.
    pub removed_snaps: &'a IntervalSet,
    pub pool: &'a PoolView,
    /// Random bits.
    pub random: &'a mut dyn FnMut() -> u64,
    /// Why growth is refused, if it is: ENOSPC or EDQUOT.
    pub full: Option<Errno>,
    /// The map's blocklist.
    pub blocklisted: &'a dyn Fn(&EntityAddr) -> bool,
    /// Contents of other objects that an earlier execution of the op asked for.
    pub copies: Vec<CopyResult>,
}

/// What an op does to watches and notifies, once all that it saw or changed is durable.
#[derive(Clone, Debug)]
pub struct WatchEffects {
    pub(crate) oid: HObject,
    pub(crate) version: u64,
    pub(crate) origin: WatchOrigin,
    pub(crate) effects: Vec<WatchEffect>,
}

/// The outcome of an op.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// 0 or more, or a negated errno.
    pub result: i32,
    /// Per-op results and outputs.
    pub outputs: Vec<(i32, Bytes)>,
    /// User version for the reply (of the object that was read, or the new one).
    pub user_version: u64,
    /// Object changes. Empty with an error.
    pub txn: Transaction,
    /// In an erasure coded pool: the changes of data, by shard. They follow `txn`, which has none then.
    pub shard_ops: Vec<Vec<TxnOp>>,
    /// One entry per object changed, versions ascending from `at_version`; reqid, return code are filled in
    /// by the PG.
    pub entries: Vec<LogEntry>,
    /// Members get the entries without `txn`, and recover the objects.
    pub log_only: bool,
    /// Counters to add.
    pub delta: PgCounters,
    /// To be passed to `Engine::committed` when all copies have the change (watches, notifies). For an op
    /// without a transaction: at once.
    pub after_commit: Option<Box<WatchEffects>>,
    /// Notify ids that it has given out, for `Engine::use_notify_ids`.
    pub notify_ids: u64,
    /// The local copy of this object is damaged: repair it, then try again.
    pub corrupt: Option<HObject>,
    /// A write that failed or changed nothing: its answer is to be remembered in the log all the same, or a
    /// resent one could do what the first did not.
    pub log_answer: bool,
    /// Contents to fetch before the op can run; when not empty nothing else here is valid.
    pub copy_from: Vec<CopyRequest>,
    /// The stored object has watches that the engine does not know: `Engine::load_watches`, then execute
    /// the op again. Nothing else here is valid.
    pub unknown_watches: Option<Box<ObjectInfo>>,
    /// The cluster is full and the client can wait for the next map: no answer.
    pub drop_silently: bool,
}
