//! [`AccessLog`]: a line for each request. A thread of its own writes them, so a slow disk stops no request.

use anyhow::Context;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const PERIOD: Duration = Duration::from_millis(250);
/// Further lines are counted, and dropped.
const WAITING_BYTES_MAX: usize = 16 << 20;

#[derive(Default)]
struct Waiting {
    lines: String,
    dropped: u64,
}

pub struct AccessLog {
    path: PathBuf,
    waiting: Mutex<Waiting>,
}

impl AccessLog {
    pub fn start(path: &Path) -> anyhow::Result<Arc<AccessLog>> {
        let log = Arc::new(AccessLog { path: path.to_owned(), waiting: Mutex::default() });
        log.append("").with_context(|| format!("cannot write {}", path.display()))?;

        let writer = log.clone();
        std::thread::Builder::new().name("access-log".into()).spawn(move || {
            loop {
                std::thread::sleep(PERIOD);
                writer.flush();
            }
        })?;
        Ok(log)
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn add(&self, line: &str) {
        let mut waiting = self.waiting();
        if waiting.lines.len() < WAITING_BYTES_MAX {
            waiting.lines.extend([line, "\n"])
        } else {
            waiting.dropped += 1
        }
    }

    /// Opens the file each time, so that it can be rotated without a signal.
    fn append(&self, lines: &str) -> io::Result<()> {
        match self.path == Path::new("-") {
            true => io::stdout().write_all(lines.as_bytes()),
            false => OpenOptions::new()
                .create(true)
                .append(true)
                .mode(0o600)
                .open(&self.path)?
                .write_all(lines.as_bytes()),
        }
    }

    pub fn flush(&self) {
        let Waiting { lines, dropped } = std::mem::take(&mut *self.waiting());
        if dropped > 0 {
            tracing::warn!("the access log's disk is too slow: {dropped} lines are lost");
        }

        if !lines.is_empty()
            && let Err(e) = self.append(&lines)
        {
            tracing::warn!("the access log loses lines: {e}");
        }
    }
}
