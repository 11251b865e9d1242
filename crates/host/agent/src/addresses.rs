//! [`CephAddresses`]: tells the cloud from where this host's guests reach Ceph, so that it can fence them.

use crate::cloud::Cloud;
use crate::record::RecordKeeper;
use anyhow::{Context, ensure};
use host_state::{DesiredHostState, Server, Storage};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::rc::Rc;
use tokio::sync::Mutex;

/// The addresses that the cloud has committed.
pub struct CephAddresses {
    cloud: Cloud,
    record: Rc<RecordKeeper>,
    /// No guest is real, so none has an address.
    is_fake: bool,
    committed: RefCell<Option<BTreeSet<IpAddr>>>,
    /// The address at which each cluster's monitors have last seen a login, by the cluster's FSID. The
    /// cloud's own cluster has no FSID here.
    seen: RefCell<BTreeMap<Option<String>, IpAddr>>,
    /// A report may replace the cloud's whole set, so only one is on its way.
    posting: Mutex<()>,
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
    pub fn new(cloud: Cloud, record: Rc<RecordKeeper>, is_fake: bool) -> Rc<CephAddresses> {
        Rc::new(CephAddresses {
            cloud,
            record,
            is_fake,
            committed: RefCell::default(),
            seen: RefCell::default(),
            posting: Mutex::default(),
        })
    }

    fn is_committed(&self, address: IpAddr) -> bool {
        self.committed.borrow().as_ref().is_some_and(|all| all.contains(&address))
    }

    /// True if the monitors have seen the host at an address that the cloud lacks.
    pub fn is_outdated(&self) -> bool {
        let has_reported = self.committed.borrow().is_some();
        has_reported && self.record.address().is_some_and(|seen| !self.is_committed(seen))
    }

    /// True if the cloud has the address at which its own cluster sees the host.
    pub fn covers_own_cluster(&self) -> bool {
        let seen = self.record.address().or_else(|| self.seen.borrow().get(&None).copied());
        seen.is_some_and(|seen| self.is_committed(seen))
    }

    /// Reports the address at which a cluster's monitors have seen a login. Behind NAT, that is none of the
    /// host's own.
    pub async fn report_seen(&self, cluster: Option<String>, address: IpAddr) -> anyhow::Result<()> {
        self.seen.borrow_mut().insert(cluster, address);
        if self.is_committed(address) {
            return Ok(());
        }

        let _turn = self.posting.lock().await;
        let committed = self.committed.borrow().clone();
        self.post(committed.unwrap_or_default()).await
    }

    /// Reports these addresses, and all that were seen. The caller holds [`CephAddresses::posting`].
    async fn post(&self, mut addresses: BTreeSet<IpAddr>) -> anyhow::Result<()> {
        addresses.extend(self.seen.borrow().values());

        let is_stored = self.cloud.post_ceph_addresses(&addresses).await;
        if is_stored.context("the host's Ceph addresses were not reported")? {
            tracing::info!("the cloud can fence this host by its Ceph addresses {addresses:?}");
            self.committed.replace(Some(addresses));
        }
        Ok(())
    }

    /// Reports what is new. No guest may start before this has succeeded.
    pub async fn report(&self, desired: &DesiredHostState) -> anyhow::Result<()> {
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

        if self.committed.borrow().as_ref().is_some_and(|committed| addresses.is_subset(committed)) {
            return Ok(());
        }

        ensure!(self.is_fake || !addresses.is_empty(), "this host has no route to a Ceph monitor");
        let _turn = self.posting.lock().await;
        self.post(addresses).await
    }
}
