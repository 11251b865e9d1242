//! [`StoreIndex`]: which pack has each blob, for a store of any size.
//!
//! The index files are kept in the [cache](crate::cache) as a few sorted segments, and are searched there.
//! Each lock compares them with a listing of `index`, and reads only the files that are new.

pub(crate) mod fuzz;
mod load;
mod segment;
mod table;

pub(crate) use segment::{Location, Totals};

use backup_core::{BlobKind, Id, Index};
use segment::Segment;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

#[derive(Default)]
pub(crate) struct StoreIndex {
    segments: Vec<Segment>,
    /// The packs that were stored since the segments were opened.
    pub fresh: Index,
    /// The packs that the store has lost or cut short. No search finds their blobs.
    lost: BTreeSet<Id>,
    /// Of all segments.
    totals: Totals,
    /// A thin disk names one blob a million times in a row.
    last_found: Cell<Option<(BlobKind, Id)>>,
}

impl StoreIndex {
    /// All copies of a blob.
    pub fn locations(&self, kind: BlobKind, id: Id) -> impl Iterator<Item = io::Result<Location>> {
        let fresh = self.fresh.find(kind, id);
        let fresh =
            fresh.map(|(pack, blob)| Ok(Location { pack, blob, is_shared: self.fresh.is_shared(pack) }));
        let indexed = self.segments.iter().flat_map(move |segment| segment.locations(kind, id));

        let is_stored =
            |read: &io::Result<Location>| !read.as_ref().is_ok_and(|at| self.lost.contains(&at.pack));
        fresh.into_iter().chain(indexed.filter(is_stored))
    }

    /// A blob in a damaged part of the cache counts as missing, so a backup stores it again.
    pub fn has(&self, kind: BlobKind, id: Id) -> bool {
        if self.last_found.get() == Some((kind, id)) {
            return true;
        }

        let is_found = self.locations(kind, id).any(|location| location.is_ok());
        self.last_found.set(is_found.then_some((kind, id)));
        is_found
    }

    /// The packs of the index files from `first` to `last`, also the lost ones, with their lengths.
    pub fn packs(&self, first: Id, last: Id) -> impl Iterator<Item = io::Result<(Id, u64)>> + use<> {
        segment::packs(&self.segments, first, last)
    }

    /// Those whose ids are above the mark of their index file, if that has one.
    pub fn packs_above(
        &self,
        marks: &BTreeMap<Id, Id>,
    ) -> impl Iterator<Item = io::Result<(Id, u64)>> + use<> {
        segment::packs_above(&self.segments, marks)
    }

    /// The sound index files.
    pub fn files(&self) -> BTreeMap<Id, Totals> {
        self.segments.iter().flat_map(Segment::files).collect()
    }

    pub fn totals(&self) -> Totals {
        self.totals
    }

    pub fn lost(&self) -> &BTreeSet<Id> {
        &self.lost
    }

    pub fn set_lost(&mut self, lost: BTreeSet<Id>) {
        self.lost = lost;
        self.last_found.set(None);
    }
}
