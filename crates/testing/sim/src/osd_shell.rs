//! The OSD's shell in the simulation: starts and ends processes, carries out effects, runs the disk.

use crate::clock::{MS, SEC, US};
use crate::cruel::Presence;
use crate::event::Ev;
use crate::net::{Chan, End, Listener, Node, Sid, address};
use crate::options::Inject;
use crate::osd::{LaneWork, OsdNode, OsdRun, TapStore};
use crate::twins::{Twins, is_twin};
use crate::world::World;
use messages::Message;
use objstore::{CommitToken, ObjectStore};
use osd_core::{
    LoadError, LogLevel, Net, OsdAddrs, OsdConfig, OsdCore, OsdEffect, OsdEvent, Peer, SessionId, Superblock,
};
use rng::Rng;
use std::collections::BTreeMap;
use std::time::Duration;
use store_core::simdev::SimDevice;
use store_core::{
    CompressionDone, DATA_BYTES_MIN, Dev, IoDone, IoStep, Lane, ReadRequest, Store, StoreConfig,
};
use types::{AddrVec, EntityAddr, EntityName, Epoch, Fsid, OsdId};

const JOURNAL_BYTES: u64 = 4 << 20;

impl OsdNode {
    /// A made store, not running.
    pub fn new(i: usize, cluster: Fsid, data_bytes: u64, rng: &mut Rng) -> OsdNode {
        let mut bytes = [0; 16];
        rng.fill(&mut bytes);
        let uuid = Fsid::from_random(bytes);
        let dev = SimDevice::new(data_bytes, JOURNAL_BYTES);
        dev.run(&store_core::mkfs(uuid, data_bytes, JOURNAL_BYTES)).result.expect("an empty device");
        dev.set_hit_rate([0, 128, 240, 256][rng.below(4) as usize]);

        let mut store = Store::open(Box::new(dev.clone()), store_config()).expect("a made store opens");
        let txn = Superblock::mkfs(cluster, uuid, OsdId(i as i32));
        store.queue(txn, CommitToken(1)).expect("an empty store has space");
        while let Some(batch) = store.poll_io() {
            let done = dev.run(&batch);
            store.handle_io_done(done);
        }

        OsdNode {
            dev,
            uuid,
            inc: 0,
            addrs: BTreeMap::new(),
            run: None,
            power_off: false,
            crash_in_steps: None,
            slow: 1,
            sync_delay: 0,
            read_delay: 0,
            presence: Presence::Present,
            deferred: Vec::new(),
        }
    }
}

/// Small bounds, so that checkpoints happen in short runs.
pub(crate) fn store_config() -> StoreConfig {
    StoreConfig {
        deferred_bytes_max: 512 << 10,
        dirty_bytes_max: 128 << 10,
        object_cache_bytes: 256 << 10,
        page_cache_bytes: 256 << 10,
        delta_bytes_max: 4 << 10,
        folds_max: 16,
        in_place_burst_secs: 5,
        recount: true,
        ..StoreConfig::default()
    }
}

/// The name under which an event's blocking reads are counted.
fn event_kind(event: &OsdEvent) -> &'static str {
    match event {
        OsdEvent::Message { net: Net::Public, .. } => "client message",
        OsdEvent::Message { net: Net::Cluster, .. } => "peer message",
        OsdEvent::MonMessage(_) => "monitor message",
        OsdEvent::Committed(_) => "commit",
        OsdEvent::Fetched(_) | OsdEvent::ExtentsRead(_) => "fetch",
        OsdEvent::Tick => "tick",
        _ => "other",
    }
}

impl World {
    pub(crate) fn has_hard_disk(&self, osd: usize) -> bool {
        (osd as u64 + self.seed).is_multiple_of(3)
    }

    /// Starts an OSD's process; nothing when it runs, or must stay away.
    pub fn start_osd(&mut self, i: usize) {
        if self.osds[i].run.is_some() || self.osds[i].presence != Presence::Present {
            return;
        }

        if let Err(e) = self.start_process(i) {
            let mut text = e.to_string();
            let mut cause: Option<&dyn std::error::Error> = std::error::Error::source(&e);
            while let Some(c) = cause {
                text += &format!(": {c}");
                cause = c.source();
            }
            self.fail(format!("osd.{i} does not load: {text}"));
        }
    }

    /// Starts a process on the node's disk. The error is the core's reason to refuse that disk.
    pub(crate) fn start_process(&mut self, i: usize) -> Result<(), LoadError> {
        let now = self.clock_of(Node::Osd(i));
        let mono = self.mono(i);
        let has_hard_disk = self.has_hard_disk(i);
        let node = &mut self.osds[i];
        node.power_off = false;
        node.inc += 1;
        let inc = node.inc;

        // What a killed process left in the system's cache is synced before it is believed.
        for dev in [Dev::Data, Dev::Journal, Dev::Db] {
            node.dev.step(&IoStep::Sync { dev }).expect("the device works");
        }

        let planted = if let Some(Inject::Store(bug)) = self.opts.inject { Some(bug) } else { None };
        let mut config = StoreConfig { planted, ..store_config() };

        // From its second start on, it has flash for its index.
        if has_hard_disk {
            config = StoreConfig { in_place_units_max: 16, ..config.on_hard_disk() };
            if inc > 1 {
                node.dev.grow_db(DATA_BYTES_MIN);
            }
        }

        // Every other OSD finds the clients' overwrites too fast to write them in place.
        if i % 2 == 1 {
            config.in_place_units_per_sec = 2;
        }

        // A clone copies the units that are still in memory. That would blur the check of recovered space.
        if self.opts.cruel && self.cruelty.has_image() {
            config.big_write_bytes = 8 << 10;
        }

        let store = match Store::open(Box::new(node.dev.clone()), config) {
            Ok(s) => s,
            Err(e) => {
                self.fail(format!("osd.{i}: the store does not open after a crash: {e}"));
                return Ok(());
            }
        };
        let tap = self.opts.inject == Some(Inject::AckBeforeSync);
        let mut store =
            TapStore { store, queued: Vec::new(), tap, free_permille: None, times: Default::default() };

        let mut addrs: BTreeMap<Net, EntityAddr> = BTreeMap::new();
        for net in [Net::Public, Net::Cluster, Net::HbBack, Net::HbFront] {
            let slot = (i % self.outages.osds_per_host) as u16;
            let port = 6800 + slot * 8000 + (inc as u16 % 1000) * 8 + net as u16;
            let addr = address(Node::Osd(self.host_of(i)), inc, port);
            addrs.insert(net, addr);
            let end = End { node: Node::Osd(i), inc };
            self.net.book.insert(addr, Listener { end, chan: Chan::Osd(net) });
        }

        self.osds[i].addrs = addrs.clone();
        let at = |net: Net| AddrVec(vec![addrs[&net]]);
        let mut cfg = OsdConfig::new(self.osd_id(i));
        cfg.fsid = self.fsid;
        if !self.opts.outages {
            cfg.heartbeat = self.nemesis.hb_config();
        }

        cfg.beacon_interval = Duration::from_secs(60);
        cfg.pg = self.nemesis.pg_config();
        cfg.pacing = self.pacing();
        cfg.fairness = self.fairness();
        cfg.scrub = crate::scrubs::config(self.seed);
        if self.opts.cruel {
            self.cruelty.bounds.apply(&mut cfg);
        }
        cfg.pg.planted = match self.opts.inject {
            Some(Inject::SplitForgetsRequests) => Some(pg::Planted::SplitForgetsRequests),
            Some(Inject::SplitForgetsMissing) => Some(pg::Planted::SplitForgetsMissing),
            Some(Inject::MergeForgetsRequests) => Some(pg::Planted::MergeForgetsRequests),
            Some(Inject::MergeTrustsOldCopy) => Some(pg::Planted::MergeTrustsOldCopy),
            Some(Inject::ServeWithoutLease) => Some(pg::Planted::ServeWithoutLease),
            Some(Inject::RepairSkipsMembers) => Some(pg::Planted::RepairSkipsMembers),
            Some(Inject::ScrubIgnoresWrites) => Some(pg::Planted::ScrubIgnoresWrites),
            Some(Inject::NoWaitForLeases) => Some(pg::Planted::NoWaitForLeases),
            Some(Inject::ReplicaShowsUncommitted) => Some(pg::Planted::ReplicaShowsUncommitted),
            Some(Inject::ReplicaWithoutLease) => Some(pg::Planted::ReplicaWithoutLease),
            Some(Inject::NoWaitForReplicas) => Some(pg::Planted::NoWaitForReplicas),
            Some(Inject::IgnoreReservations) => Some(pg::Planted::IgnoreReservations),
            Some(Inject::LeakReservation) => Some(pg::Planted::LeakReservation),
            Some(Inject::OvertakeFetch) => Some(pg::Planted::OvertakeFetch),
            Some(Inject::FastReadPassesQueue) => Some(pg::Planted::FastReadPassesQueue),
            Some(Inject::LogsIgnoreSpace) => Some(pg::Planted::LogsIgnoreSpace),
            Some(Inject::Shards(bug) | Inject::Ranges(bug) | Inject::Safeguard(bug)) => Some(bug),
            Some(Inject::AckBeforeSync | Inject::Identity(_) | Inject::Mon(_) | Inject::Store(_)) | None => {
                None
            }
        };
        if let Some(Inject::Identity(bug)) = self.opts.inject {
            cfg.planted = Some(bug);
        }

        let mut rng = Rng::stream(self.rng.next_u64(), 7);
        let random = Box::new(move || rng.next_u64());
        let mut core = OsdCore::load(cfg, (now, mono), random, &mut store)?;
        core.set_addrs(OsdAddrs {
            public: at(Net::Public),
            cluster: at(Net::Cluster),
            hb_back: at(Net::HbBack),
            hb_front: at(Net::HbFront),
        });

        self.trace.line(self.now, || format!("osd.{i} starts (incarnation {inc})"));
        self.osds[i].run = Some(OsdRun {
            core,
            store,
            lanes: [LaneWork::default(), LaneWork::default()],
            conns: BTreeMap::new(),
            mon: None,
            mgr: None,
            wake_at: self.now,
            store_ticked_at: self.now,
            twins: Twins::default(),
        });

        self.kick_disk(i);
        self.after(MS, Ev::OsdMonLink(i, inc));
        self.after(MS, Ev::OsdTick(i, inc));
        Ok(())
    }

    /// Ends an OSD's process. With `power` the disk forgets what it had not synced.
    pub fn crash_osd(&mut self, i: usize, power: bool) {
        let inc = self.osds[i].inc;
        let crash_seed = self.rng.next_u64();
        self.note_crash(i);

        let node = &mut self.osds[i];
        if node.run.take().is_none() {
            return;
        }

        if power {
            node.dev.crash(&mut Rng::new(crash_seed));
            node.power_off = true;
        }
        self.trace.line(self.now, || format!("osd.{i} crashes{}", if power { ", power lost" } else { "" }));
        self.process_gone(Node::Osd(i), inc, power);
    }

    /// Gives the core one event and carries out what it wants.
    pub fn osd_event(&mut self, i: usize, event: OsdEvent) {
        let now = (self.clock_of(Node::Osd(i)), self.mono(i));
        let Some(run) = self.osds[i].run.as_mut() else { return };
        let mut effects = Vec::new();
        let level = run.store.level();
        let epoch = run.core.map().epoch;
        let kind = event_kind(&event);
        let before = run.store.store.counters().blocking_reads;
        let old_counts = *run.core.op_counters();
        run.core.handle(now, event, &mut run.store, &mut effects);

        let counts = run.core.op_counters();
        self.stats.fast_reads += counts.fast_reads - old_counts.fast_reads;
        self.stats.recoveries += counts.recovery_ops - old_counts.recovery_ops;
        self.stats.partial_recoveries += counts.partial_recovery_ops - old_counts.partial_recovery_ops;

        let blocked = run.store.store.counters().blocking_reads - before;
        if run.store.level() != level {
            self.store_raised(i);
        }

        if blocked > 0 {
            *self.stats.blocking_reads.entry(kind).or_default() += blocked;
            self.trace.line(self.now, || format!("osd.{i} blocks for {blocked} reads: {kind}"));
        }

        for e in effects {
            self.osd_effect(i, e);
        }

        self.check_no_map_skipped(i, epoch);
        self.check_map_is_the_monitors(i, epoch);
        self.check_reservations(i);
        self.early_commits(i);
        self.kick_disk(i);
    }

    fn osd_effect(&mut self, i: usize, effect: OsdEffect) {
        let inc = self.osds[i].inc;
        let Some(run) = self.osds[i].run.as_mut() else { return };
        match effect {
            OsdEffect::Send { session, msg } => {
                let sid = session.0;
                match run.twins.compare(sid, &msg, self.now) {
                    Ok(is_compared) => self.stats.twins_compared += u64::from(is_compared),
                    Err(difference) => self.fail(format!("osd.{i}: {difference}")),
                }
                if is_twin(&msg) {
                    return;
                }

                let end = self.end_of(sid, Node::Osd(i));
                self.send(sid, end, msg);
            }
            OsdEffect::SendOsd { osd, net, addrs, msg } => self.osd_send_osd(i, osd, net, addrs, msg),
            OsdEffect::MarkDown { net, addrs } => {
                run.conns.retain(|(_, n), (a, _)| *n != net || *a != addrs);
                if let Some(a) = addrs.0.first() {
                    self.mark_down(Node::Osd(i), net, *a);
                }
            }
            OsdEffect::Rebind => self.rebind_osd(i),
            OsdEffect::SendMon(msg) => {
                if let Some(sid) = run.mon {
                    self.send(sid, 0, msg);
                }
            }
            OsdEffect::ConnectMgr(addrs) => {
                let old = run.mgr.take();
                run.mgr = addrs.map(|a| (a, None));
                if let Some((_, Some(sid))) = old {
                    self.leave(sid, 0);
                }
                self.after(MS, Ev::OsdMgrLink(i, inc));
            }
            OsdEffect::SendMgr(msg) => {
                if let Some((_, Some(sid))) = run.mgr {
                    self.send(sid, 0, msg);
                }
            }
            OsdEffect::Close { session } => {
                let end = self.end_of(session.0, Node::Osd(i));
                self.leave(session.0, end);
            }
            OsdEffect::RequireFeatures(_) | OsdEffect::CommandReply { .. } | OsdEffect::Dropped { .. } => {}
            // There is no process round a simulated OSD.
            OsdEffect::Config(_) | OsdEffect::Tell { .. } => {}
            OsdEffect::WakeIn(after) => {
                let at = self.now + (after.as_nanos() as u64).max(MS);
                if at < run.wake_at || run.wake_at <= self.now {
                    run.wake_at = at;
                    self.after(at - self.now, Ev::OsdTick(i, inc));
                }
            }
            OsdEffect::Log { level, text } => {
                let tag = match level {
                    LogLevel::Error => "ERROR ",
                    LogLevel::Warn => "WARN ",
                    LogLevel::Info | LogLevel::Debug => "",
                };
                self.trace.line(self.now, || format!("osd.{i}: {tag}{text}"));
                self.check_scrub_line(i, &text);
                if text.contains("does not lead to its checksum") && !self.cruelty.has_old_monitor {
                    self.fail(format!("osd.{i}: {text}"));
                }
            }
            OsdEffect::Stop { reason, failed } => {
                let is_clone = i == self.cruelty.clone.node;
                if failed && !is_clone && !self.cruelty.has_old_monitor {
                    self.fail(format!("osd.{i} stopped itself: {reason}"));
                }
                self.trace.line(self.now, || format!("osd.{i} stops: {reason}"));
                self.crash_osd(i, false);

                if !is_clone {
                    let wait = self.rng.range(SEC, 5 * SEC);
                    self.after(wait, Ev::OsdStart(i));
                }
            }
        }
    }

    /// A new cluster address; all sessions on the old one end.
    fn rebind_osd(&mut self, i: usize) {
        let me = Node::Osd(i);
        let inc = self.osds[i].inc;
        for sid in self.net.of(me) {
            let Some(s) = self.net.sessions.get(&sid) else { continue };
            if s.chan == Chan::Osd(Net::Cluster) {
                let end = usize::from(s.ends[0].node != me);
                self.leave(sid, end);
            }
        }

        let Some(run) = self.osds[i].run.as_mut() else { return };
        run.conns.retain(|(_, net), _| *net != Net::Cluster);
        let Some(addr) = self.osds[i].addrs.get_mut(&Net::Cluster) else { return };
        self.net.book.remove(addr);
        addr.nonce += 1000;

        let addr = *addr;
        let end = End { node: me, inc };
        self.net.book.insert(addr, Listener { end, chan: Chan::Osd(Net::Cluster) });
        self.after(1, Ev::OsdRebound(i, inc, addr));
    }

    pub(crate) fn on_osd_rebound(&mut self, i: usize, inc: u32, addr: EntityAddr) {
        if self.alive(Node::Osd(i), inc) {
            self.osd_event(i, OsdEvent::Rebound(AddrVec(vec![addr])));
        }
    }

    fn end_of(&self, sid: Sid, node: Node) -> usize {
        self.net.sessions.get(&sid).map_or(0, |s| usize::from(s.ends[0].node != node))
    }

    fn osd_send_osd(&mut self, i: usize, osd: OsdId, net: Net, addrs: AddrVec, msg: Message) {
        let inc = self.osds[i].inc;
        let Some(run) = self.osds[i].run.as_mut() else { return };
        let known = run.conns.get(&(osd, net)).filter(|(a, _)| *a == addrs).map(|(_, sid)| *sid);
        let live = known.filter(|sid| self.net.sessions.get(sid).is_some_and(|s| !s.ended[0]));
        let sid = match live {
            Some(sid) => sid,
            None => {
                let Some(target) = addrs.0.first().copied() else { return };
                let Some(sid) = self.connect(End { node: Node::Osd(i), inc }, target) else { return };
                if let Some(run) = self.osds[i].run.as_mut() {
                    run.conns.insert((osd, net), (addrs, sid));
                }
                sid
            }
        };
        self.send(sid, 0, msg);
    }

    pub(crate) fn link_osd_mon(&mut self, i: usize, inc: u32) {
        if !self.alive(Node::Osd(i), inc) {
            return;
        }

        let target = self.mon.draw_address();
        let sid = self.connect(End { node: Node::Osd(i), inc }, target);
        if let Some(run) = self.osds[i].run.as_mut() {
            run.mon = sid;
        }
    }

    pub(crate) fn link_osd_mgr(&mut self, i: usize, inc: u32) {
        if !self.alive(Node::Osd(i), inc) {
            return;
        }
        let Some((addrs, None)) = self.osds[i].run.as_ref().and_then(|r| r.mgr.clone()) else { return };
        let Some(target) = addrs.0.first().copied() else { return };
        let sid = self.connect(End { node: Node::Osd(i), inc }, target);
        if let Some((_, s)) = self.osds[i].run.as_mut().and_then(|r| r.mgr.as_mut()) {
            *s = sid;
        }
    }

    pub(crate) fn osd_accepted(&mut self, i: usize, sid: Sid, from: Node, chan: Chan) {
        let Chan::Osd(net) = chan else { return };
        let (name, addr) = match from {
            Node::Osd(o) => {
                let inc = self.osds[o].inc;
                (EntityName::osd(self.osd_id(o)), address(from, inc, 0))
            }
            Node::Client(c) => (EntityName::client(self.clients[c].gid), address(from, 1, 0)),
            Node::Mon => return,
        };

        let peer = Peer {
            name,
            entity: if matches!(from, Node::Client(_)) {
                "client.admin".to_owned()
            } else {
                name.to_string()
            },
            addr,
            features: types::features::SUPPORTED,
            allow_all: true,
            caps: String::new(),
        };
        self.osd_event(i, OsdEvent::Opened { session: SessionId(sid), net, peer: Box::new(peer) });
    }

    pub(crate) fn osd_message(&mut self, i: usize, sid: Sid, chan: Chan, mut msg: Message) {
        let net = match chan {
            Chan::Mon => return self.osd_event(i, OsdEvent::MonMessage(msg)),
            Chan::Mgr => return self.osd_event(i, OsdEvent::MgrMessage(msg)),
            Chan::Osd(net) => net,
        };

        let twin = self.osds[i].run.as_mut().and_then(|run| run.twins.make(sid, &msg, self.now));

        // A frame brings the checksum of its data, unless its session is encrypted, as each third one is.
        let crc = !crc32c::crc32c(&msg.data);
        assert!(msg.data_crc.is_none_or(|known| known == crc), "a message leaves with a wrong checksum");
        msg.data_crc = (!msg.data.is_empty() && !sid.is_multiple_of(3)).then_some(crc);

        let session = SessionId(sid);
        self.osd_event(i, OsdEvent::Message { session, net, msg });
        let Some(twin) = twin else { return };

        let tid = twin.header.tid;
        self.osd_event(i, OsdEvent::Message { session, net, msg: twin });
        if let Some(run) = self.osds[i].run.as_mut().filter(|run| run.core.holds_requests(session)) {
            // Another client's write may start between the two.
            run.twins.forget(sid, tid);
        }
    }

    pub(crate) fn osd_session_ended(&mut self, i: usize, sid: Sid, chan: Chan, end: usize) {
        let inc = self.osds[i].inc;
        let wait = self.rng.range(50 * MS, 2 * SEC);
        let Some(run) = self.osds[i].run.as_mut() else { return };
        match chan {
            Chan::Mon => {
                if run.mon == Some(sid) {
                    run.mon = None;
                    self.after(wait, Ev::OsdMonLink(i, inc));
                    self.osd_event(i, OsdEvent::MonClosed);
                }
            }
            Chan::Mgr => {
                if let Some((_, s)) = &mut run.mgr
                    && *s == Some(sid)
                {
                    *s = None;
                    self.after(wait, Ev::OsdMgrLink(i, inc));
                    self.osd_event(i, OsdEvent::MgrClosed);
                }
            }
            Chan::Osd(_) => {
                if end == 0 {
                    run.conns.retain(|_, (_, s)| *s != sid);
                }
                self.osd_event(i, OsdEvent::Closed { session: SessionId(sid) });
            }
        }
    }

    pub(crate) fn on_osd_tick(&mut self, i: usize, inc: u32) {
        if !self.alive(Node::Osd(i), inc) {
            return;
        }

        let now = self.now;
        let Some(run) = self.osds[i].run.as_mut() else { return };
        if now < run.wake_at {
            // A later timer replaced this one.
            return;
        }

        if now / SEC != run.store_ticked_at / SEC {
            run.store_ticked_at = now;
            run.store.store.tick();
            run.store.store.trim();
        }

        self.note_delivered_pings(i);
        // A simulated thread takes no time.
        self.osd_event(i, OsdEvent::ThreadTimes(Default::default()));
        self.osd_event(i, OsdEvent::Tick);
        if let Some(run) = self.osds[i].run.as_mut()
            && run.wake_at <= now
        {
            run.wake_at = now + SEC;
            self.after(SEC, Ev::OsdTick(i, inc));
        }
    }

    fn note_delivered_pings(&mut self, i: usize) {
        let Some(run) = &self.osds[i].run else { return };
        let mut pings = run.core.undelivered_pings();
        pings.retain(|peer| run.conns.get(peer).is_some_and(|(_, sid)| self.is_delivered(*sid)));
        for (osd, net) in pings {
            self.osd_event(i, OsdEvent::PingsDelivered { osd, net });
        }
    }

    /// The injected bug: everything queued is reported durable at once.
    fn early_commits(&mut self, i: usize) {
        if self.opts.inject != Some(Inject::AckBeforeSync) {
            return;
        }

        let inc = self.osds[i].inc;
        let Some(run) = self.osds[i].run.as_mut() else { return };
        let tokens = std::mem::take(&mut run.store.queued);
        if !tokens.is_empty() {
            self.after(1, Ev::OsdEarly(i, inc, tokens));
        }
    }

    pub(crate) fn on_osd_early(&mut self, i: usize, inc: u32, tokens: Vec<CommitToken>) {
        for t in tokens {
            if self.alive(Node::Osd(i), inc) {
                self.osd_event(i, OsdEvent::Committed(vec![t]));
            }
        }
    }

    /// Hands new disk work to the lanes and starts those that rest.
    fn kick_disk(&mut self, i: usize) {
        let Some(run) = self.osds[i].run.as_mut() else { return };
        while let Some(batch) = run.store.store.poll_io() {
            let lane = usize::from(batch.lane == Lane::Background);
            run.lanes[lane].queue.push_back(batch);
        }

        let reads: Vec<ReadRequest> = std::iter::from_fn(|| run.store.store.poll_read()).collect();
        let jobs: Vec<_> = std::iter::from_fn(|| run.store.store.poll_compression()).collect();
        for job in jobs {
            let cost = 50 * US + self.rng.below(20 * MS);
            self.after(cost, Ev::OsdCompressed(i, self.osds[i].inc, job.run()));
        }

        for request in reads {
            // Now and then a sector is slow.
            let most = if self.rng.below(200) == 0 { 300 * MS } else { 2 * MS };
            let cost = (50 * US + self.rng.below(most)) * self.osds[i].slow.min(10);
            let cost = cost + self.osds[i].read_delay;
            if let Some(run) = &mut self.osds[i].run {
                run.store.times.read.note(cost);
                run.store.times.bytes += request.len as u64;
            }
            self.after(cost, Ev::OsdRead(i, self.osds[i].inc, request));
        }

        for lane in 0..2 {
            self.start_step(i, lane);
        }
    }

    pub(crate) fn on_osd_read(&mut self, i: usize, inc: u32, request: ReadRequest) {
        if !self.alive(Node::Osd(i), inc) {
            return;
        }

        let node = &mut self.osds[i];
        let Some(run) = node.run.as_mut() else { return };
        run.store.store.handle_read_done(node.dev.read(&request));

        let extents = run.store.store.take_extent_reads();
        if !extents.is_empty() {
            self.osd_event(i, OsdEvent::ExtentsRead(extents));
        }
        self.report_fetched(i);
        self.kick_disk(i);
    }

    pub(crate) fn on_osd_compressed(&mut self, i: usize, inc: u32, done: CompressionDone) {
        if !self.alive(Node::Osd(i), inc) {
            return;
        }

        let Some(run) = self.osds[i].run.as_mut() else { return };
        run.store.store.handle_compression_done(done);
        self.report_fetched(i);
        self.kick_disk(i);
    }

    /// Fetches end with a read, a compression or a checkpoint.
    fn report_fetched(&mut self, i: usize) {
        let Some(run) = self.osds[i].run.as_mut() else { return };
        let colls: Vec<_> = std::iter::from_fn(|| run.store.store.poll_fetched()).collect();
        if !colls.is_empty() {
            self.osd_event(i, OsdEvent::Fetched(colls));
        }
    }

    fn start_step(&mut self, i: usize, lane: usize) {
        let node = &mut self.osds[i];
        let inc = node.inc;
        let slow = node.slow;
        let Some(run) = node.run.as_mut() else { return };
        let work = &mut run.lanes[lane];
        let Some(batch) = work.queue.front().filter(|_| !work.busy) else { return };
        let cost = match batch.steps.get(work.step) {
            Some(IoStep::Write { bufs, .. }) => {
                10 * US + bufs.iter().map(|b| b.len() as u64).sum::<u64>() + self.rng.below(50 * US)
            }
            Some(IoStep::Sync { .. }) => 100 * US + self.rng.below(2 * MS) + node.sync_delay,
            Some(IoStep::Discard { .. }) | None => US,
        };

        work.busy = true;
        work.took += cost * slow;
        self.after(cost * slow, Ev::OsdIo(i, inc, lane));
    }

    pub(crate) fn on_osd_io(&mut self, i: usize, inc: u32, lane: usize) {
        if !self.alive(Node::Osd(i), inc) {
            return;
        }
        if let Some(left) = self.osds[i].crash_in_steps {
            self.osds[i].crash_in_steps = left.checked_sub(1);
            if left == 0 && self.nemesis.running {
                return self.crash_for_a_while(i, true);
            }
        }

        let node = &mut self.osds[i];
        let Some(run) = node.run.as_mut() else { return };
        let work = &mut run.lanes[lane];
        work.busy = false;

        let Some(batch) = work.queue.front() else { return };
        if let Some(step) = batch.steps.get(work.step) {
            if let Err(e) = node.dev.step(step) {
                return self.fail(format!("osd.{i}: {e}"));
            }
            work.step += 1;
        }

        if work.step >= batch.steps.len() {
            let id = batch.id;
            let took = std::mem::take(&mut work.took);
            if batch.lane == Lane::Commit {
                run.store.times.journal.note(took);
                run.store.times.bytes += batch.bytes();
            }
            work.queue.pop_front();
            work.step = 0;
            run.store.store.handle_io_done(IoDone { id, result: Ok(()) });
            self.trace.mix(self.now, 6, i as u64, id);

            let mut tokens = Vec::new();
            while let Some(t) = run.store.store.poll_commit() {
                tokens.push(t);
            }

            if !tokens.is_empty() && self.opts.inject != Some(Inject::AckBeforeSync) {
                self.osd_event(i, OsdEvent::Committed(tokens));
            }
            self.report_fetched(i);
        }

        self.kick_disk(i);
    }

    /// Epoch of the newest map that any OSD has.
    pub fn newest_epoch(&self) -> Epoch {
        self.osds.iter().filter_map(|o| o.run.as_ref()).map(|r| r.core.map().epoch).max().unwrap_or_default()
    }
}
