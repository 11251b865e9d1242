//! [`Keystone`]: the cloud's verdict on EC2 keys and tokens. It is kept for half a minute.

use crate::crypto::Vault;
use crate::error::{Code, Error, Result};
use crate::signature::{Claim, mismatch};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use s3_store::{LocalFuture, Store};
use serde::{Deserialize, Serialize};
use sigv4::{SigningKey, sha256};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The name of the sealed [`CloudLink`] among the gateways' secrets.
pub const CLOUD_SECRET: &str = "cloud";
const KEPT_MS: u64 = 30_000;
const KEPT_MAX: usize = 10_000;

/// The way to a cloud's identity service, and the login of the gateways there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CloudLink {
    /// `http://HOST:PORT/identity`, also with TLS.
    pub url: String,
    /// The fingerprint of the cloud's CA, if it has TLS.
    pub ca: Option<String>,
    /// The id of a user with the role `service`.
    pub user: String,
    pub password: String,
    /// The id of the project in which it has that role.
    pub project: String,
}

/// A text that a client has signed with an EC2 key.
pub struct SignedText<'a> {
    pub access: &'a str,
    /// In base64.
    pub text: String,
    /// As the client has sent it.
    pub signature: &'a str,
    /// Of version 4. The text that a form signs does not name it.
    pub scope: Option<&'a str>,
}

/// What a member has signed. The cloud looks at no time in it, so asking again tells whether the key and its
/// user's role are still there.
#[derive(Clone, Serialize, Deserialize)]
pub struct Signed {
    access: String,
    signature: String,
    texts: Vec<String>,
    scope: Option<String>,
}

impl Signed {
    pub fn of(claim: &Claim) -> Signed {
        let Claim { access, signature, texts, scope, .. } = claim;
        Signed {
            access: access.clone(),
            signature: signature.clone(),
            texts: texts.clone(),
            scope: scope.clone(),
        }
    }
}

/// What a member has shown.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Proof {
    Signed(Signed),
    Token(String),
}

/// A member who has asked for a session. The session holds only while the cloud still accepts the proof.
#[derive(Clone, Serialize, Deserialize)]
pub struct Membership {
    pub project: String,
    pub user: String,
    pub proof: Proof,
    /// When the proof ends by itself.
    pub expires: Option<u64>,
}

impl Membership {
    pub fn of(member: &Member, proof: Proof) -> Membership {
        // The answer about a signature describes a token that nobody has.
        let expires = member.expires.filter(|_| matches!(proof, Proof::Token(_)));
        Membership { project: member.project.clone(), user: member.user.clone(), proof, expires }
    }
}

/// Whether an application credential's access rules allow a method at a path of `object-store`.
pub type AccessRules = Rc<dyn Fn(&str, &str) -> bool>;

/// What the cloud says about a key or a token that it knows.
#[derive(Default)]
pub struct CloudUser {
    /// The user's id.
    pub id: String,
    /// The token comes from an application credential or a trust.
    pub is_delegated: bool,
    /// The id of the project that the key or token is for.
    pub project: Option<String>,
    /// That project's name.
    pub project_name: String,
    /// The names of the user's roles there.
    pub roles: Vec<String>,
    /// In base64. It checks further signatures of the same scope.
    pub signing_key: Option<String>,
    /// Of a token that is confined to certain requests.
    pub access_rules: Option<AccessRules>,
    /// When the token ends, in milliseconds.
    pub expires: Option<u64>,
}

/// Why the cloud has named no user.
pub enum CloudError {
    /// It has refused the request, with this status.
    Refused(u16),
    /// It cannot be asked, for this reason.
    Unavailable(String),
}

/// The outcome of a request to the cloud.
pub type CloudResult = std::result::Result<CloudUser, CloudError>;

/// Sends requests to a cloud's identity service, and to OIDC issuers.
pub trait Transport {
    /// The document at a URL that the operator has stored. `ca` replaces the host's CAs.
    fn fetch_issuer_keys<'a>(
        &'a self,
        url: &'a str,
        ca: Option<&'a str>,
    ) -> LocalFuture<'a, std::io::Result<String>>;

    /// Whose key has made a signature. A wrong signature is refused with 401.
    fn check_signature<'a>(
        &'a self,
        link: &'a CloudLink,
        signed: SignedText<'a>,
    ) -> LocalFuture<'a, CloudResult>;

    /// Whose a token is.
    fn validate_token<'a>(&'a self, link: &'a CloudLink, token: &'a str) -> LocalFuture<'a, CloudResult>;
}

/// Who is behind a key or a token.
#[derive(Clone)]
pub struct Member {
    pub project: String,
    pub project_name: String,
    /// The id of the cloud's user.
    pub user: String,
    pub may_write: bool,
    pub is_delegated: bool,
    /// It comes from the cloud, and not from the cache.
    pub is_fresh: bool,
    pub signing_key: Option<SigningKey>,
    /// Whoever accepts a token must enforce these.
    pub access_rules: Option<AccessRules>,
    pub expires: Option<u64>,
}

impl Member {
    fn of(user: CloudUser) -> Result<Member> {
        let has = |role: &str| user.roles.iter().any(|held| held == role);
        let may_write = has("member") || has("admin");
        let may_read = may_write || has("reader");

        let Some(project) = user.project.filter(|_| may_read) else {
            return Err(Error::denied("The user is no member or reader of a project."));
        };
        let signing_key = user.signing_key.and_then(|key| STANDARD.decode(key).ok()).map(SigningKey);
        Ok(Member {
            project,
            project_name: user.project_name,
            user: user.id,
            may_write,
            is_delegated: user.is_delegated,
            is_fresh: true,
            signing_key,
            access_rules: user.access_rules,
            expires: user.expires,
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
    pub transport: Box<dyn Transport>,
    /// Until when each holds, by a key with its scope or by a token's digest.
    known: RefCell<BTreeMap<String, (u64, Member)>>,
}

impl Keystone {
    pub fn new(transport: Box<dyn Transport>) -> Keystone {
        Keystone { transport, known: RefCell::default() }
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
        known.insert(name, (now + KEPT_MS, Member { is_fresh: false, ..member.clone() }));
    }

    fn scoped(access: &str, scope: Option<&str>) -> String {
        format!("{access}/{}", scope.unwrap_or_default())
    }

    pub fn known_signer(&self, claim: &Claim, now: u64) -> Option<Member> {
        self.recall(&Keystone::scoped(&claim.access, claim.scope.as_deref()), now)
            .filter(|member| member.signing_key.as_ref().is_some_and(|key| claim.is_signed_by(key)))
    }

    /// The same for a proof that was right when it was sealed into a session.
    pub fn known_member(&self, proof: &Proof, now: u64) -> Option<Member> {
        match proof {
            Proof::Signed(signed) => {
                self.recall(&Keystone::scoped(&signed.access, signed.scope.as_deref()), now)
            }
            Proof::Token(token) => self.known_holder(token, now),
        }
    }

    pub fn known_holder(&self, token: &str, now: u64) -> Option<Member> {
        self.recall(&sha256(token.as_bytes()), now)
    }

    pub async fn signer(&self, link: &CloudLink, claim: &Signed, now: u64) -> Result<Member> {
        for text in &claim.texts {
            let signed = SignedText {
                access: &claim.access,
                text: STANDARD.encode(text),
                signature: &claim.signature,
                scope: claim.scope.as_deref(),
            };

            match self.transport.check_signature(link, signed).await {
                Ok(user) => {
                    let name = Keystone::scoped(&claim.access, claim.scope.as_deref());
                    return Member::of(user).inspect(|member| self.keep(name, member, now));
                }
                Err(CloudError::Refused(401)) => {}
                Err(CloudError::Refused(400 | 404)) => return Err(unknown_key()),
                Err(CloudError::Refused(status)) => return Err(unavailable(status)),
                Err(CloudError::Unavailable(reason)) => return Err(unavailable(reason)),
            }
        }

        Err(mismatch())
    }

    pub async fn holder(&self, link: &CloudLink, token: &str, now: u64) -> Result<Member> {
        match self.transport.validate_token(link, token).await {
            Ok(user) => Member::of(user).inspect(|member| self.keep(sha256(token.as_bytes()), member, now)),
            Err(CloudError::Refused(401 | 403 | 404)) => {
                Err(Error::new(Code::Unauthorized, "The token is not valid."))
            }
            Err(CloudError::Refused(status)) => Err(unavailable(status)),
            Err(CloudError::Unavailable(reason)) => Err(unavailable(reason)),
        }
    }
}
