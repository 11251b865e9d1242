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
    by_nid: FxHashMap<u64, Box<Node>>,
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
            by_nid: FxHashMap::default(),
            clock: VecDeque::new(),
            recent: vec![0; 1 << RECENT_BITS],
            record_bytes: 0,
        }
    }
    pub fn len(&self) -> usize {
        self.by_nid.len()
    }
    pub fn get(&self, nid: u64) -> Option<&Node> {
        self.by_nid.get(&nid).map(|node| &**node)
    }
    pub fn get_mut(&mut self, nid: u64) -> Option<&mut Node> {
        self.by_nid.get_mut(&nid).map(|node| &mut **node)
    }
    pub fn insert(&mut self, nid: u64, node: Node) {
        if self.clock.len() > 2 * self.len() + 64 {
            self.clock.retain(|nid| self.by_nid.contains_key(nid));
        }
        self.clock.push_back(nid);
        self.by_nid.insert(nid, Box::new(node));
        self.count_record(nid);
    }
    /// Xattrs and omap headers beyond the usual, as of the objects' loading or last checkpoint.
    pub fn record_bytes(&self) -> u64 {
        self.record_bytes
    }
    pub fn count_record(&mut self, nid: u64) {
        let Some(node) = self.by_nid.get_mut(&nid) else { return };
        let attrs = node.rec.attrs.iter().map(|attr| size_of_val(attr) + attr.0.len() + attr.1.len());
        let bytes = (node.rec.header.len() + attrs.sum::<usize>()).saturating_sub(USUAL_RECORD_BYTES) as u64;
        self.record_bytes = self.record_bytes + bytes - std::mem::replace(&mut node.counted_bytes, bytes);
    }
    pub fn remove(&mut self, nid: u64) -> Option<Box<Node>> {
        self.by_nid.remove(&nid).inspect(|node| self.record_bytes -= node.counted_bytes)
    }
    /// Moves the clock's hand by one object, and takes that out if `may_go` agrees.
    pub fn evict_one(&mut self, may_go: impl FnOnce(&mut Node) -> bool) -> Option<Box<Node>> {
        let nid = self.clock.pop_front()?;
        if may_go(self.get_mut(nid)?) {
            return self.remove(nid);
        }
        self.clock.push_back(nid);
        None
    }

    /// The object's number, if it was looked up in this collection a short while ago.
    pub fn find_recent(&mut self, coll: CollId, oid: &HObject) -> Option<u64> {
        let nid = self.recent[slot(oid)];
        self.get_mut(nid).filter(|node| node.coll == coll && node.oid == *oid)?.touched = true;
        Some(nid)
    }
    /// The object was looked up in this collection.
    pub fn note_lookup(&mut self, coll: CollId, nid: u64) {
        let node = self.get_mut(nid).expect("looked up");
        (node.coll, node.touched) = (coll, true);
        let slot = slot(&node.oid);
        let displaced = std::mem::replace(&mut self.recent[slot], nid);
        self.forget_decoded(displaced);
    }
    /// Only recent objects keep their decoded xattrs, which bounds the memory of those.
    fn forget_decoded(&mut self, nid: u64) {
        if let Some(node) = self.get_mut(nid) {
            node.decoded = None;
        }
    }
    /// Objects have changed their collections.
    pub fn forget_lookups(&mut self) {
        for slot in 0..self.recent.len() {
            let nid = std::mem::take(&mut self.recent[slot]);
            self.forget_decoded(nid);
        }
    }
}

impl std::ops::Index<u64> for Nodes {
    type Output = Node;
    fn index(&self, nid: u64) -> &Node {
        self.get(nid).expect("looked up")
    }
}
