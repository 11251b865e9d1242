//! The host's own IP stack: what it supports, and that it stays off our devices.

use hostnet_core::isolation::sysctls;
use hostnet_core::kernel_objects::KernelObject;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};
use std::collections::BTreeSet;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixDatagram;
use std::sync::LazyLock;
use std::{fs, io};

/// False for a kernel that was built without IPv6, or booted with `ipv6.disable=1`.
pub static HAS_IPV6: LazyLock<bool> = LazyLock::new(|| {
    let socket = socket_with(AddressFamily::INET6, SocketType::DGRAM, SocketFlags::CLOEXEC, None);
    let is_absent = matches!(socket, Err(Errno::AFNOSUPPORT));
    if is_absent {
        tracing::warn!(
            "this kernel has no IPv6: its routers, DHCPv6 and advertisements serve no IPv6 subnet"
        );
    }
    !is_absent
});

/// The objects that this kernel can have.
pub fn supported(mut objects: BTreeSet<KernelObject>) -> BTreeSet<KernelObject> {
    objects.retain(|object| object.ipv6_device().is_none() || *HAS_IPV6);
    objects
}

/// The index of a device of the host. One that is made anew has another.
pub fn index(device: &str) -> io::Result<u32> {
    Ok(rustix::net::netdevice::name_to_index(UnixDatagram::unbound()?, device)?)
}

/// Makes the kernel finish the checksums of what a device of this namespace sends. Else they are left to a
/// card, and between a veth and vhost-net there is none. Some DHCP clients drop such packets.
pub fn disable_checksum_offload(device: &str) -> io::Result<()> {
    /// `ETHTOOL_STXCSUM` of `linux/ethtool.h`.
    const SET_TX_CHECKSUM: u32 = 0x17;
    let mut command_and_value = [SET_TX_CHECKSUM, 0];

    let mut ifr_name = [0; libc::IFNAMSIZ];
    for (to, byte) in ifr_name[..libc::IFNAMSIZ - 1].iter_mut().zip(device.bytes()) {
        *to = byte as libc::c_char;
    }
    let ifr_ifru = libc::__c_anonymous_ifr_ifru { ifru_data: command_and_value.as_mut_ptr().cast() };
    let mut request = libc::ifreq { ifr_name, ifr_ifru };

    let socket = UnixDatagram::unbound()?;
    // SAFETY: the request has a name that ends, and points to an `ethtool_value` that outlives the call.
    let result = unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCETHTOOL as _, &raw mut request) };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Sets the [`sysctls`] of those of these devices that exist. The kernel forgets a device's settings for
/// IPv6 whenever its MTU is too small for that.
pub fn isolate(objects: &BTreeSet<KernelObject>) {
    for object in objects {
        let Some(device) = object.host_device() else { continue };
        for (family, name, value) in sysctls(object) {
            let path = format!("/proc/sys/net/{family}/conf/{device}/{name}");
            let set = |old: String| if old.trim() == value { Ok(()) } else { fs::write(&path, value) };
            if let Err(e) = fs::read_to_string(&path).and_then(set)
                && e.kind() != io::ErrorKind::NotFound
            {
                tracing::warn!("only nftables keeps this host out of a network: {path}: {e}");
            }
        }
    }
}
