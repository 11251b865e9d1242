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
/// With more reporters than this, not each report is followed by a review.
const PROMPT_REPORTERS_MAX: usize = 64;
const REVIEW_INTERVAL: Duration = Duration::from_millis(100);

struct Report {
    at: Utime,
    /// The reporter's map.
    epoch: Epoch,
    peers: Vec<SilentPeer>,
}

#[derive(Default)]
pub(crate) struct Silences {
    /// The last report of each OSD.
    reports: BTreeMap<OsdId, Report>,
    reviewed_at: Utime,
    /// The first review. No report from before then is known.
    listens_since: Option<Utime>,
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
        self.reports.insert(from, Report { at: v.now, epoch: m.epoch, peers });

        let is_due =
            self.reports.len() <= PROMPT_REPORTERS_MAX || v.now.since(self.reviewed_at) >= REVIEW_INTERVAL;
        if accuses && is_due {
            self.review(v, pending);
        }
    }

    /// Marks down whom the reports suffice against.
    pub fn review(&mut self, v: &View, pending: &mut Pending<'_>) {
        self.reviewed_at = v.now;
        self.listens_since.get_or_insert(v.now);
        self.reports.retain(|_, report| v.now.since(report.at) < FORGET_AFTER);
        self.flaps.expire(v.now, &FlapLimits::of(v));

        let limits = Limits::of(v);
        self.mark_down_last_host(v, pending, &limits);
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

    /// Nobody that is up watches the last host. If it dies, those that wait to reach it would wait for good.
    fn mark_down_last_host(&self, v: &View, pending: &mut Pending<'_>, limits: &Limits) {
        let map = &v.osd.map;
        let has_listened = self.listens_since.is_some_and(|since| v.now.since(since) >= FORGET_AFTER);
        let is_mute = |osd: OsdId| has_listened && !self.reports.contains_key(&osd);
        let of_waiting = self.accusations(map, |osd, _| !map.is_up(osd));
        let dead: Vec<Accusation> =
            of_waiting.filter(|a| a.peer.silent_for >= limits.grace && is_mute(a.peer.osd)).collect();
        if dead.is_empty() || map.up_osds_by_host().len() > 1 || has_stock_osds(v) {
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
