//! Removes what a restore as a new one has created, after it has failed or was interrupted.

use crate::Cluster;
use cloud_api::IdOf;
use cloud_api::compute::servers::Server;
use cloud_api::network::ports::Port;
use cloud_api::volume::volumes::Volume;
use cloud_client::{Api, Error, Resource};
use rados::Errno;
use rbd::{LocalImage, Open};
use std::time::Duration;
use steward_core::restores::Created;
use tokio::time::{Instant, sleep};

/// The name of a new volume until it is filled. A restore that is killed leaves it empty.
pub const UNFINISHED: &str = "unfinished restore";

/// For a server to go, and for its volumes to become free.
const WAIT_MAX: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(200);
/// All that a restore does to its new server.
const OWN_ACTIONS: [&str; 2] = ["create", "restore_backup"];

pub(super) fn unless_gone<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.status() == Some(404) => Ok(None),
        other => other.map(Some),
    }
}

/// What a restore has created in a project.
pub struct Leftovers<'a> {
    pub cluster: &'a Cluster,
    /// An administrator's session, which could delete any project's volume.
    pub api: &'a Api,
    pub project: &'a str,
    pub created: &'a Created,
}

impl Leftovers<'_> {
    /// A restore fills a staging image, so the new volume's own has only what others have put there.
    async fn has_data(&self, volume: &Volume) -> anyhow::Result<bool> {
        let inventory = self.api.inventory().await?;
        let listed = inventory.volumes.iter().find(|listed| listed.id == volume.id.as_str());
        let disk = listed.and_then(|listed| listed.disks.first());
        // An encrypted volume has its header from the start.
        let Some(disk) = disk.filter(|_| !volume.encrypted) else { return Ok(false) };

        let read_only = Open { read_only: true, ..Open::default() };
        let pool = self.cluster.pool_of(disk.into()).await?;
        let image = match LocalImage::open(&pool, &disk.image, &read_only).await {
            Err(Errno::ENOENT) => return Ok(false),
            opened => opened?,
        };

        let mut has_data = image.header().parent.is_some();
        let scanned = image.touched_since(None, |_, _| has_data = true).await;
        scanned.and(image.close().await)?;
        Ok(has_data)
    }

    /// True if a volume is gone, or is as the restore has made it.
    async fn is_unused(&self, id: &str) -> anyhow::Result<bool> {
        let Some(volume) = unless_gone(self.api.show::<Volume>(&id.into()).await)? else { return Ok(true) };

        let is_given_away =
            volume.project.as_deref() != Some(self.project) || volume.status == "awaiting-transfer";
        let is_elsewhere = volume.attachments.iter().any(|attachment| {
            attachment
                .server_id
                .as_deref()
                .is_none_or(|server| self.created.server.as_deref() != Some(server))
        });
        if is_given_away || is_elsewhere || volume.name.as_deref() != Some(UNFINISHED) {
            return Ok(false);
        }
        Ok(!self.has_data(&volume).await?)
    }

    /// A steward may come hours after the interruption, when the owner has put the empty disks to use.
    async fn is_untouched(&self) -> anyhow::Result<bool> {
        if let Some(id) = &self.created.server {
            let history = unless_gone(self.api.server_history(&id.into(), OWN_ACTIONS.len() + 1).await)?;
            let is_own = |action: &str| OWN_ACTIONS.contains(&action) || action == "delete";
            if !history.iter().flatten().all(|entry| is_own(&entry.action)) {
                return Ok(false);
            }
        }

        for volume in &self.created.volumes {
            if !self.is_unused(&volume.id).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// False if the resource stays. The cloud refuses to delete a busy one, and its owner may be the one who
    /// keeps it busy. So all is looked at again before each attempt.
    async fn delete<R: Resource>(&self, id: &str, deadline: Instant) -> anyhow::Result<bool> {
        let id = IdOf::<R>::from(id);
        let mut is_accepted = false;

        while unless_gone(self.api.show(&id).await)?.is_some() {
            if Instant::now() > deadline {
                return Ok(false);
            }

            if !is_accepted {
                if !self.is_untouched().await? {
                    return Ok(false);
                }
                match self.api.delete(&id).await {
                    Ok(()) => is_accepted = true,
                    Err(error) if matches!(error.status(), Some(400 | 404 | 409)) => {}
                    Err(error) => return Err(error.into()),
                }
            }
            sleep(POLL).await;
        }

        Ok(true)
    }

    /// False if some of it stays. It can be repeated.
    pub async fn remove(&self) -> anyhow::Result<bool> {
        let deadline = Instant::now() + WAIT_MAX;
        if let Some(id) = &self.created.server
            && !self.delete::<Server>(id, deadline).await?
        {
            return Ok(false);
        }

        let mut are_gone = true;
        for volume in &self.created.volumes {
            are_gone &= self.delete::<Volume>(&volume.id, deadline).await?;
        }
        for id in &self.created.ports {
            let port = unless_gone(self.api.show::<Port>(&id.into()).await)?;
            if port.is_some_and(|port| port.device_id.is_empty()) {
                are_gone &= self.delete::<Port>(id, deadline).await?;
            }
        }

        Ok(are_gone)
    }
}
