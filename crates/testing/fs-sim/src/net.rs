//! [`Net`]: when a message arrives. Each pair of processes keeps its order, and a partition holds messages
//! back until it heals, as TCP does.

use rng::Rng;
use sim::clock::{MS, US};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use types::{AddrType, EntityAddr};

/// A process: the monitor, the OSD, or the global id of a daemon or client.
pub type Process = u64;
pub const MONITOR: Process = 0;
pub const OSD: Process = 1;

/// Its nonce is the process.
pub fn address(kind: AddrType, process: Process) -> EntityAddr {
    EntityAddr::new(kind, SocketAddr::from((Ipv4Addr::new(10, 0, 0, 1), 6800)), process as u32)
}

#[derive(Debug)]
pub struct Partition {
    pub process: Process,
    /// None for all others.
    pub from: Option<Process>,
    pub until: u64,
}

#[derive(Debug)]
pub struct Net {
    pub partitions: Vec<Partition>,
    /// Processes that are cut off for good, each from one other or from all.
    pub severed: BTreeMap<Process, Option<Process>>,
    longest_delay: u64,
    last_arrival: BTreeMap<(Process, Process), u64>,
}

impl Net {
    pub fn new(rng: &mut Rng) -> Net {
        let longest_delay = *rng.pick(&[200 * US, 2 * MS, 10 * MS]);
        Net { partitions: Vec::new(), severed: BTreeMap::new(), longest_delay, last_arrival: BTreeMap::new() }
    }

    pub fn arrival(&mut self, now: u64, from: Process, to: Process, rng: &mut Rng) -> u64 {
        let cuts = |p: &Partition, a, b| p.process == a && p.from.is_none_or(|other| other == b);
        let between = self.partitions.iter().filter(|p| cuts(p, from, to) || cuts(p, to, from));
        let open_at = between.fold(now, |at, partition| at.max(partition.until));
        let longest = if rng.one_in(50) { 50 * MS } else { self.longest_delay };
        let last = self.last_arrival.entry((from, to)).or_default();
        *last = (open_at + rng.range(20 * US, longest)).max(*last);
        *last
    }

    /// True when no message between the two will ever arrive.
    pub fn is_severed(&self, a: Process, b: Process) -> bool {
        let cuts = |a, b| self.severed.get(&a).is_some_and(|from| from.is_none_or(|other| other == b));
        cuts(a, b) || cuts(b, a)
    }

    /// When the last partition ends.
    pub fn healed_at(&self) -> u64 {
        self.partitions.iter().map(|partition| partition.until).max().unwrap_or(0)
    }
}
