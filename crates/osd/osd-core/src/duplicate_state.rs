//! What an OSD knows of other processes with its id (`duplicate.rs`).

use crate::event::Net;
use std::time::Duration;
use types::{AddrVec, Epoch};

/// A process can meet so many dead ones: its predecessor, and a late boot of that.
const DEAD_MAX: u32 = 2;
/// Beyond that, two living processes do not reach each other. Each waits ever longer before it boots again.
const BACKOFF_MIN: Duration = Duration::from_secs(30);
const BACKOFF_MAX: Duration = Duration::from_secs(3600);

/// The process that the map has up under our id. Times are monotonic.
pub(crate) struct OtherProcess {
    pub up_from: Epoch,
    pub heartbeat_addrs: [(Net, AddrVec); 2],
    pub seen_at: Duration,
    pub next_ping: Duration,
    pub is_gone: bool,
}

#[derive(Default)]
pub(crate) struct Duplicates {
    pub other: Option<OtherProcess>,
    /// How many other processes this one has met.
    pub count: u32,
    /// Set once another process has answered: when this one ends, and why.
    pub end: Option<(Duration, String)>,
}

impl Duplicates {
    pub fn backoff(&self) -> Duration {
        match self.count.checked_sub(DEAD_MAX + 1) {
            Some(doublings) => BACKOFF_MIN.saturating_mul(2u32.saturating_pow(doublings)).min(BACKOFF_MAX),
            None => Duration::ZERO,
        }
    }
}
