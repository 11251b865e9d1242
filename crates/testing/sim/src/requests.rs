//! The requests of the clients: each client makes its next one, as the workload draws it, and the oracle
//! hears of it.

use crate::client::Op;
use crate::clock::{MS, SEC};
use crate::event::Ev;
use crate::model::{Act, WriteReq};
use crate::net::Node;
use crate::world::World;
use bytes::Bytes;
use denc::{Decoder, Encoder, Features};
use messages::mon::pool_op;
use messages::{MPoolOp, MPoolOpReply, OpCode, OsdFlags, OsdOp};
use rados_core::{Ask, Object};
use std::rc::Rc;
use types::pool::flag;
use types::{ObjectLocator, OsdId, PoolId, SnapContext, SnapId};

/// Open writes on one object; the oracle tries every order of them.
const WRITES_OPEN_MAX: usize = 3;
/// The objects of a thin image, and how many of them its removal deletes at once.
const THIN_OBJECTS: usize = 8000;
const THIN_DEPTH: usize = 10;
const SNAP_CREATE: u32 = pool_op::CREATE_UNMANAGED_SNAP;
const SNAP_DELETE: u32 = pool_op::DELETE_UNMANAGED_SNAP;

fn encode_acts(acts: &[Act]) -> Vec<OsdOp> {
    let encoded = |f: &dyn Fn(&mut Encoder)| {
        let mut e = Encoder::new(Features::ALL);
        f(&mut e);
        e.finish()
    };

    acts.iter()
        .map(|a| match a {
            Act::WriteFull(d) => OsdOp::write_full(d.clone()),
            Act::Write(off, d) => OsdOp::write(*off, d.clone()),
            Act::Append(d) => OsdOp::extent_op(OpCode::APPEND, 0, d.len() as u64, d.clone()),
            Act::Truncate(size) => OsdOp::extent_op(OpCode::TRUNCATE, *size, 0, Bytes::new()),
            Act::Delete => OsdOp::new(OpCode::DELETE),
            Act::SetXattr(n, v) => OsdOp::xattr_op(OpCode::SETXATTR, n, v, (0, 0)),
            Act::CmpXattr(n, v) => OsdOp::xattr_op(OpCode::CMPXATTR, n, v, (1, 1)),
            Act::OmapSet(pairs) => OsdOp::new(OpCode::OMAP_SET_VALS).with_data(encoded(&|e| e.put(pairs))),
            Act::OmapHeader(header) => OsdOp::new(OpCode::OMAP_SET_HEADER).with_data(header.clone()),
            Act::OmapRm(keys) => OsdOp::new(OpCode::OMAP_RM_KEYS).with_data(encoded(&|e| e.put(keys))),
            Act::OmapClear => OsdOp::new(OpCode::OMAP_CLEAR),
            Act::Rollback(snap) => {
                let mut op = OsdOp::new(OpCode::ROLLBACK);
                op.set_snap(SnapId(*snap));
                op
            }
            Act::CopyFrom(template) => {
                let mut op = OsdOp::new(OpCode::COPY_FROM);
                op.set_snap(SnapId::HEAD);
                op.with_data(encoded(&|e| {
                    e.blob(template.name.as_bytes());
                    e.put(&ObjectLocator::pool(template.pool));
                }))
            }
        })
        .collect()
}

fn read_ops(range: (u64, u64)) -> Vec<OsdOp> {
    let mut e = Encoder::new(Features::ALL);
    e.blob(b"");
    e.u64(1000);
    e.blob(b"");

    vec![
        OsdOp::new(OpCode::STAT),
        OsdOp::read(range.0, range.1),
        OsdOp::new(OpCode::GETXATTRS),
        OsdOp::new(OpCode::OMAP_GET_VALS).with_data(e.finish()),
    ]
}

impl World {
    pub(crate) fn on_client_next(&mut self, c: usize) {
        let wait = 1 + self.work.rng.below(self.work.think);
        if !self.work.running {
            // Without space there are requests that are never answered, and copies that are never whole.
            if self.work.large {
                self.after(wait, Ev::ClientNext(c));
                self.delete_for_space(c);
            }
            return;
        }

        self.after(wait, Ev::ClientNext(c));
        if self.work.paused {
            return;
        }
        if self.work.rng.chance(300) && self.delete_for_space(c) {
            return;
        }

        if self.is_at_depth(c) {
            return self.read_behind_cut(c);
        }
        if self.work.snaps_on && self.work.rng.chance(15) && self.clients[c].pool_ops.is_empty() {
            return self.snap_next(c);
        }

        let (pool, name) = self.work.object();
        if self.work.rng.chance(350) {
            let snap = match self.work.rng.below(4) {
                0 if !self.work.snaps.is_empty() => {
                    let n = self.work.rng.below(self.work.snaps.len() as u64);
                    Some(self.work.snaps[n as usize])
                }
                _ => None,
            };

            let range = if self.work.rng.chance(300) {
                (self.work.rng.below(20_000), self.work.rng.range(1, 10_000))
            } else {
                (0, 0)
            };

            let any = match self.work.rng.below(6) {
                0 => OsdFlags::LOCALIZE_READS,
                1 | 2 => OsdFlags::BALANCE_READS,
                _ => OsdFlags(0),
            };
            self.maybe_plain_read(c, pool, &name, snap);
            return self.submit_read(c, pool, name, snap, range, any);
        }

        if self.oracle.writes_open(&name) >= WRITES_OPEN_MAX || self.work.coming.is_some() {
            return;
        }

        self.maybe_plain_read(c, pool, &name, None);
        self.submit_write(c, pool, name.clone());
        self.maybe_plain_read(c, pool, &name, None);
    }

    /// In a cruel run some PG is often down. The requests that wait for it must not starve the other PGs.
    fn is_at_depth(&self, c: usize) -> bool {
        let client = &self.clients[c];
        if !self.opts.cruel {
            return client.depth() >= self.work.depth;
        }

        let recent = client.ops.values().filter(|op| op.since + 2 * SEC > self.now);
        recent.count() >= self.work.depth || client.ops.len() >= 60
    }

    /// A client whose requests hang because it is cut off from some goes on to read where it still reaches
    /// somebody: an OSD that is cut off together with it must not answer from what it has.
    fn read_behind_cut(&mut self, c: usize) {
        let me = Node::Client(c);
        let cut = self.net.blocked.iter().any(|(a, b)| *a == me || *b == me);
        if !cut || self.clients[c].depth() > 30 {
            return;
        }

        let (pool, name) = self.work.object();
        let Some(ua) = self.osds_of(c, pool, &name) else { return };
        let near = |o: &OsdId| self.net.reaches(me, Node::Osd(o.0 as usize));
        if ua.acting_primary.iter().any(near) {
            self.maybe_plain_read(c, pool, &name, None);
            self.submit_read(c, pool, name, None, (0, 0), OsdFlags(0));
        } else if ua.acting.iter().any(near) {
            self.submit_read(c, pool, name, None, (0, 0), OsdFlags::LOCALIZE_READS);
        }
    }

    fn submit_write(&mut self, c: usize, pool: PoolId, name: String) {
        let request_id = self.work.next_request_id();
        let size = self.oracle.size_max(&name);
        let mut acts = self.work.acts(request_id, size);
        if self.work.rng.chance(30)
            && let Some(v) = self.oracle.some_xattr(&name, b"v")
        {
            acts.insert(0, Act::CmpXattr(Bytes::from_static(b"v"), v));
        }

        let acts = self.draw_replacement().map_or(acts, |act| vec![act]);
        let req = WriteReq { acts, snap_seq: self.work.snap_seq, snaps: self.work.snaps.clone() };
        self.submit_change(c, pool, name, request_id, req);
    }

    /// Sends a change to an object. `request_id` is its number.
    pub(crate) fn submit_change(
        &mut self,
        c: usize,
        pool: PoolId,
        name: String,
        request_id: u64,
        req: WriteReq,
    ) {
        let ops = encode_acts(&req.acts);
        let snapc =
            SnapContext { seq: SnapId(req.snap_seq), snaps: req.snaps.iter().copied().map(SnapId).collect() };

        // Deletions free space, however full the cluster is. In a cruel run they keep their order.
        let deletes = matches!(ops[..], [OsdOp { code: OpCode::DELETE, .. }]);
        let force = if deletes && !self.opts.cruel { OsdFlags::FULL_FORCE } else { OsdFlags(0) };
        let snap = if let [Act::Rollback(snap)] = req.acts[..] { Some(snap) } else { None };
        let object = Object::new(pool, name.clone());
        let request = Ask { snapc, ..Ask::new(object, OsdFlags::WRITE | force, ops) };
        self.oracle.begin_write(&name, request_id, Rc::new(req));

        let op =
            Op { request_id, pool, name, write: true, is_plain: false, snap, range: (0, 0), since: self.now };
        self.client_submit(c, op, request);
    }

    /// Reads an object whole (or a range of its data) with its xattrs and omap.
    pub fn submit_read(
        &mut self,
        c: usize,
        pool: PoolId,
        name: String,
        snap: Option<u64>,
        range: (u64, u64),
        any: OsdFlags,
    ) {
        let request = Ask::new(Object::new(pool, name.clone()), OsdFlags::READ | any, read_ops(range));
        let op = self.read_op(pool, name, snap, range);
        self.begin_read(c, op, request);
    }

    /// Now and then adds a read that may take the OSD's fast path. Erasure coded pools have none.
    fn maybe_plain_read(&mut self, c: usize, pool: PoolId, name: &str, snap: Option<u64>) {
        let rng = &mut self.work.rng;
        if self.redundancy.profile.is_some() || !rng.chance(200) {
            return;
        }

        let range = match rng.below(3) {
            0 => (0, 0),
            1 => (rng.below(3) * 4096, 4096),
            _ => (rng.below(6000), rng.range(1, 6000)),
        };
        let ops = vec![OsdOp::read(range.0, range.1)];
        let request = Ask::new(Object::new(pool, name.to_owned()), OsdFlags::READ, ops);
        let op = Op { is_plain: true, ..self.read_op(pool, name.to_owned(), snap, range) };
        self.begin_read(c, op, request);
    }

    fn read_op(&mut self, pool: PoolId, name: String, snap: Option<u64>, range: (u64, u64)) -> Op {
        let request_id = self.work.next_request_id();
        Op { request_id, pool, name, write: false, is_plain: false, snap, range, since: self.now }
    }

    fn begin_read(&mut self, c: usize, op: Op, request: Ask) {
        self.oracle.begin_read(&op.name, op.request_id, op.snap);

        let snap = op.snap.map_or(SnapId::HEAD, SnapId);
        self.client_submit(c, op, Ask { snap, ..request });
    }

    pub(crate) fn snap_next(&mut self, c: usize) {
        // Snapshot ids belong to a pool; the same ids are used in all of ours, so only with one pool.
        let [pool] = self.work.pools[..] else { return };
        if self.work.snaps.len() > 3 {
            let n = self.work.rng.below(self.work.snaps.len() as u64) as usize;
            let gone = self.work.snaps[n];
            let is_used = self.clients.iter().flat_map(|c| c.ops.values()).any(|o| o.snap == Some(gone));
            if !is_used {
                self.work.snaps.remove(n);
                self.work.removed.push(gone);
                self.client_pool_op(c, pool, SNAP_DELETE, gone);
            }
        } else if self.work.coming.is_none() {
            self.client_pool_op(c, pool, SNAP_CREATE, 0);
        }
    }

    pub(crate) fn snap_answered(&mut self, c: usize, request: &MPoolOp, m: &MPoolOpReply) {
        if m.reply_code != 0 {
            return self.fail(format!("client {c}: pool op {:#x} answered {}", request.op, m.reply_code));
        }

        if request.op == SNAP_CREATE {
            let id = m.response_data.as_ref().and_then(|b| Decoder::new(b).u64().ok());
            let Some(id) = id else {
                return self.fail(format!("client {c}: no snapshot id in the answer"));
            };
            if id > self.work.snap_seq && self.work.coming.is_none_or(|c| c < id) {
                self.work.coming = Some(id);
            }
            self.snap_ready();
        }
    }

    /// A new snapshot is used once no write with the old context is open: as an application that quiesces
    /// does.
    fn snap_ready(&mut self) {
        let Some(id) = self.work.coming else { return };
        if self.clients.iter().flat_map(|c| c.ops.values()).any(|o| o.write) {
            return;
        }

        self.work.coming = None;
        self.work.snap_seq = id;
        self.work.snaps.insert(0, id);
    }

    pub(crate) fn op_done(&mut self, _c: usize) {
        self.snap_ready();
    }

    /// Snapshots that clients may read.
    pub fn live_snaps(&self) -> Vec<u64> {
        self.work.snaps.clone()
    }

    /// A client removes a large image that was never written, while the others keep the disks full.
    pub(crate) fn remove_thin_image(&mut self) {
        let deadline = self.now + 600 * SEC;
        for n in 0..THIN_OBJECTS {
            let has_slot = |w: &World| {
                w.clients[0].ops.values().filter(|op| op.name.starts_with("thin")).count() < THIN_DEPTH
            };
            while !has_slot(self) && self.violation.is_none() {
                if self.now > deadline {
                    return self.fail(format!("the deletions of absent objects hang after {n}"));
                }
                self.run_until(self.now + 5 * MS, |_| false);
            }
            if self.violation.is_some() {
                return;
            }

            let pool = self.work.pools[n % self.work.pools.len()];
            let request = self.work.next_request_id();
            let deletion = WriteReq { acts: vec![Act::Delete], snap_seq: 0, snaps: Vec::new() };
            self.submit_change(0, pool, format!("thin{n}"), request, deletion);
        }
    }

    /// Deletes an object when the pools are full; true when there was one to delete.
    pub(crate) fn delete_for_space(&mut self, c: usize) -> bool {
        let (pool, name) = self.work.object();

        // Once all is healed there must be space for backfill, too.
        let limit =
            if self.work.running { flag::FULL } else { flag::FULL | flag::BACKFILLFULL | flag::NEARFULL };
        let full = self.clients[c].core.map().pool(pool).is_some_and(|p| p.flags & limit != 0);
        // The full disk of a cruel run holds other data, which no deletion frees.
        if !full || self.opts.cruel || self.oracle.writes_open(&name) >= WRITES_OPEN_MAX {
            return false;
        }

        *self.stats.faults.entry("pool full").or_default() += 1;
        let request = self.work.next_request_id();
        self.submit_change(
            c,
            pool,
            name,
            request,
            WriteReq { acts: vec![Act::Delete], snap_seq: 0, snaps: vec![] },
        );
        true
    }
}
