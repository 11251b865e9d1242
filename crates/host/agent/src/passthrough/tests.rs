//! The inventory and the guards of a start, on a folder that is laid out as sysfs is.

use super::inventory::{Root, scan};
use super::vfio::Vfio;
use host_state::pci::{PciAssignment, PciDevice};
use std::collections::BTreeSet;
use std::fs;
use tempfile::TempDir;

const NVME: u32 = 0x01_0802;
const ETHERNET: u32 = 0x02_0000;
const VGA: u32 = 0x03_0000;
const AUDIO: u32 = 0x04_0300;
const ISA_BRIDGE: u32 = 0x06_0100;
const PCI_BRIDGE: u32 = 0x06_0400;

struct Machine {
    _folder: TempDir,
    root: Root,
}

impl Machine {
    fn new() -> Machine {
        let folder = tempfile::tempdir().unwrap();
        let root = Root(folder.path().canonicalize().unwrap());
        let machine = Machine { _folder: folder, root };
        machine.write("sys/bus/pci/drivers/vfio-pci/unbind", "");
        machine.write("sys/bus/pci/drivers/own/unbind", "");
        machine
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.root.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.root.join(path)).unwrap_or_default()
    }

    fn link(&self, link: &str, target: &str) {
        let link = self.root.join(link);
        fs::create_dir_all(link.parent().unwrap()).unwrap();
        let _ = fs::remove_file(&link);
        std::os::unix::fs::symlink(self.root.join(target), link).unwrap();
    }

    /// Returns its folder.
    fn function(&self, address: &str, class: u32, group: u32) -> String {
        let folder = format!("sys/devices/pci0000:00/0000:{address}");
        self.write(&format!("{folder}/vendor"), "0x1b36\n");
        self.write(&format!("{folder}/device"), "0x0010\n");
        self.write(&format!("{folder}/class"), &format!("{class:#08x}\n"));
        self.link(&format!("{folder}/iommu_group"), &format!("sys/kernel/iommu_groups/{group}"));
        self.link(&format!("{folder}/driver"), "sys/bus/pci/drivers/own");
        self.link(&format!("sys/bus/pci/devices/0000:{address}"), &folder);
        folder
    }

    fn block(&self, folder: &str, number: &str) {
        let name = folder.rsplit('/').next().unwrap();
        self.write(&format!("{folder}/dev"), number);
        self.write(&format!("dev/{name}"), &"\0".repeat(4096));
    }

    /// The blank drive `nvme{number}n1` on the bus of that number. Returns its folder.
    fn drive(&self, number: u32) -> String {
        let function = self.function(&format!("0{number}:00.0"), NVME, number);
        self.write(&format!("{function}/nvme/nvme{number}/serial"), &format!("S{number}  \n"));

        let folder = format!("{function}/nvme/nvme{number}/nvme{number}n1");
        self.block(&folder, &format!("259:{number}0"));
        self.link(&format!("sys/block/nvme{number}n1"), &folder);
        folder
    }

    fn partition(&self, drive: &str, number: &str) -> String {
        let folder = format!("{drive}/{}p1", drive.rsplit('/').next().unwrap());
        self.block(&folder, number);
        self.write(&format!("{folder}/partition"), "1\n");
        folder
    }

    fn volume_on(&self, block: &str) {
        self.block("sys/devices/virtual/block/dm-0", "253:0");
        self.link(&format!("{block}/holders/dm-0"), "sys/devices/virtual/block/dm-0");
    }

    fn mount(&self, number: &str) {
        self.write("proc/self/mountinfo", &format!("29 1 {number} / / rw - ext4 /dev/root rw\n"));
    }

    fn only_device(&self) -> PciDevice {
        let [device] = scan(&self.root).try_into().unwrap();
        device
    }

    fn obstacle(&self) -> String {
        self.only_device().obstacle.unwrap_or_default()
    }

    fn vfio(&self) -> Vfio {
        Vfio::new(self.root.clone(), self.root.join("taken"))
    }

    fn assignment(&self) -> PciAssignment {
        PciAssignment { alias: "fast".into(), functions: self.only_device().functions }
    }

    /// No kernel is behind the folder, so a start that passes all guards fails at the driver.
    fn refusal(&self, assignment: &PciAssignment) -> String {
        self.vfio().take(assignment).unwrap_err().to_string()
    }
}

#[test]
fn a_device_is_a_whole_group_without_bridges_and_a_whole_graphics_card() {
    let machine = Machine::new();
    machine.function("00:00.0", ISA_BRIDGE, 0);
    machine.function("00:01.0", PCI_BRIDGE, 1);
    machine.function("01:00.0", ETHERNET, 1);
    machine.function("01:00.1", ETHERNET, 1);
    machine.function("02:00.0", VGA, 2);
    machine.function("02:00.1", AUDIO, 3);
    machine.function("03:00.0", ETHERNET, 4);
    machine.function("03:00.1", ETHERNET, 5);

    let addresses =
        |device: &PciDevice| Vec::from_iter(device.functions.iter().map(|f| f.address.to_string())).join(" ");
    let found: Vec<String> = scan(&machine.root).iter().map(addresses).collect();
    assert_eq!(
        found,
        ["0000:01:00.0 0000:01:00.1", "0000:02:00.0 0000:02:00.1", "0000:03:00.0", "0000:03:00.1"]
    );
}

#[test]
fn a_host_without_an_iommu_has_no_devices() {
    let machine = Machine::new();
    let folder = machine.function("01:00.0", VGA, 1);
    fs::remove_file(machine.root.join(folder).join("iommu_group")).unwrap();
    assert_eq!(scan(&machine.root), []);
}

#[test]
fn the_host_keeps_its_network_card_console_and_chipset() {
    let machine = Machine::new();
    let card = machine.function("01:00.0", ETHERNET, 1);
    machine.write(&format!("{card}/virtio0/net/eth0/flags"), "0x1002\n");
    machine.link("sys/class/net/eth0", &format!("{card}/virtio0/net/eth0"));
    assert_eq!(machine.obstacle(), "");

    machine.link(&format!("{card}/virtio0/net/eth0/master"), "sys");
    assert_eq!(machine.obstacle(), "its network interface eth0 is in use");
    fs::remove_file(machine.root.join("sys/class/net/eth0/master")).unwrap();
    machine.write("sys/class/net/eth0/flags", "0x1003\n");
    assert_eq!(machine.obstacle(), "its network interface eth0 is in use");

    machine.write(&format!("{card}/sriov_numvfs"), "2\n");
    assert_eq!(machine.obstacle(), "0000:01:00.0 has virtual functions");
    machine.write(&format!("{card}/boot_vga"), "1\n");
    assert_eq!(machine.obstacle(), "it shows the host's console");
    machine.function("00:1f.0", ISA_BRIDGE, 1);
    assert_eq!(machine.obstacle(), "it shares its IOMMU group with 0000:00:1f.0 of the chipset");
}

#[test]
fn the_host_keeps_the_drive_of_an_osd_that_does_not_run() {
    for property in ["ID_PART_ENTRY_TYPE=45b0969e-9b03-4f30-b4c6-b4b80ceff106", "ID_FS_TYPE=ceph_bluestore"] {
        let machine = Machine::new();
        machine.partition(&machine.drive(1), "259:11");
        machine.write("run/udev/data/b259:11", &format!("E:{property}\n"));
        assert!(machine.obstacle().ends_with("belongs to an OSD"), "{property}");
    }
}

#[test]
fn the_host_keeps_a_drive_that_is_mounted_through_a_partition_and_a_volume() {
    let machine = Machine::new();
    machine.volume_on(&machine.partition(&machine.drive(1), "259:11"));
    assert_eq!(machine.obstacle(), "its drive nvme1n1p1 is part of the volume or array dm-0");
    assert!(
        machine.refusal(&machine.assignment()).contains("does not take"),
        "a guest may have made the volume"
    );

    machine.mount("253:0");
    assert_eq!(machine.obstacle(), "its drive nvme1n1 is mounted");
    assert!(machine.refusal(&machine.assignment()).ends_with("its drive nvme1n1 is mounted."));
}

#[test]
fn a_drive_is_found_behind_native_multipathing() {
    let machine = Machine::new();
    let function = machine.function("01:00.0", NVME, 1);
    let subsystem = "sys/devices/virtual/nvme-subsystem/nvme-subsys0";
    machine.write(&format!("{function}/nvme/nvme0/serial"), "S0\n");
    machine.link(&format!("{subsystem}/nvme0"), &format!("{function}/nvme/nvme0"));
    machine.block(&format!("{subsystem}/nvme0n1"), "259:1");
    machine.link("sys/block/nvme0n1", &format!("{subsystem}/nvme0n1"));

    machine.mount("259:1");
    assert_eq!(machine.obstacle(), "its drive nvme0n1 is mounted");
}

#[test]
fn a_drive_has_data_unless_the_host_sees_that_it_is_blank() {
    let machine = Machine::new();
    machine.drive(1);
    assert!(!machine.only_device().has_data);

    machine.write("dev/nvme1n1", "\0\0x");
    assert!(machine.only_device().has_data);

    fs::remove_file(machine.root.join("sys/block/nvme1n1")).unwrap();
    machine.link("sys/bus/pci/devices/0000:01:00.0/driver", "sys/bus/pci/drivers/vfio-pci");
    assert!(machine.only_device().has_data);
}

#[test]
fn no_guest_starts_with_another_device_than_its_own() {
    let machine = Machine::new();
    machine.drive(1);
    let assignment = machine.assignment();
    let folder = "sys/bus/pci/devices/0000:01:00.0";

    machine.write(&format!("{folder}/nvme/nvme1/serial"), "another\n");
    assert!(machine.refusal(&assignment).contains("is another one now"));

    machine.write(&format!("{folder}/nvme/nvme1/serial"), "S1\n");
    machine.function("01:00.1", ETHERNET, 1);
    assert!(machine.refusal(&assignment).contains("is another one now"), "its group has grown");

    let none = PciAssignment { functions: Vec::new(), ..assignment };
    assert!(machine.refusal(&none).contains("no PCI device of the alias fast"));
    assert_eq!(machine.read(&format!("{folder}/driver_override")), "");
}

#[test]
fn a_later_agent_gives_back_only_what_an_agent_has_taken() {
    let machine = Machine::new();
    machine.drive(1);
    let assignment = machine.assignment();
    let wanted_driver = "sys/bus/pci/devices/0000:01:00.0/driver_override";
    machine.refusal(&assignment);
    assert_eq!(machine.read(wanted_driver), "vfio-pci\n");

    assert!(!machine.vfio().release_all_but(&[assignment.functions[0].address].into()));
    assert!(machine.vfio().release_all_but(&BTreeSet::new()));
    assert_eq!(machine.read(wanted_driver), "\n");

    // The operator binds a card.
    let machine = Machine::new();
    machine.function("01:00.0", VGA, 1);
    let assignment = machine.assignment();
    machine.write(wanted_driver, "vfio-pci\n");
    machine.link("sys/bus/pci/devices/0000:01:00.0/driver", "sys/bus/pci/drivers/vfio-pci");
    machine.vfio().take(&assignment).unwrap();
    assert!(!machine.vfio().release_all_but(&BTreeSet::new()));
}

#[test]
fn a_drive_is_identified_once_in_each_boot() {
    let machine = Machine::new();
    machine.drive(1);
    machine.write("proc/sys/kernel/random/boot_id", "first\n");
    let assignment = machine.assignment();
    machine.refusal(&assignment);

    machine.link("sys/bus/pci/devices/0000:01:00.0/driver", "sys/bus/pci/drivers/vfio-pci");
    fs::remove_dir_all(machine.root.join("sys/bus/pci/devices/0000:01:00.0/nvme")).unwrap();
    machine.vfio().take(&assignment).unwrap();

    machine.write("proc/sys/kernel/random/boot_id", "second\n");
    assert!(machine.refusal(&assignment).contains("cannot read the serial number"));
}

#[test]
fn an_osds_marks_stop_a_start_unless_the_drive_is_known_to_be_the_guests() {
    let machine = Machine::new();
    machine.volume_on(&machine.drive(1));
    machine.write("run/udev/data/b253:0", "E:ID_FS_TYPE=ceph_bluestore\n");
    assert!(machine.refusal(&machine.assignment()).contains("does not take"));

    machine.write("sys/bus/pci/devices/0000:01:00.0/nvme/nvme1/serial", "");
    assert!(machine.refusal(&machine.assignment()).ends_with("belongs to an OSD."));
}
