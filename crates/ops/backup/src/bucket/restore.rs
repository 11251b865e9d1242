//! Restoring a bucket. Users see it only when it is whole: see `s3_store`'s staging buckets.

use super::{MovedContainers, SavedBucket, SavedVersion, VERSIONS_AT_ONCE, chunks_of_one_object, take_turn};
use crate::{Progress, Repository};
use anyhow::Context;
use backup_core::{BlobKind, Node};
use futures_util::{StreamExt, TryStreamExt, stream};
use s3_core::{SavedManifest, Vault};
use s3_store::records::Bucket;
use s3_store::{Error, Store, UncommittedContent};
use std::rc::Rc;
use tokio::sync::Semaphore;

struct Restorer<'a> {
    repository: &'a Repository,
    store: &'a Store,
    master: &'a Vault,
    staging: Rc<Bucket>,
    chunks: Semaphore,
    /// The bucket gets another name, so the original may still exist.
    is_copy: bool,
    moved: &'a MovedContainers,
}

impl Restorer<'_> {
    async fn restore(&self, saved: SavedVersion) -> anyhow::Result<()> {
        let manifest = self.repository.manifest_of(&saved).await?;
        let SavedVersion { key, mut version, parts, length, content } = saved;

        let containers = manifest.as_ref().map(SavedManifest::containers).unwrap_or_default();
        let moved_count = containers.iter().filter(|name| self.moved.contains_key(**name)).count();
        let has_own_segments = moved_count > 0 && moved_count == containers.len();
        if self.is_copy && !has_own_segments {
            s3_core::borrow_segments(&mut version);
        }

        if let Some(mut manifest) = manifest.filter(|_| moved_count > 0) {
            manifest.follow(self.moved);
            let written = manifest.write(self.store, self.master, &self.staging, &key, &mut version).await?;
            if let Some(content) = written {
                return Ok(self.store.import_version(&self.staging, &key, &version, content).await?);
            }
        }

        let reads = stream::iter(content).map(|id| self.repository.get_blob(BlobKind::Data, id));
        let mut chunks = reads.buffered(chunks_of_one_object(self.repository));

        let content = if let Some(parts) = parts {
            // An interrupted restore may have got this far.
            match self.store.get(&self.staging, &key, Some(version.version_id())).await {
                Err(Error::NoSuchVersion) => {}
                found => return Ok(found.map(drop)?),
            }

            let _turn = take_turn(self.repository, &self.chunks, length).await?;
            let mut data =
                self.store.import_data(&self.staging, &key, &version.attributes.class, parts).await?;
            while let Some(chunk) = chunks.try_next().await? {
                data.write(chunk.into()).await?;
            }
            data.finish().await?
        } else {
            UncommittedContent::inline(chunks.try_concat().await?.into())
        };

        if let Some(encryption) = version.attributes.encryption.as_mut().filter(|e| !e.is_customers) {
            encryption.sealed_key = self.master.seal_data_key(&*self.store.io, &encryption.sealed_key);
        }
        Ok(self.store.import_version(&self.staging, &key, &version, content).await?)
    }
}

impl Repository {
    /// Makes a new bucket with these settings and the versions of a backup. After an error or a kill, the
    /// same call goes on where this one has ended.
    pub async fn restore_bucket(
        &self,
        store: &Store,
        master: &Vault,
        saved: &SavedBucket,
        settings: &Bucket,
        moved: &MovedContainers,
    ) -> anyhow::Result<()> {
        let staging = store.staging_bucket(&settings.name, &saved.backup.short()).await?;
        let chunks = Semaphore::new(self.connections());
        let is_copy = settings.name != saved.settings.bucket.name;
        let restorer = Restorer { repository: self, store, master, staging, chunks, is_copy, moved };
        let progress = Progress::new(format!("restoring {}", settings.name), saved.settings.versions);

        let restore = async |node: Node| {
            let version = SavedVersion::of_node(node)?;
            let key = version.key.clone();
            restorer.restore(version).await.with_context(|| format!("the object {key:?}"))?;
            progress.step();
            anyhow::Ok(())
        };

        for page in self.entries(&saved.top).await? {
            let restores = stream::iter(self.entries(&page).await?).map(&restore);
            restores.buffer_unordered(VERSIONS_AT_ONCE).try_collect::<()>().await?;
        }
        Ok(store.publish_bucket(&restorer.staging, settings).await?)
    }
}
