//! The tool's command line, and what its operations share.

use super::objects;
use super::writable::WritableOsd;
use crate::offline::OfflineOsd;
use anyhow::{Context, ensure};
use clap::{Parser, ValueEnum};
use objstore::{CollId, ObjectStore, TxnOp};
use pg::offline::{StoredPg, is_partial_import};
use runtime::say;
use serde_json::Value;
use std::path::PathBuf;
use types::{ShardId, SpgId};

/// Work on the store of a stopped OSD.
#[derive(Parser, Debug)]
#[command(name = "ceph-objectstore-tool", arg_required_else_help = true)]
pub struct Args {
    /// Folder of the OSD
    #[arg(long, value_name = "DIR")]
    pub(super) data_path: PathBuf,
    /// What to do; leave it out for a command on one object
    #[arg(long, value_enum)]
    pub(super) op: Option<Op>,
    /// The PG, as 1.2f, or a shard of an erasure coded one, as 1.2fs3
    #[arg(long, value_parser = |text: &str| parse_pgid(text).ok_or("expected POOL.SEED, as 1.2f, or 1.2fs3"))]
    pub(super) pgid: Option<SpgId>,
    /// Epoch of get-osdmap; the newest if none is given
    #[arg(long)]
    pub(super) epoch: Option<u32>,
    /// File of an export, an import or an OSDMap; - or none for the standard output or input
    #[arg(long)]
    pub(super) file: Option<PathBuf>,
    /// Form of JSON output
    #[arg(long, value_enum, default_value = "json-pretty")]
    pub(super) format: Format,
    /// Find only heads by a name, not their clones
    #[arg(long)]
    pub(super) head: bool,
    /// Find objects in this namespace only
    #[arg(long)]
    pub(super) namespace: Option<String>,
    /// Remove a PG without an export, a head that has clones, or an object without recovering it; overwrite
    /// an export or an OSDMap; cut a journal; give up other copies
    #[arg(long)]
    pub(super) force: bool,
    /// Export what can be read; the other objects are unfound after an import
    #[arg(long)]
    pub(super) skip_damaged: bool,
    /// Change nothing; an import still checks the whole file
    #[arg(long)]
    pub(super) dry_run: bool,
    /// The tool never asks the monitors
    #[arg(long, hide = true)]
    pub(super) no_mon_config: bool,
    /// Scripts for stock name its store; there is only ours
    #[arg(long = "type", hide = true, value_parser = ["bluestore", "loligo"])]
    pub(super) store_type: Option<String>,
    /// An object: its name, or a line of `--op list`
    pub(super) object: Option<String>,
    /// What to do with the object
    #[arg(value_enum)]
    pub(super) command: Option<objects::Command>,
    /// File of get-bytes or set-bytes; - or none for the standard output or input
    #[arg(value_name = "FILE")]
    pub(super) object_file: Option<PathBuf>,
}

#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Op {
    /// List objects: all, those of --pgid, or those with a name
    List,
    /// List the PGs
    ListPgs,
    /// List the former copies of PGs that have begun anew, each with its --pgid and the time of its removal
    ListKept,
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
    /// Write a stored OSDMap to --file
    GetOsdmap,
    /// Replace a stored OSDMap with that of --file
    SetOsdmap,
    /// Check the store's index, space map, journal and OSDMaps
    Fsck,
    /// The same, and read all data
    FsckDeep,
    /// Mend what fsck finds; a damaged journal needs --force
    Repair,
}

#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Json,
    JsonPretty,
}

impl Args {
    pub(super) fn open_to_read(&self) -> anyhow::Result<OfflineOsd> {
        OfflineOsd::open(&self.data_path)
    }

    pub(super) fn open_to_write(&self) -> anyhow::Result<WritableOsd> {
        WritableOsd::open(&self.data_path, self.dry_run)
    }

    /// The collection of `--pgid`, which the store must have.
    pub(super) fn collection(&self, store: &dyn ObjectStore) -> anyhow::Result<SpgId> {
        let pgid = self.pgid.context("this needs --pgid")?;
        let stored = [pg::stored_pgs(store), pg::kept::copies(store)].concat();
        let same_pg = stored.iter().find(|other| other.pg == pgid.pg);
        let hint = same_pg.map(|other| format!("; this OSD has {other}")).unwrap_or_default();
        ensure!(stored.contains(&pgid), "PG '{pgid}' not found{hint}");
        Ok(pgid)
    }

    pub(super) fn stored_pg(&self, store: &dyn ObjectStore) -> anyhow::Result<StoredPg> {
        let pgid = self.collection(store)?;
        ensure!(!is_partial_import(store, pgid), "the import of pg {pgid} did not end: repeat it");
        Ok(StoredPg::load(store, pgid)?)
    }

    pub(super) fn print(&self, value: &Value) -> anyhow::Result<()> {
        let text = if self.format == Format::Json { value.to_string() } else { format!("{value:#}") };
        Ok(say::line(&text)?)
    }

    /// Tells of a change that was made, or would be.
    pub(super) fn done(&self, text: &str) -> anyhow::Result<()> {
        Ok(say::line(&format!("{}{text}", if self.dry_run { "dry-run: " } else { "" }))?)
    }
}

pub(super) fn parse_pgid(text: &str) -> Option<SpgId> {
    let Some((pg, shard)) = text.split_once('s') else { return text.parse().ok().map(SpgId::replicated) };
    Some(SpgId { pg: pg.parse().ok()?, shard: ShardId(shard.parse().ok()?) })
}

/// The PGs of which the store has a copy.
pub(super) fn copies(store: &dyn ObjectStore) -> Vec<SpgId> {
    pg::stored_pgs(store).into_iter().filter(|pgid| !is_partial_import(store, *pgid)).collect()
}

pub(super) fn remove_pg(args: &Args, mut osd: WritableOsd, pgid: SpgId) -> anyhow::Result<()> {
    osd.queue(vec![TxnOp::RemoveColl { coll: CollId::Pg(pgid) }].into())?;
    osd.close()?;
    args.done("Remove successful")
}
