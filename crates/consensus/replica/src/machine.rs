//! [`Machine`]: a program's replicated state machine, as each member of a Raft group runs it. [`Event`]s go
//! in, [`Effect`]s come out.

use crate::{Batch, Proposal, ScrubReport};
use bytes::Bytes;
use denc::{Decode, DencError, Encode};
use messages::Message;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{AddrVec, MonState, Utime};

/// A session's number, given by the member that holds it.
pub type SessionId = u64;

/// A client, as the member that holds its session knows it. Everything in it was proven to that member,
/// nothing is only claimed; the leader decides by it what a forwarded message may do.
pub trait Identity: Encode + Decode + Clone + core::fmt::Debug {
    /// True for the same client with the same rights.
    fn is_same(&self, other: &Self) -> bool;
}

/// A program's replicated state machine. Invariants that a machine keeps:
/// - its state changes only by [`Event::Committed`] and [`Event::Installed`], and only by what they hold;
/// - it proposes only while [`QuorumInfo::leads`], one [`Effect::Propose`] at a time, with the version that
///   follows the last committed one;
/// - it answers from its state only while [`Event::Readable`] said so;
/// - keys that it derives ([`Effect::Derived`]) follow from the committed state and the batch alone.
pub trait Machine {
    /// A client with its rights.
    type Client: Identity;
    /// Events of this machine alone. They come from its own program, or from the same machine at another
    /// member.
    type Event;
    /// Effects of this machine alone. Its own program carries them out.
    type Effect;

    /// The newest format level that this machine reads. Its member announces it to the others.
    const NEWEST_LEVEL: u16 = levels::FIRST;

    /// The format level from which the members compare their stores. Below it, the leader scrubs only its
    /// own.
    const SCRUB_LEVEL: u16 = levels::FIRST;

    /// The time between two scrubs. With zero, none begins by itself.
    fn scrub_interval(&self) -> Duration {
        Duration::from_hours(24)
    }

    /// True if the state that the store was made with continues an earlier cluster. A majority of the members
    /// may found a quorum with such a state. An empty one needs them all.
    fn has_imported_state(&self) -> bool {
        false
    }

    /// The format level in use ([`crate::level`]). A member that does not read it is refused.
    fn level(&self) -> u16 {
        levels::FIRST
    }

    /// True for a member that is gone for good, and is told to stop. Its store may be of another history.
    fn is_retired(&self, _node: u64) -> bool {
        false
    }

    /// The one entry: takes an event, gives what must be done, in order.
    fn handle(
        &mut self,
        now: Utime,
        event: Event<Self::Client, Self::Event>,
    ) -> Vec<Effect<Self::Client, Self::Effect>>;

    /// A message that the machine at the member `from` sent by [`Effect::Tell`] or [`Effect::TellLeader`].
    /// `None` is a message that is no use now. An error ends the session with that member; so does a message
    /// that nobody knows.
    fn heard(_from: &str, msg: &Message) -> Result<Option<Self::Event>, DencError> {
        Err(DencError::Invalid { what: "message of a member", value: msg.header.kind.into() })
    }
}

/// The quorum as a member sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuorumInfo {
    /// This member's part in the quorum.
    pub state: MonState,
    /// This member leads and holds all that was committed before: it may propose.
    pub leads: bool,
    /// The leader's name.
    pub leader: Option<String>,
    /// Names of those who are in the quorum; empty without a leader.
    pub quorum: Vec<String>,
    /// Grows with each election.
    pub election_epoch: u64,
    /// Since when this leader and this quorum are what they are.
    pub since: Utime,
}

impl QuorumInfo {
    /// A member that is alone and leads.
    pub fn alone(name: &str, election_epoch: u64, since: Utime) -> QuorumInfo {
        QuorumInfo {
            state: MonState::Leader,
            leads: true,
            leader: Some(name.to_owned()),
            quorum: vec![name.to_owned()],
            election_epoch,
            since,
        }
    }
}

/// Why the quorum did not take a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unproposed {
    /// For a reason (for the log) that passes: who requested it asks again.
    NotNow(&'static str),
    /// It is larger than an entry of the log may be (in bytes), and always will be.
    TooLarge {
        /// The bound.
        max: usize,
    },
}

/// A member's store and the file system that it is on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreState {
    /// Size of the file system; 0 when nothing is known.
    pub total_bytes: u64,
    /// The part of it that may still be used.
    pub avail_bytes: u64,
    /// Size of the store.
    pub store_bytes: u64,
    /// Longest write since the last report, one that goes on included, in microseconds.
    pub slowest_write_us: u64,
}

impl StoreState {
    /// The available share of the file system, rounded down.
    pub fn avail_percent(&self) -> Option<u128> {
        (u128::from(self.avail_bytes) * 100).checked_div(self.total_bytes.into())
    }
}

/// How loud a log line is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogLevel {
    /// Needs attention.
    Error,
    /// Worth knowing.
    Info,
    /// For developers.
    Debug,
}

/// Something that happens to a machine. A client's session may be with this member or, at the leader, with
/// another one: the machine need not know.
#[derive(Clone, Debug)]
pub enum Event<C, E> {
    /// A client's session began.
    Opened(SessionId, C),
    /// A session ended.
    Closed(SessionId),
    /// A client sent a message.
    Message(SessionId, Message),
    /// The leader answered a message that was handed to it by [`Effect::Forward`].
    Routed(SessionId, Message),
    /// A proposal is in the one history (own or another leader's): it is applied.
    Committed(Proposal),
    /// A proposal is not and never will be in the history.
    Refused { version: u64, why: Unproposed },
    /// The quorum's state replaces the machine's: these are all keys, derived ones included.
    Installed(BTreeMap<String, Bytes>),
    /// The quorum changed, or this member's part in it. A machine that leads no more forgets its pending
    /// changes, and its clients ask again.
    Quorum(QuorumInfo),
    /// Reads may (or may not) be answered from the state that is here.
    Readable(bool),
    /// The way to the leader broke: what it was asked may be lost.
    LeaderLost,
    /// Somebody outside of the quorum asks to be let in, and proved the members' key; [`Effect::Admit`] does
    /// it.
    JoinRequested {
        name: String,
        /// Its identity in the log.
        node: u64,
        /// Where it listens.
        addrs: AddrVec,
    },
    /// Another member has connected, and announced the newest format level that it reads.
    Announced {
        name: String,
        /// The level.
        reads: u16,
    },
    /// The members, voters and learners, as committed.
    Members(Vec<String>),
    /// This member is none any more.
    Expelled,
    /// The quorum did not take a change of its members.
    MemberRefused {
        /// The member.
        name: String,
        why: String,
    },
    /// A scrub that this member led has ended.
    Scrubbed(ScrubReport),
    /// An event of this machine alone.
    Own(E),
}

/// What the machine requires of its member.
#[derive(Clone, Debug)]
pub enum Effect<C, E> {
    /// Put it into the history: [`Event::Committed`] or [`Event::Refused`] follows, or this member stops
    /// leading.
    Propose(Proposal),
    /// Keys that follow from a change, and so are not in the log: each member computes them for itself. They
    /// are stored in the transaction that stores the committed batch, on top of it, so the store has both or
    /// neither. Two rules:
    /// - The effect comes from the very [`Machine::handle`] that took [`Event::Committed`]. From any other it
    ///   is a fault: it is reported, and nothing is stored.
    /// - All members compute the same bytes. The committed state and the batch decide them, and nothing else
    ///   does: no clock, no random number, no option of one member. A scrub replaces the store of a member
    ///   whose keys differ.
    Derived(Batch),
    /// Send to a client.
    Send(SessionId, Message),
    /// End a client's session; [`Event::Closed`] follows.
    Close(SessionId),
    /// Hand a client's message to the leader, which answers by [`Event::Routed`], or not at all.
    Forward(SessionId, C, Message),
    /// Tell the leader's machine; waits for a session with it. See [`Machine::heard`].
    TellLeader(Message),
    /// Tell the machine at the member of this name; lost without a session.
    Tell(String, Message),
    /// Let somebody into the quorum.
    Admit {
        name: String,
        /// Its identity in the log.
        node: u64,
    },
    /// Remove this member from the quorum.
    Expel(String),
    /// Take part in the quorum, or be silent to the other members.
    TakePart(bool),
    /// Leave the lead to another member, and stay in the quorum.
    Resign,
    /// An effect of this machine alone.
    Own(E),
}
