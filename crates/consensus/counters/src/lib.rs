//! A replicated table of counters: the smallest machine that does all that one must, to begin a larger one
//! from.
//!
//! Ring 2. [`Counters`] answers [`Read`] at any member, from committed state, and lets the leader carry out
//! each [`Add`] once, however often it is asked. `crates/consensus/raft-group/examples/counters.rs` is its
//! program; `crates/consensus/counters/tests/it/sim.rs` runs it under every fault, from seeds.

mod wire;

pub use wire::{Add, Caller, Read, Sum};

use bytes::Bytes;
use messages::{Message, Payload};
use replica::{
    Answer, Answers, Batch, Deferred, Effect, Event, Machine, PendingChanges, PendingTable, Proposal,
    Proposals, QuorumInfo, RequestId, SessionId, Table, Waits, message,
};
use std::collections::{BTreeMap, BTreeSet};
use types::Utime;

/// Counters are kept under their names behind this.
const PREFIX: &str = "counter/";

/// This machine has no events and effects of its own.
#[derive(Clone, Copy, Debug)]
pub enum Nothing {}

type Out = Vec<Effect<Caller, Nothing>>;

/// An answer that waits for the change that it speaks of.
#[derive(Debug)]
struct Waiting {
    session: SessionId,
    request_id: RequestId,
    answer: Message,
}

#[derive(Debug)]
struct Request(SessionId, Message);

impl Waits for Request {
    fn request_bytes(&self) -> Option<usize> {
        Some(self.1.len())
    }
}

/// A client's session, and its requests that the leader was handed and has not answered.
#[derive(Debug)]
struct Session {
    caller: Caller,
    handed: BTreeSet<u64>,
}

/// The machine.
#[derive(Debug)]
pub struct Counters {
    members: BTreeSet<String>,
    table: Table<u64>,
    /// Sums that no commit holds yet.
    pending: PendingChanges<u64>,
    answers: Answers,
    proposals: Proposals<Waiting>,
    deferred: Deferred<Request>,
    sessions: BTreeMap<SessionId, Session>,
    quorum: QuorumInfo,
    readable: bool,
}

impl Counters {
    /// Of what the store holds; only those in `members` are let in.
    pub fn load(mut keys: BTreeMap<String, Bytes>, members: BTreeSet<String>) -> Counters {
        Counters {
            table: Table::take(PREFIX, &mut keys),
            pending: PendingChanges::default(),
            answers: Answers::take(&mut keys),
            members,
            proposals: Proposals::load(&keys),
            deferred: Deferred::default(),
            sessions: BTreeMap::new(),
            quorum: QuorumInfo::default(),
            readable: false,
        }
    }

    /// The committed counters.
    pub fn iter(&self) -> impl Iterator<Item = (&str, u64)> {
        self.table.iter().map(|(name, n)| (name.as_str(), *n))
    }

    fn can_serve(&self) -> bool {
        self.readable && self.quorum.leader.is_some()
    }

    fn request(&mut self, id: SessionId, msg: Message, out: &mut Out) {
        let Some(caller) = self.sessions.get(&id).map(|s| s.caller) else { return };

        // A change waits until the one before it is committed: then it is counted from what that one made.
        if !self.can_serve() || (msg.header.kind == Add::KIND && self.proposals.is_in_flight()) {
            if self.deferred.push(Request(id, msg)).is_err() {
                out.push(Effect::Close(id));
            }
            return;
        }
        if let Ok(read) = msg.decode::<Read>() {
            let sum = Sum(Some(self.table.get(&read.counter).copied().unwrap_or(0)));
            return out.push(Effect::Send(id, message(&sum).with_tid(msg.header.tid)));
        }

        // (Whoever sends what does not decode is cut off.)
        let Ok(add) = msg.decode::<Add>() else { return out.push(Effect::Close(id)) };
        if !self.quorum.leads {
            if let Some(s) = self.sessions.get_mut(&id) {
                s.handed.insert(msg.header.tid);
            }
            return out.push(Effect::Forward(id, caller, msg));
        }

        let request_id = RequestId { client: caller.0, kind: Add::KIND, tid: msg.header.tid };
        if let Some(answer) = self.answers.answer(&request_id) {
            return out.push(Effect::Send(id, answer.message(request_id.tid)));
        }
        if let Some(w) = self.proposals.waiting().find(|w| w.request_id == request_id) {
            w.session = id;
            return;
        }

        let mut next = PendingTable::new(&self.table, &mut self.pending);
        let sum = next.get(&add.counter).copied().unwrap_or(0).checked_add(add.by);
        if let Some(n) = sum {
            next.set(add.counter, n);
        }

        let answer = message(&Sum(sum)).with_tid(request_id.tid);
        self.proposals.wait(Waiting { session: id, request_id, answer });
    }

    fn handle_deferred(&mut self, out: &mut Out) {
        for _ in 0..self.deferred.len() {
            let Some(Request(id, msg)) = self.deferred.pop() else { return };
            self.request(id, msg, out);
        }
    }

    /// Proposes what is pending.
    fn flush(&mut self, out: &mut Out) {
        if self.proposals.is_in_flight() || self.proposals.waiting_for_next().is_empty() {
            return;
        }

        let mut batch = Batch::default();
        PendingTable::new(&self.table, &mut self.pending).encode_pending(&mut batch);
        let answered = self.proposals.waiting_for_next().iter();
        self.answers.remember(answered.map(|w| (w.request_id, Answer::of(&w.answer))), &mut batch);
        out.push(Effect::Propose(self.proposals.propose(batch)));
    }

    fn committed(&mut self, p: &Proposal, out: &mut Out) {
        self.table.commit(&p.batch);
        self.answers.commit(&p.batch);
        let answered = self.proposals.committed(p);
        out.extend(answered.into_iter().map(|w| Effect::Send(w.session, w.answer)));
        self.handle_deferred(out);
    }

    /// Nobody knows whether what was proposed will be committed: who waits for it asks again, and [`Answers`]
    /// tells then.
    fn give_up(&mut self, out: &mut Out) {
        out.extend(self.proposals.give_up().into_iter().map(|w| Effect::Close(w.session)));
        self.pending = PendingChanges::default();
    }

    /// Requests that the leader was handed may be lost.
    fn leader_lost(&mut self, out: &mut Out) {
        for (id, s) in &mut self.sessions {
            if !s.handed.is_empty() {
                s.handed.clear();
                out.push(Effect::Close(*id));
            }
        }
    }

    fn quorum_changed(&mut self, info: QuorumInfo, out: &mut Out) {
        let before = std::mem::replace(&mut self.quorum, info);
        if before.leads && !self.quorum.leads {
            self.give_up(out);
        }

        if before.leader != self.quorum.leader {
            self.leader_lost(out);
        }
    }
}

impl Machine for Counters {
    type Client = Caller;
    type Event = Nothing;
    type Effect = Nothing;

    fn handle(&mut self, _now: Utime, event: Event<Caller, Nothing>) -> Out {
        let mut out = Vec::new();
        match event {
            Event::Opened(id, caller) => {
                self.sessions.insert(id, Session { caller, handed: BTreeSet::new() });
            }
            Event::Closed(id) => drop(self.sessions.remove(&id)),
            Event::Message(id, msg) => self.request(id, msg, &mut out),
            Event::Routed(id, msg) => {
                if let Some(s) = self.sessions.get_mut(&id) {
                    s.handed.remove(&msg.header.tid);
                    out.push(Effect::Send(id, msg));
                }
            }
            Event::Committed(p) => self.committed(&p, &mut out),
            Event::Refused { .. } => self.give_up(&mut out),
            Event::Installed(mut keys) => {
                self.table = Table::take(PREFIX, &mut keys);
                self.answers = Answers::take(&mut keys);
                self.proposals = Proposals::load(&keys);
            }
            Event::Quorum(info) => {
                self.quorum_changed(info, &mut out);
                self.handle_deferred(&mut out);
            }
            Event::Readable(yes) => {
                self.readable = yes;
                self.handle_deferred(&mut out);
            }
            Event::LeaderLost => self.leader_lost(&mut out),
            Event::JoinRequested { name, node, .. } => {
                if self.quorum.leads && self.members.contains(&name) {
                    out.push(Effect::Admit { name, node });
                }
            }
            Event::Expelled => out.extend(self.sessions.keys().map(|id| Effect::Close(*id))),
            Event::Announced { .. }
            | Event::Members(_)
            | Event::MemberRefused { .. }
            | Event::Scrubbed(_) => {}
            Event::Own(nothing) => match nothing {},
        }

        self.flush(&mut out);
        out
    }
}
