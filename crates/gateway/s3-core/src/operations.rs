//! [`OPERATIONS`]: each operation of S3 and Swift, how a request names it, and the right that it needs.

use crate::call::Right::{Bucket as Acl, Object as ObjectAcl, Owner, Owners};
use crate::call::{Call, Right};
use crate::error::{Error, Result};
use crate::inputs;
use crate::notify::configuration as notifications;
use crate::ops::{
    buckets, copy, cors, delete, lifecycle, listing, lock, multipart, read, settings, tags, write,
};
use crate::request::Head;
use crate::response::Response;
use crate::{swift, website};
use s3_store::LocalFuture;

/// What a path names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Neither a bucket nor an object.
    Service,
    Bucket,
    Object,
}

/// What the gateway checks before it runs an operation. Actions are those of policies, without `s3:`.
#[derive(Clone, Copy)]
pub(crate) enum Needs {
    /// Nothing: the answer is about the client itself.
    Nothing,
    /// A user; a project's reader only if the action reads.
    User(&'static str),
    /// The right to the bucket, or to the name in it.
    Name(&'static str, Right),
    /// The right to a version that exists. The handler gets it.
    Version(&'static str, Right),
    /// Only that the bucket exists. The handler checks each key, or the rules of CORS.
    Handler,
}

pub struct Operation {
    /// As S3's documents have it; those of Swift begin with `Swift`.
    pub name: &'static str,
    /// HTTP's.
    pub method: &'static str,
    /// What its path names.
    pub level: Level,
    /// The parameter that selects it, if any.
    pub selector: &'static str,
    /// The root element of its XML, if it takes any. With a `?` behind it, the body may be empty.
    pub document: &'static str,
    pub(crate) needs: Needs,
    pub(crate) run: for<'a> fn(&'a mut Call) -> LocalFuture<'a, Result<Response>>,
}

macro_rules! operations {
    ($($name:ident: $method:ident $level:ident $selector:literal $document:literal, $needs:expr, $run:path;)*) => {
        /// All operations.
        pub static OPERATIONS: &[Operation] = &[$(Operation {
            name: stringify!($name),
            method: stringify!($method),
            level: Level::$level,
            selector: $selector,
            document: $document,
            needs: { use Needs::*; $needs },
            run: |call| Box::pin($run(call)),
        },)*];
    };
}

operations! {
    GetObject: GET Object "" "", Version("GetObject", ObjectAcl("READ")), read::get;
    HeadObject: HEAD Object "" "", Version("GetObject", ObjectAcl("READ")), read::get;
    PutObject: PUT Object "" "", Name("PutObject", Acl("WRITE")), write::put;
    PostObject: POST Bucket "" "", Name("PutObject", Acl("WRITE")), write::post;
    CopyObject: PUT Object "" "", Name("PutObject", Acl("WRITE")), copy::object;
    DeleteObject: DELETE Object "" "", Handler, delete::object;
    DeleteObjects: POST Bucket "delete" "Delete", Handler, delete::objects;
    GetObjectAttributes: GET Object "attributes" "", Version("GetObject", ObjectAcl("READ")), read::attributes;
    GetObjectAcl: GET Object "acl" "", Version("GetObjectAcl", ObjectAcl("READ_ACP")), settings::get_object_acl;
    PutObjectAcl: PUT Object "acl" "AccessControlPolicy?", Version("PutObjectAcl", ObjectAcl("WRITE_ACP")), settings::put_object_acl;
    GetObjectTagging: GET Object "tagging" "", Version("GetObjectTagging", Owners), tags::get_of_object;
    PutObjectTagging: PUT Object "tagging" "Tagging", Version("PutObjectTagging", Owners), tags::put_on_object;
    DeleteObjectTagging: DELETE Object "tagging" "", Version("DeleteObjectTagging", Owners), tags::delete_of_object;
    GetObjectRetention: GET Object "retention" "", Version("GetObjectRetention", Owner), lock::get_retention;
    PutObjectRetention: PUT Object "retention" "Retention", Version("PutObjectRetention", Owner), lock::put_retention;
    GetObjectLegalHold: GET Object "legal-hold" "", Version("GetObjectLegalHold", Owner), lock::get_legal_hold;
    PutObjectLegalHold: PUT Object "legal-hold" "LegalHold", Version("PutObjectLegalHold", Owner), lock::put_legal_hold;
    PreflightObject: OPTIONS Object "" "", Handler, cors::preflight;

    CreateMultipartUpload: POST Object "uploads" "", Name("PutObject", Acl("WRITE")), multipart::create;
    UploadPart: PUT Object "uploadId" "", Name("PutObject", Acl("WRITE")), multipart::put_part;
    UploadPartCopy: PUT Object "uploadId" "", Name("PutObject", Acl("WRITE")), copy::part;
    ListParts: GET Object "uploadId" "", Name("ListMultipartUploadParts", Acl("WRITE")), multipart::list_parts;
    CompleteMultipartUpload: POST Object "uploadId" "CompleteMultipartUpload", Name("PutObject", Acl("WRITE")), multipart::complete;
    AbortMultipartUpload: DELETE Object "uploadId" "", Name("AbortMultipartUpload", Acl("WRITE")), multipart::abort;

    ListBuckets: GET Service "" "", Nothing, buckets::list;
    HeadService: HEAD Service "" "", Nothing, buckets::list;
    GetUsage: GET Service "usage" "", User("GetUsage"), buckets::usage;
    CreateBucket: PUT Bucket "" "CreateBucketConfiguration?", User("CreateBucket"), buckets::create;
    DeleteBucket: DELETE Bucket "" "", Name("DeleteBucket", Owner), buckets::delete;
    HeadBucket: HEAD Bucket "" "", Name("ListBucket", Acl("READ")), buckets::head;
    ListObjects: GET Bucket "" "", Name("ListBucket", Acl("READ")), listing::objects;
    ListObjectVersions: GET Bucket "versions" "", Name("ListBucketVersions", Acl("READ")), listing::versions;
    ListMultipartUploads: GET Bucket "uploads" "", Name("ListBucketMultipartUploads", Acl("READ")), listing::uploads;
    PreflightBucket: OPTIONS Bucket "" "", Handler, cors::preflight;

    GetBucketLocation: GET Bucket "location" "", Name("GetBucketLocation", Owner), settings::location;
    GetBucketLogging: GET Bucket "logging" "", Name("GetBucketLogging", Owner), settings::get_logging;
    GetBucketAccelerateConfiguration: GET Bucket "accelerate" "", Name("GetAccelerateConfiguration", Owner), settings::get_acceleration;
    GetBucketRequestPayment: GET Bucket "requestPayment" "", Name("GetBucketRequestPayment", Owner), settings::get_request_payment;
    GetBucketReplication: GET Bucket "replication" "", Name("GetReplicationConfiguration", Owner), settings::get_replication;
    GetBucketAcl: GET Bucket "acl" "", Name("GetBucketAcl", Acl("READ_ACP")), settings::get_bucket_acl;
    PutBucketAcl: PUT Bucket "acl" "AccessControlPolicy?", Name("PutBucketAcl", Acl("WRITE_ACP")), settings::put_bucket_acl;
    GetBucketVersioning: GET Bucket "versioning" "", Name("GetBucketVersioning", Owner), settings::get_versioning;
    PutBucketVersioning: PUT Bucket "versioning" "VersioningConfiguration", Name("PutBucketVersioning", Owner), settings::put_versioning;
    GetBucketPolicy: GET Bucket "policy" "", Name("GetBucketPolicy", Owner), settings::get_policy;
    PutBucketPolicy: PUT Bucket "policy" "", Name("PutBucketPolicy", Owner), settings::put_policy;
    DeleteBucketPolicy: DELETE Bucket "policy" "", Name("DeleteBucketPolicy", Owner), settings::delete_policy;
    GetBucketPolicyStatus: GET Bucket "policyStatus" "", Name("GetBucketPolicyStatus", Owner), settings::policy_status;
    GetPublicAccessBlock: GET Bucket "publicAccessBlock" "", Name("GetBucketPublicAccessBlock", Owner), settings::get_public_access;
    PutPublicAccessBlock: PUT Bucket "publicAccessBlock" "PublicAccessBlockConfiguration", Name("PutBucketPublicAccessBlock", Owner), settings::put_public_access;
    DeletePublicAccessBlock: DELETE Bucket "publicAccessBlock" "", Name("PutBucketPublicAccessBlock", Owner), settings::delete_public_access;
    GetBucketOwnershipControls: GET Bucket "ownershipControls" "", Name("GetBucketOwnershipControls", Owner), settings::get_ownership;
    PutBucketOwnershipControls: PUT Bucket "ownershipControls" "OwnershipControls", Name("PutBucketOwnershipControls", Owner), settings::put_ownership;
    DeleteBucketOwnershipControls: DELETE Bucket "ownershipControls" "", Name("PutBucketOwnershipControls", Owner), settings::delete_ownership;
    GetBucketEncryption: GET Bucket "encryption" "", Name("GetEncryptionConfiguration", Owner), settings::get_encryption;
    PutBucketEncryption: PUT Bucket "encryption" "ServerSideEncryptionConfiguration", Name("PutEncryptionConfiguration", Owner), settings::put_encryption;
    DeleteBucketEncryption: DELETE Bucket "encryption" "", Name("PutEncryptionConfiguration", Owner), settings::delete_encryption;
    GetBucketNotification: GET Bucket "notification" "", Name("GetBucketNotification", Owner), notifications::get;
    PutBucketNotification: PUT Bucket "notification" "NotificationConfiguration", Name("PutBucketNotification", Owner), notifications::put;
    DeleteBucketNotification: DELETE Bucket "notification" "", Name("PutBucketNotification", Owner), notifications::delete;
    GetBucketTagging: GET Bucket "tagging" "", Name("GetBucketTagging", Owner), tags::get_of_bucket;
    PutBucketTagging: PUT Bucket "tagging" "Tagging", Name("PutBucketTagging", Owner), tags::put_on_bucket;
    DeleteBucketTagging: DELETE Bucket "tagging" "", Name("PutBucketTagging", Owner), tags::delete_of_bucket;
    GetBucketCors: GET Bucket "cors" "", Name("GetBucketCORS", Owner), cors::get;
    PutBucketCors: PUT Bucket "cors" "CORSConfiguration", Name("PutBucketCORS", Owner), cors::put;
    DeleteBucketCors: DELETE Bucket "cors" "", Name("PutBucketCORS", Owner), cors::delete;
    GetBucketWebsite: GET Bucket "website" "", Name("GetBucketWebsite", Owner), website::config::get;
    PutBucketWebsite: PUT Bucket "website" "WebsiteConfiguration", Name("PutBucketWebsite", Owner), website::config::put;
    DeleteBucketWebsite: DELETE Bucket "website" "", Name("DeleteBucketWebsite", Owner), website::config::delete;
    GetBucketLifecycle: GET Bucket "lifecycle" "", Name("GetLifecycleConfiguration", Owner), lifecycle::get;
    PutBucketLifecycle: PUT Bucket "lifecycle" "LifecycleConfiguration", Name("PutLifecycleConfiguration", Owner), lifecycle::put;
    DeleteBucketLifecycle: DELETE Bucket "lifecycle" "", Name("PutLifecycleConfiguration", Owner), lifecycle::delete;
    GetObjectLockConfiguration: GET Bucket "object-lock" "", Name("GetBucketObjectLockConfiguration", Owner), lock::get_default;
    PutObjectLockConfiguration: PUT Bucket "object-lock" "ObjectLockConfiguration", Name("PutBucketObjectLockConfiguration", Owner), lock::put_default;

    SwiftGetAccount: GET Service "" "", User("ListAllMyBuckets"), swift::accounts::get;
    SwiftHeadAccount: HEAD Service "" "", User("GetUsage"), swift::accounts::head;
    SwiftPostAccount: POST Service "" "", User("PutAccountMetadata"), swift::accounts::post;
    SwiftPutContainer: PUT Bucket "" "", User("CreateBucket"), swift::containers::put;
    SwiftGetContainer: GET Bucket "" "", Name("ListBucket", Acl("READ")), swift::containers::get;
    SwiftHeadContainer: HEAD Bucket "" "", Name("ListBucket", Acl("READ")), swift::containers::head;
    SwiftPostContainer: POST Bucket "" "", Name("PutBucketTagging", Owner), swift::containers::post;
    SwiftDeleteContainer: DELETE Bucket "" "", Name("DeleteBucket", Owner), buckets::delete;
    SwiftPutObject: PUT Object "" "", Name("PutObject", Acl("WRITE")), swift::objects::put;
    SwiftGetObject: GET Object "" "", Version("GetObject", ObjectAcl("READ")), swift::objects::get;
    SwiftHeadObject: HEAD Object "" "", Version("GetObject", ObjectAcl("READ")), swift::objects::get;
    SwiftPostObject: POST Object "" "", Version("PutObject", Acl("WRITE")), swift::objects::post;
    SwiftDeleteObject: DELETE Object "" "", Handler, swift::delete::object;
    SwiftCopyObject: COPY Object "" "", Name("PutObject", Acl("WRITE")), swift::objects::copy;
    SwiftPutManifest: PUT Object "multipart-manifest" "", Name("PutObject", Acl("WRITE")), swift::objects::put_manifest;
    SwiftDeleteLargeObject: DELETE Object "multipart-manifest" "", Name("DeleteObject", Acl("WRITE")), swift::delete::large_object;
    SwiftBulkDelete: DELETE Service "bulk-delete" "", Nothing, swift::delete::bulk;
    SwiftPostBulkDelete: POST Service "bulk-delete" "", Nothing, swift::delete::bulk;
}

impl Operation {
    pub fn is_swift(&self) -> bool {
        self.name.starts_with("Swift")
    }

    /// It has `x-amz-copy-source`.
    pub fn is_copy(&self) -> bool {
        self.name.contains("Copy") && !self.is_swift()
    }

    /// It changes nothing.
    pub(crate) fn is_read(&self) -> bool {
        ["GET", "HEAD"].contains(&self.method)
    }

    pub(crate) fn find(head: &Head, level: Level, is_swift: bool) -> Result<&'static Operation> {
        let is_copy = head.method == "PUT"
            && level == Level::Object
            && !is_swift
            && head.header(copy::SOURCE).is_some();
        let mut all = OPERATIONS.iter().filter(|op| {
            op.level == level
                && op.method == head.method
                && op.is_swift() == is_swift
                && op.is_copy() == is_copy
        });
        let selected =
            all.clone().find(|op| !op.selector.is_empty() && head.parameter(op.selector).is_some());
        let operation = selected
            .or_else(|| all.find(|op| op.selector.is_empty()))
            .ok_or_else(|| Error::not_implemented(&format!("{} at this path", head.method)))?;

        match inputs::foreign_subresource(head, operation) {
            Some(name) => Err(Error::not_implemented(&format!("{} with ?{name}", head.method))),
            None => Ok(operation),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::{ACCOUNT_ACTIONS, BUCKET_ACTIONS, OBJECT_ACTIONS};

    #[test]
    fn a_policy_can_name_each_action() {
        for operation in OPERATIONS {
            let (action, list) = match operation.needs {
                Needs::Nothing | Needs::Handler => continue,
                Needs::User(action) => (action, ACCOUNT_ACTIONS),
                // A form has its key in a field.
                Needs::Name(action, _)
                    if operation.level == Level::Bucket && operation.name != "PostObject" =>
                {
                    (action, BUCKET_ACTIONS)
                }
                Needs::Name(action, _) | Needs::Version(action, _) => (action, OBJECT_ACTIONS),
            };
            assert!(list.split(' ').any(|known| known == action), "{action}");
        }
    }
}
