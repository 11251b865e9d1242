//! Errors as commands answer them: an errno with a text. Manila and ceph-csi match on both.

use types::Errno;

pub(crate) type Failure = (Errno, String);
pub(crate) type Result<T, E = Failure> = std::result::Result<T, E>;

pub(crate) fn fail<T>(errno: Errno, text: impl Into<String>) -> Result<T> {
    Err((errno, text.into()))
}

/// True for an error that says nothing about the work itself: it is tried again.
pub(crate) fn is_transient(errno: Errno) -> bool {
    matches!(errno, Errno::ESHUTDOWN | Errno::ETIMEDOUT | Errno::ESTALE | Errno::EOPNOTSUPP | Errno::ENXIO)
}

/// The results of the file system's operations.
pub(crate) trait FsResult<T>: Sized {
    /// Names the operation that failed, as libcephfs's Python does: `error in rmdir /volumes/g`.
    fn during(self, operation: impl AsRef<str>) -> Result<T>;

    /// Takes one errno for an answer, not a failure.
    fn allow(self, errno: Errno) -> Result<Option<T>, Errno>;
}

impl<T> FsResult<T> for Result<T, Errno> {
    fn during(self, operation: impl AsRef<str>) -> Result<T> {
        self.map_err(|errno| {
            let why = match errno {
                Errno::ETIMEDOUT => ": no MDS is active",
                Errno::ESHUTDOWN => ": the manager's session has ended, try again",
                Errno::ENXIO => ": the file system was removed",
                Errno::EOPNOTSUPP => ": several ranks and inline data need stock's manager",
                _ => "",
            };
            (errno, format!("error in {}{why}", operation.as_ref()))
        })
    }

    fn allow(self, errno: Errno) -> Result<Option<T>, Errno> {
        match self {
            Err(e) if e == errno => Ok(None),
            result => result.map(Some),
        }
    }
}
