//! [`Client`]: what a `rados_t` leads to. First only a configuration, then a connection, too.

use crate::ffi::at_exit;
use crate::finisher::Finisher;
use crate::rados::state::{Reporter, Watches};
use rados::{Cluster, Conf, Errno, Local};
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;
use tokio::sync::oneshot;

pub struct Client {
    conf: Conf,
    is_connecting: AtomicBool,
    cluster: OnceLock<Cluster>,
    /// Calls back when asynchronous calls are complete.
    pub finisher: Finisher,
    /// Calls back for notifies and log entries. On a thread of its own: the other's callbacks may notify.
    pub watcher: Finisher,
    pub(super) watches: Watches,
    /// Dropped when nobody wants the cluster's log any more.
    log: Mutex<Option<oneshot::Sender<()>>>,
    pub(super) reporter: Reporter,
}

impl Client {
    /// One that is not connected.
    pub fn new(conf: Conf) -> Client {
        Client {
            conf,
            is_connecting: AtomicBool::new(false),
            cluster: OnceLock::new(),
            finisher: Finisher::new("rados-finisher"),
            watcher: Finisher::new("rados-watcher"),
            watches: Watches::default(),
            log: Mutex::default(),
            reporter: Reporter::default(),
        }
    }

    /// The configuration. While the client is connected, what the monitors say is in it.
    pub fn conf(&self) -> &Conf {
        &self.conf
    }

    /// The time that an option gives in seconds; `None` for 0.
    pub fn limit(&self, option: &str) -> Option<Duration> {
        let seconds = self.conf().get(option)?.trim().parse::<f64>().ok()?;
        Duration::try_from_secs_f64(seconds).ok().filter(|t| !t.is_zero())
    }

    /// Logs in.
    pub fn connect(&self) -> Result<(), Errno> {
        if self.cluster.get().is_some() {
            return Err(Errno::EISCONN);
        }
        if self.is_connecting.swap(true, Ordering::AcqRel) {
            return Err(Errno::EINPROGRESS);
        }

        // Many programs end without shutting down. The admin socket's file shall not outlast them.
        at_exit(runtime::asok::remove_files);

        // (The log says why it failed.)
        let cluster = Cluster::connect_blocking(self.conf.clone()).map_err(|e| e.errno());
        let done = cluster.map(|c| drop(self.cluster.set(c)));
        self.is_connecting.store(false, Ordering::Release);
        done
    }

    /// The connection. ENOTCONN without one.
    pub fn cluster(&self) -> Result<&Cluster, Errno> {
        self.cluster.get().ok_or(Errno::ENOTCONN)
    }

    /// Runs async code on the client's thread, and waits for it.
    pub fn run<T, F>(&self, work: impl FnOnce(Local) -> F + Send + 'static) -> Result<T, Errno>
    where
        T: Send + 'static,
        F: Future<Output = T> + 'static,
    {
        self.cluster()?.run_blocking(work).ok_or(Errno::ESHUTDOWN)
    }

    /// The same for requests to the monitors: for `rados_mon_op_timeout` at most.
    pub fn call_monitors<T, F>(&self, work: impl FnOnce(Local) -> F + Send + 'static) -> Result<T, Errno>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Errno>> + 'static,
    {
        let limit = self.limit("rados_mon_op_timeout").unwrap_or(Duration::MAX);
        let limited = move |local| {
            let work = work(local);
            async move { tokio::time::timeout(limit, work).await.unwrap_or(Err(Errno::ETIMEDOUT)) }
        };
        self.run(limited)?
    }

    /// Stops whoever follows the log, and keeps the handle of the next one.
    pub fn follow_log(&self, next: Option<oneshot::Sender<()>>) {
        *self.log.lock().unwrap_or_else(PoisonError::into_inner) = next;
    }

    /// Ends the connection, when all callbacks have run.
    pub fn shutdown(self: &Arc<Client>) {
        if self.cluster().is_ok_and(Cluster::is_forked) {
            // The program's child has none of the threads. What they held stays as it is.
            return std::mem::forget(self.clone());
        }

        if let Ok(cluster) = self.cluster() {
            self.leave_service();
            self.flush_watches();
            cluster.shutdown();
        }

        self.finisher.flush();
        self.watcher.flush();
    }
}
