//! [`Ledger`]: the check that no acknowledged write of a guest is lost unless its owner has asked for that.
//!
//! A guest that runs is taken to write always. Writes are numbered, and each job that destroys some needs a
//! [`Permit`] that reaches back to the first of them.

use crate::world::{START, World};
use cloud_core::compute::{BEFORE_RESIZE, DiskJob};
use cloud_core::jobs::JobSpec;
use cloud_core::{Timestamp, volume};
use cloud_state::compute::VmState;
use std::collections::BTreeMap;

/// What an owner has agreed to lose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// What a server's own disks have got after the write with this number.
    Since(u64),
    /// All that a volume, or a server's root disk, has.
    Content,
    /// All disks that go with a server, even under its guest.
    Server,
}

struct Permit {
    /// The id of a server or a volume.
    owner: String,
    loss: Loss,
    /// Its action was broken off, or another has followed. So it ends with the guest's next write.
    is_closing: bool,
}

#[derive(Default)]
struct Image {
    first_write: Option<u64>,
    /// By name: its time, and the first write after it.
    snapshots: BTreeMap<String, (Timestamp, Option<u64>)>,
}

#[derive(Default)]
pub struct Ledger {
    /// The number of the last write.
    pub writes: u64,
    /// By pool and name. A volume keeps the name of its first image.
    images: BTreeMap<String, Image>,
    permits: Vec<Permit>,
    /// The server of each root volume.
    pub roots: BTreeMap<String, String>,
    /// A planted bug, as release 0.3 had it: only a confirmation removes the snapshot of a resize.
    pub keeps_snapshots: bool,
    /// Its other half: a revert takes the snapshot however old it is.
    pub trusts_snapshots: bool,
}

/// The id of the server or volume in an image's name.
fn id_in(image: &str) -> &str {
    let name = image.split_once('/').map_or(image, |(_, name)| name);
    &name.trim_start_matches("volume-")[..36]
}

/// True for a disk whose content counts only while its guest runs.
fn is_scratch(image: &str) -> bool {
    [".swap", ".config", ".rescue"].iter().any(|suffix| image.ends_with(suffix))
}

impl Ledger {
    /// The owner of a server or a volume asks for an action that loses writes.
    pub fn permit(&mut self, owner: &str, loss: Loss) {
        self.permits.push(Permit { owner: owner.to_owned(), loss, is_closing: false });
    }

    /// The action of the last permit was refused.
    pub fn withdraw(&mut self) {
        self.permits.pop();
    }

    /// What has been asked for so far may lose no write that comes from now on.
    pub fn close(&mut self, owner: &str) {
        self.permits.iter_mut().filter(|p| p.owner == owner).for_each(|permit| permit.is_closing = true);
    }

    pub fn losses(&self, owner: &str) -> Vec<Loss> {
        self.permits.iter().filter(|permit| permit.owner == owner).map(|permit| permit.loss).collect()
    }

    pub fn write(&mut self, name: &str) {
        self.writes += 1;
        let image = self.images.entry(name.to_owned()).or_default();
        image.first_write.get_or_insert(self.writes);
        for (_, first_write) in image.snapshots.values_mut() {
            first_write.get_or_insert(self.writes);
        }

        let owners = [Some(id_in(name)), self.roots.get(id_in(name)).map(String::as_str)];
        self.permits.retain(|permit| !permit.is_closing || !owners.contains(&Some(permit.owner.as_str())));
    }

    /// Takes an image back to a snapshot, or to nothing.
    fn lose(&mut self, name: &str, snapshot: Option<&str>, is_open: bool) {
        let mut own = self.losses(id_in(name));
        let of_server = self.roots.get(id_in(name)).map(|server| self.losses(server)).unwrap_or_default();
        own.extend(of_server.into_iter().filter(|loss| !matches!(loss, Loss::Since(_))));
        let is_deleted = own.contains(&Loss::Server);
        assert!(!is_open || is_deleted, "lost writes: {name} is overwritten while its guest runs");

        let image = self.images.entry(name.to_owned()).or_default();
        let first = snapshot.map_or(image.first_write, |name| image.snapshots[name].1);
        let Some(first) = first.filter(|_| !is_scratch(name)) else { return };
        let is_permitted = own.iter().any(|loss| match loss {
            Loss::Since(write) => first > *write,
            Loss::Content => !name.contains("_disk."),
            Loss::Server => true,
        });

        assert!(
            is_permitted,
            "lost writes: {name} loses those from {first} on, and its owner has allowed {own:?}"
        );

        for write in image.snapshots.values_mut().map(|(_, write)| write).chain([&mut image.first_write]) {
            write.take_if(|write| *write >= first);
        }
    }

    fn remove(&mut self, name: &str, is_open: bool) {
        self.lose(name, None, is_open);
        self.images.remove(name);
    }

    fn snapshots(&mut self, name: &str) -> &mut BTreeMap<String, (Timestamp, Option<u64>)> {
        &mut self.images.entry(name.to_owned()).or_default().snapshots
    }
}

impl World {
    /// Enters a job that the storage carries out now.
    pub fn check_job(&mut self, job: &JobSpec) {
        if self.ledger.is_none() {
            return;
        }

        let open = self.check_writers();
        let now = Timestamp::from(START + self.now);
        let mut ledger = self.ledger.take().expect("there is one");
        let own = |name: &String| format!("vms/{name}");
        let mut remove = |name: &String| ledger.remove(&own(name), open.contains(&own(name)));
        match job {
            JobSpec::Disks(DiskJob::Make(disks)) => {
                disks.iter().filter(|d| d.anew).for_each(|d| remove(&d.name))
            }
            JobSpec::Disks(DiskJob::Config { name, .. } | DiskJob::Retire { name }) => remove(name),
            JobSpec::Disks(DiskJob::Remove(names)) => names.iter().for_each(remove),
            JobSpec::Disks(DiskJob::Grow { name, .. }) => {
                ledger.snapshots(&own(name)).entry(BEFORE_RESIZE.into()).or_insert((now, None));
            }
            JobSpec::Disks(DiskJob::GoBack { name, not_before }) => {
                let name = own(name);
                let is_trusted = ledger.trusts_snapshots;
                let taken = ledger.snapshots(&name).get(BEFORE_RESIZE).map(|(taken, _)| *taken);
                if taken.is_some_and(|taken| is_trusted || taken >= *not_before) {
                    ledger.lose(&name, Some(BEFORE_RESIZE), open.contains(&name));
                    self.rollbacks += 1;
                }
                ledger.snapshots(&name).remove(BEFORE_RESIZE);
            }
            JobSpec::Disks(DiskJob::Forget { name }) => {
                let server = self.state().and_then(|state| state.compute.servers.get(id_in(name)));
                if !ledger.keeps_snapshots || server.is_none_or(|s| s.vm_state == VmState::Resized) {
                    ledger.snapshots(&own(name)).remove(BEFORE_RESIZE);
                }
            }
            JobSpec::Disks(DiskJob::Snapshot(job)) if job.stage == volume::SnapshotStage::Take => {
                for (at, snapshot) in &job.images {
                    let job = volume::VolumeJob::Snapshot { volume: at.clone(), snapshot: snapshot.clone() };
                    self.check_volume_job(&mut ledger, &job, &open, now);
                }
            }
            JobSpec::Volume(job) => self.check_volume_job(&mut ledger, job, &open, now),
            _ => {}
        }

        self.ledger = Some(ledger);
    }

    fn check_volume_job(
        &self,
        ledger: &mut Ledger,
        job: &volume::VolumeJob,
        open: &[String],
        now: Timestamp,
    ) {
        use volume::VolumeJob::{Delete, Reimage, Restore, Revert, Snapshot};
        let (Snapshot { volume, .. }
        | Revert { volume, .. }
        | Reimage { volume, .. }
        | Restore { volume, .. }
        | Delete { volume }) = job
        else {
            return;
        };

        let image = volume.to_string();
        let (Some(name), is_open) = (self.contents.first_image(&image), open.contains(&image)) else {
            return;
        };

        match job {
            Snapshot { snapshot, .. } => {
                ledger.snapshots(name).entry(snapshot.clone()).or_insert((now, None));
            }
            Revert { snapshot, .. } => ledger.lose(name, Some(snapshot), is_open),
            // A move leaves images behind.
            Delete { .. } if !self.contents.is_only_copy(&image) => {}
            _ => ledger.lose(name, None, is_open),
        }
    }
}
