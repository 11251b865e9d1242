//! A PG's state in the store. The omap of its meta object holds info, past intervals, log, dups and missing
//! set.
//!
//! Invariant: the keys always say the same as the memory, as of the same transaction. The keys are `_info`,
//! `_past`, `d<version><reqid>` (a dup), `l<version>` (a log entry) and `m<object>` (a missing object).
//! Versions are big-endian, so that they sort. Only `m` can be ahead: it also names the objects that a scrub
//! has missed here, which the memory counts as missing from the next interval on.
//!
//! From format level 2 on, a usual write sets one key, and nothing removes that key by itself:
//! - An entry may carry the [`Progress`] of the info. `_info` then lags, and [`load_info`] catches up.
//! - A trim removes keys by ranges, and sets `b<version>`: a batch of dups, up to that version. A batch stays
//!   until its last dup is dropped.

use crate::erasure::undo;
use crate::info::{PastInterval, PgCounters, PgInfo, record};
use crate::log::{LogDup, LogEntry, PgLog, dups_of};
use crate::map::Placement;
use crate::missing::{Missing, MissingItem};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features, from_bytes_exact, to_bytes};
use levels::StorageLevel;
use objstore::{CollId, ObjectStore, StoreError, Transaction, TxnOp};
use std::collections::BTreeSet;
use thiserror::Error;
use types::{EVersion, Epoch, HObject, OsdId, PoolId, ShardId, SnapId, SpgId};

const INFO_KEY: &[u8] = b"_info";
const PAST_KEY: &[u8] = b"_past";
/// Room for a usual `_info`.
const INFO_BYTES: usize = 512;
/// Room for a usual log entry with its key.
const ENTRY_BYTES: usize = 384;
/// The dups of so many entries share a key: its value fits into a page of the store's index.
pub(crate) const BATCH_ENTRIES: usize = 25;

/// Why a stored PG could not be loaded.
#[derive(Debug, Error)]
pub enum PgError {
    /// The collection has no PG info.
    #[error("pg {0}: no info in its collection")]
    NoInfo(SpgId),
    /// The meta object holds what we do not understand.
    #[error("pg {0}: its metadata is damaged")]
    BadMeta(SpgId),
    /// The store failed.
    #[error("pg metadata: {0}")]
    Store(StoreError),
    /// Bytes did not decode.
    #[error("pg metadata: {0}")]
    Denc(DencError),
}

impl From<StoreError> for PgError {
    fn from(e: StoreError) -> Self {
        PgError::Store(e)
    }
}

impl From<DencError> for PgError {
    fn from(e: DencError) -> Self {
        PgError::Denc(e)
    }
}

record! {
    /// The `_info` value.
    StoredInfo, "stored pg info" {
        /// Map epoch that the PG had taken in.
        epoch: Epoch,
        /// Info.
        info: PgInfo,
        /// Placement in that map, for telling new intervals after a restart.
        up: Vec<OsdId>,
        /// Acting set.
        acting: Vec<OsdId>,
        /// Up primary or -1.
        up_primary: OsdId,
        /// Acting primary or -1.
        acting_primary: OsdId,
    }
}
record! {
    /// What a change did to the info, besides making its entry the newest. It follows the entry in its value.
    Progress, "pg progress" {
        /// As in [`PgInfo`].
        last_user_version: u64,
        /// As in [`PgInfo`].
        counters: PgCounters,
    }
}

/// Decodes the value of a log key.
pub(crate) fn decode_entry(value: &Bytes) -> Result<(LogEntry, Option<Progress>), DencError> {
    let mut d = Decoder::new(value);
    let entry = d.get()?;
    let progress = if d.remaining() > 0 { Some(d.get()?) } else { None };
    d.expect_end("stored log entry")?;
    Ok((entry, progress))
}

impl StoredInfo {
    pub(crate) fn placement(&self) -> Placement {
        let some = |o: OsdId| (o.0 >= 0).then_some(o);
        Placement {
            up: self.up.clone(),
            up_primary: some(self.up_primary),
            acting: self.acting.clone(),
            acting_primary: some(self.acting_primary),
        }
    }
}

/// The object whose omap holds a PG's metadata: nameless, in the PG's collection.
pub fn meta_object(pgid: SpgId) -> HObject {
    HObject { hash: pgid.pg.seed, pool: pgid.pg.pool, snap: SnapId::HEAD, ..HObject::MIN }
}

/// Inside an attempt: reads all that a PG needs to queue `txn` with its metadata.
pub(crate) fn prepare_change(store: &dyn ObjectStore, pgid: SpgId, txn: &Transaction) {
    store.prepare(txn);
    // Keys of the meta object are set and removed unseen. The attempt notes a miss.
    let _ = store.stat(CollId::Pg(pgid), &meta_object(pgid));
}

/// The same for the change of `entries`, which a shard makes undoable.
pub(crate) fn prepare_logged(store: &dyn ObjectStore, pgid: SpgId, txn: &Transaction, entries: &[LogEntry]) {
    if pgid.shard == ShardId::NO_SHARD {
        return prepare_change(store, pgid, txn);
    }
    prepare_change(store, pgid, &undo::protect(store, CollId::Pg(pgid), txn.clone(), entries, None).0);
}

/// Where big recovered objects are put together; never listed, removed at start.
pub(crate) fn temp_object(pgid: SpgId, oid: &HObject) -> HObject {
    let mut name = b"recovering:".to_vec();
    name.extend_from_slice(&to_bytes(oid, Features::ALL));
    HObject {
        name: name.into(),
        hash: pgid.pg.seed,
        pool: PoolId(-2 - pgid.pg.pool.0),
        snap: SnapId::HEAD,
        ..HObject::MIN
    }
}

/// Pieces of objects in a store.
pub(crate) fn temp_objects(store: &dyn ObjectStore, pgid: SpgId) -> Result<Vec<HObject>, StoreError> {
    objects_in_pool(store, pgid, PoolId(-2 - pgid.pg.pool.0))
}

/// The PG's own objects of one kind, which `pool` in their names stands for.
pub(crate) fn objects_in_pool(
    store: &dyn ObjectStore,
    pgid: SpgId,
    pool: PoolId,
) -> Result<Vec<HObject>, StoreError> {
    let from = HObject { pool, ..HObject::MIN };
    let mut out: Vec<HObject> = Vec::new();
    loop {
        let page = store.list(CollId::Pg(pgid), out.last().unwrap_or(&from), 64)?;
        let before = out.len();
        for o in page {
            if o.pool == pool && out.last() != Some(&o) {
                out.push(o);
            }
        }

        if out.len() == before {
            return Ok(out);
        }
    }
}

/// True for what clients put into the PG.
pub(crate) fn is_user_object(pgid: SpgId, oid: &HObject) -> bool {
    oid.pool == pgid.pg.pool && !oid.name.is_empty()
}

/// True for the name of a [kept](crate::kept) copy.
pub(crate) fn is_kept(name: SpgId) -> bool {
    name.shard < ShardId::NO_SHARD
}

/// PGs that have a collection. Kept copies do not count.
pub fn stored_pgs(store: &dyn ObjectStore) -> Vec<SpgId> {
    store
        .collections()
        .into_iter()
        .filter_map(|c| match c {
            CollId::Pg(pg) if !is_kept(pg) => Some(pg),
            _ => None,
        })
        .collect()
}

/// Map epoch that a stored PG had taken in: [`Pg::load`] wants that map, and then all newer ones in order.
pub fn stored_epoch(store: &dyn ObjectStore, pgid: SpgId) -> Result<Epoch, PgError> {
    Ok(load_info(store, pgid)?.epoch)
}

pub(crate) fn load_info(store: &dyn ObjectStore, pgid: SpgId) -> Result<StoredInfo, PgError> {
    let coll = CollId::Pg(pgid);
    let oid = meta_object(pgid);
    let value = store.omap_get(coll, &oid, INFO_KEY)?.ok_or(PgError::NoInfo(pgid))?;
    let mut stored: StoredInfo = from_bytes_exact(&value)?;
    let info = &mut stored.info;
    loop {
        let after = log_key(info.last_update);
        let page = store.omap_list(coll, &oid, Some(&after), 512)?;
        let Some((key, value)) = page.iter().take_while(|(k, _)| k.starts_with(b"l")).last() else {
            return Ok(stored);
        };

        let (entry, progress) = decode_entry(value)?;
        if *key != log_key(entry.version) {
            return Err(PgError::BadMeta(pgid));
        }

        (info.last_update, info.last_complete) = (entry.version, entry.version);
        match progress {
            Some(p) => (info.last_user_version, info.counters) = (p.last_user_version, p.counters),
            None => return Err(PgError::BadMeta(pgid)),
        }
    }
}

const KEY_BYTES: usize = 13;

fn versioned_key(tag: u8, v: EVersion) -> [u8; KEY_BYTES] {
    let mut k = [tag; KEY_BYTES];
    k[1..5].copy_from_slice(&v.epoch.0.to_be_bytes());
    k[5..].copy_from_slice(&v.version.to_be_bytes());
    k
}

/// The least version above `v`.
fn next_version(v: EVersion) -> EVersion {
    EVersion { version: v.version + 1, ..v }
}

fn log_key(v: EVersion) -> Bytes {
    Bytes::copy_from_slice(&versioned_key(b'l', v))
}

fn dup_key(d: &LogDup) -> Bytes {
    [&versioned_key(b'd', d.version)[..], &to_bytes(&d.reqid, Features::ALL)].concat().into()
}

fn missing_key(oid: &HObject) -> Bytes {
    let mut k = vec![b'm'];
    k.extend_from_slice(&to_bytes(oid, Features::ALL));
    k.into()
}

fn value<T: Encode>(v: &T) -> Bytes {
    to_bytes(v, Features::ALL)
}

/// Everything but the info, read back.
pub(crate) struct Loaded {
    pub past: Vec<PastInterval>,
    pub log: PgLog,
    pub missing: Missing,
}

pub(crate) fn load_rest(store: &dyn ObjectStore, pgid: SpgId, tail: EVersion) -> Result<Loaded, PgError> {
    let coll = CollId::Pg(pgid);
    let oid = meta_object(pgid);
    let mut out = Loaded { past: Vec::new(), log: PgLog::default(), missing: Missing::default() };

    let mut entries: Vec<LogEntry> = Vec::new();
    let mut dups: Vec<LogDup> = Vec::new();
    let mut after: Option<Bytes> = None;
    loop {
        let page = store.omap_list(coll, &oid, after.as_deref(), 512)?;
        let Some((last, _)) = page.last() else { break };
        after = Some(last.clone());
        for (k, v) in page {
            match k.first() {
                Some(b'l') => {
                    let (e, _) = decode_entry(&v)?;
                    let newest = entries.last().map_or(tail, |l| l.version);
                    if e.version <= newest {
                        return Err(PgError::BadMeta(pgid));
                    }
                    entries.push(e);
                }
                Some(b'b') => dups.extend(from_bytes_exact::<Vec<LogDup>>(&v)?),
                Some(b'd') => dups.push(from_bytes_exact(&v)?),
                Some(b'm') => {
                    let item: MissingItem = from_bytes_exact(&v)?;
                    let name = k.slice(1..);
                    let mut d = Decoder::new(&name);
                    out.missing.set(d.get::<HObject>()?, item);
                    d.expect_end("missing key")?;
                }
                _ if k == PAST_KEY => out.past = from_bytes_exact(&v)?,
                _ if k == INFO_KEY => {}
                _ => return Err(PgError::BadMeta(pgid)),
            }
        }
    }

    dups.sort_by_key(|d| d.version);
    out.log = PgLog::from_parts(tail, entries, dups);
    Ok(out)
}

/// Changes of the meta object to go into one transaction.
#[derive(Default)]
pub(crate) struct MetaDelta {
    set: Vec<(Bytes, Bytes)>,
    rm: Vec<Bytes>,
    rm_ranges: Vec<(Bytes, Bytes)>,
    /// The entries say all that has changed in the info.
    implies_info: bool,
}

impl MetaDelta {
    pub fn add_entries<'a>(&mut self, entries: impl IntoIterator<Item = &'a LogEntry>) {
        self.set.extend(entries.into_iter().map(|e| (log_key(e.version), value(e))));
    }

    pub fn remove_entries(&mut self, entries: &[LogEntry]) {
        self.rm.extend(entries.iter().map(|e| log_key(e.version)));
    }

    /// Entries that stand for `_info`. Since that was last set, the copy must have lacked no object, and only
    /// [`Progress`] may have changed. Needs format level 2.
    pub fn add_entries_with_progress(&mut self, entries: &[LogEntry], info: &PgInfo) {
        let progress =
            Progress { last_user_version: info.last_user_version, counters: info.counters.clone() };
        self.set.reserve_exact(entries.len());

        for entry in entries {
            let mut e = Encoder::with_capacity(Features::ALL, ENTRY_BYTES);
            e.raw(&versioned_key(b'l', entry.version));
            e.put(entry);
            e.put(&progress);
            let mut value = e.finish();
            self.set.push((value.split_to(KEY_BYTES), value));
        }

        self.implies_info = true;
    }

    /// True when the delta needs no [`MetaDelta::info`].
    pub fn implies_info(&self) -> bool {
        self.implies_info
    }

    /// A trim has taken `gone` and `gone_dups` off `log`.
    pub fn trimmed(&mut self, level: StorageLevel, log: &PgLog, gone: &[LogEntry], gone_dups: &[LogDup]) {
        self.implies_info = false;
        if level >= StorageLevel::V2 {
            let above_tail = next_version(log.tail());
            let oldest_dup = log.dups().next().map_or(above_tail, |d| d.version);
            self.rm_below(b'l', above_tail);
            self.rm_below(b'd', oldest_dup);
            self.rm_below(b'b', oldest_dup);

            for entries in gone.chunks(BATCH_ENTRIES) {
                let batch: Vec<LogDup> = entries.iter().flat_map(dups_of).collect();
                if let Some(last) = batch.last().filter(|d| d.version >= oldest_dup) {
                    self.set
                        .push((Bytes::copy_from_slice(&versioned_key(b'b', last.version)), value(&batch)));
                }
            }

            return;
        }

        for e in gone {
            self.rm.push(log_key(e.version));
            self.set.extend(dups_of(e).map(|d| (dup_key(&d), value(&d))));
        }

        // A dup may come and go in one trim.
        let dropped: BTreeSet<Bytes> = gone_dups.iter().map(dup_key).collect();
        self.set.retain(|(k, _)| !dropped.contains(k));
        self.rm.extend(dropped);
    }

    fn rm_below(&mut self, tag: u8, end: EVersion) {
        self.rm_ranges
            .push((Bytes::copy_from_slice(&[tag]), Bytes::copy_from_slice(&versioned_key(tag, end))));
    }

    pub fn entries_diff(&mut self, old: &PgLog, new: &PgLog) {
        self.rm.extend(old.entries().filter(|e| new.get(e.version).is_none()).map(|e| log_key(e.version)));
        self.add_entries(new.entries().filter(|e| old.get(e.version) != Some(*e)));
    }

    /// The difference between any two logs: what activation, a merge of logs or a split did.
    pub fn log_diff(&mut self, old: &PgLog, new: &PgLog) {
        self.entries_diff(old, new);
        if !old.dups().eq(new.dups()) {
            // Some of the old dups may be in batches: all are written anew.
            if old.dups().next().is_some() {
                self.rm_ranges.push((Bytes::from_static(b"b"), Bytes::from_static(b"e")));
            }
            self.set.extend(new.dups().map(|d| (dup_key(d), value(d))));
        }
    }

    pub fn missing_diff(&mut self, old: &Missing, new: &Missing) {
        for (oid, _) in old.iter() {
            if !new.contains(oid) {
                self.rm.push(missing_key(oid));
            }
        }

        for (oid, item) in new.iter() {
            if old.get(oid) != Some(item) {
                self.set.push((missing_key(oid), value(item)));
            }
        }
    }

    pub fn missing_gone(&mut self, oid: &HObject) {
        self.rm.push(missing_key(oid));
    }

    pub fn missing_set(&mut self, oid: &HObject, item: &MissingItem) {
        self.set.push((missing_key(oid), value(item)));
    }

    pub fn past(&mut self, past: &Vec<PastInterval>) {
        self.set.push((Bytes::from_static(PAST_KEY), value(past)));
    }

    /// The `_info` of a PG: what [`StoredInfo`] reads, written from where it is.
    pub fn info(&mut self, epoch: Epoch, info: &PgInfo, placement: &Placement) {
        let none = OsdId(-1);
        let mut e = Encoder::with_capacity(Features::ALL, INFO_BYTES);
        e.versioned(1, 1, |e| {
            e.put(&epoch);
            e.put(info);
            e.put(&placement.up);
            e.put(&placement.acting);
            e.put(&placement.up_primary.unwrap_or(none));
            e.put(&placement.acting_primary.unwrap_or(none));
        });
        self.set.push((Bytes::from_static(INFO_KEY), e.finish()));
    }

    pub fn into_txn(self, pgid: SpgId, txn: &mut Transaction) {
        let coll = CollId::Pg(pgid);
        let oid = meta_object(pgid);
        for (first, last) in self.rm_ranges {
            txn.push(TxnOp::OmapRmRange { coll, oid: oid.clone(), first, last });
        }

        if !self.rm.is_empty() {
            txn.push(TxnOp::OmapRm { coll, oid: oid.clone(), keys: self.rm });
        }

        if !self.set.is_empty() {
            txn.push(TxnOp::OmapSet { coll, oid, pairs: self.set });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use osd_ops::testing::MemStore;
    use types::{EntityName, PgId, ReqId};

    /// `LOLIGO_RECORD=1` writes an absent file. That of a released level never changes.
    #[test]
    fn a_log_of_level_2_has_its_saved_bytes_and_loads() {
        let pgid = SpgId::replicated(PgId::new(1, 0));
        let coll = CollId::Pg(pgid);
        let mut store = MemStore::default();
        store.apply(&vec![TxnOp::CreateColl { coll }].into());
        let mut apply = |fill: &dyn Fn(&mut MetaDelta)| {
            let mut meta = MetaDelta::default();
            let mut txn = Transaction::new();
            fill(&mut meta);
            meta.into_txn(pgid, &mut txn);
            store.apply(&txn);
        };
        let mut info = PgInfo::new(pgid);
        let mut log = PgLog::default();
        for tid in 1..=4 {
            let reqid = ReqId { name: EntityName::client(7), tid, inc: 0 };
            let entry = LogEntry { version: EVersion::new(3, tid), reqid, ..LogEntry::default() };
            (info.last_update, info.last_complete) = (entry.version, entry.version);
            (info.last_user_version, info.counters.num_wr) = (tid + 10, tid as i64);
            apply(&|meta| meta.add_entries_with_progress(std::slice::from_ref(&entry), &info));
            log.push(entry);

            if tid == 2 {
                let (gone, gone_dups) = log.trim(info.last_update, 10);
                info.log_tail = log.tail();
                apply(&|meta| meta.trimmed(StorageLevel::V2, &log, &gone, &gone_dups));
                apply(&|meta| meta.info(Epoch(3), &info, &Placement::default()));
            }
        }
        assert_eq!(load_info(&store, pgid).unwrap().info, info);
        assert_eq!(load_rest(&store, pgid, info.log_tail).unwrap().log, log);

        let hex = |bytes: &Bytes| bytes.iter().map(|b| format!("{b:02x}")).collect::<String>();
        let pairs = store.omap_list(coll, &meta_object(pgid), None, 100).unwrap();
        let text: String = pairs.iter().map(|(k, v)| hex(k) + " " + &hex(v) + "\n").collect();
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/saved/log-level-2.txt");
        if std::env::var_os("LOLIGO_RECORD").is_some() && !std::fs::exists(path).unwrap() {
            std::fs::write(path, &text).unwrap();
        }
        assert_eq!(text, std::fs::read_to_string(path).unwrap());
    }
}
