//! Bringing users, buckets and versions back from a backup, with their former ids and times.
//!
//! A bucket is filled as a *staging bucket*, which no user owns or reaches, and gets its name, owner and
//! settings in one change of the registry. Until then sweeps and checks treat it like any other. Each step
//! can be repeated.

use crate::buckets::{current, link, unlink};
use crate::error::{Error, Result};
use crate::iam::Directory;
use crate::lease::Lease;
use crate::objects::History;
use crate::records::{Bucket, ENFORCED, STANDARD, User, bucket_name, tenant_of};
use crate::registry::{Update, key};
use crate::store::Store;
use crate::transaction::Transaction;
use crate::version::{Blob, Content, Part, Version};
use crate::writer::UncommittedContent;
use bytes::Bytes;
use cls::s3::{Detail, WRITER};
use std::rc::Rc;

/// No user's id has a colon.
const STAGING_OWNER: &str = "loligo:restore";

impl Bucket {
    /// True while a restore fills it.
    pub fn is_staging(&self) -> bool {
        self.owner == STAGING_OWNER
    }

    /// The other full name that its owner would call by the same short name. Of two such buckets, the scoped
    /// container hides the other one.
    pub fn twin_name(&self) -> String {
        let (tenant, name) = self.split_name();
        let is_scoped = tenant == self.owner;
        bucket_name(if is_scoped { tenant_of(&self.owner) } else { &self.owner }, name)
    }
}

/// The blobs of a version on their way into the cluster, chunk by chunk.
pub struct ImportedData {
    store: Store,
    lease: Lease,
    /// The part and its chunk that come next.
    part: usize,
    chunk: u64,
}

impl ImportedData {
    fn next_blob(&mut self) -> Option<Blob> {
        while self.lease.parts.get(self.part)?.blob.chunks() == self.chunk {
            self.part += 1;
            self.chunk = 0;
        }
        Some(self.lease.parts[self.part].blob.clone())
    }

    /// Takes the next chunk, as a [`crate::Reader`] of whole blobs has given it.
    pub async fn write(&mut self, bytes: Bytes) -> Result<()> {
        let blob = self.next_blob().ok_or(Error::Damaged("A saved object"))?;
        if bytes.len() as u64 != blob.chunk.min(blob.length - self.chunk * blob.chunk) {
            return Err(Error::Damaged("A saved object"));
        }

        let object = blob.object(self.chunk);
        self.chunk += 1;
        self.lease.write(object, |op| op.write_full(bytes), self.store.window()).await
    }

    /// Waits until all chunks are durable.
    pub async fn finish(mut self) -> Result<UncommittedContent> {
        if self.next_blob().is_some() {
            return Err(Error::Damaged("A saved object"));
        }

        self.lease.drain(0).await?;
        Ok(UncommittedContent { content: Content::Parts(self.lease.parts.clone()), lease: Some(self.lease) })
    }
}

impl Store {
    /// Adds a user unless one has its id, and tells whether it did. `PreconditionFailed` if another user has
    /// one of its keys, or its address.
    pub async fn import_user(&self, user: &User, directory: Option<&Directory>) -> Result<bool> {
        if directory.is_some() {
            self.require_level_4("IAM").await?;
        }

        let add = async |update: &mut Update<'_>| {
            if update.get::<User>(&key::user(&user.id)).await?.is_some() {
                return Ok(false);
            }

            let email = (!user.email.is_empty()).then(|| key::email(&user.email));
            for pointer in user.keys.keys().map(|access| key::access(access)).chain(email) {
                if update.get::<String>(&pointer).await?.is_some() {
                    return Err(Error::PreconditionFailed);
                }
                update.put(&pointer, &user.id);
            }

            if let Some(directory) = directory {
                if update.get::<Directory>(&key::iam(&directory.account)).await?.is_some() {
                    return Err(Error::PreconditionFailed);
                }
                update.put_directory(directory).await?;
            }

            update.put(&key::user(&user.id), user);
            Ok(true)
        };
        self.registry.update(add).await
    }

    /// The staging bucket for a bucket's full name and a backup. It is made if it is missing.
    pub async fn staging_bucket(&self, name: &str, backup: &str) -> Result<Rc<Bucket>> {
        let new = Bucket {
            id: self.io.draw().max(1),
            name: format!("{name}@restoring-{backup}"),
            created: self.now(),
            owner: STAGING_OWNER.to_owned(),
            ownership: Some(ENFORCED.to_owned()),
            ..Bucket::default()
        };

        let name_key = key::bucket(&new.name);
        let find_or_add = async |update: &mut Update<'_>| match update.get::<Bucket>(&name_key).await? {
            Some(bucket) if bucket.is_staging() => Ok::<Bucket, Error>(bucket),
            // A container of Swift can have any name.
            Some(_) => Err(Error::BucketExists),
            None => link(update, &new).await.map(|_| new.clone()),
        };
        self.registry.update(find_or_add).await.map(Rc::new)
    }

    /// Turns a staging bucket into a bucket with these settings. Its owner's limit of buckets does not count.
    pub async fn publish_bucket(&self, staging: &Bucket, settings: &Bucket) -> Result<()> {
        let publish = async |update: &mut Update<'_>| {
            update.get::<User>(&key::user(&settings.owner)).await?.ok_or(Error::NoSuchUser)?;
            let staging = current(update, staging).await?;

            // Whoever has begun to delete it may have removed versions.
            if staging.deletion.is_some() {
                return Err(Error::NoSuchBucket);
            }

            let twin: Option<Bucket> = update.get(&key::bucket(&settings.twin_name())).await?;
            if twin.is_some_and(|twin| twin.owner == settings.owner) {
                return Err(Error::BucketExists);
            }

            unlink(update, &staging).await?;
            link(update, &Bucket { id: staging.id, deletion: None, ..settings.clone() }).await.map(drop)
        };
        self.registry.update(publish).await
    }

    /// Begins new blobs with the lengths that these parts have, in the pool of a storage class.
    pub async fn import_data(
        &self,
        bucket: &Rc<Bucket>,
        name: &str,
        class: &str,
        parts: Vec<Part>,
    ) -> Result<ImportedData> {
        let pool = self.data_pool(if class.is_empty() { STANDARD } else { class }).await?;
        let with_new_blob = |part: Part| {
            let blob = Blob { pool, id: (self.io.draw(), self.io.draw()), ..part.blob };
            Part { blob, holder: WRITER, ..part }
        };

        let mut lease = Lease::new(self, bucket, name);
        lease.parts = parts.into_iter().map(with_new_blob).collect();
        lease.save().await?;
        Ok(ImportedData { store: self.clone(), lease, part: 0, chunk: 0 })
    }

    /// Adds a version or delete marker as it is, unless the name has it. A name's versions may come in any
    /// order.
    pub async fn import_version(
        &self,
        bucket: &Bucket,
        name: &str,
        version: &Version,
        content: UncommittedContent,
    ) -> Result<()> {
        loop {
            let mut transaction = Transaction::new(self, bucket, name);
            let probes = content.lease_probe(&transaction);
            let wanted = Some(version.version_id());
            let (history, leases) = History::read(&mut transaction, wanted, Detail::Values, probes).await?;
            content.check_lease(leases.first())?;

            if !history.insert(&mut transaction, version, content.row())? {
                return Ok(());
            }
            if let Some(lease) = &content.lease {
                lease.redeem(&mut transaction);
            }
            if transaction.commit().await? {
                content.committed();
                return Ok(());
            }
        }
    }
}
