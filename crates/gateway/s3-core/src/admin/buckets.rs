//! Commands about buckets and quotas.

use super::arguments::{Admin, quota_json, sizes_json, time};
use super::purge;
use crate::error::{Error, Result};
use crate::ops::buckets::check_name;
use futures_util::{StreamExt, TryStreamExt, stream};
use s3_store::records::{Bucket, Config, Limits, Quota, User, bucket_name, tenant_of};
use s3_store::registry::{Update, key};
use s3_store::{LocalFuture, Query, Store, Version};
use serde_json::{Value, json};

const PAGE: usize = 1000;

/// `10G` is 10 GiB. Below zero is no limit.
fn size(text: &str) -> Result<Option<u64>> {
    let (number, unit) =
        text.split_at(text.find(|letter: char| letter.is_alphabetic()).unwrap_or(text.len()));
    let unit = unit.to_ascii_uppercase();
    let power = ["", "K", "M", "G", "T", "P"]
        .iter()
        .position(|known| *known == unit.trim_end_matches('B').trim_end_matches('I'));

    let bytes = number
        .trim()
        .parse::<i64>()
        .ok()
        .zip(power)
        .and_then(|(number, power)| number.checked_mul(1 << (10 * power)));
    Ok(bytes.ok_or_else(|| Error::invalid(format!("{text:?} is no size, such as 10G.")))?.try_into().ok())
}

fn change_quota(admin: &Admin<'_>, verb: &str, quota: &mut Quota) -> Result<()> {
    let in_kib = admin.get("max-size-kb").map(|kib| format!("{kib}K"));
    quota.max_bytes = admin.get("max-size").or(in_kib.as_deref()).map_or(Ok(quota.max_bytes), size)?;
    quota.max_objects = admin.number("max-objects")?.map_or(quota.max_objects, |max| max.try_into().ok());
    quota.is_enabled =
        if verb == "set" { admin.flag("enabled")?.unwrap_or(quota.is_enabled) } else { verb == "enable" };
    Ok(())
}

pub async fn quota(admin: &Admin<'_>, verb: &str) -> Result<Value> {
    if admin.get("bucket").is_some() {
        admin
            .store
            .update_bucket(&*admin.bucket().await?, &|bucket| change_quota(admin, verb, &mut bucket.quota))
            .await?;
        return Ok(Value::Null);
    }

    let id = admin.need_user_id()?;
    let scope = admin.need("quota-type")?;
    if !["user", "bucket"].contains(&scope) {
        return Err(Error::invalid("A quota's scope is user or bucket."));
    } else if verb == "get" {
        let user = admin.store.user(&id).await?;
        return Ok(quota_json(if scope == "user" { &user.user_quota } else { &user.bucket_quota }));
    }

    let change = |user: Option<User>| {
        let mut user = user.ok_or(s3_store::Error::NoSuchUser)?;
        change_quota(
            admin,
            verb,
            if scope == "user" { &mut user.user_quota } else { &mut user.bucket_quota },
        )?;
        Ok(Some(user))
    };
    admin.change_user(&id, &change).await.map(|_| Value::Null)
}

/// Changes the operator's limits. `change` may run several times.
pub fn change_limits<'a>(
    store: &'a Store,
    change: &'a dyn Fn(&mut Limits) -> Result<()>,
) -> LocalFuture<'a, Result<()>> {
    Box::pin(async move {
        store.require_level_4("A limit for all tenants").await?;
        let apply = async |update: &mut Update<'_>| {
            let mut config: Config = update.get(key::CONFIG).await?.ok_or(s3_store::Error::Unprepared)?;
            change(&mut config.limits).map(|()| update.put(key::CONFIG, &config))
        };
        store.registry.update(apply).await
    })
}

/// The default quotas.
pub async fn global_quota(admin: &Admin<'_>, verb: &str) -> Result<Value> {
    let scope = admin.get("quota-type");
    if admin.get("uid").or(admin.get("tenant")).is_some() {
        return Err(Error::invalid("A global quota is for all users, and takes no uid or tenant."));
    } else if !scope.map_or(verb == "get", |scope| ["user", "bucket"].contains(&scope)) {
        return Err(Error::invalid("A quota's scope is user or bucket."));
    }

    if verb != "get" {
        let change = |limits: &mut Limits| {
            let quota = if scope == Some("user") { &mut limits.user_quota } else { &mut limits.bucket_quota };
            change_quota(admin, verb, quota)
        };
        change_limits(admin.store, &change).await?;
        admin.store.registry.refresh().await?;
    }

    let config = admin.store.config().await?;
    let quotas = [("bucket", &config.limits.bucket_quota), ("user", &config.limits.user_quota)];
    let wanted = quotas.into_iter().filter(|(name, _)| scope.is_none_or(|scope| scope == *name));
    Ok(wanted.map(|(name, quota)| (format!("{name} quota"), quota_json(quota))).collect())
}

async fn stats(admin: &Admin<'_>, bucket: &Bucket) -> Result<Value> {
    let usage = admin.store.usage(bucket).await?;
    let (tenant, name) = bucket.split_name();
    let id = format!("{:016x}", bucket.id);
    let sizes =
        if usage.objects + usage.bytes == 0 { json!({}) } else { json!({"rgw.main": sizes_json(usage)}) };

    Ok(json!({
        "bucket": name, "num_shards": usage.shards, "tenant": tenant, "zonegroup": "default", "placement_rule": "default-placement",
        "explicit_placement": {"data_pool": "", "data_extra_pool": "", "index_pool": ""}, "id": id, "marker": id,
        "index_type": "Normal", "owner": bucket.owner, "ver": "", "master_ver": "", "mtime": time(bucket.created),
        "creation_time": time(bucket.created), "max_marker": "", "usage": sizes, "bucket_quota": quota_json(&bucket.quota),
    }))
}

async fn objects(admin: &Admin<'_>) -> Result<Value> {
    let marker = admin.get("marker").unwrap_or_default();
    let max = admin.number("max-entries")?.map_or(PAGE, |max| max.max(0) as usize);
    let query = Query { marker: (marker, None), max: max.min(1000 * PAGE), ..Query::default() };
    let entries = admin.store.list_versions(&*admin.bucket().await?, query).await?.entries.into_iter();

    let describe = |(name, version): (String, Version)| {
        let owner = &version.attributes.owner;
        let instance = if version.is_null { String::new() } else { version.version_id().to_string() };
        json!({"name": name, "instance": instance, "exists": (!version.is_marker).to_string(), "meta": {
            "size": version.size, "mtime": time(version.modified), "etag": version.etag, "storage_class": version.attributes.class,
            "owner": owner.id, "owner_display_name": owner.name, "accounted_size": version.size,
        }})
    };
    Ok(entries.filter_map(|entry| Some((entry.name, entry.item?))).map(describe).collect())
}

/// A bucket's full name under a new owner. A project keeps a name that S3 would refuse among its own.
async fn name_under(store: &Store, owner: &str, name: &str) -> Result<String> {
    let is_scoped = check_name(name).is_err() && store.user(owner).await?.is_project;
    Ok(bucket_name(if is_scoped { owner } else { tenant_of(owner) }, name))
}

/// Gives a user a bucket's objects, and the bucket if that is another user's.
async fn chown(admin: &Admin<'_>) -> Result<()> {
    let bucket = admin.bucket().await?;
    let owner = admin.need_user_id()?;
    if bucket.owner == owner {
        return Ok(admin.store.chown_objects(&bucket).await?);
    }

    let name = name_under(admin.store, &owner, bucket.split_name().1).await?;
    Ok(admin.store.transfer_bucket(&bucket, &owner, &name).await?)
}

pub async fn run(admin: &Admin<'_>, verb: &str) -> Result<Value> {
    let store = admin.store;
    match (verb, admin.get("bucket")) {
        ("list", Some(_)) => objects(admin).await,
        ("stats" | "info", Some(_)) => stats(admin, &*admin.bucket().await?).await,
        ("link", _) => {
            let bucket = admin.bucket().await?;
            let owner = admin.need_user_id()?;
            let name = admin.get("new-bucket-name").unwrap_or(bucket.split_name().1);
            // A container of Swift may keep any name, since manifests find their segments by it.
            if name != bucket.split_name().1 || bucket.is_staging() {
                check_name(name)?;
            }
            admin
                .get("bucket-id")
                .is_none_or(|id| id == format!("{:016x}", bucket.id))
                .then_some(())
                .ok_or(s3_store::Error::NoSuchBucket)?;

            let full_name = name_under(store, &owner, name).await?;
            Ok(store.transfer_bucket(&bucket, &owner, &full_name).await.map(|()| Value::Null)?)
        }
        ("chown", _) => chown(admin).await.map(|()| Value::Null),
        ("rm", _) if admin.flag("purge-objects")? == Some(true) => {
            purge::bucket(admin, &*admin.bucket().await?).await.map(|()| Value::Null)
        }
        ("rm", _) => Ok(store.delete_bucket(&*admin.bucket().await?).await.map(|()| Value::Null)?),
        _ => {
            let names: Vec<String> = match admin.user_id() {
                Some(id) => store
                    .buckets_of(&store.user(&id).await?.id, "", usize::MAX)
                    .await?
                    .into_iter()
                    .map(|(name, _)| name)
                    .collect(),
                None => store
                    .registry
                    .list::<Bucket>(&key::bucket(""), "", usize::MAX)
                    .await?
                    .into_iter()
                    .map(|(name, _)| name)
                    .collect(),
            };
            if verb != "stats" && admin.flag("stats")? != Some(true) {
                return Ok(names.into());
            }

            stream::iter(names)
                .then(async |name| stats(admin, &*store.bucket(&name).await?).await)
                .try_collect::<Vec<_>>()
                .await
                .map(Value::from)
        }
    }
}
