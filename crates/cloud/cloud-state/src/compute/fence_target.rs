//! [`FenceTarget`]: what stands for a host's guests on a blocklist.

use core::net::IpAddr;
use host_state::identity::HostIdentity;
use std::collections::BTreeSet;

/// The two ways to blocklist a host's guests. The identity is better, but Ceph's own OSDs ignore it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FenceTarget {
    pub identity: Option<HostIdentity>,
    /// Unless another host has one of them.
    pub addresses: Option<BTreeSet<IpAddr>>,
}

impl FenceTarget {
    /// Each address that the blocklist may have for it.
    pub fn entries(&self) -> BTreeSet<IpAddr> {
        self.addresses.iter().flatten().copied().chain(self.identity.map(HostIdentity::address)).collect()
    }
}
