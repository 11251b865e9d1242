//! `loligo objectstore-tool`: work on the store of a stopped OSD, with the flags of `ceph-objectstore-tool`.

mod args;
mod fsck;
mod objects;
mod transfer;
mod writable;

pub use args::Args;

use anyhow::{bail, ensure};
use args::{Op, copies, remove_pg};
use runtime::say;

/// Runs the tool.
pub fn main(args: Args) -> anyhow::Result<()> {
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
        Op::Info => info(&args),
        Op::Export => transfer::export(&args),
        Op::ExportRemove => transfer::export_remove(&args),
        Op::Import => transfer::import(&args),
        Op::Remove => remove(&args),
        Op::MarkComplete => mark_complete(&args),
        Op::Fsck => fsck::fsck(&args, false),
        Op::FsckDeep => fsck::fsck(&args, true),
        Op::Repair => fsck::repair(&args),
    }
}

fn list_pgs(args: &Args) -> anyhow::Result<()> {
    let osd = args.open_to_read()?;
    Ok(copies(osd.store()).iter().try_for_each(|pgid| say::line(&pgid.to_string()))?)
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
    let txn = args.stored_pg(osd.store())?.mark_complete(osd.store(), osd.superblock.newest_map);
    osd.queue(txn)?;
    osd.close()?;
    args.done("Marking complete succeeded")
}
