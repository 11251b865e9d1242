//! The file `rejoin` in a monitor's folder: the monitor map and the key of `mon.`. With them a monitor whose
//! store is damaged makes a blank one, and joins the others again.

use crate::setup::core_config;
use anyhow::Context;
use bytes::Bytes;
use denc::Features;
use mon_core::{MonCore, Rejoin};
use replica::Stored;
use runtime::output::OutputFile;
use runtime::{Config, System};
use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

const NAME: &str = "rejoin";

/// The keys of a blank store. Nothing without the file, or if the other monitors are no majority.
pub fn blank_keys(folder: &Path, config: &Config) -> anyhow::Result<Option<Stored>> {
    let path = folder.join(NAME);
    let name = || path.display().to_string();
    let bytes = match fs::read(&path) {
        Err(e) if e.kind() == ErrorKind::NotFound => return Ok(None),
        read => Bytes::from(read.with_context(name)?),
    };

    let rejoin: Rejoin = denc::from_bytes(&bytes).with_context(name)?;
    if rejoin.monmap.mons.len() < 3 {
        return Ok(None);
    }

    rejoin.blank_keys(core_config(config), &System).map(Some).map_err(anyhow::Error::msg)
}

/// Keeps the file current while a monitor runs.
pub struct RejoinFile {
    path: PathBuf,
    written: Bytes,
}

impl RejoinFile {
    pub fn new(folder: &Path) -> RejoinFile {
        let path = folder.join(NAME);
        RejoinFile { written: fs::read(&path).unwrap_or_default().into(), path }
    }

    /// The monitor can serve without the file, so a failure is only logged.
    pub fn follow(&mut self, core: &MonCore) {
        let Some(rejoin) = Rejoin::of(core.view()) else { return };
        let content = denc::to_bytes(&rejoin, Features::ALL);
        if content == self.written {
            return;
        }

        self.written = content;
        if let Err(e) = self.write() {
            tracing::warn!("cannot write {}: {e}", self.path.display());
        }
    }

    fn write(&self) -> io::Result<()> {
        let mut file = OutputFile::staged(&self.path, 0o600)?;
        file.write_all(&self.written)?;
        file.commit()
    }
}
