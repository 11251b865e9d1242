//! An address that moves between gateways, for initiators that know only one portal.
//!
//! Its holder has a lock that lapses. The address guards no data: whoever gets a login there redirects it to
//! the export's owner, as at any portal. So two holders for a moment cost only a session.

use anyhow::{Context, ensure};
use hostnet::{HeldIp, VirtualIp};
use rados::lock::Lock;
use rados::{Errno, Local, OsdFlags, Pool};
use rustix::net::sockopt;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

const RENEW: Duration = Duration::from_millis(500);
/// It outlasts the address of a holder that was killed right after its last renewal.
const LOCK_DURATION: Duration = VirtualIp::LIFETIME.saturating_mul(2);
/// The storage may stand still for so long while a host fails. The holder keeps the address meanwhile.
const PATIENCE: Duration = Duration::from_secs(5);
const BACKLOG: u32 = 1024;

/// Listens before the host has the address. It refuses an address that the host could never hold.
pub fn listen(ip: Ipv4Addr, own: SocketAddr) -> anyhow::Result<Option<TcpListener>> {
    VirtualIp::new(ip)?;
    if own.ip().is_unspecified() {
        return Ok(None);
    }

    let address = SocketAddr::from((ip, own.port()));
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    sockopt::set_ip_freebind(&socket, true)?;
    socket.bind(address).with_context(|| format!("cannot listen on {address}"))?;
    Ok(Some(socket.listen(BACKLOG)?))
}

/// Holds the address whenever no other gateway does. Dropping the future gives it up.
pub async fn compete(pool: Pool<Local>, ip: Ipv4Addr) {
    // On a full cluster, initiators must still read and discard.
    let pool = Pool { flags: pool.flags | OsdFlags::FULL_TRY, ..pool };
    let mut logged = String::new();
    loop {
        if let Err(e) = hold(&pool, ip).await
            && logged != e.to_string()
        {
            tracing::warn!("the gateway does not hold {ip}: {e:#}");
            logged = e.to_string();
        }

        // Longer than the others wait, so that one of them takes over from a holder that has failed.
        sleep(2 * RENEW).await;
    }
}

/// Waits for the lock, and holds the address until something fails.
async fn hold(pool: &Pool<Local>, ip: Ipv4Addr) -> anyhow::Result<()> {
    let mut address = HeldIp::new(spawn_blocking(move || VirtualIp::new(ip)).await??);
    ensure!(address.has_carrier().await?, "its link is down");

    while !try_lock(pool, ip).await? {
        sleep(RENEW).await;
    }
    tracing::info!("the gateway holds {ip}");

    tokio::select! {
        lost = keep_lock(pool, ip) => lost,
        failed = keep_address(&mut address) => failed,
    }
}

async fn keep_lock(pool: &Pool<Local>, ip: Ipv4Addr) -> anyhow::Result<()> {
    loop {
        sleep(RENEW).await;
        ensure!(try_lock(pool, ip).await?, "another gateway has taken it");
    }
}

async fn keep_address(address: &mut HeldIp) -> anyhow::Result<()> {
    loop {
        // The lock may go by another network than the initiators.
        ensure!(address.has_carrier().await?, "its link is down");
        address.renew().await?;
        sleep(RENEW).await;
    }
}

/// Takes or renews the lock. False if another gateway has it.
async fn try_lock(pool: &Pool<Local>, ip: Ipv4Addr) -> anyhow::Result<bool> {
    let lock = Lock { name: "holder".to_owned(), duration: LOCK_DURATION, renew: true, ..Lock::default() };
    let answer = timeout(PATIENCE, pool.lock_exclusive(format!("iscsi_address.{ip}"), &lock)).await;

    match answer.context("the storage does not answer")? {
        Ok(()) => Ok(true),
        Err(Errno::EBUSY) => Ok(false),
        Err(e) => Err(e).context("its lock is refused"),
    }
}
