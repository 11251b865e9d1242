//! [`Transport`]: carries the requests of `instant-acme` by our HTTP client, which knows the site's proxy.

use anyhow::{Context, ensure};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use http_core::Answer;
use instant_acme::{BodyWrapper, BytesResponse, HttpClient};
use serde_json::Value;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, UNIX_EPOCH};
use url::{Position, Url};

const TIMEOUT: Duration = Duration::from_secs(30);
const BODY_BYTES_MAX: usize = 1 << 20;

type Request = hyper::Request<BodyWrapper<Bytes>>;

/// Its clones share their connections.
#[derive(Clone)]
pub struct Transport {
    /// The CAs that the server's certificate may come from, in place of the system's.
    ca: Option<String>,
    /// By origin.
    clients: Arc<Mutex<BTreeMap<String, http::Client>>>,
    retry_after: Arc<AtomicI64>,
}

fn retry_after(answer: &Answer) -> Option<i64> {
    let (_, value) = answer.headers.iter().find(|(name, _)| name == "retry-after")?;
    if let Ok(seconds) = value.trim().parse() {
        return Some(seconds);
    }

    let time = httpdate::parse_http_date(value).ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some(time.as_secs().cast_signed() - tls::now())
}

impl Transport {
    pub fn new(ca: Option<String>) -> Transport {
        Transport { ca, clients: Arc::default(), retry_after: Arc::default() }
    }

    /// The seconds for which the CA has asked us to wait in its last refusal.
    pub fn retry_after(&self) -> i64 {
        self.retry_after.load(Ordering::Relaxed)
    }

    fn client(&self, url: &Url) -> anyhow::Result<http::Client> {
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        let origin = &url[..Position::BeforePath];
        if let Some(client) = clients.get(origin) {
            return Ok(client.clone());
        }

        let client = http::Client::foreign(url, self.ca.as_deref(), TIMEOUT)?.with_body_max(BODY_BYTES_MAX);
        clients.insert(origin.to_owned(), client.clone());
        Ok(client)
    }

    async fn exchange(&self, request: Request) -> anyhow::Result<BytesResponse> {
        let (head, body) = request.into_parts();
        let url = Url::parse(&head.uri.to_string())?;
        ensure!(url.scheme() == "https", "the CA names {url}, which is not HTTPS");

        let mut headers = Vec::new();
        for (name, value) in &head.headers {
            headers.push((name.as_str(), value.to_str()?));
        }
        let body = body.collect().await?.to_bytes();
        let client = self.client(&url)?;
        let answer = client.request(head.method.as_str(), &url[Position::BeforePath..], &headers, body).await;
        let answer = answer.with_context(|| format!("cannot reach {}", client.authority()))?;

        let json: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        if answer.status >= 300 {
            self.retry_after.store(retry_after(&answer).unwrap_or(0), Ordering::Relaxed);
            // The library would only say that a proxy's page is no JSON.
            ensure!(json["type"].is_string(), "{url} answers {}", answer.status);
        } else if head.method == hyper::Method::GET {
            // Only the directory is read by GET. The library would panic at a bad URL in this field.
            let is_directory = json["newNonce"].as_str().is_some_and(|url| url.parse::<hyper::Uri>().is_ok());
            ensure!(is_directory, "{url} is no ACME directory");
        }

        let mut response = hyper::Response::builder().status(answer.status);
        for (name, value) in &answer.headers {
            response = response.header(name, value);
        }
        Ok(response.body(Full::new(answer.body))?.into())
    }
}

impl HttpClient for Transport {
    fn request(
        &self,
        request: Request,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, instant_acme::Error>> + Send>> {
        let transport = self.clone();
        Box::pin(async move {
            transport.exchange(request).await.map_err(|e| instant_acme::Error::Other(format!("{e:#}").into()))
        })
    }
}
