//! [`Answers`]: requests that changed something, each with its answer, for clients that ask again.
//!
//! A client whose member (or the leader behind it) went away sends what it has no answer for again, with the
//! same transaction id. The answer is committed in the same batch as the change, so whoever leads then gives
//! it instead of making the change twice. (Stock's monitors have no such memory: their commands are repeated,
//! and rely on being repeatable.)

use crate::kv::{Batch, Stored, num_key};
use crate::table::encoded;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use messages::{Message, MsgHeader, PRIO_DEFAULT};
use std::collections::{BTreeMap, BTreeSet};

const PREFIX: &str = "done/";
/// Answers kept; the oldest go first.
const KEPT: usize = 4000;
/// Answers kept for one client: one that asks all the time must not make the others' be forgotten.
const KEPT_OF_ONE: usize = 200;
/// Bytes of answers kept.
const BYTES_MAX: usize = 16 << 20;
/// Larger answers are not kept: no command that changes something gives one.
const ANSWER_BYTES_MAX: usize = 64 << 10;

/// A client's request, as the client numbered it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId {
    /// The client's number, which nobody else can have (a global id).
    pub client: u64,
    /// Message type of the request.
    pub kind: u16,
    /// Its transaction.
    pub tid: u64,
}

/// The answer as it was sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// Message type.
    pub kind: u16,
    /// Version of its encoding.
    pub version: u16,
    /// Oldest decoder that reads it.
    pub compat: u16,
    /// Fields.
    pub front: Bytes,
    /// Bulk.
    pub data: Bytes,
}

impl Answer {
    /// The part of an answer that is remembered.
    pub fn of(msg: &Message) -> Answer {
        let h = &msg.header;
        Answer {
            kind: h.kind,
            version: h.version,
            compat: h.compat,
            front: msg.front.clone(),
            data: msg.data.clone(),
        }
    }

    /// The answer again, to transaction `tid`.
    pub fn message(&self, tid: u64) -> Message {
        let header = MsgHeader {
            tid,
            kind: self.kind,
            priority: PRIO_DEFAULT,
            version: self.version,
            compat: self.compat,
            ..MsgHeader::default()
        };
        Message { header, front: self.front.clone(), data: self.data.clone(), ..Message::default() }
    }

    fn len(&self) -> usize {
        self.front.len() + self.data.len()
    }
}

#[derive(Clone, Debug, PartialEq)]
struct Record {
    request_id: RequestId,
    answer: Answer,
}

impl Encode for Record {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.u64(self.request_id.client);
            e.u16(self.request_id.kind);
            e.u64(self.request_id.tid);
            e.u16(self.answer.kind);
            e.u16(self.answer.version);
            e.u16(self.answer.compat);
            e.put(&self.answer.front);
            e.put(&self.answer.data);
        });
    }
}

impl Decode for Record {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("answered request", 1)?;
        let request_id = RequestId { client: d.u64()?, kind: d.u16()?, tid: d.u64()? };
        let kind = d.u16()?;
        let version = d.u16()?;
        let compat = d.u16()?;
        let answer = Answer { kind, version, compat, front: d.get()?, data: d.get()? };
        Ok(Record { request_id, answer })
    }
}

#[derive(Clone, Debug, Default)]
pub struct Answers {
    answers: BTreeMap<RequestId, (u64, Answer)>,
    /// By number, ascending: what was asked, and the bytes of its answer.
    order: BTreeMap<u64, (RequestId, usize)>,
    of_client: BTreeMap<u64, BTreeSet<u64>>,
    bytes: usize,
}

impl Answers {
    /// Takes them out of all keys of the store.
    pub fn take(keys: &mut Stored) -> Answers {
        let mut log = Answers::default();
        for (k, b) in crate::kv::take(keys, PREFIX) {
            if let (Ok(n), Ok(r)) = (k.parse(), Decoder::new(&b).get::<Record>()) {
                log.insert(n, r);
            }
        }

        log
    }

    fn insert(&mut self, n: u64, r: Record) {
        self.remove(n);
        self.bytes += r.answer.len();
        self.order.insert(n, (r.request_id, r.answer.len()));
        self.of_client.entry(r.request_id.client).or_default().insert(n);
        self.answers.insert(r.request_id, (n, r.answer));
    }

    fn remove(&mut self, n: u64) {
        let Some((request_id, bytes)) = self.order.remove(&n) else { return };
        self.bytes -= bytes;
        if let Some(all) = self.of_client.get_mut(&request_id.client) {
            all.remove(&n);
            if all.is_empty() {
                self.of_client.remove(&request_id.client);
            }
        }

        if self.answers.get(&request_id).is_some_and(|(m, _)| *m == n) {
            self.answers.remove(&request_id);
        }
    }

    /// Numbers of the answers that make room for new ones.
    fn surplus(&self, records: &[Record]) -> BTreeSet<u64> {
        let mut gone = BTreeSet::new();
        let mut new: BTreeMap<u64, usize> = BTreeMap::new();
        for r in records {
            *new.entry(r.request_id.client).or_default() += 1;
        }

        for (client, new) in new {
            let old = self.of_client.get(&client);
            let over = (old.map_or(0, BTreeSet::len) + new).saturating_sub(KEPT_OF_ONE);
            gone.extend(old.into_iter().flatten().take(over));
        }

        let freed: usize = gone.iter().filter_map(|n| self.order.get(n)).map(|(_, bytes)| bytes).sum();
        let mut count = self.order.len() - gone.len() + records.len();
        let mut bytes = self.bytes - freed + records.iter().map(|r| r.answer.len()).sum::<usize>();
        for (n, (_, size)) in &self.order {
            if count <= KEPT && bytes <= BYTES_MAX {
                break;
            }
            if gone.insert(*n) {
                count -= 1;
                bytes -= size;
            }
        }

        gone
    }

    /// The answer that was given.
    pub fn answer(&self, request_id: &RequestId) -> Option<&Answer> {
        self.answers.get(request_id).map(|(_, answer)| answer)
    }

    /// Puts answers into the batch that holds the changes that they speak of.
    pub fn remember(&self, new: impl IntoIterator<Item = (RequestId, Answer)>, batch: &mut Batch) {
        let is_kept = |r: &Record| {
            r.request_id.tid != 0 && r.request_id.client != 0 && r.answer.len() <= ANSWER_BYTES_MAX
        };
        let new = new.into_iter().map(|(request_id, answer)| Record { request_id, answer });
        let new: Vec<Record> = new.filter(is_kept).collect();
        for n in self.surplus(&new) {
            batch.delete(num_key(PREFIX, n));
        }

        let next = self.order.last_key_value().map_or(1, |(n, _)| n + 1);
        for (n, r) in (next..).zip(&new) {
            batch.put(num_key(PREFIX, n), encoded(r));
        }
    }

    /// Takes over a committed batch.
    pub fn commit(&mut self, batch: &Batch) {
        for (k, v) in batch.changes.range(PREFIX.to_owned()..) {
            let Some(n) = k.strip_prefix(PREFIX) else { break };
            let Ok(n) = n.parse::<u64>() else { continue };
            match v.as_ref().map(|b| Decoder::new(b).get::<Record>()) {
                Some(Ok(r)) => self.insert(n, r),
                _ => self.remove(n),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request_of(client: u64, tid: u64) -> RequestId {
        RequestId { client, kind: 50, tid }
    }

    fn request_id(tid: u64) -> RequestId {
        request_of(4100, tid)
    }

    fn answer(text: &'static [u8]) -> Answer {
        Answer { kind: 51, version: 1, compat: 1, front: Bytes::from_static(text), data: Bytes::new() }
    }

    fn store(kv: &mut Stored, b: &Batch) {
        for (k, v) in &b.changes {
            match v {
                Some(v) => drop(kv.insert(k.clone(), v.clone())),
                None => drop(kv.remove(k)),
            }
        }
    }

    fn give(log: &mut Answers, kv: &mut Stored, request_id: &[RequestId], answer: &Answer) {
        let mut b = Batch::default();
        log.remember(request_id.iter().map(|a| (*a, answer.clone())), &mut b);
        store(kv, &b);
        log.commit(&b);
    }

    #[test]
    fn an_answer_is_known_once_it_is_committed() {
        let mut log = Answers::default();
        let mut kv = Stored::new();
        let mut b = Batch::default();
        log.remember([(request_id(1), answer(b"ok"))], &mut b);
        assert!(log.answer(&request_id(1)).is_none());

        store(&mut kv, &b);
        log.commit(&b);
        assert_eq!(log.answer(&request_id(1)), Some(&answer(b"ok")));
        assert_eq!(Answers::take(&mut kv.clone()).answer(&request_id(1)), Some(&answer(b"ok")));
    }

    #[test]
    fn a_busy_client_makes_nobody_elses_answer_forgotten() {
        let mut log = Answers::default();
        let mut kv = Stored::new();
        give(&mut log, &mut kv, &[request_of(7, 1)], &answer(b"once"));
        for tid in 1..=3 * KEPT as u64 {
            give(&mut log, &mut kv, &[request_id(tid)], &answer(b"ok"));
        }
        assert_eq!(log.answer(&request_of(7, 1)), Some(&answer(b"once")));

        let last = 3 * KEPT as u64;
        assert!(log.answer(&request_id(last - KEPT_OF_ONE as u64)).is_none());
        assert!(log.answer(&request_id(last - KEPT_OF_ONE as u64 + 1)).is_some());

        let again = Answers::take(&mut kv.clone());
        assert_eq!((again.order, again.of_client), (log.order, log.of_client));
    }

    #[test]
    fn no_more_are_kept_than_the_bounds_allow() {
        let mut log = Answers::default();
        let mut kv = Stored::new();
        for client in 1..=KEPT as u64 + 5 {
            give(&mut log, &mut kv, &[request_of(client, 1)], &answer(b"ok"));
        }
        assert_eq!((log.order.len(), log.answers.len(), log.bytes), (KEPT, KEPT, 2 * KEPT));
        assert!(log.answer(&request_of(5, 1)).is_none() && log.answer(&request_of(6, 1)).is_some());

        for client in 1..=300 {
            give(&mut log, &mut kv, &[request_of(client, 2)], &answer(&[0; ANSWER_BYTES_MAX]));
            assert!(log.bytes <= BYTES_MAX);
        }
        assert_eq!(log.order.len(), BYTES_MAX / ANSWER_BYTES_MAX);

        // Many at once, by one client and by many.
        let many: Vec<RequestId> = (1..=1000).map(request_id).collect();
        give(&mut log, &mut kv, &many, &answer(b"ok"));
        give(&mut log, &mut kv, &[request_id(1001)], &answer(b"ok"));
        assert_eq!(log.of_client[&4100].len(), KEPT_OF_ONE);

        // The same again: the new answer is the one.
        give(&mut log, &mut kv, &[request_id(1001)], &answer(b"other"));
        assert_eq!(log.answer(&request_id(1001)), Some(&answer(b"other")));

        let sizes: usize = log.order.values().map(|(_, bytes)| bytes).sum();
        assert_eq!((log.bytes, log.of_client.values().map(BTreeSet::len).sum()), (sizes, log.order.len()));
    }
}
