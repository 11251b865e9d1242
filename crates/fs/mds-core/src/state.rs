//! [`State`]: all that a rank holds, and the way out for its messages. Other files add the methods of their
//! subject.

use crate::blocked::{Blocked, Waiters};
use crate::caps::{Activity, CapTable, Claim, Leases};
use crate::event::RankEffect;
use crate::file_locks::FileLocks;
use crate::namespace::Namespace;
use crate::quiesce::Quiesce;
use crate::session::{Connection, Outgoing, Sessions};
use crate::settings::Settings;
use crate::undurable::Undurable;
use bytes::Bytes;
use fs_types::client::MClientRequest;
use fs_types::{ClientId, Ino};
use mds_store::{Seq, Store};
use messages::{Message, Payload, kinds};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use tracing::Level;
use types::mdsmap::{MdsMap, state};
use types::{Epoch, OsdMap, Utime};

/// What a rank has done since its start, and what it holds now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Sessions now.
    pub sessions: u64,
    /// Caps now.
    pub caps: u64,
    /// Requests that arrived.
    pub requests: u64,
    /// Requests that were answered.
    pub replies: u64,
    /// Revocations of caps and leases.
    pub revocations: u64,
    /// Clients that were evicted.
    pub evictions: u64,
}

/// A request that has no reply yet.
#[derive(Debug)]
pub(crate) struct Request {
    pub client: ClientId,
    pub tid: u64,
    pub message: MClientRequest,
    /// Its size on the wire.
    pub bytes: usize,
    pub arrived: Utime,
    /// An earlier daemon gave it an unsafe reply.
    pub is_replay: bool,
    pub blocked: Option<Blocked>,
    /// The inodes on which [`State::claims`] has an entry of it.
    pub claimed: Vec<Ino>,
    /// The inodes that it keeps in the cache while it waits.
    pub pinned: Vec<Ino>,
}

/// The requests that wait, by the number of their arrival.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    pub waiting: BTreeMap<u64, Request>,
    pub index: BTreeMap<ClientId, ClientRequests>,
    pub last_number: u64,
}

/// The waiting requests of one client.
#[derive(Debug, Default)]
pub(crate) struct ClientRequests {
    /// By `tid`.
    pub numbers: BTreeMap<u64, u64>,
    pub bytes: usize,
}

/// What is left to do after a failover.
#[derive(Debug, Default)]
pub(crate) struct Recovery {
    /// When the rank began to wait for reconnects, and later when it began to serve.
    pub since: Utime,
    /// When a client that it waits for last sent caps, a flush or a replay.
    pub last_progress: Utime,
    /// The clients that have neither reconnected nor been evicted.
    pub awaited: BTreeSet<ClientId>,
    /// The requests that clients repeat, in the order of their arrival.
    pub replays: VecDeque<Request>,
    /// These inodes are not pinned for their caps yet. The name under which a client last saw one is cheaper
    /// to try than its backtrace.
    pub unloaded: BTreeMap<Ino, Option<(Ino, Bytes)>>,
    /// The inodes whose loads have not begun.
    pub queue: VecDeque<Ino>,
    /// The last flush of each cap among those that waited for the rank to become active, until it is handled.
    pub last_flushes: BTreeMap<(Ino, ClientId), u64>,
    /// The caps whose flushes for snapshots are still to be repeated.
    pub owed_snap_flushes: BTreeSet<(ClientId, Ino)>,
    /// Loads under way.
    pub loads: usize,
    /// The clients that have yet to be sent the realms as they are now.
    pub outdated: Vec<ClientId>,
    /// The clients that may still trust leases of the last daemon, each with the directories on whose names
    /// it is taken to have one.
    pub former_leases: BTreeMap<ClientId, BTreeSet<Ino>>,
    /// The inodes of all reconnected caps have been loaded.
    pub is_done: bool,
}

/// The time in which the clients of a failed NFS gateway may reclaim their locks.
#[derive(Debug)]
pub(crate) struct LockGrace {
    /// The name of the gateway's key.
    pub key_name: Vec<u8>,
    pub scope: GraceScope,
    pub seconds_left: u32,
}

/// The files on which a gateway may have held locks.
#[derive(Debug)]
pub(crate) enum GraceScope {
    Files(BTreeSet<Ino>),
    /// A directory's path, with a slash at its end.
    Below(Vec<u8>),
}

pub(crate) struct State {
    pub now: Utime,
    pub settings: Settings,
    pub mdsmap: Arc<MdsMap>,
    pub osdmap: Arc<OsdMap>,
    /// The daemon's state in `mdsmap`.
    pub phase: i32,
    pub store: Store,
    pub namespace: Namespace,
    pub locks: FileLocks,
    /// By the session that has failed.
    pub lock_graces: BTreeMap<ClientId, LockGrace>,
    pub connections: BTreeMap<u64, Connection>,
    pub sessions: Sessions,
    pub caps: CapTable,
    pub leases: Leases,
    pub activity: Activity,
    /// The bits that nobody gets because a request waits for them, with that request's number and client.
    pub claims: BTreeMap<Ino, Vec<(u64, ClientId, Claim)>>,
    /// The files whose objects are being probed, with the dead writers for which that is done.
    pub probes: BTreeMap<Ino, Vec<ClientId>>,
    /// Clients need this OSD map before they use a cap: it fences the last holder.
    pub barrier: Epoch,
    pub requests: Requests,
    pub waiters: Waiters,
    pub recovery: Recovery,
    pub quiesce: Quiesce,
    pub undurable: Undurable,
    /// Nothing leaves before the journal is durable up to here.
    pub floor: Seq,
    /// When the journal last became more durable, or had nothing to write.
    pub journal_progress: Utime,
    /// The connections with something in their outbox.
    pub backlog: BTreeSet<u64>,
    /// Safe replies and flushes' acknowledgments. They join an outbox only when they are due, and so hold up
    /// no other message.
    pub receipts: VecDeque<(Seq, u64, Message)>,
    pub counters: Counters,
    pub effects: Vec<RankEffect>,
}

impl State {
    pub fn new(
        store: Store,
        mdsmap: Arc<MdsMap>,
        osdmap: Arc<OsdMap>,
        settings: Settings,
        now: Utime,
    ) -> State {
        State {
            now,
            settings,
            mdsmap,
            osdmap,
            phase: state::NULL,
            store,
            namespace: Namespace::default(),
            locks: FileLocks::default(),
            lock_graces: BTreeMap::new(),
            connections: BTreeMap::new(),
            sessions: Sessions::default(),
            caps: CapTable::default(),
            leases: Leases::default(),
            activity: Activity::default(),
            claims: BTreeMap::new(),
            probes: BTreeMap::new(),
            barrier: Epoch(0),
            requests: Requests::default(),
            waiters: Waiters::default(),
            recovery: Recovery::default(),
            quiesce: Quiesce::default(),
            undurable: Undurable::default(),
            floor: Seq(0),
            journal_progress: now,
            backlog: BTreeSet::new(),
            receipts: VecDeque::new(),
            counters: Counters::default(),
            effects: Vec::new(),
        }
    }

    /// True when recovery is over, so that requests run and caps are issued.
    pub fn is_serving(&self) -> bool {
        self.phase >= state::ACTIVE
    }

    pub fn log(&mut self, level: Level, text: impl Into<String>) {
        self.effects.push(RankEffect::Log(level, text.into()));
    }

    /// The requests that wait for a lock on this file run again, the oldest first.
    pub fn wake_lock_waiters(&mut self, ino: Ino) {
        self.waiters
            .wake_all(Blocked::FileLock(ino, ClientId(0))..=Blocked::FileLock(ino, ClientId(u64::MAX)));
    }

    /// Sends a message when all changes so far are durable.
    pub fn send(&mut self, client: ClientId, payload: &impl Payload) {
        self.send_after(self.store.last_seq(), client, payload, 0);
    }

    /// Sends a message that shows no change.
    pub fn send_now(&mut self, client: ClientId, payload: &impl Payload) {
        self.send_after(Seq(0), client, payload, 0);
    }

    /// Sends a message when the journal is durable up to `seq`. Later messages to this client wait behind it.
    pub fn send_after(&mut self, seq: Seq, client: ClientId, payload: &impl Payload, tid: u64) {
        if let Some((connection, message)) = self.address(client, payload, tid) {
            self.enqueue(connection, seq, Outgoing::Message(message));
        }
    }

    /// Sends a message when all changes so far are durable. It neither hurries the journal nor delays others.
    pub fn send_receipt(&mut self, client: ClientId, payload: &impl Payload, tid: u64) {
        if let Some((connection, message)) = self.address(client, payload, tid) {
            let seq = if planted!(self, AcknowledgeEarly) { Seq(0) } else { self.store.last_seq() };
            self.receipts.push_back((seq, connection, message));
            self.release_receipts();
        }
    }

    fn address(&self, client: ClientId, payload: &impl Payload, tid: u64) -> Option<(u64, Message)> {
        let session = self.sessions.get(client)?;
        Some((session.connection?, Message::new(payload, session.wire_features()).with_tid(tid)))
    }

    pub fn enqueue(&mut self, id: u64, seq: Seq, outgoing: Outgoing) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let seq = seq.max(self.floor);
        connection.is_closing |= matches!(outgoing, Outgoing::Close);
        connection.outbox.push_back((seq, outgoing));

        if seq > self.store.durable() {
            self.store.flush();
            self.backlog.insert(id);
        } else {
            self.drain_outbox(id);
        }
    }

    /// Sends what is due. True if something is left.
    fn drain_outbox(&mut self, id: u64) -> bool {
        let Some(connection) = self.connections.get_mut(&id) else { return false };
        while connection.outbox.front().is_some_and(|(seq, _)| *seq <= self.store.durable()) {
            match connection.outbox.pop_front() {
                Some((_, Outgoing::Message(message))) => self.effects.push(RankEffect::Send(id, message)),
                _ => {
                    self.connections.remove(&id);
                    self.effects.push(RankEffect::Close(id));
                    return false;
                }
            }
        }

        !connection.outbox.is_empty()
    }

    fn release_receipts(&mut self) {
        while self.receipts.front().is_some_and(|(seq, ..)| *seq <= self.store.durable())
            && let Some((seq, id, message)) = self.receipts.pop_front()
        {
            let Some(connection) = self.connections.get_mut(&id) else { continue };
            // A client ignores new values of fields whose flush is not acknowledged. So that comes before the
            // messages which waited for the flush, or for a later change.
            let is_flush = message.header.kind == kinds::CLIENT_CAPS;
            let at = connection.outbox.iter().take_while(|(needed, _)| !is_flush || *needed < seq).count();
            connection.outbox.insert(at, (seq, Outgoing::Message(message)));
            if !self.backlog.contains(&id) {
                self.drain_outbox(id);
            }
        }
    }

    /// More of the journal is durable.
    pub fn journal_advanced(&mut self) {
        self.journal_progress = self.now;
        self.undurable.forget(self.store.durable());
        self.release_receipts();
        let mut backlog = std::mem::take(&mut self.backlog);
        backlog.retain(|id| self.drain_outbox(*id));
        self.backlog = backlog;
    }
}
