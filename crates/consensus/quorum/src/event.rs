//! [`Event`]s go into [`crate::Quorum`], and [`Effect`]s come out.

use crate::config::NodeId;
use bytes::Bytes;

/// A member as its peers know it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    /// Monitor's name, without `mon.`.
    pub name: String,
    /// Identity in the log.
    pub id: NodeId,
    /// Votes; a learner only follows until it has caught up.
    pub voter: bool,
}

/// Something that happens to a member.
#[derive(Clone, Debug)]
pub enum Event {
    /// Some time passed. Due at [`crate::Quorum::deadline`], harmless at any other time.
    Tick,
    /// Put `data` into the log. Answered by [`Effect::Committed`] with this tag, [`Effect::Refused`] or
    /// [`Effect::Orphaned`].
    Propose {
        /// Given back.
        tag: u64,
        /// The entry.
        data: Bytes,
    },
    /// Bytes came from a peer.
    Message {
        /// The identity that the session belongs to (shown at its opening, by a peer whose `mon.` key was
        /// proven).
        from: NodeId,
        /// The `data` of [`Effect::Send`] at the other end.
        data: Bytes,
    },
    /// The transaction of [`Persist`] with this token, and all before it, are on disk and synced.
    Persisted(u64),
    /// The state machine's own transaction for this index is on disk and synced.
    Applied(u64),
    /// A session with a peer is there.
    PeerUp(NodeId),
    /// A session with a peer ended; what was sent last may be lost.
    PeerDown(NodeId),
    /// The answer to [`Effect::NeedSnapshot`]: the shell holds a view of the whole state as of `index`.
    Snapshot {
        /// Last index that the state holds.
        index: u64,
        /// By this another member's shell fetches it; [`crate::OFFER_BYTES_MAX`] at most.
        offer: Bytes,
    },
    /// The state as of this index, which [`Effect::Fetch`] ordered, lies beside our own, whole and synced.
    Fetched(u64),
    /// Let a monitor in (or in again, after it lost its store). Repeats are harmless; the leader only.
    Add {
        /// Its identity.
        id: NodeId,
        name: String,
    },
    /// Remove a monitor by name; the leader only.
    Remove { name: String },
    /// A leader ends its term, and an election follows. Others ignore it.
    StepDown,
    /// A leader ends its term, and leaves the next election to the others for some seconds. It still votes.
    /// Others ignore it.
    Resign,
}

/// One transaction of the shell. Everything in it becomes durable together, and transactions become durable
/// in the order in which they were given; then [`Event::Persisted`]. Order inside: `snapshot`, `delete_from`,
/// `put`, `delete_to`, `meta`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Persist {
    /// Given back by [`Event::Persisted`].
    pub token: u64,
    /// Put the state that was fetched ([`Event::Fetched`]) in the place of the state machine's, make this its
    /// applied index, and delete every entry.
    pub snapshot: Option<u64>,
    /// Delete entries with this index and all above.
    pub delete_from: Option<u64>,
    /// Entries to store under their index.
    pub put: Vec<(u64, Bytes)>,
    /// Delete entries up to and including this index.
    pub delete_to: Option<u64>,
    /// The record beside the entries (term, vote, members, where the log starts).
    pub meta: Bytes,
}

/// The content of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Payload {
    /// A proposal.
    Data(Bytes),
    /// From here on these are the members.
    Members(Vec<Member>),
    /// Nothing: the first entry of a leader.
    Empty,
}

/// One entry of the one history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// Position in the log; the shell stores it with the state that the entry leads to.
    pub index: u64,
    /// The leader's term.
    pub term: u64,
    /// Its content.
    pub payload: Payload,
    /// The proposal's tag, at the member that proposed it.
    pub tag: Option<u64>,
}

/// Why something was not taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Only the leader can, and this member is not (or not yet) it.
    NotLeader,
    /// Larger than [`crate::ENTRY_BYTES_MAX`].
    TooLarge,
    /// Too many proposals wait for a quorum.
    Busy,
    /// A living member has this name under another identity.
    NameInUse,
    /// Without this member, those who answer now would be no majority of the rest.
    WouldStall,
    /// The last voter cannot be removed.
    LastVoter,
    /// No more members are possible, or the name or identity is not a valid one.
    BadMember,
}

/// What the machine requires of its shell. Effects are carried out in their sequence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Write, sync, then report [`Event::Persisted`].
    Persist(Persist),
    /// Send to a peer; may be lost, late or doubled.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message, encoded.
        data: Bytes,
    },
    /// Apply to the state machine now; report [`Event::Applied`] when that is durable.
    Committed(Commit),
    /// Replace the state machine's memory (the disk already holds it: [`Persist::snapshot`]).
    InstallSnapshot {
        /// The new applied index.
        index: u64,
        /// The members as of that index.
        members: Vec<Member>,
    },
    /// Someone needs the whole state. Hold a view of it as it is on disk, and answer with
    /// [`Event::Snapshot`], whatever happens meanwhile. There is one view at a time.
    NeedSnapshot {
        /// Smallest index that helps. The state on disk is there already.
        at_least: u64,
    },
    /// Nobody needs the view any more.
    DropSnapshot,
    /// Bring the state that a member offers to a staging area beside our own, then report [`Event::Fetched`].
    /// The effect is repeated for as long as the leader makes this offer: something may have been lost.
    /// Another offer takes the place of the one before.
    Fetch {
        /// Who offers it.
        from: NodeId,
        /// Last index that the state holds.
        index: u64,
        /// From [`Event::Snapshot`] there.
        offer: Bytes,
    },
    /// What was fetched, or is being fetched, is of no use any more.
    DropFetched,
    /// This member leads and has applied all that was committed before: it may propose and tick.
    BecameLeader { term: u64 },
    /// This member does not lead (any more).
    BecameFollower {
        term: u64,
        /// The leader, when known.
        leader: Option<NodeId>,
    },
    /// The proposal is in no log and never will be.
    Refused {
        /// From the proposal.
        tag: u64,
        why: Refusal,
        /// Where to go instead, when known.
        leader: Option<NodeId>,
    },
    /// This member stopped leading with these proposals open: each may or may not become part of the history.
    Orphaned {
        /// From the proposals.
        tags: Vec<u64>,
    },
    /// A change of members was not taken.
    MemberRefused {
        /// The monitor's name.
        name: String,
        why: Refusal,
    },
    /// Something that needs a line in the log.
    Fault(crate::Fault),
}
