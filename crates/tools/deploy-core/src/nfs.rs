//! [`Nfs`]: the table `[nfs]` of the file.

use core::net::Ipv4Addr;
use core::num::NonZeroU16;
use serde::Deserialize;

/// Where each daemon accepts the steward's probes. cephadm's ingress has its status there.
pub const MONITOR_PORT: u16 = 9049;

/// The NFS cluster of the hosts with the role `nfs`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Nfs {
    /// A free address in the hosts' subnet. This virtual IP moves to the host that serves. Several hosts
    /// require this key. [default: the address of the only host]
    pub(crate) address: Option<Ipv4Addr>,
    /// The port at that address. [default: 2049]
    port: Option<NonZeroU16>,
    /// The cluster's id in the commands of `ceph nfs`. Another id makes another cluster, without exports.
    /// [default: `shares`]
    cluster_id: Option<String>,
}

impl Nfs {
    pub(crate) fn cluster_id(&self) -> &str {
        self.cluster_id.as_deref().unwrap_or(nfs_core::DEFAULT_CLUSTER)
    }

    pub(crate) fn port(&self) -> u16 {
        self.port.map_or(nfs_core::store::PORT, u16::from)
    }
}

/// Checks the table against the number of hosts with the role.
pub(crate) fn check(
    table: Option<&Nfs>,
    hosts: usize,
    cloud_address: Option<Ipv4Addr>,
) -> Result<(), String> {
    let nfs = table.cloned().unwrap_or_default();
    nfs_core::commands::check_cluster_id(nfs.cluster_id()).map_err(|(_, why)| format!("[nfs]: {why}"))?;

    match (hosts, nfs.address) {
        (0, _) if table.is_some() => Err("[nfs] needs a host with the role \"nfs\"".into()),
        _ if nfs.cluster_id().starts_with('-') => Err("[nfs]: a cluster id cannot begin with '-'".into()),
        (2.., None) => Err("several hosts with the role \"nfs\" need a virtual IP: address in [nfs]".into()),
        (_, Some(ip))
            if ip.is_loopback() || ip.is_unspecified() || ip.is_multicast() || ip.is_broadcast() =>
        {
            Err(format!("{ip} in [nfs] is no address that clients can reach"))
        }
        (_, Some(ip)) if Some(ip) == cloud_address => Err(format!("{ip} in [nfs] is the cloud's address")),
        _ => Ok(()),
    }
}
