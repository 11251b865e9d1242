//! The host's own IP stack: what it supports, and that it stays off our devices.

use hostnet_core::isolation::sysctls;
use hostnet_core::kernel_objects::KernelObject;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};
use std::collections::BTreeSet;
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
