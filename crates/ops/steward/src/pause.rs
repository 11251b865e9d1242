//! The beginning and the end of a restored cluster's [`Pause`].

use crate::Cluster;
use crate::cluster::to_json;
use anyhow::{Context, ensure};
use backup::Repository;
use runtime::say;
use std::collections::BTreeMap;
use steward_core::keys;
use steward_core::pause::{ADVICE, Pause};

impl Cluster {
    /// Comes before the first change of a restore of the cluster `original`, whose config-keys were `saved`.
    pub(crate) async fn pause(&self, original: &str, saved: &BTreeMap<String, String>) -> anyhow::Result<()> {
        let present = self.keys(keys::PREFIX).await?;
        let Some(pause) = Pause::begin(original, saved, &present) else { return Ok(()) };
        self.change(&[(keys::PAUSE.into(), Some(to_json(&pause)))].into()).await
    }

    /// `loligo steward resume`.
    pub(crate) async fn resume(&self) -> anyhow::Result<()> {
        let pause = Pause::read(&self.keys(keys::PAUSE).await?);
        let mut pause = pause.context("this cluster is not restored from another, so nothing is paused")?;
        pause.is_over = true;
        self.change(&[(keys::PAUSE.into(), Some(to_json(&pause)))].into()).await?;

        let line = format!("the cluster {} counts as gone, so schedules and alerts go on", pause.original);
        self.log(&line).await?;
        Ok(say::line(&line)?)
    }

    /// A restored cloud with disks in the cluster `other` writes to them, so it must not run beside its
    /// original.
    pub(crate) async fn check_may_use(&self, other: &str) -> anyhow::Result<()> {
        let pause = Pause::read(&self.keys(keys::PAUSE).await?);
        ensure!(
            pause.is_none_or(|pause| pause.is_over),
            "this cloud has volumes in the Ceph cluster {other}, and the restored one would write to them: \
             {ADVICE} on a monitor's host, and repeat this command"
        );
        Ok(())
    }

    /// The FSID of the cluster that this one is a copy of, until that is declared gone. A login that may only
    /// save images cannot read it.
    pub(crate) async fn living_original(&self) -> Option<String> {
        let pause = Pause::read(&self.keys(keys::PAUSE).await.ok()?)?;
        if pause.is_over { None } else { Some(pause.original) }
    }

    /// A trial's stale disks must not become the newest backups in its original's store.
    pub(crate) async fn check_not_in_original_store(&self, repository: &Repository) -> anyhow::Result<()> {
        let Some(original) = self.living_original().await else { return Ok(()) };
        ensure!(
            repository.backups().await?.iter().all(|backup| backup.snapshot.hostname != original),
            "this is a restored copy of cluster {original}, and that store is the original's: {ADVICE}"
        );
        Ok(())
    }

    /// A sentence for the operator, while any schedule or alert target is paused.
    pub(crate) async fn pause_warning(&self) -> anyhow::Result<Option<String>> {
        let settings = self.settings().await?.0.with_default_verification();
        Ok(settings.pause_check().map(|check| format!("{}: {ADVICE}", check.message)))
    }
}
