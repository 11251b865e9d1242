//! Roles, and their assignments.

use super::attributes::{IdText, attributes};
use super::common::{Description, Extra, ListLinks, SelfLink};
use super::projects::{Domain, NamedDomain, Project};
use super::users::User;
use crate::object::Object;
use crate::{Flatten, IdOf, Ignored, Omit, Selected, Text, response};

attributes! {
    /// `POST /v3/roles`, `PATCH /v3/roles/{role_id}`.
    pub struct RoleRequest in "role" {
        name: Text<1, 255>,
        domain_id: IdText<Domain>,
        description: Description,
        options: Object,
        id: Ignored,
        links: Ignored,
    }
}

response! {
    pub struct Role: Decode {
        extra: Extra,
        id: IdOf<Role>,
        name: String,
        domain_id: Option<IdOf<Domain>>,
        description: Option<String>,
        options: Object,
        /// A role within an application credential has none.
        links: Omit<SelfLink>,
    }
    pub struct RoleResponse {
        role: Role,
    }
    pub struct Roles {
        roles: Vec<Selected<Role>>,
        links: ListLinks,
    }

    /// The role of a user or a group in a scope.
    pub struct RoleAssignment: Decode {
        links: AssignmentLinks,
        scope: AssignmentScope,
        user: Omit<AssignedUser>,
        group: Omit<AssignedGroup>,
        role: AssignedRole,
    }
    pub struct RoleAssignments {
        role_assignments: Vec<Selected<RoleAssignment>>,
        links: ListLinks,
    }
    pub struct AssignmentLinks: Decode {
        assignment: String,
        /// With `?effective`, for a role that comes from a group.
        membership: Omit<String>,
        /// With `?effective`, for a role that another one implies.
        prior_role: Omit<String>,
    }
    /// A project, a domain or the system.
    #[derive(Default)]
    pub struct AssignmentScope: Decode {
        project: Omit<AssignedProject>,
        domain: Omit<AssignedDomain>,
        system: Omit<SystemScope>,
        inherited_to: Omit<String> as "OS-INHERIT:inherited_to",
    }
    pub struct SystemScope: Decode {
        all: bool,
    }

    /// What `?include_names` adds to an id in an assignment.
    #[derive(Default)]
    pub struct Names: Decode {
        name: Omit<Option<String>>,
        domain: Omit<NamedDomain>,
    }
    pub struct AssignedUser: Decode {
        id: IdOf<User>,
        names: Flatten<Names>,
    }
    pub struct AssignedGroup: Decode {
        id: String,
        names: Flatten<Names>,
    }
    pub struct AssignedRole: Decode {
        id: IdOf<Role>,
        names: Flatten<Names>,
    }
    pub struct AssignedProject: Decode {
        id: IdOf<Project>,
        names: Flatten<Names>,
    }
    pub struct AssignedDomain: Decode {
        id: IdOf<Domain>,
        names: Flatten<Names>,
    }
}

impl Names {
    /// Empty without `?include_names`.
    pub fn name(&self) -> &str {
        self.name.as_ref().and_then(Option::as_deref).unwrap_or_default()
    }
}
