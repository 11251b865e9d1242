//! VMDK in one file: `monolithicSparse`, and `streamOptimized`, which is compressed.
//!
//! A directory has the sectors of tables, whose entries are the sectors of *grains*, the clusters of this
//! format. All numbers are little-endian. A file that was written as a stream has its directory's position in
//! a footer, a second header near its end.

use super::descriptor;
use super::layout::{Layout, Run, Scope};
use crate::extent::{Codec, Packed};
use crate::pieces::{Pieces, Stop, field, sector};
use crate::{Format, Refusal};

/// QEMU reads so many bytes of a descriptor.
const QEMU_READS: usize = 10 << 10;
const SPARSE: &[u8] = b"KDMV";
/// "The directory's position is in the footer."
const AT_END: u64 = u64::MAX;
/// A marker, the second header, and a marker for the end: a sector each.
const FOOTER: usize = 3 * 512;
/// Flags: there is an entry for zeroes; each grain has a marker.
const ZERO_GRAINS: u32 = 1 << 2;
const MARKERS: u32 = 1 << 17;
/// Most sectors of a grain, 2 MiB. VMware always makes 128.
const GRAIN_MAX: u64 = 4096;
/// Most bytes of the descriptor. VMware makes 10 KiB.
const DESCRIPTOR_MAX: u64 = 64 << 10;

/// An open image.
#[derive(Debug)]
pub(crate) struct Vmdk {
    size: u64,
    /// Bytes of a grain.
    grain: u64,
    /// Entries of a table.
    entries: u64,
    /// Offset of the directory.
    directory: u64,
    zero_grains: bool,
    codec: Option<Codec>,
}

impl Vmdk {
    pub fn open(file: &mut Pieces, scope: Scope) -> Result<Vmdk, Stop> {
        let mut head: [u8; 512] = file.field(0)?;
        if !head.starts_with(SPARSE) {
            // Text that names other files, or a part of a disk that has such text elsewhere.
            return Err(Refusal::DataFile.into());
        }

        let version = u32::from_le_bytes(field(&head, 4));
        if !(1..=3).contains(&version) {
            return Err(Refusal::Version(Format::Vmdk, version.into()).into());
        }

        let long = |head: &[u8], at| u64::from_le_bytes(field(head, at));
        let capacity = long(&head, 12);
        let grain = long(&head, 20);
        if capacity == 0 {
            // QEMU opens the files that the descriptor names.
            return Err(Refusal::DataFile.into());
        }

        check_descriptor(&head, file, scope)?;
        if long(&head, 56) == AT_END {
            head = footer(&head, file)?;
        }

        let entries = u32::from_le_bytes(field(&head, 44)).into();
        if !grain.is_power_of_two() || grain > GRAIN_MAX || !(1..=512).contains(&entries) {
            return Err(Refusal::Malformed("the sizes of grains and tables").into());
        }

        let flags = u32::from_le_bytes(field(&head, 8));
        let codec = match u16::from_le_bytes(field(&head, 77)) {
            0 => None,
            1 if flags & MARKERS != 0 => Some(Codec::Marked),
            1 => Some(Codec::Zlib),
            _ => return Err(Refusal::Malformed("the compression type").into()),
        };

        let directory = sector(long(&head, 56))?;
        file.reaches(directory, capacity.div_ceil(grain * entries).saturating_mul(4))?;
        let zero_grains = flags & ZERO_GRAINS != 0;
        Ok(Vmdk { size: sector(capacity)?, grain: grain * 512, entries, directory, zero_grains, codec })
    }

    /// A compressed grain. Only its marker knows its length. But grains do not overlap, and a stream has them
    /// in order: so it ends where the next one begins.
    fn packed(&self, codec: Codec, at: u64, offset: u64, next: u64) -> Run {
        let most = 2 * self.grain;
        let length = if next > offset { most.min(next - offset) } else { most } as usize;
        let extent_length = self.grain.min(self.size - at) as usize;
        // At least one sector of the file is this grain's.
        Run::packed(Packed { offset, length, codec, cluster: self.grain as usize, extent_length }, 512)
    }
}

/// Checks the descriptor behind the header. A part of a split disk needs none.
fn check_descriptor(head: &[u8; 512], file: &mut Pieces, scope: Scope) -> Result<(), Stop> {
    let position = u64::from_le_bytes(field(head, 28));
    if scope == Scope::Part && position == 0 {
        return Ok(());
    }

    let length = sector(u64::from_le_bytes(field(head, 36)))?;
    if position != 1 || length > DESCRIPTOR_MAX {
        return Err(Refusal::Malformed("the place of the VMDK descriptor").into());
    }

    let text = file.get(512, length as usize)?;
    if text.len() < QEMU_READS && !text.contains(&0) {
        // QEMU would read on behind it.
        return Err(Refusal::Malformed("the end of the VMDK descriptor").into());
    }

    // QEMU leaves room for one in each part.
    if scope == Scope::Part && text.starts_with(&[0]) {
        return Ok(());
    }
    Ok(descriptor::check(text)?)
}

/// The header near the end, which must not differ from the first one but for the directory's position.
fn footer(head: &[u8; 512], file: &mut Pieces) -> Result<[u8; 512], Stop> {
    let at = file.length()?.checked_sub(FOOTER as u64).ok_or(Refusal::CutOff)?;
    let footer: [u8; FOOTER] = file.field(at)?;

    // Markers: a number, a length (0), a type (3 for a footer, 0 for the end).
    let good = footer[8..16] == [0, 0, 0, 0, 3, 0, 0, 0]
        && footer[1024..1040] == [0; 16]
        && footer[512..520] == head[..8]
        && footer[524..560] == head[12..48]
        && footer[568..576] != [0xff; 8];
    good.then(|| field(&footer, 512)).ok_or(Refusal::Malformed("the VMDK footer").into())
}

impl Layout for Vmdk {
    fn size(&self) -> u64 {
        self.size
    }

    fn run(&self, at: u64, file: &mut Pieces) -> Result<Run, Stop> {
        let span = self.grain * self.entries;
        let in_span = at % span;
        let table = u32::from_le_bytes(file.field(self.directory + at / span * 4)?);
        if table == 0 {
            return Ok(Run::zeroes(span - in_span));
        }

        let index = in_span / self.grain;
        let within = at % self.grain;
        let mut entry = |index| {
            let position = u64::from(table) * 512 + index * 4;
            Ok::<u64, Stop>(u32::from_le_bytes(file.field(position)?).into())
        };
        let run = match (entry(index)?, self.codec) {
            (0, _) => Run::zeroes(self.grain - within),
            (1, _) if self.zero_grains => Run::zeroes(self.grain - within),
            (grain, None) => Run::file(grain * 512 + within, self.grain - within),
            (grain, Some(codec)) => {
                let next = if index + 1 < self.entries { entry(index + 1)? } else { 0 };
                self.packed(codec, at, grain * 512, next * 512)
            }
        };
        Ok(run.with_table(if in_span == 0 { self.entries * 4 } else { 0 }))
    }
}
