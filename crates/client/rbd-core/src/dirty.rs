//! [`Cache`]: bytes that were answered and are not durable. `cache` moves them.

use crate::layout::Extent;
use crate::overlay::Overlay;
use crate::settings::CacheSize;
use crate::sync::Signal;
use bytes::Bytes;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use types::Errno;

/// Writes of one object that leave together.
pub struct Batch<W> {
    pub number: u64,
    pub overlay: Overlay,
    pub bytes: u64,
    pub writes: Vec<W>,
}

/// The writes of one object: those under way, and those that wait for them.
pub struct Held<W> {
    pub flying: Option<Batch<W>>,
    pub waiting: Option<Batch<W>>,
}

/// A write that waits for space in the cache.
pub struct Late<W> {
    pub x: Extent,
    pub bytes: Bytes,
    pub inside: W,
    pub then: Box<dyn FnOnce()>,
}

/// The write-back cache: acknowledged bytes that are not durable yet.
pub struct Cache<W> {
    pub size: Cell<CacheSize>,
    /// The user has flushed once.
    pub is_flushed: Cell<bool>,
    pub objects: RefCell<BTreeMap<u64, Held<W>>>,
    /// Objects with bytes that can leave, the oldest first.
    pub ready: RefCell<VecDeque<u64>>,
    pub flying: Cell<usize>,
    pub bytes: Cell<u64>,
    pub late: RefCell<VecDeque<Late<W>>>,
    pub last: Cell<u64>,
    pub landed: Signal,
    pub error: Cell<Option<Errno>>,
}

impl<W> Default for Cache<W> {
    fn default() -> Cache<W> {
        Cache {
            size: Cell::default(),
            is_flushed: Cell::default(),
            objects: RefCell::default(),
            ready: RefCell::default(),
            flying: Cell::default(),
            bytes: Cell::default(),
            late: RefCell::default(),
            last: Cell::default(),
            landed: Signal::default(),
            error: Cell::default(),
        }
    }
}

impl<W> Cache<W> {
    /// Takes another size. What is held stays until it is durable.
    pub fn resize(&self, size: CacheSize) {
        self.size.set(size);
    }

    /// True while writes are answered early.
    pub fn is_on(&self) -> bool {
        let size = self.size.get();
        size.max_dirty > 0 && (!size.after_flush || self.is_flushed.get())
    }

    /// True when nothing is held.
    pub fn is_empty(&self) -> bool {
        self.objects.borrow().is_empty()
    }

    /// The user flushes. Gives the error of a write that was answered before.
    pub fn flushed(&self) -> Result<(), Errno> {
        self.is_flushed.set(true);
        self.error.take().map_or(Ok(()), Err)
    }

    pub fn has_capacity(&self, bytes: &Bytes) -> bool {
        self.bytes.get() == 0 || self.bytes.get() + bytes.len() as u64 <= self.size.get().max_dirty
    }

    pub fn add(&self, x: Extent, bytes: Bytes, inside: W) {
        let length = bytes.len() as u64;
        self.bytes.set(self.bytes.get() + length);
        let mut objects = self.objects.borrow_mut();
        let held = objects.entry(x.object).or_insert(Held { flying: None, waiting: None });
        if held.flying.is_none() && held.waiting.is_none() {
            self.ready.borrow_mut().push_back(x.object);
        }

        let batch = held.waiting.get_or_insert_with(|| {
            self.last.set(self.last.get() + 1);
            Batch { number: self.last.get(), overlay: Overlay::default(), bytes: 0, writes: Vec::new() }
        });
        batch.overlay.put(x.offset, bytes);
        batch.bytes += length;
        batch.writes.push(inside);
    }

    /// An object's batch is durable, or lost.
    pub fn end(&self, object: u64, result: Result<(), Errno>) {
        let batch = {
            let mut objects = self.objects.borrow_mut();
            let Some(held) = objects.get_mut(&object) else { return };
            let batch = held.flying.take();
            match held.waiting {
                Some(_) => self.ready.borrow_mut().push_back(object),
                None => drop(objects.remove(&object)),
            }
            batch
        };

        self.flying.set(self.flying.get() - 1);
        if let Err(e) = result {
            self.error.set(self.error.get().or(Some(e)));
        }
        self.bytes.set(self.bytes.get() - batch.as_ref().map_or(0, |b| b.bytes));

        // Those who wait for its writes go on now.
        drop(batch);
        self.landed.tell();
    }
}
