//! Whether a file or a block device lies on a hard disk, by sysfs.

use rustix::fs::{major, minor};
use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

/// The folder in sysfs of a block device, or of the one that a file lies on. ZFS and btrfs name none.
pub(crate) fn sys_folder(path: &Path) -> Option<PathBuf> {
    let meta = path.metadata().ok()?;
    let number = if meta.file_type().is_block_device() { meta.rdev() } else { meta.dev() };
    fs::canonicalize(format!("/sys/dev/block/{}:{}", major(number), minor(number))).ok()
}

pub(crate) fn disk_of(sys: &Path) -> &Path {
    sys.parent().filter(|_| sys.join("partition").exists()).unwrap_or(sys)
}

/// The models of hypervisors' SCSI and ATA disks: QEMU's, VMware's, Hyper-V's and VirtualBox's. A real disk
/// that is passed through keeps its own model, and tells the truth.
const EMULATED_MODELS: [&str; 4] = ["QEMU HARDDISK", "Virtual disk", "Virtual Disk", "VBOX HARDDISK"];

/// A guest's disks claim to rotate whatever they lie on, and so do the devices that are made of them.
pub(crate) fn is_virtual(sys: &Path) -> bool {
    let disk = disk_of(sys);
    let name = disk.file_name().unwrap_or_default().to_string_lossy();
    let parts = fs::read_dir(disk.join("slaves")).into_iter().flatten().flatten();
    let backing = fs::read_to_string(disk.join("loop/backing_file")).ok();
    let backing = backing.and_then(|file| sys_folder(Path::new(file.trim_end_matches('\n'))));
    let below: Vec<PathBuf> =
        parts.filter_map(|part| part.path().canonicalize().ok()).chain(backing).collect();

    let model = fs::read_to_string(disk.join("device/model")).unwrap_or_default();
    name.starts_with("vd")
        || name.starts_with("xvd")
        || EMULATED_MODELS.contains(&model.trim())
        || (!below.is_empty() && below.iter().all(|p| is_virtual(p)))
}

fn rotates(sys: &Path) -> bool {
    fs::read_to_string(disk_of(sys).join("queue/rotational")).is_ok_and(|flag| flag.trim() == "1")
        && !is_virtual(sys)
}

/// False also where the kernel does not tell.
pub fn is_rotational(path: &Path) -> bool {
    sys_folder(path).is_some_and(|sys| rotates(&sys))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_and_mapped_devices_rotate_with_their_disks_unless_those_are_virtual() {
        let sys = tempfile::tempdir().unwrap();
        let at = |name: &str| sys.path().join(name);
        let write = |name: &str, text: &str| {
            fs::create_dir_all(at(name).parent().unwrap()).unwrap();
            fs::write(at(name), text).unwrap();
        };

        for (disk, flag) in [("sda", 1), ("nvme0n1", 0), ("vda", 1), ("dm-0", 1), ("dm-1", 1)] {
            write(&format!("{disk}/queue/rotational"), &format!("{flag}\n"));
        }

        for (mapped, part) in [("dm-0", "sda/sda1"), ("dm-1", "vda/vda1")] {
            write(&format!("{part}/partition"), "1\n");
            fs::create_dir(at(mapped).join("slaves")).unwrap();
            std::os::unix::fs::symlink(at(part), at(mapped).join("slaves/part")).unwrap();
        }

        write("sda/device/model", "ST4000NM0023    \n");
        write("sdb/device/model", "QEMU HARDDISK   \n");
        write("sdb/queue/rotational", "1\n");

        let all = ["sda", "sda/sda1", "sdb", "nvme0n1", "vda", "vda/vda1", "dm-0", "dm-1", "absent"];
        assert_eq!(
            all.into_iter().filter(|name| rotates(&at(name))).collect::<Vec<_>>(),
            ["sda", "sda/sda1", "dm-0"]
        );
    }
}
