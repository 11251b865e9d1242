//! [`Cluster`]: the sessions with the cluster that is taken over.

use anyhow::{Context, anyhow};
use bytes::Bytes;
use deploy_core::takeover::Kind;
use monc::{Answer, Login, TellClient};
use rados::{Conf, Errno, Local, Pool, Rados};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use types::osdmap::OsdMap;
use types::{EntityType, OsdId, PoolId};

/// A command without an answer for so long has failed. A repeated run asks again.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_PERIOD: Duration = Duration::from_millis(250);

pub struct Cluster {
    pub rados: Local,
    pub teller: TellClient,
}

impl Cluster {
    pub async fn connect(conf: &Conf) -> anyhow::Result<Cluster> {
        let rados = Local::connect(conf).await.context("cannot reach the monitors")?;

        let mut login = Login::configured(&conf.config(), conf.name.clone(), conf.login_key()?.0)?;
        login.services.push(EntityType::MDS);
        let teller = TellClient::login(login, Rc::new(runtime::System)).await;
        let teller = teller.context("cannot reach the monitors")?;
        Ok(Cluster { rados, teller })
    }

    pub fn pool(&self, id: i64) -> Pool<Local> {
        Pool::new(self.rados.clone(), PoolId(id))
    }

    /// The map that the monitors have now.
    pub async fn osdmap(&self) -> Arc<OsdMap> {
        self.rados.await_map(None).await;
        self.rados.map()
    }

    /// Sends a command to the monitors, and returns its output. [`errno_of`] tells why one failed.
    pub async fn mon(&self, command: Value) -> anyhow::Result<Bytes> {
        self.mon_with_input(command, Bytes::new()).await
    }

    pub async fn mon_with_input(&self, command: Value, input: Bytes) -> anyhow::Result<Bytes> {
        checked(&command, self.teller.mon(command.to_string(), input)).await
    }

    /// Asks the monitors for JSON.
    pub async fn mon_json<T: DeserializeOwned>(&self, mut command: Value) -> anyhow::Result<T> {
        command["format"] = "json".into();
        let output = self.mon(command.clone()).await?;
        parsed(&command, &output)
    }

    /// Asks one daemon for JSON, as `ceph tell` does. Of the managers, only the active one answers.
    pub async fn tell_json<T: DeserializeOwned>(
        &self,
        kind: Kind,
        id: &str,
        prefix: &str,
    ) -> anyhow::Result<T> {
        let command = json!({"prefix": prefix, "format": "json"});
        let text = command.to_string();
        let input = Bytes::new();
        let output = match kind {
            Kind::Mon => checked(&command, self.teller.monitor(id, text, input)).await?,
            Kind::Mgr => checked(&command, self.teller.manager(Some(id), text, input)).await?,
            Kind::Osd => checked(&command, self.teller.osd(OsdId(id.parse()?), text, input)).await?,
            Kind::Mds => checked(&command, self.teller.mds(id, text, input)).await?,
        };
        parsed(&command, &output)
    }

    /// Repeats a command that the monitors refuse until they have learned something. After `limit` it fails
    /// with their reason.
    pub async fn mon_when_ready(&self, command: Value, limit: Duration) -> anyhow::Result<()> {
        let start = Instant::now();
        loop {
            match self.mon(command.clone()).await {
                Err(_) if start.elapsed() < limit => tokio::time::sleep(POLL_PERIOD).await,
                done => return done.map(drop),
            }
        }
    }
}

/// The errno with which the cluster refused a command or an operation.
pub fn errno_of(error: &anyhow::Error) -> Option<Errno> {
    error.downcast_ref().copied()
}

/// Polls until a condition holds. `what` completes the sentence "Gave up waiting until ...".
pub async fn wait_until(
    what: &str,
    limit: Duration,
    mut holds: impl AsyncFnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let start = Instant::now();
    while !holds().await? {
        anyhow::ensure!(start.elapsed() < limit, "gave up after {} s waiting until {what}", limit.as_secs());
        tokio::time::sleep(POLL_PERIOD).await;
    }
    Ok(())
}

fn prefix_of(command: &Value) -> &str {
    command["prefix"].as_str().unwrap_or_default()
}

async fn checked(command: &Value, answer: impl Future<Output = Answer>) -> anyhow::Result<Bytes> {
    let prefix = prefix_of(command);
    let answer = tokio::time::timeout(COMMAND_TIMEOUT, answer).await;
    let answer = answer.map_err(|_| anyhow!("`ceph {prefix}` got no answer"))?;
    if answer.code < 0 {
        let error = anyhow::Error::new(Errno::new(-answer.code));
        return Err(error.context(format!("`ceph {prefix}` failed: {}", answer.outs)));
    }
    Ok(answer.outbl)
}

fn parsed<T: DeserializeOwned>(command: &Value, output: &[u8]) -> anyhow::Result<T> {
    serde_json::from_slice(output)
        .with_context(|| format!("cannot read the output of `ceph {}`", prefix_of(command)))
}
