//! What an OSD remembers of its [backoffs](crate::backoffs).

use crate::event::SessionId;
use std::collections::{BTreeMap, BTreeSet};
use types::{HObject, PgId, SpgId};

pub(crate) struct Backoff {
    pub id: u64,
    /// The PG as the client names it.
    pub pgid: SpgId,
    /// The objects of the blocked requests. The backoff lasts while the PG blocks one of them.
    pub heads: BTreeSet<HObject>,
    pub is_acknowledged: bool,
}

#[derive(Default)]
pub(crate) struct Backoffs {
    pub sent: BTreeMap<(SessionId, PgId), Backoff>,
    /// The shards that each session has addressed. Linux goes on naming a shard that no longer leads.
    pub named_shards: BTreeMap<SessionId, BTreeSet<SpgId>>,
    pub last_id: u64,
    pub secs_over_limit: u32,
}

impl Backoffs {
    pub fn session_closed(&mut self, session: SessionId) {
        self.sent.retain(|(of, _), _| *of != session);
        self.named_shards.remove(&session);
    }

    /// The id under which all of a session's requests have named the PG, if there is only one.
    pub fn clients_pgid(&self, session: SessionId, pg: PgId) -> Option<SpgId> {
        let mut named = self.named_shards.get(&session).into_iter().flatten().filter(|pgid| pgid.pg == pg);
        let first = named.next().copied().unwrap_or(SpgId::replicated(pg));
        named.next().is_none().then_some(first)
    }
}
