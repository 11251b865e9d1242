//! Errors as commands answer them: an errno with a text. Manila and ceph-csi match on both.

use types::Errno;

pub type Failure = (Errno, String);
pub(crate) type Result<T, E = Failure> = std::result::Result<T, E>;

pub(crate) fn invalid<T>(why: impl Into<String>) -> Result<T> {
    Err((Errno::EINVAL, why.into()))
}

/// Names the object at which an operation has failed.
pub(crate) fn at(object: &str) -> impl Fn(Errno) -> Failure {
    move |errno| (errno, format!("{object} in the pool .nfs: {errno}"))
}
