//! The cloud's administrators: no request leaves it without one, and the operator can make one anew.

use crate::bootstrap::{id, project};
use cloud_state::identity::{
    Actor, Assignment, AssignmentTarget, CredentialsBy, Extra, MULTI_FACTOR_ENABLED, MembersBy,
    PasswordState, Project, ProjectsBy, Role, RolesBy, Tables, User, UsersBy, micros,
};
use cloud_state::rights::RoleOptions;
use cloud_state::{Ctx, State};
use http_core::Fault;
use ldap_core::DEFAULT_DOMAIN;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use types::Utime;

/// The name of the role, and of a new cloud's first user.
const ADMIN: &str = "admin";
/// The steward's user has the role `admin`, but nobody knows its password.
const STEWARD: &str = "loligo-steward";

/// How far the strongest administrator gets.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    Nobody,
    /// Only by a token for the system, which neither the web page nor an `openrc` gives.
    System,
    Project,
}

fn admin_role(all: &Tables) -> Option<&Role> {
    all.roles.by(RolesBy::Name(None, ADMIN)).next()
}

/// True if a directory or an identity provider decides who logs in as this user.
fn is_external(all: &Tables, user: &User) -> bool {
    all.mirror_of_user(user).is_some() || user.federated_ids().next().is_some()
}

fn can_log_in(all: &Tables, user: &str) -> bool {
    let Some(user) = all.active_user(user) else { return false };
    let is_steward = user.domain == DEFAULT_DOMAIN && user.name == STEWARD;
    !is_steward && (user.password.is_some() || is_external(all, user))
}

/// True if the role `admin` in this project rules the cloud.
fn rules_cloud(all: &Tables, options: &RoleOptions, project: &str) -> bool {
    all.active_project(project).is_some_and(|project| !project.is_domain())
        && (!options.confines_admin(all) || options.is_admin_project(all, project))
}

fn reach_of(all: &Tables, options: &RoleOptions, grant: &Assignment) -> Reach {
    let has_holder = match &grant.actor {
        Actor::User(user) => can_log_in(all, user),
        Actor::Group(group) => {
            all.members.by(MembersBy::Group(group)).any(|member| can_log_in(all, &member.user))
        }
    };
    let is_inherited_by = |project: &Project| {
        all.counts(grant, &AssignmentTarget::Project(project.id.clone()))
            && rules_cloud(all, options, &project.id)
    };

    match &grant.target {
        _ if !has_holder => Reach::Nobody,
        AssignmentTarget::System => Reach::System,
        _ if grant.inherited && all.projects.iter().any(is_inherited_by) => Reach::Project,
        AssignmentTarget::Project(id) if !grant.inherited && rules_cloud(all, options, id) => Reach::Project,
        _ => Reach::Nobody,
    }
}

fn reach(all: &Tables, options: &RoleOptions) -> Reach {
    let Some(role) = admin_role(all) else { return Reach::Nobody };

    let mut best = Reach::Nobody;
    for grant in all.assignments.iter().filter(|grant| grant.role == role.id) {
        best = best.max(reach_of(all, options, grant));
        if best == Reach::Project {
            break;
        }
    }
    best
}

/// Refuses a request that locks the last administrator out, whether by a change of a user, a group, a grant,
/// a role, a project or a domain.
pub fn check_one_remains(ctx: &Ctx<'_>, before: &Tables, after: &Tables) -> Result<(), Fault> {
    let Some(caller) = &ctx.caller else { return Ok(()) };
    let options = &ctx.local.options.roles;

    // Nobody else changes those records, and this spares most requests the search.
    let Some(role) = admin_role(before).filter(|role| caller.roles.contains(&role.id)) else { return Ok(()) };
    if let Some(project) = caller.project()
        && admin_role(after).is_some_and(|now| now.id == role.id)
        && can_log_in(after, &caller.token.user)
        && rules_cloud(after, options, project)
        && after
            .roles_at(&caller.token.user, &AssignmentTarget::Project(project.to_owned()))
            .contains(&role.id)
    {
        return Ok(());
    }

    if reach(after, options) >= reach(before, options) {
        return Ok(());
    }
    Err(Fault::conflict(format!(
        "This would lock the last administrator out. First give another user the role admin in the project {}.",
        options.admin_project
    )))
}

/// Refuses a request that would end the backups: one that deletes, disables or renames the steward's user, or
/// takes its role or project away. A steward without its credential is retired, and not protected.
pub fn check_steward_remains(ctx: &Ctx<'_>, before: &Tables, after: &Tables) -> Result<(), Fault> {
    let Some(steward) = before.users.by(UsersBy::Name(DEFAULT_DOMAIN, STEWARD)).next() else { return Ok(()) };
    let Some(credential) = before.credentials.by(CredentialsBy::Name(&steward.id, STEWARD)).next() else {
        return Ok(());
    };

    let project = AssignmentTarget::Project(credential.project.clone());
    let is_administrator = |all: &Tables| {
        all.active_user(&steward.id).is_some_and(|user| user.name == STEWARD)
            && rules_cloud(all, &ctx.local.options.roles, &credential.project)
            && admin_role(all).is_some_and(|role| all.roles_at(&steward.id, &project).contains(&role.id))
    };
    if is_administrator(after) || !is_administrator(before) {
        return Ok(());
    }

    Err(Fault::conflict(format!(
        "This would lock out the user {STEWARD}, which makes the cloud's backups. To end them on purpose, first \
         delete its application credential {STEWARD}."
    )))
}

/// The names by which an administrator logs in.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct AdminLogin {
    pub user: String,
    pub user_domain: String,
    pub project: String,
    pub project_domain: String,
}

impl Default for AdminLogin {
    /// Those of a new cloud.
    fn default() -> AdminLogin {
        AdminLogin {
            user: ADMIN.into(),
            user_domain: "Default".into(),
            project: ADMIN.into(),
            project_domain: "Default".into(),
        }
    }
}

/// What [`reset`] needs beside the records.
pub struct AdminReset<'a> {
    pub options: &'a RoleOptions,
    pub password_hash: String,
    pub now: Utime,
    /// For the ids of what is missing.
    pub random: [u8; 32],
}

/// The enabled project of this name in a domain, or such a domain. It is made if it is missing.
fn open_project(all: &mut Tables, domain: Option<&str>, name: &str, new_id: String) -> Project {
    let found = all.projects.by(ProjectsBy::Name(domain, name)).next().cloned();
    let found = found.unwrap_or_else(|| project(new_id, name, domain, ""));

    let path: Vec<Project> = all.above(&found).into_iter().chain([&found]).cloned().collect();
    for step in path {
        all.projects.put(Project { enabled: true, ..step });
    }
    found
}

/// The user `admin`, or a new one. If that name is an external user's, it is `admin-2` and so on.
fn local_admin(all: &Tables, domain: &str, new_id: String) -> User {
    let mut name = ADMIN.to_owned();
    let mut number = 1;
    loop {
        match all.users.by(UsersBy::Name(domain, &name)).next() {
            Some(user) if !is_external(all, user) => return user.clone(),
            Some(_) => number += 1,
            None => return User::new(new_id, name, domain.to_owned()),
        }
        name = format!("{ADMIN}-{number}");
    }
}

/// Makes the user `admin` an administrator with a new password and no second factor. It makes or enables
/// whatever that takes: the user, its domain, the administrators' project, the role and its grants.
pub fn reset(state: &mut State, reset: AdminReset<'_>) -> AdminLogin {
    let AdminReset { options, password_hash, now, random } = reset;
    let keeps_unlocking = state.level() >= CloudLevel::V2;
    let all = &mut state.identity;

    let default_name = all.projects.get(DEFAULT_DOMAIN).map_or("Default", |domain| &domain.name).to_owned();
    let user_domain = open_project(all, None, &default_name, DEFAULT_DOMAIN.to_owned());
    let project_domain = open_project(all, None, &options.admin_domain, id(&random, "domain"));
    let admins = open_project(all, Some(&project_domain.id), &options.admin_project, id(&random, "project"));

    let role = admin_role(all).cloned().unwrap_or_else(|| Role {
        id: id(&random, "role"),
        name: ADMIN.to_owned(),
        domain: None,
        description: None,
        options: Extra::new(),
        extra: Extra::new(),
    });

    let mut user = local_admin(all, &user_domain.id, id(&random, "user"));
    user.enabled = true;
    user.password = Some(password_hash);
    user.password_state =
        PasswordState { unlocked: keeps_unlocking.then(|| now.into()), ..PasswordState::default() };
    user.tokens_from = micros(now);
    user.options.remove(MULTI_FACTOR_ENABLED);

    for target in [AssignmentTarget::Project(admins.id), AssignmentTarget::System] {
        let actor = Actor::User(user.id.clone());
        all.assignments.put(Assignment { actor, target, role: role.id.clone(), inherited: false });
    }

    let login = AdminLogin {
        user: user.name.clone(),
        user_domain: user_domain.name,
        project: admins.name,
        project_domain: project_domain.name,
    };
    all.roles.put(role);
    all.users.put(user);
    login
}
