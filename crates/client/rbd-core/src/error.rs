//! [`Error`]: an errno, with a reason where the number alone would puzzle an operator.

use std::fmt;
use types::Errno;

/// Why a step of a migration or of mirroring failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Error {
    /// The errno, as librbd answers it.
    pub errno: Errno,
    /// The reason for people, where the errno does not tell it.
    pub reason: Option<&'static str>,
}

impl From<Errno> for Error {
    fn from(errno: Errno) -> Error {
        Error { errno, reason: None }
    }
}

impl From<Error> for Errno {
    fn from(error: Error) -> Errno {
        error.errno
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.reason {
            Some(reason) => f.write_str(reason),
            None => self.errno.fmt(f),
        }
    }
}

impl std::error::Error for Error {}

pub(crate) fn refuse<T>(errno: Errno, reason: &'static str) -> Result<T, Error> {
    Err(Error { errno, reason: Some(reason) })
}
