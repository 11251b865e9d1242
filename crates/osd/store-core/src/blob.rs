//! [`Blob`]: neighbouring units of an object that are stored compressed, as one piece.
//!
//! A blob never changes, and is never overwritten in place. Each extent chunk that refers to it has a copy of
//! its record, and is one owner of all its units on the device.

use crate::bitmap::{Run, units_of};
use crate::device::{DB_BASE, UNIT_BYTES};
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use objstore::Algorithm;

/// A blob has at most so many units before compression: one extent chunk.
pub const BLOB_UNITS_MAX: usize = 64;

/// What it takes to verify and decompress a blob's bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BlobHeader {
    pub algorithm: Algorithm,
    pub original_units: u8,
    /// Without the zeros that fill the last unit.
    pub compressed_bytes: u32,
    /// Of the units on the device. It keeps damaged bytes away from the decompressor.
    pub stored_crc: u32,
    /// Of the original bytes. It keeps a library's mistake away from the client.
    pub original_crc: u32,
}

impl BlobHeader {
    pub fn original_bytes(&self) -> usize {
        usize::from(self.original_units) * UNIT_BYTES as usize
    }

    pub fn stored_units(&self) -> u32 {
        self.compressed_bytes.div_ceil(UNIT_BYTES as u32)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blob {
    pub header: BlobHeader,
    /// Never empty.
    pub runs: Vec<Run>,
}

impl Blob {
    /// Its first unit on the device, which names it while it has an owner.
    pub fn id(&self) -> u64 {
        self.runs[0].0
    }

    pub fn device_units(&self) -> impl Iterator<Item = u64> {
        units_of(&self.runs)
    }
}

impl Encode for Blob {
    fn encode(&self, e: &mut Encoder) {
        e.u8(self.header.algorithm as u8);
        e.u8(self.header.original_units);
        e.u32(self.header.compressed_bytes);
        e.u32(self.header.stored_crc);
        e.u32(self.header.original_crc);

        for (first, units) in &self.runs {
            e.u64(*first);
            e.u8(*units as u8);
        }
    }
}

impl Decode for Blob {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let invalid = |what, value| DencError::Invalid { what, value };

        let number = d.u8()?;
        let algorithm = Algorithm::ALL.into_iter().find(|algorithm| *algorithm as u8 == number);
        let header = BlobHeader {
            algorithm: algorithm.ok_or(invalid("blob's algorithm", number.into()))?,
            original_units: d.u8()?,
            compressed_bytes: d.u32()?,
            stored_crc: d.u32()?,
            original_crc: d.u32()?,
        };
        let saves_space = (1..header.original_units.into()).contains(&header.stored_units());
        if !saves_space || usize::from(header.original_units) > BLOB_UNITS_MAX {
            return Err(invalid("blob's size", header.compressed_bytes.into()));
        }

        let mut runs = Vec::with_capacity(1);
        let mut left = header.stored_units();
        while left > 0 {
            let first = d.u64()?;
            let units = u32::from(d.u8()?);
            if !(1..DB_BASE).contains(&first) || !(1..=left).contains(&units) {
                return Err(invalid("blob's run", first));
            }
            runs.push((first, units));
            left -= units;
        }

        Ok(Blob { header, runs })
    }
}
