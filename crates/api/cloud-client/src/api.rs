//! [`Api`]: a session with the cloud, and the renewal of its token.

use crate::login::{SUBJECT_TOKEN, TOKENS};
use crate::{Auth, Error, LocalFuture, Named, Request, Transport};
use cloud_api::identity::{Project, Token, User};
use cloud_api::{Decode, IdOf};
use http_core::{Answer, Method};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Mutex;

/// A session with the cloud. If it has a login, it renews its token when the cloud refuses that.
pub struct Api {
    transport: Rc<dyn Transport>,
    auth: Option<Auth>,
    token: RefCell<String>,
    /// Held during a renewal, so that concurrent calls share one login.
    renewal: Mutex<()>,
    /// The token's project. Empty if it has none, or the session has not seen its token's body.
    pub project: IdOf<Project>,
    /// The token's user, likewise.
    pub user: IdOf<User>,
}

/// What the status 401 can mean in the response to a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unauthorized {
    /// The session's token has ended.
    Token,
    /// That, or a secret in the request's body is wrong.
    TokenOrBody,
}

impl Api {
    /// The timeout of most sessions. An upload waits for the new pools of its cluster.
    pub const TIMEOUT: Duration = Duration::from_secs(180);

    /// A session that ends with this token. With an empty one, it is anonymous.
    pub fn with_token(transport: Rc<dyn Transport>, token: &str) -> Api {
        Api {
            transport,
            auth: None,
            token: RefCell::new(token.to_owned()),
            renewal: Mutex::new(()),
            project: IdOf::default(),
            user: IdOf::default(),
        }
    }

    /// A session that logs in at its first call.
    pub fn deferred(transport: Rc<dyn Transport>, auth: Auth) -> Api {
        Api { auth: Some(auth), ..Api::with_token(transport, "") }
    }

    /// Logs in now.
    pub fn open(transport: Rc<dyn Transport>, auth: Auth) -> LocalFuture<'static, Result<Api, Error>> {
        Box::pin(async move {
            let api = Api::deferred(transport, auth.clone());
            let response = api.request_token(&auth).await?;

            let token = Token::field(&response.value(), "token", 0).map_err(|invalid| Error::Malformed {
                request: "the login".to_owned(),
                reason: invalid.reason,
            })?;
            Ok(api.identified_by(&token))
        })
    }

    /// The same session, with the user and the project that its token's body names.
    #[must_use]
    pub fn identified_by(self, token: &Token) -> Api {
        let project = token.project.as_ref().map(|project| project.id.clone()).unwrap_or_default();
        Api { project, user: token.user.id.clone(), ..self }
    }

    /// A session of another token, on the same transport.
    pub fn for_token(&self, token: &str) -> Api {
        Api::with_token(self.transport.clone(), token)
    }

    /// A session of the same login in another project, in which its user needs a role.
    pub fn in_project(&self, project: &IdOf<Project>) -> LocalFuture<'static, Result<Api, Error>> {
        let auth = self.auth.clone().unwrap_or_else(|| Auth::token(&self.token()));
        Api::open(self.transport.clone(), auth.scoped_to(Named::Id(project.as_str())))
    }

    /// The cloud's `HOST:PORT`.
    pub fn server(&self) -> &str {
        self.transport.address()
    }

    /// The token that calls are sent with now.
    pub fn token(&self) -> String {
        self.token.borrow().clone()
    }

    /// Adds the session's token to a request.
    pub fn authorize(&self, request: Request) -> Request {
        request.with_header("x-auth-token", &self.token())
    }

    /// Sends a request with the session's token. Each status is a response.
    pub fn send(&self, request: Request) -> LocalFuture<'_, Result<Answer, Error>> {
        self.exchange(request, Unauthorized::Token)
    }

    pub(crate) fn exchange(
        &self,
        request: Request,
        unauthorized: Unauthorized,
    ) -> LocalFuture<'_, Result<Answer, Error>> {
        Box::pin(async move {
            if self.token().is_empty() {
                self.renew("", Unauthorized::Token).await?;
            }

            let token = self.token();
            let response = self.send_once(&request).await?;
            if response.status == 401 && self.renew(&token, unauthorized).await? {
                return self.send_once(&request).await;
            }
            Ok(response)
        })
    }

    async fn send_once(&self, request: &Request) -> Result<Answer, Error> {
        let response = self.transport.send(self.authorize(request.clone())).await;
        response.map_err(|source| Error::Unreachable { request: request.to_string(), source })
    }

    /// True if the session now has another token than the refused one.
    async fn renew(&self, refused: &str, unauthorized: Unauthorized) -> Result<bool, Error> {
        let Some(auth) = &self.auth else { return Ok(false) };

        let _renewal = self.renewal.lock().await;
        if self.token() != refused {
            return Ok(true);
        }

        // A login costs the cloud a password hash, which a stranger's wrong signature must not cause.
        if unauthorized == Unauthorized::TokenOrBody {
            let validation = Request::new(Method::Get, TOKENS.to_owned()).with_header(SUBJECT_TOKEN, refused);
            if self.send_once(&validation).await?.status == 200 {
                return Ok(false);
            }
        }

        self.request_token(auth).await?;
        Ok(true)
    }

    /// Logs in, and keeps the new token.
    async fn request_token(&self, auth: &Auth) -> Result<Answer, Error> {
        let request = Request { body: auth.body(), ..Request::new(Method::Post, TOKENS.to_owned()) };
        let response = self.transport.send(request).await;
        let response = response
            .map_err(|source| Error::Unreachable { request: format!("at {}", self.server()), source })?;

        if response.header("openstack-auth-receipt").is_some() {
            return Err(Error::SecondFactorNeeded);
        }

        let token = response.header(SUBJECT_TOKEN).ok_or(Error::LoginRefused(response.status))?;
        self.token.replace(token.to_owned());
        Ok(response)
    }
}
