//! The file systems that the appliance finds on a backup's disks.

use super::guestfish::Guestfish;
use super::refusal::Refusal;
use anyhow::ensure;

/// Of disks, partitions, arrays and logical volumes together.
const DEVICES_MAX: usize = 512;
const LABEL_CHARS_MAX: usize = 256;

#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct FileSystem {
    /// As the guest may know it: `vda2`, `md127`, or `GROUP/VOLUME` with LVM.
    pub device: String,
    /// As `blkid` names it: `ext4`, `xfs`, `ntfs`, `crypto_LUKS`.
    #[serde(rename = "type")]
    pub kind: String,
    pub label: String,
    /// The device's bytes.
    pub size: u64,
    #[serde(skip)]
    appliance_path: String,
}

impl FileSystem {
    /// Its files cannot be read. The cloud's encrypted volumes are such, too.
    pub fn is_encrypted(&self) -> bool {
        matches!(self.kind.as_str(), "crypto_LUKS" | "BitLocker")
    }

    /// Makes it the appliance's root, unless it is.
    pub(super) async fn mount(&self, guestfish: &mut Guestfish) -> anyhow::Result<()> {
        let device = &self.device;
        ensure!(
            !self.is_encrypted(),
            Refusal(format!("{device} is encrypted: restore the disk, and unlock it in a guest"))
        );
        if guestfish.mounted.as_ref() == Some(device) {
            return Ok(());
        }

        guestfish.mounted = None;
        guestfish.call("umount-all", &[]).await?;

        // The top of a btrfs has all subvolumes as folders.
        let options = if self.kind == "btrfs" { "ro,subvolid=5" } else { "ro" };
        let arguments = [options, self.appliance_path.as_str(), "/"].map(str::as_bytes);
        let mounted = guestfish.try_call("mount-options", &arguments).await?;
        mounted.map_err(|why| Refusal(format!("{device} ({}) cannot be read: {why}", self.kind)))?;

        guestfish.mounted = Some(device.clone());
        Ok(())
    }
}

/// The name of one of the appliance's devices. `disks` has each disk's path there, and its name in the
/// backup.
fn device_name(path: &str, disks: &[(&str, &str)]) -> String {
    let on_disk = disks.iter().find_map(|(disk, name)| {
        let partition = path.strip_prefix(disk)?;
        partition.bytes().all(|byte| byte.is_ascii_digit()).then(|| format!("{name}{partition}"))
    });
    on_disk.unwrap_or_else(|| path.trim_start_matches("/dev/").to_owned())
}

/// `names` are those of the disks, in the order in which the appliance has got them.
pub(super) async fn find(guestfish: &mut Guestfish, names: &[String]) -> anyhow::Result<Vec<FileSystem>> {
    let disk_paths = guestfish.call("list-devices", &[]).await?;
    let disk_paths = String::from_utf8_lossy(&disk_paths).into_owned();
    let disks = Vec::from_iter(disk_paths.lines().zip(names.iter().map(String::as_str)));

    // Unlike `list-filesystems`, this mounts nothing, so one damaged file system does not hide the others.
    let mut paths = Vec::from_iter(disk_paths.lines().map(str::to_owned));
    for command in ["list-partitions", "list-md-devices", "lvs"] {
        let listed = guestfish.try_text(command, &[]).await?.unwrap_or_default();
        paths.extend(listed.lines().take(DEVICES_MAX).map(str::to_owned));
    }
    ensure!(
        paths.len() <= DEVICES_MAX,
        Refusal(format!("the disks have more than {DEVICES_MAX} partitions and volumes"))
    );

    let mut found = Vec::new();
    for path in paths {
        let device = [path.as_bytes()];
        let kind = guestfish.try_text("vfs-type", &device).await?.unwrap_or_default();
        if kind.is_empty() || kind == "swap" || kind.ends_with("_member") {
            continue;
        }

        let label = guestfish.try_text("vfs-label", &device).await?.unwrap_or_default();
        let size = guestfish.try_text("blockdev-getsize64", &device).await?.unwrap_or_default();
        found.push(FileSystem {
            device: device_name(&path, &disks),
            kind: kind.chars().take(LABEL_CHARS_MAX).collect(),
            label: label.chars().take(LABEL_CHARS_MAX).collect(),
            size: size.parse().unwrap_or(0),
            appliance_path: path,
        });
    }

    found.sort_by(|a, b| a.device.cmp(&b.device));
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::device_name;

    #[test]
    fn devices_are_named_after_the_disks_of_the_backup() {
        let disks = [("/dev/sda", "vda"), ("/dev/sdaa", "vdc")];
        for (path, name) in [
            ("/dev/sda", "vda"),
            ("/dev/sda12", "vda12"),
            ("/dev/sdaa1", "vdc1"),
            ("/dev/sda1x/root", "sda1x/root"),
            ("/dev/md127", "md127"),
        ] {
            assert_eq!(device_name(path, &disks), name);
        }
    }
}
