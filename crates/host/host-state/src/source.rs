//! [`DiskSource`]: how a host reaches a disk that its own Ceph key does not open.

use core::net::SocketAddr;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A key or password. No log shows it.
#[derive(Serialize, Deserialize, Clone, PartialEq, Eq)]
#[serde(transparent)]
pub struct Credential(pub String);

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

/// The connection settings of one disk, from format level 2 on. Only the hosts of the disk's server get it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum DiskSource {
    /// QEMU opens [`crate::Disk::image`] by librbd.
    Rbd(RbdSource),
    /// QEMU's initiator logs in to a gateway.
    Iscsi(IscsiSource),
}

/// LUN 0 of an iSCSI target, and this host's login to it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct IscsiSource {
    /// A gateway.
    pub portal: SocketAddr,
    pub target: String,
    /// The CHAP user.
    pub user: String,
    pub secret: Credential,
    /// The login works, and the sessions of the server's former hosts have ended. Until then the host neither
    /// starts the guest nor gives it the disk.
    pub is_ready: bool,
}

/// A Ceph cluster, and a user of it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct RbdSource {
    /// The cluster; `None` for that of [`crate::DesiredHostState::storage`].
    pub cluster: Option<RbdCluster>,
    /// The user, without `client.`.
    pub user: String,
    /// Its key, in base64.
    pub key: Credential,
    /// The operator's UUID for the libvirt secret. Without one the host chooses.
    pub secret_uuid: Option<String>,
}

/// Another cluster than the cloud's own.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct RbdCluster {
    pub fsid: String,
    /// Host and port of each monitor, as QEMU wants them.
    pub monitors: Vec<(String, u16)>,
}

impl DiskSource {
    /// The monitors that it names besides those of the cloud's own cluster.
    pub fn monitors(&self) -> &[(String, u16)] {
        match self {
            DiskSource::Rbd(rbd) => rbd.cluster.as_ref().map_or(&[], |cluster| &cluster.monitors),
            DiskSource::Iscsi(_) => &[],
        }
    }

    /// False while QEMU must not open the disk.
    pub fn is_ready(&self) -> bool {
        !matches!(self, DiskSource::Iscsi(iscsi) if !iscsi.is_ready)
    }
}
