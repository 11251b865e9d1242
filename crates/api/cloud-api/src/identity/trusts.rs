//! Trusts: a user lends roles to another.

use super::common::{ListLinks, Reference, SelfLink};
use super::roles::Role;
use crate::{Count, Defaulted, List, Selected, Timestamp, request, response};

request! {
    /// `POST /v3/OS-TRUST/trusts`.
    pub struct CreateTrust: Open {
        trust: NewTrust,
    }
    pub struct NewTrust: Open {
        trustor_user_id: Reference,
        trustee_user_id: Reference,
        impersonation: bool,
        project_id: Option<Reference>,
        roles: Defaulted<List<RoleReference, 100>>,
        expires_at: Option<Timestamp>,
        remaining_uses: Option<Count<1>>,
        allow_redelegation: Defaulted<bool>,
    }
    /// A role, by its id or its name.
    pub struct RoleReference: Open {
        id: Option<Reference>,
        name: Option<Reference>,
    }
    /// `GET /v3/OS-TRUST/trusts`.
    pub struct TrustsQuery: Open {
        trustor_user_id: Option<Reference>,
        trustee_user_id: Option<Reference>,
    }
}

response! {
    pub struct TrustView {
        id: String,
        trustor_user_id: String,
        trustee_user_id: String,
        project_id: Option<String>,
        impersonation: bool,
        expires_at: Option<Timestamp>,
        remaining_uses: Option<u64>,
        redelegation_count: u64,
        redelegated_trust_id: (),
        deleted_at: (),
        roles: Vec<Role>,
        roles_links: ListLinks,
        links: SelfLink,
    }
    pub struct TrustResponse {
        trust: TrustView,
    }
    /// A list of them.
    pub struct Trusts {
        trusts: Vec<Selected<TrustView>>,
        links: ListLinks,
    }
    /// The roles of a trust.
    pub struct TrustRoles {
        roles: Vec<Role>,
        links: ListLinks,
    }
    pub struct TrustRole {
        role: Role,
    }
}
