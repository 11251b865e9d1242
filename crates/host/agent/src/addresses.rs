//! [`CephAddresses`]: tells the cloud from where this host's guests reach Ceph, so that it can fence them.

use crate::cloud::Cloud;
use crate::record::RecordKeeper;
use anyhow::{Context, ensure};
use host_state::{DesiredHostState, Server, Storage};
use std::cell::RefCell;
use std::collections::BTreeSet;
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
    /// The addresses at which monitors have seen the host.
    seen: RefCell<BTreeSet<IpAddr>>,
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

    /// True if the agent's own client has an address that the cloud lacks.
    pub fn is_outdated(&self) -> bool {
        let has_reported = self.committed.borrow().is_some();
        has_reported && self.record.address().is_some_and(|seen| !self.is_committed(seen))
    }

    /// Reports the addresses at which monitors see the host. Behind NAT, these are not the host's own.
    pub async fn report_seen(&self, addresses: BTreeSet<IpAddr>) -> anyhow::Result<()> {
        if !addresses.iter().all(|address| self.is_committed(*address)) {
            let _turn = self.posting.lock().await;
            let committed = self.committed.borrow().clone().unwrap_or_default();
            self.post(&committed | &addresses).await?;
        }

        // Only now, so that addresses which the cloud refuses do not fail all later reports.
        self.seen.borrow_mut().extend(addresses);
        Ok(())
    }

    /// Reports these addresses, and all that were seen. The caller holds [`CephAddresses::posting`].
    async fn post(&self, mut addresses: BTreeSet<IpAddr>) -> anyhow::Result<()> {
        addresses.extend(self.seen.borrow().iter());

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

        // A Ceph client keeps the address of its connection to the first monitor that answers.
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
