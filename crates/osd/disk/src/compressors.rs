//! [`Compressors`]: the threads that compress long writes. A store that compresses nothing starts none.

use crate::lane::{Ended, Ending};
use std::num::NonZero;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use store_core::CompressionJob;

/// A host has many OSDs, and each has threads of its own.
const THREADS_MAX: usize = 4;

/// Its threads end when it is dropped, and they have run out of jobs.
pub struct Compressors {
    queue: Option<Sender<CompressionJob>>,
    ended: Arc<Ended>,
}

impl Compressors {
    pub fn new(ended: Arc<Ended>) -> Compressors {
        Compressors { queue: None, ended }
    }

    /// The result comes as an [`Ending`].
    pub fn start(&mut self, job: CompressionJob) {
        let queue = self.queue.get_or_insert_with(|| start_threads(&self.ended));

        // Without any thread the queue is closed, and the caller does the work.
        if let Err(refused) = queue.send(job) {
            self.ended.push(Ending::Compression(refused.0.run()));
        }
    }
}

fn start_threads(ended: &Arc<Ended>) -> Sender<CompressionJob> {
    let (queue, jobs) = channel();
    let jobs = Arc::new(Mutex::new(jobs));
    let processors = std::thread::available_parallelism().map_or(1, NonZero::get);

    for _ in 0..processors.min(THREADS_MAX) {
        let jobs = jobs.clone();
        let ended = ended.clone();
        let thread = std::thread::Builder::new().name("store-compress".into());
        if let Err(error) = thread.spawn(move || work(&jobs, &ended)) {
            tracing::warn!("cannot start a thread for compression: {error}");
        }
    }
    queue
}

fn work(jobs: &Mutex<Receiver<CompressionJob>>, ended: &Ended) {
    // The lock is released before the job runs.
    let next_job = || jobs.lock().unwrap_or_else(PoisonError::into_inner).recv();
    while let Ok(job) = next_job() {
        ended.push(Ending::Compression(job.run()));
    }
}
