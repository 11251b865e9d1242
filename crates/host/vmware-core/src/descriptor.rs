//! A VMDK that is only text, and names the files of its disk.
//!
//! ESXi keeps each disk so, with one `-flat.vmdk`. Workstation splits a disk into many sparse or flat files.

use super::encoding::decode;
use super::paths;

const SECTOR: u64 = 512;

/// Why a disk with a parent is refused. Without its parent it has holes, and its parent alone is outdated.
pub const SNAPSHOT: &str = "it has only the changes since a snapshot, or those of a linked clone. Delete the VM's \
    snapshots in VMware, or export the VM as an OVF";

/// A stretch of the disk. VMware calls it an extent.
#[derive(Debug, PartialEq, Eq)]
pub struct Part {
    pub bytes: u64,
    pub data: Data,
}

/// Each name is a path below the descriptor's folder.
#[derive(Debug, PartialEq, Eq)]
pub enum Data {
    Zeros,
    /// The disk's bytes, from this offset of the file on.
    Flat {
        name: String,
        offset: u64,
    },
    Sparse {
        name: String,
    },
}

/// Refuses a setting that says that the files are not the whole, plain disk.
fn check_setting(key: &str, value: &str) -> Result<(), String> {
    let is_device = ["device", "rawdevicemap", "vmfsraw"].iter().any(|kind| value.contains(kind));
    match key {
        "parentcid" if value != "ffffffff" => Err(SNAPSHOT.to_owned()),
        "parentfilenamehint" => Err(SNAPSHOT.to_owned()),
        "createtype" if is_device => Err("it maps a device of its host, whose data is in no file".to_owned()),
        _ if key.starts_with("encryption.") || key.contains("filters") && value.contains("crypt") => {
            Err("it is encrypted. Decrypt the VM in VMware".to_owned())
        }
        _ => Ok(()),
    }
}

/// A line like `RW 20480 FLAT "disk-flat.vmdk" 0`.
fn part(line: &str) -> Result<Part, String> {
    let malformed = || format!("its line `{line:.80}` is neither a setting nor an extent");
    let sectors = |text: &str| {
        text.parse::<u64>().ok().and_then(|count| count.checked_mul(SECTOR)).ok_or_else(malformed)
    };

    let (head, quoted) = line.split_once('"').unwrap_or((line, "\""));
    let (name, tail) = quoted.split_once('"').ok_or_else(malformed)?;
    let head = head.to_lowercase();
    let ["rw" | "rdonly", count, kind] = Vec::from_iter(head.split_whitespace())[..] else {
        return Err(malformed());
    };

    if name.starts_with("vsan:") || name.starts_with("vvol:") {
        return Err(
            "its data is an object in vSAN or a vVol, and in no file. Export the VM as an OVF".to_owned()
        );
    }
    let data = match (kind, tail.trim()) {
        ("zero", "") => Data::Zeros,
        ("flat" | "vmfs", "") => Data::Flat { name: paths::inside(name)?, offset: 0 },
        ("flat" | "vmfs", offset) => Data::Flat { name: paths::inside(name)?, offset: sectors(offset)? },
        ("sparse", "") => Data::Sparse { name: paths::inside(name)? },
        ("vmfssparse" | "sesparse" | "vsansparse", _) => return Err(SNAPSHOT.to_owned()),
        _ => return Err(format!("its extent `{line:.80}` is of a kind that cannot be read")),
    };
    Ok(Part { bytes: sectors(count)?, data })
}

/// The parts of the disk, in their order. Their sizes can be added up.
pub fn parse(bytes: &[u8]) -> Result<Vec<Part>, String> {
    let text = decode(bytes, "encoding")?;
    let text = text.split('\0').next().unwrap_or_default();

    let mut extents = Vec::new();
    let mut has_type = false;
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match line.split_once('=').filter(|(key, _)| !key.contains('"')) {
            Some((key, value)) => {
                let key = key.trim().to_lowercase();
                has_type |= key == "createtype";
                check_setting(&key, &value.trim().trim_matches('"').to_lowercase())?;
            }
            None => extents.push(line),
        }
    }
    if !has_type || extents.is_empty() {
        return Err("it is neither a VMDK nor the descriptor of one".to_owned());
    }

    let parts = extents.into_iter().map(part).collect::<Result<Vec<_>, _>>()?;
    match parts.iter().try_fold(0_i64, |sum, part| sum.checked_add_unsigned(part.bytes)) {
        Some(_) => Ok(parts),
        None => Err("its extents are too large".to_owned()),
    }
}

/// A descriptor of these parts for QEMU. The names must have no quotes.
pub fn write(parts: &[Part]) -> String {
    let mut text = "# Disk DescriptorFile\nversion=1\nCID=fffffffe\nparentCID=ffffffff\n".to_owned();
    text += "createType=\"twoGbMaxExtentSparse\"\n";
    for Part { bytes, data } in parts {
        let count = bytes / SECTOR;
        text += &match data {
            Data::Zeros => format!("RW {count} ZERO\n"),
            Data::Flat { name, offset } => format!("RW {count} FLAT \"{name}\" {}\n", offset / SECTOR),
            Data::Sparse { name } => format!("RW {count} SPARSE \"{name}\"\n"),
        };
    }
    text
}
