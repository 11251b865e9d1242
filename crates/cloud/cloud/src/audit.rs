//! [`AuditLog`]: the files that tell who logged in, and who changed what, through this member.

use anyhow::Context;
use cloud_core::audit::{AuditEntry, LoginEntry, LoginLines};
use runtime::System;
use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

/// One line of JSON for each request. Logins are far more than changes, and would hide them.
pub struct AuditLog {
    changes: LogFile,
    logins: LogFile,
    login_lines: RefCell<LoginLines>,
}

struct LogFile {
    path: PathBuf,
    file: RefCell<Arc<File>>,
    /// The lines that were written, and how many of them are durable.
    written: watch::Sender<u64>,
    synced: watch::Sender<u64>,
    /// The last write failed, and the daemon's log has said so.
    is_failing: Cell<bool>,
}

/// A request in flight. Its line is written when this is dropped, also if the client has left.
pub struct Pending<'a> {
    pub log: &'a AuditLog,
    pub entry: AuditEntry,
}

impl Pending<'_> {
    /// Writes the line, and waits until it is durable.
    pub async fn finish(self) {
        let log = self.log;
        drop(self);
        log.changes.wait_until_synced().await;
    }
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

impl PendingLogin<'_> {
    pub async fn finish(self) {
        let log = self.log;
        drop(self);
        log.logins.wait_until_synced().await;
    }
}

impl Drop for PendingLogin<'_> {
    fn drop(&mut self) {
        if let Some(line) = self.log.login_lines.borrow_mut().line(System::now(), &mut self.entry) {
            self.log.logins.write(&line);
        }
    }
}

fn open(path: &Path) -> anyhow::Result<Arc<File>> {
    let file = File::options().append(true).create(true).mode(0o600).open(path);
    let file = file.with_context(|| format!("cannot open {}", path.display()))?;

    // The folder may be one that this user can only write to.
    if let Some(folder) = path.parent().and_then(|folder| File::open(folder).ok()) {
        folder.sync_all().with_context(|| format!("cannot sync the folder of {}", path.display()))?;
    }
    Ok(Arc::new(file))
}

impl LogFile {
    fn open(path: PathBuf) -> anyhow::Result<LogFile> {
        let (written, synced, is_failing) = Default::default();
        Ok(LogFile { file: open(&path)?.into(), path, written, synced, is_failing })
    }

    fn write(&self, line: &str) {
        let written = self.file.borrow().as_ref().write_all(line.as_bytes());
        if let (false, Err(e)) = (self.is_failing.replace(written.is_err()), written) {
            tracing::error!("requests are not recorded in {}: {e}", self.path.display());
        }
        self.written.send_modify(|lines| *lines += 1);
    }

    /// One sync serves all lines that were written during the last.
    async fn keep_synced(&self) {
        let mut written = self.written.subscribe();
        written.mark_changed();
        while written.changed().await.is_ok() {
            let lines = *written.borrow_and_update();
            let file = self.file.borrow().clone();
            if let Ok(Err(e)) = spawn_blocking(move || file.sync_data()).await {
                tracing::error!("cannot sync {}: {e}", self.path.display());
            }
            self.synced.send_replace(lines);
        }
    }

    async fn wait_until_synced(&self) {
        let lines = *self.written.borrow();
        let _ = self.synced.subscribe().wait_for(|synced| *synced >= lines).await;
    }

    fn reopen(&self) {
        let synced = open(&self.path).and_then(|file| Ok(self.file.replace(file).sync_data()?));
        if let Err(e) = synced {
            tracing::error!("{e:#}");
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

    /// Syncs each line as soon as it is written. Never ends.
    pub async fn keep_synced(self: Rc<AuditLog>) {
        tokio::join!(self.changes.keep_synced(), self.logins.keep_synced());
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
        async { spawn_blocking(read).await? }
    }

    /// Opens the files anew, under their names.
    pub fn reopen(&self) {
        self.changes.reopen();
        self.logins.reopen();
    }
}
