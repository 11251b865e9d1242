//! [`Client`]: the machine.
//!
//! Invariants:
//! - Requests of one client on one object arrive in the order in which they were submitted, also when they
//!   are sent again.
//! - A request keeps its number over all attempts, so an OSD that carried it out answers it from memory. Only
//!   a request that was refused without effect gets another number.
//! - An answer counts only when it comes from where the request was sent last, and to that attempt.

use crate::counts::Counts;
use crate::event::{Answer, Ask, AskId, Effect, Event, SessionId};
use crate::placements::{Placements, Step};
use crate::request::{Origin, Request, Sent};
use crate::sessions::Sessions;
use crate::watches::Watches;
use denc::{DencError, Features};
use messages::mon::SubItem;
use messages::osd::backoff_op;
use messages::{
    MMonGetVersion, MMonGetVersionReply, MMonSubscribe, MOsdBackoff, MOsdMap, MOsdOpReply, MWatchNotify,
    Message, OsdFlags, Payload,
};
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::osdmap::OsdMap;
use types::pool::flag;
use types::{Epoch, Errno, OsdId, ShardId, Utime};

const FEATURES: Features = Features(types::features::SUPPORTED);
/// A request that waits longer makes the client ask for newer maps.
const LATE: Duration = Duration::from_millis(500);
/// So often at most.
const SUBSCRIBE_AGAIN: Duration = Duration::from_secs(1);
/// An answer may lead on to another object; more often than so it leads in a circle.
const REDIRECTIONS_MAX: u32 = 8;

/// A request to the monitors.
pub(crate) enum MonRequest {
    /// Somebody's.
    Caller(AskId, Message),
    /// Ours, for the newest epoch: the pool of this request is unknown.
    Newest(u64),
    /// Ours, for the newest epoch: somebody waits for its map.
    Map(AskId),
}

impl MonRequest {
    /// Somebody's request.
    pub fn message(&self) -> Option<&Message> {
        match self {
            MonRequest::Caller(_, msg) => Some(msg),
            MonRequest::Newest(_) | MonRequest::Map(_) => None,
        }
    }
}

/// The state machine of a RADOS client: it takes events and returns effects.
pub struct Client {
    pub(crate) now: Utime,
    rng: Rng,
    pub(crate) placements: Placements,
    /// OSDs that are near, as the shell knows.
    near: BTreeSet<OsdId>,
    /// By their number on the wire.
    pub(crate) requests: BTreeMap<u64, Box<Request>>,
    pub(crate) sessions: Sessions,
    pub(crate) mon_requests: BTreeMap<u64, MonRequest>,
    /// Epochs that are waited for.
    awaited: Vec<(AskId, Epoch)>,
    /// Why the cluster's newest map cannot be followed. Meanwhile requests fail.
    refusal: Option<String>,
    mon_open: bool,
    wants_map: bool,
    subscribed: Utime,
    pub(crate) watches: Watches,
    last_tid: u64,
    /// For requests without a limit of their own.
    pub(crate) op_timeout: Option<Duration>,
    pub(crate) counts: Counts,
    pub(crate) out: Vec<Effect>,
}

impl Client {
    /// A client that knows nothing yet. `rng` choose among copies that may answer.
    pub fn new(rng: Rng) -> Client {
        Client {
            now: Utime::ZERO,
            rng,
            placements: Placements::default(),
            near: BTreeSet::new(),
            requests: BTreeMap::new(),
            sessions: Sessions::default(),
            mon_requests: BTreeMap::new(),
            awaited: Vec::new(),
            refusal: None,
            mon_open: false,
            wants_map: true,
            subscribed: Utime::ZERO,
            watches: Watches::default(),
            last_tid: 0,
            op_timeout: None,
            counts: Counts::default(),
            out: Vec::new(),
        }
    }

    /// The newest map that came; epoch 0 before the first.
    pub fn map(&self) -> &Arc<OsdMap> {
        &self.placements.map
    }

    /// The part of the cluster's map that this client cannot follow, if there is one.
    pub fn refusal(&self) -> Option<&str> {
        self.refusal.as_deref()
    }

    /// Requests without an answer, as text: what, where to, how often.
    pub fn requests(&self) -> impl Iterator<Item = String> {
        self.requests.iter().map(|(tid, r)| format!("tid {tid}: {r}"))
    }

    /// Requests that were sent again, since the start.
    pub fn resends(&self) -> u64 {
        self.counts.resent
    }

    /// Copies there are asked first by reads with `LOCALIZE_READS`.
    pub fn set_near(&mut self, near: BTreeSet<OsdId>) {
        self.near = near;
    }

    /// Later requests without a limit of their own fail with ETIMEDOUT after so long. A watch that has begun
    /// is kept up without a limit.
    pub fn set_op_timeout(&mut self, timeout: Option<Duration>) {
        self.op_timeout = timeout;
    }

    /// The one entry: takes an event, gives what must be done, in order.
    pub fn handle(&mut self, now: Utime, event: Event) -> Vec<Effect> {
        self.now = now;
        match event {
            Event::MonOpened => self.mon_opened(),
            Event::MonClosed => self.mon_open = false,
            Event::Mon(msg) => {
                if let Err(e) = self.mon_message(&msg) {
                    self.out.push(Effect::Malformed(format!("a monitor: {e}")));
                }
            }
            Event::Closed(id) => self.session_closed(id),
            Event::Osd(id, msg) => self.osd_message(id, &msg),
            Event::Ask(id, request) => {
                let timeout = request.timeout.or(self.op_timeout);
                self.submit(Origin::Caller(id), Ask { timeout, ..request });
            }
            Event::MonRequest(id, msg) => self.send_mon_request(MonRequest::Caller(id, msg)),
            Event::AwaitMap(id, Some(epoch)) => self.await_map(id, epoch),
            Event::AwaitMap(id, None) => self.send_mon_request(MonRequest::Map(id)),
            Event::Watch(id, object, timeout) => self.watch(id, object, timeout),
            Event::Unwatch(id) => self.unwatch(id),
            Event::Notify(id, object, payload, timeout) => self.notify(id, object, payload, timeout),
            Event::Cancel(id) => self.cancel(id),
            Event::Tick => self.tick(),
        }

        self.subscribe();
        std::mem::take(&mut self.out)
    }

    /// Takes back a list of [`Client::handle`] whose effects are done. The next event reuses its allocation.
    pub fn recycle(&mut self, mut effects: Vec<Effect>) {
        effects.clear();
        self.out = effects;
    }

    fn tid(&mut self) -> u64 {
        self.last_tid += 1;
        self.last_tid
    }

    // ---- the monitor --------------------------------------------------------------------------------------

    fn mon_opened(&mut self) {
        (self.mon_open, self.wants_map, self.subscribed) = (true, true, Utime::ZERO);
        for (tid, request) in &self.mon_requests {
            self.out.push(Effect::Mon(mon_message(*tid, request)));
        }
    }

    fn send_mon_request(&mut self, request: MonRequest) {
        let tid = self.tid();
        if self.mon_open {
            self.out.push(Effect::Mon(mon_message(tid, &request)));
        }
        self.mon_requests.insert(tid, request);
    }

    /// Every new map is subscribed to. The subscription is sent again when one seems to be missing.
    fn subscribe(&mut self) {
        if !self.mon_open || !self.wants_map || self.now.since(self.subscribed) < SUBSCRIBE_AGAIN {
            return;
        }

        (self.wants_map, self.subscribed) = (false, self.now);
        let epoch = u64::from(self.map().epoch.0);
        let start = if epoch == 0 { 0 } else { epoch + 1 };
        let what = [("osdmap".to_owned(), SubItem { start, flags: 0 })].into();
        let m = MMonSubscribe { what, ..MMonSubscribe::default() };
        self.out.push(Effect::Mon(Message::new(&m, FEATURES)));
    }

    fn mon_message(&mut self, msg: &Message) -> Result<(), DencError> {
        match msg.header.kind {
            MOsdMap::KIND => self.take_maps(&msg.decode()?)?,
            MMonGetVersionReply::KIND => {
                let m: MMonGetVersionReply = msg.decode()?;
                let newest = Epoch(u32::try_from(m.version).unwrap_or(u32::MAX));
                match self.mon_requests.remove(&m.handle) {
                    Some(MonRequest::Newest(tid)) => {
                        if let Some(r) = self.requests.get_mut(&tid) {
                            r.newest = Some(Some(newest));
                            self.send(tid);
                        }
                    }
                    Some(MonRequest::Map(id)) => self.await_map(id, newest),
                    _ => {}
                }
            }
            _ => {
                let tid = msg.header.tid;
                if let Some(MonRequest::Caller(id, _)) = self.mon_requests.get(&tid) {
                    self.out.push(Effect::MonAnswered(*id, msg.clone()));
                    self.mon_requests.remove(&tid);
                }
            }
        }

        Ok(())
    }

    // ---- maps ---------------------------------------------------------------------------------------------

    fn await_map(&mut self, id: AskId, epoch: Epoch) {
        self.awaited.push((id, epoch));
        self.wants_map |= self.map().epoch < epoch;
        self.tell_of_map();
    }

    fn tell_of_map(&mut self) {
        let epoch = self.map().epoch;
        let out = &mut self.out;
        let may_come = self.refusal.is_none();
        self.awaited.retain(|(id, wanted)| {
            let waits = may_come && epoch < *wanted;
            if !waits {
                out.push(Effect::Answered(*id, Answer::default()));
            }
            waits
        });
    }

    fn take_maps(&mut self, m: &MOsdMap) -> Result<(), DencError> {
        let before = self.map().epoch;
        let last = m.last_epoch();

        // A primary that was none for one epoch has dropped its requests. So each epoch counts, not just the
        // last one.
        let mut moved = BTreeSet::new();
        while self.map().epoch < last {
            let step = match self.placements.follow(m) {
                Err(e @ DencError::TooNew { .. }) => {
                    self.refuse(Some(e.to_string()));
                    return Ok(());
                }
                step => step?,
            };

            match step {
                Step::Next => {
                    self.counts.next_maps += 1;
                    moved.extend(self.moved());
                }
                Step::Jump => {
                    self.counts.full_maps += 1;
                    moved.extend(self.requests.keys());
                }
                Step::Gap => {
                    self.wants_map = true;
                    break;
                }
            }

            self.note_new_intervals();
            self.sessions.forget_backoffs_of_merged_pgs(&self.placements.map);
        }

        if self.map().epoch == before {
            return Ok(());
        }

        let map = self.map().clone();
        self.refuse(map.unsupported());
        for osd in self.sessions.outdated(|o| map.addrs(o).filter(|_| map.is_up(o)).cloned()) {
            self.sessions.close(osd, &mut self.out);
        }

        self.send_again(&moved);
        self.follow_watches();
        self.tell_of_map();
        Ok(())
    }

    /// A request to the wrong OSD is dropped silently, so with such a map all of them fail.
    fn refuse(&mut self, refusal: Option<String>) {
        if self.refusal == refusal {
            return;
        }

        self.refusal = refusal;
        if let Some(why) = &self.refusal {
            self.out.push(Effect::Malformed(format!("the OSDMap: {why}")));
            self.send_again(&self.requests.keys().copied().collect());
            self.tell_of_map();
        }
    }

    /// Requests that the map places elsewhere than where they went. An OSD also drops those that it cannot
    /// take while the cluster is full or paused, so they are sent again when that is over.
    fn moved(&mut self) -> Vec<u64> {
        let placements = &mut self.placements;
        let mut moved = Vec::new();
        for (tid, r) in &mut self.requests {
            let at = placements.pool(r.object.locator.pool, r.msg.flags);
            let is_held = r.is_held(&placements.map, at);
            let Some(sent) = &mut r.sent else { continue };
            let stays = placements.of(&r.object, r.msg.flags).is_some_and(|now| {
                sent.is_outdated |= sent.placement.is_new_interval(&now);
                let was_primary = sent.placement.osds.acting_primary == Some(sent.osd);
                let resend = placements.map.pool(now.pg.pool).map_or(Epoch(0), |p| p.last_force_op_resend);
                !sent.placement.moved(&now, was_primary) && resend <= sent.epoch
            });

            let was_held = std::mem::replace(&mut r.was_held, is_held);
            if !stays || (was_held && !is_held) {
                moved.push(*tid);
            }
        }

        moved
    }

    /// Sends what moved, what waits, and what lost its session; in order.
    fn send_again(&mut self, moved: &BTreeSet<u64>) {
        let sessions = &self.sessions;
        let is_lost = |r: &Request| r.sent.as_ref().is_none_or(|s| !sessions.is_open(s.session));
        let again = self.requests.iter().filter(|(tid, r)| moved.contains(*tid) || is_lost(r));
        for tid in again.map(|(tid, _)| *tid).collect::<Vec<_>>() {
            self.send(tid);
        }
    }

    // ---- requests -----------------------------------------------------------------------------------------

    pub(crate) fn submit(&mut self, origin: Origin, request: Ask) {
        let tid = self.tid();
        self.counts.count_request(origin, request.flags, &request.ops);
        self.requests.insert(tid, Box::new(Request::new(origin, request, self.now)));
        self.send(tid);
    }

    fn cancel(&mut self, id: AskId) {
        self.requests.retain(|_, r| r.origin != Origin::Caller(id));
        self.mon_requests
            .retain(|_, a| !matches!(a, MonRequest::Caller(i, _) | MonRequest::Map(i) if *i == id));
        self.awaited.retain(|(i, _)| *i != id);
        self.end_notify(id);
    }

    /// Sends a request to where it belongs now; it stays here when that is nowhere.
    fn send(&mut self, tid: u64) {
        let Some(r) = self.requests.get_mut(&tid) else { return };
        r.sent = None;
        if self.refusal.is_some() {
            return self.fail(tid, Errno::EOPNOTSUPP);
        }
        if self.placements.map.epoch == Epoch(0) {
            return;
        }

        let at = self.placements.pool(r.object.locator.pool, r.msg.flags);
        let Some(pool) = self.placements.map.pool(at) else { return self.pool_unknown(tid) };
        if pool.has_flag(flag::EIO) {
            return self.fail(tid, Errno::EIO);
        }

        if r.is_held(&self.placements.map, at) {
            return;
        }
        let Some(placement) = self.placements.of(&r.object, r.msg.flags) else { return };
        if placement.shard != ShardId::NO_SHARD {
            // Only the primary can put an object together.
            r.msg.flags = r.msg.flags.without(OsdFlags::BALANCE_READS | OsdFlags::LOCALIZE_READS);
        }

        let Some(osd) = choose_target(&placement.osds, r.msg.flags, &self.near, &mut self.rng) else {
            self.wants_map = true;
            return;
        };
        let Some(addrs) = self.placements.map.addrs(osd) else { return };
        r.msg.pgid = placement.spg();
        r.msg.hash = placement.hash;
        r.msg.locator.pool = at;

        if self.sessions.is_blocked(osd, &r.msg) {
            return;
        }
        let Some(session) = self.sessions.with(osd, addrs, &mut self.out) else { return };
        r.msg.epoch = self.placements.map.epoch;
        r.msg.retry_attempt = r.attempts;

        if r.attempts > 0 {
            r.msg.flags |= OsdFlags::RETRY;
            self.counts.resent += 1;
        }

        r.attempts += 1;
        r.was_held = false;
        r.sent = Some(Sent { session, osd, placement, epoch: r.msg.epoch, at: self.now, is_outdated: false });
        self.counts.sent(r);
        self.out.push(Effect::Osd(session, Message::new(&r.msg, FEATURES).with_tid(tid)));
    }

    /// A pool that our map does not have may be in a newer one.
    fn pool_unknown(&mut self, tid: u64) {
        let epoch = self.map().epoch;
        let Some(r) = self.requests.get_mut(&tid) else { return };
        match r.newest {
            Some(Some(newest)) if epoch >= newest => self.fail(tid, Errno::ENOENT),
            Some(Some(_)) => self.wants_map = true,
            Some(None) => {}
            None => {
                r.newest = Some(None);
                self.send_mon_request(MonRequest::Newest(tid));
            }
        }
    }

    fn fail(&mut self, tid: u64, errno: Errno) {
        if let Some(r) = self.requests.remove(&tid) {
            self.ended(r, Answer { result: errno.negated(), ..Answer::default() });
        }
    }

    fn ended(&mut self, r: Box<Request>, answer: Answer) {
        match r.origin {
            Origin::Caller(id) => self.out.push(Effect::Answered(id, answer)),
            Origin::Watch(id) => {
                // An answer to a repeated request may come from the PG's log, and then has connected nothing.
                let sent = r.sent.map(|s| Sent { is_outdated: s.is_outdated || r.attempts > 1, ..s });
                self.watch_answered(id, sent, answer);
            }
            Origin::Ping(id) => self.ping_answered(id, &answer),
            Origin::Notify(id) => self.notify_began(id, r.sent, answer),
        }
    }

    /// True when a request may be waiting for an OSD that has failed.
    pub fn has_late_requests(&self) -> bool {
        self.requests.values().any(|r| self.now.since(r.since) > LATE)
    }

    fn tick(&mut self) {
        let now = self.now;
        let is_over = |r: &Request| r.deadline.is_some_and(|d| d <= now);
        let over: Vec<u64> = self.requests.iter().filter(|(_, r)| is_over(r)).map(|(tid, _)| *tid).collect();
        for tid in over {
            self.fail(tid, Errno::ETIMEDOUT);
        }

        self.sessions.try_again();
        self.wants_map |= self.map().epoch == Epoch(0)
            || !self.awaited.is_empty()
            || self.requests.values().any(|r| r.sent.is_none())
            || self.has_late_requests();
        self.send_again(&BTreeSet::new());
        self.follow_watches();
        self.ping_watches();
    }

    // ---- OSDs ---------------------------------------------------------------------------------------------

    fn session_closed(&mut self, id: SessionId) {
        if !self.sessions.closed(id) {
            return;
        }

        // The OSD may be down: a newer map would say it.
        self.wants_map = true;
        self.send_again(&BTreeSet::new());
        self.follow_watches();
    }

    fn osd_message(&mut self, id: SessionId, msg: &Message) {
        let Some(osd) = self.sessions.heard(id) else { return };
        let done = match msg.header.kind {
            MOsdOpReply::KIND => self.reply(id, msg),
            MOsdMap::KIND => msg.decode().and_then(|m| self.take_maps(&m)),
            MOsdBackoff::KIND => msg.decode().map(|m| self.backoff(osd, id, m)),
            MWatchNotify::KIND => msg.decode().map(|m| self.notified(id, m)),
            _ => Ok(()),
        };

        if let Err(e) = done {
            self.out.push(Effect::Malformed(format!("osd.{osd}: {e}")));
            self.sessions.close(osd, &mut self.out);
            self.send_again(&BTreeSet::new());
        }
    }

    fn reply(&mut self, session: SessionId, msg: &Message) -> Result<(), DencError> {
        let m: MOsdOpReply = msg.decode()?;
        let tid = msg.header.tid;
        let Some(r) = self.requests.get(&tid).filter(|r| r.is_on(session)) else { return Ok(()) };
        if m.retry_attempt >= 0 && m.retry_attempt != r.attempts - 1 {
            // An answer to an earlier attempt: the newest one is answered, too.
            return Ok(());
        }

        let Some(mut r) = self.requests.remove(&tid) else { return Ok(()) };
        let elsewhere = OsdFlags::BALANCE_READS | OsdFlags::LOCALIZE_READS;
        if let Some(to) = m.redirect {
            // The object was moved to another pool.
            r.redirections += 1;
            if r.redirections > REDIRECTIONS_MAX {
                self.ended(r, Answer { result: Errno::ELOOP.negated(), ..Answer::default() });
                return Ok(());
            }

            r.object.locator = to.locator;
            if !to.object.is_empty() {
                r.object.name = to.object;
            }
            (r.msg.locator, r.msg.oid) = (r.object.locator.clone(), r.object.name.clone());
            r.msg.flags |= OsdFlags::REDIRECTED | OsdFlags::IGNORE_CACHE | OsdFlags::IGNORE_OVERLAY;
        } else if m.result == Errno::EAGAIN.negated() {
            // A copy cannot answer now: the primary can.
            r.msg.flags = r.msg.flags.without(elsewhere);
        } else {
            let primary = r.sent.as_ref().and_then(|s| s.placement.osds.acting_primary);
            let by_replica = r.sent.as_ref().is_some_and(|s| Some(s.osd) != primary);
            self.counts.answered += 1;
            let answer = Answer { result: m.result, ops: m.ops, user_version: m.user_version, by_replica };
            self.ended(r, answer);
            return Ok(());
        }

        r.begin_again();
        let tid = self.tid();
        self.requests.insert(tid, r);
        self.send(tid);
        Ok(())
    }

    /// An OSD wants requests on some objects held back, or wants them again.
    fn backoff(&mut self, osd: OsdId, session: SessionId, m: MOsdBackoff) {
        match m.op {
            backoff_op::BLOCK => {
                let ack = MOsdBackoff { op: backoff_op::ACK_BLOCK, map_epoch: self.map().epoch, ..m.clone() };
                self.out.push(Effect::Osd(session, Message::new(&ack, FEATURES)));
                self.sessions.block(osd, m);
                // The OSD has dropped those that it had.
                for r in self.requests.values_mut() {
                    if r.is_on(session) && self.sessions.is_blocked(osd, &r.msg) {
                        r.sent = None;
                    }
                }
            }
            backoff_op::UNBLOCK if self.sessions.unblock(osd, m.id).is_some() => {
                self.send_again(&BTreeSet::new());
            }
            _ => {}
        }
    }
}

fn mon_message(tid: u64, request: &MonRequest) -> Message {
    match request {
        MonRequest::Caller(_, msg) => msg.clone().with_tid(tid),
        MonRequest::Newest(_) | MonRequest::Map(_) => {
            let m = MMonGetVersion { handle: tid, what: "osdmap".to_owned() };
            Message::new(&m, FEATURES).with_tid(tid)
        }
    }
}

/// The primary; for a read that other copies may answer a near one, or any.
fn choose_target(
    osds: &types::osdmap::UpActing,
    flags: OsdFlags,
    near: &BTreeSet<OsdId>,
    rng: &mut Rng,
) -> Option<OsdId> {
    let primary = osds.acting_primary?;
    if flags.has(OsdFlags::WRITE) {
        return Some(primary);
    }

    let mut copies = osds.acting.iter().copied().filter(|o| *o != OsdId::NONE);
    if flags.has(OsdFlags::BALANCE_READS) {
        let copies: Vec<OsdId> = copies.collect();

        // A `primary_temp` can name a primary for a PG that has no OSDs.
        return Some(if copies.is_empty() { primary } else { *rng.pick(&copies) });
    }

    let wants_near = flags.has(OsdFlags::LOCALIZE_READS);
    Some(copies.find(|o| wants_near && near.contains(o)).unwrap_or(primary))
}
