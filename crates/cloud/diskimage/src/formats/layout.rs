//! [`Layout`]: where the disk's bytes lie in a file.

use crate::extent::{Packed, Source};
use crate::pieces::{Pieces, Stop};
use std::fmt::Debug;

/// Bytes of a disk that follow each other in the file, too.
#[derive(Debug)]
pub(crate) struct Run {
    /// Their number, at least 1. The run may go on behind the end of the disk.
    pub length: u64,
    /// Where they come from.
    pub source: Source,
    /// Bytes of the file that serve this run alone, besides plain data. It may be less than there are.
    pub uses: u64,
}

impl Run {
    pub fn zeroes(length: u64) -> Run {
        Run { length, source: Source::Zeroes, uses: 0 }
    }

    /// Bytes that stand in the file from this offset on.
    pub fn file(offset: u64, length: u64) -> Run {
        Run { length, source: Source::File(offset), uses: 0 }
    }

    /// A compressed cluster. At least so many bytes of the file are its own.
    pub fn packed(packed: Packed, uses: u64) -> Run {
        Run { length: packed.extent_length as u64, source: Source::Packed(packed), uses }
    }

    /// A table of so many bytes was read for this run.
    pub fn with_table(self, bytes: u64) -> Run {
        Run { uses: self.uses + bytes, ..self }
    }
}

/// How much of a disk a file has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Whole,
    /// One sparse extent of a VMDK whose descriptor is another file.
    Part,
}

/// An image that is open.
pub(crate) trait Layout: Debug + Send + Sync {
    /// Size of the disk.
    fn size(&self) -> u64;

    /// The run that begins at this byte of the disk, which is not behind its end.
    fn run(&self, at: u64, file: &mut Pieces) -> Result<Run, Stop>;
}

/// A disk that is the file itself, from its first byte on. This is its size.
#[derive(Debug)]
pub(crate) struct Flat(pub u64);

impl Layout for Flat {
    fn size(&self) -> u64 {
        self.0
    }

    fn run(&self, at: u64, _: &mut Pieces) -> Result<Run, Stop> {
        Ok(Run::file(at, self.0 - at))
    }
}
