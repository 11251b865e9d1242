//! [`Reader`]: every read of data and index, whether it may wait or not.
//!
//! Inside an attempt, a read that is neither fetched nor in the kernel's cache becomes a [`ReadRequest`]. Its
//! buffer belongs to the [`Fetch`]es that asked, and goes with the last of them.
//!
//! Invariant: a write or discard forgets all runs that it overlaps, also those still in flight. No run is
//! asked for while a write of its units is in flight, since their bytes are served from memory then. So no
//! run that can be found is stale. The gaps that a request reads along cannot be found.

use crate::bitmap::Run;
use crate::device::{Dev, DeviceError, IoStep, ReadDevice, ReadDone, ReadRequest, UNIT_BYTES, resolve};
use crate::extent::{Extent, ExtentReads};
use bytes::Bytes;
use objstore::{CollId, Fetch, FetchReads, ReadId, StoreError};
use std::cell::OnceCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};

/// Units of one request at most.
pub const READ_UNITS_MAX: u32 = 256;
/// Runs are read together across so many units (64 KiB): that costs less than another request.
const GAP_UNITS_MAX: u64 = 16;
/// Units that [`Reader::keep`] holds.
const KEPT_UNITS: usize = 64;
/// Failed requests whose runs are not merged again.
const FAILED_REQUESTS: usize = 256;
/// A read that finds damage is repeated so often. There are no more, since a bad sector costs seconds each.
const RETRIES: u8 = 2;

/// Why a read gave no bytes.
#[derive(Debug)]
pub enum ReadError {
    NotCached,
    Device(DeviceError),
}

/// Where a read may come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// A fetched buffer, the kernel's cache, or the device.
    Any,
    /// The device itself.
    Device,
    /// The device once more. Each round of [`with_retries`] has buffers of its own.
    Retry(u8),
}

/// Runs `read`, and again past all caches while its result is damaged.
///
/// A link may fail one command, and kernels under memory pressure have answered reads with zeros. Neither may
/// cost a unit that is written in part, or stop the store.
pub fn with_retries<T>(
    first: Source,
    mut read: impl FnMut(Source) -> T,
    is_damaged: impl Fn(&T) -> bool,
) -> T {
    let mut result = read(first);
    for round in 0..RETRIES {
        if !is_damaged(&result) {
            break;
        }
        result = read(Source::Retry(round));
    }

    result
}

struct Buffer {
    id: u64,
    run: Run,
    /// It spans several runs.
    merged: bool,
    source: Source,
    result: OnceCell<Result<Bytes, DeviceError>>,
}

struct Attempt {
    fetch: Fetch,
    missed: bool,
}

/// The data device with the reads that are in flight or kept.
pub struct Reader {
    pub dev: Box<dyn ReadDevice>,
    /// The innermost is last. `None` is a scope inside an attempt in which reads wait.
    attempts: Vec<Option<Attempt>>,
    /// The runs that were asked for, by first unit and their buffer's id, with their lengths.
    buffers: BTreeMap<(u64, u64), (u32, Weak<Buffer>)>,
    sweep_at: usize,
    in_flight: BTreeMap<u64, (Rc<Buffer>, Vec<Weak<FetchReads>>)>,
    /// Fetches that end with the next checkpoint, not with a read.
    checkpoint_waiters: Vec<Weak<FetchReads>>,
    kept: VecDeque<Rc<Buffer>>,
    /// The last merged requests that have failed.
    failed: VecDeque<Run>,
    next_id: u64,
    pub extents: ExtentReads,
    pub requests: VecDeque<ReadRequest>,
    /// Owners of fetches that have ended.
    pub woken: VecDeque<CollId>,
    pub blocking_reads: u64,
    pub retried_reads: u64,
}

/// Groups ascending runs into those that one request reads.
pub fn neighbours(mut runs: &[Run]) -> impl Iterator<Item = &[Run]> {
    std::iter::from_fn(move || {
        let first = runs.first()?.0;
        let near = |pair: &[Run]| {
            pair[1].0 <= end(pair[0]) + GAP_UNITS_MAX && end(pair[1]) <= first + u64::from(READ_UNITS_MAX)
        };
        runs.split_off(..1 + runs.windows(2).take_while(|pair| near(pair)).count())
    })
}

fn end(run: Run) -> u64 {
    run.0 + u64::from(run.1)
}

/// Tells `check` where each of a device's pieces begins.
fn in_order(check: &mut dyn FnMut(usize, &[u8]) -> bool) -> impl FnMut(&[u8]) -> bool {
    let mut end = 0;
    move |piece| {
        end += piece.len();
        check(end - piece.len(), piece)
    }
}

impl Reader {
    pub fn new(dev: Box<dyn ReadDevice>) -> Reader {
        Reader {
            dev,
            attempts: Vec::new(),
            buffers: BTreeMap::new(),
            sweep_at: 0,
            in_flight: BTreeMap::new(),
            checkpoint_waiters: Vec::new(),
            kept: VecDeque::new(),
            failed: VecDeque::new(),
            next_id: 0,
            extents: ExtentReads::default(),
            requests: VecDeque::new(),
            woken: VecDeque::new(),
            blocking_reads: 0,
            retried_reads: 0,
        }
    }

    pub fn begin_attempt(&mut self, fetch: &Fetch) {
        self.attempts.push(Some(Attempt { fetch: fetch.clone(), missed: false }));
    }

    /// True when nothing missed.
    pub fn end_attempt(&mut self, fetch: &mut Fetch) -> bool {
        let attempt = self.attempts.pop().flatten().expect("an attempt has begun");
        if attempt.missed {
            *fetch = attempt.fetch;
        }
        !attempt.missed
    }

    /// Until [`Reader::end_blocking`], reads wait, also inside an attempt: for changes that cannot be undone.
    pub fn begin_blocking(&mut self) {
        self.attempts.push(None);
    }

    pub fn end_blocking(&mut self) {
        assert!(matches!(self.attempts.pop(), Some(None)), "scopes nest");
    }

    /// Where the current attempt wants objects' data from.
    pub fn data_source(&self) -> Source {
        match self.attempts.last() {
            Some(Some(a)) if a.fetch.is_uncached() => Source::Device,
            _ => Source::Any,
        }
    }

    /// Appends a run of at most [`READ_UNITS_MAX`] units to `out`, and answers what `check` says of it. That
    /// gets pieces of whole units, each with its offset in the run. After a miss, [`Reader::request`] has to
    /// follow.
    pub fn read(
        &mut self,
        run: Run,
        source: Source,
        out: &mut Vec<u8>,
        check: &mut dyn FnMut(usize, &[u8]) -> bool,
    ) -> Result<bool, ReadError> {
        let (dev, off) = resolve(run.0 * UNIT_BYTES);
        let len = run.1 as usize * UNIT_BYTES as usize;
        let is_retry = matches!(source, Source::Retry(_));

        if let Some(buffer) = self.find(run, source) {
            match buffer.result.get() {
                Some(Ok(bytes)) => {
                    let bytes = &bytes[((run.0 - buffer.run.0) * UNIT_BYTES) as usize..][..len];
                    out.extend_from_slice(bytes);
                    return Ok(check(0, bytes));
                }
                Some(Err(e)) => return Err(ReadError::Device(e.clone())),
                None => {}
            }
        } else if source == Source::Any {
            let start = out.len();
            match self.dev.read_cached(dev, off, len, out, &mut in_order(check)) {
                Some(good) => return Ok(good),
                None => out.truncate(start),
            }
        } else if is_retry {
            self.retried_reads += 1;
            self.dev.uncache(dev, off, len as u64);
        }

        if matches!(self.attempts.last(), Some(Some(_))) {
            // The caller requests only what it has asked for at first.
            if is_retry {
                self.request(vec![run], source);
            }
            return Err(ReadError::NotCached);
        }

        self.blocking_reads += 1;
        self.dev.read_checked(dev, off, len, out, &mut in_order(check)).map_err(ReadError::Device)
    }

    /// All bytes of some runs. A miss fetches the rest at once.
    pub fn read_runs(&mut self, runs: &[Run], source: Source) -> Result<Vec<u8>, ReadError> {
        let mut out =
            Vec::with_capacity(runs.iter().map(|r| r.1 as usize).sum::<usize>() * UNIT_BYTES as usize);
        let mut parts = runs.iter().flat_map(|&(start, n)| {
            (0..n)
                .step_by(READ_UNITS_MAX as usize)
                .map(move |at| (start + u64::from(at), READ_UNITS_MAX.min(n - at)))
        });

        while let Some(part) = parts.next() {
            if let Err(e) = self.read(part, source, &mut out, &mut |_, _| true) {
                if matches!(e, ReadError::NotCached) {
                    self.request([part].into_iter().chain(parts).collect(), source);
                }
                return Err(e);
            }
        }

        Ok(out)
    }

    /// All bytes of some runs. `None` if they cannot be read, or do not have this checksum.
    pub fn read_verified(&mut self, runs: &[Run], crc: u32) -> Result<Option<Vec<u8>>, StoreError> {
        let read = |source| match self.read_runs(runs, source) {
            Err(ReadError::NotCached) => Err(StoreError::NotCached),
            read => Ok(read.ok().filter(|bytes| crc32c::crc32c(bytes) == crc)),
        };
        with_retries(Source::Any, read, |read| matches!(read, Ok(None)))
    }

    /// Has the current attempt wait for these runs, and hold them.
    pub fn request(&mut self, mut runs: Vec<Run>, source: Source) {
        let mut needed = Vec::new();
        runs.retain(|run| self.find(*run, source).map(|buffer| needed.push(buffer)).is_none());
        runs.sort_unstable();

        // A bad sector in one request must not fail runs that are whole.
        let failed = |run: &Run| self.failed.iter().any(|bad| run.0 < end(*bad) && bad.0 < end(*run));
        let apart: Vec<Run> = runs.extract_if(.., |run| failed(run)).collect();
        for group in neighbours(&runs).chain(apart.chunks(1)) {
            let buffer = self.add(group, source);
            let (dev, off) = resolve(buffer.run.0 * UNIT_BYTES);
            let len = buffer.run.1 as usize * UNIT_BYTES as usize;
            self.requests.push_back(ReadRequest {
                id: buffer.id,
                dev,
                off,
                len,
                direct: source != Source::Any,
                is_extent: false,
            });

            self.in_flight.insert(buffer.id, (buffer.clone(), Vec::new()));
            needed.push(buffer);
        }

        needed.dedup_by_key(|buffer| buffer.id);
        let attempt = self.attempts.last_mut().and_then(Option::as_mut).expect("only attempts miss");
        attempt.missed = true;

        let reads = attempt.fetch.reads();
        for buffer in needed {
            if let Some((_, waiters)) = self.in_flight.get_mut(&buffer.id) {
                waiters.push(Rc::downgrade(reads));
                reads.in_flight.set(reads.in_flight.get() + 1);
            }
            reads.held.borrow_mut().push(buffer);
        }
    }

    /// Starts a read that belongs to no attempt.
    pub fn request_extent(&mut self, extent: Extent) -> ReadId {
        self.next_id += 1;
        self.requests.push_back(ReadRequest {
            id: self.next_id,
            dev: Dev::Data,
            off: extent.device_offset(),
            len: extent.device_bytes(),
            direct: false,
            is_extent: true,
        });

        self.extents.started(self.next_id, extent);
        ReadId(self.next_id)
    }

    /// Has the current attempt, if there is one, wait for [`Reader::checkpoint_ended`].
    pub fn wait_for_checkpoint(&mut self) {
        let Some(Some(attempt)) = self.attempts.last_mut() else { return };
        attempt.missed = true;
        let reads = attempt.fetch.reads();
        reads.in_flight.set(reads.in_flight.get() + 1);
        self.checkpoint_waiters.push(Rc::downgrade(reads));
    }

    /// The current attempt's fetch, for other work than reads that it may have to wait for.
    pub fn fetch_unless_missed(&mut self) -> Option<Rc<FetchReads>> {
        let attempt = self.attempts.last_mut()?.as_mut()?;
        (!attempt.missed).then(|| attempt.fetch.reads().clone())
    }

    /// The current attempt waits for such work.
    pub fn note_miss(&mut self) {
        self.attempts.last_mut().and_then(Option::as_mut).expect("only attempts miss").missed = true;
    }

    pub fn is_checkpoint_awaited(&self) -> bool {
        !self.checkpoint_waiters.is_empty()
    }

    pub fn checkpoint_ended(&mut self) {
        for reads in std::mem::take(&mut self.checkpoint_waiters).iter().filter_map(Weak::upgrade) {
            reads.in_flight.set(reads.in_flight.get() - 1);
            if reads.in_flight.get() == 0 && !self.woken.contains(&reads.owner) {
                self.woken.push_back(reads.owner);
            }
        }
    }

    /// Holds a unit for a short while, so that reading it again does not depend on the kernel's cache.
    pub fn keep(&mut self, unit: u64, bytes: Bytes) {
        let buffer = self.add(&[(unit, 1)], Source::Any);
        buffer.result.get_or_init(|| Ok(bytes));
        if self.kept.len() == KEPT_UNITS {
            self.kept.pop_front();
        }
        self.kept.push_back(buffer);
    }

    /// An empty buffer that spans ascending runs.
    fn add(&mut self, runs: &[Run], source: Source) -> Rc<Buffer> {
        if self.buffers.len() >= self.sweep_at {
            self.buffers.retain(|_, (_, buffer)| buffer.strong_count() > 0);
            self.sweep_at = 2 * self.buffers.len() + 32;
        }

        self.next_id += 1;
        let behind = runs.iter().map(|run| end(*run)).max().expect("at least one run");
        let run = (runs[0].0, (behind - runs[0].0) as u32);
        let buffer = Rc::new(Buffer {
            id: self.next_id,
            run,
            merged: runs.len() > 1,
            source,
            result: OnceCell::new(),
        });

        self.buffers.extend(runs.iter().map(|run| ((run.0, buffer.id), (run.1, Rc::downgrade(&buffer)))));
        buffer
    }

    fn find(&self, run: Run, source: Source) -> Option<Rc<Buffer>> {
        let before = self.buffers.range(..=(run.0, u64::MAX)).rev();
        let near = before.take_while(|((start, _), _)| end((*start, READ_UNITS_MAX)) >= end(run));
        let covering = near.filter(|((start, _), (n, _))| end((*start, *n)) >= end(run));
        covering.filter_map(|(_, (_, buffer))| buffer.upgrade()).find(|buffer| {
            // An error counts only for the very run that has failed.
            let foreign_error =
                matches!(buffer.result.get(), Some(Err(_))) && (buffer.merged || buffer.run != run);
            (source == Source::Any || buffer.source == source) && !foreign_error
        })
    }

    pub fn read_done(&mut self, done: ReadDone) {
        let Some((buffer, waiters)) = self.in_flight.remove(&done.id) else {
            return self.extents.read_done(done);
        };
        if done.result.is_err() && buffer.merged {
            self.failed.push_front(buffer.run);
            self.failed.truncate(FAILED_REQUESTS);
        }

        buffer.result.get_or_init(|| done.result);
        for reads in waiters.iter().filter_map(Weak::upgrade) {
            reads.in_flight.set(reads.in_flight.get() - 1);
            if reads.in_flight.get() == 0 && self.woken.back() != Some(&reads.owner) {
                self.woken.push_back(reads.owner);
            }
        }
    }

    /// Forgets the buffers that these steps outdate.
    pub fn invalidate(&mut self, steps: &[IoStep]) {
        if self.buffers.is_empty() && self.extents.is_idle() {
            return;
        }

        for step in steps {
            let (off, len) = match step {
                IoStep::Write { dev: Dev::Data, off, bufs, .. } => {
                    (*off, bufs.iter().map(|b| b.len() as u64).sum())
                }
                IoStep::Discard { off, len } => (*off, *len),
                IoStep::Write { .. } | IoStep::Sync { .. } => continue,
            };

            let first = off / UNIT_BYTES;
            let behind = (off + len) / UNIT_BYTES;
            self.extents.invalidate(first..behind);

            let near = (first.saturating_sub(READ_UNITS_MAX.into()), 0)..(behind, 0);
            let outdated = self.buffers.range(near).filter(|((start, _), (n, _))| end((*start, *n)) > first);
            for key in outdated.map(|(key, _)| *key).collect::<Vec<_>>() {
                self.buffers.remove(&key);
            }
        }
    }
}
