//! [`Transport`]: carries a [`Request`] to the cloud, by HTTP or within the cloud's own process.

use anyhow::Context;
use bytes::Bytes;
use cloud_api::Minor;
use http_core::{Answer, Method};
use std::pin::Pin;
use std::time::Duration;
use std::{fmt, io};

const JSON: &str = "application/json";

/// A future that stays on its thread.
pub type LocalFuture<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// The version of a service's API that a request is written for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Microversion {
    /// 2.x.
    Compute(Minor),
    /// 3.x.
    Volume(Minor),
}

impl Microversion {
    /// The one that our calls of a path's service use. The previous release must offer it, too.
    pub(crate) fn of_path(path: &str) -> Option<Microversion> {
        match path.split('/').nth(1)? {
            // From 2.88 on, hypervisors no longer report their load.
            "compute" => Some(Microversion::Compute(87)),
            "volume" => Some(Microversion::Volume(60)),
            _ => None,
        }
    }

    pub(crate) fn minor(self) -> Minor {
        let (Microversion::Compute(minor) | Microversion::Volume(minor)) = self;
        minor
    }
}

impl fmt::Display for Microversion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Microversion::Compute(minor) => write!(f, "compute 2.{minor}"),
            Microversion::Volume(minor) => write!(f, "volume 3.{minor}"),
        }
    }
}

/// A request to the cloud. It displays as its method and path.
#[derive(Clone)]
pub struct Request {
    /// HTTP's method.
    pub method: Method,
    /// With the service's prefix and the query.
    pub path: String,
    /// Without one, a service answers in its oldest.
    pub microversion: Option<Microversion>,
    /// The type of the body.
    pub media_type: &'static str,
    /// Empty if there is none.
    pub body: Bytes,
    /// Tokens and other headers, with names in lower case.
    pub extra_headers: Vec<(&'static str, String)>,
}

impl Request {
    /// Without a body, a token or a microversion.
    pub fn new(method: Method, path: String) -> Request {
        Request {
            method,
            path,
            microversion: None,
            media_type: JSON,
            body: Bytes::new(),
            extra_headers: Vec::new(),
        }
    }

    /// With one more header, unless its value is empty.
    #[must_use]
    pub fn with_header(mut self, name: &'static str, value: &str) -> Request {
        if !value.is_empty() {
            self.extra_headers.push((name, value.to_owned()));
        }
        self
    }

    /// All headers that a transport sends.
    pub fn headers(&self) -> Vec<(&'static str, String)> {
        let mut headers = vec![("accept", JSON.to_owned()), ("content-type", self.media_type.to_owned())];
        headers.extend(self.microversion.map(|version| ("openstack-api-version", version.to_string())));
        headers.extend_from_slice(&self.extra_headers);
        headers
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method.name(), self.path)
    }
}

/// Carries requests to the cloud.
pub trait Transport {
    /// The cloud's `HOST:PORT`.
    fn address(&self) -> &str;

    /// Sends a request once. Each status is a response; an error means that none came.
    fn send(&self, request: Request) -> LocalFuture<'_, io::Result<Answer>>;
}

impl Transport for http::Client {
    fn address(&self) -> &str {
        self.authority()
    }

    fn send(&self, request: Request) -> LocalFuture<'_, io::Result<Answer>> {
        Box::pin(async move {
            let headers = request.headers();
            let headers = Vec::from_iter(headers.iter().map(|(name, value)| (*name, value.as_str())));
            self.request(request.method.name(), &request.path, &headers, request.body).await
        })
    }
}

/// The transport to a cloud at `HOST:PORT`. With a CA's fingerprint, it speaks TLS and trusts only that CA.
pub fn connect(address: &str, ca: Option<&str>, timeout: Duration) -> anyhow::Result<http::Client> {
    let client =
        http::Client::new(&format!("http://{address}"), timeout).context("the cloud has no address")?;
    match ca {
        Some(ca) => Ok(client.pinned(ca.parse().map_err(anyhow::Error::msg)?)),
        None => Ok(client),
    }
}
