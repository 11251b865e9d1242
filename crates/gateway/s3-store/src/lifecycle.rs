//! Lifecycle rules at work. Each removal is conditional on what it was decided by.

use crate::error::{Error, Result};
use crate::listing::{Entry, Query};
use crate::notify::{Cause, Origin};
use crate::objects::{Condition, Deletion};
use crate::planted::Bug;
use crate::records::{Bucket, DeletedProject, LifecycleRule};
use crate::registry::key;
use crate::store::Store;
use crate::version::Version;
use futures_util::{StreamExt, stream};

/// A day in milliseconds.
pub const DAY_MS: u64 = 86_400_000;

const NAMES_AT_ONCE: usize = 16;

/// As in S3, the midnight in UTC after so many days.
fn after_days(time: u64, days: u32) -> u64 {
    let end = time.saturating_add(u64::from(days) * DAY_MS);
    end.checked_next_multiple_of(DAY_MS).unwrap_or(u64::MAX)
}

fn rules_of<'a>(bucket: &'a Bucket, name: &str) -> impl Iterator<Item = &'a LifecycleRule> {
    let has_prefix = move |rule: &LifecycleRule| name.starts_with(rule.prefix.as_deref().unwrap_or_default());
    bucket.lifecycle.iter().filter(move |rule| rule.is_enabled && has_prefix(rule))
}

fn removes_versions(rule: &LifecycleRule) -> bool {
    let has_count = rule.days.or(rule.noncurrent_days).or(rule.noncurrent_kept).is_some();
    has_count || rule.date.is_some() || rule.removes_markers == Some(true)
}

/// The prefixes of some enabled rules, without those that another one covers.
fn prefixes(bucket: &Bucket, applies: impl Fn(&LifecycleRule) -> bool) -> Vec<&str> {
    let rules = bucket.lifecycle.iter().filter(|rule| rule.is_enabled && applies(rule));
    let mut prefixes = Vec::from_iter(rules.map(|rule| rule.prefix.as_deref().unwrap_or_default()));
    prefixes.sort_unstable();
    prefixes.dedup_by(|longer, shorter| longer.starts_with(*shorter));
    prefixes
}

/// No rule about sizes selects an object whose size is unknown.
fn selects(rule: &LifecycleRule, version: &Version) -> bool {
    let size = version.known_size();
    rule.tags.iter().all(|tag| version.attributes.tags.contains(tag))
        && rule.larger_than.is_none_or(|bound| size.is_some_and(|size| size > bound))
        && rule.smaller_than.is_none_or(|bound| size.is_some_and(|size| size < bound))
}

/// When a current version expires, and by which rule.
pub fn expiration<'a>(bucket: &'a Bucket, name: &str, version: &Version) -> Option<(u64, &'a str)> {
    let time = |rule: &LifecycleRule| rule.date.or(rule.days.map(|days| after_days(version.modified, days)));
    rules_of(bucket, name)
        .filter(|rule| selects(rule, version))
        .filter_map(|rule| Some((time(rule)?, &*rule.id)))
        .min()
}

/// `newer`: when the next newer version came, and how many noncurrent ones are newer.
fn verdict(
    bucket: &Bucket,
    name: &str,
    version: &Version,
    newer: Option<(u64, u32)>,
    now: u64,
) -> Option<Deletion> {
    let mut rules = rules_of(bucket, name).filter(|rule| selects(rule, version));
    let mut condition = Condition { equals: Some(version.clone().into()), ..Condition::default() };
    let is_due = match newer {
        Some((since, count)) => {
            condition.is_noncurrent = true;
            let is_old = |rule: &LifecycleRule| match rule.noncurrent_days {
                Some(days) => after_days(since, days) <= now,
                None => rule.noncurrent_kept.is_some(),
            };
            rules.any(|rule| is_old(rule) && count >= rule.noncurrent_kept.unwrap_or(0))
        }
        None if version.is_marker => {
            condition.is_alone = true;
            let is_old = |days| after_days(version.modified, days) <= now;
            rules.any(|rule| rule.removes_markers == Some(true) || rule.days.is_some_and(is_old))
        }
        None => expiration(bucket, name, version).is_some_and(|(time, _)| time <= now),
    };

    let id = (newer.is_some() || version.is_marker).then(|| version.version_id());
    let owner = version.attributes.owner.clone();
    is_due.then(|| Deletion { condition, owner, ..Deletion::of(id) })
}

impl Store {
    /// Applies the rules of all buckets.
    pub async fn expire_all(&self) -> Result<()> {
        self.for_each_bucket(async |bucket| self.expire(bucket).await).await
    }

    /// Whether a bucket is a deleted project's, and waits for the operator's decision.
    async fn is_kept(&self, bucket: &Bucket) -> Result<bool> {
        let record = self.registry.get::<DeletedProject>(&key::deleted_project(&bucket.owner)).await?;
        Ok(record.is_some() && self.user(&bucket.owner).await?.is_suspended)
    }

    /// Applies a bucket's rules. It reads only the names that they are about, and judges each page by the
    /// rules of its moment.
    pub async fn expire(&self, bucket: &Bucket) -> Result<()> {
        for prefix in prefixes(bucket, removes_versions) {
            self.expire_versions(bucket, prefix).await?;
        }

        for prefix in prefixes(bucket, |rule| rule.upload_days.is_some()) {
            let bucket = self.reload(bucket).await?;
            if !self.is_kept(&bucket).await? {
                self.expire_uploads(&bucket, prefix).await?;
            }
        }
        Ok(())
    }

    async fn expire_versions(&self, bucket: &Bucket, prefix: &str) -> Result<()> {
        let max = self.tuning.page_rows as usize;
        let mut marker = (String::new(), None);
        let mut newer = None;
        loop {
            let query = Query { prefix, marker: (&marker.0, marker.1), max, ..Query::default() };
            let page = self.list_versions(bucket, query).await?;
            let bucket = self.reload(bucket).await?;
            if self.is_kept(&bucket).await? {
                return Ok(());
            }

            let now = self.confirmed_now().await;
            let mut due = Vec::new();
            for Entry { name, item, is_latest } in page.entries {
                let Some(version) = item else { continue };
                newer = newer.filter(|_| !is_latest);
                if let Some(deletion) = verdict(&bucket, &name, &version, newer, now) {
                    let ignores_locks = self.has(Bug::LifecycleIgnoresLocks);
                    due.push((name.clone(), Deletion { ignores_locks, ..deletion }));
                }

                newer = Some((version.modified, newer.map_or(0, |(_, count)| count + 1)));
                marker = (name, Some(version.position()));
            }
            self.delete_due(&bucket, &due).await?;

            if !page.is_truncated {
                return Ok(());
            }
        }
    }

    /// Works on several names at a time, and on the versions of one name in their order.
    async fn delete_due(&self, bucket: &Bucket, due: &[(String, Deletion)]) -> Result<()> {
        let by_rule = self.on_behalf_of(Origin { cause: Cause::Lifecycle, ..Origin::default() });
        let delete = async |versions: &[(String, Deletion)]| {
            for (name, deletion) in versions {
                match by_rule.delete(bucket, name, deletion).await {
                    Ok(_) | Err(Error::PreconditionFailed | Error::Locked) => {}
                    Err(e) => return Err(e),
                }
            }
            Ok(())
        };

        let names = stream::iter(due.chunk_by(|a, b| a.0 == b.0)).map(&delete);
        let results: Vec<Result<()>> = names.buffer_unordered(NAMES_AT_ONCE).collect().await;
        results.into_iter().collect()
    }

    async fn expire_uploads(&self, bucket: &Bucket, prefix: &str) -> Result<()> {
        let mut marker = (String::new(), None);
        let max = self.tuning.page_rows as usize;
        loop {
            let page = self
                .list_uploads(
                    bucket,
                    Query { prefix, marker: (&marker.0, marker.1), max, ..Query::default() },
                )
                .await?;
            let now = self.confirmed_now().await;
            for (name, upload) in page.entries.into_iter().filter_map(|entry| Some((entry.name, entry.item?)))
            {
                let days = rules_of(bucket, &name).filter_map(|rule| rule.upload_days).min();
                if days.is_some_and(|days| after_days(upload.initiated, days) <= now) {
                    match self.abort_upload(bucket, &name, upload.upload_id()).await {
                        Err(Error::NoSuchUpload) => {}
                        other => other?,
                    }
                }
                marker = (name, Some(upload.upload_id()));
            }

            if !page.is_truncated {
                return Ok(());
            }
        }
    }
}
