//! The client's connection to the cluster: a session with a monitor, and from there to the daemon that a
//! command is for.

use super::matcher::Target;
use bytes::Bytes;
use monc::conf::ConfError;
use monc::{Answer, CommanderError, Login, Request, TellClient, failed};
use rados::Conf;
use serde_json::{Map, Value, json};
use std::rc::Rc;
use std::time::Duration;
use thiserror::Error;
use types::{EntityType, Errno, OsdId};

/// Why there is no session. The texts begin as stock's do, for scripts that look at them.
#[derive(Debug, Error)]
pub enum OpenError {
    /// No way to the monitors by this configuration.
    #[error("[errno 2] RADOS object not found (error connecting to the cluster): {0}")]
    Configuration(String),
    /// Wrong key, unknown user.
    #[error(
        "[errno 13] RADOS permission denied (error connecting to the cluster): {0} with its key from {1}"
    )]
    Denied(String, String),
    /// `--connect-timeout`, or the configuration's, has passed.
    #[error("timed out: {0}")]
    TimedOut(CommanderError),
}

impl OpenError {
    /// What the process ends with.
    pub fn exit_code(&self) -> i32 {
        match self {
            OpenError::Denied(..) => 13,
            OpenError::Configuration(_) | OpenError::TimedOut(_) => 1,
        }
    }
}

impl From<ConfError> for OpenError {
    fn from(e: ConfError) -> OpenError {
        OpenError::Configuration(e.to_string())
    }
}

pub struct Session {
    /// The client for the monitors and for each daemon.
    pub daemons: TellClient,
    /// `rados_mon_op_timeout`: for commands to monitors, managers and MDSs.
    mon_timeout: Option<Duration>,
    /// `rados_osd_op_timeout`: for commands to OSDs and PGs.
    osd_timeout: Option<Duration>,
}

/// The answer, or ETIMEDOUT.
async fn within(limit: Option<Duration>, answer: impl Future<Output = Answer>) -> Answer {
    let answer = tokio::time::timeout(limit.unwrap_or(Duration::MAX), answer).await;
    answer.unwrap_or_else(|_| failed(Errno::ETIMEDOUT))
}

impl Session {
    /// Logs in.
    pub async fn open(conf: &Conf, timeout_secs: Option<u64>, kind: &str) -> Result<Session, OpenError> {
        let unusable = |e: rados::ConfError| OpenError::Configuration(e.to_string());
        let mut login = Login::configured(&conf.config(), conf.name.clone(), None)?;
        let missing_keyring;
        (login.key, missing_keyring) = conf.login_key().map_err(unusable)?;
        login.services.extend((kind == "mds").then_some(EntityType::MDS));
        login.timeout = timeout_secs.map_or(login.timeout, Duration::from_secs);

        let daemons = TellClient::login(login, Rc::new(runtime::System)).await;
        let daemons = daemons.map_err(|e| match (e, missing_keyring) {
            (CommanderError::Denied, Some(cause)) => unusable(cause),
            (CommanderError::Denied, None) => {
                OpenError::Denied(conf.name.to_string(), conf.config().str("keyring"))
            }
            (e, _) => OpenError::TimedOut(e),
        })?;

        let limit = |option| conf.config().timeout(option);
        Ok(Session {
            daemons,
            mon_timeout: limit("rados_mon_op_timeout"),
            osd_timeout: limit("rados_osd_op_timeout"),
        })
    }

    /// A command for the monitors as a service.
    pub async fn mon(&self, command: Value) -> Answer {
        within(self.mon_timeout, self.daemons.mon(command.to_string(), Bytes::new())).await
    }

    /// A monitor's answer to a ping.
    pub async fn ping(&self, name: &str) -> Result<String, Errno> {
        let answer = tokio::time::timeout(self.mon_timeout.unwrap_or(Duration::MAX), self.daemons.ping(name));
        answer.await.unwrap_or(Err(Errno::ETIMEDOUT))
    }

    /// A command for whom it is for.
    pub async fn send(
        &self,
        target: &Target,
        mut command: Map<String, Value>,
        input: Bytes,
    ) -> anyhow::Result<Answer> {
        let to_manager = command.get("target").is_some_and(|t| t[0] == "mon-mgr");
        if target.kind == "pg" {
            command.insert("pgid".into(), json!(target.id));
        }

        let text = Value::Object(command).to_string();
        let daemons = &self.daemons;
        let id = target.id.as_str();
        let mon = self.mon_timeout;
        let osd = self.osd_timeout;
        Ok(match target.kind.as_str() {
            _ if to_manager => within(mon, daemons.manager(None, text, input)).await,
            "mon" if id.is_empty() => within(mon, daemons.mon(text, input)).await,
            "mon" => within(mon, daemons.monitor(id, text, input)).await,
            "mgr" => within(mon, daemons.manager(Some(id), text, input)).await,
            "osd" => match id.trim().parse() {
                Ok(id) => within(osd, daemons.osd(OsdId(id), text, input)).await,
                Err(_) => failed(Errno::EINVAL),
            },
            "pg" => match id.parse() {
                Ok(pg) => within(osd, daemons.pg(pg, text, input)).await,
                Err(()) => failed(Errno::EINVAL),
            },
            "mds" => within(mon, daemons.mds(id, text, input)).await,
            kind => anyhow::bail!("Bad target type '{kind}'"),
        })
    }

    /// A command for the very monitor of the session, whichever that is.
    pub async fn this_monitor(&self, command: Value) -> Answer {
        let answer = async {
            let fsid = self.daemons.fsid().await;
            self.daemons.monitors.send(Request::tell(fsid, command.to_string(), Bytes::new())).await
        };
        within(self.mon_timeout, answer).await
    }

    /// All daemons of a kind, for `tell mon.*`.
    pub async fn all_of(&self, kind: &str) -> anyhow::Result<Vec<String>> {
        let (prefix, format) = match kind {
            "mon" => ("mon dump", Some("json")),
            "osd" => ("osd ls", None),
            "mds" => ("fs dump", Some("json")),
            "mgr" => ("mgr dump", Some("json")),
            _ => anyhow::bail!("Bad target type '{kind}'"),
        };

        let mut command = json!({ "prefix": prefix });
        if let Some(f) = format {
            command["format"] = json!(f);
        }

        let answer = self.mon(command).await;
        anyhow::ensure!(answer.code == 0, "Can't contact mon for {kind} list");
        if kind == "osd" {
            let text = String::from_utf8_lossy(&answer.outbl).into_owned();
            return Ok(text.lines().filter(|l| !l.is_empty()).map(str::to_owned).collect());
        }

        let all: Value = serde_json::from_slice(&answer.outbl)?;
        let name = |v: &Value| v["name"].as_str().unwrap_or_default().to_owned();
        let list = |v: &Value| v.as_array().into_iter().flatten().map(name).collect::<Vec<_>>();
        Ok(match kind {
            "mon" => list(&all["mons"]),
            // Only the active one can be told anything.
            "mgr" => vec![all["active_name"].as_str().unwrap_or_default().to_owned()],
            _ => {
                let mut names = list(&all["standbys"]);
                for fs in all["filesystems"].as_array().into_iter().flatten() {
                    names
                        .extend(fs["mdsmap"]["info"].as_object().into_iter().flatten().map(|(_, i)| name(i)));
                }
                names
            }
        })
    }
}
