//! Rights: rules, and the callers that they allow something. A service has one table of [`Rule`]s; everything
//! is refused unless a rule allows it.
//!
//! The rules are those of stock's Zed as it comes, where the older rules still count beside the newer ones
//! (`enforce_new_defaults` is off): whoever has the role `admin` anywhere is an administrator everywhere.
//! [`RoleOptions`] can confine that role.

use crate::identity::{Caller, Scope, Tables};
use http_core::query::parse_bool;

/// The options of scoped roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleOptions {
    /// `[oslo_policy] enforce_new_defaults`: the role `admin` rules the cloud only in a token for the system
    /// or for the administrators' project, and the services ask for `reader` or `member`.
    pub are_scoped: bool,
    /// `[resource] admin_project_name`.
    pub admin_project: String,
    /// `[resource] admin_project_domain_name`.
    pub admin_domain: String,
}

impl Default for RoleOptions {
    fn default() -> RoleOptions {
        RoleOptions { are_scoped: false, admin_project: "admin".into(), admin_domain: "Default".into() }
    }
}

impl RoleOptions {
    /// Takes one option of `cloud.conf`.
    pub fn set(&mut self, section: &str, key: &str, value: &str) -> Result<(), String> {
        match (section, key) {
            ("oslo_policy", "enforce_new_defaults") => {
                self.are_scoped = parse_bool(value).ok_or("expected true or false")?;
            }
            ("resource", "admin_project_name") => value.clone_into(&mut self.admin_project),
            ("resource", "admin_project_domain_name") => value.clone_into(&mut self.admin_domain),
            _ => return Err("this cloud has no such option".into()),
        }

        Ok(())
    }

    /// True for a token of the administrators' project.
    pub fn is_admin_project(&self, all: &Tables, caller: &Caller) -> bool {
        let name = |id: Option<&str>| all.projects.get(id?).map(|project| &project.name);
        name(caller.project()) == Some(&self.admin_project)
            && name(caller.scope_domain.as_deref()) == Some(&self.admin_domain)
    }

    /// Makes the `admin` of any other project or domain a member there. All rules and handlers ask
    /// [`Caller::has`], so none of them needs to know this option.
    pub fn confine(&self, all: &Tables, mut caller: Caller) -> Caller {
        if self.are_scoped
            && caller.token.scope != Scope::System
            && !self.is_admin_project(all, &caller)
            && caller.role_names.remove("admin")
        {
            caller.role_names.extend(["member".to_owned(), "reader".to_owned()]);
        }

        caller
    }

    /// True if the caller's roles do not reach for a request to a service other than identity.
    pub fn bars(&self, caller: &Caller, is_change: bool) -> bool {
        if is_stack_user(caller) {
            return true;
        }

        if only_reads(caller) { is_change } else { self.are_scoped && !may_change(caller) }
    }
}

/// The resources that a request is about, as far as rights go.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Target {
    /// The user that it is about, or who owns the resource.
    pub user: Option<String>,
    /// The project that it is about, or that owns the resource.
    pub project: Option<String>,
    /// The domains of all resources that it is about.
    pub domains: Vec<String>,
}

/// One way to be allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grant {
    /// Any valid token.
    Token,
    /// Role `admin`, whatever the token is for.
    Admin,
    /// Role `reader`, and a token for the system.
    SystemReader,
    /// Role `admin`, and a token for the system.
    SystemAdmin,
    /// Role `reader`, and a token for the domain of all that the request is about.
    DomainReader,
    /// A token for the project.
    InProject,
    /// A token for the domain, or for a project in it.
    InDomain,
    /// The user himself.
    Owner,
    /// Role `service`, which services have for each other.
    Service,
}

/// A name, as messages show it, and all ways to be allowed.
pub type Rule = (&'static str, &'static [Grant]);

impl Grant {
    /// True when it allows this.
    pub fn allows(self, caller: &Caller, target: &Target) -> bool {
        let scope = &caller.token.scope;
        let is_system = *scope == Scope::System;

        // (Without a domain there is nothing that it could be equal to.)
        let all_in = |domain: &str| !target.domains.is_empty() && target.domains.iter().all(|d| d == domain);
        match self {
            Grant::Token => true,
            Grant::Admin => caller.has("admin"),
            Grant::SystemReader => is_system && caller.has("reader"),
            Grant::SystemAdmin => is_system && caller.has("admin"),
            Grant::DomainReader => matches!(scope, Scope::Domain(d) if all_in(d)) && caller.has("reader"),
            Grant::InProject => {
                matches!(scope, Scope::Project(p) if Some(p) == target.project.as_ref())
            }
            Grant::InDomain => caller.scope_domain.as_ref().is_some_and(|d| all_in(d)),
            Grant::Owner => target.user.as_ref() == Some(&caller.token.user),
            Grant::Service => caller.has("service"),
        }
    }
}

fn may_change(caller: &Caller) -> bool {
    ["member", "_member_", "admin", "service"].iter().any(|role| caller.has(role))
}

/// True for a user that Heat has made for a stack's guests, who only signal to Heat. In Zed, any role lets
/// its holder create servers.
pub fn is_stack_user(caller: &Caller) -> bool {
    caller.role_names.iter().eq(["heat_stack_user"])
}

/// True for a caller whose highest role is `reader`. Zed lets such a one change all resources of the project.
/// Later releases do not, and neither do we.
pub fn only_reads(caller: &Caller) -> bool {
    caller.has("reader") && !may_change(caller)
}

/// True when one way of this rule allows it. A rule that is not there allows nothing.
pub fn allows(rules: &[Rule], name: &str, caller: &Caller, target: &Target) -> bool {
    let grants = rules.iter().find(|(n, _)| *n == name).map_or(&[][..], |(_, grants)| grants);
    grants.iter().any(|w| w.allows(caller, target))
}
