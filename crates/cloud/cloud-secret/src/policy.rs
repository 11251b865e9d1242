//! The rules of this service. As in Barbican, the role `admin` opens only the secrets of the project that its
//! token is for, and another project's secret answers 403.

use cloud_state::Ctx;
use cloud_state::key_manager::Entity;
use cloud_state::rights::Grant::{Admin, Token};
use cloud_state::rights::{Rule, only_reads};
use http_core::Fault;

/// An ACL can admit any user, so each handler then checks the [`Access`] to its entity.
pub const USE: Rule = ("key-manager:use", &[Token]);
pub const QUOTAS: Rule = ("key-manager:quotas", &[Admin]);

pub const RULES: &[Rule] = &[USE, QUOTAS];

#[derive(Clone, Copy)]
pub enum Access {
    /// To see all of it but its payload.
    Show,
    /// To get its payload.
    Decrypt,
    /// To change or delete it, and to see its ACL.
    Manage,
}

pub fn denied() -> Fault {
    Fault::forbidden("The request is not allowed. Review your user's rights in the project.")
}

pub fn allows<T>(ctx: &Ctx<'_>, entity: &Entity<T>, access: Access) -> bool {
    let caller = ctx.caller();
    let user = &caller.token.user;
    let is_listed = entity.acl.as_ref().is_some_and(|acl| acl.users.contains(user));

    let is_private = entity.acl.as_ref().is_some_and(|acl| !acl.has_project_access);
    let is_in_project = caller.project() == Some(entity.project.as_str());
    let is_owner = is_in_project && (!is_private || entity.creator == *user || caller.has("admin"));

    match access {
        Access::Show => is_owner || is_listed,
        Access::Decrypt => is_owner && !only_reads(caller) || is_listed,
        Access::Manage => is_owner,
    }
}

/// The project that the caller's token is for.
pub fn project<'c>(ctx: &'c Ctx<'_>) -> Result<&'c str, Fault> {
    ctx.caller().project().ok_or_else(|| Fault::forbidden("The key manager needs a token for a project."))
}
