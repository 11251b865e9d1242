//! [`Error`]: a refusal, with S3's code.

use s3_store::Error as Store;

/// A result of the gateway.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A refusal, with S3's code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// HTTP's status.
    pub status: u16,
    /// Such as `NoSuchKey`.
    pub code: &'static str,
    /// The cause, for people.
    pub message: String,
    /// Of the response.
    pub headers: Vec<(&'static str, String)>,
}

impl Error {
    /// Any refusal.
    pub fn new(status: u16, code: &'static str, message: impl Into<String>) -> Error {
        Error { status, code, message: message.into(), headers: Vec::new() }
    }
    /// A value is wrong.
    pub fn invalid(message: impl Into<String>) -> Error {
        Error::new(400, "InvalidArgument", message)
    }
    pub(crate) fn bad_request(message: impl Into<String>) -> Error {
        Error::new(400, "InvalidRequest", message)
    }
    pub(crate) fn malformed(message: impl Into<String>) -> Error {
        Error::new(400, "MalformedXML", message)
    }
    pub(crate) fn denied(message: impl Into<String>) -> Error {
        Error::new(403, "AccessDenied", message)
    }
    pub(crate) fn not_implemented(what: &str) -> Error {
        Error::new(501, "NotImplemented", format!("{what} is not implemented."))
    }
    /// The body has ended early.
    pub fn incomplete() -> Error {
        Error::new(400, "IncompleteBody", "The body is shorter than the request says.")
    }
    pub(crate) fn with(mut self, name: &'static str, value: impl ToString) -> Error {
        self.headers.push((name, value.to_string()));
        self
    }
}

impl From<Store> for Error {
    fn from(error: Store) -> Error {
        let (status, code) = match error {
            Store::NoSuchBucket => (404, "NoSuchBucket"),
            Store::NoSuchKey => (404, "NoSuchKey"),
            Store::NoSuchVersion => (404, "NoSuchVersion"),
            Store::NoSuchUpload => (404, "NoSuchUpload"),
            Store::NoSuchUser => (404, "NoSuchUser"),
            Store::BucketExists => (409, "BucketAlreadyExists"),
            Store::BucketNotEmpty => (409, "BucketNotEmpty"),
            Store::TooManyBuckets => (400, "TooManyBuckets"),
            Store::PreconditionFailed => (412, "PreconditionFailed"),
            Store::Locked => (403, "AccessDenied"),
            Store::QuotaExceeded => (403, "QuotaExceeded"),
            Store::Full => (507, "InsufficientCapacity"),
            Store::NoSuchClass(_) => (400, "InvalidStorageClass"),
            Store::LeaseExpired | Store::DataGone | Store::Unprepared => (503, "ServiceUnavailable"),
            Store::Damaged(_) | Store::Rados(_) => (500, "InternalError"),
        };
        Error::new(status, code, error.to_string())
    }
}

impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({})", self.message, self.code)
    }
}

impl std::error::Error for Error {}
