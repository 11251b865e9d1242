//! [`Keystone`]: the cloud's word on EC2 keys and tokens. It is kept for half a minute.

use crate::crypto::Vault;
use crate::error::{Code, Error, Result};
use crate::request::encode;
use crate::signature::{Claim, SigningKey, mismatch, sha256};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http_core::Answer;
use s3_store::{LocalFuture, Store};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::BTreeMap;

/// The name of the sealed [`CloudLink`] among the gateways' secrets.
pub const CLOUD_SECRET: &str = "cloud";
const KEPT_MS: u64 = 30_000;
const KEPT_MAX: usize = 10_000;
const TOKENS: &str = "/v3/auth/tokens?nocatalog";

/// The way to a cloud's identity service, and the login of the gateways there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CloudLink {
    /// `http://HOST:PORT/identity`, also with TLS.
    pub url: String,
    /// The fingerprint of the cloud's CA, if it has TLS.
    pub ca: Option<String>,
    /// The id of a user with the role `service`.
    pub user: String,
    /// Its password.
    pub password: String,
    /// The id of the project in which it has that role.
    pub project: String,
}

impl CloudLink {
    /// The request for the gateways' token.
    pub fn login(&self) -> Value {
        let identity = json!({"methods": ["password"], "password": {"user": {"id": self.user, "password": self.password}}});
        json!({"auth": {"identity": identity, "scope": {"project": {"id": self.project}}}})
    }
}

/// Sends requests to a cloud.
pub trait Transport {
    /// Each status is an answer. A null body is none, and makes the request a GET.
    fn ask<'a>(
        &'a self,
        link: &'a CloudLink,
        path: &'a str,
        headers: &'a [(&'a str, &'a str)],
        body: &'a Value,
    ) -> LocalFuture<'a, std::io::Result<Answer>>;
}

/// Who is behind a key or a token.
#[derive(Clone)]
pub struct Member {
    pub project: String,
    pub project_name: String,
    /// The id of the cloud's user.
    pub user: String,
    pub may_write: bool,
    pub signing_key: Option<SigningKey>,
}

impl Member {
    fn of(token: &Value) -> Result<Member> {
        let has = |role: &str| {
            token["roles"].as_array().is_some_and(|roles| roles.iter().any(|has| has["name"] == role))
        };
        let may_write = has("member") || has("admin");
        let project = token["project"]["id"].as_str().filter(|_| may_write || has("reader"));
        Ok(Member {
            project: project
                .ok_or_else(|| Error::denied("The user is no member or reader of a project."))?
                .to_owned(),
            project_name: token["project"]["name"].as_str().unwrap_or_default().to_owned(),
            user: token["user"]["id"].as_str().unwrap_or_default().to_owned(),
            may_write,
            signing_key: token["signing_key"]
                .as_str()
                .and_then(|key| STANDARD.decode(key).ok())
                .map(SigningKey),
        })
    }
}

pub fn unknown_key() -> Error {
    Error::new(Code::InvalidAccessKeyId, "The access key is not known.")
}

fn unavailable(cause: impl std::fmt::Display) -> Error {
    tracing::warn!("the cloud's identity service: {cause}");
    Error::new(Code::ServiceUnavailable, "The cloud's identity service does not answer.")
}

pub struct Keystone {
    transport: Box<dyn Transport>,
    own_token: futures_util::lock::Mutex<String>,
    /// Until when each holds, by a key with its scope or by a token's digest.
    known: RefCell<BTreeMap<String, (u64, Member)>>,
}

impl Keystone {
    pub fn new(transport: Box<dyn Transport>) -> Keystone {
        Keystone { transport, own_token: String::new().into(), known: RefCell::default() }
    }

    pub async fn link(store: &Store, master: &Vault) -> Result<Option<CloudLink>> {
        let Some(sealed) = store.config().await?.secrets.get(CLOUD_SECRET).cloned() else { return Ok(None) };
        Ok(serde_json::from_str(&master.open(CLOUD_SECRET, &sealed)?).ok())
    }

    fn recall(&self, name: &str, now: u64) -> Option<Member> {
        self.known
            .borrow()
            .get(name)
            .filter(|(until, _)| now < *until && *until <= now + KEPT_MS)
            .map(|(_, member)| member.clone())
    }

    fn keep(&self, name: String, member: &Member, now: u64) {
        let mut known = self.known.borrow_mut();
        if known.len() >= KEPT_MAX {
            known.clear();
        }
        known.insert(name, (now + KEPT_MS, member.clone()));
    }

    fn scoped(claim: &Claim) -> String {
        format!("{}/{}", claim.access, claim.scope.as_deref().unwrap_or_default())
    }

    pub fn known_signer(&self, claim: &Claim, now: u64) -> Option<Member> {
        self.recall(&Keystone::scoped(claim), now)
            .filter(|member| member.signing_key.as_ref().is_some_and(|key| claim.is_signed_by(key)))
    }

    pub fn known_holder(&self, token: &str, now: u64) -> Option<Member> {
        self.recall(&sha256(token.as_bytes()), now)
    }

    async fn validate(&self, link: &CloudLink, token: &str) -> Result<Answer> {
        let headers = [("x-auth-token", token), ("x-subject-token", token)];
        self.transport.ask(link, TOKENS, &headers, &Value::Null).await.map_err(unavailable)
    }

    /// The gateway's own token. One that was refused is replaced if it has expired.
    async fn own_token(&self, link: &CloudLink, refused: Option<&str>) -> Result<String> {
        let mut token = self.own_token.lock().await;
        if token.is_empty() || (refused == Some(&token) && self.validate(link, &token).await?.status != 200) {
            let answer = self.transport.ask(link, TOKENS, &[], &link.login()).await.map_err(unavailable)?;
            let refusal = || {
                unavailable(format!(
                    "{} to the gateway's login: run `loligo s3 join-cloud` again",
                    answer.status
                ))
            };
            answer.header("x-subject-token").ok_or_else(refusal)?.clone_into(&mut token);
        }
        Ok(token.clone())
    }

    pub async fn signer(&self, link: &CloudLink, claim: &Claim, now: u64) -> Result<Member> {
        let mut token = self.own_token(link, None).await?;
        let mut path = "/v3/s3tokens?signing_key".to_owned();
        // The text that a form signs does not name its scope.
        if let Some(scope) = &claim.scope {
            path += &format!("&scope={}", encode(scope));
        }

        for text in &claim.texts {
            let body = json!({"credentials": {"access": claim.access, "token": STANDARD.encode(text), "signature": claim.signature}});
            let ask = async |token: &str| {
                self.transport.ask(link, &path, &[("x-auth-token", token)], &body).await.map_err(unavailable)
            };
            let mut answer = ask(&token).await?;
            // The status does not tell a wrong signature from an expired token.
            if answer.status == 401
                && let Some(new) = Some(self.own_token(link, Some(&token)).await?).filter(|new| *new != token)
            {
                (answer, token) = (ask(&new).await?, new);
            }
            match answer.status {
                200 => {
                    return Member::of(&answer.value()["token"])
                        .inspect(|member| self.keep(Keystone::scoped(claim), member, now));
                }
                401 => {}
                400 | 404 => return Err(unknown_key()),
                other => return Err(unavailable(other)),
            }
        }
        Err(mismatch())
    }

    pub async fn holder(&self, link: &CloudLink, token: &str, now: u64) -> Result<Member> {
        let answer = self.validate(link, token).await?;
        match answer.status {
            200 => Member::of(&answer.value()["token"])
                .inspect(|member| self.keep(sha256(token.as_bytes()), member, now)),
            401 | 403 | 404 => Err(Error::new(Code::Unauthorized, "The token is not valid.")),
            other => Err(unavailable(other)),
        }
    }
}
