//! Failures as stock's module says them: the texts of the exceptions of Python's `rados` and `rbd`.

use command::Output;
use types::Errno;

/// An error with its text.
pub(super) type Failure = (Errno, String);
/// A command's answer, or `None` when it comes later.
pub(super) type Later = Result<Option<Output>, Failure>;

/// Output of a module of stock's manager: a newline ends it.
pub(super) fn line(text: String) -> Output {
    Output { data: (text + "\n").into_bytes(), ..Output::default() }
}

/// `[errno 16] RBD image is busy (error removing image)`.
pub(super) fn rbd(e: Errno, what: &str) -> String {
    let kind = match e {
        Errno::EPERM => "permission error",
        Errno::ENOENT => "image not found",
        Errno::EIO => "I/O error",
        Errno::ENOSPC => "insufficient space available",
        Errno::EEXIST => "image already exists",
        Errno::EINVAL => "invalid argument",
        Errno::EROFS => "read-only image",
        Errno::EBUSY => "image is busy",
        Errno::ENOTEMPTY => "image has snapshots",
        Errno::ENOSYS => "function not supported",
        Errno::EDOM => "arguments out of range",
        Errno::ESHUTDOWN => "connection was shutdown",
        Errno::ETIMEDOUT => "operation timeout",
        Errno::EDQUOT => "disk quota exceeded",
        Errno::EOPNOTSUPP => "operation not supported",
        Errno::ECANCELED => "operation canceled",
        _ => return format!("[errno {}] {what}", e.code()),
    };
    format!("[errno {}] RBD {kind} ({what})", e.code())
}

/// `[errno 2] RADOS object not found (error opening pool 'p')`.
pub(super) fn rados(e: Errno, what: &str) -> String {
    let kind = match e {
        Errno::EPERM => "permission error",
        Errno::ENOENT => "object not found",
        Errno::EIO => "I/O error",
        Errno::ENOSPC => "no space",
        Errno::EBUSY => "object busy",
        Errno::ETIMEDOUT => "timed out",
        Errno::EACCES => "permission denied",
        Errno::EINVAL => "invalid argument",
        Errno::ESHUTDOWN => "connection was shutdown",
        _ => return format!("[errno {}] {what}", e.code()),
    };
    format!("[errno {}] RADOS {kind} ({what})", e.code())
}

/// The same as a command's answer.
pub(super) fn no_image(text: String) -> Failure {
    (Errno::ENOENT, rbd(Errno::ENOENT, &text))
}

/// A pool that does not exist.
pub(super) fn no_pool(name: &str) -> Failure {
    (Errno::ENOENT, rados(Errno::ENOENT, &format!("error opening pool '{name}'")))
}

/// An argument that is not there: stock's module answers the name of the key alone.
pub(super) fn missing(name: &str) -> Failure {
    (Errno::ENOENT, format!("'{name}'"))
}

/// Nobody knows yet what is kept in the pools.
pub(super) fn not_ready<T>() -> Result<T, Failure> {
    Err((Errno::EAGAIN, "rbd_support module is not ready, try again".to_owned()))
}
