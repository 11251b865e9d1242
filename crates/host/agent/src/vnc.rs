//! [`connect`]: opens the VNC console of a guest.

use libvirt::core::xml::Vnc;
use rustix::fs::{Mode, OFlags, ResolveFlags, openat2};
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};

/// The folder with the domains' sockets, as libvirt's daemon sees it.
pub const LIBVIRT_LIB: &str = "/var/lib/libvirt";

/// A connection of any kind.
pub trait Stream: AsyncRead + AsyncWrite + Unpin {}
impl<T: AsyncRead + AsyncWrite + Unpin> Stream for T {}

/// Connects to a VNC console. This process sees [`LIBVIRT_LIB`] as `lib`.
pub async fn connect(vnc: Vnc, lib: &Path) -> io::Result<Box<dyn Stream>> {
    match vnc {
        // A guest that an older agent has started.
        Vnc::Port(host, port) => {
            let stream = TcpStream::connect((host, port)).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream))
        }
        Vnc::Socket(path) => {
            let below = Path::new(&path).strip_prefix(LIBVIRT_LIB).map_err(io::Error::other)?;
            Ok(Box::new(connect_below(lib, below).await?))
        }
    }
}

/// Connects to a socket of QEMU. It owns the socket's folder: a link there must not join a stranger with a
/// socket that only root may use.
pub async fn connect_below(folder: &Path, below: &Path) -> io::Result<UnixStream> {
    let strict = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS;
    let socket = openat2(File::open(folder)?, below, OFlags::PATH | OFlags::CLOEXEC, Mode::empty(), strict)?;
    UnixStream::connect(format!("/proc/self/fd/{}", socket.as_raw_fd())).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;
    use std::os::unix::net::UnixListener;

    #[tokio::test]
    async fn no_path_leads_to_another_socket() {
        let dir = tempfile::tempdir().unwrap();
        let lib = dir.path().join("lib");
        std::fs::create_dir(&lib).unwrap();

        let _sockets = ["vnc", "../other"].map(|name| UnixListener::bind(lib.join(name)).unwrap());
        symlink("../other", lib.join("link")).unwrap();
        symlink("..", lib.join("up")).unwrap();
        for name in ["vnc", "link", "up/other", "../other"] {
            let stream = connect(Vnc::Socket(format!("{LIBVIRT_LIB}/{name}")), &lib).await;
            assert_eq!(stream.is_ok(), name == "vnc", "{name}");
        }
    }
}
