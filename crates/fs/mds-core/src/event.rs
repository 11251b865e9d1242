//! Everything that goes into a [`crate::Rank`] and comes out of it.

use cephx::caps::MdsCap;
use messages::Message;
use rados_core::{Answer, Ask, AskId};
use std::collections::BTreeSet;
use std::sync::Arc;
use types::mdsmap::MdsMap;
use types::{EntityAddr, OsdMap};

/// The authenticated other end of a client's connection.
#[derive(Clone, Debug)]
pub struct ClientPeer {
    /// The number in `client.4123`.
    pub global_id: u64,
    /// The name of its key: `client.admin`.
    pub entity: String,
    /// The address that it announced. Eviction blocklists it.
    pub addr: EntityAddr,
    /// The messenger's feature bits that both sides have.
    pub features: u64,
    /// What its key may do.
    pub rights: MdsCap,
}

/// Something that happens to a rank. The caller numbers connections, and uses no number twice.
#[derive(Clone, Debug)]
pub enum RankEvent {
    /// A newer map of the file system. The rank does the work of its daemon's state in it, so the caller
    /// holds back `up:replay` until the OSD map of `last_failure_osd_epoch` is there.
    MdsMap(Arc<MdsMap>),
    /// A newer OSD map.
    OsdMap(Arc<OsdMap>),
    /// The answer to [`RankEffect::Rados`].
    Rados(AskId, Answer),
    /// The monitors confirm [`RankEffect::RemoveSnaps`] with this message.
    SnapsRemoved(Message),
    /// A client has connected.
    Connected(u64, Box<ClientPeer>),
    /// A client sent a message.
    Client(u64, Message),
    /// A connection ended for good. Its session stays.
    Disconnected(u64),
    /// Exactly these connections have no socket now. Their clients can still resume them.
    HungUp(BTreeSet<u64>),
    /// All events that were ready have been given. If anybody waits for the journal, it is written now.
    Flush,
    /// Time passes. Comes several times a second.
    Tick,
}

/// An order of a rank.
#[derive(Clone, Debug)]
pub enum RankEffect {
    /// Send to a client.
    Send(u64, Message),
    /// End a connection, after what was sent on it.
    Close(u64),
    /// A request to the OSDs.
    Rados(AskId, Ask),
    /// Have the monitors blocklist this address, and try until they do. The rank waits for the OSD map that
    /// shows it, so the caller must fetch that map.
    Blocklist(EntityAddr),
    /// Send this `MRemoveSnaps` to the monitors until they confirm it.
    RemoveSnaps(Message),
    /// The work of the current state is done: ask the monitors for this one ([`types::mdsmap::state`]).
    WantState(i32),
    /// The stored metadata is damaged, for this reason. The rank does nothing more.
    Damaged(String),
    /// This daemon cannot hold the rank, though another may: the file system has something that only stock's
    /// can serve, or the OSDs refuse its requests. The rank does nothing more.
    Refused(String),
    /// A line for the process's log. Operators should also find warnings in the cluster's log.
    Log(tracing::Level, String),
}
