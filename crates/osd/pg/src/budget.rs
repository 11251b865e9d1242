//! [`Budget`]: the I/O that the background jobs of all PGs of an OSD share.

use crate::api::{PgCtx, PgEffect};
use std::time::Duration;

/// A kind of background work.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Job {
    /// Objects that the log names.
    Recovery,
    /// A whole copy.
    Backfill,
    /// Scrub and deep scrub.
    Scrub,
    /// Clones of removed snapshots.
    SnapTrim,
    /// A copy that is not needed any more.
    Removal,
}

const BYTES_PER_SEC: u64 = 256 << 20;

/// A token bucket. Work starts while there is no debt, so a piece of any size gets its turn.
#[derive(Debug, Default)]
pub struct Budget {
    unlimited: bool,
    /// The work that was started is paid for at this time.
    paid_at: Duration,
}

impl Budget {
    /// One that refuses nothing.
    pub fn unlimited() -> Budget {
        Budget { unlimited: true, ..Budget::default() }
    }
    /// True when work may start.
    pub fn is_open(&self, mono: Duration) -> bool {
        self.unlimited || self.paid_at <= mono + Duration::from_secs(1)
    }
    fn take(&mut self, _job: Job, bytes: u64, mono: Duration) -> bool {
        let open = self.is_open(mono);
        if open {
            self.paid_at =
                self.paid_at.max(mono) + Duration::from_secs_f64(bytes as f64 / BYTES_PER_SEC as f64);
        }
        open
    }
}

impl PgCtx<'_> {
    /// True when `job` may read or write `bytes` now. Otherwise [`crate::PgEvent::BudgetRefilled`] follows.
    pub fn take_budget(&mut self, job: Job, bytes: u64) -> bool {
        let granted = self.budget.take(job, bytes, self.mono);
        if !granted {
            self.out.push(PgEffect::NeedBudget);
        }
        granted
    }
}
