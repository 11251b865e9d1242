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
    /// A space reservation.
    Space,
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
        self.class.plain_read && other.lets_reads_pass()
    }

    pub fn lets_reads_pass(&self) -> bool {
        self.class.plain_read && self.wait == Wait::Device
    }

    pub fn needs_prefetch(&self) -> bool {
        self.wait == Wait::Turn { prefetched: false } && !self.fetch.is_pending()
    }
}

/// The position of a deletion that may go to the front of its queue: it has not run yet, only other clients
/// are ahead of it, and the first of them waits for something that may need the very space that it frees.
pub(crate) fn passing_deletion(queue: &VecDeque<Request>) -> Option<usize> {
    if !matches!(queue.front()?.wait, Wait::Recovery | Wait::Space) {
        return None;
    }

    (1..queue.len()).find(|at| {
        let request = &queue[*at];
        request.class.frees_space
            && matches!(request.wait, Wait::Turn { .. })
            && queue.range(..*at).all(|ahead| ahead.op.reqid.name != request.op.reqid.name)
    })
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
