//! [`Saved`]: a copy of the host's tables in a file. A thread writes it, so that no change waits for the
//! whole.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// After a write, changes gather this long.
const PAUSE: Duration = Duration::from_millis(500);
/// A failed write is repeated after this time.
const RETRY: Duration = Duration::from_secs(5);

/// Makes the file's text. The number counts the changes.
type Job = (u64, Box<dyn FnOnce() -> String + Send>);

/// The file is whole and current, or absent: an outdated copy would bring removed rules back.
#[derive(Debug)]
pub struct Saved {
    path: PathBuf,
    changes: Arc<Mutex<u64>>,
    writer: Option<(Sender<Job>, JoinHandle<()>)>,
}

impl Saved {
    pub fn new(path: PathBuf) -> io::Result<Saved> {
        let (jobs, queue) = mpsc::channel();
        let changes = Arc::<Mutex<u64>>::default();
        let file = path.clone();
        let latest = changes.clone();
        let thread =
            thread::Builder::new().name("saver".to_owned()).spawn(move || serve(&file, &latest, &queue))?;
        Ok(Saved { path, changes, writer: Some((jobs, thread)) })
    }

    /// The tables have changed.
    pub fn replace(&self, text: impl FnOnce() -> String + Send + 'static) {
        let mut changes = self.changes.lock().unwrap_or_else(PoisonError::into_inner);
        *changes += 1;
        let _ = fs::remove_file(&self.path);
        if let Some((jobs, _)) = &self.writer {
            let _ = jobs.send((*changes, Box::new(text)));
        }
    }
}

/// Waits for the last write.
impl Drop for Saved {
    fn drop(&mut self) {
        if let Some((jobs, thread)) = self.writer.take() {
            drop(jobs);
            let _ = thread.join();
        }
    }
}

fn write(path: &Path, changes: &Mutex<u64>, number: u64, text: &str) -> io::Result<()> {
    let new = path.with_extension("new");
    let mut file = File::create(&new)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    let latest = changes.lock().unwrap_or_else(PoisonError::into_inner);
    if *latest == number { fs::rename(new, path) } else { fs::remove_file(new) }
}

/// Tries until the file is written, or the queue is closed. Returns a newer job if one comes first.
fn save(path: &Path, changes: &Mutex<u64>, queue: &Receiver<Job>, (number, text): Job) -> Option<Job> {
    let text = text();
    let error = write(path, changes, number, &text).err()?;
    tracing::warn!("the filters are not yet saved in {}: {error}", path.display());

    loop {
        match queue.recv_timeout(RETRY) {
            Ok(newer) => return Some(newer),
            Err(reason) => {
                let is_written = write(path, changes, number, &text).is_ok();
                if is_written || reason == RecvTimeoutError::Disconnected {
                    return None;
                }
            }
        }
    }
}

fn serve(path: &Path, changes: &Mutex<u64>, queue: &Receiver<Job>) {
    let mut due = Instant::now();
    let mut next = queue.recv().ok();
    while let Some(mut job) = next {
        while let Ok(newer) = queue.recv_timeout(due.saturating_duration_since(Instant::now())) {
            job = newer;
        }

        let newer = save(path, changes, queue, job);
        due = Instant::now() + PAUSE;
        next = newer.or_else(|| queue.recv().ok());
    }
}
