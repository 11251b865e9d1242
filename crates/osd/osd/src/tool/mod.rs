//! `loligo objectstore-tool`: work on the store of a stopped OSD, with the flags of `ceph-objectstore-tool`.

mod args;
mod fsck;
mod maps;
mod objects;
mod transfer;
mod writable;

pub use args::Args;

use anyhow::{Context, bail, ensure};
use args::{Op, copies, remove_pg};
use osd_core::mapstore::MapStore;
use pg::kept::{self, KeptCopy};
use pg::offline::StoredPg;
use runtime::say;
use std::collections::BTreeSet;
use types::osdmap::OsdMap;
use types::{OsdId, ShardId};

/// Runs the tool.
pub fn main(args: Args) -> anyhow::Result<()> {
    ensure!(args.epoch.is_none() || args.op == Some(Op::GetOsdmap), "--epoch goes only with --op get-osdmap");
    let Some(op) = args.op else {
        let (Some(object), Some(command)) = (&args.object, args.command) else {
            bail!("give --op, or an object and a command (see --help)");
        };
        return objects::run(&args, object, command);
    };

    let extra_args = args.command.is_some() || (args.object.is_some() && op != Op::List);
    ensure!(!extra_args, "--op goes with no command on an object");
    match op {
        Op::List => objects::list(&args),
        Op::ListPgs => list_pgs(&args),
        Op::ListKept => list_kept(&args),
        Op::Info => info(&args),
        Op::Export => transfer::export(&args),
        Op::ExportRemove => transfer::export_remove(&args),
        Op::Import => transfer::import(&args),
        Op::Remove => remove(&args),
        Op::MarkComplete => mark_complete(&args),
        Op::GetOsdmap => maps::get(&args),
        Op::SetOsdmap => maps::set(&args),
        Op::Fsck => fsck::fsck(&args, false),
        Op::FsckDeep => fsck::fsck(&args, true),
        Op::Repair => fsck::repair(&args),
    }
}

fn list_pgs(args: &Args) -> anyhow::Result<()> {
    let osd = args.open_to_read()?;
    Ok(copies(osd.store()).iter().try_for_each(|pgid| say::line(&pgid.to_string()))?)
}

fn list_kept(args: &Args) -> anyhow::Result<()> {
    let osd = args.open_to_read()?;
    for name in kept::copies(osd.store()) {
        if let Some(copy) = KeptCopy::load(osd.store(), name)? {
            say::line(&format!("{name} until {}", copy.until))?;
        }
    }
    Ok(())
}

fn info(args: &Args) -> anyhow::Result<()> {
    let osd = args.open_to_read()?;
    args.print(&args.stored_pg(osd.store())?.info_json())
}

fn remove(args: &Args) -> anyhow::Result<()> {
    ensure!(args.force || args.dry_run, "Please use export-remove or you must use --force option");
    let osd = args.open_to_write()?;
    let pgid = args.collection(osd.store())?;
    remove_pg(args, osd, pgid)
}

fn mark_complete(args: &Args) -> anyhow::Result<()> {
    let mut osd = args.open_to_write()?;
    let pg = args.stored_pg(osd.store())?;
    let newest = osd.superblock.newest_map;

    // A marked shard changes no other.
    if !args.force && pg.info.pgid.shard == ShardId::NO_SHARD {
        let map = MapStore::new(0).get(osd.store(), newest)?.context("the store has no OSDMap")?;
        let holders = other_holders(&pg, &map, osd.superblock.whoami);
        let others: Vec<String> = holders.iter().map(|id| format!("osd.{id}")).collect();
        ensure!(
            others.is_empty(),
            "{} may have objects of pg {} that this replica lacks, and the PG would go on without them. \
             Export those replicas, and then use --force",
            others.join(", "),
            pg.info.pgid
        );
    }

    let txn = pg.mark_complete(osd.store(), newest);
    osd.queue(txn)?;
    osd.close()?;
    args.done("Marking complete succeeded")
}

/// The other OSDs on which the PG has been since it was last clean, unless their data has been given up.
fn other_holders(pg: &StoredPg, map: &OsdMap, own: OsdId) -> BTreeSet<OsdId> {
    let mut osds = BTreeSet::new();
    osds.extend(pg.placement.up.iter().chain(&pg.placement.acting).copied());
    for interval in &pg.past {
        osds.extend(interval.up.iter().chain(&interval.acting).copied());
    }
    if let Some(now) = map.pg_to_up_acting_osds(pg.info.pgid.pg) {
        osds.extend(now.up.iter().chain(&now.acting).copied());
    }

    let is_lost = |osd: OsdId| map.info(osd).is_some_and(|info| info.lost_at > info.up_from);
    osds.retain(|osd| *osd != own && map.exists(*osd) && !is_lost(*osd));
    osds
}
