//! The check: every object has its data, and all data has an object, a lease or a row of garbage.
//!
//! It runs beside gateways. The pools are read first, and what they had then must be named by a row later,
//! or be gone by the end. A holder stays with one name, and all rows of a name are read at one moment.

use crate::error::{Error, Result};
use crate::index::{Header, USAGE_LOG, nameless, shard_name};
use crate::io::{call, unless_absent};
use crate::listing::{Item, Walk};
use crate::records::{Bucket, Tombstone};
use crate::registry::{self, key};
use crate::store::Store;
use crate::sweep::SCHEDULE;
use crate::version::{Blob, Part};
use bytes::Bytes;
use cls::s3::{Detail, HOLDERS, WRITER, decode, table};
use futures_util::{StreamExt, TryStreamExt, stream};
use messages::{OpCode, OsdFlags, OsdOp};
use rados_core::{Object, Op, op};
use std::collections::{BTreeMap, BTreeSet};
use types::{HObject, PoolId};

const AT_ONCE: usize = 32;

/// What the check has seen.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Report {
    pub buckets: u64,
    /// Versions and delete markers.
    pub objects: u64,
    /// Objects in the data pools.
    pub chunks: u64,
    /// Rows of garbage, leases and events: space that is still to come back.
    pub pending: u64,
    /// Data that is missing.
    pub damage: Vec<String>,
    /// Data that nothing names.
    pub orphans: Vec<String>,
    /// The orphans were removed.
    pub is_repaired: bool,
}

#[derive(Default)]
struct BlobState {
    /// Lengths by number.
    chunks: BTreeMap<u64, u64>,
    /// Those that no row has claimed yet.
    holders: BTreeSet<u64>,
    /// So many chunks are named by a row.
    named: u64,
}

#[derive(Default)]
struct Check {
    report: Report,
    /// By pool and id.
    blobs: BTreeMap<(i64, (u64, u64)), BlobState>,
    shards: BTreeSet<Bytes>,
}

fn parse_chunk(name: &[u8]) -> Option<((u64, u64), u64)> {
    let (id, chunk) = str::from_utf8(name).ok()?.strip_prefix("blob.")?.split_once('.')?;
    let id = u128::from_str_radix(id, 16).ok()?;
    Some((((id >> 64) as u64, id as u64), chunk.parse().ok()?))
}

fn has_chunks(blob: &Blob, chunks: &BTreeMap<u64, u64>) -> bool {
    (0..blob.chunks()).all(|at| chunks.get(&at) == Some(&blob.chunk.min(blob.length - at * blob.chunk)))
}

impl Store {
    /// Checks all buckets and pools. A repair removes orphans, unless something is damaged: then they may be
    /// what is missing elsewhere.
    pub async fn check(&self, repairs: bool, progress: &dyn Fn(&Report)) -> Result<Report> {
        self.registry.refresh().await?;
        let mut check = Check::default();
        let pools: BTreeSet<i64> =
            self.config().await?.classes.values().copied().chain([self.pool.0]).collect();
        for pool in pools {
            self.read_pool(PoolId(pool), &mut check, progress).await?;
        }

        // Until a round finds no further bucket: one may be renamed or deleted between two pages.
        let mut done = BTreeSet::new();
        let mut is_complete = false;
        while !std::mem::replace(&mut is_complete, true) {
            let buckets = self.registry.list::<Bucket>(&key::bucket(""), "", usize::MAX).await?;
            let deleted = self.registry.list::<Tombstone>(key::TOMBSTONES, "", usize::MAX).await?;
            let others = deleted.iter().map(|(_, tombstone)| tombstone.id).chain([USAGE_LOG]).map(nameless);
            for bucket in
                buckets.into_iter().map(|(_, bucket)| bucket).chain(others).filter(|b| done.insert(b.id))
            {
                is_complete = false;
                check.report.buckets += u64::from(!bucket.name.is_empty());
                match self.check_index(&bucket, &mut check, progress).await {
                    Ok(()) => {}
                    Err(Error::NoSuchBucket) => check
                        .shards
                        .retain(|name| !name.starts_with(&shard_name(bucket.id, 0).as_bytes()[..23])),
                    Err(e @ Error::Damaged(_)) => check.report.damage.push(format!("{}: {e}", bucket.name)),
                    Err(e) => return Err(e),
                }
            }
        }

        let Check { mut report, blobs, shards } = check;
        for name in shards {
            if unless_absent(self.submit(Object::new(self.pool, name.clone()), Op::read().stat()).await)?
                .is_some()
            {
                report
                    .damage
                    .push(format!("{} is part of no bucket's index", String::from_utf8_lossy(&name)));
            }
        }

        report.is_repaired = repairs && report.damage.is_empty();
        for ((pool, id), state) in blobs {
            self.check_leftovers(&Blob { pool, id, ..Blob::default() }, state, &mut report).await?;
        }

        Ok(report)
    }

    /// A chunk's length and holders, if it is there.
    async fn chunk(&self, object: Object) -> Result<Option<(u64, BTreeSet<u64>)>> {
        let Some(answer) = unless_absent(self.submit(object, Op::read().stat().get_xattrs()).await)? else {
            return Ok(None);
        };
        let holders = op::pairs(&answer.output(1))?.get(HOLDERS.as_bytes()).map(decode).transpose()?;
        Ok(Some((op::stat(&answer.output(0))?.0, holders.unwrap_or_else(|| [WRITER].into()))))
    }

    async fn read_pool(&self, pool: PoolId, check: &mut Check, progress: &dyn Fn(&Report)) -> Result<()> {
        let mut cursor = HObject::MIN;
        while !cursor.max {
            let mut list = OsdOp::new(OpCode::PGNLS);
            list.set_pgls(self.tuning.page_rows.into(), 0);
            let op = Op::read().with(list.with_data(denc::to_bytes(&cursor, denc::Features::ALL)));
            let answer =
                self.submit(Object::pg(pool, cursor.hash), op.with_flags(OsdFlags::IGNORE_OVERLAY)).await?;
            let listed;
            (cursor, listed) = op::listing(&answer.output(0))?;

            let is_fixed = |name: &Bytes| [registry::OBJECT, SCHEDULE].iter().any(|fixed| name == fixed);
            let names = listed.into_iter().map(|object| object.name).filter(|name| !is_fixed(name));
            let (shards, others): (Vec<Bytes>, Vec<Bytes>) =
                names.partition(|name| name.starts_with(b"index."));
            check.shards.extend(shards.into_iter().filter(|_| pool == self.pool));

            let chunks =
                others.into_iter().filter_map(|name| Some((parse_chunk(&name)?, Object::new(pool, name))));
            let reads =
                chunks.map(async |(position, object)| Ok::<_, Error>((position, self.chunk(object).await?)));
            let found: Vec<_> = stream::iter(reads).buffered(AT_ONCE).try_collect().await?;
            for ((id, number), (length, holders)) in
                found.into_iter().filter_map(|(position, chunk)| Some((position, chunk?)))
            {
                let state = check.blobs.entry((pool.0, id)).or_default();
                state.chunks.insert(number, length);
                state.holders.extend(holders.into_iter().filter(|_| number == 0));
                check.report.chunks += 1;
            }

            progress(&check.report);
        }

        Ok(())
    }

    async fn check_index(
        &self,
        bucket: &Bucket,
        check: &mut Check,
        progress: &dyn Fn(&Report),
    ) -> Result<()> {
        for (shard, Header { layout, .. }) in self.chain(bucket).await? {
            let related =
                [Some(shard), layout.split.map(|split| split.target), layout.absorbed.map(|(_, id)| id)];
            related
                .into_iter()
                .flatten()
                .for_each(|id| _ = check.shards.remove(shard_name(bucket.id, id).as_bytes()));
        }

        let mut walk = Walk { has_whole_names: true, ..Walk::over(&table::ALL, Detail::Holds) };
        while let Some(items) = walk.step(self, bucket, self.tuning.page_rows).await? {
            for (item, row) in items.iter().filter_map(|item| Some((item, item.row.as_ref()?))) {
                check.report.objects += u64::from(row.objects);
                check.report.pending += u64::from(item.table == table::TASKS);
                let parts: Vec<Part> = if row.holds_data { decode(&row.payload)? } else { Vec::new() };
                for part in parts.iter().filter(|part| part.blob.length > 0) {
                    let state = check.blobs.entry((part.blob.pool, part.blob.id)).or_default();
                    state.named = state.named.max(part.blob.chunks());
                    let is_whole =
                        state.holders.remove(&part.holder) && has_chunks(&part.blob, &state.chunks);
                    if !is_whole && item.table != table::TASKS && self.is_damaged(bucket, item, part).await? {
                        let blob = String::from_utf8_lossy(&part.blob.object(0).name).into_owned();
                        check.report.damage.push(format!(
                            "{}/{}: {blob} is not whole or not held",
                            bucket.name,
                            item.name()?
                        ));
                    }
                }
            }

            progress(&check.report);
        }

        Ok(())
    }

    /// Looks again: the part may be newer than the reading of the pools, or be deleted by now.
    async fn is_damaged(&self, bucket: &Bucket, item: &Item, part: &Part) -> Result<bool> {
        let mut chunks = BTreeMap::new();
        let mut is_held = false;
        for number in 0..part.blob.chunks() {
            let Some((length, holders)) = self.chunk(part.blob.object(number)).await? else { break };
            is_held |= number == 0 && holders.contains(&part.holder);
            chunks.insert(number, length);
        }

        if is_held && has_chunks(&part.blob, &chunks) {
            return Ok(false);
        }

        let prefix = Bytes::from(format!("{}\0", item.name()?));
        let mut walk = Walk { prefix, has_whole_names: true, ..Walk::over(&table::ALL, Detail::Values) };
        let now = walk.step(self, bucket, self.tuning.page_rows).await?.unwrap_or_default();
        let id = |item: &Item| item.row.as_ref().map(|row| row.id);
        Ok(now.iter().any(|other| other.table != table::TASKS && id(other) == id(item)))
    }

    async fn check_leftovers(&self, blob: &Blob, state: BlobState, report: &mut Report) -> Result<()> {
        let name = |number| String::from_utf8_lossy(&blob.object(number).name).into_owned();
        if state.holders.is_empty() && state.chunks.range(state.named..).next().is_none() {
            return Ok(());
        }

        let holders = self.chunk(blob.object(0)).await?.map(|(_, holders)| holders).unwrap_or_default();
        for holder in state.holders.intersection(&holders) {
            report.orphans.push(format!("{}: holder {holder:x}", name(0)));
            if report.is_repaired {
                unless_absent(self.submit(blob.object(0), call(Op::write(), "release", holder)).await)?;
            }
        }

        // A copy that is newer than the reading of the pools may hold it.
        if state.named == 0 && !holders.is_subset(&state.holders) {
            return Ok(());
        }

        for number in state.chunks.into_keys().filter(|number| *number >= state.named.max(1)) {
            if self.chunk(blob.object(number)).await?.is_some() {
                report.orphans.push(name(number));
                if report.is_repaired && (state.named > 0 || self.chunk(blob.object(0)).await?.is_none()) {
                    unless_absent(self.submit(blob.object(number), Op::write().remove()).await)?;
                }
            }
        }

        Ok(())
    }
}
