//! Finds the content of a device that belongs to no present or former OSD of this host.

use super::devices::{self, Device};
use super::lvm::{self, LogicalVolume};
use super::records;
use deploy_core::disks::Record;
use deploy_core::marks;
use deploy_core::path_info::UnknownContent;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// The host's present and former OSDs.
struct KnownOsds {
    uuids: BTreeSet<String>,
    /// The ids of their partitions and volumes.
    part_ids: BTreeSet<String>,
}

/// Looks at a device and at each of its partitions. `present` has the records of the host's OSDs.
pub fn on(device: &Device, present: &[Record]) -> anyhow::Result<Vec<UnknownContent>> {
    let known = KnownOsds::new(present.iter().chain(&records::removed()?));
    let table = device.entries();
    if device.number().is_some() {
        return known.unknown_in(device, table.first().map(|entry| entry.guid.as_str()));
    }

    let mut found = known.unknown_in(device, device.volume_id().as_deref())?;
    let partitions = device.partitions();
    for partition in &partitions {
        let number = partition.number();
        let entry = table.iter().find(|entry| Some(&entry.number) == number.as_ref());
        let id = entry.map(|entry| entry.guid.as_str());

        // A partition vanishes while udev reads its table anew. Only its id is left to go by then.
        match known.unknown_in(partition, id) {
            Ok(contents) => found.extend(contents),
            Err(_) if known.has_part(id) => {}
            Err(error) => found.push(anonymous(partition, format!("it cannot be read ({error:#})"))),
        }
    }

    // The kernel has no nodes for the partitions inside a volume, such as those of a guest's disk.
    for entry in &table {
        let has_node = partitions.iter().any(|partition| partition.number().as_ref() == Some(&entry.number));
        if !has_node && !known.has_part(Some(&entry.guid)) {
            found.push(anonymous(device, format!("partition {}", entry.number)));
        }
    }

    Ok(found)
}

/// Content that names no OSD.
fn anonymous(device: &Device, kind: String) -> UnknownContent {
    UnknownContent { path: device.familiar_path(), kind, uuids: BTreeSet::new() }
}

/// The uuids by which content may name its OSD: that of a store, of a file system, or a LUKS header's label.
fn uuids_of(signatures: &BTreeMap<String, String>, head: &[u8]) -> BTreeSet<String> {
    let mut uuids = BTreeSet::new();
    uuids.extend(marks::osd_uuid(head));
    uuids.extend(signatures.get("UUID").cloned());
    uuids.extend(signatures.get("LABEL").cloned());
    uuids
}

impl KnownOsds {
    fn new<'r>(records: impl Iterator<Item = &'r Record>) -> KnownOsds {
        let mut known = KnownOsds { uuids: BTreeSet::new(), part_ids: BTreeSet::new() };
        for record in records {
            known.uuids.insert(record.uuid.clone());
            known.part_ids.extend(record.parts().filter_map(|part| devices::id_of(part)).map(str::to_owned));
        }
        known
    }

    fn has_part(&self, id: Option<&str>) -> bool {
        id.is_some_and(|id| self.part_ids.contains(id))
    }

    /// True for the rest of a GPT that names such a part, as a power cut during a zap leaves it.
    fn has_torn_table(&self, head: &[u8]) -> bool {
        let mut guids = self.part_ids.iter().filter_map(|id| id.parse::<Uuid>().ok());
        guids.any(|guid| head.chunks(16).any(|chunk| chunk == guid.to_bytes_le()))
    }

    fn has_volume(&self, volume: &LogicalVolume) -> bool {
        volume.is_of_ceph() || !volume.osd_uuids().is_disjoint(&self.uuids)
    }

    /// Looks at one device, without its partitions. `id` is that of the partition or volume.
    fn unknown_in(&self, device: &Device, id: Option<&str>) -> anyhow::Result<Vec<UnknownContent>> {
        let signatures = device.signatures()?;
        let head = device.head()?;
        let kind = match signatures.get("TYPE") {
            Some(kind) if kind == lvm::SIGNATURE => return self.unknown_volumes(device),
            Some(kind) => kind.clone(),
            None if signatures.contains_key("PTTYPE") && device.number().is_none() => return Ok(Vec::new()),
            None if head.iter().all(|byte| *byte == 0) => return Ok(Vec::new()),
            None => "data without a signature".to_owned(),
        };

        // A journal may begin with no record, and a first write may be torn.
        let mut uuids = uuids_of(&signatures, &head);
        let is_unmarked = uuids.is_empty() && !signatures.contains_key("TYPE");
        let is_known_part = is_unmarked && (self.has_part(id) || self.has_torn_table(&head));
        if is_known_part || !uuids.is_disjoint(&self.uuids) {
            return Ok(Vec::new());
        }

        if device.is_logical_volume()
            && let Some(volume) = lvm::at(&device.path)?
        {
            if volume.is_of_ceph() {
                return Ok(Vec::new());
            }
            if is_unmarked {
                uuids = volume.osd_uuids();
            }
        }

        Ok(vec![UnknownContent { path: device.familiar_path(), kind, uuids }])
    }

    /// Judges the logical volumes of a physical one by their tags, since they may be inactive.
    fn unknown_volumes(&self, device: &Device) -> anyhow::Result<Vec<UnknownContent>> {
        // LVM shows no volumes of a foreign or filtered group, and no thin ones at their pool's devices.
        let volumes = lvm::on(device)?;
        if volumes.is_empty() {
            return Ok(vec![anonymous(device, lvm::SIGNATURE.into())]);
        }

        let mut found = Vec::new();
        for volume in volumes.iter().filter(|volume| !self.has_volume(volume)) {
            let kind = format!("the logical volume {}/{}", volume.vg_name, volume.lv_name);
            found.push(UnknownContent { path: device.familiar_path(), kind, uuids: volume.osd_uuids() });
        }
        Ok(found)
    }
}
