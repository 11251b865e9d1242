//! [`Connection`] and [`Session`]: what a rank knows of each client.

use crate::event::ClientPeer;
use cephx::caps::MdsCap;
use denc::Features;
use fs_types::ClientId;
use fs_types::client::MClientReclaimReply;
use mds_store::{Seq, Store};
use messages::Message;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use types::mdsmap::FeatureBits;
use types::{EntityAddr, Epoch, Utime};

/// An entry of a connection's outbox.
#[derive(Debug)]
pub(crate) enum Outgoing {
    Message(Message),
    Close,
}

/// A client's connection. Both queues keep the order of messages.
#[derive(Debug)]
pub(crate) struct Connection {
    pub peer: Arc<ClientPeer>,
    /// Messages that wait for a later state of the rank, or behind a flush whose inode is being loaded.
    pub inbox: VecDeque<Message>,
    /// The bytes of those messages, and of the requests that it has repeated.
    pub inbox_bytes: usize,
    /// Each entry waits until the journal is durable up to its number.
    pub outbox: VecDeque<(Seq, Outgoing)>,
    /// Its close is on the way; what it sends is ignored.
    pub is_closing: bool,
    /// No socket carries it. A live client would open another at once.
    pub is_hung_up: bool,
    /// The seconds that it stays open after its last message.
    pub linger: u8,
}

impl Connection {
    pub fn new(peer: ClientPeer) -> Connection {
        Connection {
            peer: Arc::new(peer),
            inbox: VecDeque::new(),
            inbox_bytes: 0,
            outbox: VecDeque::new(),
            is_closing: false,
            is_hung_up: false,
            linger: 0,
        }
    }

    pub fn client(&self) -> ClientId {
        ClientId(self.peer.global_id)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    /// An earlier daemon opened it, and the client has not brought back all its caps yet.
    Reconnecting,
    Open,
    /// It ends as soon as the OSD map has the client on its blocklist.
    Evicting,
}

/// The oldest request or flush whose answer a client has not confirmed.
#[derive(Debug, Default)]
pub(crate) struct OldestTid {
    tid: u64,
    /// Its answer has left when this event is durable.
    answered_at: Seq,
    /// The changes that have named it as the oldest since then.
    pub ignored: usize,
}

impl OldestTid {
    /// The change `tid`, which names `oldest`, was just journaled.
    pub fn note(&mut self, oldest: u64, tid: u64, store: &Store) {
        if oldest > self.tid || tid == self.tid {
            *self = OldestTid { tid: oldest.max(self.tid), answered_at: store.last_seq(), ignored: 0 };
        } else if self.answered_at <= store.durable() {
            self.ignored += 1;
        }
    }
}

/// One mount of the file system.
#[derive(Debug)]
pub(crate) struct Session {
    pub status: Status,
    /// An earlier daemon opened it, and this one may lack its locks and its unsafe changes.
    pub is_recovering: bool,
    /// The other end of its last connection; none before a reconnect.
    pub peer: Option<Arc<ClientPeer>>,
    pub connection: Option<u64>,
    /// The name of its key, such as `admin`. The journal does not have it, so a reconnect brings it back.
    pub key_name: String,
    /// The address that eviction blocklists.
    pub addr: EntityAddr,
    /// The client's bits of [`fs_types::client::feature`].
    pub features: FeatureBits,
    /// The timeout that the client asked for; it counts if it is longer than the file system's.
    pub timeout: Duration,
    pub opened: Utime,
    /// The answer to its open waits for this event.
    pub open_event: Seq,
    /// When its last message came. The client trusts its caps for at most `session_timeout` from then on.
    pub last_seen: Utime,
    /// While it is evicted: when the monitors were last asked to blocklist it.
    pub fence_requested: Utime,
    pub oldest_request: OldestTid,
    pub oldest_flush: OldestTid,
    /// The last barrier that it was sent.
    pub barrier: Epoch,
    /// Since when it has been asked to drop caps without effect, and how many it had then.
    pub recalled: Option<(Utime, usize)>,
    /// Clients that take over from this one, with the answers that they get when it has ended.
    pub successors: Vec<(ClientId, MClientReclaimReply)>,
}

impl Session {
    /// What its key may do, and from where it connects.
    pub fn rights(&self) -> Option<(&MdsCap, &EntityAddr)> {
        self.peer.as_ref().map(|peer| (&peer.rights, &peer.addr))
    }

    /// The features of its connection.
    pub fn wire_features(&self) -> Features {
        Features(self.peer.as_ref().map_or(0, |peer| peer.features))
    }
}

#[derive(Debug, Default)]
pub(crate) struct Sessions(BTreeMap<ClientId, Session>);

impl Sessions {
    pub fn get(&self, client: ClientId) -> Option<&Session> {
        self.0.get(&client)
    }

    pub fn get_mut(&mut self, client: ClientId) -> Option<&mut Session> {
        self.0.get_mut(&client)
    }

    pub fn insert(&mut self, client: ClientId, session: Session) {
        self.0.insert(client, session);
    }

    pub fn remove(&mut self, client: ClientId) -> Option<Session> {
        self.0.remove(&client)
    }

    pub fn status(&self, client: ClientId) -> Option<Status> {
        self.get(client).map(|session| session.status)
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn iter(&self) -> impl Iterator<Item = (ClientId, &Session)> {
        self.0.iter().map(|(client, session)| (*client, session))
    }

    /// The clients whose sessions are open.
    pub fn clients(&self) -> impl Iterator<Item = ClientId> {
        self.iter().filter(|(_, session)| session.status == Status::Open).map(|(client, _)| client)
    }

    /// The clients whose sessions fit, for a caller that goes on to change them.
    pub fn select(&self, fits: impl Fn(ClientId, &Session) -> bool) -> Vec<ClientId> {
        self.iter().filter(|(client, session)| fits(*client, session)).map(|(client, _)| client).collect()
    }

    /// A client renews nothing until its open is answered.
    pub fn excuse_opening(&mut self, durable: Seq, now: Utime) {
        for session in self.0.values_mut().filter(|session| session.open_event > durable) {
            session.last_seen = now;
        }
    }

    /// Gives all sessions their full timeout again.
    pub fn restart_timeouts(&mut self, now: Utime) {
        self.0.values_mut().for_each(|session| session.last_seen = now);
    }
}
