//! [`RadosThread`]: the one thread of all RADOS clients, so that some work can use images of several clusters
//! at once. Nothing on it blocks, so a cluster that does not answer holds up only the work that waits for it.

use crate::disks::Fail;
use rados::{Conf, ConnectError, Local};
use runtime::spawn_local;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use tokio::sync::{mpsc, oneshot};
use tokio::task::LocalSet;

type Job = Box<dyn FnOnce() + Send>;

thread_local! {
    /// By the numbers of their [`Connection`]s.
    static CLIENTS: RefCell<BTreeMap<u64, Local>> = const { RefCell::new(BTreeMap::new()) };
}

/// The handle of the thread.
pub struct RadosThread {
    jobs: mpsc::UnboundedSender<Job>,
    last: Cell<u64>,
}

/// The handle of a client on that thread. The client ends with it, and with the work that has begun.
pub struct Connection {
    jobs: mpsc::UnboundedSender<Job>,
    number: u64,
}

impl Drop for Connection {
    fn drop(&mut self) {
        let number = self.number;
        let _ = self.jobs.send(Box::new(move || drop(CLIENTS.with_borrow_mut(|all| all.remove(&number)))));
    }
}

fn ended() -> Fail {
    Fail::later("the connection to the Ceph cluster ended")
}

impl RadosThread {
    pub fn start() -> std::io::Result<RadosThread> {
        let (jobs, mut queue) = mpsc::unbounded_channel::<Job>();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        std::thread::Builder::new().name("rados".into()).spawn(move || {
            LocalSet::new().block_on(&runtime, async {
                while let Some(job) = queue.recv().await {
                    job();
                }
                drop(CLIENTS.take());
            });
        })?;
        Ok(RadosThread { jobs, last: Cell::new(0) })
    }

    /// Logs in. The attempt ends with this future.
    pub async fn connect(&self, conf: Conf) -> Result<Connection, ConnectError> {
        let number = self.last.get() + 1;
        self.last.set(number);

        let connection = Connection { jobs: self.jobs.clone(), number };
        let (mut to, result) = oneshot::channel();
        let _ = self.jobs.send(Box::new(move || {
            spawn_local(async move {
                let connected = tokio::select! {
                    biased;
                    () = to.closed() => return,
                    connected = Local::connect(&conf) => connected,
                };
                let keep = |local| drop(CLIENTS.with_borrow_mut(|all| all.insert(number, local)));
                let _ = to.send(connected.map(keep));
            });
        }));
        let ended = |_| ConnectError::Thread(std::io::Error::other("it ended"));
        result.await.map_err(ended)?.map(|()| connection)
    }
}

/// Does some work with several clients. It goes on to its end, also if this future is dropped.
pub async fn run<T, F>(
    connections: &[&Connection],
    work: impl FnOnce(Vec<Local>) -> F + Send + 'static,
) -> Result<T, Fail>
where
    T: Send + 'static,
    F: Future<Output = Result<T, Fail>> + 'static,
{
    let numbers: Vec<_> = connections.iter().map(|c| c.number).collect();
    let (to, result) = oneshot::channel();
    let job = move || {
        let work =
            work(CLIENTS.with_borrow(|all| numbers.iter().map(|number| all[number].clone()).collect()));
        spawn_local(async move { drop(to.send(work.await)) });
    };
    connections[0].jobs.send(Box::new(job)).map_err(|_| ended())?;
    result.await.map_err(|_| ended())?
}

impl Connection {
    /// Does some work with this client.
    pub async fn run<T, F>(&self, work: impl FnOnce(Local) -> F + Send + 'static) -> Result<T, Fail>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Fail>> + 'static,
    {
        run(&[self], |mut locals| work(locals.remove(0))).await
    }

    /// The same for a question: the work ends with this future.
    pub async fn query<T, F>(&self, work: impl FnOnce(Local) -> F + Send + 'static) -> Result<T, Fail>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Fail>> + 'static,
    {
        let (_awaited, abandoned) = oneshot::channel::<()>();
        self.run(|local| async move {
            tokio::select! {
                result = work(local) => result,
                _ = abandoned => Err(ended()),
            }
        })
        .await
    }
}
