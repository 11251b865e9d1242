//! [`AuditLog`]: the files that tell who logged in, and who changed what, through this member.

use anyhow::Context;
use cloud_core::audit::{AuditEntry, LoginEntry, LoginLines};
use runtime::System;
use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// One line of JSON for each request. Logins are far more than changes, and would hide them.
pub struct AuditLog {
    changes: LogFile,
    logins: LogFile,
    login_lines: RefCell<LoginLines>,
}

struct LogFile {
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

/// The same for a login.
pub struct PendingLogin<'a> {
    pub log: &'a AuditLog,
    pub entry: LoginEntry,
}

impl Drop for PendingLogin<'_> {
    fn drop(&mut self) {
        if let Some(line) = self.log.login_lines.borrow_mut().line(System::now(), &mut self.entry) {
            self.log.logins.write(&line);
        }
    }
}

fn open(path: &Path) -> anyhow::Result<File> {
    let file = File::options().append(true).create(true).mode(0o600).open(path);
    file.with_context(|| format!("cannot open {}", path.display()))
}

impl LogFile {
    fn open(path: PathBuf) -> anyhow::Result<LogFile> {
        Ok(LogFile { file: open(&path)?.into(), path, is_failing: Cell::new(false) })
    }

    fn write(&self, line: &str) {
        let written = self.file.borrow_mut().write_all(line.as_bytes());
        if let (false, Err(e)) = (self.is_failing.replace(written.is_err()), written) {
            tracing::error!("requests are not recorded in {}: {e}", self.path.display());
        }
    }

    fn reopen(&self) {
        match open(&self.path) {
            Ok(file) => drop(self.file.replace(file)),
            Err(e) => tracing::error!("{e:#}"),
        }
    }
}

impl AuditLog {
    /// Beside the daemon's log, so that it is rotated with that; else in the cloud's folder.
    pub fn open(dir: &Path, log_file: &Path) -> anyhow::Result<AuditLog> {
        let is_beside = log_file.is_file() && !log_file.starts_with("/dev") && !log_file.starts_with("/proc");
        let path = if is_beside { log_file.to_owned() } else { dir.join("cloud.log") };
        Ok(AuditLog {
            changes: LogFile::open(path.with_extension("audit.log"))?,
            logins: LogFile::open(path.with_extension("logins.log"))?,
            login_lines: RefCell::default(),
        })
    }

    /// Appends the line of a change.
    pub fn write(&self, line: &str) {
        self.changes.write(line);
    }

    /// The whole lines in the last bytes of the changes. The file is read on another thread.
    pub fn tail(&self, bytes: u64) -> impl Future<Output = std::io::Result<String>> + use<> {
        let path = self.changes.path.clone();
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

    /// Opens the files anew, under their names.
    pub fn reopen(&self) {
        self.changes.reopen();
        self.logins.reopen();
    }
}
