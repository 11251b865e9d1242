//! Who is to blame for a silence: a whole host, or one end of a link.

use crate::state::View;
use core::net::IpAddr;
use messages::silence::{HbNet, Silence, SilentPeer};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::osdmap::OsdMap;
use types::{Epoch, OsdId};

/// A host whose kernel answers gets so many host graces, doubled for each flap. It may only be busy.
const FROZEN_GRACES: f64 = 2.5;
/// A link gets so many, so that the reports of a host that has failed as a whole are in first.
const LINK_GRACES: f64 = 1.5;
/// One more report fits into this.
const DISPUTE_GRACES: f64 = 1.2;

pub(super) struct Limits {
    /// `osd_heartbeat_host_grace`.
    pub host_grace: Duration,
    /// `osd_heartbeat_grace`.
    pub grace: Duration,
    /// `mon_osd_min_down_reporters`.
    pub reporters: usize,
}

impl Limits {
    pub fn of(v: &View) -> Limits {
        let settings = &v.cfg.settings;
        Limits {
            host_grace: settings.secs("osd_heartbeat_host_grace"),
            grace: settings.secs("osd_heartbeat_grace").max(Duration::from_secs(1)),
            reporters: (settings.num("mon_osd_min_down_reporters") as usize).max(1),
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Accusation {
    pub by: OsdId,
    pub peer: SilentPeer,
}

#[derive(Clone, Copy)]
pub(super) enum Cause {
    Unreachable(HbNet),
    Frozen,
    BrokenLink { net: HbNet, other: OsdId },
}

pub(super) struct Verdict {
    pub host: IpAddr,
    /// Never empty.
    pub osds: Vec<OsdId>,
    pub cause: Cause,
    pub silent_for: Duration,
}

/// An accusation with the hosts of its two OSDs.
struct Edge {
    from: IpAddr,
    to: IpAddr,
    by: OsdId,
    peer: SilentPeer,
    /// The accuser has booted after the accused, and has never reached it. So its own port may be at fault.
    is_of_newcomer: bool,
}

pub(super) struct Evidence<'a> {
    map: &'a OsdMap,
    hosts: BTreeMap<IpAddr, Vec<OsdId>>,
    edges: Vec<Edge>,
    /// For each host, those from which the network cuts it off, by the word of either side.
    cut_off_from: BTreeMap<IpAddr, BTreeSet<IpAddr>>,
    /// The accusing and the accused host of each silence that is the network's.
    unreachable: BTreeSet<(IpAddr, IpAddr)>,
    limits: &'a Limits,
}

impl<'a> Evidence<'a> {
    pub fn new(map: &'a OsdMap, accusations: &[Accusation], limits: &'a Limits) -> Self {
        let edge = |&Accusation { by, peer }: &Accusation| {
            let is_of_newcomer = !peer.has_answered && map.info(by)?.up_from > map.info(peer.osd)?.up_from;
            Some(Edge { from: map.host_of(by)?, to: map.host_of(peer.osd)?, by, peer, is_of_newcomer })
        };
        let edges: Vec<Edge> = accusations.iter().filter_map(edge).filter(|e| e.from != e.to).collect();

        let of_network = edges.iter().filter(|e| e.peer.silence == Silence::Unreachable);
        let unreachable: BTreeSet<(IpAddr, IpAddr)> = of_network.map(|e| (e.from, e.to)).collect();
        let mut cut_off_from: BTreeMap<IpAddr, BTreeSet<IpAddr>> = BTreeMap::new();
        for &(from, to) in &unreachable {
            cut_off_from.entry(from).or_default().insert(to);
            cut_off_from.entry(to).or_default().insert(from);
        }

        Evidence { map, hosts: map.up_osds_by_host(), edges, cut_off_from, unreachable, limits }
    }

    /// The verdicts that the accusations support, the best first. Only one of them is to be carried out.
    pub fn verdicts(&self, flaps_of: impl Fn(IpAddr) -> u32) -> Vec<Verdict> {
        let silent = self.silent_hosts(flaps_of);
        if silent.is_empty() { self.ends_of_broken_links() } else { silent }
    }

    /// For how long the whole network has failed: a host that accuses several is accused by another such.
    pub fn general_fault(&self) -> Option<Duration> {
        let edges = self.edges.iter().filter(|e| e.peer.silence == Silence::Unreachable && !e.is_of_newcomer);
        let mut accused_by: BTreeMap<IpAddr, BTreeSet<IpAddr>> = BTreeMap::new();
        for edge in edges.clone() {
            accused_by.entry(edge.from).or_default().insert(edge.to);
        }

        let accuses_several = |host: IpAddr| accused_by.get(&host).is_some_and(|accused| accused.len() > 1);
        edges.filter(|e| accuses_several(e.from) && accuses_several(e.to)).map(|e| e.peer.silent_for).max()
    }

    fn broken_links_of(&self, host: IpAddr) -> usize {
        self.cut_off_from.get(&host).map_or(0, BTreeSet::len)
    }

    /// The greatest is blamed first. The host that was down last may have stale copies, or be half down.
    fn blame(&self, host: IpAddr) -> (usize, Epoch, Reverse<usize>, IpAddr) {
        let osds = self.map.osds().filter(|osd| self.map.host_of(*osd) == Some(host));
        let last_down = osds.filter_map(|osd| Some(self.map.info(osd)?.down_at)).max().unwrap_or_default();
        (self.broken_links_of(host), last_down, Reverse(self.hosts.get(&host).map_or(0, Vec::len)), host)
    }

    /// With two hosts each may accuse the other. The one that would win that dispute gets time to speak.
    fn host_grace_of(&self, host: IpAddr) -> Duration {
        let has_been_steadier = |other: &IpAddr| self.blame(*other).1 > self.blame(host).1;
        let may_dispute = self.hosts.len() == 2 && self.hosts.keys().any(has_been_steadier);
        self.limits.host_grace.mul_f64(if may_dispute { DISPUTE_GRACES } else { 1.0 })
    }

    /// The hosts of which every OSD is silent to enough other hosts.
    fn silent_hosts(&self, flaps_of: impl Fn(IpAddr) -> u32) -> Vec<Verdict> {
        let mut by_accused: BTreeMap<IpAddr, Vec<&Edge>> = BTreeMap::new();
        let is_credible = |e: &Edge| !e.is_of_newcomer || e.peer.silent_for >= self.limits.grace;
        for edge in self.edges.iter().filter(|e| !e.peer.is_heard && is_credible(e)) {
            by_accused.entry(edge.to).or_default().push(edge);
        }

        let silent =
            by_accused.iter().filter_map(|(host, edges)| self.silent_host(*host, edges, flaps_of(*host)));
        let mut verdicts: Vec<Verdict> = silent.collect();
        verdicts.sort_by_key(|verdict| Reverse(self.blame(verdict.host)));
        verdicts
    }

    fn silent_host(&self, host: IpAddr, edges: &[&Edge], flaps: u32) -> Option<Verdict> {
        let osds = self.hosts.get(&host)?;
        let verdict = |cause, silent_for| Verdict { host, osds: osds.clone(), cause, silent_for };

        let unreachable = edges.iter().copied().filter(|e| e.peer.silence == Silence::Unreachable);
        if let Some(silent_for) = self.agreed_silence(osds, unreachable.clone())
            && silent_for >= self.host_grace_of(host)
        {
            let net = unreachable.map(|e| e.peer.net).max()?;
            return Some(verdict(Cause::Unreachable(net), silent_for));
        }

        // Of a host with one OSD, that only says that the OSD is slow.
        let patience =
            self.limits.host_grace.mul_f64(FROZEN_GRACES).saturating_mul(2u32.saturating_pow(flaps));
        let patience = if osds.len() > 1 { patience.min(self.limits.grace) } else { self.limits.grace };
        let silent_for = self.agreed_silence(osds, edges.iter().copied())?;
        (silent_for >= patience).then(|| verdict(Cause::Frozen, silent_for))
    }

    /// For how long all of `osds` have been silent to enough hosts.
    fn agreed_silence<'e>(&self, osds: &[OsdId], edges: impl Iterator<Item = &'e Edge>) -> Option<Duration> {
        let mut longest: BTreeMap<OsdId, BTreeMap<IpAddr, Duration>> = BTreeMap::new();
        for edge in edges {
            let known = longest.entry(edge.peer.osd).or_default().entry(edge.from).or_default();
            *known = edge.peer.silent_for.max(*known);
        }

        let witnesses = self.limits.reporters.min(self.hosts.len() - 1).max(1);
        let agreed = |osd: &OsdId| {
            let mut durations: Vec<Duration> = longest.get(osd)?.values().copied().collect();
            durations.sort_by_key(|duration| Reverse(*duration));
            durations.get(witnesses - 1).copied()
        };
        osds.iter().map(agreed).min().flatten()
    }

    /// The hosts with the most broken links, with their OSDs that those links concern.
    fn ends_of_broken_links(&self) -> Vec<Verdict> {
        let patience = self.limits.host_grace.mul_f64(LINK_GRACES);
        let is_broken = |e: &&Edge| {
            let both_live = e.peer.is_heard || self.unreachable.contains(&(e.to, e.from));
            e.peer.silence == Silence::Unreachable && e.peer.silent_for >= patience && both_live
        };

        let mut ends: BTreeMap<IpAddr, Verdict> = BTreeMap::new();
        for edge in self.edges.iter().filter(is_broken) {
            let SilentPeer { osd: accused, net, silent_for, .. } = edge.peer;
            for (host, osd, other) in [(edge.from, edge.by, accused), (edge.to, accused, edge.by)] {
                let cause = Cause::BrokenLink { net, other };
                let end = ends.entry(host).or_insert(Verdict { host, osds: Vec::new(), cause, silent_for });
                end.silent_for = silent_for.max(end.silent_for);
                if !end.osds.contains(&osd) {
                    end.osds.push(osd);
                }
            }
        }

        // A newcomer's port is not at fault if a third host misses the same one.
        let is_confirmed = |e: &Edge| {
            self.edges.iter().any(|other| !other.is_of_newcomer && other.to == e.to && other.from != e.from)
        };
        let is_newcomer = |host: &IpAddr| {
            self.edges.iter().any(|e| e.is_of_newcomer && e.from == *host && !is_confirmed(e))
        };
        if ends.keys().any(is_newcomer) {
            ends.retain(|host, _| is_newcomer(host));
        }

        let most = ends.keys().map(|host| self.broken_links_of(*host)).max();
        let worst = ends.into_values().filter(|end| Some(self.broken_links_of(end.host)) == most);
        let mut verdicts: Vec<Verdict> = worst.collect();

        // Of a link that fails one way, only the accuser can tell when it is mended.
        let accuses = |host: IpAddr| self.unreachable.iter().any(|(from, _)| *from == host);
        verdicts.sort_by_key(|verdict| Reverse((accuses(verdict.host), self.blame(verdict.host))));
        verdicts
    }
}
