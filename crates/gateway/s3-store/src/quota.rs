//! What buckets and users have stored, and whether they may store more.
//!
//! Shards count exactly. A gateway keeps their sum for a moment and adds its own writes, so several gateways
//! together can pass a quota by what the others write in that moment.

use crate::error::{Error, Result};
use crate::records::{Bucket, Quota};
use crate::registry::key;
use crate::store::{Store, Usage};

/// A sum serves for so many milliseconds, or twenty times as long as it took.
const USAGE_TTL_MS: u64 = 2000;
const COUNTED_MAX: usize = 10_000;

impl Usage {
    fn plus(self, other: Usage) -> Usage {
        Usage {
            objects: self.objects.saturating_add(other.objects),
            bytes: self.bytes.saturating_add(other.bytes),
            shards: self.shards + other.shards,
        }
    }

    fn fits(self, quota: &Quota) -> bool {
        quota.max_bytes.is_none_or(|max| self.bytes <= max)
            && quota.max_objects.is_none_or(|max| self.objects <= max)
    }
}

impl Store {
    /// What a bucket has now. During a split, the batch on its way may count twice.
    pub async fn usage(&self, bucket: &Bucket) -> Result<Usage> {
        let counters = self.chain(bucket).await?.into_iter().map(|(_, header)| header.counters);
        let shards =
            counters.map(|counters| Usage { objects: counters.objects, bytes: counters.bytes, shards: 1 });
        Ok(shards.fold(Usage::default(), Usage::plus))
    }

    /// What all buckets of a user have.
    pub async fn usage_of(&self, user: &str) -> Result<Usage> {
        let mut sum = Usage::default();
        for (name, _) in self.buckets_of(user, "", usize::MAX).await? {
            match async { self.usage(&*self.bucket(&name).await?).await }.await {
                Err(Error::NoSuchBucket) => {}
                usage => sum = sum.plus(usage?),
            }
        }

        Ok(sum)
    }

    /// Counts a write against the quotas of a bucket and its owner, or refuses it.
    pub async fn admit(&self, bucket: &Bucket, objects: u64, bytes: u64) -> Result<()> {
        self.try_quotas(bucket, Usage { objects, bytes, shards: 0 }, true).await
    }

    /// Refuses what [`Store::admit`] would, and counts nothing.
    pub async fn check_quota(&self, bucket: &Bucket, objects: u64, bytes: u64) -> Result<()> {
        self.try_quotas(bucket, Usage { objects, bytes, shards: 0 }, false).await
    }

    async fn try_quotas(&self, bucket: &Bucket, added: Usage, counts: bool) -> Result<()> {
        let owner = self.user(&bucket.owner).await?;
        if let Some(quota) = [&bucket.quota, &owner.bucket_quota].into_iter().find(|quota| quota.is_enabled) {
            Box::pin(self.charge(format!("{:x}", bucket.id), quota, added, counts, self.usage(bucket)))
                .await?;
        }

        if owner.user_quota.is_enabled {
            let key = key::user(&owner.id);
            let count = self.usage_of(&owner.id);
            Box::pin(self.charge(key, &owner.user_quota, added, counts, count)).await?;
        }

        Ok(())
    }

    async fn charge(
        &self,
        key: String,
        quota: &Quota,
        added: Usage,
        counts: bool,
        count: impl Future<Output = Result<Usage>>,
    ) -> Result<()> {
        let began = self.now();
        if self.counted.borrow().get(&key).is_none_or(|(until, _)| began >= *until) {
            let usage = count.await?;
            let until = self.now() + USAGE_TTL_MS.max(20 * self.now().saturating_sub(began));
            let mut counted = self.counted.borrow_mut();
            if counted.len() >= COUNTED_MAX {
                counted.clear();
            }

            // Of requests that have counted together, the first sets the sum, and the others add to it.
            if counted.get(&key).is_none_or(|(until, _)| began >= *until) {
                counted.insert(key.clone(), (until, usage));
            }
        }

        let mut counted = self.counted.borrow_mut();
        let (_, usage) = counted.entry(key).or_default();
        let sum = Some(usage.plus(added)).filter(|sum| sum.fits(quota)).ok_or(Error::QuotaExceeded)?;
        if counts {
            *usage = sum;
        }

        Ok(())
    }
}
