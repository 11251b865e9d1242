//! [`Cloud`]: the agent's requests to the cloud.

use anyhow::{Context, bail};
use bytes::Bytes;
use host_state::PostedPassword;
use http::Client;
use levels::{CloudLevel, Level};
use serde_json::Value;
use std::net::IpAddr;
use std::time::Duration;

/// The cloud holds a request for 15 seconds at most, when it has nothing to say.
const PATIENCE: Duration = Duration::from_secs(45);

/// See the module's documentation.
#[derive(Clone, Debug)]
pub struct Cloud {
    client: Client,
    secret: String,
}

impl Cloud {
    pub fn new(url: &str, host: &str, secret: &str) -> anyhow::Result<Cloud> {
        let client = Client::new(&format!("{}/agents/{host}", url.trim_end_matches('/')), PATIENCE);
        let client =
            client.with_context(|| format!("--cloud {url}: the form is http://HOST:PORT/compute"))?;
        Ok(Cloud { client, secret: secret.to_owned() })
    }

    /// The address by which this host reaches the cloud. Other hosts reach it there.
    pub async fn own_address(&self) -> anyhow::Result<IpAddr> {
        self.client.own_address().await.context("the cloud does not answer")
    }

    /// Asks once, and gives status and body.
    async fn send(&self, method: &str, path: &str, body: Bytes) -> anyhow::Result<(u16, Bytes)> {
        let reads = CloudLevel::NEWEST.to_string();
        let headers =
            [("content-type", "application/json"), ("x-auth-token", &self.secret), (levels::HEADER, &reads)];
        let answer = self.client.ask(method, path, &headers, body).await;
        let answer = answer.context("the cloud does not answer")?;
        Ok((answer.status, answer.body))
    }
    /// The body of a success. `None`: there is nothing new.
    fn body((status, body): (u16, Bytes)) -> anyhow::Result<Option<Bytes>> {
        match status {
            200..=299 => Ok(Some(body)),
            304 => Ok(None),
            401 => bail!("the cloud does not know this host's secret"),
            status => bail!("the cloud answers {status}: {:.300}", String::from_utf8_lossy(&body)),
        }
    }
    pub async fn get(&self, path: &str) -> anyhow::Result<Option<Bytes>> {
        Cloud::body(self.send("GET", path, Bytes::new()).await?)
    }
    pub async fn post(&self, path: &str, body: &Value) -> anyhow::Result<Option<Bytes>> {
        Cloud::body(self.send("POST", path, body.to_string().into()).await?)
    }
    /// False if the server has a password already.
    pub async fn post_password(&self, posted: &PostedPassword) -> anyhow::Result<bool> {
        match self.send("POST", "/password", serde_json::to_vec(posted)?.into()).await? {
            (409, _) => Ok(false),
            answer => Cloud::body(answer).map(|_| true),
        }
    }
}
