//! [`Timestamp`]: a time as records keep it, and as services show it.

use http_core::time;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use types::Utime;

/// Microseconds since 1970, UTC.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[serde(transparent)]
pub struct Timestamp(u64);

impl From<Utime> for Timestamp {
    fn from(t: Utime) -> Timestamp {
        Timestamp(t.as_nanos() / 1000)
    }
}

impl Timestamp {
    /// Later than all others.
    pub const MAX: Timestamp = Timestamp(u64::MAX);

    /// As the rest of loligo has times.
    pub fn utime(self) -> Utime {
        Utime::from_nanos(self.0.saturating_mul(1000))
    }

    /// As a number.
    pub fn as_micros(self) -> u64 {
        self.0
    }

    /// `2026-01-02T03:04:05.000000`: volumes, servers.
    pub fn micros(self) -> String {
        time::plain(self.utime())
    }

    /// `2026-01-02T03:04:05Z`: images.
    pub fn seconds(self) -> String {
        format!("{}Z", self.micros().split('.').next().unwrap_or_default())
    }

    /// Without the fraction of its second. Filters compare a time as it is shown.
    pub fn whole_seconds(self) -> Timestamp {
        Timestamp(self.0 - self.0 % 1_000_000)
    }

    /// The time from then to now.
    pub fn since(self, then: Timestamp) -> Duration {
        Duration::from_micros(self.0.saturating_sub(then.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_service_has_its_own_time_format() {
        let t = Timestamp::from(Utime { sec: 1_797_957_600, nsec: 5_000_000 });
        assert_eq!(
            (t.seconds(), t.micros()),
            ("2026-12-22T16:40:00Z".into(), "2026-12-22T16:40:00.005000".into())
        );
        assert_eq!(t.since(Timestamp::from(Utime::from_secs(1_797_957_590))), Duration::from_millis(10_005));
    }
}
