//! [`Spec`]: the file of `deploy apply`, in TOML. `docs/operate/deploying.md` explains it.
//!
//! The comments of the fields, here and in the types of the tables, become `docs/reference/cluster-toml.md`.

use crate::backends::{self, Backends};
use crate::cpu::{self, CpuChoice};
use crate::disks::{Disks, Item};
use crate::erasure::ErasureCode;
use crate::initial::{Initial, PUBLIC};
use crate::nfs::{self, Nfs};
use crate::overlaps;
use crate::s3::S3;
use crate::target::Target;
use crate::text;
use crate::vlans::VlanRanges;
use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use host_state::cpu::BadCpuChoice;
use host_state::ratio::Ratio;
use ipnet::IpNet;
use serde::{Deserialize, Deserializer};
use std::collections::{BTreeMap, BTreeSet};
use steward_core::{Damping, Described, Fields, Schedule, Table};

/// The folder in which the package has loligo's librados and librbd.
pub const CLIENT_LIB: &str = "/usr/lib/loligo";
/// The folder into which a compute host with consoles unpacks Debian's `novnc`.
pub const NOVNC: &str = "/var/lib/loligo/novnc";

/// A host's work beside its OSDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The host runs a monitor. At least one host needs this role.
    Mon,
    /// The host gets the administrator's key, so that `ceph`, `rados` and `rbd` work there.
    Admin,
    /// The host runs a metadata server of the file system.
    Mds,
    /// The host runs an iSCSI gateway.
    Iscsi,
    /// The host serves the file systems by NFS, or stands by for the host that does.
    Nfs,
    /// The host runs an S3 gateway.
    S3,
    /// The host is a member of the cloud, and serves its API. At most 7 hosts can have this role.
    Cloud,
    /// The host runs the cloud's servers, which are virtual machines.
    Compute,
}

/// The way in which a compute host runs its guests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Hypervisor {
    /// Guests run by KVM.
    #[default]
    Kvm,
    /// Guests are emulated, for a host without KVM.
    Qemu,
    /// No guest runs. This is for tests of the cloud.
    Fake,
}

/// `[hosts.NAME]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HostSpec {
    /// The destination for ssh, such as `ops@10.77.0.3`. [default: the host's name]
    pub ssh: Option<String>,
    /// The address at which its monitor, its gateways and its cloud services listen, if the host has several.
    pub address: Option<IpAddr>,
    /// The daemons that it runs beside its OSDs.
    pub roles: BTreeSet<Role>,
    /// Its disks. Each item is `"DATA"` or `"DATA:JOURNAL"`. For encryption, an index on flash, or several
    /// OSDs on a disk, it is a table. See `docs/operate/deploying.md#disks`.
    #[serde(deserialize_with = "disks")]
    pub osds: Vec<Disks>,
    /// How a compute host runs its guests.
    pub hypervisor: Hypervisor,
    /// Whether its guests load loligo's librbd in place of Ceph's. Without this key, a host keeps what it
    /// has. See `docs/operate/deploying.md#the-client-libraries`. [default: `true` for a new cloud]
    pub client_lib: Option<bool>,
    /// The address for VXLAN tunnels between compute hosts. [default: the address by which it reaches the
    /// cloud]
    pub tunnel_address: Option<IpAddr>,
    /// The bridge that leads to each physical network, as in `{ public = "br-public" }`. If a network carries
    /// only VLANs, a network card or a bond will do.
    pub bridges: BTreeMap<String, String>,
    /// Where a compute host serves consoles. [default: the host's address, with port 6080]
    pub console_address: Option<SocketAddr>,
    /// The MiB of memory that servers may not use. See `docs/operate/sizing.md#compute-hosts`. [default: what
    /// the host's daemons need]
    pub reserved_host_memory_mb: Option<u64>,
    /// The processors that servers may not use. [default: what the host's daemons need]
    pub reserved_host_cpus: Option<u32>,
    /// The vCPUs that the host offers for each processor that is not reserved. Removing the key leaves the
    /// ratio as it is. [default: 4]
    pub cpu_allocation_ratio: Option<Ratio>,
    /// The same for memory. See `docs/cloud/memory.md`. [default: 1]
    pub ram_allocation_ratio: Option<Ratio>,
}

impl HostSpec {
    /// True for a compute host with a real hypervisor.
    pub fn runs_guests(&self) -> bool {
        self.roles.contains(&Role::Compute) && self.hypervisor != Hypervisor::Fake
    }
}

fn disks<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Disks>, D::Error> {
    Ok(Vec::<Item>::deserialize(from)?.into_iter().map(|item| item.0).collect())
}

/// The whole file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Spec {
    #[serde(skip)]
    pub text: String,
    /// The network of monitors and clients. It is optional if the host names resolve.
    pub public_network: Option<IpNet>,
    /// The network between OSDs. A host with OSDs needs an address in both networks.
    pub cluster_network: Option<IpNet>,
    /// `false` creates the cloud without TLS. The key does not switch an existing cloud; see
    /// `docs/operate/tls.md`. [default: `true` for a new cloud]
    pub tls: Option<bool>,
    /// A free address in the subnet of the cloud nodes. This virtual IP moves to the node that leads. See
    /// `docs/cloud/high-availability.md#one-address`.
    pub cloud_address: Option<Ipv4Addr>,
    /// Whether compute hosts serve their guests' consoles. See `docs/operate/deploying.md#consoles`.
    /// [default: `true` if the cloud has TLS]
    pub consoles: Option<bool>,
    /// `host-model` or `custom`, as in Nova. Without this key and the next two, the guests' CPU model stays
    /// as it is. See `docs/cloud/migration.md#cpu-models`.
    cpu_mode: Option<String>,
    /// libvirt's names of CPU models, with commas or as a list. A host takes the first that it can run.
    #[serde(default, deserialize_with = "cpu::names")]
    cpu_models: Option<String>,
    /// CPU features to turn on or off, such as `+pcid,-mpx`, with commas or as a list.
    #[serde(default, deserialize_with = "cpu::names")]
    cpu_model_extra_flags: Option<String>,
    /// Whether the monitors' hosts serve the storage's web page. The cloud's Operator tab has the same pages.
    /// See `docs/operate/web-page.md#without-a-cloud`. [default: `true` in a cluster without a cloud]
    pub dashboard: Option<bool>,
    /// The port of that web page. [default: 8443]
    pub dashboard_port: Option<std::num::NonZeroU16>,
    /// `false` withholds the Ceph key by which the cloud's Operator tab changes the storage. See
    /// `docs/operate/web-page.md#keep-the-cloud-from-changing-the-cluster`. [default: `true`]
    pub manage_from_cloud: Option<bool>,
    /// The pools whose images the iSCSI gateways may open. The role `iscsi` requires this key.
    #[serde(default)]
    pub iscsi_pools: BTreeSet<String>,
    /// A free address in the subnet of the iSCSI gateways. This virtual IP moves to a gateway that works. See
    /// `docs/storage/iscsi.md#with-deploy`.
    pub iscsi_address: Option<Ipv4Addr>,
    /// The settings of NFS.
    pub nfs: Option<Nfs>,
    /// The settings of the S3 gateways.
    pub s3: Option<S3>,
    /// The pools whose new images keep their data in an erasure coded pool. NAME is the pool's.
    #[serde(default)]
    pub erasure_codes: BTreeMap<String, ErasureCode>,
    /// The cloud's first flavors, images and networks.
    #[serde(default)]
    pub initial: Initial,
    /// More pools or clusters for volumes. Each `[backends.NAME]` takes Cinder's options, such as `rbd_pool`.
    /// Without this table the cloud's backends stay as they are. See `docs/cloud/volumes.md#add-a-backend`.
    #[serde(default, deserialize_with = "backends::read")]
    pub backends: Option<Backends>,
    /// Publishes the names of floating IPs in OpenStack's DNS service.
    pub designate: Option<crate::designate::Designate>,
    /// Single sign-on by OpenID Connect.
    pub openid: Option<crate::openid::OpenId>,
    /// LDAP or Active Directory. Each `[ldap.DOMAIN]` takes Keystone's options, such as `url`. A domain whose
    /// table is taken out keeps its directory. See `docs/cloud/directory.md`.
    #[serde(default, deserialize_with = "crate::directories::read")]
    pub ldap: crate::directories::Directories,
    /// The HTTP proxy for S3 stores, webhooks, single sign-on, and the keys of S3's web identities.
    pub proxy: Option<crate::proxy::Proxy>,
    /// The VLAN ids for projects' networks, by physical network, as in `office = [[100, 199]]`. Without this
    /// table the cloud's ranges stay as they are. See `docs/cloud/networks.md#vlan-networks`.
    pub vlan_ranges: Option<VlanRanges>,
    /// Certificates from Let's Encrypt, or from another CA with ACME.
    acme: Option<Fields>,
    /// Where alerts are sent.
    #[serde(default)]
    notify: Table,
    /// Where backups are kept. `verify = false` in a store's table switches its default verification off. See
    /// `docs/operate/backup.md#verification`.
    #[serde(default)]
    stores: Table,
    /// Backups, snapshots and their maintenance at set times.
    #[serde(default)]
    schedules: BTreeMap<String, Schedule>,
    /// How long a problem must last before an alert is sent.
    damping: Option<Damping>,
    /// What alerts call the cluster. [default: the name of its first monitor]
    name: Option<String>,
    /// Whether the mirror daemon runs beside each monitor. See `docs/storage/mirroring.md`.
    #[serde(default)]
    pub mirroring: bool,
    /// `STORE` or `STORE:BACKUP`: the backup from which a cloud that does not exist yet is restored. See
    /// `docs/operate/backup.md`.
    pub restore_from: Option<String>,
    /// All hosts. NAME is what `hostname -s` prints on the host.
    pub hosts: BTreeMap<String, HostSpec>,
}

impl Spec {
    /// Reads and checks a file, in any encoding that editors on Windows give it.
    pub fn read(bytes: &[u8]) -> Result<Spec, String> {
        Spec::parse(&text::decode(bytes)?)
    }

    /// What it wants of the steward, but for the gateways to watch.
    pub fn steward(&self) -> Described {
        let notify = self.notify.clone();
        let stores = self.stores.clone();
        let schedules = self.schedules.clone();
        let name = self.name.clone();

        let mut acme = self.acme.clone();
        if let Some(acme) = acme.as_mut().filter(|acme| acme.contains_key("console_domain")) {
            let hosts = self.hosts.iter().filter(|(_, host)| host.runs_guests());
            acme.entry("console_hosts").or_insert(hosts.map(|(name, _)| name.as_str()).collect());
        }

        Described { name, notify, stores, schedules, acme, damping: self.damping, gateways: BTreeMap::new() }
            .with_defaults()
    }

    /// The files that the operator must put into the working folder. `apply` makes the others.
    pub fn needed_files(&self) -> BTreeSet<String> {
        let mut steward = self.steward();
        let key_files = steward.key_files();
        let mut needed: BTreeSet<String> = steward.files().into_iter().collect();
        needed.retain(|file| !key_files.contains(file));

        // A new key would open no backup.
        let source = self.restore_from.as_deref().and_then(|from| from.split(':').next());
        steward.stores.retain(|name, _| source == Some(name.as_str()));
        needed.extend(steward.key_files());

        needed.extend(self.openid.iter().flat_map(|openid| openid.files()));
        needed.extend(self.ldap.files());
        needed.extend(self.proxy.iter().filter_map(|proxy| proxy.password_file.clone()));
        needed.extend(self.backends.iter().flat_map(Backends::files_of_other_clusters));
        needed
    }

    fn check_steward(&self) -> Result<(), String> {
        match self.restore_from.as_deref().and_then(|from| from.split(':').next()) {
            Some(store) if !self.stores.contains_key(store) => {
                Err(format!("restore_from needs [stores.{store}]"))
            }
            Some(_) if self.with(Role::Cloud).next().is_none() => Err(
                "restore_from restores a cloud, and no host has that role. For storage alone, apply without \
                 it, and then run `loligo backup restore-all`"
                    .into(),
            ),
            _ => self.steward().check(),
        }
    }

    /// Reads and checks a file's text. An unknown key is an error: a typing slip must not remove a disk.
    pub fn parse(text: &str) -> Result<Spec, String> {
        let mut spec: Spec = toml::from_str(text).map_err(|e| {
            let hint = e.span().and_then(|span| text::look_alike(text, span.start));
            format!("{e}{}", hint.unwrap_or_default())
        })?;
        spec.text = text.to_owned();

        spec.targets()?;
        spec.check_addresses()?;
        spec.check_tunnel_addresses()?;
        spec.check_steward()?;
        crate::acme::check(&spec)?;

        let is_plain = |n: &String| n.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        let mut bridges = spec.hosts.values().flat_map(|h| &h.bridges);
        let is_name = |name: &String| !name.is_empty() && !name.starts_with('-') && is_plain(name);
        if let Some(bad) = bridges.find(|(net, bridge)| !is_name(net) || !is_name(bridge)) {
            return Err(format!("{bad:?} are no names of a network and a bridge"));
        }

        if let Some(bad) = spec.iscsi_pools.iter().find(|pool| pool.is_empty() || !is_plain(pool)) {
            return Err(format!("{bad:?} in iscsi_pools is no name of a pool"));
        }
        if spec.iscsi_pools.is_empty() != spec.with(Role::Iscsi).next().is_none() {
            return Err("the role \"iscsi\" and iscsi_pools, the pools of its images, need each other".into());
        }
        spec.check_iscsi_address()?;

        for (name, host) in &spec.hosts {
            overlaps::check(&host.osds).map_err(|why| format!("hosts.{name}.osds: {why}"))?;
        }

        let osds = |host: &HostSpec| host.osds.iter().map(|disks| disks.osds_per_device as usize).sum();
        let osds: Vec<usize> = spec.hosts.values().map(osds).filter(|count| *count > 0).collect();
        for (pool, code) in &spec.erasure_codes {
            if let Some(bad) = code.device_class.iter().chain([pool]).find(|name| !is_name(name)) {
                return Err(format!("{bad:?} in erasure_codes is no name"));
            }
            code.check(osds.len(), osds.iter().sum())
                .map_err(|why| format!("erasure_codes.{pool}: {why}"))?;
        }

        nfs::check(spec.nfs.as_ref(), spec.with(Role::Nfs).count(), spec.cloud_address)?;
        spec.s3.iter().try_for_each(|s3| s3.check(spec.with(Role::S3).count()))?;
        spec.initial.check()?;
        spec.designate.iter().try_for_each(|designate| designate.section().map(drop))?;
        spec.openid.iter().try_for_each(|openid| openid.check())?;
        spec.proxy.iter().try_for_each(|proxy| proxy.check())?;
        spec.vlan_ranges.iter().try_for_each(|ranges| ranges.check(&spec))?;
        if spec.cpu().map_err(|e| e.to_string())?.is_some() && spec.with(Role::Compute).next().is_none() {
            return Err("a CPU model needs a host with the role \"compute\"".into());
        }

        spec.hosts.iter().try_for_each(|(name, host)| spec.check_guests(name, host))?;
        match [Role::Mon, Role::Cloud, Role::Compute].map(|role| spec.with(role).count()) {
            [0, _, _] => Err("no host has the role \"mon\"".into()),
            [_, (8..), _] => Err("at most 7 hosts can have the role \"cloud\"".into()),
            [_, 0, _] if spec.cloud_address.is_some() => {
                Err("cloud_address needs a host with the role \"cloud\"".into())
            }
            [_, 0, (1..)] => Err("compute hosts need a host with the role \"cloud\"".into()),
            [_, 0, _] if spec.designate.is_some() => {
                Err("designate needs a host with the role \"cloud\"".into())
            }
            [_, 0, _] if spec.tls.is_some() => Err("tls needs a host with the role \"cloud\"".into()),
            [_, 0, _] if spec.openid.is_some() => Err("openid needs a host with the role \"cloud\"".into()),
            [_, 0, _] if !spec.ldap.0.is_empty() => Err("ldap needs a host with the role \"cloud\"".into()),
            [_, 0, _] if spec.manage_from_cloud.is_some() => {
                Err("manage_from_cloud needs a host with the role \"cloud\"".into())
            }
            [_, 0, _] if spec.backends.is_some() => {
                Err("backends need a host with the role \"cloud\"".into())
            }
            [_, 0, _] if spec.vlan_ranges.is_some() => {
                Err("vlan_ranges needs a host with the role \"cloud\"".into())
            }
            [_, 0, _] if !spec.initial.resources().is_empty() => {
                Err("initial needs a host with the role \"cloud\"".into())
            }
            _ if spec.consoles == Some(true) && !spec.hosts.values().any(HostSpec::runs_guests) => {
                Err("consoles needs a host that runs guests".into())
            }
            _ => Ok(spec),
        }
    }

    fn check_iscsi_address(&self) -> Result<(), String> {
        let Some(ip) = self.iscsi_address else { return Ok(()) };
        if self.with(Role::Iscsi).next().is_none() {
            return Err("iscsi_address needs a host with the role \"iscsi\"".into());
        }
        if ip.is_loopback() || ip.is_unspecified() || ip.is_multicast() || ip.is_broadcast() {
            return Err(format!("iscsi_address {ip} is no address that initiators can reach"));
        }

        // The gateways listen in the public network.
        if let Some(IpNet::V4(network)) = self.public_network
            && (ip <= network.network() || network.broadcast() <= ip)
        {
            return Err(format!("iscsi_address {ip} is not a host address in public_network {network}"));
        }

        let of_nfs = self.nfs.as_ref().and_then(|nfs| nfs.address);
        let is_a_hosts = self.hosts.values().any(|host| host.address == Some(ip.into()));
        if is_a_hosts || [self.cloud_address, of_nfs].contains(&Some(ip)) {
            return Err(format!("iscsi_address {ip} is not free: a host, the cloud or NFS has it"));
        }

        Ok(())
    }

    /// Refuses a second host that listens at the address of a monitor or a cloud node. Gateways may share an
    /// anycast address, and the other roles can do without theirs.
    fn check_addresses(&self) -> Result<(), String> {
        let has_any = |host: &HostSpec, roles: &[Role]| roles.iter().any(|role| host.roles.contains(role));
        let needs_its_own = |host: &HostSpec| has_any(host, &[Role::Mon, Role::Cloud]);
        let is_gateway = |host: &HostSpec| has_any(host, &[Role::S3, Role::Iscsi, Role::Nfs]);

        let mut seen = BTreeMap::new();
        for (name, host) in self.hosts.iter().filter(|(_, host)| needs_its_own(host) || is_gateway(host)) {
            if let Some(address) = host.address
                && let Some((other_name, other)) = seen.insert(address, (name, host))
                && (needs_its_own(host) || needs_its_own(other))
            {
                return Err(format!("the hosts {other_name} and {name} have the same address {address}"));
            }
        }
        Ok(())
    }

    fn check_tunnel_addresses(&self) -> Result<(), String> {
        let mut seen = BTreeMap::new();
        for (name, host) in &self.hosts {
            if let Some(address) = host.tunnel_address
                && let Some(other) = seen.insert(address, name)
            {
                return Err(format!("the hosts {other} and {name} have the same tunnel_address {address}"));
            }
        }
        Ok(())
    }

    /// The CPU model of the cloud's guests, if the file chooses one.
    pub fn cpu(&self) -> Result<Option<CpuChoice>, BadCpuChoice> {
        let values = [&self.cpu_mode, &self.cpu_models, &self.cpu_model_extra_flags].map(Option::as_deref);
        let is_set = values.iter().any(Option::is_some);
        is_set.then(|| CpuChoice::parse(values.map(Option::unwrap_or_default))).transpose()
    }

    /// Checks the keys of a host that concern its guests.
    fn check_guests(&self, name: &str, host: &HostSpec) -> Result<(), String> {
        let keys = [
            ("client_lib", host.client_lib == Some(true)),
            ("tunnel_address", host.tunnel_address.is_some()),
            ("console_address", host.console_address.is_some()),
        ];
        if let Some((key, _)) = keys.iter().find(|(_, is_set)| *is_set && !host.runs_guests()) {
            return Err(format!("{name} has {key}, but runs no guests"));
        }

        let reserves = host.reserved_host_memory_mb.is_some() || host.reserved_host_cpus.is_some();
        if reserves && !host.roles.contains(&Role::Compute) {
            return Err(format!("{name} reserves memory or processors, but lacks the role \"compute\""));
        }

        let has_ratio = host.cpu_allocation_ratio.is_some() || host.ram_allocation_ratio.is_some();
        if has_ratio && !host.roles.contains(&Role::Compute) {
            return Err(format!("{name} has an allocation ratio, but lacks the role \"compute\""));
        }

        if host.console_address.is_some() && self.consoles == Some(false) {
            return Err(format!("{name} has console_address, but the file says consoles = false"));
        }
        if self.initial.networks.is_some() && host.runs_guests() && !host.bridges.contains_key(PUBLIC) {
            return Err(format!("initial.networks needs bridges = {{ {PUBLIC} = \"BRIDGE\" }} of {name}"));
        }

        Ok(())
    }

    /// True if there is a cloud whose web page may change the cluster.
    pub fn is_managed_from_cloud(&self) -> bool {
        self.with(Role::Cloud).next().is_some() && self.manage_from_cloud != Some(false)
    }

    /// All hosts.
    pub fn targets(&self) -> Result<Vec<Target>, String> {
        let one = |(name, host): (&String, &HostSpec)| {
            if name.parse::<Target>()?.name != *name {
                return Err(format!("{name:?} is no short host name: use what `hostname -s` prints there"));
            }
            format!("{name}:{}", host.ssh.as_ref().unwrap_or(name)).parse()
        };
        self.hosts.iter().map(one).collect()
    }

    /// The hosts with a role.
    pub fn with(&self, role: Role) -> impl Iterator<Item = (&str, &HostSpec)> {
        self.hosts.iter().filter(move |(_, h)| h.roles.contains(&role)).map(|(name, h)| (name.as_str(), h))
    }
}
