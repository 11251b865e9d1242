//! What goes into [`crate::MonCore`] and what comes out.

use crate::wire::{Probe, ProbeReply};
use bytes::Bytes;
use messages::Message;
use mgr_core::rbd::{Done, JobId, WorkerRequest};
use replica::{Batch, Proposal, ScrubReport, Waits};
use std::collections::BTreeMap;
use types::logentry::LogEntry;
use types::{AddrVec, EntityName, Errno};

pub use replica::{LogLevel, QuorumInfo, SessionId, StoreState, Unproposed};

/// The listener on which a session came in. (Not to confuse with the roles of leader, follower and manager.)
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The monitor's.
    Mon,
    /// The manager's.
    Mgr,
    /// Admin socket: everything allowed, no session.
    Local,
}

/// Who is at the other end of a session; all of it proven or observed, nothing claimed.
#[derive(Clone, Debug)]
pub struct Peer {
    /// Which listener.
    pub role: Role,
    /// `client.admin`; empty on a v1 session before its login.
    pub entity: String,
    pub global_id: u64,
    /// Session name (`client.4123`, `osd.3`).
    pub name: EntityName,
    /// Addresses that the peer announced.
    pub addrs: AddrVec,
    /// Feature bits.
    pub features: u64,
    /// Caps for this service as granted.
    pub caps: String,
    /// Everything is allowed.
    pub allow_all: bool,
    /// The session is logged in (v1 sessions with the monitor log in by messages).
    pub authenticated: bool,
}

/// What a monitor tells the leader about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberReport {
    pub name: String,
    /// What it knows of its host (`mon metadata`); empty when nothing changed.
    pub metadata: BTreeMap<String, String>,
    /// Where its manager's role listens.
    pub mgr_addrs: AddrVec,
    /// Lines for the cluster log.
    pub log: Vec<LogEntry>,
    /// It runs out of global ids: its incarnation (a random number since its start), for which it wants more.
    pub wants_global_ids: Option<u64>,
    /// A principal that logged in there with its pending key.
    pub used_pending: Option<UsedPending>,
    /// Its oldest client, if that has changed. From storage level 5 on.
    pub oldest_client: Option<OldClient>,
    /// As [`MonEvent::StockDaemon`]. From storage level 5 on.
    pub stock_daemon: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldClient {
    /// The release that its features show.
    pub release: u8,
    /// Its name and address.
    pub who: String,
}

/// A principal (`osd.3`) and [`cephx::keyserver::EntityAuth::proof_of_use`] of the pending key that it logged
/// in with.
pub type UsedPending = (String, [u8; 32]);

/// What happened.
#[derive(Clone, Debug)]
pub enum MonEvent {
    /// A session is ready.
    Opened(SessionId, Peer),
    /// A v1 session finished its login.
    LoggedIn(SessionId, Peer),
    /// A session ended.
    Closed(SessionId),
    /// A message came.
    Message(SessionId, Message),
    /// A proposal is in the one history (own or another leader's): it is applied.
    Committed(Proposal),
    /// What was proposed is not and never will be in the history.
    Refused {
        /// Version of the proposal.
        version: u64,
        why: Unproposed,
    },
    /// The quorum changed, or our part in it.
    Quorum(QuorumInfo),
    /// Reads may (or may not) be answered from what is here.
    Readable(bool),
    /// The way to the leader broke: what it was asked may be lost.
    LeaderLost,
    /// Our whole state was replaced by the quorum's.
    Installed(BTreeMap<String, Bytes>),
    /// A monitor (we too) reported on itself to the leader.
    MemberReport(MemberReport),
    /// A monitor that leads (by name) looks at us.
    Probe(String, Probe),
    /// A monitor (by name) answered our probe.
    ProbeReply(String, ProbeReply),
    /// The shell checked our store.
    Store(StoreState),
    /// A scrub that this monitor led has ended.
    Scrubbed(ScrubReport),
    /// The leader answered a message that was handed to it.
    Routed(SessionId, Message),
    /// A monitor outside of the quorum asks to be let in, and proved the key of `mon.`.
    JoinRequested {
        name: String,
        /// Its identity in the log.
        node: u64,
        /// Where it listens.
        addrs: AddrVec,
    },
    /// The members of the quorum, voters and learners, as committed.
    Members(Vec<String>),
    /// Another monitor has connected, and announced the newest format level that it reads.
    Announced {
        name: String,
        /// The level.
        reads: u16,
    },
    /// This monitor is no member any more.
    Expelled,
    /// The quorum did not take a change of its members.
    MemberRefused {
        /// The monitor.
        name: String,
        why: String,
    },
    /// Some time passed; due every second or so.
    Tick,
    /// The wall clock was set, so the time since earlier events is unknown.
    ClockStepped,
    /// A command of the admin socket; answered by [`MonEffect::LocalReply`].
    LocalCommand {
        /// Given back with the answer.
        token: u64,
        /// JSON.
        command: String,
    },
    /// Someone ran out of global ids: the next batch must be reserved.
    NeedGlobalIds,
    /// A login used a pending key.
    PendingKeyUsed(UsedPending),
    /// This principal has asked for its rotating secrets, and has not said that it reads `aes256k`.
    StockDaemon(String),
    /// The manager has requests for its worker, which has no key yet.
    WorkerRequests(Vec<WorkerRequest>),
    /// The worker has logged in with these addresses.
    WorkerAt(AddrVec),
    /// A job of the worker has ended.
    Worked(JobId, Result<Done, Errno>),
    /// A job of the worker has done this part.
    Advanced(JobId, f64),
    /// A report from the worker for volumes.
    Volumes(mgr_core::volumes::Report),
    /// An option of this process has another value now.
    OptionChanged {
        name: String,
        /// The value, but for what the central configuration says.
        value: String,
        /// Where it comes from, if it goes before the central configuration (see
        /// [`crate::MonConfig::layers`]).
        layers: BTreeMap<i32, String>,
    },
}

impl Waits for MonEvent {
    fn request_bytes(&self) -> Option<usize> {
        match self {
            MonEvent::Message(_, m) => Some(m.len()),
            MonEvent::LocalCommand { command, .. } => Some(command.len()),
            _ => None,
        }
    }
}

/// What must be done.
#[derive(Clone, Debug)]
pub enum MonEffect {
    /// Send on a session.
    Send(SessionId, Message),
    /// Make durable, then report [`MonEvent::Committed`]. One at a time.
    Propose(Proposal),
    /// Keep these keys together with the batch that was just committed: they follow from it.
    Derived(Batch),
    /// End a session.
    Close(SessionId),
    /// Hand a session's message to the leader, which answers by [`MonEvent::Routed`].
    Forward(SessionId, Peer, Message),
    TellLeader(MemberReport),
    /// Probe this member.
    Probe(String, Probe),
    /// Answer this monitor's probe.
    ProbeReply(String, ProbeReply),
    /// Let this monitor into the quorum.
    Admit {
        name: String,
        /// Its identity in the log.
        node: u64,
    },
    /// Remove this monitor from the quorum.
    Expel(String),
    /// The monitor map changed: addresses and ranks.
    MonmapChanged,
    /// The central configuration says this to us now.
    Central(BTreeMap<String, String>),
    /// A line for the log file.
    Log(LogLevel, String),
    /// The answer of a local command.
    LocalReply {
        /// From the command.
        token: u64,
        /// Return code.
        ret: i32,
        /// Status text.
        outs: String,
        /// Output.
        data: Bytes,
    },
    /// Entities, keys or rotating keys changed: whoever caches them looks again.
    AuthChanged,
    /// A `tell` that the process itself answers, on this session (its requester has been found to be allowed
    /// to).
    Tell {
        session: SessionId,
        /// The request's transaction.
        tid: u64,
        /// JSON.
        command: String,
    },
    /// A request to the manager's worker, which is [`crate::WORKER`] to the cluster.
    Work(WorkerRequest),
    /// Take part in the quorum, or be silent to the other monitors.
    TakePart(bool),
    /// Verify and compare the monitors' stores. [`MonEvent::Scrubbed`] follows.
    Scrub,
    /// The feature bits that peers of the monitor must have changed (they follow from the OSDMap).
    RequireFeatures(u64),
}
