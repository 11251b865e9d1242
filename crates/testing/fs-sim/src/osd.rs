//! [`Osd`]: the stand-in for all OSDs.

use crate::net::Process;
use bytes::Bytes;
use messages::{MOsdOp, MOsdOpReply, OpCode, OsdOp};
use osd_ops::testing::Harness;
use rng::Rng;
use sim::clock::{MS, US};
use std::collections::BTreeMap;
use types::{Epoch, Errno, HObject, PoolId, SnapContext, SnapId};

pub const METADATA_POOL: PoolId = PoolId(1);
pub const DATA_POOL: PoolId = PoolId(2);
/// The answer to a blocklisted process.
const EBLOCKLISTED: Errno = Errno::ESHUTDOWN;

#[derive(Default)]
pub struct Pool {
    harness: Harness,
    /// No request ends before.
    pub stalled_until: u64,
}

/// When a process came onto the blocklist.
pub struct Fence {
    pub epoch: Epoch,
    pub since: u64,
}

#[derive(Default)]
pub struct Osd {
    pub metadata: Pool,
    pub data: Pool,
    /// The newest map that a request has named. It learns of no other, which is the worst case for fencing.
    epoch: Epoch,
    pub blocklisted: BTreeMap<Process, Fence>,
    /// When each object's last request ends.
    busy_until: BTreeMap<Bytes, u64>,
    /// The results of writes, for those that are sent again.
    written: BTreeMap<(Process, u64), i32>,
    /// The writes that have made each object of the metadata pool.
    histories: BTreeMap<Bytes, Vec<Vec<OsdOp>>>,
}

impl Osd {
    fn pool(&mut self, pool: PoolId) -> &mut Pool {
        if pool == METADATA_POOL { &mut self.metadata } else { &mut self.data }
    }

    /// When the last stall ends.
    pub fn healed_at(&self) -> u64 {
        self.metadata.stalled_until.max(self.data.stalled_until)
    }

    /// Forgets all but the newest writes of a process, as a PG's log does. The others run again if resent.
    pub fn trim_dups(&mut self, process: Process, keep: usize) {
        let own = self.written.range((process, 0)..=(process, u64::MAX));
        let trimmed: Vec<_> = own.rev().skip(keep).map(|(id, _)| *id).collect();
        for id in trimmed {
            self.written.remove(&id);
        }
    }

    /// When a request that arrives now takes effect. Only those of one object keep their order.
    pub fn turn(&mut self, now: u64, request: &MOsdOp, rng: &mut Rng) -> u64 {
        let longest = if rng.one_in(20) { 200 * MS } else { 3 * MS };
        let stalled_until = self.pool(request.locator.pool).stalled_until;
        let busy_until = self.busy_until.entry(request.oid.clone()).or_default();
        *busy_until = (now.max(stalled_until) + rng.range(100 * US, longest)).max(*busy_until);
        *busy_until
    }

    pub fn serve(&mut self, from: Process, tid: u64, request: &MOsdOp) -> MOsdOpReply {
        self.epoch = self.epoch.max(request.epoch);
        if self.blocklisted.get(&from).is_some_and(|fence| fence.epoch <= self.epoch) {
            return MOsdOpReply::to(request, EBLOCKLISTED.negated(), self.epoch);
        }
        if let Some(result) = self.written.get(&(from, tid)) {
            return MOsdOpReply::to(request, *result, self.epoch);
        }

        let harness = &mut self.pool(request.locator.pool).harness;
        harness.snapc = request.snapc.clone();
        let outcome = harness.run_at(&String::from_utf8_lossy(&request.oid), request.snapid, &request.ops);
        if request.may_write() {
            self.written.insert((from, tid), outcome.result);
            if request.locator.pool == METADATA_POOL {
                self.histories.entry(request.oid.clone()).or_default().push(request.ops.clone());
            }
        }

        let mut reply = MOsdOpReply::to(request, outcome.result, self.epoch);
        for (op, result) in reply.ops.iter_mut().zip(outcome.ops) {
            (op.rval, op.op.data) = (result.rval, result.out);
        }

        reply
    }

    /// Takes a metadata object back to one of its earlier versions, if it has one.
    pub fn revert(&mut self, name: &str, rng: &mut Rng) -> Option<()> {
        let history = self.histories.get_mut(name.as_bytes()).filter(|history| history.len() > 1)?;
        history.truncate(1 + rng.index(history.len() - 1));

        let harness = &mut self.metadata.harness;
        harness.run(name, &[OsdOp::new(OpCode::DELETE)]);
        for ops in history {
            harness.run(name, ops);
        }
        Some(())
    }

    /// The size of a metadata object, if it exists.
    pub fn metadata_size(&mut self, name: &str) -> Option<usize> {
        let outcome = self.metadata.harness.run(name, &[OsdOp::read(0, 0)]);
        if outcome.result < 0 {
            return None;
        }
        outcome.ops.first().map(|read| read.out.len())
    }

    /// A client's write. Gives its result.
    pub fn write(&mut self, name: &str, snapc: SnapContext, op: OsdOp) -> i32 {
        self.data.harness.snapc = snapc;
        self.data.harness.run(name, &[op]).result
    }

    /// Whether an object of the data pool has a byte that is not zero at this offset.
    pub fn has_byte(&mut self, name: &str, offset: u64) -> bool {
        let outcome = self.data.harness.run(name, &[OsdOp::read(offset, 1)]);
        outcome.ops.first().is_some_and(|read| read.out.iter().any(|byte| *byte != 0))
    }

    /// The names of a pool's objects, and where the last byte of each ends that is not zero.
    pub fn objects(&mut self, pool: PoolId) -> Vec<(String, u64)> {
        let harness = &mut self.pool(pool).harness;
        let heads: Vec<HObject> = harness.objects().into_iter().filter(|o| o.snap == SnapId::HEAD).collect();
        let describe = |object: HObject| {
            // The head of a deleted object stays while it has clones.
            let outcome = harness.run_on(&object, &[OsdOp::read(0, 0)]);
            let data = &outcome.ops.first().filter(|_| outcome.result >= 0)?.out;
            let end = data.iter().rposition(|byte| *byte != 0).map_or(0, |at| at as u64 + 1);
            Some((String::from_utf8_lossy(&object.name).into_owned(), end))
        };
        heads.into_iter().filter_map(describe).collect()
    }
}
