//! Export and import of a PG: their files, and their progress.

use super::args::{Args, remove_pg};
use super::writable::WritableOsd;
use anyhow::{Context, bail, ensure};
use command::print::byte_u;
use objstore::{CollId, ObjectStore, Transaction, TxnOp};
use osd_core::Superblock;
use osd_core::import::{check_import, pg_num_at};
use pg::kept::KeptCopy;
use pg::offline::{ExportError, ExportEvent, ExportReader, Import, Record, is_partial_import};
use runtime::output::OutputFile;
use runtime::say;
use std::fs::{self, File};
use std::io::{self, BufReader, IsTerminal, Read, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::time::{Duration, Instant};

/// An import queues a transaction when it has this much.
const BATCH_BYTES: u64 = 4 << 20;
const BATCH_OPS: usize = 512;

/// `None` for the standard input or output.
fn named(path: Option<&Path>) -> Option<&Path> {
    path.filter(|path| *path != Path::new("-"))
}

pub(super) fn open_input(path: Option<&Path>) -> anyhow::Result<Box<dyn Read>> {
    let Some(path) = named(path) else {
        ensure!(!io::stdin().is_terminal(), "stdin is a tty and no file specified");
        return Ok(Box::new(io::stdin().lock()));
    };
    Ok(Box::new(BufReader::new(File::open(path).with_context(|| path.display().to_string())?)))
}

/// Where data goes. A file is its owner's alone, and gets its name when it is whole and durable.
pub(super) fn create_output(path: Option<&Path>, overwrite: bool) -> anyhow::Result<OutputFile> {
    let Some(path) = named(path) else {
        ensure!(!io::stdout().is_terminal(), "stdout is a tty and no file specified");
        return Ok(OutputFile::direct(io::stdout().as_fd().try_clone_to_owned()?.into()));
    };

    let output = match fs::metadata(path) {
        Ok(found) if !found.is_file() => File::options().write(true).open(path).map(OutputFile::direct),
        Ok(found) => {
            ensure!(overwrite || found.len() == 0, "{} exists: --force overwrites it", path.display());
            path.canonicalize().and_then(OutputFile::private)
        }
        Err(_) => std::path::absolute(path).and_then(OutputFile::private),
    };
    output.with_context(|| path.display().to_string())
}

/// Ends an output. A file that the shell has opened as the standard output becomes durable, too.
pub(super) fn finish_output(mut output: OutputFile) -> anyhow::Result<()> {
    output.flush()?;
    if !output.is_atomic() && output.file().metadata()?.is_file() {
        output.file().sync_all()?;
    }
    output.finish().context("cannot finish the output file")
}

/// Counts objects and bytes, and shows them on a terminal.
struct Progress {
    terminal: say::Progress,
    shown: Instant,
    expected: i64,
    objects: u64,
    bytes: u64,
}

impl Progress {
    fn new(expected: i64) -> Progress {
        Progress { terminal: say::Progress::start(), shown: Instant::now(), expected, objects: 0, bytes: 0 }
    }

    fn add(&mut self, objects: u64, bytes: u64) {
        self.objects += objects;
        self.bytes += bytes;
        if self.shown.elapsed() >= Duration::from_secs(1) {
            self.shown = Instant::now();
            let bytes = byte_u(self.bytes);
            self.terminal.step(&format!("{} of about {} objects, {bytes}", self.objects, self.expected));
        }
    }

    fn total(&self) -> String {
        format!("{} objects, {}", self.objects, byte_u(self.bytes))
    }
}

pub(super) fn export(args: &Args) -> anyhow::Result<()> {
    let osd = args.open_to_read()?;
    write_export(args, osd.store(), &osd.superblock, export_output(args)?)
}

pub(super) fn export_remove(args: &Args) -> anyhow::Result<()> {
    let osd = args.open_to_write()?;
    let output = export_output(args)?;
    ensure!(
        output.is_atomic() || args.dry_run,
        "export-remove needs a regular --file: only there is the export known to be safe"
    );
    write_export(args, osd.store(), &osd.superblock, output)?;

    let pgid = args.collection(osd.store())?;
    remove_pg(args, osd, pgid)
}

fn export_output(args: &Args) -> anyhow::Result<OutputFile> {
    let path = if args.dry_run { Some(Path::new("/dev/null")) } else { args.file.as_deref() };
    create_output(path, args.force)
}

fn write_export(
    args: &Args,
    store: &dyn ObjectStore,
    sb: &Superblock,
    mut output: OutputFile,
) -> anyhow::Result<()> {
    let pg = args.stored_pg(store)?;
    let pgid = pg.info.pgid;
    let pg_num = match KeptCopy::load(store, pg.stored_as)? {
        Some(kept) => kept.pg_num,
        None => pg_num_at(store, pg.epoch.max(sb.oldest_map), pgid.pg.pool)?,
    };
    let header = pg.header(store, sb.cluster_fsid, sb.whoami, pg_num);

    // The standard output may be the export.
    say::aside(&format!("Exporting {pgid} at version {}", pg.info.last_update));
    if pg.info.is_incomplete() {
        say::aside("warning: this copy is incomplete: its backfill had not ended");
    }

    let mut progress = Progress::new(pg.info.counters.num_objects);
    let mut skipped = 0;
    let mut report = |event: ExportEvent<'_>| match event {
        ExportEvent::Object(bytes) => progress.add(1, bytes),
        ExportEvent::Skipped(e) => {
            skipped += 1;
            say::aside(&format!("skipped: {e}"));
        }
    };

    match pg::offline::export(store, &pg, &header, args.skip_damaged, &mut output, &mut report) {
        Err(e @ ExportError::Damaged { .. }) => bail!("{e}. --skip-damaged exports the others"),
        other => other?,
    }

    finish_output(output)?;
    let skipped =
        if skipped > 0 { format!("; {skipped} damaged, which will be unfound") } else { String::new() };
    let dry_run = if args.dry_run { "dry-run: " } else { "" };
    say::aside(&format!("{dry_run}Export successful: {}{skipped}", progress.total()));
    Ok(())
}

pub(super) fn import(args: &Args) -> anyhow::Result<()> {
    let mut osd = args.open_to_write()?;
    let name = named(args.file.as_deref()).map_or("the input".to_owned(), |path| path.display().to_string());
    let refused = || format!("cannot import {name}");
    let mut reader = ExportReader::new(open_input(args.file.as_deref())?).with_context(refused)?;
    let header = reader.header();
    let pgid = header.info.pgid;
    ensure!(args.pgid.is_none_or(|given| given == pgid), "{name} holds pg {pgid}, not that of --pgid");
    check_import(osd.store(), &osd.superblock, header).with_context(refused)?;
    say::line(&format!(
        "Importing pgid {pgid} of osd.{} at version {}",
        header.osd, header.info.last_update
    ))?;

    let removal = || Transaction::from(vec![TxnOp::RemoveColl { coll: CollId::Pg(pgid) }]);
    if is_partial_import(osd.store(), pgid) {
        osd.queue(removal())?;
    }
    let copied = copy_records(&mut reader, &mut osd);
    if copied.is_err() && is_partial_import(osd.store(), pgid) {
        // If this fails too, the OSD removes it when it starts.
        let _ = osd.queue(removal());
    }
    let closed = osd.close();
    let progress = copied.with_context(refused)?;
    closed?;
    args.done(&format!("Import successful: {}", progress.total()))
}

fn copy_records(reader: &mut ExportReader<impl Read>, osd: &mut WritableOsd) -> anyhow::Result<Progress> {
    let mut progress = Progress::new(reader.header().info.counters.num_objects);
    let (mut import, first) = Import::begin(reader.header().clone());
    osd.enable_compression()?;
    osd.queue(first)?;

    let mut txn = Transaction::new();
    let mut batched = 0;
    loop {
        let record = reader.read()?;
        let is_last = record == Record::End;
        match &record {
            Record::Object(_) => progress.add(1, 0),
            Record::Abandon => progress.objects -= 1,
            Record::Data(_, data) => {
                progress.add(0, data.len() as u64);
                batched += data.len() as u64;
            }
            Record::Omap(pairs) => {
                batched += pairs.iter().map(|(k, v)| (k.len() + v.len()) as u64).sum::<u64>()
            }
            _ => {}
        }

        import.add(osd.store(), record, &mut txn);
        if is_last || batched >= BATCH_BYTES || txn.ops.len() >= BATCH_OPS {
            osd.queue(std::mem::take(&mut txn))?;
            batched = 0;
        }

        if is_last {
            return Ok(progress);
        }
    }
}
