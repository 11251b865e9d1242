//! [`SavedSite`]: what the records in a backup expect of the machines that are to run them.

use crate::backup;
use anyhow::ensure;
use cloud_core::{Cloud, State, members};
use replica::Machine;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

#[derive(Debug, Default)]
pub struct SavedSite {
    /// Each compute host with the number of its servers. Those with the most come first.
    pub hosts: Vec<(String, usize)>,
    /// For each physical network with an external network on it: the gateway, and the length of its prefix.
    pub gateways: BTreeMap<String, (Ipv4Addr, u8)>,
    /// The FSIDs of the Ceph clusters that it uses beside its own.
    pub other_clusters: Vec<String>,
}

fn hosts(state: &State) -> Vec<(String, usize)> {
    let mut servers = BTreeMap::from_iter(state.compute.hosts.iter().map(|host| (host.name.clone(), 0)));
    for host in state.compute.servers.iter().filter_map(|server| server.host.as_ref()) {
        if let Some(count) = servers.get_mut(host) {
            *count += 1;
        }
    }

    let mut hosts = Vec::from_iter(servers);
    hosts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    hosts
}

fn gateways(state: &State) -> BTreeMap<String, (Ipv4Addr, u8)> {
    let mut gateways = BTreeMap::new();
    for subnet in state.network.subnets.iter() {
        if let Some(network) = state.network.networks.get(&subnet.network).filter(|network| network.external)
            && let Some(physical) = network.wire.physical()
            && let Some(IpAddr::V4(gateway)) = subnet.gateway
        {
            gateways.entry(physical.clone()).or_insert((gateway, subnet.cidr.prefix_len()));
        }
    }
    gateways
}

impl SavedSite {
    /// Of the bytes that `loligo cloud backup` writes.
    pub fn read(bytes: &[u8]) -> anyhow::Result<SavedSite> {
        let (files, keys) = backup::read(bytes)?;
        let found = replica::level::of_state(&keys);
        let newest = Cloud::NEWEST_LEVEL;
        ensure!(
            found <= newest,
            "the backup has format level {found}, and this program reads up to {newest}"
        );

        let state = members::state_of(&files.secret()?, keys);
        let other_clusters = state.storage().clusters.keys().cloned().collect();
        Ok(SavedSite { hosts: hosts(&state), gateways: gateways(&state), other_clusters })
    }
}
