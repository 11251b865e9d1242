//! A restore in place: a staging image is filled beside each disk, and all are swapped in when all are whole.
//!
//! The cloud swaps its own disks, under a [`Hold`]. Below its format level 4 it offers none. Then the checks
//! are made again just before the swap, and this process swaps, as it does for all other images.

use super::Restorer;
use super::hold::Hold;
use super::plan::{Plan, Refused, Request, Target};
use super::report::Restored;
use super::server_in_place::FormerMachine;
use anyhow::{Context, ensure};
use backup::disks::SNAPSHOT_PREFIX;
use backup::holders::Action;
use backup::replace::{self, Former};
use backup::{StagingImage, size};
use backup_core::restore::{Outcome, Step};
use cloud_client::Api;
use rados::{Local, Pool};
use runtime::say;
use std::time::Duration;
use steward_core::ownership::Refusal;
use steward_core::text::quote;
use tokio::time::{Instant, sleep};

/// The wait for another restore of the same disks. It outlasts the hold of one that was killed.
pub(super) const HOLD_WAIT: Duration = Duration::from_secs(90);

/// A step's error, and what is known of the disks after it.
type StepResult = Result<(), (Outcome, anyhow::Error)>;

fn failed(error: impl Into<anyhow::Error>) -> (Outcome, anyhow::Error) {
    (Outcome::Failed, error.into())
}

/// The work on one target.
struct Replacement<'a> {
    target: &'a Target<'a>,
    pool: Pool<Local>,
    former: Option<Former>,
    /// The former image's name in the trash. The cloud purges only those that end in `.deleted`.
    label: String,
    staging_name: String,
    staging_id: String,
    staging: Option<StagingImage>,
}

impl Replacement<'_> {
    async fn close_staging(&mut self) -> anyhow::Result<()> {
        match self.staging.take() {
            Some(staging) => staging.close().await,
            None => Ok(()),
        }
    }

    fn intention(&self) -> String {
        let fate = match &self.former {
            None => "its image is missing, and would be made anew",
            Some(former) if former.is_overwritten => "its present content would stay as a snapshot",
            Some(former) if former.snapshots().next().is_some() => {
                "its snapshots would be copied, and its present image would go to the trash"
            }
            Some(_) => "its present image would go to the trash",
        };

        let Target { description, node, .. } = self.target;
        format!("{} would be restored: {description}, {}; {fate}", self.target.image_spec(), size(node.size))
    }

    fn restored(&self) -> Restored {
        let image = Restored::new("rbd", &self.target.image_spec());
        match &self.former {
            Some(former) if former.is_overwritten => {
                Restored { former_snapshot: Some(replace::undo_snapshot(&self.staging_id)), ..image }
            }
            Some(former) => Restored { former_id: Some(former.id.clone()), ..image },
            None => image,
        }
    }

    fn undo_hint(&self) -> Option<String> {
        let former = self.former.as_ref()?;
        let image_spec = self.target.image_spec();
        Some(if former.is_overwritten {
            let snapshot = quote(&format!("{image_spec}@{}", replace::undo_snapshot(&self.staging_id)));
            format!(
                "  Its former content is a snapshot. To get that back, stop its users and run:\n    \
                 loligo rbd snap rollback {snapshot}"
            )
        } else {
            super::undo::advice(self.target.location(), &former.id)
        })
    }
}

struct InPlace<'a> {
    restorer: &'a Restorer<'a>,
    request: &'a Request<'a>,
    plan: &'a Plan<'a>,
    hold: Option<Hold<'a>>,
}

impl InPlace<'_> {
    /// Does work while the cloud's hold, if there is one, is kept.
    async fn held(&self, work: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
        let Some(hold) = &self.hold else { return work.await };
        tokio::select! {
            lost = hold.keep() => Err(lost),
            done = work => done,
        }
    }

    async fn fill(&self, disk: &mut Replacement<'_>) -> anyhow::Result<()> {
        let Target { node, saved, image, bytes, .. } = disk.target;
        backup::clear_staging_images(&disk.pool, image, &disk.label).await?;

        // The image may have changed before the hold began.
        disk.former = Former::find(&disk.pool, image).await?;
        let staging = match &disk.former {
            Some(former) => StagingImage::like_former(&disk.pool, &disk.staging_name, *bytes, former).await?,
            None => StagingImage::like_saved(&disk.pool, &disk.staging_name, *bytes, saved).await?,
        };
        disk.staging_id = staging.id().to_owned();
        let on_chunk = |bytes| self.request.observer.filled(bytes);
        self.restorer.repository.fill(node, disk.staging.insert(staging), &on_chunk).await
    }

    /// Why the server must keep its present hardware, TPM and UEFI variables.
    fn machine_obstacle(&self, disks: &[Replacement<'_>]) -> Option<&'static str> {
        let Some(root) = disks.iter().find(|disk| self.request.is_root(disk.target)) else {
            return Some("the root disk is not restored");
        };

        if self.hold.is_none() {
            Some("the cloud's upgrade is not finalized")
        } else if root.former.as_ref().is_some_and(|former| former.is_overwritten) {
            Some("the root disk is mirrored or in a group, so that could not be undone")
        } else {
            None
        }
    }

    /// No disk is swapped unless all can be.
    async fn check_again(&self, disks: &[Replacement<'_>]) -> anyhow::Result<()> {
        for disk in disks {
            if let Some(present) = Former::find(&disk.pool, &disk.target.image).await? {
                let is_same = disk.former.as_ref().is_some_and(|former| former.id == present.id);
                ensure!(is_same, "another image has taken the name {}", disk.target.image_spec());
            }

            if let Some(former) = &disk.former {
                former.await_free(&disk.pool, Action::RestoreInPlace).await?;
                if let Some(key_id) = disk.target.key_id.as_ref().filter(|_| !former.is_overwritten) {
                    super::undo::note_key(&disk.pool, &former.id, key_id).await?;
                }
                if let Some((api, server)) = self.plan.api.zip(self.request.whole_server())
                    && self.request.is_root(disk.target)
                    && self.machine_obstacle(disks).is_none()
                {
                    FormerMachine::note(api, server, &disk.pool, &former.id).await?;
                } else if self.plan.api.is_some() {
                    // An attempt that has failed may have left its note.
                    FormerMachine::forget(&disk.pool, &former.id).await?;
                }
            }
        }

        if self.hold.is_none() {
            let now = self.request.plan(self.plan.api).await?;
            let is_same =
                now.targets.iter().map(Target::location).eq(self.plan.targets.iter().map(Target::location));
            ensure!(is_same, "a volume has moved meanwhile");
        }

        Ok(())
    }

    async fn swap(&self, disks: &mut [Replacement<'_>]) -> StepResult {
        self.held(self.check_again(disks)).await.map_err(failed)?;

        if let Some(hold) = &self.hold {
            for disk in disks.iter_mut() {
                disk.close_staging().await.map_err(failed)?;
            }
            let ids = Vec::from_iter(disks.iter().map(|disk| disk.staging_id.clone()));
            return hold.swap(&ids).await.map_err(|e| (Outcome::BrokenOff, e))?.map_err(failed);
        }

        for disk in disks.iter() {
            let Replacement { target, pool, label, staging_name, staging_id, .. } = disk;
            match replace::replace(pool, &target.image, staging_name, staging_id, label).await {
                Ok(()) => {}
                Err(refusal @ replace::Error::Refused(_)) => return Err(failed(refusal)),
                Err(e) => {
                    let advice =
                        format!("the swap of {} was broken off: repeat the command", target.image_spec());
                    return Err((Outcome::BrokenOff, anyhow::Error::new(e).context(advice)));
                }
            }
        }
        Ok(())
    }

    async fn discard(&self, disks: &mut [Replacement<'_>]) -> anyhow::Result<()> {
        let mut result = Ok(());
        for disk in disks.iter_mut() {
            result = result.and(disk.close_staging().await);
            if self.hold.is_none() {
                let removed = replace::discard(&disk.pool, &disk.staging_name).await;
                result = result.and(removed.with_context(|| format!("cannot remove {}", disk.staging_name)));
            }
        }

        match &self.hold {
            Some(hold) => result.and(hold.cancel().await),
            None => result,
        }
    }

    async fn run(&self, disks: &mut [Replacement<'_>]) -> anyhow::Result<()> {
        let mut result = Ok(());
        let mut next = Some(Step::FIRST);

        while let Some(step) = next {
            let done = match step {
                Step::Fill(n) => {
                    let filled = self.held(self.fill(&mut disks[n])).await;
                    filled.context("no disk was changed").map_err(failed)
                }
                Step::Swap => self.swap(disks).await,
                // The cloud has cleaned up behind its own swap.
                Step::Discard if self.hold.is_some() && result.is_ok() => Ok(()),
                Step::Discard => {
                    if let Err(e) = self.discard(disks).await {
                        say::aside(&format!("{e:#}"));
                    }
                    Ok(())
                }
            };
            next = step.next(done.as_ref().err().map_or(Outcome::Done, |(outcome, _)| *outcome), disks.len());
            result = result.and(done.map_err(|(_, error)| error));
        }

        for disk in disks {
            result = result.and(disk.close_staging().await);
        }
        result
    }

    /// Names each disk that is replaced, also if a later one is not.
    async fn report(&self, disks: &[Replacement<'_>], is_complete: bool) -> anyhow::Result<()> {
        for disk in disks {
            let is_swapped = async || {
                rbd::directory::id_of(&disk.pool, &disk.target.image)
                    .await
                    .is_ok_and(|id| id == disk.staging_id)
            };
            if !is_complete && !is_swapped().await {
                continue;
            }

            let report = self.restorer.report;
            let line = format!("{} is restored: {}", disk.target.image_spec(), disk.target.description);
            report.add(disk.restored(), &line)?;
            disk.undo_hint().iter().try_for_each(|advice| report.say(advice))?;

            // `rbd trash purge` leaves an image that has snapshots. The cloud removes those of its own.
            if let Some(former) = disk.former.as_ref().filter(|former| !former.is_overwritten)
                && self.plan.api.is_none()
                && let Err(e) = replace::remove_snapshots(&disk.pool, &former.id, SNAPSHOT_PREFIX).await
            {
                say::aside(&format!("the former disk keeps its snapshots {SNAPSHOT_PREFIX}*: {e}"));
            }
        }

        Ok(())
    }
}

impl Restorer<'_> {
    async fn plan_when_free<'a>(
        &self,
        request: &Request<'a>,
        api: Option<&'a Api>,
    ) -> anyhow::Result<Plan<'a>> {
        let began = Instant::now();
        let mut is_reported = false;
        loop {
            let planned = request.plan(api).await;
            let refused = planned.as_ref().err().and_then(|e| e.downcast_ref::<Refused>());
            let Some(refused) = refused.filter(|refused| refused.refusal == Refusal::Restoring) else {
                return planned;
            };
            if self.is_dry_run || began.elapsed() > HOLD_WAIT {
                return planned;
            }

            if !std::mem::replace(&mut is_reported, true) {
                say::aside(&format!("waiting, since {refused}"));
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Replaces the disks of a request by their backups.
    pub async fn replace(&self, request: &Request<'_>) -> anyhow::Result<()> {
        let api = request.log_in(self.cluster).await?;
        let plan = self.plan_when_free(request, api.as_ref()).await?;

        let mut disks = Vec::new();
        for target in &plan.targets {
            self.repository.check_disk(target.node)?;
            let pool = self.cluster.pool_of(target.location()).await?;
            let former = Former::find(&pool, &target.image).await?;
            if let Some(former) = &former {
                former.check_free(&pool, Action::RestoreInPlace).await?;
            }

            let label = format!("{}{}", target.image, if plan.api.is_some() { ".deleted" } else { "" });
            let staging_name = backup::new_staging_name(&target.image);
            disks.push(Replacement {
                target,
                pool,
                former,
                label,
                staging_name,
                staging_id: String::new(),
                staging: None,
            });
        }

        let is_in_place = request.new_volumes.is_empty();
        request.name_missing_disks();
        request.observer.set_unfinished(is_in_place);

        let mut hold = None;
        if let Some(api) = plan.api {
            if Hold::is_offered(api).await? {
                let name = format!("backup {} of {}", request.backup.id.short(), request.backup.item);
                let name = String::from_iter(name.chars().take(255));
                let held = Vec::from_iter(plan.targets.iter().map(Target::held));
                hold = Some(Hold::begin(api, &name, &held, request.observer, self.is_dry_run).await?);
            } else {
                say::aside(
                    "the cloud's upgrade is not finalized, so it cannot hold the disks: use none of them now",
                );
            }
        }
        if self.is_dry_run {
            return disks.iter().try_for_each(|disk| {
                self.report.add(Restored::new("rbd", &disk.target.image_spec()), &disk.intention())
            });
        }
        for (disk, name) in disks.iter_mut().zip(hold.iter().flat_map(Hold::staging_images)) {
            disk.staging_name = name;
        }

        let work = InPlace { restorer: self, request, plan: &plan, hold };
        let result = work.run(&mut disks).await;
        if !is_in_place {
            return result;
        }

        let completed = match plan.api.filter(|_| result.is_ok()) {
            Some(api) => request.complete(api, &plan.targets, work.machine_obstacle(&disks)).await,
            None => Ok(()),
        };
        work.report(&disks, result.is_ok()).await?;
        result?;

        completed
            .context("the disks are restored, but their server's settings may not be: repeat the restore")?;
        request.observer.set_unfinished(false);
        Ok(())
    }
}
