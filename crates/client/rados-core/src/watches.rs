//! Watches and notifies: [`Watches`] keeps what has to be taken up again wherever the object's PG goes.
//!
//! An OSD forgets a watch when its client is silent for the watch's timeout. So each one is renewed by pings,
//! and taken up again after a broken session or a move. If that fails, notifies may have been missed, and the
//! watcher hears so ([`Effect::WatchLost`]).

use crate::client::Client;
use crate::event::{Answer, Ask, AskId, Effect, Object, SessionId};
use crate::request::{Origin, Sent};
use bytes::Bytes;
use denc::{Encoder, Features};
use messages::ops::{Watch as WatchArgs, watch_op};
use messages::osd::watch_event;
use messages::osd_op::OpReply;
use messages::{MWatchNotify, OpCode, OsdFlags, OsdOp};
use std::collections::BTreeMap;
use std::time::Duration;
use types::{Errno, OsdId, Utime};

/// Pings of a watch.
const PING: Duration = Duration::from_secs(5);
/// Version of a notify's input.
const NOTIFY_VERSION: u32 = 1;

struct Watch {
    object: Object,
    timeout: Duration,
    /// Grows each time that it is taken up again.
    generation: u32,
    /// Nowhere while the OSD is asked for it.
    known: Option<Sent>,
    pinged: Utime,
    /// The OSD knew of the watch when it was asked then.
    held: Utime,
}

struct Notify {
    object: Object,
    payload: Bytes,
    timeout: Duration,
    known: Option<Sent>,
}

/// The watches and notifies that must follow their objects' PGs.
#[derive(Default)]
pub(crate) struct Watches {
    watches: BTreeMap<AskId, Watch>,
    notifies: BTreeMap<AskId, Notify>,
}

fn seconds(t: Duration) -> u32 {
    u32::try_from(t.as_secs()).unwrap_or(u32::MAX)
}

impl Watches {
    /// Watches and notifies: their objects, and the OSDs that know of them.
    pub fn all(&self) -> impl Iterator<Item = (AskId, &Object, Option<OsdId>)> {
        let osd = |known: &Option<Sent>| known.as_ref().and_then(|k| k.placement.osds.acting_primary);
        let watches = self.watches.iter().map(move |(id, w)| (*id, &w.object, osd(&w.known)));
        watches.chain(self.notifies.iter().map(move |(id, n)| (*id, &n.object, osd(&n.known))))
    }
}

impl Client {
    pub(crate) fn watch(&mut self, id: AskId, object: Object, timeout: Duration) {
        let w = Watch { object, timeout, generation: 0, known: None, pinged: self.now, held: self.now };
        self.watches.watches.insert(id, w);
        self.watch_op(id, watch_op::WATCH);
    }

    pub(crate) fn unwatch(&mut self, id: AskId) {
        self.watches.watches.remove(&id);
    }

    fn watch_op(&mut self, id: AskId, op: u8) {
        let Some(w) = self.watches.watches.get_mut(&id) else { return };
        let mut args = WatchArgs { cookie: id.0, op, generation: w.generation, ..WatchArgs::default() };
        args.timeout_secs = seconds(w.timeout);

        let mut o = OsdOp::new(OpCode::WATCH);
        o.set_watch(args);
        let is_ping = op == watch_op::PING;

        // A watch takes no space. Without one nobody could open an image of a full pool, to delete it.
        let flags = if is_ping { OsdFlags::READ } else { OsdFlags::WRITE | OsdFlags::FULL_TRY };
        let mut request = Ask::new(w.object.clone(), flags, vec![o]);
        request.timeout = self.op_timeout.filter(|_| op == watch_op::WATCH);
        self.submit(if is_ping { Origin::Ping(id) } else { Origin::Watch(id) }, request);
    }

    pub(crate) fn watch_answered(&mut self, id: AskId, sent: Option<Sent>, answer: Answer) {
        let now = self.now;
        let Some(w) = self.watches.watches.get_mut(&id) else { return };
        let is_new = w.generation == 0;

        if answer.result >= 0 {
            (w.known, w.pinged, w.held) = (sent, now, now);
            // From now on it is taken up again, not begun.
            w.generation = w.generation.max(1);
        }

        if is_new {
            if answer.result < 0 {
                self.watches.watches.remove(&id);
            }
            self.out.push(Effect::Answered(id, answer));
        } else if answer.result < 0 {
            self.watch_lost(id, answer.result);
        }
    }

    pub(crate) fn ping_answered(&mut self, id: AskId, answer: &Answer) {
        if answer.result < 0 {
            self.watch_lost(id, answer.result);
        } else if let Some(w) = self.watches.watches.get_mut(&id) {
            w.held = w.pinged;
        }
    }

    /// Time since a watch was surely held; `None` when it is lost or was ended.
    pub fn watch_age(&self, now: Utime, id: AskId) -> Option<Duration> {
        self.watches.watches.get(&id).map(|w| now.since(w.held))
    }

    fn watch_lost(&mut self, id: AskId, result: i32) {
        if self.watches.watches.remove(&id).is_some() {
            // (Without the object there is nothing to be connected with.)
            let gone = result == Errno::ENOENT.negated();
            let why = if gone { Errno::ENOTCONN.negated() } else { result };
            self.out.push(Effect::WatchLost(id, why));
        }
    }

    /// Looks at each map, since a PG may be back where it was by the last one of a message.
    pub(crate) fn note_new_intervals(&mut self) {
        let Watches { watches, notifies } = &mut self.watches;
        let watches = watches.values_mut().map(|w| (&mut w.known, &w.object, OsdFlags::WRITE));
        let notifies = notifies.values_mut().map(|n| (&mut n.known, &n.object, OsdFlags::READ));
        for (known, object, flags) in watches.chain(notifies) {
            let Some(k) = known else { continue };
            k.is_outdated |=
                self.placements.of(object, flags).is_none_or(|now| k.placement.is_new_interval(&now));
        }
    }

    /// Takes up again what an OSD does not know, or no longer knows.
    pub(crate) fn follow_watches(&mut self) {
        let sessions = &self.sessions;
        let is_stale = |known: &mut Option<Sent>| {
            known.take_if(|k| k.is_outdated || !sessions.is_open(k.session)).is_some()
        };

        let Watches { watches, notifies } = &mut self.watches;
        let mut again = Vec::new();
        for (id, w) in watches.iter_mut() {
            if is_stale(&mut w.known) {
                w.generation += 1;
                again.push(*id);
            }
        }

        let stale = notifies.iter_mut().filter_map(|(id, n)| is_stale(&mut n.known).then_some(*id));
        let untold: Vec<AskId> = stale.collect();

        // A ping that is on its way would find the watch unconnected, and report it lost.
        if !again.is_empty() {
            self.requests.retain(|_, r| !matches!(r.origin, Origin::Ping(id) if again.contains(&id)));
        }
        again.into_iter().for_each(|id| self.watch_op(id, watch_op::RECONNECT));
        untold.into_iter().for_each(|id| self.tell(id));
    }

    pub(crate) fn ping_watches(&mut self) {
        let now = self.now;
        let due =
            self.watches.watches.iter_mut().filter(|(_, w)| w.known.is_some() && now.since(w.pinged) >= PING);
        let due: Vec<AskId> = due
            .map(|(id, w)| {
                w.pinged = now;
                *id
            })
            .collect();
        due.into_iter().for_each(|id| self.watch_op(id, watch_op::PING));
    }

    pub(crate) fn notify(&mut self, id: AskId, object: Object, payload: Bytes, timeout: Duration) {
        self.watches.notifies.insert(id, Notify { object, payload, timeout, known: None });
        self.tell(id);
    }

    fn tell(&mut self, id: AskId) {
        let Some(n) = self.watches.notifies.get(&id) else { return };
        let mut e = Encoder::new(Features::ALL);
        e.u32(NOTIFY_VERSION);
        e.u32(seconds(n.timeout));
        e.blob(&n.payload);

        let mut o = OsdOp::new(OpCode::NOTIFY).with_data(e.finish());
        o.set_notify_cookie(id.0);
        let mut request = Ask::new(n.object.clone(), OsdFlags::READ, vec![o]);
        request.timeout = self.op_timeout;
        self.submit(Origin::Notify(id), request);
    }

    /// The OSD has notified the watchers, or has refused. Their replies come later.
    pub(crate) fn notify_began(&mut self, id: AskId, sent: Option<Sent>, answer: Answer) {
        let Some(n) = self.watches.notifies.get_mut(&id) else { return };
        if answer.result < 0 {
            self.end_notify(id);
            return self.out.push(Effect::Answered(id, answer));
        }
        n.known = sent;
    }

    pub(crate) fn end_notify(&mut self, id: AskId) {
        self.watches.notifies.remove(&id);
    }

    /// An OSD speaks of a watch, or of a notify.
    pub(crate) fn notified(&mut self, _session: SessionId, m: MWatchNotify) {
        let id = AskId(m.cookie);
        match m.opcode {
            watch_event::NOTIFY if self.watches.watches.contains_key(&id) => {
                let notify = m.notify_id;
                let by = m.notifier_gid;
                let payload = m.payload;
                self.out.push(Effect::Notified { watch: id, notify, by, payload });
            }
            watch_event::NOTIFY_COMPLETE if self.watches.notifies.remove(&id).is_some() => {
                let op = OsdOp::new(OpCode::NOTIFY).with_data(m.data);
                let ops = vec![OpReply { op, rval: m.return_code }];
                self.out
                    .push(Effect::Answered(id, Answer { result: m.return_code, ops, ..Answer::default() }));
            }
            watch_event::DISCONNECT => self.watch_lost(id, Errno::ENOTCONN.negated()),
            _ => {}
        }
    }
}
