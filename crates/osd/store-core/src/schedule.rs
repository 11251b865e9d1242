//! [`Schedule`]: spreads a checkpoint over the time until the next one is due.
//!
//! The journal is its clock. Under a steady load the next checkpoint is due when the journal has taken as
//! many bytes as this one covers. So each commit pays for a like share, and none for a long slice.
//!
//! *Work* is counted in entries of the index and in units that are written, which cost about the same.

/// The work of a slice that is on schedule. A client waits for less than one of its writes takes. Smaller
/// ones cost more in all: each is handed to a thread, and slows the journal's next flush.
const SLICE_MIN: u64 = 32;
/// The work of the longest slice, which keeps up with all that clients can change between two.
pub const SLICE_MAX: u64 = 384;
/// With so many slices overdue, a checkpoint no longer waits for a good moment.
const BEHIND_SLICES: u64 = 4;
/// A checkpoint aims to end at this percentage of the way to the next one.
const COMPLETION_TARGET: u64 = 85;

/// How soon a store's background work should go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// When the store is idle.
    Ahead,
    /// Behind the next commit.
    Due,
    /// At once.
    Behind,
}

/// How far a checkpoint is, and how far it should be.
#[derive(Debug)]
pub struct Schedule {
    work: u64,
    done: u64,
    /// Bytes of the journal that the checkpoint covers.
    journal_bytes: u64,
    /// The work of a slice that is on schedule now.
    slice: u64,
}

impl Schedule {
    /// For a checkpoint of about this much work.
    pub fn new(work: u64, journal_bytes: u64) -> Schedule {
        Schedule { work, done: 0, journal_bytes, slice: SLICE_MIN }
    }

    /// So many transactions became durable together. Writes that share records wait longer anyway, so they
    /// bear longer slices.
    pub fn committed(&mut self, transactions: u64) {
        let wanted = (transactions * SLICE_MIN).min(SLICE_MAX);
        self.slice = ((self.slice * 7 + wanted) / 8).max(SLICE_MIN);
    }

    /// The work that is overdue when the journal has taken `journal_bytes` since the freeze.
    fn debt(&self, journal_bytes: u64) -> u64 {
        let target = (self.journal_bytes * COMPLETION_TARGET / 100).max(1);
        // The estimate may be too low, even zero. The journal's progress must still drive the rest.
        (self.work.max(BEHIND_SLICES * self.slice).saturating_mul(journal_bytes) / target)
            .saturating_sub(self.done)
    }

    /// The work of the next slice at that point.
    pub fn next_slice(&self, journal_bytes: u64, is_urgent: bool) -> u64 {
        if is_urgent { SLICE_MAX } else { self.debt(journal_bytes).clamp(self.slice, SLICE_MAX) }
    }

    /// How soon it is due.
    pub fn urgency(&self, journal_bytes: u64) -> Urgency {
        match self.debt(journal_bytes) / self.slice {
            0 => Urgency::Ahead,
            1..BEHIND_SLICES => Urgency::Due,
            BEHIND_SLICES.. => Urgency::Behind,
        }
    }

    /// A slice has done this much.
    pub fn advance(&mut self, work: u64) {
        self.done += work;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_steady_load_gets_even_slices_that_end_before_the_next_checkpoint() {
        let mut schedule = Schedule::new(17_000, 400_000);
        for turn in 1..=340 {
            let work = schedule.next_slice(turn * 1000, false);
            let urgency = schedule.urgency(turn * 1000);
            assert_eq!((work, urgency), (50, Urgency::Due), "at turn {turn}");
            schedule.advance(work);
            assert_eq!(schedule.urgency(turn * 1000), Urgency::Ahead);
        }
    }

    #[test]
    fn slices_are_longer_while_writes_share_records() {
        let mut schedule = Schedule::new(17_000, 400_000);
        let mut slice_after = |transactions| {
            (0..50).for_each(|_| schedule.committed(transactions));
            schedule.next_slice(0, false)
        };
        let [lone, shared, many, lone_again] = [1, 5, 1000, 1].map(&mut slice_after);
        assert_eq!([lone, lone_again], [SLICE_MIN; 2]);
        assert!(4 * SLICE_MIN < shared && shared < many && many <= SLICE_MAX, "{shared}, {many}");
    }

    #[test]
    fn a_slice_is_short_without_load_and_bounded_under_any() {
        let schedule = Schedule::new(17_000, 0);
        assert_eq!([false, true].map(|is_urgent| schedule.next_slice(0, is_urgent)), [SLICE_MIN, SLICE_MAX]);
        assert_eq!(schedule.next_slice(u64::MAX, false), SLICE_MAX);
        assert_eq!(Schedule::new(0, 4096).urgency(4096), Urgency::Behind);
    }
}
