//! [`Drive`]: a physical disk below an OSD, by sysfs and udev's database.

use crate::rotation::{disk_of, is_virtual, sys_folder};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

const UDEV_DATA: &str = "/run/udev/data";
const REPORTS: &str = "/run/loligo/smart";

/// A whole disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drive {
    /// The kernel's, such as `sda`.
    pub name: String,
    /// `VENDOR_MODEL_SERIAL`, as stock names it. A disk without a serial number has none.
    pub id: Option<String>,
    /// Its link in `/dev/disk/by-path`, which names its connector.
    pub path: Option<String>,
    /// A hypervisor provides it, so it need not know its health.
    pub is_virtual: bool,
}

impl Drive {
    fn of(sys: &Path, udev: &Path) -> Drive {
        let number = fs::read_to_string(sys.join("dev")).unwrap_or_default();
        let data = fs::read_to_string(udev.join(format!("b{}", number.trim()))).unwrap_or_default();

        // The lists in an OSD's metadata are split at commas and equals signs.
        let plain =
            |text: &str| text.trim().replace(|c: char| !c.is_ascii_graphic() || ",=/".contains(c), "_");
        let value = |key: &str| {
            let text =
                data.lines().find_map(|line| line.strip_prefix("E:")?.strip_prefix(key)?.strip_prefix('='));
            text.map(plain).filter(|text| !text.is_empty())
        };

        // For a SAS disk, `ID_SERIAL_SHORT` is the WWN.
        let serial = value("ID_SCSI_SERIAL").or_else(|| value("ID_SERIAL_SHORT"));
        let by_model = value("ID_MODEL").zip(serial);
        let by_model = by_model
            .map(|(model, serial)| Vec::from_iter(value("ID_VENDOR").into_iter().chain([model, serial])));
        Drive {
            name: sys.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            id: by_model.map(|parts| parts.join("_")).or_else(|| value("ID_SERIAL")),
            path: value("ID_PATH").map(|path| format!("/dev/disk/by-path/{path}")),
            is_virtual: is_virtual(sys),
        }
    }

    /// The file with the last output of `smartctl` for it. A name may pass to another disk, and an id does
    /// not.
    pub fn report_file(&self) -> PathBuf {
        Path::new(REPORTS).join(format!("{}.json", self.id.as_ref().unwrap_or(&self.name)))
    }
}

/// The disks below partitions, dm-crypt, LVM and RAID.
fn bottoms(sys: &Path) -> Vec<PathBuf> {
    let parts = fs::read_dir(disk_of(sys).join("slaves")).into_iter().flatten().flatten();
    let below: Vec<PathBuf> =
        parts.filter_map(|part| part.path().canonicalize().ok()).flat_map(|part| bottoms(&part)).collect();
    if below.is_empty() { vec![disk_of(sys).to_owned()] } else { below }
}

/// The drives with the data, the journal and the index of the OSD in this folder.
pub fn drives_below(osd: &Path) -> Vec<Drive> {
    let devices = ["block", "journal", "block.db"].into_iter().filter_map(|name| sys_folder(&osd.join(name)));
    let disks: BTreeSet<PathBuf> = devices.flat_map(|sys| bottoms(&sys)).collect();
    disks.iter().map(|sys| Drive::of(sys, Path::new(UDEV_DATA))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_encrypted_partition_leads_to_its_disk_with_serial_number_and_slot() {
        let root = tempfile::tempdir().unwrap();
        let at = |name: &str| root.path().canonicalize().unwrap().join(name);
        ["sda/sda1", "dm-0/slaves"].iter().for_each(|folder| fs::create_dir_all(at(folder)).unwrap());
        std::os::unix::fs::symlink(at("sda/sda1"), at("dm-0/slaves/sda1")).unwrap();

        let data = "E:ID_MODEL_ENC=x\nE:ID_MODEL=Disk 4,0\nE:ID_SERIAL=x\nE:ID_SERIAL_SHORT=Z1\nE:ID_PATH=pci-0:1-ata-2\n";
        for (file, text) in [("sda/sda1/partition", "1\n"), ("sda/dev", "8:0\n"), ("b8:0", data)] {
            fs::write(at(file), text).unwrap();
        }
        assert_eq!(bottoms(&at("dm-0")), [at("sda")]);

        let id = Some("Disk_4_0_Z1".into());
        let path = Some("/dev/disk/by-path/pci-0:1-ata-2".into());
        assert_eq!(
            Drive::of(&at("sda"), root.path()),
            Drive { name: "sda".into(), id, path, is_virtual: false }
        );
    }

    #[test]
    fn a_sas_disk_is_named_by_its_serial_number_and_not_by_its_wwn() {
        let root = tempfile::tempdir().unwrap();
        let sys = root.path().join("sda");
        fs::create_dir(&sys).unwrap();
        fs::write(sys.join("dev"), "8:0\n").unwrap();
        let data =
            "E:ID_VENDOR=SEAGATE\nE:ID_MODEL=ST4\nE:ID_SERIAL_SHORT=5000c50056\nE:ID_SCSI_SERIAL=Z1Z0\n";
        fs::write(root.path().join("b8:0"), data).unwrap();

        assert_eq!(Drive::of(&sys, root.path()).id.as_deref(), Some("SEAGATE_ST4_Z1Z0"));
    }
}
