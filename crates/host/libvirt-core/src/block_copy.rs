//! [`DiskCopy`]: QEMU copies a disk to another image while the guest uses it, and then switches to that.

use crate::xml::Disk;

/// A step of the copy of one disk. Each may be given again, and answers a [`CopyState`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskCopy {
    /// The disk's present pool and image.
    pub from: String,
    /// The disk as it shall be. Its image exists, and has the same size.
    pub to: Disk,
    /// What to do.
    pub step: CopyStep,
}

/// The steps of a [`DiskCopy`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyStep {
    /// Starts libvirt's block job, unless it runs. A job to another image is cancelled first.
    Start,
    /// Changes nothing.
    Poll,
    /// If the job has converged: pauses the guest, and switches the disk. **The guest stays paused,** so
    /// both images have all its writes until the caller resumes it.
    Pivot,
    /// Asks the job to end, and does not wait.
    Cancel,
}

/// How far a [`DiskCopy`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyState {
    /// The job runs, or is ending.
    Copying,
    /// So little is left that the guest may be paused for it.
    Converged,
    /// QEMU uses the new image.
    Pivoted,
    /// There is no job, and QEMU does not use the new image.
    NoJob,
    /// There is no QEMU.
    Off,
}
