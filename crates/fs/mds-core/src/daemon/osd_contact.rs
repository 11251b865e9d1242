//! [`OsdContact`]: notices that a daemon reaches no OSD.
//!
//! An OSD whose PG is inactive is silent too, and another daemon would fare no better. So only sessions that
//! keep failing count. The RADOS client opens those only to OSDs that the map has as up.

use std::time::Duration;
use types::Utime;

/// Longer than the monitors need to mark a dead OSD down, and than one attempt to connect.
const FAILURE_TIME: Duration = Duration::from_secs(40);

#[derive(Debug, Default)]
pub(super) struct OsdContact {
    /// The first and the last failure of a session since the last message of any OSD.
    failures: Option<(Utime, Utime)>,
}

impl OsdContact {
    pub fn message_arrived(&mut self) {
        self.failures = None;
    }

    pub fn session_failed(&mut self, now: Utime) {
        let first = self.current_failures(now).map_or(now, |(first, _)| first);
        self.failures = Some((first, now));
    }

    pub fn is_lost(&self, now: Utime) -> bool {
        self.current_failures(now).is_some_and(|(first, last)| last.since(first) >= FAILURE_TIME)
    }

    fn current_failures(&self, now: Utime) -> Option<(Utime, Utime)> {
        let (first, last) = self.failures?;
        if now < last || now.since(last) > FAILURE_TIME {
            return None;
        }
        Some((first, last))
    }
}
