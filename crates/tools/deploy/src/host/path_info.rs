//! The findings at a path: its kind, its content, its user, and the OSDs that have a part there.

use super::devices::{BY_GUID, DB, Device, JOURNAL};
use super::luks;
use super::system::name_of;
use deploy_core::disks::Record;
use deploy_core::path_info::{PathInfo, PathKind, Stray};
use std::path::Path;
use uuid::Uuid;

/// A path that cannot be read counts as used. So a broken disk stops only the commands that would write it.
pub fn inspect(path: &str, records: &[Record]) -> PathInfo {
    let mut path_info = PathInfo { path: path.into(), real: path.into(), ..PathInfo::default() };
    let result = match Device::at(path) {
        Ok(device) => at_device(&mut path_info, &device, records),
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

fn at_device(path_info: &mut PathInfo, device: &Device, records: &[Record]) -> anyhow::Result<()> {
    path_info.real = device.path.clone();
    path_info.kind = match device.number() {
        Some(_) => PathKind::Partition,
        None if device.is_mapped() => PathKind::Other,
        None => PathKind::Disk,
    };

    path_info.bytes = device.bytes()?;
    path_info.drive = Some(device.disk().path);
    path_info.is_rotational = disk::is_rotational(Path::new(&device.path));

    let head = device.head()?;
    let table = device.entries();
    let signs = device.signatures()?;
    let sign = |key: &str| signs.get(key).map(String::as_str);
    let is_disk = path_info.kind == PathKind::Disk;

    // The words are those of ceph-volume.
    path_info.content = match (sign("TYPE"), sign("PTTYPE")) {
        (Some("LVM2_member"), _) => Some("LVM detected".into()),
        (Some("ceph_bluestore"), _) => Some("Has BlueStore device label".into()),
        (Some(luks::SIGNATURE), _) => Some("Is encrypted by LUKS".into()),
        (Some(kind), _) => Some(format!("Has a FileSystem, {kind}")),
        _ if is_disk && !(table.is_empty() && device.partitions().is_empty()) => {
            Some("Has partitions".into())
        }
        (_, Some("gpt")) => Some("Has GPT headers".into()),
        _ => head.iter().any(|b| *b != 0).then(|| "Has data".into()),
    };

    path_info.guids = table.iter().map(|e| e.guid.clone()).collect();
    note_owners(path_info, records, |record, part| {
        let Some(guid) = part.strip_prefix(BY_GUID) else { return false };
        let mark = sign(if record.requested.is_encrypted { "LABEL" } else { "UUID" });
        if !record.is_ready && sign("TYPE").is_some() && mark != Some(&record.uuid) {
            // Somebody has used this path since the attempt.
            return false;
        }

        // A power cut may leave a first table half written.
        let is_torn =
            |id: Uuid| is_disk && table.is_empty() && head.chunks(16).any(|c| c == id.to_bytes_le());
        table.iter().any(|e| e.guid == guid) || guid.parse().is_ok_and(is_torn)
    });

    let has_only_journals = !table.is_empty() && table.iter().all(|e| [JOURNAL.1, DB.1].contains(&&*e.code));

    // The probe for users takes locks. It would disturb an OSD that is just starting.
    // The open partitions of a half-made OSD are no stranger's use, either.
    let is_ours = path_info.owners.iter().any(|r| r.is_ready || r.parts().any(|part| luks::is_open(part)));
    path_info.user =
        if is_ours { device.mounted()?.map(|at| format!("mounted on {at}")) } else { device.user()? };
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
