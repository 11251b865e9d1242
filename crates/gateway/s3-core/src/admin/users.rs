//! Commands about users, their keys and their caps.

use super::arguments::{Admin, READ, WRITE, quota_json, sizes_json, time};
use super::purge;
use crate::error::{Code, Error, Result};
use s3_store::records::{BUCKETS_DEFAULT, User};
use s3_store::registry::key;
use serde_json::{Value, json};

const CAPS: [&str; 7] = ["users", "buckets", "metadata", "usage", "info", "zone", "ratelimit"];
const KEYS_MAX: usize = 100;
const TEXT_BYTES_MAX: usize = 255;
const UPPER: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
const MIXED: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789abcdefghijklmnopqrstuvwxyz";

fn checked<'a>(name: &str, text: &'a str, is_bad: fn(char) -> bool) -> Result<&'a str> {
    match text.chars().find(|letter| letter.is_control() || is_bad(*letter)) {
        Some(letter) => Err(Error::invalid(format!("{name} cannot have {letter:?}."))),
        None if text.len() > TEXT_BYTES_MAX => {
            Err(Error::invalid(format!("{name} may have {TEXT_BYTES_MAX} bytes.")))
        }
        None => Ok(text),
    }
}

fn new_user(id: &str) -> Result<User> {
    checked("uid", id, |letter| letter.is_whitespace() || "/:*?".contains(letter))?;
    if id.split('$').count() > 2 || id.split('$').any(str::is_empty) || id == "anonymous" {
        return Err(Error::invalid(format!("{id:?} cannot be a user's id.")));
    }
    Ok(User { id: id.to_owned(), max_buckets: BUCKETS_DEFAULT, ..User::default() })
}

/// Adds the given key, or gives an old one a new secret. What is not given is made.
fn add_key(admin: &Admin<'_>, user: &mut User) -> Result<()> {
    let random = |letters: &[u8], length| {
        (0..length).map(|_| char::from(letters[admin.store.io.draw() as usize % letters.len()])).collect()
    };
    let access: String = admin.get("access-key").map_or_else(|| random(UPPER, 20), str::to_owned);
    let secret: String = admin.get("secret-key").map_or_else(|| random(MIXED, 40), str::to_owned);

    checked("access-key", &access, |letter| !letter.is_ascii_graphic() || letter == ',')?;
    user.keys.insert(
        access.clone(),
        admin.master.seal(&*admin.store.io, &access, checked("secret-key", &secret, |_| false)?),
    );

    match admin.get("key-type") {
        _ if access.is_empty() || secret.is_empty() => {
            Err(Error::invalid("A key and its secret cannot be empty."))
        }
        _ if user.keys.len() > KEYS_MAX => Err(Error::invalid(format!("A user may have {KEYS_MAX} keys."))),
        Some(other) if other != "s3" => Err(Error::not_implemented(&format!("A key of type {other}"))),
        _ => Ok(()),
    }
}

/// `users=read, write; buckets=*`.
fn change_caps(user: &mut User, text: &str, adds: bool) -> Result<()> {
    for cap in text.split(';').filter(|cap| !cap.trim().is_empty()) {
        let invalid = || {
            Error::new(
                Code::InvalidCapability,
                format!("{cap:?} is not TYPE=read,write with one of {}.", CAPS.join(", ")),
            )
        };

        let (kind, words) =
            cap.split_once('=').filter(|(kind, _)| CAPS.contains(&kind.trim())).ok_or_else(invalid)?;
        let bits = user.caps.entry(kind.trim().to_owned()).or_default();
        for word in words.split(',') {
            let named = [("read", READ), ("write", WRITE), ("*", READ | WRITE)]
                .into_iter()
                .find(|(name, _)| *name == word.trim());
            let (_, named) = named.ok_or_else(invalid)?;
            *bits = if adds { *bits | named } else { *bits & !named };
        }
    }

    user.caps.retain(|_, bits| *bits != 0);
    Ok(())
}

fn modify(admin: &Admin<'_>, user: &mut User, makes_key: bool) -> Result<()> {
    for (name, field) in [("display-name", &mut user.display_name), ("email", &mut user.email)] {
        if let Some(text) = admin.get(name) {
            checked(name, text, |_| false)?.clone_into(field);
        }
    }

    user.max_buckets = admin.number("max-buckets")?.unwrap_or(user.max_buckets);
    user.is_suspended = admin.flag("suspended")?.unwrap_or(user.is_suspended);
    change_caps(user, admin.get("user-caps").unwrap_or_default(), true)?;
    let names_key = admin.get("access-key").or(admin.get("secret-key")).is_some();
    if names_key || admin.flag("generate-key")?.unwrap_or(makes_key) { add_key(admin, user) } else { Ok(()) }
}

fn to_json(admin: &Admin<'_>, user: &User) -> Result<Value> {
    let key = |(access, sealed): (&String, &String)| {
        Ok(json!({"user": user.id, "access_key": access, "secret_key": admin.master.open(access, sealed)?}))
    };
    let cap = |(kind, bits): (&String, &u8)| json!({"type": kind, "perm": (["", "read", "write", "*"][usize::from(bits & 3)])});
    Ok(json!({
        "user_id": user.id, "display_name": user.display_name, "email": user.email, "suspended": u8::from(user.is_suspended),
        "max_buckets": user.max_buckets, "subusers": [], "keys": user.keys.iter().map(key).collect::<Result<Value>>()?,
        "swift_keys": [], "caps": Value::from_iter(user.caps.iter().map(cap)), "op_mask": "read, write, delete",
        "default_placement": "", "default_storage_class": "", "placement_tags": [],
        "bucket_quota": quota_json(&user.bucket_quota), "user_quota": quota_json(&user.user_quota), "temp_url_keys": [],
        "type": if user.is_project { "keystone" } else { "rgw" }, "mfa_ids": [],
    }))
}

/// By its id, a key or its address.
async fn find_id(admin: &Admin<'_>) -> Result<String> {
    let pointer = admin.get("access-key").map(key::access).or(admin.get("email").map(key::email));
    match pointer.filter(|_| admin.get("uid").is_none()) {
        Some(pointer) => Ok(admin
            .store
            .registry
            .get::<String>(&pointer)
            .await?
            .ok_or(s3_store::Error::NoSuchUser)?
            .to_string()),
        None => admin.need_user_id(),
    }
}

async fn stats(admin: &Admin<'_>, id: &str) -> Result<Value> {
    Ok(admin.store.usage_of(id).await.map(sizes_json)?)
}

pub async fn run(admin: &Admin<'_>, command: &str) -> Result<Value> {
    let store = admin.store;
    if command == "user list" {
        return Ok(store
            .registry
            .list::<User>(&key::user(""), "", usize::MAX)
            .await?
            .into_iter()
            .map(|(id, _)| id)
            .collect());
    }

    let id = if ["user info", "key rm"].contains(&command) {
        find_id(admin).await?
    } else {
        admin.need_user_id()?
    };

    match command {
        "user info" => {
            let mut json = to_json(admin, &*store.user(&id).await?)?;
            if admin.flag("stats")? == Some(true) {
                json["stats"] = stats(admin, &id).await?;
            }
            return Ok(json);
        }
        "user stats" => {
            store.user(&id).await?;
            let now = time(store.now());
            return Ok(
                json!({"stats": stats(admin, &id).await?, "last_stats_sync": now, "last_stats_update": now}),
            );
        }
        "user rm" if admin.flag("purge-data")? == Some(true) => purge::buckets_of(admin, &id).await?,
        _ => {}
    }

    let change = |old: Option<User>| {
        let mut user = match (old, command) {
            (None, "user create") => admin.need("display-name").and(new_user(&id))?,
            (Some(_), "user create") => {
                return Err(Error::new(Code::UserAlreadyExists, format!("The user {id} exists.")));
            }
            (old, _) => old.ok_or(s3_store::Error::NoSuchUser)?,
        };

        match command {
            "user rm" => return Ok(None),
            "user create" | "user modify" => modify(admin, &mut user, command == "user create")?,
            "user suspend" | "user enable" => user.is_suspended = command == "user suspend",
            "key create" => add_key(admin, &mut user)?,
            "key rm" => {
                _ = user
                    .keys
                    .remove(admin.need("access-key")?)
                    .ok_or_else(|| Error::new(Code::InvalidAccessKeyId, "The user has no such key."))?
            }
            _ => change_caps(&mut user, admin.need("user-caps")?, command == "caps add")?,
        }

        Ok(Some(user))
    };
    admin.change_user(&id, &change).await?.map_or(Ok(Value::Null), |user| to_json(admin, &user))
}
