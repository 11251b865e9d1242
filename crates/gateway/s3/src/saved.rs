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
use s3_store::records::{Config, Limits, STANDARD, User};
use s3_store::registry::key;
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

    /// Gives a restored user its topics, with empty queues, and their logins sealed for another store.
    pub async fn restore_topics(
        &self,
        user: &str,
        master_key: &str,
        session: &Session,
    ) -> anyhow::Result<()> {
        let former = self.vault(master_key)?;
        for topic in self.topics.iter().filter(|topic| topic.owner == user) {
            let mut topic = topic.clone();
            if let Some(sealed) = &mut topic.sealed_endpoint {
                let url = former.open(ENDPOINT_SECRET, sealed).context("a webhook's login")?;
                *sealed = session.master.seal(&session.rados, ENDPOINT_SECRET, &url);
            }
            session.store.put_topic::<Error>(user, &topic.name, &|_| Ok(topic.clone())).await?;
        }
        Ok(())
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
    /// and CA, since its gateways use them, and gets only the storage classes and limits that it lacks.
    pub fn prepare<'a>(
        &'a self,
        rados: &'a Local,
        master_key: &'a str,
    ) -> LocalFuture<'a, anyhow::Result<Session>> {
        Box::pin(async move {
            let former = self.vault(master_key)?;
            let ca = self.config.secrets.get(CA_SECRET).map(|ca| former.open(CA_SECRET, ca)).transpose()?;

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
            if present.limits == Limits::default() && self.config.limits != present.limits {
                let restore = |limits: &mut Limits| {
                    // A restore starts no purge: the cloud may not have all its projects back yet.
                    *limits = Limits { deleted_project_days: None, ..self.config.limits.clone() };
                    Ok(())
                };
                change_limits(&session.store, &restore).await?;
            }

            for (class, pool) in self.pools.iter().filter(|(class, _)| !present.classes.contains_key(*class))
            {
                ensure_pool(rados, pool).await?;
                session.add_class(class, pool).await?;
            }
            for (url, keys) in
                self.config.issuers.iter().filter(|(url, _)| !present.issuers.contains_key(*url))
            {
                oidc::set(&session.store, url, Some(keys)).await?;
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
        let mut directory = user.account.as_ref().and_then(|account| self.directories.get(account)).cloned();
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
