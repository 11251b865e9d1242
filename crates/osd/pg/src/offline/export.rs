//! [`export`]: a stored PG as a stream of records.

use super::format::{ExportWriter, Header, ObjectStart, Record};
use super::{Objects, StoredPg};
use crate::erasure::undo;
use crate::lost::family::attr;
use crate::persist::objects_in_pool;
use objstore::{CollId, ObjectStore, StoreError};
use osd_ops::SnapSet;
use osd_ops::info::SS_ATTR;
use osd_ops::snap::SnapMapper;
use std::io::{self, Write};
use thiserror::Error;
use types::{HObject, SnapId};

/// Bytes of data or omap in one record, but for a single larger pair.
const CHUNK_BYTES: u64 = 1 << 20;
/// Log entries, dups or omap pairs that are read or written together.
const CHUNK_ITEMS: usize = 256;

/// Why an export failed.
#[derive(Debug, Error)]
pub enum ExportError {
    /// One object cannot be read.
    #[error("object {oid} is damaged: {why}")]
    Damaged {
        oid: HObject,
        /// What the store said.
        why: String,
    },
    /// The PG's objects cannot be listed.
    #[error("listing the pg's objects: {0}")]
    List(StoreError),
    /// The output failed.
    #[error("writing the export: {0}")]
    Io(#[from] io::Error),
}

/// What an export tells of its course.
pub enum ExportEvent<'a> {
    /// An object with this many bytes of data is written.
    Object(u64),
    /// A damaged object is left out.
    Skipped(&'a ExportError),
}

/// Writes `pg` behind `header`. With `skip_damaged`, an object that cannot be read is recorded as missing, so
/// that it never reads as absent.
pub fn export(
    store: &dyn ObjectStore,
    pg: &StoredPg,
    header: &Header,
    skip_damaged: bool,
    out: impl Write,
    report: &mut dyn FnMut(ExportEvent<'_>),
) -> Result<(), ExportError> {
    let mut writer = ExportWriter::new(out, header)?;
    let coll = CollId::Pg(pg.stored_as);
    let mut missing = pg.missing.clone();

    // Without them, a shard that is ahead of the others could give nothing of its last changes' objects.
    for oid in objects_in_pool(store, pg.stored_as, undo::POOL).map_err(ExportError::List)? {
        export_object(store, coll, &oid, &mut writer, &mut false)?;
    }

    for oid in Objects::new(store, pg.stored_as) {
        let oid = oid.map_err(ExportError::List)?;
        let mut started = false;
        match export_object(store, coll, &oid, &mut writer, &mut started) {
            Ok(bytes) => report(ExportEvent::Object(bytes)),
            Err(e @ ExportError::Damaged { .. }) if skip_damaged => {
                report(ExportEvent::Skipped(&e));
                if started {
                    writer.write(&Record::Abandon)?;
                }

                let item = pg.missing_item(store, &oid);
                missing.set(oid, item);
            }
            Err(e) => return Err(e),
        }
    }

    for entries in pg.log.entries().cloned().collect::<Vec<_>>().chunks(CHUNK_ITEMS) {
        writer.write(&Record::Log(entries.to_vec()))?;
    }

    for dups in pg.log.dups().cloned().collect::<Vec<_>>().chunks(CHUNK_ITEMS) {
        writer.write(&Record::Dups(dups.to_vec()))?;
    }

    for (oid, item) in missing.iter() {
        writer.write(&Record::Missing(oid.clone(), item.clone()))?;
    }

    Ok(writer.write(&Record::End)?)
}

/// Answers the bytes of data. Sets `started` once the object has a record.
fn export_object(
    store: &dyn ObjectStore,
    coll: CollId,
    oid: &HObject,
    writer: &mut ExportWriter<impl Write>,
    started: &mut bool,
) -> Result<u64, ExportError> {
    let damaged = |e: StoreError| ExportError::Damaged { oid: oid.clone(), why: e.to_string() };
    let size = store.stat(coll, oid).map_err(damaged)?.size;
    writer.write(&Record::Object(ObjectStart {
        oid: oid.clone(),
        size,
        attrs: store.getattrs(coll, oid).map_err(damaged)?,
        omap_header: store.omap_header(coll, oid).map_err(damaged)?,
        snaps: snaps_of(store, coll, oid),
    }))?;
    *started = true;

    let mut bytes = 0;
    for (start, len) in store.extents(coll, oid, 0, size).map_err(damaged)? {
        for offset in (start..start + len).step_by(CHUNK_BYTES as usize) {
            let data =
                store.read(coll, oid, offset, CHUNK_BYTES.min(start + len - offset)).map_err(damaged)?;
            bytes += data.len() as u64;
            writer.write(&Record::Data(offset, data))?;
        }
    }

    let mut after = None;
    loop {
        let mut pairs = store.omap_list(coll, oid, after.as_deref(), CHUNK_ITEMS).map_err(damaged)?;
        let mut taken = 0;
        pairs.retain(|(key, value)| {
            let fits = taken < CHUNK_BYTES;
            taken += (key.len() + value.len()) as u64;
            fits
        });

        let Some((last, _)) = pairs.last() else { return Ok(bytes) };
        after = Some(last.clone());
        writer.write(&Record::Omap(pairs))?;
    }
}

/// The snapshots that hold a clone: by the index, or else by the head.
fn snaps_of(store: &dyn ObjectStore, coll: CollId, oid: &HObject) -> Vec<SnapId> {
    if oid.is_head() {
        return Vec::new();
    }
    let by_head = || attr::<SnapSet>(store, coll, &oid.head(), SS_ATTR)?.clone_snaps.remove(&oid.snap);
    SnapMapper::new(coll).snaps_of(store, oid).ok().flatten().or_else(by_head).unwrap_or_default()
}
