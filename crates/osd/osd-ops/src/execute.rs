//! [`execute`] runs all operations of a request from start to end (`PrimaryLogPG::prepare_transaction`,
//! `make_writeable`, `finish_ctx`).

use crate::api::{
    LogEntry, LogKind, ObjectContext, OpClass, OpEnv, OpOutcome, OpResult, PoolFull, WatchEffect,
};
use crate::classify::moves_image_to_trash;
use crate::exec::Exec;
use crate::info::{OI_ATTR, ObjectInfo, SS_ATTR, SnapSet, WatchKey, oi_flag};
use crate::interval::IntervalSet;
use crate::ops::{self, OpAnswer};
use crate::snap::SnapMapper;
use bytes::Bytes;
use messages::{OpCode, OpFlags, OsdFlags, OsdOp};
use objstore::TxnOp;
use types::{EVersion, EntityType, Errno, ReqId, SnapId};

/// `EOLDSNAPC`: the client's snap context is older than the object's.
const EOLDSNAPC: i32 = 85;

fn failed(ops: usize, errno: i32) -> OpOutcome {
    OpOutcome { result: -errno, ops: vec![OpResult::default(); ops], ..OpOutcome::default() }
}

/// Runs the ops of one request on an object, which is already resolved for the snapshot that it reads.
/// `class` is what [`crate::classify`] said of the same ops.
///
/// It only reads the store. A write comes back as one transaction with its log entries, so a request's ops
/// take effect together or not at all.
pub fn execute(env: &mut OpEnv<'_>, obc: &ObjectContext, class: &OpClass, ops: &[OsdOp]) -> OpOutcome {
    if let Some(refusal) = refusal(env, obc, class, ops) {
        return refusal;
    }
    let writes = class.writes();

    // An op must see what earlier ops of its request have written. That is tracked only if one may read.
    let tracks_writes = (ops.len() > 1 && class.reads()) || class.class_write;
    let mut exec = Exec::new(env, obc, tracks_writes);

    let mut results = vec![OpResult::default(); ops.len()];
    let mut result = 0;
    for (index, op) in ops.iter().enumerate() {
        match ops::run(&mut exec, index, op) {
            Ok(OpAnswer::Done(rval, out)) => results[index] = OpResult { rval, out },
            // The later ops depend on the copy's source, so they wait for it too.
            Ok(OpAnswer::Fetch(source)) => {
                return OpOutcome { copy_from: vec![source], ops: results, ..OpOutcome::default() };
            }
            Err(errno) => results[index].rval = errno.negated(),
        }
        exec.subops += 1;
        result = results[index].rval;

        // After a cache miss this run will be discarded. It goes on, so that all reads are fetched together.
        if result < 0 && !exec.work.missed.get() {
            let may_fail = op.flags.has(OpFlags::FAILOK) && result != Errno::EAGAIN.negated();
            if !may_fail {
                break;
            }
            result = 0;
        }
    }

    let mut outcome = OpOutcome {
        result,
        ops: results,
        bad_object: exec.work.bad.get().then(|| obc.oid.clone()),
        version: obc.info.version,
        user_version: obc.info.user_version,
        ..OpOutcome::default()
    };

    if result < 0 {
        outcome.log_error_only = writes;
        if !writes {
            // As in stock, a read that fails tells no version, but ENOENT comes with the PG's newest.
            let is_absent = result == Errno::ENOENT.negated();
            outcome.user_version = if is_absent { exec.env.last_user_version } else { 0 };
        }
        return outcome;
    }

    let changes_nothing = !exec.modify && exec.work.txn.is_empty();
    if changes_nothing {
        outcome.log_error_only = writes;
        outcome.stats = exec.stats;
        outcome.watch = exec.watch;
        return outcome;
    }

    let grows = exec.stats.num_bytes > 0 || exec.stats.num_objects > 0;
    if exec.env.full != PoolFull::No && grows && !may_grow_full_pool(exec.env, ops) {
        // Only a client that says FULL_TRY wants an error. Others resend when the pool has space again.
        if !exec.env.msg_flags.has(OsdFlags::FULL_TRY) {
            return OpOutcome { drop_full: true, ..failed(ops.len(), Errno::EAGAIN.code()) };
        }

        let errno = if exec.env.full == PoolFull::Quota { Errno::EDQUOT } else { Errno::ENOSPC };
        outcome.result = errno.negated();
        outcome.log_error_only = true;
        return outcome;
    }

    finish(exec, &mut outcome);
    if outcome.result >= 0 {
        limit_reply(&mut outcome, env);
    }
    outcome
}

/// The outcome of a request that fails before any of its ops has run.
fn refusal(env: &OpEnv<'_>, obc: &ObjectContext, class: &OpClass, ops: &[OsdOp]) -> Option<OpOutcome> {
    let writes = class.writes();
    let with_pg_version =
        |errno: Errno| OpOutcome { user_version: env.last_user_version, ..failed(ops.len(), errno.code()) };

    if !writes && !obc.exists {
        // Without a version, as in stock. `cephfs-data-scan` aborts on one.
        return Some(failed(ops.len(), Errno::ENOENT.code()));
    }

    // The flag belongs to cache tiers, and there are none.
    if env.msg_flags.has(OsdFlags::FLUSH) {
        return Some(with_pg_version(Errno::EINVAL));
    }

    // A whiteout is a deleted head that stays for its clones.
    let is_hidden = obc.info.is_whiteout() && env.snapid != SnapId::SNAPDIR;
    if !writes && is_hidden && !ops.iter().any(|op| op.code.is_cache()) {
        return Some(with_pg_version(Errno::ENOENT));
    }

    if writes {
        if env.snapid != SnapId::HEAD || !obc.oid.is_head() || !env.snapc.is_valid() {
            return Some(failed(ops.len(), Errno::EINVAL.code()));
        }
        if env.msg_flags.has(OsdFlags::ORDERSNAP) && env.snapc.seq < obc.snapset.seq {
            return Some(failed(ops.len(), EOLDSNAPC));
        }
    }
    None
}

/// True for the writes that a full pool still takes. Deleting a file or an image begins with such a write.
fn may_grow_full_pool(env: &OpEnv<'_>, ops: &[OsdOp]) -> bool {
    env.reqid.name.kind == EntityType::MDS
        || env.msg_flags.has(OsdFlags::FULL_FORCE)
        || moves_image_to_trash(ops)
}

/// Limits the output of a write: there is none, unless the client asked for it and it is short. A resent
/// write must get the same reply, so the PG's log has to keep whatever is returned here.
fn limit_reply(outcome: &mut OpOutcome, env: &OpEnv<'_>) {
    if !env.msg_flags.has(OsdFlags::RETURNVEC) {
        outcome.result = 0;
        for op_result in &mut outcome.ops {
            op_result.out = Bytes::new();
        }
        return;
    }

    for op_result in &mut outcome.ops {
        if op_result.out.len() as u64 > env.limits.write_op_reply_len_max {
            // The write stands: only the answer is refused.
            outcome.result = Errno::EOVERFLOW.negated();
            *op_result = OpResult { rval: outcome.result, out: Bytes::new() };
        }
    }
}

/// Completes a write's transaction: it makes the clone that the snap context asks for, stores the object's
/// info and snap set, and makes the log entries.
fn finish(mut exec: Exec<'_, '_>, outcome: &mut OpOutcome) {
    let coll = exec.env.coll;
    let head = exec.old.oid.clone();
    let mut version = exec.env.at_version;

    update_dirty_and_omap_stats(&mut exec);

    let keeps_mtime = exec.keep_mtime || exec.env.mtime.is_zero();
    let mtime = if keeps_mtime { exec.info.mtime } else { exec.env.mtime };

    // Taking a snapshot touches no object. The first write after it preserves the old state as a clone.
    let mut clone_ops = Vec::new();
    let known_seq = exec.snapset.seq;
    let new_snaps: Vec<SnapId> =
        exec.env.snapc.snaps.iter().copied().take_while(|snap| *snap > known_seq).collect();
    if exec.old.visible() && !new_snaps.is_empty() {
        let clone = make_clone(&mut exec, version, &new_snaps, &mut clone_ops);
        outcome.log.push(LogEntry {
            kind: LogKind::Clone,
            oid: clone.oid.clone(),
            version,
            prior_version: exec.old.info.version,
            user_version: exec.old.info.user_version,
            reqid: ReqId::default(),
            mtime,
            snaps: new_snaps,
        });
        version.version += 1;

        #[cfg(any(test, feature = "testing"))]
        outcome.new_states.push(clone);
    }

    shrink_clone_overlap(&mut exec);
    if exec.env.snapc.seq > exec.snapset.seq {
        let snapset = exec.snapset.to_mut();
        snapset.seq = exec.env.snapc.seq;
        snapset.snaps.clear();
    }

    let user_version = match exec.user_version {
        Some(of_copy_source) => of_copy_source,
        None if exec.user_modify => {
            let newest = exec.env.last_user_version.max(exec.info.user_version);
            (newest + 1).max(version.version)
        }
        None => exec.info.user_version,
    };

    let mut txn = exec.work.txn;
    if !clone_ops.is_empty() {
        // The clone is of the object as it was, so it comes before all changes.
        clone_ops.append(&mut txn.ops);
        txn.ops = clone_ops;
    }

    if exec.exists {
        exec.info.user_version = user_version;
        exec.info.version = version;
        exec.info.prior_version = exec.old.info.version;
        exec.info.last_reqid = exec.env.reqid;
        if !exec.env.mtime.is_zero() {
            exec.info.mtime = mtime;
            exec.info.local_mtime = exec.env.now;
        }
        txn.push(TxnOp::SetAttr {
            coll,
            oid: head.clone(),
            name: Bytes::from_static(OI_ATTR),
            value: exec.info.to_attr(),
        });

        // The snap set is written only if it has changed, or has gone with a removed or replaced object.
        let is_snapset_stored =
            exec.old.exists && *exec.snapset == exec.old.snapset && !replaces(&txn.ops, &head);
        if !is_snapset_stored {
            txn.push(TxnOp::SetAttr {
                coll,
                oid: head.clone(),
                name: Bytes::from_static(SS_ATTR),
                value: exec.snapset.to_attr(),
            });
        }
    }

    outcome.log.push(LogEntry {
        kind: if exec.exists { LogKind::Modify } else { LogKind::Delete },
        oid: head.clone(),
        version,
        prior_version: exec.old.info.version,
        user_version,
        reqid: exec.env.reqid,
        mtime: exec.env.mtime,
        snaps: Vec::new(),
    });
    outcome.write = true;
    outcome.txn = txn;
    outcome.version = version;
    outcome.user_version = user_version;
    outcome.stats = exec.stats;
    outcome.watch = exec.watch;

    #[cfg(any(test, feature = "testing"))]
    {
        let snapset = exec.snapset.into_owned();
        for clone in &mut outcome.new_states {
            clone.snapset = snapset.clone();
        }
        outcome.new_states.push(match exec.exists {
            true => ObjectContext { oid: head, exists: true, info: exec.info, snapset },
            false => ObjectContext::absent(head),
        });
    }
}

/// Marks the object as dirty, and counts its change in the PG's numbers of dirty objects and those with omap.
fn update_dirty_and_omap_stats(exec: &mut Exec<'_, '_>) {
    let was_omap = exec.old.exists && exec.old.info.has(oi_flag::OMAP);
    let is_omap = exec.exists && exec.info.has(oi_flag::OMAP);
    exec.stats.num_objects_omap += i64::from(is_omap) - i64::from(was_omap);

    let was_dirty = exec.old.exists && exec.old.info.has(oi_flag::DIRTY);
    let is_dirty = exec.exists && !exec.undirty;
    exec.info.set(oi_flag::DIRTY, is_dirty);
    exec.stats.num_objects_dirty += i64::from(is_dirty) - i64::from(was_dirty);
}

/// The newest clone no longer shares the bytes that the request has modified.
fn shrink_clone_overlap(exec: &mut Exec<'_, '_>) {
    let Some((&newest_clone, overlap)) = exec.snapset.clone_overlap.iter().next_back() else { return };
    let unshared = exec.modified.intersection(overlap);

    // `to_mut` copies the snap set, so it is called only for a real change.
    if !unshared.is_empty()
        && let Some(overlap) = exec.snapset.to_mut().clone_overlap.get_mut(&newest_clone)
    {
        overlap.subtract(&unshared);
    }

    // The clone goes on holding these bytes alone.
    exec.stats.num_bytes += unshared.size() as i64;
}

fn replaces(ops: &[TxnOp], head: &types::HObject) -> bool {
    ops.iter().any(|op| match op {
        TxnOp::Remove { oid, .. } => oid == head,
        TxnOp::Clone { dst, .. } => dst == head,
        _ => false,
    })
}

/// The clone that keeps the head's old state for `snaps` (descending).
fn make_clone(
    x: &mut Exec<'_, '_>,
    version: EVersion,
    snaps: &[SnapId],
    ops: &mut Vec<TxnOp>,
) -> ObjectContext {
    let coll = x.env.coll;
    let old = x.old;
    let id = x.env.snapc.seq;
    let oid = old.oid.at(id);

    // The version that users see is the head's. Watches stay with the head. Unlike stock's, the clone keeps
    // the hint's flags, so that recovery compresses it as the head was.
    let info = ObjectInfo {
        soid: oid.clone(),
        version,
        prior_version: old.info.version,
        watchers: Default::default(),
        expected_object_size: 0,
        expected_write_size: 0,
        ..old.info.clone()
    };

    let size = old.info.size;
    ops.push(TxnOp::Clone { coll, src: old.oid.clone(), dst: oid.clone() });
    ops.push(TxnOp::SetAttr {
        coll,
        oid: oid.clone(),
        name: Bytes::from_static(OI_ATTR),
        value: info.to_attr(),
    });

    ops.push(TxnOp::RmAttr { coll, oid: oid.clone(), name: Bytes::from_static(SS_ATTR) });
    if x.env.snap_mapper {
        SnapMapper::new(coll).add(x.env.store, &oid, snaps, ops);
    }

    x.stats.num_objects += 1;
    x.stats.num_object_clones += 1;
    x.stats.num_objects_dirty += i64::from(info.has(oi_flag::DIRTY));
    x.stats.num_objects_omap += i64::from(info.has(oi_flag::OMAP));

    let ss = x.snapset.to_mut();
    ss.clones.push(id);
    ss.clone_size.insert(id, size);
    ss.clone_snaps.insert(id, snaps.to_vec());
    ss.clone_overlap.insert(id, IntervalSet::of(0, size));
    ObjectContext { oid, exists: true, info, snapset: SnapSet::default() }
}

/// Removes expired watches from an object's info: a write without a client. `env.reqid` and `env.addr` are
/// the OSD's own, `env.mtime` is zero, `env.snapc` is the object's (`seq` of its snap set, no snaps).
pub fn remove_watches(env: &mut OpEnv<'_>, obc: &ObjectContext, keys: &[WatchKey]) -> OpOutcome {
    let mut x = Exec::new(env, obc, false);
    for key in keys {
        if x.info.watchers.remove(key).is_some() {
            x.modify = true;
            x.watch.push(WatchEffect::Disconnect { key: *key, tell_client: true });
        }
    }

    let mut out = OpOutcome::default();
    if x.modify && x.exists {
        finish(x, &mut out);
    }

    out
}

/// True when the vector contains an op that only makes sense with a fetched object.
pub fn needs_copy(ops: &[OsdOp]) -> bool {
    ops.iter().any(|op| matches!(op.code, OpCode::COPY_FROM | OpCode::COPY_FROM2))
}
