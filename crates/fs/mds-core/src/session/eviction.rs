//! Clients that are in the way. A silent client keeps its session until somebody needs what it holds.

use super::table::Status;
use crate::blocked::Blocked;
use crate::event::RankEffect;
use crate::state::State;
use fs_types::{Caps, ClientId, Ino};
use std::collections::BTreeMap;
use std::time::Duration;
use tracing::Level;
use types::{PoolId, pool};

/// An eviction asks for its blocklist entry again after so long. The rank may have missed the maps with it.
const FENCE_RETRY: Duration = Duration::from_secs(60);
/// The entry in the metadata of a session that has missed a revocation.
const OUTDATED: &str = "missed_revocation";

impl State {
    /// Ends a session against its client's will. With `blocklist`, its caps go to others only when the OSDs
    /// have a map that refuses its writes.
    pub(crate) fn evict(&mut self, client: ClientId, reason: &str, blocklist: bool) {
        let name = self.describe_client(client);
        let Some(session) =
            self.sessions.get_mut(client).filter(|session| session.status != Status::Evicting)
        else {
            return;
        };
        session.status = Status::Evicting;
        session.fence_requested = self.now;

        let addr = session.addr;
        let connection = session.connection.take();
        self.counters.evictions += 1;
        self.log(Level::WARN, format!("evicting {name}: {reason}"));
        if let Some(id) = connection {
            self.close(id);
        }

        if blocklist && !self.osdmap.is_blocklisted(&addr) {
            self.abandon_requests(client);
            return self.effects.push(RankEffect::Blocklist(addr));
        }

        self.barrier = self.barrier.max(self.osdmap.epoch);
        self.end_session(client, false);
    }

    pub(crate) fn retry_fences(&mut self) {
        for client in self.sessions.select(|_, session| session.status == Status::Evicting) {
            if let Some(session) = self.sessions.get_mut(client)
                && (self.now < session.fence_requested
                    || self.now.since(session.fence_requested) > FENCE_RETRY)
            {
                session.fence_requested = self.now;
                self.effects.push(RankEffect::Blocklist(session.addr));
            }
        }
    }

    /// True when a client's session must not end without the blocklist, since its writes may be on their way.
    /// Before its reconnect, its caps are unknown.
    pub(crate) fn needs_fence(&self, client: ClientId) -> bool {
        let mut caps = self.caps.of(client).filter_map(|ino| self.caps.get(ino, client));
        let may_write = self.sessions.status(client) == Some(Status::Reconnecting)
            || caps.any(|cap| cap.held.intersects(Caps::FILE_WR | Caps::FILE_BUFFER));
        may_write && self.settings.blocklist_on_timeout
    }

    /// Ends the sessions of all clients on the blocklist, whoever put them there.
    pub(crate) fn apply_blocklist(&mut self) {
        for client in self.sessions.select(|_, session| self.osdmap.is_blocklisted(&session.addr)) {
            self.extend_fence(client);
            self.evict(client, "it is on the blocklist", false);
            self.barrier = self.barrier.max(self.osdmap.epoch);
            self.end_session(client, false);
        }
    }

    /// An operator's entry on the blocklist lasts an hour by default, and a frozen writer could write its old
    /// buffers back after that. An NFS gateway's daemon chooses the time by whether the process has ended.
    fn extend_fence(&mut self, client: ClientId) {
        let Some((session, record)) = self.sessions.get(client).zip(self.store.session(client)) else {
            return;
        };
        let is_gateway = record.metadata.get("uuid").is_some();
        if session.status == Status::Evicting || is_gateway || !self.needs_fence(client) {
            return;
        }

        let addr = session.addr;
        let enough = self.now + self.settings.fence_time / 2;
        let mut entries = self.osdmap.blocklist.iter();
        if !entries.any(|(entry, end)| entry.sock == addr.sock && entry.nonce == addr.nonce && *end >= enough)
        {
            self.effects.push(RankEffect::Blocklist(addr));
        }
    }

    /// Evicts the clients that lack a feature which the file system requires now.
    pub(crate) fn apply_required_features(&mut self) {
        let required = &self.mdsmap.required_client_features;
        for client in self.sessions.select(|_, session| !required.iter().all(|bit| session.features.has(bit)))
        {
            self.evict(client, "it lacks a required feature", self.settings.blocklist_on_evict);
        }
    }

    fn silence(&self, client: ClientId) -> Duration {
        self.sessions.get(client).map_or(Duration::ZERO, |session| self.now.since(session.last_seen))
    }

    /// True when the client has sent nothing for its session's timeout. It does not trust its own caps then.
    pub(crate) fn is_silent(&self, client: ClientId) -> bool {
        let own = self.sessions.get(client).map_or(Duration::ZERO, |session| session.timeout);
        self.silence(client) > own.max(Duration::from_secs(self.mdsmap.session_timeout.into()))
    }

    /// Requests and flushes that the session must remember, since the client may send them again.
    pub(crate) fn remembered(&self, client: ClientId) -> usize {
        self.store
            .session(client)
            .map_or(0, |record| record.completed_requests.len() + record.completed_flushes.len())
    }

    /// Those of them that it could have confirmed: the rank had answered the oldest before they came.
    fn ignored_replies(&self, client: ClientId) -> usize {
        let ignored = self
            .sessions
            .get(client)
            .map_or(0, |session| session.oldest_request.ignored + session.oldest_flush.ignored);
        ignored.min(self.remembered(client))
    }

    /// Evicts the clients that are in the way, and to blame for it. Called once a second.
    pub(crate) fn enforce_timeouts(&mut self) {
        self.sessions.excuse_opening(self.store.durable(), self.now);

        let autoclose = Duration::from_secs(self.mdsmap.session_autoclose.into());
        let mut offenders = self.expire_revocations(autoclose);
        for blocked in self.waiters.causes() {
            if let Blocked::FileLock(ino, holder) = blocked
                && self.is_silent(holder)
            {
                offenders.insert(holder, format!("it is silent, and holds a lock on {}", self.describe(ino)));
            }
        }

        let limit =
            if self.is_under_pressure() { autoclose } else { autoclose.max(self.settings.max_silence) };
        for client in self.sessions.clients().collect::<Vec<_>>() {
            let silence = self.silence(client);
            let ignored = self.ignored_replies(client);
            if silence > limit && self.is_silent(client) {
                offenders.insert(client, format!("it has been silent for {} seconds", silence.as_secs()));
            } else if ignored / 4 > self.settings.max_completed_requests {
                offenders.insert(client, format!("it has not confirmed {ignored} replies"));
            } else if silence > autoclose && self.is_silent(client) {
                self.mark_absent(client, true);
            }
        }

        for (client, reason) in offenders {
            self.evict(client, &reason, self.settings.blocklist_on_timeout);
        }
    }

    /// Counts the revocations of silent clients as confirmed where that is safe. Returns the clients that
    /// must be evicted instead.
    fn expire_revocations(&mut self, autoclose: Duration) -> BTreeMap<ClientId, String> {
        let timeout = match self.settings.revoke_timeout {
            Duration::ZERO if planted!(self, EvictSlowWriter) => autoclose,
            Duration::ZERO => Duration::MAX,
            timeout => timeout,
        };
        let mut offenders = BTreeMap::new();
        for (ino, client, revoking, since) in self.caps.revocations().collect::<Vec<_>>() {
            let why = if self.expire_if_silent(ino, client) {
                self.evaluate(ino, None);
                continue;
            } else if self.caps.get(ino, client).is_none_or(|cap| cap.revoking().is_empty()) {
                continue;
            } else if self.is_silent(client) {
                "it is silent, and holds"
            } else if self.has_excuse(client) {
                self.caps.excuse(ino, client, self.now);
                continue;
            } else if self.now.since(self.caps.last_excused(ino, client).max(since)) > timeout {
                "it does not give back"
            } else {
                continue;
            };
            offenders.entry(client).or_insert_with(|| format!("{why} {revoking} on {}", self.describe(ino)));
        }

        offenders
    }

    /// Notes in a client's stored session that it may hold bits which count as given back. A next daemon
    /// would not know of those revocations.
    pub(crate) fn mark_outdated(&mut self, client: ClientId) {
        if let Some(mut record) =
            self.store.session(client).filter(|_| !self.may_be_outdated(client)).cloned()
        {
            record.metadata.set(OUTDATED, "true");
            self.floor = self.store.open_session(record);
        }
    }

    /// True when the bits that a client brings to a reconnect may have been revoked without its knowledge.
    pub(crate) fn may_be_outdated(&self, client: ClientId) -> bool {
        self.store.session(client).is_some_and(|record| record.metadata.get(OUTDATED).is_some())
    }

    /// Counts a revocation as confirmed if its client is silent, and can have nothing to flush under these
    /// bits.
    pub(crate) fn expire_if_silent(&mut self, ino: Ino, client: ClientId) -> bool {
        let Some(cap) = self.caps.get(ino, client).copied().filter(|_| self.is_silent(client)) else {
            return false;
        };

        // All that a client can change of a directory is its times, which it may as well flush late.
        let is_dir = self.store.node(ino).is_some_and(|node| node.inode().mode.is_dir());
        if cap.revoking().is_empty() || (cap.revoking().intersects(Caps::ANY_WR) && !is_dir) {
            return false;
        }

        // With lazy I/O it may have buffers without `Fb`, which a quiesce must wait for.
        if cap.revoking().contains(Caps::FILE_LAZYIO) && self.is_paused(ino) {
            return false;
        }

        self.mark_outdated(client);
        self.caps.expire_revocation(ino, client);

        // Its reads should not keep a writer from buffering. It says again what it wants when it confirms.
        if !cap.granted.intersects(Caps::ANY_FILE_WR) {
            self.caps.want(ino, client, Some(cap.issue_seq), Caps::NONE);
        }
        self.waiters.wake(Blocked::Caps(ino));
        true
    }

    /// True when a revocation or its answer may be waiting in the rank, or the client cannot write back.
    fn has_excuse(&self, client: ClientId) -> bool {
        let is_full =
            |id: &i64| self.osdmap.pool(PoolId(*id)).is_some_and(|pool| pool.has_flag(pool::flag::FULL));
        let connection = self.sessions.get(client).and_then(|session| session.connection);
        let connection = connection.and_then(|id| self.connections.get(&id));
        connection.is_some_and(|queues| !queues.outbox.is_empty() || !queues.inbox.is_empty())
            || self.mdsmap.data_pools.iter().any(is_full)
    }
}
