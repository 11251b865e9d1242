//! [`SavedStore`]: what a backup of the records keeps of S3 beside its buckets, and its way into a cluster.

use crate::oidc;
use crate::session::{CA_SECRET, DEFAULT_POOL, KEY_PREFIX, Session, command, open_store, parse_key};
use anyhow::Context;
use rados::{Local, Rados};
use s3_core::Vault;
use s3_core::admin::change_limits;
use s3_core::notify::ENDPOINT_SECRET;
use s3_store::iam::Directory;
use s3_store::notify::Topic;
use s3_store::records::{BUCKETS_DEFAULT, Config, Limits, STANDARD, User};
use s3_store::registry::{Update, key};
use s3_store::{Error, LocalFuture, Store};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;

/// The store in [`DEFAULT_POOL`]. Its secrets are sealed by its master key.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct SavedStore {
    config: Config,
    #[serde(default)]
    topics: Vec<Topic>,
    /// The name of each storage class's pool.
    pools: BTreeMap<String, String>,
    pub users: Vec<User>,
    /// By account number.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    directories: BTreeMap<String, Directory>,
}

async fn ensure_pool(rados: &Local, pool: &str) -> anyhow::Result<()> {
    if rados.map().pool_by_name(pool).is_none() {
        command(rados, json!({"prefix": "osd pool create", "pool": pool}), "").await?;
    }
    Ok(())
}

impl Session {
    /// The store in [`DEFAULT_POOL`], without its master key. `None` if the cluster is not prepared for S3.
    pub fn find_store(rados: &Local) -> LocalFuture<'_, anyhow::Result<Option<Store>>> {
        Box::pin(async move {
            rados.await_map(None).await;
            if rados.map().pool_by_name(DEFAULT_POOL).is_none() {
                return Ok(None);
            }

            let store = open_store(rados, DEFAULT_POOL).await?;
            match store.config().await {
                Ok(_) => Ok(Some(store)),
                Err(Error::Unprepared) => Ok(None),
                Err(error) => Err(error.into()),
            }
        })
    }
}

impl SavedStore {
    /// `None` if the cluster is not prepared for S3.
    pub fn read(rados: &Local) -> LocalFuture<'_, anyhow::Result<Option<SavedStore>>> {
        Box::pin(async move {
            let Some(store) = Session::find_store(rados).await? else { return Ok(None) };
            let config = Config::clone(&*store.config().await?);
            let users = store.registry.list::<User>(&key::user(""), "", usize::MAX).await?;
            let directories = BTreeMap::from_iter(store.registry.list(&key::iam(""), "", usize::MAX).await?);
            let topics = store.topics(None).await?;

            let map = rados.map();
            let pool_name = |id: i64| map.pool_names.iter().find(|(pool, _)| pool.0 == id);
            let named = |(class, id): (&String, &i64)| Some((class.clone(), pool_name(*id)?.1.to_string()));
            let pools = config.classes.iter().filter_map(named).collect();

            Ok(Some(SavedStore {
                config,
                pools,
                directories,
                topics,
                users: users.into_iter().map(|(_, user)| user).collect(),
            }))
        })
    }

    /// A user's topics.
    pub fn topics_of<'a>(&'a self, user: &'a str) -> impl Iterator<Item = &'a Topic> {
        self.topics.iter().filter(move |topic| topic.owner == user)
    }

    /// A user's IAM users, groups, roles and policies.
    pub fn directory_of(&self, user: &User) -> Option<&Directory> {
        self.directories.get(user.account.as_ref()?)
    }

    /// After how many days the buckets of a deleted project were purged. No restore sets that.
    pub fn deleted_project_days(&self) -> Option<u32> {
        self.config.limits.deleted_project_days
    }

    /// Gives a user a saved topic, with an empty queue, and its login sealed for another store.
    pub async fn restore_topic(
        &self,
        topic: &Topic,
        master_key: &str,
        session: &Session,
    ) -> anyhow::Result<()> {
        let former = self.vault(master_key)?;

        let mut topic = topic.clone();
        if let Some(sealed) = &mut topic.sealed_endpoint {
            let url = former.open(ENDPOINT_SECRET, sealed).context("a webhook's login")?;
            *sealed = session.master.seal(&session.rados, ENDPOINT_SECRET, &url);
        }

        let keep_or_add = |present: Option<Topic>| Ok(present.unwrap_or_else(|| topic.clone()));
        Ok(session.store.put_topic::<Error>(&topic.owner, &topic.name, &keep_or_add).await?)
    }

    /// The config-key of the monitors that has the master key.
    pub fn master_key_name(&self) -> String {
        format!("{KEY_PREFIX}{}", self.config.master_key)
    }

    fn vault(&self, master_key: &str) -> anyhow::Result<Vault> {
        Vault::of_config(&parse_key(master_key)?, &self.config)
            .context("the backup has another master key than S3 had")
    }

    /// Prepares a cluster for S3 with the former pools, master key and CA. One that is prepared keeps its key
    /// and CA, since its gateways use them, and gets only the settings that it lacks.
    pub fn prepare<'a>(
        &'a self,
        rados: &'a Local,
        master_key: &'a str,
    ) -> LocalFuture<'a, anyhow::Result<Session>> {
        Box::pin(async move {
            // Each field is named, so that a new one needs a rule. The first three belong to the master key,
            // and `pools` stands for the classes. Of the secrets, the cloud's is made anew by joining it.
            let Config {
                format: _,
                master_key: _,
                former_keys: _,
                classes: _,
                issuers,
                limits,
                secrets,
                webhook_rules,
            } = &self.config;

            let former = self.vault(master_key)?;
            let ca = secrets.get(CA_SECRET).map(|ca| former.open(CA_SECRET, ca)).transpose()?;

            let mut data_pool = None;
            let mut key = Some(parse_key(master_key)?);
            if let Some(store) = Session::find_store(rados).await? {
                if store.config().await?.master_key != former.fingerprint() {
                    key = None;
                }
            } else if let Some(pool) = self.pools.get(STANDARD) {
                ensure_pool(rados, pool).await?;
                data_pool = Some(pool.as_str());
            }
            let session =
                Session::prepare(rados.clone(), DEFAULT_POOL, data_pool, key, ca.as_deref()).await?;

            let present = session.store.config().await?;
            if present.limits == Limits::default() && *limits != present.limits {
                let restore = |new: &mut Limits| {
                    // A restore starts no purge: the cloud may not have all its projects back yet.
                    *new = Limits { deleted_project_days: None, ..limits.clone() };
                    Ok(())
                };
                change_limits(&session.store, &restore).await?;
            }

            for (class, pool) in self.pools.iter().filter(|(class, _)| !present.classes.contains_key(*class))
            {
                ensure_pool(rados, pool).await?;
                session.add_class(class, pool).await?;
            }
            for (url, keys) in issuers.iter().filter(|(url, _)| !present.issuers.contains_key(*url)) {
                oidc::set(&session.store, url, Some(keys)).await?;
            }
            if present.webhook_rules.is_empty() && !webhook_rules.is_empty() {
                let allow = |config: &mut Config| {
                    config.webhook_rules.clone_from(webhook_rules);
                    Ok(())
                };
                session.configure(allow).await?;
            }

            session.store.registry.refresh().await?;
            Ok(session)
        })
    }

    /// One of its users and its IAM directory, with the secrets of their keys sealed for another store.
    pub fn user_for(
        &self,
        user: &User,
        master_key: &str,
        session: &Session,
    ) -> anyhow::Result<(User, Option<Directory>)> {
        let former = self.vault(master_key)?;
        let mut user = user.clone();
        let mut directory = self.directory_of(&user).cloned();
        if directory.is_none() {
            // The user was deleted while the backup ran.
            user.account = None;
        }

        for (access, sealed) in
            user.keys.iter_mut().chain(directory.iter_mut().flat_map(Directory::secrets_mut))
        {
            let secret = former.open(access, sealed).with_context(|| format!("the key {access}"))?;
            *sealed = session.master.seal(&session.rados, access, &secret);
        }
        for (name, sealed) in &mut user.temp_url_keys {
            // One that cannot be opened has signed nothing before, either.
            if let Ok(key) = former.open(name, sealed) {
                *sealed = session.master.seal(&session.rados, name, &key);
            }
        }
        Ok((user, directory))
    }
}

/// A user with the settings and keys of its saved self, where it has none of its own.
fn merged(present: User, saved: User) -> User {
    fn or<T: Default + PartialEq>(present: T, saved: T) -> T {
        if present == T::default() { saved } else { present }
    }

    // Each field is named, so that a new one needs a rule.
    let User {
        id: _,
        display_name: _,
        is_project: _,
        account: _,
        email,
        is_suspended,
        max_buckets,
        mut keys,
        mut members,
        caps,
        user_quota,
        bucket_quota,
        temp_url_keys,
        metadata,
    } = saved;
    keys.extend(present.keys);
    members.extend(present.members);

    User {
        keys,
        members,
        email: or(present.email, email),
        is_suspended: present.is_suspended || is_suspended,
        max_buckets: if present.max_buckets == BUCKETS_DEFAULT { max_buckets } else { present.max_buckets },
        caps: or(present.caps, caps),
        user_quota: or(present.user_quota, user_quota),
        bucket_quota: or(present.bucket_quota, bucket_quota),
        temp_url_keys: or(present.temp_url_keys, temp_url_keys),
        metadata: or(present.metadata, metadata),
        ..present
    }
}

impl Session {
    /// Gives a user that was made anew what its saved self had, as [`SavedStore::user_for`] gives that. Its
    /// own IAM directory is replaced only if that is empty. `PreconditionFailed` if another user has one of
    /// the keys, the address or the account's number.
    pub fn merge_user<'a>(
        &'a self,
        saved: &'a User,
        directory: Option<&'a Directory>,
    ) -> LocalFuture<'a, Result<(), Error>> {
        let merge = async move |update: &mut Update<'_>| {
            let present: User = update.get(&key::user(&saved.id)).await?.ok_or(Error::NoSuchUser)?;
            let mut user = merged(present, saved.clone());

            let email = (!user.email.is_empty()).then(|| key::email(&user.email));
            for pointer in user.keys.keys().map(|access| key::access(access)).chain(email) {
                match update.get::<String>(&pointer).await? {
                    None => update.put(&pointer, &user.id),
                    Some(holder) if holder == user.id => {}
                    Some(_) => return Err(Error::PreconditionFailed),
                }
            }

            let own: Option<Directory> = match &user.account {
                Some(account) => update.get(&key::iam(account)).await?,
                None => None,
            };
            let is_unused = own.as_ref().is_none_or(|own| own.entities.is_empty());
            if let Some(directory) = directory.filter(|_| is_unused && user.account != saved.account) {
                if update.get::<Directory>(&key::iam(&directory.account)).await?.is_some() {
                    return Err(Error::PreconditionFailed);
                }
                if let Some(own) = own {
                    update.remove_directory(&own.account).await?;
                }
                update.put_directory(directory).await?;
                user.account = Some(directory.account.clone());
            }

            update.put(&key::user(&user.id), &user);
            Ok(())
        };

        Box::pin(async move {
            if directory.is_some() {
                self.store.require_level_4("IAM").await?;
            }
            self.store.registry.update(merge).await
        })
    }
}
