//! [`DiskSource`]: how a host reaches a disk that its own Ceph key does not open.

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

/// The way to one disk, from format level 2 on. Only the hosts of the disk's server get it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum DiskSource {
    /// QEMU opens [`crate::Disk::image`] by librbd.
    Rbd(RbdSource),
}

/// A Ceph cluster, and a user of it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct RbdSource {
    /// The cluster; `None` for that of [`crate::Wanted::storage`].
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
    /// Its FSID.
    pub fsid: String,
    /// Host and port of each monitor, as QEMU wants them.
    pub monitors: Vec<(String, u16)>,
}

impl DiskSource {
    /// The monitors that it names besides those of the cloud's own cluster.
    pub fn monitors(&self) -> &[(String, u16)] {
        match self {
            DiskSource::Rbd(rbd) => rbd.cluster.as_ref().map_or(&[], |cluster| &cluster.monitors),
        }
    }
}
