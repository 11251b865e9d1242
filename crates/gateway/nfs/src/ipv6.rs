//! Keeps Ganesha at its one address on a host without IPv6.
//!
//! There it reads `Bind_Addr` as an address of IPv4, but still makes a socket of IPv6, and so listens at all
//! addresses. It binds rightly only if it cannot make that socket.

use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_K, BPF_LD, BPF_RET, BPF_W, seccomp_data, sock_filter, sock_fprog};
use std::mem::offset_of;

/// `::1`, as the kernel lists it.
const LOOPBACK: &str = "00000000000000000000000000000001";

/// As `getaddrinfo` judges it, which does not count the loopback address.
pub fn is_configured() -> bool {
    let addresses = std::fs::read_to_string("/proc/net/if_inet6").unwrap_or_default();
    addresses.lines().any(|line| !line.starts_with(LOOPBACK))
}

/// From now on this process and its programs get EAFNOSUPPORT for a socket of IPv6. It makes only system
/// calls, and changes nothing on a kernel without seccomp.
pub fn refuse_sockets() {
    let step = |code: u32, k: u32, skip: u8| sock_filter { code: code as u16, jt: 0, jf: skip, k };
    let load = |offset: usize| step(BPF_LD | BPF_W | BPF_ABS, offset as u32, 0);
    let skip_unless = |value: u32, skip: u8| step(BPF_JMP | BPF_JEQ | BPF_K, value, skip);

    let mut steps = [
        load(offset_of!(seccomp_data, nr)),
        skip_unless(libc::SYS_socket as u32, 3),
        load(offset_of!(seccomp_data, args)),
        skip_unless(libc::AF_INET6 as u32, 1),
        step(BPF_RET | BPF_K, libc::SECCOMP_RET_ERRNO | libc::EAFNOSUPPORT as u32, 0),
        step(BPF_RET | BPF_K, libc::SECCOMP_RET_ALLOW, 0),
    ];
    let program = sock_fprog { len: steps.len() as u16, filter: steps.as_mut_ptr() };

    // SAFETY: this call takes no pointer.
    unsafe { libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_u64, 0_u64, 0_u64, 0_u64) };
    // SAFETY: the kernel copies the program and its steps, which outlive the call.
    unsafe { libc::prctl(libc::PR_SET_SECCOMP, u64::from(libc::SECCOMP_MODE_FILTER), &raw const program) };
}
