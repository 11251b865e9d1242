//! [`Client`]: asks one server of ours. Each request has a connection of its own.

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use http_core::Answer;
use hyper::client::conn::http1;
use hyper::header::HOST;
use hyper_util::rt::TokioIo;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Bytes of an answer: all servers of a large host fit, with their user data.
const BODY_MAX: usize = 64 << 20;

/// See the module's documentation.
#[derive(Clone, Debug)]
pub struct Client {
    authority: String,
    /// Stands before each request's path.
    base: String,
    patience: Duration,
}

impl Client {
    /// A client for `http://HOST:PORT[/PATH]`; `None` for other forms. A request ends after `patience`.
    pub fn new(url: &str, patience: Duration) -> Option<Client> {
        let rest = url.strip_prefix("http://")?.trim_end_matches('/');
        let (authority, base) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        authority.rsplit_once(':')?.1.parse::<u16>().ok()?;
        Some(Client { authority: authority.to_owned(), base: base.to_owned(), patience })
    }

    /// The address by which this machine reaches the server.
    pub async fn own_address(&self) -> io::Result<IpAddr> {
        Ok(timeout(self.patience, TcpStream::connect(&self.authority)).await??.local_addr()?.ip())
    }

    /// Sends one request. Each status is an answer; an error means that none came.
    pub async fn ask(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> io::Result<Answer> {
        let head = hyper::Request::builder().method(method).uri(format!("{}{path}", self.base));
        let head = headers.iter().fold(head.header(HOST, &self.authority), |h, (n, v)| h.header(*n, *v));
        let request = head.body(Full::new(body)).map_err(|e| io::Error::new(ErrorKind::InvalidInput, e))?;
        timeout(self.patience, self.exchange(request)).await?
    }

    async fn exchange(&self, request: hyper::Request<Full<Bytes>>) -> io::Result<Answer> {
        let stream = TcpStream::connect(&self.authority).await?;
        stream.set_nodelay(true)?;
        let (mut sender, connection) =
            http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        let answer = async {
            let (head, body) = sender.send_request(request).await.map_err(io::Error::other)?.into_parts();
            let body = Limited::new(body, BODY_MAX).collect().await.map_err(io::Error::other)?.to_bytes();
            let headers = head.headers.iter();
            let headers = headers.filter_map(|(n, v)| Some((n.to_string(), v.to_str().ok()?.to_owned())));
            Ok(Answer { status: head.status.as_u16(), headers: headers.collect(), body })
        };
        // The answer tells how the connection ended.
        let drive = async {
            drop(connection.await);
            std::future::pending().await
        };
        tokio::select! {
            answer = answer => answer,
            never = drive => never,
        }
    }
}
