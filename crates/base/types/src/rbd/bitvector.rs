//! [`BitVector`]: the object map of an image, two bits for each of its objects, with checksums.
//!
//! Its bytes are those of stock's `BitVector<2>`, because librbd also reads and writes it whole:
//! 1. u32 length, and a versioned header with the count,
//! 2. the packed elements, the first in the high bits,
//! 3. u32 length, u32 crc of the header, and a vector with a crc for each 4 KiB.

use bytes::Bytes;
use denc::{Decoder, DencError, Encoder, Features};

/// Bytes of elements with a checksum of their own.
pub const BLOCK: usize = 4096;
/// `cls::rbd::MAX_OBJECT_MAP_OBJECT_COUNT`.
pub const COUNT_MAX: u64 = 256_000_000;

/// Bytes in front of the elements: u32 length, version header, u64 count.
pub const HEADER_LEN: u64 = 4 + 6 + 8;

/// The vector in memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BitVector {
    /// Elements.
    pub count: u64,
    /// The packed elements.
    pub data: Vec<u8>,
    /// A map that came without checksums is stored without them, as in stock.
    pub with_crc: bool,
}

impl Default for BitVector {
    fn default() -> Self {
        BitVector { count: 0, data: Vec::new(), with_crc: true }
    }
}

/// Bytes of so many elements.
pub fn data_len(count: u64) -> usize {
    count.div_ceil(4) as usize
}

fn shift(i: u64) -> u32 {
    (3 - (i % 4) as u32) * 2
}

/// Ceph's crc32c with seed 0 and no final inversion.
pub fn crc(bytes: &[u8]) -> u32 {
    !crc32c::crc32c_append(!0, bytes)
}

impl BitVector {
    /// An element.
    ///
    /// # Panics
    /// When there is none at `i`; as [`BitVector::set`].
    pub fn get(&self, i: u64) -> u8 {
        self.data[(i / 4) as usize] >> shift(i) & 3
    }

    /// Changes an element.
    pub fn set(&mut self, i: u64, v: u8) {
        let b = &mut self.data[(i / 4) as usize];
        *b = *b & !(3 << shift(i)) | (v & 3) << shift(i);
    }

    /// Cuts off, or appends elements with `fill`. As in stock, bits behind the last element keep what they
    /// had.
    pub fn resize(&mut self, count: u64, fill: u8) {
        let old = self.count;
        self.data.resize(data_len(count), 0);
        self.count = count;

        // Whole bytes at once: a map has up to 256 million elements.
        let whole = old.next_multiple_of(4).min(count)..(count & !3).max(old.next_multiple_of(4).min(count));
        self.data[data_len(whole.start)..data_len(whole.end)].fill((fill & 3) * 0x55);
        for i in (old..whole.start).chain(whole.end..count) {
            self.set(i, fill);
        }
    }

    fn header(&self) -> Bytes {
        let mut e = Encoder::new(Features::ALL);
        e.versioned(1, 1, |e| e.u64(self.count));
        e.finish()
    }

    pub fn encode(&self, with_crc: bool) -> Bytes {
        let header = self.header();
        let mut e = Encoder::with_capacity(Features::ALL, self.data.len() + 64);
        e.blob(&header);
        e.raw(&self.data);

        e.length_prefixed(|e| {
            if with_crc {
                e.u32(crc(&header));
                let crcs: Vec<u32> = self.data.chunks(BLOCK).map(crc).collect();
                e.put(&crcs);
            }
        });
        e.finish()
    }

    /// The first part, and the count that it names.
    pub fn decode_header(d: &mut Decoder<'_>) -> Result<(Bytes, u64), DencError> {
        let header = d.blob()?;
        let count = {
            let mut h = Decoder::new(&header);
            let (_, mut h) = h.open("BitVector", 1)?;
            h.u64()?
        };

        if count > COUNT_MAX {
            return Err(DencError::Invalid { what: "BitVector count", value: count });
        }

        Ok((header, count))
    }

    /// From its bytes; checks the checksums that are there.
    pub fn decode(bytes: &Bytes) -> Result<BitVector, DencError> {
        let mut d = Decoder::new(bytes);
        let (header, count) = Self::decode_header(&mut d)?;
        let data = d.raw(data_len(count))?.to_vec();
        let footer = d.blob()?;
        if !footer.is_empty() {
            let mut f = Decoder::new(&footer);
            check_crc(f.u32()?, &header)?;
            // The count of checksums follows from the elements; what is stored is not looked at.
            f.u32()?;
            for block in data.chunks(BLOCK) {
                check_crc(f.u32()?, block)?;
            }
        }

        Ok(BitVector { count, data, with_crc: !footer.is_empty() })
    }
}

/// An error when the bytes have another checksum.
pub fn check_crc(expected: u32, bytes: &[u8]) -> Result<(), DencError> {
    let found = crc(bytes);
    if expected == found { Ok(()) } else { Err(DencError::Crc { what: "BitVector", expected, found }) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rbd::object_state;

    #[test]
    fn a_vector_comes_back_and_a_flipped_bit_is_seen() {
        let mut v = BitVector::default();
        v.resize(10, object_state::EXISTS);
        v.set(3, object_state::CLEAN);
        let bytes = v.encode(true);
        assert_eq!(BitVector::decode(&bytes).unwrap(), v);

        let mut bad = bytes.to_vec();
        bad[18] ^= 0x10;
        assert!(BitVector::decode(&bad.into()).is_err());

        for n in 0..bytes.len() {
            assert!(BitVector::decode(&bytes.slice(..n)).is_err());
        }
    }

    #[test]
    fn elements_are_packed_from_the_high_end() {
        let mut v = BitVector::default();
        v.resize(2, 0);
        v.set(0, object_state::EXISTS);
        assert_eq!(v.data, [0x40]);
        v.resize(5, object_state::EXISTS);
        assert_eq!(v.data, [0x45, 0x40]);
    }
}
