//! What our own clients read of the identity service's responses.

use crate::{IdOf, Lenient, view};

view! {
    /// A token's holder and scope.
    pub struct Token {
        user: User,
        project: Option<Project>,
        roles: Lenient<Vec<Role>>,
        /// In base64, from `POST /v3/s3tokens?signing_key`.
        signing_key: Option<String>,
    }

    /// A user. Within another response it has only an id and a name.
    pub struct User {
        id: IdOf<User>,
        name: Lenient<String>,
        domain_id: Lenient<IdOf<Domain>>,
        enabled: Lenient<bool>,
        email: Lenient<String>,
    }

    /// A project. Within another response it has only an id and a name.
    pub struct Project {
        id: IdOf<Project>,
        name: Lenient<String>,
        domain_id: Lenient<IdOf<Domain>>,
        enabled: Lenient<bool>,
        description: Lenient<String>,
    }

    pub struct Domain {
        id: IdOf<Domain>,
        name: Lenient<String>,
    }

    /// A group of users.
    pub struct Group {
        name: Lenient<String>,
    }

    pub struct Role {
        id: IdOf<Role>,
        name: Lenient<String>,
    }

    /// The role of a user or a group in a scope.
    pub struct RoleAssignment {
        user: Option<User>,
        group: Option<Group>,
        role: Role,
        scope: AssignmentScope,
    }

    /// A project, a domain, or else the system.
    pub struct AssignmentScope {
        project: Option<Project>,
        domain: Option<Domain>,
        inherited_to: Option<String> as "OS-INHERIT:inherited_to",
    }

    /// A service of the catalog.
    pub struct Service {
        id: IdOf<Service>,
    }

    /// An endpoint of the catalog.
    pub struct Endpoint {
        id: IdOf<Endpoint>,
        region_id: Option<String>,
    }

    pub struct ApplicationCredential {
        id: IdOf<ApplicationCredential>,
        /// Only the response to its creation has it.
        secret: Lenient<String>,
    }
}
