//! [`Cloud`]: requests to the cloud, over HTTP.

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper::header::{CONTENT_TYPE, HOST};
use hyper::{Method, Request};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::spawn_local;
use tokio::time::timeout;

/// All servers of a large host, with their user data.
const BODY_MAX: usize = 64 << 20;
/// The cloud holds a request for 15 seconds at most, when it has nothing to say.
const PATIENCE: Duration = Duration::from_secs(45);

/// See the module's documentation.
#[derive(Clone, Debug)]
pub struct Cloud {
    authority: String,
    /// Before the agent's own paths: `/compute/agents/<host>`.
    base: String,
    secret: String,
}

impl Cloud {
    pub fn new(url: &str, host: &str, secret: &str) -> anyhow::Result<Cloud> {
        let rest =
            url.strip_prefix("http://").with_context(|| format!("--cloud {url}: it begins with http://"))?;
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        ensure!(authority.contains(':'), "--cloud {url}: the port is missing");
        let base = format!("/{}/agents/{host}", path.trim_matches('/'));
        Ok(Cloud { authority: authority.to_owned(), base, secret: secret.to_owned() })
    }

    /// The address by which this host reaches the cloud. Other hosts reach it there.
    pub async fn own_address(&self) -> Option<String> {
        let stream = timeout(PATIENCE, TcpStream::connect(&self.authority)).await.ok()?.ok()?;
        stream.local_addr().ok().map(|a| a.ip().to_string())
    }

    /// Asks once; gives the body. `None`: there is nothing new.
    async fn once(&self, method: Method, path: &str, body: Bytes) -> anyhow::Result<Option<Bytes>> {
        let stream = TcpStream::connect(&self.authority).await?;
        stream.set_nodelay(true)?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        // (It ends with the answer, or with us.)
        let connection = spawn_local(async move { drop(connection.await) });
        let request = Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.base))
            .header(HOST, &self.authority)
            .header(CONTENT_TYPE, "application/json")
            .header("x-auth-token", &self.secret)
            .body(Full::new(body))?;
        let answer = sender.send_request(request).await?;
        let status = answer.status();
        let body = Limited::new(answer.into_body(), BODY_MAX).collect().await;
        connection.abort();
        let body = body.map_err(|e| anyhow::anyhow!("{e}"))?.to_bytes();
        match status.as_u16() {
            200..=299 => Ok(Some(body)),
            304 => Ok(None),
            401 => bail!("the cloud does not know this host's secret"),
            _ => {
                bail!("the cloud answers {status}: {}", String::from_utf8_lossy(&body[..body.len().min(300)]))
            }
        }
    }
    async fn ask(&self, method: Method, path: &str, body: Bytes) -> anyhow::Result<Option<Bytes>> {
        timeout(PATIENCE, self.once(method, path, body)).await.context("the cloud does not answer")?
    }
    pub async fn get(&self, path: &str) -> anyhow::Result<Option<Bytes>> {
        self.ask(Method::GET, path, Bytes::new()).await
    }
    pub async fn post(&self, path: &str, body: &Value) -> anyhow::Result<Option<Bytes>> {
        self.ask(Method::POST, path, body.to_string().into()).await
    }
}
