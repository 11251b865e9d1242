//! [`DiskError`]: why a store could not be made or opened.

use std::io;
use std::path::{Path, PathBuf};
use store_core::OpenError;
use thiserror::Error;

/// Why a store could not be made or opened.
#[derive(Debug, Error)]
pub enum DiskError {
    /// The operating system refused.
    #[error("{what} {path}")]
    Io {
        /// What was tried.
        what: &'static str,
        /// On what.
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// There is a store already.
    #[error("{0} exists: mkfs does not overwrite a store")]
    Exists(PathBuf),
    /// A device or file for a new store begins with data.
    #[error("{0} holds data: mkfs does not overwrite it")]
    NotBlank(PathBuf),
    /// Another process has it mounted.
    #[error("{0} is in use by another process")]
    Busy(PathBuf),
    /// The kernel has given a block device to another user.
    #[error("{0} is in use: it is mounted, is swap or part of another device, or a program has claimed it")]
    Claimed(PathBuf),
    /// A write of one unit would rewrite its neighbours, and a power loss could tear them.
    #[error("{path} has sectors of {bytes} bytes, and a store needs those of at most 4096")]
    LargeSectors {
        path: PathBuf,
        /// The size of its logical sectors.
        bytes: u32,
    },
    /// A device is too small.
    #[error("{path} has {have} bytes, at least {need} are needed")]
    TooSmall {
        path: PathBuf,
        /// Its size.
        have: u64,
        /// What is needed.
        need: u64,
    },
    /// The store on the devices cannot be mounted.
    #[error("mount of {path}")]
    Open {
        /// The OSD's folder.
        path: PathBuf,
        #[source]
        source: OpenError,
    },
}

/// Names what was tried, and on what.
pub fn io_error<'p>(what: &'static str, path: &'p Path) -> impl FnOnce(io::Error) -> DiskError + 'p {
    move |source| DiskError::Io { what, path: path.into(), source }
}
