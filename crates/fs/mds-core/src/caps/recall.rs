//! The bound on caps. Each pins its inode in the cache, so clients are asked to drop some when that is full.

use crate::state::State;
use fs_types::ClientId;
use fs_types::client::{MClientSession, Op, SessionOp};

/// A client is asked for at most so many caps at once: it does nothing else while it looks for them.
const RECALL_MAX: usize = 30_000;

impl State {
    /// True when the cache is nearly full, and mostly of inodes that it cannot evict.
    pub(crate) fn is_under_pressure(&self) -> bool {
        self.store.cache_bytes() >= self.settings.store.cache_bytes / 10 * 9
            && self.caps.len() as u64 >= self.store.stats().inodes / 4 * 3
    }

    /// How many more caps the client may get without asking for them.
    pub(crate) fn caps_allowance(&self, client: ClientId) -> usize {
        let most = self.settings.max_caps_per_client;
        let least = self.settings.min_caps_per_client;
        let limit = if self.is_under_pressure() { most.min(least) } else { most };
        limit.saturating_sub(self.caps.count_of(client))
    }

    /// True when a request would pin one more inode in a cache that is well above its limit, for a client
    /// that holds at least its share of the caps. It is only delayed: the client may need its end to drop
    /// any.
    pub(crate) fn is_throttled(&self, client: ClientId, op: &Op) -> bool {
        let pins = matches!(op, Op::Lookup(_) | Op::Create(_) | Op::Mknod(_) | Op::Mkdir(_) | Op::Symlink);
        pins && self.store.cache_bytes() / 17 > self.settings.store.cache_bytes / 16
            && self.caps_allowance(client) == 0
            && self.caps.count_of(client) * self.sessions.len() >= self.caps.len()
    }

    /// Asks clients for a quarter of their caps, or for those beyond the limit. Called once a second.
    pub(crate) fn recall(&mut self) {
        let under_pressure = self.is_under_pressure();
        for client in self.sessions.clients().collect::<Vec<_>>() {
            let count = self.caps.count_of(client);
            let share = if under_pressure {
                (count - count / 4).max(self.settings.min_caps_per_client)
            } else {
                count
            };

            let target = share.min(self.settings.max_caps_per_client).max(count.saturating_sub(RECALL_MAX));
            let is_silent = self.is_silent(client);
            let Some(session) = self.sessions.get_mut(client) else { continue };
            let unheeded = session.recalled.filter(|(_, then)| count >= then - then / 20);
            session.recalled = (target < count).then(|| unheeded.unwrap_or((self.now, count)));

            if target < count && !is_silent {
                let max_caps = u32::try_from(target).unwrap_or(u32::MAX);
                self.send_now(
                    client,
                    &MClientSession { max_caps, ..MClientSession::new(SessionOp::RecallState, 0) },
                );
            }
        }
    }
}
