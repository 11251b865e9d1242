//! The addresses and ports at which a daemon listens.

use crate::config::Config;
use anyhow::Context;
use ipnet::IpNet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};
use types::{AddrType, AddrVec, EntityAddr};

/// A daemon that fails only after so long stays below systemd's limit of starts, however late its network is.
const ADDRESS_PATIENCE: Duration = Duration::from_secs(30);
const ADDRESS_POLL: Duration = Duration::from_millis(250);

/// An error that ends when the host's network is up.
#[derive(Debug)]
struct NoAddress(String);

impl std::fmt::Display for NoAddress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

/// Repeats `find` while the host lacks the address. It blocks, since a daemon can do nothing without one.
fn await_address(mut find: impl FnMut() -> anyhow::Result<IpAddr>) -> anyhow::Result<IpAddr> {
    let mut deadline = None;
    loop {
        let missing = match find().and_then(check_own) {
            Err(e) if e.is::<NoAddress>() => e,
            result => return result,
        };

        let deadline = *deadline.get_or_insert_with(|| {
            tracing::warn!("waiting for the network: {missing}");
            Instant::now() + ADDRESS_PATIENCE
        });
        if Instant::now() > deadline {
            return Err(missing);
        }
        std::thread::sleep(ADDRESS_POLL);
    }
}

/// A bind also fails for an IPv6 address that is listed, but still checked for duplicates.
fn check_own(ip: IpAddr) -> anyhow::Result<IpAddr> {
    if UdpSocket::bind((ip, 0)).is_err_and(|e| e.kind() == io::ErrorKind::AddrNotAvailable) {
        anyhow::bail!(NoAddress(format!("cannot listen on {ip}, which is no address of this host")));
    }
    Ok(ip)
}

/// Waits for a while until the host has this address.
pub fn await_own(ip: IpAddr) -> anyhow::Result<IpAddr> {
    await_address(|| Ok(ip))
}

/// Waits for a while for the address for clients. Without options, it is the one that leads to the monitors.
pub fn await_public(config: &Config, mons: &[AddrVec]) -> anyhow::Result<IpAddr> {
    await_address(|| {
        let routed = || mons.iter().flat_map(|mon| &mon.0).find_map(|addr| toward(addr.sock?).ok());
        let found = chosen(config, "public", &own_addresses()?)?.or_else(routed);
        found.ok_or_else(|| {
            anyhow::anyhow!(NoAddress("this host has no route to the monitors of mon_host".into()))
        })
    })
}

/// The same for the address between OSDs, which is the public one without options.
pub fn await_cluster(config: &Config, public: IpAddr) -> anyhow::Result<IpAddr> {
    await_address(|| Ok(chosen(config, "cluster", &own_addresses()?)?.unwrap_or(public)))
}

/// All addresses of this host.
pub fn own_addresses() -> io::Result<Vec<IpAddr>> {
    Ok(if_addrs::get_if_addrs()?.iter().map(if_addrs::Interface::ip).collect())
}

/// The address that the options choose for a side, `public` or `cluster`: `<side>_addr`, else one of `own` in
/// `<side>_network`. `None` when neither is set.
pub fn chosen(config: &Config, side: &str, own: &[IpAddr]) -> anyhow::Result<Option<IpAddr>> {
    let text = config.str(&format!("{side}_addr"));
    let text = text.trim().trim_start_matches("v2:").trim_start_matches("v1:");
    if !text.is_empty() {
        let ip = text.parse().or_else(|_| text.parse::<SocketAddr>().map(|s| s.ip()));
        return ip.map(Some).with_context(|| format!("{side}_addr = {text:?} is no address"));
    }

    let list = config.str(&format!("{side}_network"));
    let mut found = Vec::new();
    for text in list.split([',', ';', ' ', '\t']).filter(|n| !n.is_empty()) {
        let net: IpNet = text.parse().with_context(|| format!("{side}_network: {text:?} is no network"))?;
        found.extend(own.iter().copied().find(|ip| net.contains(ip)));
    }

    if !list.trim().is_empty() && found.is_empty() {
        anyhow::bail!(NoAddress(format!("this host has no address in {side}_network = {list}")));
    }

    let allowed = found.iter().copied().filter(|ip| ip.is_ipv6() || config.bool("ms_bind_ipv4"));
    // Stock refuses an IPv6 network without `ms_bind_ipv6`. Here it only comes last.
    let first = allowed.min_by_key(|ip| ip.is_ipv6() && !config.bool("ms_bind_ipv6"));
    anyhow::ensure!(
        first.is_some() || found.is_empty(),
        "ms_bind_ipv4 is off, and this host has no IPv6 address in {side}_network = {list}"
    );
    Ok(first)
}

/// The address from which this host would reach a peer. No packet is sent.
pub fn toward(peer: SocketAddr) -> io::Result<IpAddr> {
    let any: IpAddr =
        if peer.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(peer)?;
    Ok(socket.local_addr()?.ip())
}

/// An address without a port for each protocol that the daemon serves.
pub fn any_port(config: &Config, ip: IpAddr) -> Vec<EntityAddr> {
    let kinds = [AddrType::Msgr2].into_iter().chain(config.bool("ms_bind_msgr1").then_some(AddrType::Legacy));
    kinds.map(|kind| EntityAddr::new(kind, SocketAddr::new(ip, 0), 0)).collect()
}

/// The ports that firewalls open for Ceph. On loopback the system chooses, since many clusters may share it.
pub fn ports(config: &Config, ip: IpAddr) -> anyhow::Result<RangeInclusive<u16>> {
    let port = |name| u16::try_from(config.int(name)).with_context(|| format!("{name} is no port"));
    Ok(if ip.is_loopback() { 0..=0 } else { port("ms_bind_port_min")?..=port("ms_bind_port_max")? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Identity;

    #[test]
    fn an_address_wins_over_networks_and_a_foreign_network_is_an_error() {
        let own = ["127.0.0.1", "10.0.1.5", "10.0.2.5", "fd00::5"].map(|a| a.parse().unwrap());
        let with = |text: &str| {
            let mut config = Config::new(Identity::new("osd", "0"));
            config.load_text(text).unwrap();
            chosen(&config, "public", &own).map_err(|e| e.to_string())
        };

        assert_eq!(with("cluster_network = 10.0.1.0/24"), Ok(None));
        assert_eq!(with("public_network = 10.9.0.0/16, 10.0.2.0/24"), Ok(Some(own[2])));
        assert_eq!(with("public_network = 10.0.2.0/24\npublic_addr = 10.0.1.5"), Ok(Some(own[1])));
        assert!(with("public_network = 10.9.0.0/16").unwrap_err().contains("no address in"));
        assert!(with("public_network = lan").unwrap_err().contains("no network"));

        let both = "public_network = fd00::/64, 10.0.1.0/24\n";
        assert_eq!(with(both), Ok(Some(own[1])));
        assert_eq!(with(&format!("{both}ms_bind_ipv6 = true")), Ok(Some(own[3])));
        assert_eq!(with(&format!("{both}ms_bind_ipv4 = false")), Ok(Some(own[3])));
        assert_eq!(with("public_network = fd00::/64"), Ok(Some(own[3])));
        assert!(with("public_network = 10.0.1.0/24\nms_bind_ipv4 = false").unwrap_err().contains("is off"));
    }
}
