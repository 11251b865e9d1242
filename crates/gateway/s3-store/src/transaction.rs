//! [`Transaction`]: reads of one name's rows, and changes that happen only if those are still so.

use crate::error::{Error, Result};
use crate::io::call;
use crate::planted::Bug;
use crate::records::Bucket;
use crate::removals;
use crate::store::Store;
use bytes::Bytes;
use cls::s3::{Change, Commit, Committed, Detail, Expect, Read, Row, Scan, decode, key};
use messages::OsdFlags;
use rados_core::Op;
use types::Errno;

/// The first rows whose keys have a prefix; all of them with `u32::MAX`.
pub(crate) struct Probe(pub Bytes, pub u32, pub Detail);

pub(crate) type Rows = Vec<(Bytes, Row)>;

/// A commit's bound for the removal marks of one shard.
#[derive(Clone, Copy)]
struct Bound {
    shard: u64,
    version: u64,
}

pub(crate) struct Transaction<'a> {
    store: &'a Store,
    bucket: &'a Bucket,
    pub commit: Commit,
    /// That of its last read.
    read_bound: Option<Bound>,
}

impl<'a> Transaction<'a> {
    pub fn new(store: &'a Store, bucket: &'a Bucket, name: &str) -> Transaction<'a> {
        let name = Bytes::copy_from_slice(name.as_bytes());
        let commit = Commit { name, stamp: store.io.draw(), ..Commit::default() };
        Transaction { store, bucket, commit, read_bound: None }
    }

    pub fn key(&self, table: u8, suffix: &[u64]) -> Bytes {
        key(table, &self.commit.name, suffix)
    }

    /// All probes see the same moment.
    pub async fn read(&mut self, probes: Vec<Probe>) -> Result<impl Iterator<Item = Rows> + use<>> {
        let scan = |Probe(prefix, max, detail): &Probe| Scan {
            prefix: prefix.clone(),
            max: *max,
            detail: *detail,
            ends_with_name: *max == u32::MAX,
            ..Scan::default()
        };

        let name = &self.commit.name;
        let read = Read { position: name.clone(), scans: probes.iter().map(scan).collect() };
        let (shard, reply, answer) =
            self.store.read_with(self.bucket, read, |op| removals::read_marks(op, name)).await?;
        let version = removals::bound(answer.user_version, &answer.output(1))?;
        self.read_bound = Some(Bound { shard, version });

        let mut all = Vec::new();
        for (Probe(prefix, max, _), found) in probes.into_iter().zip(reply.found) {
            let rows: Rows = found.rows.into_iter().filter_map(|(key, row)| Some((key, row?))).collect();
            if !self.store.has(Bug::Unguarded) {
                self.expect(prefix, max, Some(rows.iter().map(|(_, row)| row.stamp).collect()));
            }
            all.push(rows);
        }

        Ok(all.into_iter())
    }

    pub async fn get(&mut self, key: Bytes, detail: Detail) -> Result<Option<Row>> {
        let rows = self.read(vec![Probe(key, 1, detail)]).await?.next();
        Ok(rows.and_then(|mut rows| rows.pop()).map(|(_, row)| row))
    }

    pub fn expect(&mut self, prefix: Bytes, max: u32, stamps: Option<Vec<u64>>) {
        self.commit.expects.push(Expect { prefix, max, stamps });
    }

    pub fn push(&mut self, change: Change) {
        self.commit.changes.push(change);
    }

    /// Sends the changes to the name's shard, as one call of the OSD's class `s3`. Returns false, and changes
    /// nothing, if a row that was read or expected has changed, or if a removal mark is in the way.
    pub async fn commit(self) -> Result<bool> {
        let Transaction { store, bucket, commit, read_bound } = self;

        // Without RETURNVEC, an OSD returns no output of a write.
        let op = call(Op::write().with_flags(OsdFlags::RETURNVEC), "commit", &commit);
        let resends = store.io.resend_count();

        let needs_guard = removals::needs_guard(&commit) && !store.has(Bug::NoRemovalMark);
        let mut sent: Option<Bound> = None;
        let mut op_for = |shard: u64| {
            if !needs_guard {
                return Ok(op.clone());
            }

            // A commit that may have run keeps its bound, and no other shard can judge it by that.
            let may_have_run = store.io.resend_count() != resends;
            let version = match (sent, read_bound) {
                (Some(sent), _) if may_have_run && sent.shard == shard => sent.version,
                (Some(_), _) if may_have_run => return Err(Errno::ECANCELED.into()),
                (_, Some(read)) if read.shard == shard => {
                    read.version.max(store.known_version(bucket, shard))
                }
                _ => store.known_version(bucket, shard),
            };
            sent = Some(Bound { shard, version });
            Ok(removals::guard(op.clone(), &commit, version))
        };

        let (shard, reply) = match store.on_shard(bucket, &commit.name, &mut op_for).await {
            Ok(done) => done,
            Err(Error::Rados(Errno::ECANCELED))
                if store.io.resend_count() != resends && !store.has(Bug::TrustsRefusal) =>
            {
                return Box::pin(confirm(store, bucket, commit)).await.map(|()| true);
            }
            Err(Error::Rados(Errno::ECANCELED)) => return Ok(false),
            Err(error) => return Err(error),
        };

        // The commit stands even if a repeated answer lacks its output. The sweep then does what is left.
        let Committed { has_garbage, counters } = decode(&reply.output(0)).unwrap_or_default();
        if has_garbage {
            store.collect_soon(bucket, shard, &commit.name);
        }
        if store.is_oversized(&counters) {
            store.split_soon(bucket, shard, commit.name);
        }
        Ok(true)
    }
}

/// Looks for the stamp of a commit whose resend was refused, perhaps because of its own first run.
///
/// Without the stamp nothing is known, since others may have changed its rows. The caller must then neither
/// repeat the change, nor tell its client that a precondition has failed.
async fn confirm(store: &Store, bucket: &Bucket, commit: Commit) -> Result<()> {
    let mut scans = Vec::new();
    for change in commit.changes {
        if let Change::Put(key, _) | Change::Move(_, key, _) = change {
            scans.push(Scan { prefix: key, max: 1, ..Scan::default() });
        }
    }

    let (_, reply) = store.read(bucket, commit.name, scans).await?;
    let mut rows = reply.found.into_iter().flat_map(|found| found.rows).filter_map(|(_, row)| row);
    if rows.any(|row| row.stamp == commit.stamp) { Ok(()) } else { Err(Error::InDoubt) }
}
