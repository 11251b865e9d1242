//! [`SimDevice`]: devices in memory that know which writes were synced, for tests and the cluster simulation.
//!
//! Reads see a write at once. A write survives a crash for certain only when a sync of its device came after
//! it. On [`SimDevice::crash`] each 512-byte sector that was not synced keeps its old or its new bytes, as
//! the random numbers say. A sector that was written several times since the sync may keep any of these. So
//! lost, torn and reordered writes are all covered.

use crate::device::{Dev, DeviceError, IoBatch, IoDone, IoStep, ReadDevice, ReadDone, ReadRequest};
use bytes::Bytes;
use rng::Rng;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

/// The piece that a crash keeps or loses as a whole.
pub const SECTOR_BYTES: usize = 512;

type Sector = [u8; SECTOR_BYTES];

#[derive(Debug, Clone)]
struct Disk {
    size: u64,
    durable: BTreeMap<u64, Box<Sector>>,
    /// Since the last sync: all contents that a sector was given, oldest first.
    dirty: BTreeMap<u64, Vec<Sector>>,
}

impl Disk {
    fn new(size: u64) -> Disk {
        Disk { size, durable: BTreeMap::new(), dirty: BTreeMap::new() }
    }

    fn sector(&self, n: u64) -> Option<&Sector> {
        self.dirty.get(&n).and_then(|v| v.last()).or_else(|| self.durable.get(&n).map(|b| &**b))
    }

    fn write(&mut self, off: u64, data: &[u8]) {
        for (i, chunk) in data.chunks(SECTOR_BYTES).enumerate() {
            let n = off / SECTOR_BYTES as u64 + i as u64;
            let mut s = [0; SECTOR_BYTES];
            s[..chunk.len()].copy_from_slice(chunk);
            self.dirty.entry(n).or_default().push(s);
        }
    }

    fn sync(&mut self) {
        for (n, mut all) in std::mem::take(&mut self.dirty) {
            self.durable.insert(n, Box::new(all.pop().expect("a dirty sector has contents")));
        }
    }
}

/// What a read brings in the place of the stored bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadFault {
    Error,
    Zeros,
}

/// A fault of the next reads that cover a byte.
#[derive(Debug, Clone)]
struct Spoiled {
    dev: Dev,
    off: u64,
    fault: ReadFault,
    reads_left: u32,
}

#[derive(Debug, Clone)]
struct Inner {
    data: Disk,
    journal: Disk,
    db: Disk,
    /// Steps that were done, over all devices.
    steps: u64,
    /// The step at which every write and sync fails, and from then on.
    fail_at: Option<u64>,
    /// Byte ranges of the data device that cannot be read.
    bad: Vec<(u64, u64)>,
    spoiled: Vec<Spoiled>,
    reads: (u64, u64),
    hit_rate: u32,
    cache_rng: Rng,
}

impl Inner {
    fn disk(&mut self, dev: Dev) -> &mut Disk {
        match dev {
            Dev::Data => &mut self.data,
            Dev::Journal => &mut self.journal,
            Dev::Db => &mut self.db,
        }
    }

    /// Counts a read, and answers the fault that it meets.
    fn take_fault(&mut self, dev: Dev, range: Range<u64>) -> Option<ReadFault> {
        let is_met = |s: &&mut Spoiled| s.dev == dev && range.contains(&s.off) && s.reads_left > 0;
        let spoiled = self.spoiled.iter_mut().find(is_met)?;
        spoiled.reads_left -= 1;
        Some(spoiled.fault)
    }
}

/// The devices of a store, in memory. Clones are handles of the same devices.
#[derive(Debug, Clone)]
pub struct SimDevice {
    inner: Rc<RefCell<Inner>>,
}

impl SimDevice {
    /// Empty devices of these sizes.
    pub fn new(data_bytes: u64, journal_bytes: u64) -> Self {
        let inner = Inner {
            data: Disk::new(data_bytes),
            journal: Disk::new(journal_bytes),
            db: Disk::new(0),
            steps: 0,
            fail_at: None,
            bad: vec![],
            spoiled: vec![],
            reads: (0, 0),
            hit_rate: 256,
            cache_rng: Rng::new(1),
        };
        SimDevice { inner: Rc::new(RefCell::new(inner)) }
    }

    /// Runs one step of a batch.
    pub fn step(&self, step: &IoStep) -> Result<(), DeviceError> {
        let mut inner = self.inner.borrow_mut();
        let at = inner.steps;
        inner.steps += 1;

        let (dev, what, off) = match step {
            IoStep::Write { dev, off, .. } => (*dev, "write", *off),
            IoStep::Sync { dev } => (*dev, "sync", 0),
            IoStep::Discard { off, .. } => (Dev::Data, "discard", *off),
        };

        if inner.fail_at.is_some_and(|f| at >= f) {
            return Err(DeviceError { dev, what, off, text: "injected".into() });
        }

        let disk = inner.disk(dev);
        match step {
            IoStep::Write { off, bufs, .. } => {
                let mut at = *off;
                let mut all = Vec::new();
                for b in bufs {
                    all.extend_from_slice(b);
                }

                assert!(at % 4096 == 0 && all.len() % 4096 == 0, "unaligned write");
                assert!(
                    at + all.len() as u64 <= disk.size,
                    "write of {} bytes at {at} behind the end of {dev:?}",
                    all.len()
                );

                disk.write(at, &all);
                at += all.len() as u64;
                debug_assert!(at <= disk.size);
            }
            IoStep::Sync { .. } => disk.sync(),
            IoStep::Discard { off, len } => {
                let sectors = off / SECTOR_BYTES as u64..(off + len) / SECTOR_BYTES as u64;
                let written = disk.durable.range(sectors.clone()).map(|(n, _)| *n);
                for n in written.chain(disk.dirty.range(sectors).map(|(n, _)| *n)).collect::<Vec<_>>() {
                    disk.durable.remove(&n);
                    disk.dirty.remove(&n);
                }
            }
        }

        Ok(())
    }

    /// Runs a whole batch.
    pub fn run(&self, batch: &IoBatch) -> IoDone {
        let result = batch.steps.iter().try_for_each(|s| self.step(s));
        IoDone { id: batch.id, result }
    }

    /// Runs a read.
    pub fn read(&self, request: &ReadRequest) -> ReadDone {
        ReadDone { id: request.id, result: self.read_at(request.dev, request.off, request.len) }
    }

    /// The kernel's cache has so many of 256 reads; all of them at first.
    pub fn set_hit_rate(&self, of_256: u32) {
        self.inner.borrow_mut().hit_rate = of_256;
    }

    /// Makes the data device larger.
    pub fn grow(&self, data_bytes: u64) {
        self.inner.borrow_mut().data.size = data_bytes;
    }

    /// Puts a blank db device in the place of any other.
    pub fn replace_db(&self, bytes: u64) {
        self.inner.borrow_mut().db = Disk::new(bytes);
    }

    /// Makes the db device larger.
    pub fn grow_db(&self, bytes: u64) {
        self.inner.borrow_mut().db.size = bytes;
    }

    /// Bytes of the data device that were written, and not discarded since.
    pub fn held_bytes(&self) -> u64 {
        (self.inner.borrow().data.durable.len() * SECTOR_BYTES) as u64
    }

    /// Reads so far, and their bytes.
    pub fn reads(&self) -> (u64, u64) {
        self.inner.borrow().reads
    }

    /// Steps done so far.
    pub fn steps(&self) -> u64 {
        self.inner.borrow().steps
    }

    /// Every step from number `at` on fails (`None`: none).
    pub fn fail_at(&self, at: Option<u64>) {
        self.inner.borrow_mut().fail_at = at;
    }

    /// Reads of this range of the data device fail from now on.
    pub fn make_unreadable(&self, off: u64, len: u64) {
        self.inner.borrow_mut().bad.push((off, len));
    }

    /// So many reads that cover the byte at `off` meet a fault. What is stored stays.
    pub fn spoil_reads(&self, dev: Dev, off: u64, fault: ReadFault, reads: u32) {
        self.inner.borrow_mut().spoiled.push(Spoiled { dev, off, fault, reads_left: reads });
    }

    /// Flips one bit of what is stored.
    pub fn flip_bit(&self, dev: Dev, off: u64) {
        let mut inner = self.inner.borrow_mut();
        let disk = inner.disk(dev);
        let n = off / SECTOR_BYTES as u64;
        let mut s = Box::new(*disk.sector(n).unwrap_or(&[0; SECTOR_BYTES]));
        s[(off % SECTOR_BYTES as u64) as usize] ^= 1;
        disk.dirty.remove(&n);
        disk.durable.insert(n, s);
    }

    /// The devices as a power loss leaves them: separate from these, all unsynced sectors decided by the
    /// random number generator.
    pub fn crashed(&self, rng: &mut Rng) -> SimDevice {
        let mut inner = self.inner.borrow().clone();
        inner.fail_at = None;

        // Now and then all or nothing, else sector by sector.
        let mode = rng.below(4);
        for disk in [&mut inner.data, &mut inner.journal, &mut inner.db] {
            for (n, all) in std::mem::take(&mut disk.dirty) {
                let pick = match mode {
                    0 => None,
                    1 => all.len().checked_sub(1),
                    _ => (rng.below(all.len() as u64 + 1) as usize).checked_sub(1),
                };
                if let Some(i) = pick {
                    disk.durable.insert(n, Box::new(all[i]));
                }
            }
        }

        SimDevice { inner: Rc::new(RefCell::new(inner)) }
    }

    /// [`SimDevice::crashed`] in place.
    pub fn crash(&self, rng: &mut Rng) {
        let after = self.crashed(rng);
        let inner = after.inner.borrow().clone();
        *self.inner.borrow_mut() = inner;
    }
}

impl ReadDevice for SimDevice {
    fn size(&self, dev: Dev) -> u64 {
        self.inner.borrow_mut().disk(dev).size
    }

    fn read_cached(
        &self,
        dev: Dev,
        off: u64,
        len: usize,
        out: &mut Vec<u8>,
        check: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Option<bool> {
        let hit = {
            let inner = &mut *self.inner.borrow_mut();
            inner.cache_rng.below(256) < u64::from(inner.hit_rate)
        };
        hit.then(|| self.read_checked(dev, off, len, out, check).ok())?
    }

    fn read_at(&self, dev: Dev, off: u64, len: usize) -> Result<Bytes, DeviceError> {
        let mut inner = self.inner.borrow_mut();
        inner.reads = (inner.reads.0 + 1, inner.reads.1 + len as u64);

        let end = off.saturating_add(len as u64);
        let bad = dev == Dev::Data && inner.bad.iter().any(|(o, l)| off < o + l && *o < end);
        let fault = inner.take_fault(dev, off..end);
        let disk = inner.disk(dev);
        if bad || fault == Some(ReadFault::Error) || end > disk.size {
            return Err(DeviceError { dev, what: "read", off, text: "injected or behind the end".into() });
        }
        if fault == Some(ReadFault::Zeros) {
            return Ok(vec![0; len].into());
        }

        let mut out = Vec::with_capacity(len);
        let mut at = off;
        while at < end {
            let skip = (at % SECTOR_BYTES as u64) as usize;
            let n = (SECTOR_BYTES - skip).min((end - at) as usize);
            match disk.sector(at / SECTOR_BYTES as u64) {
                Some(s) => out.extend_from_slice(&s[skip..skip + n]),
                None => out.resize(out.len() + n, 0),
            }
            at += n as u64;
        }

        Ok(out.into())
    }
}
