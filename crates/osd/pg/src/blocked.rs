//! Clients' operations whose wait may last until an operator acts: the PG is inactive, or their object is
//! unfound. The OSD asks for them to decide on backoffs.

use crate::api::ClientOp;
use crate::pg::Pg;
use std::sync::Arc;
use types::{HObject, SnapId};

impl Pg {
    pub fn blocked_ops(&self) -> impl Iterator<Item = &Arc<ClientOp>> {
        let for_pg = self.waiting_for_active.iter().filter(|_| !self.serves());
        let queues = self.primary.waiting.0.iter().filter(|(head, _)| self.blocks(head));
        for_pg.chain(queues.flat_map(|(_, queue)| queue).map(|request| &request.op))
    }

    /// True if an operation on this object would be among [`Pg::blocked_ops`].
    pub fn blocks(&self, head: &HObject) -> bool {
        if !self.is_primary() {
            return false;
        }

        // Clones sort before their head.
        let family = head.at(SnapId(0))..=head.clone();
        !self.serves() || self.primary.unfound.range(family).next().is_some()
    }
}
