//! [`Sockets`]: the Unix sockets by which a guest's memory passes between QEMU and the agent.
//!
//! They lie in libvirt's runtime folder, and no other user of the host can reach them.

use crate::vnc::{LIBVIRT_LIB, connect_below};
use libvirt::Address;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, lchown};
use std::path::{Path, PathBuf};
use tokio::net::{UnixListener, UnixStream};

/// The runtime folder of a libvirt that has a mount namespace of its own.
const LIBVIRT_RUN: &str = "/run/libvirt";

/// The paths of one agent's sockets.
#[derive(Debug)]
pub struct Sockets {
    tag: String,
    /// The runtime folder as this process sees it, and as libvirt and QEMU do.
    run: PathBuf,
    libvirt_run: PathBuf,
    /// A folder that belongs to QEMU's user.
    qemu_home: PathBuf,
}

impl Sockets {
    /// This process sees [`LIBVIRT_LIB`] as `lib`.
    pub fn new(tag: &str, libvirt: &Address, lib: &Path) -> Sockets {
        let run = libvirt.socket.parent().unwrap_or(Path::new("/")).to_owned();
        let libvirt_run = if lib == Path::new(LIBVIRT_LIB) { run.clone() } else { LIBVIRT_RUN.into() };
        Sockets { tag: tag.to_owned(), run, libvirt_run, qemu_home: lib.join("qemu") }
    }

    fn folder(&self, name: &str) -> io::Result<PathBuf> {
        let folder = self.run.join(name);
        DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
        Ok(folder)
    }

    /// Folder and name. libvirt's AppArmor profile lets a domain write to files with this ending.
    fn incoming_name(&self, domain: &str) -> (String, String) {
        (format!("{}-incoming", self.tag), format!("memory.tunnelmigrate.dest.{domain}"))
    }

    /// The path at which the QEMU of this domain can listen.
    pub fn incoming(&self, domain: &str) -> io::Result<String> {
        let (folder, name) = self.incoming_name(domain);
        let qemu = fs::metadata(&self.qemu_home)?;
        lchown(self.folder(&folder)?, Some(qemu.uid()), Some(qemu.gid()))?;
        Ok(self.libvirt_run.join(folder).join(name).display().to_string())
    }

    /// Connects to that QEMU.
    pub async fn connect(&self, domain: &str) -> io::Result<UnixStream> {
        let (folder, name) = self.incoming_name(domain);
        connect_below(&self.run, &Path::new(&folder).join(name)).await
    }

    /// Listens for libvirt, which hands its connection to QEMU. A host sends one guest at a time.
    pub fn outgoing(&self) -> io::Result<(String, UnixListener)> {
        let name = format!("{}-outgoing", self.tag);
        // A socket's path has at most 107 bytes.
        let folder = File::open(self.folder(&name)?)?;
        let short = format!("/proc/self/fd/{}/memory", folder.as_raw_fd());
        let _ = fs::remove_file(&short);
        Ok((self.libvirt_run.join(name).join("memory").display().to_string(), UnixListener::bind(short)?))
    }
}
