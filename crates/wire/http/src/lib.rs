//! An HTTP server for APIs: it makes values ([`Request`]) of bytes, and bytes of an [`Answer`].
//!
//! Files have too many bytes to be values; their requests and answers are streams ([`Body`], [`Source`]).
//!
//! Ring 3, on hyper. Everything that a client can make it hold has a bound: connections, heads, bodies, and
//! the time that each of them takes. Not here, on purpose: paths, rights, and the form of a service's errors
//! (`http-core`). TLS is in `tls`.

mod client;
pub mod download;
mod linger;
mod stream;

pub use client::Client;
pub use linger::DiscardLimit;
pub use stream::{Body, Reply, Source};

use http_body_util::{BodyExt, Limited};
use http_core::{Answer, CLIENT_HEADER, Fault, Form, KEPT_HEADERS, Method, Request};
use hyper::body::{Body as _, Incoming};
use hyper::header::{CONNECTION, HOST, HeaderName, HeaderValue};
use hyper::service::service_fn;
use hyper::{Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use linger::KeepOpen;
use runtime::System;
use socket2::{SockFilter, SockRef};
use std::convert::Infallible;
use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use stream::{Out, Unread};
use tls::{Acceptor, PLAIN_REFUSED};
use tls_core::OFFER_HEADER;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

/// After a connection could not be accepted: the process has too many files open, mostly.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Longest head of a request. A token has some 250 bytes.
const HEAD_BYTES_MAX: usize = 64 << 10;

/// A draining server keeps an idle connection for so long. A busy client sends its next request meanwhile,
/// and is told to reconnect, so that request does not cross the connection's end.
const DRAIN_GRACE: Duration = Duration::from_millis(250);
/// Between two checks of a draining server. It outlasts a TCP handshake that is under way in a LAN.
const DRAIN_POLL: Duration = Duration::from_millis(20);
/// A classic BPF program that drops TCP segments with SYN.
const DROP_SYN: [SockFilter; 4] = [
    SockFilter::new(0x30, 0, 0, 13),       // ldb [13]: the flags
    SockFilter::new(0x45, 0, 1, 0x02),     // jset SYN
    SockFilter::new(0x06, 0, 0, 0),        // ret: drop
    SockFilter::new(0x06, 0, 0, u32::MAX), // ret: keep
];

/// Bounds of a server.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Connections at a time; more wait to be accepted.
    pub connections: usize,
    /// Connections of hosts' agents at a time. They wait for long, so they do not count among the others.
    pub agent_connections: usize,
    /// True for a request that only an agent may make. Its connection is closed if it is refused.
    pub is_agents: fn(&Request) -> bool,
    /// Words the refusal of a request that passes a limit.
    pub refusal: fn(&Request, &Fault) -> Answer,
    /// The headers that a request for this path keeps besides [`KEPT_HEADERS`].
    pub more_headers: fn(&str) -> &'static [&'static str],
    /// Bytes of a body.
    pub body_bytes: usize,
    /// From the end of one request to the end of the next one's head. Clients keep connections open between
    /// requests, so it is long.
    pub head_time: Duration,
    /// For a body; for each piece of a file.
    pub body_time: Duration,
    /// For an answer. One to a file comes when it comes.
    pub answer_time: Duration,
    /// What is still read of a request that was answered before its end, so that the response arrives.
    pub linger: DiscardLimit,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            connections: 4096,
            agent_connections: 32_768,
            is_agents: |_| false,
            more_headers: |_| &[],
            refusal: |request, fault| Form::Identity.answer(fault, request, ""),
            // As much as stock's services take (`oslo_middleware`).
            body_bytes: 114_688,
            head_time: Duration::from_secs(75),
            body_time: Duration::from_secs(30),
            answer_time: Duration::from_secs(60),
            linger: DiscardLimit { bytes: 64 << 20, time: Duration::from_secs(10) },
        }
    }
}

/// Answers requests; on the thread that the server runs on.
pub type Handler = Rc<dyn Fn(Request, Option<Body>) -> Pin<Box<dyn Future<Output = Reply>>>>;

/// True for requests whose body is a file: the handler gets it piece by piece, and [`Request::body`] is
/// empty.
pub type IsFile = fn(&Request) -> bool;

/// A listener and its connections. They end with it.
pub struct Server {
    listener: Rc<TcpListener>,
    place: Rc<Place>,
    task: AbortHandle,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// All that a connection needs to know.
struct Place {
    limits: Limits,
    port_of: &'static str,
    addr: SocketAddr,
    is_file: IsFile,
    handler: Handler,
    tls: Acceptor,
    clients: Arc<Semaphore>,
    agents: Arc<Semaphore>,
    is_draining: watch::Sender<bool>,
}

/// A connection's place under one of the two limits. A TLS thread holds it, too.
struct Permit(Mutex<OwnedSemaphorePermit>);

impl Permit {
    /// Trades it for one of `other`, if that has room.
    fn move_to(&self, other: &Arc<Semaphore>) {
        let mut held = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !Arc::ptr_eq(held.semaphore(), other)
            && let Ok(permit) = other.clone().try_acquire_owned()
        {
            *held = permit;
        }
    }
}

impl Server {
    /// Listens; inside a `LocalSet`. `port_of` is the service whose own port this is ([`Request::port_of`]).
    pub async fn listen(
        at: SocketAddr,
        port_of: &'static str,
        limits: Limits,
        is_file: IsFile,
        handler: Handler,
        tls: &Acceptor,
    ) -> std::io::Result<Server> {
        Server::serve(TcpListener::bind(at).await?, port_of, limits, is_file, handler, tls)
    }
    /// The same, with a listener that exists.
    pub fn serve(
        listener: TcpListener,
        port_of: &'static str,
        limits: Limits,
        is_file: IsFile,
        handler: Handler,
        tls: &Acceptor,
    ) -> std::io::Result<Server> {
        // As long a queue as the kernel allows: all agents of a cloud may connect at once.
        SockRef::from(&listener).listen(i32::MAX)?;
        let (addr, tls, is_draining) = (listener.local_addr()?, tls.clone(), watch::Sender::new(false));
        let [clients, agents] =
            [limits.connections, limits.agent_connections].map(Semaphore::new).map(Arc::new);
        let place =
            Rc::new(Place { limits, port_of, addr, is_file, handler, tls, clients, agents, is_draining });
        let listener = Rc::new(listener);
        let task = tokio::task::spawn_local(accept(listener.clone(), place.clone())).abort_handle();
        Ok(Server { listener, place, task })
    }
    /// Where it listens.
    pub fn addr(&self) -> SocketAddr {
        self.place.addr
    }
    /// Answers the requests of connected clients, and closes their connections. Agents are not waited for.
    ///
    /// New connections are ignored, not refused. So their clients keep trying, and reach whoever has the
    /// address next.
    pub async fn drain(&self) {
        if let Err(e) = SockRef::from(&*self.listener).attach_filter(&DROP_SYN) {
            tracing::warn!("{} takes new connections until it stops: {e}", self.place.addr);
        }
        self.place.is_draining.send_replace(true);
        // The acceptor holds one permit while it waits.
        let is_idle = || self.place.clients.available_permits() + 1 >= self.place.limits.connections;
        loop {
            let was_idle = is_idle();
            sleep(DRAIN_POLL).await;
            if was_idle && is_idle() {
                return;
            }
        }
    }
}

async fn accept(listener: Rc<TcpListener>, place: Rc<Place>) {
    // (Dropped with this task, and the connections with it.)
    let mut connections = JoinSet::new();
    loop {
        let Ok(permit) = place.clients.clone().acquire_owned().await else { return };
        while connections.try_join_next().is_some() {}
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(e) => {
                tracing::warn!("no connection accepted at {}: {e}", place.addr);
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let _ = stream.set_nodelay(true);
        // (A client that does not read its answers loses its permit.)
        let _ = rustix::net::sockopt::set_tcp_user_timeout(&stream, UNREAD_MS);
        connections.spawn_local(connection(place.clone(), stream, Arc::new(Permit(Mutex::new(permit)))));
    }
}

async fn connection(place: Rc<Place>, tcp: TcpStream, permit: Arc<Permit>) {
    let head_time = place.limits.head_time;
    let Ok(client) = tcp.peer_addr().map(|peer| peer.ip().to_canonical()) else { return };
    let Ok(Ok(mut accepted)) = timeout(head_time, place.tls.accept(tcp, permit.clone())).await else {
        return;
    };
    let (place, permit, is_tls) = (&*place, &*permit, accepted.is_tls);
    let (has_request, unread) = (&watch::Sender::new(false), &Unread::default());
    let service = service_fn(|r: hyper::Request<Incoming>| async move {
        has_request.send_replace(true);
        unread.set(!r.body().is_end_stream());
        let mut response = match is_tls || !place.tls.refuses_plain() {
            true => serve(place, permit, client, is_tls, unread, r).await,
            false => refuse_plain(),
        };
        if !is_tls && let Some(Ok(ca)) = place.tls.ca().map(|ca| HeaderValue::try_from(ca.to_string())) {
            response.headers_mut().insert(OFFER_HEADER, ca);
        }
        let is_last = unread.get() || *place.is_draining.borrow();
        Ok::<_, Infallible>(if is_last { last(response) } else { response })
    });
    let mut http = hyper::server::conn::http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(head_time).max_buf_size(HEAD_BYTES_MAX);
    // A new connection's first request is on its way.
    let may_close = async {
        drop(place.is_draining.subscribe().wait_for(|is| *is).await);
        drop(has_request.subscribe().wait_for(|has| *has).await);
        sleep(DRAIN_GRACE).await;
    };
    let end = {
        let mut serving = pin!(http.serve_connection(TokioIo::new(KeepOpen(&mut *accepted.stream)), service));
        tokio::select! {
            end = &mut serving => end,
            () = may_close => {
                serving.as_mut().graceful_shutdown();
                serving.await
            }
        }
    };
    if let Err(e) = &end {
        tracing::debug!("a connection ended: {e}");
    }
    // Hyper itself answers a head that is too large or malformed.
    if unread.get() || end.is_err_and(|e| e.is_parse()) {
        linger::close(accepted, place.limits.linger).await;
    }
}

/// Not a redirect: the client would follow it, and nobody would notice that its token was sent in the clear.
fn refuse_plain() -> Response<Out> {
    last(response(refuse(&Fault::bad_request(PLAIN_REFUSED)), ""))
}

/// Closes the connection after this response.
fn last(mut response: Response<Out>) -> Response<Out> {
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

async fn serve(
    place: &Place,
    permit: &Permit,
    client: IpAddr,
    is_tls: bool,
    unread: &Unread,
    r: hyper::Request<Incoming>,
) -> Response<Out> {
    let began = Instant::now();
    let (method, path) = (r.method().clone(), r.uri().path().to_owned());
    let (mut id, mut is_agents) = (String::new(), false);
    let reply = match request(place, is_tls, unread, r).await {
        Ok((mut request, file)) => {
            request.headers.push((CLIENT_HEADER.to_owned(), client.to_string()));
            is_agents = (place.limits.is_agents)(&request);
            if is_agents {
                permit.move_to(&place.agents);
            }
            id.clone_from(&request.id);
            let global = request.header("x-openstack-request-id").unwrap_or("-").to_owned();
            let has_file = file.is_some();
            let reply = (place.handler)(request, file);
            let reply = match has_file {
                true => reply.await,
                false => timeout(place.limits.answer_time, reply).await.unwrap_or_else(|_| {
                    refuse(&Fault::busy("The cloud is busy, or has no majority. Ask again later."))
                }),
            };
            let us = began.elapsed().as_micros();
            tracing::debug!("{id} ({global}) {method} {path}: {} after {us} us", reply.answer.status);
            reply
        }
        Err(answer) => answer.into(),
    };
    let is_refused = is_agents && reply.answer.status >= 400;
    if is_refused { last(response(reply, &id)) } else { response(reply, &id) }
}

/// An answer that no service gave.
fn refuse(fault: &Fault) -> Reply {
    Form::Identity.answer(fault, &Request::new(Method::Get, "/"), "").into()
}

fn response(Reply { answer, file }: Reply, id: &str) -> Response<Out> {
    let value = Some(answer.body).filter(|b| !b.is_empty());
    let mut response = Response::new(file.map_or(Out::Value(value), Out::File));
    *response.status_mut() = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let id = (!id.is_empty()).then(|| ("x-openstack-request-id".to_owned(), id.to_owned()));
    for (name, value) in answer.headers.into_iter().chain(id) {
        if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), HeaderValue::try_from(value)) {
            response.headers_mut().append(name, value);
        }
    }
    response
}

/// Longest name of a host, with its port.
const HOST_BYTES_MAX: usize = 261;
/// Answers may lie in the socket for so long.
const UNREAD_MS: u32 = 60_000;

/// The host as the client named it, for links. A name with other characters than hosts have is not repeated.
fn host(place: &Place, is_tls: bool, r: &hyper::Request<Incoming>) -> String {
    let is_host = |h: &&str| {
        !h.is_empty()
            && h.len() <= HOST_BYTES_MAX
            && h.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b':' | b'[' | b']'))
    };
    // (A proxy in front may speak TLS. Links without it would send tokens over the wire in the clear.)
    let is_secure = is_tls || r.headers().get("x-forwarded-proto").is_some_and(|p| p == "https");
    let scheme = if is_secure { "https" } else { "http" };
    match r.headers().get(HOST).and_then(|h| h.to_str().ok()).filter(is_host) {
        Some(host) => format!("{scheme}://{host}"),
        None => format!("{}://{}", if is_tls { "https" } else { "http" }, place.addr),
    }
}

async fn request(
    place: &Place,
    is_tls: bool,
    unread: &Unread,
    r: hyper::Request<Incoming>,
) -> Result<(Request, Option<Body>), Answer> {
    let Some(method) = Method::parse(r.method().as_str()) else {
        return Err(refuse(&Fault::new(405, "The method is not allowed for the requested URL.")).answer);
    };
    let header = |name: &&str| {
        let value = r.headers().get(*name)?;
        // A condition must reach the service whole, also in several lines or with bytes beyond ASCII.
        if name.starts_with("if-") {
            let lines = r.headers().get_all(*name).iter().map(|v| String::from_utf8_lossy(v.as_bytes()));
            return Some(((*name).to_owned(), lines.collect::<Vec<_>>().join(", ")));
        }
        // Other programs on this host may have set cookies with any bytes.
        if *name == "cookie" {
            return Some(((*name).to_owned(), String::from_utf8_lossy(value.as_bytes()).into_owned()));
        }
        Some(((*name).to_owned(), value.to_str().ok()?.to_owned()))
    };
    let headers =
        KEPT_HEADERS.iter().chain((place.limits.more_headers)(r.uri().path())).filter_map(header).collect();
    let mut random = [0; 48];
    System::random(&mut random);
    let (id, dice) = random.split_at(16);
    let request = Request {
        id: format!("req-{}", uuid(id)),
        dice: dice.try_into().unwrap_or_default(),
        headers,
        host: host(place, is_tls, &r),
        port_of: place.port_of.to_owned(),
        query: r.uri().query().unwrap_or_default().to_owned(),
        ..Request::new(method, r.uri().path())
    };
    if (place.is_file)(&request) {
        let body = Body::new(r.into_body(), place.limits.body_time, unread.clone());
        return Ok((request, Some(body)));
    }
    let body = Limited::new(r.into_body(), place.limits.body_bytes).collect();
    let fault = match timeout(place.limits.body_time, body).await {
        Ok(Ok(body)) => {
            unread.set(false);
            return Ok((Request { body: body.to_bytes(), ..request }, None));
        }
        Ok(Err(e)) if e.is::<http_body_util::LengthLimitError>() => {
            Fault::new(413, format!("Request is too large. Larger than {} bytes.", place.limits.body_bytes))
        }
        Ok(Err(_)) => Fault::bad_request("The request's body is not whole."),
        Err(_) => Fault::new(408, "The request's body did not come in time."),
    };
    Err((place.limits.refusal)(&request, &fault).with("x-openstack-request-id", request.id))
}

/// A random UUID of these 16 bytes.
fn uuid(random: &[u8]) -> String {
    let mut hex: String = random.iter().map(|b| format!("{b:02x}")).collect();
    hex.replace_range(12..13, "4");
    hex.replace_range(16..17, "8");
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}
