//! Who may mount a subvolume: `authorize`, `deauthorize`, `authorized_list` and `evict`.
//!
//! Two JSON files in `/volumes` record each grant: the user's, with its tenant, and the subvolume's.
//! An entry is `dirty` while the user's capabilities change. Repeating an interrupted command finishes it.

use crate::attrs::namespace_of;
use crate::failure::{FsResult, Result, fail};
use crate::grants::{Target, UserCaps};
use crate::locks::Key;
use crate::names::{self, BASE, SubvolumeId, is_plain};
use crate::pools::mon_command;
use crate::subvolume::{Subvolume, allowing};
use crate::volume::Volume;
use command::CommandRequest;
use command::print::python;
use fs_client::{Mount, Node, WhenFull};
use serde_json::{Map, Value, json};
use types::Errno;

/// The version of both files that stock writes.
const VERSION: u64 = 6;

/// One of the two files.
struct Record {
    file: String,
    /// The member with the entries.
    list: &'static str,
    members: Map<String, Value>,
    entries: Map<String, Value>,
}

impl Record {
    fn set(&mut self, key: &str, level: &str, dirty: bool) {
        self.entries.insert(key.to_owned(), json!({"access_level": level, "dirty": dirty}));
    }
}

/// How a user's file names a subvolume.
fn key_of(subvolume: &Subvolume) -> String {
    format!("{}/{}", subvolume.id.group.0.as_deref().unwrap_or("None"), subvolume.id.name)
}

impl<M: Mount> Volume<M> {
    async fn load_record(&self, base: &Node, file: String, list: &'static str) -> Result<Record> {
        // Stock locks these files, and so leaves empty ones.
        let bytes = self.read_file(base, &file).await?.filter(|bytes| !bytes.is_empty());
        let mut members: Map<String, Value> = serde_json::from_slice(bytes.as_deref().unwrap_or(b"{}"))
            .map_err(|e| (Errno::EINVAL, format!("{BASE}/{file} is damaged: {e}")))?;
        if members.get("compat_version").and_then(Value::as_u64) > Some(VERSION) {
            return fail(Errno::EINVAL, format!("{BASE}/{file} needs a newer manager"));
        }

        // `volumes` is the name from before 16.2.
        let entries = match members.shift_remove(list).or_else(|| members.shift_remove("volumes")) {
            Some(Value::Object(entries)) => entries,
            _ => Map::new(),
        };
        Ok(Record { file, list, members, entries })
    }

    async fn store_record(&self, base: &Node, record: &Record, when_full: WhenFull) -> Result<()> {
        let mut all = Value::Object(record.members.clone());
        let is_users = record.list == "subvolumes";
        if is_users && record.entries.is_empty() {
            return self.remove_file(base, &record.file).await;
        }

        if is_users {
            all["dirty"] = record.entries.values().any(|entry| entry["dirty"] == true).into();
        }

        all[record.list] = Value::Object(record.entries.clone());
        all["compat_version"] = if is_users { VERSION } else { 1 }.into();
        all["version"] = VERSION.into();
        self.write_file(base, &record.file, python(&all), when_full).await
    }

    /// `/volumes`, the user's file and the subvolume's.
    async fn load_records(&self, subvolume: &Subvolume, user: &str) -> Result<(Node, Record, Record)> {
        let base = self.ensure_dir(BASE, 0o755).await?;
        let of_user = self.load_record(&base, format!("${user}.meta"), "subvolumes").await?;
        let of_subvolume = self.load_record(&base, subvolume.id.users_file(), "auths").await?;
        Ok((base, of_user, of_subvolume))
    }

    async fn target(&self, subvolume: &Subvolume) -> Result<Target> {
        let layout = &subvolume.data()?.stat.layout;
        let path = subvolume.path().to_owned();
        let pool = self.pool_name(layout).await?;
        let namespace = namespace_of(layout);
        if let Some(odd) =
            path.split('/').chain([pool.as_str()]).chain(namespace.as_deref()).find(|name| !is_plain(name))
        {
            return fail(Errno::EINVAL, format!("capabilities cannot name '{odd}'"));
        }

        Ok(Target { path, pool, namespace })
    }

    /// A user's key and capabilities, if it exists.
    async fn user(&self, entity: &str) -> Result<Option<(String, UserCaps)>> {
        let output = match mon_command(
            self.rados(),
            json!({"prefix": "auth get", "entity": entity, "format": "json"}),
        )
        .await
        {
            Err((Errno::ENOENT, _)) => return Ok(None),
            output => output?,
        };

        let user = &output[0];
        let caps = serde_json::from_value(user["caps"].clone()).ok();
        match user["key"].as_str().zip(caps) {
            Some((key, caps)) => Ok(Some((key.to_owned(), UserCaps(caps)))),
            None => {
                fail(Errno::EIO, format!("the monitors' answer about {entity} lacks key or capabilities"))
            }
        }
    }

    /// Returns the user's key if the command names a tenant.
    pub(crate) async fn authorize(&self, subvolume: &Subvolume, request: &CommandRequest) -> Result<String> {
        let user = command::need(request, "auth_id")?;
        let tenant = request.str("tenant_id").filter(|id| !id.is_empty());
        names::check("auth ID", &user)?;
        let level = request.str("access_level").unwrap_or_else(|| "rw".to_owned());
        if level != "r" && level != "rw" {
            return fail(Errno::EINVAL, format!("invalid access level '{level}': it must be 'r' or 'rw'"));
        }
        let _guard = self.locks.lock([Key::User(user.clone())]).await;
        let entity = format!("client.{user}");
        let target = self.target(subvolume).await?;
        let existing = self.user(&entity).await?.map(|(_, caps)| caps);
        let (base, mut of_user, mut of_subvolume) = self.load_records(subvolume, &user).await?;
        match of_user.members.get("tenant_id") {
            None if existing.is_some() && !request.flag("allow_existing_id") => {
                let text =
                    format!("auth ID: {user} exists and not created by mgr plugin. Not allowed to modify");
                return fail(Errno::EPERM, text);
            }
            Some(owner) if owner.as_str() != tenant.as_deref() => {
                return fail(Errno::EPERM, format!("auth ID: {user} is already in use"));
            }
            // Else whoever may make shares could get the key of `client.admin`.
            _ if existing.as_ref().is_some_and(UserCaps::is_privileged) => {
                return fail(
                    Errno::EPERM,
                    format!("auth ID: {user} can change the cluster. Not allowed to modify"),
                );
            }
            _ => of_user.members.insert("tenant_id".to_owned(), json!(tenant)),
        };
        let prefix = if existing.is_some() { "auth caps" } else { "auth get-or-create" };
        let mut caps = existing.unwrap_or_default();
        caps.allow(&target, &level);

        of_user.set(&key_of(subvolume), &level, true);
        self.store_record(&base, &of_user, WhenFull::Fail).await?;
        of_subvolume.set(&user, &level, true);
        self.store_record(&base, &of_subvolume, WhenFull::Fail).await?;
        mon_command(self.rados(), json!({"prefix": prefix, "entity": entity, "caps": caps.arguments()}))
            .await?;
        of_subvolume.set(&user, &level, false);
        self.store_record(&base, &of_subvolume, WhenFull::Fail).await?;
        of_user.set(&key_of(subvolume), &level, false);
        self.store_record(&base, &of_user, WhenFull::Fail).await?;

        let key = if tenant.is_some() { self.user(&entity).await? } else { None };
        Ok(key.map(|(key, _)| key).unwrap_or_default())
    }

    pub(crate) async fn deauthorize(&self, subvolume: &Subvolume, request: &CommandRequest) -> Result<()> {
        let user = command::need(request, "auth_id")?;
        names::check("auth ID", &user)?;

        let _guard = self.locks.lock([Key::User(user.clone())]).await;
        let (base, mut of_user, mut of_subvolume) = self.load_records(subvolume, &user).await?;
        if of_user.members.is_empty() {
            return fail(Errno::ENOENT, format!("auth ID: {user} doesn't exist"));
        }
        if of_user.entries.shift_remove(&key_of(subvolume)).is_none() {
            return Ok(());
        }

        // The rights go first. So a crash leaves no rights without their record.
        let entity = format!("client.{user}");
        if let Some((_, mut caps)) = self.user(&entity).await? {
            caps.deny(&self.target(subvolume).await?);
            let command = match caps.0.is_empty() {
                true => json!({"prefix": "auth rm", "entity": entity}),
                false => json!({"prefix": "auth caps", "entity": entity, "caps": caps.arguments()}),
            };
            mon_command(self.rados(), command).await?;
        }

        of_subvolume.entries.shift_remove(&user);
        self.store_record(&base, &of_subvolume, WhenFull::Force).await?;
        self.store_record(&base, &of_user, WhenFull::Force).await
    }

    pub(crate) async fn authorized_list(&self, subvolume: &Subvolume) -> Result<Value> {
        let base = self.ensure_dir(BASE, 0o755).await?;
        let record = self.load_record(&base, subvolume.id.users_file(), "auths").await?;
        let granted = record.entries.iter().filter(|(_, entry)| entry["dirty"] != true);
        Ok(granted.map(|(user, entry)| json!({user: entry["access_level"]})).collect())
    }

    /// Ends the sessions of a user that have mounted the subvolume.
    pub(crate) async fn evict(&self, id: &SubvolumeId, request: &CommandRequest) -> Result<()> {
        // Without the lock: its holder may be waiting for the very client.
        let subvolume = allowing(self.read(id).await?, id, "evict")?;
        let user = command::need(request, "auth_id")?;

        // An empty name would match every user.
        names::check("auth ID", &user)?;
        let filters = [format!("auth_name={user}"), format!("client_metadata.root={}", subvolume.path())];
        self.fs
            .tell(json!({"prefix": "session evict", "filters": filters}).to_string())
            .await
            .during("session evict")
    }
}
