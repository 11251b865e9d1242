//! Making, changing and listing containers.

use super::listing::{self, Entry};
use super::metadata::{Changes, check_unconfined, with_metadata};
use super::wire::{POLICY, timestamp};
use crate::call::{Call, Right, acls_disabled};
use crate::error::{Code, Error, Result};
use crate::large_objects::{show_as_whole, stored_header};
use crate::ops::buckets;
use crate::response::Response;
use crate::{container_acl, names};
use s3_store::Version;
use s3_store::records::{Bucket, ENFORCED, bucket_name};

pub const NAME_BYTES_MAX: usize = 256;

/// What a PUT or POST changes.
struct Settings {
    metadata: Changes,
    read_acl: Option<String>,
    write_acl: Option<String>,
}

async fn requested_acl(call: &Call, kind: &str) -> Result<Option<String>> {
    let header = format!("x-container-{kind}");
    let removal = call.head.header(&format!("x-remove-container-{kind}")).map(|_| "");
    let Some(text) = call.head.header(&header).or(removal) else { return Ok(None) };
    check_unconfined(call)?;

    let acl = container_acl::normalize(&header, text)?;
    if !acl.is_empty() {
        call.store.require_level_4("A container's ACL").await?;
    }
    Ok(Some(acl))
}

impl Settings {
    async fn requested(call: &Call) -> Result<Settings> {
        Ok(Settings {
            metadata: Changes::requested(call, "container").await?,
            read_acl: requested_acl(call, "read").await?,
            write_acl: requested_acl(call, "write").await?,
        })
    }

    fn apply(&self, bucket: &mut Bucket) -> Result<()> {
        let container = &mut bucket.container;
        let blocks_public = bucket.public_access.as_ref().is_some_and(|block| block.blocks_acls);

        for (new, stored) in
            [(&self.read_acl, &mut container.read_acl), (&self.write_acl, &mut container.write_acl)]
        {
            let Some(new) = new else { continue };
            if !new.is_empty() && bucket.ownership.as_deref() == Some(ENFORCED) {
                return Err(acls_disabled());
            }
            if blocks_public && container_acl::is_public(new) {
                return Err(Error::denied("The bucket blocks public ACLs."));
            }
            stored.clone_from(new);
        }

        self.metadata.apply(&mut bucket.metadata, &mut container.temp_url_keys)
    }
}

/// Whether the client may see and change ACLs and keys. A key acts as the owner, so no policy delegates this.
fn controls_access(call: &Call) -> bool {
    call.user_id() == Some(&call.bucket().owner) && call.may(call.subject(), "PutBucketAcl", Right::Owner)
}

/// Refuses a name that no container may have.
pub fn check_scoped_name(name: &str) -> Result<()> {
    let message = if name.len() > NAME_BYTES_MAX {
        format!("Container name length of {} longer than {NAME_BYTES_MAX}.", name.len())
    } else if [".", ".."].contains(&name) || name.starts_with(':') || name.contains(char::is_control) {
        "A container's name is not . or .., begins with no colon, and has no control characters.".to_owned()
    } else {
        return Ok(());
    };
    Err(Error::new(Code::InvalidBucketName, message))
}

/// False if the account has that container already.
async fn create(call: &Call) -> Result<bool> {
    let account = &call.swift.account;
    let name = &call.bucket_name;
    let exists = async || match names::container(&call.store, account, name).await {
        Err(s3_store::Error::NoSuchBucket) => Ok(false),
        found => found.map(|_| true),
    };
    if exists().await? {
        return Ok(false);
    }

    let mut template = Bucket::default();
    Settings::requested(call).await?.apply(&mut template)?;

    let is_project = call.who.user.as_ref().is_some_and(|user| user.is_project);
    match buckets::make(call, template.clone()).await {
        Err(error)
            if is_project
                && matches!(
                    error.code,
                    Code::InvalidBucketName | Code::BucketAlreadyExists | Code::BucketAlreadyOwnedByYou
                ) => {}
        result => return result,
    }
    // Another request of this project may just have taken the name.
    if exists().await? {
        return Ok(false);
    }

    check_scoped_name(name)?;
    call.store.require_level_4("A container whose name is taken or invalid in S3").await?;
    let scoped = Bucket { name: bucket_name(account, name), owner: account.clone(), ..template };
    match call.store.create_bucket(scoped).await {
        Ok(_) => Ok(true),
        Err(s3_store::Error::BucketExists) => {
            call.store.registry.refresh().await?;
            Ok(false)
        }
        Err(error) => Err(error.into()),
    }
}

pub async fn put(call: &mut Call) -> Result<Response> {
    if create(call).await? {
        return Ok(Response::empty(201));
    }

    call.target = call.open_bucket(&call.bucket_name, "").await?;
    call.check(call.subject(), "PutBucketTagging", Right::Owner)?;
    post(call).await?;
    Ok(Response::empty(202))
}

pub async fn post(call: &mut Call) -> Result<Response> {
    // `inputs` allows only `false`, which is true of a bucket without versions.
    if call.head.header("x-versions-enabled").is_some() && call.bucket().versioning == Some(true) {
        return Err(Error::not_implemented("Suspending a bucket's versioning by Swift"));
    }

    let settings = Settings::requested(call).await?;
    let changes_access =
        settings.read_acl.is_some() || settings.write_acl.is_some() || settings.metadata.has_keys();
    if changes_access && !controls_access(call) {
        return Err(Error::denied(
            "Only a container's owner, with s3:PutBucketAcl, changes its ACLs and keys.",
        ));
    }

    let apply = |bucket: &mut Bucket| {
        if bucket.owner != call.bucket().owner {
            return Err(Error::denied("The container has just been given to another owner."));
        }
        settings.apply(bucket)
    };
    call.store.update_bucket(call.bucket(), &apply).await?;
    Ok(Response::empty(204))
}

async fn describe(call: &Call, response: Response) -> Result<Response> {
    let bucket = call.bucket();
    let usage = call.store.usage(bucket).await?;
    let mut response = response
        .with("x-container-object-count", usage.objects)
        .with("x-container-bytes-used", usage.bytes)
        .with("x-storage-policy", POLICY)
        .with("x-timestamp", timestamp(bucket.created));

    let container = &bucket.container;
    if call.may(call.subject(), "GetBucketAcl", Right::Owner) {
        for (header, acl) in
            [("x-container-read", &container.read_acl), ("x-container-write", &container.write_acl)]
        {
            response = response.with_some(header, Some(acl).filter(|acl| !acl.is_empty()));
        }
    }

    let keys = (controls_access(call) && !call.swift.has_access_rules).then_some(&container.temp_url_keys);
    Ok(with_metadata(call, response, "container", &bucket.metadata, keys))
}

pub async fn head(call: &mut Call) -> Result<Response> {
    describe(call, Response::empty(204)).await
}

fn entry(s3_store::Entry { name, item, .. }: s3_store::Entry<Version>) -> Entry {
    let Some(mut version) = item else { return Entry { name, fields: Vec::new() } };
    show_as_whole(&mut version, true);

    let fields = vec![
        ("hash", version.etag.as_str().into()),
        ("bytes", version.size.into()),
        ("content_type", stored_header(&version, "content-type").unwrap_or("binary/octet-stream").into()),
        ("last_modified", listing::time(version.modified)),
    ];
    Entry { name, fields }
}

pub async fn get(call: &mut Call) -> Result<Response> {
    let head = &call.head;
    // `swift delete --all` asks for versions. Without versioning, those are the objects.
    if head.parameter("versions").is_some() && call.bucket().versioning.is_some() {
        return Err(Error::not_implemented("Listing a bucket's versions by Swift"));
    }

    let mut listed = call.store.list_objects(call.bucket(), listing::query(head)?).await?.entries;
    if let Some(end) = head.given("end_marker") {
        listed.retain(|entry| entry.name.as_str() < end);
    }

    let entries = listed.into_iter().map(entry).collect();
    describe(call, listing::respond(head, "container", &call.bucket_name, "object", entries)?).await
}
