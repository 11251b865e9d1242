//! Fencing of hosts: how a [`Fence`] is raised, what follows from it, and when it is lifted.
//!
//! Invariants:
//! - A server gets a new host only behind a [`Hold`], or when its old host is fenced in each cluster
//!   that has a disk of it.
//! - A fenced host is told only to destroy its domains, and has no ports, routers or tunnels.
//! - It stays on the blocklist until it has destroyed them all, and [`DRAIN`] has passed.
//!
//! [`Hold`]: cloud_state::compute::Hold

use super::{agents, identity, reserved_volumes};
use crate::actions::tasks;
use crate::guests::open_disks;
use crate::migration::{evacuate, live_migration};
use crate::other_services;
use cloud_state::compute::{
    CephAddresses, CephAddressesBy, ClusterFence, DiskJob, Fence, FenceJob, FencePhase as Phase, FenceTarget,
    HoldsBy, Host, HostFaultKind, HostProbe, Leftover, ProbeReason, Server, ServersBy, Step, Tables,
};
use cloud_state::feed::Changes;
use cloud_state::jobs::{Job, JobOutcome, JobSpec, JobUpdate};
use cloud_state::members::Member;
use cloud_state::storage::{Account, ClusterId, HOST_USER, Location};
use cloud_state::{Ctx, Reply, State, Timestamp};
use core::net::IpAddr;
use host_state::Power;
use http_core::{Answer, Fault};
use levels::CloudLevel;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Stands before a host's name in the key of its job. That for another cluster has `/FSID` behind it.
const JOB_PREFIX: &str = "fence/";
/// A host's kernel goes on sending a killed guest's last writes, at up to 120 s between two tries.
const DRAIN: Duration = Duration::from_secs(130);
const ADDRESSES_MAX: usize = 64;
/// The watches of so many disks stand for those of all.
const PROBED_DISKS_MAX: usize = 64;

/// `POST /agents/{host}/ceph-addresses`. The agent starts no guest before it has the response.
pub fn report_addresses(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let host = agents::host(ctx, state)?.name;
    let mut addresses: BTreeSet<IpAddr> = agents::body(ctx)?;
    if state.level() < CloudLevel::V2 {
        return Err(Fault::conflict("Format level 1 keeps no Ceph addresses.").into());
    }

    let all = &mut state.compute;
    let stored = all.ceph_addresses.get(&host).map(|row| row.addresses.clone());

    // A guest keeps the address that it has started with.
    if has_servers(all, &host) || has_leftovers(all, &host) {
        addresses.extend(stored.iter().flatten());
    }

    if addresses.len() > ADDRESSES_MAX {
        let message =
            format!("A host has at most {ADDRESSES_MAX} Ceph addresses, its earlier ones included.");
        return Err(Fault::bad_request(message).into());
    }

    if stored.as_ref() != Some(&addresses) {
        // Its probe was of other addresses.
        if !all.is_fencing(&host) {
            all.fences.remove(&host);
        }
        all.ceph_addresses.put(CephAddresses { host, addresses });
    }

    Ok(Answer::empty(204))
}

pub fn has_servers(all: &Tables, host: &str) -> bool {
    all.servers.totals(ServersBy::Host(host)).count > 0
}

fn has_leftovers(all: &Tables, host: &str) -> bool {
    all.leftovers.starting(&format!("{host}/")).next().is_some()
}

/// A host's addresses, if no other host's guests use them.
fn own_addresses(all: &Tables, host: &str) -> Result<BTreeSet<IpAddr>, String> {
    let row = all.ceph_addresses.get(host).ok_or("its agent has not reported its Ceph addresses")?;
    for address in &row.addresses {
        if let Some(other) =
            all.ceph_addresses.by(CephAddressesBy::Address(*address)).find(|o| o.host != host)
        {
            return Err(format!("it shares the address {address} with host {}", other.host));
        }
    }

    Ok(row.addresses.clone())
}

fn save(state: &mut State, fence: Fence) {
    if state.compute.fences.get(&fence.host) != Some(&fence) {
        state.compute.fences.put(fence);
    }
}

pub fn enter(state: &mut State, fence: Fence, phase: Phase, now: Timestamp) {
    save(state, Fence { phase, since: now, last_error: None, ..fence });
}

/// Has a host probed, unless that is in progress or done.
pub fn suspect(state: &mut State, host: &str, now: Timestamp) {
    let own = own_addresses(&state.compute, host);
    let addresses = own.clone().ok();
    let identity = identity::complete(&state.compute, host);
    let last_error = own.err().filter(|_| identity.is_none());

    let is_same = |fence: &Fence| fence.addresses == addresses && fence.identity == identity;
    if !state.compute.fences.get(host).is_some_and(is_same) {
        let host = host.to_owned();
        let phase = Phase::Suspected;
        let clusters = BTreeMap::new();
        save(
            state,
            Fence { host, phase, since: now, addresses, identity, restarts: false, last_error, clusters },
        );
    }
}

/// Fences a host for an evacuation.
pub fn request(state: &mut State, host: &Host, now: Timestamp) {
    if state.compute.is_fencing(&host.name) {
        return;
    }

    suspect(state, &host.name, now);
    let Some(fence) = state.compute.fences.get(&host.name).cloned() else { return };
    if fence.phase == Phase::Unreachable || fence.target(&None).is_none() && host.forced_down {
        raise(state, fence, now);
    } else if let Some(why) = &fence.last_error {
        evacuate::explain_wait(state, &host.name, why, now);
    }
}

pub fn raise(state: &mut State, fence: Fence, now: Timestamp) {
    if let Some(host) = state.compute.hosts.get(&fence.host).filter(|host| host.up).cloned() {
        state.compute.hosts.put(Host { up: false, since: now, ..host });
    }
    other_services::host_lives(state, &fence.host, false);
    enter(state, fence, Phase::Raising, now);
}

/// The servers that a host may run, and those that wait elsewhere for its fence.
fn servers<'s>(all: &'s Tables, host: &str) -> impl Iterator<Item = &'s Server> + use<'s> {
    let held = all.holds.by(HoldsBy::Source(host)).filter_map(|hold| all.servers.get(&hold.server));
    all.servers.by(ServersBy::Host(host)).chain(held)
}

/// The clusters beside the cloud's own in which a server's guest may have an image open.
fn other_clusters(state: &State, server: &str) -> BTreeSet<String> {
    let images = reserved_volumes::images(state, server);
    images.into_iter().filter_map(|(image, _)| image.pool.account.cluster).collect()
}

/// No guest of the host can write to the cloud's own cluster any more. The host learns of no further disk, so
/// the other clusters that need a fence are known now.
fn raised(state: &mut State, mut fence: Fence, now: Timestamp) {
    let host = fence.host.clone();
    let present = servers(&state.compute, &host).map(|server| server.id.as_str());
    for server in present.chain(reserved_volumes::deleted_on(&state.compute, &host)) {
        for fsid in other_clusters(state, server) {
            fence.clusters.entry(fsid).or_default().waiting.insert(server.to_owned());
        }
    }

    enter(state, fence, Phase::Raised, now);
    other_services::host_removed(state, &host);
    let all = &mut state.compute;
    let leftover = |s: &Server| Leftover {
        host: host.clone(),
        server: s.id.clone(),
        number: s.number,
        is_inert: all.is_fenced_for(&host, &s.id),
    };

    // A suspended server has no QEMU that could write, and its domain keeps its memory.
    for leftover in
        all.servers.by(ServersBy::Host(&host)).filter(|s| !s.is_saved()).map(leftover).collect::<Vec<_>>()
    {
        all.leftovers.put(leftover);
    }

    all.touch(&host);
    release(state, &host, now);
}

/// The servers whose copies on the host can write nowhere go on without it.
fn release(state: &mut State, host: &str, now: Timestamp) {
    let all = &mut state.compute;
    for server in all.holds.by(HoldsBy::Source(host)).map(|hold| hold.server.clone()).collect::<Vec<_>>() {
        if all.is_fenced_for(host, &server) {
            all.release_hold(&server, host);
        }
    }

    live_migration::host_fenced(state, host, now);
    tasks::without(state, host, now);
    if state.compute.fences.get(host).is_some_and(|fence| fence.restarts) {
        evacuate::restart_all(state, now);
    }
}

/// A server no longer waits for a cluster in which it has no image, as after a volume's move. True if one has
/// stopped waiting.
fn end_needless_waits(state: &State, fence: &mut Fence) -> bool {
    let mut has_ended = false;
    for (fsid, cluster) in &mut fence.clusters {
        let before = cluster.waiting.len();
        cluster.waiting.retain(|server| other_clusters(state, server).contains(fsid));
        has_ended |= cluster.waiting.len() < before;
    }
    has_ended
}

/// Takes a fence that can no longer be called off a step further. Gives the time that it must still drain.
pub fn follow(state: &mut State, mut fence: Fence, is_back: bool, now: Timestamp) -> Duration {
    let host = fence.host.clone();
    if end_needless_waits(state, &mut fence) {
        save(state, fence.clone());
        release(state, &host, now);
    }

    let is_clean = is_back && !has_leftovers(&state.compute, &host);
    let has_entries = fence.target(&None).is_some_and(|target| !target.entries().is_empty());
    let drain = if has_entries { DRAIN } else { Duration::ZERO };
    let left = drain.saturating_sub(now.since(fence.since));
    match fence.phase {
        Phase::Raised if is_clean => enter(state, fence, Phase::Draining, now),
        // It may have a guest that the records lack, whose end begins the wait anew.
        Phase::Draining if state.compute.host_fault(&host) == Some(HostFaultKind::NoStorage) => {
            enter(state, fence, Phase::Raised, now)
        }
        Phase::Draining if is_clean && left.is_zero() => enter(state, fence, Phase::Lifting, now),
        _ => save(state, fence),
    }

    left
}

/// The object of a host's record. An only host needs none. Nor is there one if the hosts' own key may not
/// write the pool of disks.
pub fn record_object(state: &State, host: &Host) -> Option<Location> {
    let pool = &state.storage().disks.pool;
    let is_needed = state.level() >= CloudLevel::V5 && state.compute.hosts.len() > 1;
    let is_writable = pool.account == Account::own(HOST_USER);
    (is_needed && is_writable).then(|| pool.locate(format!("host.{}", host.uuid)))
}

fn probe(state: &State, host: &str, target: FenceTarget) -> HostProbe {
    let all = &state.compute;
    let addresses = all.ceph_addresses.get(host).map(|row| row.addresses.clone()).unwrap_or_default();
    let reason = if all.is_fence_awaited(host) {
        let is_here =
            |member: &Member| addresses.contains(&member.api.ip()) || addresses.contains(&member.peer.ip());
        ProbeReason::Evacuation { has_member: state.members.members.iter().any(is_here) }
    } else if all.host_fault(host) == Some(HostFaultKind::NoStorage) {
        ProbeReason::NoStorage
    } else {
        ProbeReason::Silence
    };

    let runs =
        |s: &Server| s.host.as_deref() == Some(host) && matches!(s.power, Power::Running | Power::Paused);
    let is_held = |s: &Server| all.holds.get(&s.id).is_some_and(|hold| hold.source == host);
    let images =
        servers(all, host).filter(|s| runs(s) || is_held(s)).flat_map(|s| open_disks::images(state, s));
    let disks = images.map(|(image, _)| image).take(PROBED_DISKS_MAX).collect();

    let record = all.hosts.get(host).and_then(|host| record_object(state, host));
    HostProbe { reason, addresses, target, record, disks }
}

/// The job of a fence for one cluster.
fn fence_job(state: &State, fence: &Fence, cluster: &ClusterId) -> Option<JobSpec> {
    let phase = match cluster {
        // The last one, so that the host stays fenced while any blocklist has it.
        None if fence.phase == Phase::Lifting && !fence.clusters.is_empty() => return None,
        None => fence.phase,
        Some(fsid) => match (fence.phase, fence.clusters.get(fsid)?.waiting.is_empty()) {
            (Phase::Lifting, _) => Phase::Lifting,
            (_, true) => Phase::Raised,
            (_, false) => Phase::Raising,
        },
    };

    let is_forced = state.compute.hosts.get(&fence.host).is_some_and(|host| host.forced_down);
    let spec = match (phase, fence.target(cluster)) {
        (Phase::Suspected, Some(target)) => FenceJob::Probe(probe(state, &fence.host, target)),
        (Phase::Raising, Some(target)) => FenceJob::Raise(cluster.clone(), target),
        // The host shares its address, and this cluster knows no identity. Nobody has vouched for the host.
        (Phase::Raising, None) if fence.identity.is_some() && !is_forced => return None,
        (Phase::Raising, None) => {
            return Some(JobSpec::Disks(DiskJob::Fence(disks(state, &fence.host, cluster))));
        }
        (Phase::Lifting, target) => FenceJob::Lift(cluster.clone(), target.unwrap_or_default()),
        _ => return None,
    };
    Some(JobSpec::Fence(spec))
}

/// The disks in a cluster that only this host's guests may have open.
fn disks(state: &State, host: &str, cluster: &ClusterId) -> Vec<Location> {
    let is_held = |s: &Server| state.compute.holds.get(&s.id).is_some_and(|hold| hold.source == host);
    let is_only_on_host = |s: &Server| s.host.as_deref() == Some(host) && s.step() != Some(&Step::Migration);
    let own = servers(&state.compute, host).filter(|s| is_held(s) || is_only_on_host(s));
    let mut disks: Vec<Location> = own.flat_map(|s| open_disks::unshared_disks(state, s)).collect();

    for server in reserved_volumes::deleted_on(&state.compute, host) {
        for (image, is_shared) in reserved_volumes::images(state, server) {
            if !is_shared && !disks.contains(&image) {
                disks.push(image);
            }
        }
    }

    disks.retain(|image| image.cluster() == cluster);
    disks
}

fn job_key(host: &str, cluster: &ClusterId) -> String {
    format!("{JOB_PREFIX}{host}{}", cluster.as_ref().map(|fsid| format!("/{fsid}")).unwrap_or_default())
}

/// The host and the cluster of a fence's job.
fn parse_job_key(key: &str) -> Option<(&str, ClusterId)> {
    let rest = key.strip_prefix(JOB_PREFIX)?;
    Some(rest.split_once('/').map_or((rest, None), |(host, fsid)| (host, Some(fsid.to_owned()))))
}

/// Adds the jobs of fences. One that changes with other records than its own follows at the next tick.
pub fn add_jobs(state: &State, changes: &Changes, update: &mut JobUpdate) {
    let fences = &state.compute.fences;
    let specs_of = |host: &str| -> Vec<(String, Option<JobSpec>)> {
        let clusters = state.storage().clusters.keys().cloned().map(Some).chain([None]);
        clusters
            .map(|c| (job_key(host, &c), fences.get(host).and_then(|f| fence_job(state, f, &c))))
            .collect()
    };

    match update {
        JobUpdate::All(jobs) => {
            let specs = fences.iter().flat_map(|fence| specs_of(&fence.host));
            jobs.extend(specs.filter_map(|(key, spec)| Some(Job { key, spec: spec? })));
        }
        JobUpdate::Only(specs) => {
            let ended = changes.ended_jobs.iter().filter_map(|key| Some(parse_job_key(key)?.0));
            specs.extend(changes.of::<Fence>().chain(ended).flat_map(specs_of));
        }
    }
}

/// Takes the result of a job for another cluster than the cloud's own.
fn cluster_finished(state: &mut State, mut fence: Fence, fsid: String, outcome: &JobOutcome, now: Timestamp) {
    let host = fence.host.clone();
    if let JobOutcome::Failed { why, .. } = outcome {
        let why = format!("in cluster {fsid}: {why}");
        evacuate::explain_wait(state, &host, &why, now);
        return save(state, Fence { last_error: Some(why), ..fence });
    }

    fence.last_error = None;
    if fence.phase == Phase::Lifting {
        fence.clusters.remove(&fsid);
        return save(state, fence);
    }

    fence.clusters.insert(fsid, ClusterFence::default());
    save(state, fence);
    release(state, &host, now);
}

/// Takes the result of one of them.
pub fn finished(state: &mut State, now: Timestamp, job: &Job, outcome: &JobOutcome) {
    let Some((host, cluster)) = parse_job_key(&job.key) else { return };
    let is_desired = |fence: &&Fence| fence_job(state, fence, &cluster).as_ref() == Some(&job.spec);
    let Some(fence) = state.compute.fences.get(host).filter(is_desired).cloned() else { return };
    if let Some(fsid) = cluster {
        return cluster_finished(state, fence, fsid, outcome, now);
    }

    let is_awaited = state.compute.is_fence_awaited(&fence.host);
    let is_forced = is_awaited && state.compute.hosts.get(&fence.host).is_some_and(|host| host.forced_down);
    match (outcome, fence.phase) {
        // The administrator vouches for the rest.
        (JobOutcome::Failed { again: false, .. }, Phase::Suspected) if is_forced => {
            raise(state, Fence { addresses: None, identity: None, ..fence }, now);
        }
        (JobOutcome::Failed { why, .. }, _) => {
            evacuate::explain_wait(state, &fence.host, why, now);
            save(state, Fence { last_error: Some(why.clone()), ..fence });
        }
        (_, Phase::Suspected) if is_awaited => raise(state, fence, now),
        (_, Phase::Suspected) => enter(state, fence, Phase::Unreachable, now),
        (_, Phase::Raising) => raised(state, fence, now),
        _ => {
            state.compute.fences.remove(&fence.host);
            state.compute.touch(&fence.host);
            // Its servers need their ports at once.
            if let Some(host) = state.compute.hosts.get(&fence.host).cloned() {
                other_services::host_is(state, now, &host);
            }
        }
    }
}
