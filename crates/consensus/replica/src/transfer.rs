//! The whole state on its way to a member that lacks too much of the log: in pieces, each of which is asked
//! for.
//!
//! The sender holds a view of its store, which does not change, and answers a [`PartRequest`] with the
//! [`Part`] that begins there. So it keeps nothing about those who ask, a piece may be asked for twice, and a
//! slow receiver holds up nobody. The receiver ([`Incoming`]) takes pieces in order and hands them to its
//! store, which keeps them beside the old state. It is all there when the store comes to the same [`Sum`]
//! that the sender offered.
//!
//! Invariants: a piece is bounded ([`PART_BYTES`] and its keys). Nobody can make a receiver store more than
//! was offered.

use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use quorum::NodeId;

/// Bytes in a piece, as members send them.
pub const PART_BYTES: usize = 1 << 20;
/// A record counts as so much more than its key and value.
const RECORD_BYTES: usize = 16;
/// Pieces that may wait for the receiver's disk before it asks for the next one.
const UNWRITTEN_MAX: usize = 2;

/// A whole state in numbers: two that differ have different ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sum {
    pub keys: u64,
    /// Bytes of their values.
    pub bytes: u64,
    /// CRC-32C of keys and values, in the order of the keys.
    pub crc: u32,
}

impl Sum {
    /// Adds the next record.
    pub fn add(&mut self, key: &str, value: &[u8]) {
        self.keys += 1;
        self.bytes += value.len() as u64;
        // (The length tells where a key ends and its value begins.)
        self.crc = crc32c::crc32c_append(self.crc, &(key.len() as u64).to_le_bytes());
        self.crc = crc32c::crc32c_append(self.crc, key.as_bytes());
        self.crc = crc32c::crc32c_append(self.crc, value);
    }
}

/// A view of a state, as it is offered to those who need it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The view's number. No other one has it, at any member.
    pub transfer: u64,
    /// The state.
    pub sum: Sum,
}

/// A position in a state: this byte of this key's value. If there is no such key, the beginning of the next
/// one.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct StateCursor {
    pub key: String,
    /// The byte.
    pub at: u64,
}

/// The request for the piece that begins at a position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartRequest {
    /// From [`Offer`].
    pub transfer: u64,
    /// Its beginning.
    pub from: StateCursor,
}

/// A piece of a state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Part {
    /// The [`PartRequest`] that it answers.
    pub of: PartRequest,
    /// Keys and values in order. The first value lacks its beginning when [`PartRequest::from`] is within it,
    /// the last one lacks its end when `next` is.
    pub records: Vec<(String, Bytes)>,
    /// Where the next piece begins. `None`: this is the last one.
    pub next: Option<StateCursor>,
}

/// Fills a [`Part`].
#[derive(Debug)]
pub struct Packer {
    part: Part,
    capacity: usize,
}

impl Packer {
    /// A piece of about `capacity` bytes, one at least.
    pub fn new(of: PartRequest, capacity: usize) -> Packer {
        Packer { part: Part { of, ..Part::default() }, capacity: capacity.max(1) }
    }

    /// Adds the next record of the view, from the key of [`PartRequest::from`] on. False when the piece is
    /// full.
    pub fn add(&mut self, key: &str, value: &[u8]) -> bool {
        let cursor = |at: usize| Some(StateCursor { key: key.to_owned(), at: at as u64 });
        if self.capacity == 0 {
            self.part.next = cursor(0);
            return false;
        }

        let from = &self.part.of.from;
        let is_rest = self.part.records.is_empty() && from.key == key;
        let begin = if is_rest { value.len().min(usize::try_from(from.at).unwrap_or(usize::MAX)) } else { 0 };
        let end = value.len().min(begin.saturating_add(self.capacity));
        self.capacity = self.capacity.saturating_sub(end - begin + key.len() + RECORD_BYTES);
        self.part.records.push((key.to_owned(), Bytes::copy_from_slice(&value[begin..end])));

        if end < value.len() {
            self.part.next = cursor(end);
        }

        end == value.len()
    }

    /// The piece.
    pub fn finish(self) -> Part {
        self.part
    }
}

/// Records of a state that comes from another member, for the staging area beside our own state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stage {
    /// From [`Offer`].
    pub transfer: u64,
    /// These are the first ones: what is in that area is out of date.
    pub first: bool,
    /// Keys with their whole values.
    pub records: Vec<(String, Bytes)>,
    /// These are the last ones.
    pub last: bool,
}

/// A state that comes from another member.
#[derive(Debug)]
pub(crate) struct Incoming {
    /// The member.
    pub from: NodeId,
    /// What it offered.
    pub offer: Offer,
    /// Last entry of the log that the state holds.
    pub index: u64,
    next: Option<StateCursor>,
    /// The beginning of a value whose rest is in the next piece.
    cut: Vec<u8>,
    came: Sum,
    requested: bool,
    unwritten: usize,
}

impl Incoming {
    /// Nothing has come yet.
    pub fn new(from: NodeId, index: u64, offer: Offer) -> Incoming {
        let next = Some(StateCursor::default());
        Incoming {
            from,
            offer,
            index,
            next,
            cut: Vec::new(),
            came: Sum::default(),
            requested: false,
            unwritten: 0,
        }
    }

    /// The request for the next piece, if it is time for it.
    pub fn want(&mut self) -> Option<PartRequest> {
        let from = self.next.as_ref().filter(|_| !self.requested && self.unwritten < UNWRITTEN_MAX)?;
        self.requested = true;
        Some(PartRequest { transfer: self.offer.transfer, from: from.clone() })
    }

    /// A request or its answer may be lost.
    pub fn request_again(&mut self) {
        self.requested = false;
    }

    /// A piece is on the disk.
    pub fn written(&mut self) {
        self.unwritten = self.unwritten.saturating_sub(1);
    }

    /// A piece came. Gives what it brings; nothing when it is not the one that is due. An error says what no
    /// correct member sends.
    pub fn take(&mut self, part: Part) -> Result<Option<Stage>, &'static str> {
        let Part { of: PartRequest { transfer, from }, mut records, next } = part;
        if transfer != self.offer.transfer || self.next.as_ref() != Some(&from) {
            return Ok(None);
        }

        let rest_of_one = u64::from(from.at > 0);
        self.came.keys += (records.len() as u64).saturating_sub(rest_of_one);
        let bytes: usize = records.iter().map(|(_, v)| v.len()).sum();
        self.came.bytes += bytes as u64;

        if bytes > PART_BYTES {
            return Err("piece of a state that is too large");
        }
        if self.came.keys > self.offer.sum.keys || self.came.bytes > self.offer.sum.bytes {
            return Err("piece of a state with more than was offered");
        }
        if next.as_ref().is_some_and(|n| *n <= from) {
            return Err("piece of a state that leads back");
        }

        if from.at > 0 {
            let Some((_, value)) = records.first_mut().filter(|(k, _)| *k == from.key) else {
                return Err("piece of a state without the rest of a value");
            };
            let mut whole = std::mem::take(&mut self.cut);
            whole.extend_from_slice(value);
            *value = whole.into();
        }

        if let Some(next) = next.as_ref().filter(|n| n.at > 0) {
            let cut = records.pop().filter(|(k, v)| *k == next.key && v.len() as u64 == next.at);
            let Some((_, value)) = cut else { return Err("piece of a state with a gap in a value") };
            self.cut = value.into();
        }

        (self.requested, self.unwritten) = (false, self.unwritten + 1);
        let last = next.is_none();
        self.next = next;
        Ok(Some(Stage { transfer, first: from == StateCursor::default(), records, last }))
    }
}

impl Encode for Offer {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.u64(self.transfer);
            e.u64(self.sum.keys);
            e.u64(self.sum.bytes);
            e.u32(self.sum.crc);
        });
    }
}

impl Decode for Offer {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("offer of a state", 1)?;
        let transfer = d.u64()?;
        Ok(Offer { transfer, sum: Sum { keys: d.u64()?, bytes: d.u64()?, crc: d.u32()? } })
    }
}

impl Encode for StateCursor {
    fn encode(&self, e: &mut Encoder) {
        e.put(&self.key);
        e.u64(self.at);
    }
}

impl Decode for StateCursor {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(StateCursor { key: d.get()?, at: d.u64()? })
    }
}

impl Encode for PartRequest {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.u64(self.transfer);
            e.put(&self.from);
        });
    }
}

impl Decode for PartRequest {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("wanted piece of a state", 1)?;
        Ok(PartRequest { transfer: d.u64()?, from: d.get()? })
    }
}

impl Encode for Part {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.of);
            e.count(self.records.len());
            for (k, v) in &self.records {
                e.put(k);
                e.put(v);
            }
            e.put(&self.next);
        });
    }
}

impl Decode for Part {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("piece of a state", 1)?;
        let of = d.get()?;
        let n = d.count("records of a piece", 8)?;
        let mut records = Vec::with_capacity(n);
        for _ in 0..n {
            records.push((d.get()?, d.get()?));
        }

        Ok(Part { of, records, next: d.get()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    type State = BTreeMap<String, Bytes>;

    fn sum(state: &State) -> Sum {
        let mut sum = Sum::default();
        state.iter().for_each(|(k, v)| sum.add(k, v));
        sum
    }

    /// Keys with values of all lengths round the size of a piece.
    fn state(of: u8) -> State {
        (0..40_usize)
            .map(|n| (format!("k/{n:02}"), vec![of.wrapping_add(n as u8); n * 7 % 90].into()))
            .collect()
    }

    fn answer(state: &State, want: PartRequest, capacity: usize) -> Part {
        let mut p = Packer::new(want.clone(), capacity);
        let _ = state.range(want.from.key..).all(|(k, v)| p.add(k, v));
        p.finish()
    }

    fn incoming(state: &State, transfer: u64) -> Incoming {
        Incoming::new(NodeId(1), 3, Offer { transfer, sum: sum(state) })
    }

    /// The receiver's store.
    fn store(staged: &mut State, s: Stage) -> bool {
        if s.first {
            staged.clear();
        }
        staged.extend(s.records);
        s.last
    }

    #[test]
    fn a_state_arrives_whole_whatever_the_size_of_the_pieces() {
        for capacity in (1..200).chain([10_000]) {
            for s in [state(1), State::new()] {
                let mut i = incoming(&s, 7);
                let mut staged = State::new();
                let mut last = false;
                while !last {
                    let want = i.want().expect("it is not all there");
                    assert_eq!(i.want(), None, "one at a time");
                    last = store(&mut staged, i.take(answer(&s, want, capacity)).unwrap().unwrap());
                    i.written();
                }

                assert_eq!((&staged, i.want()), (&s, None), "pieces of {capacity} bytes");
                assert_eq!(sum(&staged), i.offer.sum);
            }
        }
    }

    #[test]
    fn repeated_pieces_and_those_of_other_transfers_change_nothing() {
        let s = state(1);
        let other = state(9);
        let mut i = incoming(&s, 7);

        let mut staged = State::new();
        let mut before: Vec<Part> = Vec::new();
        let mut last = false;
        while !last {
            let want = i.want().expect("it is not all there");
            for old in &before {
                assert_eq!(i.take(old.clone()), Ok(None));
            }

            let strange = PartRequest { transfer: 8, ..want.clone() };
            assert_eq!(i.take(answer(&other, strange, 50)), Ok(None));

            // A lost request is repeated, and both answers come.
            i.request_again();
            assert_eq!(i.want().as_ref(), Some(&want));

            let part = answer(&s, want, 50);
            last = store(&mut staged, i.take(part.clone()).unwrap().unwrap());
            assert_eq!(i.take(part.clone()), Ok(None));
            i.written();
            before.push(part);
        }

        assert_eq!(staged, s);
    }

    #[test]
    fn a_slow_disk_is_waited_for() {
        let s = state(1);
        let mut i = incoming(&s, 7);
        for _ in 0..UNWRITTEN_MAX {
            let want = i.want().unwrap();
            i.take(answer(&s, want, 50)).unwrap().unwrap();
        }

        assert_eq!(i.want(), None);
        i.written();
        assert!(i.want().is_some());
    }

    #[test]
    fn a_sender_that_says_anything_is_found_out_and_nothing_grows_beyond_the_offer() {
        let s = state(1);
        let cursor = |key: &str, at| Some(StateCursor { key: key.to_owned(), at });

        // The second piece begins within a value.
        let begun = || {
            let mut i = incoming(&s, 7);
            let mut want = i.want().unwrap();
            while want.from.at == 0 {
                i.take(answer(&s, want, 50)).unwrap().unwrap();
                i.written();
                want = i.want().unwrap();
            }
            (i, answer(&s, want, 50))
        };

        let (_, good) = begun();
        let big = Bytes::from(vec![0; 10_000]);
        let many: Vec<_> = (0..50).map(|n| (format!("x{n}"), Bytes::new())).collect();
        let rest = good.records[0].clone();
        for bad in [
            Part { records: vec![("other".into(), Bytes::new())], ..good.clone() },
            Part { records: vec![], ..good.clone() },
            Part { records: vec![rest.clone(), ("x".into(), big)], ..good.clone() },
            Part { records: [vec![rest.clone()], many].concat(), ..good.clone() },
            Part { next: cursor("a", 0), ..good.clone() },
            Part { next: Some(good.of.from.clone()), ..good.clone() },
            Part { next: cursor("zz", 5), ..good.clone() },
            Part { next: cursor(&rest.0, 1 << 40), ..good.clone() },
        ] {
            let (mut i, _) = begun();
            assert!(i.take(bad.clone()).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn each_sum_is_of_one_state() {
        let of = |records: &[(&str, &str)]| {
            let mut s = Sum::default();
            records.iter().for_each(|(k, v)| s.add(k, v.as_bytes()));
            s
        };

        let all = [
            of(&[]),
            of(&[("a", "bc")]),
            of(&[("ab", "c")]),
            of(&[("a", ""), ("b", "c")]),
            of(&[("a", "bd")]),
        ];

        for (n, sum) in all.iter().enumerate() {
            assert!(!all[..n].contains(sum), "{n}");
        }
    }
}
