//! The one thread of all LDAP connections.
//!
//! `ldap3` panics at a malformed message, and a panic anywhere else ends the daemon. This thread holds none
//! of the cloud's state, so here a panic only fails its connection. A large read holds up no request, either.

use std::sync::OnceLock;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{LocalSet, spawn_local};

const NAME: &str = "ldap";

type Job = Box<dyn FnOnce() + Send>;

fn start() -> std::io::Result<mpsc::UnboundedSender<Job>> {
    let (jobs, mut queue) = mpsc::unbounded_channel::<Job>();
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().thread_name("ldap-dns").build()?;

    let abort = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| match std::thread::current().name() {
        Some(NAME) => tracing::debug!("an LDAP connection fails: {info}"),
        _ => abort(info),
    }));

    std::thread::Builder::new().name(NAME.into()).spawn(move || {
        LocalSet::new().block_on(&runtime, async {
            while let Some(job) = queue.recv().await {
                job();
            }
        });
    })?;
    Ok(jobs)
}

/// Runs work on the thread, which starts at its first use. The work ends with this future.
pub async fn run<T, F>(work: impl FnOnce() -> F + Send + 'static) -> Result<T, String>
where
    T: Send + 'static,
    F: Future<Output = T> + 'static,
{
    static JOBS: OnceLock<std::io::Result<mpsc::UnboundedSender<Job>>> = OnceLock::new();
    let jobs = JOBS.get_or_init(start).as_ref().map_err(|e| format!("no thread starts: {e}"))?;

    let (mut to, result) = oneshot::channel();
    let _ = jobs.send(Box::new(move || {
        spawn_local(async move {
            let done = tokio::select! {
                () = to.closed() => return,
                done = work() => done,
            };
            let _ = to.send(done);
        });
    }));
    result.await.map_err(|_| "it sends malformed messages".to_owned())
}
