//! [`Server`]: a listener and its connections, for any kind of service.

use crate::idle::{self, Activity, ResponseGuard, Tracked};
use crate::linger::{self, DiscardLimit, KeepOpen};
use crate::min_ttl;
use crate::stream::{Body, Out, Reply, Unread};
use http_body_util::BodyExt;
use http_core::Answer;
use hyper::body::{Body as _, Incoming};
use hyper::header::{CONNECTION, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::service::service_fn;
use hyper::{Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use socket2::SockRef;
use std::collections::HashMap;
use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tls::Acceptor;
use tls_core::OFFER_HEADER;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::{AbortHandle, Id, JoinSet};
use tokio::time::{sleep, timeout};

/// After a connection could not be accepted: the process has too many files open, mostly.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Between two searches of a full server for an idle connection.
const EVICTION_POLL: Duration = Duration::from_millis(100);
/// Answers may lie in the socket for so long.
const UNREAD_MS: u32 = 60_000;

/// A draining server keeps an idle connection for so long. A busy client sends its next request meanwhile,
/// and is told to reconnect, so that request does not cross the connection's end.
const DRAIN_GRACE: Duration = Duration::from_millis(250);
/// Between two checks of a draining server. It outlasts a TCP handshake that is under way in a LAN.
const DRAIN_POLL: Duration = Duration::from_millis(20);

/// What a client can make a server hold.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Connections at a time. A further one replaces an idle one, or waits to be accepted.
    pub connections: usize,
    /// Connections that [`Peer::park`] has taken out of that count.
    pub parked_connections: usize,
    /// The longest head of a request, and the largest piece of a body.
    pub buffer_bytes: usize,
    /// The most headers of a request, if that is not hyper's 100.
    pub headers: Option<usize>,
    /// From the end of one request to the end of the next one's head.
    pub head_time: Duration,
    /// For each piece of a body.
    pub body_time: Duration,
    /// What is still read of a request that was answered before its end, so that the response arrives.
    pub linger: DiscardLimit,
    /// The answer to plain HTTP where TLS is required. Not a redirect: the client would follow it, and nobody
    /// would notice that its secrets were sent in the clear.
    pub plain_refusal: fn() -> Answer,
}

/// The connection of a request.
#[derive(Clone)]
pub struct Peer {
    /// The client's address.
    pub client: IpAddr,
    /// The listener's.
    pub server: SocketAddr,
    /// It is encrypted.
    pub is_tls: bool,
    permit: Arc<Permit>,
    parked: Arc<Semaphore>,
    activity: Arc<Activity>,
}

impl Peer {
    /// Counts the connection among those that wait for long, if there is room.
    pub fn park(&self) {
        if self.permit.move_to(&self.parked) {
            self.activity.set_parked();
        }
    }

    /// Awaits the rest of a request that has had no effect yet. The connection counts as idle meanwhile.
    pub(crate) async fn while_idle<T>(&self, rest: impl Future<Output = T>) -> T {
        self.activity.set_idle();
        let output = rest.await;
        self.activity.set_serving();
        output
    }
}

/// Answers requests as they come; on the thread that the server runs on.
pub type Responder = Rc<dyn Fn(Parts, Body, Peer) -> Pin<Box<dyn Future<Output = Reply>>>>;

/// A listener and its connections. They end with it.
pub struct Server {
    listener: Rc<TcpListener>,
    context: Rc<ServerContext>,
    task: AbortHandle,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// All that a connection needs to know.
struct ServerContext {
    limits: Bounds,
    addr: SocketAddr,
    responder: Responder,
    tls: Acceptor,
    clients: Arc<Semaphore>,
    parked: Arc<Semaphore>,
    is_draining: watch::Sender<bool>,
}

/// A connection's permit under one of the two limits. A TLS thread holds it, too.
struct Permit(Mutex<OwnedSemaphorePermit>);

impl Permit {
    /// Trades it for one of `other`, if that has room. True if it is one of `other` now.
    fn move_to(&self, other: &Arc<Semaphore>) -> bool {
        let mut held = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !Arc::ptr_eq(held.semaphore(), other)
            && let Ok(permit) = other.clone().try_acquire_owned()
        {
            *held = permit;
        }

        Arc::ptr_eq(held.semaphore(), other)
    }
}

impl Server {
    /// Serves a listener; inside a `LocalSet`. Several threads may each serve a clone of one.
    pub fn start(
        listener: TcpListener,
        limits: Bounds,
        responder: Responder,
        tls: &Acceptor,
    ) -> std::io::Result<Server> {
        // As long a queue as the kernel allows: all agents of a cloud may connect at once.
        SockRef::from(&listener).listen(i32::MAX)?;

        let addr = listener.local_addr()?;
        let tls = tls.clone();
        let is_draining = watch::Sender::new(false);
        let [clients, parked] =
            [limits.connections, limits.parked_connections].map(Semaphore::new).map(Arc::new);
        let context = Rc::new(ServerContext { limits, addr, responder, tls, clients, parked, is_draining });
        let listener = Rc::new(listener);
        let task = tokio::task::spawn_local(accept(listener.clone(), context.clone())).abort_handle();
        Ok(Server { listener, context, task })
    }

    /// Where it listens.
    pub fn addr(&self) -> SocketAddr {
        self.context.addr
    }

    /// Answers the requests of connected clients, and closes their connections. Parked ones are not awaited.
    ///
    /// New connections are ignored, not refused. So their clients keep trying, and reach whoever has the
    /// address next.
    pub async fn drain(&self) {
        if let Err(e) = min_ttl::ignore_new_connections(&self.listener, self.context.addr) {
            tracing::warn!("{} takes new connections until it stops: {e}", self.context.addr);
        }
        self.context.is_draining.send_replace(true);

        // The acceptor holds one permit while it waits.
        let is_idle = || self.context.clients.available_permits() + 1 >= self.context.limits.connections;
        loop {
            let was_idle = is_idle();
            sleep(DRAIN_POLL).await;
            if was_idle && is_idle() {
                return;
            }
        }
    }
}

/// The next connection, with its permit. A full server closes an idle connection to get one.
async fn admit(
    listener: &TcpListener,
    context: &ServerContext,
    open: &mut HashMap<Id, Tracked>,
) -> std::io::Result<(TcpStream, SocketAddr, OwnedSemaphorePermit)> {
    let mut acquire =
        pin!(async { context.clients.clone().acquire_owned().await.map_err(std::io::Error::other) });

    // Without a connection to close, the new one stays in the kernel's queue for any thread to take.
    let accept_when_full = async {
        while idle::choose_victim(open.values()).is_none() {
            sleep(EVICTION_POLL).await;
        }
        listener.accept().await
    };
    let (stream, client) = tokio::select! {
        biased;
        permit = &mut acquire => {
            let (stream, client) = listener.accept().await?;
            return Ok((stream, client, permit?));
        }
        accepted = accept_when_full => accepted?,
    };

    loop {
        if let Some(victim) = idle::choose_victim(open.values()).and_then(|id| open.remove(&id)) {
            tracing::debug!("{} is full, and closes an idle connection of {}", context.addr, victim.client);
            victim.task.abort();
        }
        if let Ok(permit) = timeout(EVICTION_POLL, &mut acquire).await {
            return Ok((stream, client, permit?));
        }
    }
}

async fn accept(listener: Rc<TcpListener>, context: Rc<ServerContext>) {
    // (Dropped with this task, and the connections with it.)
    let mut tasks = JoinSet::new();
    let mut open = HashMap::new();
    loop {
        while let Some(ended) = tasks.try_join_next_with_id() {
            open.remove(&ended.map_or_else(|error| error.id(), |(id, ())| id));
        }

        let (stream, client, permit) = match admit(&listener, &context, &mut open).await {
            Ok(admitted) => admitted,
            Err(e) => {
                tracing::warn!("no connection accepted at {}: {e}", context.addr);
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let _ = stream.set_nodelay(true);
        let _ = min_ttl::hear_client(&stream, context.addr);
        // (A client that does not read its answers loses its permit.)
        let _ = rustix::net::sockopt::set_tcp_user_timeout(&stream, UNREAD_MS);

        let client = client.ip().to_canonical();
        let permit = Arc::new(Permit(Mutex::new(permit)));
        let activity = Activity::new();
        let task = tasks.spawn_local(connection(context.clone(), stream, client, permit, activity.clone()));
        open.insert(task.id(), Tracked { client, activity, task });
    }
}

async fn connection(
    context: Rc<ServerContext>,
    tcp: TcpStream,
    client: IpAddr,
    permit: Arc<Permit>,
    activity: Arc<Activity>,
) {
    let head_time = context.limits.head_time;
    let Ok(Ok(mut accepted)) = timeout(head_time, context.tls.accept(tcp, permit.clone())).await else {
        return;
    };

    let context = &*context;
    let is_tls = accepted.is_tls;
    let peer =
        &Peer { client, server: context.addr, is_tls, permit, parked: context.parked.clone(), activity };
    let has_request = &watch::Sender::new(false);
    let unread = &Unread::default();

    let service = service_fn(|r: hyper::Request<Incoming>| async move {
        has_request.send_replace(true);
        peer.activity.set_serving();
        unread.set(!r.body().is_end_stream());
        let is_refused = !is_tls && context.tls.refuses_plain();
        let (head, body) = r.into_parts();
        let body = Body::new(body, context.limits.body_time, unread.clone());
        let mut response = response(match is_refused {
            true => (context.limits.plain_refusal)().into(),
            false => (context.responder)(head, body, peer.clone()).await,
        });
        if !is_tls && let Some(Ok(ca)) = context.tls.ca().map(|ca| HeaderValue::try_from(ca.to_string())) {
            response.headers_mut().insert(OFFER_HEADER, ca);
        }
        if is_refused || unread.get() || *context.is_draining.borrow() {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }

        let guard = ResponseGuard(peer.activity.clone());
        let holding_guard = move |error: std::io::Error| {
            let _guard = &guard;
            error
        };
        Ok::<_, Infallible>(response.map(|body| body.map_err(holding_guard)))
    });

    let mut http = hyper::server::conn::http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(head_time).max_buf_size(context.limits.buffer_bytes);
    if let Some(headers) = context.limits.headers {
        http.max_headers(headers);
    }

    // A new connection's first request is on its way.
    let may_close = async {
        drop(context.is_draining.subscribe().wait_for(|is| *is).await);
        drop(has_request.subscribe().wait_for(|has| *has).await);
        sleep(DRAIN_GRACE).await;
    };

    let end = {
        let stream = TokioIo::new(KeepOpen(&mut *accepted.stream, &peer.activity));
        let mut serving = pin!(http.serve_connection(stream, service));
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
        linger::close(accepted, context.limits.linger).await;
    }
}

fn response(Reply { answer, file }: Reply) -> Response<Out> {
    let value = Some(answer.body).filter(|b| !b.is_empty());
    let mut response = Response::new(file.map_or(Out::Value(value), Out::File));
    *response.status_mut() = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);

    for (name, value) in answer.headers {
        if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), HeaderValue::try_from(value)) {
            response.headers_mut().append(name, value);
        }
    }

    response
}
