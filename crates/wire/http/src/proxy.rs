//! [`Proxy`]: the HTTP proxy that the environment names for a URL.
//!
//! The variables are those of curl and Go: `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`, in either case.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ipnet::IpNet;
use percent_encoding::percent_decode_str;
use std::fmt;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use url::{Host, Url};

/// Of the response to `CONNECT`.
const HEAD_BYTES_MAX: usize = 16 << 10;

#[derive(Clone, PartialEq, Eq)]
pub struct Proxy {
    /// `HOST:PORT`.
    pub authority: String,
    /// The value of `Proxy-Authorization`.
    pub authorization: Option<String>,
}

impl fmt::Debug for Proxy {
    /// Without its login.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.authority)
    }
}

fn address(url: &Url) -> Option<IpAddr> {
    match url.host()? {
        Host::Ipv4(address) => Some(address.into()),
        Host::Ipv6(address) => Some(address.into()),
        Host::Domain(_) => None,
    }
}

/// Whether an entry of `NO_PROXY` covers a URL. Names are not resolved for that.
fn is_covered(url: &Url, entry: &str) -> bool {
    if let Ok(network) = entry.parse().or_else(|_| entry.parse::<IpAddr>().map(IpNet::from)) {
        return address(url).is_some_and(|address| network.contains(&address));
    }

    let entry = entry.to_ascii_lowercase();
    let port = format!(":{}", url.port_or_known_default().unwrap_or_default());
    let domain = entry.strip_suffix(&port).unwrap_or(&entry).trim_start_matches(['*', '.']);
    let is_below = url.domain().is_some_and(|name| name.ends_with(&format!(".{domain}")));
    entry == "*" || url.host_str() == Some(domain) || (is_below && !domain.is_empty())
}

impl Proxy {
    /// The proxy for a URL, by the variables that `environment` gives. This machine's loopback has none.
    ///
    /// A variable that cannot be used is an error. Ignoring it would send the request around the proxy.
    pub fn for_url(url: &Url, environment: &dyn Fn(&str) -> Option<String>) -> io::Result<Option<Proxy>> {
        let variable = |name: &str| {
            let set = |name: &str| environment(name).filter(|value| !value.trim().is_empty());
            set(name).or_else(|| set(&name.to_ascii_lowercase()))
        };

        let is_local = url.domain() == Some("localhost") || address(url).is_some_and(|ip| ip.is_loopback());
        let exceptions = variable("NO_PROXY").unwrap_or_default();
        if is_local || exceptions.split([',', ' ']).any(|entry| is_covered(url, entry)) {
            return Ok(None);
        }

        let name = if url.scheme() == "https" { "HTTPS_PROXY" } else { "HTTP_PROXY" };
        let Some(value) = variable(name) else { return Ok(None) };
        // The value may hold a password, so the error does not repeat it.
        let refusal = format!("{name} is not of the form http://[USER:PASSWORD@]HOST:PORT");
        Proxy::parse(value.trim()).map(Some).ok_or_else(|| io::Error::new(ErrorKind::InvalidInput, refusal))
    }

    fn parse(text: &str) -> Option<Proxy> {
        let text = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
        let url = Url::parse(&text).ok().filter(|url| url.scheme() == "http")?;
        if url.path() != "/" || url.query().is_some() || url.fragment().is_some() {
            return None;
        }

        let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
        let login = STANDARD.encode(Vec::from_iter(percent_decode_str(&login)));
        Some(Proxy {
            authority: format!("{}:{}", url.host_str()?, url.port_or_known_default()?),
            authorization: (!url.username().is_empty()).then(|| format!("Basic {login}")),
        })
    }

    /// The error for a status by which the proxy refuses. Only one of its own failures may pass by itself.
    pub(crate) fn refusal(&self, status: u16) -> io::Error {
        let (kind, advice) = match status {
            401 | 407 => (ErrorKind::PermissionDenied, ": it wants a user and password that it knows"),
            408 | 429 | 500.. => (ErrorKind::Other, ""),
            _ => (ErrorKind::PermissionDenied, ""),
        };
        io::Error::new(kind, format!("the proxy {} answers {status}{advice}", self.authority))
    }

    /// Turns a connection to the proxy into one to `HOST:PORT`.
    pub(crate) async fn tunnel(&self, tcp: &mut TcpStream, target: &str) -> io::Result<()> {
        let login = self.authorization.as_ref().map(|login| format!("Proxy-Authorization: {login}\r\n"));
        let request =
            format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{}\r\n", login.unwrap_or_default());
        tcp.write_all(request.as_bytes()).await?;

        // A TLS server waits for its client, so nothing of the tunnel can be read with the head.
        let mut head = Vec::with_capacity(1024);
        while !head.windows(4).any(|bytes| bytes == b"\r\n\r\n") {
            if head.len() > HEAD_BYTES_MAX || tcp.read_buf(&mut head).await? == 0 {
                return Err(io::Error::other(format!("the proxy {} gives no answer", self.authority)));
            }
        }

        let head = String::from_utf8_lossy(&head);
        let status = head.strip_prefix("HTTP/").and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
        match status {
            Some(200..300) => Ok(()),
            Some(status) => Err(self.refusal(status)),
            None => {
                Err(io::Error::new(ErrorKind::InvalidData, format!("{} is no HTTP proxy", self.authority)))
            }
        }
    }
}
