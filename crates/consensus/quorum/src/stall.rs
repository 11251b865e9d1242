//! [`Stall`]: for how long a position in the log has waited for a disk.
//!
//! A member whose disk hangs still sends and answers heartbeats, so no timeout of Raft notices it.

use crate::config::Moment;
use core::time::Duration;

/// The index at which a position stands although it should move on, and since when.
#[derive(Debug, Default)]
pub(crate) struct Stall(Option<(u64, Moment)>);

impl Stall {
    /// The position is at `index` now, and should reach `goal`.
    pub fn note(&mut self, index: u64, goal: u64, now: Moment) {
        if index >= goal {
            self.0 = None;
        } else if self.0.is_none_or(|(before, _)| before != index) {
            self.0 = Some((index, now));
        }
    }

    pub fn exceeds(&self, limit: Duration, now: Moment) -> bool {
        self.0.is_some_and(|(_, since)| now.since(since) > limit)
    }
}
