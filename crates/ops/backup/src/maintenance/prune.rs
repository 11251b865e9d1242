//! The removal of the data that no backup needs.

use super::OnDamage;
use crate::folder::UNFINISHED;
use crate::now;
use crate::repository::{DATA, Repository};
use crate::reserve::is_full;
use crate::waiting::warn;
use anyhow::{anyhow, bail};
use backup_core::prune::{self, Pruned, Sweep, Used};
use backup_core::{BlobKind, Damage, Id, Pack, Snapshot};
use futures_util::{StreamExt, TryStreamExt, stream};
use std::cell::RefCell;
use std::collections::BTreeSet;

const PRUNED_NOTE: &str = "pruned";
/// The sparse packs that one pruning copies have at most so many blobs. The next one takes the others.
const REPACKED_BLOBS_MAX: usize = 1_000_000;

/// What one pass over the index has done and found.
#[derive(Default)]
struct Swept {
    freed: u64,
    /// Packs that stay, and are worth copying.
    sparse: Vec<Pack>,
}

impl Repository {
    /// The blobs that any backup needs.
    async fn used_blobs(&self) -> anyhow::Result<Used> {
        let used = RefCell::default();
        let add = async |(id, snapshot): (Id, Result<Snapshot, Damage>)| {
            let walked = match snapshot {
                Ok(snapshot) => self.walk(snapshot.tree, &used).await?,
                Err(damage) => Err(damage.to_string()),
            };
            walked.map_err(|why| {
                anyhow!(
                    "nothing is pruned, since backup {} cannot be read ({why}): verify the store",
                    id.short()
                )
            })
        };

        let snapshots = self.reread_snapshots().await?;
        let mut known: BTreeSet<Id> = snapshots.keys().copied().collect();
        known.extend(self.forgotten.borrow().iter());
        stream::iter(snapshots).map(add).buffer_unordered(self.connections()).try_collect::<()>().await?;

        // One wrong answer of the store, to the listing or to a read, would cost a backup all its data.
        if let Some(id) = self.snapshot_ids().await?.difference(&known).next() {
            bail!(
                "nothing is pruned, since the store lists the backup {}, but has not given it: \
                 try again, or forget that backup",
                id.short()
            );
        }
        Ok(used.into_inner())
    }

    /// The blobs that restores are reading. Their backups may have expired since they began.
    async fn locked_blobs(&self) -> anyhow::Result<Used> {
        let mut locked = Used::default();
        for tree in self.locked_trees().await? {
            let blobs = RefCell::default();
            // The restore of a tree that cannot be read fails by itself.
            drop(self.walk(tree, &blobs).await?);
            locked.extend(&blobs.into_inner());
        }
        Ok(locked)
    }

    /// Removes the packs that no backup needs, the lost ones, and those that copies have `replaced`.
    async fn sweep(&self, used: &mut Used, replaced: BTreeSet<Id>) -> anyhow::Result<Swept> {
        let lost = self.index.borrow().lost().clone();
        let mut swept = Swept::default();
        let mut sparse_blobs = 0;
        let mut sweep = Sweep::new(used, &lost, &replaced);
        let mut keeps = |pack: &Pack| {
            let is_kept = sweep.keeps(pack);
            let is_shared = pack.blobs.len() > 1;
            if is_kept && is_shared && sparse_blobs < REPACKED_BLOBS_MAX && sweep.used().is_sparse(pack) {
                sparse_blobs += pack.blobs.len();
                swept.sparse.push(pack.clone());
            }
            is_kept
        };
        self.rewrite_index(OnDamage::Fail, &mut keeps).await?;
        self.index.borrow_mut().set_lost(BTreeSet::new());

        // All backups are whole if the packs that stay have all that they need.
        let mut whole_disks = self.known.take().whole_disks;
        self.carry_over(Default::default());
        if sweep.is_complete() {
            whole_disks.retain(|tree| sweep.used().contains(BlobKind::Tree, *tree));
            let mut known = self.known.borrow_mut();
            known.whole_disks = whole_disks;
            known.hurt = Some(BTreeSet::new());
        }

        let removed = self.stored_packs(|id| sweep.removes(id)).await?;
        swept.freed = removed.iter().map(|(_, bytes)| bytes).sum();
        self.remove_files(DATA, removed.into_iter().map(|(id, _)| id).collect()).await?;
        Ok(swept)
    }

    /// True if pruning is worth its cost, which follows the size of the store. It is known once a lock was
    /// held.
    fn is_pruning_due(&self) -> bool {
        let bytes = self.index.borrow().totals().pack_bytes + self.unread_bytes.get();
        prune::is_due(self.cache.read(PRUNED_NOTE), now(), bytes) || self.lost_packs() > 0
    }

    /// As [`Repository::prune_unless_busy`], for the end of a run. Mostly it is not due, and frees nothing.
    pub async fn prune_if_due(&self) -> anyhow::Result<Option<u64>> {
        if self.is_pruning_due() { self.prune_unless_busy().await } else { Ok(Some(0)) }
    }

    /// As [`Repository::prune`], but it does not wait for work that is under way.
    pub async fn prune_unless_busy(&self) -> anyhow::Result<Option<u64>> {
        if self.is_busy().await? { Ok(None) } else { self.prune().await.map(Some) }
    }

    /// Removes the data that no backup needs, and gives its bytes.
    pub async fn prune(&self) -> anyhow::Result<u64> {
        let try_prune = || self.locked(true, self.prune_alone());
        match Box::pin(try_prune()).await {
            Err(error) if is_full(&error) => {}
            pruned => return pruned,
        }

        self.release_reserve().await?;
        let pruned = self.when_room_shows(|| Box::pin(try_prune())).await;
        if let Err(error) = self.fill_reserve().await {
            warn(&format!("the store has no reserve for the next pruning: {error:#}"));
        }
        pruned
    }

    async fn prune_alone(&self) -> anyhow::Result<u64> {
        let locked = self.locked_blobs().await?;
        let mut used = self.used_blobs().await?;
        used.extend(&locked);
        let Swept { mut freed, mut sparse } = self.sweep(&mut used, BTreeSet::new()).await?;

        // Waiting processes write locks meanwhile, and those are small.
        for (name, _) in self.store.list(UNFINISHED).await?.into_iter().filter(|(_, bytes)| *bytes > 1024) {
            self.store.remove(&format!("{UNFINISHED}/{name}")).await?;
        }

        // The reader of a locked blob would not learn of its copy.
        sparse.retain(|pack| locked.blobs_in(pack).next().is_none());

        // Copies need room, so they come last. Where a removal frees nothing, they would only add.
        if !sparse.is_empty() && !self.keeps_versions() {
            let written = self.written();
            match self.copy_sparse_packs(&sparse, &used).await {
                Ok(replaced) if replaced.is_empty() => {}
                Ok(replaced) => {
                    freed += self.sweep(&mut used, replaced).await?.freed;
                    freed = freed.saturating_sub(self.written() - written);
                }
                Err(error) if is_full(&error) => {
                    warn("the store is too full for repacking its partly unused packs");
                    // The copies that are in no index file yet go again.
                    let copies = self.unindexed.take();
                    self.remove_files(DATA, copies.iter().map(|pack| pack.id).collect()).await?;
                    self.read_index().await?;
                }
                Err(error) => return Err(error),
            }
        }

        let bytes = self.index.borrow().totals().pack_bytes;
        self.cache.write(PRUNED_NOTE, &Pruned { time: now(), bytes });
        Ok(freed)
    }
}
