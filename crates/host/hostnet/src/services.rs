//! [`Services`]: what a host answers its own guests, in a namespace for each network: DHCP, announcements of
//! routers, names, and metadata.

use crate::devices::{self, HAS_IPV6};
use crate::netns::inside;
use crate::resolver::{OwnNames, forward, relay};
use hostnet_core::kernel_objects::{IPV6_MIN_MTU, SERVICES};
use hostnet_core::plan::Network;
use hostnet_core::{Plan, announce, dhcp, dhcp6, dns, names};
use socket2::{Domain, Protocol, Socket, Type};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{Semaphore, watch};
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
/// Connections that may wait to be accepted.
const BACKLOG: i32 = 128;
const BYTES_MAX: usize = 1500;

/// The guest that asks for its metadata. The filters see to it that nobody else has its address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetadataClient {
    pub network: String,
    pub port: String,
    pub address: IpAddr,
}

/// The work on one connection.
pub type Served = Pin<Box<dyn Future<Output = ()>>>;
/// Answers a guest's HTTP on this connection.
pub type Metadata = Rc<dyn Fn(MetadataClient, TcpStream) -> Served>;

/// See the module's documentation. It lives on one thread, in a `LocalSet`.
pub struct Services {
    tag: String,
    metadata: Metadata,
    plan: Rc<RefCell<Plan>>,
    running: BTreeMap<String, Running>,
}

/// The device that a network's sockets were opened on. They are tied to its index, and a small MTU ends their
/// multicast memberships.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Link {
    /// That of the host's end.
    index: u32,
    mtu: u32,
}

type Advertisement = Option<Vec<u8>>;

/// The tasks that serve one network. They end with it.
struct Running {
    link: Link,
    tasks: Vec<AbortHandle>,
    /// The router advertisement, while the network has a router that is announced.
    advertisement: watch::Sender<Advertisement>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.tasks.iter().for_each(AbortHandle::abort);
    }
}

/// The sockets of one network.
struct Sockets {
    dhcp: Socket,
    names: Socket,
    names_tcp: Socket,
    metadata: Socket,
    ipv6: Option<Ipv6Sockets>,
}

struct Ipv6Sockets {
    dhcp: Socket,
    solicitations: Socket,
    announcements: Socket,
    /// The number of the device, which addresses of IPv6 need.
    device: u32,
}

/// A socket at an address that its predecessor may still have: an aborted task drops its sockets later.
fn bound(kind: Type, address: impl Into<SocketAddr>) -> io::Result<Socket> {
    let address = address.into();
    let socket = Socket::new(Domain::for_address(address), kind.nonblocking(), None)?;
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(kind == Type::STREAM)?;
    socket.bind(&address.into())?;
    if kind == Type::STREAM {
        socket.listen(BACKLOG)?;
    }

    Ok(socket)
}

fn ipv6_sockets() -> io::Result<Ipv6Sockets> {
    let dhcp = bound(Type::DGRAM, (Ipv6Addr::UNSPECIFIED, 547))?;
    let device = rustix::net::netdevice::name_to_index(&dhcp, names::SERVICES_INNER)?;
    dhcp.join_multicast_v6(&ALL_DHCP, device)?;

    let raw =
        |protocol: i32| Socket::new(Domain::IPV6, Type::RAW.nonblocking(), Some(Protocol::from(protocol)));
    let solicitations = raw(58)?;
    solicitations.join_multicast_v6(&ALL_ROUTERS, device)?;
    Ok(Ipv6Sockets { dhcp, solicitations, announcements: raw(RAW)?, device })
}

fn sockets(has_ipv6: bool) -> io::Result<Sockets> {
    if let Err(e) = devices::disable_checksum_offload(names::SERVICES_INNER) {
        tracing::warn!("some guests may drop the answers of DHCP, whose checksums stay unfinished: {e}");
    }

    let dhcp = bound(Type::DGRAM, (Ipv4Addr::UNSPECIFIED, 67))?;
    dhcp.set_broadcast(true)?;

    // (An answer to everybody has no route to go by.)
    dhcp.bind_device(Some(names::SERVICES_INNER.as_bytes()))?;
    Ok(Sockets {
        dhcp,
        names: bound(Type::DGRAM, (SERVICES, 53))?,
        names_tcp: bound(Type::STREAM, (SERVICES, 53))?,
        metadata: bound(Type::STREAM, (SERVICES, 80))?,
        ipv6: has_ipv6.then(ipv6_sockets).transpose()?,
    })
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
        let desired: BTreeSet<&String> = plan.ports.iter().map(|p| &p.network).collect();
        self.running.retain(|network, _| desired.contains(network));

        let mut result = Ok(());
        for network in plan.networks.iter().filter(|n| desired.contains(&n.id)) {
            if let Err(e) = self.serve(network) {
                result =
                    Err(io::Error::new(e.kind(), format!("the services of network {}: {e}", network.id)));
            }
        }

        result
    }

    /// True when the guests of this network get answers.
    pub fn is_serving(&self, network: &str) -> bool {
        self.running.contains_key(network)
    }

    /// Opens a network's sockets, unless it has some on the device as it is now.
    fn serve(&mut self, network: &Network) -> io::Result<()> {
        let id = &network.id;
        let advertisement = announce::announcement(network);
        let link = Link { index: devices::index(&names::services(id))?, mtu: network.mtu };
        if let Some(running) = self.running.get(id).filter(|running| running.link == link) {
            if *running.advertisement.borrow() != advertisement {
                running.advertisement.send_replace(advertisement);
            }
            return Ok(());
        }

        let has_ipv6 = *HAS_IPV6 && network.mtu >= IPV6_MIN_MTU;
        let sockets = inside(&names::services_netns(&self.tag, id), move || sockets(has_ipv6))?;
        let (advertisement, current) = watch::channel(advertisement);
        let tasks = self.start(id, sockets, current)?;
        self.running.insert(id.clone(), Running { link, tasks, advertisement });
        Ok(())
    }

    fn start(
        &self,
        network: &str,
        s: Sockets,
        advertisement: watch::Receiver<Advertisement>,
    ) -> io::Result<Vec<AbortHandle>> {
        let context = || (network.to_owned(), self.plan.clone());
        let udp = |socket: Socket| UdpSocket::from_std(socket.into());
        let tcp = |socket: Socket| TcpListener::from_std(socket.into());
        let metadata = tcp(s.metadata)?;
        let (id, plan) = context();
        let answer = self.metadata.clone();

        let metadata = accept(metadata, move |stream, from| {
            let plan = plan.borrow();
            let port = plan.ports.iter().find(|p| p.network == id && p.ips.contains(&from))?;
            let client = MetadataClient { network: id.clone(), port: port.id.clone(), address: from };
            Some(answer(client, stream))
        });

        let (id, plan) = context();
        let own: OwnNames =
            Rc::new(move |message| dns::answer(plan.borrow().networks.iter().find(|n| n.id == id)?, message));
        let by_udp = forward(udp(s.names)?, own.clone());
        let names_tcp =
            accept(tcp(s.names_tcp)?, move |stream, _| Some(Box::pin(relay(stream, own.clone()))));

        let a = context();
        let b = context();
        let mut tasks: Vec<Served> = vec![
            Box::pin(serve_dhcp(udp(s.dhcp)?, a.0, a.1)),
            Box::pin(by_udp),
            Box::pin(names_tcp),
            Box::pin(metadata),
        ];

        if let Some(s) = s.ipv6 {
            tasks.push(Box::pin(serve_dhcp6(udp(s.dhcp)?, b.0, b.1)));
            tasks.push(Box::pin(announce(
                udp(s.solicitations)?,
                udp(s.announcements)?,
                s.device,
                advertisement,
            )));
        }

        Ok(tasks.into_iter().map(|task| tokio::task::spawn_local(task).abort_handle()).collect())
    }
}

/// Takes connections, only so many at a time.
async fn accept(listener: TcpListener, serve: impl Fn(TcpStream, IpAddr) -> Option<Served>) {
    let permits = Arc::new(Semaphore::new(CONNECTIONS));
    loop {
        let Ok(permit) = permits.clone().acquire_owned().await else { return };
        match listener.accept().await {
            Ok((stream, from)) => {
                if let Some(served) = serve(stream, from.ip()) {
                    tokio::task::spawn_local(async move {
                        served.await;
                        drop(permit);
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

/// Announces the network's router: when it comes or changes, when a guest asks, and from time to time.
async fn announce(
    solicitations: UdpSocket,
    sender: UdpSocket,
    device: u32,
    mut advertisement: watch::Receiver<Advertisement>,
) {
    let to = SocketAddr::V6(SocketAddrV6::new(ALL_NODES, 0, 0, device));
    let mut every = tokio::time::interval(ANNOUNCE_EVERY);
    let mut packet = [0; BYTES_MAX];
    loop {
        tokio::select! {
            _ = every.tick() => {}
            Ok(()) = advertisement.changed() => {}
            received = solicitations.recv_from(&mut packet) => {
                if !received.is_ok_and(|(n, _)| n > 0 && packet[0] == SOLICITATION) {
                    continue;
                }
            }
        }

        let found = advertisement.borrow_and_update().clone();
        if let Some(packet) = found {
            let _ = sender.send_to(&packet, to).await;
        }
    }
}
