//! [`Io`]: the store's requests to RADOS, why each was made, and the rule that writes wait for the journal.

use crate::directory::Key;
use crate::output::{Output, Seq, Wait};
use crate::write_order::WriteOrder;
use bytes::Bytes;
use fs_types::stored::JournalHeader;
use fs_types::{DirFrag, Ino};
use messages::OsdFlags;
use rados_core::{Ask, AskId, Object, Op};
use std::collections::{BTreeMap, VecDeque};

/// One of the two logs in a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogId {
    Journal,
    PurgeQueue,
}

pub(crate) enum LogWrite {
    /// So many bytes of entries.
    Entries(u64),
    /// The removal of the object with this index, which lies ahead.
    Clear(u64),
    Header(JournalHeader),
    /// The removal of the oldest object, which has expired.
    Trim,
}

/// What is read before the replay.
#[derive(Clone, Copy)]
pub(crate) enum Opening {
    Pointer,
    Header(LogId),
    Inos,
    Snaps,
    Sessions,
    Base(Ino),
}

/// A write that takes something from the journal to its object. It has all changes up to `seq`.
pub(crate) enum Commit {
    Fragment {
        at: DirFrag,
        keys: Vec<Key>,
        /// Only the last write of a fragment has its header.
        header_version: Option<u64>,
        seq: Seq,
    },
    Backtrace {
        ino: Ino,
        seq: Seq,
    },
    /// A backtrace in a former pool. Its inode is pinned meanwhile.
    OldBacktrace(Ino),
    /// A table, a base inode or the journal's pointer.
    Record,
}

pub(crate) enum Purpose {
    Opening(Opening),
    LogRead(LogId),
    LogWrite(LogId, LogWrite),
    Load(Wait),
    Locate(Ino),
    Commit(Commit),
    /// A job, and the index of the object.
    Job(u64, u64),
    Scrub(Ino),
    /// The removal of an object that a split or merge at this fragment has replaced.
    Replaced(DirFrag),
}

#[derive(Default)]
pub(crate) struct Io {
    /// The last event.
    pub last: Seq,
    /// The last durable one.
    pub durable: Seq,
    pub outputs: VecDeque<Output>,
    last_id: u64,
    /// With the object's name, for errors.
    pending: BTreeMap<AskId, (Purpose, Bytes)>,
    /// Each waits for an event. They leave in order.
    held: VecDeque<(Seq, AskId, Ask)>,
    order: WriteOrder,
}

/// The request for an operation. Writes go through although the pool is full, or users could not delete.
pub(crate) fn request(object: Object, op: Op) -> Ask {
    let force = if op.flags.has(OsdFlags::WRITE) { OsdFlags::FULL_FORCE } else { OsdFlags::default() };
    Ask::new(object, op.flags | force, op.ops)
}

impl Io {
    /// One that ignores the answers to this one's requests.
    pub fn successor(&mut self) -> Io {
        Io { last_id: self.last_id, outputs: std::mem::take(&mut self.outputs), ..Io::default() }
    }

    pub fn send(&mut self, purpose: Purpose, request: Ask) {
        self.send_after(Seq::NONE, purpose, request);
    }

    /// Sends a write that shows the cache's present state, once that state is durable.
    pub fn send_when_durable(&mut self, purpose: Purpose, request: Ask) {
        self.send_after(self.last, purpose, request);
    }

    pub fn send_after(&mut self, seq: Seq, purpose: Purpose, request: Ask) {
        self.last_id += 1;
        let id = AskId(self.last_id);
        self.pending.insert(id, (purpose, request.object.name.clone()));

        if seq <= self.durable {
            self.dispatch(id, request);
        } else {
            self.held.push_back((self.last, id, request));
        }
    }

    fn dispatch(&mut self, id: AskId, request: Ask) {
        if let Some(request) = self.order.admit(id, request) {
            self.outputs.push_back(Output::Rados(id, request));
        }
    }

    pub fn waits_for_journal(&self) -> bool {
        !self.held.is_empty()
    }

    pub fn set_durable(&mut self, seq: Seq) {
        self.durable = seq;
        let released = self.held.partition_point(|(after, ..)| *after <= seq);
        for (_, id, request) in self.held.drain(..released).collect::<Vec<_>>() {
            self.dispatch(id, request);
        }

        self.outputs.push_back(Output::Durable(seq));
    }

    pub fn answered(&mut self, id: AskId) -> Option<(Purpose, Bytes)> {
        for (next, request) in self.order.answered(id) {
            self.dispatch(next, request);
        }

        self.pending.remove(&id)
    }
}
