//! Writing backtraces. One that the OSDs refuse, or do not answer, is journaled again and stays dirty.
//!
//! So the journal can be trimmed while a part of a data pool is down, and the other files can still change.

use crate::cache::FILE_BYTES;
use crate::checkpoint::encoded;
use crate::damage::DamageKind;
use crate::io::{Commit, Purpose, request};
use crate::output::Seq;
use crate::state::{BacktraceWrites, Store};
use crate::txn::Txn;
use bytes::Bytes;
use fs_types::stored::{Backpointer, Backtrace};
use fs_types::{DirFrag, Frag, Ino};
use rados_core::{Object, Op};
use std::time::Duration;
use types::{Errno, PoolId};

/// Steps in a backtrace, which keeps it below 64 KiB. Only `cephfs-data-scan` needs more than the first.
const ANCESTORS_MAX: usize = 200;
/// Refused backtraces that are retried. Each keeps its inode cached, so a scrub must repair further ones.
const REFUSED_BACKTRACES_MAX: u64 = 4096;
/// No checkpoint waits longer for a backtrace.
const OVERDUE_AFTER: Duration = Duration::from_secs(10);
/// So many inodes may have overdue backtraces, even with a tiny cache. Checkpoints wait for further ones.
const OVERDUE_MIN: u64 = 8;
const OVERDUE_MAX: u64 = 16_384;

impl Store {
    /// The pool of a cached inode's backtrace.
    pub(crate) fn backtrace_pool(&self, ino: Ino) -> PoolId {
        let inode = self.cache.cached(ino).inode();
        if inode.mode.is_dir() { self.config.metadata_pool } else { inode.layout.pool }
    }

    pub(crate) fn write_backtrace(&mut self, ino: Ino) {
        if self.checkpoint.overdue_backtraces.contains_key(&ino) {
            return self.repeat_backtrace(ino);
        }

        let node = self.cache.cached_mut(ino);
        node.unstored = false;
        let queued = (node.dirty_backtrace, ino);
        self.cache.dirty_backtraces.remove(&queued);

        let pool = self.backtrace_pool(ino);
        let inode = self.cache.cached(ino).inode();
        let ancestors = self.cache.ancestors(ino).take(ANCESTORS_MAX).filter_map(|node| {
            let (dir, name) = node.parent()?;
            Some(Backpointer { dir, name: Bytes::copy_from_slice(name), version: node.inode().version })
        });

        let old_pools = inode.rare.old_pools.iter().copied().filter(|old| *old != pool).collect();
        let backtrace = Backtrace { ino, ancestors: ancestors.collect(), pool, old_pools };
        let op = Op::write().create(false).set_xattr(Backtrace::XATTR.as_bytes(), &encoded(&backtrace));
        let with_layout = op.clone().set_xattr(Backtrace::LAYOUT_XATTR.as_bytes(), &encoded(&inode.layout));
        self.send_backtrace(
            ino,
            Commit::Backtrace { ino, seq: self.io.last },
            Object::new(pool, ino.object(0)),
            with_layout,
        );

        for old in backtrace.old_pools {
            self.cache.cached_mut(ino).holds += 1;
            self.send_backtrace(ino, Commit::OldBacktrace(ino), Object::new(old, ino.object(0)), op.clone());
        }
    }

    fn send_backtrace(&mut self, ino: Ino, commit: Commit, object: Object, op: Op) {
        let first = BacktraceWrites { count: 0, since: self.now };
        self.checkpoint.backtraces.entry(ino).or_insert(first).count += 1;
        self.io.send_when_durable(Purpose::Commit(commit), request(object, op));
    }

    /// Takes the answer to a write of a backtrace. `seq` is `None` for one in a former pool.
    pub(crate) fn backtrace_written(&mut self, ino: Ino, seq: Option<Seq>, result: Result<(), Errno>) {
        for writes in [&mut self.checkpoint.backtraces, &mut self.checkpoint.overdue_backtraces] {
            if let Some(own) = writes.get_mut(&ino) {
                own.count -= 1;
                if own.count == 0 {
                    writes.remove(&ino);
                }
            }
        }

        // With ENOENT, somebody has deleted the data pool.
        let is_kept = match result {
            Ok(()) | Err(Errno::ENOENT) => false,
            Err(errno) => self.keep_refused_backtrace(ino, errno),
        };
        match seq {
            Some(seq) if !is_kept => self.cache.backtrace_stored(ino, seq),
            Some(_) => {}
            None => self.cache.release(ino),
        }
    }

    /// Stops waiting for the writes that have had no answer for a long time.
    pub(crate) fn pass_overdue_backtraces(&mut self) {
        let limit = (self.config.limits.cache_bytes / 4 / FILE_BYTES).clamp(OVERDUE_MIN, OVERDUE_MAX);
        let room = (limit as usize).saturating_sub(self.checkpoint.overdue_backtraces.len());

        let now = self.now;
        let is_overdue = |ino: &Ino, writes: &mut BacktraceWrites| {
            // The clock may have been set back.
            writes.since = writes.since.min(now);
            !ino.is_base() && now.since(writes.since) >= OVERDUE_AFTER
        };
        let overdue: Vec<_> = self.checkpoint.backtraces.extract_if(.., is_overdue).take(room).collect();

        for (ino, writes) in overdue {
            self.checkpoint.overdue_backtraces.insert(ino, writes);
            if self.node(ino).is_some() {
                self.repeat_backtrace(ino);
            }
        }
    }

    /// Reports a refused backtrace, and keeps it dirty for a retry. False if it is given up.
    fn keep_refused_backtrace(&mut self, ino: Ino, errno: Errno) -> bool {
        if self.node(ino).is_none() {
            return false;
        }

        self.report_refusal(DamageKind::Backtrace, ino, errno);
        let limit = REFUSED_BACKTRACES_MAX.min(self.config.limits.cache_bytes / 4 / FILE_BYTES);
        let refused = &mut self.checkpoint.refused_backtraces;
        if ino.is_base() || (refused.len() as u64 >= limit && !refused.contains(&ino)) {
            return false;
        }
        refused.insert(ino);
        self.repeat_backtrace(ino);
        true
    }

    /// Marks a backtrace as dirty in a new event, for a successor and so that the old event can expire.
    fn repeat_backtrace(&mut self, ino: Ino) {
        // During a checkpoint, a new segment would call for the next one.
        if self.checkpoint.boundary.is_none() {
            self.roll_segment();
        }

        self.cache.dirty_backtrace(ino, self.io.last.next());
        let mut txn = Txn::new(self, "repeat", self.now);
        txn.context.push(ino);
        txn.commit();
    }

    pub(crate) fn retry_refused_backtraces(&mut self) {
        if self.writes_in_flight() > 0 {
            return;
        }

        for ino in std::mem::take(&mut self.checkpoint.refused_backtraces) {
            if self.node(ino).is_some_and(|node| node.dirty_backtrace != Seq::NONE) {
                self.checkpoint.refused_backtraces.insert(ino);
                if !self.checkpoint.overdue_backtraces.contains_key(&ino) {
                    self.write_backtrace(ino);
                }
            } else {
                self.damage.repaired(DamageKind::Backtrace, DirFrag { ino, frag: Frag::ROOT });
            }
        }
    }
}
