//! Pruning and verifying. Each takes its own locks, so it is safe beside backups and restores.

mod hurt;
mod object_lock;
mod prune;
mod repack;
mod verify;

pub use object_lock::Extension;
pub use verify::Findings;

use crate::Progress;
use crate::repository::{INDEX, Repository, path};
use anyhow::{bail, ensure};
use backup_core::{Id, IndexFile, Pack};
use futures_util::{StreamExt, TryStreamExt, stream};

/// Blobs of one index file. restic keeps these below 8 MiB.
const INDEX_BLOBS_MAX: usize = 30_000;

/// What becomes of an index file that cannot be read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnDamage {
    Fail,
    Remove,
}

/// One new index file, and the files that it replaces.
#[derive(Default)]
struct Replacement {
    packs: Vec<Pack>,
    blobs: usize,
    sources: Vec<Id>,
}

impl Repository {
    /// Removes files of a folder that only the holder of the exclusive lock may remove.
    async fn remove_files(&self, folder: &str, ids: Vec<Id>) -> anyhow::Result<()> {
        self.confirm_lock().await?;

        let progress = Progress::new(format!("pruning {folder}"), ids.len());
        let remove = async |id| {
            self.check_lock()?;
            self.remove_file(folder, id).await.inspect(|()| progress.step())
        };
        stream::iter(ids).map(remove).buffer_unordered(self.connections()).try_collect().await
    }

    async fn replace_index_files(
        &self,
        Replacement { packs, sources, .. }: Replacement,
    ) -> anyhow::Result<()> {
        if !packs.is_empty() {
            let id = self.put_file(INDEX, &IndexFile { packs }).await?;
            self.inherit_extension(&sources, id);
        }
        if sources.is_empty() { Ok(()) } else { self.remove_files(INDEX, sources).await }
    }

    /// Shows `keeps` each entry of each index file, and replaces the files that lose one, and the small
    /// ones. It reads them from the store, so that no removal depends on the cache. It needs the room of
    /// one file.
    async fn rewrite_index(
        &self,
        on_damage: OnDamage,
        keeps: &mut dyn FnMut(&Pack) -> bool,
    ) -> anyhow::Result<()> {
        let totals = self.index.borrow().files();
        let is_small = |id: &Id| totals.get(id).is_none_or(|file| 2 * file.blobs < INDEX_BLOBS_MAX as u64);
        let mut listed = Vec::from_iter(self.list(INDEX).await?);
        listed.sort_by_key(|(id, _)| is_small(id));
        let is_scattered = listed.iter().filter(|(id, _)| is_small(id)).count() > 1;

        let mut unread = listed.len();
        let mut files = self.index_files(listed);
        let mut next = Replacement::default();
        while let Some((id, _, file)) = files.try_next().await? {
            unread -= 1;
            let mut packs = match file {
                Ok(packs) => packs,
                Err(damage) if on_damage == OnDamage::Fail => {
                    bail!(
                        "nothing is pruned, since {} is damaged ({damage}): verify the store",
                        path(INDEX, id)
                    )
                }
                Err(_) => Vec::new(),
            };

            let entries = packs.len();
            packs.retain(&mut *keeps);
            let is_merged = is_scattered && is_small(&id);
            if packs.len() == entries && entries > 0 && !is_merged {
                continue;
            }

            let blobs: usize = packs.iter().map(|pack| pack.blobs.len()).sum();
            if next.blobs + blobs > INDEX_BLOBS_MAX {
                self.replace_index_files(std::mem::take(&mut next)).await?;
            }
            next.packs.append(&mut packs);
            next.blobs += blobs;
            next.sources.push(id);
        }

        ensure!(unread == 0, "an index file of {} has gone while the store was locked", self.store.url());
        self.replace_index_files(next).await?;
        self.read_index().await
    }
}
