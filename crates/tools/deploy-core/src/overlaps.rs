//! Finds a disk that a host's `osds` name twice, by the names alone.
//!
//! Only the host knows where a link leads. The planner refuses two different names of one disk for new OSDs.

use crate::disks::Disks;

const DATA: &str = "data";

/// The disk of a partition, by the conventions of Linux and udev.
fn disk_of(path: &str) -> Option<&str> {
    let stem = path.trim_end_matches(|c: char| c.is_ascii_digit());
    if stem == path {
        return None;
    }

    let is_below = |prefixes: &[&str]| prefixes.iter().any(|prefix| path.starts_with(prefix));
    if is_below(&["/dev/disk/"]) {
        stem.strip_suffix("-part")
    } else if is_below(&["/dev/sd", "/dev/vd", "/dev/xvd"]) {
        Some(stem)
    } else if is_below(&["/dev/"]) {
        stem.strip_suffix('p').filter(|disk| disk.ends_with(|c: char| c.is_ascii_digit()))
    } else {
        None
    }
}

/// False for the name of a file or a partition.
fn may_be_disk(path: &str) -> bool {
    path.starts_with("/dev/") && !path.starts_with("/dev/disk/by-part") && disk_of(path).is_none()
}

fn normalized(path: &str) -> String {
    path.split('/').filter(|part| !matches!(*part, "" | ".")).flat_map(|part| ["/", part]).collect()
}

/// Refuses a path with two uses. Only a whole disk may take several journals and indexes.
pub(crate) fn check(osds: &[Disks]) -> Result<(), String> {
    let mut uses = Vec::new();
    for disks in osds {
        uses.push((normalized(&disks.data), DATA));
        uses.extend(disks.journal.as_deref().map(|path| (normalized(path), "journal")));
        uses.extend(disks.db.as_deref().map(|path| (normalized(path), "block_db")));
    }

    for (position, (path, role)) in uses.iter().enumerate() {
        if let Some((_, first_role)) = uses[..position].iter().find(|(other, _)| other == path) {
            let twice = format!("{path} is named twice, as {first_role} and as {role}");
            if *role == DATA || *first_role == DATA {
                return Err(twice);
            }
            if !may_be_disk(path) {
                return Err(format!("{twice}; only a whole disk in /dev can be shared"));
            }
        }

        if let Some(disk) = disk_of(path)
            && uses.iter().any(|(other, role)| other == disk && *role == DATA)
        {
            return Err(format!("{disk} is named twice, as data and by its partition {path}"));
        }
    }

    Ok(())
}
