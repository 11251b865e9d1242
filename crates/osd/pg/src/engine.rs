//! [`OpEngine`]: the trait by which a PG runs clients' operations without knowing their meaning.
//!
//! The PG orders operations, replicates their transactions and remembers their answers. The engine turns one
//! operation into a transaction and answers. Outside of tests the engine is crate `osd-ops` (see
//! [`crate::ops`]).

use crate::api::{ClientOp, PgEffect, SessionId};
use crate::info::PgCounters;
use crate::log::LogEntry;
use crate::missing::Missing;
use bytes::Bytes;
use objstore::{CollId, ObjectStore, Transaction};
use osd_ops::watch::WatchOrigin;
use osd_ops::{CopyRequest, CopyResult, Limits, ObjectInfo, WatchEffect};
use std::collections::BTreeSet;
use types::{EVersion, EntityAddr, Epoch, Errno, HObject, SnapId, SpgId, Utime};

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
    /// The PG.
    pub pgid: SpgId,
    /// This copy leads, so it keeps the watches.
    pub is_primary: bool,
    /// Its collection.
    pub coll: CollId,
    /// The store.
    pub store: &'a dyn ObjectStore,
    /// The time.
    pub now: Utime,
    /// The monotonic clock, as [`OpEngine::tick`] and the engine's other calls get it.
    pub uptime: Utime,
    /// Map epoch.
    pub epoch: Epoch,
    /// The version that the op's first log entry will have; further ones count up.
    pub at_version: EVersion,
    /// The PG's newest user version.
    pub last_user_version: u64,
    /// Objects that are not here (yet): listings name them all the same.
    pub missing: &'a Missing,
    /// What the last scrub found.
    pub scrub_findings: Option<&'a osd_ops::inconsistent::Findings>,
    /// Snapshots that the map says are removed: not cloned for.
    pub removed_snaps: &'a BTreeSet<SnapId>,
    /// The pool's own snapshots, descending (for ops without a snap context).
    pub pool_snaps: &'a [SnapId],
    /// The pool's snap_seq.
    pub pool_snap_seq: SnapId,
    /// Number of PGs of the pool (listing cursors).
    pub pg_num: u32,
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
    /// One entry per object changed, versions ascending from `at_version`; reqid, return code are filled in
    /// by the PG.
    pub entries: Vec<LogEntry>,
    /// Members get the entries without `txn`, and recover the objects.
    pub log_only: bool,
    /// Counters to add.
    pub delta: PgCounters,
    /// To be passed to [`OpEngine::committed`] when all copies have the change (watches, notifies). For an op
    /// without a transaction: at once.
    pub after_commit: Option<Box<WatchEffects>>,
    /// Notify ids that it has given out, for [`OpEngine::use_notify_ids`].
    pub notify_ids: u64,
    /// The local copy of this object is damaged: repair it, then try again.
    pub corrupt: Option<HObject>,
    /// A write that failed or changed nothing: its answer is to be remembered in the log all the same, or a
    /// resent one could do what the first did not.
    pub log_answer: bool,
    /// Contents to fetch before the op can run; when not empty nothing else here is valid.
    pub copy_from: Vec<CopyRequest>,
    /// The stored object has watches that the engine does not know: [`OpEngine::load_watches`], then execute
    /// the op again. Nothing else here is valid.
    pub unknown_watches: Option<Box<ObjectInfo>>,
    /// The cluster is full and the client can wait for the next map: no answer.
    pub drop_silently: bool,
}

/// Turns ops into transactions. One per PG: it owns the PG's watches.
pub trait OpEngine {
    /// Limits of requests have changed.
    fn set_limits(&mut self, limits: &Limits);
    /// How to order an op, or the errno that answers it. Looks at the codes and class method flags only.
    fn classify(&self, op: &ClientOp) -> Result<OpClass, Errno>;
    /// Interprets an op. It changes nothing, so its outcome may be thrown away.
    fn execute(&self, op: &ClientOp, ctx: &mut ExecCtx<'_>) -> Outcome;
    /// An [`Outcome`] counts: its notify ids are not given out again.
    fn use_notify_ids(&mut self, count: u64);
    /// Learns the watches of a stored object. Those of blocklisted clients expire.
    fn load_watches(&mut self, head: &HObject, info: &ObjectInfo, ctx: &mut ExecCtx<'_>);
    /// The change of an [`Outcome`] with this `after_commit` is durable everywhere.
    fn committed(&mut self, after_commit: WatchEffects, now: Utime, out: &mut Vec<PgEffect>);
    /// The PG became active as primary (true), or is so no more (false): load or drop watch state.
    fn set_active(&mut self, active: bool, ctx: &mut ExecCtx<'_>);
    /// A session ended.
    fn session_reset(&mut self, session: SessionId, now: Utime);
    /// Time passes: watch and notify timeouts. Objects whose watches expired are returned for
    /// [`OpEngine::expire_watches`].
    fn tick(&mut self, now: Utime, out: &mut Vec<PgEffect>) -> Vec<HObject>;
    /// The watches of blocklisted clients expire. Answers as [`OpEngine::tick`].
    fn expire_blocklisted(&mut self, ctx: &mut ExecCtx<'_>) -> Vec<HObject>;
    /// True when the stored object has watches that have expired.
    fn has_expired(&self, head: &HObject) -> bool;
    /// The change that takes expired watches off an object; `None` when there is nothing to do.
    fn expire_watches(&self, oid: &HObject, ctx: &mut ExecCtx<'_>) -> Option<Outcome>;
    /// The outcome of [`OpEngine::expire_watches`] counts.
    fn forget_expired(&mut self, head: &HObject);
    /// Version of a stored object, from its attributes (`None`: absent or unreadable).
    fn object_version(&self, store: &dyn ObjectStore, coll: CollId, oid: &HObject) -> Option<EVersion>;
    /// Further changes when a recovered object replaces what is there, or it is removed (index entries of
    /// clones): `snaps` are those that the clone is held by, empty when it goes.
    fn recovered(
        &self,
        store: &dyn ObjectStore,
        coll: CollId,
        oid: &HObject,
        snaps: &[SnapId],
        txn: &mut Transaction,
    );
    /// The snapshots that hold a stored clone, for [`OpEngine::recovered`] at another copy.
    fn clone_snaps(&self, store: &dyn ObjectStore, coll: CollId, oid: &HObject) -> Vec<SnapId>;
    /// Trims one clone for a removed snapshot; `None` when there is nothing to do for it.
    fn trim_snap(&mut self, clone: &HObject, ctx: &mut ExecCtx<'_>) -> Option<Outcome>;
    /// Clones that mention `snap`, a few at a time.
    fn clones_of(&self, snap: SnapId, max: usize, store: &dyn ObjectStore, coll: CollId) -> Vec<HObject>;
}
