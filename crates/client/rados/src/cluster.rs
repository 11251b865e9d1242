//! [`Cluster`]: a client on a thread of its own, for use from any thread and any async runtime.

use crate::conf::Conf;
use crate::local::{ConnectError, Facts, Local, ended};
use bytes::Bytes;
use messages::Message;
use rados_core::{Answer, Ask, AskId, Object, Pool, Rados, Watched};
use runtime::{Log, System};
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use types::osdmap::OsdMap;
use types::{AddrVec, Epoch, Errno, Utime};

/// Work for the client's thread.
type Job = Box<dyn FnOnce(&Local) + Send>;

/// Jobs that are done before what they sent leaves.
const BATCH: usize = 256;

struct Handle {
    /// None once it is to end.
    jobs: Mutex<Option<mpsc::UnboundedSender<Job>>>,
    facts: Arc<Facts>,
    thread: Mutex<Option<JoinHandle<()>>>,
    process: u32,
}

impl Handle {
    /// True in a child that the program forked: it has this handle, but not the thread behind it.
    fn is_forked(&self) -> bool {
        std::process::id() != self.process
    }

    fn end(&self) {
        if self.is_forked() {
            if let (Ok(mut jobs), Ok(mut thread)) = (self.jobs.try_lock(), self.thread.try_lock()) {
                std::mem::forget((jobs.take(), thread.take()));
            }
            return;
        }
        *self.jobs.lock().unwrap_or_else(PoisonError::into_inner) = None;

        // The last handle may be dropped by the thread itself, in an answer. It ends by itself then.
        let thread = self.thread.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(t) = thread.filter(|t| t.thread().id() != std::thread::current().id()) {
            // (A panic there was printed there.)
            drop(t.join());
        }
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.end();
    }
}

/// Gives an answer to whoever wants it. It is ESHUTDOWN when the request is dropped before.
struct Reply<F: FnOnce(Answer)>(Option<F>);

impl<F: FnOnce(Answer)> Reply<F> {
    fn give(mut self, answer: Answer) {
        if let Some(then) = self.0.take() {
            then(answer);
        }
    }
}

impl<F: FnOnce(Answer)> Drop for Reply<F> {
    fn drop(&mut self) {
        if let Some(then) = self.0.take() {
            then(ended());
        }
    }
}

/// A client on its own thread, for use from any thread. Cloning clones the handle; the connection ends with
/// the last one.
#[derive(Clone)]
pub struct Cluster(Arc<Handle>);

impl Cluster {
    /// Logs in, and waits for the cluster's map.
    pub async fn connect(conf: Conf) -> Result<Cluster, ConnectError> {
        let (ready, is_ready) = oneshot::channel();
        let cluster = Cluster::start(conf, move |r| drop(ready.send(r)))?;
        match is_ready.await {
            Ok(Ok(())) => Ok(cluster),
            Ok(Err(e)) => Err(e),
            Err(_) => Err(ConnectError::Thread(std::io::Error::other("it ended"))),
        }
    }

    /// The same for a thread that may wait.
    pub fn connect_blocking(conf: Conf) -> Result<Cluster, ConnectError> {
        let (ready, is_ready) = std::sync::mpsc::channel();
        let cluster = Cluster::start(conf, move |r| drop(ready.send(r)))?;
        is_ready.recv().unwrap_or_else(|e| Err(ConnectError::Thread(std::io::Error::other(e))))?;
        Ok(cluster)
    }

    fn start(
        conf: Conf,
        ready: impl FnOnce(Result<(), ConnectError>) + Send + 'static,
    ) -> Result<Cluster, ConnectError> {
        let (jobs, work) = mpsc::unbounded_channel();
        let facts: Arc<Facts> = Arc::default();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(ConnectError::Thread)?;
        let of_thread = facts.clone();
        let main = move || {
            let logging = Log::on_this_thread(&conf.config());
            let log = logging.as_ref().map(|l| l.log.clone());
            let tasks = tokio::task::LocalSet::new();
            tasks.block_on(&runtime, serve(conf, log, of_thread, work, ready));
        };

        let thread = std::thread::Builder::new().name("rados".into()).spawn(main);
        let thread = Mutex::new(Some(thread.map_err(ConnectError::Thread)?));
        Ok(Cluster(Arc::new(Handle {
            jobs: Mutex::new(Some(jobs)),
            facts,
            thread,
            process: std::process::id(),
        })))
    }

    /// Does something on the client's thread. It must not block.
    pub fn post(&self, job: impl FnOnce(&Local) + Send + 'static) {
        let jobs = self.0.jobs.lock().unwrap_or_else(PoisonError::into_inner);
        let left: Option<Job> = match &*jobs {
            // (After a panic there nobody takes it.)
            Some(jobs) => jobs.send(Box::new(job)).err().map(|e| e.0),
            None => Some(Box::new(job)),
        };

        // The caller learns of it by the loss of the answer, and may retry.
        drop(jobs);
        drop(left);
    }

    /// Runs async code on the client's thread: several requests one after the other cost no change of threads
    /// there. They begin at once, whether or not the answer is awaited. `None` when the client ends before.
    pub fn run<T, F, W>(&self, work: W) -> impl Future<Output = Option<T>> + Send + use<T, F, W>
    where
        W: FnOnce(Local) -> F + Send + 'static,
        T: Send + 'static,
        F: Future<Output = T> + 'static,
    {
        let (to, from) = oneshot::channel();
        self.post(move |local| {
            let work = work(local.clone());
            tokio::task::spawn_local(async move { drop(to.send(work.await)) });
        });
        async move { from.await.ok() }
    }

    /// The same for a thread that may wait.
    pub fn run_blocking<T, F>(&self, work: impl FnOnce(Local) -> F + Send + 'static) -> Option<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + 'static,
    {
        if self.is_forked() {
            return None;
        }

        let (to, from) = std::sync::mpsc::channel();
        self.post(move |local| {
            let work = work(local.clone());
            tokio::task::spawn_local(async move { drop(to.send(work.await)) });
        });
        from.recv().ok()
    }

    /// Sends a request on an object. `then` gets the answer on the client's thread and must not block. It is
    /// called in any case: with ESHUTDOWN when the request is cancelled or the client ends.
    pub fn ask_then(&self, id: AskId, request: Ask, then: impl FnOnce(Answer) + Send + 'static) {
        let reply = Reply(Some(then));
        self.post(move |local| local.ask_then(id, request, |answer| reply.give(answer)));
    }

    /// Sends a request on an object, for a thread that may wait.
    pub fn ask_blocking(&self, request: Ask) -> Answer {
        if self.is_forked() {
            return ended();
        }
        let (to, from) = std::sync::mpsc::sync_channel(1);
        self.ask_then(self.ask_id(), request, move |answer| drop(to.send(answer)));
        from.recv().unwrap_or_else(|_| ended())
    }

    /// True in a child that the program forked. The connection is its parent's: nothing is ever answered.
    pub fn is_forked(&self) -> bool {
        self.0.is_forked()
    }

    /// Ends the connection although there may be other handles. Their requests answer ESHUTDOWN.
    pub fn shutdown(&self) {
        self.0.end();
    }

    /// A pool by its name. ENOENT when there is none.
    pub async fn pool(&self, name: &str) -> Result<Pool<Cluster>, Errno> {
        Pool::open(self.clone(), name).await
    }

    /// True on the client's thread. Whoever waits for the client there waits for ever.
    pub fn is_this_thread(&self) -> bool {
        let thread = self.0.thread.lock().unwrap_or_else(PoisonError::into_inner);
        thread.as_ref().is_some_and(|t| t.thread().id() == std::thread::current().id())
    }

    /// Our addresses, as the cluster sees them.
    pub fn addrs(&self) -> AddrVec {
        self.0.facts.addrs()
    }

    /// A number for a request that nobody else has.
    pub fn ask_id(&self) -> AskId {
        self.0.facts.ask_id()
    }

    /// As [`Cluster::run`], but the work ends with this future: a request that timed out is not sent later.
    async fn run_while_awaited<T, F>(&self, work: impl FnOnce(Local) -> F + Send + 'static) -> Option<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + 'static,
    {
        let (_awaited, abandoned) = oneshot::channel::<()>();
        let done = self.run(|local| async move {
            tokio::select! {
                biased;
                done = work(local) => Some(done),
                _ = abandoned => None,
            }
        });
        done.await.flatten()
    }

    async fn answer(
        &self,
        send: impl FnOnce(&Local, AskId, oneshot::Sender<Answer>) + Send + 'static,
    ) -> Answer {
        let (to, from) = oneshot::channel();
        let mut waiting = Waiting { cluster: Some(self), id: self.ask_id() };
        let id = waiting.id;
        self.post(move |local| send(local, id, to));

        let answer = from.await.unwrap_or_else(|_| ended());
        waiting.cluster = None;
        answer
    }
}

/// A request that ends when nobody waits for its answer any more.
struct Waiting<'a> {
    cluster: Option<&'a Cluster>,
    id: AskId,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let id = self.id;
        if let Some(c) = self.cluster {
            c.post(move |local| local.cancel(id));
        }
    }
}

/// The thread's main function: logs in, and does jobs until the last handle is gone.
async fn serve(
    conf: Conf,
    log: Option<Log>,
    facts: Arc<Facts>,
    mut work: mpsc::UnboundedReceiver<Job>,
    ready: impl FnOnce(Result<(), ConnectError>),
) {
    let local = match Local::connect_with(&conf, facts, log).await {
        Ok(local) => local,
        Err(e) => {
            tracing::error!(target: "rados", "{} cannot connect: {e}", conf.name);
            return ready(Err(e));
        }
    };
    local.open_admin();
    ready(Ok(()));

    let mut jobs = Vec::with_capacity(BATCH);
    while work.recv_many(&mut jobs, BATCH).await > 0 {
        // What they send leaves at once, by one system call for each socket.
        local.hold();
        jobs.drain(..).for_each(|job| job(&local));
        local.flush();
    }

    tracing::info!(target: "rados", "the client ends");
    local.close_admin();
}

impl Rados for Cluster {
    async fn ask(&self, request: Ask) -> Answer {
        self.answer(|local, id, to| local.ask_then(id, request, move |a| drop(to.send(a)))).await
    }

    async fn ask_mon(&self, msg: Message) -> Message {
        self.run_while_awaited(|local| async move { local.ask_mon(msg).await }).await.unwrap_or_default()
    }

    fn mon_timeout(&self) -> Option<Duration> {
        self.0.facts.mon_timeout()
    }

    fn map(&self) -> Arc<OsdMap> {
        self.0.facts.map()
    }

    async fn await_map(&self, epoch: Option<Epoch>) {
        self.run_while_awaited(move |local| async move { local.await_map(epoch).await }).await;
    }

    async fn watch(&self, object: Object, timeout: Duration) -> Result<Watched, Errno> {
        let id = self.ask_id();
        let watch = self.run(move |local| async move { local.watch_as(id, object, timeout).await });
        watch.await.unwrap_or(Err(Errno::ESHUTDOWN))
    }

    fn forget(&self, watch: AskId) {
        self.post(move |local| local.forget(watch));
    }

    async fn notify(&self, object: Object, payload: Bytes, timeout: Duration) -> Answer {
        let notify = self.run(move |local| async move { local.notify(object, payload, timeout).await });
        notify.await.unwrap_or_else(ended)
    }

    fn global_id(&self) -> u64 {
        self.0.facts.global_id()
    }

    fn random(&self) -> u64 {
        System::random_u64()
    }

    fn now(&self) -> Utime {
        System::now()
    }

    async fn sleep(&self, time: Duration) {
        self.run_while_awaited(move |_| tokio::time::sleep(time)).await;
    }
}
