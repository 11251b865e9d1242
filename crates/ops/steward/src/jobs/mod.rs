//! The runs of schedules. Each has a thread and a Ceph client of its own, so none holds up the steward's
//! loop.

pub mod backups;
pub mod disk_states;
mod rbd_images;
pub mod records;
mod rollbacks;
mod run;
mod run_snapshots;
pub mod selection;
mod snapshot_limits;
mod snapshots;
pub mod templates;
mod trees;

pub use run::{Run, RunSummary, store, zone};
pub use snapshots::foreseen_failures;

use crate::cluster::{Cluster, ClusterArgs};
use backup::maintenance::Extension;
use backup::{Repository, WaitStatus, size};
use levels::StorageLevel;
use steward_core::{Check, Job, Outcome};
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
            let is_shown = cluster.has_level(StorageLevel::V4).await;
            let status = if is_shown { shown } else { WaitStatus::default() };
            status.watch(cluster.noting_full_pools(Box::pin(run.execute(&cluster)))).await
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

    /// Waits for its outcome.
    pub async fn end(self) -> Outcome {
        self.0.await.unwrap_or_else(|_| Outcome::failure("it has crashed"))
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
    let mut summary = match (findings.damage.len(), findings.hurt.len()) {
        (0, 0) => format!("{} backups are whole; {} were read", findings.backups, size(findings.bytes)),
        (files, 0) => format!("{files} files are damaged, and no backup is hurt"),
        (files, hurt) => format!("{files} files are damaged, and {hurt} backups are hurt: {ids}"),
    };
    if findings.earlier_bytes > 0 {
        summary += &format!("; it has gone on from {}", size(findings.earlier_bytes));
    }
    Ok((Outcome { is_ok: lines.is_empty(), summary, ..Outcome::default() }, lines))
}

/// Fails while the store has a backup that it lacks data for. It reads no disk's data.
async fn check_complete(repository: &Repository) -> anyhow::Result<()> {
    const NAMED_MAX: usize = 5;

    if repository.is_known_whole() {
        return Ok(());
    }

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

/// Keeps what the new backups need under the bucket's Object Lock, if it has one.
async fn extend_object_lock(repository: &Repository, summary: &mut RunSummary) {
    const DENIED: &str = "Object Lock is not extended: the store's login needs \
        s3:GetBucketObjectLockConfiguration, s3:GetObjectRetention and s3:PutObjectRetention";

    match Box::pin(repository.extend_object_lock()).await {
        Ok(Extension::NoLock | Extension::Until(_)) => {}
        Ok(Extension::Denied) => summary.notes.push(DENIED.into()),
        Err(error) => summary.fail("Object Lock", &error),
    }
}

impl Run {
    async fn back_up(&self, cluster: &Cluster) -> anyhow::Result<Outcome> {
        let repository = self.repository().await?;
        if cluster.has_level(StorageLevel::V5).await {
            repository.cut_large_disks();
        }

        let is_scheduled = self.is_scheduled();
        let ran = backups::run(self, cluster, &repository).await;

        // Expired data may still wait for its pruning, and a run that saves nothing would never get to that.
        if is_scheduled && repository.was_full() {
            match Box::pin(repository.prune_unless_busy()).await {
                Ok(freed) => {
                    tracing::info!("the store is full, and pruning frees {}", size(freed.unwrap_or(0)))
                }
                Err(error) => tracing::warn!("the store is full, and is not pruned: {error:#}"),
            }
        }

        let (mut summary, read) = ran?;
        if summary.made > 0 {
            extend_object_lock(&repository, &mut summary).await;
        }

        // A schedule's failure is an alert. The status of `backup create` is about its own backups.
        if is_scheduled && let Err(e) = check_complete(&repository).await {
            summary.fail("the store", &e);
        }
        Ok(summary
            .outcome("backup", &format!(", {} read, {} stored", size(read), size(repository.written()))))
    }

    pub async fn execute(&self, cluster: &Cluster) -> anyhow::Result<Outcome> {
        cluster.noting_stalls(Box::pin(self.do_job(cluster))).await
    }

    async fn do_job(&self, cluster: &Cluster) -> anyhow::Result<Outcome> {
        Ok(match self.schedule().job {
            Job::Snapshot => {
                cluster.with_timeouts(Box::pin(snapshots::run(self, cluster))).await?.outcome("snapshot", "")
            }
            Job::Backup => cluster.with_timeouts(Box::pin(self.back_up(cluster))).await?,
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
            Job::Drill => Box::pin(crate::drill::run(self, cluster)).await?.drill_outcome(),
            Job::Prune => prune(&self.repository().await?).await?,
        })
    }
}
