//! The findings at a path: its kind, its content, its user, and the OSDs that have a part there.

use super::devices::{self, BLOCK, BY_GUID, DATA, DB, Device, JOURNAL};
use super::luks;
use super::lvm::{self, LogicalVolume};
use super::system::name_of;
use super::unknown_content;
use deploy_core::disks::Record;
use deploy_core::marks;
use deploy_core::path_info::{PathInfo, PathKind, Stray};
use std::collections::BTreeSet;
use std::path::Path;
use uuid::Uuid;

/// The logical volumes that a zap removes with their disk. While they are idle, the disk is not in use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Removable {
    /// Those that Ceph's OSDs of this host's cluster have left, which each boot activates again.
    OfCeph,
    All,
}

impl Removable {
    pub fn covers(self, volume: &LogicalVolume) -> bool {
        self == Removable::All || volume.is_of_ceph()
    }
}

/// A path that cannot be read counts as used. So a broken disk stops only the commands that would write it.
pub fn inspect(path: &str, records: &[Record]) -> PathInfo {
    inspect_for(path, records, Removable::OfCeph)
}

pub fn inspect_for(path: &str, records: &[Record], removable: Removable) -> PathInfo {
    let mut path_info = PathInfo { path: path.into(), real: path.into(), ..PathInfo::default() };
    let result = match Device::at(path) {
        Ok(device) => at_device(&mut path_info, &device, records, removable),
        Err(_) if path.starts_with("/dev/") => Ok(()),
        Err(_) => at_file(&mut path_info, records),
    };

    if let Err(e) = result {
        path_info.user = Some(format!("it cannot be read ({e:#})"));
    }

    path_info
}

fn note_owners(path_info: &mut PathInfo, records: &[Record], is_at_path: impl Fn(&Record, &str) -> bool) {
    path_info.osds = records.iter().filter(|r| is_at_path(r, &r.home)).cloned().collect();
    path_info.osds.sort_by_key(|r| r.share);
    // An attempt that was cut off before its first write owns nothing.
    let has_begun = |r: &&Record| r.id.is_some() || Path::new(&r.home).exists() || is_at_path(r, &r.home);
    path_info.owners =
        records.iter().filter(has_begun).filter(|r| r.parts().any(|p| is_at_path(r, p))).cloned().collect();
}

fn at_file(path_info: &mut PathInfo, records: &[Record]) -> anyhow::Result<()> {
    let path = Path::new(&path_info.path);
    let parent =
        path.parent().and_then(|p| p.canonicalize().ok()).filter(|p| p.is_dir() && !path.is_symlink());
    let (kind, real) = match (path.canonicalize(), parent) {
        (Ok(real), _) => (if real.is_dir() { PathKind::Folder } else { PathKind::Other }, real),
        (Err(_), Some(parent)) => (PathKind::NewFile, parent.join(name_of(path))),
        (Err(_), None) => return Ok(()),
    };

    (path_info.kind, path_info.real) = (kind, real.to_string_lossy().into_owned());
    if kind == PathKind::Folder {
        let first = real.read_dir()?.flatten().find(|e| e.file_name() != "lost+found");
        path_info.content = first.map(|e| format!("Has files, such as {}", e.file_name().display()));
        let system = rustix::fs::statvfs(&real)?;
        path_info.bytes = system.f_blocks.saturating_mul(system.f_frsize);
    }

    note_owners(path_info, records, |_, part| Path::new(part) == real);
    Ok(())
}

pub fn has_physical_volume(device: &Device) -> anyhow::Result<bool> {
    for part in device.partitions().iter().chain([device]) {
        if part.signatures()?.get("TYPE").is_some_and(|kind| kind == lvm::SIGNATURE) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Notes what the content of a device and of its partitions tells of OSDs. Returns the logical volumes there.
fn note_marks(path_info: &mut PathInfo, device: &Device) -> anyhow::Result<Vec<LogicalVolume>> {
    let mut has_lvm = false;
    let mut tagged = BTreeSet::new();
    for part in device.partitions().iter().chain([device]) {
        // A partition vanishes while udev reads its table anew. A zap cannot wipe one that it cannot open.
        let (Ok(signs), Ok(head)) = (part.signatures(), part.head()) else { continue };
        if signs.get("TYPE").is_some_and(|kind| kind == lvm::SIGNATURE) {
            has_lvm = true;
            tagged.extend(marks::tagged_uuids(&head));
        }

        // An OSD's file system has its uuid, and its LUKS headers have that as their label.
        let uuid = |key: &str| signs.get(key).filter(|text| text.parse::<Uuid>().is_ok()).cloned();
        let in_store = marks::osd_uuid(&head);
        path_info.has_osd_marks |= in_store.is_some() || uuid("LABEL").is_some();
        path_info.uuids.extend([in_store, uuid("LABEL"), uuid("UUID")].into_iter().flatten());
    }

    let mut volumes = Vec::new();
    if has_lvm {
        // The text also names the volumes on the group's other disks.
        for volume in lvm::all()?.iter().filter(|volume| volume.is_plain()) {
            volume.osd_uuids().iter().for_each(|uuid| _ = tagged.remove(uuid));
        }
        volumes = lvm::on(device)?;
    }

    let itself = if device.is_logical_volume() { lvm::at(&device.path)? } else { None };
    for volume in volumes.iter().chain(&itself) {
        tagged.extend(volume.osd_uuids());
        path_info.has_ceph_volumes |= volume.is_of_ceph();
    }

    path_info.has_osd_marks |= !tagged.is_empty();
    path_info.uuids.extend(tagged);
    Ok(volumes)
}

fn at_device(
    path_info: &mut PathInfo,
    device: &Device,
    records: &[Record],
    removable: Removable,
) -> anyhow::Result<()> {
    let volume_id = device.volume_id();
    path_info.real = device.path.clone();
    path_info.kind = match device.number() {
        Some(_) => PathKind::Partition,
        None if volume_id.is_some() => PathKind::Volume,
        None if device.is_mapped() => PathKind::Other,
        None => PathKind::Disk,
    };

    path_info.bytes = device.bytes()?;
    path_info.drive = Some(device.drive().familiar_path());
    path_info.is_rotational = disk::is_rotational(Path::new(&device.path));

    let head = device.head()?;
    let table = device.entries();
    let signs = device.signatures()?;
    let sign = |key: &str| signs.get(key).map(String::as_str);
    let is_disk = path_info.kind == PathKind::Disk;

    // The words are those of ceph-volume.
    path_info.content = match (sign("TYPE"), sign("PTTYPE")) {
        (Some(lvm::SIGNATURE), _) => Some("LVM detected".into()),
        (Some("ceph_bluestore"), _) => Some("Has BlueStore device label".into()),
        (Some(luks::SIGNATURE), _) => Some("Is encrypted by LUKS".into()),
        (Some(kind), _) => Some(format!("Has a FileSystem, {kind}")),
        _ if is_disk && !(table.is_empty() && device.partitions().is_empty()) => {
            Some("Has partitions".into())
        }
        (_, Some("gpt")) => Some("Has GPT headers".into()),
        _ => head.iter().any(|b| *b != 0).then(|| "Has data".into()),
    };

    let guids: Vec<String> = table.iter().map(|e| e.guid.clone()).chain(volume_id).collect();
    note_owners(path_info, records, |record, part| {
        let Some(guid) = devices::id_of(part) else { return false };
        let mark = sign(if record.requested.is_encrypted { "LABEL" } else { "UUID" });
        if !record.is_ready && sign("TYPE").is_some() && mark != Some(&record.uuid) {
            // Somebody has used this path since the attempt.
            return false;
        }

        // A power cut may leave a first table half written.
        let is_torn =
            |id: Uuid| is_disk && table.is_empty() && head.chunks(16).any(|c| c == id.to_bytes_le());
        guids.iter().any(|own| own == guid) || guid.parse().is_ok_and(is_torn)
    });
    path_info.guids = guids;

    let volumes = note_marks(path_info, device)?;
    // A device with an OSD of this host is never wiped, so only the others need the closer look.
    if !path_info.owners.iter().any(|record| record.is_ready) {
        path_info.unknown = unknown_content::on(device, records)?;
    }

    let is_of_osd = table.iter().any(|e| [DATA.1, BLOCK.1].contains(&&*e.code));
    path_info.has_osd_marks |= is_of_osd && path_info.content.is_some();
    let is_on_volume =
        |r: &&Record| r.parts().any(|part| volumes.iter().any(|volume| volume.link() == *part));
    path_info.owners.extend(records.iter().filter(|r| r.is_ready).filter(is_on_volume).cloned());

    let has_only_journals = !table.is_empty() && table.iter().all(|e| [JOURNAL.1, DB.1].contains(&&*e.code));

    // The probe for users takes locks. It would disturb an OSD that is just starting.
    // The open partitions of a half-made OSD are no stranger's use, either.
    let is_ours = path_info.owners.iter().any(|r| r.is_ready || r.parts().any(|part| luks::is_open(part)));
    let removable: Vec<Device> =
        volumes.iter().filter(|volume| removable.covers(volume)).filter_map(LogicalVolume::device).collect();
    path_info.user = match is_ours {
        true => device.mounted()?.map(|at| format!("mounted on {at}")),
        false => device.user_beside(&removable)?,
    };
    path_info.is_for_journals =
        is_disk && has_only_journals && sign("TYPE").is_none() && path_info.user.is_none();

    if is_disk && path_info.osds.iter().any(|r| r.requested.osds_per_device > 1) {
        path_info.strays = strays(device, records)?;
    }

    Ok(())
}

fn strays(disk: &Device, records: &[Record]) -> anyhow::Result<Vec<Stray>> {
    let is_owned =
        |guid: &str| records.iter().flat_map(Record::parts).any(|p| p.strip_prefix(BY_GUID) == Some(guid));
    let table = disk.entries();
    let mut strays = Vec::new();
    for partition in disk.partitions() {
        if !table.iter().any(|e| Some(&e.number) == partition.number().as_ref() && is_owned(&e.guid)) {
            let path_info = inspect(&partition.path, records);
            let is_free = path_info.is_device() && path_info.content.is_none() && path_info.user.is_none();
            strays.push(Stray { mib: partition.mib()?, path: partition.path, is_free });
        }
    }

    Ok(strays)
}
