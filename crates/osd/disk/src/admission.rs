//! [`Admission`]: which misses fill the page cache.
//!
//! Most long reads are of streams that nobody reads again. Past the cache they take a third less processor
//! time, and evict nothing. So a long range is admitted at its second miss, if the cache would have kept it
//! since its first. A few long reads are admitted in any case, as *samples* that tell how far back the cache
//! reaches. So a loop over more data than the cache holds stays out of it.

use store_core::{ReadRequest, UNIT_BYTES};

/// Shorter reads are always admitted.
pub const LONG_READ_BYTES: usize = 128 << 10;
/// Ranges that are remembered: some GiB of them.
const SLOTS: usize = 4093;
/// One in so many long misses is a sample.
const SAMPLE_INTERVAL: u64 = 32;
const SAMPLES: usize = SLOTS.div_ceil(SAMPLE_INTERVAL as usize);

#[derive(Clone, Copy, Default)]
struct Range {
    off: u64,
    misses: u32,
    /// The number of the first sample after its last miss.
    next_sample: u64,
}

/// The long reads that have missed of late.
pub struct Admission {
    /// A range takes the slot of any other.
    ranges: Vec<Range>,
    /// Offsets, by the samples' numbers, as a ring.
    samples: Vec<u64>,
    long_misses: u64,
}

impl Default for Admission {
    fn default() -> Self {
        Admission { ranges: vec![Range::default(); SLOTS], samples: vec![0; SAMPLES], long_misses: 0 }
    }
}

impl Admission {
    /// Counts a miss. True when its read should go through the page cache. `is_cached` is asked for the
    /// offsets of samples.
    pub fn admits(&mut self, request: &ReadRequest, is_cached: impl FnOnce(u64) -> bool) -> bool {
        if request.len < LONG_READ_BYTES {
            return true;
        }

        let next_sample = self.long_misses / SAMPLE_INTERVAL;
        self.long_misses += 1;
        let slot = &mut self.ranges[(request.off / UNIT_BYTES) as usize % SLOTS];
        let last = *slot;
        let misses = if last.off == request.off { last.misses.wrapping_add(1) } else { 1 };
        *slot = Range { off: request.off, misses, next_sample };

        if self.long_misses.is_multiple_of(SAMPLE_INTERVAL) {
            self.samples[next_sample as usize % SAMPLES] = request.off;
            return true;
        }

        // Ever more rarely, since a kernel before 6.5 does not tell of the samples.
        let is_due = misses == 2 || (misses >= 8 && misses.is_power_of_two());
        is_due
            && (last.next_sample == next_sample
                || is_cached(self.samples[last.next_sample as usize % SAMPLES]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::VecDeque;
    use store_core::Dev;

    /// Reads 1,024 ranges in a loop, through an LRU cache of so many. Answers the admissions of each pass.
    fn admissions<const PASSES: usize>(capacity: usize, kernel_tells: bool) -> [usize; PASSES] {
        let mut admission = Admission::default();
        let mut cache = VecDeque::new();
        let mut is_admitted = |off| {
            let request = ReadRequest { id: 0, dev: Dev::Data, off, len: 1 << 20, direct: false };
            let hit = cache.iter().position(|cached| *cached == off).and_then(|at| cache.remove(at));
            let is_admitted =
                hit.is_none() && admission.admits(&request, |off| !kernel_tells || cache.contains(&off));
            if hit.is_some() || is_admitted {
                cache.push_front(off);
                cache.truncate(capacity);
            }
            is_admitted
        };
        [(); PASSES].map(|()| (0..1024).filter(|mib| is_admitted(mib << 20)).count())
    }

    #[test]
    fn short_reads_are_admitted_at_once_and_long_ones_that_fit_at_their_second_miss() {
        let short = ReadRequest { id: 0, dev: Dev::Data, off: 0, len: 4096, direct: false };
        assert!(Admission::default().admits(&short, |_| false));
        assert_eq!(admissions(1024, true), [32, 992, 0]);
    }

    #[test]
    fn a_loop_that_the_cache_cannot_hold_stays_out() {
        assert_eq!(admissions(16, true), [32; 9]);
        assert_eq!(admissions(16, false), [32, 1024, 32, 32, 32, 32, 32, 1024, 32]);
    }
}
