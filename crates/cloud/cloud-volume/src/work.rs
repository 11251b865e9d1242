//! Work that volumes, snapshots and backups want in Ceph.
//!
//! A record says by its task what it wants, and the job follows from the record alone. Nothing gets stuck:
//! a job that fails is retried, the reason stands in the record (`GET .../messages`), and what does
//! not succeed in its time ends in an error. A deletion goes on until it has succeeded.

use crate::snapshot_sets::SnapshotSets;
use crate::{backup_metadata, exports, half_written, identity, moves, sharing, unchecked};
use cloud_state::compute::Imported;
use cloud_state::feed::Changes;
use cloud_state::holders::{self, Action};
use cloud_state::image::Image;
use cloud_state::jobs::{self, Job, JobOutcome, JobUpdate};
use cloud_state::volume::status::{free, settle};
use cloud_state::volume::{
    AttachmentsBy, Backup, BackupsBy, Content, CopyStatus, Origin, RestoreKeys, Saved, ServerSnapshotsBy,
    Snapshot, SnapshotsBy, Status, Tables, Task, TransfersBy, Volume, VolumeJob, VolumesBy,
};
use cloud_state::{Owned, State, Timestamp};
use levels::CloudLevel;
use std::time::Duration;
use types::Utime;

/// A job that fails again and again for so long has failed.
const JOB_TIMEOUT: Duration = Duration::from_secs(600);

fn saved(all: &Tables, b: &Backup) -> Saved {
    Saved {
        backup: b.id.clone(),
        pool: all.storage().backups.clone(),
        base: b.base.clone(),
        mark: b.mark.clone(),
        parent: b.parent.as_ref().and_then(|p| all.backups.get(p)).map(|p| p.mark.clone()),
        snapshot: b.snapshot.clone(),
        size: b.size,
        is_encrypted: b.encryption.is_some(),
        meta: b.meta.clone(),
    }
}

fn content(all: &Tables, origin: &Origin) -> Option<Content> {
    let file = |image: &String| all.storage().images.pool.locate(image);
    Some(match origin {
        Origin::Nothing => Content::Empty,
        Origin::Image(image) => Content::Image(file(image), None),
        Origin::Packed { image, format } => Content::Image(file(image), Some(format.clone())),
        Origin::Snapshot { snapshot, volume } => Content::Snapshot(all.location(volume)?, snapshot.clone()),
        Origin::Volume(volume) => Content::Volume(all.location(volume)?),
    })
}

/// The action that a task is, if it destroys the volume's content.
fn action_of(task: &Task) -> Option<Action> {
    match task {
        Task::Revert(_) => Some(Action::RevertVolume),
        Task::Restore(_) => Some(Action::RestoreVolume),
        Task::Reimage(_) => Some(Action::ReimageVolume),
        Task::Delete => Some(Action::DeleteVolume),
        Task::Create(_) | Task::Extend(_) | Task::Manage(_) => None,
    }
}

fn of_one(state: &State, v: &Volume) -> Option<VolumeJob> {
    let task = v.task.as_ref()?;
    if action_of(task).is_some_and(|action| holders::must_wait(state, action, &v.id)) {
        return None;
    }

    let all = &state.volume;
    if let Task::Create(Origin::Snapshot { snapshot, .. }) = task
        && all.server_snapshots.totals(ServerSnapshotsBy::Taking(snapshot)).count > 0
    {
        return None;
    }

    let volume = all.locate(&v.id, &v.placement)?;
    let layout = all.backend(&v.placement)?.layout;
    let key = v.encryption.clone();
    let is_encrypted = v.encryption.is_some();
    Some(match task {
        Task::Create(origin) => VolumeJob::Create {
            volume,
            size: v.size,
            content: content(all, origin)?,
            key,
            layout,
            shared: v.multiattach && state.level() >= CloudLevel::V2,
        },
        Task::Reimage(origin) => {
            let Content::Image(file, packing) = content(all, origin)? else { return None };
            VolumeJob::Reimage { volume, size: v.size, file, packing, key, layout }
        }
        Task::Extend(size) => {
            VolumeJob::Extend { volume, size: *size, is_encrypted, undo_snapshot: v.undo_snapshot.clone() }
        }
        Task::Revert(snapshot) => VolumeJob::Revert {
            volume,
            is_encrypted,
            snapshot: snapshot.clone(),
            undo_snapshot: half_written::undo_snapshot(v)?,
        },
        Task::Restore(backup) => {
            let backup = all.backups.get(backup)?;
            let backup_key = backup.encryption.as_ref().map(|encryption| encryption.key.clone());
            let keys = backup_key.zip(key).map(|(backup, volume)| RestoreKeys { backup, volume });
            VolumeJob::Restore { volume, size: v.size, layout, from: saved(all, backup), keys }
        }
        Task::Manage(found_as) => VolumeJob::Manage {
            volume,
            id: v.id.clone(),
            found_as: found_as.clone(),
            found_id: v.found_id.clone(),
            size: v.size,
            shared: v.multiattach,
        },
        Task::Delete => VolumeJob::Delete { volume },
    })
}

fn of_snapshot(state: &State, sets: &SnapshotSets<'_>, s: &Snapshot) -> Option<VolumeJob> {
    let all = &state.volume;
    let volume = all.location(&s.volume)?;
    let snapshot = s.id.clone();

    // (Who deletes a volume removes its snapshots, too.)
    let is_going = all.volumes.get(&s.volume).is_none_or(|v| v.task == Some(Task::Delete));
    match s.status {
        _ if is_going || !s.is_busy => None,
        // Its server's task takes it, together with those of the other disks.
        _ if all.server_snapshots.totals(ServerSnapshotsBy::Taking(&s.id)).count > 0 => None,
        CopyStatus::Creating if sets.contains(&s.id) || state.compute.is_freezing(&s.volume) => None,
        CopyStatus::Creating => Some(match s.found_as.clone() {
            Some(found_as) => VolumeJob::ManageSnapshot { volume, found_as, snapshot },
            None => VolumeJob::Snapshot { volume, snapshot },
        }),
        _ if holders::must_wait(state, Action::DeleteSnapshot, &s.id) => None,
        _ => Some(VolumeJob::Unsnapshot { volume, snapshot }),
    }
}

fn of_backup(state: &State, b: &Backup) -> Option<VolumeJob> {
    let all = &state.volume;
    match b.status {
        _ if !b.is_busy => None,
        CopyStatus::Creating => Some(VolumeJob::Backup(all.location(&b.volume)?, saved(all, b))),
        _ if holders::must_wait(state, Action::DeleteBackup, &b.id) => None,
        _ => Some(VolumeJob::Unbackup(saved(all, b))),
    }
}

/// See [`cloud_state::Service::jobs`].
pub fn jobs(state: &State, _: Utime, changes: &Changes) -> JobUpdate {
    // Its jobs depend on each other's records, on uploads, and on the commit of an import.
    if !changes.is_all
        && changes.of::<Imported>().next().is_none()
        && changes.of::<Image>().next().is_none()
        && changes.under("volume/").next().is_none()
    {
        return JobUpdate::NONE;
    }

    let all = &state.volume;
    let job = |kind: &str, id: &str, spec: Option<VolumeJob>| {
        Some(Job { key: format!("{kind}/{id}"), spec: jobs::JobSpec::Volume(spec?) })
    };

    let volumes = all.volumes.by(VolumesBy::Busy).filter_map(|v| job("volume", &v.id, of_one(state, v)));
    let volumes =
        volumes.chain(sharing::desired_jobs(state).filter_map(|(id, spec)| job("volume", id, Some(spec))));
    let volumes =
        volumes.chain(exports::desired_jobs(all).filter_map(|(id, spec)| job("export", id, Some(spec))));
    let volumes = volumes.chain(all.restores.iter().filter_map(|r| job("restore", &r.id, r.job())));

    let sets = SnapshotSets::find(state);
    let snapshots = all
        .snapshots
        .by(SnapshotsBy::Busy)
        .filter_map(|s| job("snapshot", &s.id, of_snapshot(state, &sets, s)));
    let snapshots = snapshots.chain(sets.jobs(state));
    let backups = all.backups.by(BackupsBy::Busy).filter_map(|b| job("backup", &b.id, of_backup(state, b)));
    let tags = identity::desired_jobs(state).filter_map(|(id, spec)| job("tag", id, Some(spec)));
    let sweep = job("volumes", "sweep", Some(VolumeJob::Sweep));
    let others = tags.chain(moves::jobs(all)).chain(unchecked::jobs(all)).chain(sweep);
    JobUpdate::All(volumes.chain(snapshots).chain(backups).chain(others).collect())
}

/// The job that a volume, snapshot or backup wants under this key.
fn desired_job(state: &State, key: &str) -> Option<VolumeJob> {
    let all = &state.volume;
    match key.split_once('/')? {
        ("volume", id) => of_one(state, all.volumes.get(id)?),
        ("snapshot", id) => of_snapshot(state, &SnapshotSets::find(state), all.snapshots.get(id)?),
        ("backup", id) => of_backup(state, all.backups.get(id)?),
        _ => None,
    }
}

/// See [`cloud_state::Service::finished`].
pub fn finished(state: &mut State, now: Utime, job: &Job, outcome: &JobOutcome) {
    unchecked::finished(&mut state.volume, job, outcome);
    let jobs::JobSpec::Volume(spec) = &job.spec else {
        return snapshot_set_ended(state, now.into(), job, outcome);
    };
    moves::finished(state, now.into(), job, outcome);

    // A record that wants something else by now does not get this result.
    let is_wanted = desired_job(state, &job.key).as_ref() == Some(spec);
    let all = &mut state.volume;
    let now = Timestamp::from(now);
    all.gone.remove_all(|_| true);

    let (kind, id) = job.key.split_once('/').unwrap_or_default();
    if let (VolumeJob::Share { shared, .. }, JobOutcome::Done) = (spec, outcome) {
        return sharing::finished(all, id, *shared);
    }

    let end = |since: Timestamp| End::of(outcome, now.since(since));
    match kind {
        "volume" if is_wanted => {
            if let Some(v) = all.volumes.get(id).map(Owned::for_cloud) {
                let end = end(v.since);
                volume_ended(all, now, v, end);
            }
        }
        "snapshot" if is_wanted => {
            if let Some(s) = all.snapshots.get(id).map(Owned::for_cloud) {
                let end = end(s.since);
                snapshot_ended(all, now, s, end);
            }
        }
        "backup" if is_wanted => {
            if let Some(b) = all.backups.get(id).map(Owned::for_cloud) {
                let end = end(b.since);
                backup_ended(all, now, b, end);
            }
        }
        "export" => exports::finished(all, id, spec, outcome),
        "tag" if *outcome == JobOutcome::Done => identity::finished(state, id),
        _ => {}
    }
}

/// How a job ended, as far as its record goes.
enum End {
    Done,
    /// It will be given again.
    Waits(String),
    /// It has been failing for too long, and may have stopped anywhere.
    TimedOut(String),
    Failed(String),
}

impl End {
    fn of(outcome: &JobOutcome, tried_for: Duration) -> End {
        match outcome {
            JobOutcome::Failed { why, again: true } if tried_for <= JOB_TIMEOUT => End::Waits(why.clone()),
            JobOutcome::Failed { why, again: true } => End::TimedOut(why.clone()),
            JobOutcome::Failed { why, .. } => End::Failed(why.clone()),
            _ => End::Done,
        }
    }
}

/// Removes a volume's record, and all that hangs on it.
pub fn forget(all: &mut Tables, v: Volume) {
    let volume = &v.id;
    for snapshot in all.snapshots.by(SnapshotsBy::Volume(volume)).map(Owned::for_cloud).collect::<Vec<_>>() {
        all.drop_row(snapshot);
    }

    all.attachments.remove_by_for_cloud(AttachmentsBy::Volume(volume));
    all.transfers.remove_by_for_cloud(TransfersBy::Volume(volume));
    all.sharing.remove(volume);
    all.exports.remove(volume);
    all.move_results.remove(volume);
    all.unchecked.remove(volume);
    all.drop_row(v);
}

/// Sets the status and the next task of a volume whose task has failed for good.
fn give_up(v: &mut Volume, task: &Task, is_timeout: bool, now: Timestamp) {
    let is_settling = v.is_settling();

    v.status = match task {
        // A volume that nobody wants never comes back. Its reason can be read, and it is tried for ever.
        Task::Delete => return,
        Task::Extend(_) if !is_settling => Status::ErrorExtending,
        Task::Extend(_) if v.status == Status::ErrorRestoring => Status::ErrorRestoring,
        Task::Restore(_) => Status::ErrorRestoring,
        Task::Manage(_) => Status::ErrorManaging,
        _ => Status::Error,
    };

    match task {
        Task::Revert(_) => half_written::begin_settling(v, now),
        Task::Restore(_) | Task::Reimage(_) if is_timeout => half_written::begin_settling(v, now),
        // The volume may be half written, so this is tried for ever.
        _ if is_settling && (is_timeout || v.undo_snapshot.is_some()) => {}
        _ => v.task = None,
    }
}

fn volume_ended(all: &mut Tables, now: Timestamp, mut v: Volume, end: End) {
    let Some(task) = v.task.clone() else { return };
    let is_timeout = matches!(end, End::TimedOut(_));

    match end {
        End::Waits(why) => {
            // (Nothing is told twice: each change goes to all members.)
            let why = Some(half_written::message(&v, why));
            if v.why == why {
                return;
            }
            v.why = why;
        }
        End::TimedOut(why) | End::Failed(why) => {
            if let Task::Revert(snapshot) = &task {
                half_written::keep_snapshot(all, now, snapshot);
            }

            let why = half_written::message(&v, why);
            let before = (v.status, v.task.clone(), v.why.replace(why));
            give_up(&mut v, &task, is_timeout, now);
            if before == (v.status, v.task.clone(), v.why.clone()) {
                return;
            }
            v.updated = Some(now);
        }
        End::Done if task == Task::Delete => return forget(all, v),
        End::Done if v.is_settling() => half_written::end_settling(&mut v),
        End::Done => {
            match &task {
                Task::Extend(size) => v.size = *size,
                Task::Manage(_) => v.found_id = None,
                Task::Create(Origin::Image(_) | Origin::Packed { .. }) | Task::Reimage(_) => {
                    v.bootable = true
                }
                Task::Restore(backup) => {
                    if let Some(backup) = all.backups.get(backup) {
                        backup_metadata::restore(backup, &mut v);
                    }
                }
                _ => {}
            }

            (v.status, v.task, v.why, v.updated) = (Status::Available, None, None, Some(now));
        }
    }

    let id = v.id.clone();
    let is_over = v.task.as_ref() != Some(&task);
    all.save(v);

    if is_over {
        settle(all, now, &id);
        if let Task::Restore(backup) = &task {
            release_backup(all, backup);
        }
    }
}

/// A restore has ended. Its backup is available again, unless another one reads it.
pub(crate) fn release_backup(all: &mut Tables, backup: &str) {
    let is_free =
        |b: &&Backup| b.status == CopyStatus::Restoring && !holders::has_reading_volume(all, backup);
    if let Some(b) = all.backups.get(backup).filter(is_free).map(Owned::for_cloud) {
        all.save(Backup { status: CopyStatus::Available, ..b });
    }
}

/// The next status of a snapshot or backup, and whether it is still busy; nothing when it is gone.
fn copy_ended(status: CopyStatus, why: &mut Option<String>, end: End) -> Option<(CopyStatus, bool)> {
    let is_new = status == CopyStatus::Creating;
    match end {
        End::Done if !is_new => return None,
        End::Done => *why = None,
        End::Waits(reason) => {
            *why = Some(reason);
            return Some((status, true));
        }
        End::TimedOut(reason) | End::Failed(reason) => {
            *why = Some(reason);
            // (To delete is tried for ever.)
            return Some(if is_new { (CopyStatus::Error, false) } else { (status, true) });
        }
    }

    Some((CopyStatus::Available, false))
}

fn snapshot_ended(all: &mut Tables, now: Timestamp, mut s: Snapshot, end: End) {
    let before = (s.why.clone(), s.is_busy);
    let Some((status, is_busy)) = copy_ended(s.status, &mut s.why, end) else {
        return all.drop_row(s);
    };
    if (s.why.clone(), is_busy) == before {
        return;
    }

    if !is_busy {
        (s.updated, s.found_as) = (Some(now), None);
        s.progress = if status == CopyStatus::Available { "100%".into() } else { s.progress };
    }

    all.save(Snapshot { status, is_busy, ..s });
}

/// Gives all snapshots of a set the outcome of its job, if this is such a job.
fn snapshot_set_ended(state: &mut State, now: Timestamp, job: &Job, outcome: &JobOutcome) {
    let Some(ids) = SnapshotSets::find(state).taken_by(state, job) else { return };

    for id in ids {
        if let Some(snapshot) = state.volume.snapshots.get(&id).map(Owned::for_cloud) {
            let end = End::of(outcome, now.since(snapshot.since));
            snapshot_ended(&mut state.volume, now, snapshot, end);
        }
    }
}

fn backup_ended(all: &mut Tables, now: Timestamp, mut b: Backup, end: End) {
    let before = (b.why.clone(), b.is_busy);
    let was_new = b.status == CopyStatus::Creating;
    let Some((status, is_busy)) = copy_ended(b.status, &mut b.why, end) else {
        return all.drop_row(b);
    };
    if (b.why.clone(), is_busy) == before {
        return;
    }

    if !is_busy {
        b.updated = Some(now);
        if was_new && b.snapshot.is_none() {
            free(all, now, &b.volume, Status::BackingUp, None);
        }
    }

    all.save(Backup { status, is_busy, ..b });
}
