//! What `loligo takeover` asks of a host that runs Ceph's daemons.
//!
//! Like a [`crate::Step`], each [`Task`] can be repeated, and holds no secret.

use crate::facts::Package;
use crate::failure::Failure;
use crate::path_info::PathInfo;
use crate::step::Daemon;
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Mon,
    Mgr,
    Osd,
    Mds,
}

impl Kind {
    pub const ALL: [Kind; 4] = [Kind::Mon, Kind::Mgr, Kind::Osd, Kind::Mds];

    pub fn name(self) -> &'static str {
        match self {
            Kind::Mon => "mon",
            Kind::Mgr => "mgr",
            Kind::Osd => "osd",
            Kind::Mds => "mds",
        }
    }
}

/// One of Ceph's daemons on a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StockDaemon {
    pub kind: Kind,
    pub id: String,
    /// The cluster's id if cephadm runs the daemon; `None` if it is of Ceph's packages.
    pub cephadm_fsid: Option<String>,
}

impl StockDaemon {
    pub fn unit(&self) -> String {
        match &self.cephadm_fsid {
            Some(fsid) => format!("ceph-{fsid}@{self}.service"),
            None => format!("ceph-{}@{}.service", self.kind.name(), self.id),
        }
    }

    /// Its folder.
    pub fn home(&self) -> String {
        match &self.cephadm_fsid {
            Some(fsid) => format!("/var/lib/ceph/{fsid}/{self}"),
            None => format!("/var/lib/ceph/{}/ceph-{}", self.kind.name(), self.id),
        }
    }
}

impl fmt::Display for StockDaemon {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.kind.name(), self.id)
    }
}

/// The answer to [`Task::Survey`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Survey {
    pub hostname: String,
    /// `None` on a host without dpkg.
    pub package: Option<Package>,
    pub daemons: Vec<StockDaemon>,
    /// What would make a takeover fail here.
    pub obstacles: Vec<Failure>,
    /// The text of its `/etc/ceph/ceph.conf`, which is the only file that loligo's daemons read.
    pub conf: Option<String>,
    /// Its `ceph.conf` is a link into Proxmox's file system.
    pub has_proxmox_conf: bool,
    /// The findings at the paths that were asked for.
    pub paths: Vec<PathInfo>,
}

/// What `loligo mon convert` reports of a store.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MonStore {
    pub fsid: String,
    pub monitors: Vec<String>,
    pub last_committed: u64,
    pub ignored_options: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Task {
    /// Changes nothing, and answers a [`Survey`] for the cluster with this id.
    Survey { fsid: String, paths: Vec<String> },
    /// Changes nothing, and answers a [`MonStore`].
    InspectStore(StockDaemon),
    /// Brings the program, its users and its folders, without a package, which would displace Ceph's files.
    /// A host without a `ceph.conf` gets this text.
    Equip { conf: String },

    /// Stops a daemon. No boot starts it again.
    Stop(StockDaemon),
    /// Takes [`Task::Stop`] back.
    Resume(StockDaemon),
    /// Stops a daemon for good, and puts its folder aside. An OSD's disks keep their content, and its
    /// logical volumes are deactivated.
    Retire(StockDaemon),
    /// Makes a store beside that of a stopped monitor.
    ConvertMon { mon: StockDaemon, founder: String },
    /// Puts that store in the place of Ceph's, unless Ceph's has had commits since.
    SwitchMon { mon: StockDaemon, last_committed: u64 },
    /// Gives an MDS's name and key to one of loligo's.
    SwitchMds(StockDaemon),

    /// Starts one of loligo's daemons, now and at each boot, under a unit that needs no package.
    Start(Daemon),
    /// Takes [`Task::Start`] back.
    Remove(Daemon),
    /// Wipes a path if it has OSDs of loligo, and forgets them.
    WipeOsds(String),
    /// Installs the package, and goes over to its units. No daemon restarts.
    HandOver,
}
