//! The job `backup`. [`run`] saves the selected items side by side, and applies the schedule's retention.
//! [`Saver::save`] does one item: it snapshots the disks, stores them, and commits the backup.
//!
//! A disk of the cloud, and an image that a selector names, keeps the RBD snapshot of its newest backup. So
//! the next one asks only about what has changed.

use super::disk_states::{DiskSaver, SavedSnapshots};
use super::rbd_images::{AllImages, is_cinder_backup};
use super::rollbacks::Overwrite;
use super::run_snapshots::{TEMPORARY_SUFFIX, refusal, remove_snapshots, snapshot_prefix, sweep};
use super::selection::{IN_OTHER_CLUSTER, Selection, is_named};
use super::templates::Template;
use super::{Run, RunSummary, records, rollbacks};
use crate::Cluster;
use crate::cloud::{Disk, Resource};
use crate::other_clusters::Location;
use anyhow::{Context, ensure};
use backup::disks::{Role, seal_map, versions_file};
use backup::{Backup, Files, InFlight, Repository};
use backup_api::ON_REQUEST;
use backup_core::{Id, Item, Kind};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use levels::StorageLevel;
use rados::Errno;
use rbd::{LocalImage, MapSeal, Open, directory};
use schedule::{Counting, Retention};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use steward_core::Selector;
use steward_core::expiry::{expired_backups, is_obsolete_snapshot};
use types::SnapId;
use types::rbd::{feature, snap_ns};

/// Each image of the cloud has this snapshot, and never changes.
pub const IMAGE_SNAPSHOT: &str = "snap";

/// The item of a cluster's records.
pub fn records_item() -> Item {
    Item { kind: Kind::Records, id: "cluster".into() }
}

/// Opens images for some work, and closes them. While they are open, their guests wait for their locks.
pub async fn with_images<T>(
    cluster: &Cluster,
    locations: impl IntoIterator<Item = Location<'_>>,
    work: impl AsyncFnOnce(&[LocalImage]) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let mut images = Vec::new();
    let open_and_work = async {
        for at in locations {
            let pool = cluster.pool_of(at).await?;
            let opened = LocalImage::open(&pool, at.image, &Open::default()).await;
            images.push(opened.with_context(|| format!("cannot open {at}"))?);
        }
        work(&images).await
    };
    let mut result = open_and_work.await;

    // Each image is closed whatever has failed, and the first error is reported.
    for image in images {
        if let Err(error) = image.close().await
            && result.is_ok()
        {
            result = Err(error.into());
        }
    }
    result
}

/// Removes the temporary snapshots that an interrupted run of a removed schedule has left.
pub async fn release_temporary(run: &Run, cluster: &Cluster, repository: &Repository) {
    let selectors = &run.schedule().select;
    if selectors.iter().any(Selector::is_whole) {
        let images = Box::pin(AllImages::list(cluster, selectors, &mut RunSummary::default())).await;
        Box::pin(sweep(run, cluster, repository, &images.listed)).await;
    }
}

/// Removes the snapshots that a backup's disks keep for its schedule, but from the images that are `spared`.
pub async fn release(
    cluster: &Cluster,
    repository: &Repository,
    backup: &Backup,
    spared: &BTreeSet<Location<'_>>,
) -> anyhow::Result<()> {
    let prefix = snapshot_prefix(repository, backup.schedule());
    let files = repository.outline(backup).await?;

    for disk in files.manifest.disks.values() {
        let location = Location::from(disk);
        if spared.contains(&location) || !disk.snapshot.starts_with(&prefix) {
            continue;
        }

        let remove = async |images: &[LocalImage]| {
            remove_snapshots(&images[0], |name| name.starts_with(&prefix)).await
        };
        match with_images(cluster, [location], remove).await {
            // The disk was deleted since.
            Err(error) if error.downcast_ref() == Some(&Errno::ENOENT) => {}
            removed => removed?,
        }
    }
    Ok(())
}

/// The RBD snapshot from which a disk's content is read.
#[derive(Clone, Copy)]
enum Content {
    Kept(SnapId),
    /// It is removed when it is read.
    Temporary(SnapId),
    /// The last complete mirror snapshot of a non-primary copy. A newer one may replace it at any time.
    Mirrored(SnapId),
    /// The image takes none, so it is read while nothing writes to it.
    Idle,
}

struct Saver<'a> {
    run: &'a Run,
    cluster: &'a Cluster,
    repository: &'a Repository,
    selection: &'a Selection,
    /// The bytes that were read from disks.
    read: Cell<u64>,
    /// An OSD of release 0.5 changes a map without its seal, so a rollback could make that fit again.
    seals_maps: bool,
    /// The seals of the object maps before this run's snapshots, by the images' locations.
    seals: RefCell<BTreeMap<String, MapSeal>>,
    /// The names of the snapshots that are saved with templates.
    template_snapshots: BTreeSet<String>,
}

impl<'a> Saver<'a> {
    /// The disks that this run can save.
    fn disks<'r>(&self, resource: &'r Resource) -> impl Iterator<Item = &'r Disk> {
        resource.disks.iter().filter(|disk| self.selection.reaches(disk))
    }

    fn locations<'r>(&self, resource: &'r Resource) -> impl Iterator<Item = Location<'r>> {
        self.disks(resource).map(Location::from)
    }

    async fn commit(&self, item: &Item, name: &str, files: Files) -> anyhow::Result<()> {
        let mut tags = vec![("schedule", self.run.name.as_str()), ("name", name)];
        let owners = crate::contents::of(&files).map(|contents| contents.tags()).unwrap_or_default();
        tags.extend(owners.iter().map(|(key, value)| (*key, value.as_str())));

        self.repository.commit(&self.cluster.fsid(), item, self.run.at, &tags, files).await?;
        Ok(())
    }

    /// The file `name` of earlier records, if the store still has it.
    async fn earlier_record(&self, last: Option<&Backup>, name: &str) -> Option<Bytes> {
        let files = self.repository.files(last?).await.ok()?;
        let bytes = self.repository.read(files.nodes.get(name)?).try_concat().await.ok()?;
        Some(bytes.into())
    }

    /// `last` is the newest earlier backup of the records.
    async fn save_records(&self, last: Option<&Backup>) -> anyhow::Result<()> {
        let mut files = Files::default();
        files.manifest.items = self.selection.all_items();
        let mut fetched = records::fetch(self.cluster, self.run.settings.cloud.as_ref()).await?;

        // These need OSDs, which may be failing in the last run before a disaster. A restore begins with
        // that run's records, so they take over what they cannot read.
        let in_pools = [
            (records::NFS_FILE, "the NFS exports", records::of_nfs(self.cluster).await),
            (records::ISCSI_FILE, "the iSCSI exports", records::of_iscsi(self.cluster).await),
            (records::S3_FILE, "S3's users", records::of_s3(self.cluster).await),
        ];
        let mut result = Ok(());
        for (name, what, read) in in_pools {
            let file = match read {
                Ok(file) => file,
                Err(error) => {
                    let earlier = self.earlier_record(last, name).await;
                    let how = if earlier.is_some() { "with an earlier list of" } else { "without" };
                    result = result.and(Err(error.context(format!("they are saved {how} {what}"))));
                    earlier
                }
            };
            fetched.extend(file.map(|bytes| (name, bytes)));
        }

        for (name, bytes) in fetched {
            files.nodes.insert(name.into(), self.repository.put_bytes(name, self.run.at, bytes).await?);
        }

        self.commit(&records_item(), records_name(&self.run.schedule().select), files).await?;
        result
    }

    fn is_whole(&self) -> bool {
        self.run.schedule().select.iter().any(Selector::is_whole)
    }

    async fn disk_saver<'s>(
        &'s self,
        item: &'s Item,
        disk: &'s Disk,
        earlier: &'s Files,
    ) -> anyhow::Result<DiskSaver<'s>> {
        Ok(DiskSaver {
            repository: self.repository,
            item,
            disk,
            pool: self.cluster.pool_of(disk.into()).await?,
            time: self.run.at,
            earlier,
            earlier_snapshots: SavedSnapshots::of(earlier),
            previous: None,
            bytes_read: 0,
        })
    }

    /// Adds a disk to `files`, with its snapshots if the backup is a whole one.
    async fn add_disk(
        &self,
        mut saver: DiskSaver<'_>,
        content: Content,
        files: &mut Files,
        summary: &mut RunSummary,
    ) -> anyhow::Result<()> {
        let snap = match content {
            Content::Kept(snap) | Content::Temporary(snap) | Content::Mirrored(snap) => snap,
            Content::Idle => SnapId::HEAD,
        };
        if self.is_whole() && saver.item.kind != Kind::Image {
            Box::pin(saver.save_snapshots(snap, &self.template_snapshots, files, summary)).await?;
        }

        let seal = self.seals.borrow_mut().remove(&Location::from(saver.disk).to_string());
        let saved = match content {
            Content::Kept(_) => saver.save_content(snap, Role::Disk(seal)).await?,
            Content::Temporary(_) => saver.save_content(snap, Role::DiskWithoutBase).await?,
            Content::Mirrored(_) => Box::pin(saver.save_mirrored_copy()).await?,
            Content::Idle => Box::pin(saver.save_idle()).await?,
        };

        let device = &saver.disk.device;
        files.nodes.insert(device.clone(), saved.file);
        files.nodes.extend(saved.versions.map(|versions| (versions_file(device), versions)));
        files.manifest.disks.insert(device.clone(), saved.disk);
        self.read.set(self.read.get() + saver.bytes_read);
        Ok(())
    }

    /// Stores the RBD snapshot `snapshot` of each disk, and commits them as one backup.
    async fn save_disks(
        &self,
        item: &Item,
        resource: &Resource,
        snapshot: &str,
        earlier: &Files,
        summary: &mut RunSummary,
    ) -> anyhow::Result<()> {
        let mut files = Files::default();
        if let Some(api) = &self.selection.api
            && matches!(item.kind, Kind::Server | Kind::Volume)
        {
            files.manifest.settings = crate::saved::settings(api, item, resource).await?;
        }

        for disk in self.disks(resource) {
            let saver = self.disk_saver(item, disk, earlier).await?;
            let snap = saver.header().await?.user_snap(snapshot)?.info.id;
            let is_temporary = snapshot.ends_with(TEMPORARY_SUFFIX);
            let content = if is_temporary { Content::Temporary(snap) } else { Content::Kept(snap) };
            Box::pin(self.add_disk(saver, content, &mut files, summary)).await?;
        }

        self.commit(item, &resource.name, files).await
    }

    /// Saves an RBD image that must get no snapshot from one that it has. False for any other image.
    async fn save_without_snapshot(
        &self,
        item: &Item,
        resource: &Resource,
        earlier: &Files,
        summary: &mut RunSummary,
    ) -> anyhow::Result<bool> {
        let disk = &resource.disks[0];
        let saver = self.disk_saver(item, disk, earlier).await?;
        let header = saver.header().await.with_context(|| format!("cannot open {}", Location::from(disk)))?;
        let newest = header.snaps.values().rfind(|snap| snap.info.namespace.kind == snap_ns::USER);

        let content = if header.has(feature::NON_PRIMARY) {
            let snap = header.last_complete_mirror_snap();
            Content::Mirrored(
                snap.context("it is a mirrored copy whose first synchronization has not ended")?,
            )
        } else if let Some(newest) = newest
            && self.is_whole()
            && is_cinder_backup(&disk.image)
        {
            // The cloud deletes such an image with its last snapshot, and one of ours would prevent that.
            Content::Kept(newest.info.id)
        } else {
            return Ok(false);
        };

        self.save_rbd_image(saver, &resource.name, content, summary).await?;
        Ok(true)
    }

    async fn save_rbd_image(
        &self,
        saver: DiskSaver<'_>,
        name: &str,
        content: Content,
        summary: &mut RunSummary,
    ) -> anyhow::Result<()> {
        let item = saver.item;
        let mut files = Files::default();
        Box::pin(self.add_disk(saver, content, &mut files, summary)).await?;
        self.commit(item, name, files).await
    }

    /// False for an RBD image that only `cloud` or `storage` selects.
    fn keeps_snapshot(&self, item: &Item, resource: &Resource) -> bool {
        let selectors = &self.run.schedule().select;
        let is_in_named_pool =
            resource.disks.iter().any(|disk| selectors.contains(&Selector::Pool(disk.pool.clone())));
        item.kind != Kind::Rbd || is_named(selectors, item) || is_in_named_pool
    }

    /// Makes one backup of a server, volume or image. `last` is its newest earlier one.
    async fn save(
        &self,
        item: &Item,
        resource: &Resource,
        last: Option<&Backup>,
        summary: &mut RunSummary,
    ) -> anyhow::Result<()> {
        ensure!(self.disks(resource).next().is_some(), "it is {IN_OTHER_CLUSTER}");
        for disk in resource.disks.iter().filter(|disk| !self.selection.reaches(disk)) {
            summary.leave_out(format!("{item} is without {}, which is {IN_OTHER_CLUSTER}", disk.device));
        }

        // If the last backup cannot be read, this one only takes longer.
        let earlier = match last {
            Some(last) => self.repository.outline(last).await.unwrap_or_default(),
            None => Files::default(),
        };
        if item.kind == Kind::Image {
            return self.save_disks(item, resource, IMAGE_SNAPSHOT, &earlier, summary).await;
        }
        if item.kind == Kind::Rbd
            && Box::pin(self.save_without_snapshot(item, resource, &earlier, summary)).await?
        {
            return Ok(());
        }

        // A backup without the disks of a cluster that is down would let those that have them expire.
        self.cluster
            .check_room_for_snapshot(self.locations(resource).map(|at| (at.cluster, at.pool)))
            .await?;
        let prefix = snapshot_prefix(self.repository, &self.run.name);
        let is_kept = self.keeps_snapshot(item, resource);
        let suffix = if is_kept { "" } else { TEMPORARY_SUFFIX };
        let snapshot =
            format!("{prefix}{}.{:04x}{suffix}", self.run.at, runtime::System::random_u64() as u16);

        // All disks get their snapshots at one instant. The guest is frozen only for that, not for the copy.
        let take_snapshots = with_images(self.cluster, self.locations(resource), async |images| {
            for (location, image) in self.locations(resource).zip(images) {
                if self.seals_maps
                    && let Some(seal) = seal_map(image).await?
                {
                    self.seals.borrow_mut().insert(location.to_string(), seal);
                }
            }
            rbd::group::snap_together(images, &snapshot).await?;

            let mut overwrites = Vec::new();
            for (disk, image) in self.disks(resource).zip(images) {
                overwrites.extend(rollbacks::overwrites(image).await?.into_iter().map(|found| (disk, found)));
            }
            Ok(overwrites)
        });
        let taken = self.selection.frozen(resource, summary, take_snapshots).await;

        if item.kind == Kind::Rbd
            && let Some(cause) = taken.as_ref().err().and_then(refusal)
        {
            let saver = self.disk_saver(item, &resource.disks[0], &earlier).await?;
            let saved = Box::pin(self.save_rbd_image(saver, &resource.name, Content::Idle, summary)).await;
            return saved.with_context(|| format!("it takes no snapshot, since {cause}"));
        }

        let check_and_save = async {
            for (disk, overwrite) in taken? {
                match overwrite {
                    Overwrite::Copy(staging_id) => {
                        rollbacks::check_abandoned(self.cluster, disk, &staging_id).await?
                    }
                    Overwrite::Rollback(undo) => {
                        rollbacks::check_left_over(self.cluster, disk, &undo).await?;
                        summary.notes.push(rollbacks::advice(disk, &undo));
                    }
                }
            }
            self.save_disks(item, resource, &snapshot, &earlier, summary).await
        };
        let mut result = check_and_save.await;

        // Each disk is cleaned up, also after a failure. The first error is reported.
        let is_saved = result.is_ok();
        let is_obsolete = |name: &str| {
            // The next backup on request may never come, and a snapshot would hold its space until then.
            if self.run.name == ON_REQUEST || !is_kept {
                name.starts_with(&prefix)
            } else {
                is_obsolete_snapshot(name, &prefix, &snapshot, is_saved)
            }
        };
        for location in self.locations(resource) {
            let removed = with_images(self.cluster, [location], async |images| {
                remove_snapshots(&images[0], is_obsolete).await
            })
            .await;
            result = result.and(removed);
        }
        result
    }

    /// Excuses an RBD image that was deleted after its pool was listed.
    async fn judge_rbd_failure(
        &self,
        item: &Item,
        image: &Resource,
        error: anyhow::Error,
    ) -> anyhow::Result<()> {
        let at = Location::from(&image.disks[0]);
        match error.downcast_ref::<Errno>().copied() {
            Some(Errno::ENOENT) if !is_named(&self.run.schedule().select, item) => {
                let id = directory::id_of(&self.cluster.pool_of(at).await?, at.image).await;
                if id == Err(Errno::ENOENT) { Ok(()) } else { Err(error) }
            }
            _ => Err(error),
        }
    }

    /// Saves all selected items, several at a time. One item's failure holds no other up.
    async fn save_items(&self, newest: &BTreeMap<&Item, &Backup>, summary: &mut RunSummary) {
        // Items may share a disk, and the backup of one would remove the other's snapshot.
        let disks_in_use = InFlight::default();
        let save_item = async |(item, resource): (&'a Item, &'a Resource)| {
            let mut part = RunSummary::default();
            if self.disks(resource).next().is_none() && !is_named(&self.run.schedule().select, item) {
                part.leave_out(format!("{item} is left out, since it is {IN_OTHER_CLUSTER}"));
                return (item, (part, Ok(())));
            }

            let _turn = disks_in_use.turn(self.locations(resource).collect()).await;
            let saved = self.save(item, resource, newest.get(item).copied(), &mut part).await;
            part.made += u64::from(saved.is_ok());
            match saved {
                Err(error) if item.kind == Kind::Rbd => {
                    let judged = Box::pin(self.judge_rbd_failure(item, resource, error)).await;
                    (item, (part, judged))
                }
                saved => (item, (part, saved)),
            }
        };
        let saving = stream::iter(&self.selection.items).map(save_item);
        let results: BTreeMap<_, _> =
            saving.buffer_unordered(self.repository.items_at_once()).collect().await;

        let mut failures = Vec::new();
        for (item, (part, saved)) in results {
            summary.absorb(part);
            failures.extend(saved.err().map(|error| (item, error)));
        }
        self.selection.report(failures, summary).await;
    }
}

/// The name of the records of a run that has saved the whole cloud.
const WHOLE_CLOUD: &str = "whole cloud";
/// The name of the records of a run that has saved all buckets, file systems and RBD images.
const WHOLE_STORAGE: &str = "whole storage";

fn records_name(selectors: &[Selector]) -> &'static str {
    if selectors.contains(&Selector::Cloud) {
        WHOLE_CLOUD
    } else if selectors.contains(&Selector::Storage) {
        WHOLE_STORAGE
    } else {
        ""
    }
}

/// True for the records of a run of `cloud` or `storage`.
pub fn is_whole(backup: &Backup) -> bool {
    backup.item.kind == Kind::Records && [WHOLE_CLOUD, WHOLE_STORAGE].contains(&backup.name())
}

pub fn is_whole_cloud(backup: &Backup) -> bool {
    backup.item.kind == Kind::Records && backup.name() == WHOLE_CLOUD
}

/// The backups that the schedule's retention does not keep.
fn expired_among<'a>(
    run: &Run,
    own: &'a [Backup],
    damaged: &[Id],
    is_selected: impl Fn(&Item) -> bool,
) -> anyhow::Result<Vec<&'a Backup>> {
    let now = backup::now().max(run.at);
    let times = Vec::from_iter(own.iter().map(|backup| (&backup.item, backup.time())));
    let damaged = BTreeSet::from_iter(damaged);
    let damaged = (0..own.len()).filter(|n| damaged.contains(&own[*n].id)).collect();

    let policy = run.policy(Counting::Overlapping)?;
    let expired = expired_backups(&times, &damaged, &policy, now, |item| is_selected(item));
    Ok(expired.into_iter().map(|n| &own[n]).collect())
}

/// A schedule's backups of this cluster, oldest first. Another cluster's are never touched: it may be the one
/// that this one replaces.
pub async fn own_backups(
    cluster: &Cluster,
    repository: &Repository,
    schedule: &str,
) -> anyhow::Result<Vec<Backup>> {
    let mut all = repository.backups().await?;
    all.retain(|backup| backup.schedule() == schedule && backup.snapshot.hostname == cluster.fsid());
    Ok(all)
}

/// Runs a backup schedule once. Also returns the bytes that it read from disks.
pub async fn run(run: &Run, cluster: &Cluster, repository: &Repository) -> anyhow::Result<(RunSummary, u64)> {
    let mut summary = RunSummary::default();

    // The shared lock keeps pruning out. That would delete the packs of a backup that is not committed yet.
    let saved = repository.locked(false, save_and_expire(run, cluster, repository, &mut summary)).await;
    let bytes_read = match saved {
        // A store that has gone also fails the retention. The first failure says more.
        Err(error) if summary.has_failed() => {
            summary.fail("the store", &error);
            return Ok((summary, 0));
        }
        saved => saved?,
    };

    // Pruning needs the exclusive lock, so it comes after ours is released.
    if summary.removed > 0 {
        match repository.prune_if_due().await {
            Ok(Some(_)) => {}
            Ok(None) => summary.notes.push("the store was busy, and is pruned by a later run".into()),
            Err(error) => summary.fail("pruning", &error),
        }
    }
    Ok((summary, bytes_read))
}

/// The part of a run that needs the repository's lock. Returns the bytes that it read from disks.
async fn save_and_expire(
    run: &Run,
    cluster: &Cluster,
    repository: &Repository,
    summary: &mut RunSummary,
) -> anyhow::Result<u64> {
    if !run.is_scheduled() {
        cluster.check_not_in_original_store(repository).await?;
    }

    let lost = repository.lost_packs();
    if lost > 0 {
        let advice = "`loligo backup verify` names the older backups that are hurt";
        summary.notes.push(format!("the store has lost {lost} of its packs: {advice}"));
    }

    let trusted_listing = repository.trusted_listing();
    let selectors = &run.schedule().select;
    let mut selection = Selection::of(run, cluster, summary).await?;
    let earlier = own_backups(cluster, repository, &run.name).await?;
    selection.assume_unlisted(repository, &earlier).await;
    // The list has the oldest first, so each item's newest backup stays in the map.
    let newest: BTreeMap<&Item, &Backup> = earlier.iter().map(|backup| (&backup.item, backup)).collect();
    let saver = Saver {
        run,
        cluster,
        repository,
        selection: &selection,
        read: Cell::new(0),
        seals_maps: cluster.has_level(StorageLevel::V5).await,
        seals: RefCell::default(),
        template_snapshots: selection.templates.values().flat_map(Template::snapshot_names).collect(),
    };

    // The records come first, so that they name the disks that are saved.
    let saves_records = saver.is_whole() || selectors.contains(&Selector::Records);
    if saves_records {
        match saver.save_records(newest.get(&records_item()).copied()).await {
            Ok(()) => summary.made += 1,
            Err(error) => summary.fail("records", &error),
        }
    }

    saver.save_items(&newest, summary).await;
    Box::pin(sweep(run, cluster, repository, &selection.listed_pools)).await;
    let read_of_trees = selection.trees.save(run, cluster, repository, &newest, summary).await;
    let read_of_templates = selection.save_templates(run, cluster, repository, &newest, summary).await;
    let bytes_read = saver.read.get() + read_of_trees + read_of_templates;

    if let Some(time) = trusted_listing {
        let time = schedule::timestamp(time);
        summary
            .notes
            .push(format!("only a sample of the store's packs was checked, and all of them at {time}"));
    }

    // A run that has saved nothing deletes nothing.
    if summary.made == 0 {
        return Ok(bytes_read);
    }

    // `loligo backup create` selects anew each time, so what it leaves out now may come again.
    if run.is_scheduled() {
        release_deselected(cluster, repository, &selection, &earlier).await;
    }

    // All backups stay, so none is read again.
    if run.schedule().keep == Retention::default() {
        return Ok(bytes_read);
    }

    let is_selected = |item: &Item| {
        // Each server has a count of its own, although a run has only one of them.
        run.name == ON_REQUEST
            || selection.items.contains_key(item)
            || selection.unsettled.contains(item)
            || selection.is_in_unlisted_pool(item)
            || selection.templates.contains_key(item)
            || selection.trees.may_contain(item)
            || (saves_records && item.kind == Kind::Records)
    };
    let backups = own_backups(cluster, repository, &run.name).await?;
    let mut expired = expired_among(run, &backups, &[], is_selected)?;

    // The backups that are to stay may have lost data. Only a removal is worth the search for those.
    if !expired.is_empty() && !repository.is_known_whole() {
        let damaged = Box::pin(repository.incomplete_backups_under_lock()).await?;
        expired = expired_among(run, &backups, &damaged, is_selected)?;
    }
    expired.retain(|backup| !summary.partly_unreadable.contains(&backup.item));

    let forgetting = stream::iter(expired).map(|backup| repository.forget(backup.id));
    let mut forgotten = forgetting.buffer_unordered(repository.connections());
    while forgotten.try_next().await?.is_some() {
        summary.removed += 1;
    }
    Ok(bytes_read)
}

/// Removes the snapshots of the disks that the previous run saved, and that are no longer selected.
async fn release_deselected(
    cluster: &Cluster,
    repository: &Repository,
    selection: &Selection,
    earlier: &[Backup],
) {
    let selected =
        selection.items.values().flat_map(|resource| &resource.disks).map(Location::from).collect();

    let previous_run = earlier.last().map(Backup::time);
    let release_backup = async |backup: &Backup| {
        if let Err(error) = release(cluster, repository, backup, &selected).await {
            tracing::warn!("{} may keep a snapshot: {error:#}", backup.item);
        }
    };
    let previous = earlier.iter().filter(|backup| Some(backup.time()) == previous_run);
    let previous = previous.filter(|backup| !selection.is_in_unlisted_pool(&backup.item));
    stream::iter(previous).for_each_concurrent(repository.items_at_once(), &release_backup).await;
}
