//! [`Admin`]: a command's parameters, and the way to the records that they name.

use crate::crypto::Vault;
use crate::error::{Code, Error, Result};
use crate::names;
use s3_store::records::{Bucket, Quota, User, bucket_name, tenant_of};
use s3_store::registry::{Update, key};
use s3_store::{Store, Usage};
use serde_json::{Value, json};
use std::rc::Rc;

/// The bits of a cap.
pub(super) const READ: u8 = 1;
pub(super) const WRITE: u8 = 2;

/// A command's parameters, and the store that it works on.
pub struct Admin<'a> {
    pub store: &'a Store,
    pub master: &'a Vault,
    /// By the names of the admin API.
    pub parameters: Vec<(String, String)>,
}

impl Admin<'_> {
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.parameters.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn need(&self, name: &str) -> Result<&str> {
        self.get(name).ok_or_else(|| Error::invalid(format!("The command needs {name}.")))
    }

    pub(super) fn flag(&self, name: &str) -> Result<Option<bool>> {
        let parse = |text: &str| match text.to_ascii_lowercase().as_str() {
            "true" | "1" => Ok(true),
            "false" | "0" => Ok(false),
            _ => Err(Error::invalid(format!("{name} is true or false, not {text:?}."))),
        };
        self.get(name).map(parse).transpose()
    }

    pub(super) fn number(&self, name: &str) -> Result<Option<i64>> {
        self.get(name)
            .map(|text| {
                text.parse().map_err(|_| Error::invalid(format!("{name} is a number, not {text:?}.")))
            })
            .transpose()
    }

    /// With its tenant.
    pub(super) fn user_id(&self) -> Option<String> {
        let uid = self.get("uid")?;
        Some(
            self.get("tenant")
                .filter(|tenant| !tenant.is_empty() && !uid.contains('$'))
                .map_or(uid.to_owned(), |tenant| format!("{tenant}${uid}")),
        )
    }

    pub(super) fn need_user_id(&self) -> Result<String> {
        self.need("uid").map(|_| self.user_id().unwrap_or_default())
    }

    /// `tenant/name`, `/name`, or a name in the given user's tenant.
    pub(super) async fn bucket(&self) -> Result<Rc<Bucket>> {
        let name = self.need("bucket")?;
        let user = self.user_id().unwrap_or_default();

        let is_plain = !user.is_empty() && !name.contains('/') && self.get("tenant").is_none();
        if is_plain && names::scoped(self.store, &user, name).await?.is_some() {
            let message =
                format!("Write {user}/{name} for the project's container, or /{name} for S3's bucket.");
            return Err(Error::invalid(message));
        }

        let (tenant, name) =
            name.split_once('/').unwrap_or((self.get("tenant").unwrap_or(tenant_of(&user)), name));
        Ok(self.store.bucket(&bucket_name(tenant, name)).await?)
    }

    /// Changes a user, and the records by which its keys and its address are found. `None` removes it.
    pub(super) async fn change_user(
        &self,
        id: &str,
        change: &dyn Fn(Option<User>) -> Result<Option<User>>,
    ) -> Result<Option<User>> {
        let pointers = |user: &Option<User>| -> Vec<(String, Code)> {
            let Some(user) = user else { return Vec::new() };
            let email = (!user.email.is_empty()).then(|| (key::email(&user.email), Code::EmailExists));
            user.keys.keys().map(|access| (key::access(access), Code::KeyExists)).chain(email).collect()
        };

        let apply = async |update: &mut Update<'_>| {
            let old: Option<User> = update.get(&key::user(id)).await?;
            pointers(&old).iter().for_each(|(key, _)| update.remove(key));
            let account = old.as_ref().and_then(|user| user.account.clone());
            let new = change(old)?;
            if let (None, Some(account)) = (&new, account) {
                update.remove_directory(&account).await?;
            }

            for (key, code) in pointers(&new) {
                if update.get::<String>(&key).await?.is_some() {
                    return Err(Error::new(code, format!("Another user has the {key}.")));
                }
                update.put(&key, &id);
            }

            match &new {
                Some(user) => update.put(&key::user(id), user),
                None if update.get::<u64>(&key::count(id)).await?.is_none() => {
                    update.remove(&key::user(id));
                    update.remove(&key::deleted_project(id));
                }
                None => {
                    return Err(Error::new(
                        Code::BucketAlreadyExists,
                        "The user has buckets. purge-data deletes them.",
                    ));
                }
            }

            Ok(new)
        };
        let user = self.store.registry.update(apply).await?;

        if user.is_none() {
            self.store.delete_ownerless_topics(Some(id)).await?;
        }
        Ok(user)
    }
}

pub(super) fn quota_json(quota: &Quota) -> Value {
    let limit = |max: Option<u64>| max.map_or(json!(-1), Value::from);
    json!({
        "enabled": quota.is_enabled, "check_on_raw": false, "max_size": limit(quota.max_bytes),
        "max_size_kb": quota.max_bytes.unwrap_or(0).div_ceil(1024), "max_objects": limit(quota.max_objects),
    })
}

pub(super) fn sizes_json(Usage { bytes, objects, index_bytes, .. }: Usage) -> Value {
    let kib = bytes.div_ceil(1024);
    json!({
        "size": bytes, "size_actual": bytes, "size_utilized": bytes, "size_kb": kib, "size_kb_actual": kib,
        "size_kb_utilized": kib, "num_objects": objects, "size_index": index_bytes,
    })
}

/// With microseconds, as stock writes a time.
pub(super) fn time(time: u64) -> String {
    crate::clock::iso(time).replace('Z', "000Z")
}
