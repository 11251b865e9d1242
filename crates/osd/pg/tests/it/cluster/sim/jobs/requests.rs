//! Requests of any kind for the steered tests, past the checker of clients.

use super::{Opts, PGID, Sim};
use bytes::Bytes;
use messages::{OpCode, OsdOp};
use pg::{ClientOp, ClusterMap, PgEvent, PgMsg, SessionId};
use std::collections::BTreeMap;
use std::sync::Arc;
use types::{EntityAddr, EntityName, ReqId, SnapContext, SnapId, Utime};

impl Sim {
    /// A clean PG without objects and clients.
    pub(super) fn empty(opts: Opts) -> Sim {
        let mut sim = Sim::new(1, opts);
        sim.issuing = false;
        sim.create_first_copy();
        sim.until("clean", Sim::quiet);
        sim.jobs.sent = Some(Vec::new());
        sim
    }

    /// Runs `ops` at the primary, and returns their result. `snap` is the newest snapshot, or 0.
    pub(super) fn run_ops(&mut self, name: &str, snap: u64, ops: Vec<OsdOp>) -> i32 {
        self.next_token += 1;
        let tid = self.next_token;
        let snaps = if snap == 0 { Vec::new() } else { vec![SnapId(snap)] };
        let op = ClientOp {
            session: SessionId(0),
            tid,
            reqid: ReqId { name: EntityName::client(7), tid, inc: 0 },
            addr: EntityAddr::default(),
            features: u64::MAX,
            oid: Sim::object(name),
            epoch: self.newest(),
            flags: 0,
            mtime: Utime::ZERO,
            snapc: SnapContext { seq: SnapId(snap), snaps },
            retry_attempt: 0,
            ops,
        };

        let primary = self.map(self.newest()).placement(PGID.pg).acting_primary.unwrap();
        self.replies.clear();
        self.event(primary.0 as usize, PgEvent::ClientOp(Arc::new(op)));

        // Messages arrive and transactions commit, but no client takes the reply away.
        for _ in 0..10_000 {
            if let Some((_, reply)) = self.replies.pop_front() {
                return reply.result;
            }
            self.act(0);
            self.act(40);
            for n in 0..self.nodes.len() {
                self.end_a_read(n);

                // A replica holds the change until it has the primary's map.
                if self.nodes[n].epoch < self.newest() {
                    self.next_map(n);
                }
            }
        }
        panic!("no reply for {name}:\n{}", self.dump());
    }

    pub(super) fn change(&mut self, name: &str, snap: u64, op: OsdOp) {
        assert_eq!(self.run_ops(name, snap, vec![op]), 0);
    }

    /// The OSD gets an empty disk.
    pub(super) fn replace_disk(&mut self, n: usize) {
        self.pending.crush.truncate(self.o.size as usize);
        self.crash(n);
        self.nodes[n].store = Default::default();
        self.restart(n);
    }

    pub(super) fn sent(&self) -> impl Iterator<Item = &PgMsg> {
        self.jobs.sent.iter().flatten().map(|(.., msg)| msg)
    }
}

pub(super) fn write(offset: u64, data: Vec<u8>) -> OsdOp {
    OsdOp::write(offset, data.into())
}

pub(super) fn set_omap(key: &str, bytes: usize) -> OsdOp {
    let pairs = BTreeMap::from([(Bytes::from(key.to_owned()), Bytes::from(vec![7; bytes]))]);
    OsdOp::new(OpCode::OMAP_SET_VALS).with_data(denc::to_bytes(&pairs, denc::Features::ALL))
}

pub(super) fn set_xattr(name: &str, bytes: usize) -> OsdOp {
    OsdOp::xattr_op(OpCode::SETXATTR, name.as_bytes(), &vec![7; bytes], (0, 0))
}
