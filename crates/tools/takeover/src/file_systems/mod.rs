//! The move of a file system to new pools, and back.
//!
//! The monitors cannot give a file system another metadata pool. So it is stopped, copied, removed from their
//! map, and entered again under its name and id. Clients cannot stay mounted: each knows the pool of every
//! file that it has cached, and would go on writing there.

mod fsmap;
mod sessions;

use crate::cluster::Cluster;
use crate::folder::Folder;
use crate::objects::{self, Clients, copy_by_rules, count_objects, id_on};
use anyhow::{Context, bail, ensure};
use runtime::say::{Meter, aside};
use serde_json::json;
use takeover_core::file_systems::{
    DataRules, FileSystem, MetadataRules, Progress, Side, Stage, Translation, check_monitors, find_obstacles,
    rewrite_logs, stored_snaps,
};
use takeover_core::{FileSystemMove, Finding, PoolMove};
use types::PoolId;

fn pools_of(fs: &FileSystemMove) -> impl Iterator<Item = &PoolMove> {
    [&fs.metadata_pool].into_iter().chain(&fs.data_pools)
}

/// Changes nothing. It reads the whole metadata pool.
pub async fn survey(cluster: &Cluster, fs: &FileSystemMove) -> anyhow::Result<Vec<Finding>> {
    let subject = format!("file system {}", fs.name);
    let present = fsmap::require(cluster, fs).await?;
    let mut findings = present.findings(&fs.name, fs.may_forget_ranks);
    findings.extend(check_monitors(&cluster.mon_json(json!({"prefix": "get_command_descriptions"})).await?));
    for pool in pools_of(fs) {
        findings.extend(objects::survey(cluster, pool).await?);
    }

    if present.active_mds().is_none() {
        findings.push(Finding::refusal(&subject, "No MDS serves it. Bring it up, or remove it."));
    }
    if findings.iter().any(Finding::is_refusal) {
        return Ok(findings);
    }

    let metadata = cluster.pool(fs.metadata_pool.old);
    let pools = pools_of(fs).map(|pool| (PoolId(pool.old), PoolId(pool.old))).collect();
    let trial = Translation { pools, checked_snaps: Some(stored_snaps(&metadata).await?) };
    let meter = Meter::new(&subject, count_objects(cluster, metadata.id).await?);
    let obstacles = find_obstacles(&metadata, &trial, &|| meter.step()).await?;

    // The MDS stores a change in its directories only later, and its journal keeps the former state.
    let advice = format!("Then run `ceph tell mds.{}:0 flush journal`.", fs.name);
    findings.extend(obstacles.iter().map(|text| Finding::refusal(&subject, format!("{text} {advice}"))));
    Ok(findings)
}

/// Copies most data while clients run.
pub async fn first_copy(cluster: &Cluster, folder: &Folder, fs: &FileSystemMove) -> anyhow::Result<()> {
    let present = fsmap::require(cluster, fs).await?;
    ensure!(present.metadata_pool() == fs.metadata_pool.old, "the file system {} has moved already", fs.name);
    copy_pools(cluster, folder, fs, Side::New, Clients::Running).await
}

/// Describes each client that has the file system mounted. None, if it is down.
pub async fn clients(cluster: &Cluster, fs: &FileSystemMove) -> anyhow::Result<Vec<String>> {
    match fsmap::get(cluster, fs).await? {
        Some(present) if !present.is_stopped() => Ok(sessions::list(cluster, &present).await?.clients),
        _ => Ok(Vec::new()),
    }
}

/// Takes the file system down, copies the rest, and brings it up on the new pools.
pub async fn switch(cluster: &Cluster, folder: &Folder, fs: &FileSystemMove) -> anyhow::Result<()> {
    Switch::towards(Side::New, cluster, folder, fs)?.run().await
}

/// Takes `switch` back, however far it came, with all that clients have written since.
pub async fn switch_back(cluster: &Cluster, folder: &Folder, fs: &FileSystemMove) -> anyhow::Result<()> {
    if folder.load::<Progress>(&record_of(fs))?.is_none() {
        return Ok(());
    }
    Switch::towards(Side::Old, cluster, folder, fs)?.run().await
}

fn record_of(fs: &FileSystemMove) -> String {
    format!("fs-{}", fs.id)
}

async fn translation_to(cluster: &Cluster, fs: &FileSystemMove, to: Side) -> anyhow::Result<Translation> {
    let pools = pools_of(fs).map(|pool| Ok((PoolId(id_on(pool, to.other())?), PoolId(id_on(pool, to)?))));
    let pools = pools.collect::<anyhow::Result<_>>()?;
    let checked_snaps = match to {
        Side::New => Some(stored_snaps(&cluster.pool(fs.metadata_pool.old)).await?),
        Side::Old => None,
    };
    Ok(Translation { pools, checked_snaps })
}

async fn copy_pools(
    cluster: &Cluster,
    folder: &Folder,
    fs: &FileSystemMove,
    to: Side,
    clients: Clients,
) -> anyhow::Result<()> {
    let translation = translation_to(cluster, fs, to).await?;
    for pool in &fs.data_pools {
        copy_by_rules(cluster, folder, pool, to, clients, &DataRules(&translation)).await?;
    }
    copy_by_rules(cluster, folder, &fs.metadata_pool, to, clients, &MetadataRules(&translation)).await
}

struct Switch<'a> {
    cluster: &'a Cluster,
    folder: &'a Folder,
    fs: &'a FileSystemMove,
    progress: Progress,
}

impl<'a> Switch<'a> {
    fn towards(
        to: Side,
        cluster: &'a Cluster,
        folder: &'a Folder,
        fs: &'a FileSystemMove,
    ) -> anyhow::Result<Self> {
        let progress: Progress = folder.load(&record_of(fs))?.unwrap_or_default();
        let switch = Switch { cluster, folder, fs, progress: progress.towards(to) };
        switch.save()?;
        Ok(switch)
    }

    fn save(&self) -> anyhow::Result<()> {
        self.folder.save(&record_of(self.fs), &self.progress)
    }

    async fn run(mut self) -> anyhow::Result<()> {
        loop {
            self.progress.stage = match self.progress.stage {
                Stage::Copying => self.copy_or_reopen().await?,
                Stage::Copied { stopped_at } => self.enter(stopped_at).await?,
                Stage::Arrived => return self.open().await,
            };
            self.save()?;
        }
    }

    async fn copy_or_reopen(&mut self) -> anyhow::Result<Stage> {
        let copied = self.stop_and_copy().await;
        if copied.is_err()
            && let Err(e) = self.open().await
        {
            aside(&format!("the file system {} is still down: {e:#}", self.fs.name));
        }
        copied.with_context(|| format!("the file system {} stays on its pools", self.fs.name))
    }

    async fn stop_and_copy(&mut self) -> anyhow::Result<Stage> {
        let Switch { cluster, folder, fs, .. } = *self;
        let to = self.progress.to;
        let running = fsmap::require(cluster, fs).await?;
        self.check(&running)?;
        if !running.is_stopped() {
            sessions::list(cluster, &running).await?.ensure_no_clients()?;
            fsmap::fail(cluster, fs).await?;
        }

        // Somebody may have mounted it between the first look and the stop.
        let stopped = fsmap::require(cluster, fs).await?;
        self.check(&stopped)?;
        let sessions = sessions::list(cluster, &stopped).await?;
        sessions.ensure_no_clients()?;

        self.progress.settings = stopped.settings();
        self.progress.restarts_manager |= !sessions.of_manager.is_empty();
        self.save()?;
        sessions.fence_manager(cluster).await?;

        copy_pools(cluster, folder, fs, to, Clients::Fenced).await?;
        let source = cluster.pool(id_on(&fs.metadata_pool, to.other())?);
        let target = cluster.pool(id_on(&fs.metadata_pool, to)?);
        rewrite_logs(&source, &target, &translation_to(cluster, fs, to).await?).await?;
        Ok(Stage::Copied { stopped_at: Some(stopped.epoch()) })
    }

    /// Refuses a file system that is no longer as the survey found it.
    fn check(&self, present: &FileSystem) -> anyhow::Result<()> {
        let planned = pools_of(self.fs).map(|pool| id_on(pool, self.progress.to.other()));
        let planned: Vec<i64> = planned.collect::<anyhow::Result<_>>()?;
        let pools = [&[present.metadata_pool()], present.data_pools()].concat();
        ensure!(pools == planned, "it has the pools {pools:?}, but the takeover was planned for {planned:?}");

        match present.findings(&self.fs.name, self.fs.may_forget_ranks).into_iter().find(Finding::is_refusal)
        {
            Some(refusal) => bail!("{}", refusal.text),
            None => Ok(()),
        }
    }

    /// Replaces the file system's entry in the monitors' map.
    async fn enter(&self, stopped_at: Option<u64>) -> anyhow::Result<Stage> {
        let Switch { cluster, fs, .. } = *self;
        let to = self.progress.to;
        if let Some(present) = fsmap::get(cluster, fs).await?
            && present.metadata_pool() != id_on(&fs.metadata_pool, to)?
        {
            if !present.is_stopped() || stopped_at.is_some_and(|epoch| epoch != present.epoch()) {
                return Ok(Stage::Copying);
            }
            fsmap::remove(cluster, fs).await?;
        }

        fsmap::create(cluster, fs, to).await?;
        fsmap::restore_pool_options(cluster, &fs.metadata_pool, to).await?;
        fsmap::apply(cluster, fs, &self.progress.settings).await?;
        Ok(Stage::Arrived)
    }

    async fn open(&mut self) -> anyhow::Result<()> {
        fsmap::open(self.cluster, self.fs).await?;
        if self.progress.restarts_manager {
            self.cluster.mon(json!({"prefix": "mgr fail"})).await?;
            self.progress.restarts_manager = false;
            self.save()?;
        }
        Ok(())
    }
}
