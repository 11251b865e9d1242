//! The border to the devices. The core orders writes by [`IoBatch`], hears of their end by [`IoDone`], and
//! reads by [`ReadRequest`] and [`ReadDone`]. [`ReadDevice`] serves what is cached, and the mount.
//!
//! Invariants:
//! - A sync begins when the steps before it have ended, and ends before those behind it begin. Steps between
//!   two syncs never overlap, and may run in any order. A batch starts after the one before it on the same
//!   lane has ended.
//! - The two lanes run side by side. No write of one ever overlaps a write of the other that is in flight.
//! - A read sees every write whose batch was reported done.
//! - After a step has failed, the shell reports that and runs nothing more. The core stops serving.

use bytes::Bytes;
pub use objstore::UNIT_BYTES;
use std::ops::Range;
use thiserror::Error;

/// Which device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Dev {
    /// Objects, index and superblocks.
    Data,
    /// The journal ring.
    Journal,
    /// Flash for the index. A store may have none.
    Db,
}

/// The number of the db device's first unit, behind those of any data device.
pub const DB_BASE: u64 = 1 << 48;

/// The device of a byte offset in the store's units, and the offset there.
pub fn resolve(off: u64) -> (Dev, u64) {
    off.checked_sub(DB_BASE * UNIT_BYTES).map_or((Dev::Data, off), |off| (Dev::Db, off))
}

/// The bytes of a write at `offset` that fill whole units, if any do.
pub fn whole_units(offset: u64, len: usize) -> Option<Range<usize>> {
    let start = (offset.next_multiple_of(UNIT_BYTES) - offset) as usize;
    let units = len.checked_sub(start)? / UNIT_BYTES as usize;
    (units > 0).then(|| start..start + units * UNIT_BYTES as usize)
}

/// A device failed. The text is the operating system's.
#[derive(Debug, Error, Clone, PartialEq, Eq)]
#[error("{dev:?} device, {what} at {off}: {text}")]
pub struct DeviceError {
    pub dev: Dev,
    /// The step that was tried: `read`, `write`, `sync`, `open`.
    pub what: &'static str,
    /// Byte offset (0 for a sync).
    pub off: u64,
    /// The system's error message.
    pub text: String,
}

/// Synchronous reads; real devices answer from the page cache when they can.
pub trait ReadDevice {
    /// Size of a device in bytes; zero for one that is absent.
    fn size(&self, dev: Dev) -> u64;

    /// Exactly `len` bytes at `off`.
    fn read_at(&self, dev: Dev, off: u64, len: usize) -> Result<Bytes, DeviceError>;

    /// The same, appended to `out`.
    fn read_into(&self, dev: Dev, off: u64, len: usize, out: &mut Vec<u8>) -> Result<(), DeviceError> {
        out.extend_from_slice(&self.read_at(dev, off, len)?);
        Ok(())
    }

    /// A hint: this will be read soon, together with others.
    fn will_need(&self, _request: &ReadRequest) {}

    /// A hint: the cache may have wrong bytes of this range.
    fn uncache(&self, _dev: Dev, _off: u64, _len: u64) {}

    /// As [`ReadDevice::read_checked`], but it never waits: `None` when a part is not in memory. `out` may
    /// then have grown.
    fn read_cached(
        &self,
        dev: Dev,
        off: u64,
        len: usize,
        out: &mut Vec<u8>,
        check: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Option<bool> {
        self.read_checked(dev, off, len, out, check).ok()
    }

    /// As [`ReadDevice::read_into`], and `check` is given all of it in order, in pieces of whole units: each
    /// piece while it still is in the processor's cache. False, and the rest not read, when `check` said so.
    fn read_checked(
        &self,
        dev: Dev,
        off: u64,
        len: usize,
        out: &mut Vec<u8>,
        check: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<bool, DeviceError> {
        let start = out.len();
        self.read_into(dev, off, len, out)?;
        Ok(check(&out[start..]))
    }
}

/// A read that the shell runs beside all others. Offset and length are multiples of [`UNIT_BYTES`],
/// and the length is at most 1 MiB.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadRequest {
    /// Name of the read, to be repeated in [`ReadDone`].
    pub id: u64,
    /// The data device or the db.
    pub dev: Dev,
    /// Byte offset.
    pub off: u64,
    /// Bytes.
    pub len: usize,
    /// From the device itself, past the kernel's cache.
    pub direct: bool,
    /// It is for a client alone: unlike a page of the index, the store itself will not need it again.
    pub is_extent: bool,
}

/// The shell's answer to a [`ReadRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadDone {
    /// The read's name.
    pub id: u64,
    /// All the bytes. A failed read does not stop the store.
    pub result: Result<Bytes, DeviceError>,
}

/// One step of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IoStep {
    /// Writes `bufs` back to back at `off`; offset and total length are multiples of [`UNIT_BYTES`].
    Write {
        dev: Dev,
        /// Byte offset.
        off: u64,
        /// Buffers, written one behind the other.
        bufs: Vec<Bytes>,
        /// It is likely to be read again soon: worth space in a cache.
        read_soon: bool,
    },
    /// Gives a range of the data device back to the file system or disk. Afterwards it may read as anything.
    /// It is a hint, and never fails.
    Discard {
        /// Byte offset.
        off: u64,
        /// Bytes.
        len: u64,
    },
    /// Makes all earlier writes to the device durable.
    Sync { dev: Dev },
}

/// Bytes of whole units on their way to the data device.
#[derive(Debug)]
pub struct UnitWrite {
    /// The first unit.
    pub unit: u64,
    pub bytes: Bytes,
    /// See [`IoStep::Write`].
    pub read_soon: bool,
}

impl UnitWrite {
    /// The writes that put `bytes` into `runs`.
    pub fn over<'a>(
        runs: &'a [(u64, u32)],
        bytes: &'a Bytes,
        read_soon: bool,
    ) -> impl Iterator<Item = UnitWrite> + 'a {
        runs.iter().scan(0, move |at, &(unit, n)| {
            let start = std::mem::replace(at, *at + n as usize * UNIT_BYTES as usize);
            Some(UnitWrite { unit, bytes: bytes.slice(start..*at), read_soon })
        })
    }
}

/// The part of the store that waits for a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// Clients wait: the journal.
    Commit,
    /// Nobody waits: a checkpoint.
    Background,
}

/// Work for the shell.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IoBatch {
    /// Name of the batch, to be repeated in [`IoDone`].
    pub id: u64,
    /// The lane it belongs to.
    pub lane: Lane,
    /// The steps, in order.
    pub steps: Vec<IoStep>,
    /// Offsets and lengths of data that these writes replace. A hint: no cache needs it any more.
    pub replaced: Vec<(u64, u64)>,
}

impl IoBatch {
    /// A batch without hints.
    pub fn new(id: u64, lane: Lane, steps: Vec<IoStep>) -> IoBatch {
        IoBatch { id, lane, steps, replaced: Vec::new() }
    }

    /// Bytes that the batch writes.
    pub fn bytes(&self) -> u64 {
        let len = |s: &IoStep| match s {
            IoStep::Write { bufs, .. } => bufs.iter().map(|b| b.len() as u64).sum(),
            IoStep::Discard { .. } | IoStep::Sync { .. } => 0,
        };
        self.steps.iter().map(len).sum()
    }
}

/// The shell's answer to a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IoDone {
    /// The batch's name.
    pub id: u64,
    /// How it went.
    pub result: Result<(), DeviceError>,
}
