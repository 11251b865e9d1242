//! A server's virtual hardware, as the cloud has derived it from image, flavor and volumes.
//!
//! Each default is the hardware of format level 1, and is left out of the JSON. So defaults never change:
//! servers that exist have them.

use crate::cpu::CustomCpu;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Limits by libvirt's names for them.
pub type Limits = BTreeMap<String, u64>;

/// The names in [`Hardware::cpu_limits`].
pub const CPU_LIMITS: [&str; 3] = ["shares", "period", "quota"];
/// The names in [`Nic::inbound`] and [`Nic::outbound`]: KiB a second, and KiB for `burst`.
pub const NIC_LIMITS: [&str; 3] = ["average", "peak", "burst"];
/// The names in [`DiskOptions::limits`].
pub const DISK_LIMITS: [&str; 13] = [
    "total_bytes_sec",
    "read_bytes_sec",
    "write_bytes_sec",
    "total_iops_sec",
    "read_iops_sec",
    "write_iops_sec",
    "total_bytes_sec_max",
    "read_bytes_sec_max",
    "write_bytes_sec_max",
    "total_iops_sec_max",
    "read_iops_sec_max",
    "write_iops_sec_max",
    "size_iops_sec",
];

/// For serde's `skip_serializing_if`.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The machine, without its disks and ports. Models have libvirt's names.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(default)]
pub struct Hardware {
    /// The processor.
    pub cpu: CpuModel,
    /// What the operator has chosen in place of [`CpuModel::Host`]. It follows the host, so it is only sent,
    /// and never stored with a server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub custom_cpu: Option<CustomCpu>,
    /// Of all processors that it can have. Without one, each is a socket.
    pub topology: Option<Topology>,
    /// From format level 5 on.
    #[serde(skip_serializing_if = "is_default")]
    pub hotplug: Hotplug,
    /// See [`CPU_LIMITS`].
    pub cpu_limits: Limits,
    /// Performance counters; without a value, as QEMU has them for the processor.
    pub pmu: Option<bool>,
    /// The guest does not see KVM's signature.
    pub hides_hypervisor: bool,
    /// QEMU's machine type: `pc`, `q35`, or a version of one.
    pub machine: String,
    pub firmware: Firmware,
    /// The firmware offers a menu of boot devices.
    pub boot_menu: bool,
    /// The clock shows local time, and KVM offers Hyper-V's interfaces.
    pub windows: bool,
    /// The high precision event timer. An emulated machine always has it.
    pub hpet: bool,
    /// The SCSI controller, if there is one.
    pub scsi_model: Option<String>,
    /// All network cards.
    pub nic: Nic,
    /// The graphics card.
    pub video_model: String,
    /// Its memory, if not the model's default.
    pub video_ram_mib: Option<u64>,
    /// The bus of the tablet.
    pub input_bus: String,
    /// A virtio source of random bytes.
    pub rng: bool,
    /// Its limit.
    pub rng_rate: Option<RngRate>,
    /// A watchdog, by its action.
    pub watchdog: Option<String>,
    /// The device by which the guest's kernel reports a panic. From format level 5 on.
    #[serde(skip_serializing_if = "is_default")]
    pub pvpanic: bool,
    /// The guest hands its free memory back to the host. From format level 5 on.
    #[serde(skip_serializing_if = "is_default")]
    pub free_page_reporting: bool,
    /// The channel of QEMU's guest agent.
    pub guest_agent: bool,
    /// The model of a TPM 2.0. From format level 3 on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tpm: Option<String>,
    /// Devices of the host. They are only sent, as [`Hardware::custom_cpu`] is. From format level 5 on.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pci_devices: Vec<crate::pci::PciAssignment>,
    /// The guest has so long to shut down, before its power goes.
    pub shutdown_seconds: u64,
}

impl Default for Hardware {
    fn default() -> Hardware {
        Hardware {
            cpu: CpuModel::Qemu64,
            custom_cpu: None,
            topology: None,
            hotplug: Hotplug::default(),
            cpu_limits: Limits::new(),
            pmu: None,
            hides_hypervisor: false,
            machine: "pc".into(),
            firmware: Firmware::Bios,
            boot_menu: false,
            windows: false,
            hpet: false,
            scsi_model: None,
            nic: Nic::default(),
            video_model: "virtio".into(),
            video_ram_mib: None,
            input_bus: "usb".into(),
            rng: true,
            rng_rate: None,
            watchdog: None,
            pvpanic: false,
            free_page_reporting: false,
            guest_agent: false,
            tpm: None,
            pci_devices: Vec::new(),
            shutdown_seconds: 60,
        }
    }
}

impl Hardware {
    /// True for the machine with PCI Express and SATA, and without IDE.
    pub fn is_q35(&self) -> bool {
        self.machine.contains("q35")
    }

    /// Lowers the shares to the largest `cpu.weight`, as which libvirt writes them under cgroup v2. The
    /// ranges of period and quota are the same in both versions.
    pub fn fit_cgroup_v2(&mut self) {
        const WEIGHT_MAX: u64 = 10_000;
        if let Some(shares) = self.cpu_limits.get_mut("shares") {
            *shares = WEIGHT_MAX.min(*shares);
        }
    }
}

/// The processor that a guest sees.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum CpuModel {
    /// QEMU's default, which lacks x86-64-v2.
    Qemu64,
    /// The host's model under KVM; x86-64-v2 when emulated.
    Host,
}

/// How far a guest can grow while it runs. That is fixed when it starts.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Hotplug {
    pub max_vcpus: Option<u32>,
    pub max_memory_mib: Option<u64>,
}

impl Hotplug {
    pub fn is_on(self) -> bool {
        self != Hotplug::default()
    }
}

/// A guest's processors and memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GuestSize {
    pub vcpus: u32,
    pub memory_mib: u64,
}

/// How a guest's processors are grouped.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Topology {
    pub sockets: u32,
    /// Cores of each socket.
    pub cores: u32,
    /// Threads of each core.
    pub threads: u32,
}

/// A machine's firmware.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Firmware {
    /// SeaBIOS.
    Bios,
    /// OVMF. Its variables lie on the host, and go with the domain.
    Uefi,
    /// OVMF with Secure Boot and the distribution's keys.
    SecureUefi,
}

/// A limit on the random bytes that a guest reads.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct RngRate {
    /// Bytes in each period.
    pub bytes: u64,
    pub period_ms: u64,
}

/// The kind of a server's network cards.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(default)]
pub struct Nic {
    /// `virtio`, `e1000`.
    pub model: String,
    /// Pairs of queues. For more than one, the network plan must name the port, too.
    pub queues: u32,
    /// Towards the guest. See [`NIC_LIMITS`].
    pub inbound: Limits,
    /// From the guest.
    pub outbound: Limits,
}

impl Default for Nic {
    fn default() -> Nic {
        Nic { model: "virtio".into(), queues: 1, inbound: Limits::new(), outbound: Limits::new() }
    }
}

/// How a host caches a disk.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum CacheMode {
    /// Writes stay in the cache until the guest flushes.
    #[default]
    Writeback,
    /// Only reads are cached.
    Writethrough,
    /// Nothing is cached.
    None,
    /// Nothing is cached, and each write is flushed.
    Directsync,
    /// The guest's flushes are ignored.
    Unsafe,
}

impl CacheMode {
    /// Each with libvirt's name for it.
    pub const ALL: [(CacheMode, &str); 5] = [
        (CacheMode::Writeback, "writeback"),
        (CacheMode::Writethrough, "writethrough"),
        (CacheMode::None, "none"),
        (CacheMode::Directsync, "directsync"),
        (CacheMode::Unsafe, "unsafe"),
    ];

    /// libvirt's name for it.
    pub fn name(self) -> &'static str {
        CacheMode::ALL[self as usize].1
    }
}

/// How a guest may use a disk.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default)]
pub struct DiskOptions {
    /// Its place among the disks that the firmware tries, from 1. If no disk has one, it takes the first.
    pub boot_order: Option<u32>,
    /// Writes fail.
    pub read_only: bool,
    /// Other guests may have it at the same time, so the host caches nothing.
    pub shared: bool,
    /// See [`DISK_LIMITS`].
    pub limits: Limits,
    /// It does not count for a shared disk.
    #[serde(skip_serializing_if = "is_default")]
    pub cache: CacheMode,
    /// The guest's discards free no space.
    #[serde(skip_serializing_if = "is_default")]
    pub ignores_discard: bool,
    /// It is a CD drive without a CD, and its image is not opened. From format level 5 on.
    #[serde(skip_serializing_if = "is_default")]
    pub is_empty: bool,
}
