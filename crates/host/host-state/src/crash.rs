//! [`Crash`]: the end of a guest that neither the cloud nor the guest has asked for.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A host's account of a crash, from format level 5 on.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Crash {
    /// The host repeats its report. This tells it from that of another crash.
    pub id: u64,
    pub cause: CrashCause,
    /// The crashes since the guest has last run steadily, with this one.
    pub in_a_row: u32,
    /// The pause before the restart. Without one the guest stays off.
    pub pause_seconds: Option<u64>,
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum CrashCause {
    Panic,
    /// QEMU has got a signal that lets it end in order.
    Terminated,
    /// QEMU was killed or has aborted. A panic that no agent has witnessed looks the same.
    Died,
}

impl fmt::Display for Crash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.cause {
            CrashCause::Panic => "The guest's kernel has panicked.",
            CrashCause::Terminated => "The guest's QEMU was terminated by a signal.",
            CrashCause::Died => "The guest's QEMU has ended without a shutdown.",
        })?;

        if self.in_a_row > 1 {
            write!(f, " It has crashed {} times in a row.", self.in_a_row)?;
        }

        match self.pause_seconds {
            Some(seconds) => write!(f, " It restarts after {seconds} s."),
            None => f.write_str(" It stays off."),
        }
    }
}
