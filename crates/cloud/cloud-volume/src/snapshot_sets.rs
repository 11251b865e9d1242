//! The snapshots of several volumes that must be of one instant: those of a group, and those of a server's
//! image.
//!
//! One job takes all of a set, as for a server's snapshot. A set of one needs no such job.

use cloud_state::State;
use cloud_state::compute::DiskJob;
use cloud_state::image::{ImagesBy, Writer};
use cloud_state::jobs::{Job, JobSpec};
use cloud_state::volume::{CopyStatus, Snapshot, SnapshotJob, SnapshotStage, SnapshotsBy, Task};
use std::collections::BTreeMap;

/// Stands before the id of a group snapshot or an image in the key of its job.
const JOB_PREFIX: &str = "snapshot-set/";

/// The snapshots that are yet to be taken, by the id of their group snapshot or image.
pub struct SnapshotSets<'s>(BTreeMap<&'s str, Vec<&'s Snapshot>>);

fn is_due(state: &State, snapshot: &Snapshot) -> bool {
    let volume = state.volume.volumes.get(&snapshot.volume);
    snapshot.is_busy
        && snapshot.status == CopyStatus::Creating
        && volume.is_some_and(|volume| volume.task != Some(Task::Delete))
}

impl<'s> SnapshotSets<'s> {
    pub fn find(state: &'s State) -> SnapshotSets<'s> {
        let mut sets: BTreeMap<&str, Vec<&Snapshot>> = BTreeMap::new();
        for snapshot in state.volume.snapshots.by(SnapshotsBy::Busy) {
            if let Some(whole) = &snapshot.group_snapshot {
                sets.entry(whole).or_default().push(snapshot);
            }
        }
        for image in state.image.images.by(ImagesBy::Busy) {
            if let Some(Writer::Snapshots { snapshots }) = &image.writer {
                let parts = snapshots.iter().filter_map(|id| state.volume.snapshots.get(id));
                sets.entry(&image.id).or_default().extend(parts);
            }
        }

        for parts in sets.values_mut() {
            parts.retain(|snapshot| is_due(state, snapshot));
        }
        sets.retain(|_, parts| parts.len() > 1);
        SnapshotSets(sets)
    }

    /// True if the job of a set takes this snapshot.
    pub fn contains(&self, snapshot: &str) -> bool {
        self.0.values().flatten().any(|part| part.id == snapshot)
    }

    pub fn jobs(&self, state: &State) -> Vec<Job> {
        self.0.iter().filter_map(|(id, parts)| job(state, id, parts)).collect()
    }

    /// The ids of the snapshots that this job has taken, if a set still wants it.
    pub fn taken_by(&self, state: &State, done: &Job) -> Option<Vec<String>> {
        let id = done.key.strip_prefix(JOB_PREFIX)?;
        let parts = self.0.get(id)?;
        if job(state, id, parts)? != *done {
            return None;
        }
        Some(parts.iter().map(|part| part.id.clone()).collect())
    }
}

fn job(state: &State, id: &str, parts: &[&Snapshot]) -> Option<Job> {
    let mut images = Vec::new();
    for part in parts {
        if state.compute.is_freezing(&part.volume) {
            return None;
        }
        images.push((state.volume.location(&part.volume)?, part.id.clone()));
    }

    let take = SnapshotJob { stage: SnapshotStage::Take, id: id.to_owned(), images };
    Some(Job { key: format!("{JOB_PREFIX}{id}"), spec: JobSpec::Disks(DiskJob::Snapshot(take)) })
}
