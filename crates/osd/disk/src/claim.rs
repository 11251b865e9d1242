//! [`Claim`]: keeps other programs off a store's file or block device.
//!
//! `flock` holds off other stores, and udev. mkfs, mount, LVM and wipefs do not look at it: they go by the
//! kernel's claim of a block device, which `O_EXCL` takes. A claim of a partition also guards its whole disk.

use crate::error::{DiskError, io_error};
use crate::handle::open;
use rustix::fs::{FlockOperation, OFlags};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use std::time::{Duration, Instant};

/// udev locks a disk while it probes it, and it probes each one that a writer has just closed.
const PROBE_TIME: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A locked file or device. It is free again when this and all copies of its handles are closed.
#[derive(Debug)]
pub struct Claim {
    /// The locked handle.
    pub file: File,
    /// Of a block device, the handle that holds the kernel's claim.
    pub exclusive: Option<File>,
}

impl Claim {
    /// Opens and takes what is at `path`.
    pub fn take(path: &Path) -> Result<Claim, DiskError> {
        let file = open(path, OFlags::empty()).map_err(io_error("open", path))?;
        let is_device = file.metadata().map_err(io_error("open", path))?.file_type().is_block_device();
        let deadline = Instant::now() + if is_device { PROBE_TIME } else { Duration::ZERO };
        loop {
            match lock(&file, path, is_device) {
                Ok(exclusive) => return Ok(Claim { file, exclusive }),
                Err(DiskError::Busy(_) | DiskError::Claimed(_)) if Instant::now() < deadline => {
                    std::thread::sleep(RETRY_INTERVAL);
                }
                Err(e) => return Err(e),
            }
        }
    }
}

fn lock(file: &File, path: &Path, is_device: bool) -> Result<Option<File>, DiskError> {
    let refusal = |e: io::Error| match e.kind() {
        io::ErrorKind::WouldBlock => DiskError::Busy(path.into()),
        io::ErrorKind::ResourceBusy => DiskError::Claimed(path.into()),
        _ => io_error("lock", path)(e),
    };
    rustix::fs::flock(file, FlockOperation::NonBlockingLockExclusive).map_err(|e| refusal(e.into()))?;
    is_device.then(|| open(path, OFlags::EXCL)).transpose().map_err(refusal)
}
