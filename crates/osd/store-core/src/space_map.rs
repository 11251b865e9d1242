//! The stored form of the [`Bitmap`](crate::bitmap::Bitmap), from format level 2 on.
//!
//! Each group has two units for its bits, and the directory of all groups has two locations, too. A
//! checkpoint writes to the side that the one before it does not use. The locations are allocated once, so
//! storing the map does not change it. The superblock has the directory's checksum, and the directory those
//! of the bits.

use crate::bitmap::{GROUP_UNITS, Run};
use crate::device::UNIT_BYTES;
use denc::{Decode, Decoder, DencError, Encode, Encoder};

const ENTRY_BYTES: usize = 8;

/// What the superblock knows of the space map.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DirectoryRef {
    pub side: bool,
    pub crc: u32,
}

impl Encode for DirectoryRef {
    fn encode(&self, e: &mut Encoder) {
        e.bool(self.side);
        e.u32(self.crc);
    }
}

impl Decode for DirectoryRef {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(DirectoryRef { side: d.bool()?, crc: d.u32()? })
    }
}

/// A group in the directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Entry {
    /// Checksum of its bits. A group that is all free or all used stores none.
    pub crc: u32,
    pub used: u16,
    pub side: bool,
    /// It may have free units that were not discarded.
    pub untrimmed: bool,
}

/// Units of one side of the directory.
pub fn directory_units(groups: u32) -> u32 {
    (groups as usize * ENTRY_BYTES).div_ceil(UNIT_BYTES as usize) as u32
}

pub fn encode_directory(entries: &[Entry]) -> Vec<u8> {
    let mut out = vec![0; directory_units(entries.len() as u32) as usize * UNIT_BYTES as usize];
    for (to, e) in out.as_chunks_mut::<ENTRY_BYTES>().0.iter_mut().zip(entries) {
        to[..4].copy_from_slice(&e.crc.to_le_bytes());
        to[4..6].copy_from_slice(&e.used.to_le_bytes());
        to[6] = u8::from(e.side) | u8::from(e.untrimmed) << 1;
    }

    out
}

/// The entries of a device of `units`; `None` when these bytes are no directory of it.
pub fn decode_directory(bytes: &[u8], units: u64) -> Option<Vec<Entry>> {
    let all = bytes.as_chunks::<ENTRY_BYTES>().0.get(..usize::try_from(units.div_ceil(GROUP_UNITS)).ok()?)?;
    let entries = all.iter().zip(0..).map(|(&[a, b, c, d, lo, hi, flags, _], g)| {
        let crc = u32::from_le_bytes([a, b, c, d]);
        let used = u16::from_le_bytes([lo, hi]);
        let fits = u64::from(used) <= GROUP_UNITS.min(units - g * GROUP_UNITS);
        fits.then_some(Entry { crc, used, side: flags & 1 != 0, untrimmed: flags & 2 != 0 })
    });
    entries.collect()
}

/// Where the space map lies. It is a value of the index.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Layout {
    /// Two units for each group, in order.
    pub bits: Vec<Run>,
    /// Both sides of the directory.
    pub directories: Vec<Run>,
}

/// `count` units of `runs`, after the first `skip`.
fn slice(runs: &[Run], mut skip: u64, mut count: u32) -> Vec<Run> {
    let mut out = Vec::new();
    for &(start, n) in runs {
        let skipped = skip.min(n.into());
        let taken = count.min(n - skipped as u32);
        (skip, count) = (skip - skipped, count - taken);
        out.extend((taken > 0).then_some((start + skipped, taken)));
    }

    out
}

fn len(runs: &[Run]) -> u64 {
    runs.iter().map(|r| u64::from(r.1)).sum()
}

impl Layout {
    /// Groups that it has locations for.
    pub fn groups(&self) -> u32 {
        (len(&self.bits) / 2) as u32
    }

    pub fn units(&self) -> u64 {
        len(&self.bits) + len(&self.directories)
    }

    pub fn runs(&self) -> impl Iterator<Item = Run> {
        self.bits.iter().chain(&self.directories).copied()
    }

    /// True when it is the layout of a device of `units`, whose first has the number `base`.
    pub fn fits(&self, base: u64, units: u64) -> bool {
        let end = |(start, n): Run| start.checked_sub(base)?.checked_add(n.into());
        len(&self.bits) == 2 * units.div_ceil(GROUP_UNITS)
            && len(&self.directories) == 2 * u64::from(directory_units(self.groups()))
            && self.runs().all(|run| end(run).is_some_and(|end| end <= units))
    }

    pub fn bits_unit(&self, group: u32, side: bool) -> u64 {
        slice(&self.bits, 2 * u64::from(group) + u64::from(side), 1)[0].0
    }

    pub fn directory(&self, side: bool) -> Vec<Run> {
        let units = directory_units(self.groups());
        slice(&self.directories, u64::from(side) * u64::from(units), units)
    }
}

impl Encode for Layout {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.bits);
            e.put(&self.directories);
        });
    }
}

impl Decode for Layout {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("layout of the space map", 1)?;
        Ok(Layout { bits: d.get()?, directories: d.get()? })
    }
}
