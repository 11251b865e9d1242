//! The steps of the walk that differ from Zed, each kind with its reason.

use super::Step;
use super::callers::Scope;
use super::table::Record;

#[derive(Clone, Copy)]
pub struct Difference {
    pub reason: &'static str,
    pub applies: fn(&Step<'_>) -> bool,
}

impl Step<'_> {
    fn is(&self, method: &str, path_end: &str) -> bool {
        self.line.method == method && self.line.path.ends_with(path_end)
    }

    fn is_in(&self, service: &str) -> bool {
        self.line.service == service
    }

    fn is_read(&self) -> bool {
        self.line.method == "GET" && !self.line.path.contains("auto-allocated-topology")
    }

    fn has_project(&self) -> bool {
        matches!(self.caller.scope, Scope::Cloud | Scope::First | Scope::Second)
    }

    /// It reads or makes what would belong to the token's project.
    fn needs_project(&self) -> bool {
        let is_proxy =
            ["/v2.1/os-volumes", "/v2.1/os-snapshots"].iter().any(|p| self.line.path.starts_with(p));
        self.record == Record::None
            || self.line.method == "POST"
            || is_proxy
            || self.is("GET", "/qos-specs/{qos_id}")
    }
}

/// Zed's policies allow these, and this cloud refuses them.
pub const STRICTER: &[Difference] = &[
    Difference {
        reason: "Outside identity, a reader changes nothing. Zed takes any role for a member's.",
        applies: |step| step.caller.role == "reader" && !step.is_in("identity") && !step.is_read(),
    },
    Difference {
        reason: "A token for no project makes no resource, and lists no volumes and no secrets.",
        applies: |step| !step.has_project() && !step.is_in("identity") && step.needs_project(),
    },
    Difference {
        reason: "A token without a scope has no catalog and makes no application credential, as in Keystone's code.",
        applies: |step| {
            step.caller.scope == Scope::None
                && (step.is("GET", "/auth/catalog") || step.is("POST", "/application_credentials"))
        },
    },
    Difference {
        reason: "The system's reader sees no credentials, no placement and no quotas of secrets.",
        applies: |step| {
            let is_guarded = ["/credentials", "/project-quotas"].iter().any(|p| step.line.path.contains(p));
            step.caller.name == "system-reader" && (is_guarded || step.is_in("placement"))
        },
    },
    Difference {
        reason: "The system's administrator sees no project's secrets, and so none of their consumers.",
        applies: |step| step.caller.name == "system-admin" && step.line.path.ends_with("/consumers"),
    },
    Difference {
        reason: "Only its own project tags a network or a port. Zed lets all who see it.",
        applies: |step| {
            step.is_in("network") && step.line.path.contains("/tags") && step.record != Record::Own
        },
    },
    Difference {
        reason: "A container takes no secret of another project, and a load balancer no port.",
        applies: |step| {
            let takes = step.is("POST", "/containers") || step.request.contains("vip_port_id");
            takes && step.caller.scope != Scope::First
        },
    },
];

/// Zed's policies refuse these, and this cloud does not. None shows or changes a resource of another project,
/// except to those who administer the cloud.
pub const LAXER: &[Difference] = &[
    Difference {
        reason: "A project's reader sees its secrets without their payloads, as Barbican's role `audit` does.",
        applies: |step| {
            let is_own = step.caller.scope == Scope::First || step.record == Record::None;
            let is_shown = step.is_in("key-manager") && step.is_read() && !step.is("GET", "/payload");
            step.caller.role == "reader" && is_own && is_shown
        },
    },
    Difference {
        reason: "An upgraded cloud, such as the scene's, lets each administrator set quotas of secrets.",
        applies: |step| step.caller.rules_the_cloud() && step.line.path.contains("/project-quotas"),
    },
    Difference {
        reason: "Any token gets the providers, zones and default quotas of load balancers, and empty lists.",
        applies: |step| {
            step.is_in("load-balancer")
                && step.is_read()
                && step.record == Record::None
                && !step.has_project()
        },
    },
];

/// These change a record of another project than the caller's, as they do in Zed.
pub const ACROSS_PROJECTS: &[Difference] = &[
    Difference {
        reason: "An image's owner ends its memberships.",
        applies: |step| {
            step.is_in("image") && step.line.method == "DELETE" && step.caller.scope == Scope::First
        },
    },
    Difference {
        reason: "The key of a transfer takes its volume.",
        applies: |step| step.is("POST", "/accept"),
    },
    Difference {
        reason: "A network's owner deletes any port in it.",
        applies: |step| step.is("DELETE", "/ports/{id}") && step.record == Record::Guest,
    },
    Difference {
        reason: "A user in a secret's ACL becomes its consumer.",
        applies: |step| step.is("POST", "/consumers") && step.record == Record::Shared,
    },
];
