//! Free space: how much may still be written, and how much must stay free so that the store can always go on.
//!
//! A full store must still take deletions, write its next checkpoint, and mount again. So its units are given
//! out in layers:
//! 1. Data of objects may take as much as [`State::available`] says. No write within that limit is refused.
//! 2. Behind it lies the reserve, for deletions and small records alone: logs of PGs, maps, peering.
//! 3. Every change counts the units that the next checkpoint needs because of it. A transaction that would
//!    leave fewer is refused before any part of it was applied.
//!
//! That count is a worst case, which grows until a checkpoint has ended. So a burst of small records could
//! exhaust the reserve although they would fit. Work that prepares its transaction therefore waits for a
//! checkpoint while half of the reserve is spoken for. The other half is for what cannot wait, such as
//! peering.
//!
//! A freed unit counts only when it can be written again. That is when the checkpoint after its removal is
//! durable. So a checkpoint starts early when much of the space waits for one.

use crate::device::UNIT_BYTES;
use crate::keys;
use crate::node::{CHUNK_BYTES, CHUNK_UNITS};
use crate::state::{Name, State};
use levels::StorageLevel;
use objstore::{CollId, StoreError, Transaction, TxnOp};
use types::HObject;

/// Index pages that a checkpoint writes however little has changed: paths to the root, and neighbours that
/// are joined.
const PAGES_MIN: u64 = 48;
/// And however much: changes in memory are bounded.
const PAGES_MAX: u64 = 262_144;
/// New pages are at least half full.
const PAGE_FILL_BYTES: u64 = 2048;
/// Changes that are not worth a checkpoint, however tight it is.
const SMALL_CHANGE: u64 = 64 << 10;

/// The most that a transaction may take.
#[derive(Default)]
struct Growth {
    /// Units of objects' bytes.
    units: u64,
    /// Keys and bytes of records in the index.
    keys: u64,
    meta: u64,
    /// Bytes of objects grow.
    data: bool,
    /// It removes something.
    frees: bool,
}

impl State {
    /// Units that can be taken at once.
    fn usable(&self) -> u64 {
        self.space.free_now() + self.space.releasable_units()
    }

    /// The same, less those for bytes that are in memory alone.
    pub fn units_for_pages(&self) -> u64 {
        self.usable().saturating_sub(self.deferred_units)
    }

    /// Units that a checkpoint takes which writes every page of the index anew.
    fn all_pages(&self) -> u64 {
        let once = self.index_units - self.mirror_units;
        (once + once / 8) * self.page_copies()
    }

    fn page_copies(&self) -> u64 {
        if self.level >= StorageLevel::V2 { 2 } else { 1 }
    }

    /// Units that the next checkpoint may need for pages of the index, if this changes, too, before it.
    fn pages_needed(&self, more: &Growth) -> u64 {
        // A changed key has its page written anew, and one above or beside it; but no more pages than there
        // are. New keys need new pages.
        let changed = (2 * (self.dirty_keys + more.keys) * self.page_copies()).min(self.all_pages());
        changed + (self.grown_bytes + more.meta) * self.page_copies() / PAGE_FILL_BYTES + PAGES_MIN
    }

    /// Units that are spoken for: bytes that are in memory alone, and pages of this and the next checkpoint.
    fn owed(&self, more: &Growth) -> u64 {
        self.deferred_units + self.pages_needed(more) + self.frozen_need
    }

    /// The same in the worst case to come: everything is deleted while one checkpoint runs, and the next must
    /// write that down. Data leaves this much, and the reserve.
    fn owed_at_most(&self) -> u64 {
        self.owed(&Growth::default()).max(self.deferred_units + 2 * self.largest_checkpoint())
    }

    /// Units for the pages of a checkpoint, however much of the present index changes.
    fn largest_checkpoint(&self) -> u64 {
        (self.all_pages() + PAGES_MIN).min(PAGES_MAX)
    }

    /// Units that are left, the reserve included, once freed ones have come back and one checkpoint is
    /// provided for.
    pub fn spare(&self) -> u64 {
        let settled = self.usable() + self.space.pending_units() + self.space.on_install_units();
        settled.saturating_sub(self.deferred_units + self.largest_checkpoint())
    }

    /// Lets the current attempt miss until a checkpoint has ended, if the reserve needs that.
    pub fn protect_reserve(&mut self) {
        let can_help = self.checkpoint.is_some() || self.dirty_cost > SMALL_CHANGE / 4;
        if !can_help || self.available() > 0 {
            return;
        }

        let new_pages = self.grown_bytes * self.page_copies() / PAGE_FILL_BYTES;
        let spoken_for = self.deferred_units + self.frozen_need + self.largest_checkpoint() + new_pages;
        if self.usable() < spoken_for + self.reserve_units() / 2 {
            self.want_checkpoint |= self.checkpoint.is_none();
            self.io.wait_for_checkpoint();
        }
    }

    /// Units that data may take.
    pub fn available(&self) -> u64 {
        self.usable().saturating_sub(self.owed_at_most() + self.reserve_units())
    }

    /// Units that are never given to data.
    pub fn reserve_units(&self) -> u64 {
        (self.space.units() / 64).clamp(256, 262_144).min(self.space.units() / 4)
    }

    /// Notes what the checkpoint that begins now may take.
    pub fn freeze_need(&mut self) {
        self.frozen_need = self.pages_needed(&Growth::default());
        (self.dirty_keys, self.grown_bytes) = (0, 0);
    }

    /// True when a checkpoint would free space where there is little.
    pub fn is_tight(&self) -> bool {
        let usable = self.usable();
        let waiting = self.space.pending_units();
        (waiting >= 256 && waiting > usable / 4)
            || (self.dirty_cost > SMALL_CHANGE && self.pages_needed(&Growth::default()) > usable / 4)
    }

    /// Somebody waits for space.
    pub fn reclaim_space(&mut self) {
        self.want_checkpoint |= self.space.pending_units() > 0;
    }

    /// Units of an object that are in memory alone: a clone has them once more.
    fn in_memory(&self, coll: CollId, oid: &HObject) -> u64 {
        let names = self.colls.get(&coll).and_then(|c| self.names.get(&c.space_of(oid.hash)));
        let Some(Name::Node(object_id)) = names.and_then(|c| c.get(oid)) else { return 0 };
        let chunks = self.nodes.get(*object_id).into_iter().flat_map(|n| n.chunks.values());
        chunks.filter_map(|s| s.chunk.as_ref()).map(|c| c.mem_units().len() as u64).sum()
    }

    fn growth(&self, txn: &Transaction) -> Growth {
        let mut g = Growth::default();
        for op in &txn.ops {
            (g.keys, g.meta) = (g.keys + 3, g.meta + 512);
            match op {
                TxnOp::Write { coll, off, data, .. } => {
                    let units = (off + data.len() as u64).div_ceil(UNIT_BYTES) - off / UNIT_BYTES;
                    let chunks = units / CHUNK_UNITS as u64 + 2;
                    (g.units, g.keys, g.meta) = (g.units + units, g.keys + chunks, g.meta + chunks * 1024);
                    g.data |= *coll != CollId::Meta;
                }
                TxnOp::CloneRange { coll, src, len, .. } => {
                    // Whole units are shared. Parts of units are copied, and so is what has no location on
                    // the disk yet.
                    let parts = len.div_ceil(UNIT_BYTES).min(64) + 1;
                    g.units += (parts + self.in_memory(*coll, src)).min(len.div_ceil(UNIT_BYTES) + 1);
                    let chunks = len / CHUNK_BYTES + 2;
                    (g.keys, g.meta) = (g.keys + chunks, g.meta + chunks * 1024);
                    g.data = true;
                }
                TxnOp::Clone { coll, src, .. } => {
                    // Data that the transaction itself wrote before may be cloned, too.
                    g.units = 2 * g.units + self.in_memory(*coll, src);
                    g.data = true;
                }
                TxnOp::Zero { .. } => g.units += 2,
                TxnOp::Truncate { .. } => (g.units, g.frees) = (g.units + 1, true),
                TxnOp::OmapSet { pairs, .. } => {
                    g.meta +=
                        pairs.iter().map(|(k, v)| keys::weight(k.len()) + v.len() as u64 + 96).sum::<u64>();
                    g.keys += pairs.len() as u64;
                }
                TxnOp::SetAttr { value, .. } => g.meta += value.len() as u64,
                TxnOp::OmapSetHeader { header, .. } => g.meta += header.len() as u64,
                TxnOp::Remove { .. }
                | TxnOp::OmapRm { .. }
                | TxnOp::OmapClear { .. }
                | TxnOp::OmapRmRange { .. }
                | TxnOp::RmAttr { .. }
                | TxnOp::RemoveColl { .. } => g.frees = true,
                TxnOp::CreateColl { .. }
                | TxnOp::SplitColl { .. }
                | TxnOp::MergeColl { .. }
                | TxnOp::Touch { .. }
                | TxnOp::Rename { .. } => {}
            }
        }

        g
    }

    /// Refuses a transaction that would leave too little.
    pub fn admit(&mut self, txn: &Transaction) -> Result<(), StoreError> {
        let g = self.growth(txn);
        // Data is kept away from the reserve by whoever hands out space. Most of it is the last line for
        // data, so that a mistake there stops an OSD that can be started again.
        let least = match g.data && !g.frees && !txn.space_reserved {
            true => self.owed(&g).max(self.owed_at_most()) + self.reserve_units() / 4 * 3,
            false => self.owed(&g),
        };
        if self.usable() < least + g.units {
            self.reclaim_space();
            return Err(StoreError::Full);
        }

        if self.space.free_now() < g.units + self.owed(&g) {
            self.retire(usize::MAX);
        }

        Ok(())
    }
}
