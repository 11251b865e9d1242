//! Giving a bucket and its objects to another user.
//!
//! One change of the registry replaces the owner and turns ACLs off, so the former owner loses access at
//! once. Then each object is rewritten, and only after that may ACLs count again. A transfer that is
//! interrupted leaves them off.

use crate::buckets::{current, link, unlink};
use crate::error::{Error, Result};
use crate::listing::{Entry, Query};
use crate::records::{Bucket, ENFORCED, User};
use crate::registry::{Update, key};
use crate::store::Store;
use crate::version::{Attributes, Owner, Version};
use futures_util::{StreamExt, TryStreamExt, stream};

const AT_ONCE: usize = 32;

/// What belonged to somebody else becomes private. While ACLs are off, as in a transfer, everything does: the
/// new owner's own uploads may have grants to the former.
fn owned_by(bucket: &Bucket, owner: &Owner, attributes: &Attributes) -> Attributes {
    if attributes.owner.id == owner.id && bucket.ownership.as_deref() != Some(ENFORCED) {
        return attributes.clone();
    }
    Attributes { owner: owner.clone(), grants: None, ..attributes.clone() }
}

impl Store {
    /// Gives a bucket an owner and a full name, and removes its ACL and policy. A new owner gets its objects.
    pub async fn transfer_bucket(&self, bucket: &Bucket, owner: &str, name: &str) -> Result<()> {
        let apply = async |update: &mut Update<'_>| {
            update.get::<User>(&key::user(owner)).await?.ok_or(Error::NoSuchUser)?;
            let old = current(update, bucket).await?;
            let mut new = Bucket {
                owner: owner.to_owned(),
                name: name.to_owned(),
                container: Default::default(),
                grants: None,
                policy: None,
                ..old.clone()
            };
            if old.owner != owner {
                new.ownership = Some(ENFORCED.to_owned());
                new.notifications.clear();
            }

            unlink(update, &old).await?;
            link(update, &new).await?;
            Ok::<_, Error>((old, new))
        };
        let (old, new) = self.registry.update(apply).await?;
        if old.owner == owner {
            return Ok(());
        }

        self.chown_objects(&new).await?;

        let restore_ownership = |now: &mut Bucket| {
            // Another transfer may have begun meanwhile, and needs ACLs off.
            if now.owner == owner && now.ownership == new.ownership {
                now.ownership.clone_from(&old.ownership);
            }
            Ok::<_, Error>(())
        };
        self.update_bucket(&new, &restore_ownership).await
    }

    /// Gives the versions and uploads of other users to the bucket's owner, without their ACLs.
    pub async fn chown_objects(&self, bucket: &Bucket) -> Result<()> {
        let name = self.user(&bucket.owner).await?.display_name.clone();
        let owner = Owner { id: bucket.owner.clone(), name };

        // Uploads first, since they become versions.
        self.chown_uploads(bucket, &owner).await?;
        self.chown_versions(bucket, &owner).await
    }

    async fn chown_uploads(&self, bucket: &Bucket, owner: &Owner) -> Result<()> {
        let max = self.tuning.page_rows as usize;
        let mut marker = (String::new(), None);
        loop {
            let query = Query { marker: (&marker.0, marker.1), max, ..Query::default() };
            let page = self.list_uploads(bucket, query).await?;
            for Entry { name, item, .. } in page.entries {
                let Some(id) = item.map(|upload| upload.upload_id()) else { continue };
                match self
                    .update_upload(bucket, &name, id, &|attributes| owned_by(bucket, owner, attributes))
                    .await
                {
                    Ok(()) | Err(Error::NoSuchUpload) => marker = (name, Some(id)),
                    Err(error) => return Err(error),
                }
            }

            if !page.is_truncated {
                return Ok(());
            }
        }
    }

    async fn chown_versions(&self, bucket: &Bucket, owner: &Owner) -> Result<()> {
        let max = self.tuning.page_rows as usize;
        let mut marker = (String::new(), None);
        loop {
            let query = Query { marker: (&marker.0, marker.1), max, ..Query::default() };
            let page = self.list_versions(bucket, query).await?;
            let changes = page.entries.iter().map(|entry| self.chown_version(bucket, entry, owner));
            stream::iter(changes).buffer_unordered(AT_ONCE).try_collect::<()>().await?;

            if let Some(last) = page.entries.last() {
                marker = (last.name.clone(), last.item.as_ref().map(Version::position));
            }
            if !page.is_truncated {
                return Ok(());
            }
        }
    }

    async fn chown_version(&self, bucket: &Bucket, entry: &Entry<Version>, owner: &Owner) -> Result<()> {
        let changes = |version: &&Version| owned_by(bucket, owner, &version.attributes) != version.attributes;
        let Some(version) = entry.item.as_ref().filter(changes) else { return Ok(()) };

        let change = |version: &Version| Ok::<_, Error>(owned_by(bucket, owner, &version.attributes));
        match self.update(bucket, &entry.name, Some(version.version_id()), false, &change).await {
            Ok(_) | Err(Error::NoSuchVersion) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
