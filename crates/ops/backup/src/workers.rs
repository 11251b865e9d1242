//! Hashing, compression and encryption of chunks, off the thread that serves the job's connections.
//!
//! Only as many chunks are worked on as there are processors, in the order of their arrival. If all shared
//! the processors, they would end together, and the processors would idle while all wait for the store.

use std::num::NonZeroUsize;
use std::sync::LazyLock;
use std::thread::available_parallelism;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, spawn_blocking};

static PROCESSORS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(available_parallelism().map_or(1, NonZeroUsize::get)));

/// Runs work that only computes.
pub(crate) fn compute<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    // The worker waits for its turn itself: a caller that is not polled must not hold a processor.
    spawn_blocking(move || {
        let _processor = Handle::current().block_on(PROCESSORS.acquire());
        work()
    })
}
