//! Which bucket a name means.
//!
//! S3 has one namespace for all projects, and Swift one for each. A container takes its name in S3's if the
//! name is valid and free there, so that both APIs and the operator call it the same. Any other container is
//! *scoped*: its full name is `PROJECT/NAME`. For its project it hides another's bucket of that name.

use s3_store::records::{Bucket, bucket_name, tenant_of};
use s3_store::{Error, Result, Store};
use std::collections::BTreeMap;
use std::rc::Rc;

/// A project's scoped container.
pub async fn scoped(store: &Store, project: &str, name: &str) -> Result<Option<Rc<Bucket>>> {
    match store.bucket(&bucket_name(project, name)).await {
        Ok(bucket) => Ok(Some(bucket).filter(|bucket| bucket.owner == project)),
        Err(Error::NoSuchBucket) => Ok(None),
        Err(error) => Err(error),
    }
}

/// A container of a Swift account: one of its own, or a bucket that release 0.4 served there as shared.
///
/// Being public, or shared at storage level 4, is not enough. Otherwise a stranger's writable bucket
/// `backups` would collect a project's backups.
pub async fn container(store: &Store, account: &str, name: &str) -> Result<Rc<Bucket>> {
    if let Some(bucket) = scoped(store, account, name).await? {
        return Ok(bucket);
    }
    if let Some((tenant, name)) = name.split_once(':') {
        return store.bucket(&bucket_name(tenant, name)).await;
    }

    let bucket = store.bucket(&bucket_name(tenant_of(account), name)).await?;
    let was_shared = bucket.former_sharing.as_ref().is_none_or(|sharing| sharing.names(account));
    let is_in_account = bucket.owner == account || (was_shared && bucket.sharing().names(account));
    if is_in_account { Ok(bucket) } else { Err(Error::NoSuchBucket) }
}

/// When each bucket of a user was made, by the name that this user reaches it by.
pub async fn owned(store: &Store, user: &str) -> Result<BTreeMap<String, u64>> {
    // All are read: a user has a thousand by default.
    let all = BTreeMap::from_iter(store.buckets_of(user, "", usize::MAX).await?);

    let short_name = |full: &str| match full.split_once('/') {
        Some((_, name)) => name.to_owned(),
        // The operator can give a project a bucket that one of its containers hides.
        None if all.contains_key(&bucket_name(user, full)) => format!(":{full}"),
        None => full.to_owned(),
    };
    Ok(all.iter().map(|(full, created)| (short_name(full), *created)).collect())
}
