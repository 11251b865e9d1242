//! [`Trees`]: the buckets and the folders of CephFS that a backup job saves.

use super::run_snapshots::snapshot_prefix;
use super::{Run, RunSummary};
use crate::Cluster;
use crate::file_systems::{FileSystems, split_id};
use anyhow::{Context, anyhow, ensure};
use backup::{Backup, Files, Repository};
use backup_core::{Item, Kind};
use levels::{Level, StorageLevel};
use rados::Rados;
use s3::{DEFAULT_POOL, Session};
use s3_store::Error::NoSuchBucket;
use s3_store::Store;
use s3_store::records::{Bucket, bucket_name, tenant_of};
use s3_store::registry::key;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use steward_core::{Entry, Job, Schedule, Selector};

/// Release 0.4 cannot read records that list one of these.
const NEEDS_LEVEL: &str =
    "backups of buckets and file systems need format level 4: finalize the upgrade first";

fn folder_item(fs: &str, path: &str) -> Item {
    let names: Vec<&str> = path.split('/').filter(|name| !name.is_empty()).collect();
    Item { kind: Kind::FileSystem, id: format!("{fs}:/{}", names.join("/")) }
}

fn is_named(selectors: &[Selector], item: &Item) -> bool {
    selectors.iter().any(|selector| matches!(selector, Selector::Bucket(name) if *name == item.id))
}

/// The index pools of S3's stores, but for the usual one.
fn other_index_pools(cluster: &Cluster) -> Vec<String> {
    let map = cluster.rados.map();
    let is_index = |id: types::PoolId| {
        let marks = map.pool(id).and_then(|pool| pool.application_metadata.get("s3"));
        marks.and_then(|marks| marks.get("index")).is_some_and(|index| *index == id.0.to_string())
    };

    let names = map.pool_names.iter().filter(|(id, _)| is_index(**id)).map(|(_, name)| name.to_string());
    names.filter(|name| name != DEFAULT_POOL).collect()
}

#[derive(Default)]
pub struct Trees {
    items: BTreeSet<Item>,
    /// The owners of the selected buckets. A project's id is that of its user in S3.
    owners: BTreeSet<String>,
    /// The kinds whose listing has failed.
    unlisted: Vec<Kind>,
}

impl Trees {
    /// What cannot be listed is a failure in `summary`.
    pub async fn select(schedule: &Schedule, cluster: &Cluster, summary: &mut RunSummary) -> Trees {
        let mut trees = Trees::default();
        if schedule.job != Job::Backup {
            return trees;
        }

        if let Err(error) = trees.select_buckets(&schedule.select, cluster, summary).await {
            summary.fail("the buckets", &error);
            trees.unlisted.push(Kind::Bucket);
        }
        if let Err(error) = trees.select_folders(&schedule.select, cluster).await {
            summary.fail("the file systems", &error);
            trees.unlisted.push(Kind::FileSystem);
        }

        if !trees.items.is_empty() {
            match cluster.level().await.map(|level| level >= StorageLevel::V4.number()) {
                Ok(true) => return trees,
                Ok(false) if schedule.field_of_level_4().is_none() => {
                    summary.leave_out(NEEDS_LEVEL.to_owned())
                }
                Ok(false) => summary.fail("the cluster", &anyhow!(NEEDS_LEVEL)),
                Err(error) => {
                    summary.fail("the cluster's format level", &error);
                    trees.unlisted = vec![Kind::Bucket, Kind::FileSystem];
                }
            }
            trees.items.clear();
        }
        trees
    }

    async fn select_buckets(
        &mut self,
        selectors: &[Selector],
        cluster: &Cluster,
        summary: &mut RunSummary,
    ) -> anyhow::Result<()> {
        for selector in selectors {
            if let Selector::Bucket(name) = selector {
                self.items.insert(Item { kind: Kind::Bucket, id: name.clone() });
            }
        }

        let has_all = selectors.iter().any(Selector::is_whole);
        if !has_all && !selectors.iter().any(|selector| matches!(selector, Selector::Project(_))) {
            return Ok(());
        }

        let store = Session::find_store(&cluster.rados).await?;
        for pool in other_index_pools(cluster).into_iter().filter(|_| has_all) {
            summary.leave_out(format!("the buckets with the index pool {pool} are left out"));
        }

        let Some(store) = store else { return Ok(()) };
        for (name, bucket) in store.registry.list::<Bucket>(&key::bucket(""), "", usize::MAX).await? {
            if !bucket.is_staging()
                && (has_all || selectors.contains(&Selector::Project(bucket.owner.clone())))
            {
                self.items.insert(Item { kind: Kind::Bucket, id: name });
                self.owners.insert(bucket.owner);
            }
        }
        Ok(())
    }

    async fn select_folders(&mut self, selectors: &[Selector], cluster: &Cluster) -> anyhow::Result<()> {
        for selector in selectors {
            if let Selector::Fs(fs, path) = selector {
                self.items.insert(folder_item(fs, path));
            }
        }

        if selectors.iter().any(Selector::is_whole) {
            self.items.extend(FileSystems::read(cluster).await?.iter().map(|fs| folder_item(&fs.name, "/")));
        }
        Ok(())
    }

    /// True if a listing has failed.
    pub fn has_unlisted(&self) -> bool {
        !self.unlisted.is_empty()
    }

    /// Takes those of these items whose kind could not be listed.
    pub fn assume_unlisted(&mut self, known: &[Item]) {
        self.items.extend(known.iter().filter(|item| self.unlisted.contains(&item.kind)).cloned());
    }

    pub fn items(&self) -> impl Iterator<Item = &Item> {
        self.items.iter()
    }

    /// Only a listing that has succeeded shows that an item is deleted.
    pub fn may_contain(&self, item: &Item) -> bool {
        self.items.contains(item) || self.unlisted.contains(&item.kind)
    }

    pub fn has_project(&self, id: &str) -> bool {
        self.owners.contains(id)
    }

    /// Saves each item, and returns the bytes that it read. One item's failure holds no other up.
    pub async fn save(
        &self,
        run: &Run,
        cluster: &Cluster,
        repository: &Repository,
        newest: &BTreeMap<&Item, &Backup>,
        summary: &mut RunSummary,
    ) -> u64 {
        let saver = Saver { run, cluster, repository, session: tokio::sync::OnceCell::new() };
        let mut bytes_read = 0;

        let mut pending = VecDeque::from_iter(self.items.iter().cloned());
        let mut queued = self.items.clone();
        while let Some(item) = &pending.pop_front() {
            let last = newest.get(item).copied();
            let saved = match item.kind {
                Kind::Bucket => saver.save_bucket(item, last, summary).await.map(|(bytes, segments)| {
                    pending.extend(segments.into_iter().filter(|container| queued.insert(container.clone())));
                    bytes
                }),
                _ => saver.save_folder(item, last, summary).await,
            };

            match saved {
                Ok(bytes) => {
                    summary.made += 1;
                    bytes_read += bytes;
                }
                // It was deleted during the run.
                Err(error)
                    if error.downcast_ref() == Some(&NoSuchBucket)
                        && !is_named(&run.schedule().select, item) => {}
                Err(error) => {
                    summary.fail(item, &error);
                    summary.partly_unreadable.insert(item.clone());
                }
            }
        }
        bytes_read
    }
}

struct Saver<'a> {
    run: &'a Run,
    cluster: &'a Cluster,
    repository: &'a Repository,
    session: tokio::sync::OnceCell<Session>,
}

impl Saver<'_> {
    async fn commit(
        &self,
        item: &Item,
        name: &str,
        project: Option<&str>,
        files: Files,
    ) -> anyhow::Result<Backup> {
        let mut tags = vec![("schedule", self.run.name.as_str()), ("name", name)];
        tags.extend(project.map(|id| ("project", id)));

        self.repository.commit(&self.cluster.fsid(), item, self.run.at, &tags, files).await
    }

    /// The containers with the segments of a saved bucket's large objects, which are nothing without them.
    async fn segment_containers(&self, store: &Store, backup: &Backup) -> anyhow::Result<Vec<Item>> {
        let saved = self.repository.saved_bucket(backup).await?;
        let owner = &saved.settings.bucket.owner;

        let mut containers = Vec::new();
        for name in self.repository.segment_containers(&saved).await? {
            for id in [bucket_name(owner, &name), bucket_name(tenant_of(owner), &name)] {
                match store.bucket(&id).await {
                    Ok(bucket) if bucket.owner == *owner => containers.push(Item { kind: Kind::Bucket, id }),
                    Ok(_) | Err(NoSuchBucket) => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(containers)
    }

    /// Returns the bytes that it read, and the other buckets that must be saved with it. If the `last` backup
    /// cannot be read, this one only takes longer.
    async fn save_bucket(
        &self,
        item: &Item,
        last: Option<&Backup>,
        summary: &mut RunSummary,
    ) -> anyhow::Result<(u64, Vec<Item>)> {
        let open = || Session::open(self.cluster.rados.clone(), DEFAULT_POOL);
        let Session { store, master, .. } = self.session.get_or_try_init(open).await?;
        store.registry.refresh().await?;
        let bucket = store.bucket(&item.id).await?;
        let owner = store.user(&bucket.owner).await?;

        let earlier = match last {
            Some(last) => self.repository.saved_bucket(last).await.ok(),
            None => None,
        };
        let (files, bytes_read, left_out) =
            self.repository.save_bucket(store, master, &bucket, earlier).await?;

        let project = owner.is_project.then_some(owner.id.as_str());
        let backup = self.commit(item, bucket.split_name().1, project, files).await?;
        summary.note_gaps(item, &left_out);

        // Any other selector takes all of an owner's buckets.
        if !is_named(&self.run.schedule().select, item) {
            return Ok((bytes_read, Vec::new()));
        }
        Ok((bytes_read, self.segment_containers(store, &backup).await?))
    }

    /// A backup that has left files out is kept for all the others, and the run is incomplete.
    async fn save_folder(
        &self,
        item: &Item,
        last: Option<&Backup>,
        summary: &mut RunSummary,
    ) -> anyhow::Result<u64> {
        let (name, path) = split_id(&item.id);
        let file_systems = FileSystems::read(self.cluster).await?;
        let settings = file_systems.get(name)?.settings(self.cluster).await;
        ensure!(file_systems.has_mds_for(name), "it has no MDS");
        self.cluster.check_room_for_snapshot([(None, settings.metadata_pool.as_str())]).await?;

        let earlier = match last {
            Some(last) => self.repository.saved_folder(last).await.ok(),
            None => None,
        };
        let prefix = snapshot_prefix(self.repository, &self.run.name);
        let save = fs_mount::with_file_system(&self.cluster.conf, name, async |fs| {
            let save = self.repository.save_folder(&fs, path, settings, &prefix, earlier);
            Ok(self.cluster.in_mount(&fs.0, save).await)
        });
        let (files, bytes_read, left_out) = save.await.context("cannot mount it")??;

        self.commit(item, name, None, files).await?;
        summary.note_gaps(item, &left_out);
        Ok(bytes_read)
    }
}
