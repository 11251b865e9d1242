//! [`Api`]: a session of our own tools with the cloud's services. Ring 3.

use anyhow::{Context, anyhow, ensure};
use bytes::Bytes;
use http::Client;
use http_core::Answer;
use levels::Status;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tls::client_files::{FINGERPRINT_VARIABLE, variable};
use tls_core::OFFER_HEADER;

/// An upload waits for the new pools of its cluster.
const PATIENCE: Duration = Duration::from_secs(180);
/// That of a backup of the cloud's records.
const RECORDS_BYTES_MAX: usize = 4 << 30;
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

    /// The fingerprint of the cloud's CA, if it has TLS.
    pub fn ca(&self) -> Option<&str> {
        self.need(FINGERPRINT_VARIABLE).ok().filter(|_| self.is_tls())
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
        Api::open(client, body).await.with_context(|| format!("no login by {file}"))
    }
}

/// A session with the cloud. It logs in again when its token has ended.
pub struct Api {
    client: Client,
    login: Bytes,
    token: Mutex<String>,
    /// The id of the login's project.
    pub project: String,
    /// The id of its user.
    pub user: String,
}

async fn issue_token(client: &Client, login: &Bytes) -> anyhow::Result<(String, Value)> {
    let answer =
        client.ask("POST", "/identity/v3/auth/tokens", &[("content-type", JSON)], login.clone()).await;
    let answer = answer.with_context(|| format!("the cloud does not answer at {}", client.authority()))?;
    let token = answer
        .header("x-subject-token")
        .with_context(|| format!("the cloud answers {} to the login", answer.status))?;
    Ok((token.to_owned(), answer.value()["token"].take()))
}

impl Api {
    async fn open(client: Client, login: Value) -> anyhow::Result<Api> {
        let login = Bytes::from(login.to_string());
        let (token, about) = issue_token(&client, &login).await?;
        let id = |of: &str| {
            about[of]["id"].as_str().map(str::to_owned).with_context(|| format!("the token has no {of}"))
        };
        Ok(Api { client, login, token: Mutex::new(token), project: id("project")?, user: id("user")? })
    }

    /// Logs in at this address, with the password and the CA of an `openrc`.
    pub async fn log_in(at: SocketAddr, openrc: &Path) -> anyhow::Result<Api> {
        Login::read(openrc)?.open_at(&at.to_string()).await
    }

    /// Logs in at `HOST:PORT` with an application credential's id and secret. `ca` is a fingerprint.
    pub async fn with_credential(
        server: &str,
        ca: Option<&str>,
        [id, secret]: [&str; 2],
    ) -> anyhow::Result<Api> {
        let client =
            Client::new(&format!("http://{server}"), PATIENCE).context("the cloud has no address")?;
        let client = match ca {
            Some(ca) => client.pinned(ca.parse().map_err(anyhow::Error::msg)?),
            None => client,
        };
        let identity = json!({"methods": ["application_credential"], "application_credential": {"id": id, "secret": secret}});
        Api::open(
            client.detecting_dead_peers().with_body_max(RECORDS_BYTES_MAX),
            json!({"auth": {"identity": identity}}),
        )
        .await
    }

    /// `HOST:PORT`.
    pub fn server(&self) -> &str {
        self.client.authority()
    }

    /// Each status is an answer.
    pub async fn request(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> anyhow::Result<Answer> {
        let held = || self.token.lock().unwrap_or_else(PoisonError::into_inner);
        let attempt = async || {
            let token = held().clone();
            let headers = [headers, &[("x-auth-token", &token)]].concat();
            let answer = self.client.ask(method, path, &headers, body.clone()).await;
            answer.with_context(|| format!("the cloud does not answer {method} {path}"))
        };
        let answer = attempt().await?;
        if answer.status != 401 {
            return Ok(answer);
        }
        let (token, _) = issue_token(&self.client, &self.login).await?;
        *held() = token;
        attempt().await
    }

    /// The JSON of an answer. Each status but 2xx is an error.
    async fn json(
        &self,
        method: &str,
        path: &str,
        header: (&str, &str),
        kind: &str,
        body: Bytes,
    ) -> anyhow::Result<Value> {
        let answer = self.request(method, path, &[("content-type", kind), header], body).await?;
        let (status, text) = (answer.status, String::from_utf8_lossy(&answer.body));
        ensure!((200..300).contains(&status), "the cloud answers {status} to {method} {path}: {text}");
        Ok(if text.is_empty() { Value::Null } else { serde_json::from_str(&text)? })
    }
    /// Sends a body of any type, and gives the answer's JSON. Each status but 2xx is an error.
    pub async fn send(&self, method: &str, path: &str, kind: &str, body: Bytes) -> anyhow::Result<Value> {
        self.json(method, path, ("accept", JSON), kind, body).await
    }
    /// The same in a microversion, such as `compute 2.63`. Null is no body.
    pub async fn ask_in(
        &self,
        version: &str,
        method: &str,
        path: &str,
        body: Value,
    ) -> anyhow::Result<Value> {
        let body = if body.is_null() { Bytes::new() } else { body.to_string().into() };
        self.json(method, path, ("openstack-api-version", version), JSON, body).await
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
