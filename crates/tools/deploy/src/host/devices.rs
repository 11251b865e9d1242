//! [`Device`]: a disk, a partition or a volume, by sysfs and the tools of util-linux.

use super::system::{self, entries, exists, feed, name_of, read_output, read_trimmed, run, wait};
use anyhow::{Context, ensure};
use deploy_core::layout::Extent;
use rustix::fs::{OFlags, major, minor};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::ops::Range;
use std::os::unix::fs::{FileExt, FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

/// A device gets so long to appear.
pub const APPEARING: Duration = Duration::from_secs(30);
const MIB: u64 = 1 << 20;
/// The folder of the lasting names of partitions.
pub const BY_GUID: &str = "/dev/disk/by-partuuid/";
/// The folder of the lasting names of volumes.
pub const BY_ID: &str = "/dev/disk/by-id/";
/// Such a name is this, followed by the device mapper's uuid.
pub const VOLUME_PREFIX: &str = "dm-uuid-";

/// A partition's name and type code, as ceph-disk had them.
pub type Purpose = (&'static str, &'static str);
pub const DATA: Purpose = ("ceph data", "4fbd7e29-9d25-41b8-afd0-062c0ceff05d");
pub const JOURNAL: Purpose = ("ceph journal", "45b0969e-9b03-4f30-b4c6-b4b80ceff106");
pub const BLOCK: Purpose = ("ceph block", "cafecafe-9b03-4f30-b4c6-b4b80ceff106");
pub const DB: Purpose = ("ceph block.db", "30cd0809-c2b2-499c-8879-2d6b78529876");

/// A row of a partition table.
pub struct Entry {
    pub number: String,
    pub code: String,
    pub guid: String,
}

/// A partition to make: its purpose, its lasting name, and its extent.
pub type NewPartition<'a> = (Purpose, &'a str, Extent);

pub struct Device {
    /// Its node.
    pub path: String,
    sys: PathBuf,
}

/// The id at the end of a device's lasting name. `None` for a part of an OSD that is a folder or a file.
pub fn id_of(part: &str) -> Option<&str> {
    part.strip_prefix(BY_GUID).or_else(|| part.strip_prefix(BY_ID))
}

pub fn is_lasting_name(part: &str) -> bool {
    id_of(part).is_some()
}

/// The nodes of all disks, each before its partitions, and of all volumes.
pub fn all() -> Vec<String> {
    let disks = entries("/sys/block").into_iter().map(Device::in_sys);
    let disks = disks.filter(|d| exists(&d.path) && d.bytes().is_ok_and(|b| b > 0));
    disks
        .flat_map(|d| [d.familiar_path()].into_iter().chain(d.partitions().into_iter().map(|p| p.path)))
        .collect()
}

/// All mounts: the device's `major:minor`, and the folder.
fn mounts() -> anyhow::Result<Vec<(String, String)>> {
    let row = |line: &str| Some((line.split(' ').nth(2)?.to_owned(), line.split(' ').nth(4)?.to_owned()));
    Ok(read_trimmed("/proc/self/mountinfo")?.lines().filter_map(row).collect())
}

/// Unmounts a folder, if something is mounted there. A link leads to the operator's own mount, which stays.
pub fn unmount(folder: &str) -> anyhow::Result<()> {
    let path = Path::new(folder);
    let real = path.parent().and_then(|p| p.canonicalize().ok()).map(|p| p.join(name_of(path)));
    if mounts()?.iter().any(|(_, at)| real.as_deref() == Some(Path::new(at))) {
        run(&["umount", folder])?;
    }
    Ok(())
}

/// udev reads a table anew after each write to its disk. Partitions vanish for that moment.
fn settle() -> anyhow::Result<()> {
    read_output(&["udevadm", "settle"]).map(drop)
}

impl Device {
    /// The device that a path leads to.
    pub fn at(path: &str) -> anyhow::Result<Device> {
        let meta = fs::metadata(path).with_context(|| path.to_owned())?;
        ensure!(meta.file_type().is_block_device(), "{path} is no block device");
        let sys = fs::canonicalize(format!("/sys/dev/block/{}:{}", major(meta.rdev()), minor(meta.rdev())))?;
        Ok(Device { path: fs::canonicalize(path)?.to_string_lossy().into_owned(), sys })
    }

    fn in_sys(sys: PathBuf) -> Device {
        Device { path: format!("/dev/{}", name_of(&sys).replace('!', "/")), sys }
    }

    /// Its number, if it is a partition.
    pub fn number(&self) -> Option<String> {
        read_trimmed(self.sys.join("partition")).ok()
    }

    pub fn disk(&self) -> Device {
        Device::in_sys(self.sys.parent().filter(|_| self.number().is_some()).unwrap_or(&self.sys).into())
    }

    pub fn partitions(&self) -> Vec<Device> {
        entries(&self.sys).into_iter().map(Device::in_sys).filter(|d| d.number().is_some()).collect()
    }

    pub fn bytes(&self) -> anyhow::Result<u64> {
        Ok(read_trimmed(self.sys.join("size"))?.parse::<u64>()? * 512)
    }

    /// A partition's extent on its disk.
    pub fn mib(&self) -> anyhow::Result<Range<u64>> {
        let start = read_trimmed(self.sys.join("start"))?.parse::<u64>()? * 512;
        Ok(start / MIB..(start + self.bytes()?).div_ceil(MIB))
    }

    /// True for logical volumes and their like, which take no partitions.
    pub fn is_mapped(&self) -> bool {
        self.sys.join("dm").exists()
    }

    fn mapper(&self, attribute: &str) -> Option<String> {
        read_trimmed(self.sys.join("dm").join(attribute)).ok()
    }

    /// The path by which an operator knows it.
    pub fn familiar_path(&self) -> String {
        let named = self.mapper("name").map(|name| format!("/dev/mapper/{name}"));
        named.filter(|path| exists(path)).unwrap_or_else(|| self.path.clone())
    }

    /// The id of a logical volume, a multipath device, or a partition of one, as its lasting name has it.
    pub fn volume_id(&self) -> Option<String> {
        let uuid = self.mapper("uuid")?;
        let is_volume = self.is_logical_volume() || uuid.starts_with("mpath-") || uuid.contains("-mpath-");
        is_volume.then(|| format!("{VOLUME_PREFIX}{uuid}"))
    }

    /// LVM's inner devices have a suffix, and do not count: a thin pool has the data of many volumes.
    pub fn is_logical_volume(&self) -> bool {
        self.mapper("uuid").is_some_and(|uuid| uuid.strip_prefix("LVM-").is_some_and(|id| !id.contains('-')))
    }

    /// The disk or multipath device below it; of several, the first.
    pub fn drive(&self) -> Device {
        let is_multipath = self.mapper("uuid").is_some_and(|uuid| uuid.starts_with("mpath-"));
        match self.neighbours("slaves").first() {
            Some(below) if self.is_mapped() && !is_multipath => below.drive(),
            _ => self.disk(),
        }
    }

    /// The devices that lie on it.
    pub fn holders(&self) -> Vec<Device> {
        self.neighbours("holders")
    }

    fn neighbours(&self, folder: &str) -> Vec<Device> {
        let links = entries(self.sys.join(folder)).into_iter();
        links.filter_map(|link| link.canonicalize().ok()).map(Device::in_sys).collect()
    }

    /// Closes the mappings of dm-crypt on it. It fails for one that is in use.
    pub fn close_crypt_mappings(&self) -> anyhow::Result<()> {
        for holder in self.holders() {
            if holder.mapper("uuid").is_some_and(|uuid| uuid.starts_with("CRYPT-")) {
                run(&["dmsetup", "remove", "--retry", &holder.familiar_path()])?;
            }
        }
        Ok(())
    }

    /// True for a mapped device that keeps its content on the other.
    pub fn lies_on(&self, other: &Device) -> bool {
        other.sys.join("holders").join(name_of(&self.sys)).exists()
    }

    /// The rows of a disk's table; a partition's own row. A disk without a table has none.
    pub fn entries(&self) -> Vec<Entry> {
        let table =
            read_output(&["partx", "--raw", "--noheadings", "--output=NR,TYPE,UUID", &self.disk().path]);
        let row = |line: &str| {
            let mut words = line.split(' ').map(str::to_owned);
            Some(Entry { number: words.next()?, code: words.next()?, guid: words.next()? })
        };

        let number = self.number();
        table
            .unwrap_or_default()
            .lines()
            .filter_map(row)
            .filter(|e| number.iter().all(|n| *n == e.number))
            .collect()
    }

    /// The signatures on it, by blkid's keys: `TYPE`, `UUID`, `LABEL`, `PTTYPE`.
    pub fn signatures(&self) -> anyhow::Result<BTreeMap<String, String>> {
        const NOTHING: i32 = 2;
        const SEVERAL: i32 = 8;

        let out = system::output(&["blkid", "--probe", "--output=export", &self.path], Stdio::null())?;
        if out.status.code() == Some(SEVERAL) {
            return Ok([("TYPE".into(), "several".into())].into());
        }

        ensure!(matches!(out.status.code(), Some(0 | NOTHING)), "blkid cannot read {}", self.path);
        let text = String::from_utf8_lossy(&out.stdout);
        Ok(text.lines().filter_map(|l| l.split_once('=')).map(|(k, v)| (k.into(), v.into())).collect())
    }

    /// Its first MiB.
    pub fn head(&self) -> io::Result<Vec<u8>> {
        let mut head = Vec::new();
        File::open(&self.path)?.take(MIB).read_to_end(&mut head)?;
        Ok(head)
    }

    /// The kernel refuses this for a device that is mounted anywhere, is swap, or is part of another device.
    fn claim(&self, to_write: bool) -> io::Result<File> {
        File::options().read(true).write(to_write).custom_flags(OFlags::EXCL.bits() as i32).open(&self.path)
    }

    /// The folder at which it is mounted.
    pub fn mounted(&self) -> anyhow::Result<Option<String>> {
        let own = read_trimmed(self.sys.join("dev"))?;
        Ok(mounts()?.into_iter().find(|(device, _)| *device == own).map(|(_, folder)| folder))
    }

    /// The user of the device or of one of its partitions, in words.
    pub fn user(&self) -> anyhow::Result<Option<String>> {
        self.user_beside(&[])
    }

    /// The same, but of the `removable` devices that lie on it only their own users count.
    pub fn user_beside(&self, removable: &[Device]) -> anyhow::Result<Option<String>> {
        for device in self.partitions().iter().chain([self]) {
            if let Some(folder) = device.mounted()? {
                return Ok(Some(format!("mounted on {folder}")));
            }

            let holders = device.holders();
            for holder in &holders {
                if removable.iter().all(|other| other.path != holder.path) || holder.user()?.is_some() {
                    return Ok(Some(format!("held by {}", holder.familiar_path())));
                }
            }
            // A holder has claimed it.
            if !holders.is_empty() {
                continue;
            }

            match device.claim(false) {
                Err(e) if e.kind() == io::ErrorKind::ResourceBusy => {
                    return Ok(Some("swap, or claimed by a program".into()));
                }
                Ok(file) if file.try_lock_shared().is_err() => return Ok(Some("locked by a program".into())),
                other => _ = other?,
            }
        }

        Ok(None)
    }

    /// Removes all signatures, and writes zeros over the first 10 MiB and the last one.
    pub fn wipe(&self) -> anyhow::Result<()> {
        let file = self.claim(true).with_context(|| self.path.clone())?;
        let bytes = self.bytes()?;

        // The claim above is the check that `--force` leaves out.
        run(&["wipefs", "--all", "--force", &self.path])?;
        for (at, len) in [(bytes.saturating_sub(MIB), MIB), (0, 10 * MIB)] {
            file.write_all_at(&vec![0; len.min(bytes) as usize], at)?;
        }

        Ok(file.sync_all()?)
    }

    /// Wipes its partitions first, so that no old file system comes back in a new one.
    pub fn zap(&self) -> anyhow::Result<()> {
        let partitions = self.partitions();
        partitions.iter().try_for_each(Device::wipe)?;
        if !partitions.is_empty() {
            settle()?;
            run(&["partx", "--delete", &self.path])?;
        }

        self.wipe()?;
        settle()
    }

    /// Takes an idle partition out of its table. The others may be in use.
    pub fn delete_partition(&self, partition: &Device) -> anyhow::Result<()> {
        let number = partition.number().with_context(|| format!("{} is no partition", partition.path))?;
        // The kernel goes first, since it refuses a partition that is open.
        wait(APPEARING, || settle().and_then(|()| run(&["partx", "--delete", "--nr", &number, &self.path])))?;
        run(&["sfdisk", "--lock", "--no-reread", "--no-tell-kernel", "--delete", &self.path, &number])?;
        settle()
    }

    /// Adds the partitions that the table lacks, and waits for their nodes. A disk without any gets a GPT.
    pub fn add_partitions(&self, desired: &[NewPartition]) -> anyhow::Result<()> {
        let table = self.entries();

        // A failed read looks like an empty table, and a new GPT would drop the journals of other OSDs.
        ensure!(
            !table.is_empty() || self.partitions().is_empty(),
            "the table of {} cannot be read",
            self.path
        );

        let mut script = String::new();
        for ((name, code), link, extent) in desired {
            let guid = link.trim_start_matches(BY_GUID);
            if !table.iter().any(|e| e.guid == guid) {
                let start = extent.start_mib.map(|n| format!("start={n}MiB, ")).unwrap_or_default();
                let size = extent.mib.map(|n| format!("size={n}MiB, ")).unwrap_or_default();
                script += &format!("{start}{size}type={code}, uuid={guid}, name=\"{name}\"\n");
            }
        }

        if !script.is_empty() {
            let how = if table.is_empty() { "--label=gpt" } else { "--append" };
            // Other journals of this disk may be in use, so the kernel is told only of the new partitions.
            let flags = ["--lock", "--no-reread", "--no-tell-kernel", "--wipe-partitions=always"];
            feed(&[&["sfdisk", how], &flags[..], &[&self.path]].concat(), &script)?;
        }

        wait(APPEARING, || {
            settle()?;
            run(&["partx", "--update", &self.path])?;
            settle()?;
            desired.iter().try_for_each(|(_, link, _)| Device::at(link).map(drop))
        })
    }

    /// The lasting name of a partition or a volume.
    pub fn link(&self) -> anyhow::Result<String> {
        settle()?;
        let link = match self.volume_id() {
            Some(id) => format!("{BY_ID}{id}"),
            None => self.entries().pop().map(|e| format!("{BY_GUID}{}", e.guid)).unwrap_or_default(),
        };
        // Cloned disks have the same ids.
        ensure!(system::is_same_file(&link, &self.path), "{} has no name of its own in /dev/disk", self.path);
        Ok(link)
    }
}
