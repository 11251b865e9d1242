//! The fate of the buckets of a project that the cloud has deleted.
//!
//! Its user is suspended, which closes the buckets to everybody. That is undone if the project comes back, as
//! by a restore of the cloud. Data is deleted only if the operator has set a time for that, and only right
//! after the cloud has said once more that the project is gone.

use crate::admin::Admin;
use crate::error::{Error, Result};
use crate::vault::Vault;
use s3_store::records::{DeletedProject, User};
use s3_store::registry::{Update, key};
use s3_store::{DAY_MS, LocalFuture, Store};

/// A cloud's projects.
pub trait Projects {
    /// The name of a project. `None` only if the cloud has said that it has none of this id.
    fn name<'a>(&'a self, id: &'a str) -> LocalFuture<'a, Result<Option<String>>>;
}

/// A deleted project, and what will become of its buckets.
#[derive(Debug)]
pub struct Fate {
    pub user: User,
    pub buckets: Vec<String>,
    /// `None` keeps them.
    pub purge_at: Option<u64>,
}

/// Gives a deleted project's next record, and suspends its user if the deletion is news.
fn next_record(old: Option<DeletedProject>, user: &mut User, buckets: &[String], now: u64) -> DeletedProject {
    let Some(old) = old else {
        let was_suspended = std::mem::replace(&mut user.is_suspended, true);
        return DeletedProject { closed: Some(now), was_suspended, buckets: buckets.to_vec() };
    };

    if !user.is_suspended {
        return DeletedProject::default();
    }

    // A bucket that was restored or linked since then gets the whole time, too.
    if old.closed.is_none() || buckets.iter().any(|name| !old.buckets.contains(name)) {
        return DeletedProject { closed: Some(now), buckets: buckets.to_vec(), ..old };
    }
    old
}

async fn close(store: &Store, id: &str) -> Result<Option<Fate>> {
    let buckets = store.buckets_of(id, "", usize::MAX).await?;
    let buckets: Vec<String> = buckets.into_iter().map(|(name, _)| name).collect();
    let days = store.config().await?.limits.deleted_project_days;

    let apply = async |update: &mut Update<'_>| {
        let Some(mut user) = update.get::<User>(&key::user(id)).await? else { return Ok(None) };
        let old = update.get(&key::deleted_project(id)).await?;
        let record = next_record(old, &mut user, &buckets, store.now());
        update.put(&key::user(id), &user);
        update.put(&key::deleted_project(id), &record);

        let purge_at = record.closed.zip(days).map(|(closed, days)| closed + u64::from(days) * DAY_MS);
        Ok(Some(Fate { user, buckets: buckets.clone(), purge_at }))
    };
    store.registry.update(apply).await
}

async fn reopen(store: &Store, id: &str) -> Result<()> {
    let apply = async |update: &mut Update<'_>| {
        if let Some(record) = update.get::<DeletedProject>(&key::deleted_project(id)).await?
            && let Some(mut user) = update.get::<User>(&key::user(id)).await?
        {
            user.is_suspended &= record.was_suspended;
            update.put(&key::user(id), &user);
            update.remove(&key::deleted_project(id));
        }
        Ok::<_, Error>(())
    };
    store.registry.update(apply).await
}

async fn review_one(store: &Store, cloud: &dyn Projects, id: &str) -> Result<Option<Fate>> {
    if cloud.name(id).await?.is_some() {
        return reopen(store, id).await.map(|()| None);
    }

    store.registry.refresh().await?;
    store.require_level_4("Closing a deleted project's buckets").await?;
    close(store, id).await
}

/// Asks the cloud about each project, closes or reopens their buckets, and gives the deleted ones.
pub fn review<'a>(store: &'a Store, cloud: &'a dyn Projects) -> LocalFuture<'a, Result<Vec<Fate>>> {
    Box::pin(async move {
        let mut fates = Vec::new();
        for (id, user) in store.registry.list::<User>(&key::user(""), "", usize::MAX).await? {
            if user.is_project {
                fates.extend(review_one(store, cloud, &id).await?);
            }
        }
        Ok(fates)
    })
}

/// Removes the deleted projects whose time has come, with their buckets. Locked versions stay for a later
/// pass. A project that fails holds up no other.
pub fn purge<'a>(
    store: &'a Store,
    master: &'a Vault,
    cloud: &'a dyn Projects,
) -> LocalFuture<'a, Result<()>> {
    Box::pin(async move {
        let mut result = Ok(());
        for (id, _) in
            store.registry.list::<DeletedProject>(&key::deleted_project(""), "", usize::MAX).await?
        {
            let purge_at = review_one(store, cloud, &id).await?.and_then(|fate| fate.purge_at);
            if purge_at.is_none_or(|time| store.now() < time) {
                continue;
            }

            tracing::info!("purging the buckets of the deleted project {id}");
            let parameters = vec![("uid".to_owned(), id), ("purge-data".to_owned(), "true".to_owned())];
            let admin = Admin { store, master, parameters };
            result = result.and(admin.run("user rm").await.map(drop));
        }
        result
    })
}
