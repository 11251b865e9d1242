//! The world: members with disks and clocks, and a network, on one thread from one seed.
//!
//! Faults modelled: messages late, lost, doubled, out of order; partitions, also one-way; crashes that forget
//! what was not synced (transactions become durable in order, a crash keeps a prefix); slow disks; stopped
//! processes; clocks with other origins after each start and speeds up to 2 % apart; lost stores (one at a
//! time: more is lost data, by anybody's rules); members added and removed.
//! A store that rots is refused by its checksums, and so is a lost one. A store may also go back to an old
//! copy. If an entry then lies on a minority only, that minority must stay within reach: the others cannot
//! tell this run from one in which the entry never was, and in which they must go on.

use crate::check::{Checks, State};
use bytes::Bytes;
use quorum::{
    Config, Effect, Event, Fault, Loaded, Moment, NodeId, Persist, Planted, Quorum, bootstrap_meta,
    joiner_meta,
};
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use testkit::Agenda;
use types::MonState;

pub const MS: u64 = 1000;
pub const SEC: u64 = 1_000_000;

enum Write {
    Persist(Persist),
    Apply(State),
    /// A state that was fetched.
    Stage(State),
    DropStaged,
}

/// What survives a crash.
#[derive(Clone, Default)]
pub struct Disk {
    meta: Bytes,
    entries: BTreeMap<u64, Bytes>,
    state: State,
    staged: Option<State>,
}

impl Disk {
    pub fn last_index(&self) -> u64 {
        self.entries.last_key_value().map_or(self.state.applied, |(index, _)| *index)
    }

    fn write(&mut self, w: &Write) {
        match w {
            Write::Apply(s) => self.state = *s,
            Write::Stage(s) => self.staged = Some(*s),
            Write::DropStaged => self.staged = None,
            Write::Persist(p) => {
                if let Some(index) = p.snapshot {
                    self.state = self.staged.take().expect("it was fetched");
                    assert_eq!(self.state.applied, index);
                    self.entries.clear();
                }

                if let Some(from) = p.delete_from {
                    self.entries.retain(|i, _| *i < from);
                }

                self.entries.extend(p.put.iter().cloned());
                if let Some(to) = p.delete_to {
                    self.entries.retain(|i, _| *i > to);
                }
                self.meta = p.meta.clone();
            }
        }
    }
}

pub struct Node {
    pub name: String,
    pub id: NodeId,
    pub q: Option<Quorum>,
    pub state: State,
    incarnation: u64,
    pub disk: Disk,
    /// An earlier copy of the store.
    pub copy: Option<Disk>,
    /// The store has gone back from a log that ended at this index, and the member has not been replaced.
    pub lost_up_to: Option<u64>,
    queue: VecDeque<Write>,
    /// Writes of the queue that are being synced.
    syncing: usize,
    /// The state that is offered to others, and its number.
    view: Option<(Bytes, State)>,
    /// The offer of the state that is fetched.
    fetching: Option<Bytes>,
    pub slow_disk: bool,
    /// No sync that begins earlier ends before then.
    pub disk_hangs_until: u64,
    pub paused_until: u64,
    clock_start: u64,
    clock_origin: u64,
    clock_ppm: u64,
    timer_at: u64,
    pub leads: bool,
}

impl Node {
    pub fn local(&self, t: u64) -> Moment {
        let gone = t - self.clock_start;
        Moment(self.clock_origin + gone + gone * self.clock_ppm / 1_000_000)
    }

    fn global(&self, at: Moment) -> u64 {
        let gone = at.0.saturating_sub(self.clock_origin).min(1000 * SEC);
        self.clock_start + gone * 1_000_000 / (1_000_000 + self.clock_ppm) + 1
    }

    pub fn up(&self, t: u64) -> bool {
        self.q.is_some() && self.paused_until <= t
    }
}

enum Ev {
    Deliver { from: NodeId, to: NodeId, data: Bytes },
    Timer { slot: usize, incarnation: u64 },
    Synced { slot: usize, incarnation: u64 },
    SnapshotMade { slot: usize, incarnation: u64 },
    Fetched { slot: usize, incarnation: u64, from: NodeId, offer: Bytes },
    Start { slot: usize },
    Replace { slot: usize, id: NodeId },
    Client,
    Fault,
    Unfault(u64),
}

#[derive(Default)]
pub struct Net {
    /// Pairs of slots between which nothing passes, in this direction.
    pub cut: BTreeSet<(usize, usize)>,
    pub loss_percent: u64,
    pub dup_percent: u64,
    pub delay_max: u64,
}

pub struct World {
    pub rng: Rng,
    pub t: u64,
    agenda: Agenda<Ev>,
    pub nodes: Vec<Node>,
    slots: BTreeMap<NodeId, usize>,
    pub net: Net,
    pub checks: Checks,
    planted: Planted,
    next_value: u64,
    pub healed: bool,
    /// Only what the test itself does goes wrong.
    pub no_faults: bool,
    /// The mistake of giving a monitor without a store its old identity back.
    pub keeps_identity: bool,
    /// The member whose store was lost and that is not back yet.
    pub wiped: Option<usize>,
    /// A partition that grows: the leader, and who leaves it next.
    pub island: Option<(usize, usize)>,
    /// A leader that writers cannot reach (readers can): its followers' logs stay clean.
    pub deaf: Option<usize>,
    pub verbose: bool,
}

impl World {
    pub fn new(seed: u64, members: usize, planted: Planted, verbose: bool) -> World {
        let mut w = World {
            rng: Rng::new(seed),
            t: SEC,
            agenda: Agenda::default(),
            nodes: Vec::new(),
            slots: BTreeMap::new(),
            net: Net { delay_max: 5 * MS, ..Net::default() },
            checks: Checks::default(),
            planted,
            next_value: 0,
            healed: false,
            no_faults: false,
            keeps_identity: false,
            wiped: None,
            island: None,
            deaf: None,
            verbose,
        };

        let ids: Vec<(NodeId, String)> =
            (0..members).map(|i| (NodeId(w.rng.next_u64() | 1), name_of(i))).collect();
        for (id, _) in &ids {
            let meta = bootstrap_meta(*id, &ids);
            w.add_node(*id, meta, State { applied: 1, ..State::default() });
        }

        w.push(10 * MS, Ev::Client);
        let first = w.rng.range(500 * MS, 4 * SEC);
        w.push(first, Ev::Fault);
        w
    }

    fn add_node(&mut self, id: NodeId, meta: Bytes, state: State) {
        let slot = self.nodes.len();
        self.slots.insert(id, slot);
        self.nodes.push(Node {
            name: name_of(slot),
            id,
            q: None,
            state,
            incarnation: 0,
            disk: Disk { meta, state, ..Disk::default() },
            copy: None,
            lost_up_to: None,
            queue: VecDeque::new(),
            syncing: 0,
            view: None,
            fetching: None,
            slow_disk: false,
            disk_hangs_until: 0,
            paused_until: 0,
            clock_start: 0,
            clock_origin: 0,
            clock_ppm: 0,
            timer_at: u64::MAX,
            leads: false,
        });
        self.push(0, Ev::Start { slot });
    }

    /// A new monitor that must be let in.
    pub fn add_joiner(&mut self) {
        let id = NodeId(self.rng.next_u64() | 1);
        self.add_node(id, joiner_meta(id), State::default());
    }

    pub fn note(&mut self, what: impl FnOnce() -> String) {
        if self.verbose {
            eprintln!("{:>10.3} {}", self.t as f64 / 1e6, what());
        }
    }

    fn push(&mut self, after: u64, ev: Ev) {
        self.agenda.add(self.t + after, ev);
    }

    pub fn push_unfault(&mut self, after: u64, what: u64) {
        self.push(after, Ev::Unfault(what));
    }

    pub fn push_fault(&mut self, after: u64) {
        self.push(after, Ev::Fault);
    }

    pub fn start_later(&mut self, slot: usize, after: u64) {
        self.push(after, Ev::Start { slot });
    }

    /// Runs until `end` or the first failure.
    pub fn run(&mut self, end: u64) {
        while self.checks.failure.is_none()
            && let Some((at, ev)) = self.agenda.next_until(end)
        {
            self.t = at;
            self.step(ev);
        }

        self.t = self.t.max(end);
    }

    fn step(&mut self, ev: Ev) {
        // A stopped process sees nothing; what comes waits for it.
        let slot = match &ev {
            Ev::Deliver { to, .. } => self.slots.get(to).copied(),
            Ev::Timer { slot, .. }
            | Ev::Synced { slot, .. }
            | Ev::SnapshotMade { slot, .. }
            | Ev::Fetched { slot, .. } => Some(*slot),
            _ => None,
        };

        if let Some(s) = slot
            && self.nodes[s].paused_until > self.t
        {
            let after = self.nodes[s].paused_until - self.t;
            return self.push(after, ev);
        }

        let alive = |w: &World, slot: usize, incarnation: u64| {
            w.nodes[slot].incarnation == incarnation && w.nodes[slot].q.is_some()
        };
        match ev {
            Ev::Deliver { from, to, data } => {
                if let Some(s) = slot
                    && self.nodes[s].q.is_some()
                {
                    let _ = to;
                    self.handle(s, Event::Message { from, data });
                }
            }
            Ev::Timer { slot, incarnation } => {
                if alive(self, slot, incarnation) {
                    self.nodes[slot].timer_at = u64::MAX;
                    self.handle(slot, Event::Tick);
                }
            }
            Ev::Synced { slot, incarnation } => {
                if alive(self, slot, incarnation) {
                    self.synced(slot);
                }
            }
            Ev::SnapshotMade { slot, incarnation } => {
                if alive(self, slot, incarnation) {
                    let state = self.nodes[slot].disk.state;
                    let offer = Bytes::from(self.rng.next_u64().to_le_bytes().to_vec());
                    self.nodes[slot].view = Some((offer.clone(), state));
                    self.handle(slot, Event::Snapshot { index: state.applied, offer });
                }
            }
            Ev::Fetched { slot, incarnation, from, offer } => {
                if alive(self, slot, incarnation) && self.nodes[slot].fetching.as_ref() == Some(&offer) {
                    self.fetched(slot, from, &offer);
                }
            }
            Ev::Start { slot } => self.start(slot),
            Ev::Replace { slot, id } => {
                if self.nodes[slot].id == id {
                    self.checks.replaced += 1;
                    self.wipe(slot);
                    self.start_later(slot, 100 * MS);
                }
            }
            Ev::Client => {
                self.client();
                let after = self.rng.range(2 * MS, 40 * MS);
                self.push(after, Ev::Client);
            }
            Ev::Fault => {
                if !self.healed && !self.no_faults {
                    self.inject();
                }
            }
            Ev::Unfault(what) => self.undo(what),
        }
    }

    fn start(&mut self, slot: usize) {
        if self.nodes[slot].q.is_some() {
            return;
        }

        let nonce = self.rng.next_u64();
        let seed = self.rng.next_u64();
        let origin = self.rng.below(1000 * SEC);
        let ppm = self.rng.below(20_000);

        let t = self.t;
        let n = &mut self.nodes[slot];
        n.incarnation += 1;
        (n.clock_start, n.clock_origin, n.clock_ppm) = (t, origin, ppm);
        n.state = n.disk.state;
        (n.disk.staged, n.view, n.fetching) = (None, None, None);
        n.timer_at = u64::MAX;

        let loaded = Loaded {
            meta: n.disk.meta.clone(),
            entries: n.disk.entries.values().cloned().collect(),
            applied: n.disk.state.applied,
        };

        let mut cfg = Config::new(nonce, seed);
        cfg.limits.keep_entries = 8;
        cfg.planted = self.planted;

        let now = n.local(t);
        match Quorum::new(cfg, &loaded, now) {
            Ok(q) => {
                n.q = Some(q);
                let id = n.id;
                self.note(|| format!("{id:?} starts"));
                self.handle(slot, Event::Tick);
                for peer in self.peers_of(slot) {
                    self.handle(slot, Event::PeerUp(self.nodes[peer].id));
                    self.handle(peer, Event::PeerUp(id));
                }
            }
            Err(e) => {
                let id = n.id;
                self.checks.fail(format!("{id:?} cannot start: {e}"));
            }
        }
    }

    /// The running members with which this one can have sessions.
    fn peers_of(&self, slot: usize) -> Vec<usize> {
        let is_cut =
            |peer: usize| self.net.cut.contains(&(slot, peer)) || self.net.cut.contains(&(peer, slot));
        let is_peer = |peer: &usize| *peer != slot && self.nodes[*peer].up(self.t) && !is_cut(*peer);
        (0..self.nodes.len()).filter(is_peer).collect()
    }

    /// Power loss: of the transactions under way, the first few are durable.
    pub fn crash(&mut self, slot: usize) {
        let id = self.nodes[slot].id;
        self.note(|| format!("{id:?} crashes"));
        let keep = self.rng.below(self.nodes[slot].syncing as u64 + 1);
        let n = &mut self.nodes[slot];
        for w in n.queue.drain(..).take(keep as usize).collect::<Vec<_>>() {
            n.disk.write(&w);
        }

        n.syncing = 0;
        n.q = None;
        n.leads = false;
        for peer in self.peers_of(slot) {
            self.handle(peer, Event::PeerDown(id));
        }
    }

    /// The store is gone; the monitor comes back as somebody new.
    pub fn wipe(&mut self, slot: usize) {
        self.crash(slot);
        let old = self.nodes[slot].id;
        let id = if self.keeps_identity { old } else { NodeId(self.rng.next_u64() | 1) };
        self.note(|| format!("{old:?} lost its store, comes back as {id:?}"));
        self.slots.insert(id, slot);

        let n = &mut self.nodes[slot];
        n.id = id;
        n.disk = Disk { meta: joiner_meta(id), ..Disk::default() };
        n.state = State::default();
        n.copy = None;
        n.lost_up_to = None;
        self.wiped = Some(slot);
    }

    /// The state has come, if its sender is still there and offers it.
    fn fetched(&mut self, slot: usize, from: NodeId, offer: &Bytes) {
        let Some(sender) = self.slots.get(&from).copied() else { return };
        let is_cut = self.net.cut.contains(&(slot, sender)) || self.net.cut.contains(&(sender, slot));
        let n = &self.nodes[sender];
        let view = n.view.as_ref().filter(|(o, _)| o == offer && n.id == from && n.up(self.t) && !is_cut);
        if let Some(state) = view.map(|(_, state)| *state) {
            self.nodes[slot].fetching = None;
            self.nodes[slot].queue.push_back(Write::Stage(state));
            self.start_sync(slot);
        }
    }

    fn synced(&mut self, slot: usize) {
        let n = &mut self.nodes[slot];
        let mut token = None;
        let mut applied = None;
        let mut fetched = None;
        for w in n.queue.drain(..n.syncing).collect::<Vec<_>>() {
            n.disk.write(&w);
            match w {
                Write::Persist(p) => token = Some(p.token),
                Write::Apply(s) => applied = Some(s.applied),
                Write::Stage(s) => fetched = Some(s.applied),
                Write::DropStaged => fetched = None,
            }
        }

        n.syncing = 0;
        self.start_sync(slot);
        if let Some(t) = token {
            self.handle(slot, Event::Persisted(t));
        }

        if let Some(i) = applied {
            self.handle(slot, Event::Applied(i));
        }

        if let Some(index) = fetched {
            self.handle(slot, Event::Fetched(index));
        }
    }

    fn start_sync(&mut self, slot: usize) {
        let n = &self.nodes[slot];
        if n.syncing > 0 || n.queue.is_empty() {
            return;
        }

        let incarnation = n.incarnation;
        let count = n.queue.len();
        let took = match n.slow_disk {
            true => self.rng.range(100 * MS, 2 * SEC),
            false => self.rng.range(200, 8 * MS),
        };
        let hangs_for = n.disk_hangs_until.saturating_sub(self.t);

        self.nodes[slot].syncing = count;
        self.push(hangs_for + took, Ev::Synced { slot, incarnation });
    }

    pub fn handle(&mut self, slot: usize, event: Event) {
        let now = self.nodes[slot].local(self.t);
        let n = &mut self.nodes[slot];
        let Some(q) = &mut n.q else { return };
        let id = n.id;
        let incarnation = n.incarnation;
        for e in q.handle(now, event) {
            self.effect(slot, id, incarnation, e);
        }

        self.start_sync(slot);
        let n = &mut self.nodes[slot];
        let Some(q) = &n.q else { return };
        let at = n.global(q.deadline()).max(self.t + 1);
        if at < n.timer_at {
            n.timer_at = at;
            let after = at - self.t;
            self.push(after, Ev::Timer { slot, incarnation });
        }
    }

    fn effect(&mut self, slot: usize, id: NodeId, incarnation: u64, e: Effect) {
        match e {
            Effect::Persist(p) => self.nodes[slot].queue.push_back(Write::Persist(p)),
            Effect::Send { to, data } => self.send(slot, id, to, data),
            Effect::Committed(c) => {
                let before = self.nodes[slot].state;
                let mut after = before;
                after.apply(&c);
                self.checks.committed(id, &c, &before, &after);
                self.nodes[slot].state = after;
                self.nodes[slot].queue.push_back(Write::Apply(after));
            }
            Effect::InstallSnapshot { index, .. } => {
                let state = self.nodes[slot].disk.state;
                assert_eq!(state.applied, index);
                self.note(|| format!("{id:?} installs {index}"));
                self.checks.installed(id, &state);
                self.nodes[slot].state = state;
            }
            Effect::NeedSnapshot { .. } => {
                let took = self.rng.range(MS, 100 * MS);
                self.push(took, Ev::SnapshotMade { slot, incarnation });
            }
            Effect::DropSnapshot => self.nodes[slot].view = None,
            Effect::Fetch { from, offer, .. } => {
                // (A large one takes longer than an offer is waited for, and some get lost on the way.)
                let took =
                    if self.rng.percent(10) { self.rng.below(15 * SEC) } else { self.rng.below(500 * MS) };
                self.nodes[slot].fetching = Some(offer.clone());
                self.push(took, Ev::Fetched { slot, incarnation, from, offer });
            }
            Effect::DropFetched => {
                self.nodes[slot].fetching = None;
                self.nodes[slot].queue.push_back(Write::DropStaged);
            }
            Effect::BecameLeader { term } => {
                self.note(|| format!("{id:?} leads in term {term}"));
                self.checks.leader(id, term);
                self.nodes[slot].leads = true;
            }
            Effect::BecameFollower { term, leader } => {
                self.note(|| format!("{id:?} follows {leader:?} in term {term}"));
                self.nodes[slot].leads = false;
            }
            Effect::Fault(Fault::NotForUs { .. }) => {}
            Effect::Fault(Fault::LogLost { .. }) if self.nodes[slot].lost_up_to.is_some() => {
                self.push(0, Ev::Replace { slot, id });
            }
            Effect::Fault(f) => self.checks.fail(format!("{id:?}: {f}")),
            Effect::MemberRefused { name, why } => {
                self.note(|| format!("{id:?} refuses {name}: {why:?}"));
            }
            Effect::Refused { .. } | Effect::Orphaned { .. } => {}
        }
    }

    fn send(&mut self, slot: usize, from: NodeId, to: NodeId, data: Bytes) {
        let Some(dest) = self.slots.get(&to).copied() else { return };
        let copies = 1 + u64::from(self.rng.percent(self.net.dup_percent));
        for _ in 0..copies {
            if self.net.cut.contains(&(slot, dest)) || self.rng.percent(self.net.loss_percent) {
                continue;
            }
            let delay = match self.net.delay_max > 20 * MS && self.rng.percent(10) {
                true => self.rng.range(200, self.net.delay_max),
                false => self.rng.range(200, 5 * MS),
            };
            self.push(delay, Ev::Deliver { from, to, data: data.clone() });
        }
    }

    /// One client call: a write at the leader mostly, a read anywhere.
    fn client(&mut self) {
        let slot = self.rng.below(self.nodes.len() as u64) as usize;
        self.request_join(slot);

        let leader = (0..self.nodes.len())
            .find(|s| self.nodes[*s].leads && self.nodes[*s].up(self.t) && self.deaf != Some(*s));
        let target = if self.rng.percent(80) { leader.unwrap_or(slot) } else { slot };
        if self.rng.percent(40) && self.nodes[target].up(self.t) && self.deaf != Some(target) {
            self.next_value += 1;
            let tag = self.next_value;
            self.handle(target, Event::Propose { tag, data: tag.to_le_bytes().to_vec().into() });
        }

        for _ in 0..2 {
            let at = self.rng.below(self.nodes.len() as u64) as usize;
            self.read(at);
        }
    }

    fn read(&mut self, slot: usize) {
        let n = &self.nodes[slot];
        let Some(q) = n.q.as_ref().filter(|_| n.up(self.t)) else { return };
        if q.readable(n.local(self.t)) {
            self.checks.read(n.id, &n.state, !n.leads);
        }
    }

    /// A monitor that belongs nowhere asks any other to be let in.
    fn request_join(&mut self, slot: usize) {
        let n = &self.nodes[slot];
        let outside = n.up(self.t)
            && n.state.applied == 0
            && n.q.as_ref().is_some_and(|q| q.view().state == MonState::Probing);
        if !outside || !self.rng.percent(10) {
            return;
        }

        let id = n.id;
        let name = n.name.clone();

        // Whoever is asked names the leader, if it knows one.
        let leader = self.nodes.iter().position(|n| n.leads).filter(|_| self.rng.percent(50));
        let other = leader.unwrap_or(self.rng.below(self.nodes.len() as u64) as usize);
        if self.nodes[other].up(self.t) && !self.net.cut.contains(&(slot, other)) {
            self.handle(other, Event::Add { id, name });
        }
    }
}

pub fn name_of(slot: usize) -> String {
    char::from(b'a' + slot as u8).to_string()
}
