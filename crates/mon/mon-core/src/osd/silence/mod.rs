//! Hosts that fall silent, and links that break: the leader collects what OSDs do not reach, and marks a
//! host's OSDs down in one epoch.
//!
//! Silence proves no death. So nothing here sets `dead_epoch`, and new primaries wait for the old leases.
//! Nothing is stored either: OSDs repeat their reports, so a new leader knows them within a second.

mod flaps;
mod health;
mod margin;
mod verdict;

use super::state::Pending;
use crate::state::View;
use flaps::{FlapLimits, Flaps};
use margin::Margin;
use messages::MOsdBoot;
use messages::silence::{MOsdSilence, SilentPeer};
use mgr_core::pgmap::PgMap;
use std::collections::BTreeMap;
use std::time::Duration;
use types::osdmap::OsdMap;
use types::{Epoch, OsdId, Utime};
use verdict::{Accusation, Cause, Evidence, Limits, Verdict};

/// A report that is not repeated for so long has ended, or its OSD has.
const FORGET_AFTER: Duration = Duration::from_secs(15);
/// An OSD repeats a report every five seconds. After a longer pause, the fault may have been the monitor's.
const PAUSE_MAX: Duration = Duration::from_secs(9);
/// With more reporters than this, not each report is followed by a review.
const PROMPT_REPORTERS_MAX: usize = 64;
const REVIEW_INTERVAL: Duration = Duration::from_millis(100);

struct Report {
    at: Utime,
    /// Since then the reporter has been heard without a pause.
    heard_since: Utime,
    /// The reporter's map.
    epoch: Epoch,
    peers: Vec<SilentPeer>,
}

#[derive(Default)]
pub(crate) struct Silences {
    /// The last report of each OSD.
    reports: BTreeMap<OsdId, Report>,
    reviewed_at: Utime,
    /// After a fault of the whole network, TCP resumes one connection after the other until then.
    calm_at: Utime,
    /// Until then a verdict is known to wait, since the PGs cannot spare its OSDs.
    short_until: Utime,
    flaps: Flaps,
    margin: Margin,
}

impl Silences {
    /// Takes the report of an OSD, which may be down.
    pub fn report(&mut self, v: &View, pending: &mut Pending<'_>, from: OsdId, m: MOsdSilence) {
        if m.fsid != v.fsid() || !v.osd.map.exists(from) {
            return;
        }

        // So the map bounds what a review costs, and not the sender.
        let mut peers = m.peers;
        peers.retain(|peer| v.osd.map.exists(peer.osd));
        peers.sort_by_key(|peer| (peer.osd, peer.net));
        peers.dedup_by_key(|peer| (peer.osd, peer.net));

        let accuses = !peers.is_empty();
        let heard_since = match self.reports.get(&from) {
            Some(last) if v.now.since(last.at) <= PAUSE_MAX => last.heard_since,
            _ => v.now,
        };
        self.reports.insert(from, Report { at: v.now, heard_since, epoch: m.epoch, peers });

        let is_due =
            self.reports.len() <= PROMPT_REPORTERS_MAX || v.now.since(self.reviewed_at) >= REVIEW_INTERVAL;
        if accuses && is_due {
            self.review(v, pending);
        }
    }

    /// Marks down whom the reports suffice against.
    pub fn review(&mut self, v: &View, pending: &mut Pending<'_>) {
        self.reviewed_at = v.now;
        self.reports.retain(|_, report| v.now.since(report.at) < FORGET_AFTER);
        self.flaps.expire(v.now, &FlapLimits::of(v));

        let limits = Limits::of(v);
        self.mark_down_mute_osds(v, pending, &limits);
        if limits.host_grace.is_zero() {
            return;
        }

        // One at a time: a host that is marked down accuses nobody any more.
        while let Some(verdict) = self.next_verdict(v, pending, &limits) {
            let why = self.reason(v, &verdict);
            for osd in &verdict.osds {
                pending.mark_down(v, *osd, &why);
            }
            self.flaps.count(verdict.host, v.now);
        }
    }

    fn next_verdict(&mut self, v: &View, pending: &Pending<'_>, limits: &Limits) -> Option<Verdict> {
        let map = pending.peek();
        let is_witness = |osd: OsdId, report: &Report| {
            map.is_up(osd)
                && !has_booted_since(map, osd, report.epoch)
                && v.now.since(report.at) <= limits.host_grace
        };
        let accusations: Vec<Accusation> = self.accusations(map, is_witness).collect();
        if accusations.is_empty() {
            return None;
        }

        let evidence = Evidence::new(map, &accusations, limits);
        if let Some(lasted) = evidence.general_fault() {
            self.calm_at = v.now + lasted.min(limits.grace);
        }

        let candidates = evidence.verdicts(|host| self.flaps.of(host));
        if candidates.is_empty() || has_stock_osds(v) {
            return None;
        }

        candidates.into_iter().find(|verdict| {
            if !verdict.osds.iter().all(|osd| pending.can_mark_down(v, *osd)) {
                return false;
            }
            if verdict.silent_for >= limits.grace {
                return true;
            }
            if v.now < self.calm_at {
                return false;
            }

            let has_reserve =
                pending.osd_in_reserve().is_some_and(|osd| map.host_of(osd) != Some(verdict.host));
            let can_spare = self.margin.can_spare(&v.osd.map, map, &verdict.osds, has_reserve);
            if !can_spare {
                self.short_until = v.now + limits.host_grace;
            }
            can_spare
        })
    }

    /// What the chosen reporters say of the incarnations that are up.
    fn accusations(
        &self,
        map: &OsdMap,
        is_chosen: impl Fn(OsdId, &Report) -> bool,
    ) -> impl Iterator<Item = Accusation> {
        let reports = self.reports.iter().filter(move |(osd, report)| is_chosen(**osd, report));
        reports.flat_map(move |(by, report)| {
            let is_current = move |peer: &&SilentPeer| {
                map.is_up(peer.osd) && !has_booted_since(map, peer.osd, report.epoch)
            };
            report.peers.iter().filter(is_current).map(|peer| Accusation { by: *by, peer: *peer })
        })
    }

    /// Dead OSDs stay up while too few living ones are up to report them, and those that wait to reach them
    /// would wait for good. So the word of one that waits suffices against an OSD that is mute here, too.
    fn mark_down_mute_osds(&self, v: &View, pending: &mut Pending<'_>, limits: &Limits) {
        let map = &v.osd.map;

        // The monitor was there to hear the accused if it has heard the witness all the time.
        let is_witness = |osd: OsdId, report: &Report| {
            let is_steady =
                v.now.since(report.at) <= PAUSE_MAX && report.at.since(report.heard_since) >= FORGET_AFTER;
            !map.is_up(osd) && is_steady
        };
        let is_dead =
            |a: &Accusation| a.peer.silent_for >= limits.grace && !self.reports.contains_key(&a.peer.osd);
        let dead: Vec<Accusation> = self.accusations(map, is_witness).filter(is_dead).collect();
        if dead.is_empty() || has_stock_osds(v) {
            return;
        }

        // Below level 6, only the OSDs of the last host that is up are sure to show that they live.
        if v.mon.level < levels::StorageLevel::V6 && map.up_osds_by_host().len() > 1 {
            return;
        }

        // `mon_osd_min_up_ratio` is not asked: others come up in their place.
        for Accusation { by, peer } in dead {
            if !map.is_nodown(peer.osd) {
                pending.mark_down(v, peer.osd, &format!("neither osd.{by} nor the monitors hear it"));
            }
        }
    }

    fn reason(&self, v: &View, verdict: &Verdict) -> String {
        let host = health::host_name(&v.osd.map, verdict.osds[0]);
        let secs = verdict.silent_for.as_secs_f64();
        match verdict.cause {
            Cause::Unreachable(net) => format!("host {host} has been silent on the {net} for {secs:.1} s"),
            Cause::Frozen => format!("no OSD of host {host} has answered for {secs:.1} s"),
            Cause::BrokenLink { net, other } => {
                let other = health::host_name(&v.osd.map, other);
                format!("the {net} between hosts {host} and {other} has been broken for {secs:.1} s")
            }
        }
    }

    /// True when the boot must wait, since the OSD's host flaps and the PGs can do without it.
    pub fn holds_out(&mut self, v: &View, pgs: &PgMap, osd: OsdId, boot: &MOsdBoot) -> bool {
        let map = &v.osd.map;
        let Some(host) = map.host_of(osd) else { return false };

        // A new process is the operator's doing, or that of a host that has really been off.
        if boot.boot_epoch == Epoch(0) {
            self.flaps.forget(host);
            return false;
        }

        let is_held = self.flaps.held_until(host, &FlapLimits::of(v)).is_some_and(|until| v.now < until);
        if !is_held || map.is_up(osd) {
            return false;
        }

        let is_needed = v.now < self.short_until || self.margin.is_exhausted(map) || margin::lacks_data(pgs);
        !is_needed
    }
}

/// True when OSDs grant leases that are shorter than the host grace.
pub(super) fn has_short_leases(v: &View) -> bool {
    let has_host_grace = !Limits::of(v).host_grace.is_zero();
    v.mon.level >= levels::StorageLevel::V5 && has_host_grace && !has_stock_osds(v)
}

fn has_booted_since(map: &OsdMap, osd: OsdId, epoch: Epoch) -> bool {
    map.info(osd).is_some_and(|info| info.up_from > epoch)
}

/// Their leases are long, they make no such reports, and they boot again at once.
fn has_stock_osds(v: &View) -> bool {
    let map = &v.osd.map;
    map.osds().any(|osd| map.is_up(osd) && v.osd.meta(osd, levels::METADATA_KEY).is_none())
}
