//! [`Sessions`]: ssh sessions with hosts, opened at their first use. Hosts work side by side.

use anyhow::anyhow;
use deploy::Session;
use deploy_core::Failure;
use deploy_core::takeover::{StockDaemon, Survey, Task};
use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

/// One of Ceph's daemons, with its host.
pub type Located = (String, StockDaemon);

pub struct Sessions {
    user: Option<String>,
    all: RefCell<BTreeMap<String, Arc<Mutex<Option<Session>>>>>,
}

pub fn error_of(failure: Failure) -> anyhow::Error {
    let host = failure.host.map(|host| format!("{host}: ")).unwrap_or_default();
    anyhow!("{host}{}\nnext: {}", failure.why.trim_end(), failure.next)
}

impl Sessions {
    pub fn new(user: Option<String>) -> Sessions {
        Sessions { user, all: RefCell::default() }
    }

    /// Works on a thread, so that the sessions with the cluster stay alive.
    pub async fn with<T: Send + 'static>(
        &self,
        host: &str,
        work: impl FnOnce(&mut Session) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let slot = self.all.borrow_mut().entry(host.to_owned()).or_default().clone();
        let host = host.to_owned();
        let user = self.user.clone();
        let thread = tokio::task::spawn_blocking(move || {
            let mut slot = slot.lock().expect("a panic ends the program");
            let mut session = slot.take().map_or_else(|| Session::open(&host, user.as_deref()), Ok)?;

            // After a failure the session may be broken, so the next use opens another.
            let result = work(&mut session)?;
            *slot = Some(session);
            Ok(result)
        });
        thread.await.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic()))
    }

    pub async fn perform<T: DeserializeOwned + Send + 'static>(
        &self,
        host: &str,
        task: Task,
    ) -> Result<T, Failure> {
        self.with(host, |session| session.perform(task)).await
    }

    /// Performs all tasks, also if one fails, and returns their answers in order.
    pub async fn perform_all<T: DeserializeOwned + Send + 'static>(
        &self,
        tasks: impl IntoIterator<Item = (String, Task)>,
    ) -> anyhow::Result<Vec<T>> {
        let calls = tasks.into_iter().map(async |(host, task)| self.perform(&host, task).await);
        join_all(calls).await.into_iter().collect::<Result<_, _>>().map_err(error_of)
    }

    /// The same for tasks without an answer.
    pub async fn run(&self, tasks: impl IntoIterator<Item = (String, Task)>) -> anyhow::Result<()> {
        self.perform_all::<()>(tasks).await.map(drop)
    }

    pub async fn run_for(
        &self,
        daemons: &[Located],
        task: impl Fn(StockDaemon) -> Task,
    ) -> anyhow::Result<()> {
        self.run(daemons.iter().map(|(host, daemon)| (host.clone(), task(daemon.clone())))).await
    }

    pub async fn equip(&self, conf: &str, hosts: BTreeSet<String>) -> anyhow::Result<()> {
        self.run(hosts.into_iter().map(|host| (host, Task::Equip { conf: conf.to_owned() }))).await
    }

    pub async fn survey(
        &self,
        fsid: &str,
        hosts: BTreeSet<String>,
    ) -> anyhow::Result<BTreeMap<String, Survey>> {
        let task = Task::Survey { fsid: fsid.to_owned(), paths: Vec::new() };
        let surveys = self.perform_all(hosts.iter().map(|host| (host.clone(), task.clone()))).await?;
        Ok(hosts.into_iter().zip(surveys).collect())
    }
}
