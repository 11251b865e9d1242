//! The PG log: the newest changes in order, each with the request that made it (`pg_log_t`, `pg_log_entry_t`,
//! `PGLog::IndexedLog`).
//!
//! Invariants: versions of entries strictly ascend. All entries are above `tail`. The index names exactly
//! the requests of entries and dups.

use crate::dirty::DirtyUnits;
use crate::info::record;
use crate::request_index::RequestIndex;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::{BTreeMap, VecDeque};
use types::{EVersion, Epoch, HObject, ReqId, Utime};

/// The kind of change that an entry made to its object.
#[derive(Clone, Copy, PartialEq, Eq, Debug, PartialOrd, Ord, Default)]
pub enum EntryKind {
    /// Created or changed it.
    #[default]
    Modify,
    /// Made it as a clone of a head.
    Clone,
    /// Removed it.
    Delete,
    /// Nothing: records a failed write, so that a resent one gets the same answer.
    Error,
}

impl Encode for EntryKind {
    fn encode(&self, e: &mut Encoder) {
        e.u8(*self as u8 + 1);
    }
}

impl Decode for EntryKind {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(match d.u8()? {
            1 => EntryKind::Modify,
            2 => EntryKind::Clone,
            3 => EntryKind::Delete,
            4 => EntryKind::Error,
            other => return Err(DencError::Invalid { what: "log entry kind", value: other.into() }),
        })
    }
}

record! {
    /// One change of one object.
    LogEntry, "log entry" {
        /// The kind of change.
        kind: EntryKind,
        /// To which object.
        oid: HObject,
        /// The change's version.
        version: EVersion,
        /// The object's version before (zero: it did not exist).
        prior_version: EVersion,
        /// The request (zero for the PG's own changes and for all but the last entry of a request).
        reqid: ReqId,
        /// Further requests that this entry answers, with their user versions (copy-from and the like).
        extra_reqids: Vec<(ReqId, u64)>,
        /// Version that the client sees.
        user_version: u64,
        /// The request's time.
        mtime: Utime,
        /// The code with which the request was answered.
        return_code: i32,
        /// Per-op answers, when the client asked for them to be kept (RETURNVEC).
        op_returns: Vec<(i32, Bytes)>,
        /// Snapshots a clone was made for.
        snaps: Vec<u64>,
    }
    since 2 {
        /// How the object differs from `prior_version`; `None` if it may differ in anything. From level 5 on.
        dirty: Option<DirtyUnits> = None,
    }
}

impl LogEntry {
    /// True for entries that change an object.
    pub fn changes_object(&self) -> bool {
        self.kind != EntryKind::Error
    }

    /// True when the object is gone after it.
    pub fn is_delete(&self) -> bool {
        self.kind == EntryKind::Delete
    }

    /// The requests that it answers, with their user versions.
    fn requests(&self) -> impl Iterator<Item = (ReqId, u64)> {
        let own = (self.reqid != ReqId::default()).then_some((self.reqid, self.user_version));
        own.into_iter().chain(self.extra_reqids.iter().copied())
    }
}

record! {
    /// The rest of an entry that is remembered after it was trimmed (`pg_log_dup_t`).
    LogDup, "log dup" {
        reqid: ReqId,
        /// The entry's version.
        version: EVersion,
        /// Version that the client saw.
        user_version: u64,
        /// The code with which the request was answered.
        return_code: i32,
        /// Per-op answers.
        op_returns: Vec<(i32, Bytes)>,
    }
    since 2 {
        /// The hash of the request's object, by which a split shares the dups out.
        hash: Option<u32> = None,
    }
}

/// A request's earlier answer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PastAnswer {
    /// The entry's version.
    pub version: EVersion,
    /// Version the client saw.
    pub user_version: u64,
    /// Result.
    pub return_code: i32,
    /// Per-op answers.
    pub op_returns: Vec<(i32, Bytes)>,
}

/// The log with its index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PgLog {
    entries: VecDeque<LogEntry>,
    /// The hash of each entry's object. Every request for an absent object searches the log, and these fill a
    /// few cache lines where the entries fill hundreds.
    hashes: VecDeque<u32>,
    tail: EVersion,
    dups: VecDeque<LogDup>,
    requests: RequestIndex,
}

impl PgLog {
    /// An empty log behind `tail`.
    pub fn new(tail: EVersion) -> PgLog {
        PgLog { tail, ..PgLog::default() }
    }

    /// From stored parts; entries not above `tail` or out of order are an error of the caller.
    pub fn from_parts(tail: EVersion, entries: Vec<LogEntry>, dups: Vec<LogDup>) -> PgLog {
        let mut log = PgLog::new(tail);
        for d in dups {
            log.push_dup(d);
        }

        for e in entries {
            log.push(e);
        }

        log
    }

    /// Newest version: the last entry's, or the tail.
    pub fn head(&self) -> EVersion {
        self.entries.back().map_or(self.tail, |e| e.version)
    }

    /// Entries are kept for versions above this.
    pub fn tail(&self) -> EVersion {
        self.tail
    }

    /// Number of entries.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Number of entries and dups.
    pub fn requests(&self) -> usize {
        self.entries.len() + self.dups.len()
    }

    /// True without entries.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// All entries, oldest first.
    pub fn entries(&self) -> impl DoubleEndedIterator<Item = &LogEntry> + Clone {
        self.entries.iter()
    }

    /// The remembered requests of trimmed entries, oldest first.
    pub fn dups(&self) -> impl Iterator<Item = &LogDup> {
        self.dups.iter()
    }

    /// Position of the first entry above `v`.
    fn after(&self, v: EVersion) -> usize {
        self.entries.partition_point(|e| e.version <= v)
    }

    /// Entries above `v`, oldest first.
    pub fn entries_after(&self, v: EVersion) -> impl Iterator<Item = &LogEntry> {
        self.entries.range(self.after(v)..)
    }

    /// The entry of exactly this version.
    pub fn get(&self, v: EVersion) -> Option<&LogEntry> {
        let i = self.entries.partition_point(|e| e.version < v);
        self.entries.get(i).filter(|e| e.version == v)
    }

    /// True when `v` is the tail or an entry's version: histories meet there.
    pub fn knows(&self, v: EVersion) -> bool {
        v == self.tail || self.get(v).is_some()
    }

    /// Version of the newest entry that changed `oid`.
    pub fn newest_of(&self, oid: &HObject) -> Option<EVersion> {
        self.last_change_of(oid).map(|e| e.version)
    }

    /// True if the last change of `oid` came after `epoch`, and left it in existence.
    pub(crate) fn has_written_after(&self, oid: &HObject, epoch: Epoch) -> bool {
        self.last_change_of(oid).is_some_and(|e| !e.is_delete() && e.version.epoch > epoch)
    }

    fn last_change_of(&self, oid: &HObject) -> Option<&LogEntry> {
        if !self.hashes.contains(&oid.hash) {
            return None;
        }

        let mut candidates = self.hashes.iter().zip(&self.entries).rev();
        let found = candidates.find(|(hash, e)| **hash == oid.hash && e.changes_object() && e.oid == *oid);
        found.map(|(_, e)| e)
    }

    /// Appends an entry.
    pub fn push(&mut self, mut e: LogEntry) {
        // A replica's entries come in messages.
        e.oid = e.oid.owned();
        assert!(e.version > self.head(), "log entry {} behind head {}", e.version, self.head());
        e.requests().for_each(|(id, _)| self.requests.insert(&id, e.version));
        self.hashes.push_back(e.oid.hash);
        self.entries.push_back(e);
    }

    /// Takes off all entries above `v`, newest last in the result.
    pub fn rewind_to(&mut self, v: EVersion) -> Vec<LogEntry> {
        let mut off = Vec::new();
        while self.entries.back().is_some_and(|e| e.version > v) {
            let e = self.entries.pop_back().expect("just seen");
            self.hashes.pop_back();
            e.requests().for_each(|(id, _)| self.requests.remove(&id, e.version));
            off.push(e);
        }

        off.reverse();
        off
    }

    /// Drops entries up to and including `to`, remembering their requests; returns (trimmed entries, dropped
    /// dups).
    pub fn trim(&mut self, to: EVersion, max_dups: usize) -> (Vec<LogEntry>, Vec<LogDup>) {
        let count = self.after(to);
        let gone: Vec<LogEntry> = self.entries.drain(..count).collect();
        self.hashes.drain(..count);

        // A PG that was not clean had forty times as many.
        if self.entries.capacity() > 4 * self.entries.len() + 64 {
            self.entries.shrink_to(2 * self.entries.len());
            self.hashes.shrink_to(2 * self.entries.len());
        }
        self.tail = gone.last().map_or(self.tail, |e| e.version);
        self.dups.extend(gone.iter().flat_map(dups_of));

        // The entries remember requests, too.
        let surplus = (self.dups.len() + self.entries.len()).saturating_sub(max_dups).min(self.dups.len());
        let gone_dups: Vec<LogDup> = self.dups.drain(..surplus).collect();
        gone_dups.iter().for_each(|d| self.requests.remove(&d.reqid, d.version));
        (gone, gone_dups)
    }

    fn push_dup(&mut self, d: LogDup) {
        self.requests.insert(&d.reqid, d.version);
        self.dups.push_back(d);
    }

    /// Adds older history of another copy in front of ours: entries at or below our tail, and dups.
    pub fn extend_tail(&mut self, other_tail: EVersion, older: Vec<LogEntry>, dups: Vec<LogDup>) {
        let newer: Vec<LogEntry> = self.entries.drain(..).collect();
        let own_dups: Vec<LogDup> = self.dups.drain(..).collect();
        let tail = if older.is_empty() { self.tail } else { other_tail };
        let mut all_dups: BTreeMap<(EVersion, ReqId), LogDup> = BTreeMap::new();
        for d in dups.into_iter().chain(own_dups) {
            if d.version <= tail {
                all_dups.insert((d.version, d.reqid), d);
            }
        }

        *self = PgLog::new(tail);
        for d in all_dups.into_values() {
            self.push_dup(d);
        }

        for e in older.into_iter().chain(newer) {
            self.push(e);
        }
    }

    /// The answer to a request, if it is remembered.
    pub fn answer_of(&self, reqid: &ReqId) -> Option<PastAnswer> {
        let v = self.requests.get(reqid)?;
        if let Some(e) = self.get(v)
            && let Some((_, user_version)) = e.requests().find(|(id, _)| id == reqid)
        {
            return Some(PastAnswer {
                version: e.version,
                user_version,
                return_code: e.return_code,
                op_returns: e.op_returns.clone(),
            });
        }

        let from = self.dups.partition_point(|d| d.version < v);
        self.dups.range(from..).find(|d| d.reqid == *reqid).map(|d| PastAnswer {
            version: d.version,
            user_version: d.user_version,
            return_code: d.return_code,
            op_returns: d.op_returns.clone(),
        })
    }

    /// Checks the invariants named at the top of this file.
    pub fn check_invariants(&self) {
        assert!(self.entries.iter().map(|e| &e.oid.hash).eq(&self.hashes), "hashes differ from the entries");

        let mut last = self.tail;
        for e in &self.entries {
            assert!(e.version > last, "log out of order at {}", e.version);
            last = e.version;
            assert!(
                e.requests().all(|(id, _)| self.requests.get(&id).is_some()),
                "{} is not indexed",
                e.version
            );
        }

        for v in self.requests.versions().filter(|v| *v > self.tail) {
            let known = self.get(v).is_some() || self.dups.iter().any(|d| d.version == v);
            assert!(known, "request index names {v}, which is no entry");
        }
    }
}

/// The dups that an entry leaves behind when it is trimmed.
pub fn dups_of(e: &LogEntry) -> impl Iterator<Item = LogDup> {
    e.requests().map(|(reqid, user_version)| LogDup {
        reqid,
        version: e.version,
        user_version,
        return_code: e.return_code,
        op_returns: e.op_returns.clone(),
        hash: Some(e.oid.hash),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trim_gives_back_the_memory_of_a_long_log() {
        let version = |version| EVersion { epoch: Epoch(1), version };
        let entries = (1..=10_000).map(|n| LogEntry { version: version(n), ..LogEntry::default() });
        let mut log = PgLog::from_parts(EVersion::ZERO, entries.collect(), Vec::new());

        log.trim(version(9_750), 0);
        assert_eq!(log.entries.len(), 250);
        assert!(log.entries.capacity() <= 1000, "room for {} entries", log.entries.capacity());
    }
}
