//! The phases of a live migration: queued, preparing, running. `docs/design/migration.md` has the reasons.
//!
//! Until `running` is committed nothing has started, so the cloud may end a migration by itself. From then on
//! it ends only by a host's final report, or after a fence. Meanwhile the server's task is at
//! [`Step::Migration`], and [`Server::next_host`] holds its capacity on the target.

use super::migrations;
use crate::actions::tasks;
use crate::other_services;
use crate::servers::history;
use cloud_state::compute::MigrationStatus::{Completed, Failed, Preparing, Queued, Running};
use cloud_state::compute::{
    ConsolesBy, Leftover, LiveMigration, Migration, MigrationStatus, MigrationsBy, Server, Step, TaskState,
};
use cloud_state::{Owned, State, Timestamp};
use host_state::Power;
use host_state::migration::{self as wire, Phase, Report, Role, Status};
use std::collections::BTreeMap;
use std::time::Duration;

const PREPARE_TIMEOUT: Duration = Duration::from_secs(120);
/// Nova's `live_migration_completion_timeout`.
const COPY_TIMEOUT_PER_GIB: Duration = Duration::from_secs(800);

fn role(m: &Migration, host: &str) -> Option<Role> {
    let hosts = [(&m.source, Role::Source), (&m.target, Role::Target)];
    hosts.into_iter().find(|(name, _)| name.as_deref() == Some(host)).map(|(_, role)| role)
}

/// A host's part in the live migration of a server.
pub fn part(state: &State, s: &Server, host: &str) -> Option<wire::Migration> {
    let m = migrations::active(state, &s.id).filter(|m| m.status != Queued)?;
    let live = m.live.as_ref()?;
    let role = role(m, host)?;
    let phase = match m.status {
        Preparing => Phase::Preparing,
        _ if live.abort.is_some() => Phase::Aborting,
        _ => Phase::Running,
    };

    let peer = if role == Role::Source { &live.target } else { &live.source };
    Some(wire::Migration {
        id: m.uuid.clone(),
        role,
        phase,
        peer: peer.endpoint.clone(),
        secret: live.secret.clone(),
        force_complete: live.force_complete,
    })
}

/// Stores a change that both hosts must learn of.
pub fn publish(state: &mut State, m: Migration, now: Timestamp) {
    m.source.iter().chain(&m.target).for_each(|host| state.compute.touch(host));
    state.compute.migrations.put(Migration { updated: now, ..m });
}

/// Enters a status, with the endpoints that the agents have now.
fn enter(state: &mut State, mut m: Migration, status: MigrationStatus, now: Timestamp) {
    let Some(live) = &mut m.live else { return };
    for (host, participant) in [(&m.source, &mut live.source), (&m.target, &mut live.target)] {
        let facts = host.as_ref().and_then(|host| state.compute.hosts.get(host)?.facts.as_ref());
        participant.endpoint = facts.and_then(|facts| facts.migration.clone()).unwrap_or_default();
    }
    (m.status, live.since) = (status, now);
    publish(state, m, now);
}

/// A host sends one guest at a time: the first of its queue.
pub fn dequeue(state: &mut State, source: &str, now: Timestamp) {
    let first = state.compute.migrations.by(MigrationsBy::Queue(source)).next();
    if let Some(m) = first.filter(|m| m.status == Queued).cloned() {
        other_services::bind_target(state, now, &m.server, m.target.as_deref());
        enter(state, m, Preparing, now);
    }
}

/// How a live migration ends.
enum Outcome {
    Arrived,
    /// The guest has not run on the target. With the status and the reason.
    Stayed(MigrationStatus, String),
    /// It may have run on a target that is fenced now. So the source's memory no longer fits the disks.
    Lost,
}

fn end(state: &mut State, m: Migration, outcome: Outcome, now: Timestamp) {
    let Some(mut s) = state.compute.servers.get(&m.server).map(Owned::for_cloud) else { return };
    let has_run = m.status == Running;
    let goes_on = s.desired.power;
    let (status, fault, steps) = match outcome {
        Outcome::Arrived => (Completed, None, vec![Step::Host(goes_on)]),
        Outcome::Stayed(status, why) if !has_run && s.power == goes_on => (status, Some(why), Vec::new()),
        Outcome::Stayed(status, why) => (status, Some(why), vec![Step::Host(goes_on)]),
        Outcome::Lost => {
            let why = "The target was lost during the hand-over, so the server is started anew.";
            (Failed, Some(why.to_owned()), vec![Step::Host(Power::Gone), Step::Host(goes_on)])
        }
    };

    let mut loser = s.next_host.take();
    if status == Completed {
        std::mem::swap(&mut s.host, &mut loser);
        other_services::bind(state, now, &s);
        state.compute.consoles.remove_by(ConsolesBy::Server(&s.id));
    }

    other_services::bind_target(state, now, &s.id, None);
    let leftovers = &mut state.compute.leftovers;
    if let Some(host) =
        loser.filter(|host| has_run && leftovers.get(&Leftover::key_of(host, &s.id)).is_none())
    {
        leftovers.put(Leftover { host, server: s.id.clone(), number: s.number, is_inert: true });
    }

    let is_going = s.is_going();
    if let Some(task) = s.task.as_mut().filter(|_| !is_going) {
        task.steps.extend(steps.into_iter().map(|step| (TaskState::Migrating, step)));
        if status == Failed {
            history::end(state, &std::mem::take(&mut task.action), now, fault.clone());
        }
    }

    let source = m.source.clone().unwrap_or_default();
    publish(state, Migration { status, fault, live: None, ..m }, now);
    match s.step() {
        Some(Step::Migration) => tasks::advance(state, s, now),
        _ => state.compute.save(s),
    }

    dequeue(state, &source, now);
}

/// Gives a live migration up. One that runs may complete all the same.
pub fn abort(state: &mut State, mut m: Migration, status: MigrationStatus, why: String, now: Timestamp) {
    match &mut m.live {
        Some(_) if m.status != Running => end(state, m, Outcome::Stayed(status, why), now),
        Some(live) if live.abort.is_none() => {
            (live.abort, m.fault) = (Some(status), Some(why));
            publish(state, m, now);
        }
        _ => {}
    }
}

/// Ends a migration if a fence has left no host that could know more.
fn end_if_lost(state: &mut State, m: Migration, now: Timestamp) {
    let is_lost = |l: &LiveMigration| l.target.is_fenced && (l.source.is_fenced || l.is_in_doubt);
    if m.live.as_ref().is_some_and(is_lost) {
        end(state, m, Outcome::Lost, now);
    }
}

/// A host's report of its part.
pub fn handle_report(state: &mut State, host: &str, server: &str, report: &Report, now: Timestamp) {
    let Some(mut m) = migrations::active(state, server).filter(|m| m.uuid == report.id).cloned() else {
        return;
    };
    let Some((role, live)) = role(&m, host).zip(m.live.as_mut()) else { return };
    let participant = if role == Role::Source { &mut live.source } else { &mut live.target };
    if participant.is_fenced {
        return;
    }

    match (&report.status, m.status, role) {
        (Status::Ready, Preparing, _) => {
            participant.is_ready = true;
            match live.source.is_ready && live.target.is_ready {
                true => enter(state, m, Running, now),
                false => state.compute.migrations.put(m),
            }
        }
        (Status::Copying(progress), Running, Role::Source) => {
            live.progress = Some(*progress);
            state.compute.migrations.put(Migration { updated: now, ..m });
        }
        (Status::InDoubt(why), Running, Role::Source) => {
            live.is_in_doubt = true;
            state.compute.migrations.put(m.clone());
            abort(state, m.clone(), Failed, format!("Host {host}: {why}"), now);
            end_if_lost(state, m, now);
        }
        (Status::Arrived, Running, Role::Target) => end(state, m, Outcome::Arrived, now),
        (Status::Failed(why), Preparing | Running, _) => {
            let (status, why) =
                live.abort.zip(m.fault.clone()).unwrap_or((Failed, format!("Host {host}: {why}")));
            end(state, m, Outcome::Stayed(status, why), now);
        }
        _ => {}
    }
}

/// A host could not set up these ports. No guest that needs one of them moves there.
pub fn handle_port_faults(state: &mut State, host: &str, faults: &BTreeMap<String, String>, now: Timestamp) {
    let fault = |m: &Migration| {
        let nics = &state.compute.servers.get(&m.server)?.nics;
        let (port, why) = nics.iter().find_map(|nic| faults.get_key_value(&nic.port))?;
        Some((m.clone(), format!("Host {host} cannot set up port {port}: {why}")))
    };

    let incoming = state.compute.migrations.by(MigrationsBy::Incoming(host)).filter(|m| m.status != Queued);
    for (m, why) in incoming.filter_map(fault).collect::<Vec<_>>() {
        abort(state, m, Failed, why, now);
    }
}

/// A host can write to no disk any more. Its live migrations end, or wait for the other host's report.
pub fn host_fenced(state: &mut State, host: &str, now: Timestamp) {
    let all = &state.compute.migrations;
    let own = all.by(MigrationsBy::Queue(host)).chain(all.by(MigrationsBy::Incoming(host)));
    for server in own.map(|m| m.server.clone()).collect::<Vec<_>>() {
        let Some(mut m) = migrations::active(state, &server).cloned() else { continue };
        let Some((role, live)) = role(&m, host).zip(m.live.as_mut()) else { continue };
        let participant = if role == Role::Source { &mut live.source } else { &mut live.target };
        if participant.is_fenced || !state.compute.is_fenced_for(host, &server) {
            continue;
        }

        participant.is_fenced = true;
        state.compute.migrations.put(m.clone());
        abort(state, m.clone(), Failed, format!("Host {host} is down."), now);
        if m.status == Running {
            end_if_lost(state, m, now);
        }
    }
}

/// The reason why a live migration cannot go on.
fn obstacle(state: &State, m: &Migration, now: Timestamp) -> Option<String> {
    let is_down = |host: &&String| !state.compute.hosts.get(host).is_some_and(|h| h.is_up());
    if let Some(host) = m.source.iter().chain(&m.target).find(is_down) {
        return Some(format!("Host {host} is down."));
    }

    let live = m.live.as_ref()?;
    let gib = state.compute.servers.get(&m.server)?.size.ram_mib.div_ceil(1024);
    let copy_timeout = COPY_TIMEOUT_PER_GIB.saturating_mul(u32::try_from(gib).unwrap_or(u32::MAX));
    match (m.status, now.since(live.since)) {
        (Preparing, time) if time > PREPARE_TIMEOUT => {
            let late = if live.source.is_ready { &m.target } else { &m.source };
            Some(format!("Host {} did not get ready in time.", late.as_ref()?))
        }
        (Running, time) if time > copy_timeout => Some("The memory was not copied in time.".to_owned()),
        _ => None,
    }
}

/// Aborts live migrations that have lost a host, or take too long.
pub fn check_timeouts(state: &mut State, now: Timestamp) {
    let all = state.compute.migrations.by(MigrationsBy::Live).map(|m| m.server.clone());
    // The end of one begins the next of its queue, so each is read anew.
    for server in all.collect::<Vec<_>>() {
        let m = migrations::active(state, &server);
        if let Some((why, m)) = m.and_then(|m| Some((obstacle(state, m, now)?, m.clone()))) {
            abort(state, m, Failed, why, now);
        }
    }
}
