//! A lane: one thread that runs batches in order and reports them.

use crate::writer::Writer;
use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use store_core::{CompressionDone, IoBatch, IoDone, ReadDone};

/// Called, from another thread, when a batch or a read has ended.
pub type WakeHook = Arc<dyn Fn() + Send + Sync>;

/// The end of a batch or a read, and how long it took; or the end of a compression.
pub enum Ending {
    Batch { done: IoDone, lane: store_core::Lane, took: Duration },
    Read { done: ReadDone, took: Duration },
    Compression(CompressionDone),
}

/// Endings that the owner has not taken yet.
pub struct Ended {
    list: Mutex<List>,
    any: Condvar,
    wake: WakeHook,
}

#[derive(Default)]
struct List {
    done: Vec<Ending>,
    /// Threads in [`Ended::wait`]: to notify nobody costs a system call, too.
    waiters: usize,
}

impl Ended {
    /// `wake` is called for the first ending after each [`Ended::take`].
    pub fn new(wake: WakeHook) -> Ended {
        Ended { list: Mutex::default(), any: Condvar::new(), wake }
    }

    fn lock(&self) -> MutexGuard<'_, List> {
        self.list.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds one, and tells the owner.
    pub fn push(&self, done: Ending) {
        let mut list = self.lock();
        list.done.push(done);
        if list.waiters > 0 {
            self.any.notify_all();
        }

        let is_first = list.done.len() == 1;
        drop(list);
        if is_first {
            (self.wake)();
        }
    }

    /// Takes them all.
    pub fn take(&self) -> Vec<Ending> {
        std::mem::take(&mut self.lock().done)
    }

    /// Waits until there is one, at most this long.
    pub fn wait(&self, at_most: Duration) {
        let mut list = self.lock();
        if list.done.is_empty() {
            list.waiters += 1;
            let woken = self.any.wait_timeout(list, at_most);
            let (mut list, _) = woken.unwrap_or_else(PoisonError::into_inner);
            list.waiters -= 1;
        }
    }
}

/// One thread with its queue. Dropping it lets the thread end after what it was given.
pub struct Lane {
    queue: Option<Sender<IoBatch>>,
    thread: Option<JoinHandle<()>>,
}

impl Lane {
    /// Starts the thread.
    pub fn start(name: &str, writer: Writer, ended: Arc<Ended>) -> io::Result<Lane> {
        let (queue, batches) = channel();
        let thread =
            std::thread::Builder::new().name(name.into()).spawn(move || run(&batches, writer, &ended))?;
        Ok(Lane { queue: Some(queue), thread: Some(thread) })
    }

    /// Hands a batch over. Never blocks: the core has one batch a lane in flight.
    pub fn send(&self, batch: IoBatch) {
        // The thread ends only after the queue is dropped, or by a panic that `join` shows.
        let _ = self.queue.as_ref().map(|q| q.send(batch));
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        self.queue = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn run(batches: &Receiver<IoBatch>, mut writer: Writer, ended: &Ended) {
    while let Ok(batch) = batches.recv() {
        let start = Instant::now();
        let result = writer.run(&batch);
        let took = start.elapsed();
        let id = batch.id;
        let lane = batch.lane;

        // Payloads are given back here, not on the owner's thread.
        drop(batch);
        let failed = result.is_err();
        ended.push(Ending::Batch { done: IoDone { id, result }, lane, took });
        if failed {
            // Nothing more is written after a failure: what is still queued is dropped with the channel.
            break;
        }
    }
}
