//! Files and block devices: making, opening, and the reads that the store's own thread does.
//!
//! The kernel's page cache is the cache for objects' data. A hit is copied at once
//! ([`ReadDevice::read_cached`]); a miss goes to [`crate::reader`].

use crate::admission::LONG_READ_BYTES;
use crate::claim::Claim;
use crate::error::{DiskError, io_error};
use crate::handle::ALIGN;
use crate::watch::{IoWatch, Operation, Tracker};
use bytes::Bytes;
use rustix::fs::{Advice, FallocateFlags, Mode};
use std::cell::Cell;
use std::fs::{File, OpenOptions};
use std::io;
use std::num::NonZero;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, FileTypeExt, OpenOptionsExt};
use std::path::Path;
use std::rc::Rc;
use store_core::{Dev, DeviceError, ReadDevice, ReadRequest};

/// The mount checks that.
pub const NO_DB: &str = "only a store that has a db device uses one";

/// Long reads are copied, and checked, in pieces that fit into a core's cache.
const PIECE_BYTES: usize = 256 << 10;
/// Short reads in a row that must hit before the next ones no longer ask `cachestat` first.
const HITS_MIN: u32 = 64;

/// The devices of a store, locked. Clones share them.
#[derive(Debug, Clone)]
pub struct FileDevice(Rc<Files>);

#[derive(Debug)]
struct Files {
    data: Claim,
    data_bytes: Cell<u64>,
    journal: Claim,
    journal_bytes: u64,
    /// With its size.
    db: Option<(Claim, u64)>,
    /// The data lies in tmpfs, which knows no `RWF_NOWAIT` and has no device to wait for.
    in_memory: bool,
    /// Hits since the last miss.
    hits: Cell<u32>,
    watch: IoWatch,
    /// For the calls of this handle.
    tracker: Tracker,
}

/// Size of a file or a block device. (`lseek` on a device would wait for every buffered read under way.)
fn size_of(file: &File) -> io::Result<u64> {
    const BLKGETSIZE64: libc::Ioctl = libc::_IOR::<usize>(0x12, 114);
    let meta = file.metadata()?;
    let mut bytes = meta.len();

    // SAFETY: this request writes one number of 64 bits.
    if meta.file_type().is_block_device()
        && unsafe { libc::ioctl(file.as_raw_fd(), BLKGETSIZE64, &raw mut bytes) } != 0
    {
        return Err(io::Error::last_os_error());
    }

    Ok(bytes)
}

/// Makes the kernel read no more through this handle than is asked for.
pub fn stop_readahead(file: &File) {
    // A hint, which a file system may refuse.
    let _ = rustix::fs::fadvise(file, 0, None, Advice::Random);
}

/// Takes a file or a device for a store, and answers its size.
fn take(path: &Path) -> Result<(Claim, u64), DiskError> {
    let claim = Claim::take(path)?;
    if claim.exclusive.is_some() {
        let sector = rustix::fs::ioctl_blksszget(&claim.file).map_err(io::Error::from);
        let bytes = sector.map_err(io_error("open", path))?;
        if bytes as usize > ALIGN {
            return Err(DiskError::LargeSectors { path: path.into(), bytes });
        }
    }

    let bytes = size_of(&claim.file).map_err(io_error("open", path))?;
    Ok((claim, bytes))
}

impl FileDevice {
    /// Opens and locks them.
    pub fn open(data: &Path, journal: &Path, db: Option<&Path>) -> Result<FileDevice, DiskError> {
        let (data, data_bytes) = take(data)?;
        let (journal, journal_bytes) = take(journal)?;

        // (The node of a block device lies in a tmpfs, too.)
        let in_memory = data.exclusive.is_none()
            && rustix::fs::fstatfs(&data.file).is_ok_and(|fs| fs.f_type == libc::TMPFS_MAGIC);
        let watch = IoWatch::default();
        Ok(FileDevice(Rc::new(Files {
            data,
            data_bytes: Cell::new(data_bytes),
            journal,
            journal_bytes,
            db: db.map(take).transpose()?,
            in_memory,
            hits: Cell::new(0),
            tracker: watch.tracker(),
            watch,
        })))
    }

    /// The store's operations that have not ended.
    pub fn watch(&self) -> &IoWatch {
        &self.0.watch
    }

    /// A copy of the handle that has claimed the data device. `None` for a file.
    pub fn exclusive_data(&self) -> io::Result<Option<File>> {
        self.0.data.exclusive.as_ref().map(File::try_clone).transpose()
    }

    fn reading<T>(&self, dev: Dev, read: impl FnOnce(&File) -> T) -> T {
        self.0.tracker.during(dev, Operation::Read, || read(self.file(dev)))
    }

    /// Makes everything durable that was written through any handle.
    pub fn sync_all(&self) -> io::Result<()> {
        self.file(Dev::Journal).sync_data()?;
        self.0.db.iter().try_for_each(|(db, _)| db.file.sync_data())?;
        self.file(Dev::Data).sync_data()
    }

    /// Ends the kernel's readahead, which only the start profits from.
    pub fn end_readahead(&self) {
        stop_readahead(self.file(Dev::Data));
        self.0.db.iter().for_each(|(db, _)| stop_readahead(&db.file));
    }

    /// Drops the superblocks from the page cache.
    pub fn uncache_superblocks(&self) {
        // The kernel drops only whole folios, and those are as large as a huge page at most.
        let folio_bytes_max = page_bytes() * (page_bytes() / 8);
        self.uncache(Dev::Data, 0, folio_bytes_max);
    }

    /// Drops the journal from the page cache. After its replay, each direct write would search those pages.
    pub fn uncache_journal(&self) {
        self.uncache(Dev::Journal, 0, self.0.journal_bytes);
    }

    /// The size of the data device, if it has grown since the last call.
    pub fn grown(&self) -> Option<u64> {
        // A file system may ask its server.
        let bytes = self.reading(Dev::Data, size_of).ok().filter(|bytes| *bytes > self.0.data_bytes.get())?;
        self.0.data_bytes.set(bytes);
        Some(bytes)
    }

    fn file(&self, dev: Dev) -> &File {
        match dev {
            Dev::Data => &self.0.data.file,
            Dev::Journal => &self.0.journal.file,
            Dev::Db => &self.0.db.as_ref().expect(NO_DB).0.file,
        }
    }
}

impl ReadDevice for FileDevice {
    fn size(&self, dev: Dev) -> u64 {
        match dev {
            Dev::Data => self.0.data_bytes.get(),
            Dev::Journal => self.0.journal_bytes,
            Dev::Db => self.0.db.as_ref().map_or(0, |(_, bytes)| *bytes),
        }
    }

    fn will_need(&self, request: &ReadRequest) {
        let len = NonZero::new(request.len as u64);
        let _ = rustix::fs::fadvise(self.file(request.dev), request.off, len, Advice::WillNeed);
    }

    fn uncache(&self, dev: Dev, off: u64, len: u64) {
        let _ = rustix::fs::fadvise(self.file(dev), off, NonZero::new(len), Advice::DontNeed);
    }

    fn read_at(&self, dev: Dev, off: u64, len: usize) -> Result<Bytes, DeviceError> {
        let mut buf = Vec::with_capacity(len);
        self.read_into(dev, off, len, &mut buf)?;
        Ok(buf.into())
    }

    fn read_into(&self, dev: Dev, off: u64, len: usize, out: &mut Vec<u8>) -> Result<(), DeviceError> {
        self.reading(dev, |file| append(file, off, len, out, 0)).map_err(|e| read_error(dev, off, &e))
    }

    fn read_checked(
        &self,
        dev: Dev,
        off: u64,
        len: usize,
        out: &mut Vec<u8>,
        check: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<bool, DeviceError> {
        self.reading(dev, |file| append_checked(file, off, len, out, 0, check))
            .map_err(|e| read_error(dev, off, &e))
    }

    fn read_cached(
        &self,
        dev: Dev,
        off: u64,
        len: usize,
        out: &mut Vec<u8>,
        check: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Option<bool> {
        let data = self.file(dev);
        let Files { in_memory, hits, .. } = &*self.0;
        if *in_memory && dev == Dev::Data {
            return append_checked(data, off, len, out, 0, check).ok();
        }

        // On a miss `RWF_NOWAIT` starts the read, and may wait for room in the device's queue. `cachestat`
        // starts nothing, but is a second call, which a run of short hits is spared.
        let probes_first = len >= LONG_READ_BYTES || hits.get() < HITS_MIN;
        let checked = if probes_first && lacks_pages(data, off, len) {
            None
        } else {
            self.reading(dev, |data| append_checked(data, off, len, out, libc::RWF_NOWAIT, check)).ok()
        };

        hits.set(if checked.is_some() { hits.get().saturating_add(1) } else { 0 });
        checked
    }
}

/// A failed read, for the store.
pub fn read_error(dev: Dev, off: u64, error: &io::Error) -> DeviceError {
    DeviceError { dev, what: "read", off, text: error.to_string() }
}

/// True when the page cache lacks a part of the range. False also when the kernel does not tell (before 6.5).
pub fn lacks_pages(file: &File, off: u64, len: usize) -> bool {
    const SYS_CACHESTAT: libc::c_long = 451;
    let range = [off, len as u64];

    // Pages that are cached, dirty, under writeback, evicted, and evicted of late.
    let mut counts = [0u64; 5];

    // SAFETY: the arrays have the layouts of `struct cachestat_range` and `struct cachestat`.
    let status =
        unsafe { libc::syscall(SYS_CACHESTAT, file.as_raw_fd(), range.as_ptr(), counts.as_mut_ptr(), 0) };
    status == 0 && counts[0] * page_bytes() < len as u64
}

/// The size of a page of memory.
pub fn page_bytes() -> u64 {
    // SAFETY: it only answers a number.
    unsafe { libc::sysconf(libc::_SC_PAGESIZE) as u64 }
}

/// As [`append`], and gives each piece to `check`. False when that refused one.
fn append_checked(
    file: &File,
    off: u64,
    len: usize,
    out: &mut Vec<u8>,
    flags: libc::c_int,
    check: &mut dyn FnMut(&[u8]) -> bool,
) -> io::Result<bool> {
    out.reserve_exact(len);
    for done in (0..len).step_by(PIECE_BYTES) {
        let start = out.len();
        append(file, off + done as u64, (len - done).min(PIECE_BYTES), out, flags)?;
        if !check(&out[start..]) {
            return Ok(false);
        }
    }

    Ok(true)
}

/// Appends exactly `len` bytes from `off` to `out`, without clearing memory first. `flags` are `preadv2`'s.
pub fn append(file: &File, off: u64, len: usize, out: &mut Vec<u8>, flags: libc::c_int) -> io::Result<()> {
    let start = out.len();
    out.reserve_exact(len);
    while out.len() - start < len {
        let done = out.len() - start;
        let spare = &mut out.spare_capacity_mut()[..len - done];
        let iov = libc::iovec { iov_base: spare.as_mut_ptr().cast(), iov_len: spare.len() };

        // SAFETY: `iov` describes memory that `out` owns. (rustix's `preadv2` takes only initialized memory.)
        let status = unsafe { libc::preadv2(file.as_raw_fd(), &iov, 1, (off + done as u64) as i64, flags) };
        match usize::try_from(status).map_err(|_| io::Error::last_os_error()) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            // SAFETY: the kernel has just filled so much of the spare capacity.
            Ok(n) => unsafe { out.set_len(start + done + n) },
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }

    Ok(())
}

/// Makes a file of `bytes` bytes; with `write_through` all of it is written, so that later syncs change no
/// metadata.
pub fn create_file(path: &Path, bytes: u64, write_through: bool) -> io::Result<()> {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(true)
        .mode(Mode::from_raw_mode(0o600).bits())
        .open(path)?;

    if write_through {
        // Some file systems cannot reserve; writing all of it finds out just as well whether there is room.
        let _ = rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, bytes);
        let zeros = vec![0; 1 << 20];
        let mut at = 0;
        while at < bytes {
            let n = (bytes - at).min(zeros.len() as u64);
            file.write_all_at(&zeros[..n as usize], at)?;
            at += n;
        }
    } else {
        file.set_len(bytes)?;
    }

    file.sync_all()
}

/// Makes a folder's entries durable.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use std::path::PathBuf;

    /// `/tmp` may be in memory, and so may a clone in it.
    pub fn folder_on_disk() -> tempfile::TempDir {
        tempfile::tempdir_in("/var/tmp").unwrap()
    }

    /// The bytes of [`cold_file`] at a place.
    pub fn pattern(off: u64, len: usize) -> Vec<u8> {
        (off..off + len as u64).step_by(8).flat_map(u64::to_le_bytes).collect()
    }

    /// A file of 2 MiB, of which the page cache has nothing.
    pub fn cold_file(dir: &Path, name: &str) -> PathBuf {
        let path = dir.join(name);
        std::fs::write(&path, pattern(0, 2 << 20)).unwrap();
        let file = File::open(&path).unwrap();
        file.sync_all().unwrap();
        rustix::fs::fadvise(&file, 0, None, Advice::DontNeed).unwrap();
        path
    }

    fn read_cached(dev: &FileDevice, off: u64, len: usize) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        let mut checked = 0;
        let good = dev.read_cached(Dev::Data, off, len, &mut out, &mut |piece| {
            checked += piece.len();
            true
        })?;
        assert!(good && checked == len);
        Some(out)
    }

    #[test]
    fn a_miss_is_not_waited_for_and_a_read_brings_no_neighbours() {
        let dir = folder_on_disk();
        let dev = FileDevice::open(&cold_file(dir.path(), "data"), &cold_file(dir.path(), "journal"), None)
            .unwrap();
        dev.end_readahead();
        assert_eq!(read_cached(&dev, 1 << 20, 1 << 20), None);

        // The kernel would take these for the start of a stream.
        for off in [0, 4096, 8192] {
            assert_eq!(dev.read_at(Dev::Data, off, 4096).unwrap(), pattern(off, 4096));
        }
        assert_eq!(read_cached(&dev, 0, 16384), None);
    }

    #[test]
    fn a_file_in_memory_always_hits() {
        let dir = tempfile::tempdir_in("/dev/shm").unwrap();
        let dev = FileDevice::open(&cold_file(dir.path(), "data"), &cold_file(dir.path(), "journal"), None)
            .unwrap();
        assert_eq!(read_cached(&dev, 4096, 1 << 20), Some(pattern(4096, 1 << 20)));
    }
}
