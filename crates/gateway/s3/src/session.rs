//! [`Session`]: a cluster's store with its master key.
//!
//! The key is in the monitors' `config-key`, so no OSD's disk has it. It is named by its fingerprint, which
//! the registry names in turn: a lost key is never replaced unnoticed.

use crate::cloud::Connections;
use anyhow::{Context, anyhow, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rados::{Errno, Local, Pool, monitors};
use s3_core::admin::Admin;
use s3_core::{Code, Error, Gateway, KeySource, Settings, Shared, Vault};
use s3_store::records::Config;
use s3_store::registry::{Update, key};
use s3_store::{LocalFuture, Store, Tuning};
use serde_json::{Value, json};
use std::rc::Rc;
use std::time::Duration;
use tls_core::Identity;
use tls_core::acme::S3_CONFIG_KEY;

/// The pool with the registry and the indexes, unless another is named.
pub const DEFAULT_POOL: &str = "s3";
pub(crate) const KEY_PREFIX: &str = "s3/";
pub(crate) const CA_SECRET: &str = "ca";
pub(crate) const KEY_BYTES: usize = 32;
/// A gateway serves on without the monitors, and its stop shall not wait for them.
const ACME_TIMEOUT: Duration = Duration::from_secs(3);

/// The output of a command of the monitors that must succeed.
pub(crate) async fn command(rados: &Local, command: Value, input: &str) -> anyhow::Result<String> {
    let answer = monitors::command(rados, &command.to_string(), input.to_owned().into()).await;
    ensure!(
        answer.code == 0,
        "the monitors refuse `{}`: {}",
        command["prefix"].as_str().unwrap_or_default(),
        answer.text
    );
    Ok(String::from_utf8_lossy(&answer.output).into_owned())
}

pub(crate) fn parse_key(text: &str) -> anyhow::Result<Vec<u8>> {
    let key =
        STANDARD.decode(text.trim_start_matches('\u{feff}').trim()).ok().filter(|key| key.len() == KEY_BYTES);
    key.context("a master key is 32 bytes in base64, as `loligo s3 master-key` prints it")
}

async fn fetch_key(rados: &Local, fingerprint: &str) -> anyhow::Result<Vec<u8>> {
    let get = json!({"prefix": "config-key get", "key": format!("{KEY_PREFIX}{fingerprint}")});
    let text = command(rados, get, "").await;
    parse_key(&text.context("no master key; `loligo s3 init --master-key FILE` brings a saved one back")?)
}

struct Monitors(Local);

impl KeySource for Monitors {
    fn master_key<'a>(&'a self, fingerprint: &'a str) -> LocalFuture<'a, s3_core::Result<Vec<u8>>> {
        Box::pin(async move {
            fetch_key(&self.0, fingerprint).await.map_err(|e| {
                tracing::error!("{e:#}");
                Error::new(Code::ServiceUnavailable, "The monitors do not give the new master key.")
            })
        })
    }
}

pub(crate) async fn open_store(rados: &Local, pool: &str) -> anyhow::Result<Store> {
    match Pool::open(rados.clone(), pool).await {
        Err(Errno::ENOENT) => Err(anyhow!("there is no pool {pool}: run `loligo s3 init`")),
        opened => Ok(Store::new(
            Rc::new(rados.clone()),
            opened.with_context(|| format!("pool {pool}"))?.id,
            Tuning::default(),
        )),
    }
}

/// A cluster's store with its master key.
pub struct Session {
    pub store: Store,
    /// The master key.
    pub master: Rc<Vault>,
    pub(crate) rados: Local,
    pub(crate) index_pool: String,
    key: Vec<u8>,
}

impl Session {
    /// With the rights of this client.
    pub async fn open(rados: Local, pool: &str) -> anyhow::Result<Session> {
        let store = open_store(&rados, pool).await?;
        store.registry.refresh().await?;
        let config = store.config().await?;

        let key = fetch_key(&rados, &config.master_key).await?;
        let master = Vault::of_config(&key, &config).context("the monitors have another master key")?;
        let master = Rc::new(master.with_source(Box::new(Monitors(rados.clone()))));
        Ok(Session { store, master, rados, index_pool: pool.to_owned(), key })
    }

    /// The master key as a line of text.
    pub fn master_key(&self) -> String {
        STANDARD.encode(&self.key) + "\n"
    }

    /// Runs a command of `radosgw-admin`, with the parameters of the admin API.
    pub async fn admin(&self, command: &str, parameters: &[(&str, &str)]) -> s3_core::Result<Value> {
        let parameters =
            parameters.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Admin { store: &self.store, master: &self.master, parameters }.run(command).await
    }

    /// A gateway for a program that vouches for its users itself.
    pub fn gateway(&self) -> Gateway {
        Gateway::new(
            self.store.clone(),
            self.master.clone(),
            Settings::default(),
            Shared::default(),
            Box::new(Connections::default()),
        )
    }

    pub(crate) async fn secret(&self, name: &str) -> anyhow::Result<Option<Value>> {
        let Some(sealed) = self.store.config().await?.secrets.get(name).cloned() else { return Ok(None) };
        self.master.follow(&self.store).await?;
        Ok(Some(serde_json::from_str(&self.master.open(name, &sealed)?)?))
    }

    /// The CA that signs the gateways' certificates.
    pub async fn ca(&self) -> anyhow::Result<Identity> {
        let ca = self.secret(CA_SECRET).await?.context("the gateways have no CA")?;
        let text = |name: &str| ca[name].as_str().unwrap_or_default().to_owned();
        Ok(Identity { chain: text("chain"), key: text("key") })
    }

    /// The certificate that the steward has got for the gateways by ACME.
    pub(crate) async fn acme_certificate(&self) -> anyhow::Result<Option<Identity>> {
        let get = json!({"prefix": "config-key get", "key": S3_CONFIG_KEY}).to_string();
        let answer = monitors::command(&self.rados, &get, Vec::new().into());
        let answer =
            tokio::time::timeout(ACME_TIMEOUT, answer).await.context("the monitors do not answer")?;
        if answer.code == Errno::ENOENT.negated() {
            return Ok(None);
        }

        ensure!(answer.code == 0, "the monitors refuse `config-key get {S3_CONFIG_KEY}`: {}", answer.text);
        // serde's text could quote the key.
        let identity = serde_json::from_slice(&answer.output);
        identity.map(Some).map_err(|_| anyhow!("the config-key {S3_CONFIG_KEY} is damaged"))
    }

    pub(crate) async fn configure(
        &self,
        change: impl Fn(&mut Config) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let apply = async |update: &mut Update<'_>| {
            let mut config = update.get(key::CONFIG).await?.ok_or(s3_store::Error::Unprepared)?;
            change(&mut config).map(|()| update.put(key::CONFIG, &config))
        };
        self.store.registry.update(apply).await
    }
}
