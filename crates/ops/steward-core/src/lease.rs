//! [`Lease`]: which steward leads. [`Election`]: when another may take over.
//!
//! The leader changes the lease with each write, by compare-and-swap. So a former leader writes nothing, and
//! no two clocks are compared.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The value of [`crate::keys::LEASE`].
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Lease {
    /// The leader's name.
    pub holder: String,
    /// Counts the writes.
    pub beat: u64,
    /// Of the last write. The monitors warn when it is old.
    pub time: i64,
}

/// One steward's view of the lease.
#[derive(Debug, Default)]
pub struct Election {
    /// The lease as it was last read, and since when it is so.
    observed: Option<(Lease, Duration)>,
}

impl Election {
    /// True if this steward may write now. `now` is monotonic.
    pub fn may_lead(&mut self, name: &str, lease: Option<&Lease>, now: Duration, timeout: Duration) -> bool {
        let Some(lease) = lease.filter(|lease| lease.holder != name) else { return true };
        let since = self.observed.take().filter(|(old, _)| old == lease).map_or(now, |(_, since)| since);
        self.observed = Some((lease.clone(), since));
        now.saturating_sub(since) >= timeout
    }

    /// The monitors did not answer, so the leader could not write either.
    pub fn forget(&mut self) {
        self.observed = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lease_that_could_be_renewed_and_was_not_is_taken() {
        let lease = |beat| Lease { holder: "a".into(), beat, time: 0 };
        let mut election = Election::default();
        let timeout = Duration::from_secs(30);
        let at = |e: &mut Election, name, beat, now| {
            e.may_lead(name, Some(&lease(beat)), Duration::from_secs(now), timeout)
        };
        assert!(at(&mut election, "a", 1, 0));

        assert!(
            !at(&mut election, "b", 1, 100)
                && !at(&mut election, "b", 2, 129)
                && !at(&mut election, "b", 2, 158)
        );

        election.forget();
        assert!(!at(&mut election, "b", 2, 500) && at(&mut election, "b", 2, 530));
    }
}
