//! [`Manager`]: everything that the role remembers, and what time and new maps do to it.
//!
//! Its other parts are in files of their own: `reports.rs` (messages), `health`, `metrics`, `commands`.

use crate::autoscaler::{self, Autoscaler};
use crate::commands::balancer::{self, Balancer};
use crate::commands::progress;
use crate::counters::Declarations;
use crate::pgmap::PgMap;
use crate::progress::Progress;
use crate::rbd::Support;
use crate::reports::Daemon;
use crate::resize::{self, ResizeEvents};
use crate::services::Services;
use crate::slowdisks::SlowDisks;
use crate::volumes::Volumes;
use crate::{Cluster, ManagerEffects};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::osdmap::OsdMap;
use types::servicemap::ServiceMap;
use types::{OsdId, PoolId, Utime};

/// How often sums are noted (rates come from them) and disks are compared.
const SAMPLE_EVERY: Duration = Duration::from_secs(2);

/// The manager's memory.
#[derive(Default)]
pub struct Manager {
    /// Reports on PGs and space.
    pub pgmap: PgMap,
    /// Events that take a while.
    pub progress: Progress,
    /// Sessions that introduced themselves.
    pub(crate) daemons: BTreeMap<u64, Daemon>,
    /// Counters that daemons have declared.
    pub(crate) known: Declarations,
    pub(crate) services: Services,
    pub(crate) slow_disks: SlowDisks,
    pub(crate) balancer: Balancer,
    pub(crate) autoscaler: Autoscaler,
    pub(crate) resize_events: ResizeEvents,
    pub(crate) rbd: Support,
    pub(crate) volumes: Volumes,
    /// When this manager began to listen to reports.
    pub(crate) since: Utime,
    /// Since when it has seen that loligo's OSDs can scrub.
    pub(crate) scrubs_since: Option<Utime>,
    sampled: Utime,
}

impl Manager {
    /// A manager that nobody has reported to.
    pub fn new() -> Manager {
        Manager::default()
    }

    /// Another leader, or another quorum: reports are forgotten, open sessions of daemons stay. The worker
    /// has to drop what it does. Takes over what `c.keys` has of completed events. ([`PgMap::digest`] is the
    /// caller's to set again.)
    pub fn restart(&mut self, c: &Cluster<'_>) {
        self.pgmap = PgMap::default();
        self.pgmap.distrust_unmerged_reports(c.osdmap);
        self.slow_disks = SlowDisks::default();
        self.balancer = Balancer::default();

        self.autoscaler = Autoscaler::new(c.now);
        self.resize_events = ResizeEvents::default();
        self.rbd.restart();
        self.volumes = Volumes::default();
        self.progress = progress::load(c);
        self.since = c.now;
        self.follow_map(c);
    }

    /// The OSDMap changed; `before` is the one before it, where there was one for this leader.
    pub fn map_changed(&mut self, c: &Cluster<'_>, before: Option<&OsdMap>) {
        if let Some(before) = before {
            progress::map_changed(self, c, before);
            self.pgmap.follow_resizes(before, c.osdmap);
        }

        self.follow_map(c);
        if before.is_some() {
            resize::show_progress(self, c);
        }
    }

    /// PGs and OSDs that the map does not have are forgotten; PGs that nobody can report any more are stale.
    fn follow_map(&mut self, c: &Cluster<'_>) {
        let map = c.osdmap;
        let pools: BTreeMap<PoolId, u32> = map.pools.iter().map(|(id, p)| (*id, p.pg_num)).collect();
        self.pgmap.sync_pools(&pools, c.now);

        let up: BTreeSet<OsdId> = map.osds().filter(|o| map.is_up(*o)).collect();
        self.pgmap.mark_stale(&up);
        let gone: Vec<OsdId> = self.pgmap.osds.keys().copied().filter(|o| !map.exists(*o)).collect();
        gone.into_iter().for_each(|o| self.pgmap.remove_osd(o));
    }

    /// Every second or so. With `may_change` the monitors can take commands now.
    pub fn tick(&mut self, c: &Cluster<'_>, may_change: bool, out: &mut ManagerEffects) {
        self.scrubs_since = c.can_scrub.then(|| self.scrubs_since.unwrap_or(c.now).min(c.now));
        if c.now.since(self.sampled) >= SAMPLE_EVERY {
            self.sampled = c.now;
            self.pgmap.sample(c.now);
            self.slow_disks.tick(c);
        }

        if may_change {
            balancer::tick(self, c, out);
            self.tick_images(c, out);
            self.volumes.tick(c, out);
            progress::tick(self, c, out);
            self.services.tick(c.settings.secs("mgr_service_beacon_grace"), c.now);
            autoscaler::tick(self, c, out);
        }
    }

    /// The wall clock was set: spans of time that began before are void.
    pub fn clock_stepped(&mut self, now: Utime) {
        (self.since, self.sampled) = (now, Utime::ZERO);
        self.pgmap.samples.clear();
        self.slow_disks = SlowDisks::default();
        self.balancer.last_started = self.balancer.last_started.min(now);
        self.autoscaler.last_round = now;
    }

    /// Service daemons that registered.
    pub fn service_map(&self) -> &ServiceMap {
        &self.services.map
    }
}
