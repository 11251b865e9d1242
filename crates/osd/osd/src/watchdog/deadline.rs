//! [`Deadline`]: decides from samples of a store's pending operations whether its device has stalled.
//!
//! An operation is as old as the samples that have seen it. A process that is stopped, starved or suspended
//! takes no samples, so that time is not held against its device.

use disk::{Dev, Pending};
use messages::stall::{DiskStall, Operation};
use std::collections::BTreeMap;
use std::time::Duration;

/// The least time between two samples.
pub const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// A stall lasts while any operation is this old: a device that ends one now and then has not recovered.
const RECOVERED_BELOW: Duration = Duration::from_secs(2);

/// The ages of the operations that the last sample saw.
#[derive(Debug, Default)]
pub struct Deadline {
    seen_for: BTreeMap<(usize, u64), Duration>,
    is_stalled: bool,
}

impl Deadline {
    /// Takes a sample. Answers the oldest operation while the device is stalled. A `timeout` of zero is none.
    pub fn sample(&mut self, pending: &[Pending], timeout: Duration) -> Option<DiskStall> {
        let seen_for =
            |p: &Pending| self.seen_for.get(&p.id).map_or(Duration::ZERO, |t| *t + SAMPLE_INTERVAL);
        self.seen_for = pending.iter().map(|p| (p.id, seen_for(p))).collect();

        let limit = if self.is_stalled { timeout.min(RECOVERED_BELOW) } else { timeout };
        let oldest =
            pending.iter().map(|p| stall(p, p.age.min(self.seen_for[&p.id]))).max_by_key(|s| s.waited);
        let stall = oldest.filter(|stall| !timeout.is_zero() && stall.waited >= limit);
        self.is_stalled = stall.is_some();
        stall
    }
}

fn stall(pending: &Pending, waited: Duration) -> DiskStall {
    let operation = match pending.operation {
        disk::Operation::Read => Operation::Read,
        disk::Operation::Write => Operation::Write,
        disk::Operation::Sync => Operation::Sync,
        disk::Operation::Discard => Operation::Discard,
    };
    DiskStall { is_journal: pending.dev == Dev::Journal, operation, waited }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(15);

    fn write(number: u64, age_secs: u64) -> Pending {
        let age = Duration::from_secs(age_secs);
        Pending { id: (0, number), dev: Dev::Journal, operation: disk::Operation::Write, age }
    }

    /// The first of 100 samples that finds a stall.
    fn stalls_at(timeout: Duration, pending: impl Fn(u64) -> Pending) -> Option<u64> {
        let mut deadline = Deadline::default();
        (0..100).find(|second| deadline.sample(&[pending(*second)], timeout).is_some())
    }

    #[test]
    fn one_operation_past_the_timeout_is_a_stall_and_many_slow_ones_are_none() {
        assert_eq!(stalls_at(TIMEOUT, |second| write(1, second)), Some(15));
        assert_eq!(stalls_at(TIMEOUT, |second| write(second / 14, second % 14)), None);
        assert_eq!(stalls_at(Duration::ZERO, |second| write(1, second)), None);
    }

    #[test]
    fn the_time_in_which_the_process_was_stopped_does_not_count() {
        assert_eq!(stalls_at(TIMEOUT, |second| write(1, second + 3600 * second.min(1))), Some(15));
    }

    #[test]
    fn a_read_that_its_owner_has_not_looked_at_is_no_stall() {
        assert_eq!(stalls_at(TIMEOUT, |_| write(1, 1)), None);
    }

    #[test]
    fn a_stall_lasts_until_no_operation_is_slow() {
        let mut deadline = Deadline::default();
        for second in 0..20 {
            let later = (second >= 17).then(|| write(2, second - 17));
            deadline.sample(&[write(1, second)].into_iter().chain(later).collect::<Vec<_>>(), TIMEOUT);
        }

        let stall = deadline.sample(&[write(2, 3)], TIMEOUT).unwrap();
        assert_eq!(stall.to_string(), "a write of its journal has not ended for 3 s");
        assert_eq!(deadline.sample(&[write(3, 0)], TIMEOUT), None);
    }
}
