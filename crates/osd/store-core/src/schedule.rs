//! [`Schedule`]: spreads a checkpoint over the time until the next one is due.
//!
//! The journal is its clock. Under a steady load the next checkpoint is due when the journal has taken as
//! many bytes as this one covers. So each commit pays for a like share, and none for a long slice.
//!
//! *Work* is counted in entries of the index and in units that are written, which cost about the same.

/// The work of a slice that is on schedule: a client waits for less than one of its writes takes.
const SLICE_MIN: u64 = 12;
/// The work of the longest slice, which keeps up with all that clients can change between two.
pub const SLICE_MAX: u64 = 384;
/// A checkpoint aims to end at this percentage of the way to the next one.
const COMPLETION_TARGET: u64 = 85;

/// How far a checkpoint is, and how far it should be.
#[derive(Debug)]
pub struct Schedule {
    work: u64,
    done: u64,
    /// Bytes of the journal that the checkpoint covers.
    journal_bytes: u64,
    is_behind: bool,
}

impl Schedule {
    /// For a checkpoint of about this much work.
    pub fn new(work: u64, journal_bytes: u64) -> Schedule {
        Schedule { work, done: 0, journal_bytes, is_behind: false }
    }
    /// The work of the next slice, when the journal has taken `journal_bytes` since the freeze.
    pub fn next_slice(&mut self, journal_bytes: u64, is_urgent: bool) -> u64 {
        let target = (self.journal_bytes * COMPLETION_TARGET / 100).max(1);
        let debt = (self.work.saturating_mul(journal_bytes) / target).saturating_sub(self.done);
        let work = if is_urgent { SLICE_MAX } else { debt.clamp(SLICE_MIN, SLICE_MAX) };
        self.is_behind = work > SLICE_MIN;
        work
    }
    /// A slice has done this much.
    pub fn advance(&mut self, work: u64) {
        self.done += work;
    }
    /// True when the last slice had to catch up: the next one should follow without a pause.
    pub fn is_behind(&self) -> bool {
        self.is_behind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_steady_load_gets_even_slices_that_end_before_the_next_checkpoint() {
        let mut schedule = Schedule::new(17_000, 200_000);
        for turn in 1..=170 {
            let work = schedule.next_slice(turn * 1000, false);
            assert!(work == 100 && schedule.is_behind(), "{work} at turn {turn}");
            schedule.advance(work);
        }
    }

    #[test]
    fn a_slice_is_short_without_load_and_bounded_under_any() {
        let mut schedule = Schedule::new(17_000, 0);
        assert_eq!((schedule.next_slice(0, false), schedule.is_behind()), (SLICE_MIN, false));
        assert_eq!((schedule.next_slice(0, true), schedule.is_behind()), (SLICE_MAX, true));
        assert_eq!(schedule.next_slice(u64::MAX, false), SLICE_MAX);
    }
}
