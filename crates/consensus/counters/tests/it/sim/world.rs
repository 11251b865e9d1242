//! The world: members with disks, clocks and sessions between them, and clients, on one thread from one seed.
//!
//! Modelled: sessions that keep the order of what is sent and lose the rest when they break; partitions, also
//! one-way; crashes that forget what was not synced; stopped processes; slow disks; clocks up to 2 % apart; a
//! store that is lost. The real [`Member`] runs here, with the real quorum's machine in it. Only sockets and
//! redb are missing.

use crate::sim::client::{Client, Judge};
use crate::sim::derived::{self, Deriving};
use crate::sim::transfers::Harm;
use counters::{Caller, Counters, Nothing};
use messages::Message;
use quorum::{Config, Moment, NodeId};
use replica::{
    Event, Input, Member, MemberConfig, MemoryStore, MemoryView, Now, Output, PartRequest, SessionId, Write,
    message,
};
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use types::{AddrVec, EntityAddr, Fsid, Utime};

pub const MS: u64 = 1000;
pub const SEC: u64 = 1_000_000;
/// How long a member may take to notice that a session is dead.
const SILENCE: u64 = 3 * SEC;
/// Between a client and its member.
const CLIENT_LATENCY: u64 = 200;

type In = Input<Caller, Nothing>;

/// A member's process with its disk.
pub struct Node {
    pub member: Option<Member<Deriving>>,
    /// Counts starts; what happens to a former process happens to nobody.
    pub incarnation: u64,
    pub disk: MemoryStore,
    writes: VecDeque<Write>,
    /// Writes of the queue that are being synced.
    syncing: usize,
    view: Option<MemoryView>,
    pub slow_disk: bool,
    pub paused_until: u64,
    clock_start: u64,
    clock_ppm: u64,
    timer_at: u64,
}

impl Node {
    fn steady(&self, t: u64) -> Moment {
        let gone = t - self.clock_start;
        Moment(gone + gone * self.clock_ppm / 1_000_000)
    }

    fn write(&mut self, w: &Write) -> Vec<In> {
        let reports = self.disk.write(w);
        derived::check(&self.disk.keys);
        reports
    }

    pub fn leads(&self) -> bool {
        self.member.as_ref().is_some_and(|m| m.info().leads)
    }
}

/// A session that member `from` dialed to member `to`.
struct Link {
    from: usize,
    to: usize,
    incarnations: (u64, u64),
    /// The time of the last arrival: messages keep their order.
    last: u64,
}

pub enum Ev {
    Input(usize, u64, In),
    Timer(usize, u64),
    Synced(usize, u64),
    Start(usize),
    /// The member has marked its store as damaged.
    Replace(usize),
    Dial(usize, u64, usize),
    /// A message on a link.
    Arrives(u64, Message),
    /// A member's answer is at the client, or the session's end (`None`).
    Answer(usize, SessionId, Option<Message>),
    Client(usize),
    Fault,
    Heal(u64),
}

pub struct World {
    pub rng: Rng,
    pub t: u64,
    seq: u64,
    events: BTreeMap<(u64, u64), Ev>,
    pub nodes: Vec<Node>,
    links: BTreeMap<u64, Link>,
    /// Pairs of members between which nothing passes, in this direction.
    pub cut: BTreeSet<(usize, usize)>,
    pub clients: Vec<Client>,
    /// Which client a session is of, and with whom.
    pub sessions: BTreeMap<SessionId, (usize, usize)>,
    /// A member whose store was lost and that is not back yet.
    pub wiped: Option<usize>,
    pub healed: bool,
    /// Clients end what they have begun, and begin nothing.
    pub closing: bool,
    pub judge: Judge,
    /// Bytes in a piece of a state: few, so that there are many pieces.
    pub part_bytes: usize,
    /// Pieces of states that came to a disk, and states that were taken over.
    pub pieces: u64,
    pub restored: u64,
    /// Behind so many pieces, this is done to the member that receives them.
    pub cut_behind: Option<(u64, Harm)>,
    /// A bug: who starts again has forgotten which requests were answered.
    pub forgets_answers: bool,
    pub verbose: bool,
    pub failure: Option<String>,
}

pub fn name_of(slot: usize) -> String {
    char::from(b'a' + slot as u8).to_string()
}

impl World {
    pub fn new(seed: u64, members: usize, clients: usize) -> World {
        let mut w = World {
            rng: Rng::new(seed),
            t: SEC,
            seq: 0,
            events: BTreeMap::new(),
            nodes: Vec::new(),
            links: BTreeMap::new(),
            cut: BTreeSet::new(),
            clients: (0..clients).map(|n| Client::new(n as u64 + 1)).collect(),
            sessions: BTreeMap::new(),
            wiped: None,
            healed: false,
            closing: false,
            judge: Judge::default(),
            part_bytes: 100,
            pieces: 0,
            restored: 0,
            cut_behind: None,
            forgets_answers: false,
            verbose: false,
            failure: None,
        };

        for slot in 0..members {
            let id = NodeId(w.rng.next_u64() | 1);
            w.nodes.push(Node {
                member: None,
                incarnation: 0,
                disk: MemoryStore::new(id, BTreeMap::new(), slot == 0),
                writes: VecDeque::new(),
                syncing: 0,
                view: None,
                slow_disk: false,
                paused_until: 0,
                clock_start: 0,
                clock_ppm: 0,
                timer_at: u64::MAX,
            });
            w.push(0, Ev::Start(slot));
        }

        for c in 0..clients {
            w.push(SEC, Ev::Client(c));
        }
        w.push(6 * SEC, Ev::Fault);
        w
    }

    pub fn note(&self, what: impl FnOnce() -> String) {
        if self.verbose {
            eprintln!("{:>10.3} {}", self.t as f64 / 1e6, what());
        }
    }

    pub fn fail(&mut self, what: String) {
        self.failure.get_or_insert(what);
    }

    pub fn number(&mut self) -> u64 {
        self.seq += 1;
        self.seq
    }

    pub fn push(&mut self, after: u64, ev: Ev) {
        let key = (self.t + after, self.number());
        self.events.insert(key, ev);
    }

    /// Runs until `end` or the first failure.
    pub fn run(&mut self, end: u64) {
        while let Some(entry) = self.events.first_entry() {
            if entry.key().0 > end || self.failure.is_some() {
                break;
            }
            let ((t, _), ev) = entry.remove_entry();
            self.t = t;
            self.step(ev);
        }

        self.t = self.t.max(end);
    }

    fn step(&mut self, ev: Ev) {
        // A stopped process sees nothing; what comes waits for it.
        let slot = match &ev {
            Ev::Input(slot, ..) | Ev::Timer(slot, _) | Ev::Synced(slot, _) | Ev::Dial(slot, ..) => {
                Some(*slot)
            }
            Ev::Arrives(link, _) => self.links.get(link).map(|l| l.to),
            _ => None,
        };

        if let Some(until) = slot.map(|s| self.nodes[s].paused_until).filter(|until| *until > self.t) {
            return self.push(until - self.t, ev);
        }

        match ev {
            Ev::Input(slot, incarnation, input) => self.input(slot, incarnation, input),
            Ev::Timer(slot, incarnation) => {
                if self.nodes[slot].incarnation == incarnation {
                    self.nodes[slot].timer_at = u64::MAX;
                    self.input(slot, incarnation, Input::Tick);
                }
            }
            Ev::Synced(slot, incarnation) => self.synced(slot, incarnation),
            Ev::Start(slot) => self.start(slot),
            Ev::Replace(slot) => self.replace_store(slot),
            Ev::Dial(slot, incarnation, to) => self.dial(slot, incarnation, to),
            Ev::Arrives(link, msg) => {
                if let Some(Link { to, incarnations, .. }) = self.links.get(&link) {
                    self.input(*to, incarnations.1, Input::Heard(link, msg));
                }
            }
            Ev::Answer(client, session, msg) => self.answered(client, session, msg),
            Ev::Client(client) => self.client_turn(client),
            Ev::Fault => self.fault(),
            Ev::Heal(what) => self.undo(what),
        }
    }

    pub fn is_up(&self, slot: usize) -> bool {
        self.nodes[slot].member.is_some()
    }

    fn start(&mut self, slot: usize) {
        if self.is_up(slot) {
            return;
        }

        let nonce = self.rng.next_u64();
        let t = self.t;
        let ppm = self.rng.below(20_000);
        let forgets = self.forgets_answers;
        let names: BTreeSet<String> = (0..self.nodes.len()).map(name_of).collect();

        let n = &mut self.nodes[slot];
        n.incarnation += 1;
        (n.clock_start, n.clock_ppm, n.timer_at) = (t, ppm, u64::MAX);
        n.view = None;
        if forgets {
            n.disk.keys.retain(|k, _| !k.starts_with("done/"));
        }

        let mut quorum = Config::new(nonce, nonce);
        quorum.limits.keep_entries = 20;

        let cfg = MemberConfig {
            name: name_of(slot),
            cluster: Fsid::default(),
            addrs: AddrVec(vec![EntityAddr::default()]),
            may_found: n.disk.may_found,
            quorum,
        };

        let loaded = n.disk.open();
        let machine = Deriving(Counters::load(n.disk.keys.clone(), names.clone()));
        let now = Now { wall: Utime::from_secs((t / SEC) as u32), steady: n.steady(t) };
        let incarnation = n.incarnation;
        match Member::new(cfg, machine, &loaded, now) {
            Ok(mut m) => {
                m.expect(names);
                n.member = Some(m);
            }
            Err(e) => return self.fail(format!("{} does not start: {e}", name_of(slot))),
        }

        self.note(|| format!("{} starts", name_of(slot)));
        self.input(slot, incarnation, Input::Start);
        for to in (0..self.nodes.len()).filter(|to| *to != slot) {
            self.push(MS, Ev::Dial(slot, incarnation, to));
        }
    }

    /// Power loss: of the transactions under way, the first few are durable.
    pub fn crash(&mut self, slot: usize) {
        if self.nodes[slot].member.take().is_none() {
            return;
        }

        self.note(|| format!("{} crashes", name_of(slot)));
        let keep = self.rng.below(self.nodes[slot].syncing as u64 + 1) as usize;
        let n = &mut self.nodes[slot];
        for w in n.writes.drain(..).take(keep).collect::<Vec<_>>() {
            n.write(&w);
        }

        (n.syncing, n.incarnation, n.paused_until) = (0, n.incarnation + 1, 0);
        let dead = self.links.iter().filter(|(_, l)| l.from == slot || l.to == slot).map(|(id, _)| *id);
        for link in dead.collect::<Vec<_>>() {
            self.break_link(link, 20 * MS);
        }

        let dead: Vec<_> =
            self.sessions.iter().filter(|(_, (_, s))| *s == slot).map(|(id, s)| (*id, s.0)).collect();
        for (session, client) in dead {
            self.push(MS, Ev::Answer(client, session, None));
        }
    }

    /// Both ends notice within `latest`, each by itself.
    pub fn break_link(&mut self, id: u64, latest: u64) {
        let Some(l) = self.links.remove(&id) else { return };
        let one = self.rng.range(1, latest);
        let other = self.rng.range(1, latest);
        self.push(one, Ev::Input(l.from, l.incarnations.0, Input::Lost(name_of(l.to))));
        self.push(one + 200 * MS, Ev::Dial(l.from, l.incarnations.0, l.to));
        self.push(other, Ev::Input(l.to, l.incarnations.1, Input::Left(id)));
    }

    /// Nothing passes from `a` to `b` any more, so no session between them lives on.
    pub fn cut(&mut self, a: usize, b: usize) {
        self.cut.insert((a, b));
        let dead = self.links.iter().filter(|(_, l)| [(a, b), (b, a)].contains(&(l.from, l.to)));
        for link in dead.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.break_link(link, SILENCE);
        }
    }

    fn dial(&mut self, from: usize, incarnation: u64, to: usize) {
        if self.nodes[from].incarnation != incarnation {
            return;
        }

        let passes = !self.cut.contains(&(from, to)) && !self.cut.contains(&(to, from));
        if !passes || !self.is_up(to) || self.nodes[to].paused_until > self.t {
            return self.push(200 * MS, Ev::Dial(from, incarnation, to));
        }

        let id = self.number();
        let incarnations = (incarnation, self.nodes[to].incarnation);
        self.links.insert(id, Link { from, to, incarnations, last: 0 });

        let hello = self.nodes[from].member.as_ref().map(Member::hello);
        if let Some(hello) = hello {
            self.send(id, message(&hello));
        }

        self.input(from, incarnation, Input::Reached(name_of(to)));
    }

    fn send(&mut self, link: u64, msg: Message) {
        let delay =
            if self.rng.percent(5) { self.rng.range(1, 300 * MS) } else { self.rng.range(100, 3 * MS) };
        let Some(l) = self.links.get_mut(&link) else { return };
        l.last = (self.t + delay).max(l.last + 1);
        let after = l.last - self.t;
        self.push(after, Ev::Arrives(link, msg));
    }

    fn send_to(&mut self, from: usize, to: &str, msg: Message) {
        let link = self.links.iter().find(|(_, l)| l.from == from && name_of(l.to) == to).map(|(id, _)| *id);
        if let Some(id) = link {
            self.send(id, msg);
        }
    }

    fn synced(&mut self, slot: usize, incarnation: u64) {
        if self.nodes[slot].incarnation != incarnation {
            return;
        }

        let n = &mut self.nodes[slot];
        let done: Vec<Write> = n.writes.drain(..n.syncing).collect();
        n.syncing = 0;

        let reports: Vec<In> = done.iter().flat_map(|w| n.write(w)).collect();
        self.restored += reports.iter().filter(|r| matches!(r, Input::Restored(_))).count() as u64;
        self.pieces += reports.iter().filter(|r| matches!(r, Input::Staged(..))).count() as u64;
        self.start_sync(slot);
        reports.into_iter().for_each(|input| self.input(slot, incarnation, input));

        let pieces = self.pieces;
        if let Some((_, harm)) = self.cut_behind.take_if(|(behind, _)| *behind <= pieces) {
            harm(self, slot);
        }
    }

    /// A member reads its store for others.
    fn open_view(&mut self, slot: usize, transfer: u64) {
        let after = self.rng.range(MS, 300 * MS);
        let n = &mut self.nodes[slot];
        let (view, report) = n.disk.view(transfer);
        n.view = Some(view);
        let incarnation = n.incarnation;
        self.push(after, Ev::Input(slot, incarnation, report));
    }

    fn send_part(&mut self, slot: usize, to: &str, want: PartRequest) {
        if let Some(part) = self.nodes[slot].view.as_ref().and_then(|view| view.part(want, self.part_bytes)) {
            self.send_to(slot, to, message(&part));
        }
    }

    fn start_sync(&mut self, slot: usize) {
        let n = &self.nodes[slot];
        if n.syncing > 0 || n.writes.is_empty() {
            return;
        }

        let incarnation = n.incarnation;
        let count = n.writes.len();
        let took = if n.slow_disk { self.rng.range(100 * MS, SEC) } else { self.rng.range(200, 8 * MS) };
        self.nodes[slot].syncing = count;
        self.push(took, Ev::Synced(slot, incarnation));
    }

    pub fn input(&mut self, slot: usize, incarnation: u64, input: In) {
        let t = self.t;
        let n = &mut self.nodes[slot];
        if n.incarnation != incarnation {
            return;
        }

        let now = Now { wall: Utime::from_secs((t / SEC) as u32), steady: n.steady(t) };
        let Some(m) = &mut n.member else { return };
        let outputs = m.handle(now, input);
        let at = m.deadline(now.steady).0;
        if outputs.iter().any(|o| matches!(o, Output::Write(Write::MarkDamaged(_)))) {
            self.crash(slot);
            return self.push(MS, Ev::Replace(slot));
        }

        for o in outputs {
            self.output(slot, o);
        }

        self.start_sync(slot);
        let n = &mut self.nodes[slot];
        let at = (n.clock_start + at * 1_000_000 / (1_000_000 + n.clock_ppm) + 1).max(t + 1);
        if at < n.timer_at && n.incarnation == incarnation {
            n.timer_at = at;
            self.push(at - t, Ev::Timer(slot, incarnation));
        }
    }

    fn output(&mut self, slot: usize, output: Output<Nothing>) {
        match output {
            Output::Write(w) => self.nodes[slot].writes.push_back(w),
            Output::OpenView(transfer) => self.open_view(slot, transfer),
            Output::CloseView => self.nodes[slot].view = None,
            Output::SendPart(to, want) => self.send_part(slot, &to, want),
            Output::Envelope(to, data) => {
                self.send_to(slot, &to, message(&replica::wire::QuorumBytes(data)));
            }
            // (A message for the leader waits for a session in the real shell; that it is lost is harder.)
            Output::Tell(to, msg) | Output::TellLeader(to, msg) => self.send_to(slot, &to, msg),
            Output::TellAll(msg) => {
                (0..self.nodes.len()).for_each(|to| self.send_to(slot, &name_of(to), msg.clone()));
            }
            Output::Hello(hello) => self.output(slot, Output::TellAll(message(&hello))),
            Output::HangUp(link) => {
                self.fail(format!("{} hangs up", name_of(slot)));
                self.break_link(link, MS);
            }
            Output::Reply(..) => self.fail(format!("{} retires a member", name_of(slot))),
            Output::Send(session, msg) => self.tell_client(session, Some(msg)),
            Output::Close(session) => self.tell_client(session, None),
            Output::Log(_, line) => self.note(|| format!("{}: {line}", name_of(slot))),
            Output::Broken(why) => self.fail(format!("{} is broken: {why}", name_of(slot))),
            Output::Own(nothing) => match nothing {},
            Output::ForgetWaiting | Output::Dial(..) | Output::Quorum(_) => {}
        }
    }

    fn tell_client(&mut self, session: SessionId, msg: Option<Message>) {
        if let Some((client, _)) = self.sessions.get(&session).copied() {
            self.push(CLIENT_LATENCY, Ev::Answer(client, session, msg));
        }
    }

    /// Gives a member something of a client's.
    pub fn client_does(&mut self, slot: usize, event: Event<Caller, Nothing>) {
        let incarnation = self.nodes[slot].incarnation;
        self.push(CLIENT_LATENCY, Ev::Input(slot, incarnation, Input::Machine(event)));
    }

    /// The store is gone; the member comes back as somebody new.
    pub fn wipe(&mut self, slot: usize) {
        self.crash(slot);
        self.note(|| format!("{} lost its store", name_of(slot)));
        let id = NodeId(self.rng.next_u64() | 1);
        self.nodes[slot].disk = MemoryStore::new(id, BTreeMap::new(), false);
        self.wiped = Some(slot);
    }
}
