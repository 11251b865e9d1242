//! qcow2, versions 2 and 3 (QEMU's `docs/interop/qcow2.txt`).
//!
//! A table (L1) has the offsets of second tables (L2), whose entries say where each cluster is. All numbers
//! are big-endian. Counts of references, bitmaps and snapshots are not read: the disk's bytes do not depend
//! on them. So an image is read as well when its dirty or corrupt bit is set, as QEMU does it for reading.

use super::layout::{Layout, Run};
use crate::extent::{Codec, Packed};
use crate::pieces::{Pieces, Stop, field};
use crate::{Format, Refusal, Refused};

/// Bits of an entry: the offset, "zeroes", "compressed".
const OFFSET: u64 = 0x00ff_ffff_ffff_fe00;
const ZEROES: u64 = 1;
const PACKED: u64 = 1 << 62;

/// Incompatible features.
const DATA_FILE: u64 = 1 << 2;
const COMPRESSION: u64 = 1 << 3;
const SUBCLUSTERS: u64 = 1 << 4;
const KNOWN: u64 = (1 << 5) - 1;

/// Most bytes of the first table, as with QEMU.
const L1_MAX: u64 = 32 << 20;
/// Subclusters of a cluster.
const PARTS: u64 = 32;

/// An open image.
#[derive(Debug)]
pub(crate) struct Qcow2 {
    version: u32,
    size: u64,
    cluster_bits: u32,
    /// Offset of the first table.
    l1: u64,
    codec: Codec,
    subclusters: bool,
}

impl Qcow2 {
    pub fn open(file: &mut Pieces) -> Result<Qcow2, Stop> {
        let head: [u8; 72] = file.field(0)?;
        let number = |at| u32::from_be_bytes(field(&head, at));
        let long = |at| u64::from_be_bytes(field(&head, at));
        let version = number(4);
        let (features, header_length) = match version {
            2 => (0, 72),
            3 => (u64::from_be_bytes(file.field(72)?), u32::from_be_bytes(file.field(100)?)),
            other => return Err(Refusal::Version(Format::Qcow2, other.into()).into()),
        };

        let mut reasons = Vec::new();
        if long(8) != 0 {
            reasons.push(Refusal::BackingFile);
        }

        if number(32) != 0 {
            reasons.push(Refusal::Encrypted);
        }

        if features & DATA_FILE != 0 {
            reasons.push(Refusal::DataFile);
        }

        if features & !KNOWN != 0 {
            reasons.push(Refusal::UnknownFeatures(features & !KNOWN));
        }

        if !reasons.is_empty() {
            return Err(Stop::Refused(Refused(reasons)));
        }

        let compression = if header_length > 104 { file.field::<1>(104)?[0] } else { 0 };
        let codec = match (compression, features & COMPRESSION != 0) {
            (0, false) => Codec::Deflate,
            (1, true) => Codec::Zstd,
            _ => return Err(Refusal::Malformed("the compression type").into()),
        };

        let subclusters = features & SUBCLUSTERS != 0;
        let cluster_bits = number(20);
        if !(if subclusters { 14..=21 } else { 9..=21 }).contains(&cluster_bits) {
            return Err(Refusal::Malformed("the cluster size").into());
        }

        let image = Qcow2 { version, size: long(24), cluster_bits, l1: long(40), codec, subclusters };
        let entries = u64::from(number(36));
        let needed = image.size.div_ceil(image.span());
        if image.size > i64::MAX as u64 || entries < needed || entries * 8 > L1_MAX {
            return Err(Refusal::Malformed("the size of the first table").into());
        }

        image.aligned(image.l1)?;
        file.reaches(image.l1, needed * 8)?;
        Ok(image)
    }

    fn cluster(&self) -> u64 {
        1 << self.cluster_bits
    }

    /// Bytes of an entry in a second table.
    fn entry_length(&self) -> u64 {
        if self.subclusters { 16 } else { 8 }
    }

    /// Bytes of the disk that one second table covers.
    fn span(&self) -> u64 {
        self.cluster() / self.entry_length() * self.cluster()
    }

    fn aligned(&self, offset: u64) -> Result<u64, Refusal> {
        let aligned = offset.is_multiple_of(self.cluster());
        aligned.then_some(offset).ok_or(Refusal::Malformed("an offset that is not a cluster's"))
    }

    fn packed(&self, entry: u64, extent_length: u64) -> Run {
        let offset_bits = 62 - (self.cluster_bits - 8);
        let offset = entry & ((1 << offset_bits) - 1);
        let sectors = (entry & (PACKED - 1)) >> offset_bits;

        // Counted from the sector in which they begin. They end somewhere in the last one.
        let length = (sectors + 1) * 512 - offset % 512;
        let cluster = 1 << self.cluster_bits;
        let packed = Packed {
            offset,
            length: length as usize,
            codec: self.codec,
            cluster,
            extent_length: extent_length as usize,
        };
        Run::packed(packed, length.saturating_sub(511))
    }

    /// A run of a cluster with subclusters. Each of them has a bit for "here" and one for "zeroes".
    fn parts(&self, offset: u64, bits: u64, within: u64) -> Result<Run, Refusal> {
        let zeroes = (bits >> 32) as u32;
        let allocated = bits as u32;
        if zeroes & allocated != 0 || offset == 0 && allocated != 0 {
            return Err(Refusal::Malformed("the bits of subclusters"));
        }

        let part = self.cluster() / PARTS;
        let rest = allocated >> (within / part);
        let left = PARTS - within / part;
        let length = |parts: u32| u64::from(parts).min(left) * part - within % part;
        Ok(match rest.trailing_ones() {
            0 => Run::zeroes(length(rest.trailing_zeros())),
            parts => Run::file(offset + within, length(parts)),
        })
    }
}

impl Layout for Qcow2 {
    fn size(&self) -> u64 {
        self.size
    }

    fn run(&self, at: u64, file: &mut Pieces) -> Result<Run, Stop> {
        let in_span = at % self.span();
        let table = u64::from_be_bytes(file.field(self.l1 + at / self.span() * 8)?) & OFFSET;
        if table == 0 {
            return Ok(Run::zeroes(self.span() - in_span));
        }

        let position = self.aligned(table)? + in_span / self.cluster() * self.entry_length();
        let entry = u64::from_be_bytes(file.field(position)?);
        let offset = entry & OFFSET;
        let within = at % self.cluster();
        let rest = self.cluster() - within;
        let run = if entry & PACKED != 0 {
            self.packed(entry, rest.min(self.size - at))
        } else if self.subclusters {
            let bits = u64::from_be_bytes(file.field(position + 8)?);
            self.parts(self.aligned(offset)?, bits, within)?
        } else if entry & ZEROES != 0 {
            if self.version < 3 {
                return Err(Refusal::Malformed("a cluster of zeroes in version 2").into());
            }
            Run::zeroes(rest)
        } else if offset == 0 {
            Run::zeroes(rest)
        } else {
            Run::file(self.aligned(offset)? + within, rest)
        };

        // Each table belongs to one span: it is counted there, once.
        Ok(run.with_table(if in_span == 0 { self.cluster() } else { 0 }))
    }
}
