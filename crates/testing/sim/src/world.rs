//! [`World`]: all processes, the network and the clock of one run, on one thread.
//!
//! Invariants: everything random comes from the seed; events of one moment run in an order that the seed
//! draws; nothing depends on addresses in memory, threads or the real clock.

use crate::client::Client;
use crate::clock::{MS, SEC, US};
use crate::cruel::Cruelty;
use crate::mon::MonNode;
use crate::nemesis::{Nemesis, Upgrade};
use crate::net::{Net, Node, Sid};
use crate::oracle::Oracle;
use crate::osd::OsdNode;
use crate::redundancy::Redundancy;
use crate::trace::Trace;
use crate::workload::Workload;
use levels::{Level, StorageLevel};
use objstore::CommitToken;
use rng::Rng;
use std::collections::BTreeMap;
use std::time::Duration;
use testkit::Agenda;
use types::{Fsid, Utime};

/// The clock at the start of a run, in seconds.
const EPOCH_SECS: u64 = 1_795_354_800;

/// How a run is made.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Print every event.
    pub trace: bool,
    /// Keep the last events for a report.
    pub keep: bool,
    /// A bug put in on purpose.
    pub inject: Option<Inject>,
    /// PGs split and merge in every run.
    pub resize: bool,
    /// Every run ends with an OSD that returns across a gap in the maps.
    pub long_absence: bool,
    /// Every run begins at format level 1.
    pub upgrade: bool,
    /// The pools are erasure coded.
    pub erasure: bool,
    /// On small disks, a client deletes thousands of absent objects after the faults.
    pub thin_image: bool,
    /// Faults last, an operator acts meanwhile, and bounds are small ([`crate::cruel`]).
    pub cruel: bool,
    /// No faults at all.
    pub healthy: bool,
    /// Only this kind of fault.
    pub only: Option<crate::nemesis::Kind>,
}

/// Bugs to put in on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inject {
    /// The shell reports transactions durable before the disk has synced them.
    AckBeforeSync,
    /// A split forgets which requests were answered, and what they changed.
    SplitForgetsRequests,
    /// A split forgets which objects a copy lacks.
    SplitForgetsMissing,
    /// A merge forgets which requests were answered.
    MergeForgetsRequests,
    /// A merge takes copies for whole that missed changes.
    MergeTrustsOldCopy,
    /// Primaries answer clients without leases.
    ServeWithoutLease,
    /// Scrubs judge objects that changed while they were read.
    ScrubIgnoresWrites,
    /// Repairs replace only the primary's copy.
    RepairSkipsMembers,
    /// New primaries do not wait until the leases of older ones have ended.
    NoWaitForLeases,
    /// Replicas show clients changes that some member may not have.
    ReplicaShowsUncommitted,
    /// Replicas answer clients without leases.
    ReplicaWithoutLease,
    /// New primaries wait for older primaries' leases, but not for those of replicas.
    NoWaitForReplicas,
    /// Primaries recover without waiting for their reservations.
    IgnoreReservations,
    /// A member keeps its slot for the primary when the interval ends.
    LeakReservation,
    /// An operation overtakes one of its object that waits for the disk.
    OvertakeFetch,
    /// A read of the fast path overtakes the writes that wait for its object.
    FastReadPassesQueue,
    /// Logs grow although their OSD is full.
    LogsIgnoreSpace,
    /// A bug of erasure coded pools. The run has such pools.
    Shards(pg::Planted),
    /// A safeguard of the OSDs is left out. Only cruel runs find that.
    Safeguard(pg::Planted),
    /// The same in the monitor.
    Mon(mon_core::Planted),
    /// A bug of the store.
    Store(store_core::Planted),
}

impl Inject {
    /// All of them, by name.
    pub const ALL: [(&'static str, Inject); 35] = [
        ("ack-before-sync", Inject::AckBeforeSync),
        ("split-forgets-requests", Inject::SplitForgetsRequests),
        ("split-forgets-missing", Inject::SplitForgetsMissing),
        ("merge-forgets-requests", Inject::MergeForgetsRequests),
        ("merge-trusts-old-copy", Inject::MergeTrustsOldCopy),
        ("serve-without-lease", Inject::ServeWithoutLease),
        ("repair-skips-members", Inject::RepairSkipsMembers),
        ("scrub-ignores-writes", Inject::ScrubIgnoresWrites),
        ("no-wait-for-leases", Inject::NoWaitForLeases),
        ("replica-shows-uncommitted", Inject::ReplicaShowsUncommitted),
        ("replica-without-lease", Inject::ReplicaWithoutLease),
        ("no-wait-for-replicas", Inject::NoWaitForReplicas),
        ("ignore-reservations", Inject::IgnoreReservations),
        ("leak-reservation", Inject::LeakReservation),
        ("overtake-fetch", Inject::OvertakeFetch),
        ("fast-read-passes-queue", Inject::FastReadPassesQueue),
        ("logs-ignore-space", Inject::LogsIgnoreSpace),
        ("no-undo", Inject::Shards(pg::Planted::NoUndo)),
        ("undo-dropped-early", Inject::Shards(pg::Planted::UndoDroppedEarly)),
        ("undo-forgets-data", Inject::Shards(pg::Planted::UndoForgetsData)),
        ("longest-shard-log-wins", Inject::Shards(pg::Planted::LongestShardLogWins)),
        ("delta-forgets-old-data", Inject::Shards(pg::Planted::DeltaForgetsOldData)),
        ("peered-counts-as-started", Inject::Safeguard(pg::Planted::PeeredCountsAsStarted)),
        ("lost-osd-vouches", Inject::Safeguard(pg::Planted::LostOsdVouches)),
        ("new-disk-vouches", Inject::Safeguard(pg::Planted::NewDiskVouches)),
        ("gap-counts-as-idle", Inject::Safeguard(pg::Planted::GapCountsAsIdle)),
        ("skips-kept-maps", Inject::Safeguard(pg::Planted::SkipsKeptMaps)),
        ("purges-while-unfound", Inject::Safeguard(pg::Planted::PurgesWhileUnfound)),
        ("waits-for-dead-stand-in", Inject::Safeguard(pg::Planted::WaitsForDeadStandIn)),
        ("drops-held-messages", Inject::Safeguard(pg::Planted::DropsHeldMessages)),
        ("shortest-shard-log-wins", Inject::Safeguard(pg::Planted::ShortestShardLogWins)),
        ("trim-without-primary", Inject::Mon(mon_core::Planted::TrimWithoutPrimary)),
        ("overwrite-shared-unit", Inject::Store(store_core::Planted::OverwriteSharedUnit)),
        ("stale-space-map", Inject::Store(store_core::Planted::StaleSpaceMap)),
        ("lose-references", Inject::Store(store_core::Planted::LoseReferences)),
    ];
}

/// What happens.
#[derive(Debug)]
pub enum Ev {
    /// A session's handshake ends.
    Handshake(Sid),
    /// The first message of a direction arrives.
    Arrive(Sid, usize),
    /// An end learns that its session is over.
    EndOf(Sid, usize),
    /// A lossy session breaks.
    Break(Sid),
    /// An OSD's timer.
    OsdTick(usize, u32),
    /// A step of disk work ends.
    OsdIo(usize, u32, usize),
    /// A read of an OSD's disk ends.
    OsdRead(usize, u32, store_core::ReadRequest),
    /// A worker of an OSD has compressed a write.
    OsdCompressed(usize, u32, store_core::CompressionDone),
    /// An OSD's process starts.
    OsdStart(usize),
    /// An OSD opens its session with the monitor.
    OsdMonLink(usize, u32),
    /// An OSD opens its session with the manager.
    OsdMgrLink(usize, u32),
    /// Injected: transactions are reported durable early.
    OsdEarly(usize, u32, Vec<CommitToken>),
    /// An OSD has a new cluster address.
    OsdRebound(usize, u32, types::EntityAddr),
    /// The monitor's timer.
    MonTick(u32),
    /// A proposal has become durable.
    MonCommit(u32, u64),
    /// The monitor's process starts.
    MonStart,
    /// A client opens its session with the monitor.
    ClientMonLink(usize),
    /// A client's timer.
    ClientTick(usize),
    /// A client makes its next request.
    ClientNext(usize),
    /// The operator changes a pool's number of PGs.
    Resize,
    /// The next fault.
    Fault,
    /// OSDs lose power.
    Ambush(Vec<usize>),
    /// A fault ends.
    Heal(crate::nemesis::Heal),
}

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
        let redundancy =
            Redundancy::new(seed, opts.erasure || matches!(opts.inject, Some(Inject::Shards(_))));
        let is_erasure = redundancy.profile.is_some();
        let spare_osds = u64::from(opts.cruel) + rng.below(if is_erasure { 2 } else { 4 });
        let osds = redundancy.size + spare_osds as usize;

        let is_ordinary = !opts.healthy && opts.only.is_none() && opts.inject.is_none() && !is_erasure;
        let upgrade = Upgrade::new(seed, is_ordinary, opts.upgrade);
        let level = if upgrade.enabled { StorageLevel::V1 } else { StorageLevel::NEWEST };

        let cruelty = Cruelty::new(seed, osds, level);
        let mut mon_options = nemesis.mon_options();
        if opts.cruel {
            mon_options.extend(cruelty.bounds.mon_options());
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
            mon: MonNode::new(seed, fsid, level, mon_options),
            clients: Vec::new(),
            oracle: Oracle::default(),
            work: Workload::new(seed, &opts, is_erasure),
            redundancy,
            upgrade,
            resizer: crate::resize::Resizer::new(seed, &opts),
            nemesis,
            rot: crate::rot::Rot::new(seed),
            cruelty,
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
            Ev::ClientMonLink(c) => self.link_client_mon(c),
            Ev::ClientTick(c) => self.on_client_tick(c),
            Ev::ClientNext(c) => self.on_client_next(c),
            Ev::Resize => self.on_resize(),
            Ev::Fault => self.on_fault(),
            Ev::Ambush(osds) => self.on_ambush(osds),
            Ev::Heal(h) => self.on_heal(h),
        }
    }

    /// True while the process lives in this incarnation.
    pub fn alive(&self, node: Node, inc: u32) -> bool {
        match node {
            Node::Mon => self.mon.core.is_some() && self.mon.inc == inc,
            Node::Osd(i) => self.osds[i].run.is_some() && self.osds[i].inc == inc,
            Node::Client(_) => true,
        }
    }

    /// True when nothing at all answers there.
    pub fn dark(&self, node: Node) -> bool {
        match node {
            Node::Osd(i) => self.osds[i].power_off,
            Node::Mon | Node::Client(_) => false,
        }
    }
}
