//! The work in the background, of which nothing is lost with a gateway: garbage, splits that have stopped,
//! empty shards, deleted buckets, lifecycle rules.
//!
//! Gateways take turns by a time in the pool. That only saves work: every step is safe beside any other.

use crate::error::{Error, Result};
use crate::index::{FIRST, Header, USAGE_LOG, nameless};
use crate::io::{unless_absent, unless_canceled};
use crate::listing::Query;
use crate::records::{Bucket, Tombstone};
use crate::registry::{Update, key};
use crate::reshape::is_settled;
use crate::store::Store;
use bytes::Bytes;
use cls::s3::{END, decode, encode};
use rados_core::op::{self, Cmp, Pairs};
use rados_core::pool::key_set;
use rados_core::{Object, Op};

pub(crate) const SCHEDULE: &str = "schedule";
const PAGE: usize = 100;

impl Store {
    /// Starts the work of a gateway. Commands that end soon leave it to the gateways.
    pub fn start_background(&self) {
        let store = self.clone();
        self.io.start(Box::pin(async move {
            loop {
                store.collect_own().await;
                store.pause(1).await;
            }
        }));

        for is_sweep in [true, false] {
            let store = self.clone();
            let (job, period) =
                if is_sweep { ("sweep", self.tuning.sweep) } else { ("lifecycle", self.tuning.lifecycle) };
            self.io.start(Box::pin(async move {
                loop {
                    let result = match store.claim(job, period).await {
                        Ok(true) if is_sweep => store.sweep(store.tuning.grace).await,
                        Ok(true) => store.expire_all().await,
                        other => other.map(drop),
                    };
                    result.unwrap_or_else(|e| tracing::warn!("the {job} has failed: {e}"));
                    store.pause(period.div_ceil(10)).await;
                }
            }));
        }
    }

    /// Whether it is this gateway's turn.
    pub async fn claim(&self, job: &'static str, period: u64) -> Result<bool> {
        let object = Object::new(self.pool, SCHEDULE);
        let answer =
            unless_absent(self.submit(object.clone(), Op::read().omap_get_by_keys(&key_set([job]))).await)?;
        let pairs = answer.map(|answer| op::pairs(&answer.output(0))).transpose()?;
        let last = pairs.and_then(|pairs| pairs.into_values().next()).unwrap_or_default();

        // A time far ahead was set by a wrong clock.
        if decode::<u64>(&last).is_ok_and(|last| last.abs_diff(self.seconds()) < period) {
            return Ok(false);
        }

        let op = Op::write().create(false).cmp_omap(job.as_bytes(), Cmp::Eq, &last);
        let now = Pairs::from([(job.into(), encode(&self.seconds()))]);
        Ok(unless_canceled(self.submit(object, op.omap_set(&now)).await)?)
    }

    /// Works on each bucket. One that fails holds up no other; the last failure is the result.
    pub async fn for_each_bucket(&self, mut work: impl AsyncFnMut(&Bucket) -> Result<()>) -> Result<()> {
        let mut after = String::new();
        let mut result = Ok(());
        loop {
            let page = self.registry.list::<Bucket>(&key::bucket(""), &after, PAGE).await?;
            let Some((last, _)) = page.last() else { return result };
            after.clone_from(last);
            for (name, bucket) in &page {
                match work(bucket).await {
                    Ok(()) | Err(Error::NoSuchBucket) => {}
                    Err(e) => {
                        tracing::warn!("bucket {name}: {e}");
                        result = Err(e);
                    }
                }
            }
        }
    }

    /// Does what gateways have left undone, and collects garbage of at least this age in seconds.
    pub async fn sweep(&self, age: u64) -> Result<()> {
        let mut result = self.for_each_bucket(async |bucket| self.sweep_index(bucket, age).await).await;
        for (_, tombstone) in self.registry.list::<Tombstone>(key::TOMBSTONES, "", usize::MAX).await? {
            result = self.bury(&tombstone, age).await.and(result);
        }
        result = self.sweep_topics().await.and(result);
        self.sweep_index(&nameless(USAGE_LOG), age).await.and(result)
    }

    async fn sweep_index(&self, bucket: &Bucket, age: u64) -> Result<()> {
        let collected = self.collect(bucket, Bytes::new(), None, age).await;
        for (shard, Header { layout, counters, .. }) in self.chain(bucket).await? {
            if !is_settled(&layout) {
                self.await_progress(bucket, shard, &layout).await?;
            } else if counters.rows == 0 {
                self.retire(bucket, shard, layout).await?;
            }
        }

        collected
    }

    pub(crate) fn bury_soon(&self, tombstone: Tombstone) {
        let store = self.clone();
        self.io.start(Box::pin(async move {
            // The first round turns uploads into garbage, and the second finds the index empty.
            for wait in [0, store.tuning.grace.max(2 * store.tuning.fence) + 1] {
                store.pause(wait).await;
                if let Err(e) = store.bury(&tombstone, store.tuning.grace).await {
                    tracing::warn!("a deleted bucket stays until the next sweep: {e}");
                }
            }
        }));
    }

    /// Empties the index of a deleted bucket, and removes it once nothing can add to it.
    async fn bury(&self, tombstone: &Tombstone, age: u64) -> Result<()> {
        let bucket = nameless(tombstone.id);
        let key = key::tombstone(tombstone.id);
        if !tombstone.is_drained {
            let is_old = self.osd_seconds().await > tombstone.deleted / 1000 + 2 * self.tuning.fence;
            match self.drain(&bucket, age).await {
                Ok(true) if is_old => {}
                // Without a shard, another gateway is ahead.
                Ok(_) | Err(Error::NoSuchBucket) => return Ok(()),
                Err(e) => return Err(e),
            }

            let mark = async |update: &mut Update<'_>| {
                if let Some(tombstone) = update.get::<Tombstone>(&key).await? {
                    update.put(&key, &Tombstone { is_drained: true, ..tombstone });
                }
                Ok::<_, Error>(())
            };
            self.registry.update(mark).await?;
        }

        let mut shards = Vec::new();
        let mut next = Some(FIRST);
        while let Some(shard) = next
            && let Some(Header { layout, .. }) = self.header(&bucket, shard).await?
        {
            shards.push(shard);
            next = (layout.high != END).then_some(layout.next);
        }

        // From the end, so that the rest can always be found.
        for shard in shards.into_iter().rev() {
            unless_absent(self.submit_to_shard(&bucket, shard, Op::write().remove()).await)?;
        }

        let forget = async |update: &mut Update<'_>| {
            update.remove(&key);
            Ok(())
        };
        self.registry.update(forget).await
    }

    /// Whether it is empty now.
    async fn drain(&self, bucket: &Bucket, age: u64) -> Result<bool> {
        loop {
            let uploads = self.list_uploads(bucket, Query { max: PAGE, ..Query::default() }).await?;
            for (name, upload) in
                uploads.entries.iter().filter_map(|entry| Some((&entry.name, entry.item.as_ref()?)))
            {
                match self.abort_upload(bucket, name, upload.upload_id()).await {
                    Err(Error::NoSuchUpload) => {}
                    other => other?,
                }
            }

            if !uploads.is_truncated {
                break;
            }
        }

        self.sweep_index(bucket, age).await?;
        Ok(self
            .chain(bucket)
            .await?
            .iter()
            .all(|(_, header)| header.counters.rows == 0 && is_settled(&header.layout)))
    }
}
