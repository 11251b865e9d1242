//! [`Counted`]: the bytes that the program has allocated and not freed, for tests of its memory.
//!
//! Resident memory is no verdict. It depends on mapped code, huge pages, and what the allocator keeps.
//!
//! With `LOLIGO_COUNT_HEAP` in its environment, a process has an open file called `loligo-heap`. That holds
//! the live bytes and their peak, as two signed 64-bit numbers of this machine. A test reads it through
//! `/proc/PID/fd`, so it works for every daemon, and from outside a container.

use rustix::fd::OwnedFd;
use rustix::fs::{MemfdFlags, ftruncate, memfd_create};
use rustix::mm::{MapFlags, ProtFlags, mmap};
use std::alloc::{GlobalAlloc, Layout};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

pub const VARIABLE: &str = "LOLIGO_COUNT_HEAP";

#[repr(C)]
struct Counters {
    live: AtomicI64,
    peak: AtomicI64,
}

/// The file stays open for its readers.
static COUNTERS: OnceLock<(&Counters, OwnedFd)> = OnceLock::new();

/// Counts from now on.
pub fn start() -> rustix::io::Result<()> {
    let size = size_of::<Counters>();
    let file = memfd_create("loligo-heap", MemfdFlags::CLOEXEC)?;
    ftruncate(&file, size as u64)?;

    // SAFETY: the mapping is new, aligned to a page, full of zeros, and never removed.
    let counters = unsafe {
        let address =
            mmap(std::ptr::null_mut(), size, ProtFlags::READ | ProtFlags::WRITE, MapFlags::SHARED, &file, 0)?;
        &*address.cast::<Counters>()
    };

    let _ = COUNTERS.set((counters, file));
    Ok(())
}

#[inline]
fn count(old_size: usize, new_size: usize) {
    if let Some((counters, _)) = COUNTERS.get() {
        let change = new_size as i64 - old_size as i64;
        let live = counters.live.fetch_add(change, Relaxed) + change;
        counters.peak.fetch_max(live, Relaxed);
    }
}

/// An allocator whose blocks are counted after [`start`].
pub struct Counted<A>(pub A);

// SAFETY: every call goes to the inner allocator as it came.
unsafe impl<A: GlobalAlloc> GlobalAlloc for Counted<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(0, layout.size());
        unsafe { self.0.alloc(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        count(layout.size(), 0);
        unsafe { self.0.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(0, layout.size());
        unsafe { self.0.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, old: Layout, bytes: usize) -> *mut u8 {
        count(old.size(), bytes);
        unsafe { self.0.realloc(block, old, bytes) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::hint::black_box;
    use std::os::fd::AsRawFd;

    /// The crate's other tests allocate far less than this beside it.
    const GIB: i64 = 1 << 30;

    fn whole_gib() -> [i64; 2] {
        let (_, file) = COUNTERS.get().unwrap();
        let bytes = std::fs::read(format!("/proc/self/fd/{}", file.as_raw_fd())).unwrap();
        [0, 8].map(|at| (i64::from_ne_bytes(bytes[at..at + 8].try_into().unwrap()) + GIB / 2) / GIB)
    }

    #[test]
    fn the_file_has_the_live_bytes_and_their_peak() {
        start().unwrap();
        let mut block = black_box(Vec::<u8>::with_capacity(GIB as usize));
        assert_eq!(whole_gib(), [1, 1]);

        block.shrink_to(1);
        assert_eq!(whole_gib(), [0, 1]);
    }
}
