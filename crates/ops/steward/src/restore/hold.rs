//! [`Hold`]: a restore as the cloud knows it. The cloud keeps servers and volumes still while we fill the
//! staging images, and then swaps those in by itself.

use super::observer::{Declined, Observer};
use anyhow::{Context, anyhow};
use cloud_api::compute::operator::{BeginRestore, Restore, SwapStagingImages};
use cloud_client::{Api, Call, Error, refusal_message};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// From this format level on, a cloud offers restores.
const LEVEL: u16 = 4;
/// The wait for a cloud that does not answer during the swap, as in an election.
const SILENCE_MAX: Duration = Duration::from_secs(120);

/// The inner error is the cloud's refusal. After the outer one, it is unknown what the cloud has done.
async fn send(call: Call<'_, Restore>) -> anyhow::Result<anyhow::Result<Restore>> {
    let response = match call.await {
        Ok(restore) => return Ok(Ok(restore)),
        Err(Error::Refused { response, .. }) => response,
        Err(other) => return Err(other.into()),
    };

    let message = refusal_message(&response).unwrap_or_default();
    let error = anyhow!(Declined::because(message)).context(format!("the cloud answers {}", response.status));
    if matches!(response.status, 400 | 403 | 404 | 409) { Ok(Err(error)) } else { Err(error) }
}

/// An RBD image, and what it is to the cloud.
#[derive(Clone, Default)]
pub struct HeldDisk {
    pub pool: String,
    pub image: String,
    pub volume: Option<String>,
    pub servers: Vec<String>,
}

pub struct Hold<'a> {
    api: &'a Api,
    restore: Restore,
}

impl<'a> Hold<'a> {
    /// True if the cloud's format level has restores.
    pub async fn is_offered(api: &Api) -> anyhow::Result<bool> {
        Ok(api.format_level().await?.in_use >= LEVEL)
    }

    /// A dry run makes all the cloud's checks, and holds nothing.
    pub async fn begin(
        api: &'a Api,
        name: &str,
        targets: &[HeldDisk],
        observer: &dyn Observer,
        is_dry_run: bool,
    ) -> anyhow::Result<Hold<'a>> {
        let disks = targets.iter().map(|target| target.volume.as_ref().unwrap_or(&target.image));
        let servers = BTreeSet::from_iter(targets.iter().flat_map(|target| &target.servers));
        let request = BeginRestore {
            name: name.to_owned(),
            disks: disks.cloned().collect(),
            servers: servers.into_iter().cloned().collect(),
            dry_run: is_dry_run,
            requester: observer.requester(),
        };
        let hold = Hold { api, restore: send(api.begin_restore(&request)).await?? };

        let held = hold.restore.disks.iter().map(|disk| (&disk.pool, &disk.image));
        if !is_dry_run && !held.eq(targets.iter().map(|target| (&target.pool, &target.image))) {
            hold.cancel().await?;
            return Err(anyhow!("a volume has moved just now: repeat the command"));
        }

        if let Err(error) = observer.held(&hold.restore.id).await {
            hold.cancel().await?;
            return Err(error);
        }
        Ok(hold)
    }

    /// The name of each target's staging image.
    pub fn staging_images(&self) -> Vec<String> {
        self.restore.disks.iter().map(|disk| disk.staging_name.clone()).collect()
    }

    /// Renews the lease until the cloud refuses that.
    pub async fn keep(&self) -> anyhow::Error {
        let interval = Duration::from_secs(self.restore.lease_seconds) / 4;
        loop {
            let next = Instant::now() + interval;
            if let Ok(Ok(Err(refusal))) =
                timeout(interval, send(self.api.renew_restore(&self.restore.id))).await
            {
                return refusal;
            }
            tokio::time::sleep_until(next).await;
        }
    }

    /// Has the cloud swap the staging images in, and waits for that. The errors are as of [`send`].
    pub async fn swap(&self, staging_ids: &[String]) -> anyhow::Result<anyhow::Result<()>> {
        let began = Instant::now();
        let mut heard = began;
        let mut reported = None;
        let request = SwapStagingImages { staging_ids: staging_ids.to_vec() };
        let mut answer = send(self.api.swap_staging_images(&self.restore.id, &request)).await;

        loop {
            match answer {
                Ok(Err(refusal)) => return Ok(Err(refusal)),
                Ok(Ok(Restore { status, reason, .. })) => match status.as_str() {
                    "done" => return Ok(Ok(())),
                    "failed" => return Ok(Err(anyhow!("{}", reason.unwrap_or_default()))),
                    "filling" => {
                        return Ok(Err(anyhow!("the cloud has not got the request to swap the disks")));
                    }
                    _ => {
                        heard = Instant::now();
                        if let Some(why) = reason.filter(|why| reported.as_ref() != Some(why)) {
                            runtime::say::aside(&format!("the cloud tries again: {why}"));
                            reported = Some(why);
                        }
                    }
                },
                Err(e) if heard.elapsed() > SILENCE_MAX => {
                    return Err(e).context("a swap that the cloud has begun goes on without this command");
                }
                Err(_) => {}
            }

            sleep((began.elapsed() / 4).clamp(Duration::from_millis(20), Duration::from_secs(2))).await;
            answer = send(self.api.show_restore(&self.restore.id)).await;
        }
    }

    /// Ends the restore unless it has ended. The cloud removes the staging images.
    pub async fn cancel(&self) -> anyhow::Result<()> {
        send(self.api.cancel_restore(&self.restore.id)).await.map(drop)
    }
}

/// What a hold has done to its disks.
pub enum Ending {
    Swapped,
    /// So many of its disks are replaced, and the others are not.
    Failed {
        swapped: u64,
    },
    /// The cloud has forgotten it.
    Unknown,
}

/// Ends a hold whose client has stopped, or waits for the swap that it has begun.
pub async fn conclude(api: &Api, id: &str) -> Result<Ending, Error> {
    let id = id.into();
    loop {
        let restore = match api.show_restore(&id).await {
            Err(error) if error.status() == Some(404) => return Ok(Ending::Unknown),
            shown => shown?,
        };

        match restore.status.as_str() {
            "done" => return Ok(Ending::Swapped),
            "failed" => return Ok(Ending::Failed { swapped: restore.swapped.unwrap_or(0) }),
            "filling" => match api.cancel_restore(&id).await {
                // A swap has begun in between.
                Err(error) if error.status() == Some(409) => {}
                cancelled => drop(cancelled?),
            },
            _ => sleep(Duration::from_secs(1)).await,
        }
    }
}
