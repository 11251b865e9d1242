//! For a reader that follows a store: it lists the ids again and again, and reads each backup once.

use crate::repository::SNAPSHOTS;
use crate::{Backup, Repository};
use backup_core::{Id, Item, Snapshot};
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use std::collections::BTreeSet;

impl Repository {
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
