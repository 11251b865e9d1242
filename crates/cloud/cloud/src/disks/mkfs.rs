//! Formats a new RBD image with the system's `mkfs` tools.
//!
//! The tool writes into a sparse file in memory, so it needs no privilege, and a crash leaves nothing behind.
//! Only the file's data reach the image, which stays thin.

use super::budget::{self, Budget, Writes};
use super::{At, Fail, Stop};
use bytes::Bytes;
use cloud_core::compute::FileSystem;
use rados_core::Host;
use rbd_core::Image;
use rustix::fs::{MemfdFlags, SeekFrom, memfd_create, seek};
use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek};
use std::os::unix::fs::FileExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

/// The largest disk takes a few seconds.
const TIMEOUT: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(5);
/// The most bytes of one write.
const PIECE: u64 = 1 << 20;

/// One disk at a time: that bounds the memory.
static TURN: Mutex<()> = Mutex::const_new(());

/// Makes a file system on an image that has only zeros.
pub async fn format<R: Host>(
    disk: &Image<R>,
    file_system: FileSystem,
    label: Option<String>,
    stop: &Stop,
) -> Result<(), Fail> {
    let _turn = TURN.lock().await;
    stop.check().at("formatting a disk")?;
    let bytes = disk.size();
    let file = spawn_blocking(move || run(Tool::of(file_system), label.as_deref(), bytes)).await??;
    let mut writes = Writes::default();
    let begun = copy(&file, disk, &mut writes, stop).await;
    begun.and(writes.land().await)
}

async fn copy<R: Host>(file: &File, disk: &Image<R>, writes: &mut Writes, stop: &Stop) -> Result<(), Fail> {
    let mut from = 0;
    while let Some((at, length)) = next_data(file, from).map_err(failed)? {
        stop.check().at("formatting a disk")?;
        let permit = Budget::between(disk.pool(), disk.pool()).acquire(length).await;
        let disk = disk.clone();
        let mut data = vec![0; length as usize];
        file.read_exact_at(&mut data, at).map_err(failed)?;
        writes.begin(async move {
            let _permit = permit;
            budget::write(&disk, at, &Bytes::from(data)).await
        })?;
        from = at + length;
    }

    Ok(())
}

/// Offset and length of the first piece of data at or behind `from`.
fn next_data(file: &File, from: u64) -> io::Result<Option<(u64, u64)>> {
    let start = match seek(file, SeekFrom::Data(from)) {
        Err(rustix::io::Errno::NXIO) => return Ok(None),
        start => start?,
    };
    Ok(Some((start, (seek(file, SeekFrom::Hole(start))? - start).min(PIECE))))
}

struct Tool {
    program: &'static str,
    options: &'static [&'static str],
    /// Debian's package that has it.
    package: &'static str,
}

impl Tool {
    fn of(file_system: FileSystem) -> Tool {
        // The disk has zeros, so a journal needs no clearing.
        const EXT: &[&str] = &["-q", "-F", "-E", "lazy_journal_init=1"];

        let (program, options, package): (_, &[&str], _) = match file_system {
            FileSystem::Swap => ("mkswap", &["--pagesize", "4096"], "util-linux"),
            FileSystem::Ext2 => ("mkfs.ext2", EXT, "e2fsprogs"),
            FileSystem::Ext3 => ("mkfs.ext3", EXT, "e2fsprogs"),
            FileSystem::Ext4 => ("mkfs.ext4", EXT, "e2fsprogs"),
            // The log is written out, and would grow with the disk up to 2 GiB.
            FileSystem::Xfs => ("mkfs.xfs", &["-q", "-f", "-l", "size=64m"], "xfsprogs"),
            FileSystem::Ntfs => ("mkfs.ntfs", &["-q", "-F", "--quick"], "ntfs-3g"),
        };
        Tool { program, options, package }
    }
}

fn failed(e: io::Error) -> Fail {
    Fail::later(format!("formatting a disk: {e}"))
}

fn memory_file() -> Result<File, Fail> {
    memfd_create("mkfs", MemfdFlags::CLOEXEC).map(File::from).map_err(|e| failed(e.into()))
}

/// Gives a sparse file of so many bytes, which the tool has formatted.
fn run(Tool { program, options, package }: Tool, label: Option<&str>, bytes: u64) -> Result<File, Fail> {
    let disk = memory_file()?;
    let mut errors = memory_file()?;
    disk.set_len(bytes).map_err(failed)?;

    // The tools lie in `sbin`, which an ordinary user's path lacks.
    let path = std::env::var("PATH").unwrap_or_else(|_| "/usr/bin:/bin".into()) + ":/usr/sbin:/sbin";
    let mut command = Command::new(program);
    command.env("PATH", path).args(options).args(label.into_iter().flat_map(|label| ["-L", label]));
    command.arg("/proc/self/fd/0").stdin(disk.try_clone().map_err(failed)?);
    command.stdout(Stdio::null()).stderr(errors.try_clone().map_err(failed)?);

    let mut child = command.spawn().map_err(|e| match e.kind() {
        ErrorKind::NotFound => {
            Fail::never(format!("the cloud's host lacks {program}; install {package} there"))
        }
        _ => failed(e),
    })?;

    let deadline = Instant::now() + TIMEOUT;
    let status = loop {
        match child.try_wait().map_err(failed)? {
            Some(status) => break status,
            None if Instant::now() > deadline => child.kill().map_err(failed)?,
            None => {}
        }
        std::thread::sleep(POLL);
    };

    if status.success() {
        return Ok(disk);
    }

    let mut output = Vec::new();
    errors.rewind().and_then(|()| errors.take(300).read_to_end(&mut output)).map_err(failed)?;
    Err(Fail::never(format!("{program} failed ({status}): {}", String::from_utf8_lossy(&output).trim())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(file: &File, at: u64) -> [u8; 10] {
        let mut bytes = [0; 10];
        file.read_exact_at(&mut bytes, at).unwrap();
        bytes
    }

    #[test]
    fn a_large_disk_gets_its_label_and_stays_thin() {
        let disk = run(Tool::of(FileSystem::Ext4), Some("ephemeral0"), 100 << 30).unwrap();
        assert_eq!(&read(&disk, 1024 + 120), b"ephemeral0");

        let pieces = std::iter::successors(next_data(&disk, 0).unwrap(), |(at, length)| {
            next_data(&disk, at + length).unwrap()
        });
        let data: u64 = pieces.map(|(_, length)| length).sum();
        assert!((1..16 << 20).contains(&data), "{data} bytes");
    }

    #[test]
    fn swap_is_one_page() {
        let disk = run(Tool::of(FileSystem::Swap), None, 1 << 20).unwrap();
        assert_eq!(&read(&disk, 4086), b"SWAPSPACE2");
        assert_eq!(next_data(&disk, 0).unwrap().map(|(at, _)| at), Some(0));
    }

    #[test]
    fn a_failure_names_its_cause() {
        let missing = Tool { program: "mkfs.absent", options: &[], package: "absent-tools" };
        assert!(run(missing, None, 1 << 20).unwrap_err().why.contains("install absent-tools"));
        let why = run(Tool::of(FileSystem::Swap), None, 4096).unwrap_err().why;
        assert!(why.starts_with("mkswap failed") && why.contains("mkswap: "), "{why}");
    }
}
