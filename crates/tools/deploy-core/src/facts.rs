//! [`World`]: all that the planner knows. It is gathered once, before the first change.

use crate::conf::Conf;
use crate::disks::Record;
use crate::failure::Failure;
use crate::path_info::PathInfo;
use crate::step::Daemon;
use crate::target::is_word;
use core::net::IpAddr;
use host_state::shutdown_order::OrderedGuest;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The CRUSH rule by which `apply` keeps replicas on the disks of one host, until the cluster has grown.
pub const SINGLE_HOST_RULE: &str = "single_host";

/// The package on a host, compared with the program that deploys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Package {
    /// It is missing, or half installed.
    #[default]
    Missing,
    /// It has another build.
    Other,
    /// It has this very program.
    Same,
}

/// A daemon's state, as systemd has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// It runs the installed program.
    Running,
    /// It runs a program that was replaced since.
    Outdated,
    /// It does not run.
    Stopped,
    /// It has failed, and waits for systemd to start it again.
    Failed,
}

impl State {
    /// True when there is a process.
    pub fn runs(self) -> bool {
        matches!(self, State::Running | State::Outdated)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    /// Its short name, as it reports it.
    pub hostname: String,
    /// Its addresses, without loopback.
    pub addresses: Vec<IpAddr>,
    /// The names of its network devices.
    #[serde(default)]
    pub devices: BTreeSet<String>,
    /// The addresses that its name has on the deploying machine.
    pub resolved: Vec<IpAddr>,
    pub memory_mib: u64,
    /// Its processors.
    pub cpus: u32,
    pub package: Package,
    /// The text of `/etc/ceph/ceph.conf`.
    pub conf: Option<String>,
    /// The texts that the last push wrote and replaced. Any other text is somebody else's work.
    pub pushed: Vec<String>,
    /// The daemons that are set up here.
    pub daemons: Vec<(Daemon, State)>,
    /// Those of its MDS daemons that run Debian's `ceph-mds`.
    pub stock_mds: BTreeSet<Daemon>,
    /// The name of its member of the cloud; none in a cloud that has never had a second one.
    pub cloud_member: Option<String>,
    /// Its member of the cloud has TLS.
    pub cloud_has_tls: bool,
    /// An `apply` has given that member single sign-on.
    #[serde(default)]
    pub cloud_has_sign_on: bool,
    /// An `apply` has given that member the section `[designate]`.
    #[serde(default)]
    pub cloud_has_designate: bool,
    /// It was told to reboot, and has not yet.
    #[serde(default)]
    pub is_rebooting: bool,
    /// It has a mirror daemon.
    #[serde(default)]
    pub has_mirror: bool,
    /// An `apply` has given its daemons an HTTP proxy.
    #[serde(default)]
    pub has_proxy: bool,
    /// Its steward has a hook for ACME's DNS challenges.
    #[serde(default)]
    pub has_dns_hook: bool,
    /// It takes the web page's jobs for its disks.
    #[serde(default)]
    pub serves_disks: bool,
    /// Its package has loligo's librbd, or will have it when it is first installed.
    #[serde(default)]
    pub has_client_lib: bool,
    /// Whether its agent gives that library to guests. `None` without an agent that runs guests.
    #[serde(default)]
    pub uses_client_lib: Option<bool>,
    /// That of its agent, if one was chosen.
    #[serde(default)]
    pub tunnel_address: Option<IpAddr>,
    /// Those of its guests that have a start order.
    #[serde(default)]
    pub ordered_guests: Vec<OrderedGuest>,
    pub osds: Vec<Record>,
    /// OSDs with a disk that is missing.
    pub lost: BTreeSet<u32>,
    /// The paths that were asked for.
    #[serde(rename = "places")]
    pub paths: Vec<PathInfo>,
    /// The cluster, if this host has a monitor in the quorum.
    pub cluster: Option<Cluster>,
}

impl Host {
    /// A daemon's state, if it is set up here.
    pub fn state(&self, daemon: &Daemon) -> Option<State> {
        self.daemons.iter().find(|(d, _)| d == daemon).map(|(_, state)| *state)
    }

    /// The findings at a path that was asked for.
    pub fn path_info(&self, path: &str) -> PathInfo {
        let found = self.paths.iter().find(|p| p.path == path).cloned();
        found.unwrap_or_else(|| PathInfo { path: path.into(), ..PathInfo::default() })
    }

    /// Refuses names that would be more than a name in `ceph.conf`, a path or a command on another host.
    pub fn check_names(&self) -> Result<(), Failure> {
        let own = self.daemons.iter().filter_map(|(daemon, _)| match daemon {
            Daemon::Mon(name) | Daemon::Mds(name) => Some(name),
            _ => None,
        });
        let own = own.chain(&self.cloud_member);

        let mons = self.cluster.iter().flat_map(|c| &c.mons).map(|(name, _)| name);
        let in_crush = |c: &'_ Cluster| {
            let of_osds = c.osds.iter().filter_map(|o| o.host.clone());
            of_osds.chain(c.buckets.iter().cloned()).collect::<Vec<_>>()
        };
        let buckets = self.cluster.as_ref().map(in_crush).unwrap_or_default();

        // CRUSH lets a name begin with any of these characters. Such a host is never reached.
        let is_bucket = |name: &&String| is_word(&format!("x{name}"), "-_.");
        let bad = own.chain(mons).find(|name| !is_word(name, "-_."));
        match bad.or(buckets.iter().find(|name| !is_bucket(name))) {
            Some(name) => {
                Err(Failure::new(format!("it tells of {name:?}, which is no name"), Failure::AGAIN))
            }
            None => Ok(()),
        }
    }

    /// The id of the cluster that its `ceph.conf` names.
    pub fn fsid(&self) -> Option<String> {
        Conf::parse(self.conf.as_ref()?).ok()?.fsid().map(str::to_owned)
    }
}

/// An OSD in the cluster's map.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Osd {
    pub id: u32,
    pub uuid: String,
    /// Its host in CRUSH.
    pub host: Option<String>,
    /// It serves.
    pub is_up: bool,
    #[serde(default)]
    pub device_class: Option<String>,
}

/// A pool whose failure domain is the OSD: its rule may choose several OSDs of one host for a PG.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OsdDomainPool {
    pub name: String,
    /// The class to which the rule is limited.
    pub device_class: Option<String>,
}

/// An option in the monitors' database, as `ceph config dump` has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigEntry {
    /// `global`, `osd`, `osd.3`.
    pub section: String,
    /// `host:a`, `class:ssd`, both with a slash between them, or nothing.
    pub mask: String,
    /// The option.
    pub name: String,
    pub value: String,
}

/// A cluster with a quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    /// Its id.
    pub fsid: String,
    /// The monitors in its map, by rank.
    pub mons: Vec<(String, IpAddr)>,
    /// A monitor listens at other ports than 3300 and 6789.
    pub has_own_ports: bool,
    /// The hosts in CRUSH.
    pub buckets: BTreeSet<String>,
    pub osds: Vec<Osd>,
    /// Its entries for [`crate::reserved::MEMORY_OPTIONS`].
    pub memory_options: Vec<ConfigEntry>,
    #[serde(default)]
    pub osd_domain_pools: Vec<OsdDomainPool>,
    /// The text of the last `cluster.toml` that was applied to its end.
    #[serde(default)]
    pub applied_file: Option<String>,
    /// It has the CRUSH rule [`SINGLE_HOST_RULE`].
    #[serde(default)]
    pub has_single_host_rule: bool,
    /// The format level in use. Ceph's monitors have none.
    #[serde(default)]
    pub format_level: Option<u16>,
}

#[derive(Clone, Debug, Default)]
pub struct World {
    /// The hosts that were asked, each with its answer or the reason for its silence.
    pub hosts: BTreeMap<String, Result<Host, Failure>>,
    /// The working folder's `ceph.conf`.
    pub conf: Option<Conf>,
    /// The names of the working folder's files.
    pub files: BTreeSet<String>,
    /// The hosts on the working folder's list.
    pub listed: BTreeSet<String>,
    /// The hosts that this command names as monitors.
    pub named_mons: BTreeSet<String>,
    /// `--overwrite-conf`.
    pub may_overwrite_conf: bool,
    /// `--yes-i-really-mean-it`.
    pub may_wipe_last_copies: bool,
    /// The id for a new cluster.
    pub new_fsid: String,
}

impl World {
    /// A host that has answered.
    pub fn host(&self, name: &str) -> Result<&Host, Failure> {
        match self.hosts.get(name) {
            Some(answer) => answer.as_ref().map_err(Failure::clone),
            None => Err(Failure::new("this folder knows no such host", "ceph-deploy status").on(name)),
        }
    }

    /// The hosts that have answered, and belong to the working folder's cluster.
    pub fn members(&self) -> impl Iterator<Item = (&str, &Host)> {
        let fsid = self.conf.as_ref().and_then(Conf::fsid);
        let alive = self.hosts.iter().filter_map(|(name, host)| Some((name.as_str(), host.as_ref().ok()?)));
        alive.filter(move |(_, host)| fsid.is_some() && host.fsid().as_deref() == fsid)
    }

    /// The members that say that they are in the quorum, each with its view of the cluster.
    fn views(&self) -> impl Iterator<Item = (&str, &Cluster)> {
        self.members().filter_map(|(name, host)| {
            Some((name, host.cluster.as_ref().filter(|c| host.fsid().as_ref() == Some(&c.fsid))?))
        })
    }

    /// The hosts in the quorum.
    pub fn quorum(&self) -> impl Iterator<Item = &str> {
        let mons = self.cluster().map(|c| c.mons.as_slice()).unwrap_or_default();
        self.views().map(|(name, _)| name).filter(|name| mons.iter().any(|(mon, _)| mon == name))
    }

    /// The cluster, if it has a quorum.
    ///
    /// Only a host that the operator has made a monitor speaks for it. Any other could invent maps, and have
    /// the OSDs of its neighbours removed.
    pub fn cluster(&self) -> Option<&Cluster> {
        let initial = self.conf.as_ref()?.list("mon_initial_members");
        // A `ceph.conf` of another tool may name no monitor.
        let first = self.views().find(|(name, _)| initial.is_empty() || initial.contains(name));
        first.or_else(|| self.views().find(|(name, _)| self.named_mons.contains(*name))).map(|(_, c)| c)
    }

    /// The host that runs an OSD. CRUSH decides where several have a record, as after a move of its disk.
    pub fn keeper(&self, uuid: &str) -> Option<&str> {
        let osd = self.cluster().and_then(|c| c.osds.iter().find(|o| o.uuid == uuid));
        let in_crush = osd.and_then(|o| o.host.as_deref());
        let claims = self.members().filter(|(_, host)| host.osds.iter().any(|r| r.uuid == uuid));
        claims.map(|(name, _)| name).min_by_key(|name| Some(*name) != in_crush)
    }
}
