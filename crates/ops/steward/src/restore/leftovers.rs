//! Removes what a restore as a new one has created, after it has failed or was interrupted.

use super::new::UNFINISHED;
use cloud_api::IdOf;
use cloud_api::compute::servers::Server;
use cloud_api::network::ports::Port;
use cloud_api::volume::volumes::Volume;
use cloud_client::{Api, Error, Resource};
use std::time::Duration;
use steward_core::restores::Created;
use tokio::time::{Instant, sleep};

/// For a server to go, and for its volumes to become free.
const WAIT_MAX: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(200);
/// All that a restore does to its new server.
const OWN_ACTIONS: [&str; 2] = ["create", "restore_backup"];

fn unless_gone<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.status() == Some(404) => Ok(None),
        other => other.map(Some),
    }
}

/// A steward may come hours after the interruption, when the owner has put the empty disks to use.
async fn is_untouched(api: &Api, created: &Created) -> Result<bool, Error> {
    if let Some(id) = &created.server {
        let history =
            unless_gone(api.server_history(&id.into(), OWN_ACTIONS.len() + 1).await)?.unwrap_or_default();
        let is_own = |action: &str| OWN_ACTIONS.contains(&action) || action == "delete";
        if !history.iter().all(|entry| is_own(&entry.action)) {
            return Ok(false);
        }
    }

    for volume in &created.volumes {
        let Some(volume) = unless_gone(api.show::<Volume>(&IdOf::from(&volume.id)).await)? else { continue };
        let is_elsewhere = volume.attachments.iter().any(|attachment| {
            attachment.server_id.as_deref().is_none_or(|server| created.server.as_deref() != Some(server))
        });
        if is_elsewhere || volume.name.as_deref() != Some(UNFINISHED) {
            return Ok(false);
        }
    }

    Ok(true)
}

/// False if the resource is still there at the deadline. The cloud refuses to delete a busy one.
async fn delete<R: Resource>(api: &Api, id: &str, deadline: Instant) -> Result<bool, Error> {
    let id = IdOf::<R>::from(id);
    let mut is_accepted = false;

    while unless_gone(api.show(&id).await)?.is_some() {
        if Instant::now() > deadline {
            return Ok(false);
        }

        if !is_accepted {
            match api.delete(&id).await {
                Ok(()) => is_accepted = true,
                Err(error) if matches!(error.status(), Some(400 | 404 | 409)) => {}
                Err(error) => return Err(error),
            }
        }
        sleep(POLL).await;
    }

    Ok(true)
}

/// False if some of it stays. It can be repeated.
pub async fn remove(api: &Api, created: &Created) -> Result<bool, Error> {
    if !is_untouched(api, created).await? {
        return Ok(false);
    }

    let deadline = Instant::now() + WAIT_MAX;
    if let Some(id) = &created.server
        && !delete::<Server>(api, id, deadline).await?
    {
        return Ok(false);
    }

    let mut are_gone = true;
    for volume in &created.volumes {
        are_gone &= delete::<Volume>(api, &volume.id, deadline).await?;
    }
    for id in &created.ports {
        let port = unless_gone(api.show::<Port>(&id.into()).await)?;
        if port.is_some_and(|port| port.device_id.is_empty()) {
            are_gone &= delete::<Port>(api, id, deadline).await?;
        }
    }

    Ok(are_gone)
}
