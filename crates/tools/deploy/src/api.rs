//! [`Api`]: the cloud's services, as its administrator uses them.

use anyhow::{Context, anyhow, ensure};
use bytes::Bytes;
use http::Client;
use levels::Status;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tls::client_files::{FINGERPRINT_VARIABLE, variable};
use tls_core::OFFER_HEADER;

/// An upload waits for the new pools of its cluster.
const PATIENCE: Duration = Duration::from_secs(180);
const JSON: &str = "application/json";

/// An `openrc`.
pub struct Login {
    path: PathBuf,
    text: String,
}

impl Login {
    /// Reads it.
    pub fn read(path: &Path) -> anyhow::Result<Login> {
        let text =
            std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        Ok(Login { path: path.to_owned(), text })
    }

    fn need(&self, name: &str) -> anyhow::Result<&str> {
        variable(&self.text, name).with_context(|| format!("{} exports no {name}", self.path.display()))
    }

    /// True if its URL begins with `https`.
    pub fn is_tls(&self) -> bool {
        self.need("OS_AUTH_URL").is_ok_and(|url| url.starts_with("https://"))
    }

    /// The host of its URL, without brackets, and `HOST:PORT`.
    pub fn server(&self) -> anyhow::Result<(&str, &str)> {
        let url = self.need("OS_AUTH_URL")?;
        let authority = url.split('/').nth(2).unwrap_or_default();
        let host = authority.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
        let (host, _) = host.with_context(|| format!("OS_AUTH_URL={url} names no host and port"))?;
        Ok((host.trim_matches(['[', ']']), authority))
    }

    /// The URL of the cloud's web page.
    pub fn dashboard(&self) -> anyhow::Result<String> {
        Ok(format!("http{}://{}/dashboard/", if self.is_tls() { "s" } else { "" }, self.server()?.1))
    }

    /// Logs in at its URL.
    pub async fn open(&self) -> anyhow::Result<Api> {
        self.open_at(self.server()?.1).await
    }

    async fn open_at(&self, server: &str) -> anyhow::Result<Api> {
        let mut client =
            Client::new(&format!("http://{server}"), PATIENCE).context("the cloud has no address")?;
        let (file, silent) = (self.path.display(), || format!("the cloud does not answer at {server}"));
        let remedy = "take the openrc and ca.pem from the first member's folder";
        if self.is_tls() {
            let ca = self.need(FINGERPRINT_VARIABLE).context(remedy)?.parse();
            client = client.pinned(ca.map_err(|e| anyhow!("{file}: {e}"))?);
        } else {
            // A cloud that refuses plain HTTP shall not be sent the password by it.
            let probe = client.ask("GET", "/identity/v3", &[], Bytes::new()).await.with_context(silent)?;
            let is_refused = probe.status == 400 && probe.header(OFFER_HEADER).is_some();
            ensure!(!is_refused, "the cloud requires TLS, and {file} is older: {remedy}");
        }
        let or = |name, default| variable(&self.text, name).unwrap_or(default);
        let named =
            |name, domain| json!({"name": or(name, "admin"), "domain": {"name": or(domain, "Default")}});
        let mut user = named("OS_USERNAME", "OS_USER_DOMAIN_NAME");
        user["password"] = self.need("OS_PASSWORD")?.into();
        let body = json!({"auth": {
            "identity": {"methods": ["password"], "password": {"user": user}},
            "scope": {"project": named("OS_PROJECT_NAME", "OS_PROJECT_DOMAIN_NAME")},
        }});
        let headers = [("content-type", JSON)];
        let answer = client.ask("POST", "/identity/v3/auth/tokens", &headers, body.to_string().into()).await;
        let answer = answer.with_context(silent)?;
        let refused = || format!("the cloud answers {} to the login of {file}", answer.status);
        let token = answer.header("x-subject-token").with_context(refused)?.to_owned();
        let project = answer.value()["token"]["project"]["id"].as_str().with_context(refused)?.to_owned();
        Ok(Api { client, token, project })
    }
}

/// A session with the cloud.
pub struct Api {
    client: Client,
    token: String,
    /// The id of the login's project.
    pub project: String,
}

impl Api {
    /// Logs in at this address, with the password and the CA of an `openrc`.
    pub async fn log_in(at: SocketAddr, openrc: &Path) -> anyhow::Result<Api> {
        Login::read(openrc)?.open_at(&at.to_string()).await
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
