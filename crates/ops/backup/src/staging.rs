//! [`StagingImage`]: a new RBD image that a restore fills. It gets the name of a disk only when it is whole.

use crate::replace::{self, Former, unless_missing};
use crate::repository::Repository;
use crate::{Progress, disks, random};
use anyhow::{Context, ensure};
use backup_core::chunks::length as chunk_length;
use backup_core::{BlobKind, CHUNK_BYTES, Disk, Id, Node, swap};
use bytes::Bytes;
use rados::{Errno, Local, Pool};
use rbd::{Create, Header, LocalImage, Open, directory, names};
use runtime::say;
use types::SnapId;
use types::rbd::{feature, snap_ns};

/// Zeros are left out of a restored disk in runs of this length.
pub(crate) const RUN_BYTES: usize = 64 << 10;
/// The others belong to a cluster.
const PORTABLE_FEATURES: u64 = feature::LAYERING
    | feature::EXCLUSIVE_LOCK
    | feature::OBJECT_MAP
    | feature::FAST_DIFF
    | feature::DEEP_FLATTEN;

pub(crate) fn is_zero(bytes: &[u8]) -> bool {
    bytes.chunks(RUN_BYTES).all(|run| run == &[0; RUN_BYTES][..run.len()])
}

/// A name for a staging image of this image that no other restore uses.
pub fn new_staging_name(image: &str) -> String {
    swap::staging_name(image, u32::from_le_bytes(random()))
}

/// Clears what interrupted restores of an image have left. `label` is as for [`replace::replace`].
pub async fn clear_staging_images(pool: &Pool<Local>, image: &str, label: &str) -> anyhow::Result<()> {
    let staging_images = replace::resume(pool, image, label).await;
    for staging in staging_images.with_context(|| format!("cannot end an earlier restore of {image}"))? {
        match replace::discard(pool, &staging).await {
            Ok(()) | Err(Errno::ENOENT) => {}
            // The watch of a killed restore outlives it by half a minute.
            Err(Errno::EBUSY) => {
                say::aside(&format!("{staging} of another restore is still open, and stays"))
            }
            Err(e) => say::aside(&format!("cannot remove {staging} of an earlier restore: {e}")),
        }
    }

    // A removal that was broken off has left its staging image in the trash.
    for (id, entry) in directory::trash(pool).await? {
        if swap::target_of(&entry.name) == Some(image)
            && let Err(e) = replace::purge(pool, &id).await
        {
            say::aside(&format!("cannot remove {} from the trash: {e}", entry.name));
        }
    }
    Ok(())
}

/// Fails if a snapshot up to `newest` has been removed. A deep copy has then read wrong data without an
/// error, and has built the later snapshots on it.
async fn check_snapshots_remain(pool: &Pool<Local>, former: &Former, newest: SnapId) -> anyhow::Result<()> {
    let present = Header::load(pool, &former.id, true).await?;
    let copied = former.header.snaps.values().map(|snap| &snap.info);
    for info in copied.filter(|info| info.id <= newest && info.namespace.kind == snap_ns::USER) {
        let remains = present.snap(info.id).is_ok_and(|snap| snap.info.namespace.kind == snap_ns::USER);
        ensure!(remains, "the snapshot {} was removed while it was copied: try again", info.name);
    }
    Ok(())
}

/// An open staging image. Its watch keeps other restores from removing it.
pub struct StagingImage {
    image: LocalImage,
    /// It has only zeros.
    is_blank: bool,
}

impl StagingImage {
    /// Makes a staging image of the shape that a backup has noted.
    pub async fn like_saved(
        pool: &Pool<Local>,
        name: &str,
        size: u64,
        disk: &Disk,
    ) -> anyhow::Result<StagingImage> {
        let data_pool = match rbd::overrides::of_pool(pool).await?.remove("rbd_default_data_pool") {
            Some(name) if !name.is_empty() => Some(disks::pool(&pool.rados, &name).await?.id),
            _ => None,
        };
        let features = disk.features & PORTABLE_FEATURES;
        let shape = Create { order: disk.order, features, data_pool, ..Create::default() };
        let id = directory::create(pool, name, size, &shape).await;
        let id = id.with_context(|| format!("cannot create {name}"))?;

        for (key, value) in &disk.metadata {
            rbd::metadata::set(pool, &names::header(&id), key, value.as_bytes()).await?;
        }
        Ok(StagingImage { image: LocalImage::open(pool, name, &Open::default()).await?, is_blank: true })
    }

    /// Makes a staging image with the layout, data pool, features, metadata and snapshots of the image that
    /// it will replace. It has at least that image's size.
    pub async fn like_former(
        pool: &Pool<Local>,
        name: &str,
        size: u64,
        former: &Former,
    ) -> anyhow::Result<StagingImage> {
        let size = size.max(former.header.size);
        let newest = former.snapshots().last().map(|snap| snap.info.id);
        let how = Open { snap_id: newest, read_only: true, ..Open::default() };
        let source = LocalImage::open_id(pool, &former.id, &how).await?;

        // A deleted snapshot serves its clones, but takes no new one.
        let flatten = source.parent().is_some_and(|parent| {
            parent.header().snap(parent.snap()).is_ok_and(|snap| snap.info.namespace.kind == snap_ns::TRASH)
        });

        let create = async {
            if newest.is_some() {
                source.deep_copy_to(pool, name, &source.like(), flatten, |_, _| ()).await?;
            } else {
                let id = directory::create(pool, name, size, &source.like()).await?;
                for (key, value) in source.metadata().await? {
                    rbd::metadata::set(pool, &names::header(&id), &key, &value).await?;
                }
            }
            source.snap_limit().await
        };
        let created = create.await;
        source.close().await?;
        if let Some(newest) = newest {
            check_snapshots_remain(pool, former, newest).await?;
        }
        let snap_limit = created.with_context(|| format!("cannot create {name}"))?;

        let image = LocalImage::open(pool, name, &Open::default()).await?;
        let adjust = async {
            if image.size() != size {
                image.resize(size, true, |_, _| ()).await?;
            }
            if snap_limit.is_some() {
                image.set_snap_limit(snap_limit).await?;
            }
            Ok::<(), Errno>(())
        };
        if let Err(e) = adjust.await {
            image.close().await?;
            return Err(e).with_context(|| format!("cannot create {name}"));
        }
        Ok(StagingImage { image, is_blank: newest.is_none() })
    }

    /// Its RBD id.
    pub fn id(&self) -> &str {
        self.image.id()
    }

    /// Ends the watch. The image stays.
    pub async fn close(self) -> anyhow::Result<()> {
        self.image.close().await.with_context(|| format!("cannot close {}", self.image.name()))
    }
}

impl Repository {
    /// Fails unless the store has all of a disk's file.
    pub fn check_disk(&self, node: &Node) -> anyhow::Result<()> {
        ensure!(node.content.len() as u64 == node.size.div_ceil(CHUNK_BYTES), "{} is no disk", node.name);
        let is_whole = node.content.iter().all(|id| self.has_blob(BlobKind::Data, *id));
        ensure!(
            is_whole,
            "the store has lost parts of the backup's {}: `loligo backup verify` may find them",
            node.name
        );
        Ok(())
    }

    /// Writes a file into an image of its size, which is all zeros if `is_blank`.
    async fn write_disk(
        &self,
        node: &Node,
        image: &LocalImage,
        is_blank: bool,
        on_chunk: &dyn Fn(u64),
    ) -> anyhow::Result<()> {
        let zeros = Id::of(&vec![0; CHUNK_BYTES as usize]);
        let progress = Progress::new(format!("restoring {}", image.name()), node.content.len());
        let write = async |n: usize| {
            let _slot = self.slot().await;
            let id = &node.content[n];
            let start = n as u64 * CHUNK_BYTES;
            let length = chunk_length(node.size, n);
            let bytes = Bytes::from(if *id == zeros {
                Vec::new()
            } else {
                self.get_blob(BlobKind::Data, *id).await?
            });
            ensure!(*id == zeros || bytes.len() as u64 == length, "{} is not cut as a disk", node.name);

            let runs = || bytes.chunks(RUN_BYTES).map(is_zero);
            let first = runs().position(|is_zero| !is_zero).map_or(bytes.len(), |run| run * RUN_BYTES);
            let end = runs()
                .rposition(|is_zero| !is_zero)
                .map_or(first, |run| bytes.len().min((run + 1) * RUN_BYTES));
            if !is_blank && (end - first) as u64 != length {
                image.write_zeroes(start, length).await?;
            }

            if first < end {
                image.write(start + first as u64, bytes.slice(first..end)).await?;
            }
            progress.step();
            on_chunk(length);
            Ok(())
        };
        disks::each_chunk_by(self.connections(), node.content.len(), write).await
    }

    /// Writes a disk's file into a staging image. Each chunk is checked against its hash on the way.
    /// `on_chunk` gets the length of each that is written.
    pub async fn fill(
        &self,
        node: &Node,
        staging: &StagingImage,
        on_chunk: &dyn Fn(u64),
    ) -> anyhow::Result<()> {
        let StagingImage { image, is_blank } = staging;
        self.write_disk(node, image, *is_blank, on_chunk).await?;
        if !is_blank && image.size() > node.size {
            image.write_zeroes(node.size, image.size() - node.size).await?;
        }
        image.flush().await?;

        // Its next user must not wait for this process, which may die.
        image.release().await;
        Ok(())
    }

    /// Restores a file as a new image. That gets its name only when it is whole.
    pub async fn restore_new(
        &self,
        node: &Node,
        disk: &Disk,
        pool: &Pool<Local>,
        name: &str,
    ) -> anyhow::Result<()> {
        self.check_disk(node)?;
        let exists = unless_missing(directory::id_of(pool, name).await)?.is_some();
        ensure!(!exists, "the image {name} exists");
        clear_staging_images(pool, name, name).await?;

        let staging_name = new_staging_name(name);
        let restore = async {
            let staging = StagingImage::like_saved(pool, &staging_name, node.size, disk).await?;
            let named = async {
                self.fill(node, &staging, &|_| ()).await?;
                directory::rename(pool, &staging_name, name)
                    .await
                    .with_context(|| format!("cannot create {name}"))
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
