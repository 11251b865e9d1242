//! [`Saved`]: a copy of the host's tables in a file. A thread writes it, so that no change waits for the
//! whole.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// After a write, changes gather this long.
const PAUSE: Duration = Duration::from_millis(500);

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

fn write(path: &Path, changes: &Mutex<u64>, (number, text): Job) -> io::Result<()> {
    let new = path.with_extension("new");
    let mut file = File::create(&new)?;
    file.write_all(text().as_bytes())?;
    file.sync_all()?;
    let latest = changes.lock().unwrap_or_else(PoisonError::into_inner);
    if *latest == number { fs::rename(new, path) } else { fs::remove_file(new) }
}

fn serve(path: &Path, changes: &Mutex<u64>, queue: &Receiver<Job>) {
    let mut due = Instant::now();
    while let Ok(mut job) = queue.recv() {
        while let Ok(newer) = queue.recv_timeout(due.saturating_duration_since(Instant::now())) {
            job = newer;
        }
        if let Err(e) = write(path, changes, job) {
            tracing::warn!("the filters are not saved in {}: {e}", path.display());
        }
        due = Instant::now() + PAUSE;
    }
}
