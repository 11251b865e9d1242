//! The files in a backup's disks: a browser, and downloads.
//!
//! Names and contents are a guest's. Names stay text, and a download is an attachment, never a page.

use super::{client, links};
use crate::cloud::resource::{Outcome, no_page};
use crate::cloud::session::Session;
use crate::format::{count, escape};
use crate::{Action, Block, Cell, Column, Live, Page, Response, Row, Table, Tone, Visit};
use backup_api::{Backup, Entries, Entry, EntryKind, FileSystem, FileSystems};
use http_core::Fault;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use std::time::Duration;

/// The segments before a file system: `dashboard/backups/stored/ID/files`.
const PREFIX_SEGMENTS: usize = 5;
/// A last segment that begins with an escaped slash is no name. The listing begins after the name behind it.
const AFTER: &str = "%2F";
/// The API's longest page.
const ENTRIES_MAX: usize = 10_000;
const POLL: Live = Live::Every(Duration::from_secs(1));
const OPENING: &str =
    "The backup's disks are being opened. That takes some seconds, or a minute on a slow host.";

/// A file or a folder. Its names are any bytes, so they stay escaped until they are shown.
#[derive(Clone)]
struct Location<'b> {
    backup: &'b Backup,
    device: String,
    names: Vec<String>,
}

fn readable(escaped: &str) -> String {
    percent_decode_str(escaped).decode_utf8_lossy().into_owned()
}

impl<'b> Location<'b> {
    fn root(backup: &'b Backup, device: &str) -> Location<'b> {
        Location { backup, device: escape(device), names: Vec::new() }
    }

    /// `None` if the visit's path names no file system.
    fn of(backup: &'b Backup, visit: &Visit) -> Option<Location<'b>> {
        // Whatever the browser has left unescaped must not reach the API's query as it is.
        let normalize = |segment| {
            percent_encode(&Vec::from_iter(percent_decode_str(segment)), NON_ALPHANUMERIC).to_string()
        };
        let segments = visit.request.path.split('/').filter(|segment| !segment.is_empty());

        let mut segments = segments.skip(PREFIX_SEGMENTS).map(normalize);
        Some(Location { backup, device: segments.next()?, names: segments.collect() })
    }

    fn child(&self, entry: &Entry) -> Location<'b> {
        let mut child = self.clone();
        child.names.push(entry.escaped_name.clone());
        child
    }

    fn parent(&self) -> Option<Location<'b>> {
        let mut parent = self.clone();
        parent.names.pop().map(|_| parent)
    }

    /// Of the page `files`, `download` or `prepare`.
    fn url(&self, page: &str) -> String {
        format!("{}/{page}/{}/{}", links::backup_url(&self.backup.id), self.device, self.names.join("/"))
    }

    /// The API's path for `entries` or `content`.
    fn call(&self, call: &str) -> String {
        let Location { backup, device, names } = self;
        format!(
            "/backups/{}/file-systems/{call}?device={device}&path=/{}",
            escape(&backup.id),
            names.join("/")
        )
    }

    fn path(&self) -> String {
        format!("/{}", readable(&self.names.join("/")))
    }

    /// A page that leads back to the folder above.
    fn page(&self, title: String) -> Page {
        match self.parent() {
            Some(parent) => Page::new(title).under(parent.path(), parent.url("files")),
            None => backup_page(self.backup, title),
        }
    }
}

fn backup_page(backup: &Backup, title: String) -> Page {
    Page::new(title).under(format!("Backup of {}", links::subject(backup)), links::backup_url(&backup.id))
}

fn waiting(page: Page, text: &str) -> Outcome {
    Ok(page.state(Cell::badge("Please wait", Tone::Busy)).live(POLL).with(Block::Text(text.into())).into())
}

async fn file_systems(s: &Session, backup: &Backup) -> Result<Option<Vec<FileSystem>>, Fault> {
    let listed =
        client::poll::<FileSystems>(s, &format!("/backups/{}/file-systems", escape(&backup.id))).await?;
    Ok(listed.map(|listed| listed.file_systems))
}

fn file_system_table(backup: &Backup, file_systems: &[FileSystem]) -> Table {
    let row = |found: &FileSystem| {
        let (device, kind) = match found.encrypted {
            true => (Cell::text(&found.device), format!("{}: encrypted, and not readable here", found.kind)),
            false => (
                Cell::link(&found.device, Location::root(backup, &found.device).url("files")),
                found.kind.clone(),
            ),
        };
        Row::new(
            &found.device,
            [device, Cell::text(kind), Cell::text(&found.label), Cell::bytes(found.bytes)],
        )
    };

    let columns = ["Device", "Type", "Label", "Size"].map(|heading| Column(heading, ""));
    Table::new("file systems", &columns, file_systems.iter().map(row))
        .empty("These disks have no file system that can be read.")
}

fn entry_row(folder: &Location<'_>, entry: &Entry) -> Row {
    let location = folder.child(entry);
    let (name, kind, size, button) = match entry.kind {
        EntryKind::Folder => {
            (Cell::link(&entry.name, location.url("files")), "Folder", None, Some("Download as tar"))
        }
        EntryKind::File => (Cell::text(&entry.name), "File", Some(entry.bytes), Some("Download")),
        EntryKind::Link => (Cell::text(&entry.name), "Link", None, Some("Download its target")),
        EntryKind::Other => (Cell::text(&entry.name), "Special", None, None),
    };

    let size = size.map_or(Cell::text(""), Cell::bytes);
    let row = Row::new(
        &entry.escaped_name,
        [name, Cell::text(kind), size, entry.modified.map_or(Cell::text(""), links::time)],
    );
    button.map(|label| Action::link(label, location.url("download"))).into_iter().fold(row, Row::action)
}

async fn folder_page(s: &Session, visit: &Visit, folder: &Location<'_>, has_siblings: bool) -> Outcome {
    let mut folder = folder.clone();
    let marker = folder.names.pop_if(|last| last.starts_with(AFTER)).unwrap_or_default();
    let marker = marker.strip_prefix(AFTER).unwrap_or_default();
    let call = format!("{}&marker={marker}", folder.call("entries"));

    let mut page = folder.page(folder.path());
    let Some(Entries { mut entries, total }) = client::poll(s, &call).await? else {
        return waiting(page, "The folder is being read, or waits for a download from the same backup.");
    };

    if has_siblings {
        page = page.action(Action::link("Other file systems", links::files_url(folder.backup)));
    }
    page = page.action(Action::link("Download this folder as tar", folder.url("download"))).with(
        Block::Facts(vec![
            ("Backup of", Cell::link(links::subject(folder.backup), links::backup_url(&folder.backup.id))),
            ("Time", links::time(folder.backup.time)),
            ("File system", Cell::code(readable(&folder.device))),
        ]),
    );
    if total > entries.len() as u64 {
        let text = format!(
            "This page lists and searches {} of the folder's {} entries, by name. The tar has all.",
            count(entries.len() as u64),
            count(total)
        );
        page = page.with(Block::Notice(Tone::Warn, text));

        if !marker.is_empty() {
            page = page.action(Action::link("First entries", folder.url("files")));
        }
        if let Some(last) = entries.get(ENTRIES_MAX - 1) {
            let mut next = folder.clone();
            next.names.push(format!("{AFTER}{}", last.escaped_name));
            page = page.action(Action::link("Further entries", next.url("files")));
        }
    }

    entries.sort_by_key(|entry| entry.kind != EntryKind::Folder);
    let columns = [
        Column("Name", "name"),
        Column("Type", "type"),
        Column("Size", "size"),
        Column("Changed", "changed"),
    ];
    let table = Table::new("files", &columns, entries.iter().map(|entry| entry_row(&folder, entry)));
    Ok(page.with(table.empty("This folder is empty.").paged(visit)).into())
}

pub async fn browse(s: &Session, visit: &Visit, backup: &Backup) -> Outcome {
    let page = backup_page(backup, format!("Files of {}", links::subject(backup)));
    let Some(found) = file_systems(s, backup).await? else { return waiting(page, OPENING) };

    match (Location::of(backup, visit), &found[..]) {
        (Some(folder), _) => folder_page(s, visit, &folder, found.len() > 1).await,
        (None, [only]) if !only.encrypted => {
            folder_page(s, visit, &Location::root(backup, &only.device), false).await
        }
        (None, _) => Ok(page
            .with(Block::Text("Choose a file system.".into()))
            .with(file_system_table(backup, &found))
            .into()),
    }
}

pub async fn download(s: &Session, visit: &Visit, backup: &Backup) -> Outcome {
    let location = Location::of(backup, visit).ok_or_else(no_page)?;
    match client::download(s, &location.call("content")).await {
        Ok(Some(reply)) => {
            let disposition = reply.answer.header("content-disposition").unwrap_or_default();
            let name = readable(disposition.rsplit("''").next().unwrap_or_default());
            Ok(Response::Download(name, reply))
        }
        Ok(None) => Ok(Response::Redirect(location.url("prepare"))),
        // The usual page of such an error is live, and each of its renderings would begin the download again.
        Err(fault) if fault.status >= 500 => {
            Ok(location.page(location.path()).with(Block::Notice(Tone::Bad, fault.message)).into())
        }
        Err(fault) => Err(fault),
    }
}

/// For a download that cannot begin at once, as after the backup was closed for being idle.
pub async fn prepare(s: &Session, visit: &Visit, backup: &Backup) -> Outcome {
    let location = Location::of(backup, visit).ok_or_else(no_page)?;
    let page = location.page(location.path());
    if file_systems(s, backup).await?.is_none() {
        return waiting(page, OPENING);
    }

    let text = "The backup is open. It serves one download at a time, so an earlier one must end first.";
    Ok(page
        .action(Action::link("Download", location.url("download")).primary())
        .with(Block::Text(text.into()))
        .into())
}
