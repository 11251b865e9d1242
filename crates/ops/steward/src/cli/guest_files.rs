//! `loligo backup files`.

use super::table;
use anyhow::{Context, bail, ensure};
use backup::guest_files::{Download, Entry, EntryKind, FileSystem, GuestFiles, unless};
use backup::{Backup, Progress, Repository, size};
use cmdline::Output;
use futures_util::{FutureExt, TryStreamExt};
use jiff::Timestamp;
use runtime::output::{OutputFile, PRIVATE};
use runtime::say;
use serde::Serialize;
use std::ffi::OsStr;
use std::io::{IsTerminal, Write, stderr, stdout};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use tokio::signal::unix::{SignalKind, signal};

const MIB: u64 = 1 << 20;

#[derive(clap::Subcommand)]
pub enum Command {
    /// List a folder, or without a path the backup's file systems
    List {
        #[command(flatten)]
        source: Source,
        /// The folder, from its file system's root
        path: Option<PathBuf>,
        #[command(flatten)]
        format: Output,
    },
    /// Fetch a file, or a folder as a tar archive
    Get {
        #[command(flatten)]
        source: Source,
        /// The file or folder, from its file system's root
        path: PathBuf,
        /// A new file, or - for stdout [default: the path's last name, in the working folder]
        #[arg(short, long, value_name = "FILE")]
        output: Option<PathBuf>,
        /// Replace that file if it exists
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        format: Output,
    },
}

#[derive(clap::Args)]
pub struct Source {
    /// The backup's id
    backup: String,
    /// The guest's file system, such as vda2 or GROUP/VOLUME [default: the only one, or the one with the
    /// operating system]
    #[arg(long, value_name = "DEVICE")]
    file_system: Option<String>,
}

#[derive(Serialize)]
struct ListedEntry {
    name: String,
    /// Only of a name that is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    name_bytes: Option<Vec<u8>>,
    kind: EntryKind,
    size: u64,
    mtime: Timestamp,
}

fn mtime(entry: &Entry) -> Timestamp {
    Timestamp::from_second(entry.mtime).unwrap_or_default()
}

/// A name for a terminal. Other bytes than those of plain text are written as in bash's `$'...'`.
fn printable(name: &OsStr) -> String {
    match name.to_str() {
        Some(text) if !text.contains(char::is_control) => text.to_owned(),
        _ => format!("$'{}'", name.as_bytes().escape_ascii()),
    }
}

fn list_file_systems(file_systems: &[FileSystem], format: Output) -> anyhow::Result<()> {
    if format.json {
        return format.document(&file_systems);
    }

    let row = |found: &FileSystem| {
        [found.device.clone(), found.kind.clone(), size(found.size), found.label.clone()]
    };
    table(["FILE SYSTEM", "TYPE", "SIZE", "LABEL"], file_systems.iter().map(row))
}

fn list_entries(entries: &[Entry], format: Output) -> anyhow::Result<()> {
    if format.json {
        let describe = |entry: &Entry| ListedEntry {
            name: entry.name.to_string_lossy().into_owned(),
            name_bytes: entry.name.to_str().is_none().then(|| entry.name.as_bytes().to_vec()),
            kind: entry.kind,
            size: entry.size,
            mtime: mtime(entry),
        };
        return format.document(&Vec::from_iter(entries.iter().map(describe)));
    }

    let row = |entry: &Entry| {
        let (kind, size) = match entry.kind {
            EntryKind::File => ("file", size(entry.size)),
            EntryKind::Folder => ("folder", String::new()),
            EntryKind::Link => ("link", String::new()),
            EntryKind::Other => ("other", String::new()),
        };
        [kind.into(), size, mtime(entry).to_string(), printable(&entry.name)]
    };
    table(["KIND", "SIZE", "MODIFIED", "NAME"], entries.iter().map(row))
}

impl Source {
    async fn device(&self, files: &GuestFiles) -> anyhow::Result<String> {
        let all = Vec::from_iter(files.file_systems().iter().map(|found| found.device.as_str()));
        let choice = all.join(", ");
        if let Some(named) = &self.file_system {
            ensure!(all.contains(&named.as_str()), "the backup has no file system {named:?}, but: {choice}");
            return Ok(named.clone());
        }

        match (files.obvious_file_system().await?, &all[..]) {
            (_, []) => bail!("the backup's disks have no file system that libguestfs knows"),
            (_, [only]) => Ok((*only).to_owned()),
            (Some(obvious), _) => {
                say::aside(&format!("reading {}; --file-system chooses among {choice}", obvious.device));
                Ok(obvious.device.clone())
            }
            (None, _) => bail!("choose a file system by --file-system: {choice}"),
        }
    }
}

async fn list(
    files: &GuestFiles,
    source: &Source,
    path: Option<&Path>,
    format: Output,
) -> anyhow::Result<()> {
    if path.is_none() && source.file_system.is_none() {
        return list_file_systems(files.file_systems(), format);
    }

    let path = path.unwrap_or("/".as_ref());
    let device = source.device(files).await?;
    let entry = files.stat(&device, path).await?;
    if entry.kind != EntryKind::Folder {
        return list_entries(&[entry], format);
    }

    let mut entries: Vec<Entry> = Vec::new();
    loop {
        let marker = entries.last().map(|last| last.name.clone()).unwrap_or_default();
        let page = files.list_after(&device, path, &marker).await?;
        entries.extend(page.entries);
        if !page.is_truncated {
            return list_entries(&entries, format);
        }
    }
}

/// Returns the bytes that it wrote.
async fn copy(mut download: Download, entry: &Entry, to: &mut dyn Write) -> anyhow::Result<u64> {
    // An archive's length is not known before its end.
    let is_archive = entry.kind == EntryKind::Folder;
    let progress = Progress::new("fetching", (entry.size / MIB) as usize);
    let shows_count = is_archive && stderr().is_terminal();

    let mut written = 0;
    while let Some(piece) = download.try_next().await? {
        to.write_all(&piece)?;

        let before = written;
        written += piece.len() as u64;
        for _ in before / MIB..written / MIB {
            if shows_count {
                let _ = write!(stderr(), "\r\x1b[Kfetching: {}", size(written));
            } else {
                progress.step();
            }
        }
    }

    to.flush()?;
    Ok(written)
}

fn check_is_free(output: &Path) -> anyhow::Result<()> {
    let is_free = output.symlink_metadata().is_err();
    ensure!(is_free, "{output:?} exists: name another file by --output, or replace it by --force");
    Ok(())
}

async fn get(
    files: &GuestFiles,
    source: &Source,
    path: &Path,
    output: Option<&Path>,
    replaces: bool,
    format: Output,
) -> anyhow::Result<()> {
    let device = source.device(files).await?;
    let entry = files.stat(&device, path).await?;
    let mut name = path.file_name().unwrap_or("root".as_ref()).to_owned();
    let download = if entry.kind == EntryKind::Folder {
        name.push(".tar");
        files.archive(&device, path)
    } else {
        files.read(&device, path)
    };

    if output.is_some_and(is_stdout) {
        return copy(download.await?, &entry, &mut stdout()).await.map(drop);
    }

    let output = output.unwrap_or(name.as_ref());
    if !replaces {
        check_is_free(output)?;
    }

    // Only its owner may read the file, whatever the guest has allowed.
    let cannot_write = || format!("cannot write {output:?}");
    let file = if replaces {
        std::path::absolute(output).and_then(OutputFile::private)
    } else {
        OutputFile::create_new(output, PRIVATE)
    };
    let mut file = file.with_context(cannot_write)?;
    let written = copy(download.await?, &entry, &mut file).await?;
    file.finish().with_context(cannot_write)?;

    format.line(&format!("{} is written: {}", printable(output.as_os_str()), size(written)))?;
    format.document(&serde_json::json!({"file": output.to_string_lossy(), "bytes": written}))
}

fn is_stdout(output: &Path) -> bool {
    output == Path::new("-")
}

impl Command {
    /// The backup's id, as it was typed.
    pub fn backup(&self) -> &str {
        let (Command::List { source, .. } | Command::Get { source, .. }) = self;
        &source.backup
    }

    pub async fn run(&self, repository: Repository, backup: &Backup) -> anyhow::Result<()> {
        // The appliance takes long to start, so what can be refused without it is refused first.
        if let Command::Get { output: Some(output), force, format, .. } = self {
            if is_stdout(output) {
                ensure!(!stdout().is_terminal(), "send its bytes to a file or a pipe");
                ensure!(!format.json, "with --output -, stdout has the file's bytes, and no JSON");
            } else if *force {
                let is_replaceable = output.metadata().ok().is_none_or(|found| found.is_file());
                ensure!(is_replaceable, "{output:?} is no regular file");
            } else {
                check_is_free(output)?;
            }
        }

        // A signal must leave neither a partial file nor the appliance.
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let mut stop = async || {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
        };

        say::Progress::start().step("starting libguestfs");
        let files = GuestFiles::open_until(repository, backup, None, stop().boxed_local()).await?;
        let work = async {
            match self {
                Command::List { source, path, format } => {
                    list(&files, source, path.as_deref(), *format).await
                }
                Command::Get { source, path, output, force, format } => {
                    get(&files, source, path, output.as_deref(), *force, *format).await
                }
            }
        };

        let result = unless(stop(), work).await;
        result.and(files.close().await)
    }
}
