//! VHD. A *fixed* one is a raw disk with a footer behind it. A *dynamic* one begins with a copy of the
//! footer, and has a table with the sector of each block.
//!
//! All numbers are big-endian. Each block begins with a bitmap of the sectors that were ever written. It is
//! not read, as with QEMU: the other sectors are zero.

use super::layout::{Flat, Layout, Run};
use crate::pieces::{Pieces, Stop, field};
use crate::{Format, Refusal};

const MAGIC: &[u8] = b"conectix";
const FIXED: u32 = 2;
const DYNAMIC: u32 = 3;
const DIFFERENCE: u32 = 4;
const ABSENT: u32 = u32::MAX;
/// Most sectors of a disk, 2040 GiB.
const SECTORS_MAX: u64 = 0xff00_0000;
/// Sectors of the largest geometry. A disk that has it may be larger.
const GEOMETRY_MAX: u64 = 65535 * 16 * 255;

/// The size of the disk, and its type.
fn footer(footer: &[u8; 512]) -> Result<(u64, u32), Refusal> {
    let checksum = u32::from_be_bytes(field(footer, 64));
    let sum = |bytes: &[u8]| bytes.iter().map(|b| u32::from(*b)).sum::<u32>();
    if !(sum(&footer[..64]) + sum(&footer[68..])) != checksum {
        return Err(Refusal::Malformed("the checksum of the VHD footer"));
    }

    let [high, low, heads, sectors] = field(footer, 56);
    let cylinders = u64::from(u16::from_be_bytes([high, low]));
    let geometry = cylinders * u64::from(heads) * u64::from(sectors);

    // Virtual PC and old versions of QEMU have a disk end where its geometry does. All others use the size.
    let by_geometry = [&b"vpc "[..], b"qemu"].contains(&&footer[28..32]) && geometry != GEOMETRY_MAX;
    let sectors = if by_geometry { geometry } else { u64::from_be_bytes(field(footer, 48)) / 512 };
    if sectors > SECTORS_MAX {
        return Err(Refusal::Malformed("the size of the disk"));
    }

    Ok((sectors * 512, u32::from_be_bytes(field(footer, 60))))
}

/// Opens an image of either kind.
pub(crate) fn open(file: &mut Pieces) -> Result<Box<dyn Layout>, Stop> {
    let first: [u8; 512] = file.field(0)?;
    if first.starts_with(MAGIC) {
        return Ok(Box::new(Dynamic::open(&first, file)?));
    }

    let end = file.length()?.checked_sub(512).ok_or(Refusal::CutOff)?;
    let last: [u8; 512] = file.field(end)?;
    if !last.starts_with(MAGIC) {
        return Err(Refusal::Mismatch { declared: Format::Vhd, found: Format::Raw }.into());
    }

    match footer(&last)? {
        (size, FIXED) if size <= end => Ok(Box::new(Flat(size))),
        (_, FIXED) => Err(Refusal::CutOff.into()),
        _ => Err(Refusal::Malformed("the type of the VHD").into()),
    }
}

/// An open image with a table.
#[derive(Debug)]
struct Dynamic {
    size: u64,
    table: u64,
    block: u64,
    /// Bytes of the bitmap before each block.
    bitmap: u64,
}

impl Dynamic {
    fn open(first: &[u8; 512], file: &mut Pieces) -> Result<Dynamic, Stop> {
        let size = match footer(first)? {
            (size, DYNAMIC) => size,
            (_, DIFFERENCE) => return Err(Refusal::BackingFile.into()),
            _ => return Err(Refusal::Malformed("the type of the VHD").into()),
        };

        let head: [u8; 64] = file.field(u64::from_be_bytes(field(first, 16)))?;
        let count = u32::from_be_bytes(field(&head, 28));
        let block = u32::from_be_bytes(field(&head, 32));
        let count = u64::from(count);
        let block = u64::from(block);
        if !head.starts_with(b"cxsparse") || !block.is_power_of_two() || block < 512 || count * block < size {
            return Err(Refusal::Malformed("the table of the VHD").into());
        }

        let table = u64::from_be_bytes(field(&head, 16));
        file.reaches(table, count * 4)?;
        Ok(Dynamic { size, table, block, bitmap: (block / 512).div_ceil(8).next_multiple_of(512) })
    }
}

impl Layout for Dynamic {
    fn size(&self) -> u64 {
        self.size
    }

    fn run(&self, at: u64, file: &mut Pieces) -> Result<Run, Stop> {
        let within = at % self.block;
        let rest = self.block - within;
        Ok(match u32::from_be_bytes(file.field(self.table + at / self.block * 4)?) {
            ABSENT => Run::zeroes(rest),
            sector => Run::file(u64::from(sector) * 512 + self.bitmap + within, rest),
        })
    }
}
