//! This host's part of `deploy status`: it looks at its units and bridges, and probes the other hosts.

use super::system::exists;
use super::{cloud, units};
use deploy_core::Daemon;
use deploy_core::outlook::{Connection, Endpoint, Path, Readings};
use rustix::net::sockopt;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::thread;
use std::time::Duration;

/// Long enough for one lost SYN.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(2500);
/// Nothing listens there, so the peer's kernel answers a datagram with an ICMP error.
const DISCARD_PORT: u16 = 9;
/// Linux sends a host about one such error a second.
const DATAGRAM_TRIES: u32 = 3;
const DATAGRAM_TIMEOUT: Duration = Duration::from_millis(600);

pub fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

fn connect(to: SocketAddr) -> Connection {
    match TcpStream::connect_timeout(&to, CONNECT_TIMEOUT) {
        Ok(_) => Connection::Accepted,
        Err(e) if e.kind() == ErrorKind::ConnectionRefused => Connection::Refused,
        Err(_) => Connection::Blocked,
    }
}

fn is_answered(socket: &UdpSocket, bytes: usize) -> bool {
    let is_refused =
        |result: io::Result<usize>| result.is_err_and(|e| e.kind() == ErrorKind::ConnectionRefused);
    (0..DATAGRAM_TRIES).any(|_| is_refused(socket.send(&vec![0; bytes]).and_then(|_| socket.recv(&mut []))))
}

/// The route's MTU, and whether packets of that size are lost.
fn try_mtu(to: IpAddr) -> io::Result<(u32, bool)> {
    let any: IpAddr = if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect((to, DISCARD_PORT))?;
    socket.set_read_timeout(Some(DATAGRAM_TIMEOUT))?;

    let mtu = if to.is_ipv4() { sockopt::ip_mtu(&socket)? } else { sockopt::ipv6_mtu(&socket)? };
    let headers = if to.is_ipv4() { 28 } else { 48 };
    let largest = (mtu as usize).saturating_sub(headers);

    // A firewall that answers neither size shows nothing.
    Ok((mtu, !is_answered(&socket, largest) && is_answered(&socket, 1)))
}

fn probe(endpoint: &Endpoint, host: &str) -> Option<Path> {
    let ports = endpoint.ports_for(host);
    if ports.is_empty() {
        return None;
    }

    thread::scope(|scope| {
        let start = |port| (port, scope.spawn(move || connect((endpoint.address, port).into())));
        let attempts = Vec::from_iter(ports.into_iter().map(start));

        let mut path = Path::default();
        if endpoint.host != host
            && let Ok((mtu, loses_large_packets)) = try_mtu(endpoint.address)
        {
            path.mtu = Some(mtu);
            path.loses_large_packets = loses_large_packets;
        }

        for (port, attempt) in attempts {
            path.connections.insert(port, attempt.join().ok()?);
        }
        Some(path)
    })
}

/// `host` is this host's name among the endpoints.
pub fn inspect(host: &str, endpoints: &[Endpoint]) -> anyhow::Result<Readings> {
    let asked = now_ms();
    let mut readings = Readings::default();

    let daemons = units::all()?;
    for daemon in &daemons {
        readings.not_enabled.extend(units::missing_at_boot(daemon).map(|unit| (daemon.to_string(), unit)));
        readings.masked.extend(units::masked_at_boot(daemon).map(|unit| (daemon.to_string(), unit)));
    }

    if daemons.contains(&Daemon::Agent) {
        for mapping in cloud::agent_flag("bridge") {
            if let Some((network, bridge)) = mapping.split_once(':')
                && !exists(&format!("/sys/class/net/{bridge}"))
            {
                readings.missing_bridges.insert(network.to_owned(), bridge.to_owned());
            }
        }
    }

    thread::scope(|scope| {
        let start = |endpoint| scope.spawn(move || probe(endpoint, host));
        let probes = Vec::from_iter(endpoints.iter().map(start));
        for (endpoint, probe) in endpoints.iter().zip(probes) {
            readings.paths.extend(probe.join().ok().flatten().map(|path| (endpoint.address, path)));
        }
    });

    readings.clock = (asked, now_ms());
    Ok(readings)
}
