//! `loligo iscsi serve`: the listener, the sockets, and a new client of the cluster after each fence.

use crate::args::{Cluster, Serve};
use crate::shared_address;
use anyhow::{Context as _, ensure};
use bytes::BytesMut;
use iscsi_core::{Gateway, Transport};
use rados::{Conf, Local, Pool};
use runtime::{Service, daemon};
use rustix::net::sockopt;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinSet, spawn_local};

/// An initiator that is silent for so long is probed by TCP.
const KEEPALIVE: Duration = Duration::from_secs(10);
/// One that acknowledges nothing for so long is dropped, which ends its RESERVE.
const DEAD_AFTER: Duration = Duration::from_secs(40);
/// After `accept` has failed, as it does without file descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

struct Socket(TcpStream);

impl Socket {
    fn new(stream: TcpStream) -> io::Result<Socket> {
        stream.set_nodelay(true)?;
        sockopt::set_socket_keepalive(&stream, true)?;
        sockopt::set_tcp_keepidle(&stream, KEEPALIVE)?;
        sockopt::set_tcp_keepintvl(&stream, KEEPALIVE)?;
        sockopt::set_tcp_user_timeout(&stream, DEAD_AFTER.as_millis() as u32)?;
        Ok(Socket(stream))
    }
}

impl Transport for Socket {
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut BytesMut) -> Poll<io::Result<usize>> {
        pin!(self.0.read_buf(buffer)).poll(cx)
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, slices: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(cx, slices)
    }
}

pub async fn run(cluster: &Cluster, args: &Serve) -> anyhow::Result<()> {
    let conf = cluster.conf()?;
    // A write that timed out could still land, after a later one of the same block.
    conf.set("rados_osd_op_timeout", "0")?;
    let mut service = Service::start(&conf.config(), args.log_file.as_deref(), args.pid_file.as_deref())?;
    daemon::abort_on_panic();

    let listener = TcpListener::bind(args.listen).await;
    let listener = Rc::new(listener.with_context(|| format!("cannot listen on {}", args.listen))?);
    let portal = args.portal.unwrap_or(listener.local_addr()?);
    ensure!(
        !portal.ip().is_unspecified() && portal.port() != 0,
        "initiators cannot be sent to {portal}: name their address of this gateway by --portal"
    );

    let mut listeners = vec![listener.clone()];
    if let Some(ip) = args.shared_address {
        ensure!(portal.ip() != ip, "{ip} is shared, and so cannot be this gateway's own address");
        listeners.extend(shared_address::listen(ip, listener.local_addr()?)?.map(Rc::new));
    }

    let mut stop = pin!(service.stopped());
    loop {
        let (pool, gateway) = tokio::select! {
            started = start(cluster, &conf, portal) => started?,
            () = &mut stop => return Ok(()),
        };
        tracing::info!("the gateway serves at {portal}");

        let mut tasks = JoinSet::new();
        for listener in &listeners {
            tasks.spawn_local(accept(listener.clone(), gateway.clone()));
        }
        if let Some(ip) = args.shared_address {
            tasks.spawn_local(shared_address::compete(pool.clone(), ip));
        }

        let is_fenced = tokio::select! {
            () = gateway.until_fenced() => true,
            () = &mut stop => false,
        };
        tasks.shutdown().await;
        if is_fenced {
            tracing::warn!("the gateway was fenced: it drops its sessions, and joins the cluster anew");
        }

        gateway.stop().await;
        pool.rados.close_admin();
        if !is_fenced {
            tracing::info!("the gateway has stopped");
            return Ok(());
        }
    }
}

async fn start(
    cluster: &Cluster,
    conf: &Conf,
    portal: SocketAddr,
) -> anyhow::Result<(Pool<Local>, Rc<Gateway<Local>>)> {
    let pool = cluster.connect(conf).await?;
    let addr = *pool.rados.addrs().0.first().context("the monitors did not tell this client's address")?;
    let gateway = Gateway::start(pool.clone(), portal, addr).await?;
    pool.rados.open_admin();
    Ok((pool, gateway))
}

async fn accept(listener: Rc<TcpListener>, gateway: Rc<Gateway<Local>>) {
    loop {
        match listener.accept().await.and_then(|(stream, peer)| Ok((Socket::new(stream)?, peer))) {
            Ok((socket, peer)) => {
                let gateway = gateway.clone();
                spawn_local(async move { gateway.serve(socket, peer).await });
            }
            Err(e) => {
                tracing::warn!("cannot accept a connection: {e}");
                tokio::time::sleep(ACCEPT_RETRY).await;
            }
        }
    }
}
