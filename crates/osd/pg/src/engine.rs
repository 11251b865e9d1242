//! [`Engine`]: runs clients' operations by crate `osd-ops`, and keeps the PG's watches.
//!
//! The PG orders operations, replicates their transactions and remembers their answers. The engine turns one
//! operation into a transaction and answers.

use crate::api::{ClientOp, PgEffect, SessionId, WatchNotify};
use crate::dirty::DirtyUnits;
use crate::exec::{ExecCtx, OpClass, Outcome, WatchEffects};
use crate::info::PgCounters;
use crate::log::{EntryKind, LogEntry};
use crate::map::PoolView;
use crate::message_size::check_change;
use bytes::Bytes;
use levels::StorageLevel;
use messages::{OpCode, OsdFlags};
use objstore::{CollId, ObjectStore, Transaction, TxnOp};
use osd_ops::info::OI_ATTR;
use osd_ops::pgls::{PgOpEnv, execute_pg_ops, pg_bounds};
use osd_ops::snap::SnapMapper;
use osd_ops::watch::{WatchOrigin, WatchOut, WatchRegistry};
use osd_ops::{ErasureEnv, Limits, LogKind, ObjectInfo, OpEnv, OpOutcome, PlainRead, PoolFull, WatchKey};
use std::collections::BTreeMap;
use std::rc::Rc;
use types::pool::flag as pool_flag;
use types::{EVersion, EntityAddr, Errno, HObject, OsdId, SnapContext, SnapId, Utime};

/// The engine of one PG.
pub(crate) struct Engine {
    limits: Limits,
    watches: WatchRegistry,
    /// Low part of notify ids; the epoch is the high part.
    notify_counter: u64,
    whoami: OsdId,
    expired: BTreeMap<HObject, Vec<WatchKey>>,
}

impl Engine {
    /// The engine of a PG on an OSD.
    pub fn new(whoami: OsdId, limits: Limits) -> Self {
        Engine { limits, watches: WatchRegistry::new(), notify_counter: 0, whoami, expired: BTreeMap::new() }
    }

    fn deliver(&mut self, outs: Vec<WatchOut>, out: &mut Vec<PgEffect>) {
        for o in outs {
            match o {
                WatchOut::Send { session, msg } => out.push(PgEffect::WatchNotify {
                    session: SessionId(session.0),
                    notify: WatchNotify {
                        opcode: msg.opcode,
                        cookie: msg.cookie,
                        version: msg.ver,
                        notify_id: msg.notify_id,
                        payload: if msg.opcode == osd_ops::watch::event::NOTIFY_COMPLETE {
                            msg.data
                        } else {
                            msg.payload
                        },
                        return_code: msg.return_code,
                        notifier_gid: msg.notifier_gid,
                    },
                }),
                WatchOut::Expire { oid, key } => self.expired.entry(oid).or_default().push(key),
            }
        }
    }

    /// Runs `f` on `oid` with the environment that `osd-ops` wants.
    fn with_env(
        &self,
        oid: &HObject,
        op: &ClientOp,
        ctx: &mut ExecCtx<'_>,
        (snapc, erasure): (&SnapContext, Option<ErasureEnv<'_>>),
        f: impl FnOnce(&mut OpEnv<'_>) -> OpOutcome,
    ) -> Outcome {
        let mut notify_id = u64::from(ctx.epoch.0) << 32 | self.notify_counter;
        let before = notify_id;
        let source = &mut *ctx.random;
        let mut random = |buf: &mut [u8]| {
            for chunk in buf.chunks_mut(8) {
                let bytes = source().to_le_bytes();
                chunk.copy_from_slice(&bytes[..chunk.len()]);
            }
        };

        let mut env = OpEnv {
            store: ctx.store,
            coll: ctx.coll,
            now: ctx.now,
            epoch: ctx.epoch,
            mtime: op.mtime,
            reqid: op.reqid,
            addr: op.addr,
            session: osd_ops::SessionId(op.session.0),
            client_features: op.features,
            msg_flags: OsdFlags(op.flags),
            snapid: op.oid.snap,
            snapc,
            at_version: ctx.at_version,
            last_user_version: ctx.last_user_version,
            full: match ctx.full {
                None => PoolFull::No,
                Some(Errno::EDQUOT) => PoolFull::Quota,
                Some(_) => PoolFull::NoSpace,
            },
            limits: &self.limits,
            watches: &self.watches,
            next_notify_id: &mut notify_id,
            random: &mut random,
            require_osd_release: types::Release::at(ctx.store.level()).number,
            min_compat_client: 0,
            copies: &ctx.copies,
            snap_mapper: true,
            erasure,
        };

        let o = f(&mut env);
        if !o.copy_from.is_empty() {
            return Outcome { copy_from: o.copy_from, ..Outcome::default() };
        }

        let user_version = o.user_version;
        let after_commit = (!o.watch.is_empty()).then(|| {
            let session = osd_ops::SessionId(op.session.0);
            let origin = WatchOrigin { session, who: op.reqid.name, addr: op.addr };
            Box::new(WatchEffects { oid: oid.head(), version: user_version, origin, effects: o.watch })
        });

        let entries = o.log.into_iter().map(|e| entry(e, &o.txn, ctx)).collect::<Vec<_>>();
        Outcome {
            result: o.result,
            outputs: o.ops.into_iter().map(|r| (r.rval, r.out)).collect(),
            user_version,
            txn: if entries.is_empty() { Transaction::new() } else { o.txn },
            entries,
            log_only: false,
            delta: counters(&o.stats),
            after_commit,
            notify_ids: notify_id - before,
            corrupt: o.bad_object,
            log_answer: o.log_error_only,
            drop_silently: o.drop_full,
            ..Outcome::default()
        }
    }
}

/// The snapshots for which a write must preserve the object.
fn snap_context(op: &ClientOp, writes: bool, ctx: &ExecCtx<'_>) -> SnapContext {
    let mut snapc = op.snapc.clone();
    if writes && uses_pool_snaps(op, ctx.pool) {
        snapc = SnapContext { seq: ctx.pool.snap_seq, snaps: ctx.pool.pool_snaps.clone() };
    }

    osd_ops::filter_snapc(&mut snapc, |snap| ctx.removed_snaps.contains(snap.0));
    snapc
}

/// True if the pool's snap context counts instead of the request's.
fn uses_pool_snaps(op: &ClientOp, pool: &PoolView) -> bool {
    if OsdFlags(op.flags).has(OsdFlags::ENFORCE_SNAPC) {
        return false;
    }

    // An MDS counts snapshot ids itself. With the pool's `seq` on a file's object, no write would preserve
    // that object for a snapshot of the file system with a lower id, even for one that is taken later.
    if pool.is_cephfs {
        let has_context = op.snapc.seq != SnapId(0) || !op.snapc.snaps.is_empty();
        return !has_context && !pool.pool_snaps.is_empty();
    }

    pool.flags & pool_flag::POOL_SNAPS != 0
}

fn counters(s: &osd_ops::StatsDelta) -> PgCounters {
    PgCounters {
        num_objects: s.num_objects,
        num_clones: s.num_object_clones,
        num_whiteouts: s.num_whiteouts,
        num_bytes: s.num_bytes,
        num_objects_omap: s.num_objects_omap,
        num_rd: s.num_rd,
        num_rd_kb: s.num_rd_kb,
        num_wr: s.num_wr,
        num_wr_kb: s.num_wr_kb,
        ..PgCounters::default()
    }
}

/// What `txn` changes of the entry's object. It must be applied to the entry's `prior_version`.
fn dirty_units(e: &osd_ops::LogEntry, txn: &Transaction, ctx: &ExecCtx<'_>) -> Option<DirtyUnits> {
    let is_update = e.kind == LogKind::Modify && e.prior_version != EVersion::ZERO;
    if !is_update || ctx.pool.erasure.is_some() || ctx.store.level() < StorageLevel::V5 {
        return None;
    }

    let is_forgotten =
        |op: &TxnOp| planted!(ctx.cfg, RangesForgetTruncation) && matches!(op, TxnOp::Truncate { .. });
    DirtyUnits::of(&e.oid, txn.ops.iter().filter(|op| !is_forgotten(op)))
}

fn entry(e: osd_ops::LogEntry, txn: &Transaction, ctx: &ExecCtx<'_>) -> LogEntry {
    LogEntry {
        dirty: dirty_units(&e, txn, ctx),
        kind: match e.kind {
            LogKind::Modify => EntryKind::Modify,
            LogKind::Clone => EntryKind::Clone,
            LogKind::Delete => EntryKind::Delete,
        },
        oid: e.oid,
        version: e.version,
        prior_version: e.prior_version,
        user_version: e.user_version,
        mtime: e.mtime,
        snaps: e.snaps.into_iter().map(|s| s.0).collect(),
        ..LogEntry::default()
    }
}

impl Engine {
    /// Limits of requests have changed.
    pub fn set_limits(&mut self, limits: &Limits) {
        self.limits.clone_from(limits);
    }

    /// How to order an op, or the errno that answers it. Looks at the codes and class method flags only.
    pub fn classify(&self, op: &ClientOp) -> Result<OpClass, Errno> {
        let flags = OsdFlags(op.flags);
        let class = osd_ops::admit(&op.oid, flags, &op.ops, &self.limits)?;

        let has_op = |code| op.ops.iter().any(|sub_op| sub_op.code == code);
        let copy_source = !class.writes() && has_op(OpCode::COPY_GET);
        let is_ordered = class.ordered
            || flags.has(OsdFlags::RWORDERED)
            || has_op(OpCode::NOTIFY)
            || has_op(OpCode::NOTIFY_ACK);

        Ok(OpClass {
            writes: class.writes(),
            reads: class.reads(),
            pg_op: class.pg_op,
            frees_space: class.only_deletes,
            plain_read: copy_source || !is_ordered,
            copy_source,
        })
    }

    pub fn plain_read(&self, op: &ClientOp) -> Option<PlainRead> {
        PlainRead::of(&op.oid, OsdFlags(op.flags), &op.ops, &self.limits)
    }

    /// Finds the head or clone that an op is for, and runs the op on it. It changes nothing, so its outcome
    /// may be thrown away.
    pub fn execute(&self, op: &ClientOp, ctx: &mut ExecCtx<'_>, erasure: Option<ErasureEnv<'_>>) -> Outcome {
        let refuse = |errno: Errno| Outcome {
            result: errno.negated(),
            outputs: vec![(0, Bytes::new()); op.ops.len()],
            ..Outcome::default()
        };

        let class = match osd_ops::admit(&op.oid, OsdFlags(op.flags), &op.ops, &self.limits) {
            Ok(class) => class,
            Err(errno) => return refuse(errno),
        };
        if class.pg_op {
            return self.execute_pg_op(op, ctx);
        }

        // The store keeps the decoded state for the next read. A write would outdate it at once.
        let keeps_decoded = !class.writes();
        let Ok(head) = osd_ops::head_context(ctx.store, ctx.coll, &op.oid.head(), keeps_decoded) else {
            return Outcome { corrupt: Some(op.oid.head()), ..refuse(Errno::EIO) };
        };

        // An object that the log says exists is lost here, not absent. Entries from before `mark-complete`
        // do not count: the operator has given up the objects that the copy lacked.
        if !head.exists && ctx.log.has_written_after(&head.oid, ctx.epoch_created) {
            return Outcome { corrupt: Some(head.oid.clone()), ..refuse(Errno::EIO) };
        }

        // Watches are stored with their object, and a new primary learns of them at its first use.
        if ctx.is_primary && head.exists && !self.watches.knows_all(&head.oid, &head.info) {
            return Outcome { unknown_watches: Some(Box::new(head.info.clone())), ..Outcome::default() };
        }

        let oid = match osd_ops::resolve_snap(&head, op.oid.snap) {
            Ok(oid) => oid,
            Err(errno) => return Outcome { user_version: ctx.last_user_version, ..refuse(errno) },
        };
        let object = if oid == head.oid {
            head
        } else {
            match osd_ops::load_object_context(ctx.store, ctx.coll, &oid) {
                Ok(clone) if clone.exists => Rc::new(clone),
                // The head names this clone, so without it data is lost, not absent.
                _ => return Outcome { corrupt: Some(oid), ..refuse(Errno::EIO) },
            }
        };

        let snapc = snap_context(op, class.writes(), ctx);
        let outcome = self.with_env(&oid, op, ctx, (&snapc, erasure), |env| {
            osd_ops::execute(env, &object, &class, &op.ops)
        });

        // It was given the sources that it asked for, and asks again. That would never end.
        if !outcome.copy_from.is_empty() && !ctx.copies.is_empty() {
            return refuse(Errno::EIO);
        }

        match check_change(ctx, &oid, &outcome) {
            Ok(()) => outcome,
            Err(errno) => Outcome { log_answer: true, ..refuse(errno) },
        }
    }

    /// Runs an op that names no object, such as a listing.
    fn execute_pg_op(&self, op: &ClientOp, ctx: &ExecCtx<'_>) -> Outcome {
        let (pg_begin, pg_end) = pg_bounds(ctx.pgid.pg, ctx.pool.pg_num);

        // An object that awaits recovery exists, though the store lacks it.
        let missing = ctx.missing;
        let missing_from = |from: &HObject| missing.iter_from(from).next().map(|(oid, _)| oid.clone());

        let env = PgOpEnv {
            store: ctx.store,
            coll: ctx.coll,
            pg_begin,
            pg_end,
            nspace: op.oid.nspace.clone(),
            limits: &self.limits,
            missing_from: &missing_from,
            deleted: &|_| false,
            scrub: ctx.scrub_findings,
        };
        let (result, op_results) = execute_pg_ops(&env, &op.ops);

        Outcome {
            result,
            outputs: op_results.into_iter().map(|op_result| (op_result.rval, op_result.out)).collect(),
            user_version: ctx.last_user_version,
            ..Outcome::default()
        }
    }

    /// What the log keeps of a write's outputs, to answer a resend. Only a failed write has long ones, and a
    /// few of those would make the log too large to send.
    pub fn logged_outputs(&self, op: &ClientOp, outputs: &[(i32, Bytes)]) -> Vec<(i32, Bytes)> {
        if !OsdFlags(op.flags).has(OsdFlags::RETURNVEC) {
            return Vec::new();
        }

        let mut logged = outputs.to_vec();
        for (_, output) in &mut logged {
            if output.len() as u64 > self.limits.write_op_reply_len_max {
                *output = Bytes::new();
            }
        }
        logged
    }

    /// An [`Outcome`] counts: its notify ids are not given out again.
    pub fn use_notify_ids(&mut self, count: u64) {
        self.notify_counter = self.notify_counter.wrapping_add(count) & 0xffff_ffff;
    }

    /// Learns the watches of a stored object. Those of blocklisted clients expire.
    pub fn load_watches(&mut self, head: &HObject, info: &ObjectInfo, ctx: &mut ExecCtx<'_>) {
        let ended = self.watches.load_object(ctx.uptime, head, info, ctx.blocklisted);
        self.deliver(ended, &mut Vec::new());
    }

    /// The change of an [`Outcome`] with this `after_commit` is durable everywhere.
    pub fn committed(&mut self, e: WatchEffects, now: Utime, out: &mut Vec<PgEffect>) {
        let outs = self.watches.apply(now, &e.oid, e.version, &e.origin, e.effects);
        self.deliver(outs, out);
    }

    /// The interval has ended, and its watches with it.
    pub fn forget_watches(&mut self) {
        self.watches.clear();
        self.expired.clear();
    }

    /// A session ended.
    pub fn session_reset(&mut self, session: SessionId, now: Utime) {
        self.watches.session_closed(now, osd_ops::SessionId(session.0));
    }

    /// True when [`Engine::tick`] has something to do.
    pub fn has_timer_due(&self, now: Utime) -> bool {
        !self.expired.is_empty() || self.watches.next_deadline().is_some_and(|at| at <= now)
    }

    /// Time passes: watch and notify timeouts. Objects whose watches expired are returned for
    /// [`Engine::expire_watches`].
    pub fn tick(&mut self, now: Utime, out: &mut Vec<PgEffect>) -> Vec<HObject> {
        let outs = self.watches.tick(now);
        self.deliver(outs, out);
        self.expired.keys().cloned().collect()
    }

    /// The watches of blocklisted clients expire. Answers as [`Engine::tick`].
    pub fn expire_blocklisted(&mut self, ctx: &mut ExecCtx<'_>) -> Vec<HObject> {
        let outs = self.watches.expire_blocklisted(ctx.uptime, ctx.blocklisted);
        self.deliver(outs, &mut Vec::new());
        self.expired.keys().cloned().collect()
    }

    /// True when the stored object has watches that have expired.
    pub fn has_expired(&self, head: &HObject) -> bool {
        self.expired.contains_key(head)
    }

    /// The outcome of [`Engine::expire_watches`] counts.
    pub fn forget_expired(&mut self, head: &HObject) {
        self.expired.remove(head);
    }

    /// The change that takes expired watches off an object; `None` when there is nothing to do.
    pub fn expire_watches(&self, oid: &HObject, ctx: &mut ExecCtx<'_>) -> Option<Outcome> {
        let keys = self.expired.get(oid)?;
        let op = ClientOp {
            session: SessionId(0),
            tid: 0,
            reqid: types::ReqId { name: types::EntityName::osd(self.whoami), ..Default::default() },
            addr: EntityAddr::default(),
            features: u64::MAX,
            oid: oid.clone(),
            epoch: ctx.epoch,
            flags: 0,
            mtime: ctx.now,
            snapc: SnapContext::default(),
            retry_attempt: 0,
            ops: Vec::new(),
        };

        let obc = osd_ops::load_object_context(ctx.store, ctx.coll, oid).ok()?;
        let snapc = SnapContext::default();
        Some(self.with_env(oid, &op, ctx, (&snapc, None), |env| osd_ops::remove_watches(env, &obc, keys)))
    }

    /// Version of a stored object, from its attributes (`None`: absent or unreadable).
    pub fn object_version(&self, store: &dyn ObjectStore, coll: CollId, oid: &HObject) -> Option<EVersion> {
        let attr = store.getattr(coll, oid, OI_ATTR).ok()??;
        denc::from_bytes::<ObjectInfo>(&attr).ok().map(|i| i.version)
    }

    /// Further changes when a recovered object replaces what is there, or it is removed (index entries of
    /// clones): `snaps` are those that the clone is held by, empty when it goes.
    pub fn recovered(
        &self,
        store: &dyn ObjectStore,
        coll: CollId,
        oid: &HObject,
        snaps: &[SnapId],
        txn: &mut Transaction,
    ) {
        if !oid.is_head() {
            // A mapping that cannot be read only delays trimming: the head's snap set stays the truth.
            let _ = SnapMapper::new(coll).set(store, oid, snaps, &mut txn.ops);
        }
    }

    /// The snapshots that hold a stored clone, for [`Engine::recovered`] at another copy.
    pub fn clone_snaps(&self, store: &dyn ObjectStore, coll: CollId, oid: &HObject) -> Vec<SnapId> {
        if let Ok(Some(snaps)) = SnapMapper::new(coll).snaps_of(store, oid) {
            return snaps;
        }

        // A gap in our index must not reach the new copy, which would never trim the clone.
        let head = osd_ops::load_object_context(store, coll, &oid.head());
        head.ok().and_then(|mut head| head.snapset.clone_snaps.remove(&oid.snap)).unwrap_or_default()
    }

    /// Takes the removed snapshots off a clone.
    pub fn trim_snap(&mut self, clone: &HObject, ctx: &mut ExecCtx<'_>) -> Result<Outcome, Errno> {
        let is_removed = |snap: SnapId| ctx.removed_snaps.contains(snap.0);
        let t = osd_ops::snap::trim_object(ctx.store, ctx.coll, clone, &is_removed, ctx.at_version, ctx.now)?;

        Ok(Outcome {
            entries: t.log.into_iter().map(|e| entry(e, &t.txn, ctx)).collect(),
            txn: t.txn,
            delta: counters(&t.stats),
            user_version: ctx.last_user_version,
            ..Outcome::default()
        })
    }

    /// Clones that mention `snap`, a few at a time.
    pub fn clones_of(
        &self,
        snap: SnapId,
        max: usize,
        store: &dyn ObjectStore,
        coll: CollId,
    ) -> Result<Vec<HObject>, Errno> {
        SnapMapper::new(coll).next_objects_to_trim(store, snap, max)
    }
}
