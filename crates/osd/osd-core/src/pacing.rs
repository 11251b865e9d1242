//! The pace of background jobs: this module wakes the PGs whose turn has come at the budget or at the
//! reservations, and takes the options and the commands that change that pace.

use crate::core::OsdCore;
use crate::event::OsdEffect;
use messages::MOsdForceRecovery;
use objstore::ObjectStore;
use pg::{PgEvent, state};
use std::time::Duration;

/// Bits of [`MOsdForceRecovery::options`].
const FORCE_RECOVERY: u8 = 1;
const FORCE_BACKFILL: u8 = 2;
const FORCE_CANCEL: u8 = 4;

impl OsdCore {
    /// The slots for recovery and backfill.
    pub fn reservations(&self) -> &pg::Reservations {
        &self.reservations
    }

    /// After each event.
    pub(crate) fn settle_jobs(&mut self, store: &mut dyn ObjectStore) {
        loop {
            if let Some(pgid) = self.reservations.next_changed() {
                self.pg_event(pgid, PgEvent::ReservationChanged, store);
            } else if let Some(pgid) = self.budget.next_turn(self.mono) {
                self.pg_event(pgid, PgEvent::BudgetRefilled, store);
            } else {
                break;
            }
        }

        let next = self.budget.wake_at().into_iter().chain(self.scrubs.next_wake()).min();
        if let Some(at) = next.filter(|at| *at < self.next_tick) {
            self.next_tick = at;
            self.out.push(OsdEffect::WakeIn(at.saturating_sub(self.mono)));
        }
    }

    pub(crate) fn on_force_recovery(&mut self, m: &MOsdForceRecovery, store: &mut dyn ObjectStore) {
        if m.fsid != self.map.fsid {
            return;
        }

        let bit = |option: u8, bit: u64| if m.options & option != 0 { bit } else { 0 };
        let bits = bit(FORCE_RECOVERY, state::FORCED_RECOVERY) | bit(FORCE_BACKFILL, state::FORCED_BACKFILL);
        for pgid in &m.forced_pgs {
            self.pg_event(
                self.shard_for(pgid.pg),
                PgEvent::Force { bits, on: m.options & FORCE_CANCEL == 0 },
                store,
            );
        }
    }

    pub(crate) fn pacing_options(&self) -> Vec<(&'static str, String)> {
        let mut pacing = self.cfg.pacing.clone();
        let mut all = Vec::from(pacing.counts().map(|(name, n)| (name, n.to_string())));
        all.extend(pacing.sleeps().map(|(name, sleep)| (name, sleep.as_secs_f64().to_string())));
        all
    }

    /// `None` when `name` is no option of [`pg::Pacing`]; false when the value is bad.
    pub(crate) fn set_pacing_option(&mut self, name: &str, value: &str) -> Option<bool> {
        let checked = || types::options::find(name).and_then(|o| types::options::check(&o, value).ok());
        let pacing = &mut self.cfg.pacing;
        let accepted = if let Some((_, count)) = pacing.counts().into_iter().find(|(n, _)| *n == name) {
            checked().and_then(|v| v.parse().ok()).map(|n| *count = n)
        } else {
            let (_, sleep) = pacing.sleeps().into_iter().find(|(n, _)| *n == name)?;
            let secs = checked().and_then(|v| v.parse().ok()).filter(|secs| (0.0..1e9).contains(secs));
            secs.map(|secs| *sleep = Duration::from_secs_f64(secs))
        };

        self.reservations.set_slots(self.cfg.pacing.max_backfills);
        self.budget.set_pacing(self.cfg.pacing.clone());
        Some(accepted.is_some())
    }
}
