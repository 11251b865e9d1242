//! An OSD's report that its own device does not answer.
//!
//! The report is an [`MOsdFailure`] whose target is its sender, with the cause in bits of `flags` that stock
//! leaves free. Stock's monitors and those of earlier releases ignore it, so it needs no format level.

use crate::osd_mon::MOsdFailure;
use std::fmt;
use std::time::Duration;

/// Set while the stall lasts. A report without it says that the device answers again.
const STALLED: u8 = 0x80;
const JOURNAL: u8 = 0x40;
/// The two bits from here on hold the [`Operation`].
const OPERATION_SHIFT: u8 = 4;

/// What a device was asked to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Read = 0,
    Write = 1,
    /// A flush of what was written.
    Sync = 2,
    /// Giving space back.
    Discard = 3,
}

/// An operation that is past its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskStall {
    /// Of the journal; else of the data device.
    pub is_journal: bool,
    /// What hangs.
    pub operation: Operation,
    /// For how long. Whole seconds travel.
    pub waited: Duration,
}

impl MOsdFailure {
    /// The stall that an OSD's report on itself names.
    pub fn stall(&self) -> Option<DiskStall> {
        let operations = [Operation::Read, Operation::Write, Operation::Sync, Operation::Discard];
        (self.flags & STALLED != 0).then(|| DiskStall {
            is_journal: self.flags & JOURNAL != 0,
            operation: operations[usize::from((self.flags >> OPERATION_SHIFT) & 3)],
            waited: Duration::from_secs(self.failed_for_secs.try_into().unwrap_or(0)),
        })
    }

    /// This report, naming a stall.
    pub fn with_stall(self, stall: DiskStall) -> MOsdFailure {
        let device = if stall.is_journal { JOURNAL } else { 0 };
        MOsdFailure {
            flags: STALLED | device | ((stall.operation as u8) << OPERATION_SHIFT),
            failed_for_secs: stall.waited.as_secs().try_into().unwrap_or(i32::MAX),
            ..self
        }
    }
}

impl fmt::Display for DiskStall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let operation = match self.operation {
            Operation::Read => "read",
            Operation::Write => "write",
            Operation::Sync => "sync",
            Operation::Discard => "discard",
        };

        let device = if self.is_journal { "journal" } else { "data device" };
        write!(f, "a {operation} of its {device} has not ended for {} s", self.waited.as_secs())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::osd_mon::failure_flags;

    #[test]
    fn a_stall_travels_in_bits_that_stock_does_not_read() {
        assert_eq!(MOsdFailure::default().stall(), None);
        for operation in [Operation::Read, Operation::Write, Operation::Sync, Operation::Discard] {
            for is_journal in [false, true] {
                let stall = DiskStall { is_journal, operation, waited: Duration::from_secs(17) };
                let report = MOsdFailure::default().with_stall(stall);
                assert_eq!(report.stall(), Some(stall));
                assert_eq!(report.flags & (failure_flags::FAILED | failure_flags::IMMEDIATE), 0);
            }
        }
    }
}
