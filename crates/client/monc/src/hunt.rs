//! [`Hunt`]: the search for a monitor that answers, and [`Pulse`]: whether the present one still does.
//!
//! Monitors are dialled one after the other, without waiting for the one before to fail. The first that
//! greets us gets the login. Each has its turn alone first, since the nearest may be out of the quorum.

use net::{Connection, Messenger};
use std::time::Duration;
use types::{AddrVec, EntityType, Utime};

/// After a failed attempt, at first and at most; doubles.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(3);
/// A monitor has at least so long to itself before the next one is dialled.
const HEAD_START: Duration = Duration::from_millis(100);
/// An attempt that is neither refused nor answered ends after so long.
pub(crate) const ATTEMPT_MAX: Duration = Duration::from_secs(10);

/// `mon_client_ping_interval`.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// The same while the monitor may be needed at any moment.
const QUICK_PING_INTERVAL: Duration = Duration::from_millis(450);
/// After a ping has waited so long, another monitor is looked for. The time doubles with each move.
const PATIENCE_MIN: Duration = Duration::from_millis(700);
/// After a session has lasted so long, the moves before it are forgotten.
const CALM: Duration = Duration::from_secs(60);
/// A monitor that has not answered for so long is given up, also for none (`mon_client_ping_timeout`).
const SILENCE_MAX: Duration = Duration::from_secs(30);

struct Dial {
    addrs: AddrVec,
    conn: Connection,
    at: Utime,
}

pub(crate) struct Hunt {
    dials: Vec<Dial>,
    next_mon: usize,
    next_at: Utime,
    backoff: Duration,
}

impl Hunt {
    pub fn new(first_mon: usize) -> Hunt {
        Hunt { dials: Vec::new(), next_mon: first_mon, next_at: Utime::ZERO, backoff: BACKOFF_MIN }
    }

    /// Dials the next of `mons`, if it is time.
    pub fn advance(&mut self, now: Utime, messenger: &Messenger, mons: &[&AddrVec]) {
        for dial in self.dials.extract_if(.., |dial| now < dial.at || now.since(dial.at) > ATTEMPT_MAX) {
            dial.conn.mark_down();
        }

        // The clock may have been set back.
        self.next_at = self.next_at.min(now + BACKOFF_MAX);
        if now < self.next_at {
            return;
        }

        for _ in mons {
            let addrs = mons[self.next_mon % mons.len()];
            self.next_mon = self.next_mon.wrapping_add(1);
            if self.dials.iter().all(|dial| dial.addrs != *addrs) {
                let conn = messenger.connect(EntityType::MON, addrs);
                self.dials.push(Dial { addrs: addrs.clone(), conn, at: now });
                self.next_at = now + self.backoff.max(HEAD_START);
                return;
            }
        }
    }

    /// Ends the hunt with the monitor at `addrs`, if that was dialled.
    pub fn choose(&mut self, addrs: &AddrVec) -> Option<Connection> {
        let index = self.dials.iter().position(|dial| dial.addrs == *addrs)?;
        let chosen = self.dials.swap_remove(index);
        self.call_off();
        Some(chosen.conn)
    }

    pub fn dialled(&self, conn: &Connection) -> Option<AddrVec> {
        self.dials.iter().find(|dial| dial.conn == *conn).map(|dial| dial.addrs.clone())
    }

    pub fn call_off(&mut self) {
        self.dials.drain(..).for_each(|dial| dial.conn.mark_down());
    }

    /// True if `conn` was one of the attempts.
    pub fn on_reset(&mut self, now: Utime, conn: &Connection) -> bool {
        let Some(index) = self.dials.iter().position(|dial| dial.conn == *conn) else { return false };
        self.dials.swap_remove(index);
        self.failed(now);
        true
    }

    /// An attempt or a session has ended.
    pub fn failed(&mut self, now: Utime) {
        self.next_at = now + self.backoff;
        self.backoff = (self.backoff * 2).min(BACKOFF_MAX);
    }

    pub fn succeeded(&mut self) {
        self.backoff = BACKOFF_MIN;
    }
}

/// The keepalives of the session.
#[derive(Default)]
pub(crate) struct Pulse {
    opened_at: Utime,
    pinged_at: Utime,
    /// The stamp of the last answer before that ping. Stamps are of the messenger's clock, not of ours.
    acked_before: Option<Utime>,
    /// Monitors that were left for their silence, without a calm session between.
    moves: u32,
}

impl Pulse {
    pub fn opened(&mut self, now: Utime) {
        *self = Pulse { opened_at: now, pinged_at: now, acked_before: None, moves: self.moves };
    }

    pub fn moved(&mut self) {
        self.moves = self.moves.saturating_add(1);
    }

    /// For how long a ping has been unanswered. `acked` is the stamp of the last one that was answered.
    fn silence(&self, now: Utime, acked: Utime) -> Option<Duration> {
        (self.acked_before == Some(acked)).then(|| now.since(self.pinged_at))
    }

    /// True when a keepalive is to be sent now. Only one is under way at a time.
    pub fn take_ping(&mut self, now: Utime, acked: Utime, is_urgent: bool) -> bool {
        // The clock may have been set back.
        self.pinged_at = self.pinged_at.min(now);
        if now.since(self.opened_at) >= CALM {
            self.moves = 0;
        }

        let interval = if is_urgent { QUICK_PING_INTERVAL } else { PING_INTERVAL };
        let is_due = self.silence(now, acked).is_none() && now.since(self.pinged_at) >= interval;
        if is_due {
            self.pinged_at = now;
            self.acked_before = Some(acked);
        }

        is_due
    }

    pub fn is_suspect(&self, now: Utime, acked: Utime) -> bool {
        let patience = PATIENCE_MIN.saturating_mul(2u32.saturating_pow(self.moves));
        self.silence(now, acked).is_some_and(|silence| silence >= patience)
    }

    pub fn is_lost(&self, now: Utime, acked: Utime) -> bool {
        self.silence(now, acked).is_some_and(|silence| silence > SILENCE_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Utime {
        Utime::from_secs(1000) + Duration::from_millis(millis)
    }

    #[test]
    fn patience_grows_with_each_move_and_returns_after_a_calm_session() {
        let mut pulse = Pulse::default();
        pulse.opened(at(0));
        assert!(!pulse.take_ping(at(500), Utime::ZERO, false));
        assert!(pulse.take_ping(at(500), Utime::ZERO, true));
        assert!(!pulse.is_suspect(at(1100), Utime::ZERO) && pulse.is_suspect(at(1200), Utime::ZERO));
        assert!(!pulse.is_suspect(at(1200), at(500)), "it has answered");

        pulse.moved();
        pulse.opened(at(2000));
        assert!(pulse.take_ping(at(2500), Utime::ZERO, true));
        assert!(!pulse.is_suspect(at(3800), Utime::ZERO) && pulse.is_suspect(at(3900), Utime::ZERO));

        assert!(pulse.take_ping(at(70_000), at(2500), true));
        assert!(pulse.is_suspect(at(70_700), at(2500)));
        assert!(!pulse.is_lost(at(100_000), at(2500)) && pulse.is_lost(at(100_001), at(2500)));
    }

    #[test]
    fn a_clock_that_is_set_back_does_not_end_the_pings() {
        let mut pulse = Pulse::default();
        pulse.opened(at(500_000));
        assert!(!pulse.take_ping(at(0), at(500_000), true));
        assert!(pulse.take_ping(at(500), at(500_000), true));
    }
}
