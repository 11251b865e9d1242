//! Backoffs (`MOSDBackoff`). A request holds its share of the shell's throttle until it is answered, so those
//! that wait for an inactive PG or an unfound object could stop all clients of the OSD. Once they hold too
//! much, the OSD drops them, and tells their clients to keep all requests for that PG until it unblocks them.
//!
//! Invariants:
//! - A backoff covers a whole PG, under the id that the client uses for it. At the unblock the client thus
//!   resends all that was dropped, in order.
//! - A backoff ends only after its acknowledgement. Until then requests may be on their way, which would pass
//!   the dropped ones.
//! - Where it is not certain that the client will resend, its session ends: then it resends everything.

use crate::backoff_state::Backoff;
use crate::core::OsdCore;
use crate::event::{LogLevel, OsdEffect, SessionId};
use denc::Features;
use messages::osd::backoff_op;
use messages::{MOsdBackoff, Message};
use objstore::ObjectStore;
use pg::{ClientOp, PgEvent};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use types::{EntityType, HObject, ShardId, SpgId};

/// Blocked requests may hold a quarter of the throttle's bytes, and of its 10,000 messages.
const THROTTLE_SHARE: u64 = 4;
/// They may hold more for so long, so that usual peering causes no backoff.
const PATIENCE_SECS: u32 = 3;

/// The blocked requests of one session in one PG.
#[derive(Default)]
struct Blocked {
    ops: usize,
    bytes: u64,
    heads: BTreeSet<HObject>,
}

impl OsdCore {
    /// Sees each request as it arrives, with the PG that it names. True if a backoff has dropped it.
    pub(crate) fn drop_if_backed_off(
        &mut self,
        pgid: SpgId,
        op: &ClientOp,
        store: &mut dyn ObjectStore,
    ) -> bool {
        // The client's map may have a PG that ours has not yet.
        let may_exist = self.map.pg_exists(pgid.pg) || op.epoch > self.map.epoch;
        if pgid.shard != ShardId::NO_SHARD && may_exist {
            self.backoffs.named_shards.entry(op.session).or_default().insert(pgid);
        }
        let Some(backoff) = self.backoffs.sent.get(&(op.session, pgid.pg)) else { return false };

        if backoff.is_acknowledged || backoff.pgid != pgid {
            // The client does not count this request as blocked, so the unblock may not bring it back.
            self.close_session(op.session, store);
        } else {
            self.out.push(OsdEffect::Dropped { session: op.session, tid: op.tid });
        }
        true
    }

    pub(crate) fn on_backoff_ack(&mut self, session: SessionId, msg: &Message) {
        let Some(ack) = self.decoded::<MOsdBackoff>(msg) else { return };
        if let Some(backoff) = self.backoffs.sent.get_mut(&(session, ack.pgid.pg))
            && ack.op == backoff_op::ACK_BLOCK
            && ack.id == backoff.id
        {
            backoff.is_acknowledged = true;
        }
    }

    /// Runs each second, before the tracker gives the throttle's shares of dropped requests back.
    pub(crate) fn tick_backoffs(&mut self, store: &mut dyn ObjectStore) {
        self.end_backoffs();

        let mut blocked = self.blocked_requests();
        let mut ops: usize = blocked.iter().map(|(_, requests)| requests.ops).sum();
        let mut bytes: u64 = blocked.iter().map(|(_, requests)| requests.bytes).sum();
        let bytes_max = self.cfg.client_bytes_max / THROTTLE_SHARE;
        let ops_max = self.cfg.waiting_ops_max / THROTTLE_SHARE as usize;
        let is_over_limit = |ops: usize, bytes: u64| ops > ops_max || bytes > bytes_max;

        if !is_over_limit(ops, bytes) {
            self.backoffs.secs_over_limit = 0;
            return;
        }
        self.backoffs.secs_over_limit += 1;
        if self.backoffs.secs_over_limit < PATIENCE_SECS {
            return;
        }

        // The largest holders go first. A client with a few requests keeps the use of the PG's other objects.
        if bytes > bytes_max {
            blocked.sort_by_key(|(_, requests)| Reverse(requests.bytes));
        } else {
            blocked.sort_by_key(|(_, requests)| Reverse(requests.ops));
        }
        for ((session, pgid), requests) in blocked {
            if !is_over_limit(ops, bytes) {
                break;
            }

            ops -= requests.ops;
            bytes -= requests.bytes;
            self.back_off(session, pgid, requests.heads, store);
        }
    }

    fn blocked_requests(&self) -> Vec<((SessionId, SpgId), Blocked)> {
        let mut blocked: BTreeMap<(SessionId, SpgId), Blocked> = BTreeMap::new();
        let mut count = |pgid: SpgId, op: &ClientOp| {
            if self.takes_backoffs(op.session) {
                let requests = blocked.entry((op.session, pgid)).or_default();
                requests.ops += 1;
                requests.bytes += op.ops.iter().map(|sub_op| sub_op.data.len() as u64).sum::<u64>();
                requests.heads.insert(op.oid.head());
            }
        };

        for (pgid, slot) in &self.pgs {
            slot.pg.blocked_ops().for_each(|op| count(*pgid, op));
        }
        for waiting in self.waiting.iter().filter(|waiting| !waiting.awaits_map()) {
            count(waiting.pgid, &waiting.op);
        }

        blocked.into_iter().collect()
    }

    /// Only clients are throttled. `RADOS_BACKOFF` shares its feature bit with `SERVER_LUMINOUS`.
    fn takes_backoffs(&self, session: SessionId) -> bool {
        let Some(client) = self.sessions.get(&session) else { return false };
        client.peer.name.kind == EntityType::CLIENT
            && Features(client.peer.features).has(types::features::SERVER_LUMINOUS)
    }

    fn back_off(
        &mut self,
        session: SessionId,
        pgid: SpgId,
        heads: BTreeSet<HObject>,
        store: &mut dyn ObjectStore,
    ) {
        let Some(client) = self.sessions.get(&session) else { return };
        let text = format!("{} is backed off: too many requests wait for pg {pgid}", client.peer.name);
        self.log(LogLevel::Warn, text);

        let Some(clients_pgid) = self.backoffs.clients_pgid(session, pgid.pg) else {
            return self.close_session(session, store);
        };

        // A write that was in flight comes back with a new interval. The first backoff covers it too.
        if !self.backoffs.sent.contains_key(&(session, pgid.pg)) {
            self.backoffs.last_id += 1;
            let id = self.backoffs.last_id;
            let backoff = Backoff { id, pgid: clients_pgid, heads, is_acknowledged: false };
            self.send_backoff(session, &backoff, backoff_op::BLOCK);
            self.backoffs.sent.insert((session, pgid.pg), backoff);
        }

        // A later write that still waits for its map would run before the resent ones.
        let is_covered = |of: SpgId, op: &ClientOp| of.pg == pgid.pg && op.session == session;
        for waiting in self.waiting.iter().filter(|waiting| is_covered(waiting.pgid, &waiting.op)) {
            self.out.push(OsdEffect::Dropped { session, tid: waiting.op.tid });
        }
        self.waiting.retain(|waiting| !is_covered(waiting.pgid, &waiting.op));
        self.redirected.retain(|(of, op)| !is_covered(*of, op));

        self.pg_event(pgid, PgEvent::BackedOff(session), store);
    }

    fn end_backoffs(&mut self) {
        for ((session, pg), backoff) in std::mem::take(&mut self.backoffs.sent) {
            let is_blocked = match self.pgs.get(&self.shard_for(pg)) {
                Some(slot) => backoff.heads.iter().any(|head| slot.pg.blocks(head)),
                None => self.map.pg_exists(pg) && self.map.acting_primary(pg) == Some(self.cfg.whoami),
            };

            if is_blocked || !backoff.is_acknowledged {
                self.backoffs.sent.insert((session, pg), backoff);
            } else {
                self.send_backoff(session, &backoff, backoff_op::UNBLOCK);
            }
        }
    }

    fn send_backoff(&mut self, session: SessionId, backoff: &Backoff, op: u8) {
        let payload = MOsdBackoff {
            pgid: backoff.pgid,
            map_epoch: self.map.epoch,
            op,
            id: backoff.id,
            begin: HObject::MIN,
            end: HObject::MAX,
        };
        self.send(session, Message::new(&payload, self.session_features(session)));
    }
}
