//! The runs of schedules. Each has a thread and a Ceph client of its own, so none holds up the steward's
//! loop.

pub mod backups;
pub mod records;
mod rollbacks;
mod run;
mod selection;
mod snapshots;
mod trees;

pub use run::{Run, RunSummary, store, zone};

use crate::cluster::{Cluster, ClusterArgs};
use backup::{Repository, WaitStatus, size};
use levels::{Level, StorageLevel};
use steward_core::{Check, Job, MANUAL, Outcome};
use tokio::sync::oneshot;

/// A run under way. It ends when this is dropped.
pub struct Running(oneshot::Receiver<Outcome>, WaitStatus);

impl Running {
    pub fn start(cluster_args: ClusterArgs, run: Run) -> anyhow::Result<Running> {
        let (mut end, outcome) = oneshot::channel();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let status = WaitStatus::default();
        let shown = status.clone();
        let execute = async move || {
            let cluster = cluster_args.connect().await?;
            let is_shown = cluster.level().await.is_ok_and(|level| level >= StorageLevel::V4.number());
            let status = if is_shown { shown } else { WaitStatus::default() };
            status.watch(Box::pin(run.execute(&cluster))).await
        };
        let work = async move || {
            let result = tokio::select! {
                result = execute() => result,
                () = end.closed() => return,
            };
            drop(end.send(result.unwrap_or_else(|e| Outcome::failure(format!("{e:#}")))));
        };

        std::thread::Builder::new()
            .name("job".into())
            .spawn(move || tokio::task::LocalSet::new().block_on(&runtime, Box::pin(work())))?;
        Ok(Running(outcome, status))
    }

    /// What it waits for now, as one short line.
    pub fn waiting(&self) -> Option<String> {
        self.1.get().map(|text| Check::warning("", text).message)
    }

    /// `None` while it goes on.
    pub fn outcome(&mut self) -> Option<Outcome> {
        match self.0.try_recv() {
            Err(oneshot::error::TryRecvError::Empty) => None,
            ended => Some(ended.unwrap_or_else(|_| Outcome::failure("it has crashed"))),
        }
    }
}

/// Verifies a store. Damage is a failure, which names the backups that it hurts.
pub async fn verify(repository: &Repository) -> anyhow::Result<(Outcome, Vec<String>)> {
    let findings = repository.verify().await?;
    let hurt = findings.hurt.iter().map(|(id, what)| format!("backup {} is hurt: {what}", id.short()));
    let lines: Vec<String> = findings.damage.iter().cloned().chain(hurt).collect();
    let ids = Vec::from_iter(findings.hurt.keys().map(|id| id.short())).join(" ");
    let summary = match (findings.damage.len(), findings.hurt.len()) {
        (0, 0) => format!("{} backups are whole; {} were read", findings.backups, size(findings.bytes)),
        (files, 0) => format!("{files} files are damaged, and no backup is hurt"),
        (files, hurt) => format!("{files} files are damaged, and {hurt} backups are hurt: {ids}"),
    };
    Ok((Outcome { is_ok: lines.is_empty(), summary, ..Outcome::default() }, lines))
}

/// Fails while the store has a backup that it lacks data for. It reads no disk's data.
async fn check_complete(repository: &Repository) -> anyhow::Result<()> {
    const NAMED_MAX: usize = 5;

    let hurt = repository.incomplete_backups().await?;
    let ids = Vec::from_iter(hurt.iter().take(NAMED_MAX).map(|id| id.short())).join(" ");
    let more = if hurt.len() > NAMED_MAX { " ..." } else { "" };
    anyhow::ensure!(
        hurt.is_empty(),
        "{} backups have lost data and cannot be restored ({ids}{more}): run `loligo backup verify`",
        hurt.len()
    );
    Ok(())
}

/// Prunes a store. A backup that has lost data is a failure.
pub async fn prune(repository: &Repository) -> anyhow::Result<Outcome> {
    let pruned = size(repository.prune().await?);
    let summary = if repository.keeps_versions() {
        format!("{pruned} are deleted; the bucket keeps old versions until a lifecycle rule removes them")
    } else {
        format!("{pruned} are freed")
    };
    Ok(match check_complete(repository).await {
        Ok(()) => Outcome { is_ok: true, summary, ..Outcome::default() },
        Err(e) => Outcome::failure(format!("{e:#}; {summary}")),
    })
}

impl Run {
    pub async fn execute(&self, cluster: &Cluster) -> anyhow::Result<Outcome> {
        Ok(match self.schedule().job {
            Job::Snapshot => snapshots::run(self, cluster).await?.outcome("snapshot", ""),
            Job::Backup => {
                let repository = self.repository().await?;
                let (mut summary, read) = backups::run(self, cluster, &repository).await?;

                // A schedule's failure is an alert. The status of `backup create` is about its own backups.
                if self.name != MANUAL
                    && let Err(e) = check_complete(&repository).await
                {
                    summary.fail("the store", &e);
                }
                summary.outcome(
                    "backup",
                    &format!(", {} read, {} stored", size(read), size(repository.written())),
                )
            }
            Job::Verify => {
                let (outcome, lines) = verify(&self.repository().await?).await?;
                lines.iter().for_each(|line| tracing::warn!("{line}"));
                if let Some(store) =
                    self.schedule().store.as_ref().and_then(|name| self.settings.stores.get(name))
                {
                    crate::verification::record(cluster, &store.url, outcome.is_ok).await;
                }
                outcome
            }
            Job::Prune => prune(&self.repository().await?).await?,
        })
    }
}
