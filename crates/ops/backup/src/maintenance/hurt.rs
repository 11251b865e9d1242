//! The search for backups that need a blob which the store lacks. It reads their trees, but none of their
//! data.

use crate::repository::{Repository, SNAPSHOTS, path};
use backup_core::{Damage, Id, Item, Snapshot};
use futures_util::{StreamExt, TryStreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::Mutex;

fn describe(snapshot: &Snapshot) -> String {
    let item = Item::of(snapshot).map_or_else(|| snapshot.paths.join(" "), |item| item.to_string());
    format!("{} of {}", item.escape_debug(), snapshot.time)
}

impl Repository {
    /// The hurt ones of these backups, each with what it is of. All other backups must be known to be whole.
    pub(super) async fn find_hurt(
        &self,
        snapshots: BTreeMap<Id, Result<Snapshot, Damage>>,
    ) -> anyhow::Result<BTreeMap<Id, String>> {
        // The snapshots came first, so their blobs are in this index.
        self.read_index().await?;
        self.carry_over(self.known.take());

        let whole_trees = Mutex::default();
        let judge = async |(id, snapshot): (Id, Result<Snapshot, Damage>)| {
            let Ok(snapshot) = snapshot else {
                return anyhow::Ok(Some((id, format!("the damaged file {}", path(SNAPSHOTS, id)))));
            };
            let is_whole = self.is_whole(snapshot.tree, &whole_trees).await?;
            Ok((!is_whole).then(|| (id, describe(&snapshot))))
        };
        let judged: Vec<_> =
            stream::iter(snapshots).map(judge).buffer_unordered(self.connections()).try_collect().await?;

        let hurt: BTreeMap<Id, String> = judged.into_iter().flatten().collect();
        let mut known = self.known.borrow_mut();
        known.hurt = Some(hurt.keys().copied().collect());
        if !hurt.is_empty() {
            // A tree may be damaged, which no listing shows.
            known.whole_disks.clear();
        }
        Ok(hurt)
    }

    /// True if no backup was hurt when this machine last looked, and the last lock has found no loss since.
    pub fn is_known_whole(&self) -> bool {
        self.known.borrow().hurt.as_ref().is_some_and(BTreeSet::is_empty) && !self.has_damaged_snapshot()
    }

    /// The backups that need a blob which the store lacks. It looks at all of them only after a loss.
    pub async fn incomplete_backups(&self) -> anyhow::Result<Vec<Id>> {
        self.locked(false, self.incomplete_backups_under_lock()).await
    }

    /// [`Repository::incomplete_backups`] for a caller that holds the store's lock.
    pub async fn incomplete_backups_under_lock(&self) -> anyhow::Result<Vec<Id>> {
        let mut snapshots = self.snapshots().await?;
        if let Some(suspects) = &self.known.borrow().hurt {
            snapshots.retain(|id, snapshot| suspects.contains(id) || snapshot.is_err());
        }
        Ok(self.find_hurt(snapshots).await?.into_keys().collect())
    }
}
