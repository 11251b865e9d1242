//! [`Sweeper`]: deletes the sandboxes of drills that no longer run.

use super::sandbox::Sandbox;
use crate::cloud;
use runtime::spawn_local;
use std::collections::BTreeSet;
use std::time::Duration;
use steward_core::{CloudLink, Settings};
use tokio::sync::watch;

const RETRY_PERIOD: Duration = Duration::from_secs(60);

#[derive(Clone, Default, PartialEq)]
struct Situation {
    link: Option<CloudLink>,
    /// The instants of the drills under way.
    running: BTreeSet<i64>,
}

/// The leader has one. It sweeps at first, and whenever a drill has begun or ended.
#[derive(Default)]
pub struct Sweeper(Option<watch::Sender<Situation>>);

async fn sweep(link: &CloudLink, situation: &watch::Receiver<Situation>) -> anyhow::Result<()> {
    let admin = cloud::log_in(Some(link)).await?;
    let mut result = Ok(());

    for sandbox in Sandbox::all(&admin).await? {
        // A run is known here before it makes a sandbox. A former leader knows nothing of the present runs.
        let is_abandoned =
            situation.has_changed().is_ok() && !situation.borrow().running.contains(&sandbox.at);
        if is_abandoned {
            tracing::info!("deleting the project {} of an interrupted drill", sandbox.project());
            result = sandbox.delete().await.and(result);
        }
    }
    result
}

async fn keep_sweeping(mut situation: watch::Receiver<Situation>) {
    while situation.has_changed().is_ok() {
        let link = situation.borrow_and_update().link.clone();
        let swept = match link {
            Some(link) => sweep(&link, &situation).await,
            None => Ok(()),
        };

        match swept {
            Ok(()) => drop(situation.changed().await),
            Err(error) => {
                tracing::debug!("the copies of interrupted drills are not deleted yet: {error:#}");
                drop(tokio::time::timeout(RETRY_PERIOD, situation.changed()).await);
            }
        }
    }
}

impl Sweeper {
    /// Call it before a drill that is in `running` starts.
    pub fn follow(&mut self, settings: &Settings, running: BTreeSet<i64>) {
        let now = Situation { link: settings.cloud.clone(), running };
        match &self.0 {
            Some(sender) if *sender.borrow() == now => {}
            Some(sender) => drop(sender.send_replace(now)),
            None => {
                let (sender, receiver) = watch::channel(now);
                spawn_local(keep_sweeping(receiver));
                self.0 = Some(sender);
            }
        }
    }
}
