//! Restores of buckets. None touches or hides a bucket that exists.

use super::Restorer;
use super::report::Restored;
use anyhow::{Context, anyhow, bail};
use backup::bucket::{MovedContainers, SavedBucket};
use backup::{Backup, size};
use backup_core::Kind;
use s3::{DEFAULT_POOL, Session};
use s3_store::records::{Bucket, User, bucket_name, tenant_of};
use s3_store::{Error, Store};
use std::collections::BTreeSet;
use std::rc::Rc;

/// Metadata of a container that was restored for the sake of another's large objects: the backup's id.
const RESTORED_FROM: &str = "restored-from";
/// So many large objects without segments are named.
const NAMED_MAX: usize = 3;

async fn find_bucket(store: &Store, name: &str) -> anyhow::Result<Option<Rc<Bucket>>> {
    match store.bucket(name).await {
        Ok(bucket) => Ok(Some(bucket)),
        Err(Error::NoSuchBucket) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The bucket that has a new one's name, or that its owner calls by the same name.
async fn obstacle(store: &Store, new: &Bucket) -> anyhow::Result<Option<Rc<Bucket>>> {
    if let Some(bucket) = find_bucket(store, &new.name).await? {
        return Ok(Some(bucket));
    }
    Ok(find_bucket(store, &new.twin_name()).await?.filter(|twin| twin.owner == new.owner))
}

/// The settings of a copy with this short name, and how they differ. A name that only Swift takes is scoped
/// to the owner.
fn copy_of(saved: &SavedBucket, name: &str) -> anyhow::Result<(Bucket, Vec<&'static str>)> {
    let (mut settings, differences) = saved.settings.for_copy(name);
    if name == saved.settings.bucket.split_name().1 {
        return Ok((settings, differences));
    }

    if let Err(error) = s3_core::check_bucket_name(name) {
        let is_container_name =
            !name.is_empty() && !name.contains('/') && s3_core::check_container_name(name).is_ok();
        if !saved.settings.owner.is_project || !is_container_name {
            bail!("{name:?} is no name: {error}");
        }
        settings.name = bucket_name(&settings.owner, name);
    }
    Ok((settings, differences))
}

/// A container with segments that a restore brings back beside the one with their manifests.
struct Companion {
    saved: SavedBucket,
    settings: Bucket,
    /// An interrupted restore has got that far.
    is_there: bool,
}

impl Restorer<'_> {
    async fn new_bucket(
        &self,
        saved: &SavedBucket,
        settings: &Bucket,
        moved: &MovedContainers,
    ) -> anyhow::Result<()> {
        self.repository.check_saved_bucket(saved).await?;

        let name = &settings.name;
        if !saved.settings.left_out.is_empty() {
            self.report
                .leave_out(&format_args!("a part of bucket:{name}"), &saved.settings.left_out.to_string());
        }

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
            self.report.note(&format!("its owner {} was gone, and is made anew without keys", owner.id));
        }

        let restored = self.repository.restore_bucket(store, master, saved, settings, moved).await;
        restored.context("the bucket is not there yet, and the same command goes on with it")?;
        self.report.add(bucket, &format!("bucket:{name} is restored: {content}"))
    }

    /// Names the large objects of the restored bucket `name` that cannot be read.
    pub(super) async fn check_large_objects(
        &self,
        saved: &SavedBucket,
        name: &str,
        moved: &MovedContainers,
    ) -> anyhow::Result<()> {
        if self.is_dry_run {
            return Ok(());
        }

        let store = Session::find_store(&self.cluster.rados).await?.context("S3 is gone")?;
        let broken = self.repository.broken_large_objects(&store, saved, moved).await?;
        if !broken.is_empty() {
            let first = &broken[..broken.len().min(NAMED_MAX)];
            let reason = format!("{} large objects lack their segments, such as {first:?}", broken.len());
            self.report.leave_out(&format_args!("a part of bucket:{name}"), &reason);
        }
        Ok(())
    }

    /// The backup of the container that the owner of `saved` called `name` at the time of `backup`.
    async fn saved_container(
        &self,
        all: &[Backup],
        backup: &Backup,
        saved: &SavedBucket,
        name: &str,
    ) -> anyhow::Result<Option<(String, SavedBucket)>> {
        let owner = &saved.settings.bucket.owner;
        let full_names = [bucket_name(owner, name), bucket_name(tenant_of(owner), name)];
        let is_it = |other: &&Backup| {
            other.item.kind == Kind::Bucket
                && full_names.contains(&other.item.id)
                && other.snapshot.hostname == backup.snapshot.hostname
                && other.time() == backup.time()
        };

        for found in all.iter().filter(is_it) {
            let container = self.repository.saved_bucket(found).await?;
            if container.settings.bucket.owner == *owner {
                return Ok(Some((found.id.short(), container)));
            }
        }
        Ok(None)
    }

    /// Finds a saved container a free name: `wanted`, or else that with the backup's id.
    async fn companion(
        store: &Store,
        id: String,
        saved: SavedBucket,
        wanted: &str,
    ) -> anyhow::Result<Companion> {
        for name in [wanted.to_owned(), format!("{wanted}-{id}")] {
            let (mut settings, _) = copy_of(&saved, &name)?;
            settings.metadata.insert(RESTORED_FROM.to_owned(), id.clone());

            let found = obstacle(store, &settings).await?;
            let is_there = found.as_ref().is_some_and(|found| {
                found.owner == settings.owner && found.metadata.get(RESTORED_FROM) == Some(&id)
            });
            if is_there || found.is_none() {
                return Ok(Companion { saved, settings, is_there });
            }
        }
        Err(anyhow!("its large objects need the container {wanted}, which exists"))
    }

    /// As a new bucket of its former owner. The segments of its large objects come back in new containers,
    /// since the live ones change with the live objects.
    pub(super) async fn as_bucket(&self, backup: &Backup, name: &str) -> anyhow::Result<()> {
        let saved = self.repository.saved_bucket(backup).await?;
        let (tenant, former_name) = saved.settings.bucket.split_name();
        let name = name.strip_prefix(&format!("{tenant}/")).unwrap_or(name);
        let (settings, differences) = copy_of(&saved, name)?;

        let store = Session::find_store(&self.cluster.rados).await?;
        let store = store.context("the cluster is not prepared for S3: run `loligo s3 init`")?;
        let twin = find_bucket(&store, &settings.twin_name()).await?;
        let shared = twin.filter(|twin| name != former_name && twin.sharing().names(&settings.owner));
        if let Some(bucket) = obstacle(&store, &settings).await?.or(shared) {
            bail!("the bucket {} exists", bucket.name);
        }

        let containers = self.repository.segment_containers(&saved).await?;
        let all = if containers.is_empty() { Vec::new() } else { self.repository.backups().await? };
        let mut moved = MovedContainers::new();
        let mut companions = Vec::new();
        for container in containers {
            if container == former_name {
                moved.insert(container, name.to_owned());
            } else if let Some((id, segments)) =
                self.saved_container(&all, backup, &saved, &container).await?
            {
                let wanted = match container.strip_prefix(former_name) {
                    Some(rest) => format!("{name}{rest}"),
                    None => format!("{name}_{container}"),
                };
                let companion = Restorer::companion(&store, id, segments, &wanted).await?;
                moved.insert(container, companion.settings.split_name().1.to_owned());
                companions.push(companion);
            } else {
                let reason = "its run has not saved them, so the large objects read the present ones";
                self.report.leave_out(&format_args!("the segments in {container}"), reason);
            }
        }

        for companion in companions.iter().filter(|companion| !companion.is_there) {
            self.new_bucket(&companion.saved, &companion.settings, &moved).await?;
        }
        self.new_bucket(&saved, &settings, &moved).await?;

        differences.into_iter().for_each(|difference| self.report.note(difference));
        self.check_large_objects(&saved, &settings.name, &moved).await
    }

    /// As it was, unless its name or its owner's id is another's. Returns it if it is restored now.
    pub(super) async fn missing_bucket(
        &self,
        backup: &Backup,
        strangers: &BTreeSet<String>,
    ) -> anyhow::Result<Option<SavedBucket>> {
        let saved = self.repository.saved_bucket(backup).await?;
        let former = &saved.settings.bucket;
        let present = match Session::find_store(&self.cluster.rados).await? {
            Some(store) => obstacle(&store, former).await?,
            None => None,
        };

        if present.is_none() && strangers.contains(&former.owner) {
            let reason = format!("another user has the id of its owner {}, and would get it", former.owner);
            self.report.leave_out(&backup.item, &reason);
            return Ok(None);
        }

        let Some(present) = present else {
            let sharing = former.sharing();
            if let Some(stranger) = strangers.iter().find(|id| sharing.names(id)) {
                let reason = format!(
                    "it is shared with {stranger}, who is another user here: run `loligo backup restore {} \
                     --to bucket:NAME`, and correct its policy and ACL",
                    backup.id.short()
                );
                self.report.leave_out(&backup.item, &reason);
                return Ok(None);
            }

            self.new_bucket(&saved, former, &MovedContainers::new()).await?;
            return Ok(Some(saved));
        };

        // A restore keeps the time of a bucket's creation.
        if present.owner == former.owner && present.created == former.created {
            self.report.note(&format!("{} exists, and is left as it is", backup.item));
        } else {
            let reason = format!(
                "another bucket of {} has its name: run `loligo backup restore {} --to bucket:NAME`",
                present.owner,
                backup.id.short()
            );
            self.report.leave_out(&backup.item, &reason);
        }
        Ok(None)
    }
}
