//! The state of work that waits: clients' operations ([`crate::waiting`]) and peers' messages
//! ([`crate::stalled`]).

use crate::api::ClientOp;
use crate::erasure::SharedGather;
use crate::exec::OpClass;
use crate::map::Member;
use crate::msg::PgMsg;
use objstore::Fetch;
use osd_ops::CopyResult;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use types::{Epoch, HObject};

/// What an operation waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Wait {
    /// The operations in front of it; `prefetched` once all that it reads was in memory.
    Turn { prefetched: bool },
    /// Its [`Fetch`], or other copies' shards.
    Device,
    /// The contents of other objects.
    CopySource,
    /// A copy of its object, here or at a member.
    Recovery,
    /// A promise of room.
    Room,
}

/// A client's operation, with what it has gathered so far.
pub(crate) struct Request {
    pub op: Arc<ClientOp>,
    pub class: OpClass,
    pub fetch: Fetch,
    pub gather: Option<SharedGather>,
    pub copies: Vec<CopyResult>,
    pub wait: Wait,
}

impl Request {
    /// The key of its queue. Listings share one.
    pub fn head(&self) -> HObject {
        if self.class.pg_op { HObject::MIN } else { self.op.oid.head() }
    }
    /// True while another run would be in vain.
    pub fn is_reading(&self) -> bool {
        self.fetch.is_pending() || self.gather.as_ref().is_some_and(|gather| gather.borrow().is_pending())
    }
    pub fn may_pass(&self, other: &Request) -> bool {
        self.class.plain_read && other.class.plain_read && other.wait == Wait::Device
    }
    /// True for a deletion behind other clients' operations that wait for recovery.
    pub fn frees_ahead_of(&self, queue: &VecDeque<Request>) -> bool {
        let is_foreign = |other: &Request| other.op.reqid.name != self.op.reqid.name;
        self.class.frees_space && queue[0].wait == Wait::Recovery && queue.iter().all(is_foreign)
    }
    pub fn needs_prefetch(&self) -> bool {
        self.wait == Wait::Turn { prefetched: false } && !self.fetch.is_pending()
    }
}

/// The queues, by head. None is empty.
#[derive(Default)]
pub(crate) struct Waiting(pub BTreeMap<HObject, VecDeque<Request>>);

impl Waiting {
    /// All operations, each object's in order.
    pub fn into_ops(self) -> impl Iterator<Item = Arc<ClientOp>> {
        self.0.into_values().flatten().map(|r| r.op)
    }
}

/// A message that has changed nothing yet.
pub(crate) struct Stalled {
    pub from: Member,
    pub epoch: Epoch,
    pub msg: PgMsg,
    pub fetch: Fetch,
    /// All that it reads was in memory.
    pub prefetched: bool,
}
