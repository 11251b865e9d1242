//! The job `snapshot`. Each snapshot has its schedule and its instant in its name, so the cluster itself is
//! the list of them.
//!
//! Expired snapshots are removed also when the new one is refused, since they may be what fills a limit.

use super::backups::with_images;
use super::selection::Selection;
use super::snapshot_limits::shortfalls;
use super::{Run, RunSummary};
use crate::Cluster;
use crate::cloud::{self, Resource, await_snapshot, await_status};
use crate::other_clusters::Location;
use anyhow::Context;
use backup_core::Kind;
use cloud_api::IdOf;
use cloud_api::compute::actions::CreateImage;
use cloud_api::compute::servers::Server;
use cloud_api::compute::snapshots::{NewServerSnapshot, ServerSnapshot, ServerSnapshotStatus};
use cloud_api::identity::Project;
use cloud_api::image::Image;
use cloud_api::volume::snapshots::Snapshot;
use cloud_client::Api;
use jiff::fmt::strtime;
use rados::Errno;
use schedule::{Counting, TimeZone, timestamp};
use serde_json::json;
use std::collections::BTreeSet;
use steward_core::Selector;
use steward_core::expiry::Policy;
use steward_core::fs_schedules::FsPath;

/// As stock's module `snap_schedule` has it.
const STAMP: &str = "%Y-%m-%d-%H_%M_%S";

const FOLDER_IS_FULL: &str = "the folder has as many snapshots as mds_max_snaps_per_dir allows: \
                              remove some that are not of this schedule, or raise that limit";

/// What a run has done with one item. A step that fails holds no other up.
#[derive(Default)]
struct Rotation {
    is_made: bool,
    removed: u64,
    first_error: Option<anyhow::Error>,
}

impl Rotation {
    fn note_snapshot(&mut self, taken: anyhow::Result<()>) {
        self.is_made = taken.is_ok();
        self.first_error = taken.err().or(self.first_error.take());
    }

    fn note_removal(&mut self, removed: anyhow::Result<()>) {
        match removed.context("cannot remove an old snapshot") {
            Ok(()) => self.removed += 1,
            Err(e) => _ = self.first_error.get_or_insert(e),
        }
    }

    fn finish(self, summary: &mut RunSummary) -> anyhow::Result<()> {
        summary.made += u64::from(self.is_made);
        summary.removed += self.removed;
        self.first_error.map_or(Ok(()), Err)
    }
}

/// A snapshot that an item has, of any schedule or of none.
struct Listed<T> {
    name: String,
    /// Data can be restored from it.
    is_whole: bool,
    handle: T,
}

/// The snapshots that a schedule may keep of a folder which has `others` besides. One slot stays free, for
/// the next run or for a user. Others never take more than half of the schedule's allowance.
fn snapshot_limit(limit: usize, others: usize) -> usize {
    // No removal could free a slot, as with a limit of 0. So only the retention decides.
    if others >= limit {
        return usize::MAX;
    }
    limit.saturating_sub(others + 1).max(limit / 2).max(1)
}

/// `mds_max_snaps_per_dir`, as far as the monitors know it.
async fn folder_limit(cluster: &Cluster) -> Option<usize> {
    let get = json!({"prefix": "config get", "who": "mds", "key": "mds_max_snaps_per_dir"});
    str::from_utf8(&cluster.command(get).await.ok()?).ok()?.trim().parse().ok()
}

/// The names of one schedule's snapshots.
struct Series {
    prefix: String,
    at: i64,
    policy: Policy,
}

impl Series {
    fn name(&self) -> String {
        format!("{}{}_UTC", self.prefix, timestamp(self.at).strftime(STAMP))
    }

    fn time(&self, name: &str) -> Option<i64> {
        let stamp = name.strip_prefix(&self.prefix)?;
        let time =
            strtime::parse(STAMP, stamp.strip_suffix("_UTC").unwrap_or(stamp)).ok()?.to_datetime().ok()?;
        Some(TimeZone::UTC.to_timestamp(time).ok()?.as_second())
    }

    /// The snapshots of this series that do not stay. At most `limit` whole ones do.
    fn expired<T>(&self, all: impl IntoIterator<Item = Listed<T>>, limit: usize) -> Vec<T> {
        let own: Vec<(i64, Listed<T>)> =
            all.into_iter().filter_map(|snapshot| Some((self.time(&snapshot.name)?, snapshot))).collect();
        let now = backup::now().max(self.at);
        let keep = |times: BTreeSet<i64>| self.policy.kept(&times, now);

        // A failed snapshot expires like any other, but never takes the place of a whole one.
        let kept_failed = keep(own.iter().map(|(time, _)| *time).collect());
        let mut kept = keep(own.iter().filter(|(_, s)| s.is_whole).map(|(time, _)| *time).collect());
        while kept.len() > limit {
            kept.pop_first();
        }

        let stays =
            |time: &i64, is_whole| if is_whole { kept.contains(time) } else { kept_failed.contains(time) };
        let expired =
            own.into_iter().filter(|(time, s)| !stays(time, s.is_whole) && self.policy.may_remove(*time));
        expired.map(|(_, s)| s.handle).collect()
    }

    async fn of_folder(&self, cluster: &Cluster, fs: &str, path: &str) -> anyhow::Result<Rotation> {
        let mut limit = folder_limit(cluster).await.unwrap_or(usize::MAX);
        let work = fs_mount::with_file_system(&cluster.conf, fs, async |client| {
            let folder = client.resolve(path).await?;
            let mut rotation = Rotation::default();
            // Another schedule of the folder may have the same instant, and removes the same ones.
            let done = |result, meaning| if result == Err(meaning) { Ok(()) } else { result };

            let mut taken = Ok(());
            for _ in 0..2 {
                taken = done(client.make_snapshot(&folder, self.name().as_bytes()).await, Errno::EEXIST);
                let names = client.list_snapshots(&folder).await?;
                if taken == Err(Errno::EMLINK) {
                    // The MDS may have a lower limit in its ceph.conf.
                    limit = limit.min(names.len());
                }

                let listed = names.iter().map(|name| Listed {
                    name: String::from_utf8_lossy(name).into_owned(),
                    is_whole: true,
                    handle: name,
                });
                let others = listed.clone().filter(|snapshot| self.time(&snapshot.name).is_none()).count();
                let expired = self.expired(listed, snapshot_limit(limit, others));
                for name in &expired {
                    let removed = done(client.remove_snapshot(&folder, name).await, Errno::ENOENT);
                    rotation.note_removal(removed.map_err(Into::into));
                }
                if taken.is_ok() || expired.is_empty() {
                    break;
                }
            }

            rotation.note_snapshot(taken.map_err(|errno| match errno {
                Errno::EMLINK => anyhow::Error::msg(FOLDER_IS_FULL),
                errno => errno.into(),
            }));
            Ok(rotation)
        });
        Ok(work.await?)
    }

    async fn of_rbd(&self, cluster: &Cluster, image: &Resource) -> anyhow::Result<Rotation> {
        with_images(cluster, image.disks.iter().map(Location::from), async |images| {
            let image = &images[0];
            let mut rotation = Rotation::default();
            if let Err(error) = image.finish_snap_removals().await {
                rotation.note_removal(Err(error.into()));
            }

            let mut taken = Ok(());
            for _ in 0..2 {
                taken = image.snap_create(&self.name()).await;
                let snaps = image.snaps().await?.into_iter();
                let listed =
                    snaps.map(|snap| Listed { name: snap.info.name, is_whole: true, handle: snap.info.id });
                let expired = self.expired(listed, usize::MAX);
                for id in &expired {
                    rotation.note_removal(image.snap_remove(*id).await.map_err(Into::into));
                }

                if taken.is_ok() || expired.is_empty() {
                    break;
                }
            }

            rotation.note_snapshot(taken.map_err(Into::into));
            Ok(rotation)
        })
        .await
    }

    async fn of_volume(&self, api: &Api, volume: &Resource) -> anyhow::Result<Rotation> {
        let take = async {
            let id = api.create_snapshot(&volume.id.as_str().into(), &self.name()).await?;
            await_status(api, &id, |snapshot| &snapshot.status, "available").await
        };
        let mut rotation = Rotation::default();
        rotation.note_snapshot(take.await.map(drop));

        let all = api.list::<Snapshot>(&[("all_tenants", "1"), ("volume_id", &volume.id)]).await?;
        let listed =
            all.into_iter().filter(|snapshot| snapshot.status != "deleting").map(|snapshot| Listed {
                name: snapshot.name.unwrap_or_default(),
                is_whole: snapshot.status == "available",
                handle: snapshot.id,
            });
        for id in self.expired(listed, usize::MAX) {
            rotation.note_removal(api.delete(&id).await.map_err(Into::into));
        }
        Ok(rotation)
    }

    /// An image, as `createImage` makes it, for a cloud that has no snapshots of servers yet.
    async fn take_image(
        &self,
        api: &Api,
        server: &Resource,
        selection: &Selection,
        summary: &mut RunSummary,
    ) -> anyhow::Result<()> {
        let take = async {
            let image = CreateImage {
                name: format!("{:.150} {}", server.name, self.name()),
                metadata: [(Image::SCHEDULE_PROPERTY.to_owned(), self.name())].into(),
            };
            let id = api.create_server_image(&server.id.as_str().into(), &image).await?;
            await_status(api, &id, |image| &image.status, "active").await
        };
        // The copy of a local disk takes too long for a freeze.
        let starts_from_volume = server.disks.first().is_some_and(|disk| disk.volume.is_some());
        let taken =
            if starts_from_volume { selection.frozen(server, summary, take).await } else { take.await };
        taken.map(drop)
    }

    /// Takes a snapshot of all of a server's disks. The images that earlier releases have made in place of
    /// such snapshots belong to the same series, and expire with it.
    async fn of_server(
        &self,
        api: &Api,
        server: &Resource,
        selection: &Selection,
        summary: &mut RunSummary,
    ) -> anyhow::Result<Rotation> {
        let id = IdOf::<Server>::from(&server.id);
        let mut rotation = Rotation::default();
        let mut snapshots = Vec::new();
        if cloud::has_server_snapshots(api).await? {
            let take = async {
                let new = NewServerSnapshot { name: self.name(), description: None };
                await_snapshot(api, &id, &api.create_server_snapshot(&id, &new).await?.id).await
            };
            rotation.note_snapshot(take.await);
            snapshots = api.server_snapshots(&id).await?;
        } else {
            rotation.note_snapshot(self.take_image(api, server, selection, summary).await);
        }

        let project = IdOf::<Project>::from(&server.project);
        let owned_by = |owner: &IdOf<Project>| {
            api.list::<Image>(&[("instance_uuid", &server.id), ("owner", owner.as_str()), ("limit", "1000")])
        };

        // Also those that an interrupted run has left with the steward's project.
        let made = owned_by(&api.project).await?;
        for image in made.iter().filter(|image| self.time(image.schedule()).is_some()) {
            if let Err(e) = api.set_image_owner(&image.id, &project).await {
                rotation.first_error.get_or_insert(e.into());
            }
        }

        let images = owned_by(&project).await?;
        let images = images.iter().map(|image| Listed {
            name: image.schedule().to_owned(),
            is_whole: image.status == "active",
            handle: ServerCopy::Image(image),
        });
        let snapshots = snapshots.iter().map(|snapshot| Listed {
            name: snapshot.name.clone(),
            is_whole: snapshot.status == ServerSnapshotStatus::Available,
            handle: ServerCopy::Snapshot(&snapshot.id),
        });
        for copy in self.expired(images.chain(snapshots), usize::MAX) {
            rotation.note_removal(match copy {
                // The cloud deletes the snapshots of volumes that it consists of.
                ServerCopy::Image(image) => api.delete(&image.id).await.map_err(Into::into),
                ServerCopy::Snapshot(snapshot) => remove_snapshot(api, &id, snapshot).await,
            });
        }
        Ok(rotation)
    }
}

enum ServerCopy<'a> {
    Snapshot(&'a IdOf<ServerSnapshot>),
    Image(&'a Image),
}

async fn remove_snapshot(api: &Api, server: &IdOf<Server>, id: &IdOf<ServerSnapshot>) -> anyhow::Result<()> {
    api.delete_server_snapshot(server, id).await?;
    await_snapshot(api, server, id).await
}

pub async fn run(run: &Run, cluster: &Cluster) -> anyhow::Result<RunSummary> {
    let schedule = run.schedule();
    let mut summary = RunSummary::default();
    // Stock's schedules of one folder share their snapshots, and count them in their own way.
    let (prefix, counting) = if run.name.starts_with(FsPath::PREFIX) {
        ("scheduled-".to_owned(), Counting::Additive)
    } else {
        (format!("scheduled-{}-", run.name), Counting::Overlapping)
    };
    let series = Series { prefix, at: run.at, policy: run.policy(counting)? };

    for selector in &schedule.select {
        if let Selector::Fs(fs, path) = selector {
            let rotation = series.of_folder(cluster, fs, path).await;
            if let Err(e) = rotation.and_then(|rotation| rotation.finish(&mut summary)) {
                summary.fail(selector, &e);
            }
        }
    }

    let selection = Selection::of(run, cluster, &mut summary).await?;
    let mut failures = Vec::new();
    for (item, resource) in &selection.items {
        let result = match (item.kind, &selection.api) {
            (Kind::Rbd, _) => series.of_rbd(cluster, resource).await,
            (Kind::Volume, Some(api)) => series.of_volume(api, resource).await,
            (Kind::Server, Some(api)) => series.of_server(api, resource, &selection, &mut summary).await,
            _ => continue,
        };
        if let Err(e) = result.and_then(|rotation| rotation.finish(&mut summary)) {
            failures.push((item, e));
        }
    }
    selection.report(failures, &mut summary).await;
    summary.notes.extend(shortfalls(&selection, schedule.keep).await.unwrap_or_default());
    Ok(summary)
}

/// Why later runs of a new schedule will fail, if the cloud's limits stay as they are.
pub async fn foreseen_failures(run: &Run, cluster: &Cluster) -> anyhow::Result<Vec<String>> {
    let selection = Selection::of(run, cluster, &mut RunSummary::default()).await?;
    shortfalls(&selection, run.schedule().keep).await
}
