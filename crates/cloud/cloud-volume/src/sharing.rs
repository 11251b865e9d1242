//! Keeps the RBD features of volumes in step with `multiattach`: after a retype or a restore, and for volumes
//! from before format level 2. Writers of a shared volume would take an exclusive lock from each other.

use cloud_state::State;
use cloud_state::volume::{Sharing, Status, Tables, Volume, VolumeJob, VolumesBy};
use levels::CloudLevel;

/// The volumes whose features are not known to be right, each with its job.
pub fn desired_jobs(state: &State) -> impl Iterator<Item = (&str, VolumeJob)> {
    let all = &state.volume;
    let to_share = all
        .volumes
        .by(VolumesBy::Multiattach)
        .filter(|v| all.sharing.get(&v.id).is_none_or(|s| !s.is_applied));
    let to_lock = all.sharing.iter().filter_map(|s| all.volumes.get(&s.volume)).filter(|v| !v.multiattach);

    // A volume has one job at a time, and one in error may have no image.
    let is_ready = |v: &&Volume| {
        state.level() >= CloudLevel::V2
            && v.task.is_none()
            && !matches!(v.status, Status::Error | Status::ErrorRestoring | Status::Restoring)
    };

    let ready = to_share.chain(to_lock).filter(is_ready);
    ready.filter_map(|v| {
        Some((v.id.as_str(), VolumeJob::Share { volume: all.location(&v.id)?, shared: v.multiattach }))
    })
}

/// A volume's `multiattach` changes. A job that is broken off by that leaves its features in any state.
pub fn changed(state: &mut State, volume: &str) {
    if state.level() >= CloudLevel::V2 {
        state.volume.sharing.put(Sharing { volume: volume.to_owned(), is_applied: false });
    }
}

/// Such a job has succeeded.
pub fn finished(all: &mut Tables, volume: &str, shared: bool) {
    if shared && all.volumes.get(volume).is_some() {
        all.sharing.put(Sharing { volume: volume.to_owned(), is_applied: true });
    } else {
        all.sharing.remove(volume);
    }
}
