//! Grants: a role of somebody somewhere. Single ones, and the list of all.

use crate::lists::page;
use crate::projects::{find as find_project, find_domain, named_domain};
use crate::{roles, users};
use cloud_api::identity::{
    AssignedDomain, AssignedGroup, AssignedProject, AssignedRole, AssignedUser, AssignmentLinks,
    AssignmentScope, Names, RoleAssignment, RoleAssignments, Roles, SystemScope,
};
use cloud_api::{NoContent, Success};
use cloud_state::identity::{Actor, Assignment, AssignmentTarget, MembersBy, Tables};
use cloud_state::table::Row;
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;

/// The actor, scope and kind of grant that the path names. All of it must be there.
fn named(ctx: &Ctx<'_>, all: &Tables) -> Result<(Actor, AssignmentTarget, bool), Fault> {
    let actor = match (ctx.param("user_id"), ctx.param("group_id")) {
        ("", id) if all.groups.get(id).is_none() => {
            return Err(Fault::not_found(format!("Could not find group: {id}.")));
        }
        ("", id) => Actor::Group(id.to_owned()),
        (id, _) => Actor::User(users::find(all, id)?.id.clone()),
    };

    let target = match (ctx.param("project_id"), ctx.param("domain_id")) {
        ("", "") => AssignmentTarget::System,
        ("", id) => AssignmentTarget::Domain(find_domain(all, id)?.id.clone()),
        (id, _) => AssignmentTarget::Project(find_project(all, id)?.id.clone()),
    };
    Ok((actor, target, ctx.request.path.contains("/OS-INHERIT/")))
}

fn assignment(ctx: &Ctx<'_>, all: &Tables) -> Result<Assignment, Fault> {
    let (actor, target, inherited) = named(ctx, all)?;
    let role = roles::find(all, ctx.param("role_id"))?;
    Ok(Assignment { actor, target, role: role.id.clone(), inherited })
}

/// `GET .../roles`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Roles>, Halt> {
    let all = &state.identity;
    let (actor, target, inherited) = named(ctx, all)?;
    let prefix = actor.prefix();
    let there = all.assignments.starting(&prefix).filter(|a| a.target == target && a.inherited == inherited);
    let there = there.filter_map(|a| all.roles.get(&a.role));
    let (roles, links) = page(ctx, &["name"], there.map(|role| roles::view(ctx, role)))?;
    Ok(Success::new(Roles { roles, links }))
}

/// `GET .../roles/{role_id}`.
pub fn check(ctx: &Ctx<'_>, state: &State) -> Result<NoContent, Halt> {
    let a = assignment(ctx, &state.identity)?;
    if state.identity.assignments.get(&a.key()).is_none() {
        return Err(Fault::not_found(format!("Could not find role assignment with role: {}.", a.role)).into());
    }
    Ok(NoContent::EMPTY)
}

/// `PUT .../roles/{role_id}`.
pub fn add(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let a = assignment(ctx, &state.identity)?;
    state.identity.assignments.put(a);
    Ok(NoContent::EMPTY)
}

/// `DELETE .../roles/{role_id}`.
pub fn remove(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    check(ctx, state)?;
    let a = assignment(ctx, &state.identity)?;
    state.identity.assignments.remove(&a.key());
    Ok(NoContent::EMPTY)
}

/// Lines of one list.
const LINES_MAX: usize = 50_000;

/// One line of the list: an assignment, or what follows from one.
struct Line<'s> {
    from: &'s Assignment,
    /// The user that has the role in effect.
    user: Option<String>,
    target: AssignmentTarget,
    role: String,
}

/// The effects of an assignment: for each user of a group, in each project that inherits it, with each role
/// that comes along.
fn effects<'s>(all: &'s Tables, a: &'s Assignment, user: Option<&str>) -> Vec<Line<'s>> {
    let mut users = match &a.actor {
        Actor::User(u) => vec![u.clone()],
        Actor::Group(g) => all.members.by(MembersBy::Group(g)).map(|m| m.user.clone()).collect(),
    };
    users.retain(|u| user.is_none_or(|wanted| wanted == u));

    let targets = if a.inherited && !users.is_empty() {
        let targets = all.projects.iter().map(|p| AssignmentTarget::Project(p.id.clone()));
        targets.filter(|p| all.counts(a, p)).collect()
    } else {
        vec![a.target.clone()]
    };

    let mut lines = Vec::new();
    for user in &users {
        for target in &targets {
            if lines.len() > LINES_MAX {
                return lines;
            }

            // A role of a domain counts only by the roles that it implies.
            let is_global = |role: &String| all.roles.get(role).is_some_and(|role| role.domain.is_none());
            for role in all.with_implied([a.role.clone()].into()).into_iter().filter(is_global) {
                let user = Some(user.clone());
                let target = target.clone();
                lines.push(Line { from: a, user, target, role });
            }
        }
    }

    lines
}

fn line_links(ctx: &Ctx<'_>, line: &Line<'_>) -> AssignmentLinks {
    let a = line.from;
    let (whose, actor) = match &a.actor {
        Actor::User(id) => ("users", id),
        Actor::Group(id) => ("groups", id),
    };
    let (extension, end) = if a.inherited { ("/OS-INHERIT", "/inherited_to_projects") } else { ("", "") };
    let target = match &a.target {
        AssignmentTarget::Project(id) => format!("projects/{id}"),
        AssignmentTarget::Domain(id) => format!("domains/{id}"),
        AssignmentTarget::System => "system".to_owned(),
    };

    let root = &ctx.root;
    AssignmentLinks {
        assignment: format!("{root}/v3{extension}/{target}/{whose}/{actor}/roles/{}{end}", a.role),
        membership: match (&line.user, &a.actor) {
            (Some(user), Actor::Group(group)) => Some(format!("{root}/v3/groups/{group}/users/{user}")),
            _ => None,
        },
        prior_role: (line.role != a.role).then(|| format!("{root}/v3/roles/{}", a.role)),
    }
}

fn line_view(ctx: &Ctx<'_>, all: &Tables, line: &Line<'_>, with_names: bool) -> RoleAssignment {
    let names = |name: Option<&String>, domain: Option<&str>| match with_names {
        true => Names { name: Some(name.cloned()), domain: domain.map(|id| named_domain(all, id)) },
        false => Names::default(),
    };
    let project_names = |id: &str| {
        let p = all.projects.get(id);
        names(p.map(|p| &p.name), p.and_then(|p| p.domain.as_deref()))
    };

    let inherited_to = line.from.inherited.then(|| "projects".to_owned());
    let mut scope = AssignmentScope { inherited_to, ..AssignmentScope::default() };
    match &line.target {
        AssignmentTarget::Project(id) => {
            scope.project = Some(AssignedProject { id: id.into(), names: project_names(id) })
        }
        AssignmentTarget::Domain(id) => {
            scope.domain = Some(AssignedDomain { id: id.into(), names: project_names(id) })
        }
        AssignmentTarget::System => scope.system = Some(SystemScope { all: true }),
    }

    let (user, group) = match (&line.user, &line.from.actor) {
        (Some(id), _) | (None, Actor::User(id)) => {
            let u = all.users.get(id);
            let names = names(u.map(|u| &u.name), u.map(|u| u.domain.as_str()));
            (Some(AssignedUser { id: id.into(), names }), None)
        }
        (None, Actor::Group(id)) => {
            let g = all.groups.get(id);
            let names = names(g.map(|g| &g.name), g.map(|g| g.domain.as_str()));
            (None, Some(AssignedGroup { id: id.clone(), names }))
        }
    };

    let role = all.roles.get(&line.role);
    let role = AssignedRole {
        id: line.role.as_str().into(),
        names: names(role.map(|r| &r.name), role.and_then(|r| r.domain.as_deref())),
    };
    RoleAssignment { links: line_links(ctx, line), scope, user, group, role }
}

/// `GET /v3/role_assignments`.
pub fn assignments(ctx: &Ctx<'_>, state: &State) -> Result<Success<RoleAssignments>, Halt> {
    let all = &state.identity;
    let param = |key: &str| ctx.request.query(key).filter(|v| !v.is_empty());
    let is_effective = ctx.request.flag("effective") == Some(true);

    let names = ctx.request.flag("include_names") == Some(true);
    let user = param("user.id");
    let group = param("group.id");
    let role = param("role.id");
    let project = param("scope.project.id");
    let domain = param("scope.domain.id");
    let system = param("scope.system").is_some();

    let inherited = ctx.request.query("scope.OS-INHERIT:inherited_to").map(|to| to == "projects");
    let with_subtree = ctx.request.flag("include_subtree") == Some(true);
    let scopes = [project.is_some(), domain.is_some(), system].into_iter().filter(|is| *is).count();
    let contradictions = [
        (scopes > 1, "Specify only one of project, domain and system."),
        (user.is_some() && group.is_some(), "Specify a user or group, not both."),
        (with_subtree && project.is_none(), "scope.project.id must be specified if include_subtree is."),
    ];

    if let Some((_, message)) = contradictions.into_iter().find(|(is, _)| *is) {
        return Err(Fault::bad_request(message).into());
    }
    if is_effective && group.is_some() {
        return Err(Fault::bad_request(
            "Combining effective and group filter will always result in an empty list.",
        )
        .into());
    }

    let mut lines = Vec::new();
    for a in all.assignments.iter() {
        match is_effective {
            // Keystone lists no effective roles on the system. Here `scope.system` asks for them.
            true if a.target == AssignmentTarget::System && !system => {}
            true => lines.extend(effects(all, a, user.as_deref())),
            false => lines.push(Line { from: a, user: None, target: a.target.clone(), role: a.role.clone() }),
        }
        if lines.len() > LINES_MAX {
            return Err(Fault::new(413, "The list is too long. Ask for one user.").into());
        }
    }

    let is_in = |target: &AssignmentTarget, domain: &str| match target {
        AssignmentTarget::Project(id) | AssignmentTarget::Domain(id) => {
            all.projects.get(id).is_some_and(|p| p.domain_id() == domain)
        }
        AssignmentTarget::System => false,
    };

    let is_below = |target: &AssignmentTarget, top: &str| match target {
        AssignmentTarget::Project(id) => {
            all.projects.get(id).is_some_and(|p| all.above(p).iter().any(|a| a.id == top))
        }
        _ => false,
    };

    let fits = |l: &Line<'_>| {
        let who = match (&l.user, &l.from.actor) {
            (Some(u), _) | (None, Actor::User(u)) => Some(u),
            _ => None,
        };
        user.as_ref().is_none_or(|u| who == Some(u))
            && group.as_ref().is_none_or(|g| l.from.actor == Actor::Group(g.clone()))
            && role.as_ref().is_none_or(|r| *r == l.role)
            && project.as_ref().is_none_or(|p| {
                l.target == AssignmentTarget::Project(p.clone()) || with_subtree && is_below(&l.target, p)
            })
            && domain.as_ref().is_none_or(|d| l.target == AssignmentTarget::Domain(d.clone()))
            && (!system || l.target == AssignmentTarget::System)
            && inherited.is_none_or(|is| is == l.from.inherited)
            && ctx.only_domain().is_none_or(|d| is_in(&l.target, d))
    };

    let lines = lines.into_iter().filter(fits).map(|l| line_view(ctx, all, &l, names));
    let (role_assignments, links) = page(ctx, &[], lines)?;
    Ok(Success::new(RoleAssignments { role_assignments, links }))
}
