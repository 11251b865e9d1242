//! Listing objects, and commands on one object. A change is made to this copy alone.

use super::args::{Args, copies, parse_pgid};
use super::transfer::{create_output, finish_output, open_input};
use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use clap::ValueEnum;
use objstore::{CollId, ObjectStore, Transaction, TxnOp};
use osd_core::unfound::{object_from_json, object_json};
use pg::kept;
use pg::offline::{Objects, StoredPg, remove_object};
use runtime::say;
use serde_json::{Value, json};
use std::io::{Read, Write};
use types::{HObject, SnapId, SpgId};

const CHUNK_BYTES: u64 = 4 << 20;
/// The most that `set-bytes` takes: the default of `osd_max_object_size`.
const SET_BYTES_MAX: u64 = 128 << 20;

#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Command {
    /// Write its data to FILE
    GetBytes,
    /// Replace its data by FILE; its attributes stay
    SetBytes,
    /// Remove it from this copy, which then recovers it from the others
    Remove,
    /// Remove it with its clones
    Removeall,
}

/// Calls `found` for each object that the flags and `name` select.
fn search(
    args: &Args,
    store: &dyn ObjectStore,
    name: Option<&str>,
    mut found: impl FnMut(SpgId, HObject) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let pgs = if args.pgid.is_some() { vec![args.collection(store)?] } else { copies(store) };
    for pgid in pgs {
        for oid in Objects::new(store, pgid) {
            let oid = oid.with_context(|| format!("listing pg {pgid}"))?;
            if name.is_none_or(|name| oid.name == name.as_bytes())
                && args.namespace.as_ref().is_none_or(|namespace| oid.nspace == namespace.as_bytes())
                && (!args.head || oid.is_head())
            {
                found(pgid, oid)?;
            }
        }
    }

    Ok(())
}

pub(super) fn list(args: &Args) -> anyhow::Result<()> {
    let osd = args.open_to_read()?;
    search(args, osd.store(), args.object.as_deref(), |pgid, oid| {
        Ok(say::line(&json!([pgid.to_string(), object_json(&oid)]).to_string())?)
    })
}

/// The one object that a name, or a line of the listing, stands for.
fn find(args: &Args, store: &dyn ObjectStore, text: &str) -> anyhow::Result<(SpgId, HObject)> {
    let mut matches = Vec::new();
    let described = match serde_json::from_str(text) {
        Ok(Value::Array(parts)) if parts.len() == 2 => {
            parts[0].as_str().and_then(parse_pgid).zip(object_from_json(&parts[1]))
        }
        Ok(object) => args.pgid.zip(object_from_json(&object)),
        Err(_) => None,
    };

    if let Some((pgid, wanted)) = described {
        ensure!(args.pgid.is_none_or(|given| given == pgid), "the object is in pg {pgid}, not in --pgid");
        let is_stored = copies(store).contains(&pgid) || kept::copies(store).contains(&pgid);
        ensure!(is_stored, "PG '{pgid}' not found");
        let first = HObject { pool: wanted.pool, hash: wanted.hash, ..HObject::MIN };
        for oid in Objects::starting_at(store, pgid, first) {
            let oid = oid?;
            if oid.hash != wanted.hash {
                break;
            }
            // Compared as they are printed: a name need not be UTF-8.
            if object_json(&oid) == object_json(&wanted) {
                matches.push((pgid, oid));
            }
        }
    } else {
        search(args, store, Some(text), |pgid, oid| {
            matches.push((pgid, oid));
            Ok(())
        })?;
    }

    match matches.len() {
        0 => bail!("No object id '{text}' found or invalid JSON specified"),
        1 => Ok(matches.remove(0)),
        count => {
            bail!("Found {count} objects with id '{text}', please use a JSON spec from --op list instead")
        }
    }
}

pub(super) fn run(args: &Args, object: &str, command: Command) -> anyhow::Result<()> {
    if command == Command::GetBytes {
        return get_bytes(args, object);
    }

    let mut osd = args.open_to_write()?;
    let (pgid, oid) = find(args, osd.store(), object)?;
    let txn = match command {
        Command::SetBytes => set_bytes(args, CollId::Pg(pgid), &oid)?,
        _ => remove(args, osd.store(), pgid, &oid, command == Command::Removeall)?,
    };
    osd.queue(txn)?;
    osd.close()?;

    match command {
        Command::SetBytes if !args.dry_run => Ok(()),
        Command::SetBytes => args.done(&format!("set-bytes {oid}")),
        _ => args.done(&format!("remove {oid}")),
    }
}

fn get_bytes(args: &Args, object: &str) -> anyhow::Result<()> {
    let osd = args.open_to_read()?;
    let (pgid, oid) = find(args, osd.store(), object)?;
    let coll = CollId::Pg(pgid);
    let mut output = create_output(args.object_file.as_deref(), args.force)?;
    for offset in (0..osd.store().stat(coll, &oid)?.size).step_by(CHUNK_BYTES as usize) {
        output.write_all(&osd.store().read(coll, &oid, offset, CHUNK_BYTES)?)?;
    }

    finish_output(output)
}

fn set_bytes(args: &Args, coll: CollId, oid: &HObject) -> anyhow::Result<Transaction> {
    let mut data = Vec::new();
    open_input(args.object_file.as_deref())?.take(SET_BYTES_MAX + 1).read_to_end(&mut data)?;
    ensure!(data.len() as u64 <= SET_BYTES_MAX, "set-bytes takes at most {} MiB", SET_BYTES_MAX >> 20);

    let mut txn = Transaction::from(vec![TxnOp::Truncate { coll, oid: oid.clone(), size: 0 }]);
    if !data.is_empty() {
        txn.push(TxnOp::Write { coll, oid: oid.clone(), off: 0, data: Bytes::from(data) });
    }

    Ok(txn)
}

fn remove(
    args: &Args,
    store: &dyn ObjectStore,
    pgid: SpgId,
    oid: &HObject,
    with_clones: bool,
) -> anyhow::Result<Transaction> {
    ensure!(args.object_file.is_none(), "a removal takes no file");
    let mut removed = vec![oid.clone()];
    if oid.is_head() {
        for clone in Objects::starting_at(store, pgid, oid.at(SnapId(0))) {
            let clone = clone?;
            if clone >= *oid {
                break;
            }
            ensure!(with_clones || args.force, "Clones are present, use removeall to delete everything");
            if with_clones {
                removed.push(clone);
            }
        }
    }

    let mut txn = Transaction::new();
    for oid in &removed {
        remove_object(store, pgid, oid, &mut txn);
    }

    // Without a record, this copy would tell clients that the object does not exist.
    if !args.force {
        let pg = StoredPg::load(store, pgid)?;
        for oid in &removed {
            pg.mark_missing(store, oid, &mut txn);
        }
    }

    Ok(txn)
}
