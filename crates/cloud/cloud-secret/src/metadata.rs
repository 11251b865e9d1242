//! A secret's metadata: keys and values of its user.

use crate::entity::{of_path, store, to_change, url};
use crate::policy;
use cloud_api::secret::{self as api, METADATA_MAX};
use cloud_api::{Created, NoContent, Success};
use cloud_state::key_manager::Secret;
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use std::collections::BTreeMap;

/// A key is a part of a URL. As in Barbican, it is kept in lower case.
fn checked_key(key: &str) -> Result<String, Fault> {
    match key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
        true => Ok(key.to_ascii_lowercase()),
        false => Err(Fault::bad_request("A key of metadata has letters, digits, '-' and '_'.")),
    }
}

fn missing() -> Fault {
    Fault::not_found("Secret metadata not found.")
}

fn change<R>(
    ctx: &Ctx<'_>,
    state: &mut State,
    edit: impl FnOnce(&mut BTreeMap<String, String>) -> Result<R, Fault>,
) -> Result<R, Fault> {
    let mut secret = to_change::<Secret>(ctx, state, policy::MANAGE)?;
    let result = edit(&mut secret.details.metadata)?;
    if secret.details.metadata.len() > METADATA_MAX {
        return Err(Fault::bad_request(format!("A secret has at most {METADATA_MAX} keys of metadata.")));
    }

    store(state, secret);
    Ok(result)
}

fn metadata_url(ctx: &Ctx<'_>) -> String {
    url::<Secret>(ctx, ctx.param("id")) + "/metadata"
}

fn insert_new(all: &mut BTreeMap<String, String>, key: &str, value: String) -> Result<String, Fault> {
    let key = checked_key(key)?;
    match all.insert(key.clone(), value) {
        None => Ok(key),
        Some(_) => Err(Fault::conflict(format!("The metadata has the key '{key}' already."))),
    }
}

pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Metadata>, Halt> {
    let metadata = of_path::<Secret>(ctx, state, policy::SHOW)?.details.metadata.clone();
    Ok(Success::new(api::Metadata { metadata }))
}

pub fn replace(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::ReplaceMetadata,
) -> Result<Created<api::MetadataReplaced>, Halt> {
    change(ctx, state, |all| {
        all.clear();
        body.metadata.into_iter().try_for_each(|(key, value)| insert_new(all, &key, value).map(drop))
    })?;
    Ok(Created::new(api::MetadataReplaced { metadata_ref: metadata_url(ctx) }))
}

pub fn add(
    ctx: &Ctx<'_>,
    state: &mut State,
    new: api::SetMetadatum,
) -> Result<Created<api::Metadatum>, Halt> {
    let key = change(ctx, state, |all| insert_new(all, &new.key, new.value.clone()))?;
    let location = format!("{}/{key}", metadata_url(ctx));
    Ok(Created::new(api::Metadatum { key, value: new.value }).at(location))
}

pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Metadatum>, Halt> {
    let all = &of_path::<Secret>(ctx, state, policy::SHOW)?.details.metadata;
    let key = checked_key(ctx.param("key"))?;
    let value = all.get(&key).ok_or_else(missing)?.clone();
    Ok(Success::new(api::Metadatum { key, value }))
}

pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    new: api::SetMetadatum,
) -> Result<Success<api::Metadatum>, Halt> {
    let key = checked_key(ctx.param("key"))?;
    change(ctx, state, |all| {
        all.insert(key.clone(), new.value.clone()).ok_or_else(missing)?;
        match key.eq_ignore_ascii_case(&new.key) {
            true => Ok(()),
            false => Err(Fault::conflict("The key in the body is not the one in the URL.")),
        }
    })?;
    Ok(Success::new(api::Metadatum { key, value: new.value }))
}

pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let key = checked_key(ctx.param("key"))?;
    change(ctx, state, |all| all.remove(&key).ok_or_else(missing))?;
    Ok(NoContent::EMPTY)
}
