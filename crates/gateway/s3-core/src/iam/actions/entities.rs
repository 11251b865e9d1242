//! The calls that all kinds of entities share, and the settings of roles.

use super::edit::{self, ENTITIES_MAX, Edit, check_limit};
use crate::clock;
use crate::error::{Code, Error, Result};
use crate::iam::account::{EXPIRY_TAG, Kind};
use crate::iam::query::invalid;
use serde_json::{Value, json};
use std::ops::RangeInclusive;

pub const KEYS_MAX: usize = 4;
const TAGS_MAX: usize = 50;
const DESCRIPTION_CHARACTERS_MAX: usize = 1000;
const MAX_SESSION_SECONDS: RangeInclusive<u64> = 3600..=43_200;

pub fn create(edit: &mut Edit<'_>) -> Result<Value> {
    tag(edit)?;
    get(edit)
}

pub fn get(edit: &mut Edit<'_>) -> Result<Value> {
    Ok(json!({edit.kind.title(): edit.view(edit.kind, edit.entity()?)}))
}

pub fn list(edit: &mut Edit<'_>) -> Result<Value> {
    let prefix = edit.parameters.get("PathPrefix").unwrap_or_default();
    edit.page(edit.kind, |entity| entity.path.starts_with(prefix))
}

pub fn rename(edit: &mut Edit<'_>) -> Result<Value> {
    let mut entity = edit.remove()?;
    let parameter = format!("New{}Name", edit.kind.title());
    if edit.parameters.get(&parameter).is_some() {
        entity.name = edit.new_name(&parameter)?;
    }
    if let Some(path) = edit.new_path("NewPath")? {
        entity.path = path;
    }

    edit.insert(entity)?;
    Ok(Value::Null)
}

pub fn delete(edit: &mut Edit<'_>) -> Result<Value> {
    let entity = edit.remove()?;
    let obstacles = [
        ("access keys", !entity.keys.is_empty()),
        ("inline policies", !entity.inline_policies.is_empty()),
        ("attached policies", !entity.attached_policies.is_empty()),
        ("groups", !entity.groups.is_empty()),
        ("users", Kind::User.all(&edit.directory).any(|user| user.groups.contains(&entity.id))),
        ("attachments", edit.attachment_count(&edit.arn(&entity)) > 0),
    ];

    match obstacles.iter().find(|(_, is_there)| *is_there) {
        Some((what, _)) => {
            Err(Error::new(Code::DeleteConflict, format!("{} still has {what}.", entity.name)))
        }
        None => Ok(Value::Null),
    }
}

fn check_tag(kind: Kind, key: &str, value: &str) -> Result<()> {
    if !(1..=128).contains(&key.chars().count()) || value.chars().count() > 256 {
        return Err(invalid("A tag's key has 1 to 128 characters, and its value up to 256."));
    }

    // A misspelled expiry must not pass for a plain tag.
    let is_expiry = key == EXPIRY_TAG && matches!(kind, Kind::User | Kind::Role);
    if !is_expiry && key.to_ascii_lowercase().starts_with("loligo:") {
        return Err(invalid(format!("The only tag of loligo is {EXPIRY_TAG}, for users and roles.")));
    }
    if is_expiry && clock::parse_iso(value).is_none() {
        return Err(invalid(format!("{EXPIRY_TAG} is a time such as 2030-01-31 or 2030-01-31T12:00:00Z.")));
    }
    Ok(())
}

pub fn tag(edit: &mut Edit<'_>) -> Result<Value> {
    let keys = edit.parameters.list("Tags", ".Key");
    let values = edit.parameters.list("Tags", ".Value");
    if keys.len() != values.len() {
        return Err(invalid("Each tag has a Key and a Value."));
    }

    for (key, value) in keys.into_iter().zip(values) {
        check_tag(edit.kind, &key, &value)?;
        edit.entity_mut()?.tags.insert(key, value);
    }
    check_limit(edit.entity()?.tags.len(), TAGS_MAX, "tags")?;
    Ok(Value::Null)
}

pub fn untag(edit: &mut Edit<'_>) -> Result<Value> {
    let keys = edit.parameters.list("TagKeys", "");
    edit.entity_mut()?.tags.retain(|key, _| !keys.contains(key));
    Ok(Value::Null)
}

pub fn list_tags(edit: &mut Edit<'_>) -> Result<Value> {
    edit.parameters.page("Tags", edit::tags(edit.entity()?))
}

pub fn set_description(edit: &mut Edit<'_>) -> Result<()> {
    if let Some(text) = edit.parameters.get("Description") {
        if text.chars().count() > DESCRIPTION_CHARACTERS_MAX {
            return Err(invalid(format!("Description has up to {DESCRIPTION_CHARACTERS_MAX} characters.")));
        }
        edit.entity_mut()?.description = text.to_owned();
    }
    Ok(())
}

pub fn create_role(edit: &mut Edit<'_>) -> Result<Value> {
    let trust_policy = edit.parameters.need("AssumeRolePolicyDocument")?;
    let role = &mut edit.entity_mut()?.role;
    role.trust_policy = trust_policy.to_owned();
    role.max_session_seconds = *MAX_SESSION_SECONDS.start();

    update_role(edit)?;
    create(edit)
}

pub fn update_role(edit: &mut Edit<'_>) -> Result<Value> {
    set_description(edit)?;
    if let Some(seconds) = edit.parameters.number("MaxSessionDuration", MAX_SESSION_SECONDS)? {
        edit.entity_mut()?.role.max_session_seconds = seconds;
    }
    Ok(json!({}))
}

pub fn describe_role(edit: &mut Edit<'_>) -> Result<Value> {
    set_description(edit)?;
    get(edit)
}

pub fn update_trust(edit: &mut Edit<'_>) -> Result<Value> {
    edit.entity_mut()?.role.trust_policy = edit.parameters.need("PolicyDocument")?.to_owned();
    Ok(Value::Null)
}

pub fn summary(edit: &mut Edit<'_>) -> Result<Value> {
    let mut entries = vec![json!({"key": "AccessKeysPerUserQuota", "value": KEYS_MAX})];
    let kinds =
        [("Users", Kind::User), ("Groups", Kind::Group), ("Roles", Kind::Role), ("Policies", Kind::Policy)];
    for (name, kind) in kinds {
        entries.push(json!({"key": name, "value": kind.all(&edit.directory).count()}));
        entries.push(json!({"key": format!("{name}Quota"), "value": ENTITIES_MAX}));
    }
    Ok(json!({"SummaryMap": entries}))
}
