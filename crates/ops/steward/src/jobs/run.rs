//! [`Run`]: one run of a schedule. [`RunSummary`]: what it has done.

use crate::cloud;
use anyhow::{Context, bail};
use backup::{LeftOut, Limits, Repository, S3Access, Store};
use backup_api::ON_REQUEST;
use backup_core::Item;
use schedule::{Counting, TimeZone};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use steward_core::expiry::Policy;
use steward_core::{LOCAL_STORE, MANUAL, Outcome, Rate, Schedule, Settings, StoreSettings, text};

/// The failures that a run's summary names.
const NAMED_MAX: usize = 3;

pub struct Run {
    /// Of its schedule.
    pub name: String,
    /// Its instant.
    pub at: i64,
    pub settings: Settings,
    /// The steward's folder.
    pub dir: PathBuf,
    /// Set in a schedule's run by hand, as in [`Policy`].
    pub by_hand_since: Option<i64>,
}

pub fn zone(schedule: &Schedule) -> anyhow::Result<TimeZone> {
    match schedule.timezone.as_deref() {
        None | Some("UTC") => Ok(TimeZone::UTC),
        Some(name) => {
            TimeZone::get(name).with_context(|| format!("this host's tzdata lacks the time zone {name:?}"))
        }
    }
}

/// `dir` is the steward's folder, which has the local store.
pub fn store(settings: &StoreSettings, dir: &Path) -> anyhow::Result<Store> {
    let StoreSettings { url, access_key, secret_key, region, ca, virtual_host, .. } = settings.clone();
    let url = if url == LOCAL_STORE {
        std::path::absolute(dir.join("backups"))?.display().to_string()
    } else {
        url
    };
    let limits = Limits {
        connections: settings.connections.map(Into::into),
        upload: settings.upload_limit.map(Rate::bytes_per_second),
        download: settings.download_limit.map(Rate::bytes_per_second),
    };
    let store = Store::new(&url, &S3Access { access_key, secret_key, region, ca, virtual_host })?;
    Ok(store.with_limits(limits).with_cache(backup::cache_folder(dir)))
}

/// What a run has done so far. One item's failure holds no other up.
#[derive(Default)]
pub struct RunSummary {
    pub made: u64,
    pub removed: u64,
    /// What the operator should know of a run that worked.
    pub notes: Vec<String>,
    failures: Vec<String>,
    omissions: Vec<String>,
    /// Buckets and folders that this run could not read whole. Their older backups may have the only copy of
    /// what their newer ones lack, so none expires.
    pub partly_unreadable: BTreeSet<Item>,
}

impl RunSummary {
    pub fn fail(&mut self, item: impl std::fmt::Display, error: &anyhow::Error) {
        tracing::warn!("{item}: {error:#}");
        self.failures.push(format!("{item}: {}", cloud::describe(error)));
    }

    /// Names what is selected, and what no run can save as it is now. The run is not ok then.
    pub fn leave_out(&mut self, sentence: String) {
        tracing::warn!("{sentence}");
        self.omissions.push(sentence);
    }

    /// Names the files or objects that an item's new backup lacks.
    pub fn note_gaps(&mut self, item: &Item, left_out: &LeftOut) {
        if !left_out.is_empty() {
            self.leave_out(format!("{item}: {left_out}"));
        }
        if left_out.has_unreadable() {
            self.partly_unreadable.insert(item.clone());
        }
    }

    /// Takes in the summary of a part of the run.
    pub fn absorb(&mut self, part: RunSummary) {
        self.made += part.made;
        self.removed += part.removed;
        self.notes.extend(part.notes);
        self.failures.extend(part.failures);
        self.omissions.extend(part.omissions);
        self.partly_unreadable.extend(part.partly_unreadable);
    }

    pub fn has_failed(&self) -> bool {
        !self.failures.is_empty()
    }

    pub(super) fn outcome(self, noun: &str, transfer: &str) -> Outcome {
        let tally = format!("{} made, {} removed{transfer}", text::count(self.made, noun), self.removed);
        self.outcome_with(tally)
    }

    pub(super) fn drill_outcome(self) -> Outcome {
        let tally = format!("{} restored and booted", text::count(self.made, "server"));
        self.outcome_with(tally)
    }

    fn outcome_with(self, tally: String) -> Outcome {
        let RunSummary { made, removed, notes, failures, omissions, .. } = self;
        let is_incomplete = failures.is_empty() && !omissions.is_empty();
        let is_ok = failures.is_empty() && !is_incomplete;
        let count = failures.len() + omissions.len() + notes.len();
        let mut parts: Vec<String> =
            failures.into_iter().chain(omissions).chain(notes).take(NAMED_MAX).collect();
        parts.extend(count.checked_sub(NAMED_MAX + 1).map(|more| format!("and {} more", more + 1)));

        parts.insert(if is_ok { 0 } else { parts.len() }, tally);
        Outcome { is_ok, summary: parts.join("; "), made, removed, is_incomplete }
    }
}

impl Run {
    pub fn new(name: String, at: i64, settings: Settings, dir: PathBuf) -> Run {
        Run { name, at, settings, dir, by_hand_since: None }
    }

    /// The retention that this run applies.
    pub(super) fn policy(&self, counting: Counting) -> anyhow::Result<Policy> {
        let schedule = self.schedule();
        let zone = zone(schedule)?;
        Ok(Policy {
            keep: schedule.keep,
            counting,
            when: schedule.when,
            zone,
            by_hand_since: self.by_hand_since,
        })
    }

    /// False for `loligo backup create`, and for a backup that a user has asked for.
    pub(crate) fn is_scheduled(&self) -> bool {
        self.name != MANUAL && self.name != ON_REQUEST
    }

    pub(crate) fn schedule(&self) -> &Schedule {
        &self.settings.schedules[&self.name]
    }

    pub async fn repository(&self) -> anyhow::Result<Repository> {
        let name = self.schedule().store.as_deref().unwrap_or_default();
        let Some(settings) = self.settings.stores.get(name) else { bail!("no store is named {name}") };
        match store(settings, &self.dir)? {
            store if settings.url == LOCAL_STORE => Repository::open_or_create(store, &settings.key).await,
            store => Repository::open(store, &settings.key).await,
        }
    }
}
