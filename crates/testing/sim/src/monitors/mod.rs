//! Three monitors, in a share of the cruel runs. Each is the real core in a real member of the quorum, as in
//! the daemon. This is their shell, with stores in memory.
//!
//! To OSDs and clients, all three are at [`Node::Mon`]: a cut of the network hides all of them. Between each
//! other they have [`links`] of their own. [`faults`] strikes them.

mod faults;
mod links;
pub mod state;

use crate::clock::{MS, SEC, US};
use crate::event::Ev;
use crate::mon::mon_address;
use crate::net::Node;
use crate::world::World;
use mon_core::{MonConfig, MonEffect, MonEvent};
use quorum::{Moment, NodeId};
use replica::wire::QuorumBytes;
use replica::{Event, Input, Member, MemberConfig, MemoryStore, Now, Output, Write, message};
use state::{MemberInput, Monitor, MonitorEv, NAMES, Process};
use std::collections::VecDeque;
use types::AddrVec;

/// Few, so that a state travels in several pieces.
const PART_BYTES: usize = 32 << 10;

fn rank_of_name(name: &str) -> usize {
    NAMES.iter().position(|known| *known == name).expect("monitors speak only to each other")
}

/// True if a command was not run, or may not have been, because its monitor does not lead any more.
fn asks_for_leader(outs: &str) -> bool {
    outs == "no quorum" || outs.starts_with("the leader changed") || outs.contains("leads: ask there")
}

impl World {
    fn monitors_after(&mut self, wait: u64, ev: MonitorEv) {
        self.after(wait, Ev::Monitors(ev));
    }

    fn input_after(&mut self, wait: u64, inc: u32, input: MemberInput) {
        self.monitors_after(wait, MonitorEv::Input(inc, Box::new(input)));
    }

    fn note(&mut self, rank: usize, text: &str) {
        self.trace.line(self.now, || format!("mon.{}: {text}", NAMES[rank]));
    }

    pub(crate) fn on_monitors(&mut self, ev: MonitorEv) {
        match ev {
            MonitorEv::Input(inc, input) => self.member_input(inc, *input),
            MonitorEv::Timer(inc) => self.on_member_timer(inc),
            MonitorEv::Synced(inc) => self.on_synced(inc),
            MonitorEv::Dial(inc, to) => self.dial(inc, to),
            MonitorEv::Arrive(link, msg) => self.on_link_message(link, *msg),
            MonitorEv::Reconnect(rank) => self.mon.three.nodes[rank].is_cut_off = false,
            MonitorEv::Answer { outs, .. } if asks_for_leader(&outs) => self.requeue_command(),
            MonitorEv::Answer { token, ret, outs } => self.command_answered(token, ret, &outs),
        }
    }

    /// Starts each monitor that does not run, and is not away.
    pub(crate) fn start_monitors(&mut self) {
        for rank in 0..NAMES.len() {
            if self.mon.three.nodes[rank].process.is_none() && self.mon.three.away != Some(rank) {
                self.start_monitor(rank);
            }
        }
    }

    fn replace_store(&mut self, rank: usize) {
        self.note(rank, "gets a blank store");
        *self.stats.faults.entry("monitor's store replaced").or_default() += 1;

        let three = &mut self.mon.three;
        let blank = MemoryStore::new(NodeId(three.rng.next_u64() | 1), self.mon.disk.clone(), false);
        three.nodes[rank] = Monitor { is_cut_off: three.nodes[rank].is_cut_off, ..Monitor::new(blank) };
    }

    fn start_monitor(&mut self, rank: usize) {
        if self.mon.three.nodes[rank].is_damaged {
            self.replace_store(rank);
        }

        let name = NAMES[rank].to_owned();
        let config = MonConfig { name: name.clone(), ..self.mon.config.clone() };
        let Some(core) = self.load_mon_core(config, self.mon.three.nodes[rank].store.keys.clone()) else {
            return;
        };

        let three = &mut self.mon.three;
        let nonce = three.rng.next_u64();
        let mut quorum = quorum::Config::new(nonce, nonce);
        quorum.limits.keep_entries = three.kept_entries;

        let store = &mut three.nodes[rank].store;
        let addrs = AddrVec(vec![mon_address(rank)]);
        let config = MemberConfig { name, cluster: self.fsid, addrs, may_found: store.may_found, quorum };
        let loaded = store.open();
        let mut member =
            match Member::new(config, core, &loaded, Now { wall: self.utime(), steady: Moment(0) }) {
                Ok(member) => member,
                Err(e) => return self.fail(format!("mon.{} does not start: {e}", NAMES[rank])),
            };
        member.expect(NAMES.map(str::to_owned).into());

        let inc = self.listen_as_mon(rank);
        self.mon.three.nodes[rank].process = Some(Process {
            member,
            inc,
            started: self.now,
            timer_at: u64::MAX,
            writes: VecDeque::new(),
            syncing: 0,
            view: None,
            waiting: Vec::new(),
        });

        self.note_members_osdmap(rank);
        self.report_mon(rank, inc);
        self.member_input(inc, Input::Start);
        self.after(100 * MS, Ev::MonTick(inc));
        for to in (0..NAMES.len()).filter(|to| *to != rank) {
            self.monitors_after(MS, MonitorEv::Dial(inc, to));
        }
    }

    /// Cuts a monitor off from power. Only the first few of the writes that it is syncing survive.
    fn crash_monitor(&mut self, rank: usize) {
        let three = &mut self.mon.three;
        let node = &mut three.nodes[rank];
        let Some(process) = node.process.take() else { return };
        for write in process.writes.iter().take(three.rng.index(process.syncing + 1)) {
            let _: Vec<MemberInput> = node.store.write(write);
        }

        self.note(rank, "crashes");
        self.break_links_of(rank, 20 * MS);
        self.process_gone(Node::Mon, process.inc, false);
        if self.mon.three.commanded == process.inc {
            self.requeue_command();
        }
    }

    /// The process ends because of its store, and runs again with a blank one.
    fn restart_damaged(&mut self, rank: usize) {
        self.mon.three.nodes[rank].is_damaged = true;
        self.crash_monitor(rank);
        self.after(100 * MS, Ev::MonStart);
    }

    /// Gives a monitor an event of its clients or of its process.
    pub(crate) fn member_event(&mut self, inc: u32, event: MonEvent) {
        let event = match event {
            MonEvent::Opened(sid, peer) => Event::Opened(sid, peer),
            MonEvent::Closed(sid) => Event::Closed(sid),
            MonEvent::Message(sid, msg) => Event::Message(sid, msg),
            own => Event::Own(own),
        };
        self.member_input(inc, Input::Machine(event));
    }

    /// No output leads back here at once, so the outputs of two inputs never mix.
    fn member_input(&mut self, inc: u32, input: MemberInput) {
        let Some(rank) = self.mon.three.rank_of(inc) else { return };
        let wall = self.utime();
        self.mon.env.now.set(wall);

        let process = self.mon.three.process(rank);
        let steady = Moment((self.now - process.started) / US);
        let version = process.member.machine().version();
        let outputs = process.member.handle(Now { wall, steady }, input);

        let core = process.member.machine();
        let has_changed = core.version() != version;
        if let Some(reason) = core.staleness() {
            let what = format!("mon.{} takes its store for outdated: {reason}", NAMES[rank]);
            return self.fail(what);
        }
        if has_changed {
            self.note_members_osdmap(rank);
        }

        if outputs.iter().any(|output| matches!(output, Output::Write(Write::MarkDamaged(_)))) {
            let node = &self.mon.three.nodes[rank];
            if !node.is_damaged && !node.has_gone_back {
                self.fail(format!("the sound store of mon.{} is condemned", NAMES[rank]));
            }
            return self.restart_damaged(rank);
        }

        for output in outputs {
            self.member_output(rank, inc, output);
            if !self.alive(Node::Mon, inc) {
                return;
            }
        }

        if has_changed {
            self.watch_resizes();
        }
        self.start_sync(rank);
        self.set_member_timer(rank, steady);
    }

    fn set_member_timer(&mut self, rank: usize, steady: Moment) {
        let process = self.mon.three.process(rank);
        let at = (process.started + process.member.deadline(steady).0 * US).max(self.now + US);
        if at < process.timer_at {
            process.timer_at = at;
            let timer = MonitorEv::Timer(process.inc);
            self.monitors_after(at - self.now, timer);
        }
    }

    fn on_member_timer(&mut self, inc: u32) {
        let Some(rank) = self.mon.three.rank_of(inc) else { return };
        let process = self.mon.three.process(rank);
        if process.timer_at <= self.now {
            process.timer_at = u64::MAX;
            self.member_input(inc, Input::Tick);
        }
    }

    fn member_output(&mut self, rank: usize, inc: u32, output: Output<MonEffect>) {
        match output {
            Output::Write(write) => self.mon.three.process(rank).writes.push_back(write),

            // A view reads every page.
            Output::OpenView(_) if self.mon.three.nodes[rank].is_damaged => self.restart_damaged(rank),
            Output::OpenView(transfer) => {
                let (view, report) = self.mon.three.nodes[rank].store.view(transfer);
                self.mon.three.process(rank).view = Some(view);
                let wait = self.mon.three.rng.range(MS, 100 * MS);
                self.input_after(wait, inc, report);
            }
            Output::CloseView => self.mon.three.process(rank).view = None,
            Output::SendPart(to, request) => {
                let view = self.mon.three.process(rank).view.as_ref();
                if let Some(part) = view.and_then(|view| view.part(request, PART_BYTES)) {
                    self.send_to_monitor(rank, rank_of_name(&to), message(&part));
                }
            }

            Output::Envelope(to, data) => {
                self.send_to_monitor(rank, rank_of_name(&to), message(&QuorumBytes(data)));
            }
            Output::Tell(to, msg) => self.send_to_monitor(rank, rank_of_name(&to), msg),
            Output::TellLeader(to, msg) => self.send_or_wait(rank, rank_of_name(&to), msg),
            Output::TellAll(msg) => self.send_to_monitors(rank, &msg),
            Output::Hello(hello) => self.send_to_monitors(rank, &message(&hello)),
            Output::ForgetWaiting => self.mon.three.process(rank).waiting.clear(),
            Output::Dial(..) | Output::Quorum(_) => {}

            Output::Send(sid, msg) => self.send(sid, 1, msg),
            Output::Close(sid) => self.leave(sid, 1),
            Output::Log(_, text) | Output::Own(MonEffect::Log(_, text)) => self.note(rank, &text),
            Output::Own(MonEffect::LocalReply { token, ret, outs, .. }) => {
                if self.mon.pending_command.as_ref().is_some_and(|(pending, _)| *pending == token) {
                    self.monitors_after(US, MonitorEv::Answer { token, ret, outs });
                }
            }
            Output::Own(_) => {}

            Output::HangUp(_) | Output::Reply(..) => {
                self.fail(format!("mon.{} refuses another monitor", NAMES[rank]));
            }
            // Without a majority beside it, it keeps its store, and its supervisor starts it again.
            Output::Broken(why)
                if self.mon.three.nodes[rank].has_gone_back && why.contains("lost entries") =>
            {
                self.crash_monitor(rank);
                self.after(SEC, Ev::MonStart);
            }
            Output::Broken(why) => self.fail(format!("mon.{} stops: {why}", NAMES[rank])),
        }
    }

    fn start_sync(&mut self, rank: usize) {
        let process = self.mon.three.process(rank);
        if process.syncing > 0 || process.writes.is_empty() {
            return;
        }

        process.syncing = process.writes.len();
        let synced = MonitorEv::Synced(process.inc);
        let rng = &mut self.mon.three.rng;
        let longest = if rng.chance(2) { 2 * SEC } else { 4 * MS };
        let wait = rng.range(200 * US, longest);
        self.monitors_after(wait, synced);
    }

    fn on_synced(&mut self, inc: u32) {
        let Some(rank) = self.mon.three.rank_of(inc) else { return };
        let process = self.mon.three.process(rank);
        let count = std::mem::take(&mut process.syncing);
        let writes: Vec<Write> = process.writes.drain(..count).collect();

        let node = &mut self.mon.three.nodes[rank];
        let mut reports = Vec::new();
        for write in writes {
            match write {
                Write::Scrub(round) if node.is_damaged => {
                    reports.push(Input::Scrubbed(round, Err("a page fails its checksum".to_owned())));
                }
                write => reports.extend(node.store.write(&write)),
            }
        }

        self.start_sync(rank);
        for report in reports {
            self.member_input(inc, report);
        }
    }
}
