//! The report of `ceph-volume lvm list --format json`.

use super::devices::Device;
use super::lvm::{self, LogicalVolume};
use deploy_core::disks::Record;
use deploy_core::facts::Host;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// An OSD's parts, by the names that BlueStore's have.
fn parts(record: &Record) -> impl Iterator<Item = (&'static str, &String)> {
    let data = record.block.as_ref().unwrap_or(&record.home);
    let others = [("wal", &record.journal), ("db", &record.db)].into_iter();
    [("block", data)].into_iter().chain(others.filter_map(|(kind, part)| Some((kind, part.as_ref()?))))
}

fn describe(part: &str, volumes: &[LogicalVolume]) -> Value {
    if let Some(volume) = volumes.iter().find(|volume| volume.link() == part) {
        return json!({
            "path": volume.lv_path,
            "devices": Vec::from_iter(volume.physical_volumes()),
            "name": volume.lv_name,
            "lv_name": volume.lv_name,
            "lv_path": volume.lv_path,
            "lv_size": volume.lv_size,
            "lv_uuid": volume.lv_uuid,
            "vg_name": volume.vg_name,
        });
    }

    match Device::at(part) {
        Ok(device) => json!({"path": device.familiar_path(), "devices": [device.drive().familiar_path()]}),
        Err(_) => json!({"path": part, "devices": []}),
    }
}

/// The devices of each OSD, by its number.
pub fn list_devices(host: &Host) -> anyhow::Result<BTreeMap<u32, Vec<Value>>> {
    let volumes = lvm::all()?;
    let mut all = BTreeMap::<u32, Vec<Value>>::new();
    for record in &host.osds {
        let Some(id) = record.id else { continue };
        for (kind, part) in parts(record) {
            let mut device = describe(part, &volumes);
            device["type"] = kind.into();
            device["tags"] = json!({
                "ceph.cluster_fsid": host.fsid(),
                "ceph.cluster_name": "ceph",
                "ceph.encrypted": u8::from(record.requested.is_encrypted).to_string(),
                "ceph.osd_fsid": record.uuid,
                "ceph.osd_id": id.to_string(),
                "ceph.type": kind,
            });
            all.entry(id).or_default().push(device);
        }
    }
    Ok(all)
}
