//! A client's shell in the simulation: carries out what the real client's machine wants, and shows its
//! answers to the oracle.

use crate::client::Op;
use crate::clock::{MS, SEC};
use crate::event::Ev;
use crate::model::ReadResult;
use crate::net::{Chan, End, Node, Sid};
use crate::world::World;
use bytes::Bytes;
use denc::{Decoder, Features};
use messages::{MPoolOp, MPoolOpReply, Message, OpCode, PaxosHeader};
use rados_core::{Answer, Ask, AskId, Effect, Event};
use std::collections::BTreeMap;
use types::osdmap::UpActing;
use types::{ObjectLocator, OsdId, PoolId, SnapId};

const FEATURES: Features = Features(types::features::SUPPORTED);

impl World {
    pub(crate) fn link_client_mon(&mut self, c: usize) {
        let target = self.mon.draw_address();
        let sid = self.connect(End { node: Node::Client(c), inc: 1 }, target);
        self.clients[c].mon = sid;
        if sid.is_none() {
            self.after(SEC, Ev::ClientMonLink(c));
        }
    }

    pub(crate) fn client_mon_opened(&mut self, c: usize, sid: Sid) {
        self.clients[c].mon = Some(sid);
        self.client_event(c, Event::MonOpened);
    }

    /// Gives a client's machine an event and does what it wants done.
    fn client_event(&mut self, c: usize, event: Event) {
        let me = Node::Client(c);
        let near = (0..self.osds.len()).filter(|i| self.net.reaches(me, Node::Osd(*i)));
        let near = near.map(|i| OsdId(i as i32)).collect();
        let now = self.utime();
        let client = &mut self.clients[c];
        client.core.set_near(near);

        let mut refused = Vec::new();
        for effect in client.core.handle(now, event) {
            match effect {
                Effect::Mon(msg) => {
                    if let Some(sid) = self.clients[c].mon {
                        self.send(sid, 0, msg);
                    }
                }
                Effect::Connect(id, _, addrs) => {
                    let addr = addrs.0.first().copied().unwrap_or_default();
                    match self.connect(End { node: me, inc: 1 }, addr) {
                        Some(sid) => drop(self.clients[c].sessions.insert(id, sid)),
                        None => refused.push(id),
                    }
                }
                Effect::Osd(id, msg) => {
                    if let Some(sid) = self.clients[c].sessions.get(&id) {
                        self.send(*sid, 0, msg);
                    }
                }
                Effect::Close(id) => {
                    if let Some(sid) = self.clients[c].sessions.remove(&id) {
                        self.leave(sid, 0);
                    }
                }
                Effect::Answered(id, answer) => self.client_answered(c, id, &answer),
                Effect::MonAnswered(id, msg) => self.client_pool_op_answered(c, id, &msg),
                Effect::Malformed(what) => self.fail(format!("client {c}: {what}")),
                // (The load has no watches.)
                Effect::Notified { .. } | Effect::WatchLost(..) => {}
            }
        }

        for id in refused {
            self.client_event(c, Event::Closed(id));
        }
    }

    /// Asks the monitor for a change of a pool's snapshots.
    pub fn client_pool_op(&mut self, c: usize, pool: PoolId, op: u32, snap: u64) {
        let m = MPoolOp {
            paxos: PaxosHeader::default(),
            fsid: self.fsid,
            pool: pool.0 as u32,
            op,
            auid: 0,
            snapid: SnapId(snap),
            name: String::new(),
            pad: 0,
            crush_rule: -1,
        };

        let id = self.work.next_request_id();
        self.clients[c].pool_ops.insert(id, m.clone());
        self.client_event(c, Event::MonRequest(AskId(id), Message::new(&m, FEATURES)));
    }

    fn client_pool_op_answered(&mut self, c: usize, id: AskId, msg: &Message) {
        let Ok(m) = msg.decode::<MPoolOpReply>() else { return };
        if let Some(request) = self.clients[c].pool_ops.remove(&id.0) {
            self.snap_answered(c, &request, &m);
        }
    }

    /// A new request.
    pub fn client_submit(&mut self, c: usize, op: Op, request: Ask) {
        let id = op.request_id;
        self.clients[c].ops.insert(id, op);
        self.client_event(c, Event::Ask(AskId(id), request));
    }

    /// The OSDs of an object, as the client's map has them.
    pub(crate) fn osds_of(&self, c: usize, pool: PoolId, name: &str) -> Option<UpActing> {
        let map = self.clients[c].core.map();
        map.pg_to_up_acting_osds(map.object_to_pg(&ObjectLocator::pool(pool), name.as_bytes())?)
    }

    pub(crate) fn client_session_ended(&mut self, c: usize, sid: Sid, chan: Chan) {
        let client = &mut self.clients[c];
        if chan == Chan::Mon {
            if client.mon == Some(sid) {
                client.mon = None;
                self.client_event(c, Event::MonClosed);
                let wait = self.rng.range(50 * MS, 2 * SEC);
                self.after(wait, Ev::ClientMonLink(c));
            }
            return;
        }

        let id = client.sessions.iter().find(|(_, s)| **s == sid).map(|(id, _)| *id);
        if let Some(id) = id {
            client.sessions.remove(&id);
            self.client_event(c, Event::Closed(id));
        }
    }

    pub(crate) fn client_message(&mut self, c: usize, sid: Sid, chan: Chan, msg: Message) {
        let client = &self.clients[c];
        let event = if chan == Chan::Mon {
            Event::Mon(msg)
        } else {
            let id = client.sessions.iter().find(|(_, s)| **s == sid).map(|(id, _)| *id);
            let Some(id) = id else { return };
            Event::Osd(id, msg)
        };
        self.client_event(c, event);
    }

    pub(crate) fn on_client_tick(&mut self, c: usize) {
        self.client_event(c, Event::Tick);
        let wait = if self.opts.outages && self.clients[c].core.has_late_requests() { 200 * MS } else { SEC };
        self.after(wait, Ev::ClientTick(c));
    }

    fn client_answered(&mut self, c: usize, id: AskId, answer: &Answer) {
        let Some(op) = self.clients[c].ops.remove(&id.0) else { return };
        self.stats.ops += 1;
        self.check_wait(c, op.since);

        let name = &op.name;
        let checked = if self.is_object_forfeited(op.pool, name) {
            self.oracle.forget(name);
            Ok(())
        } else if op.write {
            // In a full pool, deletions pass the writes that the client holds back.
            let passed =
                |o: &&Op| o.write && o.name == *name && o.request_id < op.request_id && !self.work.large;
            let checked = match self.clients[c].ops.values().find(passed) {
                Some(earlier) => {
                    Err(format!("{name}: it has overtaken the same client's write {}", earlier.request_id))
                }
                None => self.oracle.answer_write(name, op.request_id, answer.result),
            };

            self.write_acknowledged();
            checked
        } else {
            self.stats.reads += 1;
            self.stats.replica_reads += u64::from(answer.by_replica);
            let shown = if answer.result < 0 { Err(answer.result) } else { read_result(answer, op.range) };
            match shown {
                Err(-1000) => Err(format!("{name}: the answer to a read does not decode: {answer:?}")),
                a => self.oracle.answer_read(name, op.request_id, &a),
            }
        };

        if let Err(what) = checked {
            self.fail(format!("client {c} request {}: {what}\n  answer {answer:?}", op.request_id));
        }

        self.op_done(c);
    }
}

/// What a read's answer shows. Error -1000: it does not decode.
fn read_result(answer: &Answer, range: (u64, u64)) -> Result<ReadResult, i32> {
    let mut out =
        ReadResult { range, size: None, data: Bytes::new(), xattrs: BTreeMap::new(), omap: BTreeMap::new() };
    for r in &answer.ops {
        let d = &mut Decoder::new(&r.op.data);
        match r.op.code {
            OpCode::STAT => out.size = Some(d.u64().map_err(|_| -1000)?),
            OpCode::READ | OpCode::SPARSE_READ => out.data = r.op.data.clone(),
            OpCode::GETXATTRS => out.xattrs = d.get().map_err(|_| -1000)?,
            OpCode::OMAP_GET_VALS => {
                out.omap = d.get().map_err(|_| -1000)?;
                if d.u8().map_err(|_| -1000)? != 0 {
                    return Err(-1000);
                }
            }
            _ => return Err(-1000),
        }
    }

    Ok(out)
}
