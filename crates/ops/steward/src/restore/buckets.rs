//! Restores of buckets. None touches a bucket that exists.

use super::Restorer;
use super::report::Restored;
use anyhow::{Context, anyhow, ensure};
use backup::bucket::SavedBucket;
use backup::{Backup, size};
use runtime::say;
use s3::{DEFAULT_POOL, Session};
use s3_store::Error;
use s3_store::records::{Bucket, User};

impl Restorer<'_> {
    async fn has_bucket(&self, name: &str) -> anyhow::Result<bool> {
        let Some(store) = Session::find_store(&self.cluster.rados).await? else { return Ok(false) };
        match store.bucket(name).await {
            Ok(_) => Ok(true),
            Err(Error::NoSuchBucket) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    async fn new_bucket(&self, saved: &SavedBucket, settings: &Bucket) -> anyhow::Result<()> {
        self.repository.check_saved_bucket(saved).await?;

        let name = &settings.name;
        let bucket = Restored::new("bucket", name);
        let content = format!("{} versions, {}", saved.settings.versions, size(saved.bytes()));
        if self.is_dry_run {
            return self.report.add(bucket, &format!("bucket:{name} would be restored: {content}"));
        }

        let Session { store, master, .. } = &Session::open(self.cluster.rados.clone(), DEFAULT_POOL).await?;
        // Somebody else may have the address by now. Its IAM users are gone, like its keys.
        let mut owner = User { email: String::new(), account: None, ..saved.settings.owner.clone() };
        owner.temp_url_keys.clear();
        if store.import_user(&owner, None).await? {
            say::aside(&format!("its owner {} was gone, and is made anew without keys", owner.id));
        }

        let restored = self.repository.restore_bucket(store, master, saved, settings).await;
        restored.context("the bucket is not there yet, and the same command goes on with it")?;
        self.report.add(bucket, &format!("bucket:{name} is restored: {content}"))
    }

    /// As a new bucket of its former owner.
    pub(super) async fn as_bucket(&self, backup: &Backup, name: &str) -> anyhow::Result<()> {
        let saved = self.repository.saved_bucket(backup).await?;
        let (tenant, former_name) = saved.settings.bucket.split_name();
        let name = name.strip_prefix(&format!("{tenant}/")).unwrap_or(name);
        // A container of Swift may have had a name that S3 would refuse.
        if name != former_name {
            s3_core::check_bucket_name(name).map_err(|error| anyhow!("{name:?} is no name: {error}"))?;
        }

        let has_s3 = Session::find_store(&self.cluster.rados).await?.is_some();
        ensure!(has_s3, "the cluster is not prepared for S3: run `loligo s3 init`");

        let (settings, differences) = saved.settings.for_copy(name);
        ensure!(!self.has_bucket(&settings.name).await?, "the bucket {} exists", settings.name);
        self.new_bucket(&saved, &settings).await?;

        differences.into_iter().for_each(say::aside);
        Ok(())
    }

    /// As it was, unless a bucket has its name.
    pub(super) async fn missing_bucket(&self, backup: &Backup) -> anyhow::Result<()> {
        if self.has_bucket(&backup.item.id).await? {
            say::aside(&format!("{} exists, and is left as it is", backup.item));
            return Ok(());
        }

        let saved = self.repository.saved_bucket(backup).await?;
        self.new_bucket(&saved, &saved.settings.bucket).await
    }
}
