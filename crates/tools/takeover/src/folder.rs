//! [`Folder`]: the takeover's records on this machine. They are not in the cluster, because the takeover
//! must go on while no monitor runs.

use anyhow::{Context, bail};
use runtime::output::OutputFile;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::{DirBuilder, File, TryLockError};
use std::io::{ErrorKind, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// Begins the name of a file that `OutputFile` has not finished.
const PARTIAL: &[u8] = b".loligo-partial-";

pub struct Folder {
    path: PathBuf,
    _lock: Option<File>,
}

impl Folder {
    /// For reading, also while a run has the folder. It need not exist.
    pub fn peek(path: &Path) -> Folder {
        Folder { path: path.to_owned(), _lock: None }
    }

    /// Creates the folder, and keeps other runs out until this process ends.
    pub fn lock(path: &Path) -> anyhow::Result<Folder> {
        let context = || format!("cannot use the folder {}", path.display());
        DirBuilder::new().recursive(true).mode(0o700).create(path).with_context(context)?;
        let lock = File::open(path).with_context(context)?;
        match lock.try_lock() {
            Ok(()) => Ok(Folder { path: path.canonicalize()?, _lock: Some(lock) }),
            Err(TryLockError::WouldBlock) => {
                bail!("another `loligo takeover` is at work in {}", path.display())
            }
            Err(TryLockError::Error(e)) => Err(e).with_context(context),
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The record `NAME.json`, if there is one.
    pub fn load<T: DeserializeOwned>(&self, name: &str) -> anyhow::Result<Option<T>> {
        let path = self.record(name);
        let context = || format!("cannot read {}", path.display());
        match std::fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map(Some).with_context(context),
            Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
            Err(e) => Err(e).with_context(context),
        }
    }

    /// Replaces a record atomically and durably. Only its owner can read it.
    pub fn save(&self, name: &str, record: &impl Serialize) -> anyhow::Result<()> {
        let path = self.record(name);
        let bytes = serde_json::to_vec_pretty(record)?;
        let write = || {
            let output = OutputFile::private(path.clone())?;
            output.file().write_all(&bytes)?;
            output.finish()
        };
        write().with_context(|| format!("cannot write {}", path.display()))
    }

    pub fn remove(&self, name: &str) -> anyhow::Result<()> {
        let path = self.record(name);
        match std::fs::remove_file(&path) {
            Err(e) if e.kind() != ErrorKind::NotFound => {
                Err(e).with_context(|| format!("cannot remove {}", path.display()))
            }
            _ => Ok(File::open(&self.path)?.sync_all()?),
        }
    }

    /// Fails if the folder holds anything but what a killed [`Folder::save`] leaves.
    pub fn check_empty(&self) -> anyhow::Result<()> {
        let is_partial =
            |path: &PathBuf| path.file_name().is_some_and(|name| name.as_bytes().starts_with(PARTIAL));
        match self.entries()?.into_iter().find(|path| !is_partial(path)) {
            Some(path) => bail!("{} is in the way", path.display()),
            None => Ok(()),
        }
    }

    /// Removes all files, and the record `last` at the end.
    pub fn clear(&self, last: &str) -> anyhow::Result<()> {
        for path in self.entries()?.into_iter().filter(|path| *path != self.record(last) && path.is_file()) {
            std::fs::remove_file(&path).with_context(|| format!("cannot remove {}", path.display()))?;
        }

        File::open(&self.path)?.sync_all()?;
        self.remove(last)
    }

    fn entries(&self) -> anyhow::Result<Vec<PathBuf>> {
        match std::fs::read_dir(&self.path) {
            Ok(entries) => entries.map(|entry| Ok(entry?.path())).collect(),
            Err(e) if e.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            Err(e) => Err(e).with_context(|| format!("cannot read {}", self.path.display())),
        }
    }

    fn record(&self, name: &str) -> PathBuf {
        self.path.join(format!("{name}.json"))
    }
}
