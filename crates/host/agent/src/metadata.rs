//! [`MetadataService`]: answers guests at 169.254.169.254, and passes the passwords that they post on to the
//! cloud.

use crate::cloud::Cloud;
use bytes::Bytes;
use host_state::metadata::{self, Document, PASSWORD_BYTES_MAX, RandomSeed};
use host_state::{PostedPassword, Server};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use runtime::System;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

/// A guest's connection ends after so long.
const CONNECTION: Duration = Duration::from_secs(60);
/// After a password that the cloud did not store, the guest's next one waits so long.
const BACKOFF: Duration = Duration::from_secs(1);

/// The metadata of this host's servers.
pub struct MetadataService {
    cloud: Cloud,
    servers: RefCell<Vec<Server>>,
    /// A lock for each server that has posted: one guest has at most one request at the cloud.
    posting: RefCell<BTreeMap<String, Rc<Mutex<()>>>>,
}

impl MetadataService {
    pub fn new(cloud: Cloud) -> Rc<MetadataService> {
        Rc::new(MetadataService { cloud, servers: RefCell::default(), posting: RefCell::default() })
    }

    /// Takes the host's servers, as the cloud describes them now.
    pub fn update(&self, servers: &[Server]) {
        servers.clone_into(&mut self.servers.borrow_mut());
        self.posting.borrow_mut().retain(|id, _| servers.iter().any(|s| s.id == *id));
    }

    /// Serves a connection that came from the port with this id.
    pub async fn serve(self: Rc<Self>, port: String, stream: TcpStream) {
        let this = &self;
        let port = &port;
        let service = service_fn(move |request| async move {
            let (status, document) = match this.respond(port, request).await {
                Ok(document) => (StatusCode::OK, document),
                Err(status) => (status, Document::text(format!("{status}\n"))),
            };
            let mut response = Response::new(Full::new(Bytes::from(document.body)));
            *response.status_mut() = status;
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(document.content_type));
            Ok::<_, Infallible>(response)
        });
        let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);

        // If something goes wrong, the guest asks again.
        let _ = timeout(CONNECTION, connection).await;
    }

    fn with_server<T>(&self, port: &str, f: impl FnOnce(&mut Server) -> T) -> Result<T, StatusCode> {
        let mut servers = self.servers.borrow_mut();
        let server = servers.iter_mut().find(|s| s.ports.iter().any(|p| p.id == port));
        server.map(f).ok_or(StatusCode::NOT_FOUND)
    }

    async fn respond(&self, port: &str, request: Request<Incoming>) -> Result<Document, StatusCode> {
        let (head, body) = request.into_parts();
        if head.method == Method::POST && metadata::is_password_path(head.uri.path()) {
            let body = Limited::new(body, PASSWORD_BYTES_MAX).collect().await.ok();
            let password = body.and_then(|body| String::from_utf8(body.to_bytes().into()).ok());
            self.post_password(port, password.ok_or(StatusCode::BAD_REQUEST)?).await?;
            return Ok(Document::text(""));
        }

        let mut seed: RandomSeed = [0; _];
        System::random(&mut seed);
        match self.with_server(port, |server| metadata::get(server, head.uri.path(), &seed))? {
            Some(document) if matches!(head.method, Method::GET | Method::HEAD) => Ok(document),
            Some(_) => Err(StatusCode::METHOD_NOT_ALLOWED),
            None => Err(StatusCode::NOT_FOUND),
        }
    }

    /// Succeeds only when the cloud has stored the password.
    async fn post_password(&self, port: &str, password: String) -> Result<(), StatusCode> {
        let server = self.with_server(port, |s| s.id.clone())?;
        let lock = self.posting.borrow_mut().entry(server.clone()).or_default().clone();
        let _turn = lock.lock().await;
        if self.with_server(port, |s| s.guest.password.is_some())? {
            return Err(StatusCode::CONFLICT);
        }
        if password.is_empty() {
            return Ok(());
        }

        let posted = PostedPassword { server, password };
        let refusal = match self.cloud.post_password(&posted).await {
            // The guest may read it before the cloud's next state arrives.
            Ok(true) => return self.with_server(port, |s| s.guest.password = Some(posted.password)),
            Ok(false) => StatusCode::CONFLICT,
            Err(e) => {
                tracing::warn!("the password of server {} was not stored: {e:#}", posted.server);
                StatusCode::SERVICE_UNAVAILABLE
            }
        };

        sleep(BACKOFF).await;
        Err(refusal)
    }
}
