//! The snapshot files of a store. They never change, so each is read once, and the cache keeps them.

use crate::cache::Snapshots;
use crate::repository::{SNAPSHOTS, WHOLE, path};
use crate::{Backup, Repository};
use backup_core::{Damage, Id, Item, Snapshot, decode_file};
use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};

const SNAPSHOTS_NOTE: &str = "snapshots";
/// The note is written anew when it lacks so many files.
const UNNOTED_MAX: usize = 16;

impl Repository {
    /// All files of `snapshots`, also restic's own and damaged ones.
    pub(crate) async fn snapshots(&self) -> anyhow::Result<BTreeMap<Id, Result<Snapshot, Damage>>> {
        let listed = self.list(SNAPSHOTS).await?;
        let noted = || self.cache.read(SNAPSHOTS_NOTE).unwrap_or_default();
        let mut known =
            self.snapshots.take().unwrap_or_else(|| Snapshots { sound: noted(), ..Default::default() });
        known.sound.retain(|id, (bytes, _)| listed.get(id) == Some(&*bytes));

        let unread = Vec::from_iter(listed.into_keys().filter(|id| !known.sound.contains_key(id)));
        let read = async |id| anyhow::Ok((id, self.store.get(&path(SNAPSHOTS, id), WHOLE).await?));
        let mut files = stream::iter(unread).map(read).buffer_unordered(self.connections());

        let mut all = BTreeMap::new();
        while let Some((id, file)) = files.try_next().await? {
            // It may have gone meanwhile.
            let Some(file) = file else { continue };
            match decode_file(&self.key, &file) {
                Ok(snapshot) => {
                    known.sound.insert(id, (file.len() as u64, snapshot));
                    known.unnoted += 1;
                }
                Err(damage) => drop(all.insert(id, Err(damage))),
            }
        }

        if known.unnoted >= UNNOTED_MAX {
            self.cache.write(SNAPSHOTS_NOTE, &known.sound);
            known.unnoted = 0;
        }
        known.has_damaged = !all.is_empty();
        all.extend(known.sound.iter().map(|(id, (_, snapshot))| (*id, Ok(snapshot.clone()))));
        self.snapshots.replace(Some(known));
        Ok(all)
    }

    /// The same without the cache, which would hide that a file has been damaged since.
    pub(crate) async fn reread_snapshots(&self) -> anyhow::Result<BTreeMap<Id, Result<Snapshot, Damage>>> {
        self.cache.remove(SNAPSHOTS_NOTE);
        self.snapshots.replace(Some(Snapshots::default()));
        self.snapshots().await
    }

    pub(crate) fn has_damaged_snapshot(&self) -> bool {
        self.snapshots.borrow().as_ref().is_some_and(|known| known.has_damaged)
    }

    /// Our backups, oldest first.
    pub async fn backups(&self) -> anyhow::Result<Vec<Backup>> {
        let ours = |(id, file): (Id, Result<Snapshot, Damage>)| {
            let snapshot = file.ok()?;
            Some(Backup { id, item: Item::of(&snapshot)?, snapshot })
        };
        let mut all: Vec<Backup> = self.snapshots().await?.into_iter().filter_map(ours).collect();
        all.sort_by_cached_key(|backup| (backup.time(), backup.began(), backup.item.clone()));
        Ok(all)
    }

    /// The ids of all snapshot files, also of restic's own.
    pub fn snapshot_ids(&self) -> LocalBoxFuture<'_, anyhow::Result<BTreeSet<Id>>> {
        async move { Ok(self.list(SNAPSHOTS).await?.into_keys().collect()) }.boxed_local()
    }

    /// `None` if its file is gone, damaged, or not one of ours.
    pub fn backup(&self, id: Id) -> LocalBoxFuture<'_, anyhow::Result<Option<Backup>>> {
        async move {
            let Some(Ok(snapshot)) = self.get_file::<Snapshot>(SNAPSHOTS, id).await? else { return Ok(None) };
            Ok(Item::of(&snapshot).map(|item| Backup { id, item, snapshot }))
        }
        .boxed_local()
    }
}
