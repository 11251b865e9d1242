//! [`Waste`]: the extent chunks that wait for [`crate::blob_gc`].

use objstore::{CollId, Fetch};
use std::collections::BTreeMap;
use types::HObject;

/// Notes at most, for 4 GiB of objects in some MiB of memory.
const NOTES_MAX: usize = 16_384;
/// A chunk whose blob has other owners is looked at again after so many seconds, and so many times. In an
/// erasure coded pool, the undo record of each overwrite is such an owner for a short while.
const RETRY_SECONDS: u64 = 5;
const RETRIES: u8 = 6;

/// The number of an object, and the index of one of its chunks.
pub type ChunkKey = (u64, u32);

pub struct Note {
    pub coll: CollId,
    pub oid: HObject,
    retries: u8,
}

pub struct Waste {
    due: BTreeMap<ChunkKey, Note>,
    postponed: BTreeMap<ChunkKey, Note>,
    seconds: u64,
    /// The notes whose turn it is, and their reads.
    pub batch: Vec<(ChunkKey, Note)>,
    pub fetch: Fetch,
    /// Units that were taken out of blobs since the last freeze.
    pub moved_units: u64,
    /// A step was taken, and the shell has not been asked to come back for the next.
    pub has_stepped: bool,
}

impl Default for Waste {
    fn default() -> Waste {
        Waste {
            due: BTreeMap::new(),
            postponed: BTreeMap::new(),
            seconds: 0,
            batch: Vec::new(),
            fetch: Fetch::new(CollId::Meta),
            moved_units: 0,
            has_stepped: false,
        }
    }
}

impl Waste {
    /// Notes a chunk, unless there are too many.
    pub fn note(&mut self, key: ChunkKey, coll: CollId, oid: &HObject) {
        if self.due.len() + self.postponed.len() < NOTES_MAX {
            self.due.entry(key).or_insert_with(|| Note { coll, oid: oid.clone(), retries: RETRIES });
        }
    }

    pub fn forget(&mut self, key: ChunkKey) {
        self.due.remove(&key);
    }

    pub fn postpone(&mut self, key: ChunkKey, note: Note) {
        if let Some(retries) = note.retries.checked_sub(1) {
            self.postponed.insert(key, Note { retries, ..note });
        }
    }

    /// A second has passed.
    pub fn tick(&mut self) {
        self.seconds += 1;
        if self.seconds.is_multiple_of(RETRY_SECONDS) {
            self.due.append(&mut self.postponed);
        }
    }

    /// True if notes wait, and no read does.
    pub fn is_ready(&self) -> bool {
        let is_done = self.due.is_empty() && self.batch.is_empty();
        !is_done && !self.fetch.is_pending()
    }

    /// The notes that are left of the last batch, or else up to `most` new ones.
    pub fn take_batch(&mut self, most: usize) -> Vec<(ChunkKey, Note)> {
        if !self.batch.is_empty() {
            return std::mem::take(&mut self.batch);
        }
        std::iter::from_fn(|| self.due.pop_first()).take(most).collect()
    }
}
