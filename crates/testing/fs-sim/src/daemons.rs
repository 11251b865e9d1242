//! The shell of the MDS daemons in the simulation.

use crate::clock::Clock;
use crate::net::{MONITOR, OSD, Process, address};
use crate::world::{Ev, Host, MdsProcess, World};
use denc::Features;
use mds_core::daemon::{Daemon, Effect, Event, Exit, Identity, Options};
use messages::{MOsdOp, Message};
use mon_core::{MonEvent, Peer, Role};
use rados_core::SessionId;
use rng::Rng;
use sim::clock::{MS, SEC, US};
use std::collections::BTreeMap;
use std::time::Duration;
use types::features::SUPPORTED;
use types::mdsmap::state;
use types::{AddrType, AddrVec, EntityName, EntityType};

/// Longer than a real daemon's, since most of a run is waiting.
const TICK: u64 = 500 * MS;
/// A session with an OSD that cannot be reached fails after so long.
pub const SOCKET_TIMEOUT: u64 = 10 * SEC;

/// Most limits are so small that a few dozen files reach them.
pub fn draw_options(rng: &mut Rng) -> Options {
    let mut options = Options::default();
    let rank = &mut options.rank;
    let store = Options::default().rank.store;
    rank.reconnect_timeout = Duration::from_secs(10);
    rank.revoke_timeout = Duration::from_secs(*rng.pick(&[0, 0, 0, 20]));
    rank.max_silence = *rng.pick(&[Duration::from_secs(50), rank.max_silence]);
    rank.fence_time = *rng.pick(&[Duration::from_secs(20), rank.fence_time]);
    rank.max_completed_requests = *rng.pick(&[2, rank.max_completed_requests]);
    rank.max_remembered = *rng.pick(&[4, rank.max_remembered]);
    rank.max_caps_per_client = *rng.pick(&[10, rank.max_caps_per_client]);
    rank.min_caps_per_client = *rng.pick(&[2, 8, 100]);
    rank.store.cache_bytes = *rng.pick(&[1, 8 << 10, 24 << 10, store.cache_bytes]);

    rank.store.events_per_segment = *rng.pick(&[2, 5, 20, store.events_per_segment]);
    rank.store.max_segments = *rng.pick(&[2, 4, 16]);
    rank.store.split_size = *rng.pick(&[2, 4, store.split_size]);
    rank.store.preallocated_inos = *rng.pick(&[2, 8, 50]);
    rank.store.purge_ops = *rng.pick(&[1, store.purge_ops]);
    rank.store.keys_per_read = *rng.pick(&[2, store.keys_per_read]);
    options
}

impl World {
    pub fn start_daemon(&mut self, name: &'static str) {
        let gid = self.new_process();
        match *self.hosts.entry(name).or_insert(Host::Sound) {
            Host::Sound => {}
            Host::Dead => return,
            Host::CutOff(from) => _ = self.net.severed.insert(gid, from),
        }

        let addrs = AddrVec(vec![address(AddrType::Msgr2, gid)]);
        let identity = Identity { name: name.into(), addrs, metadata: BTreeMap::new() };
        let core = Daemon::new(identity, self.daemon_options.clone(), Rng::new(self.rng.next_u64()));

        let connections = BTreeMap::new();
        let process = MdsProcess {
            name,
            core,
            clock: Clock::draw(&mut self.rng),
            loses_replies: false,
            mon_session: 0,
            osd_session: None,
            connections,
            is_flush_due: false,
        };
        self.daemons.insert(gid, process);
        self.note(|| format!("mds.{name} starts as {gid}"));
        self.open_mon_session(gid);
        self.after(TICK, Ev::Daemon(gid, Event::Tick));
    }

    fn open_mon_session(&mut self, gid: Process) {
        // Above those of the operator's commands.
        let session = 1 << 32 | self.number();
        let Some(process) = self.daemons.get_mut(&gid) else { return };
        process.mon_session = session;

        let peer = Peer {
            role: Role::Mon,
            entity: format!("mds.{}", process.name),
            global_id: gid,
            name: EntityName::new(EntityType::MDS, gid as i64),
            addrs: AddrVec(vec![address(AddrType::Msgr2, gid)]),
            features: SUPPORTED,
            caps: "profile mds".into(),
            allow_all: false,
            authenticated: true,
        };
        self.send(gid, MONITOR, Ev::Monitor(MonEvent::Opened(session, peer)));
        self.send(MONITOR, gid, Ev::Daemon(gid, Event::MonOpened { global_id: gid }));
    }

    /// Ends a process, and starts another of its name. After a power cut its peers see no end of their
    /// sessions, and what it had sent to the OSD may be lost.
    pub fn end_daemon(&mut self, gid: Process, is_power_cut: bool, restart_after: u64) {
        let Some(process) = self.daemons.remove(&gid) else { return };
        if !is_power_cut {
            self.send(gid, MONITOR, Ev::Monitor(MonEvent::Closed(process.mon_session)));
        }

        if self.rng.one_in(2) {
            self.lost_sessions.extend(process.osd_session.map(|session| (gid, session)));
        }

        self.after(restart_after, Ev::StartDaemon(process.name));
    }

    /// The daemon that the monitor has given the rank.
    pub fn rank_holder(&self) -> Option<Process> {
        self.mdsmap.up.get(&0).copied().filter(|gid| self.daemons.contains_key(gid))
    }

    pub fn active_daemon(&self) -> Option<Process> {
        self.rank_holder().filter(|gid| self.daemons[gid].core.state() == state::ACTIVE)
    }

    /// Gives an admin command to the daemon that has the rank.
    pub fn command(&mut self, json: String) {
        let (id, Some(gid)) = (self.number(), self.rank_holder()) else { return };
        self.tell(gid, id, json);
    }

    pub fn tell(&mut self, gid: Process, id: u64, json: String) {
        self.note(|| format!("operator: {json}"));
        self.commands.insert(id);
        let command = command::CommandRequest::parse(&[json]).expect("a command in JSON");
        self.tell_daemon(gid, Event::Command(id, Box::new(command)));
    }

    pub fn evict(&mut self, client: Process) {
        self.command(format!(r#"{{"prefix":"client evict","filters":["id={client}"]}}"#));
    }

    pub fn tell_daemon(&mut self, gid: Process, event: Event) {
        let Some(process) = self.daemons.get_mut(&gid) else { return };
        let is_tick = matches!(event, Event::Tick);
        let is_flush = matches!(event, Event::Flush);
        let was_flush_due = std::mem::replace(&mut process.is_flush_due, !is_flush);
        let mut effects = Vec::new();
        process.core.handle(process.clock.read(self.now), event, &mut effects);

        if is_tick {
            self.after(TICK, Ev::Daemon(gid, Event::Tick));
        }

        if !is_flush && !was_flush_due {
            // What arrives meanwhile is in the same batch.
            let wait = self.rng.below(300 * US);
            self.after(wait, Ev::Daemon(gid, Event::Flush));
        }

        for effect in effects {
            self.perform(gid, effect);
        }
    }

    fn perform(&mut self, gid: Process, effect: Effect) {
        let Some(process) = self.daemons.get_mut(&gid) else { return };
        let mon_session = process.mon_session;
        match effect {
            Effect::Mon(message) => {
                self.send(gid, MONITOR, Ev::Monitor(MonEvent::Message(mon_session, message)))
            }
            Effect::ReopenMon => {
                self.send(gid, MONITOR, Ev::Monitor(MonEvent::Closed(mon_session)));
                self.tell_daemon(gid, Event::MonClosed);
                self.open_mon_session(gid);
            }
            Effect::ConnectOsd(session, ..) => process.osd_session = Some(session),
            Effect::CloseOsd(session) => drop(self.lost_sessions.insert((gid, session))),
            Effect::Osd(session, _) if self.net.is_severed(gid, OSD) => {
                self.after(SOCKET_TIMEOUT, Ev::Daemon(gid, Event::OsdClosed(session)));
            }
            Effect::Osd(session, message) => {
                let request: MOsdOp = message.decode().expect("an MDS sends only operations to OSDs");
                let arrival = self.net.arrival(self.now, gid, OSD, &mut self.rng);
                let turn = self.osd.turn(arrival, &request, &mut self.rng);
                self.agenda.add(turn, Ev::Osd(gid, session, message.header.tid, Box::new(request)));
            }
            Effect::Named(_) => {}
            Effect::Client(connection, message) => {
                if let Some(client) = process.connections.get(&connection).copied() {
                    self.note(|| {
                        format!("mds {gid} > client.{client}: {}", crate::mounts::describe(&message))
                    });
                    self.send(gid, client, Ev::Client(client, connection, Some(message)));
                }
            }
            Effect::CloseClient(connection) => {
                if let Some(client) = process.connections.remove(&connection) {
                    self.send(gid, client, Ev::Client(client, connection, None));
                }
            }
            Effect::CommandReply(id, answer) => {
                self.note(|| format!("mds {gid} answers the operator: {:?}", answer.as_ref().err()));
                self.commands.remove(&id);
                self.quiesce_answered(id, &answer);
            }
            Effect::Log(level, text) => self.note(|| format!("mds {gid}: {level} {text}")),
            Effect::Exit(Exit::Respawn(why)) => {
                self.note(|| format!("mds {gid} respawns: {why}"));
                let wait = self.rng.below(SEC);
                self.end_daemon(gid, false, wait);
            }
            Effect::Exit(exit) => self.fail(format!("mds {gid} ends: {exit:?}")),
        }
    }

    pub fn serve_daemon(&mut self, gid: Process, session: SessionId, tid: u64, request: &MOsdOp) {
        if self.lost_sessions.contains(&(gid, session)) {
            return;
        }

        let reply = self.osd.serve(gid, tid, request);
        self.count("operations on objects");
        self.note(|| {
            let codes: Vec<_> = request.ops.iter().map(|op| op.code).collect();
            format!("mds {gid} > osd: {:?} {codes:?} = {}", request.oid, reply.result)
        });

        if self.daemons.get(&gid).is_some_and(|process| process.loses_replies) {
            return;
        }

        let message = Message::new(&reply, Features(SUPPORTED)).with_tid(tid);
        self.send(OSD, gid, Ev::Daemon(gid, Event::Osd(session, message)));
    }
}
