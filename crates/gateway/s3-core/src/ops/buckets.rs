//! Making, listing and deleting buckets.

use crate::acl;
use crate::call::{Call, parse_tag};
use crate::clock;
use crate::error::{Code, Error, Result};
use crate::names;
use crate::ops::settings;
use crate::response::Response;
use crate::xml::Xml;
use core::net::Ipv4Addr;
use s3_store::records::{Bucket, ENFORCED, ObjectLock, Quota, bucket_name, tenant_of};

/// Paths of the gateway's other APIs.
const RESERVED: [&str; 2] = ["admin", "swift"];
const BUCKETS_PAGE: usize = 10_000;
const REGION_BYTES_MAX: usize = 64;

pub fn check_name(name: &str) -> Result<()> {
    let is_label = |label: &str| {
        !label.is_empty()
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
    };

    if (3..=63).contains(&name.len())
        && name.split('.').all(is_label)
        && name.parse::<Ipv4Addr>().is_err()
        && !RESERVED.contains(&name)
    {
        return Ok(());
    }

    let rule =
        "has 3 to 63 small letters, digits, dots and inner hyphens, and is not an address, admin or swift";
    Err(Error::new(Code::InvalidBucketName, format!("A bucket's name {rule}.")))
}

/// Applications create their bucket at each start, and go on at `BucketAlreadyOwnedByYou`. So a request gets
/// that only if the bucket has the ACL and the lock that it asks for. Success means that it has all that the
/// request names.
fn check_repetition(old: &Bucket, wanted: &Bucket) -> Result<()> {
    let has_grants = wanted.grants == old.grants;
    let has_lock = wanted.lock.is_some() == old.lock.is_some();
    let has_ownership = wanted.ownership.is_none() || wanted.ownership == old.ownership;
    let has_tags = wanted.tags.iter().all(|tag| old.tags.contains(tag));
    if has_grants && has_lock && has_ownership && has_tags {
        return Ok(());
    }

    if (has_grants || wanted.grants == Bucket::default().grants) && (has_lock || wanted.lock.is_none()) {
        return Err(Error::new(Code::BucketAlreadyOwnedByYou, "You own this bucket already."));
    }
    Err(s3_store::Error::BucketExists.into())
}

/// False if the user has that bucket already, with the same ACL.
pub async fn make(call: &Call, template: Bucket) -> Result<bool> {
    let owner = call.requester().id;
    let name = match call.scoped_bucket(&call.bucket_name).await? {
        Some(container) => container.name.clone(),
        None => {
            check_name(&call.bucket_name)?;
            bucket_name(tenant_of(&owner), &call.bucket_name)
        }
    };

    let template = Bucket { name, owner, ..template };
    match call.store.create_bucket(template.clone()).await {
        Err(s3_store::Error::BucketExists) => {
            call.store.registry.refresh().await?;
            match call.store.bucket(&template.name).await {
                Ok(old) if old.owner == template.owner => check_repetition(&old, &template).map(|()| false),
                _ => Err(s3_store::Error::BucketExists.into()),
            }
        }
        other => Ok(other.map(|_| true)?),
    }
}

pub async fn create(call: &mut Call) -> Result<Response> {
    let owner = call.requester();
    let location = call.document.trimmed_text("LocationConstraint").unwrap_or_default().to_owned();
    if location.len() > REGION_BYTES_MAX {
        return Err(Error::new(
            Code::InvalidLocationConstraint,
            format!("A region has at most {REGION_BYTES_MAX} bytes."),
        ));
    }

    let tags =
        call.document.all("Tags").flat_map(|tags| tags.all("Tag")).map(parse_tag).collect::<Result<_>>()?;
    let has_lock = call
        .head
        .header("x-amz-bucket-object-lock-enabled")
        .is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let template = Bucket {
        location,
        grants: acl::from_headers(&call.store, &call.head, &owner, &owner).await?.flatten(),
        versioning: has_lock.then_some(true),
        lock: has_lock.then(ObjectLock::default),
        ownership: call.head.header("x-amz-object-ownership").map(settings::parse_ownership).transpose()?,
        tags: super::tags::checked(tags, super::tags::OF_BUCKET_MAX)?,
        ..Bucket::default()
    };

    if template.ownership.as_deref() == Some(ENFORCED) {
        settings::check_private(&template)?;
    }
    make(call, template).await?;
    Ok(Response::empty(200).with("location", format!("/{}", call.bucket_name)))
}

pub async fn delete(call: &mut Call) -> Result<Response> {
    call.store.delete_bucket(call.bucket()).await?;
    Ok(Response::empty(204))
}

pub fn region(bucket: &Bucket) -> &str {
    if bucket.location.is_empty() { "us-east-1" } else { &bucket.location }
}

/// As RADOS Gateway writes a limit.
fn limit(quota: &Quota, max: Option<u64>) -> i128 {
    max.filter(|_| quota.is_enabled).map_or(-1, i128::from)
}

pub async fn head(call: &mut Call) -> Result<Response> {
    let response = Response::empty(200).with("x-amz-bucket-region", region(call.bucket()));
    if call.head.parameter("read-stats") != Some("true") {
        return Ok(response);
    }

    let usage = call.store.usage(call.bucket()).await?;
    let owner = call.who.user.as_ref().filter(|user| user.id == call.bucket().owner);
    let response = response.with("x-rgw-object-count", usage.objects).with("x-rgw-bytes-used", usage.bytes);
    Ok(response.with_some("x-rgw-quota-max-buckets", owner.map(|owner| owner.max_buckets)))
}

/// The names of the user's buckets without its tenant, with their times, and whether it has more.
pub async fn page(call: &Call, prefix: &str, after: &str, max: usize) -> Result<(Vec<(String, u64)>, bool)> {
    let Some(user) = call.user_id() else { return Ok((Vec::new(), false)) };
    let names = names::owned(&call.store, user).await?.into_iter();
    let mut names = names.filter(|(name, _)| name.starts_with(prefix) && name.as_str() > after);
    Ok((names.by_ref().take(max.min(BUCKETS_PAGE)).collect(), names.next().is_some()))
}

/// An anonymous client has none. Health checks rely on this answer, as with RADOS Gateway.
pub async fn list(call: &mut Call) -> Result<Response> {
    let [prefix, after] =
        ["prefix", "continuation-token"].map(|name| call.head.parameter(name).unwrap_or_default());
    let (buckets, has_more) =
        page(call, prefix, after, call.head.number("max-buckets")?.unwrap_or(BUCKETS_PAGE)).await?;
    Ok(Xml::new("ListAllMyBucketsResult")
        .nest("Owner", |xml| acl::write_owner(xml, &call.requester()))
        .nest("Buckets", |xml| {
            xml.list("Bucket", &buckets, |xml, (name, time)| {
                xml.put("Name", name).put("CreationDate", clock::iso(*time))
            })
        })
        .each("ContinuationToken", buckets.last().filter(|_| has_more).map(|(name, _)| name))
        .each("Prefix", call.head.parameter("prefix"))
        .into())
}

/// RADOS Gateway's summary of a user.
pub async fn usage(call: &mut Call) -> Result<Response> {
    let user = call.who.user.clone().unwrap_or_default();
    let usage = call.store.usage_of(&user.id).await?;
    let config = call.store.config().await?;
    let all = config.limits.quota_of(&user);
    let each = config.limits.bucket_quota_of(&user);
    Ok(Xml::bare("Usage")
        .nest("Summary", |xml| {
            xml.put("QuotaMaxBytes", limit(all, all.max_bytes))
                .put("QuotaMaxBuckets", user.max_buckets)
                .put("QuotaMaxObjCount", limit(all, all.max_objects))
                .put("QuotaMaxBytesPerBucket", limit(each, each.max_bytes))
                .put("QuotaMaxObjCountPerBucket", limit(each, each.max_objects))
                .put("TotalBytes", usage.bytes)
                .put("TotalEntries", usage.objects)
        })
        .into())
}
