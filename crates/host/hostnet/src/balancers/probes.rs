//! [`Probes`]: a balancer's monitors. They probe from its namespace, so they see what its traffic does.

use crate::netns::inside;
use hostnet_core::balancer::health::{Probe, STATUS_BYTES, Tracker, relay_header};
use hostnet_core::balancer::proxy::{PROBES_MAX, RELAY};
use hostnet_core::balancer::settings::MonitorType;
use hostnet_core::balancer::{Balancer, Health};
use socket2::{Domain, Protocol, Socket, Type};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::{TcpSocket, UdpSocket};
use tokio::sync::{Mutex, Semaphore, watch};
use tokio::task::{AbortHandle, spawn_local};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

/// Between the starts of two probes on a host. So balancers cannot keep the agent busy.
pub const SPACING: Duration = Duration::from_millis(1);
/// One probe of each balancer waits for it, so they take turns.
static HOSTS_TURN: Mutex<()> = Mutex::const_new(());

struct Shared {
    netns: String,
    health: watch::Sender<Health>,
    permits: Semaphore,
    turn: Mutex<()>,
}

struct Task {
    probe: Probe,
    handle: AbortHandle,
}

impl Drop for Task {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

pub struct Probes {
    shared: Rc<Shared>,
    /// By the members' ids.
    tasks: BTreeMap<String, Task>,
}

/// Without it, a socket of UDP does not learn that its host is unreachable.
fn receive_errors(socket: &Socket, is_v6: bool) -> io::Result<()> {
    let (level, name) =
        if is_v6 { (libc::SOL_IPV6, libc::IPV6_RECVERR) } else { (libc::SOL_IP, libc::IP_RECVERR) };
    let on: libc::c_int = 1;

    // SAFETY: the descriptor is open, and the pointer and the length are those of `on`.
    let result = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            level,
            name,
            (&raw const on).cast(),
            size_of_val(&on) as libc::socklen_t,
        )
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

fn open(netns: &str, kind: MonitorType, to: SocketAddr) -> io::Result<Socket> {
    let (kind, protocol) = match kind {
        MonitorType::Tcp | MonitorType::Http | MonitorType::Https | MonitorType::TlsHello => {
            (Type::STREAM, Protocol::TCP)
        }
        MonitorType::Udp => (Type::DGRAM, Protocol::UDP),
        MonitorType::Ping => (Type::DGRAM, if to.is_ipv6() { Protocol::ICMPV6 } else { Protocol::ICMPV4 }),
    };

    let socket = inside(netns, || Socket::new(Domain::for_address(to), kind.nonblocking(), Some(protocol)))?;
    if protocol == Protocol::UDP {
        receive_errors(&socket, to.is_ipv6())?;
    }

    Ok(socket)
}

/// True if a handshake has failed at a server that speaks TLS. It may want a client's certificate or a name.
fn is_tls_refusal(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    matches!(cause, Some(rustls::Error::AlertReceived(_) | rustls::Error::PeerIncompatible(_)))
}

/// Where a probe's own connection goes.
fn first_hop(probe: &Probe) -> SocketAddr {
    if probe.relayed_for.is_some() { RELAY } else { probe.to }
}

async fn probe_by_tcp(socket: Socket, probe: &Probe) -> io::Result<bool> {
    let mut tcp = TcpSocket::from_std_stream(socket.into()).connect(first_hop(probe)).await?;
    if let Some(pool) = &probe.relayed_for {
        tcp.write_all(&relay_header(pool, probe.to)).await?;
    } else if let Some(header) = probe.proxy_header {
        let bytes = header.bytes(tcp.local_addr()?, probe.to);
        tcp.write_all(&bytes).await?;
    }

    // As HAProxy's `ssl-hello-chk`, it takes an alert for an answer.
    if probe.monitor.kind == MonitorType::TlsHello {
        return Ok(tls::probe(tcp, None).await.err().is_none_or(|error| is_tls_refusal(&error)));
    }

    let Some(http) = &probe.monitor.http else { return Ok(true) };
    let mut stream: Box<dyn tls::Stream> = match probe.monitor.kind {
        MonitorType::Https if probe.relayed_for.is_none() => {
            tls::probe(tcp, http.domain_name.as_deref()).await?
        }
        _ => Box::new(tcp),
    };
    stream.write_all(http.request(probe.to).as_bytes()).await?;
    stream.flush().await?;

    let mut head = [0; STATUS_BYTES];
    stream.read_exact(&mut head).await?;
    Ok(http.accepts(&head))
}

async fn run_probe(socket: Socket, probe: &Probe) -> io::Result<bool> {
    if !matches!(probe.monitor.kind, MonitorType::Udp | MonitorType::Ping) {
        return probe_by_tcp(socket, probe).await;
    }

    let to = probe.to;
    socket.connect(&to.into())?;
    // The kernel completes an echo request. Any bytes do for UDP.
    let echo_request = if to.is_ipv6() { 128 } else { 8 };
    socket.send(&[echo_request, 0, 0, 0, 0, 0, 0, 0])?;
    let socket = UdpSocket::from_std(socket.into())?;
    socket.ready(Interest::READABLE | Interest::ERROR).await?;
    Ok(socket.take_error()?.is_none())
}

/// Returns when a probe of the balancer with this queue may start.
pub async fn await_turn(queue: &Mutex<()>) {
    let _first_of_balancer = queue.lock().await;
    let _first_of_host = HOSTS_TURN.lock().await;
    sleep(SPACING).await;
}

async fn monitor(shared: Rc<Shared>, member: String, probe: Probe) {
    let monitor = &probe.monitor;
    let seconds = |seconds: u32| Duration::from_secs(seconds.max(1).into());
    let mut tracker = Tracker::new(shared.health.borrow().get(&member).copied());
    let mut ticks = interval(seconds(monitor.delay));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

    loop {
        ticks.tick().await;
        let _permit = shared.permits.acquire().await;
        await_turn(&shared.turn).await;

        let socket = match open(&shared.netns, monitor.kind, first_hop(&probe)) {
            Ok(socket) => socket,
            // The host's own failure says nothing about the member.
            Err(e) => {
                tracing::debug!("no socket for a probe of member {member}: {e}");
                continue;
            }
        };

        let has_passed = match timeout(seconds(monitor.timeout), run_probe(socket, &probe)).await {
            Ok(result) => result.unwrap_or(false),
            // A service of UDP need not answer.
            Err(_) => monitor.kind == MonitorType::Udp,
        };

        if let Some(is_up) = tracker.note(monitor, has_passed) {
            shared.health.send_modify(|health| health.extend([(member.clone(), is_up)]));
        }
    }
}

impl Probes {
    pub fn new(netns: String, health: watch::Sender<Health>) -> Probes {
        let shared =
            Shared { netns, health, permits: Semaphore::new(PROBES_MAX as usize), turn: Mutex::new(()) };
        Probes { shared: Rc::new(shared), tasks: BTreeMap::new() }
    }

    /// Ends the probes that have changed. A member without a monitor loses its health.
    pub fn retain(&mut self, balancer: &Balancer) {
        let desired = balancer.probes();
        self.tasks.retain(|id, task| desired.get(id) == Some(&task.probe));
        self.shared.health.send_modify(|health| health.retain(|id, _| desired.contains_key(id)));
    }

    /// Starts those that are missing. The namespace must have its devices.
    pub fn start(&mut self, balancer: &Balancer) {
        for (member, probe) in balancer.probes() {
            self.tasks.entry(member.clone()).or_insert_with(|| {
                let task = spawn_local(monitor(self.shared.clone(), member.clone(), probe.clone()));
                Task { probe, handle: task.abort_handle() }
            });
        }
    }
}
