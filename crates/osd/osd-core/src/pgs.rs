//! The PGs of this OSD. This module loads and creates them, feeds them events, and carries out their effects.

use crate::core::{OsdCore, PgSlot, TokenOwner};
use crate::event::{LogLevel, Net, OsdEffect};
use crate::superblock::LoadError;
use crate::view::MapView;
use levels::{Level, StorageLevel};
use messages::{MOsdOpReply, MWatchNotify, Message, OpReply};
use objstore::{CommitToken, ObjectStore};
use pg::{
    ClientReply, ClusterMap, Member, Pg, PgAck, PgAcks, PgCtx, PgEffect, PgEvent, PgHistory, PgInit,
    PgMessage, PgMsg,
};
use types::{Epoch, OsdId, PgId, ShardId, SpgId, known_crc};

impl OsdCore {
    pub(crate) fn pg_init(&self, pgid: SpgId) -> PgInit {
        PgInit { pgid, whoami: self.cfg.whoami, config: self.cfg.pg.clone(), limits: self.cfg.limits.clone() }
    }

    /// The copy that a request for `pg` is for: the one that leads, or else any that is here. The shard that
    /// a message names may be from an older map.
    pub(crate) fn shard_for(&self, pg: PgId) -> SpgId {
        if !self.map.pool(pg.pool).is_some_and(|pool| pool.is_erasure()) {
            return SpgId::replicated(pg);
        }

        let mut local =
            self.pgs.range(SpgId { pg, shard: ShardId(0) }..=SpgId { pg, shard: ShardId(i8::MAX) });
        if let Some((pgid, _)) = local.clone().find(|(_, slot)| slot.pg.is_primary()) {
            return *pgid;
        }

        let leads = self.map.acting_primary(pg) == Some(self.cfg.whoami);
        local
            .next()
            .filter(|_| !leads)
            .map_or_else(|| MapView(self.map.clone()).primary_shard(pg), |(id, _)| *id)
    }

    /// Loads every stored PG and brings it to the current map.
    pub(crate) fn load_pgs(&mut self, store: &mut dyn ObjectStore) -> Result<(), LoadError> {
        for pgid in pg::stored_pgs(store) {
            let damaged = |why: pg::PgError| LoadError::Pg { pgid, why: why.to_string() };
            let epoch = pg::stored_epoch(store, pgid).map_err(damaged)?;
            let from = epoch.max(self.sb.oldest_map);
            let Some(map) = self.maps.get(store, from)? else {
                return Err(LoadError::Pg { pgid, why: format!("osdmap {from} is not in the store") });
            };
            let loaded = Pg::load(self.pg_init(pgid), MapView::shared(&map), store).map_err(damaged)?;
            self.pgs.insert(pgid, PgSlot { pg: loaded, gone_at: None });
        }

        let oldest = self.pgs.values().map(|s| s.pg.epoch()).min().unwrap_or(self.map.epoch);
        for epoch in oldest.0 + 1..=self.map.epoch.0 {
            if let Some(map) = self.maps.get(store, Epoch(epoch))? {
                self.advance_to(&map, store);
            }
        }

        Ok(())
    }

    /// Feeds a PG every map between its own and the current one. None of them may split or merge it.
    pub(crate) fn advance_pg(&mut self, pgid: SpgId, store: &mut dyn ObjectStore) -> Result<(), LoadError> {
        let Some(slot) = self.pgs.get(&pgid) else { return Ok(()) };
        let mut epoch = slot.pg.epoch().next();
        while epoch <= self.map.epoch {
            if let Some(map) = self.maps.get(store, epoch)? {
                self.pg_event(pgid, PgEvent::AdvMap(MapView::shared(&map)), store);
            }
            epoch = epoch.next();
        }

        Ok(())
    }

    /// Gives a PG one event and carries out what it wants.
    pub(crate) fn pg_event(&mut self, pgid: SpgId, event: PgEvent, store: &mut dyn ObjectStore) {
        let Some(slot) = self.pgs.get_mut(&pgid) else { return };
        let mut effects = std::mem::take(&mut self.pg_effects);
        let before = self.next_token;
        let mut ctx = PgCtx {
            now: self.now,
            mono: self.mono,
            leases: &mut self.leases,
            space: &mut self.space,
            scrubs: &mut self.scrubs,
            budget: &mut self.budget,
            reservations: &mut self.reservations,
            store,
            next_token: &mut self.next_token,
            random: &mut *self.random,
            out: &mut effects,
        };
        slot.pg.handle(&mut ctx, event);

        let removed = slot.pg.state() == pg::PgState::Gone;
        if removed {
            self.held.extend(slot.pg.take_held());
        }

        self.pg_done(pgid, before, effects);
        if removed && self.pgs.get(&pgid).is_some_and(|s| s.gone_at.is_some_and(|t| !s.pg.has_pending(t))) {
            self.pgs.remove(&pgid);
            self.pg_dropped = true;
        }
    }

    /// Claims the tokens that a PG drew and carries out its effects.
    fn pg_done(&mut self, pgid: SpgId, before: u64, mut effects: Vec<PgEffect>) {
        for token in before + 1..=self.next_token {
            self.tokens.push_back((CommitToken(token), TokenOwner::Pg(pgid)));
        }

        for e in effects.drain(..) {
            self.pg_effect(pgid, e);
        }

        self.pg_effects = effects;
    }

    fn pg_effect(&mut self, pgid: SpgId, effect: PgEffect) {
        match effect {
            PgEffect::SendToPeer { peer, epoch, msg: PgMsg::RepOpAck(ack) } => {
                let ack = PgAck { pgid: SpgId { shard: peer.shard, ..pgid }, from: pgid.shard, epoch, ack };
                self.acks.push((peer.osd, ack));
            }
            PgEffect::SendToPeer { peer, epoch, msg } => self.send_pg(pgid, &[peer], epoch, msg),
            PgEffect::SendToPeers { peers, epoch, msg } => self.send_pg(pgid, &peers, epoch, msg),
            PgEffect::ReplyClient(reply) => self.reply_client(pgid, reply),
            PgEffect::Redirect(op) => self.redirected.push((pgid, op)),
            PgEffect::CopyFrom { op, requests } => self.start_copy(pgid, op, requests),
            PgEffect::WatchNotify { session, notify } => {
                let features = self.session_features(session);

                // The answers to a completed notify travel as data, a notify's own payload in front.
                let complete = notify.opcode == messages::osd::watch_event::NOTIFY_COMPLETE;
                let (payload, data) = if complete {
                    (Default::default(), notify.payload)
                } else {
                    (notify.payload, Default::default())
                };

                let m = MWatchNotify {
                    msg_ver: 1,
                    data,
                    opcode: notify.opcode,
                    cookie: notify.cookie,
                    ver: notify.version,
                    notify_id: notify.notify_id,
                    payload,
                    return_code: notify.return_code,
                    notifier_gid: notify.notifier_gid,
                };
                self.send(session, Message::new(&m, features));
            }
            PgEffect::NeedLease(osds) => {
                self.lease_work.waiting.insert(pgid);
                self.lease_work.wanted.extend(osds);
            }
            PgEffect::NeedSpace => drop(self.space_work.waiting.insert(pgid)),
            PgEffect::NeedBudget(request) => self.budget.enqueue(pgid, request),
            PgEffect::RequestUpThru(epoch) => self.want_up_thru(epoch),
            PgEffect::RequestPgTemp { pgid, osds } => drop(self.mon.pg_temp_wanted.insert(pgid, osds)),
            PgEffect::LogHole(cause) => self.on_log_hole(cause),
            PgEffect::StatsDirty => self.stats_changed(),
            PgEffect::Created(pg) => {
                self.send_mon(&messages::MOsdPgCreated { pgid: pg, ..Default::default() })
            }
            PgEffect::Gone(id) => {
                let token = CommitToken(self.next_token);
                if let Some(slot) = self.pgs.get_mut(&id) {
                    slot.gone_at = Some(token);
                }
            }
            PgEffect::StoreFailed(why) => self.stop(why, true),
            PgEffect::ClusterLog { error, text } => {
                self.cluster_log(if error { LogLevel::Error } else { LogLevel::Warn }, text);
            }
            PgEffect::ClusterDebug(text) => self.cluster_log(LogLevel::Debug, text),
        }
    }

    /// A copy has stopped following its primary. When this OSD boots again, all its PGs peer.
    fn on_log_hole(&mut self, cause: String) {
        let text = format!("{cause}; osd.{} takes no further change, and boots again", self.cfg.whoami);
        self.cluster_log(LogLevel::Error, text);
        self.log_hole = Some(cause);
        self.boot_again(self.map.epoch);
    }

    /// The receivers have the same shard, so they get the same bytes.
    fn send_pg(&mut self, from: SpgId, peers: &[Member], epoch: Epoch, body: PgMsg) {
        let Some(first) = peers.first() else { return };
        if let PgMsg::Push(p) = &body {
            self.tracker.counters.pushed(peers.len() as u64, p);
        }

        let pgid = SpgId { shard: first.shard, ..from };
        let mut msg =
            PgMessage { pgid, from: from.shard, epoch, body }.within(self.level, self.cfg.pg.front_bytes_max);
        msg.data_crc = known_crc::recall(&msg.data);

        for (peer, msg) in peers.iter().zip(std::iter::repeat_n(msg, peers.len())) {
            // Messages of a PG keep their order.
            self.send_acks(peer.osd);
            self.send_cluster(peer.osd, msg);
        }
    }

    /// Acknowledgements leave at the end of the event that made them due.
    pub(crate) fn settle_acks(&mut self, store: &dyn ObjectStore) {
        while let Some(&(osd, _)) = self.acks.first() {
            self.send_acks(osd);
            if self.space.is_due(osd) {
                self.reserve_space(osd, store.statfs().available);
            }
        }
    }

    fn send_acks(&mut self, osd: OsdId) {
        const ACK_BYTES_MAX: usize = 128;
        let acks_max = (self.cfg.pg.front_bytes_max / ACK_BYTES_MAX).max(1);

        while self.acks.iter().any(|(to, _)| *to == osd) {
            let due = self.acks.extract_if(.., |(to, _)| *to == osd).take(acks_max);
            let acks = due.map(|(_, ack)| ack).collect();
            self.send_cluster(osd, Message::new(&PgAcks { acks }, Self::features()));
        }
    }

    pub(crate) fn send_cluster(&mut self, osd: OsdId, msg: Message) {
        if osd == self.cfg.whoami {
            return self.loopback.push_back(msg);
        }

        // To one that went down meanwhile, nothing: the PG will hear of it with the next interval.
        let addrs = self.map.cluster_addrs.get(osd.0 as usize).filter(|a| !a.is_empty());
        if let Some(addrs) = addrs.filter(|_| self.map.is_up(osd)).cloned() {
            self.out.push(OsdEffect::SendOsd { osd, net: Net::Cluster, addrs, msg });
        }
    }

    /// Turns a PG's reply into an `MOSDOpReply`.
    fn reply_client(&mut self, pgid: SpgId, reply: ClientReply) {
        // The source of a copy-from was read on this very OSD.
        if reply.op.session == crate::copies::OURSELVES {
            return self.on_own_reply(reply);
        }

        let op = &reply.op;
        let out_bytes = reply.outputs.iter().map(|(_, data)| data.len() as u64).sum();
        self.tracker.finished(op.session, op.tid, out_bytes, self.now);
        self.fair_queue.finished(op.session, op.tid, self.mono);

        // The reply repeats each op of the request, with its output in the place of its input.
        let with_output = |(sub_op, (rval, data)): (&messages::OsdOp, _)| OpReply {
            op: messages::OsdOp { data, ..sub_op.clone() },
            rval,
        };
        let ops = op.ops.iter().zip(reply.outputs).map(with_output).collect();

        let mut payload = MOsdOpReply {
            oid: op.oid.name.clone(),
            pgid: pgid.pg,
            flags: messages::OsdFlags(op.flags | reply.flags),
            result: reply.result,
            bad_replay_version: Default::default(),
            epoch: self.map.epoch,
            ops,
            retry_attempt: op.retry_attempt,
            replay_version: Default::default(),
            user_version: 0,
            redirect: None,
        };
        payload.set_versions(reply.version, reply.user_version);

        let msg = Message::new(&payload, self.session_features(op.session)).with_tid(op.tid);
        self.send(op.session, msg);
    }

    /// Creates a PG as of the map of `from` and brings it to the current one, unless it was split or merged
    /// since.
    pub(crate) fn create_pg(
        &mut self,
        pgid: SpgId,
        history: PgHistory,
        past: Vec<pg::PastInterval>,
        from: Epoch,
        store: &mut dyn ObjectStore,
    ) {
        match self.resized_since(pgid, from, store) {
            Ok(false) => {}
            Ok(true) => return,
            Err(e) => return self.stop(format!("pg {pgid}: {e}"), true),
        }

        let map = match self.maps.get(store, from) {
            Ok(Some(m)) => m,
            Ok(None) => self.map.clone(),
            Err(e) => return self.stop(format!("osdmap {from}: {e}"), true),
        };

        if pgid.shard != ShardId::NO_SHARD {
            // The monitors make such a pool only from this level on. Their notice of it may come after the
            // map.
            self.follow_level(StorageLevel::V3.number(), store);
            if MapView(map.clone()).pool(pgid.pg.pool).is_none_or(|pool| pool.erasure.is_none()) {
                let text =
                    format!("pg {pgid} is not created: its pool has no erasure code that this OSD knows");
                return self.cluster_log(LogLevel::Error, text);
            }
        }

        let init = self.pg_init(pgid);
        let made =
            self.with_pg_ctx(pgid, store, |ctx| Pg::create(init, MapView::shared(&map), history, past, ctx));
        self.pgs.insert(pgid, PgSlot { pg: made, gone_at: None });
        self.lease_work.peers_due = true;

        if let Err(e) = self.advance_pg(pgid, store) {
            return self.stop(format!("pg {pgid}: {e}"), true);
        }

        self.pg_event(pgid, PgEvent::ActMap, store);
        self.take_waiting(store);
    }

    /// Runs `make`, which makes the PG `pgid`, and carries out its effects.
    pub(crate) fn with_pg_ctx<R>(
        &mut self,
        pgid: SpgId,
        store: &mut dyn ObjectStore,
        make: impl FnOnce(&mut PgCtx<'_>) -> R,
    ) -> R {
        let mut effects = Vec::new();
        let before = self.next_token;
        let mut ctx = PgCtx {
            now: self.now,
            mono: self.mono,
            leases: &mut self.leases,
            space: &mut self.space,
            scrubs: &mut self.scrubs,
            budget: &mut self.budget,
            reservations: &mut self.reservations,
            store,
            next_token: &mut self.next_token,
            random: &mut *self.random,
            out: &mut effects,
        };

        let made = make(&mut ctx);
        self.pg_done(pgid, before, effects);
        made
    }

    /// Another copy of a PG speaks.
    pub(crate) fn on_pg_message(&mut self, from: OsdId, m: PgMessage, store: &mut dyn ObjectStore) {
        self.leases.heard(from, m.epoch);
        let peer = Member { osd: from, shard: m.from };
        if let Some(slot) = self.pgs.get(&m.pgid) {
            if slot.pg.state() == pg::PgState::Gone {
                // Its removal is under way. A message that comes meanwhile is for a copy that may begin anew
                // after it.
                return self.held.push_back((from, m));
            }

            return self.pg_event(
                m.pgid,
                PgEvent::Message { from: peer, epoch: m.epoch, msg: m.body },
                store,
            );
        }

        // A PG that we do not have: the sender's message decides whether we should.
        let map = MapView(self.map.clone());
        let leases = (&self.leases, self.mono);
        match pg::absent::answer(m.pgid, self.cfg.whoami, peer, m.epoch, &m.body, &map, leases) {
            pg::absent::Absent::Ignore => self.space.arrived_with(from, &m.body),
            pg::absent::Absent::Hold => self.hold_for_map(from, m),
            pg::absent::Absent::Reply(body) => self.send_pg(m.pgid, &[peer], self.map.epoch, body),
            pg::absent::Absent::Create { history, past_intervals } => {
                self.create_pg(m.pgid, history, past_intervals, m.epoch, store);
                self.pg_event(m.pgid, PgEvent::Message { from: peer, epoch: m.epoch, msg: m.body }, store);
            }
        }
    }

    /// Tells every PG to act on the newest map.
    pub(crate) fn activate_all(&mut self, store: &mut dyn ObjectStore) {
        let ids: Vec<SpgId> = self.pgs.keys().copied().collect();
        for pgid in ids {
            self.pg_event(pgid, PgEvent::ActMap, store);
        }
    }
}

/// Which maps PGs still need: nothing below the oldest epoch that some PG has taken in.
pub(crate) fn oldest_needed(core: &OsdCore) -> Epoch {
    core.pgs.values().map(|s| s.pg.persisted_epoch()).min().unwrap_or(core.map.epoch)
}
