//! [`SavedSite`]: what the records in a backup expect of the machines that are to run them.

use crate::backup;
use anyhow::{Context, ensure};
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
        let (files, mut keys) = backup::read(bytes)?;
        let found = replica::level::of_state(&keys);
        let newest = Cloud::NEWEST_LEVEL;
        ensure!(
            found <= newest,
            "the backup has format level {found}, and this program reads up to {newest}"
        );

        // A restore without the former `openrc` takes this step too, and its failure should show early.
        let state = members::reset_admin(&files.secret()?, &mut keys, String::new());
        let state = state.context("the backup has no user admin in the domain Default")?;
        Ok(SavedSite { hosts: hosts(&state), gateways: gateways(&state) })
    }
}
