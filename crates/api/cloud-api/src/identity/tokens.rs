//! The body of a token. Its text travels in the header `X-Subject-Token`.

use super::application_credentials::{AccessRule, ApplicationCredential};
use super::catalog::CatalogEntry;
use super::projects::{NamedDomain, Project};
use super::roles::{Role, SystemScope};
use super::users::User;
use crate::{IdOf, NaiveTimestamp, Omit, Timestamp, response};

response! {
    pub struct TokenResponse {
        token: Token,
    }
    /// One without a scope has nothing after its trust.
    pub struct Token: Decode {
        methods: Vec<String>,
        user: TokenUser,
        audit_ids: Vec<String>,
        expires_at: Timestamp,
        issued_at: Timestamp,
        /// A session's token can be exchanged for a newer one until then.
        session_ends_at: Omit<Timestamp> as "loligo:session_ends_at",
        trust: Omit<TokenTrust> as "OS-TRUST:trust",
        system: Omit<SystemScope>,
        domain: Omit<NamedDomain>,
        project: Omit<TokenProject>,
        is_domain: Omit<bool>,
        /// Only where roles are scoped.
        is_admin_project: Omit<bool>,
        roles: Omit<Vec<TokenRole>>,
        application_credential: Omit<TokenCredential>,
        /// Left out with `?nocatalog`.
        catalog: Omit<Vec<CatalogEntry>>,
        /// In base64, from `POST /v3/s3tokens?signing_key`.
        signing_key: Omit<String>,
    }
    pub struct TokenUser: Decode {
        domain: Option<NamedDomain>,
        id: IdOf<User>,
        name: Option<String>,
        password_expires_at: Option<NaiveTimestamp>,
    }
    pub struct TokenProject: Decode {
        domain: Option<NamedDomain>,
        id: IdOf<Project>,
        name: Option<String>,
    }
    pub struct TokenRole: Decode {
        id: IdOf<Role>,
        name: String,
    }
    pub struct TokenTrust: Decode {
        id: String,
        impersonation: bool,
        trustor_user: TrustParty,
        trustee_user: TrustParty,
    }
    pub struct TrustParty: Decode {
        id: IdOf<User>,
    }
    pub struct TokenCredential: Decode {
        id: IdOf<ApplicationCredential>,
        name: String,
        restricted: bool,
        access_rules: Omit<Vec<AccessRule>>,
    }
}
