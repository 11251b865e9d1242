//! The rules of this service. As in Barbican, the role `admin` opens only the secrets of the project that its
//! token is for, and another project's secret answers 403.

use cloud_state::identity::Caller;
use cloud_state::rights::Grant::{Admin, If, SystemAdmin};
use cloud_state::rights::{ANYBODY, Target, only_reads};
use cloud_state::{Ctx, State};
use http_core::Fault;

pub fn denied() -> Fault {
    Fault::forbidden("The request is not allowed. Review your user's rights in the project.")
}

fn refusal(_: &str) -> Fault {
    denied()
}

fn is_listed(caller: &Caller, target: &Target) -> bool {
    target.readers.contains(&caller.token.user)
}

/// An ACL can shut out all of the project but the creator and the administrators.
fn is_owner(caller: &Caller, target: &Target) -> bool {
    let is_in_project = caller.project().is_some() && caller.project() == target.project.as_deref();

    let is_creator = target.user.as_ref() == Some(&caller.token.user);
    is_in_project && (!target.is_private || is_creator || caller.is_admin())
}

fn is_writing_owner(caller: &Caller, target: &Target) -> bool {
    is_owner(caller, target) && !only_reads(caller)
}

fn is_service_admin(caller: &Caller, _: &Target) -> bool {
    caller.role_names.contains("key-manager:service-admin")
}

cloud_state::rules! {
    refusal;
    /// An ACL can admit any user, so each handler then checks one of the other rules on its entity.
    USE = "key-manager:use", ANYBODY;
    /// To manage the quotas of all projects. Each handler then calls [`check_quotas`].
    QUOTAS = "key-manager:quotas", &[Admin, If(is_service_admin)];
    /// Barbican's own rule for that.
    STRICT_QUOTAS = "key-manager:quotas", &[SystemAdmin, If(is_service_admin)];
    /// To see all of an entity but its payload, and to be its consumer.
    SHOW = "key-manager:show", &[If(is_owner), If(is_listed)];
    /// To get its payload.
    DECRYPT = "key-manager:decrypt", &[If(is_writing_owner), If(is_listed)];
    /// To change or delete it, and to see its ACL.
    MANAGE = "key-manager:manage", &[If(is_owner)];
}

/// In a cloud that a release up to 0.5 has made, each administrator keeps the right to manage quotas.
pub fn check_quotas(ctx: &Ctx<'_>, state: &State) -> Result<(), Fault> {
    if ctx.local.options.roles.is_strict(&state.identity) && !STRICT_QUOTAS.allows(ctx) {
        return Err(Fault::forbidden(
            "Quotas of secrets need an administrator's token for the system, or the role key-manager:service-admin.",
        ));
    }
    Ok(())
}

/// The project that the caller's token is for.
pub fn project<'c>(ctx: &'c Ctx<'_>) -> Result<&'c str, Fault> {
    ctx.caller().project().ok_or_else(|| Fault::forbidden("The key manager needs a token for a project."))
}
