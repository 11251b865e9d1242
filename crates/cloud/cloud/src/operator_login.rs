//! [`OperatorLogin`]: the Ceph client by which the web page's Operator tab changes the cloud's own cluster.
//!
//! Its user is none of those that the cloud works with, so an operator can withhold its key and lose only
//! those pages. The key is looked for at each use: it may come and go while the cloud runs.

use crate::ceph::{Ceph, key_of};
use host_state::source::Credential;
use http_core::Fault;
use rados::{ConnectError, Local};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;
use web_ops::manage::CLOUD_USER;

/// Monitors keep the session and caps of a user that was changed or removed. So it logs in anew so often.
const RENEWAL: Duration = Duration::from_secs(30);
const TIMEOUT_SECONDS: &str = "5";

struct Login {
    key: Credential,
    since: Instant,
    client: Local,
}

/// It is locked during a login.
#[derive(Default)]
pub struct OperatorLogin(Mutex<Option<Login>>);

impl OperatorLogin {
    /// `None` if this member has no key that the monitors take.
    pub async fn client(&self, ceph: &Ceph) -> Result<Option<Local>, Fault> {
        let mut slot = self.0.lock().await;
        let last = slot.take();
        let Ok(conf) = ceph.own_conf(CLOUD_USER) else { return Ok(None) };
        let Ok(key) = key_of(&conf) else { return Ok(None) };

        if let Some(login) = last.filter(|login| login.key == key && login.since.elapsed() < RENEWAL) {
            return Ok(Some(slot.insert(login).client.clone()));
        }

        conf.set("client_mount_timeout", TIMEOUT_SECONDS).map_err(|e| Fault::new(500, e.to_string()))?;
        match Local::connect(&conf).await {
            Ok(client) => Ok(Some(slot.insert(Login { key, since: Instant::now(), client }).client.clone())),
            Err(ConnectError::Denied(_)) => Ok(None),
            Err(e) => Err(Fault::busy(format!("The monitors do not answer: {e}."))),
        }
    }
}
