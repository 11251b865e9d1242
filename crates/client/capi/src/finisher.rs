//! [`Finisher`]: a thread that calls a program back, one call after the other.
//!
//! Programs may block in their callbacks, also on other calls of the library. So no callback runs on the
//! client's thread, which has to go on. The thread begins with the first callback.

use std::sync::mpsc::{Sender, channel};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};

/// A callback.
type Job = Box<dyn FnOnce() + Send>;

pub struct Finisher {
    name: &'static str,
    running: Mutex<Option<(Sender<Job>, JoinHandle<()>)>>,
}

impl Finisher {
    /// One without a thread yet; the name is the thread's.
    pub const fn new(name: &'static str) -> Finisher {
        Finisher { name, running: Mutex::new(None) }
    }

    fn running(&self) -> MutexGuard<'_, Option<(Sender<Job>, JoinHandle<()>)>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs it behind those that wait.
    pub fn run(&self, job: impl FnOnce() + Send + 'static) {
        let mut running = self.running();
        if running.is_none() {
            let (jobs, work) = channel::<Job>();
            let main = move || work.into_iter().for_each(|job| job());
            match thread::Builder::new().name(self.name.into()).spawn(main) {
                Ok(thread) => *running = Some((jobs, thread)),
                Err(e) => eprintln!("{}: no thread for callbacks: {e}", self.name),
            }
        }

        if let Some((jobs, _)) = &*running {
            // (The thread takes jobs until we drop the sender.)
            drop(jobs.send(Box::new(job)));
        }
    }

    /// Waits for all that wait now. In a callback that would never end, so it returns at once.
    pub fn flush(&self) {
        let (done, is_done) = channel();
        match &*self.running() {
            Some((jobs, thread)) if thread.thread().id() != thread::current().id() => {
                drop(jobs.send(Box::new(move || {
                    let _ = done.send(());
                })));
            }
            _ => return,
        }

        let _ = is_done.recv();
    }
}

impl Drop for Finisher {
    fn drop(&mut self) {
        let running = self.running.get_mut().unwrap_or_else(PoisonError::into_inner).take();
        if let Some((jobs, thread)) = running {
            drop(jobs);
            // The last user may go in a callback. The thread ends by itself then.
            if thread.thread().id() != thread::current().id() {
                drop(thread.join());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn callbacks_run_in_order_and_may_use_the_finisher() {
        let finisher = Arc::new(Finisher::new("test"));
        let calls = Arc::new(Mutex::new(Vec::new()));
        for i in 0..3 {
            let inner = finisher.clone();
            let calls = calls.clone();
            finisher.run(move || {
                inner.flush();
                calls.lock().unwrap().push(i);
            });
        }

        finisher.flush();
        assert_eq!(*calls.lock().unwrap(), [0, 1, 2]);
    }
}
