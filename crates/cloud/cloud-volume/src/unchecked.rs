//! Volumes that a restored cloud takes for free. A guest that is newer than the backup may have one open, so
//! none is attached before the storage has shown that nobody does.

use cloud_state::compute::DiskJob;
use cloud_state::jobs::{Job, JobOutcome, JobSpec};
use cloud_state::volume::{AttachmentsBy, Status, Tables, UncheckedVolume, Volume};
use http_core::Fault;

/// Stands before a volume's id in the key of its job.
const JOB_PREFIX: &str = "unchecked/";

/// The records have gone back in time.
pub fn doubt_free_volumes(all: &mut Tables) {
    // One that was busy may have been attached after its work.
    let is_free = |v: &&Volume| {
        v.status == Status::Available || all.attachments.by(AttachmentsBy::Volume(&v.id)).next().is_none()
    };

    let free: Vec<String> = all.volumes.iter().filter(is_free).map(|v| v.id.clone()).collect();
    for id in free {
        doubt_volume(all, &id);
    }
}

/// Nobody gets this volume before it is closed, unless it is for several servers.
pub fn doubt_volume(all: &mut Tables, id: &str) {
    if all.volumes.get(id).is_some_and(|v| !v.multiattach) {
        all.unchecked.put(UncheckedVolume { volume: id.to_owned() });
    }
}

pub(crate) fn check_closed(all: &Tables, volume: &str) -> Result<(), Fault> {
    if all.unchecked.get(volume).is_none() {
        return Ok(());
    }

    Err(Fault::conflict(format!(
        "Volume {volume} may be open in a guest that the restored cloud does not know. Try again when that \
         guest is stopped."
    )))
}

/// Each of these jobs fails, and is repeated, while a client has its image open.
pub(crate) fn jobs(all: &Tables) -> impl Iterator<Item = Job> {
    all.unchecked.iter().map(|row| {
        let images = all.location(&row.volume).into_iter().collect();
        let spec = JobSpec::Disks(DiskJob::AwaitClosed { images, is_reported: false });
        Job { key: format!("{JOB_PREFIX}{}", row.volume), spec }
    })
}

pub(crate) fn finished(all: &mut Tables, job: &Job, outcome: &JobOutcome) {
    if let (Some(volume), JobOutcome::Done) = (job.key.strip_prefix(JOB_PREFIX), outcome) {
        all.unchecked.remove(volume);
    }
}
