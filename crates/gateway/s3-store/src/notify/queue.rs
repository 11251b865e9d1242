//! A topic's queue: *segments*, each an object of the class `s3` that never splits.
//!
//! A segment's messages are sorted by the time at which they are due, those that have failed behind all
//! others. One more row of the first segment has the [`QueueState`].

use super::event::{Message, Target};
use crate::error::{Error, Result};
use crate::io::{Pending, call, unless_absent, unless_canceled};
use crate::store::Store;
use bytes::Bytes;
use cls::s3::table::{CURRENT as MESSAGES, TASKS as STATE};
use cls::s3::{
    Change, Commit, Committed, Counters, END, Expect, LAYOUT, Layout, Read, Reply, Row, Scan, decode, encode,
    key,
};
use messages::OsdFlags;
use rados_core::{Object, Op};
use types::Errno;

pub(super) const FIRST_SEGMENT: u32 = 0;
/// In the key of a message that has failed. A new one then waits for one rest of the worker at most.
const RETRY_RANK: u64 = 1 << 63;

cls::s3_records! {
    /// Who delivers a queue, and how that has gone.
    pub struct QueueState {
        /// The worker that has the lease.
        holder: u64,
        /// The second at which the lease ends.
        lease_end: u64,
        delivered: u64,
        /// Messages that the topic's own limits have ended.
        dropped: u64,
        /// Why the latest attempt failed. Empty if it succeeded.
        last_error: String,
    }
}

pub(super) struct Queued {
    pub key: Bytes,
    /// Nanoseconds since 1970.
    pub due: u64,
    pub message: Message,
}

/// The beginning of a segment, as of one moment.
#[derive(Default)]
pub(super) struct QueueHead {
    pub state: QueueState,
    /// Of the state's row.
    stamp: Option<u64>,
    pub counters: Counters,
    pub messages: Vec<Queued>,
}

pub(super) fn put_message(message: &Message, due: u64) -> Change {
    let value = encode(message);
    let row = Row { time: due, objects: 1, bytes: value.len() as u64, value, ..Row::default() };
    let rank = if message.failed_attempts == 0 { due } else { due | RETRY_RANK };
    Change::Put(key(MESSAGES, b"", &[rank, message.event.id, message.number.into()]), row)
}

/// The condition that a segment has no message.
pub(super) fn no_messages() -> Expect {
    Expect { prefix: key(MESSAGES, b"", &[]), max: 1, stamps: Some(Vec::new()) }
}

impl Store {
    fn submit_to_segment(&self, topic: u64, segment: u32, op: Op) -> Pending {
        let suffix = if segment == FIRST_SEGMENT { String::new() } else { format!(".{segment}") };
        self.submit(Object::new(self.pool, format!("queue.{topic:016x}{suffix}")), op)
    }

    /// Tries each segment that the queue can have: a late request may have made one behind a gap.
    pub(super) async fn remove_queue(&self, topic: u64) -> Result<()> {
        let remove = |segment| self.submit_to_segment(topic, segment, Op::write().remove());
        for removal in Vec::from_iter((0..self.tuning.queue_segments).map(remove)) {
            unless_absent(removal.await)?;
        }
        Ok(())
    }

    /// `None` if the segment was not made yet.
    pub(super) async fn read_segment(&self, topic: u64, segment: u32, max: u32) -> Result<Option<QueueHead>> {
        let scan = |table, max| Scan { prefix: key(table, b"", &[]), max, ..Scan::default() };
        let read = Read { position: Bytes::new(), scans: vec![scan(STATE, 1), scan(MESSAGES, max)] };
        let op = call(Op::read(), "read", &read).omap_get_header();
        let Some(answer) = unless_absent(self.submit_to_segment(topic, segment, op).await)? else {
            return Ok(None);
        };

        let mut head = QueueHead::default();
        if !answer.output(1).is_empty() {
            head.counters = decode(&answer.output(1))?;
        }

        let reply: Reply = decode(&answer.output(0))?;
        for (key, row) in reply.found.into_iter().flat_map(|found| found.rows) {
            let row = row.ok_or(Error::Damaged("A topic's queue"))?;
            if key.starts_with(&[STATE]) {
                head.state = decode(&row.value)?;
                head.stamp = Some(row.stamp);
            } else {
                head.messages.push(Queued { key, due: row.time, message: decode(&row.value)? });
            }
        }
        Ok(Some(head))
    }

    /// Commits to the first segment, with the head's state. False if another gateway has stored a state
    /// since, if a condition does not hold, or if the queue is gone.
    pub(super) async fn update_queue(
        &self,
        topic: u64,
        head: &mut QueueHead,
        mut commit: Commit,
    ) -> Result<bool> {
        let key = key(STATE, b"", &[]);
        commit.stamp = self.io.draw();
        commit.expects.push(Expect { prefix: key.clone(), max: 1, stamps: Some(Vec::from_iter(head.stamp)) });
        commit.changes.push(Change::Put(key, Row { value: encode(&head.state), ..Row::default() }));
        head.stamp = Some(commit.stamp);
        self.update_segment(topic, FIRST_SEGMENT, &commit).await
    }

    /// False if a condition does not hold, or if the queue is gone.
    pub(super) async fn update_segment(&self, topic: u64, segment: u32, commit: &Commit) -> Result<bool> {
        // Forced, since only deliveries free a queue's space.
        let op = call(Op::write().with_flags(OsdFlags::FULL_FORCE), "commit", commit);
        let result = unless_canceled(self.submit_to_segment(topic, segment, op).await);
        Ok(unless_absent(result)? == Some(true))
    }

    /// Adds a message, also to a full queue: its change has happened. A deleted topic needs none.
    pub(super) async fn enqueue(&self, owner: &str, target: &Target, message: &Message) -> Result<()> {
        let topic = target.topic_id;
        let commit = Commit { changes: vec![put_message(message, message.event.time)], ..Commit::default() };
        let append = call(Op::write().with_flags(OsdFlags::RETURNVEC), "commit", &commit);
        let segment = self.survey(topic).await?.with_room.unwrap_or(FIRST_SEGMENT);
        loop {
            if let Some(answer) = unless_absent(self.submit_to_segment(topic, segment, append.clone()).await)?
            {
                // A repeated answer may lack its output.
                let committed = decode::<Committed>(&answer.output(0)).ok();
                self.note_counters(topic, segment, committed.as_ref().map(|done| &done.counters));
                return Ok(());
            }

            // The deadline is taken before the topic is seen, so that its tombstone outlasts the request.
            let deadline = self.osd_seconds().await + self.tuning.fence;
            if self.reload_topic(owner, &target.topic_name, topic).await?.is_none() {
                return Ok(());
            }

            let layout = encode(&Layout { high: END, ..Layout::default() });
            let create =
                call(Op::write(), "before", &deadline).create(true).set_xattr(LAYOUT.as_bytes(), &layout);
            match self.submit_to_segment(topic, segment, create).await {
                Ok(_) | Err(Errno::EEXIST | Errno::ETIMEDOUT) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
    }
}
