//! [`Nodes`]: the objects in memory, by their numbers. One write asks for its two some twenty times.

use crate::node::Node;
use objstore::CollId;
use rustc_hash::FxHashMap;
use std::collections::VecDeque;
use types::HObject;

const RECENT_BITS: u32 = 12;
/// The xattrs of a usual object, which its own cost in the cache includes.
const USUAL_RECORD_BYTES: usize = 512;

/// Nothing iterates over the hash map, so runs repeat. Its keys are the store's own, so nobody can flood it.
pub struct Nodes {
    by_id: FxHashMap<u64, Box<Node>>,
    /// The order of eviction. It may still name objects that were removed.
    clock: VecDeque<u64>,
    /// The numbers that were looked up last, by their objects' hashes. Any may be outdated.
    recent: Vec<u64>,
    record_bytes: u64,
}

fn slot(oid: &HObject) -> usize {
    ((oid.hash ^ oid.pool.0 as u32).wrapping_mul(0x9e37_79b1) >> (32 - RECENT_BITS)) as usize
}

impl Nodes {
    pub fn new() -> Nodes {
        Nodes {
            by_id: FxHashMap::default(),
            clock: VecDeque::new(),
            recent: vec![0; 1 << RECENT_BITS],
            record_bytes: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn get(&self, object_id: u64) -> Option<&Node> {
        self.by_id.get(&object_id).map(|node| &**node)
    }

    pub fn get_mut(&mut self, object_id: u64) -> Option<&mut Node> {
        self.by_id.get_mut(&object_id).map(|node| &mut **node)
    }

    pub fn insert(&mut self, object_id: u64, node: Node) {
        if self.clock.len() > 2 * self.len() + 64 {
            self.clock.retain(|object_id| self.by_id.contains_key(object_id));
        }
        self.clock.push_back(object_id);
        self.by_id.insert(object_id, Box::new(node));
        self.count_record(object_id);
    }

    /// Xattrs and omap headers beyond the usual, as of the objects' loading or last checkpoint.
    pub fn record_bytes(&self) -> u64 {
        self.record_bytes
    }

    pub fn count_record(&mut self, object_id: u64) {
        let Some(node) = self.by_id.get_mut(&object_id) else { return };
        let attrs = node.rec.attrs.iter().map(|attr| size_of_val(attr) + attr.0.len() + attr.1.len());
        let bytes = (node.rec.header.len() + attrs.sum::<usize>()).saturating_sub(USUAL_RECORD_BYTES) as u64;
        self.record_bytes = self.record_bytes + bytes - std::mem::replace(&mut node.counted_bytes, bytes);
    }

    pub fn remove(&mut self, object_id: u64) -> Option<Box<Node>> {
        self.by_id.remove(&object_id).inspect(|node| self.record_bytes -= node.counted_bytes)
    }

    /// Moves the clock's hand by one object, and takes that out if `may_go` agrees.
    pub fn evict_one(&mut self, may_go: impl FnOnce(&mut Node) -> bool) -> Option<Box<Node>> {
        let object_id = self.clock.pop_front()?;
        if may_go(self.get_mut(object_id)?) {
            return self.remove(object_id);
        }
        self.clock.push_back(object_id);
        None
    }

    /// The object's number, if it was looked up in this collection a short while ago.
    pub fn find_recent(&mut self, coll: CollId, oid: &HObject) -> Option<u64> {
        let object_id = self.recent[slot(oid)];
        self.get_mut(object_id).filter(|node| node.coll == coll && node.oid == *oid)?.touched = true;
        Some(object_id)
    }

    /// The object was looked up in this collection.
    pub fn note_lookup(&mut self, coll: CollId, object_id: u64) {
        let node = self.get_mut(object_id).expect("looked up");
        (node.coll, node.touched) = (coll, true);
        let slot = slot(&node.oid);
        let displaced = std::mem::replace(&mut self.recent[slot], object_id);
        self.forget_decoded(displaced);
    }

    /// Only recent objects keep their decoded xattrs, which bounds the memory of those.
    fn forget_decoded(&mut self, object_id: u64) {
        if let Some(node) = self.get_mut(object_id) {
            node.decoded = None;
        }
    }

    /// Objects have changed their collections.
    pub fn forget_lookups(&mut self) {
        for slot in 0..self.recent.len() {
            let object_id = std::mem::take(&mut self.recent[slot]);
            self.forget_decoded(object_id);
        }
    }
}

impl std::ops::Index<u64> for Nodes {
    type Output = Node;

    fn index(&self, object_id: u64) -> &Node {
        self.get(object_id).expect("looked up")
    }
}
