//! The way to the shard that has a name.
//!
//! Each shard knows where its range ends and which shard follows, so a request that goes to any shard at or
//! before its name arrives. Caches and the directory in the first shard only shorten that way.

use crate::error::{Error, Result};
use crate::io::{Pending, call, concat, unless_absent, unless_canceled};
use crate::records::Bucket;
use crate::store::Store;
use bytes::Bytes;
use cls::s3::{Counters, END, LAYOUT, Layout, Read, Reply, Scan, decode, encode};
use futures_util::{StreamExt, TryStreamExt, stream};
use rados_core::op::{self, Cmp, Pairs};
use rados_core::pool::key_set;
use rados_core::{Answer, Object, Op};
use std::collections::BTreeMap;
use std::ops::Range;
use types::Errno;

/// The shard that begins each index.
pub(crate) const FIRST: u64 = 0;
/// The id of the index with the usage log. It has no record in the registry.
pub(crate) const USAGE_LOG: u64 = 0;
/// Begins the keys of the directory.
const DIRECTORY: &[u8] = b"x";
const ROUTES_MAX: usize = 100_000;
const HEADERS_AT_ONCE: usize = 32;
/// Merges explain so many absent shards on the way to a name.
const ABSENT_MAX: u32 = 64;

pub(crate) struct Header {
    pub layout: Layout,
    pub counters: Counters,
    /// The RADOS version, which rises with each change of the shard.
    pub version: u64,
}

/// A shard of an index at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardState {
    pub names: Range<Bytes>,
    pub id: u64,
    version: u64,
}

pub(crate) fn shard_name(bucket: u64, shard: u64) -> String {
    format!("index.{bucket:016x}.{shard:016x}")
}

/// A bucket of which only the index is left, or the usage log.
pub(crate) fn nameless(id: u64) -> Bucket {
    Bucket { id, ..Bucket::default() }
}

/// Inverted, so that the first key from here on is of the last shard that begins at or before a name.
fn directory_key(position: &[u8], end: &[u8]) -> Bytes {
    let inverted: Vec<u8> = position.iter().take_while(|byte| **byte != 0).map(|byte| !byte).collect();
    concat(&[DIRECTORY, &inverted, end])
}

impl Store {
    pub(crate) fn submit_to_shard(&self, bucket: &Bucket, shard: u64, op: Op) -> Pending {
        self.submit(Object::new(self.pool, shard_name(bucket.id, shard)), op)
    }

    pub(crate) async fn header(&self, bucket: &Bucket, shard: u64) -> Result<Option<Header>> {
        let op = Op::read().get_xattr(LAYOUT.as_bytes()).omap_get_header();
        let Some(answer) = unless_absent(self.submit_to_shard(bucket, shard, op).await)? else {
            return Ok(None);
        };
        let counters = Some(answer.output(1)).filter(|bytes| !bytes.is_empty());
        let counters = counters.as_ref().map(decode).transpose()?.unwrap_or_default();
        Ok(Some(Header { layout: decode(&answer.output(0))?, counters, version: answer.user_version }))
    }

    /// The deadline must have been taken before the reason to make the shard was seen. Nothing removes a
    /// shard before such deadlines have passed, so a late request leaves no orphan.
    pub(crate) async fn create_shard(
        &self,
        bucket: &Bucket,
        shard: u64,
        layout: &Layout,
        deadline: u64,
    ) -> Result<()> {
        let op =
            call(Op::write(), "before", &deadline).create(true).set_xattr(LAYOUT.as_bytes(), &encode(layout));
        match self.submit_to_shard(bucket, shard, op.with_flags(messages::OsdFlags::FULL_FORCE)).await {
            Ok(_) | Err(Errno::EEXIST | Errno::ETIMEDOUT) => Ok(()),
            Err(errno) => Err(errno.into()),
        }
    }

    pub(crate) async fn create_first_shard(&self, bucket: &Bucket) -> Result<()> {
        let deadline = self.osd_seconds().await + self.tuning.fence;
        if self.header(bucket, FIRST).await?.is_some() {
            return Ok(());
        }

        if bucket.id != USAGE_LOG {
            self.reload(bucket).await?;
        }
        self.create_shard(bucket, FIRST, &Layout { high: END, ..Layout::default() }, deadline).await
    }

    pub(crate) async fn add_to_directory(&self, bucket: &Bucket, low: &[u8], shard: u64) -> Result<()> {
        let entry = Pairs::from([(directory_key(low, &END), encode(&shard))]);
        unless_absent(
            self.submit_to_shard(bucket, FIRST, Op::write().assert_exists().omap_set(&entry)).await,
        )?;
        Ok(())
    }

    pub(crate) async fn remove_from_directory(&self, bucket: &Bucket, low: &[u8], shard: u64) -> Result<()> {
        let key = directory_key(low, &END);
        let op =
            Op::write().assert_exists().cmp_omap(&key, Cmp::Eq, &encode(&shard)).omap_remove(&key_set([key]));
        unless_canceled(unless_absent(self.submit_to_shard(bucket, FIRST, op).await))?;
        Ok(())
    }

    async fn look_up(&self, bucket: &Bucket, position: &[u8]) -> Result<Option<(Bytes, u64)>> {
        let op = Op::read().omap_get(&directory_key(position, b"\xff"), DIRECTORY, 1);
        let Some(answer) = unless_absent(self.submit_to_shard(bucket, FIRST, op).await)? else {
            return Ok(None);
        };
        let Some((key, shard)) = op::omap_pairs(&answer.output(0))?.0.pop_first() else { return Ok(None) };
        let low = key.iter().skip(DIRECTORY.len()).map(|byte| !byte).take_while(|byte| *byte != 0);
        Ok(Some((low.collect(), decode(&shard)?)))
    }

    fn route(&self, bucket: &Bucket, position: &Bytes) -> (Bytes, u64) {
        let routes = self.routes.borrow();
        let known = routes.range((bucket.id, Bytes::new())..=(bucket.id, position.clone())).next_back();
        known.map_or((Bytes::new(), FIRST), |((_, low), shard)| (low.clone(), *shard))
    }

    /// The position lies in the shard that follows this layout, or behind it.
    async fn pass(&self, bucket: &Bucket, position: &Bytes, layout: Layout) -> Result<()> {
        let further = self.look_up(bucket, position).await?.filter(|(low, _)| *low > layout.high);
        let mut routes = self.routes.borrow_mut();
        if routes.len() >= ROUTES_MAX {
            routes.clear();
        }

        let between = (bucket.id, layout.high.clone())..=(bucket.id, position.clone());
        let outdated: Vec<_> = routes.range(between).map(|(key, _)| key.clone()).collect();
        outdated.iter().for_each(|key| _ = routes.remove(key));

        let learned = [(layout.high, layout.next)].into_iter().chain(further);
        routes.extend(learned.map(|(low, shard)| ((bucket.id, low), shard)));
        Ok(())
    }

    /// A version that a shard has had, or 0.
    pub(crate) fn known_version(&self, bucket: &Bucket, shard: u64) -> u64 {
        self.shard_versions.borrow().get(&(bucket.id, shard)).copied().unwrap_or(0)
    }

    fn note_version(&self, bucket: &Bucket, shard: u64, version: u64) {
        let mut versions = self.shard_versions.borrow_mut();
        if versions.len() >= ROUTES_MAX {
            versions.clear();
        }

        let known = versions.entry((bucket.id, shard)).or_default();
        *known = version.max(*known);
    }

    /// Runs a call of the class on the shard that has a position, whatever stands in the way. `op_for` makes
    /// the request for each shard that is tried.
    pub(crate) async fn on_shard(
        &self,
        bucket: &Bucket,
        position: &Bytes,
        op_for: &mut dyn FnMut(u64) -> Result<Op>,
    ) -> Result<(u64, Answer)> {
        let mut absent = 0;
        loop {
            let (low, shard) = self.route(bucket, position);
            let refusal = match self.submit_to_shard(bucket, shard, op_for(shard)?).await {
                Ok(answer) => {
                    self.note_version(bucket, shard, answer.user_version);
                    return Ok((shard, answer));
                }
                Err(errno @ (Errno::ENOENT | Errno::ESTALE | Errno::EBUSY | Errno::EROFS)) => errno,
                Err(errno) => return Err(errno.into()),
            };
            // Boxed, since it is rare and large, and since a merge comes back here.
            Box::pin(self.resolve_refusal(bucket, position, (low, shard), refusal, &mut absent)).await?;
        }
    }

    async fn resolve_refusal(
        &self,
        bucket: &Bucket,
        position: &Bytes,
        (low, shard): (Bytes, u64),
        refusal: Errno,
        absent: &mut u32,
    ) -> Result<()> {
        let Some(Header { layout, .. }) = self.header(bucket, shard).await? else {
            *absent += 1;
            self.routes.borrow_mut().remove(&(bucket.id, low.clone()));
            return match shard {
                _ if *absent > ABSENT_MAX => Err(self.lost_shard(bucket).await),
                FIRST => self.create_first_shard(bucket).await,
                _ => self.remove_from_directory(bucket, &low, shard).await,
            };
        };

        match (refusal, layout.seal) {
            _ if layout.is_retired => self.settle(bucket, shard).await,
            _ if *position >= layout.high => self.pass(bucket, position, layout).await,
            (Errno::EBUSY, _) if layout.split.is_some() => self.await_progress(bucket, shard, &layout).await,
            (Errno::EROFS, Some(deletion)) => self.break_seal(bucket, shard, layout, deletion).await,
            _ => Ok(()),
        }
    }

    pub(crate) async fn lost_shard(&self, bucket: &Bucket) -> Error {
        self.reload(bucket).await.err().unwrap_or(Error::Damaged("A shard of the bucket's index"))
    }

    /// Scans the shard that has a position, and tells which that is.
    pub(crate) async fn read(
        &self,
        bucket: &Bucket,
        position: Bytes,
        scans: Vec<Scan>,
    ) -> Result<(u64, Reply)> {
        let (shard, reply, _) = self.read_with(bucket, Read { position, scans }, |op| op).await?;
        Ok((shard, reply))
    }

    /// Scans a shard, and runs further reads at the same moment. Their outputs in the answer begin at 1.
    pub(crate) async fn read_with(
        &self,
        bucket: &Bucket,
        read: Read,
        add_reads: impl FnOnce(Op) -> Op,
    ) -> Result<(u64, Reply, Answer)> {
        let op = add_reads(call(Op::read(), "read", &read));
        let (shard, answer) = self.on_shard(bucket, &read.position, &mut |_| Ok(op.clone())).await?;

        let reply: Reply = decode(&answer.output(0))?;
        if reply.found.len() == read.scans.len() {
            Ok((shard, reply, answer))
        } else {
            Err(Errno::EIO.into())
        }
    }

    /// The shards of a bucket's index, in the order of their names. One that is the same in two calls has not
    /// changed between them.
    pub async fn shard_states(&self, bucket: &Bucket) -> Result<Vec<ShardState>> {
        let mut states = Vec::new();
        let mut low = Bytes::new();
        for (id, Header { layout, version, .. }) in self.chain(bucket).await? {
            states.push(ShardState { names: low..layout.high.clone(), id, version });
            low = layout.high;
        }
        Ok(states)
    }

    /// All shards in the order of their names.
    pub(crate) async fn chain(&self, bucket: &Bucket) -> Result<Vec<(u64, Header)>> {
        self.follow_chain(bucket, BTreeMap::new()).await
    }

    /// The same for a sum that a request waits for. The shards that the directory names are read side by
    /// side, so rows that move meanwhile may be in none of the headers.
    pub(crate) async fn chain_at_once(&self, bucket: &Bucket) -> Result<Vec<(u64, Header)>> {
        let first = self.header(bucket, FIRST).await?;
        let mut has_more = first.as_ref().is_some_and(|header| header.layout.high != END);

        let mut shards = Vec::new();
        let mut after = Bytes::new();
        while has_more {
            let op = Op::read().omap_get(&after, DIRECTORY, self.tuning.page_rows.into());
            let Some(answer) = unless_absent(self.submit_to_shard(bucket, FIRST, op).await)? else { break };
            let (entries, is_cut) = op::omap_pairs(&answer.output(0))?;
            has_more = is_cut && !entries.is_empty();
            for (key, shard) in entries {
                shards.push(decode::<u64>(&shard)?);
                after = key;
            }
        }

        let read = async |shard: u64| Ok::<_, Error>((shard, self.header(bucket, shard).await?));
        let mut read_ahead: BTreeMap<u64, Option<Header>> =
            stream::iter(shards).map(read).buffer_unordered(HEADERS_AT_ONCE).try_collect().await?;
        read_ahead.insert(FIRST, first);
        self.follow_chain(bucket, read_ahead).await
    }

    /// It uses each header that was read ahead once.
    async fn follow_chain(
        &self,
        bucket: &Bucket,
        mut read_ahead: BTreeMap<u64, Option<Header>>,
    ) -> Result<Vec<(u64, Header)>> {
        let mut chain = Vec::<(u64, Header)>::new();
        let mut shard = FIRST;
        let mut absent = 0;
        loop {
            let header = match read_ahead.remove(&shard).flatten() {
                None => self.header(bucket, shard).await?,
                known => known,
            };
            let Some(header) = header else {
                absent += 1;
                match chain.pop() {
                    _ if absent > ABSENT_MAX => return Err(self.lost_shard(bucket).await),
                    Some((previous, _)) => shard = previous,
                    None => self.create_first_shard(bucket).await?,
                }
                continue;
            };

            let next = header.layout.next;
            let is_last = header.layout.high == END;
            chain.push((shard, header));
            if is_last {
                return Ok(chain);
            }

            shard = next;
        }
    }
}
