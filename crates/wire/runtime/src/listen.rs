//! The addresses and ports at which a daemon listens.

use crate::config::Config;
use anyhow::Context;
use ipnet::IpNet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::ops::RangeInclusive;
use types::{AddrType, EntityAddr};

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

    anyhow::ensure!(
        list.trim().is_empty() || !found.is_empty(),
        "this host has no address in {side}_network = {list}"
    );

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
