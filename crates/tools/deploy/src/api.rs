//! [`Api`]: the cloud's services, as its administrator uses them.

use anyhow::{Context, ensure};
use bytes::Bytes;
use http::Client;
use levels::Status;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

/// An upload waits for the new pools of its cluster.
const PATIENCE: Duration = Duration::from_secs(180);
const JSON: &str = "application/json";

/// See the module's documentation.
pub struct Api {
    client: Client,
    token: String,
}

impl Api {
    /// Logs in with the password of an `openrc`.
    pub async fn log_in(at: SocketAddr, openrc: &Path) -> anyhow::Result<Api> {
        let client = Client::new(&format!("http://{at}"), PATIENCE).context("the cloud has no address")?;
        let text = std::fs::read_to_string(openrc)?;
        let password = text.lines().find_map(|l| l.strip_prefix("export OS_PASSWORD="));
        let domain = json!({"name": "Default"});
        let user = json!({"name": "admin", "domain": domain, "password": password});
        let body = json!({"auth": {
            "identity": {"methods": ["password"], "password": {"user": user}},
            "scope": {"project": {"name": "admin", "domain": domain}},
        }});
        let headers = [("content-type", JSON)];
        let answer =
            client.ask("POST", "/identity/v3/auth/tokens", &headers, body.to_string().into()).await?;
        let token = answer.headers.into_iter().find(|(name, _)| name == "x-subject-token");
        let refused = || format!("the cloud answers {} to the login of {}", answer.status, openrc.display());
        Ok(Api { client, token: token.with_context(refused)?.1 })
    }

    /// Sends a body of any type, and gives the answer's JSON. Each status but 2xx is an error.
    pub async fn send(&self, method: &str, path: &str, kind: &str, body: Bytes) -> anyhow::Result<Value> {
        let headers = [("content-type", kind), ("accept", JSON), ("x-auth-token", &self.token)];
        let answer = self.client.ask(method, path, &headers, body).await;
        let answer = answer.with_context(|| format!("the cloud does not answer {method} {path}"))?;
        let (status, text) = (answer.status, String::from_utf8_lossy(&answer.body));
        ensure!((200..300).contains(&status), "the cloud answers {status} to {method} {path}: {text}");
        Ok(if text.is_empty() { Value::Null } else { serde_json::from_str(&text)? })
    }
    /// The same with a body of JSON.
    pub async fn ask(&self, method: &str, path: &str, body: Value) -> anyhow::Result<Value> {
        self.send(method, path, JSON, body.to_string().into()).await
    }
    /// The cloud's format level, and who lags.
    pub async fn format_level(&self) -> anyhow::Result<Status> {
        Ok(serde_json::from_value(self.get("/compute/format-level").await?["format_level"].take())?)
    }
    /// Finalizes the cloud's upgrade.
    pub async fn finalize(&self) -> anyhow::Result<Status> {
        self.format_level().await?.check()?;
        self.ask("POST", "/compute/format-level/finalize", json!({})).await?;
        self.format_level().await
    }
    /// Asks without a body.
    pub async fn get(&self, path: &str) -> anyhow::Result<Value> {
        self.send("GET", path, JSON, Bytes::new()).await
    }
}
