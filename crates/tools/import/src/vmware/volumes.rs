//! The volumes of a guest's disks. Until their server exists, their name marks them as unfinished.

use super::copy::copy;
use super::disk::DiskFiles;
use crate::target::{Target, explain};
use anyhow::{Context, bail, ensure};
use cloud_api::IdOf;
use cloud_api::volume::volumes::Volume;
use cloud_client::VolumeSpec;
use rados::Local;
use std::time::Duration;
use vmware_core::Slot;

/// The keys of a volume's metadata that say which disk it is, and of which files it is a copy.
const DISK_KEY: &str = "vmware_disk";
const VERSION_KEY: &str = "vmware_files";

pub const POLL_PERIOD: Duration = Duration::from_millis(200);

fn unfinished_name(server_name: &str) -> String {
    format!("unfinished import of {server_name:.200}")
}

/// The volumes that earlier runs have made for a server of this name, and not finished.
pub async fn unfinished(user: &Target, server_name: &str) -> anyhow::Result<Vec<Volume>> {
    let name = unfinished_name(server_name);
    let mut volumes = user.call(user.api.list::<Volume>(&[("name", &name)])).await?;
    volumes.retain(|volume| volume.name.as_ref() == Some(&name) && volume.metadata.contains_key(DISK_KEY));
    volumes.retain(|volume| volume.status != "deleting");
    Ok(volumes)
}

/// Gives a server's volumes their names. No later import takes them for its own then.
pub async fn finish(user: &Target, server_name: &str) -> anyhow::Result<()> {
    for volume in unfinished(user, server_name).await?.iter().filter(|volume| volume.status == "in-use") {
        let name = format!("{server_name:.200}-{}", volume.metadata[DISK_KEY]);
        user.call(user.api.rename(&volume.id, Some(&name))).await?;
    }
    Ok(())
}

pub struct VolumePlan<'a> {
    pub server_name: &'a str,
    pub slot: Slot,
    pub size_gib: u64,
    pub volume_type: Option<&'a str>,
    pub files: &'a DiskFiles,
}

impl VolumePlan<'_> {
    /// The volume that an earlier run has begun for this disk.
    pub fn earlier<'v>(&self, unfinished: &'v [Volume]) -> Option<&'v Volume> {
        unfinished.iter().find(|volume| volume.metadata[DISK_KEY] == self.slot.to_string())
    }

    /// To go on with a copy of other files would mix two disks.
    pub fn check_same(&self, volume: &Volume) -> anyhow::Result<()> {
        let has_type = |wanted: &str| volume.volume_type.as_deref() == Some(wanted);
        let cause = if volume.metadata.get(VERSION_KEY) != Some(&self.files.version()) {
            "is a copy of other or older files".to_owned()
        } else if volume.size_gib != self.size_gib || !self.volume_type.is_none_or(has_type) {
            "has another size or type".to_owned()
        } else if !["available", "creating"].contains(&volume.status.as_str()) {
            format!("is {}", volume.status)
        } else {
            return Ok(());
        };

        let id = volume.id.as_str();
        bail!("the volume that an earlier run has made for it {cause}: run `openstack volume delete {id}`")
    }

    async fn create(&self, user: &Target) -> anyhow::Result<IdOf<Volume>> {
        let slot = self.slot.to_string();
        let version = self.files.version();
        let spec = VolumeSpec {
            name: &unfinished_name(self.server_name),
            size_gib: self.size_gib,
            volume_type: self.volume_type,
            metadata: [(DISK_KEY, slot.as_str()), (VERSION_KEY, version.as_str())].into(),
            ..VolumeSpec::default()
        };
        user.api.create_volume(&spec).await.map_err(explain)
    }

    /// Makes the volume, or takes that of an earlier run, and waits until its image exists.
    pub async fn prepare(&self, user: &Target, unfinished: &[Volume]) -> anyhow::Result<IdOf<Volume>> {
        let id = match self.earlier(unfinished) {
            Some(volume) => self.check_same(volume).map(|()| volume.id.clone())?,
            None => self.create(user).await?,
        };

        let volume = loop {
            let volume = user.call(user.api.show(&id)).await?;
            if volume.status != "creating" {
                break volume;
            }
            tokio::time::sleep(POLL_PERIOD).await;
        };
        ensure!(volume.status == "available", "its volume {} is {}", id.as_str(), volume.status);

        // Only hosts and the cloud get its key. Nothing has been written to it.
        if volume.encrypted {
            user.call(user.api.delete(&id)).await?;
            bail!(
                "its volume's type is encrypted: give --volume-type with a plain one, and retype the volume later"
            );
        }
        Ok(id)
    }

    pub async fn fill(&self, admin: &Target, rados: &Local, id: &IdOf<Volume>) -> anyhow::Result<()> {
        let inventory = admin.call(admin.api.inventory()).await?;
        let volume = inventory.volumes.iter().find(|volume| volume.id == id.as_str());
        let place = volume.and_then(|volume| volume.disks.first()).context("its volume is gone")?;
        copy(rados, &place.pool, &place.image, self.files, &self.slot.to_string()).await
    }
}
