//! Rights: rules, and the callers that they allow something. A service declares its [`Rule`]s in one file;
//! everything is refused unless a rule allows it.
//!
//! The rules are those of stock's Zed as it comes, where whoever has the role `admin` anywhere is an
//! administrator everywhere. [`RoleOptions`] confines that role, by default in a cloud that release 0.6 or a
//! later one has made.

use crate::ctx::Ctx;
use crate::identity::{
    Actor, Assignment, AssignmentTarget, CHANGING_ROLES, Caller, Grantor, RolesBy, Scope, Tables,
};
use crate::owned::Owned;
use http_core::Fault;
use http_core::query::parse_bool;
use types::Utime;

pub use crate::owned::Target;

/// The options of scoped roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleOptions {
    /// `[oslo_policy] enforce_new_defaults`: the role `admin` rules the cloud only in a token for the system
    /// or for the administrators' project, and the services ask for `reader` or `member`. Without the option
    /// only the first holds, and only in a cloud with strict defaults.
    pub are_scoped: Option<bool>,
    /// `[resource] admin_project_name`.
    pub admin_project: String,
    /// `[resource] admin_project_domain_name`.
    pub admin_domain: String,
}

impl Default for RoleOptions {
    fn default() -> RoleOptions {
        RoleOptions { are_scoped: None, admin_project: "admin".into(), admin_domain: "Default".into() }
    }
}

impl RoleOptions {
    /// Takes one option of `cloud.conf`.
    pub fn set(&mut self, section: &str, key: &str, value: &str) -> Result<(), String> {
        match (section, key) {
            ("oslo_policy", "enforce_new_defaults") => {
                self.are_scoped = Some(parse_bool(value).ok_or("expected true or false")?);
            }
            ("resource", "admin_project_name") => value.clone_into(&mut self.admin_project),
            ("resource", "admin_project_domain_name") => value.clone_into(&mut self.admin_domain),
            _ => return Err("this cloud has no such option".into()),
        }

        Ok(())
    }

    /// True if the role `admin` of an ordinary project rules only that project.
    pub fn confines_admin(&self, all: &Tables) -> bool {
        self.are_scoped.unwrap_or_else(|| all.has_strict_defaults())
    }

    /// True if Zed's rules hold also where releases up to 0.5 allowed more: in a cloud that a later one has
    /// made, unless its operator has turned scoped roles off.
    pub fn is_strict(&self, all: &Tables) -> bool {
        all.has_strict_defaults() && self.confines_admin(all)
    }

    /// True for the id of the administrators' project.
    pub fn is_admin_project(&self, all: &Tables, id: &str) -> bool {
        let project = all.projects.get(id).filter(|project| project.name == self.admin_project);
        let domain = project.and_then(|project| all.projects.get(project.domain.as_deref()?));
        domain.is_some_and(|domain| domain.name == self.admin_domain)
    }

    /// True for a grant of `admin` that rules the cloud only where that role is not confined.
    pub fn is_confinable(&self, all: &Tables, grant: &Assignment) -> bool {
        let is_admin = all.roles.get(&grant.role).is_some_and(|role| role.name == "admin");
        let is_elsewhere = || match &grant.target {
            AssignmentTarget::System => false,
            AssignmentTarget::Domain(_) => true,
            AssignmentTarget::Project(id) => grant.inherited || !self.is_admin_project(all, id),
        };
        is_admin && is_elsewhere()
    }

    /// How many grants in ordinary projects and domains make administrators of the cloud, although the
    /// operator has not chosen that.
    pub fn unconfined_grants(&self, all: &Tables) -> usize {
        if self.are_scoped.is_some() || all.has_strict_defaults() {
            return 0;
        }

        let rules_anyway = |actor: &Actor| matches!(actor, Actor::User(user) if is_system_admin(all, user));
        let grants = all.assignments.iter().filter(|grant| self.is_confinable(all, grant));
        grants.filter(|grant| !rules_anyway(&grant.actor)).count()
    }

    /// True if `admin` in this token may rule the cloud.
    fn has_cloud_scope(&self, all: &Tables, caller: &Caller) -> bool {
        match &caller.token.scope {
            Scope::System => true,
            Scope::Project(id) => self.is_admin_project(all, id),
            // Heat manages its users by such a token. No credential or trust gives one, so its holder could
            // exchange it for a token of the system anyway.
            Scope::Domain(_) => is_system_admin(all, &caller.token.user),
            Scope::None => false,
        }
    }

    /// Makes the `admin` of any other project or domain a member there. All rules ask the [`Caller`] for its
    /// roles, so none of them needs to know this option.
    pub fn confine(&self, all: &Tables, mut caller: Caller) -> Caller {
        if caller.is_admin() && self.confines_admin(all) && !self.has_cloud_scope(all, &caller) {
            caller.role_names.remove("admin");
            caller.role_names.extend(["member".to_owned(), "reader".to_owned()]);
        }

        caller
    }

    /// True if a rule would still let the grantor of a key make this change. A record from before format
    /// level 5 has no grantor, and its key works.
    pub fn still_allows(
        &self,
        all: &Tables,
        now: Utime,
        grantor: Option<&Grantor>,
        rule: Rule,
        record: &impl Owned,
    ) -> bool {
        let Some(grantor) = grantor else { return true };
        let caller = all.caller_of_grantor(grantor, now).map(|caller| self.confine(all, caller));
        caller.is_some_and(|caller| !self.bars(&caller, true) && rule.admits(&caller, &record.target()))
    }

    /// True if the caller's roles do not reach for a request to a service other than identity.
    pub fn bars(&self, caller: &Caller, is_change: bool) -> bool {
        if is_stack_user(caller) {
            return true;
        }

        if only_reads(caller) { is_change } else { self.are_scoped == Some(true) && !may_change(caller) }
    }
}

fn is_system_admin(all: &Tables, user: &str) -> bool {
    let roles = all.roles_at(user, &AssignmentTarget::System);
    all.roles.by(RolesBy::Name(None, "admin")).any(|admin| roles.contains(&admin.id))
}

/// One way to be allowed.
#[derive(Clone, Copy, Debug)]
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
    /// A token for the project that owns what the resource lies in.
    InParentProject,
    /// A token for the domain, or for a project in it.
    InDomain,
    /// The user himself.
    Owner,
    /// Role `service`, which services have for each other.
    Service,
    /// A condition that only one service has.
    If(fn(&Caller, &Target) -> bool),
}

/// The grants of a rule for administrators.
pub const ADMIN: &[Grant] = &[Grant::Admin];
/// Those of a rule for the project that owns the resource.
pub const OWNER: &[Grant] = &[Grant::Admin, Grant::InProject];
/// Those of a rule for any valid token.
pub const ANYBODY: &[Grant] = &[Grant::Token];

/// A right, and all ways to have it.
#[derive(Clone, Copy, Debug)]
pub struct Rule {
    /// Stock's name for it, where stock has the same rule.
    pub name: &'static str,
    pub grants: &'static [Grant],
    /// Its service's answer to others, from the name.
    pub refusal: fn(&str) -> Fault,
}

impl Rule {
    /// True if one of its grants fits.
    pub fn admits(self, caller: &Caller, target: &Target) -> bool {
        self.grants.iter().any(|grant| grant.allows(caller, target))
    }

    /// True if it admits the request's caller, whatever the request is about.
    pub fn allows(self, ctx: &Ctx<'_>) -> bool {
        self.admits(ctx.caller(), &Target::default())
    }

    /// Refuses the callers that it does not admit to this target.
    pub fn check_on(self, ctx: &Ctx<'_>, target: &Target) -> Result<(), Fault> {
        if self.admits(ctx.caller(), target) { Ok(()) } else { Err((self.refusal)(self.name)) }
    }

    /// The same for a request that is about nobody's resources.
    pub fn check(self, ctx: &Ctx<'_>) -> Result<(), Fault> {
        self.check_on(ctx, &Target::default())
    }
}

/// The step from an [`Owned`] record that a caller sees to one that the caller may change or delete.
pub trait ToChange: Owned {
    /// A copy, if the rule allows that.
    fn to_change(&self, ctx: &Ctx<'_>, rule: Rule) -> Result<Self, Fault> {
        rule.check_on(ctx, &self.target())?;
        Ok(self.for_cloud())
    }

    /// The same for a rule that also looks at what the record lies in.
    fn to_change_in(&self, parent: &impl Owned, ctx: &Ctx<'_>, rule: Rule) -> Result<Self, Fault> {
        rule.check_on(ctx, &Target { parent_project: parent.target().project, ..self.target() })?;
        Ok(self.for_cloud())
    }
}

impl<R: Owned> ToChange for R {}

/// Declares a service's rules: first its [`Rule::refusal`], then `CONSTANT = "name", grants;` for each.
#[macro_export]
macro_rules! rules {
    ($refusal:path; $($(#[$doc:meta])* $constant:ident = $name:literal, $grants:expr;)*) => {
        $(
            $(#[$doc])*
            pub const $constant: $crate::rights::Rule =
                $crate::rights::Rule { name: $name, grants: $grants, refusal: $refusal };
        )*
    };
}

impl Grant {
    fn allows(self, caller: &Caller, target: &Target) -> bool {
        let scope = &caller.token.scope;
        let is_system = *scope == Scope::System;
        let is_for = |project: &Option<String>| project.is_some() && caller.project() == project.as_deref();

        // (Without a domain there is nothing that it could be equal to.)
        let all_in = |domain: &str| !target.domains.is_empty() && target.domains.iter().all(|d| d == domain);
        match self {
            Grant::Token => true,
            Grant::Admin => caller.is_admin(),
            Grant::SystemReader => is_system && caller.has("reader"),
            Grant::SystemAdmin => is_system && caller.is_admin(),
            Grant::DomainReader => matches!(scope, Scope::Domain(d) if all_in(d)) && caller.has("reader"),
            Grant::InProject => is_for(&target.project),
            Grant::InParentProject => is_for(&target.parent_project),
            Grant::InDomain => caller.scope_domain.as_ref().is_some_and(|d| all_in(d)),
            Grant::Owner => target.user.as_ref() == Some(&caller.token.user),
            Grant::Service => caller.is_service(),
            Grant::If(condition) => condition(caller, target),
        }
    }
}

fn may_change(caller: &Caller) -> bool {
    CHANGING_ROLES.iter().any(|role| caller.has(role))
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
