//! [`CephAddresses`]: tells the cloud from where this host's guests reach Ceph, so that it can fence them.

use crate::cloud::Cloud;
use crate::record::RecordKeeper;
use anyhow::{Context, ensure};
use host_state::{DesiredHostState, Server, Storage};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::rc::Rc;

/// The addresses that the cloud has committed.
pub struct CephAddresses {
    cloud: Cloud,
    record: Rc<RecordKeeper>,
    /// No guest is real, so none has an address.
    is_fake: bool,
    committed: Option<BTreeSet<IpAddr>>,
}

/// The address that the kernel would give a connection to a monitor. No packet is sent.
fn source((host, port): &(String, u16)) -> Option<IpAddr> {
    let monitor: IpAddr = host.trim_matches(['[', ']']).parse().ok()?;
    let any: IpAddr =
        if monitor.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((monitor, *port)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

impl CephAddresses {
    pub fn new(cloud: Cloud, record: Rc<RecordKeeper>, is_fake: bool) -> CephAddresses {
        CephAddresses { cloud, record, is_fake, committed: None }
    }

    /// True if the monitors have seen the host at an address that the cloud lacks.
    pub fn is_outdated(&self) -> bool {
        self.record.address().zip(self.committed.as_ref()).is_some_and(|(seen, all)| !all.contains(&seen))
    }

    /// Reports what is new. No guest may start before this has succeeded.
    pub async fn report(&mut self, desired: &DesiredHostState) -> anyhow::Result<()> {
        if let Some(storage) = &desired.storage {
            self.record.follow(storage).await;
        }

        // A Ceph client keeps the address at which its first monitor has seen it.
        let addresses: BTreeSet<IpAddr> = match &desired.storage {
            _ if self.is_fake => BTreeSet::new(),
            Some(Storage { monitors, .. }) if !monitors.is_empty() => {
                let others = desired.servers.iter().flat_map(Server::disk_sources).flat_map(|s| s.monitors());
                let all: BTreeSet<_> = monitors.iter().chain(others).collect();
                all.into_iter().filter_map(source).chain(self.record.address()).collect()
            }
            _ => return Ok(()),
        };

        if self.committed.as_ref().is_some_and(|committed| addresses.is_subset(committed)) {
            return Ok(());
        }

        ensure!(self.is_fake || !addresses.is_empty(), "this host has no route to a Ceph monitor");
        let is_stored = self.cloud.post_ceph_addresses(&addresses).await;
        if is_stored.context("the host's Ceph addresses were not reported")? {
            self.committed = Some(addresses);
        }

        Ok(())
    }
}
