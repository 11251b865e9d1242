//! [`Cache`]: what this machine keeps of one store between runs.
//!
//! Any of its files may go at any time, and processes share it without a lock: a file is whole or absent.
//! What the folder does not take stays in memory.

use crate::folder::unless_missing;
use crate::random;
use backup_core::{Id, Key, Snapshot, decode_file, encode_file};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, DirEntry};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::NamedTempFile;

const UNFINISHED: &str = "unfinished.";
const DAY: Duration = Duration::from_secs(86_400);
/// A store's cache goes when it has not changed for so many days.
const UNUSED_DAYS: u32 = 90;

/// The folder for the caches of all stores: within the steward's folder for its user, and else within the
/// user's own cache. Nobody uses a folder that another user could fill.
pub fn cache_folder(steward: &Path) -> Option<PathBuf> {
    let is_own = |path: &Path| path.metadata().is_ok_and(|m| m.uid() == rustix::process::geteuid().as_raw());
    if is_own(steward) {
        return Some(steward.join("cache"));
    }

    let absolute = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let caches = absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")))?;
    let folder = caches.join("loligo/backups");
    folder.ancestors().find(|path| path.exists()).is_some_and(is_own).then_some(folder)
}

/// A new file that only its owner reads. It goes when it is dropped without a name.
pub(crate) fn unfinished_file(folder: &Path) -> io::Result<NamedTempFile> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    tempfile::Builder::new().prefix(UNFINISHED).tempfile_in(folder)
}

/// The entries of a folder that have not changed for so long.
fn old_entries(folder: &Path, age: Duration) -> impl Iterator<Item = DirEntry> + use<> {
    let is_old = move |entry: &DirEntry| {
        let modified = entry.metadata().and_then(|metadata| metadata.modified());
        modified.is_ok_and(|time| time.elapsed().is_ok_and(|elapsed| elapsed > age))
    };
    fs::read_dir(folder).into_iter().flatten().flatten().filter(is_old)
}

/// The snapshot files as they were last listed.
#[derive(Default)]
pub(crate) struct Snapshots {
    /// Each with its file's length.
    pub sound: BTreeMap<Id, (u64, Snapshot)>,
    /// So many of them are in no note yet.
    pub unnoted: usize,
    pub has_damaged: bool,
}

pub(crate) struct Cache {
    pub folder: Option<PathBuf>,
    /// Notes are encrypted, as the store's files are.
    key: Key,
    unwritten: RefCell<BTreeMap<&'static str, Vec<u8>>>,
}

impl Cache {
    /// Copies of a store have its id, but lose other packs. So the URL counts, too.
    pub fn new(root: Option<&Path>, url: &str, id: Id, key: Key) -> Cache {
        let name = Id::of(format!("{id} {url}").as_bytes()).to_string();
        Cache { folder: root.map(|root| root.join(name)), key, unwritten: RefCell::default() }
    }

    /// Removes what killed processes have left, and the caches of stores that are no longer used.
    pub fn tidy(&self) {
        let Some((folder, root)) = self.folder.as_ref().and_then(|own| Some((own, own.parent()?))) else {
            return;
        };

        for entry in old_entries(folder, DAY) {
            if entry.file_name().to_string_lossy().starts_with(UNFINISHED) {
                drop(fs::remove_file(entry.path()));
            }
        }
        for entry in old_entries(root, UNUSED_DAYS * DAY) {
            if entry.file_name().to_string_lossy().parse::<Id>().is_ok() && entry.path() != *folder {
                drop(fs::remove_dir_all(entry.path()));
            }
        }
    }

    /// `None` if the note is missing or damaged.
    pub fn read<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        let unwritten = self.unwritten.borrow().get(name).cloned();
        let bytes = unwritten.or_else(|| fs::read(self.folder.as_ref()?.join(name)).ok())?;
        decode_file(&self.key, &bytes).ok()
    }

    pub fn write(&self, name: &'static str, note: &impl Serialize) {
        let bytes = encode_file(&self.key, random(), note);
        let write = |folder: &Path| -> io::Result<()> {
            let mut file = unfinished_file(folder)?;
            file.write_all(&bytes)?;
            file.persist(folder.join(name))?;
            Ok(())
        };

        if self.folder.as_deref().is_some_and(|folder| write(folder).is_ok()) {
            self.unwritten.borrow_mut().remove(name);
        } else {
            self.remove(name);
            self.unwritten.borrow_mut().insert(name, bytes);
        }
    }

    pub fn remove(&self, name: &'static str) {
        let is_removed = |folder: &Path| unless_missing(fs::remove_file(folder.join(name))).is_ok();
        if self.folder.as_deref().is_none_or(is_removed) {
            self.unwritten.borrow_mut().remove(name);
        } else {
            // This reads as damaged, and so hides the file.
            self.unwritten.borrow_mut().insert(name, Vec::new());
        }
    }
}
