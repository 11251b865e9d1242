//! The rules of this service. As in Octavia, another project's resource answers 403.

use crate::kind::ResourceKind;
use cloud_state::rights::Grant::{Admin, InProject, SystemReader};
use cloud_state::rights::{self, Rule, Target};
use cloud_state::service::May;
use cloud_state::{Ctx, State};
use http_core::Fault;

fn refusal(_: &str) -> Fault {
    Fault::forbidden("Policy does not allow this request to be performed.")
}

cloud_state::rules! {
    refusal;
    /// A list has only what its caller may [`READ`]. A creation checks [`WRITE`] for the project in its body.
    USE = "load-balancer:use", rights::ANYBODY;
    READ = "load-balancer:read", &[Admin, SystemReader, InProject];
    READ_GLOBAL = "load-balancer:read-global", &[Admin, SystemReader];
    WRITE = "load-balancer:write", rights::OWNER;
    ADMIN = "load-balancer:admin", rights::ADMIN;
}

/// The owner of the resource in the path. Without one it is the caller, who then learns that.
fn owner<T: ResourceKind>(ctx: &Ctx<'_>, state: &State) -> Target {
    let id = Some(ctx.param("parent")).filter(|id| !id.is_empty()).unwrap_or(ctx.param("id"));
    let project = T::table(&state.balancer).get(id).map(|row| row.project.as_str());
    project.or(ctx.caller().project()).map(Target::project).unwrap_or_default()
}

/// For the first resource in the path, which is a `T`.
pub const fn on<T: ResourceKind>(rule: Rule) -> May {
    May::Rule(rule, owner::<T>)
}

/// For the project in the path.
pub const READ_QUOTA: May = May::Rule(READ, |ctx, _| Target::project(ctx.param("project_id")));
