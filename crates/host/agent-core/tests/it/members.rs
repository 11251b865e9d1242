//! [`Members`]: the cloud's members, with the real log, stores in memory, and a network between them.
//!
//! Without faults, messages and writes take no time. So a request is answered before the clock moves.

use cloud_core::members::{Member as Record, MemberId};
use cloud_core::{Cloud, CloudEffect, CloudEvent, Edge, Options};
use messages::Message;
use quorum::{Moment, NodeId, Timing};
use replica::wire::QuorumBytes;
use replica::{
    Event, Input, Member, MemberConfig, MemoryStore, MemoryView, Now, Output, Stored, Write, message,
};
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use types::Utime;

pub const SECRET: [u8; 32] = [1; 32];
/// Machines on which a member may run.
pub const SLOTS: usize = 5;
/// Longer than the real one, so that heartbeats take less of a test's time.
const ELECTION: Duration = Duration::from_secs(4);
/// A session over which nothing passes for so long breaks.
const SILENCE: Duration = Duration::from_secs(3);
/// A member without a leader for so long refuses all requests.
const CUT_OFF: Duration = Duration::from_secs(12);
/// The longest time between two timer events.
const TIMER_MAX: Duration = Duration::from_secs(1);
/// Few, so that a state travels in several pieces.
const PART_BYTES: usize = 64 << 10;

/// What the members' programs must deal with.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "nearly all events are effects")]
pub enum MemberEvent {
    /// An effect of a member, with its term.
    Effect(usize, u64, CloudEffect),
    /// The member's process has ended.
    Died(usize),
    /// It refuses all requests that wait.
    CutOff(usize),
}

struct Process {
    member: Member<Cloud>,
    writes: VecDeque<Write>,
    view: Option<MemoryView>,
    had_leader_at: Duration,
}

#[derive(Default)]
struct Slot {
    /// None while the machine is no member.
    store: Option<MemoryStore>,
    /// The id of the last store that has asked to join.
    node: u64,
    process: Option<Process>,
    down_until: Duration,
    /// Its wall clock stands still in this time, and then jumps.
    clock_stall: std::ops::Range<Duration>,
    /// When it last had a timer event.
    timer_at: Duration,
}

/// The session that one member dials to another.
#[derive(Default)]
struct Link {
    session: Option<u64>,
    queue: VecDeque<Message>,
    /// Nothing passes in this time.
    cut: std::ops::Range<Duration>,
}

pub struct Members {
    /// On the heap: copies of them would fill a test's stack.
    slots: Vec<Slot>,
    links: BTreeMap<(usize, usize), Link>,
    /// Links and disks (from a slot to itself) that do nothing in this step.
    slow: BTreeSet<(usize, usize)>,
    sessions: u64,
    rng: Rng,
    start: Utime,
    now: Duration,
    /// Of a thousand entries so many are the last deed of the process that stores them.
    pub mortal: u64,
    /// In so many of a thousand steps a link or a disk is slow.
    pub lag: u64,
    pub events: VecDeque<MemberEvent>,
    pub is_verbose: bool,
    /// Of each member that starts.
    pub options: Options,
}

pub fn name(slot: usize) -> String {
    char::from(b'a' + slot as u8).to_string()
}

fn slot_of(name: &str) -> usize {
    usize::from(name.as_bytes()[0] - b'a')
}

/// The record of a member that has not joined yet.
pub fn record(slot: usize) -> Record {
    let at = |port| ([192, 0, 2, slot as u8 + 1], port).into();
    Record::new(&name(slot), at(5000), at(5001))
}

impl Members {
    /// One member, which founds a cloud with these keys.
    pub fn new(seed: u64, start: Utime, now: Duration, keys: Stored) -> Members {
        let (links, slow, events) = Default::default();
        let slots = (0..SLOTS).map(|_| Slot::default()).collect();
        let rng = Rng::stream(seed, 1);
        let mut all = Members {
            slots,
            links,
            slow,
            sessions: 0,
            rng,
            start,
            now,
            mortal: 0,
            lag: 0,
            events,
            is_verbose: false,
            options: Options { expiration: 10_000_000, ..Options::default() },
        };

        all.slots[0].store = Some(MemoryStore::new(NodeId(1), keys, true));
        all.advance(now);
        all
    }

    /// The only member gets a new store with these keys.
    pub fn found_anew(&mut self, keys: Stored) {
        self.kill(0, Duration::ZERO);
        self.slots[0].store = Some(MemoryStore::new(NodeId(1), keys, true));
    }

    /// A machine gets an empty store, and asks to join.
    pub fn join(&mut self, slot: usize) {
        self.kill(slot, Duration::ZERO);
        let node = self.rng.next_u64() | 1;
        self.slots[slot].node = node;
        self.slots[slot].store = Some(MemoryStore::new(NodeId(node), Stored::new(), false));
    }

    /// The id of a machine's store that has not joined yet.
    pub fn waiting_store(&self, slot: usize) -> Option<u64> {
        let Slot { store, node, .. } = &self.slots[slot];
        store.as_ref().filter(|store| store.applied == 0 && !store.is_retired).map(|_| *node)
    }

    /// The durable keys of a member.
    pub fn keys(&mut self, slot: usize) -> &mut Stored {
        &mut self.slots[slot].store.as_mut().expect("it is a member").keys
    }

    pub fn get(&self, slot: usize) -> Option<&Member<Cloud>> {
        self.slots[slot].process.as_ref().map(|p| &p.member)
    }

    /// Those that a client may try: they run, have joined, and do not know that they are cut off.
    pub fn serving(&self) -> Vec<usize> {
        let has_joined = |s: &Slot| s.store.as_ref().is_some_and(|store| store.applied > 0);
        let serves = |s: &Slot| s.process.as_ref().is_some_and(|p| self.now < p.had_leader_at + CUT_OFF);
        (0..SLOTS).filter(|n| has_joined(&self.slots[*n]) && serves(&self.slots[*n])).collect()
    }

    /// The member that leads under a lease.
    pub fn leader(&self) -> Option<usize> {
        let mut leaders = (0..SLOTS).filter(|n| self.get(*n).is_some_and(|m| m.holds_lease(self.steady())));
        let first = leaders.next();
        assert_eq!(leaders.next(), None, "two members would hold the shared address");
        first
    }

    /// A member that was killed starts again at the next step.
    pub fn restart(&mut self, slot: usize) {
        self.slots[slot].down_until = self.now;
    }

    /// A power cut. Some of the writes under way are durable.
    pub fn kill(&mut self, slot: usize, downtime: Duration) {
        let Slot { store, process, down_until, .. } = &mut self.slots[slot];
        let Some((process, store)) = process.take().zip(store.as_mut()) else { return };
        *down_until = self.now + downtime;

        let durable = self.rng.index(process.writes.len() + 1);
        process.writes.iter().take(durable).for_each(|w| drop(store.write::<Edge, CloudEvent>(w)));
        self.events.push_back(MemberEvent::Died(slot));

        for other in 0..SLOTS {
            self.disconnect(slot, other);
            self.disconnect(other, slot);
            self.link(slot, other).queue.clear();
        }
    }

    /// For a time nothing passes from one member to another, on the session that it has dialed.
    pub fn cut(&mut self, from: usize, to: usize, time: Duration) {
        self.link(from, to).cut = self.now..self.now + time;
    }

    fn link(&mut self, from: usize, to: usize) -> &mut Link {
        self.links.entry((from, to)).or_default()
    }

    pub fn stall_clock(&mut self, slot: usize, time: Duration) {
        self.slots[slot].clock_stall = self.now..self.now + time;
    }

    fn steady(&self) -> Moment {
        Moment(self.now.as_micros() as u64)
    }

    fn time(&self, slot: usize) -> Now {
        let stall = &self.slots[slot].clock_stall;
        let shown = if stall.contains(&self.now) { stall.start } else { self.now };
        Now { wall: self.start + shown, steady: self.steady() }
    }

    /// Gives a member its timer event if that is due, as it is before each tick.
    pub fn run_timer(&mut self, slot: usize, is_before_tick: bool) {
        let Some(member) = self.get(slot) else { return };
        let is_asked_for = member.machine().next_timer(self.time(slot).wall) == Some(Duration::ZERO);
        if is_before_tick || is_asked_for || self.now >= self.slots[slot].timer_at + TIMER_MAX {
            self.slots[slot].timer_at = self.now;
            self.event(slot, CloudEvent::Timer(self.now));
        }
    }

    fn boot(&mut self, slot: usize) {
        let time = self.time(slot);
        let nonce = self.rng.next_u64();
        let mut key = [0; 32];
        self.rng.fill(&mut key);

        let Some(store) = self.slots[slot].store.as_mut().filter(|store| !store.is_retired) else { return };
        let loaded = store.open();
        let id = MemberId { name: name(slot), node: quorum::meta_id(&loaded.meta).unwrap().0 };
        let options = self.options.clone();
        let cloud = Cloud::load(store.keys.clone(), id, &SECRET, options, key);
        let mut quorum = quorum::Config::new(nonce, nonce);
        (quorum.timing, quorum.limits.keep_entries) = (Timing::with_election(ELECTION), 30);

        let (cluster, addrs) = Default::default();
        let config = MemberConfig { name: name(slot), cluster, addrs, may_found: store.may_found, quorum };
        let member = Member::new(config, cloud, &loaded, time).unwrap();
        self.slots[slot].process =
            Some(Process { member, writes: VecDeque::new(), view: None, had_leader_at: self.now });
        self.input(slot, Input::Start);
    }

    fn connect(&mut self, from: usize, to: usize) {
        let Some(hello) = self.get(from).filter(|_| self.get(to).is_some()).map(Member::hello) else {
            return;
        };

        self.sessions += 1;
        self.link(from, to).session = Some(self.sessions);
        self.link(from, to).queue.push_front(message(&hello));
        self.input(from, Input::Reached(name(to)));
    }

    fn disconnect(&mut self, from: usize, to: usize) {
        let Some(session) = self.link(from, to).session.take() else { return };
        self.link(from, to).queue.clear();
        self.input(from, Input::Lost(name(to)));
        self.input(to, Input::Left(session));
    }

    /// The clock moves to this time.
    pub fn advance(&mut self, now: Duration) {
        self.now = now;
        self.slow.clear();
        for slot in 0..SLOTS {
            let time = self.steady();
            match &mut self.slots[slot] {
                Slot { process: Some(p), .. } => {
                    let is_due = p.member.deadline(time) <= time;
                    if p.member.info().leader.is_some() {
                        p.had_leader_at = now;
                    } else if now >= p.had_leader_at + CUT_OFF {
                        self.input(slot, Input::Machine(Event::Own(CloudEvent::CutOff)));
                        self.events.push_back(MemberEvent::CutOff(slot));
                    }

                    if is_due {
                        self.input(slot, Input::Tick);
                    }
                }
                Slot { down_until, .. } if *down_until <= now => self.boot(slot),
                _ => {}
            }
        }

        let running: Vec<usize> = (0..SLOTS).filter(|n| self.get(*n).is_some()).collect();
        for (from, to) in running.iter().flat_map(|from| running.iter().map(move |to| (*from, *to))) {
            let cut = self.link(from, to).cut.clone();
            let is_up = self.link(from, to).session.is_some();
            if cut.contains(&now) || self.rng.chance(self.lag) {
                self.slow.insert((from, to));
            }

            if cut.contains(&now) && now >= cut.start + SILENCE {
                self.disconnect(from, to);
            } else if !cut.contains(&now) && !is_up && from != to {
                self.connect(from, to);
            }
        }

        self.settle();
    }

    /// An event of a member's own program.
    pub fn event(&mut self, slot: usize, event: CloudEvent) {
        self.input(slot, Input::Machine(Event::Own(event)));
        self.settle();
    }

    /// Disks and links do all that they can.
    fn settle(&mut self) {
        for _ in 0..100_000 {
            let is_fast = |from: usize, to: usize| !self.slow.contains(&(from, to));
            let writes = |n: &usize| self.slots[*n].process.as_ref().is_some_and(|p| !p.writes.is_empty());
            let mut links = self.links.iter().filter(|(_, l)| !l.queue.is_empty());
            let link = links
                .find_map(|((from, to), l)| Some((*from, *to, l.session.filter(|_| is_fast(*from, *to))?)));
            if let Some((from, to, session)) = link {
                let msg = self.link(from, to).queue.pop_front().unwrap();
                self.input(to, Input::Heard(session, msg));
            } else if let Some(slot) = (0..SLOTS).filter(writes).find(|n| is_fast(*n, *n)) {
                self.store(slot);
            } else {
                return;
            }
        }

        panic!("the members never come to rest");
    }

    fn store(&mut self, slot: usize) {
        let Slot { store: Some(store), process: Some(process), .. } = &mut self.slots[slot] else { return };
        let is_entry = matches!(process.writes.front(), Some(Write::Persist(p)) if !p.put.is_empty());
        if is_entry && self.rng.chance(self.mortal) {
            return self.kill(slot, Duration::ZERO);
        }

        let reports = store.write(&process.writes.pop_front().unwrap());
        if store.is_retired {
            return self.kill(slot, Duration::ZERO);
        }

        reports.into_iter().for_each(|report| self.input(slot, report));
    }

    fn input(&mut self, slot: usize, input: Input<Edge, CloudEvent>) {
        let time = self.time(slot);
        let Some(process) = &mut self.slots[slot].process else { return };
        let outputs = process.member.handle(time, input);
        let term = process.member.info().election_epoch.div_ceil(2);
        let mut later = Vec::new();
        for output in outputs {
            later.extend(self.output(slot, term, output));
        }

        later.into_iter().for_each(|(slot, input)| self.input(slot, input));
    }

    fn send(&mut self, from: usize, to: usize, msg: Message) {
        let link = self.link(from, to);
        if link.session.is_some() {
            link.queue.push_back(msg);
        }
    }

    /// Gives an input that follows at once.
    fn output(
        &mut self,
        slot: usize,
        term: u64,
        output: Output<CloudEffect>,
    ) -> Option<(usize, Input<Edge, CloudEvent>)> {
        let Slot { store: Some(store), process: Some(process), .. } = &mut self.slots[slot] else {
            return None;
        };

        match output {
            Output::Write(write) => process.writes.push_back(write),
            Output::OpenView(transfer) => {
                let (view, report) = store.view(transfer);
                process.view = Some(view);
                return Some((slot, report));
            }
            Output::CloseView => process.view = None,
            Output::SendPart(to, want) => {
                let part = process.view.as_ref()?.part(want, PART_BYTES)?;
                self.send(slot, slot_of(&to), message(&part));
            }
            Output::Envelope(to, data) => self.send(slot, slot_of(&to), message(&QuorumBytes(data))),
            Output::Tell(to, msg) => self.send(slot, slot_of(&to), msg),
            Output::TellLeader(to, msg) => self.link(slot, slot_of(&to)).queue.push_back(msg),
            Output::TellAll(msg) => (0..SLOTS).for_each(|to| self.send(slot, to, msg.clone())),
            Output::Hello(hello) => return self.output(slot, term, Output::TellAll(message(&hello))),
            Output::ForgetWaiting => {
                let waiting =
                    self.links.iter_mut().filter(|((from, _), l)| *from == slot && l.session.is_none());
                waiting.for_each(|(_, link)| link.queue.clear());
            }
            Output::Reply(session, msg) => {
                let ((from, _), _) = self.links.iter().find(|(_, l)| l.session == Some(session))?;
                return Some((*from, Input::Retired(name(slot), msg.decode().unwrap())));
            }
            Output::Own(effect) => self.events.push_back(MemberEvent::Effect(slot, term, effect)),
            Output::Log(_, line) if self.is_verbose => println!("{:?} {}: {line}", self.now, name(slot)),
            Output::Broken(why) => assert!(why.ends_with("removed from the quorum"), "{why}"),
            Output::HangUp(_) | Output::Send(..) => panic!("nobody expects {output:?}"),
            Output::Log(..) | Output::Dial(..) | Output::Close(_) | Output::Quorum(_) => {}
        }

        None
    }

    /// At rest: those that run are the recorded members, all vote, and all have the same state.
    pub fn check(&mut self) -> Result<(), String> {
        let leader = self.leader().ok_or("there is no leader")?;
        let member = self.get(leader).unwrap();
        let recorded: Vec<String> =
            member.machine().membership().members.iter().map(|m| m.name.clone()).collect();
        let mut voting = member.info().quorum.clone();
        voting.sort();

        // One that was removed before it had joined has no state, and goes on waiting.
        let counts = |n: &usize| {
            recorded.contains(&name(*n))
                || self.slots[*n].store.as_ref().is_some_and(|store| store.applied > 0)
        };
        let running: Vec<usize> = (0..SLOTS).filter(|n| self.get(*n).is_some()).filter(counts).collect();
        if recorded != voting || !running.iter().map(|n| name(*n)).eq(recorded.iter().cloned()) {
            return Err(format!("the members are {recorded:?}, {voting:?} vote, and {running:?} run"));
        }

        let keys = self.keys(leader).clone();
        running
            .into_iter()
            .find(|n| *self.keys(*n) != keys)
            .map_or(Ok(()), |n| Err(format!("{} differs", name(n))))
    }
}
