//! Which elements S3's documents may have.

use crate::error::{Error, Result};
use crate::xml::Element;

/// The children of an element; `PARENT/NAME` where its name is not enough. One with `*` may repeat.
#[rustfmt::skip]
const CHILDREN: &[(&str, &[&str])] = &[
    ("Delete", &["Object*", "Quiet"]),
    ("Object", &["Key", "VersionId", "ETag", "Size", "LastModifiedTime"]),

    ("CompleteMultipartUpload", &["Part*"]),
    ("Part", &[
        "PartNumber", "ETag", "ChecksumCRC32", "ChecksumCRC32C", "ChecksumCRC64NVME", "ChecksumSHA1",
        "ChecksumSHA256", "ChecksumSHA512",
        // Harmless: they come from ListParts, and the entity tag has identified the part.
        "Size", "LastModified",
    ]),

    ("AccessControlPolicy", &["Owner", "AccessControlList"]),
    ("AccessControlList", &["Grant*"]),
    ("Grant", &["Grantee", "Permission"]),
    // DisplayName is harmless: a user's name comes from its record.
    ("Owner", &["ID", "DisplayName"]),
    ("Grantee", &["ID", "EmailAddress", "URI", "DisplayName"]),

    ("NotificationConfiguration", &[
        "TopicConfiguration*",
        // The handler refuses these as not implemented.
        "QueueConfiguration*", "CloudFunctionConfiguration*", "EventBridgeConfiguration",
    ]),
    ("TopicConfiguration", &["Id", "Topic", "Event*", "Filter"]),
    ("QueueConfiguration", &["Id", "Queue", "Event*", "Filter"]),
    ("CloudFunctionConfiguration", &["Id", "CloudFunction", "Event*", "Filter"]),
    ("TopicConfiguration/Filter", &["S3Key", "S3Metadata", "S3Tags"]),
    ("QueueConfiguration/Filter", &["S3Key"]),
    ("CloudFunctionConfiguration/Filter", &["S3Key"]),
    ("S3Key", &["FilterRule*"]),
    ("S3Metadata", &["FilterRule*"]),
    ("S3Tags", &["FilterRule*"]),
    ("FilterRule", &["Name", "Value"]),

    ("Tagging", &["TagSet"]),
    ("TagSet", &["Tag*"]),
    ("Tag", &["Key", "Value"]),

    ("Retention", &["Mode", "RetainUntilDate"]),
    ("LegalHold", &["Status"]),
    ("ObjectLockConfiguration", &["ObjectLockEnabled", "Rule"]),
    ("ObjectLockConfiguration/Rule", &["DefaultRetention"]),
    ("DefaultRetention", &["Mode", "Days", "Years"]),

    ("CreateBucketConfiguration", &["LocationConstraint", "Tags"]),
    ("Tags", &["Tag*"]),
    ("VersioningConfiguration", &["Status", "MfaDelete"]),
    ("PublicAccessBlockConfiguration", &["BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"]),
    ("OwnershipControls", &["Rule"]),
    ("OwnershipControls/Rule", &["ObjectOwnership"]),

    ("ServerSideEncryptionConfiguration", &["Rule"]),
    ("ServerSideEncryptionConfiguration/Rule", &["ApplyServerSideEncryptionByDefault", "BucketKeyEnabled", "BlockedEncryptionTypes"]),
    ("BlockedEncryptionTypes", &["EncryptionType"]),
    ("ApplyServerSideEncryptionByDefault", &["SSEAlgorithm", "KMSMasterKeyID"]),

    ("CORSConfiguration", &["CORSRule*"]),
    ("CORSRule", &["ID", "AllowedOrigin*", "AllowedMethod*", "AllowedHeader*", "ExposeHeader*", "MaxAgeSeconds"]),

    ("WebsiteConfiguration", &["IndexDocument", "ErrorDocument", "RedirectAllRequestsTo", "RoutingRules"]),
    ("IndexDocument", &["Suffix"]),
    ("ErrorDocument", &["Key"]),
    ("RedirectAllRequestsTo", &["HostName", "Protocol"]),
    ("RoutingRules", &["RoutingRule*"]),
    ("RoutingRule", &["Condition", "Redirect"]),
    ("Condition", &["KeyPrefixEquals", "HttpErrorCodeReturnedEquals"]),
    ("Redirect", &["Protocol", "HostName", "HttpRedirectCode", "ReplaceKeyPrefixWith", "ReplaceKeyWith"]),

    ("LifecycleConfiguration", &["Rule*"]),
    ("LifecycleConfiguration/Rule", &[
        "ID", "Status", "Prefix", "Filter", "Expiration", "NoncurrentVersionExpiration",
        "AbortIncompleteMultipartUpload",
        // The handler refuses these as not implemented.
        "Transition*", "NoncurrentVersionTransition*",
    ]),
    ("Filter", &["And", "Prefix", "Tag*", "ObjectSizeGreaterThan", "ObjectSizeLessThan"]),
    ("And", &["Prefix", "Tag*", "ObjectSizeGreaterThan", "ObjectSizeLessThan"]),
    ("Expiration", &["Days", "Date", "ExpiredObjectDeleteMarker"]),
    ("NoncurrentVersionExpiration", &["NoncurrentDays", "NewerNoncurrentVersions"]),
    ("AbortIncompleteMultipartUpload", &["DaysAfterInitiation"]),
    ("Transition", &["Days", "Date", "StorageClass"]),
    ("NoncurrentVersionTransition", &["NoncurrentDays", "NewerNoncurrentVersions", "StorageClass"]),
];

/// Refuses a document with another root, or with an element that its handler would drop.
pub fn check_document(document: &Element, root: &str) -> Result<()> {
    if document.name != root {
        return Err(Error::malformed(format!("The document must be a {root}.")));
    }
    check_element("", document)
}

fn check_element(parent: &str, element: &Element) -> Result<()> {
    if element.children.is_empty() {
        return Ok(());
    }

    let name = element.name.as_str();
    let describes = |key: &str| key == name || key.split_once('/') == Some((parent, name));
    let allowed =
        CHILDREN.iter().find(|(key, _)| describes(key)).map(|(_, allowed)| *allowed).unwrap_or_default();

    let mut seen = Vec::new();
    for child in &element.children {
        let Some(entry) = allowed.iter().find(|entry| entry.trim_end_matches('*') == child.name) else {
            return Err(Error::malformed(format!("{name} cannot have {}.", child.name)));
        };
        if seen.contains(entry) {
            return Err(Error::malformed(format!("{name} has {} twice.", child.name)));
        }

        if !entry.ends_with('*') {
            seen.push(*entry);
        }
        check_element(name, child)?;
    }
    Ok(())
}
