//! The messages between the cloud and its hosts: all that a host should have ([`DesiredHostState`]), and what
//! it reports that it has ([`AgentReport`]).
//!
//! Ring 2. They travel as JSON. A field of a later release gets a default, so a cloud and a host of
//! neighbouring releases understand each other. [`sync`] brings a host only what has changed.
//!
//! [`metadata`] makes the files that a guest reads about itself, from its config drive or from
//! 169.254.169.254. [`drive`] makes a disk of them.

pub mod cpu;
pub mod crash;
pub mod diagnostics;
pub mod disk_copy;
pub mod drive;
pub mod hardware;
pub mod identity;
pub mod incarnation;
pub mod metadata;
pub mod migration;
pub mod pci;
pub mod peer;
pub mod ratio;
pub mod record;
pub mod restart;
pub mod secure_boot;
pub mod sequence;
pub mod shutdown_order;
pub mod source;
pub mod sync;
pub mod usage;
pub mod volume_tag;

use hardware::{DiskOptions, Hardware, is_default};
use hostnet_core::Plan;
pub use hostnet_core::balancer::Report as BalancerReport;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The header by which the cloud tells agents each `IP:PORT` of its members, with commas between them.
pub const MEMBERS_HEADER: &str = "loligo-members";

/// All that a host should have.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct DesiredHostState {
    /// Names this state. The host sends it back, and gets an answer when there is another one.
    pub version: String,
    /// Servers, also those that should go.
    pub servers: Vec<Server>,
    /// Consoles that somebody may open now.
    #[serde(default)]
    #[serde(rename = "screens")]
    pub consoles: Vec<ConsoleAccess>,
    /// The cloud's own cluster; nothing before the cloud has reached it.
    #[serde(default)]
    pub storage: Option<Storage>,
    /// Bridges, rules, leases and routers.
    #[serde(default)]
    pub network: Plan,
    /// The host reports [`AgentReport::processor`] and [`AgentReport::guest_cpus`]. From format level 3 on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reports_cpus: bool,
    /// The host reports [`ObservedServer::crash`]. From format level 5 on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reports_crashes: bool,
    /// The host sends [`UefiReport`]s. From format level 5 on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reports_uefi: bool,
    /// The host sends [`usage::HostLoad`]. From format level 5 on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reports_load: bool,
    /// The devices that servers have claimed, also those that are not in [`DesiredHostState::servers`] now.
    /// With a list, the host reports [`AgentReport::pci_devices`]. From format level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pci_claims: Option<Vec<pci::PciAssignment>>,
    /// The cloud has no other host, not even a fenced one. From format level 5 on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_only_host: bool,
    /// Each stands for a router, or for addresses of routers, that [`DesiredHostState::network`] no longer
    /// has. From format level 5 on.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub router_withdrawals: BTreeSet<u32>,
}

/// The cloud's own cluster. It has the disks that name no other.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Storage {
    pub fsid: String,
    /// Host and port of each monitor, as QEMU wants them.
    pub monitors: Vec<(String, u16)>,
    /// The user that opens disks, without `client.`.
    pub user: String,
    /// The object of this host's [`record`]. From format level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host_record: Option<record::RadosObject>,
    /// The object that names the [`incarnation`] which owns the storage. From format level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner_record: Option<record::RadosObject>,
    /// From format level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<identity::Identity>,
}

/// A server as it should be on its host.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Server {
    /// Its id: a UUID.
    pub id: String,
    /// Its domain's name is made of this: `instance-0000000f`.
    pub number: u32,
    /// Rises with everything that the cloud wants else. The host repeats it in [`ObservedServer`].
    #[serde(rename = "wish")]
    pub revision: u64,
    /// The state that it should have.
    pub power: Power,
    /// Rises when the guest must begin anew.
    pub start: u64,
    /// The last [`Server::start`] that the host has reported. A host that forgot it starts nothing twice.
    pub started: u64,
    /// The guest is not asked first when it has to stop.
    pub hard: bool,
    /// With [`Power::Off`] the host saves the guest's memory to its disk. With [`Power::Paused`] it restores
    /// that memory. Every other start discards it. From format level 2 on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_suspended: bool,
    /// Encrypts that memory. Each suspension has its own key, which the host writes to no disk. From format
    /// level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_key: Option<source::Credential>,
    pub vcpus: u32,
    pub memory_mib: u64,
    /// The rest of the machine.
    #[serde(default, skip_serializing_if = "is_default")]
    pub hardware: Hardware,
    /// Its disks; it starts from the first.
    pub disks: Vec<Disk>,
    /// Its network cards.
    pub ports: Vec<Port>,
    /// Facts for the guest, and for tools that read its description.
    pub guest: Guest,
    /// This host's part in a live migration of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<migration::Migration>,
    /// The last [`TpmReport::state`]. From format level 3 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tpm_state: Option<source::Credential>,
    /// The last [`UefiReport::variables`]. From format level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uefi_variables: Option<source::Credential>,
    /// The guest is not started yet, because others come first, or because its disks may be open elsewhere.
    /// One that runs gets no further disk. From format level 5 on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub awaits_turn: bool,
}

/// A guest's TPM has changed.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct TpmReport {
    pub server: String,
    /// swtpm's file of permanent state, in base64.
    pub state: source::Credential,
}

/// A guest's UEFI variables have changed.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct UefiReport {
    pub server: String,
    /// The firmware's file of variables, compressed by zlib, in base64.
    pub variables: source::Credential,
}

impl Server {
    pub fn size(&self) -> hardware::GuestSize {
        hardware::GuestSize { vcpus: self.vcpus, memory_mib: self.memory_mib }
    }

    /// The sources that its disks name. The host needs their secrets, and can be fenced in their clusters.
    pub fn disk_sources(&self) -> impl Iterator<Item = &source::DiskSource> {
        let copies = self.disks.iter().filter_map(|disk| disk.copy.as_ref()?.source.as_ref());
        self.disks.iter().filter_map(|disk| disk.source.as_ref()).chain(copies)
    }
}

/// A state that a server has, or should have.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "snake_case")]
pub enum Power {
    /// It runs.
    Running,
    /// Its processors stand still.
    Paused,
    /// It does not run.
    Off,
    /// The host has no domain of it.
    Gone,
}

/// A disk of a server.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Disk {
    /// Its id for [`ObservedServer::devices`]: a volume's, or the image's name.
    pub id: String,
    /// Pool and image: `volumes/volume-...`.
    pub image: String,
    /// The host opens the image only if it has the [`volume_tag`] of this volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume_tag: Option<String>,
    /// Without one it is in the cloud's own cluster, and the host's own key opens it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<source::DiskSource>,
    /// Opens the LUKS header with which its image begins. From format level 2 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passphrase: Option<source::Credential>,
    /// It moves to another image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<disk_copy::DiskCopy>,
    /// `vda`, `sda`, `hda`.
    pub target: String,
    /// `virtio`, `scsi`, `sata`, `ide`, `usb`.
    pub bus: String,
    /// It is a CD, which can only be read.
    #[serde(default)]
    pub cdrom: bool,
    /// Boot order, access and limits.
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: DiskOptions,
    /// A volume's id, which the guest can read.
    #[serde(default)]
    pub serial: Option<String>,
    /// The guest shall let go of it.
    #[serde(default)]
    pub leaves: bool,
    /// Its size, if it can grow while the guest runs.
    #[serde(default)]
    pub bytes: Option<u64>,
    /// The user's tag for it.
    #[serde(default)]
    pub tag: Option<String>,
}

/// A network card of a server.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Port {
    pub id: String,
    pub mac: String,
    /// The device of the host that it is plugged into. The host's network makes it.
    pub tap: String,
    /// Largest packet.
    pub mtu: u16,
    pub addresses: Vec<Address>,
    pub network: String,
    /// The guest shall let go of it.
    #[serde(default)]
    pub leaves: bool,
    /// The user's tag for it.
    #[serde(default)]
    pub tag: Option<String>,
}

/// An address that a port has, with what a guest needs to use it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Address {
    pub ip: String,
    /// Length of the subnet's prefix.
    pub prefix: u8,
    /// The default gateway.
    pub gateway: Option<String>,
    /// The guest learns it by DHCP.
    pub dhcp: bool,
    /// Name servers.
    #[serde(default)]
    pub dns: Vec<String>,
    /// The subnet's `host_routes`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<HostRoute>,
    /// How the guest gets an IPv6 address: `slaac`, `dhcpv6-stateless` or `dhcpv6-stateful`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ipv6_mode: Option<String>,
}

/// A route that a subnet gives its guests.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct HostRoute {
    /// The destination's first address.
    pub network: String,
    /// Length of the destination's prefix.
    pub prefix: u8,
    /// The next hop.
    pub gateway: String,
}

/// Facts that a guest may know about itself.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Guest {
    /// The server's name, as its user gave it.
    pub name: String,
    /// The guest's own name.
    pub hostname: String,
    /// The project's id and name.
    pub project: (String, String),
    /// The user's id and name.
    pub user: (String, String),
    /// The name of its size.
    pub flavor: String,
    /// The image that its root disk began as.
    pub image: Option<String>,
    /// When it was made: `2026-01-02 00:00:00`.
    pub created: String,
    pub zone: String,
    /// Its number among those that were made together.
    pub launch_index: u32,
    /// The public key that lets its user in.
    #[serde(default)]
    pub key: Option<Key>,
    /// User data, in base64, as its user sent it.
    #[serde(default)]
    pub user_data: Option<String>,
    #[serde(default)]
    pub metadata: BTreeMap<String, String>,
    /// Its `instance-id` in EC2's form: `i-0000000f`. Without one, that is the server's id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ec2_id: Option<String>,
    /// The id that it shares with the servers that were made together.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reservation: String,
    /// Its first floating address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub floating_ip: Option<String>,
    /// The names of its ports' security groups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub security_groups: Vec<String>,
    /// The password that the guest has posted, encrypted with its user's public key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
}

/// An encrypted password that a guest has posted to its host's metadata service.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct PostedPassword {
    pub server: String,
    /// The body of the guest's request.
    pub password: String,
}

/// A public key.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Key {
    pub name: String,
    /// `ssh` or `x509`.
    pub kind: String,
    pub public: String,
}

/// A console that somebody may open.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct ConsoleAccess {
    pub server: String,
    /// The secret that grants access.
    pub token: String,
    /// Until then (microseconds since 1970).
    pub until: u64,
    /// The token opens the serial port, not VNC.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_serial: bool,
}

/// An agent's report about its host.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct AgentReport {
    /// Absent in a mere heartbeat, and from agents of release adac8ea.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sequence: Option<sequence::Sequence>,
    /// The host itself: at first, and when it has changed.
    #[serde(default)]
    pub host: Option<Facts>,
    /// Servers whose observed state has changed.
    #[serde(default)]
    pub servers: Vec<ObservedServer>,
    /// All ports that the host's network has connected: at first, and when that has changed.
    #[serde(default)]
    pub wired: Option<BTreeSet<String>>,
    /// With [`AgentReport::wired`]: all ports and routers that it could not set up, by their ids, with the
    /// reasons.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub faults: BTreeMap<String, String>,
    /// With [`AgentReport::wired`]: the [`DesiredHostState::router_withdrawals`] that it has carried out.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub router_withdrawals: BTreeSet<u32>,
    /// The CPU models that it can run: at first, and when libvirt has started anew.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub processor: Option<cpu::Processor>,
    /// All devices that it could pass through: at first, and when they have changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pci_devices: Option<Vec<pci::PciDevice>>,
    /// The CPU features of guests that have started, by their servers' ids.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub guest_cpus: BTreeMap<String, BTreeSet<String>>,
    /// The load balancers that have a new report, by their ids.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub balancers: BTreeMap<String, BalancerReport>,
    /// The storage does not answer the renewals of the host's [`record`]. Each report says so while it lasts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_lost_storage: bool,
    /// This is the host's first agent since its boot. Reports say so until one is taken. A cloud below format
    /// level 5 ignores it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_booted: bool,
    /// The stage that the host is ready for, if that is beyond [`Storage::identity`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity_stage: Option<identity::IdentityStage>,
}

/// A host.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    /// The address that other hosts reach it by.
    pub address: String,
    pub vcpus: u32,
    pub memory_mib: u64,
    /// Capacity for disks in GiB: the cluster's.
    pub disk_gib: u64,
    /// `QEMU`.
    pub hypervisor: String,
    /// By libvirt's number: 7002022 is 7.2.22.
    pub version: u64,
    /// The processor, as Nova shows it.
    #[serde(default)]
    pub cpu: Value,
    /// Traits, by their names in placement.
    #[serde(default)]
    pub traits: Vec<String>,
    /// Where browsers find its consoles: `http://10.0.0.1:6080`.
    #[serde(default)]
    #[serde(rename = "screens")]
    pub console_url: Option<String>,
    /// Its bridges to physical networks, by the names of these.
    #[serde(default)]
    pub bridges: BTreeMap<String, String>,
    /// Without it the host takes no part in live migrations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<migration::Endpoint>,
    /// The features that guests may use here. A guest moves live only to a host that has all of its own.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub cpu_features: BTreeSet<String>,
}

/// A server as it is on its host.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct ObservedServer {
    pub id: String,
    /// The last [`Server::revision`] that the host knew when it looked.
    #[serde(rename = "wish")]
    pub revision: u64,
    /// [`Server::power`] and [`Server::start`] of this revision are reached. Devices may still be on their
    /// way.
    pub done: bool,
    pub power: Power,
    /// The last start that was carried out.
    pub started: u64,
    /// The guest ended by itself, and the host leaves it so.
    #[serde(default)]
    pub ended: bool,
    /// Ids of the volumes and ports that are plugged in.
    #[serde(default)]
    pub devices: Vec<String>,
    /// The reason why something is not true yet.
    #[serde(default)]
    #[serde(rename = "trouble")]
    pub last_error: Option<String>,
    /// So often it was tried in vain.
    #[serde(default)]
    pub tries: u32,
    /// How far the host is with [`Server::migration`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<migration::Report>,
    /// How far the host is with each [`Disk::copy`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copies: Vec<disk_copy::Report>,
    /// The guest's last crash on this host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash: Option<crash::Crash>,
}

impl ObservedServer {
    /// The report of a simulated host, on which the desired state is reached at once.
    pub fn as_desired(s: &Server) -> ObservedServer {
        let disks = s.disks.iter().filter(|d| !d.leaves && !d.options.is_empty).map(|d| &d.id);
        let devices = disks.chain(s.ports.iter().filter(|p| !p.leaves).map(|p| &p.id));
        ObservedServer {
            id: s.id.clone(),
            revision: s.revision,
            done: true,
            power: s.power,
            started: s.start,
            ended: false,
            devices: devices.cloned().collect(),
            last_error: None,
            tries: 0,
            migration: None,
            copies: Vec::new(),
            crash: None,
        }
    }
}

/// A question that only the host can answer.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Question {
    pub id: u64,
    pub server: String,
    /// Its subject.
    pub about: QuestionKind,
}

/// The subject of a [`Question`].
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum QuestionKind {
    /// The last lines that the guest wrote to its console; all of them without a number.
    Console(Option<u32>),
    /// The output of `uptime` on the host. The question names no server. From format level 2.
    Uptime,
    /// The guest's [`diagnostics::Counters`].
    Diagnostics,
    /// The guest's agent gives this user this password. From format level 2 on.
    SetPassword(String, source::Credential),
    /// The guest gets a non-maskable interrupt. From format level 2 on.
    CrashDump,
    /// The guest's agent freezes its file systems, for [`FREEZE_MAX`] at most. From format level 3 on.
    Freeze,
    /// It thaws them. Both are answered with their number.
    Thaw,
    /// The [`usage::Point`]s of so many seconds. From format level 3 on.
    Usage(u32),
    /// The same of the host itself. The question names no server. From format level 5 on.
    HostUsage(u32),
}

/// A host thaws a guest by itself after so long.
pub const FREEZE_MAX: std::time::Duration = std::time::Duration::from_secs(30);

/// The answer to a [`Question`].
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The question's number.
    pub id: u64,
    /// The answer, or the reason why there is none.
    #[serde(rename = "said")]
    pub result: Result<Value, String>,
}
