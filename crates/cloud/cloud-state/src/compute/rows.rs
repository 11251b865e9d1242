//! The tables of compute, and the records that are too small for a file of their own.

use super::disks::FileSystem;
use super::fence::{CephAddresses, Fence, Hold};
use super::host::{Host, Leftover, Stamp};
use super::host_fault::{HostFault, HostFaultKind};
use super::server::{Server, ServersBy, Size};
use crate::identity::Grantor;
use crate::index::{Entries, IndexKey};
use crate::owned::{Target, owned};
use crate::table::{Migration, Row};
use crate::timestamp::Timestamp;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

crate::table::tables! {
    /// The tables of compute.
    Tables {
        /// Sizes of servers.
        flavors: Flavor,
        /// Public keys of users.
        keys: KeyPair,
        /// Limits that somebody has set.
        quotas: Quota,
        /// Hosts that belong together.
        aggregates: Aggregate,
        /// Servers that want to be together, or apart.
        groups: Group,
        hosts: Host,
        /// Their processors.
        host_cpus: super::cpu::HostCpu,
        /// Their PCI devices.
        pci_inventories: super::pci::PciInventory,
        /// Those of the devices that servers may get.
        pci_offers: super::pci::PciOffer,
        /// The CPU model that the operator has chosen.
        cloud_cpu: super::cpu::CloudCpu,
        /// How often something changed for a host.
        stamps: Stamp,
        /// Domains that hosts still have to remove.
        leftovers: Leftover,
        /// From where hosts reach Ceph.
        ceph_addresses: CephAddresses,
        /// Under which names their guests do.
        ceph_identities: super::fence::CephIdentity,
        /// Hosts that are silent, or have lost the storage.
        host_faults: HostFault,
        /// Hosts that are fenced, or about to be.
        fences: Fence,
        /// Evacuated servers that wait for a fence.
        holds: Hold,
        /// Servers, also some that are deleted.
        servers: Server,
        /// What their guests were given, and have posted.
        guests: GuestRecord,
        /// How they have last crashed.
        crashes: super::crash::LastCrash,
        /// Those that start one after another.
        ordered_starts: super::ordered_start::OrderedStart,
        /// Those that may run elsewhere.
        unchecked: super::unchecked::UncheckedServer,
        /// What their TPMs keep.
        tpms: TpmState,
        /// What their firmware keeps.
        uefi_variables: UefiVariables,
        /// What their snapshots keep of both.
        snapshot_guest_states: super::snapshot_guest_state::SnapshotGuestState,
        /// What opens the memory of suspended ones.
        memory_keys: MemoryKey,
        /// Records of all services whose import is not committed.
        imported: super::imported::Imported,
        /// Their history.
        actions: Action,
        /// Their moves.
        migrations: super::migration::Migration,
        /// The settings of rebalancing.
        rebalance: super::rebalancing::RebalanceSettings,
        /// Servers that scheduler hints have placed.
        hinted_servers: super::rebalancing::HintedServer,
        /// Tokens of consoles.
        consoles: ConsoleToken,
        /// The last of each kind of number.
        numbers: Number,
        tls: super::tls::TlsSettings,
        other_cas: super::tls::OtherCas,
        acme_certificates: super::tls::AcmeCertificate,
    }
}

impl Tables {
    pub fn host_fault(&self, host: &str) -> Option<HostFaultKind> {
        self.host_faults.get(host).map(|fault| fault.kind)
    }

    /// A fault that goes on keeps its beginning.
    pub fn set_host_fault(&mut self, host: &str, kind: HostFaultKind, now: Timestamp) {
        if self.host_fault(host) != Some(kind) {
            self.host_faults.put(HostFault { host: host.to_owned(), kind, since: now });
        }
    }

    /// Stores a server, and lets its hosts know if it is their business.
    pub fn save(&mut self, server: Server) {
        self.follow_pci_needs(&server);

        let old = self.servers.get(&server.id);
        if old == Some(&server) {
            return;
        }

        let mut hosts: Vec<String> = server.hosts().cloned().collect();
        match old {
            Some(old) if server.differs_for_host(old) => hosts.extend(old.hosts().cloned()),
            Some(_) => hosts.clear(),
            None => {}
        }

        let was_suspended = old.is_some_and(|old| old.desired.is_suspended);
        if was_suspended && (!server.desired.is_suspended || server.ended.is_some()) {
            self.memory_keys.remove(&server.id);
        }

        hosts.sort();
        hosts.dedup();
        hosts.iter().for_each(|h| self.touch(h));
        self.servers.put(server);
    }

    /// A copy of a server's guest record, or a new one that changes nothing for the guest.
    pub fn guest_record(&self, server: &str) -> GuestRecord {
        let stored = self.guests.get(server).cloned();
        stored.unwrap_or_else(|| GuestRecord { server: server.to_owned(), ..GuestRecord::default() })
    }

    /// True while a server's disk is still to be made of this image.
    pub fn wants_image(&self, image: &str) -> bool {
        self.servers.totals(ServersBy::SourceImage(image)).count > 0
    }

    /// True while the disk of which this image shall be made is not ready for that.
    pub fn delays_image(&self, image: &str) -> bool {
        self.servers.totals(ServersBy::LaterImage(image)).count > 0
    }

    /// True while a guest that has this volume is being frozen for an image.
    pub fn is_freezing(&self, volume: &str) -> bool {
        self.servers.by(ServersBy::Volume(volume)).any(|server| match server.step() {
            Some(super::Step::FrozenImage(step)) => step.stage == crate::volume::SnapshotStage::Freeze,
            _ => false,
        })
    }

    /// True if a server that is being shelved waits for this image of its disk.
    pub fn is_shelving_to(&self, image: &str) -> bool {
        let mut tasks = self.servers.by(ServersBy::NewImage(image)).filter_map(|server| server.task.as_ref());
        tasks.any(|task| task.then == Some(super::VmState::ShelvedOffloaded))
    }

    /// Something has changed for a host.
    pub fn touch(&mut self, host: &str) {
        let count = self.stamps.get(host).map_or(0, |s| s.count) + 1;
        self.stamps.put(Stamp { host: host.to_owned(), count });
    }

    /// The next number of a kind. The first is 1.
    pub fn number(&mut self, of: &str) -> u32 {
        let last = self.numbers.get(of).map_or(0, |n| n.last) + 1;
        self.numbers.put(Number { of: of.to_owned(), last });
        last
    }
}

/// A size that servers can have.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Flavor {
    pub id: String,
    pub name: String,
    pub description: Option<String>,
    pub vcpus: u32,
    pub ram_mib: u64,
    pub disk_gib: u64,
    pub ephemeral_gib: u64,
    pub swap_mib: u64,
    pub rxtx_factor: f64,
    pub is_public: bool,
    pub specs: BTreeMap<String, String>,
    /// Projects that may take it although it is not public.
    pub projects: Vec<String>,
    pub created: Timestamp,
}

impl Flavor {
    pub fn size(&self) -> Size {
        Size {
            flavor: self.id.clone(),
            name: self.name.clone(),
            vcpus: self.vcpus,
            ram_mib: self.ram_mib,
            disk_gib: self.disk_gib,
            ephemeral_gib: self.ephemeral_gib,
            swap_mib: self.swap_mib,
            specs: self.specs.clone(),
            pci: BTreeMap::new(),
        }
    }
}

impl Row for Flavor {
    const PREFIX: &'static str = "compute/flavor/";

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Flavor>) {
        entries.add(FlavorsBy::Name(&self.name));
    }
}

/// The indexes of [`Flavor`].
#[derive(Hash)]
pub enum FlavorsBy<'a> {
    Name(&'a str),
}

impl IndexKey<Flavor> for FlavorsBy<'_> {}

owned! {
    /// A user's public key.
    #[derive(Serialize, Deserialize, Debug)]
    pub struct KeyPair {
        pub user: String,
        pub name: String,
        pub kind: String,
        pub public: String,
        pub fingerprint: String,
        pub number: u32,
        pub created: Timestamp,
    }

    fn target(&self) -> Target {
        Target::user(&self.user)
    }
}

impl KeyPair {
    pub fn key_of(user: &str, name: &str) -> String {
        format!("{user}/{name}")
    }
}

impl Row for KeyPair {
    const PREFIX: &'static str = "compute/key/";

    fn key(&self) -> String {
        KeyPair::key_of(&self.user, &self.name)
    }
}

/// Limits for a project, for one of its users, or for all (`default`).
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Quota {
    pub of: String,
    pub limits: BTreeMap<String, i64>,
}

impl Row for Quota {
    const PREFIX: &'static str = "compute/quota/";

    fn key(&self) -> String {
        self.of.clone()
    }
}

/// Hosts that belong together. One with `availability_zone` in its metadata is a zone.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Aggregate {
    pub number: u32,
    pub uuid: String,
    pub name: String,
    pub hosts: Vec<String>,
    pub metadata: BTreeMap<String, String>,
    pub created: Timestamp,
    pub updated: Option<Timestamp>,
}

impl Aggregate {
    pub fn zone(&self) -> Option<&str> {
        self.metadata.get("availability_zone").map(String::as_str)
    }
}

impl Row for Aggregate {
    const PREFIX: &'static str = "compute/aggregate/";

    fn key(&self) -> String {
        format!("{:010}", self.number)
    }

    fn index(&self, entries: &mut Entries<Aggregate>) {
        entries.extend(self.hosts.iter().map(|h| AggregatesBy::Host(h)));
    }
}

/// The indexes of [`Aggregate`].
#[derive(Hash)]
pub enum AggregatesBy<'a> {
    Host(&'a str),
}

impl IndexKey<Aggregate> for AggregatesBy<'_> {}

owned! {
    /// Servers that want to be together, or apart.
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Group {
        pub id: String,
        pub name: String,
        pub policy: String,
        /// `max_server_per_host`.
        pub most: Option<u32>,
        pub project: String,
        pub user: String,
        pub created: Timestamp,
    }

    fn target(&self) -> Target {
        Target::project(&self.project)
    }
}

impl Row for Group {
    const PREFIX: &'static str = "compute/group/";

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Group>) {
        entries.add(GroupsBy::Project(&self.project));
    }
}

/// The indexes of [`Group`].
#[derive(Hash)]
pub enum GroupsBy<'a> {
    Project(&'a str),
}

impl IndexKey<Group> for GroupsBy<'_> {}

/// What a server's guest was given, and has posted.
/// A server that was made at format level 1 may have none.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct GuestRecord {
    pub server: String,
    /// Its EC2 `instance-id`. A guest that first booted without one goes on seeing the server's id: another
    /// value would make cloud-init set the guest up anew.
    pub ec2_id: Option<String>,
    /// Its image, as it was when the root disk was made of it.
    pub image: Option<ImageProperties>,
    /// `guest_format` of its ephemeral disks, by their names.
    pub guest_formats: BTreeMap<String, FileSystem>,
    /// What the guest has posted to the metadata service.
    pub password: Option<String>,
    /// The image that its shelving has made.
    pub shelved_image: Option<String>,
    /// The CPU features that the guest has got at its last start, with spaces between them: as a set they
    /// would take several times the memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_features: Option<String>,
}

impl Row for GuestRecord {
    const PREFIX: &'static str = "compute/guest/";
    const SINCE: CloudLevel = CloudLevel::V2;
    const MIGRATIONS: &'static [Migration] = &[Migration {
        level: CloudLevel::V3,
        up: |_| {},
        down: |guest| drop(guest.as_object_mut().and_then(|fields| fields.shift_remove("cpu_features"))),
    }];

    fn key(&self) -> String {
        self.server.clone()
    }
}

/// The permanent state of a server's TPM, as its host has last reported it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct TpmState {
    pub server: String,
    /// swtpm's file, in base64.
    pub state: host_state::source::Credential,
}

impl Row for TpmState {
    const PREFIX: &'static str = "compute/tpm/";
    const SINCE: CloudLevel = CloudLevel::V3;

    fn key(&self) -> String {
        self.server.clone()
    }
}

/// A server's UEFI variables, as its host has last reported them.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct UefiVariables {
    pub server: String,
    /// As [`host_state::UefiReport::variables`].
    pub variables: host_state::source::Credential,
}

impl Row for UefiVariables {
    const PREFIX: &'static str = "compute/uefi/";
    const SINCE: CloudLevel = CloudLevel::V5;

    fn key(&self) -> String {
        self.server.clone()
    }
}

/// The key of a server's saved memory. It ends with the suspension.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct MemoryKey {
    pub server: String,
    /// As [`host_state::Server::memory_key`].
    pub secret: host_state::source::Credential,
}

impl Row for MemoryKey {
    const PREFIX: &'static str = "compute/memory-key/";
    const SINCE: CloudLevel = CloudLevel::V5;

    fn key(&self) -> String {
        self.server.clone()
    }
}

/// What an image of a server inherits from the image that the server was made of.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct ImageProperties {
    pub min_disk_gib: u64,
    pub min_ram_mib: u64,
    pub properties: BTreeMap<String, String>,
}

/// Something that was done to a server.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Action {
    pub server: String,
    pub request: String,
    pub action: String,
    pub user: String,
    pub project: String,
    pub begun: Timestamp,
    pub ended: Option<Timestamp>,
    /// The reason why it failed.
    pub failed: Option<String>,
    pub host: Option<String>,
}

impl Row for Action {
    const PREFIX: &'static str = "compute/action/";

    fn key(&self) -> String {
        format!("{}/{:020}/{}", self.server, self.begun.as_micros(), self.request)
    }
}

/// The right to open a server's console, for a while.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct ConsoleToken {
    pub token: String,
    pub server: String,
    pub host: String,
    pub kind: String,
    pub until: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grantor: Option<Grantor>,
}

impl Row for ConsoleToken {
    const PREFIX: &'static str = "compute/screen/";
    const MIGRATIONS: &'static [Migration] = &[Grantor::MIGRATION];

    fn key(&self) -> String {
        self.token.clone()
    }

    fn index(&self, entries: &mut Entries<ConsoleToken>) {
        entries.add(ConsolesBy::Host(&self.host));
        entries.add(ConsolesBy::Server(&self.server));
        entries.add(ConsolesBy::Expiry).rank(self.until.as_micros());
    }
}

/// The indexes of [`ConsoleToken`].
#[derive(Hash)]
pub enum ConsolesBy<'a> {
    Host(&'a str),
    Server(&'a str),
    /// All, ranked by their end.
    Expiry,
}

impl IndexKey<ConsoleToken> for ConsolesBy<'_> {}

/// The last number that was given out.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Number {
    pub of: String,
    pub last: u32,
}

impl Row for Number {
    const PREFIX: &'static str = "compute/number/";

    fn key(&self) -> String {
        self.of.clone()
    }
}
