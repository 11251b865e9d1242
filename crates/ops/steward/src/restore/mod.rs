//! Restores: into the disks that were saved, as a new image, volume or server, and all of a cloud.

mod buckets;
mod file_systems;
mod hold;
mod in_place;
mod plan;
mod settings;
pub mod undo;
mod whole;

use crate::Cluster;
use crate::cloud::{await_status, items, text};
use crate::jobs::backups::{IMAGE_SNAPSHOT, WHOLE_CLOUD, with_images};
use anyhow::{Context, bail, ensure};
use backup::disks::pool;
use backup::{Backup, Files, Repository, size};
use backup_core::{Disk, Kind, Node};
use cloud_api::IdOf;
use cloud_api::compute::flavors::Flavor;
use cloud_api::network::ports::Port;
use cloud_api::volume::volumes::Volume;
use cloud_client::{Api, Nic, ServerDisks, ServerSpec, VolumeAction, VolumeSpec};
use plan::{Request, is_generated};
use rados::{Errno, Local, Pool, Rados};
use runtime::say;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use tokio::sync::Mutex;

const GIB: u64 = 1 << 30;
/// The name of a new volume until it is filled. A restore that is killed leaves it empty.
const UNFINISHED: &str = "unfinished restore";

/// A repository under a shared lock, and the cluster that gets the data.
pub struct Restorer<'a> {
    pub repository: &'a Repository,
    pub cluster: &'a Cluster,
    /// It makes the checks, says what it would do, and changes nothing.
    pub is_dry_run: bool,
}

fn disks(files: &Files) -> impl Iterator<Item = (&Node, &Disk)> {
    files.manifest.disks.iter().filter_map(|(name, disk)| Some((files.nodes.get(name)?, disk)))
}

/// These fields of an object, where it has them.
fn pick(object: &Value, names: &[&str]) -> Map<String, Value> {
    names
        .iter()
        .filter(|name| !object[**name].is_null())
        .map(|name| (name.to_string(), object[*name].clone()))
        .collect()
}

/// The fields of an object that hold text.
fn texts(object: &Value) -> BTreeMap<&str, &str> {
    let fields = object.as_object().into_iter().flatten();
    fields.filter_map(|(key, value)| Some((key.as_str(), value.as_str()?))).collect()
}

/// The properties of a saved image that describe a guest's hardware and system.
fn hardware_properties(image: &Value) -> BTreeMap<&str, &str> {
    let mut properties = texts(image);
    properties
        .retain(|key, _| key.starts_with("hw_") || key.starts_with("os_") && !key.starts_with("os_hash"));
    properties
}

async fn exists(pool: &Pool<Local>, image: &str) -> anyhow::Result<bool> {
    match rbd::directory::id_of(pool, image).await {
        Ok(_) => Ok(true),
        Err(Errno::ENOENT) => Ok(false),
        Err(e) => Err(e).with_context(|| format!("cannot look for {image}")),
    }
}

/// The dry run of [`Restorer::as_new`].
fn announce_new(api: &Api, backup: &Backup, files: &Files) -> anyhow::Result<()> {
    for (node, _) in disks(files).filter(|(_, disk)| !is_generated(disk)) {
        say::line(&format!(
            "a new volume in project {} would get {}: {}",
            api.project,
            node.name,
            size(node.size)
        ))?;
    }

    if backup.item.kind == Kind::Server {
        say::line(&format!("a new server {:?} would start from them", backup.name()))?;
    }

    Ok(())
}

/// The records that a restore of the whole cloud begins with: the named ones, or else the newest.
pub fn whole_cloud<'b>(all: &'b [Backup], named: Option<&'b Backup>) -> anyhow::Result<&'b Backup> {
    let is_whole = |backup: &&Backup| backup.item.kind == Kind::Records && backup.name() == WHOLE_CLOUD;
    match named {
        Some(named) => Some(named).filter(is_whole).context("that is no backup of a whole cloud's records"),
        None => all.iter().rfind(is_whole).context("the store has no backup of a whole cloud"),
    }
}

impl Restorer<'_> {
    /// In the place of the disks that were saved: of those with these devices, or of all.
    pub async fn in_place(&self, backup: &Backup, devices: &[String]) -> anyhow::Result<()> {
        ensure!(
            backup.item.kind != Kind::Image,
            "an image never changes: `loligo backup dump` gives its file"
        );
        let files = self.repository.files(backup).await?;
        self.replace(&Request { backup, files: &files, devices, new_volume: None }).await
    }

    /// As the new RBD image `POOL[/NAMESPACE]/IMAGE`.
    pub async fn as_image(&self, backup: &Backup, device: Option<&str>, to: &str) -> anyhow::Result<()> {
        let files = self.repository.files(backup).await?;
        let (name, image) = to.rsplit_once('/').context("write POOL/IMAGE")?;
        let [(node, disk)] =
            Vec::from_iter(disks(&files).filter(|(node, _)| device.is_none_or(|d| d == node.name)))[..]
        else {
            bail!(
                "name one of its disks by --disk: {}",
                Vec::from_iter(files.manifest.disks.into_keys()).join(" ")
            );
        };
        let pool = pool(&self.cluster.rados, name).await?;
        if self.is_dry_run {
            self.repository.check_disk(node)?;
            ensure!(!exists(&pool, image).await?, "the image {image} exists");
            return Ok(say::line(&format!("{to} would be restored: {}", size(node.size)))?);
        }

        self.repository.restore_new(node, disk, &pool, image).await?;
        Ok(say::line(&format!("{to} is restored"))?)
    }

    /// Makes a volume like `old`, and fills it with one of the backup's files. Gives its id.
    async fn new_volume(
        &self,
        api: &Api,
        (backup, files): (&Backup, &Files),
        node: &Node,
        old: &Value,
        image: &Value,
    ) -> anyhow::Result<IdOf<Volume>> {
        let new = VolumeSpec {
            name: UNFINISHED,
            description: old["description"].as_str(),
            size_gib: node.size.div_ceil(GIB).max(1),
            volume_type: old["volume_type"].as_str(),
            metadata: texts(&old["metadata"]),
            source: None,
        };
        let id = api.create_volume(&new).await?;

        let fill = async {
            let made = await_status(api, &id, |volume| &volume.status, "available").await?;
            ensure!(!made.encrypted, "its volume type is encrypted now");
            let devices = std::slice::from_ref(&node.name);
            self.replace(&Request { backup, files, devices, new_volume: Some(id.as_str()) }).await?;

            if old["bootable"] == "true" {
                api.act_on_volume(&id, VolumeAction::SetBootable).await?;
                api.act_on_volume(&id, VolumeAction::SetImageMetadata(&hardware_properties(image))).await?;
            }
            api.rename(&id, old["name"].as_str()).await?;
            anyhow::Ok(())
        };
        if let Err(e) = fill.await {
            // Half a volume must not pass for a whole one.
            api.delete(&id).await?;
            return Err(e);
        }

        say::line(&format!("volume {id} is restored"))?;
        Ok(id)
    }

    /// A port like `old`, with its addresses if they are free.
    async fn new_port(&self, api: &Api, old: &Value) -> anyhow::Result<IdOf<Port>> {
        let create = |addresses: &[&str]| {
            let names =
                [&["network_id", "name", "security_groups", "allowed_address_pairs"], addresses].concat();
            api.recreate_port(pick(old, &names))
        };
        if let Ok(id) = create(&["mac_address", "fixed_ips"]).await {
            return Ok(id);
        }

        say::aside(&format!("the addresses of port {} are not free, so it gets new ones", text(&old["id"])));
        Ok(create(&[]).await?)
    }

    async fn new_server(&self, api: &Api, backup: &Backup, files: &Files) -> anyhow::Result<()> {
        let settings = &files.manifest.settings;
        let old = &files.manifest.settings["server"];
        let root = text(&settings["devices"][0]);
        ensure!(
            files.nodes.contains_key(root),
            "it lacks the root disk {root}, which was in another cluster: restore its disks one by one"
        );
        let wanted = &old["flavor"]["original_name"];
        // An administrator may use the private flavors of other projects, but must ask to see them.
        let flavors = api.list::<Flavor>(&[("is_public", "None")]).await?;
        let flavor = flavors.iter().find(|flavor| *wanted == flavor.summary.name);
        let flavor = flavor.with_context(|| {
            format!(
                "this login sees no flavor {wanted}. If it is private, as those of imported guests are, run \
                 `openstack flavor set --project {} {}` as administrator. If it is deleted, make it anew",
                api.project,
                text(wanted)
            )
        })?;
        if self.is_dry_run {
            return announce_new(api, backup, files);
        }

        let mut nics = Vec::new();
        let mut volumes = Vec::new();
        for port in items(&settings["ports"]) {
            nics.push(Nic::Port(self.new_port(api, port).await?));
        }
        for device in items(&settings["devices"]).iter().map(text) {
            let (Some(node), Some(disk)) = (files.nodes.get(device), files.manifest.disks.get(device)) else {
                continue;
            };
            if is_generated(disk) {
                continue;
            }

            let is_root = volumes.is_empty();
            let local =
                json!({"name": format!("{} {device}", text(&old["name"])), "bootable": is_root.to_string()});
            let volume = settings["volumes"].get(device).unwrap_or(&local);
            let id = self
                .new_volume(
                    api,
                    (backup, files),
                    node,
                    volume,
                    volume.get("volume_image_metadata").unwrap_or(&settings["image"]),
                )
                .await?;
            volumes.push(id);
        }

        let new = ServerSpec {
            nics,
            user_data: old["OS-EXT-SRV-ATTR:user_data"].as_str(),
            config_drive: old["config_drive"] == "True",
            description: old["description"].as_str(),
            metadata: texts(&old["metadata"]),
            tags: items(&old["tags"]).iter().map(text).collect(),
            ..ServerSpec::new(text(&old["name"]), flavor.summary.id.clone(), ServerDisks::Volumes(volumes))
        };
        let id = api.create_server(&new).await?;
        await_status(api, &id, |server| server.status.as_str(), "active").await?;
        Ok(say::line(&format!("server {id} is restored"))?)
    }

    /// As a new volume or server of the session's project.
    pub async fn as_new(&self, backup: &Backup, api: &Api) -> anyhow::Result<()> {
        let files = self.repository.files(backup).await?;
        let volumes = &files.manifest.settings["volumes"];
        let is_encrypted =
            volumes.as_object().into_iter().flatten().any(|(_, volume)| volume["encrypted"] == true);
        ensure!(
            !is_encrypted,
            "an encrypted volume has its key in the records: restore it in place, or with its cloud"
        );
        disks(&files).try_for_each(|(node, _)| self.repository.check_disk(node))?;

        match (backup.item.kind, disks(&files).next()) {
            (Kind::Server, _) => self.new_server(api, backup, &files).await,
            (Kind::Records, _) | (_, None) => bail!("it has no disk: `loligo backup dump` gives its files"),
            _ if self.is_dry_run => announce_new(api, backup, &files),
            (_, Some((node, _))) => {
                let old = &volumes[&node.name];
                self.new_volume(api, (backup, &files), node, old, &old["volume_image_metadata"])
                    .await
                    .map(drop)
            }
        }
    }

    /// `making_pool` lets one disk at a time look for its pool, and make it.
    async fn missing_disk(
        &self,
        kind: Kind,
        node: &Node,
        disk: &Disk,
        making_pool: &Mutex<()>,
    ) -> anyhow::Result<()> {
        let turn = making_pool.lock().await;
        let rados = &self.cluster.rados;
        let name = disk.pool.split('/').next().unwrap_or_default();
        let has_pool = rados.map().pool_by_name(name).is_some();
        if self.is_dry_run {
            if !has_pool || !exists(&pool(rados, &disk.pool).await?, &disk.image).await? {
                self.repository.check_disk(node)?;
                say::line(&format!("{}/{} would be restored: {}", disk.pool, disk.image, size(node.size)))?;
            }
            return Ok(());
        }

        if !has_pool {
            rados::monitors::create_pool(rados, name, None).await?;
            self.cluster
                .command(json!({"prefix": "osd pool application enable", "pool": name, "app": "rbd"}))
                .await?;
        }
        if let Some((_, namespace)) = disk.pool.split_once('/') {
            match rbd::directory::namespace_create(&pool(rados, name).await?, namespace).await {
                Ok(()) | Err(Errno::EEXIST) => {}
                Err(e) => return Err(e.into()),
            }
        }
        drop(turn);

        let pool = pool(rados, &disk.pool).await?;
        if exists(&pool, &disk.image).await? {
            // A restore may have been killed while it gave the image its name.
            backup::replace::resume(&pool, &disk.image, &disk.image).await?;
        } else {
            self.repository.restore_new(node, disk, &pool, &disk.image).await?;
            say::line(&format!("{}/{} is restored", disk.pool, disk.image))?;
        }
        if kind == Kind::Image {
            let protect = async |images: &[rbd::LocalImage]| {
                let done = |result, meaning| if result == Err(meaning) { Ok(()) } else { result };
                done(images[0].snap_create(IMAGE_SNAPSHOT).await, Errno::EEXIST)?;
                Ok(done(images[0].snap_protect(IMAGE_SNAPSHOT).await, Errno::EBUSY)?)
            };
            with_images(rados, [(disk.pool.as_str(), disk.image.as_str())], protect).await?;
        }
        Ok(())
    }
}
