//! Who owns the parts of a backup, by its manifest.

use crate::cloud::text;
use backup::Files;
use backup_api::{Disk, Item, Kind};
use backup_core::Disk as SavedDisk;
use serde_json::Value;
use steward_core::catalog::Contents;

/// The cloud makes these disks anew.
pub fn is_generated(disk: &SavedDisk) -> bool {
    [".config", ".swap", ".rescue"].iter().any(|end| disk.image.ends_with(end))
}

fn volume(saved: &Value) -> Item {
    Item {
        kind: Kind::Volume,
        id: text(&saved["id"]).to_owned(),
        name: crate::saved::volume_name(saved),
        project_id: text(&saved["os-vol-tenant-attr:tenant_id"]).to_owned(),
    }
}

/// `None` unless the backup is of a server or a volume.
pub fn of(files: &Files) -> Option<Contents> {
    let settings = &files.manifest.settings;

    let mut disks = Vec::new();
    for (device, _) in files.manifest.disks.iter().filter(|(_, disk)| !is_generated(disk)) {
        let bytes = files.nodes.get(device)?.size;
        disks.push(Disk {
            device: device.clone(),
            bytes,
            volume: settings["volumes"].get(device).map(volume),
        });
    }

    let project = match settings["server"]["tenant_id"].as_str() {
        Some(project) => project.to_owned(),
        None => disks.first()?.volume.as_ref()?.project_id.clone(),
    };
    Some(Contents { project, disks })
}
