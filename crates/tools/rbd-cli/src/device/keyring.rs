//! Hands a cephx key to the kernel's key retention service, so that no text in sysfs holds it.

use std::ffi::CString;
use std::io;

/// Adds an encoded key to this process's keyring, which ends with the process. The kernel's client copies it
/// when the same thread names it in `key=`. ENODEV without libceph, ENOSYS without keyrings.
pub fn add(description: &str, key: &[u8]) -> io::Result<()> {
    let description = CString::new(description)?;

    // SAFETY: both strings end with NUL, and `key` has the given length. The kernel only reads them, and only
    // during the call.
    let serial = unsafe {
        libc::syscall(
            libc::SYS_add_key,
            c"ceph".as_ptr(),
            description.as_ptr(),
            key.as_ptr(),
            key.len(),
            libc::c_long::from(libc::KEY_SPEC_PROCESS_KEYRING),
        )
    };
    if serial < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
