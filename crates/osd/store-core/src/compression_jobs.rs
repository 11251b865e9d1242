//! [`CompressionJobs`]: long writes that the shell's workers compress before their transactions are queued.
//!
//! A job is awaited like a read of the device, and its result belongs to the fetches that asked for it. It is
//! found again by its input, so a transaction can never get the result of other bytes.

use crate::codec::{Input, StoredPart};
use objstore::{CollId, FetchReads};
use std::cell::OnceCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};

/// Jobs for one fetch. The bound also ends the wait of a request that writes other bytes in each run.
const JOBS_PER_FETCH: usize = 64;

/// Work for any thread.
#[derive(Debug)]
pub struct CompressionJob {
    id: u64,
    input: Input,
}

/// The result of a [`CompressionJob`].
#[derive(Debug)]
pub struct CompressionDone {
    id: u64,
    parts: Vec<StoredPart>,
}

impl CompressionJob {
    /// It takes the processor for milliseconds.
    pub fn run(self) -> CompressionDone {
        CompressionDone { id: self.id, parts: self.input.compress() }
    }
}

struct Entry {
    id: u64,
    object_hash: u32,
    input: Input,
    parts: OnceCell<Vec<StoredPart>>,
}

#[derive(Default)]
pub struct CompressionJobs {
    /// For the shell to start.
    pub requests: VecDeque<CompressionJob>,
    entries: Vec<Weak<Entry>>,
    running: BTreeMap<u64, (Rc<Entry>, Vec<Weak<FetchReads>>)>,
    next_id: u64,
}

impl CompressionJobs {
    /// The hash spares comparing the bytes of other objects' writes.
    fn find(&self, object_hash: u32, input: &Input) -> Option<Rc<Entry>> {
        let mut entries = self.entries.iter().filter_map(Weak::upgrade);
        entries.find(|entry| entry.object_hash == object_hash && entry.input == *input)
    }

    pub fn result(&self, object_hash: u32, input: &Input) -> Option<Vec<StoredPart>> {
        self.find(object_hash, input)?.parts.get().cloned()
    }

    /// Has `input` compressed for a fetch. True if the fetch has to wait for that.
    pub fn request(&mut self, object_hash: u32, input: Input, fetch: &Rc<FetchReads>) -> bool {
        let mut held = fetch.held.borrow_mut();
        if held.iter().filter(|held| held.is::<Entry>()).count() >= JOBS_PER_FETCH {
            return false;
        }

        let entry = self.find(object_hash, &input).unwrap_or_else(|| self.start(object_hash, input));
        let Some((_, waiters)) = self.running.get_mut(&entry.id) else { return false };

        waiters.push(Rc::downgrade(fetch));
        fetch.in_flight.set(fetch.in_flight.get() + 1);
        held.push(entry);
        true
    }

    fn start(&mut self, object_hash: u32, input: Input) -> Rc<Entry> {
        self.next_id += 1;
        let id = self.next_id;
        self.requests.push_back(CompressionJob { id, input: input.clone() });

        let entry = Rc::new(Entry { id, object_hash, input, parts: OnceCell::new() });
        self.entries.retain(|entry| entry.strong_count() > 0);
        self.entries.push(Rc::downgrade(&entry));
        self.running.insert(id, (entry.clone(), Vec::new()));
        entry
    }

    /// Appends the owners of the fetches that this ends to `woken`.
    pub fn finish(&mut self, done: CompressionDone, woken: &mut VecDeque<CollId>) {
        let Some((entry, waiters)) = self.running.remove(&done.id) else { return };
        entry.parts.get_or_init(|| done.parts);

        for fetch in waiters.iter().filter_map(Weak::upgrade) {
            fetch.in_flight.set(fetch.in_flight.get() - 1);
            if fetch.in_flight.get() == 0 {
                woken.push_back(fetch.owner);
            }
        }
    }
}
