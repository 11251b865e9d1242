//! [`Flaps`]: how often each host has been marked down for its silence, and how long it is held out for that.

use crate::state::View;
use core::net::IpAddr;
use std::collections::BTreeMap;
use std::time::Duration;
use types::Utime;

/// The first hold lasts this part of the period. Each further flap doubles it.
const FIRST_HOLD_PARTS: u32 = 20;
/// The ends of a broken link may go down in several epochs. Those within this time are one flap.
const SAME_FLAP: Duration = Duration::from_secs(2);

pub(super) struct FlapLimits {
    /// So many flaps in a period cost no hold.
    free: usize,
    pub period: Duration,
}

impl FlapLimits {
    pub fn of(v: &View) -> FlapLimits {
        let count = v.cfg.settings.num("osd_max_markdown_count") as usize;
        FlapLimits { free: count / 2, period: v.cfg.settings.secs("osd_max_markdown_period") }
    }
}

/// The times, oldest first.
#[derive(Default)]
pub(super) struct Flaps(BTreeMap<IpAddr, Vec<Utime>>);

impl Flaps {
    pub fn count(&mut self, host: IpAddr, now: Utime) {
        let times = self.0.entry(host).or_default();
        if times.last().is_none_or(|last| now.since(*last) >= SAME_FLAP) {
            times.push(now);
        }
    }

    pub fn of(&self, host: IpAddr) -> u32 {
        self.0.get(&host).map_or(0, |times| times.len() as u32)
    }

    pub fn forget(&mut self, host: IpAddr) {
        self.0.remove(&host);
    }

    pub fn expire(&mut self, now: Utime, limits: &FlapLimits) {
        self.0.values_mut().for_each(|times| times.retain(|at| now.since(*at) < limits.period));
        self.0.retain(|_, times| !times.is_empty());
    }

    pub fn hosts(&self) -> impl Iterator<Item = IpAddr> {
        self.0.keys().copied()
    }

    /// `None` for a host that does not count as flapping.
    pub fn held_until(&self, host: IpAddr, limits: &FlapLimits) -> Option<Utime> {
        let times = self.0.get(&host)?;
        let doublings = times.len().checked_sub(limits.free + 1)?;
        let hold = (limits.period / FIRST_HOLD_PARTS).saturating_mul(2u32.saturating_pow(doublings as u32));
        Some(*times.last()? + hold.min(limits.period))
    }
}
