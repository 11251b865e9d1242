//! Checkpoints: what the oldest segments hold is written back to its objects, and then they leave the
//! journal.
//!
//! Each write has the cache's present state, not that of the segment. A replay from an earlier point then
//! sets older values for a while, and ends at the same state.

use crate::cache::FILE_BYTES;
use crate::directory::{Key, Link};
use crate::io::{Commit, Purpose, request};
use crate::output::{Output, Seq};
use crate::state::{Phase, Store};
use crate::txn::Txn;
use bytes::Bytes;
use denc::{Encode, Features};
use fs_types::stored::{BaseInode, Dentry, InoTable, Linkage, SessionMapHeader, SnapTable, dentry_key};
use fs_types::{DirFrag, Ino};
use rados_core::op::Pairs;
use rados_core::{Object, Op};
use std::collections::BTreeSet;
use types::Errno;

/// Writes in flight.
const WRITES_MAX: usize = 256;
/// A fragment's names are written in parts of about this size.
const WRITE_BYTES: usize = 4 << 20;
/// With so many names in flight, no more writes begin. That bounds their memory, and the time of a step.
const NAMES_MAX: usize = 2048;
/// Fewer dirty bytes are not worth a checkpoint, however small the cache is.
const DIRTY_BYTES_MIN: u64 = 16 * FILE_BYTES;
/// Inodes in one event that repeats them.
const REPEATED_PER_EVENT: usize = 256;

pub(crate) fn encoded(value: &impl Encode) -> Bytes {
    denc::to_bytes(value, Features::ALL)
}

impl Store {
    /// Stores all that the journal holds now, and trims it. [`Output::Trimmed`] follows.
    pub fn trim_journal(&mut self) {
        self.propagate_stats();
        self.start_segment();
        self.checkpoint.wanted = Some(self.segment());
    }

    /// True from [`Store::trim_journal`] to its end.
    pub fn is_trimming(&self) -> bool {
        self.checkpoint.wanted.is_some()
    }

    pub(crate) fn step_checkpoint(&mut self) {
        if self.tables.must_save_sessions() {
            self.journal_tables();
            self.save_sessions();
        }

        if self.checkpoint.boundary.is_none()
            && let Some(boundary) = self.choose_boundary()
        {
            self.checkpoint.boundary = Some(boundary);
            self.repeat_unfinished(boundary);
            self.journal_tables();
            self.save_tables();
        }

        if let Some(boundary) = self.checkpoint.boundary
            && self.write_before(boundary)
            && self.writes_in_flight() == 0
            && self.purge.lost_creates_end.is_none()
        {
            self.checkpoint.boundary = None;
            let journal = &mut self.journal;
            journal.segments.drain(..journal.segments.partition_point(|segment| segment.seq < boundary));
            journal.log.expire(journal.segments[0].pos);
        }

        let logs_stored = self.journal.log.is_header_current() && self.purge.log.is_header_current();
        if logs_stored
            && self.checkpoint.wanted.take_if(|wanted| *wanted <= self.journal.segments[0].seq).is_some()
        {
            let created = std::mem::replace(&mut self.phase, Phase::Active) == Phase::Creating;
            self.output(if created { Output::Opened } else { Output::Trimmed });
        }
    }

    fn choose_boundary(&mut self) -> Option<Seq> {
        let limits = self.config.limits;
        let crowded = self.dirty_bytes() > DIRTY_BYTES_MIN.max(limits.cache_bytes / 2);
        if crowded && self.journal.segments.len() == 1 {
            self.start_segment();
        }

        let segments = &self.journal.segments;
        let boundary = if crowded {
            self.segment()
        } else if segments.len() > limits.max_segments {
            // A quarter at a time, so that a busy fragment is not written for each segment.
            segments[segments.len() - (limits.max_segments - limits.max_segments / 4)].seq
        } else {
            self.checkpoint.wanted?
        };
        let boundary = self.splits.unfinished.values().map(|split| split.segment).fold(boundary, Seq::min);
        (boundary > segments[0].seq).then_some(boundary)
    }

    /// Journals again the files that a successor must know without being asked: those with writers, whose
    /// size it may have to recover, and those with a truncation. So neither holds the journal up.
    fn repeat_unfinished(&mut self, boundary: Seq) {
        let writers = self.cache.writers.iter().filter(|ino| self.cache.cached(**ino).journaled < boundary);
        let cut =
            self.jobs.truncations.iter().filter(|(_, segment)| **segment < boundary).map(|(ino, _)| ino);
        let files: Vec<Ino> = writers.chain(cut).copied().collect::<BTreeSet<_>>().into_iter().collect();
        for files in files.chunks(REPEATED_PER_EVENT) {
            // In the present segment: new ones would call for the next checkpoint.
            let mut txn = Txn::new(self, "repeat", self.now);
            for ino in files {
                txn.context.push(*ino);
                if let Some(segment) =
                    txn.jobs.truncations.get(ino).copied().filter(|segment| *segment < boundary)
                {
                    txn.blob.truncate_finish.insert(*ino, segment.0);
                    txn.blob.truncate_start.push(*ino);
                }
            }

            txn.commit();
        }
    }

    /// Those for which a checkpoint waits. An inode's backtraces count as one.
    pub(crate) fn writes_in_flight(&self) -> usize {
        self.checkpoint.writes + self.checkpoint.backtraces.len()
    }

    /// Goes on writing what changed before `boundary`. True when nothing is left.
    fn write_before(&mut self, boundary: Seq) -> bool {
        while self.writes_in_flight() < WRITES_MAX && self.checkpoint.names < NAMES_MAX {
            if let Some(&(_, at)) = self.cache.dirty_fragments.first().filter(|(since, _)| *since < boundary)
            {
                self.write_fragment(at);
            } else if let Some(&(_, ino)) =
                self.cache.dirty_backtraces.first().filter(|(seq, _)| *seq < boundary)
            {
                self.write_backtrace(ino);
            } else {
                return true;
            }
        }

        false
    }

    pub(crate) fn write(&mut self, commit: Commit, object: Object, op: Op) {
        self.checkpoint.writes += 1;
        self.io.send_when_durable(Purpose::Commit(commit), request(object, op));
    }

    pub(crate) fn write_record(&mut self, name: impl Into<Bytes>, record: &impl Encode) {
        self.write(Commit::Record, self.metadata_object(name), Op::write().write_full(encoded(record)));
    }

    /// Writes a fragment's changed names, and its header with the last of them.
    pub(crate) fn write_fragment(&mut self, at: DirFrag) {
        self.cache.cached_mut(at.ino).unstored = false;
        let unwritten = self.cache.take_unwritten(at);
        self.checkpoint.names += unwritten.len();

        let mut unwritten = unwritten.into_iter().peekable();
        loop {
            let mut keys = Vec::new();
            let mut set = Pairs::new();
            let mut removed = BTreeSet::new();
            let mut bytes = 0;
            while let Some(key) = unwritten.next_if(|_| bytes < WRITE_BYTES) {
                let stored_key = Bytes::from(dentry_key(&key.name, key.last));
                bytes += stored_key.len();
                match self.stored_value(at.ino, &key) {
                    Some(value) => {
                        bytes += value.len();
                        set.insert(stored_key, value);
                    }
                    None => _ = removed.insert(stored_key),
                }

                keys.push(key);
            }

            let mut op = Op::write().create(false);
            let mut header_version = None;
            if unwritten.peek().is_none() {
                let fnode = &self.cache.fragment_mut(at.ino, at.frag.first()).fnode;
                header_version = Some(fnode.version);
                op = op.omap_set_header(encoded(fnode));
            }

            if !set.is_empty() {
                op = op.omap_set(&set);
            }

            if !removed.is_empty() {
                op = op.omap_remove(&removed);
            }

            let commit = Commit::Fragment { at, keys, header_version, seq: self.io.last };
            self.write(commit, self.metadata_object(at.object()), op);
            if header_version.is_some() {
                return;
            }
        }
    }

    fn stored_value(&self, dir: Ino, key: &Key) -> Option<Bytes> {
        let dentry = self.cache.dentry(dir, key)?;
        let linkage = match dentry.link {
            Link::Primary(ino, _) => Linkage::Primary(&self.cache.embedded(ino, key.last)?.record),
            Link::Remote(ino, file_type) => Linkage::Remote(ino, file_type),
            Link::Null | Link::Damaged => return None,
        };
        Some(encoded(&Dentry { first: dentry.first, linkage, alternate_name: dentry.alternate_name() }))
    }

    pub(crate) fn save_tables(&mut self) {
        for ino in std::mem::take(&mut self.cache.dirty_bases) {
            self.write_record(ino.base_object(), &BaseInode(self.cache.cached(ino).record.clone()));
        }

        let tables = &mut self.tables;
        let inos = (tables.saved.inos != tables.inos.version).then(|| tables.inos.clone());
        let snaps = (tables.saved.snaps != tables.snaps.version).then(|| tables.snaps.clone());
        (tables.saved.inos, tables.saved.snaps) = (tables.inos.version, tables.snaps.version);
        inos.inspect(|table| self.write_record(InoTable::OBJECT, table));
        snaps.inspect(|table| self.write_record(SnapTable::OBJECT, table));

        if self.tables.saved.sessions != self.tables.sessions_version
            || !self.tables.dirty_sessions.is_empty()
        {
            self.save_sessions();
        }
    }

    /// One operation, since stock's replay fails if a session is ahead of the table's version.
    pub(crate) fn save_sessions(&mut self) {
        let tables = &mut self.tables;
        let mut set = Pairs::new();
        let mut removed = BTreeSet::new();
        for client in std::mem::take(&mut tables.dirty_sessions) {
            match tables.sessions.get(&client) {
                Some(session) => _ = set.insert(client.to_string().into(), encoded(&session.record)),
                None => _ = removed.insert(client.to_string().into()),
            }
        }

        (tables.saved.sessions, tables.unsaved_requests) = (tables.sessions_version, 0);
        let header = encoded(&SessionMapHeader { version: tables.sessions_version });
        let op = Op::write().omap_set_header(header).omap_set(&set).omap_remove(&removed);
        self.write(Commit::Record, self.metadata_object(SessionMapHeader::OBJECT), op);
    }

    pub(crate) fn committed(&mut self, commit: Commit, result: Result<(), Errno>) -> Result<(), Errno> {
        match commit {
            Commit::Fragment { at, keys, header_version, seq } => {
                result?;
                self.checkpoint.writes -= 1;
                self.checkpoint.names -= keys.len();
                self.cache.names_stored(at.ino, &keys, seq);
                if let Some(version) = header_version
                    && self.cache.fragment(at).is_some()
                {
                    self.cache.header_stored(at, seq);
                    self.cache.fragment_mut(at.ino, at.frag.first()).stored_version = version;
                }
            }
            Commit::Backtrace { ino, seq } => self.backtrace_written(ino, Some(seq), result),
            Commit::OldBacktrace(ino) => self.backtrace_written(ino, None, result),
            Commit::Record => {
                result?;
                self.checkpoint.writes -= 1;
            }
        }

        Ok(())
    }
}
