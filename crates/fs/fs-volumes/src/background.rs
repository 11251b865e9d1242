//! Finds the clones and purges that are due, and runs some of each at a time.

use crate::failure::{Failure, Result};
use crate::jobs::{Job, Kind, Settings};
use crate::names::TRASH;
use crate::volume::Volume;
use fs_client::Mount;
use rados_core::{Host, Rados};
use std::rc::Rc;
use std::time::Duration;
use types::Errno;

const PURGES_AT_ONCE: usize = 4;
/// The time after an error.
const RETRY_AFTER: Duration = Duration::from_secs(10);

impl<M: Mount> Volume<M> {
    /// Takes these settings. If they are new, it goes on with the work that the file system records.
    pub fn resume(self: &Rc<Self>, settings: Settings) {
        if self.settings.replace(settings) != settings {
            self.wake();
        }
    }

    /// True while no clone or purge runs, and none is looked for.
    pub fn is_idle(&self) -> bool {
        !self.jobs.is_scanning.get() && self.jobs.all.borrow().is_empty()
    }

    /// There may be new work, or capacity for it.
    pub(crate) fn wake(self: &Rc<Self>) {
        self.jobs.should_scan.set(true);
        if self.jobs.is_scanning.replace(true) {
            return;
        }

        let volume = self.clone();
        self.rados().spawn(async move {
            while volume.jobs.should_scan.replace(false) {
                if let Err(failure) = volume.scan().await {
                    let again = volume.rest("the search for clones and purges", failure).await;
                    volume.jobs.should_scan.set(again);
                }
            }
            volume.jobs.is_scanning.set(false);
        });
    }

    /// Waits after an error. False if the file system is gone.
    async fn rest(&self, what: &str, (errno, why): Failure) -> bool {
        if errno == Errno::ENXIO {
            return false;
        }
        tracing::warn!("volume {}: {what} failed, and is tried again: {errno}, {why}", self.name);
        self.rados().sleep(RETRY_AFTER).await;
        true
    }

    async fn scan(self: &Rc<Self>) -> Result<()> {
        let is_new = |kind, entry: &str| !self.jobs.all.borrow().contains_key(&(kind, entry.to_owned()));
        let quota_left = |kind, limit: usize| limit.saturating_sub(self.jobs.running(kind));
        let clones = quota_left(Kind::Clone, self.settings.get().max_concurrent_clones);
        if clones > 0 {
            let entries = self.clone_index().await?.into_iter().map(|(entry, _)| entry);
            entries
                .filter(|entry| is_new(Kind::Clone, entry))
                .take(clones)
                .for_each(|entry| self.start(Kind::Clone, entry));
        }

        if let Some(trash) = self.find_dir(TRASH).await? {
            let entries = self.names(&trash, quota_left(Kind::Purge, PURGES_AT_ONCE), |entry, _| {
                is_new(Kind::Purge, entry)
            });
            entries.await?.into_iter().for_each(|entry| self.start(Kind::Purge, entry));
        }

        Ok(())
    }

    fn start(self: &Rc<Self>, kind: Kind, entry: String) {
        let volume = self.clone();
        let job = Rc::new(Job::default());
        self.jobs.all.borrow_mut().insert((kind, entry.clone()), job.clone());
        self.rados().spawn(async move {
            let (what, result) = match kind {
                Kind::Clone => ("a clone", volume.run_clone(&entry, &job).await),
                Kind::Purge => ("a purge", volume.purge(&entry).await),
            };
            if let Err(failure) = result {
                job.is_resting.set(true);
                volume.wake();
                volume.rest(what, failure).await;
            }

            volume.jobs.all.borrow_mut().remove(&(kind, entry));
            volume.wake();
        });
    }
}
