//! [`OsdCore`]: a whole OSD as one machine. This file holds its state and hands out events. The work is done
//! in `boot`, `maps`, `pgs`, `client_ops`, `peers`, `pings`, `reports` and `commands`.
//!
//! Invariants:
//! - Maps are taken in order, and are durable before any PG sees them.
//! - Every transaction of a PG is known by its token. Commits arrive in the order of the queue.
//! - A peer is believed only as far as its session has proven.

use crate::config::{OsdConfig, planted};
use crate::counters::{Declared, Window};
use crate::duplicate_state::Duplicates;
use crate::event::{LogLevel, Net, OsdEffect, OsdEvent, SessionId};
use crate::fair_queue::FairQueue;
use crate::heartbeat::Heartbeats;
use crate::mapstore::MapStore;
use crate::reach::Reach;
use crate::session::Session;
use crate::superblock::{LoadError, Superblock};
use crate::tracker::{OpCounters, OpTracker};
use denc::Features;
use levels::StorageLevel;
use messages::{MOsdMap, MOsdOp, Message, Payload};
use objstore::{CollId, CommitToken, Fetch, ObjectStore, ReadId, Times};
use pg::{ClientOp, Fullness, Leases, Pg};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use types::osdmap::OsdMap;
use types::{Epoch, OsdId, SpgId, Utime, known_crc};

/// How far the OSD is in joining the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Waits for a monitor and for maps.
    Preboot,
    /// Has sent `osd_boot`, waits for a map that shows it up.
    Booting {
        /// When it was said last.
        sent: Utime,
    },
    /// The map shows it up.
    Active,
    /// Has said goodbye, waits for a map that shows it down.
    Stopping {
        /// Since when.
        since: Utime,
    },
}

/// The part of the OSD that queued a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TokenOwner {
    /// New maps up to this epoch.
    Maps(Epoch),
    Bench,
    /// Nobody waits for it.
    Nobody,
    Pg(SpgId),
}

/// A client's request, decoded and not yet checked.
pub(crate) struct Request {
    pub session: SessionId,
    pub tid: u64,
    pub op: MOsdOp,
    /// When it came.
    pub since: Utime,
}

/// A client's message that waits for its turn.
pub(crate) enum Held {
    Request(Box<Request>),
    BackoffAck(SessionId, Box<Message>),
}

/// An op that waits for a newer map, or for its PG to exist.
pub(crate) struct WaitingOp {
    pub epoch: Epoch,
    pub pgid: SpgId,
    pub op: Arc<ClientOp>,
    /// When it came.
    pub since: Utime,
}

impl WaitingOp {
    /// False if it waits for its PG. That lasts as long as all the PG's copies are down.
    pub fn awaits_map(&self) -> bool {
        self.epoch > Epoch(0)
    }
}

/// The way that a client's op has taken.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OpPath {
    /// It has changed only counters, so there is nothing to settle.
    Fast,
    General,
}

/// A read of the fast path that waits for the device.
pub(crate) struct ColdRead {
    pub pgid: SpgId,
    pub op: Arc<ClientOp>,
    /// When it came.
    pub since: Utime,
    /// The map by which it was admitted.
    pub epoch: Epoch,
    pub user_version: u64,
}

/// A PG and what the OSD keeps beside it.
pub struct PgSlot {
    pub pg: Pg,
    /// Set when the PG is gone: it is dropped when this transaction commits.
    pub gone_at: Option<CommitToken>,
}

pub struct OsdCore {
    pub(crate) cfg: OsdConfig,
    /// The process's options, as [`OsdEvent::Options`] gave them last.
    pub(crate) process_options: BTreeMap<String, String>,
    pub(crate) sb: Superblock,
    /// The store's format level, for code that sends without the store at hand.
    pub(crate) level: StorageLevel,
    pub(crate) maps: MapStore,
    pub(crate) map: Arc<OsdMap>,
    /// Maps that are queued to the store and not yet durable, ascending.
    pub(crate) arriving: VecDeque<Arc<OsdMap>>,
    /// Maps that a full store has not taken yet.
    pub(crate) map_messages: VecDeque<MOsdMap>,
    /// Pending while maps wait for the store's checkpoint.
    pub(crate) maps_fetch: Fetch,
    pub(crate) phase: Phase,
    /// The shell makes a new cluster address; we announce it when we boot.
    pub(crate) rebinding: bool,
    pub(crate) pgs: BTreeMap<SpgId, PgSlot>,
    pub(crate) sessions: BTreeMap<SessionId, Session>,
    pub(crate) hb: Heartbeats,
    /// From the map that marked this process down until it is up again.
    pub(crate) reach: Option<Reach>,
    pub(crate) duplicates: Duplicates,
    /// The OSDs that are up are on more than one machine.
    pub(crate) has_other_hosts: bool,
    pub(crate) told_silence: ToldSilence,
    pub(crate) stalls: crate::stall_backoff::Stalls,
    pub(crate) meter: crate::latency_meter::LatencyMeter,
    /// The reads by which an OSD that limps measures its device.
    pub(crate) probe_fetch: Fetch,
    /// The reads for the removal of a kept copy.
    pub(crate) kept_fetch: Fetch,
    pub(crate) leases: Leases,
    pub(crate) lease_work: LeaseWork,
    pub(crate) space: pg::SpaceReservations,
    pub(crate) space_work: SpaceWork,
    pub(crate) budget: pg::Budget,
    pub(crate) reservations: pg::Reservations,
    /// The shell has been asked for a tick by then.
    pub(crate) next_tick: Duration,
    pub(crate) tokens: VecDeque<(CommitToken, TokenOwner)>,
    pub(crate) next_token: u64,
    pub(crate) fair_queue: FairQueue<Held>,
    pub(crate) waiting: VecDeque<WaitingOp>,
    pub(crate) cold_reads: BTreeMap<ReadId, ColdRead>,
    /// Peers' messages for PGs that we do not have, until a newer map came. Nobody repeats a dropped one.
    pub(crate) held: VecDeque<(OsdId, pg::PgMessage)>,
    /// Acknowledgements that this event made due: those for one OSD leave as one message.
    pub(crate) acks: Vec<(OsdId, pg::PgAck)>,
    /// Messages between two shards of a PG that are both here.
    pub(crate) loopback: VecDeque<Message>,
    /// Requests that a shard has handed back, because another one here leads now.
    pub(crate) redirected: Vec<(SpgId, Arc<pg::ClientOp>)>,
    /// A PG was removed in this event.
    pub(crate) pg_dropped: bool,
    /// Empty; kept for its memory.
    pub(crate) pg_effects: Vec<pg::PgEffect>,
    /// PGs to create, when the map that the request names is not here yet.
    pub(crate) creates_waiting: Option<messages::MOsdPgCreate2>,
    /// Announced merges that we report on, by source.
    pub(crate) premerges: BTreeMap<types::PgId, crate::resize::Premerge>,
    /// Oldest epoch that the monitors keep.
    pub(crate) cluster_oldest: Epoch,
    pub(crate) scrubs: pg::Scrubs,
    /// The store's repairs that have been counted.
    pub(crate) store_repairs: u64,
    /// The last hole that a PG has found in its log, for the cluster's health.
    pub(crate) log_hole: Option<String>,
    pub(crate) clog: crate::log_queue::LogQueue,
    pub(crate) bench: Option<crate::bench::plan::Bench>,
    /// The session and transaction id of each `mark_unfound_lost` under way.
    pub(crate) markings: BTreeMap<SpgId, (SessionId, u64)>,
    pub(crate) tracker: OpTracker,
    pub(crate) copies: crate::copies::Copies,
    pub(crate) backoffs: crate::backoff_state::Backoffs,
    pub(crate) random: Box<dyn FnMut() -> u64>,
    pub(crate) mon: MonState,
    pub(crate) mgr: MgrState,
    pub(crate) out: Vec<OsdEffect>,
    pub(crate) now: Utime,
    /// Since the host has started: leases and heartbeats must not depend on steps of the clock.
    pub(crate) mono: Duration,
    /// By the monotonic clock.
    pub(crate) last_tick: Duration,
    pub(crate) stopped: bool,
}

/// PGs whose changes wait for space, and what the monitors were told.
#[derive(Debug, Default)]
pub(crate) struct SpaceWork {
    pub waiting: BTreeSet<SpgId>,
    pub reported: Option<(Fullness, Duration)>,
}

/// Leases that PGs wait for.
#[derive(Debug, Default)]
pub(crate) struct LeaseWork {
    /// PGs that wait for leases.
    pub waiting: BTreeSet<SpgId>,
    /// OSDs whose leases they lack.
    pub wanted: BTreeSet<OsdId>,
    /// When these were pinged for that.
    pub pinged_at: BTreeMap<OsdId, Duration>,
    /// A grant became of use, or time has passed.
    pub granted: bool,
    /// PGs have come since heartbeat peers were chosen.
    pub peers_due: bool,
}

/// The last report of silent peers.
#[derive(Debug, Default)]
pub(crate) struct ToldSilence {
    /// Without their durations.
    pub peers: Vec<messages::silence::SilentPeer>,
    pub at: Duration,
}

/// The state of our requests to the monitors.
#[derive(Debug, Default)]
pub(crate) struct MonState {
    pub open: bool,
    /// Newest osdmap epoch that the monitors named.
    pub newest_known: Option<Epoch>,
    /// The epoch whose incremental does not lead from our newest map to the one that it promises.
    pub mismatch: Option<Epoch>,
    /// Set once the monitors' maps have proven to be of another history: when the OSD ends, and why. It takes
    /// no map and does not boot meanwhile.
    pub other_history: Option<(Duration, String)>,
    /// This session has yet to claim the OSD's place in the CRUSH map.
    pub must_claim_location: bool,
    pub up_thru_wanted: Epoch,
    /// The requests of this event, which leave as one message.
    pub pg_temp_wanted: BTreeMap<types::PgId, Vec<OsdId>>,
    pub last_beacon: Utime,
    pub boot_epoch: Epoch,
    /// Options that the monitors' config database sets for us.
    pub config: BTreeMap<String, String>,
    pub next_tid: u64,
}

/// The state of our reports to the manager.
#[derive(Debug, Default)]
pub(crate) struct MgrState {
    pub addrs: Option<types::AddrVec>,
    pub open: bool,
    pub stats_dirty: bool,
    /// Reports sent in this incarnation.
    pub stats_sent: u32,
    /// The process's options; `true` while the manager has not been told.
    pub config: (bytes::Bytes, bool),
    pub last_stats: Utime,
    pub last_report: Utime,
    /// Counters of a lower priority are not reported.
    pub threshold: u32,
    /// The counters that this session has been told of.
    pub declared: Declared,
    /// Times of the journal up to the last report, and those since the one before.
    pub window: Window,
    pub journal: Times,
}

impl MgrState {
    /// The process's options, once after each change of them; else nothing.
    pub(crate) fn config_changes(&mut self) -> bytes::Bytes {
        match std::mem::take(&mut self.config.1) {
            true => self.config.0.clone(),
            false => bytes::Bytes::new(),
        }
    }
}

impl OsdCore {
    /// Starts from a store that `--mkfs` made. Times are the wall clock and the host's monotonic clock.
    /// PGs are loaded and brought to the newest stored map.
    pub fn load(
        cfg: OsdConfig,
        (now, mono): (Utime, Duration),
        mut random: Box<dyn FnMut() -> u64>,
        store: &mut dyn ObjectStore,
    ) -> Result<OsdCore, LoadError> {
        let mut sb = Superblock::load(store)?;
        if !planted!(cfg, TrustsAnyStore) {
            sb.check_owner(cfg.fsid, cfg.whoami)?;
        }
        if sb.resumed_from == Epoch(0) {
            sb.resumed_from = sb.newest_map;
        }

        let mut maps = MapStore::new(cfg.map_cache);
        #[cfg(feature = "planted")]
        {
            maps.skips_kept_maps = cfg.pg.planted == Some(pg::Planted::SkipsKeptMaps);
            maps.ignores_crc = planted!(cfg, IgnoresMapCrc);
        }
        let map = match maps.get(store, sb.newest_map)? {
            Some(m) => m,
            None => Arc::new(OsdMap { fsid: sb.cluster_fsid, ..OsdMap::default() }),
        };
        let mut leases = Leases::new(cfg.heartbeat.longest_lease());

        // A store that is new may follow one that was lost, under the same number.
        let known = if sb.newest_map > Epoch(0) { sb.newest_map } else { Epoch(u32::MAX) };
        leases.started(known, mono);
        leases.set_epoch(map.epoch);

        let mut core = OsdCore {
            leases,
            lease_work: LeaseWork::default(),
            // A number that no earlier process has used; the rest of the bits are for counting on.
            space: pg::SpaceReservations::new(random() >> 1),
            space_work: Default::default(),
            budget: pg::Budget::new(cfg.pacing.clone()),
            reservations: pg::Reservations::new(cfg.pacing.max_backfills),
            next_tick: Duration::MAX,
            scrubs: pg::Scrubs::new(cfg.scrub.clone()),
            store_repairs: 0,
            log_hole: None,
            clog: Default::default(),
            hb: Heartbeats::new(cfg.heartbeat),
            reach: None,
            duplicates: Duplicates::default(),
            has_other_hosts: false,
            told_silence: ToldSilence::default(),
            stalls: Default::default(),
            fair_queue: FairQueue::new(cfg.fairness),
            meter: Default::default(),
            probe_fetch: Fetch::uncached(CollId::Meta),
            kept_fetch: Fetch::new(CollId::Meta),
            cfg,
            process_options: BTreeMap::new(),
            sb,
            level: store.level(),
            maps,
            map,
            arriving: VecDeque::new(),
            map_messages: VecDeque::new(),
            maps_fetch: Fetch::new(CollId::Meta),
            phase: Phase::Preboot,
            rebinding: false,
            pgs: BTreeMap::new(),
            sessions: BTreeMap::new(),
            tokens: VecDeque::new(),
            next_token: 0,
            waiting: VecDeque::new(),
            cold_reads: BTreeMap::new(),
            held: VecDeque::new(),
            acks: Vec::new(),
            loopback: VecDeque::new(),
            redirected: Vec::new(),
            pg_dropped: false,
            pg_effects: Vec::new(),
            creates_waiting: None,
            premerges: BTreeMap::new(),
            cluster_oldest: Epoch(0),
            bench: None,
            markings: BTreeMap::new(),
            tracker: OpTracker::default(),
            copies: crate::copies::Copies::default(),
            backoffs: crate::backoff_state::Backoffs::default(),
            random,
            mon: MonState::default(),
            mgr: MgrState::default(),
            out: Vec::new(),
            now,
            mono,
            last_tick: Duration::ZERO,
            stopped: false,
        };

        core.tracker.history = core.cfg.op_history;
        core.apply_hb_config();
        core.remove_bench_leftovers(store);
        core.remove_partial_imports(store);
        core.load_pgs(store)?;
        Ok(core)
    }

    /// Where the OSD listens; to be told before the first event.
    pub fn set_addrs(&mut self, addrs: crate::config::OsdAddrs) {
        self.cfg.addrs = addrs;
    }

    pub fn whoami(&self) -> OsdId {
        self.cfg.whoami
    }

    /// The map that PGs have.
    pub fn map(&self) -> &Arc<OsdMap> {
        &self.map
    }

    /// How far it is in joining.
    pub fn phase(&self) -> Phase {
        self.phase
    }

    pub fn op_counters(&self) -> &OpCounters {
        &self.tracker.counters
    }

    pub fn pgs(&self) -> impl Iterator<Item = &Pg> {
        self.pgs.values().map(|s| &s.pg)
    }

    /// Takes one event at a time (of the wall clock, and of the host's monotonic clock); appends what is to
    /// be done to `effects`.
    pub fn handle(
        &mut self,
        (now, mono): (Utime, Duration),
        event: OsdEvent,
        store: &mut dyn ObjectStore,
        effects: &mut Vec<OsdEffect>,
    ) {
        if self.stopped {
            return;
        }

        if now < self.now {
            self.clock_set_back(now);
        }

        (self.now, self.mono) = (now, mono);
        self.tracker.event_begins();
        std::mem::swap(&mut self.out, effects);

        // The store and the messages to the replicas need the checksum that the messenger has verified.
        let _loan = match &event {
            OsdEvent::Message { msg, .. } => msg.data_crc.map(|crc| known_crc::lend(&msg.data, crc)),
            _ => None,
        };

        match event {
            OsdEvent::Message { session, net: Net::Public, msg } if msg.header.kind == MOsdOp::KIND => {
                if self.on_osd_op(session, &msg, store) == OpPath::General {
                    self.end_event(store);
                }
            }
            event => {
                self.dispatch(event, store);
                self.end_event(store);
            }
        }

        std::mem::swap(&mut self.out, effects);
    }

    fn end_event(&mut self, store: &mut dyn ObjectStore) {
        self.settle(store);
        while !self.stopped {
            if let Some(msg) = self.loopback.pop_front() {
                self.on_cluster_message(self.cfg.whoami, &msg, store);
            } else if !self.start_next_held(store) {
                return;
            }
            self.settle(store);
        }
    }

    /// Does what an event has left for its end.
    fn settle(&mut self, store: &mut dyn ObjectStore) {
        self.settle_dropped(store);
        self.settle_premerges();
        self.settle_pg_temp();
        self.settle_scrubs(store);
        self.settle_copies(store);
        self.settle_jobs(store);
        self.settle_markings();
        self.settle_leases(store);
        self.settle_acks(store);
        self.settle_space(store);
    }

    /// Periodic work must not wait until the wall clock has caught up with its last run.
    fn clock_set_back(&mut self, now: Utime) {
        let mon = &mut self.mon;
        let mgr = &mut self.mgr;
        for last in [&mut mon.last_beacon, &mut mgr.last_stats, &mut mgr.last_report] {
            *last = now.min(*last);
        }

        if let Phase::Booting { sent: last } | Phase::Stopping { since: last } = &mut self.phase {
            *last = now.min(*last);
        }
    }

    /// True when the time at which the event ended is wanted: by [`OsdCore::handled`].
    pub fn wants_end(&self) -> bool {
        self.tracker.answered_at_once()
    }

    /// The event has been handled, now: what was answered in it took that long.
    pub fn handled(&mut self, now: Utime) {
        self.tracker.event_took(now.since(self.now));
    }

    fn dispatch(&mut self, event: OsdEvent, store: &mut dyn ObjectStore) {
        match event {
            OsdEvent::Message { session, net, msg } => self.on_message(session, net, msg, store),
            OsdEvent::Committed(tokens) => {
                for token in tokens {
                    self.on_committed(token, store);
                }
            }
            OsdEvent::Fetched(colls) => {
                for coll in colls {
                    match coll {
                        CollId::Pg(pgid) => self.pg_event(pgid, pg::PgEvent::Fetched, store),
                        CollId::Meta if !self.map_messages.is_empty() => self.tend_maps(store),
                        CollId::Meta => {}
                    }
                }
            }
            OsdEvent::ExtentsRead(reads) => {
                for done in reads {
                    self.on_extent_read(done, store);
                }
            }
            OsdEvent::Opened { session, peer, .. } => {
                self.sessions.insert(session, Session::new(*peer));
            }
            OsdEvent::Closed { session } => self.on_closed(session, store),
            OsdEvent::MonOpened => self.on_mon_opened(),
            OsdEvent::MonMessage(msg) => self.on_mon_message(msg, store),
            OsdEvent::MonClosed => self.mon.open = false,
            OsdEvent::MgrOpened => self.on_mgr_opened(),
            OsdEvent::MgrMessage(msg) => self.on_mgr_message(msg, store),
            OsdEvent::MgrClosed => self.mgr.open = false,
            OsdEvent::Rebound(addrs) => {
                self.cfg.addrs.cluster = addrs;
                self.rebinding = false;
                self.maybe_boot(store);
            }
            OsdEvent::Refused { osd } if osd == self.cfg.whoami => self.on_own_address_refused(store),
            OsdEvent::Refused { osd } => self.on_refused(osd),
            OsdEvent::PingsDelivered { osd, net } => self.on_pings_delivered(osd, net),
            OsdEvent::StoreFailed(why) => self.stop(format!("the object store failed: {why}"), true),
            OsdEvent::DiskStalled(stall) => self.on_disk_stalled(stall),
            OsdEvent::DiskRecovered => self.on_disk_recovered(store),
            OsdEvent::Tick => self.on_tick(store),
            OsdEvent::ThreadTimes(times) => self.on_thread_times(times, store),
            OsdEvent::Host(sample) => self.scrubs.observe(sample, self.mono),
            OsdEvent::Options(values) => self.follow_options(values),
            OsdEvent::Configured(config) => self.configured(config),
            OsdEvent::Command { id, cmd } => self.on_admin_command(id, &cmd, store),
            OsdEvent::Shutdown => self.on_shutdown(),
        }
    }

    /// Features to encode for the monitors and other daemons of ours.
    pub(crate) fn features() -> Features {
        Features(types::features::SUPPORTED)
    }

    pub(crate) fn send_mon<P: Payload>(&mut self, payload: &P) {
        if self.mon.open {
            self.mon.next_tid += 1;
            let msg = Message::new(payload, Self::features()).with_tid(self.mon.next_tid);
            self.out.push(OsdEffect::SendMon(msg));
        }
    }

    pub(crate) fn send(&mut self, session: SessionId, msg: Message) {
        self.out.push(OsdEffect::Send { session, msg });
    }

    pub(crate) fn log(&mut self, level: LogLevel, text: String) {
        self.out.push(OsdEffect::Log { level, text });
    }

    pub(crate) fn stop(&mut self, reason: String, failed: bool) {
        self.stopped = true;
        self.out.push(OsdEffect::Stop { reason, failed });
    }

    /// Queues a transaction of the OSD itself.
    pub(crate) fn queue(
        &mut self,
        store: &mut dyn ObjectStore,
        txn: objstore::Transaction,
        owner: TokenOwner,
    ) {
        self.next_token += 1;
        let token = CommitToken(self.next_token);
        match store.queue(txn, token) {
            Ok(()) => self.tokens.push_back((token, owner)),
            Err(e) => self.stop(format!("the object store refused the OSD's metadata: {e}"), true),
        }
    }

    pub(crate) fn save_superblock(&mut self, store: &mut dyn ObjectStore) {
        let mut txn = objstore::Transaction::new();
        self.sb.save(&mut txn);
        self.queue(store, txn, TokenOwner::Nobody);
    }

    fn on_committed(&mut self, token: CommitToken, store: &mut dyn ObjectStore) {
        // Commits come in queue order; what lies before this token was dropped with its PG.
        while let Some((front, owner)) = self.tokens.front().copied() {
            if front > token {
                break;
            }

            self.tokens.pop_front();
            if front < token {
                continue;
            }

            match owner {
                TokenOwner::Maps(up_to) => self.maps_committed(up_to, store),
                TokenOwner::Bench => self.bench_committed(store),
                TokenOwner::Nobody => {}
                TokenOwner::Pg(pgid) => self.pg_event(pgid, pg::PgEvent::Committed(token), store),
            }
        }
    }

    pub(crate) fn on_closed(&mut self, session: SessionId, store: &mut dyn ObjectStore) {
        if self.sessions.remove(&session).is_none() {
            return;
        }

        self.fair_queue.session_closed(session);
        self.waiting.retain(|w| w.op.session != session);
        self.cold_reads.retain(|_, read| read.op.session != session);
        self.tracker.session_closed(session);
        self.backoffs.session_closed(session);
        let ids: Vec<SpgId> = self.pgs.keys().copied().collect();
        for pgid in ids {
            self.pg_event(pgid, pg::PgEvent::SessionReset(session), store);
        }
    }

    fn on_tick(&mut self, store: &mut dyn ObjectStore) {
        let second = self.mono.saturating_sub(self.last_tick) >= Duration::from_secs(1);
        if second {
            self.last_tick = self.mono;
            self.space.second_passed();
            let ids: Vec<SpgId> = self.pgs.keys().copied().collect();
            for pgid in ids {
                self.pg_event(pgid, pg::PgEvent::Tick, store);
            }

            self.tick_backoffs(store);
            for (session, tid) in self.tracker.sweep(self.now) {
                self.out.push(OsdEffect::Dropped { session, tid });
            }

            self.reservations.retain(|pgid| self.pgs.contains_key(&pgid));
            self.tick_scrubs(store);
            self.send_cluster_log();
            self.tick_boot();
            self.tick_duplicates(store);
            self.tick_map_check();
            self.tick_stalls(store);
            self.tick_fullness(store);
            self.tick_kept_copies(store);
            self.tend_maps(store);
        }

        self.fair_queue.end_turn();
        self.tick_heartbeats();
        self.tick_reports(store);
        self.tick_latency(store);
        self.repeat_copies(store);

        let next = if self.mgr.stats_dirty { self.cfg.stats_delay } else { Duration::from_secs(1) };
        let next = next.min(self.next_ping()).min(self.meter.next_beat());
        self.next_tick = self.mono + next;
        self.out.push(OsdEffect::WakeIn(next));
    }

    /// A map message for a peer that has maps up to `have`: what follows, as incrementals where we can.
    pub(crate) fn maps_since(&self, have: Epoch, peer: Features, store: &dyn ObjectStore) -> Option<Message> {
        let newest = self.map.epoch;
        if have >= newest {
            return None;
        }

        // A peer skips the epochs before `oldest`. It must not skip those that only we have dropped.
        let oldest = self.sb.oldest_map.min(self.cluster_oldest);
        let mut msg = MOsdMap { fsid: self.map.fsid, oldest, newest, ..MOsdMap::default() };
        let limit = self.cfg.map_message_max as u32;
        let mut next = have.next();
        if have == Epoch(0) || next < self.sb.oldest_map || newest.0 - have.0 > limit {
            next = newest;
        }

        while next <= newest {
            match self.maps.inc_bytes(store, next).ok().flatten() {
                Some(inc)
                    if have > Epoch(0) && next.0 > 1 && next != have && self.follows(&msg, have, next) =>
                {
                    msg.incremental_maps.insert(next, inc);
                }
                _ => {
                    let full = self.maps.full_bytes(store, next).ok().flatten()?;
                    msg.maps.insert(next, full);
                }
            }

            next = next.next();
        }

        crate::mapstore::encode_for_peer(&mut msg, peer).ok()?;
        Some(Message::new(&msg, peer))
    }

    /// True when an incremental to `next` follows what the peer has or what the message already brings.
    fn follows(&self, msg: &MOsdMap, have: Epoch, next: Epoch) -> bool {
        let before = Epoch(next.0 - 1);
        before == have || msg.maps.contains_key(&before) || msg.incremental_maps.contains_key(&before)
    }
}
