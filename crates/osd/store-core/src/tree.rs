//! Reads of the index: a copy-on-write B+tree of [`Page`]s behind a bounded cache.
//!
//! Invariants: a cached page has passed its checksum. Pages that a running checkpoint has made and not yet
//! written stay in the cache.

use crate::bitmap::units_of;
use crate::delta_log::DeltaLog;
use crate::device::{DB_BASE, DeviceError, UNIT_BYTES};
use crate::keys;
use crate::page::{Page, PageCopy, PageRef, child_index};
use crate::reader::{ReadError, Reader, Source, with_retries};
use bytes::Bytes;
use denc::DencError;
use std::collections::BTreeMap;
use std::rc::Rc;
use thiserror::Error;

/// Highest tree there can be: beyond it the pages must be wrong.
pub const MAX_LEVEL: u8 = 16;

/// Units that wait for their repair at most (64 MiB). A blank db device has every page to repair.
const REPAIRS_MAX: usize = 16_384;

/// Leaves that a scan with a limit fetches together.
const SCAN_AHEAD: usize = 8;

/// Segments of the delta log that a mount reads at a time.
const REPLAY_SEGMENTS: usize = 256;

/// The index could not be read.
#[derive(Debug, Error, Clone, PartialEq, Eq)]
pub enum TreeError {
    /// Inside an attempt: a page has to come from the device.
    #[error("an index page is not in memory yet")]
    NotCached,
    /// The device failed.
    #[error(transparent)]
    Device(#[from] DeviceError),
    /// A page does not match the checksum in its reference.
    #[error("index page at unit {unit}: checksum {found:#010x} where {expected:#010x} was expected")]
    Checksum {
        /// First unit of the page.
        unit: u64,
        /// In the reference.
        expected: u32,
        /// Of the bytes.
        found: u32,
    },
    /// A page with the right checksum makes no sense.
    #[error("index page at unit {unit}")]
    Format {
        /// First unit of the page.
        unit: u64,
        #[source]
        source: DencError,
    },
    /// A page is at the wrong height.
    #[error("index page at unit {unit}: level {level} is wrong there")]
    Level {
        /// First unit of the page.
        unit: u64,
        level: u8,
    },
}

impl TreeError {
    /// True if the device did not give a page's bytes. Another copy, or another read, may.
    pub(crate) fn is_bad_read(&self) -> bool {
        matches!(self, TreeError::Checksum { .. } | TreeError::Device(_))
    }
}

#[derive(Debug)]
struct Cached {
    page: Rc<Page>,
    touched: bool,
    pinned: bool,
}

/// Pages in memory, at most `budget` bytes of those that are not pinned.
#[derive(Debug, Default)]
pub struct PageCache {
    pages: BTreeMap<u64, Cached>,
    bytes: usize,
    pub budget: usize,
    hand: u64,
    /// The right bytes of damaged units, until they are written.
    pub repairs: BTreeMap<u64, Bytes>,
    /// Copies of pages that were found damaged.
    pub repaired: u64,
    /// The db device is a new one, and is being filled from the mirrors. What it lacks is no damage.
    pub is_filling_db: bool,
}

impl PageCache {
    /// An empty cache.
    pub fn new(budget: usize) -> Self {
        PageCache { budget, ..PageCache::default() }
    }

    /// Memory taken.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a page.
    pub fn insert(&mut self, id: u64, page: Rc<Page>, pinned: bool) {
        self.bytes += page.cost();
        if let Some(old) = self.pages.insert(id, Cached { page, touched: true, pinned }) {
            self.bytes -= old.page.cost();
        }

        let mut steps = self.pages.len() * 2;
        while self.bytes > self.budget && steps > 0 {
            steps -= 1;
            let Some((&id, c)) = self.pages.range_mut(self.hand..).next() else {
                self.hand = 0;
                continue;
            };
            self.hand = id + 1;

            if c.pinned || std::mem::take(&mut c.touched) {
                continue;
            }

            self.remove(id);
        }
    }

    /// Forgets a page.
    pub fn remove(&mut self, id: u64) {
        if let Some(c) = self.pages.remove(&id) {
            self.bytes -= c.page.cost();
        }
    }

    /// The page has been written: it may be forgotten from now on.
    pub fn unpin(&mut self, id: u64) {
        if let Some(c) = self.pages.get_mut(&id) {
            c.pinned = false;
        }
    }

    /// Notes that a copy of a page has to be written again.
    pub fn repair(&mut self, page: &PageRef, copy: PageCopy, bytes: &[u8]) {
        let runs = page.runs_of(copy);
        let is_expected = self.is_filling_db && runs[0].0 >= DB_BASE;
        self.repaired += u64::from(!is_expected && !self.repairs.contains_key(&runs[0].0));
        if self.repairs.len() >= REPAIRS_MAX {
            return;
        }

        let units = bytes.chunks(UNIT_BYTES as usize).map(|unit| copy.convert(unit.to_vec()));
        self.repairs.extend(units_of(runs).zip(units));
    }

    /// Forgets all about the units `from..to`: they will be used for something else.
    pub fn remove_range(&mut self, from: u64, to: u64) {
        while let Some((&id, _)) = self.pages.range(from..to).next() {
            self.remove(id);
        }
        self.repairs.retain(|unit, _| !(from..to).contains(unit));
    }

    /// A page, if it is here.
    pub fn get(&mut self, id: u64) -> Option<Rc<Page>> {
        let c = self.pages.get_mut(&id)?;
        c.touched = true;
        Some(c.page.clone())
    }
}

/// Reads and checks one copy of a page.
pub fn read_copy(io: &mut Reader, r: &PageRef, copy: PageCopy, source: Source) -> Result<Bytes, TreeError> {
    let runs = r.runs_of(copy);
    let bytes = copy.convert(io.read_runs(runs, source).map_err(|e| match e {
        ReadError::NotCached => TreeError::NotCached,
        ReadError::Device(e) => TreeError::Device(e),
    })?);
    let found = crc32c::crc32c(&bytes);
    if found != r.crc {
        return Err(TreeError::Checksum { unit: runs[0].0, expected: r.crc, found });
    }

    Ok(bytes)
}

/// Reads a page past the cache. If its first copy is damaged, the mirror serves and repairs it.
pub fn read_page(io: &mut Reader, cache: &mut PageCache, r: &PageRef) -> Result<Page, TreeError> {
    let read = |source| match read_copy(io, r, PageCopy::First, source) {
        Err(e) if e.is_bad_read() && r.mirror_units() > 0 => read_copy(io, r, PageCopy::Mirror, source)
            .inspect(|bytes| cache.repair(r, PageCopy::First, bytes)),
        first => first,
    };

    let bytes = with_retries(Source::Any, read, |read| read.as_ref().is_err_and(TreeError::is_bad_read))?;
    Page::parse(&bytes).map_err(|source| TreeError::Format { unit: r.id(), source })
}

/// The page behind a reference, from the cache or the device.
pub fn load(io: &mut Reader, cache: &mut PageCache, r: &PageRef) -> Result<Rc<Page>, TreeError> {
    if let Some(page) = cache.get(r.id()) {
        return Ok(page);
    }
    let page = Rc::new(read_page(io, cache, r)?);
    cache.insert(r.id(), page.clone(), false);
    Ok(page)
}

/// The value of a key in its leaf.
pub fn get(
    io: &mut Reader,
    cache: &mut PageCache,
    root: Option<&PageRef>,
    key: &[u8],
) -> Result<Option<Bytes>, TreeError> {
    let Some(root) = root else { return Ok(None) };
    let mut page = load(io, cache, root)?;
    let mut id = root.id();
    let mut above = MAX_LEVEL;
    loop {
        match &*page {
            Page::Leaf(entries) => {
                let found = entries.binary_search_by(|e| e.0[..].cmp(key));
                return Ok(found.ok().map(|i| entries[i].1.clone()));
            }
            Page::Inner(level, entries) => {
                descend(&mut above, *level, id)?;
                let child = &entries[child_index(entries, key)].1;
                (id, page) = (child.id(), load(io, cache, child)?);
            }
        }
    }
}

/// Reads all pages that may have keys in `from..end`.
pub fn load_range(
    io: &mut Reader,
    cache: &mut PageCache,
    root: Option<&PageRef>,
    from: &[u8],
    end: &[u8],
) -> Result<(), TreeError> {
    Scan { io, cache, from, end, max: usize::MAX, out: None }.root(root)
}

/// The durable index: the tree with its cache, and the deltas over it.
#[derive(Debug)]
pub struct Tree {
    /// Root of the last durable checkpoint.
    pub root: Option<PageRef>,
    /// Pages in memory.
    pub cache: PageCache,
    pub deltas: DeltaLog,
}

/// A delta that does not fit its value, or a segment that makes no sense.
pub fn bad_delta(source: DencError) -> TreeError {
    TreeError::Format { unit: 0, source }
}

impl Tree {
    /// Reads the delta log of a checkpoint.
    pub fn open(io: &mut Reader, root: Option<PageRef>, cache: PageCache) -> Result<Tree, TreeError> {
        let mut tree = Tree { root, cache, deltas: DeltaLog::default() };
        let mut from = keys::segment(0);
        loop {
            let segments = tree.scan(io, &from, &[keys::DELTAS + 1], REPLAY_SEGMENTS)?;
            for (key, segment) in &segments {
                tree.deltas.replay(key, segment).map_err(bad_delta)?;
            }

            let Some((last, _)) = segments.into_iter().next_back() else { return Ok(tree) };
            from = keys::successor(last);
        }
    }

    /// The value of a key.
    pub fn get(&mut self, io: &mut Reader, key: &[u8]) -> Result<Option<Bytes>, TreeError> {
        let value = get(io, &mut self.cache, self.root.as_ref(), key)?;
        value.map(|value| self.deltas.apply(key, &value).map_err(bad_delta)).transpose()
    }

    /// Up to `max` pairs with `from <= key < end`, ascending.
    pub fn scan(
        &mut self,
        io: &mut Reader,
        from: &[u8],
        end: &[u8],
        max: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, TreeError> {
        let mut out = Vec::new();
        Scan { io, cache: &mut self.cache, from, end, max, out: Some(&mut out) }.root(self.root.as_ref())?;
        for (key, value) in out.iter_mut().filter(|(key, _)| keys::may_have_delta(key)) {
            *value = self.deltas.apply(key, value).map_err(bad_delta)?;
        }

        Ok(out)
    }
}

struct Scan<'a> {
    io: &'a mut Reader,
    cache: &'a mut PageCache,
    from: &'a [u8],
    end: &'a [u8],
    max: usize,
    out: Option<&'a mut Vec<(Bytes, Bytes)>>,
}

impl Scan<'_> {
    fn root(&mut self, root: Option<&PageRef>) -> Result<(), TreeError> {
        root.map_or(Ok(()), |root| self.page(root, MAX_LEVEL))
    }

    fn page(&mut self, at: &PageRef, mut above: u8) -> Result<(), TreeError> {
        let from = self.from;
        let end = self.end;
        match &*load(self.io, self.cache, at)? {
            Page::Leaf(entries) => {
                let Some(out) = &mut self.out else { return Ok(()) };
                let inside = entries[entries.partition_point(|e| &e.0[..] < from)..].iter();
                let remaining = self.max - out.len();
                out.extend(inside.take_while(|e| &e.0[..] < end).take(remaining).cloned());
            }
            Page::Inner(level, entries) => {
                descend(&mut above, *level, at.id())?;
                let first = child_index(entries, from);
                let behind = entries.partition_point(|e| &e.0[..] < end).max(first + 1);
                let mut children = entries[first..behind].iter();
                while self.out.as_ref().is_none_or(|out| out.len() < self.max)
                    && let Some((_, child)) = children.next()
                {
                    let done = self.page(child, above);
                    if done == Err(TreeError::NotCached) {
                        // The pages behind it are fetched in the same round.
                        let limited = if *level == 1 { (self.max / 16).min(SCAN_AHEAD) } else { 0 };
                        let ahead = if self.max == usize::MAX { usize::MAX } else { limited };
                        let mut rest =
                            Scan { io: self.io, cache: self.cache, from, end, max: self.max, out: None };
                        children.take(ahead).for_each(|(_, child)| drop(rest.page(child, above)));
                        return done;
                    }

                    done?;
                }
            }
        }

        Ok(())
    }
}

/// Checks that levels fall on the way down, so that wrong pages cannot make a loop.
pub fn descend(above: &mut u8, level: u8, unit: u64) -> Result<(), TreeError> {
    if level >= *above {
        return Err(TreeError::Level { unit, level });
    }
    *above = level;
    Ok(())
}
