//! Which backup of each item a restore of everything takes. Another schedule may have saved an item after
//! the run whose records are restored.

use super::{Restorer, disks};
use crate::other_clusters::Location;
use crate::saved;
use backup::{Backup, Files};
use backup_core::{Item, Kind};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// So many newer backups that are not taken are named.
const NAMED_MAX: usize = 20;

/// The backups from which an item is restored.
#[derive(Clone, Copy)]
pub(super) struct Choice<'a> {
    /// It has the item's content.
    pub backup: &'a Backup,
    /// The newest one up to the records' run.
    pub of_run: &'a Backup,
}

/// What the cloud's records rely on. A rebuild, a move or another key gives a disk another id.
fn shape(files: &Files) -> BTreeSet<(Location<'_>, &str, u64)> {
    disks(files).map(|(node, disk)| (disk.into(), &*disk.image_id, node.size)).collect()
}

/// The project of each volume. The records would give a volume that has changed hands to its former owner.
fn volume_owners(files: &Files) -> BTreeMap<&String, &Value> {
    let volumes = files.manifest.settings["volumes"].as_object().into_iter().flatten();
    volumes.map(|(device, volume)| (device, &volume["os-vol-tenant-attr:tenant_id"])).collect()
}

/// The records bring their own TPM, which may not unlock a newer disk.
fn tpm_digest(files: &Files) -> anyhow::Result<Option<String>> {
    let machine = saved::machine(&files.manifest.settings)?;
    Ok(machine.and_then(|machine| machine.tpm_state).map(|state| state.digest))
}

impl Restorer<'_> {
    /// True if a newer backup can stand in for the one of the records' run. It fails unless that is whole.
    async fn fits(&self, newer: &Backup, of_run: &Backup) -> anyhow::Result<bool> {
        let repository = self.repository;
        match newer.item.kind {
            Kind::Bucket => {
                let saved = repository.saved_bucket(newer).await?;
                repository.check_saved_bucket(&saved).await?;

                let bucket = saved.settings.bucket;
                let former = repository.saved_bucket(of_run).await?.settings.bucket;
                Ok(bucket.owner == former.owner && bucket.created == former.created)
            }
            Kind::FileSystem => {
                repository.check_saved_folder(&repository.saved_folder(newer).await?).await?;
                Ok(true)
            }
            _ => {
                let files = repository.files(newer).await?;
                for (node, _) in disks(&files) {
                    repository.check_disk(node)?;
                }

                let former = repository.files(of_run).await?;
                Ok(shape(&files) == shape(&former)
                    && volume_owners(&files) == volume_owners(&former)
                    && tpm_digest(&files)? == tpm_digest(&former)?)
            }
        }
    }

    /// Names the newest backups of items that come back without them. Those up to `until` were asked for, so
    /// the restore is incomplete without them.
    fn name_passed_over(&self, backups: Vec<&Backup>, until: i64) {
        let (wanted, unwanted): (Vec<_>, Vec<_>) =
            backups.into_iter().partition(|backup| backup.time() <= until);

        for backup in wanted {
            let id = backup.id.short();
            let reason = format!(
                "its backup of {} does not fit the older databases: see `loligo backup restore {id}`",
                backup.snapshot.time
            );
            self.report.leave_out(&format_args!("the newest state of {}", backup.item), &reason);
        }

        for backup in unwanted.iter().take(NAMED_MAX) {
            let which = format!("{} of {}", backup.id.short(), backup.snapshot.time);
            self.report
                .note(&format!("{} has the newer backup {which}: see `loligo backup restore`", backup.item));
        }
        if unwanted.len() > NAMED_MAX {
            let more = unwanted.len() - NAMED_MAX;
            self.report.note(&format!("{more} more items have newer backups: see `loligo backup list`"));
        }
    }

    /// The backup of each of these items that has one: the newest up to the time `until` that fits the
    /// records. Newer ones that are not taken are named. `all` has the oldest first.
    pub(super) async fn choose_backups<'b>(
        &self,
        all: &'b [Backup],
        records: &Backup,
        items: &[Item],
        until: i64,
    ) -> BTreeMap<&'b Item, Choice<'b>> {
        let mut histories = BTreeMap::<&Item, Vec<&Backup>>::new();
        for backup in all.iter().filter(|backup| backup.snapshot.hostname == records.snapshot.hostname) {
            histories.entry(&backup.item).or_default().push(backup);
        }
        histories.retain(|item, _| item.kind != Kind::Records);

        let wanted = BTreeSet::from_iter(items);
        let mut chosen = BTreeMap::new();
        let mut passed_over = Vec::new();
        for (item, history) in histories {
            let (earlier, later) = history.split_at(history.partition_point(|b| b.time() <= records.time()));
            let of_run = if wanted.contains(item) { earlier.last().copied() } else { None };
            let Some(of_run) = of_run else {
                passed_over.extend(later.last().copied());
                continue;
            };

            let mut backup = of_run;
            // An image never changes.
            if item.kind != Kind::Image {
                for newer in later.iter().rev().filter(|newer| newer.time() <= until) {
                    if self.fits(newer, of_run).await.unwrap_or(false) {
                        backup = newer;
                        break;
                    }
                }
                passed_over.extend(later.last().copied().filter(|last| last.id != backup.id));
            }
            chosen.insert(item, Choice { backup, of_run });
        }

        self.name_passed_over(passed_over, until);
        chosen
    }
}
