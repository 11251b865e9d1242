//! Making, changing and deleting buckets.
//!
//! A deletion names itself in the bucket's record, seals each shard while that is empty, and then removes the
//! record if it is still named there. A writer that meets a seal takes the name away first, so only one wins.

use crate::error::{Error, Result};
use crate::index::Header;
use crate::planted::Bug;
use crate::records::{Bucket, Sharing, Tombstone, User};
use crate::registry::{Update, key};
use crate::reshape::is_settled;
use crate::store::Store;
use cls::s3::{Layout, Require};
use types::Errno;

pub(crate) async fn current(update: &mut Update<'_>, bucket: &Bucket) -> Result<Bucket> {
    let found: Option<Bucket> = update.get(&key::bucket(&bucket.name)).await?;
    found.filter(|now| now.id == bucket.id).ok_or(Error::NoSuchBucket)
}

/// Adds a bucket, and gives its owner's number of them.
pub(crate) async fn link(update: &mut Update<'_>, bucket: &Bucket) -> Result<i64> {
    if update.get::<Bucket>(&key::bucket(&bucket.name)).await?.is_some() {
        return Err(Error::BucketExists);
    }

    let count = update.get(&key::count(&bucket.owner)).await?.unwrap_or(0) + 1;
    update.put(&key::count(&bucket.owner), &count);
    update.put(&key::owned(&bucket.owner, &bucket.name), &bucket.created);
    update.put(&key::bucket(&bucket.name), bucket);
    Ok(count)
}

pub(crate) async fn unlink(update: &mut Update<'_>, bucket: &Bucket) -> Result<()> {
    match update.get::<i64>(&key::count(&bucket.owner)).await? {
        Some(count) if count > 1 => update.put(&key::count(&bucket.owner), &(count - 1)),
        _ => update.remove(&key::count(&bucket.owner)),
    }

    update.remove(&key::owned(&bucket.owner, &bucket.name));
    update.remove(&key::bucket(&bucket.name));
    Ok(())
}

impl Store {
    /// Makes a bucket. It gets its id and time here.
    pub async fn create_bucket(&self, template: Bucket) -> Result<Bucket> {
        let mut bucket = Bucket { id: self.io.draw().max(1), created: self.now(), ..template };
        if bucket.sharing() != Sharing::default() && self.has_level_4().await? {
            bucket.former_sharing = Some(Sharing::default());
        }

        let create = async |update: &mut Update<'_>| {
            let owner: User = update.get(&key::user(&bucket.owner)).await?.ok_or(Error::NoSuchUser)?;
            let count = link(update, &bucket).await?;
            if owner.max_buckets != 0 && count > owner.max_buckets {
                Err(Error::TooManyBuckets)
            } else {
                Ok(())
            }
        };
        self.registry.update(create).await.map(|()| bucket.clone())
    }

    /// Changes a bucket's settings. `change` may run several times.
    pub async fn update_bucket<E: From<Error>>(
        &self,
        bucket: &Bucket,
        change: &dyn Fn(&mut Bucket) -> Result<(), E>,
    ) -> Result<(), E> {
        let has_level_4 = self.has_level_4().await?;
        let apply = async |update: &mut Update<'_>| {
            let mut bucket = current(update, bucket).await?;
            let sharing = bucket.sharing();
            change(&mut bucket)?;
            if has_level_4 && bucket.sharing() != sharing {
                bucket.former_sharing.get_or_insert(sharing);
            }

            update.put(&key::bucket(&bucket.name), &bucket);
            Ok(())
        };
        self.registry.update(apply).await
    }

    /// The full names of a user's buckets behind `after`, with the times at which they were made.
    pub async fn buckets_of(&self, user: &str, after: &str, max: usize) -> Result<Vec<(String, u64)>> {
        self.registry.list(&key::owned(user, ""), after, max).await
    }

    /// Deletes a bucket without versions. Its uploads are aborted.
    pub async fn delete_bucket(&self, bucket: &Bucket) -> Result<()> {
        loop {
            if self.chain(bucket).await?.iter().any(|(_, header)| header.counters.objects > 0) {
                return Err(Error::BucketNotEmpty);
            }

            let announce = async |update: &mut Update<'_>| {
                let mut bucket = current(update, bucket).await?;
                let deletion = *bucket.deletion.get_or_insert_with(|| self.io.draw());
                update.put(&key::bucket(&bucket.name), &bucket);
                Ok::<_, Error>(deletion)
            };
            let deletion = self.registry.update(announce).await?;
            if !self.has(Bug::NoSeal) && !self.seal_all(bucket, deletion).await? {
                continue;
            }

            let deleted = self.osd_seconds().await * 1000;
            let tombstone = Tombstone { id: bucket.id, deleted, is_drained: false };
            let remove = async |update: &mut Update<'_>| {
                let bucket = current(update, bucket).await?;
                if bucket.deletion == Some(deletion) {
                    update.put(&key::tombstone(bucket.id), &tombstone);
                    unlink(update, &bucket).await?;
                }
                Ok::<_, Error>(bucket.deletion == Some(deletion))
            };

            if self.registry.update(remove).await? {
                self.bury_soon(tombstone);
                return Ok(());
            }
        }
    }

    /// False if the deletion must begin again.
    async fn seal_all(&self, bucket: &Bucket, deletion: u64) -> Result<bool> {
        let mut is_sealed = true;
        for (shard, Header { layout, .. }) in self.chain(bucket).await? {
            if !is_settled(&layout) {
                return self.settle(bucket, shard).await.map(|()| false);
            } else if layout.seal == Some(deletion) {
                continue;
            }

            // Another deletion's seal may go only once that can no longer succeed.
            if layout.seal.is_some() && self.reload(bucket).await?.deletion != Some(deletion) {
                return Ok(false);
            }

            match self
                .reshape(bucket, shard, Layout { seal: Some(deletion), ..layout }, Require::NoObjects)
                .await
            {
                Err(Error::Rados(Errno::ENOTEMPTY)) => return Err(Error::BucketNotEmpty),
                sealed => is_sealed &= sealed?,
            }
        }

        Ok(is_sealed)
    }

    pub(crate) async fn break_seal(
        &self,
        bucket: &Bucket,
        shard: u64,
        layout: Layout,
        deletion: u64,
    ) -> Result<()> {
        let cancel = |bucket: &mut Bucket| {
            bucket.deletion.take_if(|named| *named == deletion);
            Ok::<_, Error>(())
        };
        self.update_bucket(bucket, &cancel).await?;
        self.reshape(bucket, shard, Layout { seal: None, ..layout }, Require::Nothing).await.map(drop)
    }
}
