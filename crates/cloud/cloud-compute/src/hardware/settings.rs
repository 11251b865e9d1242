//! [`SETTINGS`]: all image properties and flavor specs that concern hardware and are accepted.
//!
//! Any other key of these families is refused when a server would get it. Images and flavors store every key,
//! as stock does: they may serve other hypervisors, too.

use cloud_state::compute::hardware::Properties;
use http_core::Fault;
use http_core::query::parse_bool;
use std::collections::BTreeMap;

/// The values that a setting can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Values {
    /// One of these.
    OneOf(&'static [&'static str]),
    /// These all describe what every server has, so there is nothing to do.
    Always(&'static [&'static str]),
    /// True or false.
    Flag,
    /// A whole number between these.
    Number(u64, u64),
    /// `pc`, `q35`, or a version of one.
    Machine,
}

use Values::{Always, Flag, Machine, Number, OneOf};

/// QEMU's bound for limits of disks.
pub const DISK_LIMIT_MAX: u64 = 1_000_000_000_000_000;
const COUNT: Values = Number(1, 65_536);
const DISK_LIMIT: Values = Number(0, DISK_LIMIT_MAX);
const LIMIT: Values = Number(0, u32::MAX as u64);
const OFF: Values = Always(&["false"]);
const X86: Values = Always(&["x86_64", "amd64", "i686", "i386"]);
const BUSES: Values = OneOf(&["virtio", "scsi", "sata", "ide", "usb"]);

/// The image's property, the flavor's spec (either may be empty), and their values.
pub const SETTINGS: &[(&str, &str, Values)] = &[
    ("hw_machine_type", "", Machine),
    ("hw_firmware_type", "", OneOf(&["bios", "uefi"])),
    ("os_secure_boot", "os:secure_boot", OneOf(&["disabled", "optional", "required"])),
    ("hw_boot_menu", "hw:boot_menu", Flag),
    ("os_type", "", OneOf(&["linux", "windows"])),
    ("hw_time_hpet", "", Flag),
    ("hw_pmu", "hw:pmu", Flag),
    ("img_hide_hypervisor_id", "hw:hide_hypervisor_id", Flag),
    ("hw_cpu_sockets", "hw:cpu_sockets", COUNT),
    ("hw_cpu_cores", "hw:cpu_cores", COUNT),
    ("hw_cpu_threads", "hw:cpu_threads", COUNT),
    ("hw_cpu_max_sockets", "hw:cpu_max_sockets", COUNT),
    ("hw_cpu_max_cores", "hw:cpu_max_cores", COUNT),
    ("hw_cpu_max_threads", "hw:cpu_max_threads", COUNT),
    // More processors would need an IOMMU in the guest, and more memory over 40 bits of addresses.
    ("", "hw:hotplug_max_vcpus", Number(1, 255)),
    ("", "hw:hotplug_max_memory_mb", Number(1, 524_288)),
    ("hw_disk_bus", "", BUSES),
    ("hw_cdrom_bus", "", OneOf(&["scsi", "sata", "ide"])),
    ("hw_scsi_model", "", OneOf(&["virtio-scsi", "lsilogic"])),
    ("hw_rescue_bus", "", BUSES),
    ("hw_rescue_device", "", OneOf(&["disk", "cdrom"])),
    ("hw_vif_model", "", OneOf(&["virtio", "e1000", "e1000e", "rtl8139", "vmxnet3", "pcnet", "ne2k_pci"])),
    ("hw_vif_multiqueue_enabled", "hw:vif_multiqueue_enabled", Flag),
    ("hw_video_model", "", OneOf(&["virtio", "vga", "cirrus", "qxl", "bochs", "vmvga", "none"])),
    ("hw_video_ram", "hw_video:ram_max_mb", Number(0, 512)),
    ("hw_input_bus", "", OneOf(&["usb", "virtio"])),
    ("hw_tpm_version", "hw:tpm_version", OneOf(&["2.0"])),
    ("hw_tpm_model", "hw:tpm_model", OneOf(&["tpm-tis", "tpm-crb"])),
    ("hw_qemu_guest_agent", "", Flag),
    ("os_require_quiesce", "", Flag),
    ("os_shutdown_timeout", "", Number(0, 86_400)),
    // Not `pause`: the agent would resume the guest.
    ("hw_watchdog_action", "hw:watchdog_action", OneOf(&["disabled", "reset", "poweroff", "none"])),
    ("", "hw_rng:allowed", Flag),
    ("", "hw_rng:rate_bytes", LIMIT),
    ("", "hw_rng:rate_period", LIMIT),
    // The range of cgroup v1. A host with v2 lowers the value: see `Hardware::fit_cgroup_v2`.
    ("", "quota:cpu_shares", Number(2, 262_144)),
    ("", "quota:cpu_period", Number(1000, 1_000_000)),
    ("", "quota:cpu_quota", Number(1000, u32::MAX as u64)),
    ("", "quota:disk_total_bytes_sec", DISK_LIMIT),
    ("", "quota:disk_read_bytes_sec", DISK_LIMIT),
    ("", "quota:disk_write_bytes_sec", DISK_LIMIT),
    ("", "quota:disk_total_iops_sec", DISK_LIMIT),
    ("", "quota:disk_read_iops_sec", DISK_LIMIT),
    ("", "quota:disk_write_iops_sec", DISK_LIMIT),
    ("", "quota:vif_inbound_average", LIMIT),
    ("", "quota:vif_inbound_peak", LIMIT),
    ("", "quota:vif_inbound_burst", LIMIT),
    ("", "quota:vif_outbound_average", LIMIT),
    ("", "quota:vif_outbound_peak", LIMIT),
    ("", "quota:vif_outbound_burst", LIMIT),
    ("architecture", "", X86),
    ("hw_architecture", "", X86),
    ("hw_vm_mode", "", Always(&["hvm"])),
    ("hw_rng_model", "", Always(&["virtio"])),
    ("hw_pointer_model", "", Always(&["usbtablet"])),
    ("hw_disk_discard", "", Always(&["unmap"])),
    ("hw_serial_port_count", "hw:serial_port_count", Always(&["1"])),
    ("hw_numa_nodes", "hw:numa_nodes", Always(&["1"])),
    ("hw_cpu_policy", "hw:cpu_policy", Always(&["shared"])),
    ("hw_cpu_thread_policy", "hw:cpu_thread_policy", Always(&["prefer"])),
    ("hw_mem_page_size", "hw:mem_page_size", Always(&["small", "any"])),
    ("hw_mem_encryption", "hw:mem_encryption", OFF),
    ("hw_locked_memory", "hw:locked_memory", OFF),
    ("hw_ephemeral_encryption", "hw:ephemeral_encryption", OFF),
    ("", "hw:cpu_realtime", OFF),
];

/// The owner of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    Image,
    Flavor,
}

impl Owner {
    /// The beginnings of the keys that ask for hardware.
    pub fn families(self) -> &'static [&'static str] {
        match self {
            Owner::Image => &["hw_", "os_command_line", "trait:"],
            Owner::Flavor => &[
                "hw:",
                "hw_",
                "os:",
                "quota:",
                "pci_passthrough:",
                "accel:",
                "hide_hypervisor_id",
                "resources",
                "trait",
            ],
        }
    }

    fn setting(self, key: &str) -> Option<(&'static str, Values)> {
        let keys = SETTINGS.iter().map(|&(image, flavor, values)| match self {
            Owner::Image => (image, values),
            Owner::Flavor => (flavor, values),
        });
        keys.filter(|(known, _)| !known.is_empty()).find(|(known, _)| *known == key)
    }

    pub fn knows(self, key: &str) -> bool {
        self.setting(key).is_some()
    }

    /// Refuses the first setting that would not be obeyed. An empty value is no setting.
    pub fn check(self, properties: &Properties) -> Result<(), Fault> {
        let owner = if self == Owner::Image { "image property" } else { "flavor's extra spec" };
        for (key, value) in properties.iter().filter(|(_, value)| !value.trim().is_empty()) {
            let hint = match self.setting(key) {
                Some((_, values)) if values.parse(value).is_none() => {
                    format!(" It can be {}.", values.text())
                }
                // `pci::requests` checks it.
                None if self == Owner::Flavor && key == crate::pci::requests::SPEC => continue,
                None if self.families().iter().any(|family| key.starts_with(family)) => String::new(),
                _ => continue,
            };
            return Err(Fault::bad_request(format!(
                "The {owner} {key:.255}={value:.255} is not supported.{hint}"
            )));
        }

        Ok(())
    }

    /// The settings that are obeyed, each value in its usual spelling.
    pub fn accepted(self, properties: &Properties) -> impl Iterator<Item = (&'static str, String)> {
        properties.iter().filter_map(move |(key, value)| {
            let (key, values) = self.setting(key)?;
            Some((key, values.parse(value)?))
        })
    }
}

/// The canonical spelling of a boolean.
fn flag(text: &str) -> Option<&'static str> {
    parse_bool(text).map(|is| if is { "true" } else { "false" })
}

fn is_machine(text: &str) -> bool {
    let version = text.strip_prefix("pc-i440fx-").or_else(|| text.strip_prefix("pc-q35-"));
    let is_name =
        |v: &str| (1..=32).contains(&v.len()) && v.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'.');
    matches!(text, "pc" | "q35") || version.is_some_and(is_name)
}

impl Values {
    fn parse(self, value: &str) -> Option<String> {
        let value = value.trim().to_lowercase();
        match self {
            OFF => flag(&value).filter(|is| *is == "false").map(str::to_owned),
            OneOf(all) | Always(all) => all.contains(&value.as_str()).then_some(value),
            Flag => flag(&value).map(str::to_owned),
            Number(min, max) => {
                value.parse::<u64>().ok().filter(|n| (min..=max).contains(n)).map(|n| n.to_string())
            }
            Machine => is_machine(&value).then_some(value),
        }
    }

    /// For errors, and for the manual.
    pub fn text(self) -> String {
        match self {
            OneOf(all) | Always(all) => all.join(", "),
            Flag => "true, false".into(),
            Number(min, max) => format!("{min} to {max}"),
            Machine => "pc, q35, pc-i440fx-VERSION, pc-q35-VERSION".into(),
        }
    }
}

/// The accepted settings of an image and a flavor. Their keys differ, so one map holds both.
#[derive(Debug)]
pub struct Settings(BTreeMap<&'static str, String>);

impl Settings {
    /// Leaves out what [`Owner::check`] refuses: a server may have such a flavor from an earlier release.
    pub fn of(image: &Properties, flavor: &Properties) -> Settings {
        Settings(Owner::Image.accepted(image).chain(Owner::Flavor.accepted(flavor)).collect())
    }

    pub fn text(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    pub fn is_true(&self, key: &str) -> bool {
        self.text(key) == Some("true")
    }

    pub fn number(&self, key: &str) -> Option<u64> {
        self.text(key)?.parse().ok()
    }

    /// The value of a setting about which image and flavor must not differ.
    pub fn agreed(&self, image: &str, flavor: &str) -> Result<Option<&str>, Fault> {
        match (self.text(image), self.text(flavor)) {
            (Some(a), Some(b)) if a != b => Err(Fault::bad_request(format!(
                "The image property {image}={a} conflicts with the flavor's extra spec {flavor}={b}."
            ))),
            (a, b) => Ok(a.or(b)),
        }
    }
}
