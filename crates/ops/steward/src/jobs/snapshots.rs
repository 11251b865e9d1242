//! The job `snapshot`. Each snapshot has its schedule and its instant in its name, so the cluster itself is
//! the list of them.

use super::backups::with_images;
use super::selection::Selection;
use super::{Run, Tally, zone};
use crate::Cluster;
use crate::cloud::{self, COMPUTE, Resource, await_status, items, text};
use anyhow::Context;
use backup_core::Kind;
use cloud_client::Api;
use jiff::fmt::strtime;
use rados::Errno;
use schedule::{Retention, TimeZone, timestamp};
use serde_json::{Value, json};
use steward_core::Selector;
use steward_core::fs_schedules::FsPath;

/// As stock's module `snap_schedule` has it.
const STAMP: &str = "%Y-%m-%d-%H_%M_%S";
/// An MDS allows a folder 100 snapshots by default, and the next one must fit.
const FOLDER_MAX: usize = 99;
/// The property of a server's image that names its schedule.
const PROPERTY: &str = "loligo_schedule";

/// The names of one schedule's snapshots.
struct Series {
    prefix: String,
    at: i64,
    keep: Retention,
    zone: TimeZone,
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

    /// Those of the named things that are of this series, and do not stay.
    fn expired<T>(&self, all: impl IntoIterator<Item = (String, T)>, most: usize) -> Vec<T> {
        let own: Vec<(i64, T)> =
            all.into_iter().filter_map(|(name, thing)| Some((self.time(&name)?, thing))).collect();
        let mut kept = self.keep.keep(
            &own.iter().map(|(time, _)| *time).collect(),
            backup::now().max(self.at),
            &self.zone,
        );
        while kept.len() > most {
            kept.pop_first();
        }
        own.into_iter().filter(|(time, _)| !kept.contains(time)).map(|(_, thing)| thing).collect()
    }

    /// Each function takes a snapshot, and gives the number of those that it removed.
    async fn of_folder(&self, cluster: &Cluster, fs: &str, path: &str) -> anyhow::Result<usize> {
        let work = mgr::with_file_system(&cluster.conf, fs, async |client| {
            let folder = client.resolve(path).await?;
            // Another schedule of the folder may have the same instant, and removes the same ones.
            let done = |result, meaning| if result == Err(meaning) { Ok(()) } else { result };
            done(client.make_snapshot(&folder, self.name().as_bytes()).await, Errno::EEXIST)?;
            let names = client.list_snapshots(&folder).await?;
            let expired = self.expired(
                names.iter().map(|name| (String::from_utf8_lossy(name).into_owned(), name)),
                FOLDER_MAX,
            );
            for name in &expired {
                done(client.remove_snapshot(&folder, name).await, Errno::ENOENT)?;
            }
            Ok(expired.len())
        });
        Ok(work.await?)
    }

    async fn of_rbd(&self, cluster: &Cluster, image: &Resource) -> anyhow::Result<usize> {
        let places = image.disks.iter().map(|disk| (disk.pool.as_str(), disk.image.as_str()));
        with_images(&cluster.rados, places, async |images| {
            images[0].snap_create(&self.name()).await?;
            let expired = self
                .expired(images[0].snaps().await?.into_iter().map(|s| (s.info.name, s.info.id)), usize::MAX);
            for id in &expired {
                images[0].snap_remove(*id).await.context("cannot remove an old snapshot")?;
            }
            Ok(expired.len())
        })
        .await
    }

    async fn of_volume(&self, api: &Api, volume: &Resource) -> anyhow::Result<usize> {
        let path = format!("{}/snapshots", cloud::volumes(api));
        let made = api
            .ask(
                "POST",
                &path,
                json!({"snapshot": {"volume_id": volume.id, "force": true, "name": self.name()}}),
            )
            .await?;
        await_status(
            api,
            &format!("{path}/{}", text(&made["snapshot"]["id"])),
            "/snapshot/status",
            "available",
        )
        .await?;
        let all = api.get(&format!("{path}?all_tenants=1&volume_id={}", volume.id)).await?;
        let named = items(&all["snapshots"])
            .iter()
            .filter(|s| s["status"] != "deleting")
            .map(|s| (text(&s["name"]).to_owned(), s));
        let expired = self.expired(named, usize::MAX);
        for snapshot in &expired {
            api.ask("DELETE", &format!("{path}/{}", text(&snapshot["id"])), json!({})).await?;
        }
        Ok(expired.len())
    }

    /// An image, as `createImage` makes it, for the server's project.
    async fn of_server(
        &self,
        api: &Api,
        server: &Resource,
        selection: &Selection,
        tally: &mut Tally,
    ) -> anyhow::Result<usize> {
        let take = async {
            let image = json!({"name": format!("{:.150} {}", server.name, self.name()), "metadata": {PROPERTY: self.name()}});
            let path = format!("/compute/v2.1/servers/{}/action", server.id);
            let path = format!(
                "/image/v2/images/{}",
                text(&api.ask_in(COMPUTE, "POST", &path, json!({"createImage": image})).await?["image_id"])
            );
            await_status(api, &path, "/status", "active").await
        };
        // The copy of a local disk takes too long for a freeze.
        let starts_from_volume = server.disks.first().is_some_and(|disk| disk.volume.is_some());
        if starts_from_volume {
            selection.frozen(server, tally, take).await?
        } else {
            take.await?
        };
        let owned_by = |project: &str| {
            format!("/image/v2/images?instance_uuid={}&owner={project}&limit=1000", server.id)
        };
        // Also those that an interrupted run has left with the steward's project.
        let made = api.get(&owned_by(&api.project)).await?;
        for image in items(&made["images"]).iter().filter(|image| self.time(text(&image[PROPERTY])).is_some())
        {
            let path = format!("/image/v2/images/{}", text(&image["id"]));
            let patch = json!([{"op": "replace", "path": "/owner", "value": server.project}]).to_string();
            api.send("PATCH", &path, "application/openstack-images-v2.1-json-patch", patch.into()).await?;
        }

        let all = api.get(&owned_by(&server.project)).await?;
        let expired = self.expired(
            items(&all["images"]).iter().map(|image| (text(&image[PROPERTY]).to_owned(), image)),
            usize::MAX,
        );
        for image in &expired {
            api.ask("DELETE", &format!("/image/v2/images/{}", text(&image["id"])), json!({})).await?;
            let mapping: Value =
                serde_json::from_str(text(&image["block_device_mapping"])).unwrap_or_default();
            for id in items(&mapping).iter().map(|disk| text(&disk["snapshot_id"])).filter(|id| is_id(id)) {
                // The project can write any id into its image, and only its own snapshots may go.
                let path = format!("{}/snapshots/{id}", cloud::volumes(api));
                let owner = api.get(&path).await.unwrap_or_default()["snapshot"]["os-extended-snapshot-attributes:project_id"].take();
                if owner == server.project {
                    api.ask("DELETE", &path, json!({})).await?;
                }
            }
        }
        Ok(expired.len())
    }
}

fn is_id(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-')
}

pub async fn run(run: &Run, cluster: &Cluster) -> anyhow::Result<Tally> {
    let (schedule, mut tally) = (run.schedule(), Tally::default());
    // Stock's schedules of one folder share their snapshots.
    let prefix = if run.name.starts_with(FsPath::PREFIX) {
        "scheduled-".to_owned()
    } else {
        format!("scheduled-{}-", run.name)
    };
    let series = Series { prefix, at: run.at, keep: schedule.keep, zone: zone(schedule)? };
    let count = |tally: &mut Tally, removed: usize| {
        (tally.made, tally.removed) = (tally.made + 1, tally.removed + removed as u64)
    };
    for selector in &schedule.select {
        if let Selector::Fs(fs, path) = selector {
            match series.of_folder(cluster, fs, path).await {
                Ok(removed) => count(&mut tally, removed),
                Err(e) => tally.fail(selector, &e),
            }
        }
    }
    let (selection, mut failures) = (Selection::of(run, cluster, &mut tally).await?, Vec::new());
    for (item, resource) in &selection.items {
        let result = match (item.kind, &selection.api) {
            (Kind::Rbd, _) => series.of_rbd(cluster, resource).await,
            (Kind::Volume, Some(api)) => series.of_volume(api, resource).await,
            (Kind::Server, Some(api)) => series.of_server(api, resource, &selection, &mut tally).await,
            _ => continue,
        };
        match result {
            Ok(removed) => count(&mut tally, removed),
            Err(e) => failures.push((item, e)),
        }
    }
    selection.report(failures, &mut tally).await;
    Ok(tally)
}
