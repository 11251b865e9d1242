//! The steps of a scenario that a test writes out: requests, faults, and the waits between them.

use super::*;

impl Sim {
    pub(super) fn create_anew(&mut self, n: usize) {
        let epoch = self.nodes[n].epoch;
        let history = PgHistory { epoch_created: epoch, same_interval_since: epoch, ..PgHistory::default() };
        self.create(n, history, Vec::new(), epoch);
    }

    /// One step of the OSDs and the monitor. Clients do nothing.
    pub(super) fn turn(&mut self) {
        self.now += 1;
        (0..self.nodes.len()).for_each(|n| self.wake_jobs(n));
        assert!(self.maps.len() < 100, "the PG flaps:\n{}", self.dump());
        let roll = self.rng.below(79);
        self.act(roll);
    }

    pub(super) fn run_until(&mut self, what: &str, holds: impl Fn(&Sim) -> bool) {
        for _ in 0..50_000 {
            if holds(self) {
                return;
            }
            self.turn();
        }

        panic!("never {what}:\n{}", self.dump());
    }

    /// Until all that can happen without the operator has happened.
    pub(super) fn come_to_rest(&mut self) {
        let mut idle = 0;
        while idle < 400 {
            self.turn();
            let busy = self.net.values().any(|q| !q.is_empty())
                || self.pending != *self.map(self.newest())
                || self
                    .nodes
                    .iter()
                    .any(|n| n.alive && (!n.store.queue.is_empty() || n.epoch < self.newest()));
            idle = if busy { 0 } else { idle + 1 };
            assert!(self.now < 200_000, "no rest:\n{}", self.dump());
        }
    }

    pub(super) fn leader(&self) -> usize {
        self.map(self.newest()).placement(PGID.pg).acting_primary.unwrap().0 as usize
    }

    pub(super) fn primary(&self) -> &Pg {
        self.nodes[self.leader()].pg.as_ref().unwrap()
    }

    pub(super) fn kill(&mut self, n: usize) {
        self.crash(n);
        self.pending.osds[n].up = false;
    }

    pub(super) fn declare_lost(&mut self, n: usize) {
        self.pending.osds[n].lost_at = self.newest().next();
        self.come_to_rest();
    }

    pub(super) fn place_on(&mut self, osds: &[i32]) {
        self.pending.crush = osds.iter().copied().map(OsdId).collect();
    }

    pub(super) fn request(&mut self, oid: HObject, op: OsdOp, flags: u32) {
        self.next_token += 1;
        let tid = self.next_token;
        let snapc = self.clients[0].snapc.clone();
        let op = ClientOp {
            session: SessionId(0),
            tid,
            reqid: ReqId { name: EntityName::client(100), tid, inc: 0 },
            addr: EntityAddr::default(),
            features: u64::MAX,
            oid,
            epoch: self.newest(),
            flags,
            mtime: Utime::ZERO,
            snapc: if flags == op_flags::WRITE { snapc } else { SnapContext::default() },
            retry_attempt: 0,
            ops: vec![op],
        };
        self.client_op(self.leader(), Arc::new(op));
    }

    pub(super) fn reply(&mut self) -> Result<String, i32> {
        self.run_until("answered", |sim| !sim.replies.is_empty());
        let (_, reply) = self.replies.pop_front().unwrap();
        if reply.result < 0 {
            Err(reply.result)
        } else {
            Ok(String::from_utf8_lossy(&reply.outputs[0].1).into())
        }
    }

    pub(super) fn put(&mut self, name: &str, text: &str) {
        self.request(Self::object(name), OsdOp::write_full(text.to_owned().into()), op_flags::WRITE);
        self.reply().unwrap();
    }

    pub(super) fn read_at(&mut self, name: &str, snap: SnapId) -> Result<String, i32> {
        self.request(Self::object(name).at(snap), OsdOp::read(0, 0), op_flags::READ);
        self.reply()
    }

    pub(super) fn read(&mut self, name: &str) -> Result<String, i32> {
        self.read_at(name, SnapId::HEAD)
    }

    pub(super) fn snapshot(&mut self) -> SnapId {
        let snapc = &mut self.clients[0].snapc;
        snapc.seq.0 += 1;
        snapc.snaps.insert(0, snapc.seq);
        snapc.seq
    }

    pub(super) fn write_many(&mut self, count: usize) {
        (0..count).for_each(|n| self.put(&format!("o{n}"), &n.to_string()));
    }

    pub(super) fn check_many(&mut self, count: usize) {
        (0..count).for_each(|n| assert_eq!(self.read(&format!("o{n}")), Ok(n.to_string())));
    }

    /// All OSDs come back, and all copies must agree.
    pub(super) fn reunite(&mut self) {
        (0..self.nodes.len()).for_each(|n| {
            if !self.nodes[n].alive {
                self.restart(n)
            }
        });

        self.come_to_rest();
        self.run_until("clean", Sim::quiet);
        self.compare();
    }
}
