//! The state of a simulated client: the machine of the real client, its sessions, and its requests without an
//! answer.

use crate::net::Sid;
use crate::oracle::RequestId;
use messages::MPoolOp;
use rados_core::SessionId;
use rng::Rng;
use std::collections::BTreeMap;
use types::PoolId;

/// A request of a client, as the oracle knows it.
pub struct Op {
    /// The oracle's name for it.
    pub request_id: RequestId,
    pub pool: PoolId,
    /// Object.
    pub name: String,
    pub write: bool,
    /// A plain read. Those come on top of the workload, and do not count for its depth.
    pub is_plain: bool,
    /// Snapshot to read, or to roll back to.
    pub snap: Option<u64>,
    /// Range of a read's data.
    pub range: (u64, u64),
    /// When it was made.
    pub since: u64,
}

pub struct Client {
    pub gid: u64,
    pub core: rados_core::Client,
    /// Session with the monitor.
    pub(crate) mon: Option<Sid>,
    /// Sessions with OSDs.
    pub(crate) sessions: BTreeMap<SessionId, Sid>,
    /// Requests without an answer.
    pub ops: BTreeMap<RequestId, Op>,
    /// Snapshot requests without an answer.
    pub pool_ops: BTreeMap<RequestId, MPoolOp>,
}

impl Client {
    pub(crate) fn depth(&self) -> usize {
        self.ops.values().filter(|op| !op.is_plain).count()
    }

    /// A client that knows nothing yet.
    pub fn new(seed: u64, c: usize) -> Client {
        Client {
            gid: 4100 + c as u64,
            core: rados_core::Client::new(Rng::stream(seed, 100 + c as u64)),
            mon: None,
            sessions: BTreeMap::new(),
            ops: BTreeMap::new(),
            pool_ops: BTreeMap::new(),
        }
    }
}
