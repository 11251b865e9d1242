//! The restore of a disk with some of its snapshots. Each state is written over the one before it, and only
//! where it differs, so that they share their data as the originals did.

use crate::disks::each_chunk_by;
use crate::staging::is_zero;
use crate::{Repository, StagingImage, clear_staging_images, new_staging_name, replace};
use anyhow::Context;
use backup_core::chunks::{ZEROS, length as chunk_length};
use backup_core::{BlobKind, CHUNK_BYTES, Disk, Node};
use rados::{Local, Pool};
use rbd::{LocalImage, Open, directory};
use runtime::say;

/// A saved snapshot of a disk.
pub struct Layer<'a> {
    pub name: &'a str,
    /// It may still be cut into parts.
    pub node: &'a Node,
    pub is_protected: bool,
}

impl Repository {
    /// A snapshot as one file, if the store has all of it. Only a few such lists fit into memory together.
    pub async fn whole_snapshot(&self, node: &Node) -> anyhow::Result<Node> {
        let mut whole = node.clone();
        Box::pin(self.join_parts(&mut whole, 0)).await?;
        self.check_disk(&whole)?;
        Ok(whole)
    }

    /// Turns an image that has the content of `old` into one with that of `new`.
    async fn write_changes(&self, image: &LocalImage, old: &Node, new: &Node) -> anyhow::Result<()> {
        if new.size != old.size {
            image.resize(new.size, true, |_, _| ()).await?;
        }

        let write = async |n: usize| {
            let id = new.content[n];
            if old.content.get(n).unwrap_or(&ZEROS) == &id {
                return anyhow::Ok(());
            }

            let _slot = self.slot().await;
            let bytes = if id == *ZEROS { Vec::new() } else { self.get_blob(BlobKind::Data, id).await? };
            let start = n as u64 * CHUNK_BYTES;
            if is_zero(&bytes) {
                image.write_zeroes(start, chunk_length(new.size, n)).await?;
            } else {
                image.write(start, bytes.into()).await?;
            }
            Ok(())
        };
        each_chunk_by(self.connections(), new.content.len(), write).await?;
        Ok(image.flush().await?)
    }

    /// As [`Repository::restore_new`], for an image that also gets these snapshots. The oldest comes first.
    pub async fn restore_with_snapshots(
        &self,
        snapshots: &[Layer<'_>],
        node: &Node,
        disk: &Disk,
        pool: &Pool<Local>,
        name: &str,
    ) -> anyhow::Result<()> {
        let Some(oldest) = snapshots.first() else {
            return self.restore_new(node, disk, pool, name).await;
        };
        self.check_disk(node)?;
        let oldest = &self.whole_snapshot(oldest.node).await?;
        clear_staging_images(pool, name, name).await?;

        let staging_name = new_staging_name(name);
        let add_layers = async |image: &LocalImage| {
            let mut old = oldest.clone();
            for (index, snapshot) in snapshots.iter().enumerate() {
                image.snap_create(snapshot.name).await?;
                if snapshot.is_protected {
                    image.snap_protect(snapshot.name).await?;
                }

                let next = snapshots.get(index + 1).map_or(node, |next| next.node);
                let new = self.whole_snapshot(next).await?;
                self.write_changes(image, &old, &new).await?;
                old = new;
            }

            image.release().await;
            directory::rename(pool, &staging_name, name)
                .await
                .with_context(|| format!("cannot create {name}"))
        };
        let restore = async {
            let staging = StagingImage::like_saved(pool, &staging_name, oldest.size, disk).await?;
            let named = async {
                self.fill(oldest, &staging, &|_| ()).await?;
                let image = LocalImage::open(pool, &staging_name, &Open::default()).await?;
                let named = add_layers(&image).await;
                image.close().await?;
                named
            };
            let named = named.await;
            named.and(staging.close().await)
        };
        let restored = restore.await;

        if restored.is_err()
            && let Err(e) = replace::discard(pool, &staging_name).await
        {
            say::aside(&format!("cannot remove {staging_name}: {e}"));
        }
        restored
    }
}
