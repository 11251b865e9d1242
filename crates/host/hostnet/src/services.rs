//! [`Services`]: what a host answers its own guests, in a namespace for each network: DHCP, announcements of
//! routers, names, and metadata.

use crate::names::{forward, relay};
use crate::space::inside;
use hostnet_core::things::SERVICES;
use hostnet_core::{Plan, announce, dhcp, dhcp6, names};
use socket2::{Domain, Protocol, Socket, Type};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Semaphore;
use tokio::task::AbortHandle;

const ALL_ROUTERS: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 2);
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
const ALL_DHCP: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 1, 2);
/// The number of a raw protocol whose headers the sender writes.
const RAW: i32 = 255;
const SOLICITATION: u8 = 133;
/// Without being asked, a router is announced so often.
const ANNOUNCE_EVERY: Duration = Duration::from_secs(200);
/// Connections of one network's guests at a time.
const CONNECTIONS: usize = 64;
const BYTES_MAX: usize = 1500;

/// The guest that asks for its metadata. The filters see to it that nobody else has its address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Asker {
    /// The network.
    pub network: String,
    /// The port.
    pub port: String,
    /// Its address.
    pub address: IpAddr,
}

/// The work on one connection.
pub type Served = Pin<Box<dyn Future<Output = ()>>>;
/// Answers a guest's HTTP on this connection.
pub type Metadata = Rc<dyn Fn(Asker, TcpStream) -> Served>;

/// See the module's documentation. It lives on one thread, in a `LocalSet`.
pub struct Services {
    tag: String,
    metadata: Metadata,
    plan: Rc<RefCell<Plan>>,
    running: BTreeMap<String, Vec<AbortHandle>>,
}

/// The sockets of one network.
struct Sockets {
    dhcp: std::net::UdpSocket,
    dhcp6: std::net::UdpSocket,
    solicitations: std::net::UdpSocket,
    announcements: std::net::UdpSocket,
    names: std::net::UdpSocket,
    names_tcp: std::net::TcpListener,
    metadata: std::net::TcpListener,
    /// The number of the device, which addresses of IPv6 need.
    device: u32,
}

fn sockets() -> io::Result<Sockets> {
    let dhcp = std::net::UdpSocket::bind(("0.0.0.0", 67))?;
    dhcp.set_broadcast(true)?;
    // (An answer to everybody has no route to go by.)
    socket2::SockRef::from(&dhcp).bind_device(Some(names::SERVICES_INNER.as_bytes()))?;
    let device = rustix::net::netdevice::name_to_index(&dhcp, names::SERVICES_INNER)?;
    let dhcp6 = std::net::UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 547))?;
    dhcp6.join_multicast_v6(&ALL_DHCP, device)?;
    let raw = |protocol: i32| Socket::new(Domain::IPV6, Type::RAW, Some(Protocol::from(protocol)));
    let solicitations: std::net::UdpSocket = raw(58)?.into();
    solicitations.join_multicast_v6(&ALL_ROUTERS, device)?;
    let announcements: std::net::UdpSocket = raw(RAW)?.into();
    let sockets = Sockets {
        dhcp,
        dhcp6,
        solicitations,
        announcements,
        names: std::net::UdpSocket::bind((SERVICES, 53))?,
        names_tcp: std::net::TcpListener::bind((SERVICES, 53))?,
        metadata: std::net::TcpListener::bind((SERVICES, 80))?,
        device,
    };
    for s in [&sockets.dhcp, &sockets.dhcp6, &sockets.solicitations, &sockets.announcements, &sockets.names] {
        s.set_nonblocking(true)?;
    }
    sockets.names_tcp.set_nonblocking(true)?;
    sockets.metadata.set_nonblocking(true)?;
    Ok(sockets)
}

impl Services {
    /// `tag` is the one that [`crate::Kernel`] has.
    pub fn new(tag: &str, metadata: Metadata) -> Services {
        Services { tag: tag.to_owned(), metadata, plan: Rc::default(), running: BTreeMap::new() }
    }

    /// Serves the guests of this plan from now on, which the kernel must be equal to. Work that goes on is
    /// not interrupted.
    ///
    /// # Errors
    /// When a network's sockets cannot be opened; the others are served.
    pub fn update(&mut self, plan: &Plan) -> io::Result<()> {
        *self.plan.borrow_mut() = plan.clone();
        let wanted: BTreeSet<&String> = plan.ports.iter().map(|p| &p.network).collect();
        self.running.retain(|network, tasks| {
            let stays = wanted.contains(network);
            if !stays {
                tasks.iter().for_each(AbortHandle::abort);
            }
            stays
        });
        let new = wanted.into_iter().filter(|n| !self.running.contains_key(*n));
        let mut result = Ok(());
        for network in new.collect::<Vec<&String>>() {
            let sockets = inside(&names::services_space(&self.tag, network), sockets);
            match sockets.and_then(|s| self.start(network, s)) {
                Ok(tasks) => drop(self.running.insert(network.clone(), tasks)),
                Err(e) => result = Err(e),
            }
        }
        result
    }

    fn start(&self, network: &str, s: Sockets) -> io::Result<Vec<AbortHandle>> {
        let here = || (network.to_owned(), self.plan.clone());
        let (dhcp, dhcp6) = (UdpSocket::from_std(s.dhcp)?, UdpSocket::from_std(s.dhcp6)?);
        let (asked, says) = (UdpSocket::from_std(s.solicitations)?, UdpSocket::from_std(s.announcements)?);
        let (names, names_tcp) = (UdpSocket::from_std(s.names)?, TcpListener::from_std(s.names_tcp)?);
        let metadata = TcpListener::from_std(s.metadata)?;
        let (id, plan) = here();
        let answer = self.metadata.clone();
        let metadata = accept(metadata, move |stream, from| {
            let plan = plan.borrow();
            let port = plan.ports.iter().find(|p| p.network == id && p.ips.contains(&from))?;
            let asker = Asker { network: id.clone(), port: port.id.clone(), address: from };
            Some(answer(asker, stream))
        });
        let names_tcp = accept(names_tcp, |stream, _| Some(Box::pin(relay(stream))));
        let (a, b, c) = (here(), here(), here());
        let tasks = [
            tokio::task::spawn_local(serve_dhcp(dhcp, a.0, a.1)),
            tokio::task::spawn_local(serve_dhcp6(dhcp6, b.0, b.1)),
            tokio::task::spawn_local(announce(asked, says, s.device, c.0, c.1)),
            tokio::task::spawn_local(forward(names)),
            tokio::task::spawn_local(names_tcp),
            tokio::task::spawn_local(metadata),
        ];
        Ok(tasks.iter().map(tokio::task::JoinHandle::abort_handle).collect())
    }
}
impl Drop for Services {
    fn drop(&mut self) {
        self.running.values().flatten().for_each(AbortHandle::abort);
    }
}

/// Takes connections, only so many at a time.
async fn accept(listener: TcpListener, serve: impl Fn(TcpStream, IpAddr) -> Option<Served>) {
    let places = Arc::new(Semaphore::new(CONNECTIONS));
    loop {
        let Ok(place) = places.clone().acquire_owned().await else { return };
        match listener.accept().await {
            Ok((stream, from)) => {
                if let Some(served) = serve(stream, from.ip()) {
                    tokio::task::spawn_local(async move {
                        served.await;
                        drop(place);
                    });
                }
            }
            // (The process has too many files open, mostly.)
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

async fn serve_dhcp(socket: UdpSocket, network: String, plan: Rc<RefCell<Plan>>) {
    let mut packet = [0; BYTES_MAX];
    loop {
        let Ok((n, _)) = socket.recv_from(&mut packet).await else { continue };
        let reply = {
            let plan = plan.borrow();
            let found = plan.networks.iter().find(|n| n.id == network);
            found.and_then(|found| dhcp::answer(found, &plan.ports, &packet[..n]))
        };
        if let Some(reply) = reply
            && let Err(e) = socket.send_to(&reply.bytes, (reply.to, 68)).await
        {
            tracing::warn!("DHCP for {} in network {network}: {e}", reply.to);
        }
    }
}

async fn serve_dhcp6(socket: UdpSocket, network: String, plan: Rc<RefCell<Plan>>) {
    let mut packet = [0; BYTES_MAX];
    loop {
        let Ok((n, from)) = socket.recv_from(&mut packet).await else { continue };
        let SocketAddr::V6(from) = from else { continue };
        let reply = {
            let plan = plan.borrow();
            let found = plan.networks.iter().find(|n| n.id == network);
            found.and_then(|found| dhcp6::answer(found, &plan.ports, *from.ip(), &packet[..n]))
        };
        if let Some(reply) = reply {
            let _ = socket.send_to(&reply, from).await;
        }
    }
}

/// Announces the network's router, when a guest asks for one and from time to time.
async fn announce(asked: UdpSocket, says: UdpSocket, device: u32, network: String, plan: Rc<RefCell<Plan>>) {
    let to = SocketAddr::V6(SocketAddrV6::new(ALL_NODES, 0, 0, device));
    let mut every = tokio::time::interval(ANNOUNCE_EVERY);
    let mut packet = [0; BYTES_MAX];
    loop {
        tokio::select! {
            _ = every.tick() => {}
            received = asked.recv_from(&mut packet) => {
                if !received.is_ok_and(|(n, _)| n > 0 && packet[0] == SOLICITATION) {
                    continue;
                }
            }
        }
        let found = plan.borrow().networks.iter().find(|n| n.id == network).and_then(announce::announcement);
        if let Some(packet) = found {
            let _ = says.send_to(&packet, to).await;
        }
    }
}
