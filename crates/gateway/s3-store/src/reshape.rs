//! Splits and merges of shards.
//!
//! A shard's layout says what is left to do, and each step is guarded by a layout's generation. So any
//! gateway can go on where another has stopped, also while that one is only slow.

use crate::error::Result;
use crate::index::{FIRST, Header};
use crate::io::{call, concat, unless_absent};
use crate::notify::is_event;
use crate::planted::Bug;
use crate::records::Bucket;
use crate::removals;
use crate::store::Store;
use bytes::Bytes;
use cls::s3::{Counters, Detail, Import, Layout, Read, Reply, Require, Reshape, Scan, Split, decode, table};
use messages::OsdFlags;
use rados_core::{Op, op};
use std::time::Duration;
use types::Errno;

/// A split moves its rows in so many batches. Only the batch on its way takes no writes.
const BATCHES: usize = 8;
/// Another gateway's split is taken over after waits of 2 to 2^9 ms without a step.
const WAITS: u32 = 9;

/// Where the batches of a split begin, descending. Under writes at its end, a shard keeps most of its rows.
fn cuts(names: &[Bytes], written: &Bytes) -> Vec<Bytes> {
    let near_end = names.len() * 9 / 10;
    let is_appended = names.get(near_end).is_some_and(|name| written >= name);
    let moved = &names[if is_appended { near_end } else { names.len() / 2 }..];
    let mut cuts: Vec<Bytes> = moved.iter().step_by(moved.len().div_ceil(BATCHES).max(1)).cloned().collect();
    cuts.retain(|cut| Some(cut) > names.first());
    if cuts.is_empty() {
        cuts.extend(names.iter().find(|name| Some(*name) > names.first()).cloned());
    }

    cuts.dedup();
    cuts.reverse();
    cuts
}

pub(crate) fn is_settled(layout: &Layout) -> bool {
    layout.split.is_none() && layout.source.is_none() && layout.absorbed.is_none() && !layout.is_retired
}

/// False if another gateway was faster.
fn unless_overtaken<T>(result: Result<T, Errno>) -> Result<bool> {
    match result {
        Err(Errno::ECANCELED | Errno::ENOENT) => Ok(false),
        other => Ok(other.map(|_| true)?),
    }
}

fn reshape_op(layout: Layout, require: Require) -> Op {
    let layout = Layout { generation: layout.generation + 1, ..layout };
    call(Op::write(), "reshape", &Reshape { layout, require })
}

impl Store {
    /// Replaces the layout that this one was made from.
    pub(crate) async fn reshape(
        &self,
        bucket: &Bucket,
        shard: u64,
        layout: Layout,
        require: Require,
    ) -> Result<bool> {
        unless_overtaken(self.submit_to_shard(bucket, shard, reshape_op(layout, require)).await)
    }

    pub(crate) fn is_oversized(&self, counters: &Counters) -> bool {
        counters.rows > self.tuning.shard_rows || counters.stored > self.tuning.shard_bytes
    }

    pub(crate) fn split_soon(&self, bucket: &Bucket, shard: u64, written: Bytes) {
        if !self.splitting.borrow_mut().insert((bucket.id, shard)) {
            return;
        }

        let store = self.clone();
        let bucket = bucket.clone();
        self.io.start(Box::pin(async move {
            let result = store.split(&bucket, shard, &written).await;
            if !result
                .inspect_err(|e| tracing::warn!("{}: a split has failed: {e}", bucket.name))
                .unwrap_or(false)
            {
                store.pause(store.tuning.grace).await;
            }
            store.splitting.borrow_mut().remove(&(bucket.id, shard));
        }));
    }

    /// False if it is no use to try again soon.
    async fn split(&self, bucket: &Bucket, shard: u64, written: &Bytes) -> Result<bool> {
        let Some(Header { layout, counters, .. }) = self.header(bucket, shard).await? else {
            return Ok(true);
        };
        if !is_settled(&layout) {
            return self.await_progress(bucket, shard, &layout).await.map(|()| true);
        } else if layout.seal.is_some() || self.io.is_full(self.pool) {
            return Ok(false);
        } else if !self.is_oversized(&counters) {
            return Ok(true);
        }

        let cuts = cuts(&self.names(bucket, shard).await?, written);
        if cuts.is_empty() {
            return Ok(false);
        }

        let split = Some(Split { target: self.io.draw().max(FIRST + 1), cuts });
        if self.reshape(bucket, shard, Layout { split, ..layout }, Require::Nothing).await? {
            self.settle(bucket, shard).await?;
        }

        Ok(true)
    }

    /// The name of each row, in order.
    async fn names(&self, bucket: &Bucket, shard: u64) -> Result<Vec<Bytes>> {
        let mut names = Vec::new();
        let mut after = Bytes::new();
        let mut has_more = true;
        while has_more {
            let op = Op::read().omap_get_keys(&after, self.tuning.page_rows.into());
            let keys;
            (keys, has_more) = op::omap_keys(&self.submit_to_shard(bucket, shard, op).await?.output(0))?;
            after = keys.last().cloned().unwrap_or(after);
            let rows = keys.iter().filter(|key| key.first().is_some_and(|first| table::ALL.contains(first)));
            names.extend(rows.filter_map(|key| Some(key.slice(1..key.iter().position(|byte| *byte == 0)?))));
        }

        names.sort_unstable();
        Ok(names)
    }

    /// Waits for the next step of whoever is at work on a shard, and takes over if none comes.
    pub(crate) async fn await_progress(&self, bucket: &Bucket, shard: u64, observed: &Layout) -> Result<()> {
        for wait in 1..=WAITS {
            self.io.pause(Duration::from_millis(1 << wait)).await;
            if self
                .header(bucket, shard)
                .await?
                .is_none_or(|now| now.layout.generation != observed.generation)
            {
                return Ok(());
            }
        }

        self.settle(bucket, shard).await
    }

    /// Ends the split or merge that a shard is in.
    pub(crate) async fn settle(&self, bucket: &Bucket, shard: u64) -> Result<()> {
        loop {
            let deadline = self.recent_osd_seconds().await + self.tuning.fence;
            let Some(Header { layout, .. }) = self.header(bucket, shard).await? else { return Ok(()) };
            if let Some(source) = layout.source {
                // Once only: the target of a split that has just begun may have nothing to wait for yet.
                return Box::pin(self.settle(bucket, source)).await;
            } else if layout.is_retired {
                return Box::pin(self.absorb(bucket, shard, &layout)).await;
            } else if let Some((low, retired)) = &layout.absorbed {
                unless_absent(self.submit_to_shard(bucket, *retired, Op::write().remove()).await)?;
                self.remove_from_directory(bucket, low, *retired).await?;
                self.reshape(bucket, shard, Layout { absorbed: None, ..layout }, Require::Nothing).await?;
            } else if let Some(split) = layout.split.clone() {
                self.advance_split(bucket, shard, layout, split, deadline).await?;
            } else {
                return Ok(());
            }
        }
    }

    async fn advance_split(
        &self,
        bucket: &Bucket,
        shard: u64,
        layout: Layout,
        split: Split,
        deadline: u64,
    ) -> Result<()> {
        let Split { target: id, mut cuts } = split;
        let Some(Header { layout: target, .. }) = self.header(bucket, id).await? else {
            if layout.next == id {
                let is_unchanged = |now: Header| now.layout.generation == layout.generation;
                let is_lost = self.header(bucket, shard).await?.is_some_and(is_unchanged);
                return if is_lost { Err(self.lost_shard(bucket).await) } else { Ok(()) };
            }
            let Layout { high, next, .. } = layout;
            let empty = Layout { low: high.clone(), high, next, source: Some(shard), ..Layout::default() };
            return self.create_shard(bucket, id, &empty, deadline).await;
        };

        let done = if cuts.is_empty() {
            if target.source.is_some() {
                self.add_to_directory(bucket, &target.low, id).await?;
                let filled = Layout { source: None, filled: self.osd_seconds().await, ..target };
                if !self.reshape(bucket, id, filled, Require::Nothing).await? {
                    return Ok(());
                }
            }
            Layout { split: None, ..layout }
        } else {
            let cut = cuts.remove(0);
            if target.low > cut && !self.copy_batch(bucket, (shard, &layout), (id, target), &cut).await? {
                return Ok(());
            }
            Layout { high: cut, next: id, split: Some(Split { target: id, cuts }), ..layout }
        };
        self.reshape(bucket, shard, done, Require::Nothing).await.map(drop)
    }

    /// Brings the rows from `cut` on to the target. Nobody asks for them there until the source says so.
    async fn copy_batch(
        &self,
        bucket: &Bucket,
        source: (u64, &Layout),
        target: (u64, Layout),
        cut: &Bytes,
    ) -> Result<bool> {
        for table in table::ALL {
            if table == table::VERSIONS && self.has(Bug::SplitDropsVersions) {
                continue;
            }

            let mut after = concat(&[&[table], cut]);
            let mut is_cut = true;
            while is_cut {
                let prefix = vec![table].into();
                let max = self.tuning.page_rows;
                let scan =
                    Scan { prefix, after: after.clone(), max, detail: Detail::Payloads, ..Scan::default() };
                let op = call(Op::read(), "read", &Read { position: cut.clone(), scans: vec![scan] });
                let mut reply: Reply = match self.submit_to_shard(bucket, source.0, op).await {
                    Err(Errno::ESTALE | Errno::ENOENT) => return Ok(false),
                    answer => decode(&answer?.output(0))?,
                };
                let Some(found) = reply.found.pop().filter(|_| reply.generation == source.1.generation)
                else {
                    return Ok(false);
                };

                let mut rows: Vec<_> =
                    found.rows.into_iter().filter_map(|(key, row)| Some((key, row?))).collect();
                let Some((last, _)) = rows.last() else { break };
                (after, is_cut) = (last.clone(), found.is_cut);
                if self.has(Bug::SplitDropsEvents) {
                    rows.retain(|(_, row)| !is_event(row));
                }

                // Forced: until the batch has moved, not even deletions could free space in it.
                let op = Op::write().with_flags(OsdFlags::FULL_FORCE);
                let op = call(op, "import", &Import { generation: target.1.generation, rows });
                if !unless_overtaken(self.submit_to_shard(bucket, target.0, op).await)? {
                    return Ok(false);
                }
            }
        }

        self.reshape(bucket, target.0, Layout { low: cut.clone(), ..target.1 }, Require::Nothing).await
    }

    /// Removes an empty shard, so that listings need not pass it.
    pub(crate) async fn retire(&self, bucket: &Bucket, shard: u64, layout: Layout) -> Result<()> {
        let is_old = self.recent_osd_seconds().await > layout.filled + 2 * self.tuning.fence;
        if shard == FIRST || !is_old || !is_settled(&layout) || layout.seal.is_some() {
            return Ok(());
        }

        match self.reshape(bucket, shard, Layout { is_retired: true, ..layout }, Require::NoRows).await {
            Ok(true) => self.settle(bucket, shard).await,
            Ok(false) | Err(crate::error::Error::Rados(Errno::ENOTEMPTY)) => Ok(()),
            Err(e) => Err(e),
        }
    }

    /// Gives a retired shard's range to the shard before it.
    async fn absorb(&self, bucket: &Bucket, retired: u64, range: &Layout) -> Result<()> {
        // No position lies between this and the retired shard's first name.
        let Some((last, rest)) = range.low.split_last() else { return Ok(()) };
        let before = concat(&[rest, &[last.saturating_sub(1)], b"\xff"]);
        loop {
            let (shard, _) = self.read(bucket, before.clone(), Vec::new()).await?;
            let Some(Header { layout, version, .. }) = self.header(bucket, shard).await? else { continue };
            if !is_settled(&layout) {
                self.settle(bucket, shard).await?;
            } else if layout.next == retired {
                let absorbed = Some((range.low.clone(), retired));
                let wider = Layout { high: range.high.clone(), next: range.next, absorbed, ..layout };
                let op = removals::mark_all(reshape_op(wider, Require::Nothing), version);
                unless_overtaken(self.submit_to_shard(bucket, shard, op).await)?;
            } else if layout.high >= range.low {
                return Ok(());
            }
        }
    }
}
