//! [`Beacons`]: when the next beacon is due, and what the monitors' answers say about this daemon's standing.

use std::collections::VecDeque;
use std::time::Duration;
use types::Utime;

/// The beacons that were sent.
#[derive(Debug, Default)]
pub(super) struct Beacons {
    last_seq: u64,
    last_sent: Utime,
    /// Those of the current session with a monitor that have no answer: number and time, oldest first.
    unanswered: VecDeque<(u64, Utime)>,
    /// When the newest answered one was sent. The monitors' grace began no earlier.
    confirmed: Utime,
}

impl Beacons {
    /// The number of a beacon that is sent now.
    pub fn next(&mut self, now: Utime) -> u64 {
        self.last_seq += 1;
        self.last_sent = now;
        self.unanswered.push_back((self.last_seq, now));
        self.last_seq
    }

    pub fn answered(&mut self, seq: u64) {
        if let Some(at) = self.unanswered.iter().position(|(sent, _)| *sent == seq) {
            self.confirmed = self.unanswered[at].1;
            self.unanswered.drain(..=at);
        }
    }

    pub fn session_ended(&mut self) {
        self.unanswered.clear();
    }

    /// The clock was set back. A replaced daemon must still become laggy, or it would evict the clients that
    /// have gone to its successor.
    pub fn rewind(&mut self, now: Utime) {
        self.confirmed = self.confirmed.min(now);
        for (_, sent) in &mut self.unanswered {
            *sent = now.min(*sent);
        }
    }

    /// Also true after the clock was set back.
    pub fn is_due(&self, now: Utime, interval: Duration) -> bool {
        now < self.last_sent || now.since(self.last_sent) >= interval
    }

    /// True when the monitors may have given the rank to another daemon.
    pub fn is_laggy(&self, now: Utime, grace: Duration) -> bool {
        now.since(self.confirmed) > grace
    }

    /// True when this monitor should be given up, early enough to reach another one within the grace.
    pub fn is_monitor_silent(&self, now: Utime, grace: Duration) -> bool {
        self.unanswered.front().is_some_and(|(_, sent)| now.since(*sent) > grace / 3)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_grace_runs_out_after_the_clock_was_set_back() {
        let mut beacons = Beacons::default();
        let seq = beacons.next(Utime::from_secs(1000));
        beacons.answered(seq);

        beacons.rewind(Utime::from_secs(100));
        assert!(beacons.is_laggy(Utime::from_secs(116), Duration::from_secs(15)));
    }
}
