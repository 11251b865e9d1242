//! Servers whose guests may run where the cloud does not know them: on another host than old records say, or
//! on the machine that had their host's name before.
//!
//! RBD's lock does not stop two writers. So such a server starts only after its own host has reported its
//! guest, or the storage has shown that nobody has its disks open. A guest that runs gets a volume that it
//! lacks only when nobody has that volume open.

use super::open_disks;
use crate::other_services;
use cloud_state::compute::{Disk, DiskJob, Plug, Server, ServersBy, Tables, UncheckedServer};
use cloud_state::feed::Changes;
use cloud_state::jobs::{Job, JobOutcome, JobSpec, JobUpdate};
use cloud_state::table::Row;
use cloud_state::{Owned, State};
use host_state::{ObservedServer, Power};

/// Stands before a server's id in the key of its job.
const JOB_PREFIX: &str = "unchecked-server/";

/// The records have gone back in time.
pub fn doubt_all_servers(state: &mut State) {
    let ids = state.compute.servers.by(ServersBy::All).map(|server| server.id.clone()).collect();
    doubt(state, ids);
}

/// A host has got a new secret, which may be for another machine.
pub fn doubt_servers_of(state: &mut State, host: &str) {
    let ids = state.compute.servers.by(ServersBy::Host(host)).map(|server| server.id.clone()).collect();
    doubt(state, ids);
}

fn doubt(state: &mut State, ids: Vec<String>) {
    if state.level() < UncheckedServer::SINCE {
        return;
    }

    for server in ids {
        let disks = state.compute.servers.get(&server).into_iter().flat_map(|server| &server.disks);
        let leaving: Vec<Disk> = disks.filter(|disk| is_leaving(disk)).cloned().collect();

        touch_hosts(&mut state.compute, &server);
        state.compute.unchecked.put(UncheckedServer { server: server.clone(), missing_volumes: Vec::new() });
        doubt_volumes(state, &server, &leaving);
    }
}

fn is_leaving(disk: &Disk) -> bool {
    matches!(disk.plug, Plug::Leaving(_))
}

/// These disks leave a server. If it is unchecked, their volumes need a check of their own.
pub fn doubt_volumes(state: &mut State, id: &str, disks: &[Disk]) {
    if is_unchecked(&state.compute, id) {
        for volume in disks.iter().filter_map(Disk::volume) {
            other_services::doubt_volume(state, volume);
        }
    }
}

fn touch_hosts(all: &mut Tables, id: &str) {
    let hosts: Vec<String> = all.servers.get(id).into_iter().flat_map(Server::hosts).cloned().collect();
    for host in hosts {
        all.touch(&host);
    }
}

pub fn is_unchecked(all: &Tables, id: &str) -> bool {
    !all.unchecked.is_empty() && all.unchecked.get(id).is_some()
}

/// No unknown guest has the server's disks.
fn clear(all: &mut Tables, id: &str) {
    if is_unchecked(all, id) {
        all.unchecked.remove(id);
        touch_hosts(all, id);
    }
}

/// A server's own host vouches for the disks that its running guest has.
pub fn handle_report(all: &mut Tables, server: &Server, report: &ObservedServer) {
    if !is_unchecked(all, &server.id) || !matches!(report.power, Power::Running | Power::Paused) {
        return;
    }

    let missing = server.volumes().filter(|volume| !report.devices.iter().any(|device| device == volume));
    let row =
        UncheckedServer { server: server.id.clone(), missing_volumes: missing.map(str::to_owned).collect() };

    if row.missing_volumes.is_empty() {
        clear(all, &server.id);
    } else if all.unchecked.get(&server.id) != Some(&row) {
        all.unchecked.put(row);
    }
}

/// It fails, and is repeated, while a client has a disk open. A guest that should be on its own host is left
/// to that host's report.
fn job(state: &State, id: &str) -> Option<JobSpec> {
    let missing = &state.compute.unchecked.get(id)?.missing_volumes;
    let mut server = state.compute.servers.get(id)?.for_cloud();

    if matches!(server.power, Power::Running | Power::Paused) && server.host.is_some() {
        if missing.is_empty() {
            return None;
        }

        let is_missing = |disk: &Disk| missing.iter().any(|volume| disk.volume() == Some(volume));
        server.disks.retain(|disk| is_missing(disk) && !is_leaving(disk));
        server.rescue = None;
    }

    let images = open_disks::unshared_disks(state, &server);
    Some(JobSpec::Disks(DiskJob::AwaitClosed { images, is_reported: false }))
}

pub fn add_jobs(state: &State, changes: &Changes, update: &mut JobUpdate) {
    let key = |id: &str| format!("{JOB_PREFIX}{id}");

    match update {
        JobUpdate::All(jobs) => {
            for row in state.compute.unchecked.iter() {
                jobs.extend(job(state, &row.server).map(|spec| Job { key: key(&row.server), spec }));
            }
        }
        JobUpdate::Only(specs) => {
            let servers = changes.of::<Server>().filter(|id| is_unchecked(&state.compute, id));

            // A job that has ended may have been out of date: a volume has moved.
            let ended = changes.ended_jobs.iter().filter_map(|key| key.strip_prefix(JOB_PREFIX));
            for id in changes.of::<UncheckedServer>().chain(servers).chain(ended) {
                specs.insert(key(id), job(state, id));
            }
        }
    }
}

pub fn finished(state: &mut State, done: &Job, outcome: &JobOutcome) {
    if let Some(id) = done.key.strip_prefix(JOB_PREFIX)
        && *outcome == JobOutcome::Done
        && job(state, id).as_ref() == Some(&done.spec)
    {
        clear(&mut state.compute, id);
    }
}
