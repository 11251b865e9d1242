//! [`AuditLog`]: the file that tells who changed what through this member.

use anyhow::Context;
use cloud_core::audit::AuditEntry;
use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// One line of JSON for each request.
pub struct AuditLog {
    path: PathBuf,
    file: RefCell<File>,
    /// The last write failed, and the daemon's log has said so.
    is_failing: Cell<bool>,
}

/// A request in flight. Its line is written when this is dropped, also if the client has left.
pub struct Pending<'a> {
    pub log: &'a AuditLog,
    pub entry: AuditEntry,
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        if let Some(line) = self.entry.line() {
            self.log.write(&line);
        }
    }
}

fn open(path: &Path) -> anyhow::Result<File> {
    let file = File::options().append(true).create(true).mode(0o600).open(path);
    file.with_context(|| format!("cannot open {}", path.display()))
}

impl AuditLog {
    /// Beside the daemon's log, so that it is rotated with that; else in the cloud's folder.
    pub fn open(dir: &Path, log_file: &Path) -> anyhow::Result<AuditLog> {
        let is_beside = log_file.is_file() && !log_file.starts_with("/dev") && !log_file.starts_with("/proc");
        let path =
            if is_beside { log_file.to_owned() } else { dir.join("cloud.log") }.with_extension("audit.log");
        Ok(AuditLog { file: open(&path)?.into(), path, is_failing: Cell::new(false) })
    }

    /// Appends a line.
    pub fn write(&self, line: &str) {
        let written = self.file.borrow_mut().write_all(line.as_bytes());
        if let (false, Err(e)) = (self.is_failing.replace(written.is_err()), written) {
            tracing::error!("changes are not recorded in {}: {e}", self.path.display());
        }
    }

    /// The whole lines in the file's last bytes. The file is read on another thread.
    pub fn tail(&self, bytes: u64) -> impl Future<Output = std::io::Result<String>> + use<> {
        let path = self.path.clone();
        let read = move || {
            let mut file = File::open(path)?;
            let mut tail = Vec::new();
            let start = file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(bytes)))?;
            file.take(bytes).read_to_end(&mut tail)?;
            let tail = String::from_utf8_lossy(&tail);
            Ok(if start == 0 { &tail } else { tail.split_once('\n').unwrap_or_default().1 }.to_owned())
        };
        async { tokio::task::spawn_blocking(read).await? }
    }

    /// Opens the file anew, under its name.
    pub fn reopen(&self) {
        match open(&self.path) {
            Ok(file) => drop(self.file.replace(file)),
            Err(e) => tracing::error!("{e:#}"),
        }
    }
}
