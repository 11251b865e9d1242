//! [`Store`]: Ceph, as far as the records of images and volumes know of it. It runs their jobs:
//! late, and badly if it shall. A job that fails may have been carried out all the same.

use crate::world::World;
use cloud_core::CloudEvent;
use cloud_core::image::{self, Content};
use cloud_core::jobs::{JobOutcome, JobSpec, JobTransition};
use cloud_core::storage::Location;
use cloud_core::volume::{self, Content as Source};
use replica::Event;
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

struct Running {
    member: usize,
    number: u64,
    job: JobSpec,
    is_ending: bool,
}

/// A volume: its GiB and its snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Disk {
    pub size: u64,
    pub snaps: BTreeSet<String>,
}

pub struct Store {
    pub rng: Rng,
    /// Of a hundred orders so many fail.
    pub failure_rate: u64,
    pub volumes: BTreeMap<String, Disk>,
    pub images: BTreeSet<String>,
    /// Marks, each with the image that it is in.
    pub backups: BTreeMap<String, String>,
    running: Vec<Running>,
}

impl Store {
    pub fn new(seed: u64) -> Store {
        Store {
            rng: Rng::new(seed),
            failure_rate: 0,
            volumes: BTreeMap::new(),
            images: BTreeSet::new(),
            backups: BTreeMap::new(),
            running: Vec::new(),
        }
    }

    fn take_turns(&mut self, w: &mut World) {
        for (member, turn) in std::mem::take(&mut w.turns) {
            match turn {
                JobTransition::Begin(number, job) => {
                    let same = |r: &Running| r.member == member && target(&r.job) == target(&job);
                    assert!(!self.running.iter().any(same), "a record has one job at a time: {job:?}");
                    self.running.push(Running { member, number, job, is_ending: false });
                }
                JobTransition::End(number) => {
                    let of = |r: &&mut Running| r.member == member && r.number == number;
                    self.running.iter_mut().filter(of).for_each(|r| r.is_ending = true);
                }
            }
        }
    }

    /// Ends one job, whichever. False when there is none.
    pub fn step(&mut self, w: &mut World) -> bool {
        self.take_turns(w);
        if self.running.is_empty() {
            return false;
        }

        let Running { member, number, job, is_ending } =
            self.running.swap_remove(self.rng.index(self.running.len()));
        let fails = self.rng.percent(self.failure_rate);
        let does = self.rng.percent(50);
        let mut outcome = JobOutcome::Failed { why: "the store is ill".into(), again: true };
        if !fails && !is_ending || does {
            let done = self.execute(&job, is_ending);
            if !fails {
                outcome = done;
            }
        }

        w.event(member, Event::Own(CloudEvent::JobDone(number, outcome)));
        let faults = w.members[w.leader].state().faults();
        assert!(faults.is_empty(), "behind {job:?}: {faults:?}");
        true
    }

    /// Ends all that can end now.
    pub fn settle(&mut self, w: &mut World) {
        while self.step(w) {}
    }

    /// `late`: nobody wants it any more, and what it needs may be gone.
    fn execute(&mut self, job: &JobSpec, late: bool) -> JobOutcome {
        match job {
            JobSpec::Image(image::ImageJob::Watch { .. }) => {}
            JobSpec::Image(image::ImageJob::Download { .. }) => panic!("there is no source here: {job:?}"),
            JobSpec::Image(image::ImageJob::Copy { image, volume }) => {
                assert!(late || self.volumes.contains_key(id(volume)), "no volume for {job:?}");
                self.images.insert(image.clone());
                return JobOutcome::Stored(Content {
                    size: 1,
                    virtual_size: 1,
                    checksum: "c".into(),
                    sha512: "s".into(),
                    refusal: None,
                });
            }
            JobSpec::Image(image::ImageJob::Disk { .. } | image::ImageJob::Empty { .. }) => {
                panic!("there is no server here: {job:?}")
            }
            JobSpec::Image(image::ImageJob::Delete { image }) => {
                self.images.remove(image);
            }
            JobSpec::Volume(job) => return self.for_volume(job, late),
            JobSpec::Disks(_) | JobSpec::Fence(_) | JobSpec::Dns(_) => {
                panic!("there is no server here: {job:?}")
            }
        }

        JobOutcome::Done
    }

    fn for_volume(&mut self, job: &volume::VolumeJob, late: bool) -> JobOutcome {
        use volume::VolumeJob as O;
        let has_snap = |s: &Store, v: &Location, snap: &str| {
            s.volumes.get(id(v)).is_some_and(|v| v.snaps.contains(snap))
        };

        match job {
            O::Copy { .. }
            | O::AwaitPivot { .. }
            | O::RefusePivot { .. }
            | O::Tag { .. }
            | O::Manage { .. }
            | O::ManageSnapshot { .. } => {
                panic!("nothing moves here: {job:?}")
            }
            O::Sweep => return JobOutcome::Later(Duration::from_secs(300)),
            O::Share { volume, .. } => assert!(late || self.volumes.contains_key(id(volume)), "{job:?}"),
            O::Create { volume, size, content, .. } => {
                let is_there = match content {
                    Source::Empty => true,
                    Source::Image(file, _) => self.images.contains(&file.image),
                    Source::Volume(source) => self.volumes.contains_key(id(source)),
                    Source::Snapshot(source, snapshot) => has_snap(self, source, snapshot),
                };
                assert!(
                    late || is_there || self.volumes.contains_key(id(volume)),
                    "nothing to make {job:?} of"
                );

                if is_there {
                    self.volumes.entry(id(volume).to_owned()).or_default().size = *size;
                }
            }
            O::Reimage { volume, size, file, .. } => {
                assert!(late || self.images.contains(&file.image), "no image for {job:?}");
                self.volumes.entry(id(volume).to_owned()).or_default().size = *size;
            }
            O::Extend { volume, size, .. } => match self.volumes.get_mut(id(volume)) {
                Some(v) => v.size = v.size.max(*size),
                None => assert!(late, "no volume for {job:?}"),
            },
            O::Revert { volume, snapshot, .. } => {
                assert!(late || has_snap(self, volume, snapshot), "{job:?}")
            }
            O::Restore { volume, size, from, .. } => {
                assert!(late || self.backups.contains_key(&from.mark), "no backup for {job:?}");
                self.volumes.entry(id(volume).to_owned()).or_default().size = *size;
            }
            O::Delete { volume } => drop(self.volumes.remove(id(volume))),
            O::Snapshot { volume, snapshot } => match self.volumes.get_mut(id(volume)) {
                Some(v) => {
                    v.snaps.insert(snapshot.clone());
                }
                None => assert!(late, "no volume for {job:?}"),
            },
            O::Unsnapshot { volume, snapshot } => {
                if let Some(v) = self.volumes.get_mut(id(volume)) {
                    v.snaps.remove(snapshot);
                }
            }
            O::Backup(volume, b) => {
                let has_parent = b.parent.as_ref().is_none_or(|p| self.backups.get(p) == Some(&b.base));
                assert!(late || has_parent && self.volumes.contains_key(id(volume)), "nothing for {job:?}");
                self.backups.insert(b.mark.clone(), b.base.clone());
            }
            O::Export { .. } => panic!("there is no gateway here: {job:?}"),
            O::Replace { .. } => panic!("there is no steward here: {job:?}"),
            O::Unbackup(b) => drop(self.backups.remove(&b.mark)),
        }

        JobOutcome::Done
    }
}

/// The id in an image's name.
fn id(volume: &Location) -> &str {
    volume.image.trim_start_matches("volume-")
}

/// The record that a job is of.
fn target(job: &JobSpec) -> String {
    use volume::VolumeJob as O;

    match job {
        JobSpec::Image(
            image::ImageJob::Watch { image, .. }
            | image::ImageJob::Copy { image, .. }
            | image::ImageJob::Disk { image, .. }
            | image::ImageJob::Empty { image }
            | image::ImageJob::Download { image, .. }
            | image::ImageJob::Delete { image },
        ) => image.clone(),
        JobSpec::Disks(_) | JobSpec::Fence(_) | JobSpec::Dns(_) => panic!("there is no server here: {job:?}"),
        JobSpec::Volume(job) => match job {
            O::Sweep => "sweep".into(),
            O::AwaitPivot { .. } | O::RefusePivot { .. } => panic!("nothing moves here: {job:?}"),
            O::Export { volume, .. } => format!("export {volume}"),
            O::Snapshot { snapshot, .. }
            | O::Unsnapshot { snapshot, .. }
            | O::ManageSnapshot { snapshot, .. } => snapshot.clone(),
            O::Backup(_, b) | O::Unbackup(b) => b.backup.clone(),
            O::Create { volume, .. }
            | O::Copy { to: volume, .. }
            | O::Manage { volume, .. }
            | O::Share { volume, .. }
            | O::Tag { volume, .. }
            | O::Reimage { volume, .. }
            | O::Extend { volume, .. }
            | O::Revert { volume, .. }
            | O::Restore { volume, .. }
            | O::Replace { disk: volume, .. }
            | O::Delete { volume } => volume.image.clone(),
        },
    }
}
