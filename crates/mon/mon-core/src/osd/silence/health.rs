//! `OSD_NETWORK_FAULT` and `OSD_HOST_FLAPPING`. Their lines hold no running times, since each change of a
//! check is logged.

use super::flaps::FlapLimits;
use super::verdict::Accusation;
use super::{FORGET_AFTER, Silences, has_booted_since};
use crate::state::View;
use messages::silence::{HbNet, Silence};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::OsdId;
use types::osdmap::OsdMap;
use types::servicemap::{HealthCheckMap, HealthStatus};

/// A shorter silence is over, or settled, before anybody could act on it.
const SHOWN_AFTER: Duration = Duration::from_secs(5);
/// So many reporters get lines, and so many peers are named in a line.
const LINES_MAX: usize = 50;
const PEERS_MAX: usize = 4;

/// The name of an OSD's host in the CRUSH map, or else its address.
pub(super) fn host_name(map: &OsdMap, osd: OsdId) -> String {
    let address = || map.host_of(osd).map(|ip| ip.to_string());
    map.crush.location(osd.0).remove("host").or_else(address).unwrap_or_default()
}

fn osd_and_host(map: &OsdMap, osd: OsdId) -> String {
    format!("osd.{osd} of host {}", host_name(map, osd))
}

impl Silences {
    pub fn checks(&self, v: &View, out: &mut HealthCheckMap) {
        self.check_network(v, out);
        self.check_flaps(v, out);
    }

    fn check_network(&self, v: &View, out: &mut HealthCheckMap) {
        let map = &v.osd.map;

        // TCP may deliver a report long after the fault has ended.
        let is_current = |osd: OsdId, report: &super::Report| {
            let is_fresh = v.now.since(report.at) < FORGET_AFTER && !has_booted_since(map, osd, report.epoch);
            map.exists(osd) && is_fresh
        };

        // An OSD that is up, and whose pings arrive, has a slow peer and not a bad network.
        let is_fault = |a: &Accusation| a.peer.silence != Silence::Unanswered || !map.is_up(a.by);
        let mut faults: BTreeMap<(OsdId, HbNet, Silence), Vec<OsdId>> = BTreeMap::new();
        for a in self.accusations(map, is_current).filter(|a| a.peer.silent_for >= SHOWN_AFTER && is_fault(a))
        {
            faults.entry((a.by, a.peer.net, a.peer.silence)).or_default().push(a.peer.osd);
        }

        let reporters: BTreeSet<OsdId> = faults.keys().map(|(by, ..)| *by).collect();
        let summary = match reporters.len() {
            0 => return,
            1 => "1 OSD does not reach other hosts".to_owned(),
            n => format!("{n} OSDs do not reach other hosts"),
        };

        let shown = faults.iter().take(LINES_MAX);
        let detail =
            shown.map(|(&(by, net, silence), peers)| fault_line(map, by, net, silence, peers)).collect();
        out.add("OSD_NETWORK_FAULT", HealthStatus::Warn, summary, reporters.len(), detail);
    }

    fn check_flaps(&self, v: &View, out: &mut HealthCheckMap) {
        let map = &v.osd.map;
        let limits = FlapLimits::of(v);
        let line = |host| {
            let until = self.flaps.held_until(host, &limits)?;
            let osds: Vec<OsdId> = map.osds().filter(|osd| map.host_of(*osd) == Some(host)).collect();
            let name = host_name(map, *osds.first()?);
            let is_held = v.now < until && osds.iter().any(|osd| !map.is_up(*osd));
            let hold =
                if is_held { format!("; its OSDs are held down until {until}") } else { String::new() };

            let flaps = self.flaps.of(host);
            Some(format!(
                "host {name} has fallen silent {flaps} times within {} s{hold}",
                limits.period.as_secs()
            ))
        };

        let detail: Vec<String> = self.flaps.hosts().filter_map(line).collect();
        let summary = match detail.len() {
            0 => return,
            1 => "1 host keeps failing and returning".to_owned(),
            n => format!("{n} hosts keep failing and returning"),
        };
        out.add("OSD_HOST_FLAPPING", HealthStatus::Warn, summary, detail.len(), detail);
    }
}

fn fault_line(map: &OsdMap, by: OsdId, net: HbNet, silence: Silence, peers: &[OsdId]) -> String {
    let mut names: Vec<String> = peers.iter().take(PEERS_MAX).map(|osd| osd_and_host(map, *osd)).collect();
    if peers.len() > PEERS_MAX {
        names.push(format!("and {} more", peers.len() - PEERS_MAX));
    }

    let state = if map.is_up(by) { "" } else { " stays down, since it" };
    let line = format!("{}{state} does not reach {} on the {net}", osd_and_host(map, by), names.join(", "));
    match silence {
        Silence::LargePingsLost { passing_bytes, lost_bytes } => {
            format!("{line}: pings of {lost_bytes} bytes are lost, and those of {passing_bytes} pass")
        }
        Silence::Unreachable | Silence::Unanswered => line,
    }
}
