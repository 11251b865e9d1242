//! Netlink sockets of nftables: its notifications, and the transactions of `hostnet_core::delta`.

use crate::program::{Failure, run};
use hostnet_core::delta::Delta;
use rustix::io::Errno;
use rustix::net::netlink::{self, SocketAddrNetlink};
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, sockopt};
use rustix::thread::UnshareFlags;
use std::os::fd::OwnedFd;
use std::{io, thread};

/// `NFNLGRP_NFTABLES` of `linux/netfilter/nfnetlink.h`, as a mask of groups.
const NFTABLES_GROUP: u32 = 1 << 6;
/// Notifications that may wait, in bytes. Those of our largest transaction must fit: a loss costs a reload.
const BACKLOG: usize = 256 << 20;
/// More than the longest datagram of notifications.
pub const DATAGRAM: usize = 64 << 10;

fn open() -> io::Result<OwnedFd> {
    Ok(net::socket_with(
        AddressFamily::NETLINK,
        SocketType::RAW,
        SocketFlags::CLOEXEC,
        Some(netlink::NETFILTER),
    )?)
}

/// A socket that gets the notifications of this thread's network namespace.
pub fn subscribe() -> io::Result<OwnedFd> {
    let socket = open()?;
    // In a user namespace only the second is allowed.
    sockopt::set_socket_recv_buffer_size_force(&socket, BACKLOG)
        .or_else(|_| sockopt::set_socket_recv_buffer_size(&socket, BACKLOG))?;
    net::bind(&socket, &SocketAddrNetlink::new(0, NFTABLES_GROUP))?;
    Ok(socket)
}

/// All that waits. The kernel has queued a transaction's messages before its sender goes on.
pub fn drain(socket: &OwnedFd) -> io::Result<Vec<u8>> {
    let mut all = Vec::new();
    let mut datagram = vec![0; DATAGRAM];
    loop {
        match net::recv(socket, &mut datagram[..], RecvFlags::DONTWAIT) {
            Ok((length, _)) => all.extend_from_slice(&datagram[..length]),
            Err(Errno::AGAIN) => return Ok(all),
            Err(e) => return Err(e.into()),
        }
    }
}

fn failed(source: io::Error) -> Failure {
    Failure::Program { program: "netlink", source }
}

/// The notifications that a text causes in an empty network namespace.
fn translate(text: &str) -> Result<Vec<u8>, Failure> {
    let work = || {
        #[expect(deprecated, reason = "it is unsafe only for the table of open files")]
        rustix::thread::unshare(UnshareFlags::NEWNET).map_err(|e| failed(e.into()))?;
        let socket = subscribe().map_err(failed)?;
        run("nft", &["-f", "-"], text, false)?;
        drain(&socket).map_err(failed)
    };
    thread::scope(|scope| scope.spawn(work).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn commit(batch: &[u8]) -> io::Result<()> {
    let socket = open()?;
    sockopt::set_socket_send_buffer_size_force(&socket, batch.len())
        .or_else(|_| sockopt::set_socket_send_buffer_size(&socket, batch.len()))?;
    net::send(&socket, batch, SendFlags::empty())?;
    hostnet_core::netlink::error(&drain(&socket)?)
        .map_or(Ok(()), |number| Err(io::Error::from_raw_os_error(number)))
}

/// Changes the host's tables in one step, or not at all.
pub fn apply(tag: &str, delta: &Delta) -> Result<(), Failure> {
    if delta.is_empty() {
        return Ok(());
    }
    commit(&delta.batch(tag, &translate(&delta.source())?)).map_err(failed)
}
