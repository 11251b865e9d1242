//! Handles for buffered and for direct I/O, and the alignment that direct I/O demands.
//!
//! All direct reads and writes here have their offset, length and memory at multiples of [`ALIGN`]. Less is
//! not enough for memory, either: dm-crypt and dm-integrity want it aligned to their sectors, of up to 4 KiB.
//! What demands more is not opened for direct I/O.

use rustix::fs::{AtFlags, OFlags, StatxFlags};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// The alignment of direct I/O, and the size of a unit.
pub const ALIGN: usize = 4096;

/// Opens a file or a block device for reads and writes.
pub fn open(path: &Path, flags: OFlags) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).custom_flags(flags.bits() as i32).open(path)
}

/// A handle for direct I/O, unless the file system has none, or none at multiples of [`ALIGN`].
pub fn open_direct(path: &Path, flags: OFlags) -> Option<File> {
    let file = open(path, OFlags::DIRECT | flags).ok()?;
    // Kernels before 6.1 and some file systems do not tell. None of those demands more than a page.
    let alignment = rustix::fs::statx(&file, "", AtFlags::EMPTY_PATH, StatxFlags::DIOALIGN)
        .ok()
        .filter(|s| s.stx_mask & StatxFlags::DIOALIGN.bits() != 0);
    alignment.is_none_or(|s| is_met(s.stx_dio_mem_align) && is_met(s.stx_dio_offset_align)).then_some(file)
}

/// Zero is how `statx` says that there is no direct I/O.
fn is_met(alignment: u32) -> bool {
    ALIGN.is_multiple_of(alignment as usize)
}

/// True when a direct write can take this buffer as it is.
pub fn is_aligned(buf: &[u8]) -> bool {
    buf.as_ptr().addr().is_multiple_of(ALIGN) && buf.len().is_multiple_of(ALIGN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_at_a_sector_of_512_bytes_is_not_aligned() {
        let memory = vec![0u8; 3 * ALIGN];
        let page = &memory[memory.as_ptr().align_offset(ALIGN)..];
        assert!(is_aligned(&page[..ALIGN]));
        assert!(!is_aligned(&page[..512]));
        assert!((512..ALIGN).step_by(512).all(|skip| !is_aligned(&page[skip..][..ALIGN])));
    }

    #[test]
    fn direct_io_is_used_only_where_a_unit_is_aligned_enough() {
        assert_eq!([4, 512, 4096, 16384, 0].map(is_met), [true, true, true, false, false]);
    }
}
