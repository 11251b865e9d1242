//! The rules of this service. As in Octavia, another project's resource answers 403.

use crate::kind::ResourceKind;
use cloud_state::rights::Grant::{Admin, InProject, SystemReader, Token};
use cloud_state::rights::{self, Rule, Target};
use cloud_state::service::May;
use cloud_state::{Ctx, State};
use http_core::Fault;

/// A list has only what its caller may [`READ`]. A creation checks [`WRITE`] for the project in its body.
pub const USE: Rule = ("load-balancer:use", &[Token]);
pub const READ: Rule = ("load-balancer:read", &[Admin, SystemReader, InProject]);
pub const READ_GLOBAL: Rule = ("load-balancer:read-global", &[Admin, SystemReader]);
pub const WRITE: Rule = ("load-balancer:write", &[Admin, InProject]);
pub const ADMIN: Rule = ("load-balancer:admin", &[Admin]);

pub const RULES: &[Rule] = &[USE, READ, READ_GLOBAL, WRITE, ADMIN];

fn of_project(project: Option<&str>) -> Target {
    Target { project: project.map(str::to_owned), ..Target::default() }
}

pub fn allows(ctx: &Ctx<'_>, rule: Rule, project: &str) -> bool {
    rights::allows(RULES, rule.0, ctx.caller(), &of_project(Some(project)))
}

pub fn check(ctx: &Ctx<'_>, rule: Rule, project: &str) -> Result<(), Fault> {
    match allows(ctx, rule, project) {
        true => Ok(()),
        false => Err(Fault::forbidden("Policy does not allow this request to be performed.")),
    }
}

/// The owner of the resource in the path. Without one it is the caller, who then learns that.
fn owner<T: ResourceKind>(ctx: &Ctx<'_>, state: &State) -> Target {
    let id = Some(ctx.param("parent")).filter(|id| !id.is_empty()).unwrap_or(ctx.param("id"));
    of_project(T::table(&state.balancer).get(id).map(|row| row.project.as_str()).or(ctx.caller().project()))
}

/// For the first resource in the path, which is a `T`.
pub const fn on<T: ResourceKind>(rule: Rule) -> May {
    May::Rule(rule.0, owner::<T>)
}

/// For the project in the path.
pub const READ_QUOTA: May = May::Rule(READ.0, |ctx, _| of_project(Some(ctx.param("project_id"))));
