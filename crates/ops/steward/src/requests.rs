//! [`Requests`]: the leader's work on what the web page has asked for (`steward_core::requests`).

use crate::cli::backup::prepare;
use crate::cli::notify;
use crate::cli::schedule::release_disks;
use crate::cluster::{Changes, Cluster, to_json};
use crate::jobs::Run;
use anyhow::Context;
use runtime::spawn_local;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;
use steward_core::requests::{
    REPLY_PREFIX, REQUEST_PREFIX, Reply, Request, Task, Verdict, abandoned_replies,
};
use steward_core::{Settings, State, check_package_folder, keys};
use tokio::time::{sleep, timeout};

/// A browser waits for a store to open, so it gets less time than a backup gives it.
const OPEN_TIMEOUT: Duration = Duration::from_secs(25);
/// The pause before a reply is written again.
const RETRY: Duration = Duration::from_secs(5);

/// The keys of the requests that this leader has begun. One stays until a round no longer finds it, since
/// a round may have read it just before its reply.
#[derive(Default)]
pub struct Requests(BTreeSet<String>);

impl Requests {
    /// Begins the new requests, each aside from the steward's loop, and removes what nobody waits for.
    pub async fn serve(
        &mut self,
        cluster: &Cluster,
        stored: &BTreeMap<String, String>,
        settings: &Settings,
        state: &State,
        dir: &Path,
    ) {
        let now = backup::now();
        let mut removals: Changes =
            abandoned_replies(stored, now).into_iter().map(|key| (key, None)).collect();
        self.0.retain(|key| stored.contains_key(key));

        for (key, text) in stored {
            let Some(id) = key.strip_prefix(REQUEST_PREFIX).filter(|_| !self.0.contains(key)) else {
                continue;
            };

            // serde's text may quote a secret.
            let request = serde_json::from_str::<Request>(text).ok();
            match request.as_ref().map_or(Verdict::Begin, |request| request.verdict(settings, state, now)) {
                Verdict::Wait => {}
                Verdict::Drop => drop(removals.insert(key.clone(), None)),
                Verdict::Begin => {
                    let work = Work { cluster: cluster.clone(), settings: settings.clone(), dir: dir.into() };
                    self.0.insert(key.clone());
                    spawn_local(work.reply_to(id.to_owned(), text.clone(), request));
                }
            }
        }

        if !removals.is_empty()
            && let Err(e) = cluster.change(&removals).await
        {
            tracing::warn!("old requests of the web page stay: {e:#}");
        }
    }
}

struct Work {
    cluster: Cluster,
    settings: Settings,
    /// The steward's folder.
    dir: PathBuf,
}

impl Work {
    async fn execute(&self, request: Option<Request>) -> anyhow::Result<()> {
        let request =
            request.context("the steward does not know this request: is it of an older release?")?;
        match request.task {
            Task::OpenStore(store) => {
                // The unit's own /tmp would take the backups, and lose them when the steward stops.
                if !self.cluster.keys(keys::DEPLOYED).await?.is_empty() {
                    check_package_folder(&store.url).map_err(anyhow::Error::msg)?;
                }

                let prepared = timeout(OPEN_TIMEOUT, prepare(&store, &self.settings)).await.ok();
                prepared.with_context(|| format!("{} has not answered within {OPEN_TIMEOUT:?}", store.url))?
            }
            Task::TestTarget(name) => {
                let target = self.settings.notify.get(&name).context("there is no such target")?;
                notify::send_test(&self.cluster, target.clone()).await
            }
            Task::ReleaseDisks { name, schedule, store } => {
                let mut settings = self.settings.clone();
                settings.stores.insert(schedule.store.clone().unwrap_or_default(), *store);
                settings.schedules.insert(name.clone(), schedule);

                let run = Run::new(name, 0, settings, self.dir.clone());
                let released = release_disks(&self.cluster, &run).await;
                if let Err(e) = &released {
                    let line = format!("the disks of schedule {} keep their snapshots: {e:#}", run.name);
                    self.cluster.log(&line).await?;
                }
                released
            }
        }
    }

    /// `text` is the request as it is stored. One that was withdrawn meanwhile gets no reply.
    async fn reply_to(self, id: String, text: String, request: Option<Request>) {
        let error = self.execute(request).await.err().map(|e| format!("{e:#}"));
        if let Some(error) = &error {
            tracing::warn!("a request of the web page has failed: {error}");
        }

        let key = format!("{REQUEST_PREFIX}{id}");
        let reply = to_json(&Reply { time: backup::now(), error });
        let changes = Changes::from([(key.clone(), None), (format!("{REPLY_PREFIX}{id}"), Some(reply))]);
        while let Err(e) = self.cluster.swap(&key, Some(&text), &changes).await {
            tracing::warn!("the web page gets no reply yet: {e:#}");
            sleep(RETRY).await;
        }
    }
}
