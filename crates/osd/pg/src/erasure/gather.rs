//! [`Gather`]: the bytes of shards that one piece of work has collected, and those that it still wants.
//!
//! As with the device, work that misses runs on to note all that it wants, is thrown away, and runs again
//! when the bytes are there.

use super::Striping;
use crate::map::Member;
use crate::msg::ShardRead;
use bytes::Bytes;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::{Rc, Weak};
use types::{EVersion, HObject, SnapId};

/// The work owns it, and replies find it while the work lives.
pub(crate) type SharedGather = Rc<RefCell<Gather>>;

#[derive(Default)]
pub(crate) struct Gather {
    pub(super) objects: Vec<Shards>,
    /// Requests to other copies that have no answer yet.
    pub(super) in_flight: usize,
}

impl Gather {
    /// True while another run would be in vain.
    pub fn is_pending(&self) -> bool {
        self.in_flight > 0
    }

    /// True when the last run has missed.
    pub fn has_missed(&self) -> bool {
        self.objects.iter().any(|object| object.wants_metadata || !object.wanted.is_empty())
    }

    pub(super) fn begin_run(&mut self) {
        for object in &mut self.objects {
            object.wanted.clear();
            object.wants_metadata = false;
        }
    }

    /// The shards of an object at this version. Those of another version are forgotten.
    pub(super) fn object(&mut self, oid: &HObject, version: EVersion) -> &mut Shards {
        self.objects.retain(|object| object.oid != *oid || object.version == version);
        let at = self.objects.iter().position(|object| object.oid == *oid).unwrap_or_else(|| {
            self.objects.push(Shards { oid: oid.clone(), version, ..Shards::default() });
            self.objects.len() - 1
        });
        &mut self.objects[at]
    }
}

/// Who goes on when its shards are there.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Waiter {
    /// The queue of this head. It reads from the acting set alone.
    Client(HObject),
    Recovery,
}

/// The primary's requests that have no answer yet.
#[derive(Default)]
pub(crate) struct ShardReads {
    pub(super) last_id: u64,
    pub(super) open: BTreeMap<u64, OpenRead>,
}

pub(super) struct OpenRead {
    pub(super) source: Member,
    pub(super) request: ShardRead,
    pub(super) gather: Weak<RefCell<Gather>>,
    pub(super) waiter: Waiter,
}

/// What every shard of an object has besides its data.
#[derive(Clone)]
pub(super) struct Metadata {
    pub attrs: Vec<(Bytes, Bytes)>,
    pub snaps: Vec<SnapId>,
}

/// Parts of the shards of one version of an object.
#[derive(Default)]
pub(super) struct Shards {
    pub oid: HObject,
    pub version: EVersion,
    /// The object's size. The work sets it before it asks for data.
    pub size: u64,
    pub metadata: Option<Metadata>,
    pub wants_metadata: bool,
    /// By shard and offset.
    pieces: BTreeMap<(usize, u64), Bytes>,
    pub wanted: Vec<(usize, Range<u64>)>,
}

impl Shards {
    pub fn insert(&mut self, shard: usize, offset: u64, bytes: Bytes) {
        let piece = self.pieces.entry((shard, offset)).or_default();
        if bytes.len() > piece.len() {
            *piece = bytes;
        }
    }

    /// The part of `range` that the shard reaches.
    pub fn clip(&self, striping: &Striping, shard: usize, range: &Range<u64>) -> Range<u64> {
        let end = range.end.min(striping.shard_size(shard, self.size));
        range.start.min(end)..end
    }

    /// A range of a shard if it is here, short at the shard's end.
    pub fn held(&self, striping: &Striping, shard: usize, range: &Range<u64>) -> Option<Bytes> {
        let Range { start, end } = self.clip(striping, shard, range);
        if start == end {
            return Some(Bytes::new());
        }

        let mut before = self.pieces.range((shard, 0)..=(shard, start)).rev();
        let ((_, offset), piece) = before.find(|((_, offset), piece)| offset + piece.len() as u64 >= end)?;
        Some(piece.slice((start - offset) as usize..(end - offset) as usize))
    }

    /// The same, or decoded from k other shards. Otherwise the range is wanted.
    pub fn get(&mut self, striping: &Striping, shard: usize, range: &Range<u64>) -> Option<Bytes> {
        if let Some(bytes) = self.held(striping, shard, range) {
            return Some(bytes);
        }

        let range = self.clip(striping, shard, range);
        let held = striping.shards().filter_map(|other| Some((other, self.held(striping, other, &range)?)));
        let (sources, inputs): (Vec<usize>, Vec<Bytes>) = held.take(striping.k).unzip();
        if sources.len() < striping.k {
            self.wanted.push((shard, range));
            return None;
        }

        let inputs: Vec<&[u8]> = inputs.iter().map(|input| &input[..]).collect();
        let weights = [striping.code.weights(shard, &sources)];
        let bytes = Bytes::from(ec::combine(&inputs, &weights, range.clone().count()).remove(0));
        self.insert(shard, range.start, bytes.clone());
        Some(bytes)
    }

    /// Appends a range of the object to `out`, short at its end. False when shards are wanted for that.
    pub fn read(&mut self, striping: &Striping, range: Range<u64>, out: &mut Vec<u8>) -> bool {
        let range = range.start.min(self.size)..range.end.min(self.size);
        let part = |shard| self.get(striping, shard, &striping.shard_range(shard, &range));
        let parts: Vec<Bytes> = (0..striping.k).filter_map(part).collect();
        let is_whole = parts.len() == striping.k;
        if is_whole {
            striping.join(range, &parts, out);
        }

        is_whole
    }
}
