//! The addresses of the cluster's own machines, which no tenant's URL may reach.

use crate::disks::Fail;
use crate::fencing::Leadership;
use crate::health::Monitors;
use crate::requests::Requests;
use rados::Rados;
use std::collections::BTreeSet;
use std::net::IpAddr;

fn parse(address: &str) -> Option<IpAddr> {
    address.trim_matches(['[', ']']).parse().ok()
}

/// Those of the cloud's nodes, its compute hosts, and the monitors of all its clusters.
fn recorded(requests: &Requests) -> BTreeSet<IpAddr> {
    let machine = requests.raft_group.machine();
    let state = machine.state();
    let membership = machine.membership();

    let mut all = BTreeSet::new();
    all.extend(membership.members.iter().flat_map(|member| [member.api.ip(), member.peer.ip()]));
    all.extend(membership.shared_address.map(|shared| shared.ip()));
    all.extend(state.compute.hosts.iter().filter_map(|host| parse(&host.facts.as_ref()?.address)));
    all.extend(state.compute.ceph_addresses.iter().flat_map(|row| &row.addresses));

    let monitors = state.storage().clusters.values().flat_map(|cluster| &cluster.monitors);
    all.extend(monitors.filter_map(|(host, _)| parse(host)));
    all
}

/// The recorded ones, all of this node, and those of its own cluster's monitors and OSDs.
pub async fn all(leader: &Leadership, requests: &Requests) -> Result<BTreeSet<IpAddr>, Fail> {
    let account = leader.ceph().storage(|storage| storage.images.pool.account.clone());
    let daemons = leader.run_as(&account, async |rados| {
        rados.await_map(None).await;
        let map = rados.map();
        let osds = map.client_addrs.iter().chain(map.cluster_addrs.iter()).flat_map(|addrs| &addrs.0);
        let mut all = BTreeSet::from_iter(osds.filter_map(|addr| Some(addr.sock?.ip())));

        let monitors = Monitors::fetch(&rados).await?;
        all.extend(monitors.for_qemu.iter().filter_map(|(host, _)| parse(host)));
        Ok(all)
    });

    let mut all = daemons.await?;
    let cards =
        if_addrs::get_if_addrs().map_err(|e| Fail::later(format!("reading this node's addresses: {e}")))?;
    all.extend(cards.iter().map(if_addrs::Interface::ip));
    all.extend(recorded(requests));
    Ok(all)
}
