//! [`Pages`]: the database's file, with every read verified.
//!
//! redb stores a checksum of each page, but verifies it only when the database is opened. Later it would copy
//! a rotten page, and give the copy a valid checksum. So this layer remembers the CRC of each page that it
//! writes, or that redb reads while it opens the database, and fails a read that returns other bytes. That
//! covers keys, values and the trees' structure, and takes 2 MiB of memory for each GiB of the file.

use redb::{BackendError, StorageBackend};
use std::fmt;
use std::io;
use std::ops::{Bound, Range};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

const PAGE_BYTES: usize = 4096;
/// [`Pages::verify`] blocks the writer for one read of this many pages at a time.
const VERIFY_PAGES: usize = 64;

pub(crate) struct Pages {
    file: Box<dyn StorageBackend>,
    /// Evicts the file's clean pages from the kernel's cache.
    drop_cache: Box<dyn Fn() + Send + Sync>,
    /// The CRC of each page that was read or written whole. Only redb's header is accessed in part.
    crcs: Mutex<Vec<Option<u32>>>,
    damage: OnceLock<String>,
}

/// The pages that an access touches, and whether it covers them whole.
fn span(offset: u64, len: usize) -> (Range<usize>, bool) {
    let start = offset as usize;
    let is_whole = start.is_multiple_of(PAGE_BYTES) && len.is_multiple_of(PAGE_BYTES);
    (start / PAGE_BYTES..(start + len).div_ceil(PAGE_BYTES), is_whole)
}

fn mismatch(page: usize) -> String {
    format!("the page at byte {} fails its checksum", page * PAGE_BYTES)
}

impl Pages {
    pub fn new(file: impl StorageBackend, drop_cache: impl Fn() + Send + Sync + 'static) -> Arc<Pages> {
        // After a failed sync, Linux keeps pages in its cache that the disk lacks. The database must be
        // recovered from what the disk has. An error here may only repeat that failure.
        let _ = file.sync_data();
        drop_cache();

        Arc::new(Pages {
            file: Box::new(file),
            drop_cache: Box::new(drop_cache),
            crcs: Mutex::default(),
            damage: OnceLock::new(),
        })
    }

    /// The first checksum that one of redb's reads has failed.
    pub fn damage(&self) -> Option<&str> {
        self.damage.get().map(String::as_str)
    }

    fn crcs(&self) -> MutexGuard<'_, Vec<Option<u32>>> {
        self.crcs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads all pages from the disk, and reports the first bad one. The database stays usable.
    pub fn verify(&self, stop: &AtomicBool) -> Result<(), String> {
        // No sync: it could consume the error that the writer's next sync must see.
        (self.drop_cache)();

        let mut buffer = vec![0; VERIFY_PAGES * PAGE_BYTES];
        let mut first = 0;
        while !stop.load(Relaxed) {
            let crcs = self.crcs();
            let Some(expected) = crcs.get(first..).and_then(|rest| rest.chunks(VERIFY_PAGES).next()) else {
                break;
            };

            let offset = first * PAGE_BYTES;
            let bytes = &mut buffer[..expected.len() * PAGE_BYTES];
            self.file.read(offset as u64, bytes).map_err(|e| format!("byte {offset} cannot be read: {e}"))?;

            for (n, (page, crc)) in bytes.chunks(PAGE_BYTES).zip(expected).enumerate() {
                if crc.is_some_and(|crc| crc != crc32c::crc32c(page)) {
                    return Err(mismatch(first + n));
                }
            }
            first += expected.len();
        }

        Ok(())
    }
}

/// [`Pages`] as redb owns them.
pub(crate) struct Backend(pub Arc<Pages>);

impl fmt::Debug for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.file.fmt(f)
    }
}

impl StorageBackend for Backend {
    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.0.file.read(offset, out)?;
        let (pages, is_whole) = span(offset, out.len());
        if !is_whole {
            return Ok(());
        }

        let mut crcs = self.0.crcs();
        if crcs.len() < pages.end {
            crcs.resize(pages.end, None);
        }

        for (page, bytes) in pages.zip(out.chunks(PAGE_BYTES)) {
            let crc = crc32c::crc32c(bytes);
            if *crcs[page].get_or_insert(crc) != crc {
                self.0.damage.get_or_init(|| mismatch(page));
                return Err(io::Error::new(io::ErrorKind::InvalidData, mismatch(page)).into());
            }
        }

        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let (pages, is_whole) = span(offset, data.len());
        let mut crcs = self.0.crcs();

        // A write that fails may have changed any of its pages.
        for crc in crcs.iter_mut().take(pages.end).skip(pages.start) {
            *crc = None;
        }
        self.0.file.write(offset, data)?;

        if is_whole {
            if crcs.len() < pages.end {
                crcs.resize(pages.end, None);
            }
            for (page, bytes) in pages.zip(data.chunks(PAGE_BYTES)) {
                crcs[page] = Some(crc32c::crc32c(bytes));
            }
        }

        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let mut crcs = self.0.crcs();
        crcs.truncate(len as usize / PAGE_BYTES);
        self.0.file.set_len(len)
    }

    fn len(&self) -> Result<u64, BackendError> {
        self.0.file.len()
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.0.file.sync_data()
    }

    fn close(&self) -> Result<(), BackendError> {
        self.0.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.0.file.try_lock_range(start, end)
    }

    fn try_lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.0.file.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.0.file.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.0.file.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.0.file.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.0.file.query_lock_range(start, end)
    }
}
