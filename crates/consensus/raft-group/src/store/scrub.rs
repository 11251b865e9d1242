//! [`Scrubber`]: verifies a store and computes its state's checksum, while the writer goes on.

use super::pages::Pages;
use super::{KV, sum};
use redb::ReadTransaction;
use replica::Checked;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::JoinHandle;

/// A scrub in a thread of its own. Dropping it cancels the scrub.
pub(super) struct Scrubber {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

/// The result for the state in `t`; nothing if the scrub was cancelled.
fn check(pages: &Pages, t: &ReadTransaction, stop: &AtomicBool) -> Option<Checked> {
    // The pages come first: after redb has read a bad one, the member can only stop.
    if let Err(damage) = pages.verify(stop) {
        return Some(Err(damage));
    }

    let summed = t.open_table(KV).map_err(anyhow::Error::from).and_then(|table| sum(&table, stop));
    summed.map_err(|e| format!("{e:#}")).transpose()
}

impl Scrubber {
    pub fn start(
        pages: Arc<Pages>,
        t: ReadTransaction,
        done: impl FnOnce(Checked) + Send + 'static,
    ) -> std::io::Result<Scrubber> {
        let stop = Arc::new(AtomicBool::new(false));
        let is_stopped = stop.clone();
        let thread =
            std::thread::Builder::new().name("scrub".into()).stack_size(512 << 10).spawn(move || {
                if let Some(checked) = check(&pages, &t, &is_stopped) {
                    done(checked);
                }
            })?;

        Ok(Scrubber { stop, thread: Some(thread) })
    }
}

impl Drop for Scrubber {
    fn drop(&mut self) {
        self.stop.store(true, Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
