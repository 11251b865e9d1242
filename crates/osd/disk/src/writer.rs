//! [`Writer`]: runs the steps of batches on real devices.
//!
//! The journal is written with `O_DIRECT | O_DSYNC` where the file system has it: one call makes a record
//! durable. Data that will be read here goes through the page cache, all other data past it.
//!
//! Writes of data run in *windows*: some dozens at once, and the next when the device has them all. A record
//! of the journal ends with a flush of the disk's cache, which waits for all that was written before. So a
//! checkpoint must never leave the disk more than a window to do. A hard disk gets the next window before it
//! has ended the last, or it would rest while that is made.

use crate::device::{NO_DB, page_bytes};
use crate::handle::{self, ALIGN, is_aligned, open_direct};
use crate::reader::new_ring;
use crate::watch::{IoWatch, Operation, Tracker};
use bytes::Bytes;
use io_uring::{IoUring, opcode, types};
use rustix::fs::{Advice, FallocateFlags, OFlags};
use rustix::io::ReadWriteFlags;
use std::fs::File;
use std::io::{self, IoSlice};
use std::num::NonZero;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use store_core::{Dev, DeviceError, IoBatch, IoStep, Lane};

/// Writes of a window at most.
const WINDOW_WRITES: usize = 32;
/// Bytes of a window at most, unless it has one write.
const WINDOW_BYTES: usize = 512 << 10;
/// Without a ring, direct writes run one by one. Shorter ones than this then go through the page cache.
const DIRECT_BYTES_MIN: usize = 64 << 10;
/// Bytes of one discard: the kernel keeps reads and writes of the file or device waiting meanwhile.
const DISCARD_BYTES: u64 = 8 << 20;
/// Buffers of one `pwritev` at most (`IOV_MAX`).
const IOV_MAX: usize = 1024;
/// Bytes that are gathered for one write, and kept for the next.
const GATHER_BYTES: usize = 4 << 20;

/// How a [`Writer`] writes.
#[derive(Debug, Default)]
pub struct WriteOptions {
    /// Past the page cache, where the file system can.
    pub direct: bool,
    /// By io_uring, where the kernel allows it.
    pub io_uring: bool,
    /// The data device is a hard disk.
    pub is_rotational: bool,
    /// For tests: each write of the journal is held up for so long.
    pub inject_delay_ns: Arc<AtomicU64>,
    /// Where its operations show.
    pub watch: IoWatch,
    /// The handle that has claimed the data device, if that is a block device.
    pub exclusive: Option<File>,
    /// The db device, if the store has one.
    pub db: Option<PathBuf>,
}

/// One thread's access to the devices. It has handles of its own: the kernel reports a failed writeback once
/// to each handle, and one thread must not take that report from another.
pub struct Writer {
    data: File,
    data_direct: Option<File>,
    journal: File,
    /// A write of `journal` is direct, and durable when it returns.
    is_journal_direct: bool,
    db: Option<File>,
    ring: Option<IoUring>,
    scratch: Aligned,
    /// Data was written since its last sync.
    unsynced: bool,
    is_rotational: bool,
    /// The window that a hard disk may still be writing.
    behind: Vec<Extent>,
    inject_delay_ns: Arc<AtomicU64>,
    /// Discards go through this: the kernel may refuse those of a claimed device to other handles.
    exclusive: Option<File>,
    tracker: Tracker,
}

/// An [`IoStep::Write`] of the data device.
#[derive(Clone, Copy)]
struct DataWrite<'a> {
    off: u64,
    len: usize,
    bufs: &'a [Bytes],
    read_soon: bool,
}

/// Where a buffered write went.
struct Extent {
    off: u64,
    len: u64,
    read_soon: bool,
}

impl DataWrite<'_> {
    fn extent(&self) -> Extent {
        Extent { off: self.off, len: self.len as u64, read_soon: self.read_soon }
    }

    fn of(step: &IoStep) -> Option<DataWrite<'_>> {
        let IoStep::Write { dev: Dev::Data, off, bufs, read_soon } = step else { return None };
        Some(DataWrite { off: *off, len: bufs.iter().map(Bytes::len).sum(), bufs, read_soon: *read_soon })
    }
}

/// The writes of data that `steps` begin with, as far as they fit into a window.
fn window(steps: &[IoStep]) -> Vec<DataWrite<'_>> {
    let mut bytes = 0;
    let fits = |write: &DataWrite<'_>| {
        bytes += write.len;
        bytes == write.len || bytes <= WINDOW_BYTES
    };
    steps.iter().take(WINDOW_WRITES).map_while(DataWrite::of).take_while(fits).collect()
}

fn failed(dev: Dev, what: &'static str, off: u64) -> impl FnOnce(io::Error) -> DeviceError {
    move |e| DeviceError { dev, what, off, text: e.to_string() }
}

impl Writer {
    /// Opens the devices. The caller holds their locks.
    pub fn open(data: &Path, journal: &Path, options: WriteOptions) -> io::Result<Writer> {
        let direct = |path, flags| options.direct.then(|| open_direct(path, flags))?;
        let journal_direct = direct(journal, OFlags::DSYNC);
        Ok(Writer {
            data: handle::open(data, OFlags::empty())?,
            // A larger page could be read into the cache while a part of it is written past the cache.
            data_direct: direct(data, OFlags::empty()).filter(|_| page_bytes() == ALIGN as u64),
            is_journal_direct: journal_direct.is_some(),
            journal: journal_direct.map_or_else(|| handle::open(journal, OFlags::empty()), Ok)?,
            db: options.db.as_deref().map(|db| handle::open(db, OFlags::empty())).transpose()?,
            ring: options.io_uring.then(|| new_ring(WINDOW_WRITES).ok()).flatten(),
            scratch: Aligned::default(),
            unsynced: false,
            is_rotational: options.is_rotational,
            behind: Vec::new(),
            inject_delay_ns: options.inject_delay_ns,
            exclusive: options.exclusive,
            tracker: options.watch.tracker(),
        })
    }

    /// Runs a batch.
    pub fn run(&mut self, batch: &IoBatch) -> Result<(), DeviceError> {
        let result = self.run_steps(batch);
        self.tracker.end();
        result
    }

    /// Each step is an operation of its own for the tracker: a long batch on a slow disk is no stall.
    fn run_steps(&mut self, batch: &IoBatch) -> Result<(), DeviceError> {
        // The new bytes then get these pages, and push no live data out of the cache.
        for &(off, len) in &batch.replaced {
            self.tracker.begin(Dev::Data, Operation::Write);
            let _ = rustix::fs::fadvise(&self.data, off, NonZero::new(len), Advice::DontNeed);
        }

        let mut rest = &batch.steps[..];
        while let Some(step) = rest.first() {
            let steps_done = match step {
                IoStep::Write { dev: Dev::Data, .. } => self.write_data(rest, batch.lane)?,
                IoStep::Write { dev: Dev::Journal, off, bufs, .. } => {
                    self.write_journal(*off, bufs).map_err(failed(Dev::Journal, "write", *off))?;
                    1
                }
                IoStep::Write { dev: Dev::Db, off, bufs, .. } => {
                    self.tracker.begin(Dev::Db, Operation::Write);
                    write_vectored(self.db.as_ref().expect(NO_DB), *off, bufs, ReadWriteFlags::empty())
                        .map_err(failed(Dev::Db, "write", *off))?;
                    1
                }
                IoStep::Sync { dev } => {
                    self.sync(*dev).map_err(failed(*dev, "sync", 0))?;
                    1
                }
                IoStep::Discard { off, len } => {
                    // A device that cannot discard keeps the bytes, which does no harm.
                    let _ = self.discard(*off, *len);
                    1
                }
            };
            rest = &rest[steps_done..];
        }

        self.scratch.trim();
        Ok(())
    }

    fn write_journal(&mut self, off: u64, bufs: &[Bytes]) -> io::Result<()> {
        self.tracker.begin(Dev::Journal, Operation::Write);
        let delay = Duration::from_nanos(self.inject_delay_ns.load(Ordering::Relaxed));
        if !delay.is_zero() {
            std::thread::sleep(delay);
        }

        if self.is_journal_direct {
            return self.journal.write_all_at(self.scratch.gather(bufs.iter()), off);
        }

        write_vectored(&self.journal, off, bufs, ReadWriteFlags::empty())
    }

    fn sync(&mut self, dev: Dev) -> io::Result<()> {
        if dev == Dev::Journal && self.is_journal_direct {
            return Ok(());
        }

        self.tracker.begin(dev, Operation::Sync);
        match dev {
            Dev::Journal => self.journal.sync_data(),
            Dev::Db => self.db.as_ref().expect(NO_DB).sync_data(),
            Dev::Data => {
                self.unsynced = false;
                self.data.sync_data()
            }
        }
    }

    /// Punches a hole into a file, or discards a range of a block device.
    fn discard(&self, off: u64, len: u64) -> io::Result<()> {
        const BLKDISCARD: libc::Ioctl = 0x1277;

        for done in (0..len).step_by(DISCARD_BYTES as usize) {
            self.tracker.begin(Dev::Data, Operation::Discard);
            let range = [off + done, (len - done).min(DISCARD_BYTES)];
            let Some(device) = &self.exclusive else {
                let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
                rustix::fs::fallocate(&self.data, flags, range[0], range[1])?;
                continue;
            };

            // SAFETY: this request reads two numbers of 64 bits.
            if unsafe { libc::ioctl(device.as_raw_fd(), BLKDISCARD, range.as_ptr()) } != 0 {
                return Err(io::Error::last_os_error());
            }
        }

        Ok(())
    }

    /// Writes the window that `steps` begin with. Answers how many steps are done.
    fn write_data(&mut self, steps: &[IoStep], lane: Lane) -> Result<usize, DeviceError> {
        self.tracker.begin(Dev::Data, Operation::Write);
        let writes = window(steps);
        let writes_behind = self.is_rotational && lane == Lane::Background;
        let is_direct = |write: &&DataWrite<'_>| {
            let is_worth_it = self.ring.is_some() || write.len >= DIRECT_BYTES_MIN;
            self.data_direct.is_some() && !write.read_soon && is_worth_it && !writes_behind
        };
        let (direct, buffered): (Vec<&DataWrite<'_>>, Vec<_>) = writes.iter().partition(is_direct);

        // A write that is alone before its sync carries it. That spares a call, and on a disk with forced
        // unit access the flush of all that others have written.
        let syncs = !self.unsynced && steps.get(1) == Some(&IoStep::Sync { dev: Dev::Data });
        let flags = if syncs { ReadWriteFlags::DSYNC } else { ReadWriteFlags::empty() };
        self.unsynced = !syncs;

        for write in &buffered {
            write_vectored(&self.data, write.off, write.bufs, flags).map_err(failed(
                Dev::Data,
                "write",
                write.off,
            ))?;
        }

        if let Some(file) = &self.data_direct {
            let left = match direct.len() {
                0 | 1 => direct,
                _ => write_at_once(&mut self.ring, file, direct, &mut self.scratch)?,
            };
            for write in left {
                write_direct(file, write, flags, &mut self.scratch).map_err(failed(
                    Dev::Data,
                    "write",
                    write.off,
                ))?;
            }
        }

        // A commit's sync follows at once. A checkpoint's would hand the disk megabytes in one go.
        if lane == Lane::Background && !syncs {
            let mut extents: Vec<Extent> = buffered.iter().map(|write| write.extent()).collect();
            if writes_behind {
                write_back(&self.data, &extents, 0)?;
                std::mem::swap(&mut extents, &mut self.behind);
            }
            write_back(&self.data, &extents, libc::SYNC_FILE_RANGE_WAIT_AFTER)?;
            for Extent { off, len, .. } in extents.into_iter().filter(|e| writes_behind && !e.read_soon) {
                let _ = rustix::fs::fadvise(&self.data, off, NonZero::new(len), Advice::DontNeed);
            }
        }

        Ok(writes.len() + usize::from(syncs))
    }
}

/// Runs direct writes side by side. Answers those that are still to do: all, when there is no ring.
fn write_at_once<'w, 'b>(
    ring: &mut Option<IoUring>,
    file: &File,
    writes: Vec<&'w DataWrite<'b>>,
    scratch: &mut Aligned,
) -> Result<Vec<&'w DataWrite<'b>>, DeviceError> {
    let Some(uring) = ring else { return Ok(writes) };
    let mut rest = scratch.gather(writes.iter().flat_map(|write| write.bufs));
    for (i, write) in writes.iter().enumerate() {
        let bytes;
        (bytes, rest) = rest.split_at(write.len);
        let entry = opcode::Write::new(types::Fd(file.as_raw_fd()), bytes.as_ptr(), write.len as u32);
        let entry = entry.offset(write.off).build().user_data(i as u64);
        // SAFETY: below, either all completions are waited for, or `scratch` is leaked.
        unsafe { uring.submission().push(&entry) }
            .expect("the queue has an entry for each write of a window");
    }

    while uring.completion().len() < writes.len() {
        match uring.submit_and_wait(writes.len()) {
            Ok(_) => {}
            Err(e) if matches!(e.raw_os_error(), Some(libc::EINTR | libc::EAGAIN)) => {}
            Err(e) => {
                std::mem::forget(std::mem::take(scratch));
                *ring = None;
                return Err(failed(Dev::Data, "write", writes[0].off)(e));
            }
        }
    }

    let mut left = Vec::new();
    let mut error = None;
    for completion in uring.completion() {
        let write = writes[completion.user_data() as usize];
        match completion.result() {
            n if usize::try_from(n) == Ok(write.len) => {}
            n if n >= 0 || [libc::EAGAIN, libc::EINTR].contains(&-n) => left.push(write),
            n => error = Some(failed(Dev::Data, "write", write.off)(io::Error::from_raw_os_error(-n))),
        }
    }

    error.map_or(Ok(left), Err)
}

/// Hands buffered writes to the device, and may `wait` until it has them. This does not make them durable.
fn write_back(file: &File, writes: &[Extent], wait: libc::c_uint) -> Result<(), DeviceError> {
    let Some(start) = writes.iter().map(|w| w.off).min() else { return Ok(()) };
    let end = writes.iter().map(|w| w.off + w.len).fold(start, u64::max);
    let flags = libc::SYNC_FILE_RANGE_WRITE | wait;
    // SAFETY: the call takes no memory.
    if unsafe { libc::sync_file_range(file.as_raw_fd(), start as i64, (end - start) as i64, flags) } == 0 {
        return Ok(());
    }

    match io::Error::last_os_error() {
        e if e.kind() == io::ErrorKind::Unsupported => Ok(()),
        // The next sync would not report it again.
        e => Err(failed(Dev::Data, "write", start)(e)),
    }
}

/// A buffer whose bytes start at a multiple of 4 KiB in memory.
#[derive(Debug, Default)]
struct Aligned {
    buf: Vec<u8>,
}

impl Aligned {
    /// Copies `bufs` back to back; the copy is reused by the next call.
    fn gather<'b>(&mut self, bufs: impl Iterator<Item = &'b Bytes> + Clone) -> &[u8] {
        let len: usize = bufs.clone().map(Bytes::len).sum();
        if self.buf.len() < len + ALIGN {
            self.buf.resize(len + ALIGN, 0);
        }

        let skip = self.buf.as_ptr().align_offset(ALIGN);
        let mut at = skip;
        for b in bufs {
            self.buf[at..at + b.len()].copy_from_slice(b);
            at += b.len();
        }

        &self.buf[skip..at]
    }

    /// Gives memory back that only a rare large record needed.
    fn trim(&mut self) {
        if self.buf.len() > GATHER_BYTES + ALIGN {
            self.buf = Vec::new();
        }
    }
}

/// Writes aligned buffers as they are, and others through `scratch`.
fn write_direct(
    file: &File,
    write: &DataWrite<'_>,
    flags: ReadWriteFlags,
    scratch: &mut Aligned,
) -> io::Result<()> {
    if write.bufs.iter().all(|buf| is_aligned(buf)) {
        return write_vectored(file, write.off, write.bufs, flags);
    }

    let mut at = write.off;
    let mut rest = write.bufs;
    while !rest.is_empty() {
        let mut n = 0;
        let mut bytes = 0usize;

        // Each piece must end at a unit's boundary.
        while n < rest.len()
            && (n == 0 || !bytes.is_multiple_of(ALIGN) || bytes + rest[n].len() <= GATHER_BYTES)
        {
            bytes += rest[n].len();
            n += 1;
        }

        write_slices(file, at, &mut [IoSlice::new(scratch.gather(rest[..n].iter()))], flags)?;
        at += bytes as u64;
        rest = &rest[n..];
    }

    Ok(())
}

fn write_vectored(file: &File, off: u64, bufs: &[Bytes], flags: ReadWriteFlags) -> io::Result<()> {
    let mut slices: Vec<IoSlice<'_>> = bufs.iter().map(|b| IoSlice::new(b)).collect();
    write_slices(file, off, &mut slices, flags)
}

fn write_slices(
    file: &File,
    mut at: u64,
    mut rest: &mut [IoSlice<'_>],
    flags: ReadWriteFlags,
) -> io::Result<()> {
    IoSlice::advance_slices(&mut rest, 0);
    while !rest.is_empty() {
        let n = match rustix::io::pwritev2(file, &rest[..rest.len().min(IOV_MAX)], at, flags) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(n) => n,
            Err(rustix::io::Errno::INTR) => continue,
            Err(e) => return Err(e.into()),
        };
        at += n as u64;
        IoSlice::advance_slices(&mut rest, n);
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::device::tests::{cold_file, folder_on_disk, pattern};
    use std::os::unix::fs::MetadataExt;

    const SYNC: IoStep = IoStep::Sync { dev: Dev::Data };

    /// Fills units with the low byte of the first one's number, from buffers that are not aligned.
    fn write(unit: u64, units: usize, read_soon: bool) -> IoStep {
        let bufs = vec![Bytes::from(vec![unit as u8; ALIGN + 1]).slice(1..); units];
        IoStep::Write { dev: Dev::Data, off: unit * ALIGN as u64, bufs, read_soon }
    }

    fn open(dir: &Path, direct: bool, io_uring: bool) -> Writer {
        let options = WriteOptions { direct, io_uring, ..WriteOptions::default() };
        Writer::open(&cold_file(dir, "data"), &cold_file(dir, "journal"), options).unwrap()
    }

    #[test]
    fn a_window_is_bounded_and_ends_at_a_sync() {
        let scattered: Vec<IoStep> = (0..100).map(|i| write(2 * i, 1, false)).collect();
        assert_eq!(window(&scattered).len(), WINDOW_WRITES);
        assert_eq!(window(&[write(0, 1, false), SYNC, write(2, 1, false)]).len(), 1);
        assert_eq!(window(&[write(0, 256, false), write(300, 1, false)]).len(), 1);
        assert_eq!(window(&[write(0, 1, false), write(2, 256, false)]).len(), 1);
    }

    #[test]
    fn scattered_writes_arrive_on_every_path_and_the_cache_keeps_no_old_bytes() {
        let dir = folder_on_disk();
        for (direct, io_uring, is_rotational) in
            [(true, true, false), (true, false, false), (false, false, false), (true, true, true)]
        {
            let mut writer = Writer { is_rotational, ..open(dir.path(), direct, io_uring) };
            let mut expected = std::fs::read(dir.path().join("data")).unwrap();
            let mut steps = vec![write(500, 2, false), SYNC];
            steps.extend((0..100).map(|i| write(3 * i, 1 + i as usize % 2, i % 3 == 0)));
            steps.extend([write(300, 150, false), write(460, 20, false), write(481, 17, false), SYNC]);
            for write in steps.iter().filter_map(DataWrite::of) {
                expected[write.off as usize..][..write.len].copy_from_slice(&write.bufs.concat());
            }

            writer.run(&IoBatch::new(1, Lane::Background, steps)).unwrap();
            assert!(std::fs::read(dir.path().join("data")).unwrap() == expected, "{direct}, {io_uring}");
        }
    }

    #[test]
    fn a_write_carries_its_sync_only_when_no_earlier_write_needs_that() {
        let dir = folder_on_disk();
        let mut writer = open(dir.path(), true, true);
        let synced = [write(0, 1, false), SYNC];
        assert_eq!(writer.write_data(&synced, Lane::Background), Ok(2));
        assert_eq!(writer.write_data(&[write(5, 1, true)], Lane::Background), Ok(1));
        assert_eq!(writer.write_data(&synced, Lane::Background), Ok(1));
        writer.sync(Dev::Data).unwrap();
        assert_eq!(writer.write_data(&synced, Lane::Background), Ok(2));
    }

    #[test]
    fn one_failed_write_among_many_fails_the_batch() {
        let dir = folder_on_disk();
        for io_uring in [true, false] {
            let beyond_any_file = (i64::MAX as u64 + 1) / ALIGN as u64;
            let steps = vec![write(0, 1, false), write(beyond_any_file, 1, false), write(4, 1, false), SYNC];
            let batch = IoBatch::new(1, Lane::Background, steps);
            let error = open(dir.path(), true, io_uring).run(&batch).unwrap_err();
            assert_eq!(error.off, beyond_any_file * ALIGN as u64);
        }
    }

    #[test]
    fn a_discard_gives_its_range_back_and_no_more() {
        let dir = folder_on_disk();
        let steps = vec![IoStep::Discard { off: 4096, len: 1 << 20 }];
        open(dir.path(), true, true).run(&IoBatch::new(1, Lane::Background, steps)).unwrap();
        let path = dir.path().join("data");
        assert!(path.metadata().unwrap().blocks() * 512 < 3 << 19);

        let bytes = std::fs::read(path).unwrap();
        let end = 4096 + (1 << 20);
        assert!(bytes[..4096] == pattern(0, 4096) && bytes[end..] == pattern(end as u64, (2 << 20) - end));
    }
}
