//! Collecting garbage. A gateway comes back for its own; the sweep finds that of dead ones.
//!
//! A row whose chunks do not answer stays for a later sweep, and keeps no other row from being collected.

use crate::error::{Error, Result};
use crate::index::nameless;
use crate::io::{Pending, call, request_within, unless_absent};
use crate::listing::{Item, Walk};
use crate::notify::is_event;
use crate::planted::Bug;
use crate::records::Bucket;
use crate::store::Store;
use crate::transaction::Transaction;
use crate::version::Part;
use bytes::Bytes;
use cls::s3::table::TASKS;
use cls::s3::{Change, Detail, Row, WRITER, decode};
use futures_util::{StreamExt, TryStreamExt, stream};
use rados_core::{Object, Op};
use std::time::Duration;
use types::Errno;

/// Rows, parts of a row, and chunks of a part that are worked on at once.
const AT_ONCE: usize = 8;
/// Garbage that is due within so many seconds is collected together.
const SLICE: u64 = 5;

fn parts_of(row: &Row) -> Result<Vec<Part>> {
    Ok(if row.holds_data { decode(&row.payload)? } else { Vec::new() })
}

impl Store {
    pub(crate) fn collect_soon(&self, bucket: &Bucket, shard: u64, name: &Bytes) {
        let due = (self.seconds() + self.tuning.grace + 1).next_multiple_of(SLICE);
        let mut all = self.garbage.borrow_mut();
        let (first, last) =
            all.entry((due, bucket.id, shard)).or_insert_with(|| (name.clone(), name.clone()));
        (*first, *last) = (name.clone().min(first.clone()), name.clone().max(last.clone()));
    }

    /// Collects this store's own garbage when it is due, until it has none.
    pub async fn collect_own(&self) {
        while !self.garbage.borrow().is_empty() {
            let next = self
                .garbage
                .borrow_mut()
                .first_entry()
                .filter(|e| e.key().0 <= self.seconds())
                .map(|e| e.remove_entry());

            let Some(((_, bucket, _), (first, last))) = next else {
                self.pause(1).await;
                continue;
            };

            // By an earlier reading of the clock, the garbage would not be due.
            self.osd_seconds().await;
            match self.collect(&nameless(bucket), first, Some(last), self.tuning.grace).await {
                Ok(()) | Err(Error::NoSuchBucket) => {}
                Err(e) => tracing::warn!("garbage stays until the next sweep: {e}"),
            }
        }
    }

    /// Ends the leases that have run out between two names, and takes on garbage and events of this age.
    /// A row that fails holds up no other; the last failure is the result.
    pub(crate) async fn collect(
        &self,
        bucket: &Bucket,
        first: Bytes,
        last: Option<Bytes>,
        age: u64,
    ) -> Result<()> {
        // The time is taken before the rows. So garbage that counts as due was so when it had no pin.
        let now = self.recent_osd_seconds().await;
        let mut result = Ok(());
        let mut walk =
            Walk { has_whole_names: true, position: Some(first), ..Walk::over(&[TASKS], Detail::Holds) };
        while let Some(items) = walk.step(self, bucket, self.tuning.page_rows).await? {
            let is_live =
                |item: &&Item| item.row.as_ref().is_some_and(|row| now <= row.time + self.tuning.fence);
            let tasks = items.iter().enumerate().map(|(at, item)| {
                // Pins follow the garbage that they keep.
                let readers =
                    items[at + 1..].iter().take_while(|next| next.position.starts_with(&item.position));
                self.work_on(bucket, item, readers.filter(is_live).count() > 0, age, now)
            });

            let mut outcomes = stream::iter(tasks).buffer_unordered(AT_ONCE);
            while let Some(outcome) = outcomes.next().await {
                result = outcome.and(result);
            }

            if walk.position.as_ref().zip(last.as_ref()).is_some_and(|(position, last)| position > last) {
                break;
            }
        }

        result
    }

    async fn work_on(&self, bucket: &Bucket, item: &Item, is_read: bool, age: u64, now: u64) -> Result<()> {
        let name = item.name()?;
        let Some(row) = &item.row else { return Ok(()) };
        if is_event(row) {
            // The gateway of a young event is still at work on it.
            let is_young = now < row.time + age && age > 0;
            return if is_young { Ok(()) } else { self.relay_event(bucket, row).await };
        }

        let mut transaction = Transaction::new(self, bucket, name);
        if !row.value.is_empty() {
            let end = row.time + self.tuning.fence;
            let has_ended = now > end && self.chunks_have_passed(row, end).await?;
            if !has_ended || (row.holds_data && !self.end_lease(bucket, name, row.id, row.stamp).await?) {
                return Ok(());
            }
        } else if now < row.time + age && age > 0 {
            return Ok(());
        } else if is_read {
            self.collect_soon(bucket, 0, &transaction.commit.name);
            return Ok(());
        }

        self.release_all(row).await?;
        transaction.push(Change::Forget([&[TASKS][..], &item.position].concat().into()));
        transaction.commit().await.map(drop)
    }

    fn submit_to_chunk(&self, chunk: Object, op: Op) -> Pending {
        if self.has(Bug::EndlessWait) {
            return self.submit(chunk, op);
        }
        request_within(&*self.io, chunk, op, Some(Duration::from_secs(self.tuning.fence)))
    }

    /// Whether a second has passed at the OSD of each chunk that a lease may write. An OSD whose clock is
    /// behind still takes a late write, which would be an orphan once the lease is collected.
    async fn chunks_have_passed(&self, lease: &Row, second: u64) -> Result<bool> {
        if self.has(Bug::OneClock) {
            return Ok(true);
        }

        for Part { blob, holder, .. } in parts_of(lease)? {
            // A copy writes only its holder, into the first chunk.
            let written = if holder == WRITER { blob.chunks() } else { blob.chunks().min(1) };
            let probe =
                |chunk| self.submit_to_chunk(blob.object(chunk), call(Op::write(), "before", &second));

            let mut answers = stream::iter(0..written).map(probe).buffer_unordered(AT_ONCE);
            while let Some(answer) = answers.next().await {
                match answer {
                    Ok(_) => return Ok(false),
                    Err(Errno::ETIMEDOUT) => {}
                    Err(errno) => return Err(errno.into()),
                }
            }
        }
        Ok(true)
    }

    async fn release_all(&self, row: &Row) -> Result<()> {
        let parts = parts_of(row)?;
        stream::iter(&parts).map(Ok).try_for_each_concurrent(AT_ONCE, |part| self.release(part)).await
    }

    /// A blob's first chunk goes with its last holder, and then nobody can hold it again.
    pub(crate) async fn release(&self, Part { blob, holder, .. }: &Part) -> Result<()> {
        if blob.length == 0 {
            return Ok(());
        }

        let was_there =
            unless_absent(self.submit_to_chunk(blob.object(0), call(Op::write(), "release", holder)).await)?
                .is_some();
        if blob.chunks() == 1
            || (was_there
                && unless_absent(self.submit_to_chunk(blob.object(0), Op::read().stat()).await)?.is_some())
        {
            return Ok(());
        }

        let remove = async |chunk| {
            unless_absent(self.submit_to_chunk(blob.object(chunk), Op::write().remove()).await).map(drop)
        };
        Ok(stream::iter(1..blob.chunks()).map(Ok).try_for_each_concurrent(AT_ONCE, remove).await?)
    }
}
