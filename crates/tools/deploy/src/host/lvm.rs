//! [`LogicalVolume`]: LVM, as far as OSDs lie on it. Ceph's `ceph-volume` puts all of its OSDs there.

use super::devices::{BY_ID, Device, VOLUME_PREFIX};
use super::setup;
use super::system::{exists, is_same_file, read_output, run};
use deploy_core::conf::Conf;
use deploy_core::marks;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeSet;

/// blkid's `TYPE` of a physical volume.
pub const SIGNATURE: &str = "LVM2_member";
const OWN_TAGS: &str = "loligo";
const PROGRAM: &str = "/sbin/lvm";

/// The fields are named as `lvs` has them.
#[derive(Clone, Deserialize)]
pub struct LogicalVolume {
    pub lv_name: String,
    pub lv_path: String,
    pub lv_size: String,
    pub lv_uuid: String,
    pub vg_name: String,
    vg_uuid: String,
    lv_tags: String,
    /// The extents of one segment, as in `/dev/sdb(0),/dev/sdc(0)`.
    devices: String,
}

#[derive(Deserialize)]
struct PhysicalVolume {
    pv_name: String,
    pv_used: String,
    pv_count: String,
    vg_name: String,
    lv_count: String,
}

/// The rows of `lvs` or `pvs`, whose `kind` is `lv` or `pv`. A host without LVM has none.
fn report<T: DeserializeOwned>(kind: &str, fields: &str) -> anyhow::Result<Vec<T>> {
    if !exists(PROGRAM) {
        return Ok(Vec::new());
    }

    let command = format!("{kind}s");
    let line = [PROGRAM, &command, "--reportformat=json", "--units=b", "--nosuffix", "--options", fields];
    let mut answer: Value = serde_json::from_str(&read_output(&line)?)?;
    Ok(serde_json::from_value(answer["report"][0][kind].take())?)
}

fn physical_volumes() -> anyhow::Result<Vec<PhysicalVolume>> {
    report("pv", "pv_name,pv_used,pv_count,vg_name,lv_count")
}

/// All logical volumes, active or not.
pub fn all() -> anyhow::Result<Vec<LogicalVolume>> {
    let segments: Vec<LogicalVolume> =
        report("lv", "lv_name,lv_path,lv_size,lv_uuid,vg_name,vg_uuid,lv_tags,devices")?;

    let mut volumes: Vec<LogicalVolume> = Vec::new();
    for segment in segments {
        match volumes.iter_mut().find(|volume| volume.lv_uuid == segment.lv_uuid) {
            Some(volume) => volume.devices = format!("{},{}", volume.devices, segment.devices),
            None => volumes.push(segment),
        }
    }
    Ok(volumes)
}

fn is_part_of(path: &str, device: &Device) -> bool {
    device.partitions().iter().chain([device]).any(|part| is_same_file(path, &part.path))
}

/// The logical volumes with extents on a device, or on one of its partitions.
pub fn on(device: &Device) -> anyhow::Result<Vec<LogicalVolume>> {
    let mut volumes = all()?;
    volumes.retain(|volume| volume.physical_volumes().any(|path| is_part_of(path, device)));
    Ok(volumes)
}

/// The logical volume that a path names, also an inactive one.
pub fn at(path: &str) -> anyhow::Result<Option<LogicalVolume>> {
    Ok(all()?.into_iter().find(|volume| volume.lv_path == path || is_same_file(&volume.lv_path, path)))
}

/// Takes the unused physical volumes of a device out of their groups, which would otherwise miss them.
pub fn leave_groups(device: &Device) -> anyhow::Result<()> {
    for volume in physical_volumes()? {
        let has_others = volume.pv_count.parse::<u32>().is_ok_and(|count| count > 1);
        if has_others && volume.pv_used == "0" && is_part_of(&volume.pv_name, device) {
            return run(&[PROGRAM, "vgreduce", &volume.vg_name, &volume.pv_name])
                .and_then(|_| leave_groups(device));
        }
    }
    Ok(())
}

/// Removes a group that has no logical volumes, and frees its physical volumes.
pub fn remove_group_if_empty(name: &str) -> anyhow::Result<()> {
    let mut members = physical_volumes()?;
    members.retain(|volume| volume.vg_name == name && volume.lv_count == "0");
    if !members.is_empty() {
        run(&[PROGRAM, "vgremove", name])?;
    }
    members.iter().try_for_each(|volume| run(&[PROGRAM, "pvremove", &volume.pv_name]).map(drop))
}

impl LogicalVolume {
    pub fn physical_volumes(&self) -> impl Iterator<Item = &str> {
        self.devices.split(',').filter_map(|extent| Some(extent.split_once('(')?.0))
    }

    /// The value of one of `ceph-volume`'s tags, such as `osd_fsid`.
    pub fn ceph_tag(&self, name: &str) -> Option<&str> {
        self.ceph_tags().find_map(|tag| tag.strip_prefix("ceph.")?.strip_prefix(name)?.strip_prefix('='))
    }

    fn ceph_tags(&self) -> impl Iterator<Item = &str> {
        self.lv_tags.split(',').filter(|tag| tag.starts_with("ceph."))
    }

    /// True if it has a part of one of Ceph's OSDs, in the cluster that this host belongs to.
    pub fn is_of_ceph(&self) -> bool {
        let own = setup::conf().ok();
        self.ceph_tag("cluster_fsid").is_some_and(|fsid| own.as_ref().and_then(Conf::fsid) == Some(fsid))
    }

    /// The OSDs that its tags name, Ceph's and ours.
    pub fn osd_uuids(&self) -> BTreeSet<String> {
        marks::tagged_uuids(self.lv_tags.as_bytes())
    }

    /// False if it lies on inner volumes, as a thin or mirrored one does.
    pub fn is_plain(&self) -> bool {
        self.devices.split(',').all(|extent| extent.starts_with('/'))
    }

    /// Its lasting name, which leads to it while it is active.
    pub fn link(&self) -> String {
        let uuid = format!("{}{}", self.vg_uuid, self.lv_uuid).replace('-', "");
        format!("{BY_ID}{VOLUME_PREFIX}LVM-{uuid}")
    }

    /// `None` while it is inactive.
    pub fn device(&self) -> Option<Device> {
        Device::at(&self.lv_path).ok()
    }

    fn change(&self, flags: &[&str]) -> anyhow::Result<()> {
        let name = format!("{}/{}", self.vg_name, self.lv_name);
        run(&[&[PROGRAM, "lvchange"], flags, &[&name]].concat()).map(drop)
    }

    pub fn activate(&self) -> anyhow::Result<()> {
        self.change(&["--activate=y"])
    }

    /// It fails for a volume that is in use.
    pub fn deactivate(&self) -> anyhow::Result<()> {
        self.device().iter().try_for_each(Device::close_crypt_mappings)?;
        self.change(&["--activate=n"])
    }

    /// A host without the OSD's record sees this tag also while the volume is inactive.
    pub fn tag_for_osd(&self, uuid: &str) -> anyhow::Result<()> {
        self.change(&["--addtag", &format!("{OWN_TAGS}{}{uuid}", marks::UUID_TAG)])
    }

    pub fn clear_osd_tags(&self) -> anyhow::Result<()> {
        let own = self.lv_tags.split(',').filter(|tag| tag.split('.').next() == Some(OWN_TAGS));
        let flags: Vec<&str> = self.ceph_tags().chain(own).flat_map(|tag| ["--deltag", tag]).collect();
        if flags.is_empty() { Ok(()) } else { self.change(&flags) }
    }

    pub fn remove(&self) -> anyhow::Result<()> {
        run(&[PROGRAM, "lvremove", "--yes", &format!("{}/{}", self.vg_name, self.lv_name)]).map(drop)
    }
}
