//! `loligo objectstore-tool`: work on the store of a stopped OSD, with the flags of `ceph-objectstore-tool`.

mod fsck;
mod objects;
mod transfer;
mod writable;

use crate::offline::OfflineOsd;
use anyhow::{Context, bail, ensure};
use clap::{Parser, ValueEnum};
use objstore::{CollId, ObjectStore, TxnOp};
use pg::offline::{StoredPg, is_partial_import};
use runtime::say;
use serde_json::Value;
use std::path::PathBuf;
use types::{PgId, SpgId};
use writable::WritableOsd;

/// Work on the store of a stopped OSD.
#[derive(Parser, Debug)]
#[command(name = "ceph-objectstore-tool", arg_required_else_help = true)]
pub struct Args {
    /// Folder of the OSD
    #[arg(long, value_name = "DIR")]
    data_path: PathBuf,
    /// What to do; leave it out for a command on one object
    #[arg(long, value_enum)]
    op: Option<Op>,
    /// The PG, as 1.2f
    #[arg(long, value_parser = |text: &str| text.parse::<PgId>().map_err(|()| "expected POOL.SEED, as 1.2f"))]
    pgid: Option<PgId>,
    /// File of an export or import; - or none for the standard output or input
    #[arg(long)]
    file: Option<PathBuf>,
    /// Form of JSON output
    #[arg(long, value_enum, default_value = "json-pretty")]
    format: Format,
    /// Find only heads by a name, not their clones
    #[arg(long)]
    head: bool,
    /// Find objects in this namespace only
    #[arg(long)]
    namespace: Option<String>,
    /// Remove a PG without an export, or a head that has clones; overwrite an export; cut a journal
    #[arg(long)]
    force: bool,
    /// Export what can be read; the other objects are unfound after an import
    #[arg(long)]
    skip_damaged: bool,
    /// Change nothing; an import still checks the whole file
    #[arg(long)]
    dry_run: bool,
    /// The tool never asks the monitors
    #[arg(long, hide = true)]
    no_mon_config: bool,
    /// Scripts for stock name its store; there is only ours
    #[arg(long = "type", hide = true, value_parser = ["bluestore", "loligo"])]
    store_type: Option<String>,
    /// An object: its name, or a line of `--op list`
    object: Option<String>,
    /// What to do with the object
    #[arg(value_enum)]
    command: Option<objects::Command>,
    /// File of get-bytes or set-bytes; - or none for the standard output or input
    #[arg(value_name = "FILE")]
    object_file: Option<PathBuf>,
}

#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Op {
    /// List objects: all, those of --pgid, or those with a name
    List,
    /// List the PGs
    ListPgs,
    /// Show what a PG knows of itself
    Info,
    /// Write a PG to --file
    Export,
    /// Export a PG, then remove it
    ExportRemove,
    /// Take in an exported PG
    Import,
    /// Remove a PG (needs --force)
    Remove,
    /// Declare this copy of a PG whole and the newest: what it lacks is lost
    MarkComplete,
    /// Check the store's index, space map and journal
    Fsck,
    /// The same, and read all data
    FsckDeep,
    /// Mend what fsck finds; a damaged journal needs --force
    Repair,
}

#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Json,
    JsonPretty,
}

/// Runs the tool.
pub fn main(args: Args) -> anyhow::Result<()> {
    let Some(op) = args.op else {
        let (Some(object), Some(command)) = (&args.object, args.command) else {
            bail!("give --op, or an object and a command (see --help)");
        };
        return objects::run(&args, object, command);
    };
    let extra_words = args.command.is_some() || (args.object.is_some() && op != Op::List);
    ensure!(!extra_words, "--op goes with no command on an object");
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

impl Args {
    fn open_to_read(&self) -> anyhow::Result<OfflineOsd> {
        OfflineOsd::open(&self.data_path)
    }

    fn open_to_write(&self) -> anyhow::Result<WritableOsd> {
        WritableOsd::open(&self.data_path, self.dry_run)
    }

    /// The collection of `--pgid`, which the store must have.
    fn collection(&self, store: &dyn ObjectStore) -> anyhow::Result<SpgId> {
        let pgid = SpgId::replicated(self.pgid.context("this needs --pgid")?);
        ensure!(pg::stored_pgs(store).contains(&pgid), "PG '{pgid}' not found");
        Ok(pgid)
    }

    fn stored_pg(&self, store: &dyn ObjectStore) -> anyhow::Result<StoredPg> {
        let pgid = self.collection(store)?;
        ensure!(!is_partial_import(store, pgid), "the import of pg {pgid} did not end: repeat it");
        Ok(StoredPg::load(store, pgid)?)
    }

    fn print(&self, value: &Value) -> anyhow::Result<()> {
        let text = if self.format == Format::Json { value.to_string() } else { format!("{value:#}") };
        Ok(say::line(&text)?)
    }

    /// Tells of a change that was made, or would be.
    fn done(&self, text: &str) -> anyhow::Result<()> {
        Ok(say::line(&format!("{}{text}", if self.dry_run { "dry-run: " } else { "" }))?)
    }
}

/// The PGs of which the store has a copy.
fn copies(store: &dyn ObjectStore) -> Vec<SpgId> {
    pg::stored_pgs(store).into_iter().filter(|pgid| !is_partial_import(store, *pgid)).collect()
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

fn remove_pg(args: &Args, mut osd: WritableOsd, pgid: SpgId) -> anyhow::Result<()> {
    osd.queue(vec![TxnOp::RemoveColl { coll: CollId::Pg(pgid) }].into())?;
    osd.close()?;
    args.done("Remove successful")
}

fn mark_complete(args: &Args) -> anyhow::Result<()> {
    let mut osd = args.open_to_write()?;
    let txn = args.stored_pg(osd.store())?.mark_complete(osd.superblock.newest_map, osd.store().level());
    osd.queue(txn)?;
    osd.close()?;
    args.done("Marking complete succeeded")
}
