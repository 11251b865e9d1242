//! [`Spec`]: the file of `deploy apply`, in TOML. `docs/operate/deploying.md` explains it.

use crate::backends::{self, Backends};
use crate::cpu::{self, CpuChoice};
use crate::disks::{Disks, Item};
use crate::erasure::ErasureCode;
use crate::initial::{Initial, PUBLIC};
use crate::s3::S3;
use crate::target::Target;
use crate::text;
use crate::vlans::VlanRanges;
use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use host_state::cpu::BadCpuChoice;
use ipnet::IpNet;
use serde::{Deserialize, Deserializer};
use std::collections::{BTreeMap, BTreeSet};
use steward_core::{Damping, Described, Schedule, Table};

/// The folder in which the package has loligo's librados and librbd.
pub const CLIENT_LIB: &str = "/usr/lib/loligo";
/// The folder into which a compute host with consoles unpacks Debian's `novnc`.
pub const NOVNC: &str = "/var/lib/loligo/novnc";

/// A host's work beside its OSDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// It runs a monitor.
    Mon,
    /// It has the administrator's key.
    Admin,
    /// It runs an MDS.
    Mds,
    /// It runs an iSCSI gateway.
    Iscsi,
    /// It runs an S3 gateway.
    S3,
    /// It runs a member of the cloud.
    Cloud,
    /// It runs the cloud's servers.
    Compute,
}

/// The way in which a compute host runs its guests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Hypervisor {
    /// By KVM.
    #[default]
    Kvm,
    /// Emulated.
    Qemu,
    /// Not at all, for tests of the cloud.
    Fake,
}

/// `[hosts.NAME]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HostSpec {
    /// The destination for ssh, if it is not the name.
    pub ssh: Option<String>,
    /// The address of its monitor, its gateways and its cloud services.
    pub address: Option<IpAddr>,
    pub roles: BTreeSet<Role>,
    /// Its OSDs, by their data's paths.
    #[serde(deserialize_with = "disks")]
    pub osds: Vec<Disks>,
    pub hypervisor: Hypervisor,
    /// Its guests load the library in [`CLIENT_LIB`] in place of stock's.
    pub client_lib: bool,
    /// A compute host's address for VXLAN. Without it, that is its address towards the cloud.
    pub tunnel_address: Option<IpAddr>,
    /// A compute host's bridges, or for VLANs alone any other devices, by the name of their physical network.
    pub bridges: BTreeMap<String, String>,
    /// Where a compute host serves consoles. Without it, that is port 6080 at its public address.
    pub console_address: Option<SocketAddr>,
    /// The MiB that a compute host keeps from its servers. Without it, that follows from its daemons.
    pub reserved_host_memory_mb: Option<u64>,
    /// The same for processors.
    pub reserved_host_cpus: Option<u32>,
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
    /// The network of monitors and clients.
    pub public_network: Option<IpNet>,
    /// The network between OSDs.
    pub cluster_network: Option<IpNet>,
    /// The cloud has TLS. Unless it is set, a new cloud has, and one that exists stays as it is.
    pub tls: Option<bool>,
    /// The address that moves with the leader of the cloud's members.
    pub cloud_address: Option<Ipv4Addr>,
    /// Compute hosts serve their guests' consoles. Unless it is set, they do if the cloud has TLS.
    pub consoles: Option<bool>,
    /// Nova's. Without this key and the next two, the cloud's CPU model stays as it is.
    cpu_mode: Option<String>,
    #[serde(default, deserialize_with = "cpu::names")]
    cpu_models: Option<String>,
    #[serde(default, deserialize_with = "cpu::names")]
    cpu_model_extra_flags: Option<String>,
    /// The monitors' hosts serve the storage's web page. By default they begin to if there is no cloud.
    pub dashboard: Option<bool>,
    /// Its port, if not 8443.
    pub dashboard_port: Option<std::num::NonZeroU16>,
    /// The cloud's nodes get a Ceph key by which their web page changes the cluster. By default they do.
    pub manage_from_cloud: Option<bool>,
    /// The pools whose images the iSCSI gateways may open.
    #[serde(default)]
    pub iscsi_pools: BTreeSet<String>,
    pub s3: Option<S3>,
    /// The pools whose new images keep their data in an erasure coded pool, with its code.
    #[serde(default)]
    pub erasure_codes: BTreeMap<String, ErasureCode>,
    #[serde(default)]
    pub initial: Initial,
    /// Without this table the cloud's backends stay as they are.
    #[serde(default, deserialize_with = "backends::read")]
    pub backends: Option<Backends>,
    /// Single sign-on.
    pub openid: Option<crate::openid::OpenId>,
    /// Without this table the cloud's segment ranges stay as they are.
    pub vlan_ranges: Option<VlanRanges>,
    #[serde(default)]
    notify: Table,
    #[serde(default)]
    stores: Table,
    #[serde(default)]
    schedules: BTreeMap<String, Schedule>,
    damping: Option<Damping>,
    /// A mirror daemon runs beside each monitor.
    #[serde(default)]
    pub mirroring: bool,
    /// `STORE` or `STORE:BACKUP`: where a cloud that does not exist yet is restored from.
    pub restore_from: Option<String>,
    /// All hosts, by their short names.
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
        Described { notify, stores, schedules, damping: self.damping, gateways: BTreeMap::new() }
            .with_defaults()
    }

    fn check_steward(&self) -> Result<(), String> {
        match self.restore_from.as_deref().and_then(|from| from.split(':').next()) {
            Some(store) if !self.stores.contains_key(store) => {
                Err(format!("restore_from needs [stores.{store}]"))
            }
            _ => self.steward().check(),
        }
    }

    /// Reads and checks a file's text. An unknown key is an error: a typing slip must not remove a disk.
    pub fn parse(text: &str) -> Result<Spec, String> {
        let spec: Spec = toml::from_str(text).map_err(|e| {
            let hint = e.span().and_then(|span| text::look_alike(text, span.start));
            format!("{e}{}", hint.unwrap_or_default())
        })?;
        spec.targets()?;
        spec.check_steward()?;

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

        let osds = |host: &HostSpec| host.osds.iter().map(|disks| disks.osds_per_device as usize).sum();
        let osds: Vec<usize> = spec.hosts.values().map(osds).filter(|count| *count > 0).collect();
        for (pool, code) in &spec.erasure_codes {
            if let Some(bad) = code.device_class.iter().chain([pool]).find(|name| !is_name(name)) {
                return Err(format!("{bad:?} in erasure_codes is no name"));
            }
            code.check(osds.len(), osds.iter().sum())
                .map_err(|why| format!("erasure_codes.{pool}: {why}"))?;
        }

        spec.s3.iter().try_for_each(|s3| s3.check(spec.with(Role::S3).count()))?;
        spec.initial.check()?;
        spec.openid.iter().try_for_each(|openid| openid.check())?;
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
            [_, 0, _] if spec.tls.is_some() => Err("tls needs a host with the role \"cloud\"".into()),
            [_, 0, _] if spec.openid.is_some() => Err("openid needs a host with the role \"cloud\"".into()),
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

    /// The CPU model of the cloud's guests, if the file chooses one.
    pub fn cpu(&self) -> Result<Option<CpuChoice>, BadCpuChoice> {
        let values = [&self.cpu_mode, &self.cpu_models, &self.cpu_model_extra_flags].map(Option::as_deref);
        let is_set = values.iter().any(Option::is_some);
        is_set.then(|| CpuChoice::parse(values.map(Option::unwrap_or_default))).transpose()
    }

    /// Checks the keys of a host that concern its guests.
    fn check_guests(&self, name: &str, host: &HostSpec) -> Result<(), String> {
        let keys = [
            ("client_lib", host.client_lib),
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
            let target: Target = format!("{name}:{}", host.ssh.as_ref().unwrap_or(name)).parse()?;
            if target.name == *name { Ok(target) } else { Err(format!("{name:?} is no short host name")) }
        };
        self.hosts.iter().map(one).collect()
    }

    /// The hosts with a role.
    pub fn with(&self, role: Role) -> impl Iterator<Item = (&str, &HostSpec)> {
        self.hosts.iter().filter(move |(_, h)| h.roles.contains(&role)).map(|(name, h)| (name.as_str(), h))
    }
}
