//! [`Admission`]: which misses fill the page cache.
//!
//! Most long reads are of streams that nobody reads again. Past the cache they take a third less processor
//! time, and evict nothing. So a long range is admitted at its second miss. If it still misses after that,
//! the cache cannot keep it, and it is tried ever more rarely.

use store_core::{ReadRequest, UNIT_BYTES};

/// Shorter reads are always admitted.
pub const LONG_READ_BYTES: usize = 128 << 10;
/// Ranges that are remembered: some GiB of them.
const SLOTS: usize = 4093;

/// The long reads that have missed of late.
pub struct Admission {
    /// Offset and misses. A range takes the slot of any other.
    slots: Vec<(u64, u32)>,
}

impl Default for Admission {
    fn default() -> Self {
        Admission { slots: vec![(0, 0); SLOTS] }
    }
}

impl Admission {
    /// Counts a miss. True when its read should go through the page cache.
    pub fn admits(&mut self, request: &ReadRequest) -> bool {
        if request.len < LONG_READ_BYTES {
            return true;
        }
        let (off, misses) = &mut self.slots[(request.off / UNIT_BYTES) as usize % SLOTS];
        *misses = if *off == request.off { misses.wrapping_add(1) } else { 1 };
        *off = request.off;
        *misses == 2 || (*misses >= 8 && misses.is_power_of_two())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_range_is_admitted_at_its_second_miss_and_then_rarely() {
        let mut admission = Admission::default();
        let mut admits = |off, len| admission.admits(&ReadRequest { id: 0, off, len, direct: false });
        assert!(admits(0, 4096));
        let mut admitted_in_pass = || (0..1024).filter(|mib| admits(mib << 20, 1 << 20)).count();
        assert_eq!([(); 9].map(|()| admitted_in_pass()), [0, 1024, 0, 0, 0, 0, 0, 1024, 0]);
    }
}
