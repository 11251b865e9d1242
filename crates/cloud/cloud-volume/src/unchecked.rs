//! Volumes that a restored cloud takes for free. A guest that is newer than the backup may have one open, so
//! none is attached before the storage has shown that nobody does.

use cloud_state::compute::DiskJob;
use cloud_state::jobs::{Job, JobOutcome, JobSpec};
use cloud_state::volume::{Status, Tables, UncheckedVolume};
use http_core::Fault;

/// Stands before a volume's id in the key of its job.
const JOB_PREFIX: &str = "unchecked/";

/// The records have gone back in time.
pub fn doubt_free_volumes(all: &mut Tables) {
    let free = all.volumes.iter().filter(|v| v.status == Status::Available && !v.multiattach);
    for volume in free.map(|v| v.id.clone()).collect::<Vec<_>>() {
        all.unchecked.put(UncheckedVolume { volume });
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
