//! `--op fsck` and `--op repair`: the store's own records and the OSDMaps, below the PGs.

use super::args::Args;
use super::maps;
use super::writable::WritableOsd;
use crate::offline::{open_error, store_options};
use anyhow::ensure;
use command::print::byte_u;
use disk::{DiskStore, Fault, Progress};
use runtime::say;
use std::time::{Duration, Instant};

/// Prints the store's faults, and answers them.
fn check(args: &Args, deep: bool) -> anyhow::Result<Vec<Fault>> {
    let terminal = say::Progress::start();
    let mut shown = Instant::now();
    let mut show = |p: Progress| {
        if shown.elapsed() >= Duration::from_secs(1) {
            shown = Instant::now();
            terminal.step(&format!("{}: {} of about {}", p.phase, byte_u(p.done), byte_u(p.total)));
        }
    };

    let faults = DiskStore::fsck(&store_options(&args.data_path)?, deep, &mut show);
    let faults = faults.map_err(|e| open_error(&args.data_path, e))?;
    faults.iter().try_for_each(|fault| say::line(&fault.to_string()))?;
    Ok(faults)
}

pub(super) fn fsck(args: &Args, deep: bool) -> anyhow::Result<()> {
    let faults = check(args, deep)?;
    ensure!(faults.is_empty(), "fsck status: remaining {} error(s)", faults.len());

    let damaged = maps::check(args)?;
    ensure!(damaged.is_empty(), "fsck status: remaining {} error(s)", damaged.len());
    Ok(say::line("fsck success")?)
}

pub(super) fn repair(args: &Args) -> anyhow::Result<()> {
    let faults = check(args, false)?;
    let cuts_journal = faults.iter().any(|fault| matches!(fault, Fault::Journal(_)));
    ensure!(
        args.force || !cuts_journal,
        "the repair gives up acknowledged writes. Use --force if other OSDs have whole copies of this one's PGs"
    );

    if !faults.is_empty() && !args.dry_run {
        WritableOsd::repair(&args.data_path, cuts_journal)?;
        let left = check(args, false)?;
        ensure!(left.is_empty(), "repair status: remaining {} error(s)", left.len());
    }

    // After a dry run, the store may still be too damaged to be mounted.
    if faults.is_empty() || !args.dry_run {
        maps::repair(args)?;
    }

    args.done("repair success")
}
