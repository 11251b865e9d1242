//! [`Import`]: the transactions that make a stored PG of an export's records.
//!
//! Invariant: until the last transaction, the collection has no info and is marked as an import. So a crash
//! leaves nothing that an OSD takes for a copy.

use super::format::{Header, ObjectStart, Record};
use super::{StoredPg, map_clone};
use crate::log::{LogDup, LogEntry, PgLog};
use crate::map::Placement;
use crate::missing::Missing;
use crate::persist::{MetaDelta, meta_object};
use bytes::Bytes;
use objstore::{CollId, ObjectStore, Transaction, TxnOp};
use types::{HObject, SnapId, SpgId};

/// The xattr of the meta object while an import runs.
const IMPORTING: &[u8] = b"importing";

/// True for what an import has left that did not end. It is no copy, and may be removed.
pub fn is_partial_import(store: &dyn ObjectStore, pgid: SpgId) -> bool {
    matches!(store.getattr(CollId::Pg(pgid), &meta_object(pgid), IMPORTING), Ok(Some(_)))
}

/// An import under way.
pub struct Import {
    header: Header,
    coll: CollId,
    /// The object that records are about. A clone enters the snap index when it is whole.
    object: Option<(HObject, Vec<SnapId>)>,
    entries: Vec<LogEntry>,
    dups: Vec<LogDup>,
    missing: Missing,
}

impl Import {
    /// An import, and its first transaction. The store must not have the PG.
    pub fn begin(header: Header) -> (Import, Transaction) {
        let pgid = header.info.pgid;
        let coll = CollId::Pg(pgid);
        let name = Bytes::from_static(IMPORTING);
        let ops = vec![
            TxnOp::CreateColl { coll },
            TxnOp::Touch { coll, oid: meta_object(pgid) },
            TxnOp::SetAttr { coll, oid: meta_object(pgid), name, value: Bytes::new() },
        ];

        let (entries, dups, missing) = Default::default();
        (Import { header, coll, object: None, entries, dups, missing }, ops.into())
    }

    /// Adds the changes for the next record of an [`ExportReader`](super::ExportReader) to `txn`.
    pub fn add(&mut self, store: &dyn ObjectStore, record: Record, txn: &mut Transaction) {
        let coll = self.coll;
        match record {
            Record::Object(start) => {
                self.end_object(store, txn);
                self.start_object(start, txn);
            }
            Record::Data(off, data) => txn.push(TxnOp::Write { coll, oid: self.oid(), off, data }),
            Record::Omap(pairs) => txn.push(TxnOp::OmapSet { coll, oid: self.oid(), pairs }),
            Record::Abandon => {
                txn.push(TxnOp::Remove { coll, oid: self.oid() });
                self.object = None;
            }
            Record::Log(entries) => {
                // This store may be at a format level without ranges.
                self.entries.extend(entries.into_iter().map(|entry| LogEntry { dirty: None, ..entry }));
            }
            Record::Dups(dups) => self.dups.extend(dups),
            Record::Missing(oid, item) => self.missing.set(oid, item),
            Record::End => {
                self.end_object(store, txn);
                self.finish(txn);
            }
        }
    }

    fn oid(&self) -> HObject {
        self.object.as_ref().expect("the reader has checked the order of records").0.clone()
    }

    fn start_object(&mut self, start: ObjectStart, txn: &mut Transaction) {
        let coll = self.coll;
        let oid = start.oid;
        txn.push(TxnOp::Touch { coll, oid: oid.clone() });
        if start.size > 0 {
            txn.push(TxnOp::Truncate { coll, oid: oid.clone(), size: start.size });
        }

        for (name, value) in start.attrs {
            txn.push(TxnOp::SetAttr { coll, oid: oid.clone(), name, value });
        }

        if !start.omap_header.is_empty() {
            txn.push(TxnOp::OmapSetHeader { coll, oid: oid.clone(), header: start.omap_header });
        }

        self.object = Some((oid, start.snaps));
    }

    fn end_object(&mut self, store: &dyn ObjectStore, txn: &mut Transaction) {
        if let Some((oid, snaps)) = self.object.take() {
            map_clone(store, self.coll, &oid, &snaps, txn);
        }
    }

    fn finish(&mut self, txn: &mut Transaction) {
        let Header { epoch, info, past, up, acting, up_primary, acting_primary, .. } = self.header.clone();
        let pgid = info.pgid;
        let mut pg = StoredPg {
            stored_as: pgid,
            epoch,
            log: PgLog::from_parts(
                info.log_tail,
                std::mem::take(&mut self.entries),
                std::mem::take(&mut self.dups),
            ),
            info,
            placement: Placement { up, up_primary, acting, acting_primary },
            past,
            missing: std::mem::take(&mut self.missing),
        };

        if pg.missing.is_empty() {
            pg.info.last_complete = pg.info.last_update;
        } else if !pg.info.has_missing() {
            pg.info.last_complete = types::EVersion::ZERO;
        }

        let mut meta = MetaDelta::default();
        meta.log_diff(&PgLog::default(), &pg.log);
        meta.missing_diff(&Missing::default(), &pg.missing);
        pg.save(meta, txn);
        txn.push(TxnOp::RmAttr {
            coll: self.coll,
            oid: meta_object(pgid),
            name: Bytes::from_static(IMPORTING),
        });
    }
}
