//! Deleting buckets with their objects.
//!
//! The operator may pass the locks that a bucket's owner could lift, and must say so. A retention in
//! compliance mode holds for everybody.

use super::arguments::Admin;
use crate::error::{Code, Error, Result};
use futures_util::{StreamExt, TryStreamExt, stream};
use s3_store::records::Bucket;
use s3_store::{Attributes, Deletion, Entry, Query, Version};

const PAGE: usize = 1000;
const AT_ONCE: usize = 32;

/// False if its lock keeps it.
async fn delete(admin: &Admin<'_>, bucket: &Bucket, entry: &Entry<Version>) -> Result<bool> {
    let Some(version) = &entry.item else { return Ok(true) };
    let store = admin.store;
    let id = Some(version.version_id());
    let mut deletion = Deletion::of(id);
    deletion.bypasses_governance = admin.flag("bypass-governance")? == Some(true);

    if admin.flag("bypass-legal-hold")? == Some(true) && version.attributes.legal_hold == Some(true) {
        let lift = |version: &Version| {
            let attributes = Attributes { legal_hold: Some(false), ..version.attributes.clone() };
            let lifted = Version { attributes, ..version.clone() };
            // A version that must stay keeps its hold.
            if lifted.is_locked(store.now(), deletion.bypasses_governance) {
                return Err(s3_store::Error::Locked);
            }
            Ok(lifted.attributes)
        };
        match store.update(bucket, &entry.name, id, false, &lift).await {
            Ok(_) | Err(s3_store::Error::Locked | s3_store::Error::NoSuchVersion) => {}
            Err(error) => return Err(error.into()),
        }
    }

    match store.delete(bucket, &entry.name, &deletion).await {
        Ok(_) => Ok(true),
        Err(s3_store::Error::Locked) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Deletes all versions that no lock keeps, and the bucket if that leaves none.
pub async fn bucket(admin: &Admin<'_>, bucket: &Bucket) -> Result<()> {
    let mut marker = (String::new(), None);
    let mut locked = 0;
    loop {
        let query = Query { marker: (&marker.0, marker.1), max: PAGE, ..Query::default() };
        let page = admin.store.list_versions(bucket, query).await?;
        if admin.store.reload(bucket).await?.owner != bucket.owner {
            return Err(Error::new(Code::InvalidBucketState, "The bucket has got another owner."));
        }

        let deletions = page.entries.iter().map(|entry| delete(admin, bucket, entry));
        let results: Vec<bool> = stream::iter(deletions).buffer_unordered(AT_ONCE).try_collect().await?;
        locked += results.iter().filter(|is_deleted| !**is_deleted).count();

        let Some(last) = page.entries.last().filter(|_| page.is_truncated) else { break };
        marker = (last.name.clone(), last.item.as_ref().map(Version::position));
    }

    if locked > 0 {
        return Err(Error::denied(format!(
            "The object lock of {} keeps {locked} of its versions. bypass-governance and bypass-legal-hold \
             pass all locks but those in compliance mode.",
            bucket.name
        )));
    }
    Ok(admin.store.delete_bucket(bucket).await?)
}

/// Purges each bucket of a user. One that fails holds up no other.
pub async fn buckets_of(admin: &Admin<'_>, user: &str) -> Result<()> {
    let mut result = Ok(());
    for (name, _) in admin.store.buckets_of(user, "", usize::MAX).await? {
        let found = admin.store.bucket(&name).await?;
        // The earlier ones may have taken hours, in which this one was given away.
        if found.owner == user {
            result = result.and(bucket(admin, &found).await);
        }
    }
    result
}
