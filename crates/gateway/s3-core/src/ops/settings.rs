//! A bucket's small settings, and the ACLs of buckets and objects.

use crate::acl::{self, Acl};
use crate::call::{Call, Right, Subject, acls_disabled, versioned};
use crate::container_acl;
use crate::error::{Code, Error, Result};
use crate::policy::{POLICY_BYTES_MAX, Policy};
use crate::response::Response;
use crate::xml::{Element, Xml};
use s3_store::records::{Bucket, ENFORCED, PublicAccessBlock};
use s3_store::{Attributes, Owner, Usage, Version};

/// Applies a change that cannot fail.
pub async fn set(call: &Call, status: u16, change: &dyn Fn(&mut Bucket)) -> Result<Response> {
    let apply = |bucket: &mut Bucket| {
        change(bucket);
        Ok::<_, Error>(())
    };
    call.store.update_bucket(call.bucket(), &apply).await.map(|()| Response::empty(status))
}

pub fn unset(code: Code) -> Error {
    Error::new(code, "The bucket has no such setting.")
}

/// `x-amz-version-id`, where the bucket has versions.
pub fn with_version(response: Response, bucket: &Bucket, version: &Version) -> Response {
    response.with_some(
        "x-amz-version-id",
        (!version.is_null || bucket.versioning == Some(true)).then(|| version.version_id()),
    )
}

/// Changes the version that the request names. The right is checked again: the latest may be another by now.
pub async fn update_object(
    call: &Call,
    (action, right): (&str, Right),
    status: u16,
    change: &dyn Fn(&mut Attributes) -> Result<()>,
) -> Result<Response> {
    let id = call.version_id()?;
    let apply = |version: &Version| {
        if version.is_marker {
            return Err(s3_store::Error::NoSuchKey.into());
        }
        call.check(Subject { version: Some(version), ..call.subject() }, &versioned(action, id), right)?;
        let mut attributes = version.attributes.clone();
        change(&mut attributes).map(|()| attributes)
    };

    let former_bytes = call.version().attributes.metadata_bytes();
    let growth = apply(call.version())?.metadata_bytes().saturating_sub(former_bytes);
    if growth > 0 {
        call.store.admit(call.bucket(), Usage::default().with_index_bytes(growth)).await?;
    }

    let bypasses = call.bypasses_governance(Subject { version: Some(call.version()), ..call.subject() });
    let version = call.store.update(call.bucket(), &call.key, id, bypasses, &apply).await?;
    Ok(with_version(Response::empty(status), call.bucket(), &version))
}

pub async fn location(call: &mut Call) -> Result<Response> {
    Ok(Xml::new("LocationConstraint").text(call.bucket().location.trim_start_matches("us-east-1")).into())
}

// These four cannot be switched on. Tools that read all of a bucket's settings learn that they are off.

pub async fn get_logging(_: &mut Call) -> Result<Response> {
    Ok((&mut Xml::new("BucketLoggingStatus")).into())
}

pub async fn get_acceleration(_: &mut Call) -> Result<Response> {
    Ok((&mut Xml::new("AccelerateConfiguration")).into())
}

pub async fn get_request_payment(_: &mut Call) -> Result<Response> {
    Ok(Xml::new("RequestPaymentConfiguration").put("Payer", "BucketOwner").into())
}

pub async fn get_replication(_: &mut Call) -> Result<Response> {
    Err(unset(Code::ReplicationConfigurationNotFoundError))
}

pub async fn get_versioning(call: &mut Call) -> Result<Response> {
    let status = call.bucket().versioning.map(|is_enabled| if is_enabled { "Enabled" } else { "Suspended" });
    Ok(Xml::new("VersioningConfiguration").each("Status", status).into())
}

pub async fn put_versioning(call: &mut Call) -> Result<Response> {
    let is_enabled = match (call.document.trimmed_text("Status"), call.document.trimmed_text("MfaDelete")) {
        (_, Some("Enabled")) => return Err(Error::not_implemented("MFA delete")),
        (_, Some(other)) if !["", "Disabled"].contains(&other) => {
            return Err(Error::malformed("MfaDelete is Enabled or Disabled."));
        }
        (Some(status @ ("Enabled" | "Suspended")), _) => status == "Enabled",
        _ => return Err(Error::malformed("Status is Enabled or Suspended.")),
    };

    let apply = |bucket: &mut Bucket| {
        bucket.versioning = Some(is_enabled);
        if is_enabled || bucket.lock.is_none() {
            Ok(())
        } else {
            Err(Error::new(Code::InvalidBucketState, "A bucket with object lock keeps its versions."))
        }
    };
    call.store.update_bucket(call.bucket(), &apply).await.map(|()| Response::empty(200))
}

async fn requested_acl(call: &Call, owner: &Owner) -> Result<Acl> {
    if call.bucket().ownership.as_deref() == Some(ENFORCED) {
        return Err(acls_disabled());
    }

    let acl = match acl::from_headers(&call.store, &call.head, owner, &call.bucket_owner().await?).await? {
        Some(acl) if call.document.name.is_empty() => acl,
        None if !call.document.name.is_empty() => acl::from_xml(&call.store, &call.document, owner).await?,
        _ => return Err(Error::bad_request("An ACL comes either in headers or in the body.")),
    };
    Call::check_acl(call.bucket(), &acl).map(|()| acl)
}

pub async fn get_bucket_acl(call: &mut Call) -> Result<Response> {
    Ok((&mut acl::to_xml(&call.bucket_owner().await?, &call.bucket().grants)).into())
}

pub async fn put_bucket_acl(call: &mut Call) -> Result<Response> {
    let acl = requested_acl(call, &call.bucket_owner().await?).await?;
    set(call, 200, &|bucket| bucket.grants.clone_from(&acl)).await
}

pub async fn get_object_acl(call: &mut Call) -> Result<Response> {
    let Attributes { owner, grants, .. } = &call.version().attributes;
    let mut xml = match call.bucket().ownership.as_deref() {
        Some(ENFORCED) => acl::to_xml(&call.bucket_owner().await?, &None),
        _ => acl::to_xml(owner, grants),
    };
    Ok(with_version((&mut xml).into(), call.bucket(), call.version()))
}

pub async fn put_object_acl(call: &mut Call) -> Result<Response> {
    let acl = requested_acl(call, &call.version().attributes.owner).await?;
    let change = |attributes: &mut Attributes| {
        attributes.grants.clone_from(&acl);
        Ok(())
    };
    update_object(call, ("PutObjectAcl", Right::Object("WRITE_ACP")), 200, &change).await
}

pub async fn get_policy(call: &mut Call) -> Result<Response> {
    Ok(Response::text(
        200,
        "application/json",
        call.bucket().policy.clone().ok_or_else(|| unset(Code::NoSuchBucketPolicy))?,
    ))
}

pub async fn put_policy(call: &mut Call) -> Result<Response> {
    if call
        .head
        .header("x-amz-confirm-remove-self-bucket-access")
        .is_some_and(|flag| flag.eq_ignore_ascii_case("true"))
    {
        return Err(Error::not_implemented("A policy that its bucket's owner cannot change"));
    }
    let body = call.whole_body(true).await?;
    call.check(call.subject(), "PutBucketPolicy", Right::Owner)?;

    let text = String::from_utf8_lossy(&body[..body.len().min(POLICY_BYTES_MAX + 4)])
        .trim_start_matches('\u{feff}')
        .to_owned();
    let policy = Policy::parse_new(&text, call.bucket().split_name().1, &call.store).await?;
    if policy.is_public() && call.bucket().public_access.as_ref().is_some_and(|block| block.blocks_policy) {
        return Err(Error::denied("The bucket blocks public policies."));
    }
    set(call, 204, &|bucket| bucket.policy = Some(text.clone())).await
}

pub async fn delete_policy(call: &mut Call) -> Result<Response> {
    set(call, 204, &|bucket| bucket.policy = None).await
}

pub async fn policy_status(call: &mut Call) -> Result<Response> {
    let container = &call.bucket().container;
    let is_public = call.target.policy.is_public()
        || acl::is_public(&call.bucket().grants)
        || container_acl::is_public(&container.read_acl)
        || container_acl::is_public(&container.write_acl);
    Ok(Xml::new("PolicyStatus").put("IsPublic", is_public).into())
}

const BLOCKS: [&str; 4] =
    ["BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"];

pub async fn get_public_access(call: &mut Call) -> Result<Response> {
    let block = call
        .bucket()
        .public_access
        .as_ref()
        .ok_or_else(|| unset(Code::NoSuchPublicAccessBlockConfiguration))?;

    let flags =
        BLOCKS.into_iter().zip([block.blocks_acls, block.ignores_acls, block.blocks_policy, block.restricts]);
    Ok(flags
        .fold(&mut Xml::new("PublicAccessBlockConfiguration"), |xml, (name, flag)| xml.put(name, flag))
        .into())
}

pub async fn put_public_access(call: &mut Call) -> Result<Response> {
    let flag = |at: usize| Ok::<_, Error>(call.document.flag(BLOCKS[at])?.unwrap_or(false));
    let block = PublicAccessBlock {
        blocks_acls: flag(0)?,
        ignores_acls: flag(1)?,
        blocks_policy: flag(2)?,
        restricts: flag(3)?,
    };
    set(call, 200, &|bucket| bucket.public_access = Some(block.clone())).await
}

pub async fn delete_public_access(call: &mut Call) -> Result<Response> {
    set(call, 204, &|bucket| bucket.public_access = None).await
}

pub fn parse_ownership(text: &str) -> Result<String> {
    let is_known = [ENFORCED, "BucketOwnerPreferred", "ObjectWriter"].contains(&text);
    if is_known {
        Ok(text.to_owned())
    } else {
        Err(Error::invalid(format!("The ownership {text:?} is not known.")))
    }
}

pub fn check_private(bucket: &Bucket) -> Result<()> {
    match bucket.grants.iter().flatten().all(|grant| grant.grantee == bucket.owner) {
        true => Ok(()),
        false => Err(Error::new(
            Code::InvalidBucketAclWithObjectOwnership,
            "ACLs can be turned off only while the bucket's is private.",
        )),
    }
}

pub async fn get_ownership(call: &mut Call) -> Result<Response> {
    let ownership =
        call.bucket().ownership.as_ref().ok_or_else(|| unset(Code::OwnershipControlsNotFoundError))?;
    Ok(Xml::new("OwnershipControls").nest("Rule", |xml| xml.put("ObjectOwnership", ownership)).into())
}

pub async fn put_ownership(call: &mut Call) -> Result<Response> {
    let ownership = parse_ownership(call.document.need("Rule")?.need("ObjectOwnership")?.text.trim())?;
    let apply = |bucket: &mut Bucket| {
        bucket.ownership = Some(ownership.clone());
        if ownership == ENFORCED { check_private(bucket) } else { Ok(()) }
    };
    call.store.update_bucket(call.bucket(), &apply).await.map(|()| Response::empty(200))
}

pub async fn delete_ownership(call: &mut Call) -> Result<Response> {
    set(call, 204, &|bucket| bucket.ownership = None).await
}

const BY_DEFAULT: &str = "ApplyServerSideEncryptionByDefault";
const BLOCKED: &str = "BlockedEncryptionTypes";

pub async fn get_encryption(call: &mut Call) -> Result<Response> {
    let bucket = call.bucket();
    if !bucket.is_encrypted && bucket.blocks_customer_keys.is_none() {
        return Err(unset(Code::ServerSideEncryptionConfigurationNotFoundError));
    }

    let algorithm = bucket.is_encrypted.then_some("AES256");
    let blocked = bucket.blocks_customer_keys.map(|blocks| if blocks { "SSE-C" } else { "NONE" });
    let mut xml = Xml::new("ServerSideEncryptionConfiguration");
    xml.nest("Rule", |xml| {
        xml.list(BY_DEFAULT, algorithm, |xml, name| xml.put("SSEAlgorithm", name))
            .each("BucketKeyEnabled", bucket.has_bucket_key)
            .list(BLOCKED, blocked, |xml, name| xml.put("EncryptionType", name))
    });
    Ok((&mut xml).into())
}

fn check_default_encryption(default: &Element) -> Result<()> {
    match default.trimmed_text("SSEAlgorithm") {
        Some("AES256") if default.trimmed_text("KMSMasterKeyID").is_some_and(|id| !id.is_empty()) => {
            Err(Error::invalid("AES256 takes no KMSMasterKeyID."))
        }
        Some("AES256") => Ok(()),
        Some("aws:kms" | "aws:kms:dsse") => Err(Error::not_implemented("SSE-KMS")),
        _ => Err(Error::malformed("SSEAlgorithm is AES256.")),
    }
}

pub async fn put_encryption(call: &mut Call) -> Result<Response> {
    let rule = call.document.need("Rule")?;
    let blocks_customer_keys = match rule.child(BLOCKED).and_then(|all| all.trimmed_text("EncryptionType")) {
        None => None,
        Some(name @ ("SSE-C" | "NONE")) => Some(name == "SSE-C"),
        Some(_) => return Err(Error::malformed("EncryptionType is SSE-C or NONE.")),
    };

    let is_encrypted = rule.child(BY_DEFAULT).is_some();
    if is_encrypted || blocks_customer_keys.is_none() {
        check_default_encryption(rule.need(BY_DEFAULT)?)?;
    }

    if blocks_customer_keys.is_some() {
        call.store.require_level_4(BLOCKED).await?;
    }
    let mut has_bucket_key = rule.flag("BucketKeyEnabled")?;
    if has_bucket_key.is_some() && !call.store.has_level_4().await? {
        has_bucket_key = None;
    }

    let change = |bucket: &mut Bucket| {
        bucket.is_encrypted = is_encrypted;
        bucket.has_bucket_key = has_bucket_key;
        bucket.blocks_customer_keys = blocks_customer_keys;
    };
    set(call, 200, &change).await
}

pub async fn delete_encryption(call: &mut Call) -> Result<Response> {
    let change = |bucket: &mut Bucket| {
        bucket.is_encrypted = false;
        bucket.has_bucket_key = None;
        bucket.blocks_customer_keys = None;
    };
    set(call, 204, &change).await
}
