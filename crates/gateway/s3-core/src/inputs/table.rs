//! Which operation uses which parameter and header. Headers are in lower case, and `*` ends a prefix.

type Names = &'static [&'static str];

/// Parameters or headers, and operations whose handlers use them.
pub struct Input {
    pub names: Names,
    pub operations: Names,
    /// In any case. Without any, the handler checks the value.
    pub values: Names,
}

const fn used(names: Names, operations: Names) -> Input {
    Input { names, operations, values: &[] }
}

const fn one_of(values: Names, names: Names, operations: Names) -> Input {
    Input { names, operations, values }
}

/// Headers that ask for something, by the families of S3's API, so that a future member is refused, too.
/// Others belong to HTTP, a browser, a proxy or an application, and S3 ignores them.
#[rustfmt::skip]
pub const WATCHED_HEADERS: Names = &[
    "if-*", "content-range", "x-amz-acl", "x-amz-bucket-*", "x-amz-bypass-*", "x-amz-checksum-*",
    "x-amz-client-*", "x-amz-confirm-*", "x-amz-copy-*", "x-amz-create-*", "x-amz-expected-*", "x-amz-grant-*",
    "x-amz-if-*", "x-amz-max-*", "x-amz-meta*", "x-amz-mfa", "x-amz-mp-*", "x-amz-object-*", "x-amz-optional-*",
    "x-amz-part-*", "x-amz-rename-*", "x-amz-request-*", "x-amz-sdk-*", "x-amz-server-*", "x-amz-skip-*",
    "x-amz-source-*", "x-amz-storage-*", "x-amz-tagging*", "x-amz-trailer", "x-amz-transition-*",
    "x-amz-website-*", "x-amz-write-*",
];

/// Those that ask something of Swift. It ignores a client's `x-timestamp`, which rclone sends back.
#[rustfmt::skip]
pub const SWIFT_HEADERS: Names = &[
    "x-account-*", "x-container-*", "x-object-*", "x-remove-*", "x-versions-*", "x-history-*", "x-copy-*",
    "x-delete-*", "x-if-*", "x-symlink-*", "x-storage-policy", "x-static-large-object", "x-detect-content-type",
    "x-fresh-metadata", "x-web-mode", "destination*",
];

/// Metadata by which Swift switches on a feature that is absent here. It can still be removed.
#[rustfmt::skip]
pub const ABSENT_SWIFT_METADATA: Names = &[
    "x-account-meta-quota-*", "x-container-meta-quota-*", "x-container-meta-access-control-*",
    "x-container-meta-web-*",
];

/// Parameters that select an operation or a filter that is absent here.
#[rustfmt::skip]
pub const ABSENT_IN_S3: Names = &[
    "abac", "accelerate", "analytics", "annotation", "bucket-region", "default-storage-class",
    "intelligent-tiering", "inventory", "logging", "metadataConfiguration", "metadataTable", "metrics",
    "part", "renameObject", "replication", "requestPayment", "restore", "select", "session",
    "torrent",
];

/// Headers that each operation accepts.
#[rustfmt::skip]
pub const COMMON_HEADERS: Names = &[
    // Used: the signature, the framing of the body, and the bucket's expected owner.
    "x-amz-date", "x-amz-content-sha256", "x-amz-algorithm", "x-amz-credential", "x-amz-expires",
    "x-amz-signature", "x-amz-signedheaders", "x-amz-decoded-content-length", "x-amz-expected-bucket-owner",
    // Used for objects. With a document it only announces the checksum, which is checked.
    "x-amz-sdk-checksum-algorithm",
    // Used with a temporary key. With any other, the signature alone decides.
    "x-amz-security-token",
    // Harmless: no bucket charges for requests.
    "x-amz-request-payer",
    // Harmless: object lock needs no token.
    "x-amz-bucket-object-lock-token",
    // Harmless: they concern SSE-KMS, transitions, restores and annotations, which no object has.
    "x-amz-server-side-encryption-bucket-key-enabled", "x-amz-transition-default-minimum-object-size",
    "x-amz-optional-object-attributes", "x-amz-object-annotation-directive",
    // Harmless: they describe the client or a proxy, or offer something that the response need not use.
    "x-amz-user-agent", "x-amz-api-version", "x-amz-cf-id", "x-amz-te",
    // Harmless: headers of responses. s3cmd and s3fs send them back when they change an object's metadata.
    "x-amz-request-id", "x-amz-id-2", "x-amz-version-id", "x-amz-expiration", "x-amz-tagging-count",
    "x-amz-mp-parts-count",
];

const FLAG: Names = &["true", "false"];
const NEW_OBJECT: Names =
    &["PutObject", "PostObject", "CopyObject", "CreateMultipartUpload", "SwiftPutObject"];
const READ: Names = &["GetObject", "HeadObject", "SwiftGetObject", "SwiftHeadObject"];
const COPY: Names = &["CopyObject", "UploadPartCopy"];
const UPLOAD: Names = &["UploadPart", "UploadPartCopy", "CompleteMultipartUpload"];
const SWIFT_CONTAINER: Names = &["SwiftPutContainer", "SwiftPostContainer"];
const SWIFT_OBJECT: Names = &["SwiftPutObject", "SwiftPostObject", "SwiftCopyObject", "SwiftPutManifest"];
const LISTING: Names = &["ListObjects", "ListObjectVersions", "ListMultipartUploads"];

#[rustfmt::skip]
const WITH_BODY: Names = &[
    "PutObject", "PostObject", "SwiftPutObject", "UploadPart", "CompleteMultipartUpload", "DeleteObjects",
    "PutObjectAcl", "PutObjectTagging", "PutObjectRetention", "PutObjectLegalHold", "CreateBucket",
    "PutBucketAcl", "PutBucketVersioning", "PutBucketPolicy", "PutPublicAccessBlock", "PutBucketTagging",
    "PutBucketOwnershipControls", "PutBucketEncryption", "PutBucketCors", "PutBucketWebsite", "PutBucketLifecycle",
    "PutObjectLockConfiguration",
];

#[rustfmt::skip]
const OF_VERSION: Names = &[
    "GetObject", "HeadObject", "DeleteObject", "GetObjectAttributes", "GetObjectAcl", "PutObjectAcl",
    "GetObjectTagging", "PutObjectTagging", "DeleteObjectTagging", "GetObjectRetention", "PutObjectRetention",
    "GetObjectLegalHold", "PutObjectLegalHold",
];

#[rustfmt::skip]
const ACL: Names = &[
    "x-amz-acl", "x-amz-grant-read", "x-amz-grant-write", "x-amz-grant-read-acp", "x-amz-grant-write-acp",
    "x-amz-grant-full-control",
];

const ATTRIBUTES: Names = &[
    "x-amz-meta-*",
    "x-amz-website-redirect-location",
    "x-amz-tagging",
    "x-amz-storage-class",
    "x-amz-server-side-encryption",
];

const CUSTOMER_KEY: Names = &[
    "x-amz-server-side-encryption-customer-algorithm",
    "x-amz-server-side-encryption-customer-key",
    "x-amz-server-side-encryption-customer-key-md5",
];

const LOCK: Names =
    &["x-amz-object-lock-mode", "x-amz-object-lock-retain-until-date", "x-amz-object-lock-legal-hold"];

const SOURCE: Names = &[
    "x-amz-copy-source",
    "x-amz-copy-source-if-match",
    "x-amz-copy-source-if-none-match",
    "x-amz-copy-source-if-modified-since",
    "x-amz-copy-source-if-unmodified-since",
    "x-amz-copy-source-server-side-encryption-customer-algorithm",
    "x-amz-copy-source-server-side-encryption-customer-key",
    "x-amz-copy-source-server-side-encryption-customer-key-md5",
    "x-amz-source-expected-bucket-owner",
];

/// The first row with a name and an operation counts.
#[rustfmt::skip]
pub const HEADERS: &[Input] = &[
    one_of(&["true", "false"], &["x-amz-skip-destination-validation"], &["PutBucketNotification"]),
    used(ATTRIBUTES, NEW_OBJECT),
    used(ACL, NEW_OBJECT),
    used(ACL, &["CreateBucket", "PutBucketAcl", "PutObjectAcl"]),
    used(LOCK, NEW_OBJECT),
    used(&["x-amz-server-side-encryption-aws-kms-key-id"], NEW_OBJECT),
    used(CUSTOMER_KEY, NEW_OBJECT),
    used(CUSTOMER_KEY, READ),
    used(CUSTOMER_KEY, UPLOAD),
    used(CUSTOMER_KEY, &["GetObjectAttributes", "ListParts"]),

    // Some clients repeat what the upload began with. It is compared.
    used(ATTRIBUTES, UPLOAD),
    used(&["x-amz-acl"], UPLOAD),
    used(&["x-amz-mp-object-size"], &["CompleteMultipartUpload"]),

    one_of(&["ENABLED"], &["x-amz-checksum-mode"], READ),
    one_of(&["COMPOSITE", "FULL_OBJECT"], &["x-amz-checksum-type"], &["CreateMultipartUpload", "CompleteMultipartUpload"]),
    used(&["x-amz-checksum-algorithm"], &["CreateMultipartUpload", "CopyObject"]),
    used(&["x-amz-checksum-*", "x-amz-trailer"], WITH_BODY),

    used(&["if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "if-range"], READ),
    used(&["if-match", "if-none-match"], &["PutObject", "PostObject", "CopyObject", "CompleteMultipartUpload", "SwiftPutObject"]),
    used(&["if-match", "x-amz-if-match-size", "x-amz-if-match-last-modified-time"], &["DeleteObject"]),

    used(SOURCE, COPY),
    used(&["x-amz-copy-source-range"], &["UploadPartCopy"]),
    used(&["x-amz-metadata-directive", "x-amz-tagging-directive"], &["CopyObject"]),
    // A copy in parts always takes its metadata and tags from the request. s3cmd says COPY, and sends the
    // source's metadata itself.
    one_of(&["COPY", "REPLACE"], &["x-amz-metadata-directive"], &["CreateMultipartUpload"]),
    one_of(&["REPLACE"], &["x-amz-tagging-directive"], &["CreateMultipartUpload"]),

    one_of(FLAG, &["x-amz-bypass-governance-retention"], &["DeleteObject", "DeleteObjects", "PutObjectRetention"]),
    used(&["x-amz-object-attributes", "x-amz-max-parts", "x-amz-part-number-marker"], &["GetObjectAttributes"]),

    one_of(FLAG, &["x-amz-bucket-object-lock-enabled"], &["CreateBucket"]),
    one_of(&["global"], &["x-amz-bucket-namespace"], &["CreateBucket"]),
    used(&["x-amz-object-ownership"], &["CreateBucket"]),
    one_of(FLAG, &["x-amz-confirm-remove-self-bucket-access"], &["PutBucketPolicy"]),

    used(&["x-account-meta-*", "x-remove-account-meta-*"], &["SwiftPostAccount"]),
    used(&["x-container-meta-*", "x-remove-container-meta-*"], SWIFT_CONTAINER),
    used(&["x-container-read", "x-container-write", "x-remove-container-read", "x-remove-container-write"], SWIFT_CONTAINER),
    one_of(&["false"], &["x-versions-enabled"], SWIFT_CONTAINER),
    one_of(&["default"], &["x-storage-policy"], SWIFT_CONTAINER),
    // Only a copy keeps metadata. The other requests replace all of it, which removes the rest.
    used(&["x-object-meta-*", "x-remove-object-meta-*", "x-amz-meta-*"], SWIFT_OBJECT),
    one_of(FLAG, &["x-fresh-metadata"], SWIFT_OBJECT),
    one_of(&["false"], &["x-detect-content-type"], SWIFT_OBJECT),
    used(&["x-object-manifest"], &["SwiftPutObject", "SwiftPostObject"]),
    one_of(&["true"], &["x-static-large-object"], &["SwiftPutManifest"]),
    one_of(&["*"], &["if-none-match"], &["SwiftPutManifest", "SwiftCopyObject"]),
    used(&["x-copy-from"], &["SwiftPutObject"]),
    used(&["destination"], &["SwiftCopyObject"]),
];

/// Of S3, beside the parameter that selects an operation.
#[rustfmt::skip]
pub const PARAMETERS: &[Input] = &[
    used(&["versionId"], OF_VERSION),
    used(&["partNumber"], &["GetObject", "HeadObject", "UploadPart", "UploadPartCopy"]),
    used(&["response-*"], &["GetObject", "HeadObject"]),
    used(&["max-parts", "part-number-marker"], &["ListParts"]),
    used(&["prefix", "delimiter", "encoding-type", "allow-unordered"], LISTING),
    used(&["max-keys", "marker", "start-after", "continuation-token"], &["ListObjects"]),
    one_of(&["1", "2"], &["list-type"], &["ListObjects"]),
    one_of(FLAG, &["fetch-owner"], &["ListObjects"]),
    used(&["max-keys", "key-marker", "version-id-marker"], &["ListObjectVersions"]),
    used(&["max-uploads", "key-marker", "upload-id-marker"], &["ListMultipartUploads"]),
    used(&["prefix", "max-buckets", "continuation-token"], &["ListBuckets"]),
    used(&["read-stats"], &["HeadBucket"]),
];

#[rustfmt::skip]
pub const SWIFT_PARAMETERS: &[Input] = &[
    one_of(&["json", "xml", "plain", "txt"], &["format"], &["SwiftGetAccount", "SwiftGetContainer"]),
    one_of(&["json", "plain"], &["format"], &["SwiftBulkDelete", "SwiftPostBulkDelete", "SwiftDeleteLargeObject"]),
    used(&["versions"], &["SwiftGetContainer"]),
    one_of(FLAG, &["reverse"], &["SwiftGetAccount"]),
    one_of(&["false"], &["reverse"], &["SwiftGetContainer"]),
    used(&["limit", "marker", "end_marker", "prefix", "delimiter"], &["SwiftGetAccount", "SwiftGetContainer"]),
    // Harmless: these responses have no body.
    used(&["format"], &[
        "SwiftPostAccount", "SwiftPutContainer", "SwiftPostContainer", "SwiftDeleteContainer", "SwiftPutObject",
        "SwiftPostObject", "SwiftDeleteObject", "SwiftCopyObject", "SwiftPutManifest",
    ]),
    // Harmless: no object is a link, so each stands for itself.
    one_of(&["get"], &["symlink"], &["SwiftGetObject", "SwiftHeadObject"]),
    one_of(&["get"], &["multipart-manifest"], &["SwiftGetObject", "SwiftHeadObject"]),
    one_of(&["put"], &["multipart-manifest"], &["SwiftPutManifest"]),
    one_of(&["delete"], &["multipart-manifest"], &["SwiftDeleteLargeObject"]),
    used(&["temp_url_sig", "temp_url_expires", "temp_url_prefix", "temp_url_ip_range"], &[
        "SwiftGetObject", "SwiftHeadObject", "SwiftPutObject", "SwiftPostObject", "SwiftDeleteObject",
    ]),
    used(&["filename", "inline"], &["SwiftGetObject", "SwiftHeadObject"]),
];
