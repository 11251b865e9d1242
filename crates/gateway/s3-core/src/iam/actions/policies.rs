//! Inline and managed policies. Their documents were checked before a handler runs.

use super::edit::{Edit, check_limit};
use super::entities;
use crate::clock;
use crate::error::{Code, Error, Result};
use crate::iam::account::{Kind, managed_document, no_such};
use crate::request::encode;
use s3_store::iam::{ManagedPolicy, PolicyVersion};
use serde_json::{Value, json};

const INLINE_BYTES_MAX: usize = 20 << 10;
const ATTACHED_MAX: usize = 10;
const VERSIONS_MAX: usize = 5;

pub fn put_inline(edit: &mut Edit<'_>) -> Result<Value> {
    let name = edit.parameters.name("PolicyName", 128)?;
    let document = edit.parameters.need("PolicyDocument")?;

    let policies = &mut edit.entity_mut()?.inline_policies;
    policies.insert(name.to_owned(), document.to_owned());
    check_limit(policies.values().map(String::len).sum(), INLINE_BYTES_MAX, "bytes of inline policies")?;
    Ok(Value::Null)
}

pub fn get_inline(edit: &mut Edit<'_>) -> Result<Value> {
    let name = edit.parameters.need("PolicyName")?;
    let entity = edit.entity()?;
    let document = entity.inline_policies.get(name).ok_or_else(|| no_such("policy", name))?;

    let holder = format!("{}Name", edit.kind.title());
    Ok(json!({holder: entity.name, "PolicyName": name, "PolicyDocument": encode(document)}))
}

pub fn delete_inline(edit: &mut Edit<'_>) -> Result<Value> {
    let name = edit.parameters.need("PolicyName")?;
    edit.entity_mut()?.inline_policies.remove(name).ok_or_else(|| no_such("policy", name))?;
    Ok(Value::Null)
}

pub fn list_inline(edit: &mut Edit<'_>) -> Result<Value> {
    let names = edit.entity()?.inline_policies.keys();
    edit.parameters.page("PolicyNames", names.map(|name| (name.clone(), json!(name))))
}

pub fn attach(edit: &mut Edit<'_>) -> Result<Value> {
    let arn = edit.parameters.need("PolicyArn")?;
    managed_document(&edit.directory, arn)?;

    let attached = &mut edit.entity_mut()?.attached_policies;
    attached.insert(arn.to_owned());
    check_limit(attached.len(), ATTACHED_MAX, "attached policies")?;
    Ok(Value::Null)
}

pub fn detach(edit: &mut Edit<'_>) -> Result<Value> {
    let arn = edit.parameters.need("PolicyArn")?;
    edit.entity_mut()?.attached_policies.take(arn).ok_or_else(|| no_such("attachment of", arn))?;
    Ok(Value::Null)
}

pub fn list_attached(edit: &mut Edit<'_>) -> Result<Value> {
    let path = format!(":policy{}", edit.parameters.get("PathPrefix").unwrap_or_default());
    let arns = edit.entity()?.attached_policies.iter().filter(|arn| arn.contains(&path));
    let view = |arn: &String| (arn.clone(), json!({"PolicyName": arn.rsplit('/').next(), "PolicyArn": arn}));
    edit.parameters.page("AttachedPolicies", arns.map(view))
}

pub fn create(edit: &mut Edit<'_>) -> Result<Value> {
    add_version(edit, true)?;
    entities::set_description(edit)?;
    entities::create(edit)
}

/// The built-in policies are not listed.
pub fn list(edit: &mut Edit<'_>) -> Result<Value> {
    edit.parameters.choice("Scope", &["Local", "All"])?;
    let prefix = edit.parameters.get("PathPrefix").unwrap_or_default();
    let only_attached = edit.parameters.flag("OnlyAttached")?;

    edit.page(Kind::Policy, |policy| {
        policy.path.starts_with(prefix) && (!only_attached || edit.attachment_count(&edit.arn(policy)) > 0)
    })
}

fn add_version(edit: &mut Edit<'_>, is_default: bool) -> Result<()> {
    let document = edit.parameters.need("PolicyDocument")?.to_owned();
    let version = PolicyVersion { document, created: edit.call.store.now() };

    let policy = &mut edit.entity_mut()?.policy;
    policy.last_version += 1;
    policy.versions.insert(policy.last_version, version);
    if is_default {
        policy.default_version = policy.last_version;
    }
    check_limit(policy.versions.len(), VERSIONS_MAX, "versions of a policy")
}

/// The version that the call names, which exists.
fn version_number(edit: &Edit<'_>) -> Result<u32> {
    let id = edit.parameters.need("VersionId")?;
    let mut numbers = edit.entity()?.policy.versions.keys().copied();
    numbers.find(|number| format!("v{number}") == id).ok_or_else(|| no_such("version", id))
}

fn version_view(policy: &ManagedPolicy, number: u32) -> Value {
    json!({
        "VersionId": format!("v{number}"),
        "IsDefaultVersion": number == policy.default_version,
        "CreateDate": clock::iso(policy.versions[&number].created),
    })
}

pub fn create_version(edit: &mut Edit<'_>) -> Result<Value> {
    add_version(edit, edit.parameters.flag("SetAsDefault")?)?;
    let policy = &edit.entity()?.policy;
    Ok(json!({"PolicyVersion": version_view(policy, policy.last_version)}))
}

pub fn get_version(edit: &mut Edit<'_>) -> Result<Value> {
    let number = version_number(edit)?;
    let policy = &edit.entity()?.policy;

    let mut view = version_view(policy, number);
    view["Document"] = encode(&policy.versions[&number].document).into();
    Ok(json!({"PolicyVersion": view}))
}

pub fn set_default_version(edit: &mut Edit<'_>) -> Result<Value> {
    edit.entity_mut()?.policy.default_version = version_number(edit)?;
    Ok(Value::Null)
}

pub fn delete_version(edit: &mut Edit<'_>) -> Result<Value> {
    let number = version_number(edit)?;
    let policy = &mut edit.entity_mut()?.policy;
    if number == policy.default_version {
        return Err(Error::new(Code::DeleteConflict, "A policy's default version cannot be deleted."));
    }

    policy.versions.remove(&number);
    Ok(Value::Null)
}

pub fn list_versions(edit: &mut Edit<'_>) -> Result<Value> {
    let policy = &edit.entity()?.policy;
    let versions =
        policy.versions.keys().map(|number| (format!("{number:010}"), version_view(policy, *number)));
    edit.parameters.page("Versions", versions)
}
