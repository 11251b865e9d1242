//! Giving a bucket and its objects to another user.
//!
//! One change of the registry replaces the owner and turns ACLs off, so the former owner loses access at
//! once. Then each object is rewritten, and only after that may ACLs count again. A transfer that is
//! interrupted leaves them off.

use crate::buckets::{current, link, unlink};
use crate::error::{Error, Result};
use crate::records::{Bucket, ENFORCED, User};
use crate::registry::{Update, key};
use crate::store::Store;
use crate::version::{Attributes, Owner};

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
        self.rewrite_all(bucket, &|attributes| owned_by(bucket, &owner, attributes)).await.map(drop)
    }
}
