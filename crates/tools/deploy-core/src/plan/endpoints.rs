//! The addresses and ports at which hosts must reach each other, as `docs/reference/security.md` lists them.

use super::planner::Planner;
use crate::facts::Host;
use crate::outlook::Endpoint;
use crate::step::Daemon;
use core::net::IpAddr;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};

const MONITOR: [u16; 2] = [3300, 6789];
/// The ends of the range of OSDs, MDSs and the manager's role.
const STORAGE: [u16; 2] = [6800, 7300];
const CLOUD_API: u16 = 5000;
const CLOUD_MEMBERS: u16 = 5001;
/// Its refusal shows that a compute host lives.
const PROBE: u16 = 9;
const MIGRATION: u16 = 49152;

impl Planner<'_> {
    fn hosts_with(&self, is_wanted: impl Fn(&Daemon) -> bool) -> BTreeSet<String> {
        let has_one = |(_, host): &(&str, &Host)| host.daemons.iter().any(|(daemon, _)| is_wanted(daemon));
        self.world.members().filter(has_one).map(|(name, _)| name.to_owned()).collect()
    }

    fn cluster_address(&self, host: &Host) -> Option<IpAddr> {
        let networks: Vec<IpNet> =
            self.conf().ok()?.list("cluster_network").iter().flat_map(|n| n.parse()).collect();
        host.addresses.iter().copied().find(|ip| networks.iter().any(|network| network.contains(ip)))
    }

    /// What `deploy status` probes.
    pub fn endpoints(&self) -> Vec<Endpoint> {
        let all = self.hosts_with(|_| true);
        let osds = self.hosts_with(|daemon| matches!(daemon, Daemon::Osd(_)));
        let nodes = self.hosts_with(|daemon| *daemon == Daemon::Cloud);
        let agents = self.hosts_with(|daemon| *daemon == Daemon::Agent);
        let of_cloud = &nodes | &agents;
        let has_usual_ports = self.world.cluster().is_none_or(|cluster| !cluster.has_own_ports);

        let mut endpoints = Vec::new();
        for (name, host) in self.world.members() {
            let Ok(public) = self.address(name, None) else { continue };
            let mut addresses: BTreeMap<IpAddr, BTreeMap<u16, BTreeSet<String>>> = BTreeMap::new();
            let mut open = |address, ports: &[u16], users: &BTreeSet<String>| {
                for port in ports {
                    addresses.entry(address).or_default().entry(*port).or_default().extend(users.clone());
                }
            };

            for (daemon, _) in &host.daemons {
                match daemon {
                    Daemon::Mon(_) if has_usual_ports => open(public, &[MONITOR, STORAGE].concat(), &all),
                    Daemon::Mon(_) | Daemon::Mds(_) => open(public, &STORAGE, &all),
                    Daemon::Osd(_) => {
                        open(public, &STORAGE, &all);
                        open(self.cluster_address(host).unwrap_or(public), &STORAGE, &osds);
                    }
                    Daemon::Cloud => {
                        open(public, &[CLOUD_API], &of_cloud);
                        open(public, &[CLOUD_MEMBERS], &nodes);
                    }
                    Daemon::Agent => {
                        open(public, &[PROBE], &of_cloud);
                        open(host.tunnel_address.unwrap_or(public), &[MIGRATION], &agents);
                    }
                    Daemon::Iscsi | Daemon::Nfs | Daemon::S3 => {}
                }
            }

            let endpoint = |(address, ports)| Endpoint { host: name.to_owned(), address, ports };
            endpoints.extend(addresses.into_iter().map(endpoint));
        }

        endpoints
    }
}
