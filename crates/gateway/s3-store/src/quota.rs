//! What buckets and users have stored, and whether they may store more.
//!
//! Shards count exactly. A gateway keeps their sum for a moment, and follows its own writes and deletions. So
//! several gateways together can pass a quota by what the others write in that moment.
//!
//! A quota's size bounds the objects' bytes, and separately the index. The two cannot be added, since the
//! index has the bytes of small objects, too.

use crate::error::{Error, Result};
use crate::records::{Bucket, Limits, Quota, User};
use crate::registry::key;
use crate::store::{Store, Usage};
use crate::version::{Attributes, Version};
use futures_util::{StreamExt, TryStreamExt, stream};

/// A sum serves for so many milliseconds, or twenty times as long as it took.
const USAGE_TTL_MS: u64 = 2000;
const COUNTED_MAX: usize = 10_000;
const BUCKETS_AT_ONCE: usize = 16;
/// About what a row takes beside its name and metadata. It stands in until the shards are read again.
const ROW_BYTES: u64 = 128;
/// A reservation grows by at least so many bytes. Less is only in the gateway's memory.
const RESERVATION_STEP: u64 = 1 << 20;

impl Usage {
    /// What a row of this name adds, if it counts as so many objects and bytes.
    pub fn of_row(name: &str, objects: u64, bytes: u64) -> Usage {
        Usage { objects, bytes, index_bytes: ROW_BYTES + name.len() as u64, shards: 0 }
    }

    /// With more bytes in the index.
    #[must_use]
    pub fn with_index_bytes(self, index_bytes: u64) -> Usage {
        self.plus(Usage { index_bytes, ..Usage::default() })
    }

    fn plus(self, other: Usage) -> Usage {
        Usage {
            objects: self.objects.saturating_add(other.objects),
            bytes: self.bytes.saturating_add(other.bytes),
            index_bytes: self.index_bytes.saturating_add(other.index_bytes),
            shards: self.shards + other.shards,
        }
    }

    fn has_room_for(self, added: Usage, quota: &Quota) -> bool {
        let max_bytes = quota.max_bytes.unwrap_or(u64::MAX);
        let max_objects = quota.max_objects.unwrap_or(u64::MAX);

        // The last row may overshoot, so that one small object of exactly the quota's size fits.
        if added.index_bytes > 0 && self.index_bytes > max_bytes {
            return false;
        }

        let sum = self.plus(added);
        let is_only_metadata = added.objects == 0 && added.bytes == 0;
        is_only_metadata || (sum.bytes <= max_bytes && sum.objects <= max_objects)
    }
}

impl Attributes {
    /// The bytes of those attributes whose length a client chooses.
    pub fn metadata_bytes(&self) -> u64 {
        let pairs = self.headers.iter().chain(&self.tags).map(|(name, value)| name.len() + value.len());
        let grants = self.grants.iter().flatten().map(|grant| grant.grantee.len() + grant.permission.len());
        pairs.chain(grants).sum::<usize>() as u64
    }
}

impl Limits {
    /// The quota that holds for all buckets of a user together.
    pub fn quota_of<'a>(&'a self, user: &'a User) -> &'a Quota {
        if user.user_quota.is_enabled { &user.user_quota } else { &self.user_quota }
    }

    /// The quota that holds for each of its buckets that has none of its own.
    pub fn bucket_quota_of<'a>(&'a self, user: &'a User) -> &'a Quota {
        if user.bucket_quota.is_enabled { &user.bucket_quota } else { &self.bucket_quota }
    }
}

/// The usage of a bucket or a user, as this gateway knows it.
pub(crate) struct Count {
    /// When the last shard had answered.
    taken: u64,
    /// When it has served its time.
    until: u64,
    usage: Usage,
}

fn bucket_key(bucket: &Bucket) -> String {
    format!("{:x}", bucket.id)
}

/// A quota in force, and the key under which its usage is counted.
struct Account {
    key: String,
    quota: Quota,
}

/// The bytes that an unfinished request has written. They count against other unfinished requests until it
/// is dropped, so that these together stay within what a quota has left.
pub struct Reservation<'a> {
    store: &'a Store,
    bucket: &'a Bucket,
    keys: Vec<String>,
    bytes: u64,
}

impl Reservation<'_> {
    /// Notes that the request has got so many bytes by now, or refuses them.
    pub async fn grow_to(&mut self, bytes: u64) -> Result<()> {
        if bytes < self.bytes + RESERVATION_STEP {
            return Ok(());
        }

        // The operator may have changed the quotas, so all is reserved anew.
        let accounts = self.store.accounts(self.bucket).await?;
        self.release();
        self.bytes = bytes;

        let mut reserved = self.store.reserved.borrow_mut();
        for account in accounts {
            let of_all = reserved.get(&account.key).unwrap_or(&0) + bytes;
            self.store.check_account(&account, Usage { bytes: of_all, ..Usage::default() })?;
            reserved.insert(account.key.clone(), of_all);
            self.keys.push(account.key);
        }
        Ok(())
    }

    fn release(&mut self) {
        let mut reserved = self.store.reserved.borrow_mut();
        for key in self.keys.drain(..) {
            if let Some(of_all) = reserved.remove(&key).filter(|of_all| *of_all > self.bytes) {
                reserved.insert(key, of_all - self.bytes);
            }
        }
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.release();
    }
}

impl Store {
    /// What a bucket has now. During a split, the batch on its way may count twice, or not at all.
    pub async fn usage(&self, bucket: &Bucket) -> Result<Usage> {
        let counters = self.chain_at_once(bucket).await?.into_iter().map(|(_, header)| header.counters);
        let shards = counters.map(|counters| Usage {
            objects: counters.objects,
            bytes: counters.bytes,
            index_bytes: counters.stored,
            shards: 1,
        });
        Ok(shards.fold(Usage::default(), Usage::plus))
    }

    /// What all buckets of a user have.
    pub async fn usage_of(&self, user: &str) -> Result<Usage> {
        let of_bucket =
            async |(name, _): (String, u64)| match async { self.usage(&*self.bucket(&name).await?).await }
                .await
            {
                Err(Error::NoSuchBucket) => Ok(Usage::default()),
                usage => usage,
            };

        let buckets = self.buckets_of(user, "", usize::MAX).await?;
        let usages: Vec<Usage> =
            stream::iter(buckets).map(of_bucket).buffered(BUCKETS_AT_ONCE).try_collect().await?;
        Ok(usages.into_iter().fold(Usage::default(), Usage::plus))
    }

    /// Counts a write against the quotas of a bucket and its owner, or refuses it.
    pub async fn admit(&self, bucket: &Bucket, added: Usage) -> Result<()> {
        let accounts = self.accounts(bucket).await?;
        accounts.iter().try_for_each(|account| self.check_account(account, added))?;

        for account in accounts {
            if let Some(count) = self.counted.borrow_mut().get_mut(&account.key) {
                count.usage = count.usage.plus(added);
            }
        }
        Ok(())
    }

    /// Gives back the room of a version, whose removal began at this time. A later count may lack it already.
    pub(crate) fn refund(&self, bucket: &Bucket, removed: &Version, began: u64) {
        let is_inline = removed.parts == 0 && removed.size <= self.tuning.inline_bytes as u64;
        let inline_bytes = if is_inline { removed.size } else { 0 };
        let index_bytes = ROW_BYTES + inline_bytes + removed.attributes.metadata_bytes();

        let mut counted = self.counted.borrow_mut();
        for key in [bucket_key(bucket), key::user(&bucket.owner)] {
            if let Some(count) = counted.get_mut(&key).filter(|count| count.taken <= began) {
                count.usage.objects = count.usage.objects.saturating_sub(1);
                count.usage.bytes = count.usage.bytes.saturating_sub(removed.size);
                count.usage.index_bytes = count.usage.index_bytes.saturating_sub(index_bytes);
            }
        }
    }

    /// Refuses what [`Store::admit`] would, and counts nothing.
    pub async fn check_quota(&self, bucket: &Bucket, added: Usage) -> Result<()> {
        self.accounts(bucket).await?.iter().try_for_each(|account| self.check_account(account, added))
    }

    /// An empty reservation, for a request that begins to write.
    pub fn reserve<'a>(&'a self, bucket: &'a Bucket) -> Reservation<'a> {
        Reservation { store: self, bucket, keys: Vec::new(), bytes: 0 }
    }

    fn check_account(&self, account: &Account, added: Usage) -> Result<()> {
        let usage = self.counted.borrow().get(&account.key).map(|count| count.usage).unwrap_or_default();
        if usage.has_room_for(added, &account.quota) { Ok(()) } else { Err(Error::QuotaExceeded) }
    }

    /// The quotas that hold for a write to a bucket. Their sums are fresh afterwards.
    async fn accounts(&self, bucket: &Bucket) -> Result<Vec<Account>> {
        let owner = self.user(&bucket.owner).await?;
        let config = self.config().await?;
        let is_limit = |quota: &Quota| quota.is_enabled && quota.max_bytes.or(quota.max_objects).is_some();
        let mut accounts = Vec::new();

        let quota =
            if bucket.quota.is_enabled { &bucket.quota } else { config.limits.bucket_quota_of(&owner) };
        if is_limit(quota) {
            let key = bucket_key(bucket);
            Box::pin(self.recount(&key, self.usage(bucket))).await?;
            accounts.push(Account { key, quota: quota.clone() });
        }

        let quota = config.limits.quota_of(&owner);
        if is_limit(quota) {
            let key = key::user(&owner.id);
            Box::pin(self.recount(&key, self.usage_of(&owner.id))).await?;
            accounts.push(Account { key, quota: quota.clone() });
        }
        Ok(accounts)
    }

    /// Replaces a sum that has served its time.
    async fn recount(&self, key: &str, count: impl Future<Output = Result<Usage>>) -> Result<()> {
        let began = self.now();
        let is_fresh = || self.counted.borrow().get(key).is_some_and(|count| began < count.until);
        if is_fresh() {
            return Ok(());
        }

        let usage = count.await?;
        // Of requests that have counted together, the first sets the sum, and the others add to it.
        if is_fresh() {
            return Ok(());
        }

        let taken = self.now();
        let until = taken + USAGE_TTL_MS.max(20 * taken.saturating_sub(began));
        let mut counted = self.counted.borrow_mut();
        if counted.len() >= COUNTED_MAX {
            counted.retain(|_, count| began < count.until);
        }
        counted.insert(key.to_owned(), Count { taken, until, usage });
        Ok(())
    }
}
