//! [`Keys`]: the files of one HAProxy, which no other can read.
//!
//! They are in memory and have no name in a file system, so they end with the last process that has them
//! open. Another process could reach them only through `/proc/PID`, or by tracing. Linux allows both only if
//! the user and the group are the same. So a proxy with keys has a group of its own. Its user stays that of
//! all proxies: a new process shares its ports with the old one, and that needs equal users.

use hostnet_core::balancer::{Balancer, tls};
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{Resource, Rlimit, setrlimit};
use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::os::unix::process::CommandExt;
use std::process::Command;

/// The first of a range of ids that neither Debian nor systemd gives out.
const GROUPS_START: u32 = 0x7000_0000;
/// The bits in which the inodes of namespaces differ.
const INODE_BITS: u32 = 0x0fff_ffff;

#[derive(Default)]
pub struct Keys {
    files: Vec<File>,
    /// By the files' names.
    paths: BTreeMap<String, String>,
}

/// The group of this thread's namespace. No other namespace has its inode while a process lives in it.
fn own_group() -> io::Result<u32> {
    let inode = fs::metadata("/proc/thread-self/ns/net")?.ino();
    Ok(GROUPS_START + (inode as u32 & INODE_BITS))
}

impl Keys {
    /// Those of a balancer, for a process of this user.
    pub fn new(balancer: &Balancer, user: u32) -> io::Result<Keys> {
        let mut keys = Keys::default();
        for (name, text) in balancer.proxy_files() {
            let mut file = File::from(memfd_create("haproxy.pem", MemfdFlags::CLOEXEC)?);
            file.set_permissions(Permissions::from_mode(0o600))?;
            fchown(&file, Some(user), None)?;
            file.write_all(keys.with_paths(&text).as_bytes())?;

            keys.paths.insert(name, format!("/proc/self/fd/{}", file.as_raw_fd()));
            keys.files.push(file);
        }
        Ok(keys)
    }

    /// A text with the paths that the files have in the new process.
    pub fn with_paths(&self, text: &str) -> String {
        tls::with_paths(text, &self.paths)
    }

    /// Lets the process of this command inherit the files, and no other that the agent starts meanwhile.
    pub fn give_to(self, command: &mut Command) -> io::Result<()> {
        if self.files.is_empty() {
            return Ok(());
        }
        command.gid(own_group()?);

        let inherit = move || {
            // Another proxy could make this one dump its memory. With a limit of 0, Linux would still write
            // to a pipe; with 1 it writes nowhere.
            let no_core =
                |bytes| setrlimit(Resource::Core, Rlimit { current: Some(bytes), maximum: Some(bytes) });
            no_core(1).or_else(|_| no_core(0))?;
            for file in &self.files {
                fcntl_setfd(file, FdFlags::empty())?;
            }
            Ok(())
        };
        // SAFETY: between fork and exec it only makes system calls, and takes neither memory nor a lock.
        unsafe { command.pre_exec(inherit) };
        Ok(())
    }
}
