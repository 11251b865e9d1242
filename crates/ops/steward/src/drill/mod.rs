//! A drill restores the newest backup of each of its servers as a copy, sees that boot, and deletes it.
//!
//! Each copy is made in a [`Sandbox`] of its own. So what a drill has made is known without any record of the
//! steward's, and the [`Sweeper`] deletes it even after a kill.

mod boot;
mod isolation;
mod sandbox;
mod sweeper;

pub use sandbox::hide_sandboxes;
pub use sweeper::Sweeper;

use crate::Cluster;
use crate::cloud;
use crate::jobs::{Run, RunSummary, selection};
use crate::restore::new::{Blueprint, NewOptions};
use crate::restore::observer::Observer;
use crate::restore::{Report, Restorer};
use anyhow::{Context, anyhow};
use backup::{Backup, Files, Repository};
use backup_core::{Item, Kind};
use cloud_client::Api;
use sandbox::Sandbox;
use steward_core::restores::Created;

/// A copy in a sandbox differs from its original by design, so only the log says how.
struct Logger;

impl Observer for Logger {
    fn note(&self, text: &str) {
        tracing::debug!("drill: {text}");
    }

    fn leave_out(&self, item: &str, reason: &str) {
        tracing::debug!("drill: {item} is left out: {reason}");
    }
}

struct Drill<'a> {
    run: &'a Run,
    cluster: &'a Cluster,
    repository: &'a Repository,
    admin: &'a Api,
}

impl Drill<'_> {
    /// Restores the server into the sandbox, stopped. Gives its id.
    async fn restore(
        &self,
        sandbox: &Sandbox<'_>,
        backup: &Backup,
        mut files: Files,
    ) -> anyhow::Result<String> {
        let ca = self.run.settings.cloud.as_ref().and_then(|link| link.ca.as_deref());
        let user = sandbox.open(ca).await?;
        isolation::replace_networks(&user, &mut files.manifest.settings).await?;

        let options = NewOptions { api: &user, device: None, name: None, is_stopped: true, network: None };
        let blueprint = Blueprint::of(backup, &files, &options, self.admin, &Logger).await?;
        let report = Report::default();
        let restorer = Restorer {
            repository: self.repository,
            cluster: self.cluster,
            is_dry_run: false,
            report: &report,
        };

        let mut created = Created::default();
        blueprint.create_volumes(&mut created).await?;
        blueprint.complete(&mut created).await?;
        blueprint.fill(&restorer, &created).await?;
        created.server.context("the backup has no server")
    }

    /// Gives the sign by which the copy was seen to boot.
    async fn try_out(&self, backup: &Backup) -> anyhow::Result<&'static str> {
        let mut sandbox = None;
        let restore = async {
            let files = self.repository.files(backup).await?;
            let made = Sandbox::create(self.admin, self.run, &files.manifest.settings).await?;
            self.restore(sandbox.insert(made), backup, files).await
        };
        let restored = self.repository.reading_only(backup, Box::pin(restore)).await;

        let Some(sandbox) = sandbox else { return restored.and(Err(anyhow!("it has no sandbox"))) };
        let boot = async {
            let server = restored?.as_str().into();
            isolation::verify(self.admin, &server, sandbox.project()).await?;
            boot::start(self.admin, &server).await
        };
        let sign = boot.await;

        let deleted = sandbox.delete().await.context("the copy is not deleted yet");
        sign.and_then(|sign| deleted.map(|()| sign))
    }
}

/// One run of a drill's schedule. It takes one server at a time, so that it needs room for only one.
pub async fn run(run: &Run, cluster: &Cluster) -> anyhow::Result<RunSummary> {
    let selectors = &run.schedule().select;
    let admin = cloud::log_in(run.settings.cloud.as_ref()).await?;
    let repository = run.repository().await?;
    let drill = Drill { run, cluster, repository: &repository, admin: &admin };

    let mut inventory = admin.inventory().await?;
    hide_sandboxes(&admin, &mut inventory).await?;
    let mut summary = RunSummary::default();
    selection::check_selectors(selectors, &inventory, &mut summary);

    for server in &inventory.servers {
        if !selectors.iter().any(|selector| selection::is_selected(selector, Kind::Server, server)) {
            continue;
        }

        // Backups come and go while a drill runs for hours.
        let item = Item { kind: Kind::Server, id: server.id.clone() };
        let of_item = repository.backups().await?.into_iter().filter(|backup| backup.item == item);
        // A restored copy of the cloud has the same servers, and its backups say nothing of ours.
        let newest = of_item.max_by_key(|backup| backup.snapshot.hostname == cluster.fsid());
        let Some(backup) = newest else {
            if selection::is_named(selectors, &item) {
                summary.fail(&item, &anyhow!("the store has no backup of it"));
            } else {
                summary.notes.push(format!("{item} has no backup yet"));
            }
            continue;
        };

        let label = format!("the backup {} of {item}", backup.id.short());
        match drill.try_out(&backup).await {
            Ok(sign) => {
                tracing::info!("{label} boots: {sign}");
                summary.made += 1;
            }
            Err(error) => summary.fail(label, &error),
        }
    }

    Ok(summary)
}
