//! The servers of the cloud's APIs and of the web page: they make values ([`Request`]) of bytes.

use crate::linger::DiscardLimit;
use crate::server::{Bounds, Peer, Responder, Server};
use crate::stream::{Body, Reply};
use http_core::{Answer, CLIENT_HEADER, Fault, Form, KEPT_HEADERS, Method, Request};
use hyper::header::HOST;
use hyper::http::request::Parts;
use runtime::System;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tls::{Acceptor, PLAIN_REFUSED};
use tokio::net::TcpListener;
use tokio::time::timeout;
use types::Fsid;

/// Longest head of a request. A token has some 250 bytes.
const HEAD_BYTES_MAX: usize = 64 << 10;
/// Longest name of a host, with its port.
const HOST_BYTES_MAX: usize = 261;
const REQUEST_ID: &str = "x-openstack-request-id";

/// Bounds of an API's server.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Connections at a time. A further one replaces an idle one, or waits to be accepted.
    pub connections: usize,
    /// Connections of hosts' agents at a time. They wait for long, so they do not count among the others.
    pub agent_connections: usize,
    /// True for a request that only an agent may make. Its connection is closed if it is refused.
    pub is_agents: fn(&Request) -> bool,
    /// Words the refusal of a request that passes a limit.
    pub refusal: fn(&Request, &Fault) -> Answer,
    /// The headers that a request for this path keeps besides [`KEPT_HEADERS`].
    pub more_headers: fn(&str) -> &'static [&'static str],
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

struct Api {
    limits: Limits,
    port_of: &'static str,
    is_file: IsFile,
    handler: Handler,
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
        let Limits { connections, agent_connections, head_time, body_time, linger, .. } = limits;
        let bounds = Bounds {
            connections,
            parked_connections: agent_connections,
            buffer_bytes: HEAD_BYTES_MAX,
            headers: None,
            head_time,
            body_time,
            linger,
            plain_refusal: || refuse(&Fault::bad_request(PLAIN_REFUSED)).answer,
        };

        let api = Rc::new(Api { limits, port_of, is_file, handler });
        let responder: Responder =
            Rc::new(move |head, body, peer| Box::pin(serve(api.clone(), head, body, peer)));
        Server::start(listener, bounds, responder, tls)
    }
}

async fn serve(api: Rc<Api>, head: Parts, body: Body, peer: Peer) -> Reply {
    let began = Instant::now();
    let (mut request, file) = match request(&api, &peer, &head, body).await {
        Ok(both) => both,
        Err(answer) => return answer.into(),
    };
    request.headers.push((CLIENT_HEADER.to_owned(), peer.client.to_string()));

    let is_agents = (api.limits.is_agents)(&request);
    if is_agents {
        peer.park();
    }

    let id = request.id.clone();
    let global = request.header(REQUEST_ID).unwrap_or("-").to_owned();
    let has_file = file.is_some();
    let reply = (api.handler)(request, file);
    let mut reply = match has_file {
        true => reply.await,
        false => timeout(api.limits.answer_time, reply).await.unwrap_or_else(|_| {
            refuse(&Fault::busy("The cloud is busy, or has no majority. Ask again later."))
        }),
    };

    let us = began.elapsed().as_micros();
    let status = reply.answer.status;
    tracing::debug!("{id} ({global}) {} {}: {status} after {us} us", head.method, head.uri.path());
    reply.answer.headers.push((REQUEST_ID.to_owned(), id));
    if is_agents && status >= 400 {
        reply.answer.headers.push(("connection".to_owned(), "close".to_owned()));
    }

    reply
}

/// An answer that no service gave.
fn refuse(fault: &Fault) -> Reply {
    Form::Identity.answer(fault, &Request::new(Method::Get, "/"), "").into()
}

/// The host as the client named it, for links. A name with other characters than hosts have is not repeated.
fn host(&Peer { is_tls, server, .. }: &Peer, r: &Parts) -> String {
    let is_host = |h: &&str| {
        !h.is_empty()
            && h.len() <= HOST_BYTES_MAX
            && h.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b':' | b'[' | b']'))
    };

    // (A proxy in front may speak TLS. Links without it would send tokens over the wire in the clear.)
    let is_secure = is_tls || r.headers.get("x-forwarded-proto").is_some_and(|p| p == "https");
    let scheme = if is_secure { "https" } else { "http" };
    match r.headers.get(HOST).and_then(|h| h.to_str().ok()).filter(is_host) {
        Some(host) => format!("{scheme}://{host}"),
        None => format!("{}://{server}", if is_tls { "https" } else { "http" }),
    }
}

async fn request(api: &Api, peer: &Peer, r: &Parts, body: Body) -> Result<(Request, Option<Body>), Answer> {
    let Some(method) = Method::parse(r.method.as_str()) else {
        return Err(refuse(&Fault::new(405, "The method is not allowed for the requested URL.")).answer);
    };

    let header = |name: &&str| {
        let value = r.headers.get(*name)?;

        // A condition must reach the service whole, also in several lines or with bytes beyond ASCII.
        if name.starts_with("if-") {
            let lines = r.headers.get_all(*name).iter().map(|v| String::from_utf8_lossy(v.as_bytes()));
            return Some(((*name).to_owned(), lines.collect::<Vec<_>>().join(", ")));
        }

        // Other programs on this host may have set cookies with any bytes.
        if *name == "cookie" {
            return Some(((*name).to_owned(), String::from_utf8_lossy(value.as_bytes()).into_owned()));
        }

        Some(((*name).to_owned(), value.to_str().ok()?.to_owned()))
    };

    let headers =
        KEPT_HEADERS.iter().chain((api.limits.more_headers)(r.uri.path())).filter_map(header).collect();
    let mut random = [0; 48];
    System::random(&mut random);

    let (id, random_bytes) = random.split_at(16);
    let request = Request {
        id: format!("req-{}", Fsid::from_random(id.try_into().unwrap_or_default())),
        random: random_bytes.try_into().unwrap_or_default(),
        headers,
        host: host(peer, r),
        port_of: api.port_of.to_owned(),
        query: r.uri.query().unwrap_or_default().to_owned(),
        ..Request::new(method, r.uri.path())
    };

    if (api.is_file)(&request) {
        return Ok((request, Some(body)));
    }

    let whole = timeout(api.limits.body_time, body.whole(api.limits.body_bytes));
    let fault = match peer.while_idle(whole).await {
        Ok(Ok(body)) => return Ok((Request { body, ..request }, None)),
        Ok(Err(e)) if e.is::<http_body_util::LengthLimitError>() => {
            Fault::new(413, format!("Request is too large. Larger than {} bytes.", api.limits.body_bytes))
        }
        Ok(Err(_)) => Fault::bad_request("The request's body is not whole."),
        Err(_) => Fault::new(408, "The request's body did not come in time."),
    };
    Err((api.limits.refusal)(&request, &fault).with(REQUEST_ID, request.id))
}
