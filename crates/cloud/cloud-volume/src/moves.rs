//! The phases of a volume's move to another pool. `retype` or `swaps` begins one;
//! `docs/design/volume-moves.md` has the reasons.
//!
//! An attempt fits one situation: the volume is free, its guest is off, or its guest runs on one host. When
//! that changes, the attempt's image is discarded, and another attempt begins. From the pivot on, the storage
//! must first confirm that the guest has not gone on with that image.

use crate::identity::touch_hosts;
use crate::{identity, sharing, swap_end};
use cloud_state::compute::{Server, ServersBy};
use cloud_state::jobs::{self, Job, JobOutcome};
use cloud_state::storage::Location;
use cloud_state::table::Row;
use cloud_state::vault::mac;
use cloud_state::volume::status::settle;
use cloud_state::volume::{
    AttachmentsBy, CopyPurpose, Discard, MarkState, Move, MovePhase, MoveResult, Placement, Snapshot,
    SnapshotsBy, Status, Tables, Volume, VolumeJob, VolumeType,
};
use cloud_state::{Owned, State, Timestamp, uuid_of};
use host_state::disk_copy::{self, DiskCopy, Phase};
use host_state::{ObservedServer, Power};
use http_core::Fault;
use levels::CloudLevel;
use std::time::Duration;

/// Before an image's name in the key of its job. So its removal waits for the end of the job that makes it.
const JOB_PREFIX: &str = "image/";
/// Before a new image's name in the key of the job that reads the mark beside it.
const TARGET_MARK_PREFIX: &str = "target-mark/";
/// A move ends after so many attempts that have failed on a host.
const FAILURES_MAX: u32 = 3;
/// It ends when the cloud's own work for it has failed for so long.
const TIMEOUT: Duration = Duration::from_secs(600);
const CANCELLED: &str = "an administrator has cancelled it";
const SERVER_DELETED: &str = "its server was deleted";

/// An administrator's `migration_status` for a volume that does not move.
pub(crate) fn reset_result(state: &mut State, volume: &str, value: &str) -> Result<(), Fault> {
    match value {
        "none" => drop(state.volume.move_results.remove(volume)),
        "success" | "error" if state.level() >= MoveResult::SINCE => {
            state
                .volume
                .move_results
                .put(MoveResult { volume: volume.to_owned(), is_success: value == "success" });
        }
        _ => {
            return Err(Fault::bad_request(
                "migration_status can be reset to none, and from format level 2 on to success or error.",
            ));
        }
    }

    Ok(())
}

/// The server that has a volume. One that moves has at most one.
pub(crate) fn server_of<'s>(state: &'s State, volume: &str) -> Option<&'s Server> {
    state.compute.servers.by(ServersBy::Volume(volume)).next()
}

pub(crate) fn target(all: &Tables, m: &Move) -> Option<Location> {
    Some(all.storage().backends.get(&m.backend)?.pool.locate(&m.image))
}

/// The part of a host in the move of a volume.
pub fn disk_copy(state: &State, volume: &str, host: &str) -> Option<DiskCopy> {
    let m = state.volume.moves.get(volume)?;
    let MovePhase::OnHost(on, phase) = &m.phase else { return None };
    let (phase, may_mark) = match &m.mark {
        None if on == host => (*phase, false),
        None => return None,
        Some(MarkState::Awaited) if on == host => (*phase, true),
        // The old image may lack writes. This keeps any host from starting the guest.
        Some(_) => (Phase::Cancel, false),
    };

    let backend = state.storage().backends.get(&m.backend)?;
    let source = state.storage().source(&backend.pool, backend.secret_uuid.as_ref());
    Some(DiskCopy { image: backend.pool.locate(&m.image).to_string(), source, phase, may_mark })
}

/// The new image of a move, while the volume's guest may be writing to it alone.
pub fn pivot_target(state: &State, volume: &str) -> Option<Location> {
    target(&state.volume, state.volume.moves.get(volume).filter(|m| m.mark.is_some())?)
}

/// Has the host of a volume's server report again, and define the domain anew before its next start.
pub(crate) fn renew_desired_state(state: &mut State, volume: &str) -> Option<u64> {
    let mut s = server_of(state, volume)?.for_cloud();
    let before = s.desired.number;
    s.desired.number += u64::from(before > 0);
    let number = s.desired.number;

    // The guest stays off, so the attempts of its other volumes still fit. Else two would restart each other.
    for other in s.disks.iter().filter_map(|disk| disk.volume()) {
        let Some(m) = state.volume.moves.get(other).cloned() else { continue };
        let phase = match m.phase {
            MovePhase::Quiescing(at) if at == before => MovePhase::Quiescing(number),
            MovePhase::Copying(Some(at)) if at == before => MovePhase::Copying(Some(number)),
            _ => continue,
        };
        state.volume.save(Move { phase, ..m });
    }

    state.compute.save(s);
    Some(number)
}

fn enter(state: &mut State, m: Move, phase: MovePhase) {
    if let MovePhase::OnHost(host, _) = &phase {
        state.compute.touch(host);
    }
    state.volume.save(Move { phase, failing_since: None, ..m });
}

/// True while a move must wait. A guest's saved memory names the images that it had.
fn is_busy(s: &Server) -> bool {
    s.task.is_some() || s.desired.is_suspended
}

/// True while the guest of a deleted server may still write to a volume that no server has.
fn is_reserved(state: &State, volume: &str) -> bool {
    state.volume.attachments.totals(AttachmentsBy::Volume(volume)).count > 0
}

/// Begins an attempt.
pub(crate) fn begin(state: &mut State, m: Move) {
    let phase = match server_of(state, &m.volume) {
        None if is_reserved(state, &m.volume) => MovePhase::Pending,
        None => MovePhase::Copying(None),
        Some(s) if is_busy(s) => MovePhase::Pending,
        Some(s) if s.host.is_none() => MovePhase::Copying(Some(s.desired.number)),
        Some(Server { host: Some(host), desired, .. })
            if matches!(desired.power, Power::Running | Power::Paused) =>
        {
            let is_fake = state.compute.ceph_addresses.get(host).is_some_and(|row| row.addresses.is_empty());
            MovePhase::Preparing { host: host.clone(), is_fake }
        }
        // The record may show a guest as off that a silent host has started since.
        Some(_) => MovePhase::Quiescing(renew_desired_state(state, &m.volume).unwrap_or_default()),
    };
    enter(state, m, phase);
}

/// Gives up an attempt's image, and takes the attempt from its host.
fn drop_attempt(state: &mut State, m: &Move) {
    if let MovePhase::OnHost(host, _) = &m.phase {
        state.compute.touch(host);
    }
    if m.mark.is_some() {
        touch_hosts(state, &m.volume);
    }
    if !matches!(m.phase, MovePhase::Pending | MovePhase::Quiescing(_)) {
        state.volume.discards.put(Discard { backend: m.backend.clone(), image: m.image.clone(), tag: None });
    }
}

fn restart(state: &mut State, now: Timestamp, m: Move) {
    if matches!(m.phase, MovePhase::OnHost(_, Phase::Cancel)) {
        return fail(state, now, &m, CANCELLED);
    }
    drop_attempt(state, &m);
    let image = format!("volume-{}", uuid_of(&mac(b"attempt", &[m.image.as_bytes()])));
    begin(state, Move { image, mark: None, ..m });
}

/// Begins the next attempt, unless too many have failed.
fn retry(state: &mut State, now: Timestamp, m: Move, failure: Option<String>) {
    let failures = m.failures + u32::from(failure.is_some());
    match failure {
        Some(why) if failures >= FAILURES_MAX => fail(state, now, &m, &why),
        _ => restart(state, now, Move { failures, ..m }),
    }
}

/// Gives up an attempt: at once, or when its host can store no mark any more.
fn break_off(state: &mut State, now: Timestamp, m: Move, failure: Option<String>) {
    if m.mark.is_none() {
        return retry(state, now, m, failure);
    }

    touch_hosts(state, &m.volume);
    state.volume.save(Move { mark: Some(MarkState::Refusing(failure)), ..m });
}

fn is_broken_off(m: &Move) -> bool {
    matches!(m.mark, Some(MarkState::Refusing(_)))
}

fn end(state: &mut State, now: Timestamp, mut v: Volume, why: Option<String>) {
    let all = &mut state.volume;
    let id = v.id.clone();
    all.drop_move(&id);
    all.move_results.put(MoveResult { volume: id.clone(), is_success: why.is_none() });
    if matches!(v.status, Status::Retyping | Status::Maintenance) {
        v.status = Status::Available;
    }

    all.save(Volume { why, updated: Some(now), ..v });
    settle(all, now, &id);
}

/// Ends a move or swap without effect. Its guest must not have switched to the attempt's image and run on.
pub(crate) fn fail(state: &mut State, now: Timestamp, m: &Move, why: &str) {
    drop_attempt(state, m);
    if let Some(swap) = state.volume.swaps.get(&m.volume).cloned() {
        swap_end::fail(state, now, &swap, why);
    } else if let Some(v) = state.volume.volumes.get(&m.volume).map(Owned::for_cloud) {
        end(state, now, v, Some(format!("The volume was not moved: {why}")));
    }
}

/// Gives a volume another type, and its project's snapshots of it, too. The caller saves the volume.
pub(crate) fn set_type(state: &mut State, v: &mut Volume, volume_type: &str) {
    let multiattach = state.volume.types.get(volume_type).is_some_and(VolumeType::is_multiattach);
    if multiattach != v.multiattach {
        sharing::changed(state, &v.id);
    }

    (v.volume_type_id, v.multiattach) = (volume_type.to_owned(), multiattach);
    for s in own_snapshots(&state.volume, v).map(Owned::for_cloud).collect::<Vec<_>>() {
        state.volume.save(Snapshot { volume_type_id: v.volume_type_id.clone(), ..s });
    }
}

/// The snapshots of a volume that count for its project. A transfer may have left others behind.
pub(crate) fn own_snapshots<'s>(all: &'s Tables, v: &'s Volume) -> impl Iterator<Item = &'s Snapshot> {
    all.snapshots.by(SnapshotsBy::Volume(&v.id)).filter(|s| s.project == v.project)
}

/// The volume is at this place from now on, and has this type.
pub(crate) fn arrive(
    state: &mut State,
    now: Timestamp,
    mut v: Volume,
    placement: Placement,
    volume_type: Option<&str>,
) {
    v.placement = placement;
    if let Some(volume_type) = volume_type {
        set_type(state, &mut v, volume_type);
    }

    let id = v.id.clone();
    end(state, now, v, None);
    touch_hosts(state, &id);
}

fn complete(state: &mut State, now: Timestamp, m: Move) {
    if let Some(swap) = state.volume.swaps.get(&m.volume).cloned() {
        return swap_end::switch(state, now, &swap, m);
    }
    let Some(v) = state.volume.volumes.get(&m.volume).map(Owned::for_cloud) else { return };
    if let Some(discard) = identity::discard(&state.volume, &v) {
        state.volume.discards.put(discard);
    }

    let placement = Placement { backend: Some(m.backend), image: Some(m.image) };
    arrive(state, now, v, placement, m.volume_type.as_deref());
    renew_desired_state(state, &m.volume);
}

/// Ends a move, unless the disk has switched already. Only the host that has the guest knows that.
pub(crate) fn cancel(state: &mut State, now: Timestamp, volume: &str) {
    let Some(m) = follow(state, now, volume) else { return };
    match m.phase.clone() {
        MovePhase::OnHost(host, _) => enter(state, m, MovePhase::OnHost(host, Phase::Cancel)),
        _ => fail(state, now, &m, CANCELLED),
    }
}

/// Ends the move of a volume that is deleted. No guest has it any more.
pub(crate) fn abandon(state: &mut State, now: Timestamp, volume: &str) {
    let Some(m) = state.volume.moves.get(volume).cloned() else { return };
    if state.volume.swaps.get(volume).is_some() {
        fail(state, now, &m, SERVER_DELETED);
    } else {
        drop_attempt(state, &m);
        state.volume.drop_move(volume);
    }
}

/// Ends the swap of a volume whose server is gone.
pub(crate) fn abandon_swap(state: &mut State, now: Timestamp, volume: &str) {
    if let Some(m) = state.volume.swaps.get(volume).and(state.volume.moves.get(volume)).cloned() {
        // No other attempt follows.
        break_off(state, now, Move { failures: FAILURES_MAX, ..m }, Some(SERVER_DELETED.to_owned()));
    }
}

/// Replaces an attempt that no longer fits the volume's server. Returns the move as it is then.
fn follow(state: &mut State, now: Timestamp, volume: &str) -> Option<Move> {
    let m = state.volume.moves.get(volume)?.clone();
    let server = server_of(state, volume);
    let number = server.map(|s| s.desired.number);
    let fits = match &m.phase {
        MovePhase::Pending => server.map_or_else(|| is_reserved(state, volume), is_busy),
        MovePhase::Quiescing(at) => number == Some(*at),
        MovePhase::Copying(at) => number == *at,
        // The refusal of the mark ends the wait for the host's fence in the target's cluster.
        MovePhase::OnHost(host, _) if m.mark.is_some() && state.compute.is_fenced(host) => false,
        MovePhase::Preparing { host, .. } | MovePhase::OnHost(host, _) => {
            server.is_some_and(|s| s.host.as_ref() == Some(host))
        }
    };

    if !fits && !is_broken_off(&m) {
        break_off(state, now, m, None);
    }

    state.volume.moves.get(volume).cloned()
}

/// The leader calls this every few seconds.
pub fn follow_servers(state: &mut State, now: Timestamp) {
    for volume in state.volume.moves.iter().map(|m| m.volume.clone()).collect::<Vec<_>>() {
        follow(state, now, &volume);
    }
}

/// A host has reported on a server that has this volume.
pub fn handle_copy_report(
    state: &mut State,
    now: Timestamp,
    volume: &str,
    host: &str,
    observed: &ObservedServer,
) {
    let Some(m) = follow(state, now, volume).filter(|m| !is_broken_off(m)) else { return };
    if server_of(state, volume).is_none_or(|s| s.host.as_deref() != Some(host)) {
        return;
    }

    let image = target(&state.volume, &m).map(|at| at.to_string());
    let status =
        observed.copies.iter().find(|report| Some(&report.image) == image.as_ref()).map(|r| &r.status);
    match (m.phase.clone(), status) {
        (MovePhase::Quiescing(at), _) if observed.revision == at && observed.done => {
            enter(state, m, MovePhase::Copying(Some(at)));
        }
        (MovePhase::OnHost(host, Phase::Copy), Some(disk_copy::Status::Converged)) => {
            let mark = (state.level() >= CloudLevel::V5).then_some(MarkState::Awaited);
            enter(state, Move { mark, ..m }, MovePhase::OnHost(host, Phase::Pivot));
        }
        (MovePhase::OnHost(_, Phase::Pivot | Phase::Cancel), Some(disk_copy::Status::Pivoted)) => {
            complete(state, now, m);
        }
        (MovePhase::OnHost(..), Some(disk_copy::Status::Interrupted)) => break_off(state, now, m, None),
        (MovePhase::OnHost(..), Some(disk_copy::Status::Failed(why))) => {
            break_off(state, now, m, Some(why.clone()));
        }
        _ => {}
    }
}

fn desired_job(all: &Tables, m: &Move) -> Option<VolumeJob> {
    if let Some(mark) = &m.mark {
        let volume = all.location(&m.volume)?;
        let to = target(all, m)?.to_string();
        return Some(match mark {
            MarkState::Awaited => VolumeJob::AwaitPivot { volume, to },
            MarkState::Refusing(_) => VolumeJob::RefusePivot { volume, to },
        });
    }

    let with_data = match m.phase {
        MovePhase::Copying(_) => true,
        MovePhase::Preparing { is_fake, .. } => is_fake,
        _ => return None,
    };

    let (owner, purpose) = match all.swaps.get(&m.volume) {
        Some(swap) => {
            (&swap.new_volume, CopyPurpose::Swap { replaces: all.location(&swap.new_volume)?.image })
        }
        None => {
            let snapshots = all.snapshots.by(SnapshotsBy::Volume(&m.volume)).map(|s| s.id.clone()).collect();
            (&m.volume, CopyPurpose::Move { snapshots })
        }
    };

    let shared = match &m.volume_type {
        Some(volume_type) => all.types.get(volume_type)?.is_multiattach(),
        None => all.volumes.get(owner)?.multiattach,
    };

    let layout = all.storage().backends.get(&m.backend)?.layout;
    Some(VolumeJob::Copy {
        from: all.location(&m.volume)?,
        to: target(all, m)?,
        layout,
        shared,
        with_data,
        purpose,
    })
}

/// Reads the mark beside the new image, which decides the move even if the old image's cluster is lost.
fn target_mark_job(all: &Tables, m: &Move) -> Option<Job> {
    let target = target(all, m)?;
    if m.mark.is_none() || all.location(&m.volume)?.cluster() == target.cluster() {
        return None;
    }

    let spec = VolumeJob::AwaitPivot { to: target.to_string(), volume: target };
    Some(Job { key: format!("{TARGET_MARK_PREFIX}{}", m.image), spec: jobs::JobSpec::Volume(spec) })
}

/// The work in Ceph that moves want.
pub(crate) fn jobs(all: &Tables) -> impl Iterator<Item = Job> {
    let copies = all.moves.iter().filter_map(|m| Some((&m.image, desired_job(all, m)?)));
    let removals = all.discards.iter().filter_map(|d| {
        let volume = all.storage().backends.get(&d.backend)?.pool.locate(&d.image);
        Some((&d.image, VolumeJob::Delete { volume }))
    });
    let job = |(image, spec)| Job { key: format!("{JOB_PREFIX}{image}"), spec: jobs::JobSpec::Volume(spec) };
    copies.chain(removals).map(job).chain(all.moves.iter().filter_map(|m| target_mark_job(all, m)))
}

/// Takes the result of one of them.
pub(crate) fn finished(state: &mut State, now: Timestamp, job: &Job, outcome: &JobOutcome) {
    if let Some(image) = job.key.strip_prefix(TARGET_MARK_PREFIX)
        && *outcome == JobOutcome::Pivoted
    {
        let marked = state.volume.moves.iter().find(|m| m.image == image && m.mark.is_some()).cloned();
        if let Some(m) = marked {
            complete(state, now, m);
        }
        return;
    }

    let (jobs::JobSpec::Volume(done), Some(image)) = (&job.spec, job.key.strip_prefix(JOB_PREFIX)) else {
        return;
    };

    if matches!((done, outcome), (VolumeJob::Delete { .. }, JobOutcome::Done)) {
        state.volume.discards.remove(image);
    }

    let Some(volume) = state.volume.moves.iter().find(|m| m.image == image).map(|m| m.volume.clone()) else {
        return;
    };
    let Some(m) =
        follow(state, now, &volume).filter(|m| desired_job(&state.volume, m).as_ref() == Some(done))
    else {
        return;
    };

    match (outcome, m.phase.clone()) {
        _ if m.mark.is_some() => mark_finished(state, now, m, outcome),
        (JobOutcome::Failed { why, again }, _) => {
            if !again || m.failing_since.is_some_and(|since| now.since(since) > TIMEOUT) {
                return fail(state, now, &m, why);
            }
            if m.failing_since.is_none() {
                state.volume.save(Move { failing_since: Some(now), ..m });
            }
            explain_wait(state, &volume, why);
        }
        (_, MovePhase::Preparing { host, .. }) => enter(state, m, MovePhase::OnHost(host, Phase::Copy)),
        _ => complete(state, now, m),
    }
}

/// Only the storage knows which image has every write, so its failures never end the move.
fn mark_finished(state: &mut State, now: Timestamp, m: Move, outcome: &JobOutcome) {
    match (outcome, m.mark.clone()) {
        (JobOutcome::Pivoted, _) => complete(state, now, m),
        (JobOutcome::Done, Some(MarkState::Refusing(failure))) => retry(state, now, m, failure),
        (JobOutcome::Failed { why, .. }, _) => explain_wait(state, &m.volume, why),
        _ => {}
    }
}

fn explain_wait(state: &mut State, volume: &str, why: &str) {
    if let Some(v) =
        state.volume.volumes.get(volume).filter(|v| v.why.as_deref() != Some(why)).map(Owned::for_cloud)
    {
        state.volume.save(Volume { why: Some(why.to_owned()), ..v });
    }
}
