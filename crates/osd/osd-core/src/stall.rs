//! An OSD whose device does not answer: it falls silent, and stays down until the device is back.
//!
//! The shell finds a stall and tells the monitors, since this thread may be the one that hangs. Silence makes
//! the peers report the OSD as well, which is all that stock's monitors and older ones go by.

use crate::core::OsdCore;
use crate::event::LogLevel;
use messages::stall::DiskStall;
use objstore::ObjectStore;

impl OsdCore {
    pub(crate) fn on_disk_stalled(&mut self, stall: DiskStall) {
        self.stalls.begin(self.mono);
        self.log(LogLevel::Error, format!("the OSD's disk has stalled: {stall}"));
    }

    pub(crate) fn on_disk_recovered(&mut self, store: &mut dyn ObjectStore) {
        self.stalls.end(self.mono);

        // Pings that were not sent, or whose answers were not read, say nothing of the peers.
        self.hb.forget_pings();

        let me = self.cfg.whoami;
        let text = match self.stalls.backoff.as_secs() {
            0 => format!("the disk of osd.{me} answers again"),
            secs => format!(
                "the disk of osd.{me} answers again, but keeps stalling: the OSD does not boot for {secs} s, \
                 unless a PG needs it"
            ),
        };
        self.cluster_log(LogLevel::Warn, text);
        self.maybe_boot(store);
    }

    /// Each second: a backoff ends by time alone.
    pub(crate) fn tick_stalls(&mut self, store: &mut dyn ObjectStore) {
        if self.stalls.down_until.is_some() {
            self.maybe_boot(store);
        }
    }

    /// True when the OSD takes no part in heartbeats. Under `nodown` that would only end the read leases of
    /// its peers.
    pub(crate) fn is_silent(&self) -> bool {
        let map = self.arriving.back().unwrap_or(&self.map);
        self.stalls.is_stalled && !map.is_nodown(self.cfg.whoami)
    }

    /// True when the OSD must not ask to be marked up.
    pub(crate) fn is_held_down(&self) -> bool {
        self.stalls.is_stalled || (self.stalls.backs_off(self.mono) && !self.is_needed())
    }

    /// True when a PG that has a copy here has too few members to serve.
    fn is_needed(&self) -> bool {
        self.pgs.iter().any(|(id, slot)| {
            let min_size = self.map.pool(id.pg.pool).map_or(0, |pool| usize::from(pool.min_size));
            pg::members(*id, &slot.pg.placement().acting).count() < min_size
        })
    }
}
