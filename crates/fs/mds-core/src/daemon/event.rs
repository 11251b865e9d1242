//! Everything that goes into a [`super::Daemon`] and comes out of it.

use crate::event::ClientPeer;
use messages::Message;
use rados_core::SessionId;
use std::collections::{BTreeMap, BTreeSet};
use types::{AddrVec, OsdId};

/// Who a daemon is. A respawned daemon has the same name, and a new nonce in its addresses.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    /// `a` of `mds.a`.
    pub name: String,
    /// Where clients reach it. Its sessions with monitors and OSDs must announce the same addresses, since
    /// the monitors fence a failed daemon by them.
    pub addrs: AddrVec,
    /// For `ceph mds metadata`.
    pub metadata: BTreeMap<String, String>,
}

/// Something that happens to a daemon. Connections of clients are numbered by the shell, never twice.
#[derive(Clone, Debug)]
pub enum Event {
    /// A session with a monitor is ready. What was sent on an earlier one may be lost.
    MonOpened {
        /// From the login.
        global_id: u64,
    },
    /// The session with the monitor ended.
    MonClosed,
    /// The monitor sent a message.
    Mon(Message),
    /// An OSD sent a message.
    Osd(SessionId, Message),
    /// A session with an OSD ended, or could not be opened.
    OsdClosed(SessionId),
    /// A client has connected.
    ClientOpened(u64, Box<ClientPeer>),
    /// A client sent a message.
    Client(u64, Message),
    /// A client's connection ended for good.
    ClientClosed(u64),
    /// Exactly these connections have no socket now. Comes about once a second.
    ClientsHungUp(BTreeSet<u64>),
    /// One of [`super::COMMANDS`]; [`Effect::CommandReply`] follows. The caller's rights are checked.
    Command(u64, Box<command::CommandRequest>),
    /// All events that were ready have been given: what they journaled leaves as one write. Must follow every
    /// batch of events.
    Flush,
    /// Time passes. Comes every [`super::TICK`].
    Tick,
    /// The operator stops the process; [`Effect::Exit`] follows.
    Shutdown,
}

/// An order of a daemon.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Send to the monitor.
    Mon(Message),
    /// The monitor does not answer beacons: end its session, and try another one.
    ReopenMon,
    /// Open a session with an OSD; messages may follow at once. OSDs tell requests apart by the sender's
    /// name, so it must be `mds.GLOBAL_ID`, not the rank.
    ConnectOsd(SessionId, OsdId, AddrVec),
    /// Send to an OSD.
    Osd(SessionId, Message),
    /// End a session with an OSD.
    CloseOsd(SessionId),
    /// The daemon has this rank: clients must see its messages come from `mds.RANK`.
    Named(i32),
    /// Send to a client.
    Client(u64, Message),
    /// End a client's connection, after what was sent on it.
    CloseClient(u64),
    /// The answer to [`Event::Command`].
    CommandReply(u64, command::Answer),
    /// A line for the process's log.
    Log(tracing::Level, String),
    /// The daemon has ended, and ignores further events.
    Exit(Exit),
}

/// How a daemon ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exit {
    /// As the operator asked.
    Stopped,
    /// For this reason, a new daemon shall start in its place: with a new nonce and a new login.
    Respawn(String),
    /// For this reason, which a new daemon would meet again.
    Failed(String),
}
