//! [`Pg`]: the state of the machine, its events, map changes and intervals. Each of the other modules does
//! one duty of it.

use crate::api::{ClientOp, PgConfig, PgCtx, PgEffect, PgEvent};
use crate::backend::Backend;
use crate::engine::Engine;
use crate::erasure::undo::UndoLog;
use crate::hash_range::Resize;
use crate::info::{PastInterval, PgHistory, PgInfo, is_new_interval};
use crate::jobs::scrub::Scrub;
use crate::log::PgLog;
use crate::map::{ClusterMap, Member, Placement, PoolView, is_full, members};
use crate::missing::Missing;
use crate::msg::{Notify, PgMsg, RepOpAck};
use crate::persist::{self, MetaDelta, PgError};
use crate::primary_state::{Incoming, Primary};
use crate::status::state;
use crate::wait_state::Stalled;
use levels::StorageLevel;
use objstore::{CollId, CommitToken, Fetch, ObjectStore, StoreError, Transaction, TxnOp};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use types::{EVersion, Epoch, HObject, OsdId, SpgId, Utime};

/// The bound of the planted bug `DropsHeldMessages`.
const PLANTED_HELD_MAX: usize = 32;

/// Where the machine is.
#[derive(Clone, Copy, PartialEq, Eq, Debug, PartialOrd, Ord)]
pub enum PgState {
    /// Waits for the OSD to be up to date with maps.
    Initial,
    /// Primary: waits for its own transactions of older intervals.
    Flushing,
    /// Primary: asks who knows what.
    GetInfo,
    /// Primary: asks the best copy for its log.
    GetLog,
    /// Primary: asks the members what they miss.
    GetMissing,
    /// Primary: waits for the map to say that we are alive.
    WaitUpThru,
    /// Primary: waits for a map with another acting set.
    WaitActingChange,
    /// Primary: needs an OSD that is down.
    Down,
    /// Primary: no copy is good enough.
    Incomplete,
    /// Primary: members are being activated.
    Activating,
    /// Primary: peered; serves when there are enough members.
    Active,
    /// Member or backfill target, activated by its primary.
    ReplicaActive,
    /// Not (yet) told anything by a primary.
    Stray,
    /// The pool or the copy is gone.
    Gone,
}

/// A task for the moment when a transaction of ours is durable.
pub(crate) enum OnCommit {
    /// Send what may be said only now.
    Send(Member, Box<PgMsg>),
    /// Acknowledge a replicated change.
    Ack(Member, RepOpAck),
    /// A client change is durable here.
    LocalOp(u64),
    /// Our own activation is durable.
    Activated,
    /// The activation by our primary is durable.
    ReplicaActivated,
    /// A pulled object is durable here.
    Pulled(HObject),
    /// History that says "clean" is durable: strays may go.
    CleanRecorded,
    /// A batch of purged snapshots is durable.
    PurgedSnaps,
    /// A step of the copy's removal is durable.
    RemovalStep,
    /// The collection is gone.
    Removed,
}

pub(crate) struct Pending {
    pub token: CommitToken,
    /// Start of the interval in which it was queued: actions of older intervals are void.
    pub interval: Epoch,
    pub actions: Vec<OnCommit>,
}

/// The conversion of the index of clones. It begins anew in each interval: a primary that had not heard of
/// the level yet may have written to the old index.
#[derive(Default)]
pub(crate) struct SnapIndexConversion {
    pub done: bool,
    pub fetch: Option<objstore::Fetch>,
}

/// The arguments of [`Pg::create`] and [`Pg::load`].
pub struct PgInit {
    pub pgid: SpgId,
    /// The OSD we are.
    pub whoami: OsdId,
    /// Knobs.
    pub config: PgConfig,
    /// Limits of clients' requests.
    pub limits: osd_ops::Limits,
}

/// One copy of a PG on one OSD.
pub struct Pg {
    pub(crate) pgid: SpgId,
    pub(crate) coll: CollId,
    pub(crate) whoami: Member,
    pub(crate) cfg: PgConfig,
    pub(crate) engine: Engine,
    pub(crate) backend: Backend,

    pub(crate) map: Arc<dyn ClusterMap>,
    pub(crate) pool: Option<PoolView>,
    /// The epoch in which the pool last became full. It need not be stored: a client that reaches a restarted
    /// OSD has a newer map than the one that the PG loads with.
    pub(crate) last_epoch_marked_full: Epoch,
    pub(crate) placement: Placement,
    /// `_info` says this epoch.
    pub(crate) persisted_epoch: Epoch,

    pub(crate) info: PgInfo,
    pub(crate) log: PgLog,
    /// The requests that the log may remember while the store's reserve runs out ([`crate::log_space`]).
    pub(crate) frozen_requests: Option<usize>,
    pub(crate) missing: Missing,
    pub(crate) past: Vec<PastInterval>,
    pub(crate) undo: UndoLog,

    pub(crate) state: PgState,
    /// A new interval has begun and `ActMap` has not acted on it.
    pub(crate) reset_due: bool,
    pub(crate) past_dirty: bool,
    /// We began to lead before we knew of any activation. Ours is reported to the monitors, even if peering
    /// finds an earlier one: its primary may have been replaced before its report arrived.
    pub(crate) creation_unreported: bool,
    pub(crate) pending: VecDeque<Pending>,
    /// Peer messages from newer maps than ours. None may be dropped, since nobody repeats them. The senders
    /// bound them: each waits for answers once its throttle of clients' requests is closed.
    pub(crate) held: VecDeque<(Member, Epoch, PgMsg)>,
    /// Peer messages that wait for the device, or behind one that does.
    pub(crate) stalled: VecDeque<Stalled>,
    /// Clients' reads that wait for the device while we do not lead.
    pub(crate) member_reads: Vec<(Arc<ClientOp>, Fetch)>,
    /// State that only a primary has. It is emptied at each interval.
    pub(crate) primary: Primary,
    /// Ops that wait for the PG to serve, in arrival order.
    pub(crate) waiting_for_active: VecDeque<Arc<ClientOp>>,
    /// State that only a member has: its primary has said in this interval that it serves, and that all
    /// members have changes up to here. Zero before.
    pub(crate) stable_to: EVersion,
    /// Objects being put together from pieces: version, and bytes so far.
    pub(crate) incoming: BTreeMap<HObject, Incoming>,
    /// Pieces of objects from before a restart: to be removed.
    pub(crate) leftovers: Vec<HObject>,
    pub(crate) snap_index: SnapIndexConversion,
    pub(crate) stamps: crate::status::PgStamps,
    pub(crate) scrub: Scrub,
    pub(crate) reported_seq: u64,
    pub(crate) last_state_bits: u64,
    /// Interval in which objects were found damaged.
    pub(crate) inconsistent: bool,
    pub(crate) jobs: crate::jobs::state::Jobs,
}

impl Pg {
    /// A new, empty copy as of `map`: when the monitors create a PG (primary), or a peer speaks of one we do
    /// not have (see [`crate::absent`]). Its collection is created at once. Newer maps and `ActMap` must
    /// follow.
    pub fn create(
        init: PgInit,
        map: Arc<dyn ClusterMap>,
        history: PgHistory,
        past_intervals: Vec<PastInterval>,
        ctx: &mut PgCtx<'_>,
    ) -> Pg {
        let mut info = PgInfo::new(init.pgid);
        info.history = history;
        if info.history.last_epoch_started == info.history.epoch_created {
            // New, whatever the creator put there: nothing was ever started, let alone clean.
            let h = &mut info.history;
            (h.last_epoch_started, h.last_interval_started) = (Epoch(0), Epoch(0));
            (h.last_epoch_clean, h.last_interval_clean) = (Epoch(0), Epoch(0));
            // Nothing that is in it was not checked when it was made: as stock counts, it is in order from
            // now on.
            info.scrub_stamps = vec![ctx.now; 3];
        }

        let placement = map.placement(init.pgid.pg);
        let mut pg = Pg::assemble(init, map, placement, info);
        pg.past = past_intervals;

        let mut txn = Transaction::new();
        txn.push(TxnOp::CreateColl { coll: pg.coll });
        txn.push(TxnOp::Touch { coll: pg.coll, oid: persist::meta_object(pg.pgid) });

        let mut meta = MetaDelta::default();
        meta.past(&pg.past);
        pg.queue(ctx, txn, meta, Vec::new());
        pg
    }

    /// Reads a stored copy. `map` is that of [`crate::stored_epoch`]; newer maps and `ActMap` must follow.
    /// When that map cannot be had any more, the oldest one that can; the interval is then closed
    /// pessimistically.
    pub fn load(init: PgInit, map: Arc<dyn ClusterMap>, store: &dyn ObjectStore) -> Result<Pg, PgError> {
        let stored = persist::load_info(store, init.pgid)?;
        let rest = persist::load_rest(store, init.pgid, stored.info.log_tail)?;
        let placement = stored.placement();
        let same_map = map.epoch() == stored.epoch;
        let mut pg = Pg::assemble(init, map.clone(), placement, stored.info);
        (pg.past, pg.log, pg.missing) = (rest.past, rest.log, rest.missing);

        pg.persisted_epoch = stored.epoch;
        pg.scrub = Scrub::load(store, pg.pgid)?;
        pg.undo = UndoLog::load(store, pg.pgid)?;
        pg.leftovers = persist::temp_objects(store, pg.pgid)?;
        if pg.log.head() != pg.info.last_update {
            return Err(PgError::BadMeta(pg.pgid));
        }

        // The stored info does not count the objects that a scrub has left for the next interval.
        pg.complete_to();
        if !same_map {
            pg.new_interval(map.as_ref(), map.placement(pg.pgid.pg), stored.epoch);
        }

        Ok(pg)
    }

    pub(crate) fn assemble(init: PgInit, map: Arc<dyn ClusterMap>, placement: Placement, info: PgInfo) -> Pg {
        let pool = map.pool(init.pgid.pg.pool);
        Pg {
            pgid: init.pgid,
            coll: CollId::Pg(init.pgid),
            whoami: Member { osd: init.whoami, shard: init.pgid.shard },
            cfg: init.config,
            engine: Engine::new(init.whoami, init.limits),
            backend: Backend::of(pool.as_ref()),
            last_epoch_marked_full: if is_full(map.as_ref(), pool.as_ref()) { map.epoch() } else { Epoch(0) },
            pool,
            placement,
            persisted_epoch: map.epoch(),
            map,
            info,
            log: PgLog::default(),
            frozen_requests: None,
            missing: Missing::default(),
            past: Vec::new(),
            undo: UndoLog::default(),
            state: PgState::Initial,
            reset_due: true,
            past_dirty: false,
            creation_unreported: false,
            pending: VecDeque::new(),
            held: VecDeque::new(),
            stalled: VecDeque::new(),
            member_reads: Vec::new(),
            primary: Primary::default(),
            waiting_for_active: VecDeque::new(),
            stable_to: EVersion::ZERO,
            incoming: BTreeMap::new(),
            leftovers: Vec::new(),
            snap_index: Default::default(),
            stamps: Default::default(),
            scrub: Scrub::default(),
            reported_seq: 0,
            last_state_bits: 0,
            inconsistent: false,
            jobs: Default::default(),
        }
    }

    pub fn pgid(&self) -> SpgId {
        self.pgid
    }

    /// The facts that the copy knows of itself.
    pub fn info(&self) -> &PgInfo {
        &self.info
    }

    pub fn log(&self) -> &PgLog {
        &self.log
    }

    /// The objects that the copy lacks.
    pub fn missing(&self) -> &Missing {
        &self.missing
    }

    /// Where the machine is.
    pub fn state(&self) -> PgState {
        self.state
    }

    /// Map epoch it has taken in.
    pub fn epoch(&self) -> Epoch {
        self.map.epoch()
    }

    /// Current placement.
    pub fn placement(&self) -> &Placement {
        &self.placement
    }

    /// True when we lead by the current map.
    pub fn is_primary(&self) -> bool {
        self.acting_primary() == Some(self.whoami)
    }

    pub(crate) fn acting_primary(&self) -> Option<Member> {
        self.placement.primary(self.pgid)
    }

    pub(crate) fn acting(&self) -> impl Iterator<Item = Member> + Clone + '_ {
        members(self.pgid, &self.placement.acting)
    }

    pub(crate) fn up(&self) -> impl Iterator<Item = Member> + Clone + '_ {
        members(self.pgid, &self.placement.up)
    }

    pub(crate) fn acts(&self, member: Member) -> bool {
        self.acting().any(|acting| acting == member)
    }

    /// The other OSDs of the acting set: leases are between OSDs.
    pub(crate) fn other_acting_osds(&self) -> impl Iterator<Item = OsdId> + '_ {
        self.acting().map(|member| member.osd).filter(|osd| *osd != self.whoami.osd)
    }

    /// Start of the current interval.
    pub(crate) fn interval(&self) -> Epoch {
        self.info.history.same_interval_since
    }

    pub(crate) fn min_size(&self) -> usize {
        self.pool.as_ref().map_or(1, |p| p.min_size as usize).max(1)
    }

    pub(crate) fn size(&self) -> usize {
        self.pool.as_ref().map_or(1, |p| p.size as usize)
    }

    /// Takes in one event.
    pub fn handle(&mut self, ctx: &mut PgCtx<'_>, event: PgEvent) {
        if self.state == PgState::Gone {
            match event {
                PgEvent::Committed(token) => self.committed(ctx, token),
                PgEvent::Message { from, msg, .. } => ctx.space.arrived_with(from.osd, &msg),
                PgEvent::Fetched | PgEvent::BudgetRefilled => self.removal_step(ctx),
                _ => {}
            }
            return;
        }

        if matches!(event, PgEvent::Tick | PgEvent::Fetched | PgEvent::BudgetRefilled) {
            self.snap_index_ready(ctx);
        }

        let is_idle_time = matches!(event, PgEvent::Tick | PgEvent::Message { msg: PgMsg::Share(_), .. });
        if event.is_for_a_client() {
            ctx.budget.note_client(ctx.mono);
        }

        let routine = match &event {
            PgEvent::ClientOp(_) | PgEvent::Message { msg: PgMsg::RepOpAck(_) | PgMsg::ShardData(_), .. } => {
                true
            }
            PgEvent::Committed(_) => self.is_write_next(),
            _ => false,
        };

        match event {
            PgEvent::AdvMap(map) => self.adv_map(ctx, map),
            PgEvent::ActMap => self.act_map(ctx),
            PgEvent::Message { from, epoch, msg } => self.message(ctx, from, epoch, msg),
            PgEvent::ClientOp(op) => self.client_op(ctx, op),
            PgEvent::SessionReset(session) => {
                self.engine.session_reset(session, ctx.uptime());
                self.drop_waiting_ops(ctx, session);
            }
            PgEvent::BackedOff(session) => self.drop_waiting_ops(ctx, session),
            PgEvent::Copied { op, results } => self.copied(ctx, op, results),
            PgEvent::Committed(token) => self.committed(ctx, token),
            PgEvent::MarkUnfoundLost(mode) => self.begin_marking(ctx, mode),
            PgEvent::Tick => self.tick(ctx),
            PgEvent::LeaseRenewed => {
                self.forget_the_dead(ctx);
                self.resume(ctx);
            }
            PgEvent::SpaceReserved => self.use_reserved_space(ctx),
            PgEvent::Fetched => self.fetched(ctx),
            PgEvent::BudgetRefilled => self.run_jobs(ctx),
            PgEvent::ReservationChanged => {
                self.report_slot(ctx);
                self.kick_recovery(ctx);
            }
            PgEvent::Force { bits, on } => self.force(ctx, bits, on),
            PgEvent::Scrub(event) => self.scrub_event(ctx, event),
            PgEvent::StoreOutdated => {
                self.info.is_outdated = true;
                self.queue(ctx, Transaction::new(), MetaDelta::default(), Vec::new());
            }
        }

        if is_idle_time && self.state != PgState::Gone {
            self.drop_stable_undo(ctx);
        }
        self.tend_unfound(ctx);
        self.scrub_step(ctx);

        // Clients' work seldom changes the state of a clean PG. If it does, the next other event tells.
        if !routine || self.last_state_bits != state::ACTIVE | state::CLEAN {
            self.publish(ctx);
        }
    }

    /// Reads of the device have ended: what waited for them goes on.
    fn fetched(&mut self, ctx: &mut PgCtx<'_>) {
        self.resume_stalled(ctx);
        self.resume_member_reads(ctx);
        self.resume_fetched_ops(ctx);
        self.resume_aside(ctx);
        self.run_jobs(ctx);
    }

    /// Background jobs go on as far as reads and budget allow.
    fn run_jobs(&mut self, ctx: &mut PgCtx<'_>) {
        if self.is_primary() && !self.reset_due && self.state == PgState::Active {
            self.kick_recovery(ctx);
            self.trim_snaps(ctx);
        }
        self.removal_step(ctx);
    }

    // ---- transactions -----------------------------------------------------------------------------------

    /// Inside an attempt: reads all that [`Pg::queue`] will read for `txn`.
    pub(crate) fn prepare_change(&self, store: &dyn ObjectStore, txn: &Transaction) {
        persist::prepare_change(store, self.pgid, txn);
    }

    /// Queues `txn` with metadata; the info goes with it, or is implied. A store that refuses is fatal:
    /// callers that can be refused use [`Pg::try_queue`].
    pub(crate) fn queue(
        &mut self,
        ctx: &mut PgCtx<'_>,
        txn: Transaction,
        meta: MetaDelta,
        actions: Vec<OnCommit>,
    ) {
        if let Err(e) = self.try_queue(ctx, txn, meta, actions) {
            ctx.out.push(PgEffect::StoreFailed(format!("pg {}: {e}", self.pgid)));
        }
    }

    /// Adds the PG's metadata to `txn`, and hands it to the store. `actions` run when it is durable.
    pub(crate) fn try_queue(
        &mut self,
        ctx: &mut PgCtx<'_>,
        mut txn: Transaction,
        mut meta: MetaDelta,
        actions: Vec<OnCommit>,
    ) -> Result<(), StoreError> {
        if self.past_dirty {
            meta.past(&self.past);
        }
        if !meta.implies_info() {
            meta.info(self.map.epoch(), &self.info, &self.placement);
        }
        meta.into_txn(self.pgid, &mut txn);

        *ctx.next_token += 1;
        let token = CommitToken(*ctx.next_token);
        ctx.store.queue(txn, token)?;

        self.past_dirty = false;
        self.persisted_epoch = self.map.epoch();
        self.pending.push_back(Pending { token, interval: self.interval(), actions });
        Ok(())
    }

    /// Does `action` when all that was queued so far is durable: at once when it is already.
    pub(crate) fn after_commit(&mut self, ctx: &mut PgCtx<'_>, action: OnCommit) {
        let interval = self.interval();
        if planted!(self.cfg, SpeakOfUndurable) {
            return self.on_commit(ctx, action);
        }

        match self.pending.back_mut() {
            Some(last) if last.interval == interval => last.actions.push(action),
            // Behind a transaction of an older interval: an entry of our own with the same token.
            Some(last) => {
                let token = last.token;
                self.pending.push_back(Pending { token, interval, actions: vec![action] });
            }
            None => self.on_commit(ctx, action),
        }
    }

    /// True if the oldest transaction in the queue is a write of ours, and nothing else waits for it.
    fn is_write_next(&self) -> bool {
        self.pending.front().is_some_and(|oldest| matches!(oldest.actions[..], [OnCommit::LocalOp(_)]))
    }

    /// The transaction `token` is durable. So are all before it, since the store commits in order.
    fn committed(&mut self, ctx: &mut PgCtx<'_>, token: CommitToken) {
        while self.pending.front().is_some_and(|pending| pending.token <= token) {
            let pending = self.pending.pop_front().expect("just seen");

            // Writes are numbered anew in each interval, so an old commit could acknowledge the wrong one.
            let is_current = pending.interval == self.interval() || planted!(self.cfg, StaleCommitCounts);
            for action in pending.actions {
                if is_current || matches!(action, OnCommit::Removed) {
                    self.on_commit(ctx, action);
                }
            }
        }

        // Peering compares durable logs, so it has waited for this.
        if self.pending.is_empty() && self.state == PgState::Flushing && !self.reset_due {
            self.begin_get_info(ctx);
        }
    }

    fn on_commit(&mut self, ctx: &mut PgCtx<'_>, action: OnCommit) {
        match action {
            OnCommit::Send(peer, msg) => self.send(ctx, peer, *msg),
            OnCommit::Ack(peer, ack) => {
                let epoch = self.map.epoch();
                ctx.out.push(PgEffect::SendToPeer { peer, epoch, msg: PgMsg::RepOpAck(ack) });
            }
            OnCommit::LocalOp(seq) => self.op_acked(ctx, self.whoami, seq),
            OnCommit::Activated => self.activated(ctx, self.whoami),
            OnCommit::ReplicaActivated => self.request_replica_up_thru(ctx),
            OnCommit::Pulled(oid) => self.pulled(ctx, &oid),
            OnCommit::CleanRecorded => {
                self.primary.clean_recorded = true;
                self.purge_strays(ctx);
            }
            OnCommit::PurgedSnaps => self.purged_snaps_committed(ctx),
            OnCommit::RemovalStep => self.removal_committed(ctx),
            OnCommit::Removed => ctx.out.push(PgEffect::Gone(self.pgid)),
        }
    }

    pub(crate) fn send(&mut self, ctx: &mut PgCtx<'_>, peer: Member, mut msg: PgMsg) {
        assert_ne!(peer, self.whoami, "a PG does not write to itself: {}", msg.name());
        self.complete_message(ctx, peer.osd, &mut msg);
        let Some(msg) = self.sendable(ctx, peer, msg) else { return };
        ctx.out.push(PgEffect::SendToPeer { peer, epoch: self.map.epoch(), msg });
    }

    /// The same message to several members: it is made into bytes once.
    pub(crate) fn send_to_all(&mut self, ctx: &mut PgCtx<'_>, peers: Vec<Member>, msg: PgMsg) {
        assert!(!peers.contains(&self.whoami), "a PG does not write to itself: {}", msg.name());
        ctx.out.push(PgEffect::SendToPeers { peers, epoch: self.map.epoch(), msg });
    }

    // ---- maps and intervals -----------------------------------------------------------------------------

    fn adv_map(&mut self, ctx: &mut PgCtx<'_>, map: Arc<dyn ClusterMap>) {
        if map.epoch() <= self.map.epoch() {
            return;
        }

        let pool = map.pool(self.pgid.pg.pool);
        if pool.is_none() {
            self.map = map;
            self.remove_with_pool(ctx);
            return;
        }

        let resize = self.pg_num().zip(pool).and_then(|(old, new)| Resize::of(self.pgid, old, new.pg_num));
        assert!(resize.is_none(), "pg {}: e{} needs a split or merge", self.pgid, map.epoch());
        self.take_map(map, false);

        // So that a restart need not walk too many maps.
        if self.map.epoch().0 - self.persisted_epoch.0 >= 40 {
            self.queue(ctx, Transaction::new(), MetaDelta::default(), Vec::new());
        }
    }

    /// Moves on to a newer map in which the pool exists, in memory alone.
    pub(crate) fn take_map(&mut self, map: Arc<dyn ClusterMap>, resized: bool) {
        let pool = map.pool(self.pgid.pg.pool);
        let placement = map.placement(self.pgid.pg);
        let last_epoch = self.map.epoch();
        let gap = map.epoch().0 != last_epoch.0 + 1;

        let merge = |p: &PoolView| p.pending_merge.filter(|_| p.announces_merge_of(self.pgid.pg));
        let premerge = self.pool.as_ref().and_then(merge) != pool.as_ref().and_then(merge);
        if gap
            || resized
            || premerge
            || is_new_interval(&self.placement, &placement, self.pool.as_ref(), pool.as_ref())
        {
            self.new_interval(map.as_ref(), placement, last_epoch);
        }

        if self.map.up_from(self.whoami.osd) != map.up_from(self.whoami.osd) {
            // Marked down while alive: sessions were cut, so what was said to or by us may be lost.
            self.reset_due = true;
        }

        self.note_departures(map.as_ref());

        let purged = map.new_purged_snaps(self.pgid.pg.pool);
        if !purged.is_empty() {
            self.info.purged_snaps.retain(|s| !purged.contains(s));
        }

        if is_full(map.as_ref(), pool.as_ref()) && !is_full(self.map.as_ref(), self.pool.as_ref()) {
            self.last_epoch_marked_full = map.epoch();
        }

        self.map = map;
        self.pool = pool;
    }

    /// Closes the interval whose last known epoch is `last_epoch`, and begins the next with `map`.
    fn new_interval(&mut self, map: &dyn ClusterMap, placement: Placement, last_epoch: Epoch) {
        let is_gap = last_epoch.next() < map.epoch();
        self.close_interval(last_epoch, is_gap);

        // The interval that runs at the end of a gap began at an unknown time, so its primary's `up_thru`
        // says nothing. It is noted at once as one that took writes. Otherwise an old copy that boots first
        // would not wait for the current ones.
        if is_gap && !planted!(self.cfg, GapCountsAsIdle) {
            let min_size = map.pool(self.pgid.pg.pool).map_or(1, |pool| pool.min_size as usize);
            let mut running = PastInterval::new(map.epoch(), map.epoch(), &placement);
            running.maybe_went_rw = members(self.pgid, &placement.acting).count() >= min_size;
            self.past.push(running);
        }

        let history = &mut self.info.history;
        if self.placement.up != placement.up || self.placement.up_primary != placement.up_primary {
            history.same_up_since = map.epoch();
        }
        if self.placement.acting_primary != placement.acting_primary {
            history.same_primary_since = map.epoch();
        }
        history.same_interval_since = map.epoch();
        self.placement = placement;
        self.past_dirty = true;

        // More maps may follow at once. Peering starts only at the newest, with `ActMap`.
        self.reset_due = true;
    }

    /// Adds the present interval to the past ones. Before a gap it ends with the last map that we have seen:
    /// the monitors trim only maps from before the PG was clean, so the members in the gap do not matter.
    fn close_interval(&mut self, last: Epoch, is_gap: bool) {
        let first = self.interval();
        if first.0 == 0 || last < first {
            return;
        }

        // It has a record already if it began at the end of a gap.
        let noted = self.past.pop_if(|interval| interval.first == first);

        // A primary activates only when the map has its `up_thru` in the interval, and a gap may hide that.
        let may_have_activated = self.placement.acting_primary.is_some_and(|primary| {
            is_gap || (self.map.up_thru(primary) >= first && self.map.up_from(primary) <= first)
        });
        let was_clean = (first..=last).contains(&self.info.history.last_epoch_clean);
        let could_serve = self.acting().count() >= self.min_size();

        let mut closed = PastInterval::new(first, last, &self.placement);
        closed.maybe_went_rw = noted.is_some_and(|interval| interval.maybe_went_rw)
            || (could_serve && (may_have_activated || was_clean));

        // An idle interval only names OSDs that may have objects. Without this, an OSD that keeps failing
        // would make the list of a PG that is down grow without end.
        if !closed.maybe_went_rw {
            self.past.retain(|old| old.maybe_went_rw || old.acting != closed.acting || old.up != closed.up);
        }
        self.past.push(closed);
    }

    /// Limits of clients' requests have changed.
    pub fn set_limits(&mut self, limits: &osd_ops::Limits) {
        self.engine.set_limits(limits);
    }

    /// Takes over the limits of the log. The next change trims it.
    pub fn set_log_limits(&mut self, from: &PgConfig) {
        self.cfg.min_log_entries = from.min_log_entries;
        self.cfg.max_log_entries = from.max_log_entries;
        self.cfg.dups_tracked = from.dups_tracked;
    }

    fn act_map(&mut self, ctx: &mut PgCtx<'_>) {
        if self.reset_due {
            self.reset_due = false;
            self.start_interval(ctx);
        } else {
            self.map_changed(ctx);
            self.expire_blocklisted(ctx);
        }

        // Messages that were held for this map are handled. Those that are still too new are held again.
        for (from, epoch, msg) in std::mem::take(&mut self.held) {
            self.message(ctx, from, epoch, msg);
        }
    }

    /// Drops all work of the old interval, and begins the new one as its primary or as a stray.
    fn start_interval(&mut self, ctx: &mut PgCtx<'_>) {
        let old_primary_state = std::mem::take(&mut self.primary);
        self.drop_reservations(ctx);
        self.jobs.removal = None;
        self.jobs.aside.clear();
        self.release_stalled();
        self.waiting_for_active.extend(self.member_reads.drain(..).map(|(op, _)| op));
        self.engine.forget_watches();

        // Nobody will send the rest of objects that have arrived in part.
        let mut txn = Transaction::new();
        for (oid, _) in std::mem::take(&mut self.incoming) {
            txn.push(TxnOp::Remove { coll: self.coll, oid: persist::temp_object(self.pgid, &oid) });
        }
        for oid in std::mem::take(&mut self.leftovers) {
            txn.push(TxnOp::Remove { coll: self.coll, oid });
        }

        self.stable_to = EVersion::ZERO;
        self.snap_index = Default::default();

        // Unanswered ops run again after peering. If a write has survived in the log, that answers it.
        let waiting = std::mem::take(&mut self.waiting_for_active);
        self.waiting_for_active = old_primary_state.into_waiting(waiting);
        if !self.is_primary() {
            for op in std::mem::take(&mut self.waiting_for_active) {
                self.op_at_member(ctx, &op);
            }
        }

        self.queue(ctx, txn, MetaDelta::default(), Vec::new());

        // In either role, peering waits until our log is durable. The primary goes on in `committed`.
        if self.is_primary() {
            self.state = PgState::Flushing;
            self.creation_unreported |= self.info.history.last_epoch_started == Epoch(0);
            if planted!(self.cfg, NoFlush) {
                self.begin_get_info(ctx);
            }
        } else {
            self.state = PgState::Stray;
            if let Some(primary) = self.acting_primary() {
                let notify = self.notify(ctx);
                self.after_commit(ctx, OnCommit::Send(primary, Box::new(notify)));
            }
        }
    }

    pub(crate) fn notify(&self, ctx: &PgCtx<'_>) -> PgMsg {
        PgMsg::Notify(Notify {
            info: self.info.clone(),
            past_intervals: self.past.clone(),
            undo_limit: if ctx.level() >= StorageLevel::V5 { self.undo_limit() } else { EVersion::ZERO },
            ..Notify::default()
        })
    }

    // ---- messages ---------------------------------------------------------------------------------------

    fn message(&mut self, ctx: &mut PgCtx<'_>, from: Member, epoch: Epoch, msg: PgMsg) {
        if epoch > self.map.epoch() || self.reset_due {
            if planted!(self.cfg, DropsHeldMessages) && self.held.len() >= PLANTED_HELD_MAX {
                return ctx.space.arrived_with(from.osd, &msg);
            }

            self.held.push_back((from, epoch, msg));
            return;
        }

        self.handle_or_stall(ctx, from, epoch, msg);
    }

    /// Gives the message back when it has to wait for `fetch`. Nothing has changed then.
    pub(crate) fn dispatch(
        &mut self,
        ctx: &mut PgCtx<'_>,
        from: Member,
        epoch: Epoch,
        msg: PgMsg,
        fetch: &mut Fetch,
    ) -> Option<PgMsg> {
        // Of an older interval, or of a process that has ended.
        let has_sender_gone = !self.map.is_up(from.osd) || self.map.up_from(from.osd) > epoch;
        let stale = self.state == PgState::Gone || epoch < self.interval() || has_sender_gone;
        if !stale && !self.prepare_message(ctx, &msg, fetch) {
            return Some(msg);
        }

        // Once for each change, whatever becomes of it.
        ctx.space.arrived_with(from.osd, &msg);
        if stale {
            return None;
        }

        let from_primary = self.acting_primary() == Some(from) && from != self.whoami;
        let primary = self.is_primary();
        match msg {
            PgMsg::QueryInfo(q) if from_primary => self.on_query_info(ctx, from, q),
            PgMsg::QueryLog(q) if from_primary => self.on_query_log(ctx, from, q),
            PgMsg::Activate(a) if from_primary => self.on_activate(ctx, from, a),
            PgMsg::Rewind(r) if from_primary => self.on_rewind(ctx, from, r),
            PgMsg::Share(s) if from_primary => self.on_share(ctx, s),
            PgMsg::RepOp(r) if from_primary => self.on_rep_op(ctx, from, r),
            PgMsg::Push(_) if primary => self.handle_aside(ctx, from, msg, Fetch::new(self.coll)),
            PgMsg::Pull(_) | PgMsg::ShardRead(_) | PgMsg::Scan(_) if from_primary => {
                self.handle_aside(ctx, from, msg, Fetch::new(self.coll))
            }
            PgMsg::Push(_) | PgMsg::BackfillProgress(_) if from_primary => {
                return (!self.on_job_message(ctx, from, &msg, fetch)).then_some(msg);
            }
            PgMsg::Remove(r) if from_primary => self.on_remove(ctx, &r),
            PgMsg::Reserve(r) if from_primary => self.on_reserve(ctx, from, &r),
            PgMsg::Release(r) if from_primary => self.on_release(ctx, &r),
            PgMsg::ReserveReply(r) if primary => self.on_reserve_reply(ctx, from, &r),
            PgMsg::Pause(p) if primary => self.on_pause(ctx, &p),
            PgMsg::ScrubReserve(_)
            | PgMsg::ScrubGrant(_)
            | PgMsg::ScrubRelease(_)
            | PgMsg::ScrubScan(_)
            | PgMsg::ScrubMap(_)
            | PgMsg::ScrubDamaged(_)
            | PgMsg::ScrubShare(_) => self.scrub_message(ctx, from, msg),
            PgMsg::Notify(n) if primary => self.on_notify(ctx, from, n),
            PgMsg::Log(l) if primary => self.on_log(ctx, from, l),
            PgMsg::ActivateAck(a) if primary => self.on_activate_ack(ctx, from, a),
            PgMsg::RepOpAck(a) if primary => self.on_rep_op_ack(ctx, from, a),
            PgMsg::ShardData(d) if primary => self.on_shard_data(ctx, from, d),
            PgMsg::PullMiss(m) if primary && self.backend.striping().is_some() => {
                self.on_shard_absent(ctx, from, &m.oid)
            }
            PgMsg::PullMiss(m) if primary => self.on_pull_miss(ctx, from, m),
            PgMsg::PushAck(a) if primary => self.on_push_ack(ctx, from, a),
            PgMsg::PushDeclined(d) if primary => self.on_push_declined(ctx, from, &d),
            PgMsg::NoSpace(n) if primary => self.on_no_space(ctx, from, n),
            PgMsg::ScanReply(s) if primary => self.on_scan_reply(ctx, from, s),
            _ => {} // from one who has no say in this interval
        }

        None
    }

    pub(crate) fn stamp(&mut self, now: Utime) {
        self.stamps.last_fresh = now;
    }
}
