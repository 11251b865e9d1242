//! The way to a cluster, and its preparation for S3.

use crate::args::Cluster;
use crate::session::{
    CA_SECRET, DEFAULT_POOL, KEY_BYTES, KEY_PREFIX, Session, command, open_store, parse_key,
};
use anyhow::{Context, ensure};
use base64::Engine;
use cmdline::CephArgs;
use levels::{Level, Status, StorageLevel};
use rados::{Conf, Local, Pool, Rados};
use s3_core::Vault;
use s3_store::LocalFuture;
use s3_store::records::{Config, FORMAT, STANDARD};
use s3_store::registry::{Update, key};
use serde_json::json;
use std::path::Path;

/// The gateways' user in the cluster.
pub const GATEWAY_USER: &str = "client.s3";
/// Of all pools that gateways may use.
const APPLICATION: &str = "s3";

/// The key of [`APPLICATION`] that has the id of the index pool which a pool serves.
const INDEX: &str = "index";

/// Marks a pool as that of the store with this index pool, and gives its id. Two stores cannot share one:
/// each would take the other's data for garbage.
async fn claim_pool(rados: &Local, pool: &str, index: &str, creates: bool) -> anyhow::Result<i64> {
    if creates && rados.map().pool_by_name(pool).is_none() {
        command(rados, json!({"prefix": "osd pool create", "pool": pool}), "").await?;
    }

    let of_application = |verb: &str| json!({"prefix": format!("osd pool application {verb}"), "pool": pool, "app": APPLICATION, "format": "json"});
    command(rados, of_application("enable"), "").await?;
    let owner = Pool::open(rados.clone(), index).await?.id.0.to_string();
    let marks: serde_json::Value = serde_json::from_str(&command(rados, of_application("get"), "").await?)?;
    if let Some(other) = marks[INDEX].as_str().filter(|other| *other != owner) {
        anyhow::bail!("the pool {pool} serves another S3 store, whose index pool has the id {other}");
    }

    let mut mark = of_application("set");
    (mark["key"], mark["value"]) = (INDEX.into(), owner.into());
    command(rados, mark, "").await?;
    Ok(Pool::open(rados.clone(), pool).await?.id.0)
}

pub(crate) async fn store_key(rados: &Local, key: &[u8]) -> anyhow::Result<Vault> {
    let vault = Vault::new(key);
    let text = base64::engine::general_purpose::STANDARD.encode(key);
    command(
        rados,
        json!({"prefix": "config-key set", "key": format!("{KEY_PREFIX}{}", vault.fingerprint())}),
        &text,
    )
    .await?;
    Ok(vault)
}

fn new_ca() -> anyhow::Result<String> {
    let ca = tls::authority::create(tls::now())?;
    Ok(json!({"chain": ca.api.chain, "key": ca.api.key, "fingerprint": ca.fingerprint}).to_string())
}

impl Cluster {
    /// As the administrator of the cluster with this configuration.
    pub fn of(conf: &Path) -> Cluster {
        Cluster { ceph: CephArgs::of(conf), ..Cluster::usual() }
    }

    pub(crate) fn usual() -> Cluster {
        Cluster { ceph: CephArgs::default(), index_pool: DEFAULT_POOL.to_owned() }
    }

    pub(crate) fn conf(&self) -> anyhow::Result<Conf> {
        let (conf, warnings) = self.ceph.load()?;
        warnings.iter().for_each(|warning| runtime::say::aside(warning));

        // A write that had timed out could still land.
        conf.set("rados_osd_op_timeout", "0")?;
        Ok(conf)
    }

    /// The store of a prepared cluster.
    pub fn open(&self) -> LocalFuture<'_, anyhow::Result<Session>> {
        Box::pin(async move { Session::open(Local::connect(&self.conf()?).await?, &self.index_pool).await })
    }

    /// Makes what is missing of pools, master key, CA and the gateways' user.
    pub fn init<'a>(
        &'a self,
        data_pool: Option<&'a str>,
        saved_key: Option<&'a str>,
    ) -> LocalFuture<'a, anyhow::Result<Session>> {
        Box::pin(async move {
            let rados = Local::connect(&self.conf()?).await?;
            let saved_key = saved_key.map(parse_key).transpose()?;
            Session::prepare(rados, &self.index_pool, data_pool, saved_key, None).await
        })
    }
}

impl Session {
    /// The work of [`Cluster::init`]. A store that is made here gets the saved key and CA.
    pub(crate) async fn prepare(
        rados: Local,
        index_pool: &str,
        data_pool: Option<&str>,
        saved_key: Option<Vec<u8>>,
        saved_ca: Option<&str>,
    ) -> anyhow::Result<Session> {
        let status = command(&rados, json!({"prefix": "format-level status", "format": "json"}), "").await;
        let status: Status = serde_json::from_str(&status.context("S3 needs loligo's monitors and OSDs")?)?;
        let needed = StorageLevel::V3.number();
        ensure!(
            status.in_use >= needed,
            "S3 needs format level {needed}, and {status}: finalize the upgrade first"
        );

        let map = rados.map();
        let is_coded =
            map.pool_by_name(index_pool).and_then(|id| map.pool(id)).is_some_and(|pool| pool.is_erasure());
        ensure!(!is_coded, "the pool {} is erasure coded, and the index needs a replicated one", index_pool);

        claim_pool(&rados, index_pool, index_pool, true).await?;
        let store = open_store(&rados, index_pool).await?;
        let create = async |update: &mut Update<'_>| {
            if let Some(config) = update.get::<Config>(key::CONFIG).await? {
                return anyhow::Ok(config);
            }

            let name = data_pool.map_or_else(|| format!("{}.data", index_pool), str::to_owned);
            let classes =
                [(STANDARD.to_owned(), claim_pool(&rados, &name, index_pool, data_pool.is_none()).await?)]
                    .into();
            let mut new_key = vec![0; KEY_BYTES];
            runtime::System::random(&mut new_key);

            let master = store_key(&rados, saved_key.as_ref().unwrap_or(&new_key)).await?;
            let ca = saved_ca.map_or_else(new_ca, |ca| Ok(ca.to_owned()))?;
            let secrets = [(CA_SECRET.to_owned(), master.seal(&rados, CA_SECRET, &ca))].into();
            let config = Config {
                format: FORMAT,
                master_key: master.fingerprint(),
                classes,
                secrets,
                ..Config::default()
            };
            update.put(key::CONFIG, &config);
            Ok(config)
        };

        let config = store.registry.update(create).await?;
        if let Some(name) = data_pool {
            let is_standard =
                rados.map().pool_by_name(name).is_some_and(|id| config.classes.get(STANDARD) == Some(&id.0));
            ensure!(
                is_standard,
                "S3 has another data pool already: `loligo s3 add-class CLASS {name}` adds this one"
            );
        }

        if let Some(key) = &saved_key {
            ensure!(
                Vault::new(key).fingerprint() == config.master_key,
                "this is not the master key {}",
                config.master_key
            );
            store_key(&rados, key).await?;
        }

        let mon = format!(r#"allow r, allow command "config-key get" with key prefix "{KEY_PREFIX}""#);
        let caps = ["mon", &mon, "osd", &format!("allow rwx tag {APPLICATION} *=*")];
        command(&rados, json!({"prefix": "auth get-or-create", "entity": GATEWAY_USER, "caps": caps}), "")
            .await?;
        Session::open(rados, index_pool).await
    }

    pub(crate) async fn add_class(&self, class: &str, pool: &str) -> anyhow::Result<()> {
        let is_name = (1..=64).contains(&class.len())
            && class.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_'));
        ensure!(is_name, "a storage class has capitals, digits and underscores, such as STANDARD_IA");

        let id = claim_pool(&self.rados, pool, &self.index_pool, false).await?;
        self.configure(|config| {
            ensure!(
                *config.classes.entry(class.to_owned()).or_insert(id) == id,
                "the class {class} has another pool"
            );
            Ok(())
        })
        .await
    }
}
