//! [`Error`]: why the store did not do something.

use types::Errno;

/// A result of the store.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Stands for [`Error::NoAnswer`]. No OSD gives it.
pub(crate) const NO_ANSWER: Errno = Errno::ENOLINK;

/// Why the store did not do something.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("The bucket does not exist.")]
    NoSuchBucket,
    #[error("The key does not exist.")]
    NoSuchKey,
    #[error("The version does not exist.")]
    NoSuchVersion,
    #[error("The upload does not exist. It may have been aborted or completed.")]
    NoSuchUpload,
    #[error("The user does not exist.")]
    NoSuchUser,
    #[error("A bucket of this name exists.")]
    BucketExists,
    #[error("The bucket is not empty.")]
    BucketNotEmpty,
    #[error("The user has as many buckets as it may.")]
    TooManyBuckets,
    #[error("A user may have {0} topics.")]
    TooManyTopics(usize),
    #[error("The queue of the topic {0} is full: its webhook must first accept the events that wait.")]
    QueueFull(String),
    #[error("A precondition does not hold.")]
    PreconditionFailed,
    #[error("The version is protected by its object lock.")]
    Locked,
    #[error("The quota of the bucket or its owner is used up.")]
    QuotaExceeded,
    #[error("The cluster or the pool is full.")]
    Full,
    #[error("The cluster has no storage class {0:?}.")]
    NoSuchClass(String),
    #[error("The cluster has stalled this upload for too long.")]
    LeaseExpired,
    #[error("The object's data is gone: it was replaced or deleted meanwhile.")]
    DataGone,
    #[error("The connection to an OSD was lost, and the change may or may not have been made.")]
    InDoubt,
    #[error("An OSD of a data pool does not answer.")]
    NoAnswer,
    #[error("The pool is not prepared for S3: run `loligo s3 init`.")]
    Unprepared,
    #[error("{0} needs format level {1}: the operator must finalize the upgrade first.")]
    NotFinalized(&'static str, u16),
    #[error("{0} is damaged or missing: run `loligo s3 check`.")]
    Damaged(&'static str),
    #[error("The cluster answers {0}.")]
    Rados(Errno),
}

impl From<Errno> for Error {
    fn from(errno: Errno) -> Error {
        match errno {
            Errno::ENOSPC | Errno::EDQUOT => Error::Full,
            Errno::EBADMSG => Error::Damaged("A record"),
            NO_ANSWER => Error::NoAnswer,
            other => Error::Rados(other),
        }
    }
}
