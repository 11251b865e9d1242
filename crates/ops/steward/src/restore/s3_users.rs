//! The restore of S3's settings and users, with their IAM users and topics.
//!
//! A user may exist already: `up --s3` makes one, and so does a project's first request. It then gets what it
//! has lost, but nothing that it has given up, and nothing that belongs to a stranger of its name.

use super::Restorer;
use super::report::Restored;
use super::settings::SavedSettings;
use anyhow::{Context, bail};
use s3::{DEFAULT_POOL, SavedStore, Session};
use s3_store::iam::Directory;
use s3_store::records::User;
use s3_store::registry::key;
use s3_store::{Error, Store};
use std::collections::BTreeSet;

struct Source<'a> {
    s3: &'a SavedStore,
    master_key: &'a str,
    /// The backup is of another cluster than this one.
    is_foreign: bool,
}

/// What a user that exists lacks of its saved self.
struct Gaps {
    keys: usize,
    entities: usize,
    /// It is the saved user, or has nothing that the saved one's keys must not reach.
    is_heir: bool,
    /// It has neither the saved keys nor the saved account, so it has never revoked them.
    takes_keys: bool,
    takes_directory: bool,
}

impl Gaps {
    async fn find(store: &Store, source: &Source<'_>, saved: &User, present: &User) -> anyhow::Result<Gaps> {
        let own = match &present.account {
            Some(account) => store.registry.get::<Directory>(&key::iam(account)).await?,
            None => None,
        };
        let own = own.as_ref().map(|own| &own.entities);
        let saved_entities = source.s3.directory_of(saved).into_iter().flat_map(|all| all.entities.keys());
        let entities = saved_entities.filter(|name| own.is_none_or(|own| !own.contains_key(*name))).count();

        let keys = saved.keys.keys().filter(|access| !present.keys.contains_key(*access)).count();
        let has_saved_key = keys < saved.keys.len();
        let is_unused = store.buckets_of(&present.id, "", 1).await?.is_empty();
        let is_heir = has_saved_key || is_unused || (present.is_project && saved.is_project);

        Ok(Gaps {
            keys,
            entities,
            is_heir,
            takes_keys: is_heir && source.is_foreign && !has_saved_key,
            takes_directory: is_heir
                && present.account != saved.account
                && own.is_none_or(|own| own.is_empty())
                && saved.account.is_some(),
        })
    }
}

impl Restorer<'_> {
    /// Completes a user that exists. `session` is `None` in a dry run.
    async fn complete_s3_user(
        &self,
        source: &Source<'_>,
        saved: &User,
        gaps: &Gaps,
        session: Option<&Session>,
    ) -> anyhow::Result<()> {
        let what = format!("the S3 user {}", saved.id);
        if gaps.takes_keys || gaps.takes_directory {
            if let Some(session) = session {
                let (mut user, directory) = source.s3.user_for(saved, source.master_key, session)?;
                user.keys.retain(|_, _| gaps.takes_keys);

                match session.merge_user(&user, directory.as_ref()).await {
                    Err(Error::PreconditionFailed) => {
                        bail!("another user has a key or the address of {what}")
                    }
                    merged => merged?,
                }
            }
            if (gaps.takes_keys && gaps.keys > 0) || gaps.takes_directory {
                self.say_restored(Restored::new("s3_user", &saved.id), &what)?;
            }
        }

        if gaps.keys > 0 && !gaps.takes_keys {
            let reason = format!("it exists, and does not get {} of its former keys", gaps.keys);
            self.report.leave_out(&what, &reason);
        }
        if gaps.entities > 0 && !gaps.takes_directory {
            let count = gaps.entities;
            let reason =
                format!("it exists, and does not get {count} of its IAM users, groups, roles and policies");
            self.report.leave_out(&what, &reason);
        }
        Ok(())
    }

    /// False if a stranger has the user's id.
    async fn missing_s3_user(
        &self,
        source: &Source<'_>,
        saved: &User,
        store: Option<&Store>,
        session: Option<&Session>,
    ) -> anyhow::Result<bool> {
        let what = format!("the S3 user {}", saved.id);
        let present = match store {
            Some(store) => store.user(&saved.id).await,
            None => Err(Error::NoSuchUser),
        };

        let mut is_heir = true;
        match (present, store) {
            (Ok(present), Some(store)) => {
                let gaps = Gaps::find(store, source, saved, &present).await?;
                is_heir = gaps.is_heir;
                self.complete_s3_user(source, saved, &gaps, session).await?;
            }
            (Ok(_) | Err(Error::NoSuchUser), _) => {
                if let Some(session) = session {
                    let (user, directory) = source.s3.user_for(saved, source.master_key, session)?;
                    match session.store.import_user(&user, directory.as_ref()).await {
                        Err(Error::PreconditionFailed) => {
                            bail!("another user has a key or the address of {what}")
                        }
                        imported => _ = imported?,
                    }
                }
                self.say_restored(Restored::new("s3_user", &saved.id), &what)?;
            }
            (Err(error), _) => return Err(error.into()),
        }

        for topic in source.s3.topics_of(&saved.id) {
            if let Some(store) = store
                && store.topic(&topic.owner, &topic.name).await?.is_some()
            {
                continue;
            }

            let name = format!("{}:{}", topic.owner, topic.name);
            if !is_heir {
                self.report.leave_out(&format_args!("the topic {name}"), "another user has its owner's id");
                continue;
            }
            if let Some(session) = session {
                source.s3.restore_topic(topic, source.master_key, session).await?;
            }
            self.say_restored(Restored::new("s3_topic", &name), &format!("the topic {name}"))?;
        }

        // In its own cluster, a user that has replaced all its keys is still the same.
        Ok(is_heir || !source.is_foreign)
    }

    /// Prepares the cluster for S3 if the former one had it, and adds what its users lack. Returns the ids
    /// that strangers have.
    pub(super) async fn missing_s3_users(
        &self,
        saved: &SavedSettings,
        is_foreign: bool,
    ) -> anyhow::Result<BTreeSet<String>> {
        let Some(s3) = &saved.s3 else { return Ok(BTreeSet::new()) };
        let master_key = saved.keys.get(&s3.master_key_name()).context("the records lack S3's master key")?;
        let source = Source { s3, master_key, is_foreign };

        let store = Session::find_store(&self.cluster.rados).await?;
        let session =
            if self.is_dry_run { None } else { Some(s3.prepare(&self.cluster.rados, master_key).await?) };
        if store.is_none() {
            self.say_restored(Restored::new("s3", DEFAULT_POOL), "S3, with its pools, master key and CA,")?;
        }

        let mut strangers = BTreeSet::new();
        for user in &s3.users {
            if !self.missing_s3_user(&source, user, store.as_ref(), session.as_ref()).await? {
                strangers.insert(user.id.clone());
            }
        }

        if let Some(days) = s3.deleted_project_days().filter(|_| is_foreign) {
            self.report.note(&format!("S3 purged deleted projects after {days} days, which no restore sets"));
        }
        Ok(strangers)
    }
}
