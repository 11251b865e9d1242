//! [`Job`]: work outside of the state that a record wants: in RBD, say.
//!
//! A record that is not as it should be says so by its state. Its service derives the job that leads on
//! ([`crate::Service::jobs`]), and takes the result into the tables ([`crate::Service::finished`]). Nothing
//! of the list is replicated: the next leader finds the same records, and derives the same jobs. Each can
//! therefore run twice.

use crate::storage::{CephPool, Location};
use crate::{compute, image, network, volume};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What a job does. Each service has a kind of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "few exist at a time")]
pub enum JobSpec {
    /// Of compute: disks that go with servers.
    Disks(compute::DiskJob),
    /// Of compute: the fence of a host.
    Fence(compute::FenceJob),
    /// Of the network service: a name in Designate.
    Dns(network::DnsJob),
    /// Of the image service.
    Image(image::ImageJob),
    /// Of the volume service.
    Volume(volume::VolumeJob),
}

impl JobSpec {
    /// The images that must still be their volumes' when it runs.
    pub fn existing_images(&self) -> Vec<&Location> {
        match self {
            JobSpec::Volume(job) => job.existing_image().into_iter().collect(),
            JobSpec::Image(image::ImageJob::Copy { volume, .. }) => vec![volume],
            JobSpec::Disks(compute::DiskJob::Verify { images }) => images.iter().collect(),
            // The other stages need the snapshot that this one takes.
            JobSpec::Disks(compute::DiskJob::Snapshot(job)) if job.stage == volume::SnapshotStage::Take => {
                job.images.iter().map(|(at, _)| at).collect()
            }
            JobSpec::Disks(_) | JobSpec::Image(_) | JobSpec::Fence(_) | JobSpec::Dns(_) => Vec::new(),
        }
    }

    /// The FSIDs of the clusters that it needs besides the cloud's own, or the name of a service.
    pub fn clusters(&self) -> BTreeSet<String> {
        let pools: Vec<&CephPool> = match self {
            JobSpec::Disks(
                compute::DiskJob::Fence(images)
                | compute::DiskJob::AwaitClosed { images, .. }
                | compute::DiskJob::Verify { images },
            ) => images.iter().map(|at| &at.pool).collect(),
            JobSpec::Disks(compute::DiskJob::Snapshot(job)) => {
                job.images.iter().map(|(at, _)| &at.pool).collect()
            }
            JobSpec::Image(image::ImageJob::Copy { volume, .. }) => vec![&volume.pool],
            JobSpec::Volume(job) => job.pools(),
            JobSpec::Fence(job) => return job.cluster().into_iter().cloned().collect(),
            // It may not answer either, and must not hold up the storage's jobs then.
            JobSpec::Dns(_) => return ["designate".to_owned()].into(),
            JobSpec::Disks(_) | JobSpec::Image(_) => Vec::new(),
        };
        pools.into_iter().filter_map(|pool| pool.account.cluster.clone()).collect()
    }
}

/// The result of a job that was run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobOutcome {
    /// There is nothing to say of it.
    Done,
    /// A file was stored; this is in it.
    Stored(image::Content),
    /// A host's mark says that its guest has the new image of a move.
    Pivoted,
    /// Nothing is wrong, and there is nothing to report yet. The job runs again after this time.
    Later(Duration),
    /// It did not work. The reason is for the record, where users see it; `again` when it can come right by
    /// itself.
    Failed {
        /// The reason, as a sentence.
        why: String,
        /// The same job may work later.
        again: bool,
    },
}

/// A job's specification, with the record that wants it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// The record that wants it: `volume/<id>`. It has one job at a time.
    pub key: String,
    pub spec: JobSpec,
}

/// The jobs that a service's records want.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobUpdate {
    /// These, and no others.
    All(Vec<Job>),
    /// Changes under these keys; the other jobs stay.
    Only(BTreeMap<String, Option<JobSpec>>),
}

impl JobUpdate {
    /// All jobs stay.
    pub const NONE: JobUpdate = JobUpdate::Only(BTreeMap::new());
}
