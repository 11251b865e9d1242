//! [`Session`]: a user's client of the [`Api`].

use super::json::Json;
use crate::LocalFuture;
use http::Body;
use http_core::{Answer, CLIENT_HEADER, Fault, Method, Request};
use runtime::System;
use serde_json::Value;
use std::rc::Rc;

pub(super) const TOKENS: &str = "/identity/v3/auth/tokens?nocatalog";

/// The cloud's API, within this process.
pub trait Api {
    /// Answers a request as if it had come from the network.
    fn call(&self, request: Request, file: Option<Body>) -> LocalFuture<'_, Answer>;
    /// A number that changes with each commit.
    fn revision(&self) -> u64;
    /// The catalog's object store, if it has one.
    fn object_store(&self) -> Option<ObjectStore>;
}

/// The way to the S3 gateways.
pub struct ObjectStore {
    /// The public URL of Swift's accounts, with `$(project_id)s`.
    pub swift: String,
    /// The fingerprint of their CA.
    pub ca: Option<String>,
}

/// See the module's documentation. In a path, `{project}` stands for the project's id.
pub struct Session {
    api: Rc<dyn Api>,
    /// The browser's request without its body, and with only the headers that the API gets.
    origin: Request,
    pub(super) token: String,
    /// The user's name.
    pub user: String,
    /// The user's id.
    pub user_id: String,
    /// The project's name.
    pub project: String,
    /// The project's id.
    pub project_id: String,
    /// The user has the role `admin`.
    pub is_admin: bool,
}

impl Session {
    pub(super) fn anonymous(api: Rc<dyn Api>, browser: &Request) -> Session {
        let origin = Request {
            id: browser.id.clone(),
            host: browser.host.clone(),
            headers: browser.headers.iter().filter(|(name, _)| name == CLIENT_HEADER).cloned().collect(),
            ..Request::new(Method::Get, "/")
        };
        let (token, user, user_id, project, project_id) = Default::default();
        Session { api, origin, token, user, user_id, project, project_id, is_admin: false }
    }

    /// The session of a token, if the API takes it.
    pub(super) async fn resume(&self, token: &str) -> Result<Session, Fault> {
        let session =
            Session { token: token.to_owned(), ..Session::anonymous(self.api.clone(), &self.origin) };
        let invalid =
            |fault: Fault| if matches!(fault.status, 403 | 404) { Fault::unauthorized() } else { fault };
        let token = &session.get(TOKENS).await.map_err(invalid)?["token"];
        Ok(Session {
            user: token["user"].name().to_owned(),
            user_id: token["user"].id().to_owned(),
            project: token["project"].name().to_owned(),
            project_id: token["project"].id().to_owned(),
            is_admin: token.items("roles").iter().any(|role| role.name() == "admin"),
            ..session
        })
    }

    /// False for a resource of another project, unless the user is an administrator. It only hides buttons:
    /// the API decides.
    pub(super) fn may_change(&self, owner: &str) -> bool {
        self.is_admin || owner == self.project_id
    }

    fn request(&self, method: Method, path: &str, has_file: bool) -> Request {
        let Request { path, query, .. } = Request::new(method, &path.replace("{project}", &self.project_id));
        let mut request = Request { method, path, query, ..self.origin.clone() };
        System::random(&mut request.dice);
        let media_type = match method {
            _ if has_file => "application/octet-stream",
            Method::Patch if request.path.starts_with("/image/") => {
                "application/openstack-images-v2.1-json-patch"
            }
            _ => "application/json",
        };
        let version = match request.path.split('/').nth(1) {
            Some("compute") => "compute 2.87",
            Some("volume") => "volume 3.60",
            _ => "",
        };
        let headers = [
            ("accept", "application/json"),
            ("content-type", media_type),
            ("openstack-api-version", version),
            ("x-auth-token", &self.token),
            ("x-subject-token", &self.token),
        ];
        let given = headers.into_iter().filter(|(_, value)| !value.is_empty());
        request.headers.extend(given.map(|(name, value)| (name.to_owned(), value.to_owned())));
        request
    }

    pub(super) async fn call(
        &self,
        method: Method,
        path: &str,
        body: &Value,
        file: Option<Body>,
    ) -> Result<Answer, Fault> {
        let mut request = self.request(method, path, file.is_some());
        if !body.is_null() {
            request.body = body.to_string().into();
        }
        accepted(self.api.call(request, file).await)
    }

    /// The body of a GET.
    pub async fn get(&self, path: &str) -> Result<Value, Fault> {
        self.send(Method::Get, path, Value::Null).await
    }
    /// The array under `key` in the body of a GET.
    pub async fn list(&self, path: &str, key: &str) -> Result<Vec<Value>, Fault> {
        match self.get(path).await?.get_mut(key).map(Value::take) {
            Some(Value::Array(items)) => Ok(items),
            _ => Ok(Vec::new()),
        }
    }
    /// The body of the response to any request. A null `body` is none.
    pub async fn send(&self, method: Method, path: &str, body: Value) -> Result<Value, Fault> {
        Ok(self.call(method, path, &body, None).await?.value())
    }
}

/// The answer, or its refusal. Each service has a form of its own for that.
fn accepted(answer: Answer) -> Result<Answer, Fault> {
    if answer.status < 300 {
        return Ok(answer);
    }
    let body = answer.value();
    let inner = body.as_object().into_iter().flat_map(|fields| fields.values());
    let texts = inner.chain([&body]).map(|error| error.text("message"));
    let message = texts.chain([body.text("faultstring")]).find(|text| !text.is_empty());
    let message = message.unwrap_or(http_core::title(answer.status));
    Err(Fault::new(answer.status, message.trim_end_matches("<br /><br />")))
}
