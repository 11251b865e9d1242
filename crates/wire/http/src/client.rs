//! [`Client`]: asks one server. A plain request has a connection of its own, unless the client is
//! told to keep them. Connections with TLS are used again.

use crate::proxy::Proxy;
use crate::stream::{Body, Out, Reply, Source, Unread};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use http_core::Answer;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{HOST, PROXY_AUTHORIZATION};
use hyper_util::rt::TokioIo;
use rustix::net::sockopt;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tls::{Connector, Stream};
use tls_core::Pins;
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::mpsc;
use tokio::time::timeout;
use url::{Position, Url};

/// Bytes of an answer: all servers of a large host fit, with their user data.
const BODY_MAX: usize = 64 << 20;
/// An idle connection is used again within this time, long before the server closes it.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// The wait for one address of a server, however long a request may take.
const CONNECT_MAX: Duration = Duration::from_secs(30);
/// For [`Client::detecting_dead_peers`]: the time between two probes of the kernel, and the longest silence.
const KEEPALIVE: Duration = Duration::from_secs(1);
const SILENCE_MAX: Duration = Duration::from_secs(3);

type Request = hyper::Request<Full<Bytes>>;
type Sender = http1::SendRequest<Full<Bytes>>;

/// Connections between two requests, and since when. They close when they are dropped.
#[derive(Debug, Default)]
struct Pool(Mutex<Vec<(Sender, Instant)>>);

impl Pool {
    fn idle(&self) -> MutexGuard<'_, Vec<(Sender, Instant)>> {
        let mut idle = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        idle.retain(|(sender, since)| !sender.is_closed() && since.elapsed() < IDLE_MAX);
        idle
    }
}

#[derive(Clone, Debug)]
pub struct Client {
    authority: String,
    /// For the header `Host`.
    host: String,
    /// Stands before each request's path.
    base: String,
    timeout: Duration,
    tls: Option<Arc<Connector>>,
    /// Only a client for another's server has one.
    proxy: Option<Proxy>,
    /// Clones share it.
    pool: Option<Arc<Pool>>,
    detects_dead_peers: bool,
    body_max: usize,
}

impl Client {
    /// A client for `http://HOST:PORT[/PATH]`; `None` for other forms. A request ends after `timeout`.
    pub fn new(url: &str, timeout: Duration) -> Option<Client> {
        let rest = url.strip_prefix("http://")?.trim_end_matches('/');
        let (authority, base) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        authority.rsplit_once(':')?.1.parse::<u16>().ok()?;

        let authority = authority.to_owned();
        let base = base.to_owned();
        let host = authority.clone();
        Some(Client {
            authority,
            host,
            base,
            timeout,
            tls: None,
            proxy: None,
            pool: None,
            detects_dead_peers: false,
            body_max: BODY_MAX,
        })
    }

    /// A client for the server of another's URL, whose path does not count. With `https` it trusts the CAs in
    /// a PEM text, or else this machine's. It uses its connections again, and the environment's [`Proxy`].
    pub fn foreign(url: &Url, cas: Option<&str>, timeout: Duration) -> io::Result<Client> {
        let (name, port) = url.host_str().zip(url.port_or_known_default()).ok_or(ErrorKind::InvalidInput)?;
        let secure = || {
            let cas = cas.map_or_else(tls::system_cas, |cas| Ok(cas.to_owned()))?;
            Connector::foreign(name.trim_matches(['[', ']']), &cas).map(Arc::new)
        };
        Ok(Client {
            authority: format!("{name}:{port}"),
            host: url[Position::BeforeHost..Position::AfterPort].to_owned(),
            base: String::new(),
            timeout,
            tls: (url.scheme() == "https").then(secure).transpose()?,
            proxy: Proxy::for_url(url, &|name| std::env::var(name).ok())?,
            pool: Some(Arc::default()),
            detects_dead_peers: false,
            body_max: BODY_MAX,
        })
    }

    /// A request fails within seconds when the server's machine falls silent, also one that waits for news.
    #[must_use]
    pub fn detecting_dead_peers(self) -> Client {
        Client { detects_dead_peers: true, ..self }
    }

    /// It takes answers of up to so many bytes.
    #[must_use]
    pub fn with_body_max(self, body_max: usize) -> Client {
        Client { body_max, ..self }
    }

    async fn connect(&self, authority: &str) -> io::Result<TcpStream> {
        let limit = if self.detects_dead_peers { SILENCE_MAX } else { self.timeout.min(CONNECT_MAX) };
        let mut tcp = Err(ErrorKind::AddrNotAvailable.into());
        for address in timeout(self.timeout, lookup_host(authority)).await?? {
            tcp = timeout(limit, TcpStream::connect(address)).await.unwrap_or_else(|late| Err(late.into()));
            if tcp.is_ok() {
                break;
            }
        }

        let tcp = tcp?;
        tcp.set_nodelay(true)?;
        if self.detects_dead_peers {
            sockopt::set_socket_keepalive(&tcp, true)?;
            sockopt::set_tcp_keepidle(&tcp, KEEPALIVE)?;
            sockopt::set_tcp_keepintvl(&tcp, KEEPALIVE)?;
            sockopt::set_tcp_user_timeout(&tcp, SILENCE_MAX.as_millis() as u32)?;
        }

        Ok(tcp)
    }

    /// A client for the same URL that speaks only TLS, and only to a server of this CA.
    pub fn pinned(&self, ca: Pins) -> Client {
        Client { tls: Some(Arc::new(Connector::new(ca))), ..self.keeping_connections() }
    }

    /// A client for the same URL that uses its connections again. It shares none with this one.
    pub fn keeping_connections(&self) -> Client {
        Client { pool: Some(Arc::default()), ..self.clone() }
    }

    /// `HOST:PORT`.
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// The address by which this machine reaches the server.
    pub async fn own_address(&self) -> io::Result<IpAddr> {
        Ok(self.connect(&self.authority).await?.local_addr()?.ip())
    }

    /// The proxy that reads the requests. With TLS a proxy only carries a tunnel.
    fn forwarding_proxy(&self) -> Option<&Proxy> {
        self.proxy.as_ref().filter(|_| self.tls.is_none())
    }

    fn head(&self, method: &str, path: &str, headers: &[(&str, &str)]) -> hyper::http::request::Builder {
        let proxy = self.forwarding_proxy();
        let origin = proxy.map(|_| format!("http://{}", self.host)).unwrap_or_default();
        let target = format!("{origin}{}{path}", self.base);

        let mut head = hyper::Request::builder().method(method).uri(target).header(HOST, &self.host);
        if let Some(login) = proxy.and_then(|proxy| proxy.authorization.as_ref()) {
            head = head.header(PROXY_AUTHORIZATION, login);
        }
        headers.iter().fold(head, |head, (name, value)| head.header(*name, *value))
    }

    /// Sends one request. Each status is an answer; an error means that none came.
    pub async fn request(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> io::Result<Answer> {
        let head = self.head(method, path, headers);
        let request = head.body(Full::new(body)).map_err(|e| io::Error::new(ErrorKind::InvalidInput, e))?;
        timeout(self.timeout, self.exchange(request)).await?
    }

    /// Sends a request whose body and answer may be files, on a connection of its own. An error's body is
    /// read whole. A file to send needs a length, since its part could be taken for the whole.
    pub async fn relay(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        file: Option<&mut Body>,
    ) -> io::Result<Reply> {
        let (to, pieces) = mpsc::channel(1);
        let length = file.as_ref().map_or(Some(0), |file| file.length()).ok_or(ErrorKind::InvalidInput)?;
        let head = self.head(method, path, headers);
        let request = head.body(Out::File(Source { length, pieces })).map_err(io::Error::other)?;
        let stream = timeout(self.timeout, self.open()).await??;
        let (mut sender, connection) =
            http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        tokio::spawn(connection);

        let upload = async {
            if let Some(file) = file {
                file.forward(to).await;
            }
            tokio::time::sleep(self.timeout).await;
        };

        let (head, body) = tokio::select! {
            response = sender.send_request(request) => response.map_err(io::Error::other)?.into_parts(),
            () = upload => return Err(ErrorKind::TimedOut.into()),
        };
        let mut body = Body::new(body, self.timeout, Unread::default());
        let is_chunked = head.headers.get("transfer-encoding").is_some_and(|coding| coding == "chunked");
        let length = body.length().or(is_chunked.then_some(Source::UNKNOWN_LENGTH));
        let Some(length) = length.filter(|_| head.status.is_success()) else {
            let whole = timeout(self.timeout, body.whole(BODY_MAX)).await?;
            return Ok(answer(&head, whole.map_err(io::Error::other)?).into());
        };

        let (to, pieces) = mpsc::channel(1);
        tokio::spawn(async move { body.forward(to).await });
        Ok(Reply { answer: answer(&head, Bytes::new()), file: Some(Source { length, pieces }) })
    }

    async fn connect_through(&self, proxy: &Proxy) -> io::Result<TcpStream> {
        let named = |e: io::Error| io::Error::new(e.kind(), format!("the proxy {}: {e}", proxy.authority));
        let mut tcp = self.connect(&proxy.authority).await.map_err(named)?;
        if self.tls.is_some() {
            proxy.tunnel(&mut tcp, &self.authority).await?;
        }
        Ok(tcp)
    }

    async fn open(&self) -> io::Result<Box<dyn Stream>> {
        let tcp = match &self.proxy {
            Some(proxy) => self.connect_through(proxy).await?,
            None => self.connect(&self.authority).await?,
        };
        match &self.tls {
            Some(tls) => tls.connect(tcp).await,
            None => Ok(Box::new(tcp)),
        }
    }

    /// Sends on an idle connection, or on a new one.
    async fn send(&self, mut request: Request) -> io::Result<(Sender, hyper::Response<Incoming>)> {
        while let Some((mut sender, _)) = self.pool.as_ref().and_then(|pool| pool.idle().pop()) {
            drop(sender.ready().await);
            // A connection that the server has closed gives the request back unsent.
            match sender.try_send_request(request).await {
                Ok(response) => return Ok((sender, response)),
                Err(mut e) => request = e.take_message().ok_or_else(|| io::Error::other(e.into_error()))?,
            }
        }

        let (mut sender, connection) =
            http1::handshake(TokioIo::new(self.open().await?)).await.map_err(io::Error::other)?;

        // It ends with the sender, or with a request that is given up. The answer tells how.
        tokio::spawn(connection);
        let response = sender.send_request(request).await.map_err(io::Error::other)?;
        Ok((sender, response))
    }

    async fn exchange(&self, request: Request) -> io::Result<Answer> {
        let (sender, response) = self.send(request).await?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, self.body_max).collect().await.map_err(io::Error::other)?.to_bytes();
        let status = head.status.as_u16();
        if let Some(proxy) = self.forwarding_proxy().filter(|_| status == 407) {
            return Err(proxy.refusal(status));
        }

        if let Some(pool) = self.pool.as_ref().filter(|_| status < 400) {
            pool.idle().push((sender, Instant::now()));
        }

        Ok(answer(&head, body))
    }
}

fn answer(head: &hyper::http::response::Parts, body: Bytes) -> Answer {
    let headers = head.headers.iter().filter_map(|(n, v)| Some((n.to_string(), v.to_str().ok()?.to_owned())));
    Answer { status: head.status.as_u16(), headers: headers.collect(), body }
}
