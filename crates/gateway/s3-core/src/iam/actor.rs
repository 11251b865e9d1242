//! [`Actor`]: an IAM user or a session, and what its own policies say.

use crate::policy::{Policy, PolicyRequest};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::rc::Rc;

/// Who acts for an account, with less than its own keys could do.
pub struct Actor {
    /// Of the user or the session.
    pub arn: String,
    /// Of a session's role.
    pub role_arn: Option<String>,
    /// `aws:userid`.
    pub id: String,
    /// `aws:username`. A role has none.
    pub name: Option<String>,
    /// `None` for a session of the account itself, which begins with all its rights to S3.
    pub policies: Option<Vec<Rc<Policy>>>,
    pub expires: Option<u64>,
    pub session: Option<Session>,
}

pub struct Session {
    pub issued: u64,
    /// If there are any, one of them must allow a request too.
    pub policies: Vec<Rc<Policy>>,
    pub web_identity: Option<WebIdentity>,
}

/// What a session keeps of the token that it was traded for.
#[derive(Serialize, Deserialize)]
pub struct WebIdentity {
    /// The provider's name, in lower case.
    pub issuer: String,
    pub claims: BTreeMap<String, String>,
}

impl WebIdentity {
    /// The value of `ISSUER:CLAIM` or `jwt:CLAIM`.
    pub fn value(&self, key: &str) -> Option<String> {
        let (issuer, claim) = key.rsplit_once(':')?;
        self.claims.get(claim).filter(|_| issuer == "jwt" || issuer == self.issuer).cloned()
    }
}

/// What the sender's own policies say about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// A statement denies it.
    Denied,
    /// The session's policies do not allow it, and nothing can make up for that.
    OutsideSession,
    /// Only a policy of the bucket or role that names the sender can still allow it.
    Unmentioned,
    /// It may do it if its account may.
    Allowed,
}

impl Actor {
    pub fn judge(&self, request: &PolicyRequest<'_>) -> Verdict {
        let combined = |all: &[Rc<Policy>]| all.iter().filter_map(|policy| policy.allows(request)).min();
        let by_identity = self.policies.as_deref().map_or(Some(true), combined);
        let by_session = match self.session_policies() {
            [] => Some(true),
            policies => combined(policies),
        };

        match (by_identity, by_session) {
            (Some(false), _) | (_, Some(false)) => Verdict::Denied,
            (_, None) => Verdict::OutsideSession,
            (None, _) => Verdict::Unmentioned,
            _ => Verdict::Allowed,
        }
    }

    fn session_policies(&self) -> &[Rc<Policy>] {
        self.session.as_ref().map_or(&[], |session| &session.policies)
    }

    pub fn reads_existing_tags(&self) -> bool {
        let mut all = self.policies.iter().flatten().chain(self.session_policies());
        all.any(|policy| policy.reads_existing_tags())
    }

    /// The ARNs that name an IAM user or a role's session, and not its whole account.
    pub fn own_arns(&self) -> Option<[&str; 2]> {
        self.policies.as_ref()?;
        Some([&self.arn, self.role_arn.as_ref().unwrap_or(&self.arn)])
    }
}
