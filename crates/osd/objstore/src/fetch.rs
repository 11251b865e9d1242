//! Reads that do not wait for the device.
//!
//! Inside an [`attempt`], a read that needs the device answers [`crate::StoreError::NotCached`], and the
//! store starts fetching. The caller keeps its [`Fetch`] and tries again when that is no longer pending. What
//! has arrived stays in memory until the `Fetch` is dropped, so each round gets further.

use crate::{CollId, ObjectStore};
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::rc::Rc;

/// The device reads of one piece of work. It allocates nothing before the first miss. Clones share the reads.
#[derive(Debug, Clone)]
pub struct Fetch {
    owner: CollId,
    uncached: bool,
    reads: Option<Rc<FetchReads>>,
}

/// The part of a [`Fetch`] that the store updates.
#[derive(Debug)]
pub struct FetchReads {
    /// The collection that is woken when the last read has ended.
    pub owner: CollId,
    /// Reads that have not ended.
    pub in_flight: Cell<u32>,
    /// The store's buffers that are kept for the next round.
    pub held: RefCell<Vec<Rc<dyn Any>>>,
}

impl Fetch {
    /// For work of `owner`.
    pub fn new(owner: CollId) -> Fetch {
        Fetch { owner, uncached: false, reads: None }
    }

    /// As [`Fetch::new`], but objects' data is read from the device itself, past the kernel's cache.
    pub fn uncached(owner: CollId) -> Fetch {
        Fetch { owner, uncached: true, reads: None }
    }

    /// True while another attempt would be in vain.
    pub fn is_pending(&self) -> bool {
        self.reads.as_ref().is_some_and(|r| r.in_flight.get() > 0)
    }

    /// True when it was made by [`Fetch::uncached`].
    pub fn is_uncached(&self) -> bool {
        self.uncached
    }

    /// For the store: where it notes a miss.
    pub fn reads(&mut self) -> &Rc<FetchReads> {
        let owner = self.owner;
        self.reads.get_or_insert_with(|| {
            Rc::new(FetchReads { owner, in_flight: Cell::new(0), held: RefCell::default() })
        })
    }
}

/// Runs `reads` without waiting for the device. `None` when one of them missed: `fetch` is pending then.
pub fn attempt<T>(store: &dyn ObjectStore, fetch: &mut Fetch, reads: impl FnOnce() -> T) -> Option<T> {
    store.begin_attempt(fetch);
    let result = reads();
    store.end_attempt(fetch).then_some(result)
}
