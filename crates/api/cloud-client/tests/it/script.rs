//! [`Script`]: a transport that has its responses ready, and keeps the requests.

use cloud_client::{Api, Auth, LocalFuture, Named, Request, Transport};
use http_core::Answer;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;

pub const LOGIN: &str = "POST /identity/v3/auth/tokens?nocatalog";

pub struct Script {
    responses: RefCell<VecDeque<Answer>>,
    pub requests: RefCell<Vec<Request>>,
}

impl Script {
    /// After its last response, it is unreachable.
    pub fn new(responses: impl IntoIterator<Item = Answer>) -> Rc<Script> {
        Rc::new(Script {
            responses: RefCell::new(responses.into_iter().collect()),
            requests: RefCell::default(),
        })
    }

    /// Each request's method and path, and its token if it has one.
    pub fn log(&self) -> Vec<String> {
        let line = |request: &Request| match header(request, "x-auth-token") {
            Some(token) => format!("{request} as {token}"),
            None => request.to_string(),
        };
        self.requests.borrow().iter().map(line).collect()
    }
}

impl Transport for Script {
    fn address(&self) -> &str {
        "cloud:5000"
    }

    fn send(&self, request: Request) -> LocalFuture<'_, io::Result<Answer>> {
        self.requests.borrow_mut().push(request);
        Box::pin(async {
            // Concurrent calls take turns here.
            tokio::task::yield_now().await;
            let response = self.responses.borrow_mut().pop_front();
            response.ok_or_else(|| io::Error::from(io::ErrorKind::ConnectionRefused))
        })
    }
}

pub fn header(request: &Request, name: &str) -> Option<String> {
    request.headers().into_iter().find(|(key, _)| *key == name).map(|(_, value)| value)
}

/// The body of a user's token for the project `p1`.
pub fn token_of(user: &str) -> Value {
    json!({"token": {
        "methods": ["password"], "user": {"id": user}, "project": {"id": "p1"}, "audit_ids": ["a1"],
        "issued_at": "2026-01-02T03:00:00.000000Z", "expires_at": "2026-01-02T04:00:00.000000Z",
    }})
}

/// The response to a login.
pub fn issued(token: &str) -> Answer {
    Answer::json(201, &token_of("u1")).with("x-subject-token", token)
}

pub fn auth() -> Auth {
    Auth::password(Named::Id("u1"), "secret")
}

/// A session with the token `first`, whose further responses are these.
pub async fn session(responses: impl IntoIterator<Item = Answer>) -> (Api, Rc<Script>) {
    let script = Script::new([issued("first")].into_iter().chain(responses));
    let api = Api::open(script.clone(), auth()).await.unwrap();
    script.requests.borrow_mut().clear();
    (api, script)
}
