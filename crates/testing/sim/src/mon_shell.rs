//! The monitor's shell in the simulation: starts and ends the process, makes proposals durable one by one,
//! and runs the operator's commands. Three monitors have the rest of theirs in [`crate::monitors`].

use crate::clock::{MS, SEC};
use crate::event::Ev;
use crate::mon::{mgr_address, mon_address};
use crate::monitors::state::NAMES;
use crate::net::{Chan, End, Listener, Node, Sid, address};
use crate::options::Inject;
use crate::world::World;
use mon_core::{Batch, MemberReport, MonConfig, MonCore, MonEffect, MonEvent, Peer, QuorumInfo, Role};
use replica::Stored;
use std::collections::BTreeMap;
use types::{AddrVec, EntityName};

impl World {
    /// Makes a monitor's core of the keys in its store.
    pub(crate) fn load_mon_core(&mut self, config: MonConfig, keys: Stored) -> Option<MonCore> {
        self.mon.env.now.set(self.clock_of(Node::Mon));
        let mut core = match MonCore::new(config, keys, self.mon.env.clone()) {
            Ok(core) => core,
            Err(e) => {
                self.fail(format!("the monitor does not start: {e}"));
                return None;
            }
        };

        if let Some(Inject::Mon(bug)) = self.opts.inject {
            core.plant(bug);
        }
        Some(core)
    }

    /// Opens the listeners of a new process of this monitor, and returns its incarnation.
    pub(crate) fn listen_as_mon(&mut self, rank: usize) -> u32 {
        self.mon.inc += 1;
        let inc = self.mon.inc;
        let end = End { node: Node::Mon, inc };
        self.net.book.insert(mon_address(rank), Listener { end, chan: Chan::Mon });
        self.net.book.insert(mgr_address(inc), Listener { end, chan: Chan::Mgr });

        // Sessions that were being opened to the former process find this one.
        for s in self.net.sessions.values_mut() {
            if s.target == mon_address(rank) && !s.open {
                s.ends[1].inc = inc;
            }
        }

        self.trace.line(self.now, || format!("mon.{} starts (incarnation {inc})", NAMES[rank]));
        inc
    }

    /// Tells a monitor that has just started about its process.
    pub(crate) fn report_mon(&mut self, rank: usize, inc: u32) {
        let report = MemberReport {
            name: NAMES[rank].to_owned(),
            metadata: BTreeMap::from([
                ("hostname".to_owned(), "sim".to_owned()),
                (
                    levels::METADATA_KEY.to_owned(),
                    <levels::StorageLevel as levels::Level>::NEWEST.to_string(),
                ),
            ]),
            mgr_addrs: AddrVec(vec![mgr_address(inc)]),
            ..MemberReport::default()
        };
        self.tell_mon(inc, MonEvent::MemberReport(report));
    }

    /// Starts the monitors that do not run.
    pub fn start_mon(&mut self) {
        if self.mon.are_three() {
            return self.start_monitors();
        }
        if self.mon.lone.is_some() {
            return;
        }

        let Some(core) = self.load_mon_core(self.mon.config.clone(), self.mon.disk.clone()) else { return };
        self.mon.lone = Some(core);
        let inc = self.listen_as_mon(0);
        self.report_mon(0, inc);

        if let Some(p) = self.mon.logged.take() {
            self.persist(&p.batch);
            self.mon_event(MonEvent::Committed(p));
        }

        let epoch = 1 + 2 * u64::from(inc);
        self.mon_event(MonEvent::Quorum(QuorumInfo::alone("a", epoch, self.clock_of(Node::Mon))));
        self.mon_event(MonEvent::Readable(true));
        self.after(100 * MS, Ev::MonTick(inc));
        self.requeue_command();
    }

    /// The operator gives the pending command again.
    pub(crate) fn requeue_command(&mut self) {
        if let Some((_, command)) = self.mon.pending_command.take() {
            self.mon.commands.push_front(command);
        }
    }

    /// Ends a monitor's process. A proposal on its way may or may not have reached the disk.
    pub fn crash_mon(&mut self) {
        if self.mon.are_three() {
            return self.crash_some_monitor();
        }
        if self.mon.lone.take().is_none() {
            return;
        }

        let inc = self.mon.inc;
        if let Some(p) = self.mon.in_flight.take()
            && self.rng.chance(500)
        {
            // It is in the log, and applied by the next process.
            self.mon.logged = Some(p);
        }

        self.trace.line(self.now, || "mon crashes".to_owned());
        self.process_gone(Node::Mon, inc, false);
    }

    fn persist(&mut self, batch: &Batch) {
        for (k, v) in &batch.changes {
            match v {
                Some(v) => drop(self.mon.disk.insert(k.clone(), v.clone())),
                None => drop(self.mon.disk.remove(k)),
            }
        }
    }

    /// Gives an event to the monitor of this incarnation.
    pub(crate) fn tell_mon(&mut self, inc: u32, event: MonEvent) {
        if self.mon.are_three() { self.member_event(inc, event) } else { self.mon_event(event) }
    }

    /// Gives the lone monitor one event and carries out what it wants.
    fn mon_event(&mut self, event: MonEvent) {
        let now = self.clock_of(Node::Mon);
        self.mon.env.now.set(now);
        let Some(core) = self.mon.lone.as_mut() else { return };
        let effects = core.handle(now, event);
        if let Some(reason) = core.staleness().map(str::to_owned) {
            if !self.cruelty.has_old_monitor {
                self.fail(format!("the monitor takes its store for outdated: {reason}"));
            }
            return self.crash_mon();
        }
        self.note_osdmap();

        for e in effects {
            self.mon_effect(e);
        }
    }

    fn mon_effect(&mut self, effect: MonEffect) {
        match effect {
            MonEffect::Send(sid, msg) => self.send(sid, 1, msg),
            MonEffect::Propose(p) => {
                let wait = 200_000 + self.rng.below(8 * MS);
                self.after(wait, Ev::MonCommit(self.mon.inc, p.version));
                if self.mon.in_flight.is_some() {
                    self.fail("mon: two proposals in flight".to_owned());
                }
                self.mon.in_flight = Some(p);
            }
            MonEffect::Derived(keys) => self.persist(&keys),
            MonEffect::Close(sid) => self.leave(sid, 1),
            MonEffect::Log(level, text) => {
                self.trace.line(self.now, || format!("mon: {level:?} {text}"));
            }
            MonEffect::LocalReply { token, ret, outs, .. } => self.command_answered(token, ret, &outs),
            MonEffect::AuthChanged
            | MonEffect::RequireFeatures(_)
            | MonEffect::MonmapChanged
            // (Nobody here works with images for the manager.)
            | MonEffect::Work(_)
            | MonEffect::Central(_) => {}
            MonEffect::Forward(..)
            | MonEffect::TellLeader(_)
            | MonEffect::Probe(..)
            | MonEffect::ProbeReply(..)
            | MonEffect::Admit { .. }
            | MonEffect::Tell { .. }
            | MonEffect::TakePart(_)
            | MonEffect::Scrub
            | MonEffect::Expel(_) => {
                self.fail("mon: a lone monitor spoke to another one".to_owned());
            }
        }
    }

    pub(crate) fn on_mon_commit(&mut self, inc: u32, version: u64) {
        if !self.alive(Node::Mon, inc) {
            return;
        }
        let Some(p) = self.mon.in_flight.take_if(|p| p.version == version) else { return };
        self.persist(&p.batch);
        self.mon_event(MonEvent::Committed(p));
    }

    pub(crate) fn on_mon_tick(&mut self, inc: u32) {
        if !self.alive(Node::Mon, inc) {
            return;
        }
        self.tell_mon(inc, MonEvent::Tick);
        self.next_command();
        self.after(SEC, Ev::MonTick(inc));
    }

    /// Queues a command of the operator.
    pub fn command(&mut self, json: String) {
        self.mon.commands.push_back(json);
        self.next_command();
    }

    fn next_command(&mut self) {
        if self.mon.pending_command.is_some() || !self.mon.core().is_some_and(MonCore::can_serve) {
            return;
        }
        let Some(command) = self.mon.commands.pop_front() else { return };
        let three = &mut self.mon.three;
        let inc = three.leader().map_or(self.mon.inc, |rank| three.process(rank).inc);
        three.commanded = inc;
        self.mon.next_token += 1;

        let token = self.mon.next_token;
        self.mon.pending_command = Some((token, command.clone()));
        self.trace.line(self.now, || format!("operator: {command}"));
        self.tell_mon(inc, MonEvent::LocalCommand { token, command });
    }

    pub(crate) fn command_answered(&mut self, token: u64, ret: i32, outs: &str) {
        let Some((_, command)) = self.mon.pending_command.take_if(|(t, _)| *t == token) else { return };
        self.trace.line(self.now, || format!("operator is answered: {ret} {outs}"));

        // Beside faults that last, any command may come at the wrong time.
        if self.opts.cruel {
            self.mon.answers.insert(command, ret);
            return self.next_command();
        }

        // EEXIST: the command was asked again after a crash.
        // A single step of `pg_num` may come too late: the manager takes steps, too.
        // EAGAIN: the primary that is to scrub has just gone.
        let primary_gone = ret == -11 && (command.contains("scrub") || command.contains("repair"));
        if ret != 0 && ret != -17 && !command.contains("pg_num_actual") && !primary_gone {
            self.fail(format!("operator's command {command} failed: {ret} {outs}"));
        }

        self.next_command();
    }

    pub(crate) fn mon_accepted(&mut self, sid: Sid, inc: u32, from: Node, chan: Chan) {
        // A monitor outside of the quorum logs nobody in.
        if !self.mon.core_of(inc).is_some_and(|core| core.is_serving(self.clock_of(Node::Mon))) {
            return self.leave(sid, 1);
        }

        let role = if chan == Chan::Mgr { Role::Mgr } else { Role::Mon };
        let (entity, name, gid, addrs, caps) = match from {
            Node::Osd(i) => {
                let inc = self.osds[i].inc;
                let addrs = self.net.book.iter().find(|(_, l)| {
                    l.end == End { node: from, inc } && l.chan == Chan::Osd(osd_core::Net::Public)
                });
                let addr = addrs.map(|(a, _)| *a).unwrap_or_default();
                let name = EntityName::osd(self.osd_id(i));
                (name.to_string(), name, 1000 + i as u64, AddrVec(vec![addr]), "allow profile osd")
            }
            Node::Client(c) => {
                let gid = self.clients[c].gid;
                let addrs = AddrVec(vec![address(from, 1, 0)]);
                ("client.admin".to_owned(), EntityName::client(gid), gid, addrs, "allow *")
            }
            Node::Mon => return,
        };

        let peer = Peer {
            role,
            entity,
            global_id: gid,
            name,
            addrs,
            features: types::features::SUPPORTED,
            caps: caps.to_owned(),
            allow_all: caps == "allow *",
            authenticated: true,
        };
        self.tell_mon(inc, MonEvent::Opened(sid, peer));
    }
}
