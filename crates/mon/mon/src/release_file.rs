//! The file `min_mon_release` in a monitor's folder. As with Ceph, it tells tools and operators the release
//! of the monitor map without opening the store.

use std::fs;
use std::path::Path;

const NAME: &str = "min_mon_release";

pub fn write(folder: &Path, release: u8) -> anyhow::Result<()> {
    let path = folder.join(NAME);
    let text = format!("{release}\n");
    if fs::read_to_string(&path).is_ok_and(|old| old == text) {
        return Ok(());
    }
    runtime::write_secret(&path, &text)
}

/// Keeps the file current while a monitor runs.
pub struct ReleaseFile<'a> {
    folder: &'a Path,
    written: Option<u8>,
}

impl<'a> ReleaseFile<'a> {
    pub fn new(folder: &'a Path) -> Self {
        ReleaseFile { folder, written: None }
    }

    /// The monitor does not read the file, so a failure is only logged.
    pub fn follow(&mut self, release: u8) {
        if self.written.replace(release) != Some(release)
            && let Err(e) = write(self.folder, release)
        {
            tracing::warn!("{e:#}");
        }
    }
}
