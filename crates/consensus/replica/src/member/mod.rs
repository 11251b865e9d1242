//! [`Member`]: one member of a Raft group. The quorum's machine and the program's, and all that passes
//! between them, the other members and clients.
//!
//! A pure machine itself: it takes an [`Input`] and gives [`Output`]s, which the shell carries out in order.
//! Inside, what one machine makes the other do goes through one queue, so that neither is entered while it
//! works.
//!
//! Invariants: a message of a client reaches the machine only after the machine knows whether it may read
//! ([`Event::Readable`]); what a member forwarded is answered to that member alone; nothing of another member
//! is believed before it said who it is.

mod peers;
mod quorum_side;
mod scrubs;
#[cfg(test)]
mod tests;
mod transfers;

use crate::inbound::InboundSessions;
use crate::machine::{Effect, Event, LogLevel, Machine, QuorumInfo, SessionId};
use crate::proxies::{Proxies, is_proxy};
use crate::transfer::{Incoming, PartRequest, Stage, Sum};
use crate::wire::{Forward, Gone, Hello, Retired, Route};
use crate::{Batch, Checked, Proposal};
use bytes::Bytes;
use denc::Features;
use messages::{Message, Payload};
use quorum::{Loaded, Moment, NodeId, Persist, Quorum};
use scrubs::Scrubs;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use types::features::SUPPORTED;
use types::{AddrVec, Fsid, Utime};

/// [`Member::deadline`] is never farther away.
const DEADLINE_MAX: Duration = Duration::from_secs(10);

/// A member's configuration in its Raft group, as its program knows it.
#[derive(Clone, Debug)]
pub struct MemberConfig {
    /// Its name, by which the other members know it.
    pub name: String,
    /// The Raft group; members of another one are not spoken to.
    pub cluster: Fsid,
    /// Where it listens.
    pub addrs: AddrVec,
    /// It may found the quorum, should there be none. One member at most may ever do so.
    pub may_found: bool,
    /// The quorum's bounds and random seed.
    pub quorum: quorum::Config,
}

/// The time, on both clocks.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    /// Of the calendar; it may step.
    pub wall: Utime,
    /// Since the process began.
    pub steady: Moment,
}

/// One thing to make durable. Each is durable only with all before it.
#[derive(Clone, Debug)]
pub enum Write {
    /// Log and records of the quorum; [`Input::Persisted`] follows.
    Persist(Persist),
    /// The state's changes by the entry with this index, and what the machine derived from them;
    /// [`Input::Applied`] follows.
    Apply(u64, Batch),
    /// Records for the staging area beside the state, where another member's state is gathered;
    /// [`Input::Staged`] follows. [`Persist::snapshot`] puts what is there in the place of the state. (It
    /// survives no restart.)
    Stage(Stage),
    /// What is gathered there is of no use any more.
    DropStaged,
    /// This member founds the quorum, with this record; the state that is there is the first of the history.
    Found(Bytes),
    /// A quorum exists already: this member will never found one.
    GiveUpFounding,
    /// This member was removed for good: its store must not be started again.
    Retire,
    /// Verify the store, and sum up the state as the writes before this one leave it. [`Input::Scrubbed`]
    /// with this round follows.
    Scrub(u64),
    /// The store is damaged for this reason, and must not be started again.
    MarkDamaged(String),
}

/// Something that happens to a member.
#[derive(Clone, Debug)]
pub enum Input<C, E> {
    /// All is ready: the member begins to take part.
    Start,
    /// Time passed; due at [`Member::deadline`], harmless at any other time.
    Tick,
    /// The program has something for its machine: what its clients do, and events of its own.
    Machine(Event<C, E>),
    /// [`Write::Persist`] with this token is durable.
    Persisted(u64),
    /// [`Write::Apply`] with this index is durable.
    Applied(u64),
    /// [`Write::Stage`] of this transfer is durable. After the last one, all that is gathered is summed up.
    Staged(u64, Option<Sum>),
    /// The state that was gathered is the state now: all of its keys. [`Input::Persisted`] of the transaction
    /// that did it comes next.
    Restored(BTreeMap<String, Bytes>),
    /// The view with this number, from [`Output::OpenView`], is open.
    Viewed {
        /// Its number.
        transfer: u64,
        /// The applied index in it.
        index: u64,
        /// All that is in it.
        sum: Sum,
    },
    /// An operator asks the leader for a scrub.
    Scrub,
    /// The result of [`Write::Scrub`] for this round.
    Scrubbed(u64, Checked),
    /// The session that we dialed to this member is ready.
    Reached(String),
    /// It ended.
    Lost(String),
    /// A message came on a session that a holder of the members' key dialed to us. Numbers grow, and none is
    /// used twice.
    Heard(u64, Message),
    /// That session ended.
    Left(u64),
    /// The member of this name has answered our hello.
    Retired(String, Retired),
}

/// What the member requires of its shell.
#[derive(Clone, Debug)]
pub enum Output<E> {
    /// Make it durable.
    Write(Write),
    /// Hold a view of the store, as it is now, under this number; [`Input::Viewed`] follows. There is one at
    /// a time.
    OpenView(u64),
    CloseView,
    /// Send the piece of the view that begins there ([`crate::Packer`]) to a member; lost without a session.
    SendPart(String, PartRequest),
    /// Send an envelope of the quorum's machine to a member; lost without a session. The newest counts when
    /// several wait.
    Envelope(String, Bytes),
    /// Send to a member; lost without a session.
    Tell(String, Message),
    /// Send to the leader; waits for a session.
    TellLeader(String, Message),
    /// Send to each member that there is a session with.
    TellAll(Message),
    /// Drop the messages that wait for a session.
    ForgetWaiting,
    /// Say this first on each session that we dial, and now on those that are ready.
    Hello(Hello),
    /// A member that we may not know of yet: dial it, too.
    Dial(String, AddrVec),
    /// End a session that a member dialed. [`Input::Left`] need not follow.
    HangUp(u64),
    /// Send back on a session that a member dialed.
    Reply(u64, Message),
    /// A line for the log file.
    Log(LogLevel, String),
    /// Send to a client of ours.
    Send(SessionId, Message),
    /// End a client's session.
    Close(SessionId),
    /// The quorum changed; the machine has heard of it. For whoever counts.
    Quorum(QuorumInfo),
    /// The machine wants this of its program.
    Own(E),
    /// This member can take no part any more, and its process shall end.
    Broken(String),
}

enum Work<C, E> {
    Machine(Event<C, E>),
    /// The entry with this index is committed.
    Committed(u64, Proposal),
    /// Waits for its turn: what the entries before it lead to is stored before it.
    Write(Write),
}

pub struct Member<M: Machine> {
    cfg: MemberConfig,
    machine: M,
    quorum: Quorum,
    now: Now,
    readable: bool,
    info: QuorumInfo,
    /// The members by the program's own list.
    expected: BTreeSet<String>,
    join_requested_at: Option<Moment>,
    /// Since when a majority has said that there is no quorum, while this member may found one.
    blank_majority_since: Option<Moment>,
    /// When it is logged that the others ignore this member, if they go on with that.
    ignored_log_due: Option<Moment>,
    /// We had a vote when we last looked.
    votes: bool,
    heard: InboundSessions,
    /// Members that we can speak to.
    reached: BTreeSet<String>,
    proxies: Proxies<M::Client>,
    /// Our sessions for which the leader holds one.
    handed: BTreeSet<SessionId>,
    /// Views that were opened; the last one's number, while it is open.
    views: u64,
    view: Option<u64>,
    /// The state that comes from another member.
    incoming: Option<Incoming>,
    /// The state that came, until the quorum's machine says that it is ours.
    restored: Option<BTreeMap<String, Bytes>>,
    /// Someone told this member to take no part: what happened since that the quorum's machine must know of.
    out: Option<Vec<quorum::Event>>,
    /// Other members that said that they take no part.
    away: BTreeSet<String>,
    /// The machine's state is the quorum's. Until then it is what the store was made with, and its format
    /// level says nothing about the quorum that this member may join.
    has_history: bool,
    /// Members that were refused for their format level, so that each is logged once.
    outdated: BTreeSet<String>,
    /// Sessions of members that were removed for good. Nothing on them counts.
    retired_sessions: BTreeSet<u64>,
    scrubs: Scrubs,
    /// The store lacks entries that it has acknowledged: when this member ends, and the reason.
    lost_entries: Option<(Moment, String)>,
    queue: VecDeque<Work<M::Client, M::Event>>,
    outputs: Vec<Output<M::Effect>>,
}

/// A message to another member.
pub fn message<P: Payload>(p: &P) -> Message {
    Message::new(p, Features(SUPPORTED))
}

impl<M: Machine> Member<M> {
    /// From what the store holds; `machine` has the same state.
    pub fn new(
        cfg: MemberConfig,
        machine: M,
        loaded: &Loaded,
        now: Now,
    ) -> Result<Member<M>, quorum::LoadError> {
        Ok(Member {
            quorum: Quorum::new(cfg.quorum.clone(), loaded, now.steady)?,
            cfg,
            machine,
            now,
            readable: false,
            info: QuorumInfo::default(),
            expected: BTreeSet::new(),
            join_requested_at: None,
            blank_majority_since: None,
            ignored_log_due: None,
            votes: false,
            heard: InboundSessions::default(),
            reached: BTreeSet::new(),
            proxies: Proxies::new(),
            handed: BTreeSet::new(),
            views: 0,
            view: None,
            incoming: None,
            restored: None,
            out: None,
            away: BTreeSet::new(),
            has_history: loaded.applied > 0,
            outdated: BTreeSet::new(),
            retired_sessions: BTreeSet::new(),
            scrubs: Scrubs::new(now.steady, loaded.applied),
            lost_entries: None,
            queue: VecDeque::new(),
            outputs: Vec::new(),
        })
    }

    /// The program's machine.
    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// The program's machine, for what is no event. The replicated state is not to be changed so.
    pub fn machine_mut(&mut self) -> &mut M {
        &mut self.machine
    }

    pub fn name(&self) -> &str {
        &self.cfg.name
    }

    /// The quorum, as the machine was told.
    pub fn info(&self) -> &QuorumInfo {
        &self.info
    }

    /// True while this member leads, and no other can have been elected.
    pub fn holds_lease(&self, now: Moment) -> bool {
        self.info.leads && self.out.is_none() && self.quorum.readable(now)
    }

    /// For tests of a program: the quorum is taken to be like this.
    #[cfg(feature = "testing")]
    pub fn set_info(&mut self, info: QuorumInfo) {
        self.info = info;
    }

    /// Where it listens, when that was not known before.
    pub fn set_addrs(&mut self, addrs: AddrVec) {
        self.cfg.addrs = addrs;
    }

    /// The first message on a session that we dial.
    pub fn hello(&self) -> Hello {
        Hello {
            name: self.cfg.name.clone(),
            node: self.quorum.id().0,
            fsid: self.cfg.cluster,
            belongs: self.belongs(),
            addrs: self.cfg.addrs.clone(),
            reads: M::NEWEST_LEVEL,
        }
    }

    /// Sets the members by the program's own list. They must be there before a quorum is founded.
    pub fn expect(&mut self, names: BTreeSet<String>) {
        self.expected = names;
    }

    /// When [`Input::Tick`] is due.
    pub fn deadline(&self, now: Moment) -> Moment {
        let far = self.lost_entries.as_ref().map_or(now.plus(DEADLINE_MAX), |(due, _)| *due);
        if self.out.is_some() { far } else { self.quorum.deadline().min(far) }
    }

    /// The one entry.
    pub fn handle(&mut self, now: Now, input: Input<M::Client, M::Event>) -> Vec<Output<M::Effect>> {
        self.now = now;
        match input {
            Input::Start => {
                self.members(self.quorum.members());
                self.tick();
            }
            Input::Tick => self.tick(),
            Input::Machine(Event::Closed(id)) => self.closed(id),
            Input::Machine(event) => self.tell(event),
            Input::Persisted(token) => self.quorum_event(quorum::Event::Persisted(token)),
            Input::Applied(index) => self.quorum_event(quorum::Event::Applied(index)),
            Input::Staged(transfer, sum) => self.on_staged(transfer, sum),
            Input::Restored(keys) => self.restored = Some(keys),
            Input::Viewed { transfer, index, sum } => self.viewed(transfer, index, sum),
            Input::Scrub => self.scrubs.is_wanted = true,
            Input::Scrubbed(round, checked) => self.scrubbed(round, checked),
            Input::Reached(name) => self.reached(name),
            Input::Lost(name) => self.lost(&name),
            Input::Heard(session, msg) => self.heard(session, &msg),
            Input::Left(session) => self.left(session),
            Input::Retired(by, notice) => self.retire(&by, notice),
        }

        self.work_off_queue();
        self.lead_scrub();
        self.work_off_queue();
        std::mem::take(&mut self.outputs)
    }

    fn work_off_queue(&mut self) {
        while let Some(work) = self.queue.pop_front() {
            let level = self.level();
            match work {
                Work::Machine(event) => self.machine_event(event),
                Work::Committed(index, p) => self.apply(index, p),
                Work::Write(w) => {
                    self.has_history |= matches!(w, Write::Found(_));
                    self.store(w);
                }
            }

            if self.level() > level {
                for (session, hello) in self.heard.matching(|hello| hello.reads < self.level()) {
                    self.refuse_outdated(session, &hello);
                }
            }
        }
    }

    /// The format level that other members must read.
    fn level(&self) -> u16 {
        if self.has_history { self.machine.level() } else { levels::FIRST }
    }

    fn tell(&mut self, event: Event<M::Client, M::Event>) {
        self.queue.push_back(Work::Machine(event));
    }

    fn write(&mut self, w: Write) {
        self.queue.push_back(Work::Write(w));
    }

    fn send(&mut self, to: NodeId, msg: Message) {
        if let Some(name) = self.heard.name_of(to) {
            self.outputs.push(Output::Tell(name, msg));
        }
    }

    fn log(&mut self, level: LogLevel, line: String) {
        self.outputs.push(Output::Log(level, line));
    }

    fn broken(&mut self, why: String) {
        self.outputs.push(Output::Broken(why));
    }

    fn tick(&mut self) {
        self.quorum_event(quorum::Event::Tick);
        self.request_join();
        self.maybe_found();
        self.log_if_ignored();
        self.end_if_entries_are_lost();
    }

    fn machine_event(&mut self, event: Event<M::Client, M::Event>) {
        if matches!(event, Event::Message(..) | Event::Own(_)) {
            // The lease may have run out since anyone looked. Own events may carry requests, too.
            let readable = self.is_readable();
            if std::mem::replace(&mut self.readable, readable) != readable {
                match readable {
                    false => self.give(Event::Readable(false)),
                    // (Behind what the machine has yet to apply.)
                    true => self.tell(Event::Readable(true)),
                }
            }
        }

        self.has_history |= matches!(event, Event::Installed(_));
        let info = if let Event::Quorum(info) = &event { Some(info.clone()) } else { None };
        self.give(event);
        self.outputs.extend(info.map(Output::Quorum));
    }

    fn give(&mut self, event: Event<M::Client, M::Event>) {
        for effect in self.machine.handle(self.now.wall, event) {
            self.machine_effect(effect);
        }
    }

    /// The machine takes over a committed change. What it derives from it is stored together with it.
    fn apply(&mut self, index: u64, p: Proposal) {
        let mut batch = p.batch.clone();
        let mut effects = self.machine.handle(self.now.wall, Event::Committed(p));
        effects.retain_mut(|e| match e {
            Effect::Derived(keys) => {
                batch.changes.append(&mut keys.changes);
                false
            }
            _ => true,
        });

        self.store(Write::Apply(index, batch));
        effects.into_iter().for_each(|e| self.machine_effect(e));
        for (session, hello) in self.heard.matching(|hello| self.machine.is_retired(hello.node)) {
            self.refuse_retired(session, &hello);
        }
    }

    fn machine_effect(&mut self, effect: Effect<M::Client, M::Effect>) {
        match effect {
            Effect::Propose(p) => {
                self.quorum_event(quorum::Event::Propose { tag: p.version, data: p.to_bytes() });
            }
            Effect::Derived(keys) => {
                let line =
                    format!("{} derived keys follow from no change: they are not stored", keys.changes.len());
                self.log(LogLevel::Error, line);
            }
            Effect::Send(id, msg) if is_proxy(id) => {
                if let Some((node, token)) = self.proxies.whose(id) {
                    self.send(node, message(&Route { token, msg: Some(msg) }));
                }
            }
            Effect::Send(id, msg) => self.outputs.push(Output::Send(id, msg)),
            Effect::Close(id) if is_proxy(id) => {
                if let Some((node, token)) = self.proxies.end(id) {
                    self.send(node, message(&Route { token, msg: None }));
                    self.tell(Event::Closed(id));
                }
            }
            Effect::Close(id) => self.close(id),
            Effect::Forward(id, client, msg) => {
                if let Some(leader) = self.info.leader.clone() {
                    self.handed.insert(id);
                    let msg = message(&Forward { token: id, client, msg });
                    self.outputs.push(Output::TellLeader(leader, msg));
                }
            }
            Effect::TellLeader(msg) => {
                let leader = self.info.leader.clone();
                self.outputs.extend(leader.map(|l| Output::TellLeader(l, msg)));
            }
            Effect::Tell(name, msg) => self.outputs.push(Output::Tell(name, msg)),
            Effect::Admit { name, node } => {
                self.quorum_event(quorum::Event::Add { id: NodeId(node), name });
            }
            Effect::Expel(name) => self.quorum_event(quorum::Event::Remove { name }),
            Effect::TakePart(yes) => self.take_part(yes),
            Effect::Resign => self.quorum_event(quorum::Event::Resign),
            Effect::Own(e) => self.outputs.push(Output::Own(e)),
        }
    }

    /// A client's session is ended by us.
    fn close(&mut self, id: SessionId) {
        self.outputs.push(Output::Close(id));
        self.closed(id);
    }

    /// A client's session ended: the leader may hold one for it.
    fn closed(&mut self, id: SessionId) {
        if self.handed.remove(&id)
            && let Some(leader) = self.info.leader.clone()
        {
            self.outputs.push(Output::TellLeader(leader, message(&Gone { token: id })));
        }
        self.tell(Event::Closed(id));
    }
}
