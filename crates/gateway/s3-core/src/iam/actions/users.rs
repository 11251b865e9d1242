//! A user's access keys and groups.

use super::edit::{Edit, check_limit};
use super::entities::{self, KEYS_MAX};
use crate::clock;
use crate::error::Result;
use crate::iam::account::{Kind, no_such};
use crate::iam::credentials::{new_id, new_secret};
use crate::iam::query::invalid;
use s3_store::iam::AccessKey;
use serde_json::{Value, json};

const GROUPS_MAX: usize = 10;

pub fn get(edit: &mut Edit<'_>) -> Result<Value> {
    if edit.name.is_some() {
        return entities::get(edit);
    }

    // Tools learn their account's number from this ARN.
    let account = &edit.directory.account;
    Ok(json!({"User": {"UserId": account, "Arn": format!("arn:aws:iam::{account}:root")}}))
}

fn key_view(user: &str, access: &str, key: &AccessKey) -> Value {
    let status = if key.is_active { "Active" } else { "Inactive" };
    json!({"UserName": user, "AccessKeyId": access, "Status": status, "CreateDate": clock::iso(key.created)})
}

pub fn create_key(edit: &mut Edit<'_>) -> Result<Value> {
    let store = &edit.call.store;
    let access = new_id(&*store.io, "LKIA");
    let secret = new_secret(&*store.io);
    let sealed = edit.call.master.seal(&*store.io, &access, &secret);
    let key = AccessKey { secret: sealed, created: store.now(), is_active: true };

    let user = edit.entity_mut()?;
    let mut view = key_view(&user.name, &access, &key);
    view["SecretAccessKey"] = secret.into();

    user.keys.insert(access, key);
    check_limit(user.keys.len(), KEYS_MAX, "keys for a user")?;
    Ok(json!({"AccessKey": view}))
}

pub fn update_key(edit: &mut Edit<'_>) -> Result<Value> {
    let access = edit.parameters.need("AccessKeyId")?;
    let is_active = match edit.parameters.need("Status")? {
        "Active" => true,
        "Inactive" => false,
        _ => return Err(invalid("Status is Active or Inactive.")),
    };

    edit.entity_mut()?.keys.get_mut(access).ok_or_else(|| no_such("key", access))?.is_active = is_active;
    Ok(Value::Null)
}

pub fn delete_key(edit: &mut Edit<'_>) -> Result<Value> {
    let access = edit.parameters.need("AccessKeyId")?;
    edit.entity_mut()?.keys.remove(access).ok_or_else(|| no_such("key", access))?;
    Ok(Value::Null)
}

pub fn list_keys(edit: &mut Edit<'_>) -> Result<Value> {
    let user = edit.entity()?;
    let keys = user.keys.iter().map(|(access, key)| (access.clone(), key_view(&user.name, access, key)));
    edit.parameters.page("AccessKeyMetadata", keys)
}

pub fn list_groups(edit: &mut Edit<'_>) -> Result<Value> {
    let user = edit.entity()?;
    edit.page(Kind::Group, |group| user.groups.contains(&group.id))
}

pub fn get_group(edit: &mut Edit<'_>) -> Result<Value> {
    let group = edit.entity()?;
    let mut result = edit.page(Kind::User, |user| user.groups.contains(&group.id))?;
    result["Group"] = edit.view(Kind::Group, group);
    Ok(result)
}

pub fn join_group(edit: &mut Edit<'_>) -> Result<Value> {
    let group = edit.entity()?.id.clone();
    let user = edit.named_mut(Kind::User, edit.parameters.need("UserName")?)?;
    user.groups.insert(group);
    check_limit(user.groups.len(), GROUPS_MAX, "groups for a user")?;
    Ok(Value::Null)
}

pub fn leave_group(edit: &mut Edit<'_>) -> Result<Value> {
    let group = edit.entity()?.id.clone();
    edit.named_mut(Kind::User, edit.parameters.need("UserName")?)?.groups.remove(&group);
    Ok(Value::Null)
}
