//! [`World`]: all processes, the network, the clock and the model of one run. Everything random comes from
//! the seed.

use crate::client::{Call, CallId, Client, Handle};
use crate::clock::Clock;
use crate::model::{ChangeId, Model, Node, Stamp, Values};
use crate::net::{Net, Process};
use crate::osd::Osd;
use crate::quiesce::Pause;
use crate::written::WrittenBytes;
use fs_types::Ino;
use mds_core::Planted;
use mds_core::daemon::{self, Daemon, Event};
use messages::{MOsdOp, Message};
use mon_core::MonEvent;
use rados_core::SessionId;
use rng::Rng;
use sim::trace::Trace;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use testkit::Agenda;
use types::mdsmap::MdsMap;
use types::{Epoch, Errno};

/// The host of a daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Host {
    Sound,
    /// No process starts there any more.
    Dead,
    /// Its processes run, but reach this one no more, or nobody.
    CutOff(Option<Process>),
}

/// How a run is made.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Print every event.
    pub trace: bool,
    /// No faults at all.
    pub healthy: bool,
    /// A bug that is put into the MDS on purpose.
    pub planted: Option<Planted>,
}

/// The bugs that can be planted, by name.
pub const PLANTED: [(&str, Planted); 11] = [
    ("grant-before-release", Planted::GrantBeforeRelease),
    ("ignore-leases", Planted::IgnoreLeases),
    ("skip-size-recovery", Planted::SkipSizeRecovery),
    ("acknowledge-early", Planted::AcknowledgeEarly),
    ("forget-completed", Planted::ForgetCompleted),
    ("replay-backwards", Planted::ReplayBackwards),
    ("quiesce-before-flush", Planted::QuiesceBeforeFlush),
    ("quiesce-ignores-links", Planted::QuiesceIgnoresLinks),
    ("evict-slow-writer", Planted::EvictSlowWriter),
    ("skip-probe-after-truncation", Planted::SkipProbeAfterTruncation),
    ("trust-inode-table", Planted::TrustInodeTable),
];

/// What happens. An event for a process that has ended is lost.
pub enum Ev {
    Monitor(MonEvent),
    MonitorTick,
    /// A request takes effect on the OSD.
    Osd(Process, SessionId, u64, Box<MOsdOp>),
    StartDaemon(&'static str),
    Daemon(Process, Event),
    /// A message on a client's connection; None when the MDS has closed it.
    Client(Process, u64, Option<Message>),
    Map(Process, Rc<MdsMap>),
    ClientTick(Process),
    WrittenBack(Process, Ino),
    NextCall(Process),
    Fault,
    /// The host of this client loses power.
    HostLost(Process),
    /// This daemon's session with the OSD breaks.
    OsdReset(Process),
    /// The operator releases the quiesce set with this number.
    Release(u64),
}

pub struct MdsProcess {
    pub name: &'static str,
    pub core: Daemon,
    pub clock: Clock,
    pub mon_session: u64,
    pub osd_session: Option<SessionId>,
    /// The OSD's replies are lost until that session breaks.
    pub loses_replies: bool,
    /// The clients of its connections.
    pub connections: BTreeMap<u64, Process>,
    pub is_flush_due: bool,
}

/// The process of a client.
pub struct Mount {
    pub client: Client,
    /// Its MDS, and the connection's number.
    pub connection: Option<(Process, u64)>,
    /// It goes on with what it had begun, and nothing of that is checked.
    pub is_evicted: bool,
    /// A fault gave the MDS a reason to evict it.
    pub may_be_evicted: bool,
    /// From the reply to its lock until it asks to unlock.
    pub locked: Option<Handle>,
    /// It goes on with this in a snapshot.
    pub next_call: Option<Call>,
    /// The file that it has just truncated.
    pub truncated: Option<Handle>,
}

/// A call that has not returned.
pub struct Pending {
    pub client: Process,
    pub call: Call,
    pub since: Stamp,
    pub expected: Option<Errno>,
}

pub struct World {
    pub options: Options,
    /// Nanoseconds since the start.
    pub now: u64,
    pub rng: Rng,
    pub agenda: Agenda<Ev>,
    pub net: Net,
    pub trace: Trace,
    pub counts: BTreeMap<&'static str, u64>,
    /// The first one.
    pub violation: Option<String>,

    pub monitor: mon_core::testing::World,
    pub map_session: u64,
    pub mdsmap: Rc<MdsMap>,
    pub osdmap_epoch: Epoch,
    pub osd: Osd,
    /// An object with the only copy of something has gone back, so the MDS may refuse to serve.
    pub has_lost_metadata: bool,
    /// The global ids that were given out.
    pub processes: Range<Process>,
    /// Of connections, sessions, commands and calls.
    pub last_number: u64,
    pub daemon_options: daemon::Options,
    pub daemons: BTreeMap<Process, MdsProcess>,
    /// The names of all daemons, and what has happened to their hosts for good.
    pub hosts: BTreeMap<&'static str, Host>,
    /// Requests that these sessions of daemons had on their way to the OSD are lost.
    pub lost_sessions: BTreeSet<(Process, SessionId)>,
    /// Admin commands without a reply.
    pub commands: BTreeSet<u64>,
    pub pause: Option<Pause>,
    pub mounts: BTreeMap<Process, Mount>,
    /// Clients that ended without closing their session, since the last audit.
    pub dead_clients: Vec<Process>,
    /// Those of them that no operator ever evicts.
    pub forgotten_clients: BTreeSet<Process>,

    pub model: Model,
    pub written: WrittenBytes,
    pub calls_left: u64,
    /// How many names of a directory the workload uses.
    pub names: u8,
    /// The nodes of the last changes, on which clients then meet.
    pub hot_nodes: [Node; 3],
    pub pending: BTreeMap<CallId, Pending>,
    /// Of calls that are not safe.
    pub changes: BTreeMap<CallId, ChangeId>,
    pub inos: BTreeMap<Node, Ino>,
    /// The change that took each snapshot, by its serial number.
    pub snapshots: BTreeMap<u64, ChangeId>,
    pub snap_ids: BTreeSet<u64>,
    /// What the last call has read.
    pub last_read: Values,
}

impl World {
    pub fn number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub fn new_process(&mut self) -> Process {
        self.processes.end += 1;
        self.processes.end - 1
    }

    pub fn after(&mut self, wait: u64, event: Ev) {
        self.agenda.add(self.now + wait, event);
    }

    pub fn send(&mut self, from: Process, to: Process, event: Ev) {
        if !self.net.is_severed(from, to) {
            self.agenda.add(self.net.arrival(self.now, from, to, &mut self.rng), event);
        }
    }

    pub fn note(&mut self, text: impl FnOnce() -> String) {
        self.trace.line(self.now, text);
    }

    pub fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    pub fn fail(&mut self, what: String) {
        self.note(|| format!("VIOLATION {what}"));
        self.violation.get_or_insert(what);
    }

    /// Runs until `is_done`, for so long at most. An error is the first violation; else it says whether it
    /// is done.
    pub fn run_until(
        &mut self,
        limit: u64,
        mut is_done: impl FnMut(&mut World) -> bool,
    ) -> Result<bool, String> {
        let deadline = self.now + limit;
        loop {
            if let Some(violation) = &self.violation {
                return Err(violation.clone());
            }
            if is_done(self) {
                return Ok(true);
            }

            let Some((at, event)) = self.agenda.next_until(deadline) else {
                self.now = deadline;
                return Ok(false);
            };
            self.now = at;
            self.trace.mix(at, 0, self.last_number, 0);
            self.happen(event);
        }
    }

    fn happen(&mut self, event: Ev) {
        match event {
            Ev::Monitor(event) => self.tell_monitor(event),
            Ev::MonitorTick => self.tick_monitor(),
            Ev::Osd(daemon, session, tid, request) => self.serve_daemon(daemon, session, tid, &request),
            Ev::StartDaemon(name) => self.start_daemon(name),
            Ev::Daemon(daemon, event) => self.tell_daemon(daemon, event),
            Ev::Client(client, connection, message) => self.deliver(client, connection, message),
            Ev::Map(client, map) => self.with_client(client, |client| client.handle_map(&map)),
            Ev::ClientTick(client) => self.tick_client(client),
            Ev::WrittenBack(client, ino) => self.finish_writeback(client, ino),
            Ev::NextCall(client) => self.next_call(client),
            Ev::Fault => self.fault(),
            Ev::HostLost(client) => self.lose_host(client),
            Ev::OsdReset(daemon) => self.reset_osd_session(daemon),
            Ev::Release(set) => self.release(set),
        }
    }
}
