//! [`Admission`]: which misses fill the page cache.
//!
//! Most long reads are of streams that nobody reads again, and most short ones hit a drive that is far larger
//! than the memory. Past the cache they take less processor time, and evict nothing. So a client's range is
//! admitted at its second miss, if the cache would have kept it since its first. A few are admitted in any
//! case, as *samples* that tell how far back the cache reaches. So a loop over more data than the cache holds
//! stays out of it. The store's own short reads are always admitted.

use store_core::{ReadRequest, UNIT_BYTES};

pub const LONG_READ_BYTES: usize = 128 << 10;
/// Long ranges that are remembered: some GiB of them.
const LONG_SLOTS: usize = 4093;
/// Short ranges that are remembered: at least 256 MiB of them.
const SHORT_SLOTS: usize = 65_521;
/// One in so many misses is a sample.
const SAMPLE_INTERVAL: u64 = 32;

pub struct Admission {
    long: RecentMisses,
    short: RecentMisses,
}

impl Default for Admission {
    fn default() -> Self {
        Admission { long: RecentMisses::new(LONG_SLOTS), short: RecentMisses::new(SHORT_SLOTS) }
    }
}

impl Admission {
    /// Counts a miss. True when its read should go through the page cache. `is_cached` is asked for the
    /// offsets of samples.
    pub fn admits(&mut self, request: &ReadRequest, is_cached: impl FnOnce(u64) -> bool) -> bool {
        if request.len >= LONG_READ_BYTES {
            return self.long.admits(request.off, is_cached);
        }
        !request.is_extent || self.short.admits(request.off, is_cached)
    }
}

#[derive(Clone, Copy, Default)]
struct Range {
    off: u64,
    misses: u32,
    /// The number of the first sample after its last miss.
    next_sample: u64,
}

struct RecentMisses {
    /// A range takes the slot of any other.
    ranges: Vec<Range>,
    /// Offsets, by the samples' numbers, as a ring.
    samples: Vec<u64>,
    count: u64,
}

impl RecentMisses {
    fn new(slots: usize) -> RecentMisses {
        let samples = vec![0; slots.div_ceil(SAMPLE_INTERVAL as usize)];
        RecentMisses { ranges: vec![Range::default(); slots], samples, count: 0 }
    }

    fn admits(&mut self, off: u64, is_cached: impl FnOnce(u64) -> bool) -> bool {
        let next_sample = self.count / SAMPLE_INTERVAL;
        self.count += 1;

        let slot = (off / UNIT_BYTES) as usize % self.ranges.len();
        let last = self.ranges[slot];
        let misses = if last.off == off { last.misses.wrapping_add(1) } else { 1 };
        self.ranges[slot] = Range { off, misses, next_sample };

        if self.count.is_multiple_of(SAMPLE_INTERVAL) {
            *self.sample(next_sample) = off;
            return true;
        }

        // Ever more rarely, since a kernel before 6.5 does not tell of the samples.
        let is_due = misses == 2 || (misses >= 8 && misses.is_power_of_two());
        is_due && (last.next_sample == next_sample || is_cached(*self.sample(last.next_sample)))
    }

    fn sample(&mut self, number: u64) -> &mut u64 {
        let slot = number as usize % self.samples.len();
        &mut self.samples[slot]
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
            let request =
                ReadRequest { id: 0, dev: Dev::Data, off, len: 1 << 20, direct: false, is_extent: false };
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
    fn the_stores_short_reads_are_admitted_at_once_and_long_ones_that_fit_at_their_second_miss() {
        let short = ReadRequest { id: 0, dev: Dev::Data, off: 0, len: 4096, direct: false, is_extent: false };
        assert!(Admission::default().admits(&short, |_| false));
        assert_eq!(admissions(1024, true), [32, 992, 0]);
    }

    #[test]
    fn a_short_read_of_a_client_is_admitted_at_its_second_miss() {
        let read =
            ReadRequest { id: 0, dev: Dev::Data, off: 8192, len: 4096, direct: false, is_extent: true };
        let mut admission = Admission::default();
        assert_eq!([(); 2].map(|()| admission.admits(&read, |_| true)), [false, true]);
    }

    #[test]
    fn a_loop_that_the_cache_cannot_hold_stays_out() {
        assert_eq!(admissions(16, true), [32; 9]);
        assert_eq!(admissions(16, false), [32, 1024, 32, 32, 32, 32, 32, 1024, 32]);
    }
}
