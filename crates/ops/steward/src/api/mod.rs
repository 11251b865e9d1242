//! The API by which a project's users make, list and restore their backups (`docs/reference/backup-api.md`).
//!
//! The leading steward serves it, on a thread of its own, and tells the cloud its address. The cloud's nodes
//! relay users' requests to it. It asks the cloud about each request's token, so it trusts no relay.

mod context;
mod files;
mod listener;
mod restore_job;
mod restores;
mod routes;
mod runs;
mod stores;

use crate::ClusterArgs;
use context::{Context, Inputs};
use listener::Listener;
use routes::Routes;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use steward_core::{Settings, State};
use tokio::sync::watch;
use tokio::time::sleep;

/// Between two attempts to start, or to register at the cloud.
const RETRY: Duration = Duration::from_secs(3);
/// Between two checks of the format levels, or of the registration. A former leader may have overwritten it.
const RECHECK: Duration = Duration::from_secs(30);

/// The API's thread. It ends when this is dropped, and its restores end with it.
#[derive(Default)]
pub struct BackupApi(Option<watch::Sender<Inputs>>);

impl BackupApi {
    /// For each round of the leader. It starts the API once the stewards have joined a cloud.
    pub fn follow(&mut self, cluster_args: &ClusterArgs, dir: &Path, settings: &Settings, state: &State) {
        let Some(cloud) = settings.cloud.clone() else { return self.0 = None };
        let inputs = Inputs { cloud, stores: settings.stores.clone(), runs: state.runs.clone() };

        match self.0.as_ref().filter(|thread| !thread.is_closed()) {
            Some(thread) if *thread.borrow() == inputs => {}
            Some(thread) => drop(thread.send_replace(inputs)),
            None => {
                let (thread, inputs) = watch::channel(inputs);
                if let Err(error) = spawn(cluster_args.clone(), dir.to_owned(), inputs) {
                    tracing::warn!("the API of backups does not start: {error}");
                }
                self.0 = Some(thread);
            }
        }
    }
}

fn spawn(cluster_args: ClusterArgs, dir: PathBuf, inputs: watch::Receiver<Inputs>) -> std::io::Result<()> {
    let work = async move || {
        let mut leadership = inputs.clone();
        tokio::select! {
            never = serve(cluster_args, dir, inputs) => match never {},
            _ = leadership.wait_for(|_| false) => {}
        }
    };

    let thread = move || match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => {
            tokio::task::LocalSet::new().block_on(&runtime, Box::pin(work()));
            // A read of a dead NFS server may never return.
            runtime.shutdown_background();
        }
        Err(error) => tracing::warn!("the API of backups does not start: {error}"),
    };
    std::thread::Builder::new().name("api".into()).spawn(thread).map(drop)
}

/// Repeats a step until it succeeds. Each new error is logged once.
async fn persist<T>(what: &str, mut step: impl AsyncFnMut() -> anyhow::Result<T>) -> T {
    let mut logged = String::new();
    loop {
        let error = match step().await {
            Ok(value) => return value,
            Err(error) => format!("{error:#}"),
        };
        if error != logged {
            tracing::warn!("the API of backups cannot {what}: {error}");
            logged = error;
        }
        sleep(RETRY).await;
    }
}

async fn serve(cluster_args: ClusterArgs, dir: PathBuf, mut inputs: watch::Receiver<Inputs>) -> Infallible {
    let cluster = persist("log in", async || cluster_args.connect().await).await;
    let context = Rc::new(Context::new(cluster_args, cluster, dir, inputs.clone()));
    while !persist("read the format levels", async || context.is_finalized().await).await {
        sleep(RECHECK).await;
    }

    let routes = Rc::new(persist("read its restores", async || Routes::new(context.clone()).await).await);
    let listener =
        persist("listen", async || Listener::start(&context, routes.clone().handler()).await).await;

    let follow_stores = async {
        loop {
            inputs.mark_unchanged();
            routes.stores.follow();
            if inputs.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    };
    let keep_registered = async {
        loop {
            persist("register at the cloud", async || listener.register(&context).await).await;
            sleep(RECHECK).await;
        }
    };
    tokio::select! {
        never = follow_stores => never,
        never = keep_registered => never,
    }
}
