//! [`World`]: all that the planner knows. It is gathered once, before the first change.

use crate::conf::Conf;
use crate::disks::{Place, Record};
use crate::failure::Failure;
use crate::step::Daemon;
use core::net::IpAddr;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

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
    /// It has failed too often, and systemd has given up.
    Failed,
}

impl State {
    /// True when there is a process.
    pub fn runs(self) -> bool {
        matches!(self, State::Running | State::Outdated)
    }
}

/// One host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    /// Its short name, by its own word.
    pub hostname: String,
    /// Its addresses, without loopback.
    pub addresses: Vec<IpAddr>,
    /// The addresses that its name has on the deploying machine.
    pub resolved: Vec<IpAddr>,
    /// See [`Package`].
    pub package: Package,
    /// The text of `/etc/ceph/ceph.conf`.
    pub conf: Option<String>,
    /// The texts that the last push wrote and replaced. Any other text is somebody else's work.
    pub pushed: Vec<String>,
    /// The daemons that are set up here.
    pub daemons: Vec<(Daemon, State)>,
    /// Its OSDs.
    pub osds: Vec<Record>,
    /// OSDs with a disk that is missing.
    pub lost: BTreeSet<u32>,
    /// The paths that were asked for.
    pub places: Vec<Place>,
    /// The cluster, if this host has a monitor in the quorum.
    pub cluster: Option<Cluster>,
}

impl Host {
    /// A daemon's state, if it is set up here.
    pub fn state(&self, daemon: &Daemon) -> Option<State> {
        self.daemons.iter().find(|(d, _)| d == daemon).map(|(_, state)| *state)
    }

    /// The findings at a path that was asked for.
    pub fn place(&self, path: &str) -> Place {
        let found = self.places.iter().find(|p| p.path == path).cloned();
        found.unwrap_or_else(|| Place { path: path.into(), ..Place::default() })
    }

    /// The id of the cluster that its `ceph.conf` names.
    pub fn fsid(&self) -> Option<String> {
        Conf::parse(self.conf.as_ref()?).ok()?.fsid().map(str::to_owned)
    }
}

/// An OSD in the cluster's map.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Osd {
    /// Its number.
    pub id: u32,
    /// Its uuid.
    pub uuid: String,
    /// Its host in CRUSH.
    pub host: Option<String>,
    /// It serves.
    pub is_up: bool,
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
    /// Its OSDs.
    pub osds: Vec<Osd>,
}

/// See the module's documentation.
#[derive(Clone, Debug, Default)]
pub struct World {
    /// The hosts that were asked, each with its answer or the reason for its silence.
    pub hosts: BTreeMap<String, Result<Host, Failure>>,
    /// The working folder's `ceph.conf`.
    pub conf: Option<Conf>,
    /// The names of the working folder's files.
    pub files: BTreeSet<String>,
    /// `--overwrite-conf`.
    pub may_overwrite_conf: bool,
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

    /// The hosts in the quorum, each with its view of the cluster.
    pub fn quorum(&self) -> impl Iterator<Item = (&str, &Cluster)> {
        self.members().filter_map(|(name, host)| {
            Some((name, host.cluster.as_ref().filter(|c| host.fsid().as_ref() == Some(&c.fsid))?))
        })
    }

    /// The cluster, if it has a quorum.
    pub fn cluster(&self) -> Option<&Cluster> {
        self.quorum().next().map(|(_, cluster)| cluster)
    }
}
