//! The checksums of units, and that of a run of them, which is put together from theirs. So a sender of bytes
//! that were just verified need not read them again.

use crate::device::UNIT_BYTES;
use std::sync::OnceLock;
use types::known_crc;

/// The checksum of one unit. The messenger may have computed it already.
pub fn unit_crc(unit: &[u8]) -> u32 {
    known_unit_crc(unit).unwrap_or_else(|| crc32c::crc32c(unit))
}

/// `None` unless `bytes` are one unit whose checksum is known.
pub fn known_unit_crc(bytes: &[u8]) -> Option<u32> {
    let of_frame = known_crc::recall(bytes).filter(|_| bytes.len() == UNIT_BYTES as usize)?;
    debug_assert_eq!(!of_frame, crc32c::crc32c(bytes));
    Some(!of_frame)
}

/// The checksum of each whole unit of `bytes`.
pub fn unit_crcs(bytes: &[u8]) -> impl ExactSizeIterator<Item = u32> {
    let (units, _) = bytes.as_chunks::<{ UNIT_BYTES as usize }>();
    units.iter().map(|unit| crc32c::crc32c(unit))
}

/// The change of a CRC when a unit follows. It is linear in the CRC's bits, so a table for each of its bytes
/// is enough.
struct UnitShift([[u32; 256]; 4]);

impl UnitShift {
    fn new() -> UnitShift {
        let mut t = [[0; 256]; 4];
        for (i, table) in t.iter_mut().enumerate() {
            for bit in 0..8 {
                table[1 << bit] = crc32c::crc32c_combine(1 << (8 * i + bit), 0, UNIT_BYTES as usize);
            }
            for n in 1..256usize {
                let low = n.isolate_lowest_one();
                table[n] = table[low] ^ table[n & !low];
            }
        }

        UnitShift(t)
    }

    fn apply(&self, crc: u32) -> u32 {
        let b = crc.to_le_bytes();
        (0..4).fold(0, |sum, i| sum ^ self.0[i][b[i] as usize])
    }
}

fn shift() -> &'static UnitShift {
    static SHIFT: OnceLock<UnitShift> = OnceLock::new();
    SHIFT.get_or_init(UnitShift::new)
}

/// CRC-32C of units back to back, from their own.
#[derive(Debug, Clone, Copy)]
pub struct RunCrc(u32);

impl RunCrc {
    /// A sum that continues the checksum of earlier bytes. It is 0 if there are none.
    pub fn behind(crc: u32) -> RunCrc {
        RunCrc(crc)
    }

    /// One more unit behind.
    pub fn push(&mut self, unit_crc: u32) {
        self.0 = shift().apply(self.0) ^ unit_crc;
    }

    /// The checksum of all.
    pub fn get(self) -> u32 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_add_up_to_the_whole() {
        let unit = UNIT_BYTES as usize;
        let all: Vec<u8> =
            (0..9 * unit as u32).map(|i| (i.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
        for n in 0..=9 {
            let mut sum = RunCrc::behind(0);
            for u in all[..n * unit].chunks(unit) {
                sum.push(crc32c::crc32c(u));
            }
            assert_eq!(sum.get(), crc32c::crc32c(&all[..n * unit]), "{n} units");
        }
    }
}
