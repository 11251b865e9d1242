//! [`BackupRelay`]: hands the requests below `/backup/v1` to the leading steward.
//!
//! Only the stewards reach the stores, and only they have the stores' keys. With this relay users still need
//! one address, and the cloud's rate limit and audit log apply.

use crate::requests::Requests;
use backup_api::{ROOT, service};
use bytes::Bytes;
use http::{Client, Reply};
use http_core::{Fault, Form, Method, Request};
use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

const RIGHTS_PATH: &str = "/compute/backup-rights";
const REQUEST_HEADERS: [&str; 2] = ["x-auth-token", "idempotency-key"];
const RESPONSE_HEADERS: [&str; 4] =
    ["content-type", "content-disposition", "x-content-type-options", "retry-after"];
/// For a restore's checks, a folder's listing, and each piece of a file.
const TIMEOUT: Duration = Duration::from_secs(50);
/// For what the steward answers from its memory. The web page asks for that on most of its pages.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);
/// After a failure that took so long, requests are refused at once until the steward answers a probe.
const SLOW_FAILURE: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Health {
    Up,
    Silent,
    Probed,
}

/// The connections to one start of one steward.
struct Steward {
    /// Its address, and the fingerprint of its CA.
    registration: (String, String),
    client: Client,
    health: Cell<Health>,
}

#[derive(Default)]
pub struct BackupRelay(RefCell<Option<Rc<Steward>>>);

pub fn applies_to(request: &Request) -> bool {
    request.path.strip_prefix(ROOT).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn registration(requests: &Requests) -> Option<(String, String)> {
    let machine = requests.raft_group.machine();
    let found = machine.state().identity.services.iter().find(|found| found.kind == service::TYPE)?;
    let text = |key: &str| Some(found.extra.get(key)?.as_str()?.to_owned());
    text(service::ADDRESS).zip(text(service::CA))
}

fn no_response() -> Fault {
    Fault::busy("The steward, which serves the backups, does not answer. Ask again in a minute.")
}

impl Steward {
    fn new(registration: (String, String)) -> Option<Steward> {
        let (address, ca) = &registration;
        let client = Client::new(&format!("http://{address}"), TIMEOUT)?.pinned(ca.parse().ok()?);
        Some(Steward { registration, client: client.detecting_dead_peers(), health: Cell::new(Health::Up) })
    }

    async fn probe(self: Rc<Self>) {
        let response = timeout(LIST_TIMEOUT, self.client.request("GET", ROOT, &[], Bytes::new())).await;
        self.health.set(if matches!(response, Ok(Ok(_))) { Health::Up } else { Health::Silent });
    }

    async fn exchange(&self, request: &Request) -> io::Result<Reply> {
        let method = request.method.name();
        let target = format!("{}?{}", request.path, request.query);
        let headers =
            Vec::from_iter(REQUEST_HEADERS.iter().filter_map(|name| Some((*name, request.header(name)?))));

        let is_get = request.method == Method::Get;
        if is_get && request.path.ends_with("/content") {
            return self.client.relay(method, &target, &headers, None).await;
        }

        let limit = if is_get && !request.path.contains("/file-systems") { LIST_TIMEOUT } else { TIMEOUT };
        let response =
            timeout(limit, self.client.request(method, &target, &headers, request.body.clone())).await??;
        Ok(response.into())
    }

    async fn send(self: Rc<Self>, request: &Request) -> Result<Reply, Fault> {
        if self.health.get() == Health::Silent {
            self.health.set(Health::Probed);
            runtime::spawn_local(self.clone().probe());
        }
        if self.health.get() != Health::Up {
            return Err(no_response());
        }

        let began = Instant::now();
        let mut reply = self.exchange(request).await.map_err(|error| {
            if began.elapsed() >= SLOW_FAILURE && self.health.get() == Health::Up {
                tracing::warn!("the steward at {} does not answer: {error}", self.registration.0);
                self.health.set(Health::Silent);
            }
            no_response()
        })?;

        reply.answer.headers.retain(|(name, _)| RESPONSE_HEADERS.contains(&name.as_str()));
        Ok(reply)
    }
}

impl BackupRelay {
    fn steward(&self, requests: &Requests) -> Result<Rc<Steward>, Fault> {
        let absent = || Fault::new(501, "No steward has joined this cloud, so it has no backups in stores.");
        let registration = registration(requests).ok_or_else(absent)?;

        let mut known = self.0.borrow_mut();
        if known.as_ref().is_none_or(|known| known.registration != registration) {
            *known = Steward::new(registration).map(Rc::new);
        }
        known.clone().ok_or_else(absent)
    }

    /// Answers a request that it [`applies_to`].
    pub async fn serve(&self, requests: &Requests, request: Request) -> Reply {
        // A request without a valid token, or beyond its user's rate, never reaches the steward.
        let check = Request {
            id: request.id.clone(),
            host: request.host.clone(),
            headers: request.headers.iter().filter(|(name, _)| name == "x-auth-token").cloned().collect(),
            ..Request::new(Method::Get, RIGHTS_PATH)
        };
        let admission = requests.request(check).await;
        if admission.status != 200 {
            return admission.into();
        }

        let relayed = async { self.steward(requests)?.send(&request).await };
        relayed.await.unwrap_or_else(|fault| Form::Keyed.answer(&fault, &request, "").into())
    }
}
