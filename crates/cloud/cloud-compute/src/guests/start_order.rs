//! The order in which a project's servers start after a failure or boot of their hosts.
//!
//! The cloud keeps it, because servers that depend on each other are on different hosts. Each wait has an
//! end: a server that does not come up holds the later ones back only for a while.

use cloud_state::compute::{Hosts, OrderedStart, SUSPICION, Server, ServersBy, StartPhase, Tables};
use cloud_state::table::Row;
use cloud_state::{Owned, State, Timestamp};
use host_state::Power;
use host_state::restart::RestartPolicy;
use std::collections::BTreeMap;
use std::time::Duration;
use types::Utime;

/// A guest that may start has so long to run.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// A server waits so long for one whose host is silent.
const HOST_TIMEOUT: Duration = Duration::from_secs(300);
const RECHECK: Duration = Duration::from_secs(1);

/// The order of a server that has one, and should run.
fn order_of(server: &Server) -> Option<u16> {
    let should_run = server.desired.power == Power::Running && server.host.is_some() && !server.is_going();
    RestartPolicy::of(&server.metadata).start_order.filter(|_| should_run)
}

fn enter(all: &mut Tables, server: &Server, phase: StartPhase, now: Timestamp) {
    let start = server.desired.start;
    all.ordered_starts.put(OrderedStart { server: server.id.clone(), start, phase, since: now });
    if let Some(host) = &server.host {
        all.touch(host);
    }
}

/// A server has lost its guest with its host.
pub fn enqueue(state: &mut State, id: &str, now: Timestamp) {
    let server =
        state.compute.servers.get(id).filter(|server| order_of(server).is_some()).map(Owned::for_cloud);
    if let Some(server) = server.filter(|_| state.level() >= OrderedStart::SINCE) {
        enter(&mut state.compute, &server, StartPhase::Waiting, now);
    }
}

/// A host has booted, and has started no guest yet.
pub fn handle_boot(state: &mut State, host: &str, now: Timestamp) {
    let servers = state.compute.servers.by(ServersBy::Host(host)).filter(|s| s.host.as_deref() == Some(host));
    for id in servers.map(|server| server.id.clone()).collect::<Vec<_>>() {
        enqueue(state, &id, now);
    }
}

/// A server's host says that its guest runs.
pub fn handle_running(all: &mut Tables, server: &Server, now: Timestamp) {
    if all.ordered_starts.get(&server.id).is_some_and(|row| row.phase != StartPhase::Delaying) {
        enter(all, server, StartPhase::Delaying, now);
    }
}

/// As [`host_state::Server::awaits_turn`].
pub fn awaits_turn(all: &Tables, server: &Server) -> bool {
    let row = all.ordered_starts.get(&server.id);
    row.is_some_and(|row| row.phase == StartPhase::Waiting && row.start == server.desired.start)
}

fn is_over(row: &OrderedStart, server: &Server, now: Timestamp) -> bool {
    let limit = match row.phase {
        StartPhase::Waiting => Duration::MAX,
        StartPhase::Starting => START_TIMEOUT,
        StartPhase::Delaying => RestartPolicy::of(&server.metadata).start_delay,
    };
    order_of(server).is_none() || now.since(row.since) >= limit
}

/// The lowest orders among a project's servers that are not up.
#[derive(Default)]
struct Missing {
    on_their_way: Option<u16>,
    /// Their hosts may be booting, or about to be fenced.
    on_silent_hosts: Option<u16>,
}

impl Missing {
    fn of(all: &Tables, hosts: &Hosts, project: &str, now: Utime) -> Missing {
        let mut missing = Missing::default();
        for server in all.servers.by(ServersBy::Project(project)) {
            let Some(order) = order_of(server) else { continue };
            let Some(host) = &server.host else { continue };

            let lowest = if all.ordered_starts.get(&server.id).is_some() {
                &mut missing.on_their_way
            } else if all.is_fencing(host) || !hosts.has_heartbeat_within(now, host, SUSPICION) {
                &mut missing.on_silent_hosts
            } else {
                continue;
            };
            *lowest = Some(lowest.map_or(order, |other| other.min(order)));
        }

        missing
    }

    fn holds_back(&self, order: u16, waited: Duration) -> bool {
        let is_earlier = |lowest: Option<u16>| lowest.is_some_and(|lowest| lowest < order);
        is_earlier(self.on_their_way) || is_earlier(self.on_silent_hosts) && waited < HOST_TIMEOUT
    }
}

/// Lets the servers start whose turn has come.
pub fn advance(all: &mut Tables, hosts: &Hosts, now: Utime) {
    let time = Timestamp::from(now);
    let mut waiting = Vec::new();
    for row in all.ordered_starts.iter().cloned().collect::<Vec<_>>() {
        match all.servers.get(&row.server).map(Owned::for_cloud) {
            Some(server) if !is_over(&row, &server, time) => {
                hosts.check_at(now + RECHECK);
                waiting.extend((row.phase == StartPhase::Waiting).then_some((server, time.since(row.since))));
            }
            server => {
                all.ordered_starts.remove(&row.server);
                server.iter().flat_map(Server::hosts).for_each(|host| all.touch(host));
            }
        }
    }

    let mut projects = BTreeMap::new();
    for (mut server, waited) in waiting {
        let missing = projects
            .entry(server.project.clone())
            .or_insert_with(|| Missing::of(all, hosts, &server.project, now));
        if awaits_turn(all, &server)
            && order_of(&server).is_some_and(|order| missing.holds_back(order, waited))
        {
            continue;
        }

        // Its host's time begins only now.
        enter(all, &server, StartPhase::Starting, time);
        if let Some(task) = &mut server.task {
            task.since = time;
            all.save(server);
        }
    }
}
