//! Changes of collections: creating, splitting and merging them, and keeping their usage.

use crate::coll::{Coll, HASHES};
use crate::device::UNIT_BYTES;
use crate::keys::KeySpace;
use crate::state::{State, split_unit};
use crate::usage::{Usage, pool_of};
use objstore::{CollId, StoreError};
use std::ops::Range;

/// The bit-reversed hashes that have a PG's seed in their low `bits`.
fn hash_range(coll: CollId, bits: u8) -> Range<u64> {
    let CollId::Pg(spg) = coll else { panic!("only PGs are split and merged") };
    let width = HASHES >> bits.min(32);
    let start = u64::from(spg.pg.seed.reverse_bits()) / width * width;
    start..start + width
}

impl State {
    /// A collection that is about to change.
    ///
    /// # Panics
    /// When it is absent.
    pub fn coll_mut(&mut self, id: CollId) -> &mut Coll {
        self.colls.get_mut(&id).unwrap_or_else(|| panic!("transaction on absent collection {id:?}"))
    }

    fn empty_coll(&mut self) -> Coll {
        self.next_object_id += 1;
        Coll::new(KeySpace::Numbered(self.next_object_id - 1))
    }

    fn insert_coll(&mut self, id: CollId, coll: Coll) {
        assert!(self.colls.insert(id, coll).is_none(), "collection {id:?} exists");
    }

    pub fn create_coll(&mut self, id: CollId) {
        let own = KeySpace::Named(id);
        let in_use = self.colls.values().any(|c| c.ranges().any(|(_, space)| space == own));
        let coll = if in_use { self.empty_coll() } else { Coll::new(own) };
        self.insert_coll(id, coll);
    }

    /// Forgets a collection that has no objects. What splits have left of its usage stays with its pool.
    pub fn drop_coll(&mut self, id: CollId) {
        let usage = self.colls.remove(&id).expect("its objects were just removed").usage;
        if let Some((_, heir)) = self.colls.iter_mut().find(|(other, _)| pool_of(**other) == pool_of(id)) {
            heir.usage.add(usage);
        }
    }

    pub fn split_coll(&mut self, parent: CollId, child: CollId, bits: u8) {
        assert!(self.level >= levels::StorageLevel::V2 && pool_of(parent) == pool_of(child));
        let range = hash_range(child, bits);
        let mut new = self.empty_coll();
        let empty = self.empty_coll();
        new.adopt(&range, self.coll_mut(parent));
        self.coll_mut(parent).adopt(&range, &empty);
        self.insert_coll(child, new);
        self.nodes.forget_lookups();
    }

    pub fn merge_coll(&mut self, source: CollId, target: CollId, bits: u8) {
        assert!(self.level >= levels::StorageLevel::V2 && pool_of(source) == pool_of(target));
        let from = self.coll_mut(source).clone();
        self.colls.remove(&source);

        let to = self.coll_mut(target);
        to.adopt(&hash_range(source, bits), &from);
        to.usage.add(from.usage);
        self.nodes.forget_lookups();
    }

    /// Counts a change of an object.
    pub fn count(&mut self, object_id: u64, change: Usage) {
        if change != Usage::default() {
            let coll = self.node(object_id).coll;
            self.count_in(coll, change);
        }
    }

    pub fn count_in(&mut self, coll: CollId, change: Usage) {
        self.coll_mut(coll).usage.add(change);
        self.data_units = self.data_units.saturating_add_signed(change.units);
        self.saved_units += change.blobs.saved_units();
    }

    /// Bytes of the object's last unit behind its end.
    pub fn slack(&mut self, object_id: u64) -> Result<i64, StoreError> {
        let size = self.node(object_id).rec.size;
        let last = size % UNIT_BYTES;
        if last == 0 {
            return Ok(0);
        }

        let (idx, i) = split_unit(size / UNIT_BYTES);
        let there = self.chunk(object_id, idx)?.is_some_and(|c| c.is_allocated(i));
        Ok(if there { (UNIT_BYTES - last) as i64 } else { 0 })
    }

    /// Does what may change the object's size or its last unit.
    pub fn resizing(
        &mut self,
        object_id: u64,
        change: impl FnOnce(&mut State) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let before = self.slack(object_id)?;
        change(self)?;
        let slack = self.slack(object_id)? - before;
        self.count(object_id, Usage { slack, ..Usage::default() });
        Ok(())
    }
}
