//! [`World`]: all processes, the network and the clock of one run, on one thread.
//!
//! Invariants: everything random comes from the seed; events of one moment run in an order that the seed
//! draws; nothing depends on addresses in memory, threads or the real clock.

use crate::client::Client;
use crate::clock::{MS, SEC, US};
use crate::cruel::Cruelty;
use crate::event::Ev;
use crate::mon::MonNode;
use crate::monitors::state::Monitors;
use crate::nemesis::{Nemesis, Upgrade};
use crate::net::{Net, Node};
use crate::options::{Inject, Options};
use crate::oracle::Oracle;
use crate::osd::OsdNode;
use crate::outages::state::Outages;
use crate::redundancy::Redundancy;
use crate::trace::Trace;
use crate::workload::Workload;
use levels::{Level, StorageLevel};
use rng::Rng;
use std::collections::BTreeMap;
use std::time::Duration;
use testkit::Agenda;
use types::{Fsid, OsdId, Utime};

/// The clock at the start of a run, in seconds.
const EPOCH_SECS: u64 = 1_795_354_800;

/// Counters of a run.
#[derive(Clone, Debug, Default)]
pub struct Stats {
    /// Requests answered to clients.
    pub ops: u64,
    /// Of them reads.
    pub reads: u64,
    /// Of them answered by a replica.
    pub replica_reads: u64,
    /// Replies of the OSDs' fast path.
    pub fast_reads: u64,
    /// Plain reads whose reply was compared with that of the general path.
    pub twins_compared: u64,
    /// Scrubs that found nothing.
    pub scrubs: u64,
    /// Copies that were repaired.
    pub repairs: u64,
    /// Transfers of objects that have begun.
    pub recoveries: u64,
    /// Of them with only the changed ranges.
    pub partial_recoveries: u64,
    /// Requests sent again.
    pub resends: u64,
    /// Messages delivered.
    pub messages: u64,
    /// Faults by kind.
    pub faults: BTreeMap<&'static str, u64>,
    /// Reads for which an OSD's thread waited after its start, by the kind of event.
    pub blocking_reads: BTreeMap<&'static str, u64>,
    /// Blobs that the OSDs' last processes have stored.
    pub blobs: u64,
    /// Long writes that these compressed without a worker.
    pub blocking_compressions: u64,
    /// Newest map.
    pub epochs: u64,
    /// The longest time that a request has taken, by outage.
    pub longest_waits: BTreeMap<&'static str, u64>,
    /// Objects compared between replicas.
    pub objects_compared: u64,
}

pub struct World {
    /// How the run is made.
    pub opts: Options,
    pub seed: u64,
    /// Nanoseconds since the start.
    pub now: u64,
    /// Random numbers for everything but the faults and the workload.
    pub rng: Rng,
    agenda: Agenda<Ev>,
    /// What happened.
    pub trace: Trace,
    pub net: Net,
    pub osds: Vec<OsdNode>,
    pub mon: MonNode,
    pub clients: Vec<Client>,
    /// What clients may see.
    pub oracle: Oracle,
    /// What clients do.
    pub work: Workload,
    /// How the pools keep their data.
    pub redundancy: Redundancy,
    /// How pools grow and shrink.
    pub resizer: crate::resize::Resizer,
    /// The format level.
    pub upgrade: Upgrade,
    /// What goes wrong.
    pub nemesis: Nemesis,
    /// Bits that have flipped.
    pub rot: crate::rot::Rot,
    /// The faults that last.
    pub cruelty: Cruelty,
    pub outages: Outages,
    /// Wall clocks that stand still, and what they show.
    pub stalled_clocks: BTreeMap<Node, Utime>,
    /// Counters.
    pub stats: Stats,
    pub fsid: Fsid,
    /// What was violated.
    pub violation: Option<String>,
}

impl World {
    /// A cluster that has not started, drawn from the seed.
    pub fn new(seed: u64, opts: Options) -> World {
        let mut rng = Rng::stream(seed, 1);
        let nemesis = Nemesis::new(seed, &opts);
        let mut net = Net::default();
        net.delay = *rng.pick(&[(30 * US, 100 * US), (50 * US, 500 * US), (200 * US, 3 * MS)]);
        net.spike_permille = *rng.pick(&[0, 1, 5, 20]);

        let mut fsid = [0; 16];
        rng.fill(&mut fsid);
        let fsid = Fsid::from_random(fsid);
        let is_erasure = opts.erasure || matches!(opts.inject, Some(Inject::Shards(_)));
        let is_pair = opts.outages && !is_erasure && seed.is_multiple_of(5);
        let redundancy = if is_pair { Redundancy::PAIR } else { Redundancy::new(seed, is_erasure) };
        let spare_osds = u64::from(opts.cruel) + rng.below(if is_erasure { 2 } else { 4 });
        let mut outages = Outages::new(seed, &opts);
        if opts.limping && is_pair {
            // It takes two peers to find an OSD slow.
            outages.spare_hosts = 1;
        }
        let osds = match opts.outages {
            true => (redundancy.size + outages.spare_hosts) * outages.osds_per_host,
            false => redundancy.size + spare_osds as usize,
        };

        let is_ordinary = !opts.healthy && opts.only.is_none() && opts.inject.is_none() && !is_erasure;
        let upgrade = Upgrade::new(seed, is_ordinary && !opts.outages && !opts.three_monitors, opts.upgrade);
        let level = if upgrade.enabled { StorageLevel::V1 } else { StorageLevel::NEWEST };

        // A monitor that stays away would hold an upgrade back, and planted bugs keep their seeds.
        let may_have_three = opts.cruel && !upgrade.enabled && opts.inject.is_none();
        let has_three_monitors = opts.three_monitors || (may_have_three && Monitors::are_drawn(seed));

        let cruelty = Cruelty::new(seed, osds, level);
        let mut mon_options = if opts.outages { Outages::mon_options() } else { nemesis.mon_options() };
        if opts.cruel {
            mon_options.extend(cruelty.bounds.mon_options());
        }
        if opts.limping || (!opts.outages && seed.is_multiple_of(2)) {
            mon_options.extend(crate::limp_timers::mon_options(seed, opts.limping));
        }

        let trace = Trace::new(opts.trace, opts.keep);
        World {
            seed,
            now: 0,
            agenda: Agenda::default(),
            trace,
            net,
            osds: (0..osds)
                .map(|i| OsdNode::new(i, fsid, crate::tight::disk_bytes(seed, &opts, i), &mut rng))
                .collect(),
            mon: MonNode::new(seed, fsid, level, mon_options, has_three_monitors),
            clients: Vec::new(),
            oracle: Oracle::default(),
            work: Workload::new(seed, &opts, is_erasure),
            redundancy,
            upgrade,
            resizer: crate::resize::Resizer::new(seed, &opts),
            nemesis,
            rot: crate::rot::Rot::new(seed),
            cruelty,
            outages,
            stalled_clocks: BTreeMap::new(),
            stats: Stats::default(),
            fsid,
            violation: None,
            rng,
            opts,
        }
    }

    pub(crate) fn disk_bytes(&self, osd: usize) -> u64 {
        crate::tight::disk_bytes(self.seed, &self.opts, osd)
    }

    /// The clock as processes see it.
    pub fn utime(&self) -> Utime {
        Utime::from_nanos(EPOCH_SECS * SEC + self.now)
    }

    /// The same for one process, whose clock may stand still.
    pub fn clock_of(&self, node: Node) -> Utime {
        self.stalled_clocks.get(&node).copied().unwrap_or(self.utime())
    }

    /// The monotonic clock of an OSD's host. Hosts were not started together, and their clocks do not run
    /// alike.
    pub fn mono(&self, osd: usize) -> Duration {
        let i = osd as u64;
        let drift = self.now / 1000;
        let at = if i.is_multiple_of(2) { self.now + drift } else { self.now - drift };
        Duration::from_nanos(at + (i + 1) * 1000 * SEC)
    }

    /// Lets `ev` happen after a while.
    pub fn after(&mut self, wait: u64, ev: Ev) {
        self.agenda.add_with_tie(self.now + wait, self.rng.next_u64(), ev);
    }

    /// The first violation counts.
    pub fn fail(&mut self, what: String) {
        self.trace.line(self.now, || format!("VIOLATION {what}"));
        self.violation.get_or_insert(what);
    }

    /// Runs until `until` answers true or `deadline`; false when the deadline came first.
    pub fn run_until(&mut self, deadline: u64, mut until: impl FnMut(&mut World) -> bool) -> bool {
        let mut checked_at = self.now;
        loop {
            if self.violation.is_some() {
                return false;
            }
            if self.now >= checked_at + 100 * MS {
                checked_at = self.now;
                if until(self) {
                    return true;
                }
            }

            let Some((at, ev)) = self.agenda.next_until(deadline) else {
                self.now = self.now.max(deadline);
                return until(self);
            };
            self.now = at;
            if let Some(ev) = self.defer_if_hung(ev) {
                self.happen(ev);
            }
        }
    }

    fn happen(&mut self, ev: Ev) {
        match ev {
            Ev::Handshake(sid) => self.on_handshake(sid),
            Ev::Arrive(sid, dir) => self.on_arrive(sid, dir),
            Ev::EndOf(sid, end) => self.on_end(sid, end),
            Ev::Break(sid) => self.break_session(sid),
            Ev::OsdTick(i, inc) => self.on_osd_tick(i, inc),
            Ev::OsdCompressed(i, inc, done) => self.on_osd_compressed(i, inc, done),
            Ev::OsdRead(i, inc, request) => self.on_osd_read(i, inc, request),
            Ev::OsdIo(i, inc, lane) => self.on_osd_io(i, inc, lane),
            Ev::OsdStart(i) => self.start_osd(i),
            Ev::OsdMonLink(i, inc) => self.link_osd_mon(i, inc),
            Ev::OsdMgrLink(i, inc) => self.link_osd_mgr(i, inc),
            Ev::OsdEarly(i, inc, tokens) => self.on_osd_early(i, inc, tokens),
            Ev::OsdRebound(i, inc, addr) => self.on_osd_rebound(i, inc, addr),
            Ev::MonTick(inc) => self.on_mon_tick(inc),
            Ev::MonCommit(inc, version) => {
                self.on_mon_commit(inc, version);
                self.watch_resizes();
            }
            Ev::MonStart => self.start_mon(),
            Ev::Monitors(ev) => self.on_monitors(ev),
            Ev::ClientMonLink(c) => self.link_client_mon(c),
            Ev::ClientTick(c) => self.on_client_tick(c),
            Ev::ClientNext(c) => self.on_client_next(c),
            Ev::Resize => self.on_resize(),
            Ev::Fault => self.on_fault(),
            Ev::Ambush(osds) => self.on_ambush(osds),
            Ev::Heal(h) => self.on_heal(h),
        }
    }

    /// The id under which a node's process runs.
    pub(crate) fn osd_id(&self, node: usize) -> OsdId {
        let clone = &self.cruelty.clone;
        OsdId(if node == clone.node { clone.original } else { node } as i32)
    }

    /// True while the process lives in this incarnation.
    pub fn alive(&self, node: Node, inc: u32) -> bool {
        match node {
            Node::Mon => self.mon.core_of(inc).is_some(),
            Node::Osd(i) => self.osds.get(i).is_some_and(|osd| osd.run.is_some() && osd.inc == inc),
            Node::Client(_) => true,
        }
    }

    /// True when nothing at all answers there.
    pub fn dark(&self, node: Node) -> bool {
        match node {
            Node::Osd(i) => self.osds.get(i).is_some_and(|osd| osd.power_off),
            Node::Mon | Node::Client(_) => false,
        }
    }
}
