//! Makes a listener ignore new connections, without refusing them.
//!
//! The listener demands the highest TTL (RFC 5082), which clients do not use: they send 64 or 128. A socket
//! filter that drops SYNs would be exact, but newer kernels allow that only with `CAP_NET_ADMIN`.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd};
use tokio::net::{TcpListener, TcpStream};

pub(crate) fn ignore_new_connections(listener: &TcpListener, addr: SocketAddr) -> io::Result<()> {
    set_min_ttl(listener, addr, u8::MAX)
}

/// A connection whose handshake was under way has inherited the listener's demand.
pub(crate) fn hear_client(stream: &TcpStream, addr: SocketAddr) -> io::Result<()> {
    set_min_ttl(stream, addr, 0)
}

fn set_min_ttl(socket: &impl AsFd, addr: SocketAddr, ttl: u8) -> io::Result<()> {
    if addr.is_ipv6() {
        set_option(socket, libc::IPPROTO_IPV6, libc::IPV6_MINHOPCOUNT, ttl.into())?;
    }

    // A socket of IPv6 may serve IPv4, too.
    set_option(socket, libc::IPPROTO_IP, libc::IP_MINTTL, ttl.into())
}

fn set_option(
    socket: &impl AsFd,
    level: libc::c_int,
    name: libc::c_int,
    value: libc::c_int,
) -> io::Result<()> {
    let fd = socket.as_fd().as_raw_fd();
    let len = size_of_val(&value) as libc::socklen_t;

    // SAFETY: the call reads `len` bytes of `value`.
    let result = unsafe { libc::setsockopt(fd, level, name, (&raw const value).cast(), len) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
