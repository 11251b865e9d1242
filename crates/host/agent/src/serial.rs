//! [`connect`]: opens a guest's serial port.

use crate::vnc::Stream;
use rustix::fs::{Mode, OFlags};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use tokio::net::unix::pipe::{Receiver, Sender};

/// Opens the pseudoterminal that QEMU has made. `lib` is libvirt's folder of state.
///
/// The path comes from QEMU, and the agent is root. So only a terminal of QEMU's own user is opened.
pub fn connect(pty: &str, lib: &Path) -> io::Result<Box<dyn Stream>> {
    let refused = || io::Error::other(format!("{pty:?} is no terminal of QEMU"));
    pty.strip_prefix("/dev/pts/").and_then(|number| number.parse::<u32>().ok()).ok_or_else(refused)?;
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let terminal = rustix::fs::open(pty, flags, Mode::empty())?;
    if rustix::fs::fstat(&terminal)?.st_uid != lib.join("qemu").metadata()?.uid() {
        return Err(refused());
    }

    let output = Receiver::from_owned_fd_unchecked(terminal.try_clone()?)?;
    Ok(Box::new(tokio::io::join(output, Sender::from_owned_fd_unchecked(terminal)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pseudoterminal_is_opened() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("qemu");
        std::fs::write(&file, "").unwrap();
        for path in [file.display().to_string(), format!("/dev/pts/../..{}", file.display())] {
            assert!(connect(&path, dir.path()).is_err_and(|e| e.to_string().contains("no terminal")));
        }
    }
}
