//! [`LinkWatch`]: learns that a device has gone or has left its bridge, without listing all devices.

use crate::netfilter::drain;
use rustix::net::netlink::SocketAddrNetlink;
use rustix::net::{self, AddressFamily, SocketFlags, SocketType};
use std::io;
use std::os::fd::OwnedFd;

/// `RTMGRP_LINK` of `linux/rtnetlink.h`.
const LINK_GROUP: u32 = 1;

/// The kernel's notifications about the devices of this network namespace.
#[derive(Debug)]
pub struct LinkWatch(OwnedFd);

impl LinkWatch {
    pub fn new() -> io::Result<LinkWatch> {
        let socket = net::socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, None)?;
        net::bind(&socket, &SocketAddrNetlink::new(0, LINK_GROUP))?;
        Ok(LinkWatch(socket))
    }

    /// True if that has happened since the last call, or notifications were lost.
    pub fn take_loss(&self) -> bool {
        match drain(&self.0) {
            Ok(notifications) => hostnet_core::netlink::has_deleted_link(&notifications),
            Err(_) => {
                // The error comes first, and the queue behind it.
                let _ = drain(&self.0);
                true
            }
        }
    }
}
