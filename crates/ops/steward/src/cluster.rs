//! [`Cluster`]: a session with the monitors, and the steward's keys there.

use crate::other_clusters::Sessions;
use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use cmdline::CephArgs;
use levels::{Level, StorageLevel};
use rados::{Conf, Errno, Local, Rados, monitors};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;
use steward_core::{Entry, Gateway, Settings, State, keys};
use tokio::time::timeout;

/// Monitors that need longer have no quorum.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Says how long a request may wait for the OSDs.
pub(crate) const TIMEOUT_OPTION: &str = "rados_osd_op_timeout";

/// Keys with their new values; `None` removes one.
pub type Changes = BTreeMap<String, Option<String>>;

/// How a command finds its cluster.
#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
pub struct ClusterArgs {
    #[command(flatten)]
    pub(crate) ceph: CephArgs,
}

impl ClusterArgs {
    /// As the administrator of the cluster with this configuration.
    pub fn of(conf: &Path) -> ClusterArgs {
        ClusterArgs { ceph: CephArgs::of(conf) }
    }

    pub(crate) fn conf(&self) -> anyhow::Result<Conf> {
        let (conf, _) = self.ceph.load()?;
        prepare_for_disks(&conf)?;
        Ok(conf)
    }

    /// Logs in.
    pub async fn connect(&self) -> anyhow::Result<Cluster> {
        let conf = self.conf()?;
        let rados = connect(&conf).await?;
        Ok(Cluster { conf, rados, others: Rc::default() })
    }
}

pub(crate) fn prepare_for_disks(conf: &Conf) -> anyhow::Result<()> {
    // Else each image that is opened would be logged.
    conf.set("debug_rbd", "0")?;

    // A snapshot breaks the lock of a frozen guest. Once that entry has ended, no fence finds the guest.
    conf.set_default("rbd_blocklist_expire_seconds", &rados::fence::GUEST_TERM.as_secs().to_string())?;
    Ok(())
}

pub(crate) async fn connect(conf: &Conf) -> anyhow::Result<Local> {
    Ok(timeout(TIMEOUT, Local::connect(conf)).await.context("the monitors do not answer")??)
}

/// A session with a cluster.
#[derive(Clone)]
pub struct Cluster {
    pub(crate) conf: Conf,
    pub(crate) rados: Local,
    pub(crate) others: Rc<Sessions>,
}

impl Cluster {
    pub(crate) fn fsid(&self) -> String {
        self.rados.map().fsid.to_string()
    }

    async fn send(&self, command: &Value, input: Bytes) -> anyhow::Result<monitors::CommandAnswer> {
        let answer = timeout(TIMEOUT, monitors::command(&self.rados, &command.to_string(), input)).await;
        answer.context("the monitors do not answer")
    }

    pub(crate) async fn command(&self, command: Value) -> anyhow::Result<Bytes> {
        let answer = self.send(&command, Bytes::new()).await?;
        ensure!(answer.code == 0, "ceph {}: {} ({})", command["prefix"], answer.text, answer.code);
        Ok(answer.output)
    }

    pub(crate) async fn json(&self, mut command: Value) -> anyhow::Result<Value> {
        command["format"] = "json".into();
        Ok(serde_json::from_slice(&self.command(command).await?)?)
    }

    /// The keys that begin so, with their values.
    pub(crate) async fn keys(&self, prefix: &str) -> anyhow::Result<BTreeMap<String, String>> {
        Ok(serde_json::from_value(self.json(json!({"prefix": "config-key dump", "key": prefix})).await?)?)
    }

    /// Makes all changes at once, if `key` has the value `old`. False if it has another.
    pub(crate) async fn swap(&self, key: &str, old: Option<&str>, changes: &Changes) -> anyhow::Result<bool> {
        let mut command = json!({"prefix": "config-key swap", "key": key});
        old.into_iter().for_each(|old| command["old"] = old.into());
        match self.send(&command, to_json(changes).into()).await? {
            answer if answer.code == Errno::ECANCELED.negated() => Ok(false),
            answer if answer.code == 0 => Ok(true),
            answer if answer.code == Errno::EINVAL.negated() => {
                bail!("the steward needs monitors of loligo 0.4 or later")
            }
            answer => bail!("the monitors refuse the change: {} ({})", answer.text, answer.code),
        }
    }

    /// Makes all changes at once.
    pub(crate) async fn change(&self, changes: &Changes) -> anyhow::Result<()> {
        // No such key is ever set.
        self.swap(keys::PREFIX, None, changes).await.map(drop)
    }

    pub(crate) async fn settings(&self) -> anyhow::Result<(Settings, State)> {
        let all = self.keys(keys::PREFIX).await?;
        Ok((Settings::read(&all), read(&all, keys::STATE).unwrap_or_default()))
    }

    /// The storage's format level in use.
    pub(crate) async fn level(&self) -> anyhow::Result<u16> {
        let status = self.json(json!({"prefix": "format-level status"})).await?;
        Ok(serde_json::from_value::<levels::Status>(status)?.in_use)
    }

    /// False also if the monitors do not say.
    pub(crate) async fn has_level(&self, wanted: StorageLevel) -> bool {
        self.level().await.is_ok_and(|level| level >= wanted.number())
    }

    /// Refuses an entry that a steward of the previous release would not read, while one may return.
    pub(crate) async fn check_level(&self, entry: &impl Entry) -> anyhow::Result<()> {
        if let Some(field) = entry.field_of_level_4() {
            let is_usable = self.level().await? >= StorageLevel::V4.number();
            ensure!(is_usable, "{field} needs the storage's format level 4: finalize the upgrade first");
        }
        if let Some(field) = entry.field_of_level_5() {
            let is_usable = self.level().await? >= StorageLevel::V5.number();
            ensure!(is_usable, "{field} needs the storage's format level 5: finalize the upgrade first");
        }
        if let Some(field) = entry.field_of_level_6() {
            let is_usable = self.level().await? >= StorageLevel::V6.number();
            ensure!(is_usable, "{field} needs the storage's format level 6: finalize the upgrade first");
        }
        Ok(())
    }

    /// Checks an entry, and stores it in place of one with its name.
    pub(crate) async fn set<T: Entry>(&self, name: &str, entry: &T) -> anyhow::Result<()> {
        steward_core::check_name(name).and(entry.check()).map_err(anyhow::Error::msg)?;
        self.check_level(entry).await?;
        self.change(&[(T::key(name), Some(to_json(entry)))].into()).await?;
        self.log(&format!("{} is set", T::key(name))).await
    }

    pub(crate) async fn remove<T: Entry>(&self, name: &str) -> anyhow::Result<()> {
        let key = T::key(name);
        ensure!(self.keys(&key).await?.contains_key(&key), "[{}] has no entry {name:?}", T::TABLE);
        self.change(&[(key.clone(), None)].into()).await?;
        self.log(&format!("{key} is removed")).await
    }

    /// Adds a line to the cluster's log.
    pub(crate) async fn log(&self, line: &str) -> anyhow::Result<()> {
        self.command(json!({"prefix": "log", "logtext": [line]})).await.map(drop)
    }

    /// Lets the steward warn when the server at this address takes no connections. `None` ends that.
    pub async fn watch(&self, name: &str, address: Option<SocketAddr>) -> anyhow::Result<()> {
        let key = Gateway::key(name);
        let entry = address.map(|address| to_json(&Gateway { address, tls: false }));
        if self.keys(&key).await?.get(&key) == entry.as_ref() {
            return Ok(());
        }
        self.change(&[(key, entry)].into()).await
    }

    /// True once a steward has led.
    pub async fn has_steward(&self) -> anyhow::Result<bool> {
        Ok(!self.keys(keys::LEASE).await?.is_empty())
    }
}

/// The monitors show a value with a control character as a blob, and JSON leaves some of those as they are.
pub(crate) fn to_json(value: &impl serde::Serialize) -> String {
    let escape = |c: char| if c.is_control() { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() };
    let text = json!(value).to_string();
    if text.contains(char::is_control) { text.chars().map(escape).collect() } else { text }
}

pub(crate) fn read<T: serde::de::DeserializeOwned>(keys: &BTreeMap<String, String>, key: &str) -> Option<T> {
    serde_json::from_str(keys.get(key)?).ok()
}
