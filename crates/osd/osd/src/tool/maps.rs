//! The OSDMaps in the store: `--op get-osdmap`, `--op set-osdmap`, and their part of `fsck` and `repair`.

use super::args::Args;
use super::transfer::{create_output, finish_output, open_input};
use anyhow::{Context, ensure};
use osd_core::map_repair::{damaged_maps, drop_through, recompute, replace};
use osd_core::mapstore::MapStore;
use runtime::say;
use std::io::{Read, Write};
use types::Epoch;

pub(super) fn get(args: &Args) -> anyhow::Result<()> {
    let osd = args.open_to_read()?;
    let epoch = args.epoch.map_or(osd.superblock.newest_map, Epoch);
    let map = MapStore::new(0).get(osd.store(), epoch)?;
    let map = map.with_context(|| format!("osdmap {epoch} is not in the store"))?;

    if !args.dry_run {
        let mut output = create_output(args.file.as_deref(), args.force)?;
        output.write_all(&map.stored_bytes())?;
        finish_output(output)?;
    }

    // The standard output may be the map.
    say::aside(&format!("osdmap#{epoch} exported."));
    Ok(())
}

pub(super) fn set(args: &Args) -> anyhow::Result<()> {
    let mut bytes = Vec::new();
    open_input(args.file.as_deref())?.read_to_end(&mut bytes).context("cannot read the map")?;

    let mut osd = args.open_to_write()?;
    let (epoch, txn) =
        replace(osd.store(), &osd.superblock, &bytes.into(), args.force).context("cannot store the map")?;
    osd.queue(txn)?;
    osd.close()?;
    args.done(&format!("Wrote osdmap.{epoch}"))
}

/// Prints the damaged maps, and returns their epochs.
pub(super) fn check(args: &Args) -> anyhow::Result<Vec<Epoch>> {
    let osd = args.open_to_read()?;
    let damaged = damaged_maps(osd.store(), &osd.superblock);
    for epoch in &damaged {
        say::line(&format!("osdmap {epoch} is damaged"))?;
    }
    Ok(damaged)
}

/// Computes damaged maps anew or drops them. Fails if one is left that the OSD needs.
pub(super) fn repair(args: &Args) -> anyhow::Result<()> {
    let damaged = check(args)?;
    if damaged.is_empty() {
        return Ok(());
    }

    let mut osd = args.open_to_write()?;
    let mut superblock = osd.superblock.clone();
    let mut left = Vec::new();
    for epoch in damaged {
        let txn = match recompute(osd.store(), epoch) {
            Some(txn) => Some(txn),
            None => drop_through(osd.store(), &mut superblock, epoch)?,
        };
        match txn {
            Some(txn) => osd.queue(txn)?,
            None => left.push(epoch.to_string()),
        }
    }
    osd.close()?;

    ensure!(
        left.is_empty(),
        "the OSD cannot start without osdmap {}: store the output of `ceph osd getmap EPOCH` with --op set-osdmap",
        left.join(", ")
    );
    Ok(())
}
