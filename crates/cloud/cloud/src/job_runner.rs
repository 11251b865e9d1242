//! [`JobRunner`]: runs what the machine's records want outside of it, each job as a task.

use crate::disks::fence::check_closed;
use crate::disks::fence::fence;
use crate::disks::foreign_snapshots::mark_unmanaged;
use crate::disks::holders::{self, Action};
use crate::disks::{
    Fail, Stop, backups, check_exists, exports, files, hosts, identity, manage, moves, overwrite, remove,
    replace, revert, rights, server_snapshots, servers, volumes,
};
use crate::downloads::{Downloads, WantedFile, download};
use crate::fencing::{Fencing, Leadership};
use crate::host_probe;
use crate::requests::Requests;
use crate::sweeper::Sweeper;
use cloud_core::compute::{DiskJob, FenceJob, HostProbe};
use cloud_core::image;
use cloud_core::jobs::{JobOutcome, JobSpec, JobTransition};
use cloud_core::storage::{Account, CephPool, ClusterId, Location, Storage};
use cloud_core::volume::{self, Content, image_bytes};
use futures_util::future::join_all;
use runtime::{System, spawn_local};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;

/// Between two sweeps of the trash.
const SWEEP: Duration = Duration::from_secs(300);
/// A job that cannot begin is retried after so long.
const RETRY: Duration = Duration::from_secs(3);
/// Between two looks for the mark of a pivot.
const PIVOT_WATCH: Duration = Duration::from_secs(1);
/// A fence waits so long for a pool. Before its barrier comes its owner's record, whose PG may be down.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(8);
/// Between two checks of an upload.
const WATCH: Duration = Duration::from_secs(30);
/// Pieces between the reader of a disk and the writer of its image.
const QUEUE: usize = 2;
/// Images that are made of one cluster's disks at a time. Each holds some MiB.
const COPIES: usize = 4;

pub struct JobRunner {
    fencing: Rc<Fencing>,
    requests: Rc<Requests>,
    running: RefCell<BTreeMap<u64, (JobSpec, Stop)>>,
    done: mpsc::UnboundedSender<(u64, JobOutcome)>,
    /// Images whose files this process is storing, once for each upload.
    uploads: RefCell<Vec<String>>,
    copies: RefCell<BTreeMap<ClusterId, Rc<Semaphore>>>,
    downloads: Downloads,
    sweeper: Rc<Sweeper>,
}

impl JobRunner {
    /// Results come out of `done` with their numbers.
    pub fn new(
        fencing: Rc<Fencing>,
        requests: Rc<Requests>,
        done: mpsc::UnboundedSender<(u64, JobOutcome)>,
    ) -> Rc<JobRunner> {
        Rc::new(JobRunner {
            sweeper: Sweeper::new(fencing.clone()),
            fencing,
            requests,
            running: RefCell::default(),
            done,
            uploads: RefCell::default(),
            copies: RefCell::default(),
            downloads: Downloads::default(),
        })
    }

    /// Runs an upload. Jobs for its image wait meanwhile: it could make the file behind its deletion.
    pub async fn upload<T>(&self, image: &str, work: impl Future<Output = T>) -> T {
        self.uploads.borrow_mut().push(image.to_owned());
        let done = work.await;
        let mut uploads = self.uploads.borrow_mut();
        if let Some(at) = uploads.iter().position(|i| i == image) {
            uploads.swap_remove(at);
        }

        self.sweeper.wake();
        done
    }

    fn waits_for_upload(&self, job: &JobSpec) -> bool {
        use image::ImageJob::{Delete, Download, Watch};
        let JobSpec::Image(Delete { image } | Watch { image, .. } | Download { image, .. }) = job else {
            return false;
        };
        self.uploads.borrow().contains(image)
    }

    /// A job on one snapshot waits for a job that takes it together with others, and has been told to end.
    /// That job could take the snapshot behind its deletion.
    fn waits_for_snapshot_set(&self, job: &JobSpec) -> bool {
        use volume::VolumeJob::{Snapshot, Unsnapshot};
        let JobSpec::Volume(Snapshot { snapshot, .. } | Unsnapshot { snapshot, .. }) = job else {
            return false;
        };
        self.running.borrow().values().any(|(other, _)| match other {
            JobSpec::Disks(DiskJob::Snapshot(set)) => set.images.iter().any(|(_, id)| id == snapshot),
            _ => false,
        })
    }

    /// An upload that waits for its turn at another member has no file yet, but is reported.
    fn is_reported(&self, job: &JobSpec) -> bool {
        let JobSpec::Image(image::ImageJob::Watch { ticket, .. }) = job else { return false };
        self.requests.raft_group.machine().view().is_uploading(System::now(), ticket)
    }

    /// A host that is spared is probed again and again, which must not fill the log.
    fn is_spared_already(&self, job: &JobSpec, why: &str) -> bool {
        let JobSpec::Fence(FenceJob::Probe(host)) = job else { return false };
        let machine = self.requests.raft_group.machine();
        let mut fences = machine.state().compute.fences.iter();
        fences.any(|fence| {
            fence.target(&None).as_ref() == Some(&host.target) && fence.last_error.as_deref() == Some(why)
        })
    }

    async fn run(&self, leadership: Option<Leadership>, job: JobSpec, stop: Stop) -> JobOutcome {
        let Some(leadership) = leadership else { return JobOutcome::Later(RETRY) };
        if self.waits_for_upload(&job) || self.waits_for_snapshot_set(&job) {
            return JobOutcome::Later(RETRY);
        }

        match self.execute(&leadership, job.clone(), stop).await {
            Ok(_) if self.is_reported(&job) => JobOutcome::Later(WATCH),
            // After failures the pauses would grow, and this one is a guest's downtime.
            Err(_) if matches!(job, JobSpec::Disks(DiskJob::AwaitClosed { is_reported: true, .. })) => {
                JobOutcome::Later(Duration::from_secs(1))
            }
            Err(Fail { why, again, .. }) if self.is_spared_already(&job, &why) => {
                JobOutcome::Failed { why, again }
            }
            outcome => outcome.unwrap_or_else(failed),
        }
    }

    /// Sweeps the trash, if this member leads.
    pub fn sweep_soon(&self) {
        self.sweeper.wake();
    }

    /// Begins or ends one. One that shall end is never cut off: it leaves what it does in order, and then
    /// tells that it has ended.
    pub fn turn(self: &Rc<JobRunner>, turn: JobTransition) {
        match turn {
            JobTransition::Begin(number, job) => {
                let this = self.clone();
                let stop = Stop::default();
                let leadership = self.fencing.leadership();
                self.running.borrow_mut().insert(number, (job.clone(), stop.clone()));
                spawn_local(async move {
                    let may_fill_trash = !matches!(job, JobSpec::Dns(_) | JobSpec::Fence(_));
                    let outcome = this.run(leadership, job, stop).await;
                    if may_fill_trash {
                        this.sweeper.wake();
                    }
                    this.running.borrow_mut().remove(&number);
                    let _ = this.done.send((number, outcome));
                });
            }
            JobTransition::End(number) => {
                if let Some((_, stop)) = self.running.borrow().get(&number) {
                    stop.stop();
                }
            }
        }
    }

    /// The images of a job that are known by their tags, each with its volume's id.
    fn tagged_images(&self, job: &JobSpec) -> Vec<(Location, String)> {
        let machine = self.requests.raft_group.machine();
        let with_tag = |at: &Location| {
            let tag = volume::identity::expected_tag(&machine.state().volume, at)?;
            Some((at.clone(), tag.to_owned()))
        };
        job.existing_images().into_iter().filter_map(with_tag).collect()
    }

    async fn delete_volume(&self, leader: &Leadership, at: Location) -> Result<(), Fail> {
        let (tag, snapshots) = {
            let machine = self.requests.raft_group.machine();
            let all = &machine.state().volume;
            let tag = volume::identity::expected_tag(all, &at).map(str::to_owned);
            (tag, volume::identity::snapshots_at(all, &at))
        };

        let Location { pool, image } = at;
        let delete = async move |[pool]: [_; 1]| {
            if let Some(tag) = tag {
                return identity::remove(&pool, &image, &tag, snapshots.as_deref()).await;
            }
            holders::check_deletion(&pool, &image, Action::DeleteVolume).await?;
            mark_unmanaged(&pool, &image, snapshots.as_deref()).await?;
            remove(&pool, &image).await
        };
        leader.run([&pool], delete).await
    }

    async fn execute(&self, leader: &Leadership, job: JobSpec, stop: Stop) -> Result<JobOutcome, Fail> {
        if let JobSpec::Volume(volume::VolumeJob::Delete { volume }) = job {
            return self.delete_volume(leader, volume).await.map(|()| JobOutcome::Done);
        }

        for (Location { pool, image }, tag) in self.tagged_images(&job) {
            let job = job.clone();
            let check = async move |[pool]: [_; 1]| {
                identity::check(&pool, &image, &tag).await?;
                let JobSpec::Volume(job) = &job else { return Ok(()) };
                identity::tag_replacement(&pool, job, &tag).await
            };
            leader.run([&pool], check).await?;
        }

        match job {
            JobSpec::Disks(job) => for_disks(leader, job, stop).await.map(|()| JobOutcome::Done),
            JobSpec::Fence(job) => for_fence(leader, job).await.map(|()| JobOutcome::Done),
            JobSpec::Dns(job) => Ok(crate::designate::run(&self.requests, &job).await),
            JobSpec::Image(job) => self.for_image(leader, job, stop).await,
            // (The end of any job wakes the sweeper.)
            JobSpec::Volume(volume::VolumeJob::Sweep) => Ok(JobOutcome::Later(SWEEP)),
            JobSpec::Volume(volume::VolumeJob::AwaitPivot { volume: Location { pool, image }, to }) => {
                let look = async move |[pool]: [_; 1]| moves::has_pivoted(&pool, &image, &to).await;
                let has_pivoted = leader.run([&pool], look).await?;
                Ok(if has_pivoted { JobOutcome::Pivoted } else { JobOutcome::Later(PIVOT_WATCH) })
            }
            JobSpec::Volume(volume::VolumeJob::RefusePivot { volume: Location { pool, image }, to }) => {
                let refuse = async move |[pool]: [_; 1]| moves::refuse_pivot(&pool, &image, &to).await;
                let is_refused = leader.run([&pool], refuse).await?;
                Ok(if is_refused { JobOutcome::Done } else { JobOutcome::Pivoted })
            }
            JobSpec::Volume(job) => for_volume(leader, job, stop).await.map(|()| JobOutcome::Done),
        }
    }

    /// The disk that was being copied when its image was deleted or given up.
    fn source_of(&self, image: &str) -> Option<Location> {
        let machine = self.requests.raft_group.machine();
        let state = machine.state();
        match state.image.images.get(image)?.writer.as_ref()? {
            image::Writer::Copy { volume } => state.volume.location(volume),
            image::Writer::Disk { disk } => Some(state.storage().disks.pool.locate(disk)),
            _ => None,
        }
    }

    /// A copy that ended with its process has left its snapshot. The source may be in a cluster that does not
    /// answer, which must not keep the image from being deleted.
    async fn release_source(&self, leader: &Leadership, image: &str) {
        let Some(Location { pool, image: disk }) = self.source_of(image) else { return };

        let id = image.to_owned();
        let remove = async move |[pool]: [_; 1]| files::remove_copy_snap(&pool, &disk, &id).await;
        if let Err(fail) = leader.run([&pool], remove).await {
            tracing::warn!("the source of image {image} may keep its snapshot: {}", fail.why);
        }
    }

    async fn for_image(
        &self,
        leader: &Leadership,
        order: image::ImageJob,
        stop: Stop,
    ) -> Result<JobOutcome, Fail> {
        use image::ImageJob as O;
        let (store, vms) = leader.ceph().storage(|s| (s.images.clone(), s.disks.pool.clone()));
        let (image, Location { pool, image: disk }) = match order {
            O::Watch { image, .. } => {
                let is_stored = leader.run([&store.pool], |[images]| files::is_stored(images, image)).await?;
                return Ok(if is_stored { JobOutcome::Later(WATCH) } else { JobOutcome::Done });
            }
            O::Delete { image } => {
                self.release_source(leader, &image).await;
                leader
                    .run([&store.pool], async move |[images]| {
                        holders::delete(&images, &image, Action::DeleteImage).await
                    })
                    .await?;
                return Ok(JobOutcome::Done);
            }
            O::Empty { image } => {
                let (end, pieces) = mpsc::channel(1);
                let order = store.order;
                end.try_send(None).expect("the channel is empty");
                let stored = leader
                    .run([&store.pool], move |[images]| files::store_copy(images, image, order, pieces));
                return stored.await.map(JobOutcome::Stored);
            }
            O::Download { image, uri, checksum, format, project } => {
                let file = WantedFile { image, uri, checksum, format, project: project.clone() };
                let download = download(leader, &self.requests, file, stop);
                let content = self.downloads.admit(&project, download).await.transpose()?;
                return Ok(content.map_or(JobOutcome::Later(RETRY), JobOutcome::Stored));
            }
            O::Copy { image, volume } => (image, volume),
            O::Disk { image, disk, needs_checksums: false } => {
                let order = store.order;
                let copy = move |pools| files::copy_disk(pools, [disk, image], order, stop);
                return leader.run([&vms, &store.pool], copy).await.map(JobOutcome::Stored);
            }
            O::Disk { image, disk, needs_checksums: true } => (image, vms.locate(disk)),
        };

        let new = || Rc::new(Semaphore::new(COPIES));
        let turns = self.copies.borrow_mut().entry(pool.account.cluster.clone()).or_insert_with(new).clone();
        let _turn = turns.acquire().await;
        let (to, pieces) = mpsc::channel(QUEUE);
        let order = store.order;
        let names = [disk, image.clone()];
        let load = leader.run([&pool], |[disks]| files::load_disk(disks, names, stop, to));
        let store =
            leader.run([&store.pool], move |[images]| files::store_copy(images, image, order, pieces));

        // Both end, whatever becomes of one. The reason of the first is the better one.
        let (loaded, stored) = tokio::join!(load, store);
        loaded.and(stored).map(JobOutcome::Stored)
    }
}

fn failed(Fail { why, again, .. }: Fail) -> JobOutcome {
    tracing::warn!("a job did not complete: {why}");
    JobOutcome::Failed { why, again }
}

/// The pool of images as the user of `to` reaches it, so that disks are clones. If that user is of another
/// cluster or may not read there, it is Glance's user, and disks are copies.
async fn images_for(leader: &Leadership, to: &CephPool) -> Result<CephPool, Fail> {
    let images = leader.ceph().storage(|s| s.images.pool.clone());
    let near = CephPool { account: to.account.clone(), name: images.name.clone() };
    let may_clone = near.is_same(&images)
        && leader.run([&near], async |[pool]| Ok(rights::may_read(&pool).await)).await?;
    Ok(if may_clone { near } else { images })
}

async fn for_disks(leader: &Leadership, job: DiskJob, stop: Stop) -> Result<(), Fail> {
    let vms = leader.ceph().storage(|s| s.disks.pool.clone());
    let source = match &job {
        DiskJob::Fence(images) => {
            for Location { pool, image } in images {
                let image = image.clone();
                let hosts = leader.silent_addresses();
                leader.run([pool], async move |[pool]| fence(&pool, &image, hosts).await).await?;
            }
            return Ok(());
        }
        DiskJob::AwaitClosed { images, .. } => {
            for Location { pool, image } in images {
                let image = image.clone();
                leader.run([pool], async move |[pool]| check_closed(&pool, &image).await).await?;
            }
            return Ok(());
        }
        DiskJob::Verify { images } => {
            for Location { pool, image } in images {
                let image = image.clone();
                leader.run([pool], async move |[pool]| check_exists(&pool, &image).await).await?;
            }
            return Ok(());
        }
        DiskJob::Snapshot(job) => {
            let pools: Vec<&CephPool> = job.images.iter().map(|(at, _)| &at.pool).collect();
            let job = job.clone();
            return leader.run_in_all(&pools, |pools| server_snapshots::execute(pools, job, stop)).await;
        }
        DiskJob::Make(disks) if disks.iter().any(|disk| disk.from.is_some()) => {
            images_for(leader, &vms).await?
        }
        _ => vms.clone(),
    };
    leader.run([&vms, &source], |pools| servers::execute(pools, job, stop)).await
}

/// The user that raises fences in a cluster, or lifts them. Hosts have the keys of the users of disks, and
/// must not be able to lift their own fence.
fn fence_user(storage: &Storage, cluster: &ClusterId, lifts: bool) -> Result<Account, Fail> {
    let Some(fsid) = cluster else {
        return Ok(if lifts { &storage.images.pool } else { &storage.disks.pool }.account.clone());
    };

    let named = storage.clusters.get(fsid).and_then(|cluster| cluster.fence_user.clone());
    let any =
        || storage.pools().map(|pool| &pool.account).find(|account| account.cluster == *cluster).cloned();
    let account = named.map(|user| Account { cluster: cluster.clone(), user }).or_else(any);
    account.ok_or_else(|| Fail::later(format!("cluster {fsid} is not configured any more")))
}

async fn for_fence(leader: &Leadership, job: FenceJob) -> Result<(), Fail> {
    use FenceJob::{Lift, Probe, Raise};
    let cluster = job.cluster().cloned();
    let account = leader.ceph().storage(|s| fence_user(s, &cluster, matches!(job, Lift(..))))?;
    let user = account.entity();
    match job {
        // A host without real guests has no part in Ceph.
        Probe(HostProbe { target, .. }) | Raise(_, target) | Lift(_, target)
            if target.entries().is_empty() =>
        {
            Ok(())
        }
        Probe(host) => {
            let offered = host.target.clone();
            let target =
                leader.run_as(&account, async move |local| hosts::effective(&local, offered).await).await?;
            let host = HostProbe { target, ..host };

            let machine_answers = host_probe::check_failed(leader, &host).await?.machine_answers;
            let check =
                async move |local| hosts::check_can_raise(local, &user, host.target, machine_answers).await;
            leader.run_as(&account, check).await
        }
        Raise(_, target) => {
            // A probe that counted on the identity has not looked at the addresses.
            let is_probed = cluster.is_none() && target.identity.is_none();
            leader
                .run_as(&account, async move |local| hosts::raise(local, &user, target, is_probed).await)
                .await?;

            let pools: BTreeSet<CephPool> = leader.ceph().storage(|s| {
                let all = s.backends.values().map(|backend| &backend.pool).chain([&s.disks.pool]);
                all.filter(|pool| pool.account.cluster == cluster).cloned().collect()
            });
            let barriers = pools.iter().map(|pool| async move {
                let barrier = timeout(BARRIER_TIMEOUT, leader.run([pool], |[pool]| hosts::barrier(pool)));
                barrier.await.unwrap_or_else(|_| Err(Fail::later(format!("{} does not answer", pool.name))))
            });
            for fail in join_all(barriers).await.into_iter().filter_map(Result::err) {
                tracing::warn!("a pool's OSDs have not confirmed the fence: {}", fail.why);
            }

            Ok(())
        }
        Lift(_, target) => {
            leader
                .run_as(&account, async move |local| hosts::lift(local, &user, target.entries()).await)
                .await
        }
    }
}

async fn for_volume(leader: &Leadership, job: volume::VolumeJob, stop: Stop) -> Result<(), Fail> {
    use volume::VolumeJob as O;

    match job {
        O::Create { volume: Location { pool, image }, size, content, key, layout, shared } => {
            let source = match &content {
                Content::Image(..) => images_for(leader, &pool).await?,
                Content::Snapshot(at, _) | Content::Volume(at) if !at.pool.is_same(&pool) => at.pool.clone(),
                _ => pool.clone(),
            };

            let create = async move |pools: [_; 2]| {
                let bytes = image_bytes(size, key.is_some());
                volumes::create(&pools, &image, bytes, &content, key.as_ref(), layout, &stop).await?;
                if shared { volumes::share(&pools[0], &image, true).await } else { Ok(()) }
            };
            leader.run([&pool, &source], create).await
        }
        O::Share { volume: Location { pool, image }, shared } => {
            leader.run([&pool], async move |[pool]| volumes::share(&pool, &image, shared).await).await
        }
        O::Reimage { volume: Location { pool, image }, size, file, packing, key, layout } => {
            let Location { pool: images, image: file } = file;
            let reimage = async move |pools: [_; 2]| {
                let bytes = image_bytes(size, key.is_some());
                let key = key.as_ref();
                overwrite::resume(&pools[0], &image, &file).await?;
                volumes::create(&pools, &image, bytes, &Content::Empty, key, layout, &stop).await?;
                volumes::reimage(&pools, [&image, &file], packing.as_deref(), key, &stop).await
            };
            leader.run([&pool, &images], reimage).await
        }
        O::Tag { volume: Location { pool, image }, id } => {
            leader.run([&pool], async move |[pool]| identity::tag(&pool, &image, &id).await).await
        }
        O::Extend { volume: Location { pool, image }, size, is_encrypted, undo_snapshot } => {
            let bytes = image_bytes(size, is_encrypted);
            let extend = async move |[pool]: [_; 1]| {
                // This is also the job that follows a task which has failed, or which a reset has broken off.
                overwrite::settle(&pool, &image).await?;
                if let Some(undo_snapshot) = &undo_snapshot {
                    revert::undo(&pool, &image, undo_snapshot).await?;
                }
                volumes::extend(&pool, &image, bytes).await
            };
            leader.run([&pool], extend).await
        }
        O::Revert { volume: Location { pool, image }, snapshot, undo_snapshot, is_encrypted } => {
            let revert = async move |[pool]: [_; 1]| {
                revert::revert(&pool, &image, &snapshot, &undo_snapshot, is_encrypted).await
            };
            leader.run([&pool], revert).await
        }
        O::Restore { volume: Location { pool, image }, size, layout, from, keys } => {
            let of_backups = from.pool.clone();
            let restore = async move |pools| {
                backups::restore(pools, &image, size, layout, &from, keys.as_ref(), &stop).await
            };
            leader.run([&pool, &of_backups], restore).await
        }
        O::Replace { disk: Location { pool, image }, staging, staging_id } => {
            leader.run([&pool], async move |[pool]| replace(&pool, &image, &staging, &staging_id).await).await
        }
        O::Snapshot { volume: Location { pool, image }, snapshot } => {
            leader.run([&pool], async move |[pool]| volumes::snapshot(&pool, &image, &snapshot).await).await
        }
        O::Unsnapshot { volume: Location { pool, image }, snapshot } => {
            leader.run([&pool], async move |[pool]| volumes::unsnapshot(&pool, &image, &snapshot).await).await
        }
        O::Export { volume, image, pool, logins } => {
            let apply = async move |[pool]: [_; 1]| exports::apply(pool, &volume, &image, &logins).await;
            leader.run([&pool], apply).await
        }
        O::Copy { from, to, layout, shared, with_data, purpose } => {
            let old = from.image;
            let new = to.image;
            let copy = async move |pools: [_; 2]| {
                moves::copy(&pools, [&old, &new], layout, (shared, with_data), &purpose, &stop).await
            };
            leader.run([&from.pool, &to.pool], copy).await
        }
        O::Manage { volume: Location { pool, image }, id, found_as, found_id, size, shared } => {
            leader
                .run([&pool], async move |[pool]| {
                    manage::manage(&pool, [&found_as, &image], found_id.as_deref(), &id, size, shared).await
                })
                .await
        }
        O::ManageSnapshot { volume: Location { pool, image }, found_as, snapshot } => {
            leader
                .run([&pool], async move |[pool]| {
                    manage::manage_snapshot(&pool, &image, &found_as, &snapshot).await
                })
                .await
        }
        O::Backup(Location { pool, image }, backup) => {
            let of_backups = backup.pool.clone();
            leader
                .run([&pool, &of_backups], async move |pools| {
                    backups::backup(pools, &image, &backup, &stop).await
                })
                .await
        }
        O::Unbackup(backup) => {
            leader
                .run([&backup.pool.clone()], async move |[pool]| backups::unbackup(pool, &backup).await)
                .await
        }
        O::Delete { .. } | O::Sweep | O::AwaitPivot { .. } | O::RefusePivot { .. } => {
            unreachable!("`execute` runs it itself")
        }
    }
}
