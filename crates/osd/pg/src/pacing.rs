//! [`Pacing`]: the options that say how fast an OSD's background jobs may go.

use crate::budget::Job;
use std::time::Duration;

/// An option of stock's that has variants for the kind of device. The general value wins unless it is zero.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ByDevice<T> {
    /// For any device.
    pub any: T,
    /// For disks.
    pub hdd: T,
    /// For flash.
    pub ssd: T,
}

impl<T: Copy + Default + PartialEq> ByDevice<T> {
    fn get(&self, rotational: bool) -> T {
        match (self.any == T::default(), rotational) {
            (false, _) => self.any,
            (true, true) => self.hdd,
            (true, false) => self.ssd,
        }
    }
}

/// The limits of background jobs. All can change while the OSD runs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pacing {
    /// The device is a disk.
    pub rotational: bool,
    /// PGs that this OSD recovers or backfills at once; and as many that it receives.
    pub max_backfills: u64,
    /// Objects that this OSD has in recovery at once.
    pub max_active: ByDevice<u64>,
    /// Bytes of one piece of an object, at most.
    pub max_chunk: u64,
    /// Between the starts of two objects' recovery or backfill.
    pub recovery_sleep: ByDevice<Duration>,
    /// Between the trimming of two clones.
    pub snap_trim_sleep: ByDevice<Duration>,
    /// Between two steps of the removal of a copy.
    pub delete_sleep: ByDevice<Duration>,
}

impl Default for Pacing {
    /// Stock's, but without its sleeps: the budget protects clients, and costs nothing when there are none.
    fn default() -> Self {
        Pacing {
            rotational: false,
            max_backfills: 1,
            max_active: ByDevice { any: 0, hdd: 3, ssd: 10 },
            max_chunk: 8 << 20,
            recovery_sleep: ByDevice::default(),
            snap_trim_sleep: ByDevice::default(),
            delete_sleep: ByDevice::default(),
        }
    }
}

impl Pacing {
    /// The options that are counts or sizes, by stock's names.
    pub fn counts(&mut self) -> [(&'static str, &mut u64); 5] {
        [
            ("osd_max_backfills", &mut self.max_backfills),
            ("osd_recovery_max_active", &mut self.max_active.any),
            ("osd_recovery_max_active_hdd", &mut self.max_active.hdd),
            ("osd_recovery_max_active_ssd", &mut self.max_active.ssd),
            ("osd_recovery_max_chunk", &mut self.max_chunk),
        ]
    }

    /// The options that are seconds, by stock's names.
    pub fn sleeps(&mut self) -> [(&'static str, &mut Duration); 9] {
        [
            ("osd_recovery_sleep", &mut self.recovery_sleep.any),
            ("osd_recovery_sleep_hdd", &mut self.recovery_sleep.hdd),
            ("osd_recovery_sleep_ssd", &mut self.recovery_sleep.ssd),
            ("osd_snap_trim_sleep", &mut self.snap_trim_sleep.any),
            ("osd_snap_trim_sleep_hdd", &mut self.snap_trim_sleep.hdd),
            ("osd_snap_trim_sleep_ssd", &mut self.snap_trim_sleep.ssd),
            ("osd_delete_sleep", &mut self.delete_sleep.any),
            ("osd_delete_sleep_hdd", &mut self.delete_sleep.hdd),
            ("osd_delete_sleep_ssd", &mut self.delete_sleep.ssd),
        ]
    }

    /// Objects that the OSD has in recovery at once.
    pub fn active_max(&self) -> usize {
        self.max_active.get(self.rotational).max(1) as usize
    }

    /// The pause between two items of a job. Scrub keeps its own.
    pub fn sleep(&self, job: Job) -> Duration {
        match job {
            Job::Recovery | Job::Backfill => self.recovery_sleep.get(self.rotational),
            Job::SnapTrim => self.snap_trim_sleep.get(self.rotational),
            Job::Removal => self.delete_sleep.get(self.rotational),
            Job::Scrub => Duration::ZERO,
        }
    }
}
