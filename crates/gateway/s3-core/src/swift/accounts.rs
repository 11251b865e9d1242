//! An account: its containers, totals and metadata. The gateway lets only its own members get here.

use super::listing::{self, Entry};
use super::metadata::{Changes, with_metadata};
use super::wire::{POLICY, timestamp};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::names;
use crate::response::Response;
use futures_util::{StreamExt, TryStreamExt, stream};
use s3_store::Usage;
use s3_store::records::User;
use s3_store::registry::{Update, key};

const AT_ONCE: usize = 16;

struct Container {
    name: String,
    created: u64,
    usage: Usage,
}

async fn containers(call: &Call) -> Result<Vec<Container>> {
    let store = &call.store;
    let account = &call.swift.account;
    let count = async |(name, created): (String, u64)| {
        let usage = async { store.usage(&*names::container(store, account, &name).await?).await }.await;
        match usage {
            Err(s3_store::Error::NoSuchBucket) => Ok(None),
            usage => usage.map(|usage| Some(Container { name, created, usage })),
        }
    };

    let owned = names::owned(store, account).await?;
    let counted: Vec<_> = stream::iter(owned).map(count).buffered(AT_ONCE).try_collect().await?;
    Ok(counted.into_iter().flatten().collect())
}

fn describe(call: &Call, mut response: Response, all: &[Container]) -> Response {
    let totals = [
        ("container-count", all.len() as u64),
        ("object-count", all.iter().map(|container| container.usage.objects).sum()),
        ("bytes-used", all.iter().map(|container| container.usage.bytes).sum()),
    ];
    for (name, total) in totals {
        response = response
            .with(&format!("x-account-{name}"), total)
            .with(&format!("x-account-storage-policy-{POLICY}-{name}"), total);
    }

    // An account has no time of its own.
    let oldest = all.iter().map(|container| container.created).min();
    response = response.with("x-timestamp", timestamp(oldest.unwrap_or(call.began)));

    // A key also signs uploads, so a reader must not see it.
    let user = call.who.user.clone().unwrap_or_default();
    let keys = (!call.who.is_read_only && !call.swift.has_access_rules).then_some(&user.temp_url_keys);
    with_metadata(call, response, "account", &user.metadata, keys)
}

pub async fn head(call: &mut Call) -> Result<Response> {
    Ok(describe(call, Response::empty(204), &containers(call).await?))
}

pub async fn get(call: &mut Call) -> Result<Response> {
    let head = &call.head;
    let query = listing::query(head)?;
    // No container's name has a slash, so that delimiter changes nothing.
    if !["", "/"].contains(&query.delimiter) {
        return Err(Error::not_implemented("A delimiter in the listing of an account"));
    }

    let mut all = containers(call).await?;
    let mut above = head.given("marker");
    let mut below = head.given("end_marker");
    if head.given("reverse").is_some_and(|flag| flag.eq_ignore_ascii_case("true")) {
        all.reverse();
        std::mem::swap(&mut above, &mut below);
    }

    let is_wanted = |name: &str| {
        name.starts_with(query.prefix)
            && above.is_none_or(|low| name > low)
            && below.is_none_or(|high| name < high)
    };
    let entry = |Container { name, created, usage }: &Container| Entry {
        name: name.clone(),
        fields: vec![
            ("count", usage.objects.into()),
            ("bytes", usage.bytes.into()),
            ("last_modified", listing::time(*created)),
        ],
    };
    let entries = all.iter().filter(|container| is_wanted(&container.name)).take(query.max).map(entry);

    let name = format!("AUTH_{}", call.swift.account);
    let response = listing::respond(head, "account", &name, "container", entries.collect())?;
    Ok(describe(call, response, &all))
}

pub async fn post(call: &mut Call) -> Result<Response> {
    let changes = Changes::requested(call, "account").await?;
    let key = key::user(&call.swift.account);

    let apply = async |update: &mut Update<'_>| {
        let mut user: User = update.get(&key).await?.ok_or(s3_store::Error::NoSuchUser)?;
        changes.apply(&mut user.metadata, &mut user.temp_url_keys)?;
        update.put(&key, &user);
        Ok::<_, Error>(())
    };
    call.store.registry.update(apply).await?;
    Ok(Response::empty(204))
}
