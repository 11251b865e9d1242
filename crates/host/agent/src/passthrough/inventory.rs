//! The host's PCI devices, grouped as guests can get them.

use super::host_use::HostUse;
use host_state::pci::{PciAddress, PciDevice, PciFunction};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// It stays with the host, and VFIO allows that.
const PCI_BRIDGE: u16 = 0x0604;
const NAME_CHARS_MAX: usize = 100;

/// The folder that has `sys`, `dev`, `proc`, `run` and `var`.
#[derive(Clone, Debug)]
pub struct Root(pub PathBuf);

impl Root {
    pub fn join(&self, path: impl AsRef<Path>) -> PathBuf {
        self.0.join(path)
    }

    pub fn function(&self, address: PciAddress) -> PathBuf {
        self.join(format!("sys/bus/pci/devices/{address}"))
    }

    /// The name of a function's driver.
    pub fn driver(&self, address: PciAddress) -> Option<String> {
        link_name(&self.function(address).join("driver"))
    }

    pub fn iommu_group(&self, address: PciAddress) -> Option<String> {
        link_name(&self.function(address).join("iommu_group"))
    }

    /// A property in udev's database. `device` is the name of its file there.
    pub fn udev(&self, device: &str, key: &str) -> Option<String> {
        let data = read(&self.join("run/udev/data").join(device))?;
        let value =
            data.lines().find_map(|line| line.strip_prefix("E:")?.strip_prefix(key)?.strip_prefix('='));
        value.map(str::to_owned)
    }
}

pub fn read(path: &Path) -> Option<String> {
    Some(String::from_utf8_lossy(&fs::read(path).ok()?).trim().to_owned())
}

/// The entries of a folder in their order; none if it is missing.
pub fn entries(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> =
        fs::read_dir(folder).into_iter().flatten().flatten().map(|e| e.path()).collect();
    paths.sort();
    paths
}

pub fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn link_name(link: &Path) -> Option<String> {
    Some(name_of(&fs::read_link(link).ok()?))
}

pub fn read_hex(path: &Path) -> Option<u32> {
    u32::from_str_radix(read(path)?.strip_prefix("0x")?, 16).ok()
}

fn read_function(folder: &Path) -> Option<PciFunction> {
    let serial =
        entries(&folder.join("nvme")).first().and_then(|controller| read(&controller.join("serial")));
    Some(PciFunction {
        address: name_of(folder).parse().ok()?,
        vendor_id: read_hex(&folder.join("vendor"))?.try_into().ok()?,
        product_id: read_hex(&folder.join("device"))?.try_into().ok()?,
        class: (read_hex(&folder.join("class"))? >> 8).try_into().ok()?,
        serial: serial.filter(|serial| !serial.is_empty()),
    })
}

/// True for the parts of a processor or a chipset: bridges, memory controllers, system peripherals, SMBus,
/// performance counters and placeholders.
pub fn is_chipset(function: &PciFunction) -> bool {
    matches!(function.class >> 8, 0x05 | 0x06 | 0x08 | 0x13) || matches!(function.class, 0x0c05 | 0x1101)
}

/// The functions of each device. Without an IOMMU there are none.
pub fn groups(root: &Root) -> Vec<Vec<PciFunction>> {
    let folders = entries(&root.join("sys/bus/pci/devices"));
    let mut functions: Vec<(String, PciFunction)> = folders
        .iter()
        .filter_map(|folder| read_function(folder).filter(|function| function.class != PCI_BRIDGE))
        .filter_map(|function| Some((root.iommu_group(function.address)?, function)))
        .collect();

    // A graphics card fails without its audio function, which can have a group of its own.
    let is_virtual = |function: &PciFunction| root.function(function.address).join("physfn").exists();
    let card_of = |function: &PciFunction| PciAddress { function: 0, ..function.address };
    let mut merged = BTreeMap::new();
    for (group, display) in
        functions.iter().filter(|(_, function)| function.is_display() && !is_virtual(function))
    {
        let parts =
            functions.iter().filter(|(_, part)| card_of(part) == card_of(display) && !is_virtual(part));
        merged.extend(parts.map(|(own_group, _)| (own_group.clone(), group.clone())));
    }

    functions.sort_by_key(|(_, function)| function.address);
    let mut by_group = BTreeMap::<String, Vec<PciFunction>>::new();
    for (group, function) in functions {
        by_group.entry(merged.get(&group).unwrap_or(&group).clone()).or_default().push(function);
    }

    let mut groups: Vec<_> = by_group.into_values().filter(|group| !group.iter().all(is_chipset)).collect();
    groups.sort_by_key(|group| group[0].address);
    groups
}

fn model_name(root: &Root, function: &PciFunction) -> String {
    let record = format!("+pci:{}", function.address);
    let maker = root.udev(&record, "ID_VENDOR_FROM_DATABASE");
    let model = root.udev(&record, "ID_MODEL_FROM_DATABASE");
    let model = model.or_else(|| root.udev(&record, "ID_PCI_SUBCLASS_FROM_DATABASE"));

    let words: Vec<String> = maker.into_iter().chain(model).collect();
    match words.is_empty() {
        true => format!("{:04x}:{:04x}", function.vendor_id, function.product_id),
        false => words.join(" ").chars().take(NAME_CHARS_MAX).collect(),
    }
}

/// The device with these functions, of which there is at least one.
pub fn describe(root: &Root, functions: Vec<PciFunction>) -> PciDevice {
    let main = functions.iter().find(|function| !is_chipset(function)).unwrap_or(&functions[0]);
    PciDevice {
        address: functions[0].address,
        name: model_name(root, main),
        functions,
        obstacle: None,
        has_data: false,
    }
}

pub fn scan(root: &Root) -> Vec<PciDevice> {
    let groups = groups(root);
    if groups.is_empty() {
        return Vec::new();
    }

    let host_use = HostUse::read(root);
    let device = |functions: Vec<PciFunction>| {
        let obstacle = host_use.obstacle_to_offer(&functions);
        let has_data = obstacle.is_none() && host_use.has_data(&functions);
        PciDevice { obstacle, has_data, ..describe(root, functions) }
    };
    groups.into_iter().map(device).collect()
}
