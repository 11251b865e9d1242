//! [`Error`]: a refused request, and [`Code`]: the table of S3's error codes with their statuses.

use s3_store::Error as Store;

/// A result of the gateway.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Makes [`Code`] from rows of `Variant => status`. The variant's name is the code on the wire, unless `as`
/// gives another.
macro_rules! codes {
    (@name $variant:ident) => { stringify!($variant) };
    (@name $variant:ident $name:literal) => { $name };
    ($($(#[$doc:meta])* $variant:ident $(as $name:literal)? => $status:literal,)*) => {
        /// Why a request was refused. Each variant has exactly one HTTP status.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Code {
            $($(#[$doc])* $variant,)*
        }

        impl Code {
            /// The HTTP status of the response.
            pub fn status(self) -> u16 {
                match self {
                    $(Code::$variant => $status,)*
                }
            }

            /// The code as clients and the access log see it, such as `NoSuchKey`.
            pub fn name(self) -> &'static str {
                match self {
                    $(Code::$variant => codes!(@name $variant $($name)?),)*
                }
            }
        }
    };
}

codes! {
    AccessControlListNotSupported => 400,
    AuthorizationHeaderMalformed => 400,
    AuthorizationQueryParametersError => 400,
    BadDigest => 400,
    EntityTooLarge => 400,
    EntityTooSmall => 400,
    IncompleteBody => 400,
    InvalidArgument => 400,
    InvalidBucketAclWithObjectOwnership => 400,
    InvalidBucketName => 400,
    InvalidCapability => 400,
    InvalidDigest => 400,
    InvalidLocationConstraint => 400,
    InvalidParameter => 400,
    InvalidPart => 400,
    InvalidPartOrder => 400,
    InvalidPolicyDocument => 400,
    InvalidRequest => 400,
    InvalidRetentionPeriod => 400,
    InvalidStorageClass => 400,
    InvalidTag => 400,
    InvalidURI => 400,
    KeyTooLongError => 400,
    MalformedACLError => 400,
    MalformedPOSTRequest => 400,
    MalformedPolicy => 400,
    MalformedXML => 400,
    MaxMessageLengthExceeded => 400,
    MetadataTooLarge => 400,
    RequestTimeout => 400,
    TooManyBuckets => 400,
    UnresolvableGrantByEmailAddress => 400,
    XAmzContentSHA256Mismatch => 400,
    Unauthorized => 401,
    AccessDenied => 403,
    AuthorizationError => 403,
    InvalidAccessKeyId => 403,
    QuotaExceeded => 403,
    RequestTimeTooSkewed => 403,
    SignatureDoesNotMatch => 403,
    TopicLimitExceeded => 403,
    UserSuspended => 403,
    NoSuchBucket => 404,
    NoSuchBucketPolicy => 404,
    NoSuchCORSConfiguration => 404,
    NoSuchKey => 404,
    NoSuchLifecycleConfiguration => 404,
    NoSuchObjectLockConfiguration => 404,
    NoSuchPublicAccessBlockConfiguration => 404,
    NoSuchTagSet => 404,
    NoSuchUpload => 404,
    NoSuchUser => 404,
    NoSuchVersion => 404,
    NoSuchWebsiteConfiguration => 404,
    ObjectLockConfigurationNotFoundError => 404,
    OwnershipControlsNotFoundError => 404,
    NotFound => 404,
    ReplicationConfigurationNotFoundError => 404,
    ServerSideEncryptionConfigurationNotFoundError => 404,
    MethodNotAllowed => 405,
    NotAcceptable => 406,
    BucketAlreadyExists => 409,
    BucketAlreadyOwnedByYou => 409,
    BucketNotEmpty => 409,
    EmailExists => 409,
    InvalidBucketState => 409,
    InvalidSegment => 409,
    KeyExists => 409,
    UserAlreadyExists => 409,
    MissingContentLength => 411,
    PreconditionFailed => 412,
    InvalidRange => 416,
    InternalError => 500,
    NotImplemented => 501,
    ServiceUnavailable => 503,
    SlowDown => 503,
    InsufficientCapacity => 507,

    // Of IAM and STS.
    ExpiredToken => 400,
    ExpiredTokenException => 400,
    IDPCommunicationError => 400,
    InvalidAction => 400,
    InvalidIdentityToken => 400,
    InvalidToken => 400,
    PackedPolicyTooLarge => 400,
    ValidationError => 400,
    MissingAuthenticationToken => 403,
    NoSuchEntity => 404,
    DeleteConflict => 409,
    EntityAlreadyExists => 409,
    LimitExceeded => 409,

    /// The range of `UploadPartCopy` ends beyond its source. Only a read's range gets 416.
    InvalidCopyRange as "InvalidRange" => 400,
    /// An upload does not match its `ETag`. Swift has another status for that than S3.
    SwiftBadDigest as "BadDigest" => 422,
}

impl std::fmt::Display for Code {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// A refused request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The cause, for programs.
    pub code: Code,
    /// The cause, for people.
    pub message: String,
    /// Further headers of the response, such as `retry-after`.
    pub headers: Vec<(&'static str, String)>,
}

impl Error {
    /// A refusal without further headers.
    pub fn new(code: Code, message: impl Into<String>) -> Error {
        Error { code, message: message.into(), headers: Vec::new() }
    }

    /// A value is wrong.
    pub fn invalid(message: impl Into<String>) -> Error {
        Error::new(Code::InvalidArgument, message)
    }

    pub(crate) fn bad_request(message: impl Into<String>) -> Error {
        Error::new(Code::InvalidRequest, message)
    }

    pub(crate) fn malformed(message: impl Into<String>) -> Error {
        Error::new(Code::MalformedXML, message)
    }

    pub(crate) fn denied(message: impl Into<String>) -> Error {
        Error::new(Code::AccessDenied, message)
    }

    pub(crate) fn not_implemented(what: &str) -> Error {
        Error::new(Code::NotImplemented, format!("{what} is not implemented."))
    }

    /// The body has ended early.
    pub fn incomplete() -> Error {
        Error::new(Code::IncompleteBody, "The body is shorter than the request says.")
    }

    pub(crate) fn with(mut self, name: &'static str, value: impl ToString) -> Error {
        self.headers.push((name, value.to_string()));
        self
    }
}

impl From<Store> for Error {
    fn from(error: Store) -> Error {
        let code = match error {
            Store::NoSuchBucket => Code::NoSuchBucket,
            Store::NoSuchKey => Code::NoSuchKey,
            Store::NoSuchVersion => Code::NoSuchVersion,
            Store::NoSuchUpload => Code::NoSuchUpload,
            Store::NoSuchUser => Code::NoSuchUser,
            Store::BucketExists => Code::BucketAlreadyExists,
            Store::BucketNotEmpty => Code::BucketNotEmpty,
            Store::TooManyBuckets => Code::TooManyBuckets,
            Store::TooManyTopics(_) => Code::TopicLimitExceeded,
            Store::QueueFull(_) => Code::SlowDown,
            Store::PreconditionFailed => Code::PreconditionFailed,
            Store::Locked => Code::AccessDenied,
            Store::QuotaExceeded => Code::QuotaExceeded,
            Store::NotFinalized(..) => Code::NotImplemented,
            Store::Full => Code::InsufficientCapacity,
            Store::NoSuchClass(_) => Code::InvalidStorageClass,
            Store::LeaseExpired | Store::DataGone | Store::InDoubt | Store::NoAnswer | Store::Unprepared => {
                Code::ServiceUnavailable
            }
            Store::Damaged(_) | Store::Rados(_) => Code::InternalError,
        };
        Error::new(code, error.to_string())
    }
}

impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({})", self.message, self.code)
    }
}

impl std::error::Error for Error {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_two_statuses_has_a_variant_for_each() {
        let on_the_wire = |code: Code| (code.status(), code.name());

        assert_eq!(on_the_wire(Code::InvalidRange), (416, "InvalidRange"));
        assert_eq!(on_the_wire(Code::InvalidCopyRange), (400, "InvalidRange"));
        assert_eq!(on_the_wire(Code::BadDigest), (400, "BadDigest"));
        assert_eq!(on_the_wire(Code::SwiftBadDigest), (422, "BadDigest"));
    }
}
