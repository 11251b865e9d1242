//! The part of pruning that frees the unused room in shared packs.

use crate::packer::Packer;
use crate::repository::{DATA, path};
use crate::{Progress, Repository};
use backup_core::prune::Used;
use backup_core::{Id, Pack};
use std::collections::BTreeSet;

impl Repository {
    /// It copies nothing if one of the blobs cannot be read. A verification deals with that pack.
    async fn copy_used(&self, pack: &Pack, used: &Used, packer: &Packer<'_>) -> anyhow::Result<()> {
        let mut contents = Vec::new();
        for blob in used.blobs_in(pack) {
            let Ok(content) = self.try_blob(blob.kind, blob.id).await? else { return Ok(()) };
            contents.push((blob, content));
        }

        for (blob, content) in contents {
            packer.add(blob.kind, blob.id, content.into()).await?;
        }
        Ok(())
    }

    /// True if the store has a pack up to its last byte.
    async fn has_pack(&self, pack: &Pack) -> anyhow::Result<bool> {
        let end = pack.file_bytes();
        Ok(self.store.get(&path(DATA, pack.id), end - 1..end).await?.is_some_and(|byte| !byte.is_empty()))
    }

    /// Stores the used blobs of these packs once more, and gives the packs that can go for it. It removes
    /// nothing.
    pub(super) async fn copy_sparse_packs(
        &self,
        sparse: &[Pack],
        used: &Used,
    ) -> anyhow::Result<BTreeSet<Id>> {
        let progress = Progress::new("repacking", sparse.len());
        let packer = Packer::recording(self);
        for pack in sparse {
            self.copy_used(pack, used, &packer).await?;
            progress.step();
        }

        let written = packer.finish().await?;
        self.flush_index().await?;

        let mut copies = Vec::new();
        for pack in written {
            if self.has_pack(&pack).await? {
                copies.push(pack);
            }
        }
        Ok(used.replaced(sparse, &copies))
    }
}
