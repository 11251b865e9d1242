//! Which OSDs share a machine.
//!
//! The address tells it, and not CRUSH: operators split one machine into several buckets, and a test puts
//! three hosts on one machine.

use super::OsdMap;
use crate::OsdId;
use core::net::IpAddr;
use std::collections::BTreeMap;

impl OsdMap {
    /// The machine on which an OSD has last booted.
    pub fn host_of(&self, osd: OsdId) -> Option<IpAddr> {
        Some(self.addrs(osd)?.0.first()?.sock?.ip())
    }

    /// The OSDs that are up, ascending, by their machine.
    pub fn up_osds_by_host(&self) -> BTreeMap<IpAddr, Vec<OsdId>> {
        let mut hosts: BTreeMap<IpAddr, Vec<OsdId>> = BTreeMap::new();
        for osd in self.osds().filter(|osd| self.is_up(*osd)) {
            if let Some(host) = self.host_of(osd) {
                hosts.entry(host).or_default().push(osd);
            }
        }

        hosts
    }
}
