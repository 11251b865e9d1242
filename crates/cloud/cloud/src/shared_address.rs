//! The shared address: the leader listens there, so clients keep one address through a change of leader.
//!
//! Members on several machines move its IP among them. A leader holds it only under its lease, which ends
//! before another can be elected. Members on loopback are on one machine, and hand on the port alone.

use crate::shell::Shell;
use anyhow::bail;
use hostnet::{HeldIp, VirtualIp};
use http::Server;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// Between two checks of the lease.
const POLL: Duration = Duration::from_millis(50);
/// Between two renewals of the IP, and two attempts after a failure.
const RENEW: Duration = Duration::from_millis(500);

/// The IP that a member with the listener `own` has to add to its machine, if any.
pub fn virtual_ip(own: SocketAddr, shared: SocketAddr) -> anyhow::Result<Option<VirtualIp>> {
    match shared.ip() {
        _ if own.ip().is_loopback() => Ok(None),
        IpAddr::V4(ip) => Ok(Some(VirtualIp::new(ip)?)),
        IpAddr::V6(_) => bail!("only an IPv4 address can move between members"),
    }
}

/// Listens at an address that this machine may not have yet.
fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    // `Server::serve` lengthens it.
    const BACKLOG: u32 = 1024;

    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    rustix::net::sockopt::set_ip_freebind(&socket, true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// What the leader holds.
struct Holder {
    address: SocketAddr,
    /// It comes after the listener and goes before it, so no client finds a closed port.
    ip: Option<HeldIp>,
    /// It outlasts a lapse of the lease, and so do its connections.
    server: Option<Rc<Server>>,
    renew_at: Instant,
    /// The last failure, which is logged once.
    failure: String,
}

impl Holder {
    async fn renew(
        &mut self,
        own: SocketAddr,
        serve: impl Fn(TcpListener) -> std::io::Result<Rc<Server>>,
    ) -> anyhow::Result<()> {
        let address = self.address;
        let is_covered = own.ip().is_unspecified() && own.port() == address.port();
        if self.server.is_none() && !is_covered {
            self.server = Some(serve(listen(address)?)?);
        }

        if self.ip.is_none() {
            let ip = spawn_blocking(move || virtual_ip(own, address)).await??;
            self.ip = ip.map(HeldIp::new);
        }

        if let Some(ip) = &mut self.ip {
            ip.renew().await?;
        }

        Ok(())
    }
}

/// Holds the shared address whenever this member leads. Never ends; dropping it gives the address up.
pub async fn hold(
    shell: &Shell,
    own: SocketAddr,
    serve: impl Fn(TcpListener) -> std::io::Result<Rc<Server>>,
) {
    let raft_group = &shell.requests.raft_group;
    let mut membership = shell.membership.subscribe();
    loop {
        let shared = membership.wait_for(|m| m.shared_address.is_some()).await.map(|m| m.shared_address);
        let Ok(Some(address)) = shared else { return };
        let mut holder =
            Holder { address, server: None, ip: None, renew_at: Instant::now(), failure: String::new() };
        while raft_group.info().leads && membership.borrow().shared_address == Some(address) {
            if !raft_group.holds_lease() {
                (holder.ip, holder.renew_at) = (None, Instant::now());
            } else if Instant::now() >= holder.renew_at {
                holder.renew_at = Instant::now() + RENEW;
                let failure =
                    holder.renew(own, &serve).await.err().map(|e| format!("{e:#}")).unwrap_or_default();
                if !failure.is_empty() && failure != holder.failure {
                    tracing::error!("cannot take the shared address {address}: {failure}");
                }
                holder.failure = failure;
            }

            sleep(POLL).await;
        }

        drop(holder);
        sleep(POLL).await;
    }
}
