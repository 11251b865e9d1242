//! After a failover: clients bring back their caps, and repeat the requests that the journal may have lost.
//!
//! Caps are valid without their inodes. So the rank serves as soon as the replays are done, and loads the
//! inodes of millions of caps beside that, a few at a time.

use crate::blocked::{Blocked, Waiter};
use crate::caps::{Cap, LEASE_TIME};
use crate::lock_grace::stored_grace;
use crate::session::{Session, Status};
use crate::state::State;
use fs_types::client::{CapOp, CapPeer, MClientCaps, MClientReconnect};
use fs_types::{Caps, ClientId, Ino};
use mds_store::Miss;
use messages::kinds;
use tracing::Level;
use types::SnapId;
use types::mdsmap::state;

/// Inodes that are loaded at once. Clients' requests share the OSDs with them.
const LOADS_MAX: usize = 64;
/// Inodes that one step looks at.
const SLICE: usize = 4096;
/// A reconnect may bring twice `mds_max_caps_per_client`, and always so many: open files cannot be recalled.
const RECONNECT_CAPS_MIN: usize = 1 << 16;

impl State {
    /// The store is open: it has the sessions of the last daemon.
    pub(crate) fn restore_sessions(&mut self) {
        for (client, record) in self.store.sessions() {
            if let Some(grace) = stored_grace(record) {
                self.lock_graces.insert(client, grace);
                continue;
            }

            self.sessions.insert(client, Session::new(record, Status::Reconnecting, self.now));
            self.recovery.awaited.insert(client);
        }
        self.apply_blocklist();
    }

    pub(crate) fn reconnect(&mut self, id: u64, message: &MClientReconnect) {
        let Some(peer) = self.connections.get(&id).map(|connection| connection.peer.clone()) else { return };
        let client = ClientId(peer.global_id);
        let caps = self.caps.count_of(client) + message.caps.len();
        let caps_max = self.settings.max_caps_per_client.saturating_mul(2).max(RECONNECT_CAPS_MIN);
        let refusal = match self.sessions.get(client) {
            Some(_) if caps > caps_max => Some(format!("it brings more than {caps_max} caps")),
            Some(session) if session.status == Status::Reconnecting => self.refusal(&peer, &session.features),
            Some(session) if session.status == Status::Open => Some("it has lost its connection".into()),
            _ => Some("it has no session".into()),
        };

        if let Some(reason) = refusal {
            self.log(Level::INFO, format!("refused the reconnect of {client}: {reason}"));
            // First, or the end of its session would close the connection.
            self.dismiss(id);
            if self.needs_fence(client) {
                self.evict(client, &reason, true);
            } else if self.sessions.status(client) != Some(Status::Evicting) {
                self.end_session(client, false);
            }
            return;
        }

        self.bind(id);
        for cap in message.caps.iter().filter(|cap| !cap.ino.is_private()) {
            let wanted = cap.wanted & Caps::ANY;
            let held = (cap.issued & Caps::ANY) | Caps::PIN;
            self.caps.restore(cap.ino, client, Cap::reconnected(cap.cap_id, wanted, held));
            if self.may_be_outdated(client) {
                // Before the client trusts its caps again. Without other bits, it takes no attributes.
                let seq = self.caps.issue((cap.ino, client), Caps::PIN, 0, false, self.now).seq;
                let op = CapOp::Revoke;
                let ino = cap.ino;
                let cap_id = cap.cap_id;
                let caps = Caps::PIN;
                self.send_now(client, &MClientCaps { op, ino, cap_id, seq, caps, ..MClientCaps::default() });
            }

            self.await_snap_flushes(client, cap);
            self.reconnect_locks(client, cap);
            let hint = self.recovery.unloaded.entry(cap.ino).or_default();
            if cap.path_base != Ino::NONE && !cap.path.is_empty() && !cap.path.contains(&b'/') {
                *hint = Some((cap.path_base, cap.path.clone()));
            }
        }

        if !message.more
            && let Some(session) = self.sessions.get_mut(client)
        {
            session.status = Status::Open;
            self.recovery.awaited.remove(&client);
            self.recovery.outdated.push(client);
            self.recovery.former_leases.entry(client).or_default();
            self.welcome(client, self.store.durable());
        }
    }

    /// Evicts the clients that have not come back in time. Those that were long silent before the failover
    /// have only as much time as the others take.
    pub(crate) fn enforce_reconnect_timeout(&mut self) {
        let timeout = self.settings.reconnect_timeout;
        let is_late = self.now.since(self.recovery.since) > timeout
            && self.now.since(self.recovery.last_progress) > timeout / 2;
        if self.phase == state::RECONNECT
            && (is_late || self.recovery.awaited.iter().all(|c| self.is_absent(*c)))
        {
            for client in self.recovery.awaited.clone() {
                self.evict(client, "it has not reconnected", self.settings.blocklist_on_timeout);
            }
        }
    }

    /// Runs the replays one after the other. True when all are done.
    pub(crate) fn replay_requests(&mut self) -> bool {
        while self.requests.waiting.is_empty() {
            if planted!(self, ReplayBackwards) {
                self.recovery.replays.make_contiguous().sort_by_key(|request| std::cmp::Reverse(request.tid));
            }
            let Some(request) = self.recovery.replays.pop_front() else { return true };
            self.start_request(request);
        }

        false
    }

    /// The rank begins to serve.
    pub(crate) fn activate(&mut self) {
        // The barrier is not stored. The newest map has every eviction so far.
        self.barrier = self.barrier.max(self.osdmap.epoch);
        self.sessions.restart_timeouts(self.now);
        self.caps.restart_timeouts(self.now);
        self.recovery.since = self.now;
        for client in self.sessions.select(|_, session| session.status == Status::Open) {
            if let Some(session) = self.sessions.get_mut(client) {
                session.is_recovering = false;
            }
        }

        // Linux repeats flushes for bits that it has given back. Nobody may get those before they are
        // applied.
        for connection in self.connections.values() {
            let messages =
                connection.inbox.iter().filter(|message| message.header.kind == kinds::CLIENT_CAPS);
            for (tid, flush) in messages.filter_map(|m| Some((m.header.tid, m.decode::<MClientCaps>().ok()?)))
            {
                if matches!(flush.op, CapOp::Update | CapOp::Flush) && !flush.dirty.is_empty() {
                    self.recovery.last_flushes.insert((flush.ino, connection.client()), tid);
                    self.caps.hold_for_flush(
                        flush.ino,
                        connection.client(),
                        flush.dirty & Caps::ANY_WR,
                        self.now,
                    );
                }
            }
        }

        for (ino, client) in self.store.overtaking().keys().copied().collect::<Vec<_>>() {
            if self.caps.get(ino, client).is_none() {
                self.store.clear_overtaking((ino, client));
            }
        }

        // Writers first: they may be waiting for a grant.
        let inos = self.recovery.unloaded.keys().copied();
        let (writing, idle): (Vec<Ino>, Vec<Ino>) = inos.partition(|ino| {
            self.caps.on(*ino).any(|(_, cap)| (cap.wanted | cap.held).intersects(Caps::ANY_WR))
        });
        self.recovery.queue =
            writing.into_iter().chain(self.store.files_with_writers()).chain(idle).collect();
        self.store.flush();
    }

    /// No reconnect brings leases back, but libcephfs keeps those on directories that are in use. So until
    /// they have ended, a client with a cap on such a directory or its parent is taken to have one.
    pub(crate) fn assume_former_leases(&mut self, dir: Ino, name: &[u8], author: ClientId) {
        if self.recovery.former_leases.is_empty() || !self.is_serving() {
            return;
        }
        if self.now.since(self.recovery.since) > LEASE_TIME {
            return self.recovery.former_leases.clear();
        }

        let Some(entry) = self.store.peek(dir, name, SnapId::HEAD) else { return };
        if !self.store.node(entry.ino).is_some_and(|node| node.inode().mode.is_dir()) {
            return;
        }

        for client in self.caps.holders(dir).chain(self.caps.holders(entry.ino)) {
            if client != author
                && let Some(assumed) = self.recovery.former_leases.get_mut(&client)
                && assumed.insert(entry.ino)
            {
                self.leases.insert(dir, name, client, self.now);
            }
        }
    }

    /// Loads the next inodes with reconnected caps.
    pub(crate) fn rejoin_step(&mut self) {
        if !self.is_serving() || self.recovery.is_done {
            return;
        }

        for _ in 0..SLICE {
            if self.recovery.loads >= LOADS_MAX {
                return;
            }
            let Some(ino) = self.recovery.queue.pop_front() else { break };
            self.recovery.loads += 1;
            self.rejoin(ino);
        }

        if self.recovery.queue.is_empty() && self.recovery.loads == 0 {
            self.recovery.is_done = true;
            for client in std::mem::take(&mut self.recovery.outdated) {
                self.reconnect_realms(client);
            }
            if !self.store.snap_table().snaps.is_empty() {
                self.request_snap_acks(Ino::ROOT);
            }
            self.waiters.wake(Blocked::Rejoin);
            self.store.scan_strays();
        }
    }

    /// Goes on with the load of one inode.
    pub(crate) fn rejoin(&mut self, ino: Ino) {
        match self.find_capped(ino) {
            Err(Miss::Wait(wait)) => return self.waiters.add(Blocked::Store(wait), Waiter::Rejoin(ino)),
            Ok(true) => self.evaluate(ino, None),
            Ok(false) | Err(Miss::Damaged) => {
                self.caps
                    .holders(ino)
                    .collect::<Vec<_>>()
                    .into_iter()
                    .for_each(|client| self.withdraw(ino, client));
            }
        }

        self.recovery.loads -= 1;
    }

    fn find_capped(&mut self, ino: Ino) -> Result<bool, Miss> {
        let Some(hint) = self.recovery.unloaded.get(&ino).filter(|_| self.store.node(ino).is_none()) else {
            return Ok(true);
        };

        if let Some((dir, name)) = hint.clone() {
            let is_dir = |state: &State| state.store.node(dir).is_some_and(|node| node.inode().mode.is_dir());
            let found = match self.store.load_inode(dir) {
                Ok(true) if is_dir(self) => self.store.lookup(dir, &name, SnapId::HEAD).map(drop),
                other => other.map(drop),
            };
            if let Err(Miss::Wait(wait)) = found {
                return Err(Miss::Wait(wait));
            }
            self.recovery.unloaded.insert(ino, None);
        }

        self.store.load_inode(ino)
    }

    /// Pins a cached inode for its reconnected caps, and checks that their clients may have them.
    pub(crate) fn adopt(&mut self, ino: Ino) {
        if !self.recovery.unloaded.contains_key(&ino) || self.store.node(ino).is_none() {
            return;
        }

        self.recovery.unloaded.remove(&ino);
        self.store.pin(ino);
        let mut refused = Vec::new();
        for (client, cap) in self.caps.on(ino).map(|(client, cap)| (client, *cap)).collect::<Vec<_>>() {
            if !self.may_write(client, ino) {
                self.caps.want(ino, client, Some(cap.issue_seq), cap.wanted - Caps::ANY_WR);
            }
            if !self.may_read(client, ino) {
                // Without bits, it is sent nothing more before its turn comes.
                self.caps.restore(ino, client, Cap::reconnected(cap.id, Caps::NONE, Caps::NONE));
                refused.push(client);
            }
        }

        refused.into_iter().for_each(|client| self.withdraw(ino, client));
    }

    /// Takes away a cap whose inode is gone, or is none of its client's business.
    pub(crate) fn withdraw(&mut self, ino: Ino, client: ClientId) {
        if let Some(cap) = self.caps.get(ino, client) {
            // An export to no other rank makes the client forget it.
            let cap_id = cap.id;
            let peer = CapPeer { mds: -1, ..CapPeer::default() };
            self.send_now(
                client,
                &MClientCaps { op: CapOp::Export, ino, cap_id, peer, ..MClientCaps::default() },
            );

            self.locks.unlock_all(client, ino);
            self.wake_lock_waiters(ino);
            self.remove_cap(ino, client, false);
        }
    }
}
