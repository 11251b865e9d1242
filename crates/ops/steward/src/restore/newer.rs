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

    /// The backup of each of these items that has one: the newest up to the time `until` that fits the
    /// records. Newer ones that are not taken are named. `all` has the oldest first.
    pub(super) async fn choose_backups<'b>(
        &self,
        all: &'b [Backup],
        records: &Backup,
        items: &[Item],
        until: i64,
    ) -> BTreeMap<&'b Item, &'b Backup> {
        let mut histories = BTreeMap::<&Item, Vec<&Backup>>::new();
        for backup in all.iter().filter(|backup| backup.snapshot.hostname == records.snapshot.hostname) {
            histories.entry(&backup.item).or_default().push(backup);
        }

        let wanted = BTreeSet::from_iter(items);
        let mut chosen = BTreeMap::new();
        let mut passed_over = Vec::new();
        for (item, history) in histories {
            let (earlier, later) = history.split_at(history.partition_point(|b| b.time() <= records.time()));
            let mut taken = earlier.last().copied().filter(|_| wanted.contains(item));

            // An image never changes.
            if matches!(item.kind, Kind::Records | Kind::Image) {
                chosen.extend(taken.map(|backup| (item, backup)));
                continue;
            }

            if let Some(of_run) = taken {
                for newer in later.iter().rev().filter(|backup| backup.time() <= until) {
                    if self.fits(newer, of_run).await.unwrap_or(false) {
                        taken = Some(newer);
                        break;
                    }
                }
            }
            chosen.extend(taken.map(|backup| (item, backup)));
            passed_over
                .extend(later.last().filter(|last| taken.is_none_or(|taken| taken.id != last.id)).copied());
        }

        for backup in passed_over.iter().take(NAMED_MAX) {
            let which = format!("{} of {}", backup.id.short(), backup.snapshot.time);
            self.report
                .note(&format!("{} has the newer backup {which}: see `loligo backup restore`", backup.item));
        }
        if let Some(more) = passed_over.len().checked_sub(NAMED_MAX).filter(|more| *more > 0) {
            self.report.note(&format!("{more} more items have newer backups: see `loligo backup list`"));
        }
        chosen
    }
}
