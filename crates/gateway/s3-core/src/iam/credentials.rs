//! From the access key of an IAM user or a session to its secret and its [`Identity`].
//!
//! A session is stored nowhere: its token is a [`Token`], sealed by the master key. Each request looks up the
//! role or key that it came from, so a deletion or a new policy holds at once.

use super::account::{Account, Kind, expiry};
use super::actor::{Actor, Session, WebIdentity};
use crate::call::Identity;
use crate::clock;
use crate::crypto::Vault;
use crate::error::{Code, Error, Result};
use crate::keystone::{Membership, unknown_key};
use crate::policy::{Policy, PolicyKind};
use s3_store::iam::{AccessKey, Entity};
use s3_store::records::User;
use s3_store::{Io, Store};
use serde::{Deserialize, Serialize};
use std::rc::Rc;

pub const TOKEN_HEADER: &str = "x-amz-security-token";
const TEMPORARY_PREFIX: &str = "LSIA";
const LETTERS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789abcdefghijklmnopqrstuvwxyz";

fn random_text(io: &dyn Io, letters: &[u8], length: usize) -> String {
    (0..length).map(|_| char::from(letters[io.draw() as usize % letters.len()])).collect()
}

/// An access key, or an entity's id.
pub fn new_id(io: &dyn Io, prefix: &str) -> String {
    prefix.to_owned() + &random_text(io, &LETTERS[..36], 16)
}

pub fn new_secret(io: &dyn Io) -> String {
    random_text(io, LETTERS, 40)
}

/// The account that a temporary access key names. `None` for any other key.
pub fn account_of_temporary(access: &str) -> Option<&str> {
    access.strip_prefix(TEMPORARY_PREFIX).filter(|rest| rest.len() == 12 + 16)?.get(..12)
}

/// Whose rights a session has.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Source {
    Role {
        id: String,
        name: String,
        session: String,
    },
    /// The access key of an IAM user, or of the account itself.
    Key(String),
    /// A member of the project.
    Member {
        id: String,
        is_read_only: bool,
    },
}

#[derive(Serialize, Deserialize)]
pub struct Token {
    pub secret: String,
    pub source: Source,
    pub issued: u64,
    pub expires: u64,
    pub policy: Option<String>,
    pub policy_arns: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web_identity: Option<WebIdentity>,
    /// Of the member who has asked for it, also through other sessions. Release 0.5 has left it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub membership: Option<Membership>,
}

/// No stored secret has such a purpose, since an access key has no blank.
fn purpose(access: &str) -> String {
    format!("session {access}")
}

impl Token {
    /// A new access key of the account, and the token that opens only with it.
    pub fn seal(&self, io: &dyn Io, master: &Vault, account: &str) -> (String, String) {
        let access = new_id(io, &format!("{TEMPORARY_PREFIX}{account}"));
        let sealed = master.seal(io, &purpose(&access), &serde_json::to_string(self).expect("keys are text"));
        (access, sealed)
    }
}

pub fn session_arn(account: &str, role: &Entity, session: &str) -> String {
    format!("arn:aws:sts::{account}:assumed-role/{}/{session}", role.name)
}

pub fn invalid_token() -> Error {
    Error::new(Code::InvalidToken, "The session's token is wrong, or its role, key or policy is gone.")
}

fn find_key<'a>(account: &'a Account, access: &str) -> Option<(&'a Entity, &'a AccessKey)> {
    let found = Kind::User.all(&account.directory).find_map(|user| Some((user, user.keys.get(access)?)));
    found.filter(|(_, key)| key.is_active)
}

fn user_actor(account: &Account, user: &Entity) -> Result<Actor> {
    Ok(Actor {
        arn: Kind::User.arn(&account.directory.account, user),
        role_arn: None,
        id: user.id.clone(),
        name: Some(user.name.clone()),
        policies: Some(account.policies_of(user)?),
        expires: expiry(user),
        session: None,
    })
}

fn role_actor(account: &Account, role: &Entity, session: &str) -> Result<Actor> {
    let number = &account.directory.account;
    Ok(Actor {
        arn: session_arn(number, role, session),
        role_arn: Some(Kind::Role.arn(number, role)),
        id: format!("{}:{session}", role.id),
        name: None,
        policies: Some(account.policies_of(role)?),
        expires: expiry(role),
        session: None,
    })
}

fn account_actor(who: &Identity, user: &User) -> Actor {
    Actor {
        arn: who.arn().unwrap_or_default(),
        role_arn: None,
        id: user.id.clone(),
        name: user.id.rsplit('$').next().map(str::to_owned),
        policies: None,
        expires: None,
        session: None,
    }
}

/// Who a request is from, if it was signed with this secret.
pub struct Credential {
    pub secret: String,
    pub who: Identity,
}

impl Credential {
    /// Of a key that points at `owner`, and is none of its own.
    pub async fn of_user(store: &Store, master: &Vault, owner: Rc<User>, access: &str) -> Result<Credential> {
        let account = Account::load(store, owner.account.as_deref().unwrap_or_default()).await?;
        let account = account.ok_or_else(unknown_key)?;
        let (user, key) = find_key(&account, access).ok_or_else(unknown_key)?;

        let actor = Some(Rc::new(user_actor(&account, user)?));
        let who = Identity { actor, ..Identity::of(owner) };
        Ok(Credential { secret: master.open(access, &key.secret)?, who })
    }

    pub async fn of_session(store: &Store, master: &Vault, access: &str, sealed: &str) -> Result<Credential> {
        let text = master.open_token(&purpose(access), sealed).ok_or_else(invalid_token)?;
        let token: Token = serde_json::from_str(&text).map_err(|_| invalid_token())?;
        let account = Account::load(store, account_of_temporary(access).unwrap_or_default()).await?;
        let account = account.ok_or_else(invalid_token)?;
        let owner = store.user(&account.directory.owner).await?;

        let mut who = Identity::of(owner.clone());
        let mut actor = match token.source {
            Source::Role { id, name, session } => {
                let role = Kind::Role.named(&account.directory, &name).ok().filter(|role| role.id == id);
                role_actor(&account, role.ok_or_else(invalid_token)?, &session)?
            }
            Source::Key(parent) if owner.keys.contains_key(&parent) => account_actor(&who, &owner),
            Source::Key(parent) => {
                let (user, _) = find_key(&account, &parent).ok_or_else(invalid_token)?;
                user_actor(&account, user)?
            }
            Source::Member { id, is_read_only } => {
                who.member = Some(id);
                who.is_read_only = is_read_only;
                account_actor(&who, &owner)
            }
        };

        let mut policies = Vec::new();
        if let Some(document) = &token.policy {
            policies.push(Policy::parse_as(PolicyKind::Identity, document)?.into());
        }
        for arn in &token.policy_arns {
            policies.extend(account.managed_policy(arn).map_err(|_| invalid_token())?);
        }

        actor.expires = Some(token.expires.min(actor.expires.unwrap_or(u64::MAX)));
        actor.session = Some(Session { issued: token.issued, policies, web_identity: token.web_identity });
        who.actor = Some(Rc::new(actor));
        who.membership = token.membership.map(Rc::new);
        Ok(Credential { secret: token.secret, who })
    }

    pub fn check_expiry(&self, now: u64) -> Result<()> {
        let Some(actor) = &self.who.actor else { return Ok(()) };
        let Some(end) = actor.expires.filter(|end| *end <= now) else { return Ok(()) };

        // SDKs renew a session when they see its code.
        let code = if actor.session.is_some() { Code::ExpiredToken } else { Code::InvalidAccessKeyId };
        Err(Error::new(code, format!("The key has expired at {}.", clock::iso(end))))
    }
}
