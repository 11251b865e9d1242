//! [`Renewals`]: what the renewals of a host's record say about its way to the storage.
//!
//! Only renewals that have failed count, not the time since one has worked. So an agent that thaws does not
//! blame the storage.

/// So many renewals in a row take 10 s to fail. Peering after a failed OSD takes less.
const FAILURES_FOR_LOSS: u32 = 2;

/// How one renewal has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RenewalOutcome {
    Written,
    /// The host has no record, or the storage has refused it for a reason of its own, such as missing rights.
    Answered,
    /// The host's address is on the blocklist.
    Fenced,
    NoAnswer,
}

/// The outcomes of an agent's last renewals.
#[derive(Debug, Default)]
pub struct Renewals {
    failures_in_a_row: u32,
    is_fenced: bool,
    /// The storage's last answer was to a record that it took.
    is_written: bool,
}

impl Renewals {
    pub fn ended(&mut self, outcome: RenewalOutcome) {
        if outcome == RenewalOutcome::NoAnswer {
            self.failures_in_a_row = self.failures_in_a_row.saturating_add(1);
        } else {
            self.failures_in_a_row = 0;
            self.is_written = outcome == RenewalOutcome::Written;
            self.is_fenced = outcome == RenewalOutcome::Fenced;
        }
    }

    /// True while the storage does not answer.
    pub fn has_lost_storage(&self) -> bool {
        self.failures_in_a_row >= FAILURES_FOR_LOSS
    }

    /// As [`host_state::AgentReport::has_lost_storage`], given [`crate::Agent::may_report_fence`].
    pub fn reports_loss(&self, may_report_fence: bool) -> bool {
        self.has_lost_storage() || self.is_fenced && may_report_fence
    }

    /// True while the host would hear of its fence, and has not.
    pub fn shows_no_fence(&self) -> bool {
        self.is_written && !self.has_lost_storage()
    }

    /// True if the storage's last answer has shown the host's fence.
    pub fn is_fenced(&self) -> bool {
        self.is_fenced
    }
}
