//! [`Stretches`]: the parts of objects that wait for [`crate::tidy`], and its pace.

use objstore::{CollId, Fetch};
use std::collections::BTreeMap;
use types::HObject;

/// Units of a stretch: one object of RBD or CephFS.
pub const STRETCH_UNITS: u32 = 1024;
/// Notes at most, for 64 GiB of objects in some MiB of memory.
const NOTES_MAX: usize = 16_384;
/// Beside clients, a stretch takes a fiftieth of the disk's time.
const BUSY_SECONDS: u32 = 3;
/// Stretches that may be saved up for a moment without a checkpoint.
const SAVED_MAX: u32 = 8;

/// The stretches that wait, and the pace.
pub struct Stretches {
    /// By the object's number, so that what was written in order comes to lie in order.
    pub notes: BTreeMap<(u64, u32), (CollId, HObject)>,
    /// The note whose turn it is, or one before it.
    pub at: (u64, u32),
    pub fetch: Fetch,
    /// Ticks since a client read or wrote.
    pub calm_seconds: u32,
    /// Seconds that pay for work beside clients.
    credit: u32,
    /// Bytes wait for a checkpoint.
    pub has_moved: bool,
}

impl Default for Stretches {
    fn default() -> Stretches {
        let fetch = Fetch::uncached(CollId::Meta);
        Stretches { notes: BTreeMap::new(), at: (0, 0), fetch, calm_seconds: 0, credit: 0, has_moved: false }
    }
}

impl Stretches {
    /// A second has passed. While overwrites come too fast, they would only scatter the stretch again.
    pub fn tick(&mut self, is_scattering: bool) {
        self.calm_seconds = self.calm_seconds.saturating_add(1);
        self.credit = if is_scattering { 0 } else { (self.credit + 1).min(SAVED_MAX * BUSY_SECONDS) };
    }

    /// A collection changes its objects.
    pub fn forget(&mut self, coll: CollId) {
        self.notes.retain(|_, (of, _)| *of != coll);
    }

    /// Stretches that wait.
    pub fn waiting(&self) -> usize {
        self.notes.len()
    }

    /// Notes a stretch of an object, unless there are too many.
    pub fn note(&mut self, key: (u64, u32), coll: CollId, oid: &HObject) {
        if self.notes.len() < NOTES_MAX {
            self.notes.entry(key).or_insert_with(|| (coll, oid.clone()));
        }
    }

    /// True when another stretch may be moved now.
    pub fn has_time(&self) -> bool {
        self.is_idle() || self.credit >= BUSY_SECONDS
    }

    /// One was moved.
    pub fn charge(&mut self) {
        (self.has_moved, self.credit) = (true, self.credit.saturating_sub(BUSY_SECONDS));
    }

    pub fn is_idle(&self) -> bool {
        self.calm_seconds > 1
    }
}
