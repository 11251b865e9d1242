//! Keystone's records. The source's roles, and its `admin`, take the places of those that every cloud has.

use crate::hashes;
use crate::record::{Import, Record, check_new, need, refuse};
use cloud_state::compute::{self, KeyPair, ServersBy};
use cloud_state::identity::{
    AccessRule, Actor, Assignment, AssignmentTarget, Credential, Endpoint, Extra, Group, GroupsBy,
    IMPORTED_HASH, Implied, LOGIN_METHODS, Membership, PasswordState, Project, ProjectsBy, Region, Role,
    RolesBy, Secret, Tables, Trust, User, UserCredential, UsersBy,
};
use cloud_state::image::ImagesBy;
use cloud_state::key_manager::{self, Details, Entity};
use cloud_state::network::{self, NetworksBy, PoolsBy, PortsBy, QosBy, RoutersBy, RulesBy};
use cloud_state::table::{Row, Table};
use cloud_state::vault::mac;
use cloud_state::{Owned, State, Timestamp, uuid_of};
use http_core::Fault;
use serde_json::Value;

const DEFAULT_DOMAIN: &str = "default";
const ADMIN: &str = "admin";
const NAME_TAKEN: &str = "This cloud has one with its name. Rename one of them.";

/// Rewrites the rows that `change` makes different.
fn rewrite<R: Row + Clone>(table: &mut Table<R>, change: impl Fn(&mut R) -> bool) {
    for mut row in table.iter().cloned().collect::<Vec<_>>() {
        let key = row.key();
        if change(&mut row) {
            table.remove(&key);
            table.put(row);
        }
    }
}

/// The same for those of projects and users.
fn rewrite_owned<R: Row + Owned>(table: &mut Table<R>, change: impl Fn(&mut R) -> bool) {
    for mut row in table.iter().map(Owned::for_cloud).collect::<Vec<_>>() {
        let key = row.key();
        if change(&mut row) {
            table.remove_for_cloud(&key);
            table.put(row);
        }
    }
}

/// True if it was the old id.
fn swap_id(id: &mut String, old: &str, new: &str) -> bool {
    let is_old = id == old;
    if is_old {
        new.clone_into(id);
    }
    is_old
}

/// A role, user or project gets another id in all of identity's records. Ids are unique across kinds.
fn change_id(all: &mut Tables, old: &str, new: &str) {
    let swap = |id: &mut String| swap_id(id, old, new);
    let swap_some = |id: &mut Option<String>| id.as_mut().is_some_and(swap);
    rewrite(&mut all.assignments, |a| {
        let (Actor::User(actor) | Actor::Group(actor)) = &mut a.actor;
        let is_there = match &mut a.target {
            AssignmentTarget::Project(id) => swap(id),
            AssignmentTarget::Domain(_) | AssignmentTarget::System => false,
        };
        is_there | swap(actor) | swap(&mut a.role)
    });

    rewrite(&mut all.implied, |i| swap(&mut i.prior) | swap(&mut i.implied));
    rewrite(&mut all.members, |m| swap(&mut m.user));
    rewrite_owned(&mut all.credentials, |c| {
        swap(&mut c.user) | swap(&mut c.project) | c.roles.iter_mut().any(swap)
    });

    rewrite_owned(&mut all.access_rules, |r| swap(&mut r.user));
    rewrite_owned(&mut all.user_credentials, |c| swap(&mut c.user) | swap_some(&mut c.project));
    rewrite(&mut all.users, |u| swap_some(&mut u.default_project));
    rewrite(&mut all.projects, |p| swap_some(&mut p.parent));
    rewrite_owned(&mut all.trusts, |t: &mut Trust| {
        let had_role = t.roles.remove(old) && t.roles.insert(new.to_owned());
        had_role | swap(&mut t.trustor) | swap(&mut t.trustee) | swap_some(&mut t.project)
    });
}

/// A user gets another id as the creator of secrets or containers, and in their ACLs.
fn change_user_id<T: Details>(table: &mut Table<Entity<T>>, old: &str, new: &str) {
    rewrite_owned(table, |entity| {
        let mut is_changed = swap_id(&mut entity.creator, old, new);
        for reader in entity.acl.iter_mut().flat_map(|acl| &mut acl.users) {
            is_changed |= swap_id(reader, old, new);
        }
        is_changed
    });
}

/// Clients name the source's region, so it gets this cloud's endpoints.
pub fn region(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.identity;
    let id = r.text("id");
    if all.regions.get(&id).is_some() {
        return Ok(());
    }

    let own = all.endpoints.iter().next().and_then(|endpoint| endpoint.region.clone());
    for endpoint in all.endpoints.iter().filter(|e| e.region == own).cloned().collect::<Vec<_>>() {
        let copy = uuid_of(&mac(id.as_bytes(), &[endpoint.id.as_bytes()])).replace('-', "");
        all.endpoints.put(Endpoint { id: copy, region: Some(id.clone()), ..endpoint });
    }
    all.regions.put(Region { id, description: r.text("description"), parent: None, extra: Extra::new() });
    Ok(())
}

/// All options are kept. Those that this cloud does not know are left for a note.
fn options(r: Record<'_>) -> Extra {
    const KNOWN: &str = "immutable lock_password ignore_change_password_upon_first_use ignore_password_expiry \
        ignore_lockout_failure_attempts ignore_user_inactivity multi_factor_auth_enabled multi_factor_auth_rules";
    r.at("options").only(KNOWN);
    r.at("options").without("")
}

fn project_row(r: Record<'_>) -> Result<Project, Fault> {
    Ok(Project {
        id: r.id("id")?,
        name: r.text("name"),
        domain: r.nullable("domain_id"),
        parent: r.nullable("parent_id"),
        enabled: r.flag("enabled", true),
        description: r.text("description"),
        tags: r.texts("tags"),
        options: options(r),
        extra: r.without("id name domain_id parent_id enabled description tags options is_domain links"),
        tokens_from: 0,
    })
}

pub fn domain(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let row = Project { domain: None, parent: None, ..project_row(r)? };
    let all = &mut import.state.identity;
    if let Some(own) = all.projects.get(&row.id).filter(|own| own.id == DEFAULT_DOMAIN) {
        if own.name != row.name {
            let note = format!("It is called {} here, and logins must say so.", own.name);
            import.note(note);
        }

        // `loligo import` sends it enabled, and its users and projects disabled. Release 0.4's does not.
        if !row.enabled {
            return refuse(
                "It is disabled, and here it has the administrator. Disable its users one by one.",
            );
        }

        return Ok(());
    }

    check_new(&all.projects, &row.id)?;
    if all.projects.by(ProjectsBy::Name(None, &row.name)).next().is_some() {
        return refuse(NAME_TAKEN);
    }

    all.projects.put(row);
    Ok(())
}

/// True if a project has more than the security group that each one gets. Such a project must keep its id:
/// its secrets would be deleted with that, and its other resources would belong to nobody.
fn owns_something(state: &State, id: &str) -> bool {
    let network = &state.network;
    let counts = [
        state.compute.servers.totals(ServersBy::Project(id)).count,
        state.compute.groups.totals(compute::GroupsBy::Project(id)).count,
        state.image.images.totals(ImagesBy::Owner(id)).count,
        state.key_manager.secrets.totals(key_manager::By::Project(id)).count,
        state.key_manager.containers.totals(key_manager::By::Project(id)).count,
        network.pools.totals(PoolsBy::Project(id)).count,
        network.scopes.iter().filter(|scope| scope.project == id).count(),
        network.qos.totals(QosBy::Project(id)).count,
        network.networks.totals(NetworksBy::Project(id)).count,
        network.ports.totals(PortsBy::Project(id)).count,
        network.routers.totals(RoutersBy::Project(id)).count,
        network.floating.totals(network::FloatingBy::Project(id)).count,
        network.groups.totals(network::GroupsBy::Project(id)).count.saturating_sub(1),
    ];
    counts.iter().any(|count| *count > 0) || state.volume.usage.get(id).is_some()
}

pub fn project(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let mut row = project_row(r)?;
    let all = &import.state.identity;
    check_new(&all.projects, &row.id)?;
    need(&all.projects, "domain", r.str("domain_id"))?;
    need(&all.projects, "parent", r.str("parent_id"))?;

    let own =
        all.projects.by(ProjectsBy::Name(row.domain.as_deref(), &row.name)).next().map(|p| p.id.clone());
    match own {
        None => {}
        Some(_) if (row.domain_id(), row.name.as_str()) != (DEFAULT_DOMAIN, ADMIN) => {
            return refuse(NAME_TAKEN);
        }
        Some(own) if owns_something(import.state, &own) => {
            row.name = format!("{ADMIN}-{:.8}", row.id);
            import.note(format!(
                "It is called {} here, since this cloud's own {ADMIN} has resources.",
                row.name
            ));
        }
        Some(own) => {
            let state = &mut *import.state;
            state.identity.projects.remove(&own);
            change_id(&mut state.identity, &own, &row.id);
            state.network.rules.remove_by_for_cloud(RulesBy::Project(&own));
            state.network.groups.remove_by_for_cloud(network::GroupsBy::Project(&own));
            row.enabled = true;
        }
    }

    import.state.identity.projects.put(row);
    Ok(())
}

pub fn role(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.identity;
    let row = Role {
        id: r.id("id")?,
        name: r.text("name"),
        domain: r.nullable("domain_id"),
        description: r.nullable("description"),
        options: options(r),
        extra: r.without("id name domain_id description options links"),
    };
    check_new(&all.roles, &row.id)?;
    row.domain.as_deref().map(|id| need(&all.projects, "domain", id)).transpose()?;

    let own = all.roles.by(RolesBy::Name(row.domain.as_deref(), &row.name)).next().map(|own| own.id.clone());
    if let Some(own) = own {
        all.roles.remove(&own);
        change_id(all, &own, &row.id);
    }
    all.roles.put(row);
    Ok(())
}

pub fn implied_role(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.identity;
    let [prior, implied] =
        ["prior", "implied"].map(|key| need(&all.roles, "role", r.str(key)).map(|r| r.id.clone()));
    all.implied.put(Implied { prior: prior?, implied: implied? });
    Ok(())
}

fn hash(r: Record<'_>) -> Option<String> {
    r.nonempty("hash").map(|hash| format!("{IMPORTED_HASH}{hash}"))
}

fn is_locked_out(user: &User) -> bool {
    let is_unknown = |method: &String| !LOGIN_METHODS.contains(&method.as_str());
    let rules = user.login_rules();
    !rules.is_empty() && rules.iter().all(|rule| rule.iter().any(is_unknown))
}

/// With `backward_compatible_ids`, users and groups have a directory's own ids, such as `j.doe`.
fn actor_id(r: Record<'_>) -> Result<String, Fault> {
    r.nonempty("id").filter(|id| ldap_core::is_usable_id(id)).map_or_else(|| r.id("id"), Ok)
}

pub fn user(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let state = &mut *import.state;
    let mut row = User {
        id: actor_id(r)?,
        name: r.text("name"),
        domain: need(&state.identity.projects, "domain", r.str("domain_id"))?.id.clone(),
        enabled: r.flag("enabled", true),
        default_project: r.nullable("default_project_id"),
        password: hash(r),
        password_state: PasswordState { expires: r.time("password_expires_at")?, ..PasswordState::default() },
        options: options(r),
        extra: r
            .without("id name domain_id enabled default_project_id password_expires_at options links hash"),
        tokens_from: 0,
    };

    // The domain's directory has brought it already.
    if state.identity.mirror_of_user(&row).is_some() {
        return Ok(());
    }

    check_new(&state.identity.users, &row.id)?;
    let own = state.identity.users.by(UsersBy::Name(&row.domain, &row.name)).next().cloned();
    let note = match own {
        Some(_) if (row.domain.as_str(), row.name.as_str()) != (DEFAULT_DOMAIN, ADMIN) => {
            return refuse(NAME_TAKEN);
        }
        Some(own) => {
            state.identity.users.remove(&own.id);
            change_id(&mut state.identity, &own.id, &row.id);
            rewrite_owned(&mut state.compute.keys, |key: &mut KeyPair| {
                swap_id(&mut key.user, &own.id, &row.id)
            });
            change_user_id(&mut state.key_manager.secrets, &own.id, &row.id);
            change_user_id(&mut state.key_manager.containers, &own.id, &row.id);
            row = User { id: row.id, extra: row.extra, default_project: row.default_project, ..own };
            Some("It keeps this cloud's password and options, which `deploy` and openrc use.")
        }
        None if row.password.is_none() && row.federated_ids().next().is_some() => Some(
            "It logs in by single sign-on. In [openid], set name to its provider's id, and link_claim to the claim \
             that Keystone's mapping took for its id.",
        ),
        None if row.seems_mirrored() && state.identity.directories.get(&row.domain).is_some() => None,
        None if row.seems_mirrored() && row.password.is_none() => Some(
            "It seems to come from LDAP. It logs in once its domain has the same [ldap] options here: see `loligo \
             cloud directory apply`.",
        ),
        None if row.password.is_none() => Some("It has no hash. Give it a password here."),
        None if is_locked_out(&row) => {
            Some("Each of its rules for logins has a method that is unknown here. Give it other rules.")
        }
        None => None,
    };

    let id = row.id.clone();
    state.identity.users.put(row);
    state.identity.claim_user(&id);
    note.into_iter().for_each(|note| import.note(note));

    if let Some(why) = hashes::too_costly(r.str("hash")) {
        import.note(format!("{why} Give it a new password here."));
    }
    Ok(())
}

pub fn group(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.identity;
    let row = Group {
        id: actor_id(r)?,
        name: r.text("name"),
        domain: need(&all.projects, "domain", r.str("domain_id"))?.id.clone(),
        description: r.text("description"),
        extra: r.without("id name domain_id description links"),
    };

    if all.mirror_of_group(&row).is_some() {
        return Ok(());
    }

    check_new(&all.groups, &row.id)?;
    if all.groups.by(GroupsBy::Name(&row.domain, &row.name)).next().is_some() {
        return refuse(NAME_TAKEN);
    }

    let id = row.id.clone();
    all.groups.put(row);
    all.claim_group(&id);
    Ok(())
}

fn user_of(all: &Tables, r: Record<'_>, key: &str) -> Result<String, Fault> {
    Ok(need(&all.users, "user", r.str(key))?.id.clone())
}

pub fn membership(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.identity;
    let group = need(&all.groups, "group", r.str("group_id"))?.id.clone();
    all.members.put(Membership { user: user_of(all, r, "user_id")?, group });
    Ok(())
}

pub fn assignment(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.identity;
    let scope = r.at("scope");
    let actor = match r.at("group").present() {
        Some(group) => Actor::Group(need(&all.groups, "group", group.str("id"))?.id.clone()),
        None => Actor::User(user_of(all, r.at("user"), "id")?),
    };

    let within = |what| need(&all.projects, what, scope.at(what).str("id")).map(|found| found.id.clone());
    let target = match ["system", "domain"].map(|key| scope.at(key).present()) {
        [Some(_), _] => AssignmentTarget::System,
        [_, Some(_)] => AssignmentTarget::Domain(within("domain")?),
        _ => AssignmentTarget::Project(within("project")?),
    };

    let role = need(&all.roles, "role", r.at("role").str("id"))?.id.clone();
    let inherited = scope.nonempty("OS-INHERIT:inherited_to").is_some();
    let grant = Assignment { actor, target, role, inherited };

    let roles = &import.ctx.local.options.roles;
    let is_confined = roles.confines_admin(all) && roles.is_confinable(all, &grant);
    all.assignments.put(grant);
    if is_confined {
        import.note(
            "Here the role admin rules the cloud only in the administrators' project, or for the system.",
        );
    }
    Ok(())
}

pub fn application_credential(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.identity;
    let Some(hash) = hash(r) else { return refuse("The file of hashes lacks it. Make that file again.") };
    if let Some(why) = hashes::too_costly(r.str("hash")) {
        return refuse(format!("{why} Make a new one here."));
    }

    let user = user_of(all, r, "user_id")?;
    let rules = r.each("access_rules", |rule| {
        let [service, path, method] = ["service", "path", "method"].map(|key| rule.text(key));
        Ok(AccessRule { id: rule.id("id")?, user: user.clone(), service, path, method })
    })?;
    let row = Credential {
        id: r.id("id")?,
        name: r.text("name"),
        description: r.nullable("description"),
        user,
        project: need(&all.projects, "project", r.str("project_id"))?.id.clone(),
        roles: r.each("roles", |role| Ok(need(&all.roles, "role", role.str("id"))?.id.clone()))?,
        expires: r.time("expires_at")?.map(Timestamp::as_micros),
        unrestricted: Some(r.flag("unrestricted", false)),
        access_rules: (!rules.is_empty()).then(|| rules.iter().map(|rule| rule.id.clone()).collect()),
        secret: Secret::Chosen(hash),
    };
    check_new(&all.credentials, &row.id)?;
    rules.into_iter().for_each(|rule| all.access_rules.put(rule));
    all.credentials.put(row);
    Ok(())
}

/// EC2 keys and the secrets of TOTP.
pub fn credential(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.identity;
    let row = UserCredential {
        id: r.id("id")?,
        user: user_of(all, r, "user_id")?,
        project: r.nullable("project_id"),
        credential_type: r.text("type"),
        blob: r.text("blob"),
    };
    check_new(&all.user_credentials, &row.id)?;

    // Such a key has only the roles of what it was made with, which may not have come.
    let blob: Value = serde_json::from_str(&row.blob).unwrap_or_default();
    for delegation in ["trust_id", "app_cred_id", "access_token_id"] {
        if blob[delegation].as_str().is_some_and(|id| !id.is_empty()) {
            return refuse(format!("Its rights are limited by a {delegation}. Make a new key here."));
        }
    }

    all.user_credentials.put(row);
    Ok(())
}
