//! Changes of an image: lists of `{op, path, value}`, and tags.

use crate::policy as rule;
use crate::visibility::{find, view};
use cloud_api::{Minor, NoContent, Success, image as api};
use cloud_route::{Deferred, Input, Refusal};
use cloud_state::image::{Image, Status, Visibility};
use cloud_state::service::{Content, Signature};
use cloud_state::{Ctx, Halt, State, ToChange};
use http_core::Fault;
use serde_json::{Value, json};

const DISK_FORMATS: &[&str] =
    &["ami", "ari", "aki", "vhd", "vhdx", "vmdk", "raw", "qcow2", "vdi", "iso", "ploop"];
const CONTAINER_FORMATS: &[&str] = &["ami", "ari", "aki", "bare", "ovf", "ova", "docker", "compressed"];
/// Keys that only the service sets.
const READ_ONLY: &[&str] = &[
    "status",
    "checksum",
    "size",
    "virtual_size",
    "created_at",
    "updated_at",
    "os_hash_algo",
    "os_hash_value",
    "direct_url",
    "self",
    "file",
    "schema",
    "stores",
];
/// Keys that every image has.
const OWN: &[&str] = &[
    "name",
    "visibility",
    "protected",
    "os_hidden",
    "min_disk",
    "min_ram",
    "disk_format",
    "container_format",
    "tags",
    "owner",
    "id",
    "locations",
];
const TEXT_MAX: usize = 255;
const VALUE_MAX: usize = 65_535;
/// Tags, and properties too, of one image.
const COUNT_MAX: usize = 128;

fn wrong(key: &str, value: &Value) -> Fault {
    let shown: String = value.to_string().chars().take(100).collect();
    Fault::bad_request(format!(
        "Provided object does not match schema 'image': {shown} is no value of '{key}'"
    ))
}

fn text<'v>(key: &str, value: &'v Value, max: usize) -> Result<&'v str, Fault> {
    value.as_str().filter(|t| t.chars().count() <= max).ok_or_else(|| wrong(key, value))
}

fn amount(key: &str, value: &Value) -> Result<u64, Fault> {
    if value.as_i64().is_some_and(|n| n < 0) {
        let message = format!("Invalid value '{value}' for parameter '{key}': Cannot be a negative value");
        return Err(Fault::bad_request(message));
    }
    value.as_u64().filter(|n| *n <= i32::MAX as u64).ok_or_else(|| wrong(key, value))
}

fn format(image: &Image, key: &str, value: &Value, known: &[&str]) -> Result<Option<String>, Fault> {
    if image.status != Status::Queued {
        return Err(Fault::forbidden(format!("Attribute {key} can be only replaced for a queued image.")));
    }

    match value {
        Value::Null => Ok(None),
        Value::String(f) if known.contains(&f.as_str()) => Ok(Some(f.clone())),
        other => Err(wrong(key, other)),
    }
}

fn too_many(what: &str) -> Fault {
    Fault::new(413, format!("The limit has been exceeded on the number of allowed image {what}."))
}

/// Sets one key of an image.
pub fn set(ctx: &Ctx<'_>, image: &mut Image, key: &str, value: &Value) -> Result<(), Fault> {
    if READ_ONLY.contains(&key) {
        return Err(Fault::forbidden(format!("Attribute '{key}' is read-only.")));
    }

    match key {
        "name" => {
            image.name = if value.is_null() { None } else { Some(text(key, value, TEXT_MAX)?.to_owned()) }
        }
        "visibility" => {
            let to = value.as_str().and_then(Visibility::parse).ok_or_else(|| wrong(key, value))?;
            if to == Visibility::Public {
                rule::PUBLICIZE_IMAGE.check(ctx)?;
            }
            image.visibility = to;
        }
        "protected" => image.protected = value.as_bool().ok_or_else(|| wrong(key, value))?,
        "os_hidden" => image.hidden = value.as_bool().ok_or_else(|| wrong(key, value))?,
        "min_disk" => image.min_disk = amount(key, value)?,
        "min_ram" => image.min_ram = amount(key, value)?,
        "disk_format" => image.disk_format = format(image, key, value, DISK_FORMATS)?,
        "container_format" => image.container_format = format(image, key, value, CONTAINER_FORMATS)?,
        "tags" => {
            let list = value.as_array().ok_or_else(|| wrong(key, value))?;
            let tags = list.iter().map(|t| text(key, t, TEXT_MAX).map(str::to_owned));
            image.tags = tags.collect::<Result<_, _>>()?;
            if image.tags.len() > COUNT_MAX {
                return Err(too_many("tags"));
            }
        }
        "owner" => {
            let to = text(key, value, TEXT_MAX)?;
            if to != image.owner && !ctx.caller().is_admin() {
                return Err(Fault::forbidden("You are not permitted to set an owner on this image."));
            }
            to.clone_into(&mut image.owner);
        }
        "id" => return Err(Fault::forbidden("Attribute 'id' is read-only.")),
        "locations" => {
            let message = "It's not allowed to add locations if locations are invisible.";
            return Err(Fault::forbidden(message));
        }
        _ if key.starts_with("os_glance") => {
            return Err(Fault::forbidden(format!("Attribute '{key}' is reserved.")));
        }
        _ => {
            if key.is_empty() || key.chars().count() > TEXT_MAX {
                return Err(Fault::bad_request("A property's name has 1 to 255 characters."));
            }

            // (Clients unset some of the known ones by null.)
            if value.is_null() {
                image.properties.shift_remove(key);
                return Ok(());
            }

            let value = text(key, value, VALUE_MAX)?;
            image.properties.insert(key.to_owned(), value.into());
            if image.properties.len() > COUNT_MAX {
                return Err(too_many("properties"));
            }
        }
    }

    Ok(())
}

/// One change, in the form of version 2.1 or 2.0 of the media type: what to do, where, and the value.
fn operation(item: &Value) -> Result<(&str, String, &Value), Fault> {
    const NULL: &Value = &Value::Null;
    let malformed = || Fault::bad_request("Request body must be a JSON array of operation objects.");
    let item = item.as_object().ok_or_else(malformed)?;
    let (op, path) = match item.get("op").and_then(Value::as_str) {
        Some(op) => (op, item.get("path")),
        None => {
            let op = ["add", "replace", "remove"].into_iter().find(|op| item.contains_key(*op));
            let op = op.ok_or_else(malformed)?;
            (op, item.get(op))
        }
    };

    let path = path.and_then(Value::as_str).ok_or_else(malformed)?;
    let key = path
        .strip_prefix('/')
        .ok_or_else(|| Fault::bad_request(format!("Pointer `{path}` does not start with \"/\".")))?;

    // Only the hidden `locations` is changed by parts. For any other the whole value would be replaced.
    let (key, part) = key.split_once('/').map_or((key, None), |(key, part)| (key, Some(part)));
    let is_escaped = key.split('~').skip(1).all(|rest| rest.starts_with(['0', '1']));
    if !is_escaped || part.is_some() && key != "locations" {
        return Err(Fault::bad_request(format!("Invalid JSON pointer for this resource: '{path}'")));
    }
    if matches!(op, "add" | "replace") && !item.contains_key("value") {
        return Err(Fault::bad_request(format!("Operation \"{op}\" requires a member named \"value\".")));
    }

    Ok((op, key.replace("~1", "/").replace("~0", "~"), item.get("value").unwrap_or(NULL)))
}

/// The operations of a patch. Each is checked when its turn comes.
pub struct JsonPatch(Vec<Value>);

impl Input for JsonPatch {
    fn read(ctx: &Ctx<'_>, _: Refusal) -> Result<JsonPatch, Fault> {
        match serde_json::from_slice(&ctx.request.body) {
            Ok(Value::Array(changes)) => Ok(JsonPatch(changes)),
            _ => Err(Fault::bad_request("Request body must be a JSON array of operation objects.")),
        }
    }

    fn describe(_: Minor, signature: &mut Signature) {
        let schema = json!({"type": "array", "items": {"type": "object"}});
        signature.request =
            Some(Content { media_type: "application/openstack-images-v2.1-json-patch", schema });
    }
}

/// `PATCH /v2/images/{image_id}`.
pub fn patch(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<JsonPatch>,
) -> Result<Success<api::Image>, Halt> {
    const KINDS: &str =
        "application/openstack-images-v2.0-json-patch, application/openstack-images-v2.1-json-patch";

    let kind = ctx.request.header("content-type").unwrap_or_default();
    if kind.is_empty() || !KINDS.split(", ").any(|k| kind.starts_with(k)) {
        let message = format!("The request media type {kind} is not supported by this server.");
        return Err(Fault::new(415, message).with("accept-patch", KINDS).into());
    }

    let mut image = find(ctx, state, ctx.param("image_id"))?.to_change(ctx, rule::MODIFY_IMAGE)?;
    let JsonPatch(changes) = body?;

    for change in &changes {
        let (op, key, value) = operation(change)?;
        let is_own = OWN.contains(&key.as_str()) || READ_ONLY.contains(&key.as_str());
        match op {
            "remove" if is_own => {
                return Err(Fault::forbidden(format!("Property {key} could not be removed.")).into());
            }
            "remove" | "replace" if !is_own && !image.properties.contains_key(&key) => {
                return Err(Fault::conflict(format!("Property {key} does not exist.")).into());
            }
            "remove" => drop(image.properties.shift_remove(&key)),
            "add" | "replace" => set(ctx, &mut image, &key, value)?,
            _ => return Err(Fault::bad_request(format!("Operation \"{op}\" is not known.")).into()),
        }
    }

    image.updated = ctx.now.into();
    let answer = Success::new(view(ctx, state, &image));
    state.image.images.put(image);
    Ok(answer)
}

fn tagged(ctx: &Ctx<'_>, state: &State) -> Result<Image, Fault> {
    let id = ctx.param("image_id");
    let lost = |_| Fault::not_found(format!("Image {id} not found."));
    find(ctx, state, id).map_err(lost)?.to_change(ctx, rule::MODIFY_IMAGE)
}

/// `PUT /v2/images/{image_id}/tags/{tag}`.
pub fn add_tag(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let mut image = tagged(ctx, state)?;
    let tag = ctx.param("tag");
    if tag.chars().count() > TEXT_MAX {
        return Err(Fault::bad_request("A tag has 255 characters at most.").into());
    }

    image.tags.insert(tag.to_owned());
    if image.tags.len() > COUNT_MAX {
        return Err(too_many("tags").into());
    }

    image.updated = ctx.now.into();
    state.image.images.put(image);
    Ok(NoContent::EMPTY)
}

/// `DELETE /v2/images/{image_id}/tags/{tag}`.
pub fn remove_tag(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let mut image = tagged(ctx, state)?;
    if !image.tags.remove(ctx.param("tag")) {
        return Err(Fault::not_found("The resource could not be found.").into());
    }

    image.updated = ctx.now.into();
    state.image.images.put(image);
    Ok(NoContent::EMPTY)
}
