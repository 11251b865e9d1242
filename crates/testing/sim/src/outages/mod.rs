//! Runs with the product's own timers, in which hosts have several OSDs and fail in whole or in part.
//!
//! One fault lasts at a time, in a cluster that is well. No request may take longer than the fault's bound,
//! the oracle judges every answer, and no more than one host may be marked down.

pub mod state;

use crate::clock::{MS, SEC};
use crate::cruel::Presence;
use crate::net::Node;
use crate::world::World;
use osd_core::heartbeat::HbNet;
use state::{OUTAGES, Outage};
use std::collections::BTreeSet;
use std::ops::Range;
use types::OsdId;
use types::osdmap::OsdMap;

/// The first client is cut off together with its host, so no bound holds for it then.
const ISLANDER: usize = 0;

impl World {
    pub(crate) fn host_of(&self, osd: usize) -> usize {
        osd / self.outages.osds_per_host
    }

    pub(crate) fn osds_of_host(&self, host: usize) -> Range<usize> {
        host * self.outages.osds_per_host..(host + 1) * self.outages.osds_per_host
    }

    pub(crate) fn monitors_map(&self) -> &OsdMap {
        self.mon.core().expect("no outage ends the monitor").osdmap()
    }

    pub(crate) fn suffer_outages(&mut self) {
        for _ in 0..3 {
            let pause = self.outages.rng.range(SEC, 8 * SEC);
            self.run_until(self.now + pause, |_| false);
            self.suffer_outage();

            self.end_outage();
            self.work.paused = true;
            self.settle();
            self.work.paused = false;
            if self.violation.is_some() {
                return;
            }
        }
    }

    fn suffer_outage(&mut self) {
        let hosts = self.host_of(self.osds.len());
        let host = self.outages.rng.below(hosts as u64) as usize;
        let other = (host + 1 + self.outages.rng.below(hosts as u64 - 1) as usize) % hosts;
        let (outage, name) = *self.outages.rng.pick(&OUTAGES);
        if outage == Outage::Frozen && self.outages.failed_hosts.contains(&host) {
            return;
        }

        self.trace.line(self.now, || format!("FAULT {name}: host {host}, other {other}"));
        *self.stats.faults.entry(name).or_default() += 1;
        self.outages.present = Some((outage, name));
        let before = self.monitors_map().epoch;
        self.begin_outage(outage, host, other);

        let lasts = outage.bound(self.outages.osds_per_host) + self.outages.rng.range(2 * SEC, 25 * SEC);
        self.run_until(self.now + lasts, |_| false);
        let waiting = self.clients.iter().enumerate();
        let waiting: Vec<_> =
            waiting.flat_map(|(c, client)| client.ops.values().map(move |op| (c, op.since))).collect();
        for (c, since) in waiting {
            self.check_wait(c, since);
        }

        let map = self.monitors_map();
        let was_down = |osd: &usize| map.info(OsdId(*osd as i32)).is_some_and(|info| info.down_at > before);
        let down: BTreeSet<usize> =
            (0..self.osds.len()).filter(was_down).map(|osd| self.host_of(osd)).collect();
        let allowed = if outage == Outage::Loss { 0 } else { 1 };
        if down.len() > allowed {
            self.fail(format!("{name} at host {host}: the hosts {down:?} were marked down"));
        }
        self.outages.failed_hosts.extend(down);

        if !self.blamed_osds().is_empty() {
            self.fail(format!("{name} at host {host}: the OSDs {:?} count as limping", self.blamed_osds()));
        }
    }

    fn begin_outage(&mut self, outage: Outage, host: usize, other: usize) {
        let osds = self.osds_of_host(host);
        let mut inside: Vec<Node> = osds.clone().map(Node::Osd).collect();
        if outage == Outage::Island {
            inside.push(Node::Client(ISLANDER));
        }

        let all = (0..self.osds.len()).map(Node::Osd).chain((0..self.clients.len()).map(Node::Client));
        let outside: Vec<Node> = match outage {
            Outage::Link => self.osds_of_host(other).map(Node::Osd).collect(),
            _ => all.chain([Node::Mon]).filter(|node| !inside.contains(node)).collect(),
        };
        let outbound: Vec<(Node, Node)> =
            inside.iter().flat_map(|from| outside.iter().map(move |to| (*from, *to))).collect();
        let inbound = outbound.iter().map(|(from, to)| (*to, *from));
        let both = outbound.iter().copied().chain(inbound.clone());

        match outage {
            Outage::PowerCut => osds.for_each(|osd| self.crash_osd(osd, true)),
            Outage::PowerCutWithStalledClocks => {
                let stalled = self.osds_of_host(other).map(Node::Osd).chain([Node::Mon]);
                self.stalled_clocks = stalled.map(|node| (node, self.utime())).collect();
                osds.for_each(|osd| self.crash_osd(osd, true));
            }
            Outage::Island | Outage::Link => self.net.blocked.extend(both),
            Outage::Outbound => self.net.blocked.extend(outbound.iter().copied()),
            Outage::Inbound => {
                self.net.blocked.extend(inbound);

                // TCP sends nothing new after a timeout. Only two hosts need that to tell which is deaf.
                if self.host_of(self.osds.len()) == 2 {
                    self.run_until(self.now + 300 * MS, |_| false);
                    self.net.blocked.extend(outbound.iter().copied());
                }
            }
            Outage::Network(net) => self.net.frame_limits.extend(both.map(|(a, b)| ((a, b, net), 0))),
            Outage::LargeFrames(bytes) => {
                self.net.frame_limits.extend(both.map(|(a, b)| ((a, b, HbNet::Back), bytes)));
            }
            Outage::Frozen => osds.for_each(|osd| self.osds[osd].presence = Presence::Hung),
            Outage::Loss => self.net.loss_permille = 10,
        }
    }

    fn end_outage(&mut self) {
        self.trace.line(self.now, || "HEAL the outage".to_owned());
        self.outages.present = None;
        self.stalled_clocks.clear();
        self.net.blocked.clear();
        self.net.frame_limits.clear();
        self.net.loss_permille = 0;
        self.kick_network();

        for osd in 0..self.osds.len() {
            self.end_absence(osd);
        }
    }

    /// A request that was made at `since` is answered now, or still waits.
    pub(crate) fn check_wait(&mut self, client: usize, since: u64) {
        let Some((outage, name)) = self.outages.present else { return };
        if outage == Outage::Island && client == ISLANDER {
            return;
        }

        let waited = self.now - since;
        let longest = self.stats.longest_waits.entry(name).or_default();
        *longest = waited.max(*longest);

        let bound = outage.bound(self.outages.osds_per_host);
        if waited > bound {
            let text = format!("{name}: client {client} has waited for {} ms of {}", waited / MS, bound / MS);
            self.fail(format!("{text}\n{}", self.describe()));
        }
    }
}
