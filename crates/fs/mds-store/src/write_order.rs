//! [`WriteOrder`]: each object has at most one write in flight.
//!
//! An OSD recognizes a resent write only while its log has it. Of two that are resent, it may have forgotten
//! just the older one, which then runs again and undoes the newer. Alone, each of our writes may run twice.

use bytes::Bytes;
use messages::OsdFlags;
use rados_core::{Ask, AskId};
use std::collections::{BTreeMap, VecDeque};
use types::PoolId;

type ObjectKey = (PoolId, Bytes);

#[derive(Default)]
pub(crate) struct WriteOrder {
    in_flight: BTreeMap<AskId, ObjectKey>,
    /// For each object of those writes, the requests behind it.
    waiting: BTreeMap<ObjectKey, VecDeque<(AskId, Ask)>>,
}

impl WriteOrder {
    /// Gives the request back if it may leave now.
    pub fn admit(&mut self, id: AskId, request: Ask) -> Option<Ask> {
        let key = (request.object.locator.pool, request.object.name.clone());
        if let Some(queue) = self.waiting.get_mut(&key) {
            queue.push_back((id, request));
            return None;
        }

        if request.flags.has(OsdFlags::WRITE) {
            self.in_flight.insert(id, key.clone());
            self.waiting.insert(key, VecDeque::new());
        }

        Some(request)
    }

    /// Gives the requests that waited for this one. They must be admitted again, in order.
    pub fn answered(&mut self, id: AskId) -> VecDeque<(AskId, Ask)> {
        self.in_flight.remove(&id).and_then(|key| self.waiting.remove(&key)).unwrap_or_default()
    }
}
