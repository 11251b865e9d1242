//! What will break later: the warnings of `deploy status`.
//!
//! All hosts probe one list of addresses, their own included. So a port that refuses a neighbour, but takes
//! its own host's connection, is behind a firewall.

use core::net::IpAddr;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Clocks may be so far apart. The monitors are stricter among themselves.
const CLOCK_APART_MS: i64 = 500;

/// One address of a host, with what its neighbours need there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    pub host: String,
    pub address: IpAddr,
    /// TCP ports, each with the hosts that must reach it.
    pub ports: BTreeMap<u16, BTreeSet<String>>,
}

impl Endpoint {
    pub fn ports_for(&self, host: &str) -> Vec<u16> {
        let is_wanted = |users: &BTreeSet<String>| self.host == host || users.contains(host);
        self.ports.iter().filter(|(_, users)| is_wanted(users)).map(|(port, _)| *port).collect()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Connection {
    Accepted,
    Refused,
    /// No answer came, or a firewall's.
    Blocked,
}

/// The way from one host to an [`Endpoint`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Path {
    pub connections: BTreeMap<u16, Connection>,
    /// That of the route.
    pub mtu: Option<u32>,
    /// Small packets are answered, and those of `mtu` bytes are not.
    pub loses_large_packets: bool,
}

/// What one host has found.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Readings {
    /// Daemons that no boot would start, each with the unit that is not enabled.
    pub not_enabled: Vec<(String, String)>,
    /// The same, each with the unit that is masked.
    #[serde(default)]
    pub masked: Vec<(String, String)>,
    /// The agent's bridges that do not exist, by their physical networks.
    pub missing_bridges: BTreeMap<String, String>,
    pub paths: BTreeMap<IpAddr, Path>,
    /// Its clock when it was asked and when it answered, in ms since 1970.
    pub clock: (i64, i64),
}

/// [`Readings`], with the deployer's clock when it asked and when it had the answer.
#[derive(Clone, Debug, Default)]
pub struct Answer {
    pub readings: Readings,
    pub clock: (i64, i64),
}

impl Answer {
    /// The least and the most by which the host's clock is ahead of the deployer's.
    fn lead(&self) -> (i64, i64) {
        (self.readings.clock.1 - self.clock.1, self.readings.clock.0 - self.clock.0)
    }
}

type Answers = BTreeMap<String, Answer>;

/// The warnings about one host that has answered.
pub fn warnings(host: &str, endpoints: &[Endpoint], answers: &Answers) -> Vec<String> {
    let Some(answer) = answers.get(host) else { return Vec::new() };
    let mut all = Vec::new();
    for (daemon, unit) in &answer.readings.not_enabled {
        all.push(format!("no boot would start {daemon}; run `systemctl enable {unit}`"));
    }
    for (daemon, unit) in &answer.readings.masked {
        all.push(format!("no boot would start {daemon}; run `systemctl unmask {unit}`"));
    }
    for (network, bridge) in &answer.readings.missing_bridges {
        all.push(missing_bridge(network, bridge));
    }

    all.extend(clock_apart(answer, answers));
    for endpoint in endpoints.iter().filter(|endpoint| endpoint.host != host) {
        let Some(path) = answer.readings.paths.get(&endpoint.address) else { continue };
        let Some(peer) = answers.get(&endpoint.host) else { continue };
        all.extend(closed_ports(endpoint, path, &peer.readings));
        all.extend(wrong_mtu(host, endpoint, path, endpoints, &peer.readings));
    }

    all
}

pub(crate) fn missing_bridge(network: &str, bridge: &str) -> String {
    format!("the bridge {bridge} of the physical network {network} is missing, so no port of it works here")
}

/// Beside the host in the middle, since the deployer's own clock may be wrong.
fn clock_apart(answer: &Answer, answers: &Answers) -> Option<String> {
    let mut sorted = Vec::from_iter(answers);
    sorted.sort_by_key(|(_, other)| other.lead());
    let (name, middle) = sorted[sorted.len() / 2];

    let ahead = answer.lead().0 - middle.lead().1;
    let behind = middle.lead().0 - answer.lead().1;
    let side = if ahead > behind { "ahead of" } else { "behind" };
    let apart = ahead.max(behind);
    let seconds = apart as f64 / 1000.0;
    (apart > CLOCK_APART_MS)
        .then(|| format!("its clock is {seconds:.1} s {side} that of {name}; check its NTP client"))
}

fn closed_ports(endpoint: &Endpoint, path: &Path, peer: &Readings) -> Option<String> {
    let at_home = |port: u16| peer.paths.get(&endpoint.address)?.connections.get(&port).copied();
    let is_closed = |(port, connection): &(&u16, &Connection)| match connection {
        Connection::Accepted => false,
        Connection::Refused => at_home(**port) == Some(Connection::Accepted),
        Connection::Blocked => true,
    };

    let closed = Vec::from_iter(path.connections.iter().filter(is_closed).map(|(port, _)| port.to_string()));
    if closed.is_empty() {
        return None;
    }

    let Endpoint { host, address, .. } = endpoint;
    let noun = if closed.len() == 1 { "port" } else { "ports" };
    Some(format!(
        "it does not reach TCP {noun} {} of {host} at {address}; check the firewalls",
        closed.join(", ")
    ))
}

fn wrong_mtu(
    host: &str,
    endpoint: &Endpoint,
    path: &Path,
    all: &[Endpoint],
    peer: &Readings,
) -> Option<String> {
    let mtu = path.mtu?;
    let Endpoint { host: name, address, .. } = endpoint;

    // The peer's way back in the same network is the one to our nearest address.
    let own = all.iter().filter(|own| own.host == host).min_by_key(|own| distance(own.address, *address))?;
    let back = peer.paths.get(&own.address).and_then(|back| back.mtu);
    if let Some(back) = back.filter(|back| *back < mtu) {
        return Some(format!("its MTU toward {name} at {address} is {mtu}, but that of {name} is {back}"));
    }

    path.loses_large_packets.then(|| {
        format!("packets of {mtu} bytes to {name} at {address} are lost, and small ones pass; check the switches' MTU")
    })
}

fn distance(a: IpAddr, b: IpAddr) -> u128 {
    let bits = |ip| match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped().to_bits(),
        IpAddr::V6(ip) => ip.to_bits(),
    };
    bits(a) ^ bits(b)
}
