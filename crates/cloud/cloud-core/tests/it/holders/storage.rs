//! [`Storage`]: what the cloud's jobs do to the content of images. It guards nothing, so that only the
//! cloud's own decisions keep a job from doing harm.

use cloud_state::compute::{BEFORE_RESIZE, DiskJob};
use cloud_state::image::{self, ImageJob};
use cloud_state::jobs::{JobOutcome, JobSpec};
use cloud_state::volume::{Content, CopyPurpose, SnapshotJob, SnapshotStage, VolumeJob};
use std::collections::BTreeMap;

/// A word that stands for all bytes of an image.
pub type Stamp = &'static str;

#[derive(Clone, Debug)]
pub struct Image {
    id: u64,
    head: Stamp,
    snapshots: BTreeMap<String, Stamp>,
}

/// A client that has opened an image, and relies on its content.
#[derive(Clone, Debug, PartialEq)]
pub struct Session {
    id: u64,
    content: Stamp,
}

#[derive(Clone, Default)]
pub struct Storage {
    /// By name. Backups go by their ids.
    images: BTreeMap<String, Image>,
    /// The initiators of iSCSI targets, by the name of the image.
    initiators: BTreeMap<String, Session>,
    last_id: u64,
}

impl Storage {
    /// Gives a name to a new image.
    pub fn create(&mut self, name: &str, head: Stamp) -> &mut Image {
        self.last_id += 1;
        self.images.insert(name.to_owned(), Image { id: self.last_id, head, snapshots: BTreeMap::new() });
        self.images.get_mut(name).unwrap()
    }

    pub fn head(&self, name: &str) -> Option<Stamp> {
        Some(self.images.get(name)?.head)
    }

    pub fn snapshot(&self, name: &str, snapshot: &str) -> Option<Stamp> {
        self.images.get(name)?.snapshots.get(snapshot).copied()
    }

    pub fn open(&self, name: &str) -> Option<Session> {
        self.images.get(name).map(|image| Session { id: image.id, content: image.head })
    }

    /// A write of the disk's user, who is its initiator if it has one.
    pub fn write(&mut self, name: &str, content: Stamp) {
        self.images.get_mut(name).unwrap().head = content;
        if let Some(session) = self.initiators.get_mut(name) {
            session.content = content;
        }
    }

    /// Swaps in a new image that has the former one's snapshots.
    fn replace(&mut self, name: &str, head: Stamp) {
        let snapshots = self.images.remove(name).map(|former| former.snapshots);
        self.create(name, head).snapshots = snapshots.unwrap_or_default();
    }

    fn take_snapshot(&mut self, name: &str, snapshot: &str) -> Option<()> {
        let image = self.images.get_mut(name)?;
        image.snapshots.insert(snapshot.to_owned(), image.head);
        Some(())
    }

    fn remove_snapshot(&mut self, name: &str, snapshot: &str) {
        if let Some(image) = self.images.get_mut(name) {
            image.snapshots.remove(snapshot);
        }
    }

    fn roll_back(&mut self, name: &str, snapshot: &str) -> Option<()> {
        self.images.get_mut(name)?.head = self.snapshot(name, snapshot)?;
        Some(())
    }

    /// Runs a job, which fails if it misses an image. An error says that it has harmed an initiator.
    pub fn run(&mut self, job: &JobSpec) -> Result<JobOutcome, String> {
        let outcome = match job {
            JobSpec::Volume(job) => self.for_volume(job).map(|()| JobOutcome::Done),
            JobSpec::Disks(job) => self.for_disks(job).map(|()| JobOutcome::Done),
            JobSpec::Image(job) => self.for_image(job),
            JobSpec::Fence(_) | JobSpec::Dns(_) => Some(JobOutcome::Done),
        };

        if self.initiators.iter().any(|(name, session)| self.open(name).as_ref() != Some(session)) {
            return Err("the image of an iSCSI target was changed behind its initiator".into());
        }
        Ok(outcome.unwrap_or(JobOutcome::Failed { why: "an image is missing".into(), again: false }))
    }

    fn for_image(&mut self, job: &ImageJob) -> Option<JobOutcome> {
        match job {
            ImageJob::Copy { image, volume } => self.replace(image, self.head(&volume.image)?),
            ImageJob::Disk { image, disk, .. } => self.replace(image, self.head(disk)?),
            ImageJob::Empty { image } | ImageJob::Download { image, .. } => self.replace(image, "zeros"),
            ImageJob::Watch { .. } => return Some(JobOutcome::Done),
            ImageJob::Delete { image } => {
                self.images.remove(image);
                return Some(JobOutcome::Done);
            }
        }

        Some(JobOutcome::Stored(image::Content {
            size: 1,
            virtual_size: 1,
            checksum: String::new(),
            sha512: String::new(),
            refusal: None,
        }))
    }

    fn for_volume(&mut self, job: &VolumeJob) -> Option<()> {
        match job {
            VolumeJob::Create { volume, content, .. } => {
                let head = match content {
                    Content::Empty => "zeros",
                    Content::Image(at, _) | Content::Volume(at) => self.head(&at.image)?,
                    Content::Snapshot(at, snapshot) => self.snapshot(&at.image, snapshot)?,
                };
                self.create(&volume.image, head);
            }
            VolumeJob::Reimage { volume, file, .. } => self.replace(&volume.image, self.head(&file.image)?),
            VolumeJob::Restore { volume, from, .. } => self.replace(&volume.image, self.head(&from.backup)?),
            VolumeJob::Replace { disk, .. } => self.replace(&disk.image, "stored"),
            VolumeJob::Revert { volume, snapshot, .. } => self.roll_back(&volume.image, snapshot)?,
            VolumeJob::Delete { volume, .. } => drop(self.images.remove(&volume.image)),
            VolumeJob::Snapshot { volume, snapshot } => self.take_snapshot(&volume.image, snapshot)?,
            VolumeJob::Unsnapshot { volume, snapshot } => self.remove_snapshot(&volume.image, snapshot),
            VolumeJob::Export { image, logins, .. } => {
                if logins.is_empty() {
                    self.initiators.remove(&image.image);
                } else {
                    self.initiators.insert(image.image.clone(), self.open(&image.image)?);
                }
            }
            VolumeJob::Copy { from, to, purpose, .. } => {
                let source = self.images.get(&from.image)?.clone();
                let target = self.create(&to.image, source.head);
                if matches!(purpose, CopyPurpose::Move { .. }) {
                    target.snapshots = source.snapshots;
                }
            }
            VolumeJob::Backup(volume, saved) => {
                let head = match &saved.snapshot {
                    Some(snapshot) => self.snapshot(&volume.image, snapshot)?,
                    None => self.head(&volume.image)?,
                };
                self.create(&saved.backup, head);
            }
            VolumeJob::Unbackup(saved) => drop(self.images.remove(&saved.backup)),
            VolumeJob::Share { .. }
            | VolumeJob::Tag { .. }
            | VolumeJob::Extend { .. }
            | VolumeJob::Manage { .. }
            | VolumeJob::ManageSnapshot { .. }
            | VolumeJob::AwaitPivot { .. }
            | VolumeJob::RefusePivot { .. }
            | VolumeJob::Sweep => {}
        }
        Some(())
    }

    fn for_disks(&mut self, job: &DiskJob) -> Option<()> {
        match job {
            DiskJob::Make(disks) => {
                for disk in disks {
                    let head = disk.from.as_ref().map_or(Some("zeros"), |image| self.head(image))?;
                    self.create(&disk.name, head);
                }
            }
            DiskJob::Remove(names) => self.images.retain(|name, _| !names.contains(name)),
            DiskJob::Retire { name } => drop(self.images.remove(name)),
            DiskJob::Verify { images } => images.iter().try_for_each(|at| self.head(&at.image).map(drop))?,
            DiskJob::Grow { name, .. } => self.take_snapshot(name, BEFORE_RESIZE)?,
            DiskJob::GoBack { name, .. } => self.roll_back(name, BEFORE_RESIZE)?,
            DiskJob::Forget { name } => self.remove_snapshot(name, BEFORE_RESIZE),
            DiskJob::Snapshot(SnapshotJob { stage, images, .. }) => {
                for (at, snapshot) in images {
                    match stage {
                        SnapshotStage::Take => self.take_snapshot(&at.image, snapshot)?,
                        SnapshotStage::Apply => self.roll_back(&at.image, snapshot)?,
                        SnapshotStage::Remove => self.remove_snapshot(&at.image, snapshot),
                        _ => {}
                    }
                }
            }
            DiskJob::Config { .. } | DiskJob::Fence { .. } | DiskJob::AwaitClosed { .. } => {}
        }
        Some(())
    }
}
