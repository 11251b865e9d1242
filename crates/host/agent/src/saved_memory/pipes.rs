//! The paths by which libvirt reaches the agent's pipes. libvirt takes them for files.

use rustix::fs::{CWD, Mode, OFlags, fcntl_setfl, mkfifoat};
use rustix::io::Errno;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, PipeReader, PipeWriter, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, FileTypeExt, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::net::unix::pipe;

const NAME: &str = "memory";
/// No event tells that somebody waits to read a FIFO.
const READER_POLL: Duration = Duration::from_millis(10);

/// The path of one transfer. Its folder ends with it, so a libvirt that comes late cannot create a file
/// there.
pub struct Endpoint {
    folder: PathBuf,
    /// The pipe that the path leads to. It stays open until then, so its number names no other file.
    target: Option<PipeWriter>,
}

impl Endpoint {
    pub fn new(folder: PathBuf) -> io::Result<Endpoint> {
        DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
        Ok(Endpoint { folder, target: None })
    }

    pub fn path(&self) -> PathBuf {
        self.folder.join(NAME)
    }

    /// Whoever has opened the path before keeps what it has.
    fn replace(&self, make: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
        let new = self.folder.join("new");
        make(&new)?;
        fs::rename(new, self.path())
    }

    /// Whoever opens the path from now on writes into this pipe.
    ///
    /// It is no FIFO, because libvirt opens it while it holds the domain's lock. If the agent died, libvirt
    /// would wait for a reader for ever.
    pub fn lead_to(&mut self, pipe: PipeWriter) -> io::Result<()> {
        let process = fs::canonicalize("/proc/self")?;
        self.replace(|new| symlink(process.join(format!("fd/{}", pipe.as_raw_fd())), new))?;
        self.target = Some(pipe);
        Ok(())
    }

    /// Makes the path a new FIFO. QEMU itself reads it, and its AppArmor profile needs a path.
    pub fn make_fifo(&self) -> io::Result<()> {
        self.replace(|new| Ok(mkfifoat(CWD, new, Mode::RUSR | Mode::WUSR)?))
    }

    /// Waits until somebody opens the FIFO. The next reader gets another one.
    pub async fn accept(&self) -> io::Result<pipe::Sender> {
        loop {
            match pipe::OpenOptions::new().open_sender(self.path()) {
                Ok(sender) => return self.make_fifo().map(|()| sender),
                Err(e) if Errno::from_io_error(&e) == Some(Errno::NXIO) => {
                    tokio::time::sleep(READER_POLL).await
                }
                Err(e) => return Err(e),
            }
        }
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        remove(&self.folder);
    }
}

/// Removes the folder of an [`Endpoint`]. A reader that waits at its FIFO gets an end of file.
pub fn remove(folder: &Path) {
    let path = folder.join(NAME);
    let is_fifo = fs::symlink_metadata(&path).is_ok_and(|entry| entry.file_type().is_fifo());
    let _writer = is_fifo.then(|| File::options().read(true).write(true).open(&path));

    if let Err(e) = fs::remove_dir_all(folder) {
        tracing::warn!("{} stays: {e}", folder.display());
    }
}

/// A full pipe. A write into it waits until the gate opens, and fails if the gate is dropped before.
pub struct Gate {
    reader: PipeReader,
    filling: u64,
}

impl Gate {
    pub fn new() -> io::Result<(Gate, PipeWriter)> {
        let (reader, mut writer) = io::pipe()?;
        // This holds only for our own descriptor, not for one that is opened by its path.
        fcntl_setfl(&writer, OFlags::NONBLOCK)?;

        let mut filling = 0;
        loop {
            match writer.write(&[0; 4096]) {
                Ok(bytes) => filling += bytes as u64,
                Err(e) if e.kind() == ErrorKind::WouldBlock => return Ok((Gate { reader, filling }, writer)),
                Err(e) => return Err(e),
            }
        }
    }

    /// Gives the pipe from which the waiting write can be read.
    pub fn open(mut self) -> io::Result<PipeReader> {
        io::copy(&mut (&mut self.reader).take(self.filling), &mut io::sink())?;
        Ok(self.reader)
    }
}
