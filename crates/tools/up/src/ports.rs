//! Ports for daemons that keep theirs across restarts.

use anyhow::Context;
use std::net::TcpListener;

/// The first of `count` free ports in a row. They lie below those that the kernel hands out, so that no OSD
/// and no connection takes one while its monitor is down.
pub(crate) fn free_ports(count: u16) -> anyhow::Result<u16> {
    let is_free = |first: &u16| (*first..first + count).all(|p| TcpListener::bind(("127.0.0.1", p)).is_ok());
    let mut tries = (0..100).map(|_| 20_000 + (runtime::System::random_u64() % 12_000) as u16);
    tries.find(is_free).context("no ports are free: name the first by --port")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn monitors_get_no_port_that_the_kernel_hands_out() {
        // Linux's `ip_local_port_range` begins here.
        assert!((0..100).all(|_| free_ports(18).unwrap() + 18 <= 32_768));
    }
}
