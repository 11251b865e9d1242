//! [`Balancer`]: a load balancer as its host gets it. It is a namespace that has the balancer's address.
//!
//! - [`settings`]: what users choose. [`devices`]: the namespace's interfaces and routes.
//! - [`rules`]: nftables balances TCP and UDP. [`retry`]: a connection that fails there tries another member.
//! - [`proxy`]: HAProxy takes the listeners that need more. `l7`: its policies. [`tls`]: its TLS.
//! - [`health`]: from probes to a member's state. [`counters`]: statistics, as the kernel gives them.

pub mod counters;
pub mod devices;
pub mod health;
mod l7;
pub mod proxy;
pub mod retry;
pub mod rules;
pub mod settings;
pub mod tls;

use crate::plan::{Route, RouterInterface};
use core::net::IpAddr;
use health::{Probe, ProxyHeader};
use serde::{Deserialize, Serialize};
use settings::{Action, Algorithm, Listener, Member, Monitor, Pem, Policy, Pool, Protocol, Rule, Timeouts};
use std::collections::{BTreeMap, BTreeSet};

/// A load balancer. It has only those items that are administratively up.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Balancer {
    pub id: String,
    /// Grows with each change, and with each move.
    pub revision: u64,
    /// The virtual address.
    pub address: IpAddr,
    /// The first has the virtual address, the others lead to members. Without any the balancer is withdrawn:
    /// the host removes it and reports the revision, and only then does another host get it.
    pub interfaces: Vec<Interface>,
    pub listeners: Vec<Item<Listener>>,
    pub pools: Vec<Item<Pool>>,
    pub members: Vec<Item<Member>>,
    pub monitors: Vec<Item<Monitor>>,
    /// The L7 policies of listeners.
    pub policies: Vec<Item<Policy>>,
    /// The rules of these.
    pub rules: Vec<Item<Rule>>,
    /// The keys and certificates of its listeners and pools, by their names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, Pem>,
}

/// A part of a balancer.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Item<T> {
    pub id: String,
    /// The id of the item or balancer that it belongs to.
    pub parent: String,
    pub settings: T,
}

/// A balancer's interface in one subnet.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Interface {
    /// The port.
    #[serde(rename = "leg")]
    pub endpoint: RouterInterface,
    /// The routes that lead through it.
    pub routes: Vec<Route>,
}

/// Whether members pass their monitor, by their ids. One that has not been probed yet is missing.
pub type Health = BTreeMap<String, bool>;

/// The traffic of a listener.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Connections that are open now.
    pub active: u64,
    /// Connections, bytes from clients, bytes to clients and malformed requests. They only grow.
    pub totals: [u64; 4],
}

/// The observed state of a balancer.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The revision that the host has applied, or has failed at.
    pub revision: u64,
    /// Why it has failed.
    pub fault: Option<String>,
    /// The members' health.
    pub health: Health,
    /// By the ids of the listeners that had traffic. The totals begin again with the namespace.
    pub stats: BTreeMap<String, Stats>,
}

impl Report {
    /// That of a balancer which is as desired, and has no traffic.
    pub fn as_desired(balancer: &Balancer) -> Report {
        Report { revision: balancer.revision, ..Report::default() }
    }

    /// At least the length of its JSON.
    pub fn size(&self) -> usize {
        1200 + 50 * self.health.len() + 170 * self.stats.len()
    }
}

fn children<'a, T>(all: &'a [Item<T>], parent: &'a str) -> impl Iterator<Item = &'a Item<T>> {
    all.iter().filter(move |item| item.parent == parent)
}

/// True if the proxy makes the connections of a monitor's probes. Then they have the TLS of the traffic, and
/// a member passes only if its certificate does.
fn is_relayed(monitor: &Monitor, pool: &Pool) -> bool {
    monitor.kind.is_http() && pool.tls_in_use().is_some()
}

impl Balancer {
    /// One that the host must remove, and then report with this revision.
    pub fn withdrawn(id: String, revision: u64, address: IpAddr) -> Balancer {
        Balancer {
            id,
            revision,
            address,
            interfaces: Vec::new(),
            listeners: Vec::new(),
            pools: Vec::new(),
            members: Vec::new(),
            monitors: Vec::new(),
            policies: Vec::new(),
            rules: Vec::new(),
            files: BTreeMap::new(),
        }
    }

    /// True if it must not be on the host.
    pub fn is_withdrawn(&self) -> bool {
        self.interfaces.is_empty()
    }

    fn pool(&self, id: &str) -> Option<&Item<Pool>> {
        self.pools.iter().find(|pool| pool.id == id)
    }

    fn default_pool(&self, listener: &Listener) -> Option<&Item<Pool>> {
        self.pool(listener.default_pool.as_deref()?)
    }

    /// The pools that a listener leads to.
    fn pools_of(&self, listener: &Item<Listener>) -> Vec<&Item<Pool>> {
        let redirected = children(&self.policies, &listener.id).filter_map(|p| match &p.settings.action {
            Action::Pool(id) => Some(id),
            _ => None,
        });
        let ids: BTreeSet<&String> = redirected.chain(&listener.settings.default_pool).collect();
        ids.into_iter().filter_map(|id| self.pool(id)).collect()
    }

    /// The members that get a pool's new connections. Backups do only while no other can.
    pub fn targets<'a>(&'a self, pool: &'a str, health: &Health) -> Vec<&'a Item<Member>> {
        let usable = children(&self.members, pool)
            .filter(|member| member.settings.weight > 0 && health.get(&member.id) != Some(&false));
        let (backups, others): (Vec<_>, Vec<_>) = usable.partition(|member| member.settings.is_backup);
        if others.is_empty() { backups } else { others }
    }

    /// True if a listener needs more than the translation of addresses.
    fn is_proxied(&self, listener: &Listener) -> bool {
        let needs_proxy = |pool: &Item<Pool>| {
            matches!(pool.settings.protocol, Protocol::Proxy | Protocol::ProxyV2)
                || pool.settings.algorithm == Algorithm::LeastConnections
                || pool.settings.has_cookie()
                || pool.settings.tls_in_use().is_some()
                || children(&self.members, &pool.id)
                    .any(|member| member.settings.address.is_ipv6() != self.address.is_ipv6())
        };

        match listener.protocol {
            Protocol::Udp => false,
            Protocol::Http | Protocol::TerminatedHttps => true,
            _ => {
                listener.timeouts != Timeouts::default()
                    || self.default_pool(listener).is_some_and(needs_proxy)
            }
        }
    }

    /// The probe of each member that has a monitor, by the member's id.
    pub fn probes(&self) -> BTreeMap<&String, Probe> {
        let mut probes = BTreeMap::new();
        for monitor in &self.monitors {
            let Some(pool) = self.pool(&monitor.parent) else { continue };
            for Item { id, settings: member, .. } in children(&self.members, &pool.id) {
                // As in HAProxy, a monitor's own address or port leads to another service than the traffic's.
                let is_redirected = member.monitor_address.is_some() || member.monitor_port.is_some();
                let proxy_header = ProxyHeader::of(pool.settings.protocol).filter(|_| !is_redirected);
                let is_relayed = is_relayed(&monitor.settings, &pool.settings) && !is_redirected;
                let probe = Probe {
                    to: member.probed(),
                    monitor: monitor.settings.clone(),
                    proxy_header,
                    relayed_for: is_relayed.then(|| pool.id.clone()),
                };
                probes.insert(id, probe);
            }
        }

        probes
    }

    /// True if each text that goes into a command or a configuration unescaped has a harmless form. The API
    /// lets no other in; this is the host's own check.
    pub fn is_well_formed(&self) -> bool {
        fn ids<T>(all: &[Item<T>]) -> impl Iterator<Item = &String> {
            all.iter().map(|item| &item.id)
        }

        let is_id = |id: &String| id.len() == 36 && id.bytes().all(|b| b.is_ascii_hexdigit() || b == b'-');
        let endpoints = || self.interfaces.iter().map(|interface| &interface.endpoint);
        let items = ids(&self.listeners).chain(ids(&self.pools)).chain(ids(&self.members));
        let cookies = self.pools.iter().filter_map(|p| p.settings.persistence.as_ref()?.cookie_name.as_ref());
        let keys = self.rules.iter().filter_map(|rule| rule.settings.key.as_ref());
        let domains = self.monitors.iter().filter_map(|m| m.settings.http.as_ref()?.domain_name.as_ref());
        items.chain(endpoints().map(|endpoint| &endpoint.port)).chain([&self.id]).all(is_id)
            && endpoints().all(|endpoint| crate::mac::bytes(&endpoint.mac).is_some())
            && cookies.chain(keys).chain(domains).all(|name| settings::is_token(name))
            && self.is_tls_well_formed()
    }
}

#[cfg(test)]
mod tests;
