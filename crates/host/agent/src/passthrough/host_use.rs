//! [`HostUse`]: what a host does with the drives and network cards behind its PCI devices.

use super::inventory::{Root, entries, is_chipset, name_of, read, read_hex};
use super::vfio::DRIVER;
use host_state::pci::PciFunction;
use rustix::fs::OFlags;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// The GPT types of an OSD's data, journal, block and index. Their encrypted forms begin likewise.
const OSD_PARTITION_TYPES: [&str; 4] = ["4fbd7e29-", "45b0969e-", "cafecafe-", "30cd0809-"];
/// Partition tables, and the labels of file systems and volume managers, lie within so many bytes.
const HEAD_BYTES: u64 = 128 << 10;
const IFF_UP: u32 = 1;

/// A block device, by its real folder in sysfs.
#[derive(Clone, Debug)]
struct Block(PathBuf);

impl Block {
    fn name(&self) -> String {
        name_of(&self.0)
    }

    /// `MAJOR:MINOR`.
    fn number(&self) -> String {
        read(&self.0.join("dev")).unwrap_or_default()
    }

    /// The volumes and arrays that are built on it.
    fn holders(&self) -> Vec<Block> {
        entries(&self.0.join("holders"))
            .iter()
            .filter_map(|link| link.canonicalize().ok())
            .map(Block)
            .collect()
    }

    fn children(&self) -> Vec<Block> {
        let partitions = entries(&self.0).into_iter().filter(|folder| folder.join("partition").exists());
        partitions.map(Block).chain(self.holders()).collect()
    }

    /// Itself, its partitions, and all that is built on them.
    fn tree(&self) -> Vec<Block> {
        let below = self.children().into_iter().flat_map(|child| child.tree());
        [self.clone()].into_iter().chain(below).collect()
    }

    /// True if it is reached through this PCI function.
    fn is_behind(&self, function: &Path) -> bool {
        // With NVMe's multipathing, a drive lies in a virtual subsystem, beside links to its controllers.
        let parent = self.0.parent().filter(|parent| name_of(parent).starts_with("nvme-subsys"));
        let siblings = parent.map(entries).unwrap_or_default();
        let mut controllers = siblings.iter().filter_map(|link| link.canonicalize().ok());
        self.0.starts_with(function) || controllers.any(|controller| controller.starts_with(function))
    }
}

pub struct HostUse<'a> {
    root: &'a Root,
    drives: Vec<Block>,
    /// The numbers and paths of all that is mounted, or is swapped to.
    mounted: BTreeSet<String>,
    /// The names of the drives that the OSDs' folders lead to.
    osd_drives: BTreeSet<String>,
}

impl<'a> HostUse<'a> {
    pub fn read(root: &'a Root) -> HostUse<'a> {
        let folders =
            entries(&root.join("sys/block")).into_iter().filter_map(|link| link.canonicalize().ok());
        let drives = folders.filter(|folder| read(&folder.join("hidden")).as_deref() != Some("1"));

        let tables =
            ["proc/self/mountinfo", "proc/swaps"].map(|file| read(&root.join(file)).unwrap_or_default());
        let mounted = tables.iter().flat_map(|table| table.split_whitespace()).map(str::to_owned);

        let osds = entries(&root.join("var/lib/ceph/osd"));
        let osd_drives = osds.iter().flat_map(|osd| disk::drives_below(osd)).map(|drive| drive.name);

        HostUse {
            root,
            drives: drives.map(Block).collect(),
            mounted: mounted.collect(),
            osd_drives: osd_drives.collect(),
        }
    }

    fn folder(&self, function: &PciFunction) -> PathBuf {
        let link = self.root.function(function.address);
        link.canonicalize().unwrap_or(link)
    }

    fn drives_of(&self, functions: &[PciFunction]) -> Vec<&Block> {
        let folders: Vec<PathBuf> = functions.iter().map(|function| self.folder(function)).collect();
        self.drives.iter().filter(|drive| folders.iter().any(|folder| drive.is_behind(folder))).collect()
    }

    fn property(&self, block: &Block, key: &str) -> String {
        self.root.udev(&format!("b{}", block.number()), key).unwrap_or_default()
    }

    /// The drive that has the marks of an OSD, which need not run nor be mounted.
    fn marked_by_osd(&self, functions: &[PciFunction]) -> Option<String> {
        let has_mark = |block: &Block| {
            let code = self.property(block, "ID_PART_ENTRY_TYPE");
            OSD_PARTITION_TYPES.iter().any(|prefix| code.starts_with(prefix))
                || self.property(block, "ID_FS_TYPE") == "ceph_bluestore"
        };

        let drive = self.drives_of(functions).into_iter().find(|drive| drive.tree().iter().any(has_mark))?;
        Some(format!("its drive {} belongs to an OSD", drive.name()))
    }

    fn is_mounted(&self, block: &Block) -> bool {
        self.mounted.contains(&block.number()) || self.mounted.contains(&format!("/dev/{}", block.name()))
    }

    /// A network interface behind a function that is up, or is part of a bond or a bridge.
    fn busy_interface(&self, function: &PciFunction) -> Option<String> {
        let folder = self.folder(function);
        let interfaces = entries(&self.root.join("sys/class/net"));
        let mut own =
            interfaces.iter().filter(|link| link.canonicalize().is_ok_and(|real| real.starts_with(&folder)));

        let is_up =
            |interface: &Path| read_hex(&interface.join("flags")).is_some_and(|flags| flags & IFF_UP != 0);
        own.find(|interface| is_up(interface) || interface.join("master").exists())
            .map(|interface| name_of(interface))
    }

    fn function_obstacle(&self, function: &PciFunction) -> Option<String> {
        let attribute = |name: &str| read(&self.folder(function).join(name));
        let address = function.address;

        if is_chipset(function) {
            Some(format!("it shares its IOMMU group with {address} of the chipset"))
        } else if attribute("boot_vga").as_deref() == Some("1") {
            Some("it shows the host's console".to_owned())
        } else if attribute("sriov_numvfs").is_some_and(|count| count != "0") {
            Some(format!("{address} has virtual functions"))
        } else {
            self.busy_interface(function).map(|name| format!("its network interface {name} is in use"))
        }
    }

    fn drive_obstacle(&self, drive: &Block) -> Option<String> {
        if self.osd_drives.contains(&drive.name()) {
            Some(format!("its drive {} belongs to an OSD", drive.name()))
        } else if drive.tree().iter().any(|block| self.is_mounted(block)) {
            Some(format!("its drive {} is mounted", drive.name()))
        } else {
            None
        }
    }

    fn obstacle(&self, functions: &[PciFunction]) -> Option<String> {
        let of_drives = self.drives_of(functions).into_iter().find_map(|drive| self.drive_obstacle(drive));
        of_drives.or_else(|| functions.iter().find_map(|function| self.function_obstacle(function)))
    }

    /// Why no new server may get a device.
    pub fn obstacle_to_offer(&self, functions: &[PciFunction]) -> Option<String> {
        let of_block = |block: Block| {
            let holder = block.holders().first()?.name();
            Some(format!("its drive {} is part of the volume or array {holder}", block.name()))
        };

        let mut blocks = self.drives_of(functions).into_iter().flat_map(Block::tree);
        self.marked_by_osd(functions)
            .or_else(|| self.obstacle(functions))
            .or_else(|| blocks.find_map(of_block))
    }

    /// Why the server that has a device cannot get it now. Idle volumes are no reason: at its boot, a host
    /// activates those that a guest has made. Nor are an OSD's marks on a drive that is surely its own.
    pub fn obstacle_to_start(&self, functions: &[PciFunction], is_identified: bool) -> Option<String> {
        // Only this finds ZFS, and a program that has a raw device. A scan must not do it: for that moment,
        // nobody else could take the drive.
        let is_claimed = |block: &Block| {
            let mut options = File::options();
            let opened =
                options.read(true).custom_flags(OFlags::EXCL.bits().cast_signed()).open(self.node(block));
            opened.is_err_and(|e| e.kind() == ErrorKind::ResourceBusy)
        };

        let marked = self.marked_by_osd(functions).filter(|_| !is_identified);
        marked.or_else(|| self.obstacle(functions)).or_else(|| {
            let mut blocks = self.drives_of(functions).into_iter().flat_map(Block::tree);
            let claimed = blocks.find(|block| block.children().is_empty() && is_claimed(block))?;
            Some(format!("its drive {} is in use", claimed.name()))
        })
    }

    fn node(&self, block: &Block) -> PathBuf {
        self.root.join("dev").join(block.name().replace('!', "/"))
    }

    fn is_blank(&self, drive: &Block) -> bool {
        // Such as a card reader without a card.
        if read(&drive.0.join("size")).as_deref() == Some("0") {
            return true;
        }

        let mut head = Vec::new();
        let read = File::open(self.node(drive)).and_then(|file| file.take(HEAD_BYTES).read_to_end(&mut head));
        read.is_ok() && head.iter().all(|byte| *byte == 0) && self.property(drive, "ID_FS_TYPE").is_empty()
    }

    /// As [`host_state::pci::PciDevice::has_data`].
    pub fn has_data(&self, functions: &[PciFunction]) -> bool {
        let is_hidden = |function: &PciFunction| {
            function.is_storage() && self.root.driver(function.address).is_none_or(|driver| driver == DRIVER)
        };
        functions.iter().any(is_hidden) || self.drives_of(functions).iter().any(|drive| !self.is_blank(drive))
    }
}
