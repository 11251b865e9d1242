//! Application credentials, and their access rules.

use super::attributes::attributes;
use super::common::{Description, ListLinks, SelfLink};
use super::projects::Project;
use super::roles::Role;
use super::users::User;
use crate::{IdOf, Json, List, NaiveTimestamp, Omit, Selected, Text, response};

attributes! {
    /// `POST /v3/users/{user_id}/application_credentials`.
    pub struct NewApplicationCredential in "application_credential" {
        name: Text<1, 255>,
        description: Description,
        expires_at: Text<0, 64>,
        /// Each has an `id` or a `name`. Without any, it gets all of the caller's.
        roles: List<Json, 100>,
        access_rules: List<Json, 100>,
        secret: Text<0, 255>,
        unrestricted: bool,
    }
}

response! {
    pub struct ApplicationCredential: Decode {
        id: IdOf<ApplicationCredential>,
        name: String,
        description: Option<String>,
        user_id: IdOf<User>,
        project_id: IdOf<Project>,
        system: (),
        expires_at: Option<NaiveTimestamp>,
        unrestricted: Option<bool>,
        roles: Vec<Role>,
        access_rules: Omit<Vec<AccessRule>>,
        /// Only the response to its creation has it.
        secret: Omit<String>,
        links: SelfLink,
    }
    pub struct ApplicationCredentialResponse {
        application_credential: ApplicationCredential,
    }
    pub struct ApplicationCredentials {
        application_credentials: Vec<Selected<ApplicationCredential>>,
        links: ListLinks,
    }

    pub struct AccessRule: Decode {
        id: IdOf<AccessRule>,
        service: String,
        path: String,
        method: String,
        /// A rule within a credential or a token has none.
        links: Omit<SelfLink>,
    }
    pub struct AccessRuleResponse {
        access_rule: AccessRule,
    }
    pub struct AccessRules {
        access_rules: Vec<Selected<AccessRule>>,
        links: ListLinks,
    }
}
