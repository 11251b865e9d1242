//! What secrets and containers share: finding, making and removing one.

use crate::policy;
use crate::quotas;
use cloud_api::{NoContent, secret as api};
use cloud_state::key_manager::{By, Details, Entity};
use cloud_state::rights::Rule;
use cloud_state::table::Table;
use cloud_state::{Ctx, Halt, Owned, State, Timestamp, ToChange};
use http_core::Fault;
use levels::CloudLevel;
use types::Utime;

pub fn url<T: Details>(ctx: &Ctx<'_>, id: &str) -> String {
    format!("{}/v1/{}/{id}", ctx.root, T::PLURAL)
}

/// The id at the end of a reference. Its host is not compared, since a cloud has several addresses, and it is
/// never fetched.
pub fn id_in(reference: &str) -> &str {
    reference.trim_end_matches('/').rsplit('/').next().unwrap_or_default()
}

pub fn standard(created: Timestamp, updated: Timestamp) -> api::Standard {
    api::Standard { status: "ACTIVE".to_owned(), created: created.utime(), updated: updated.utime() }
}

fn has_expired<T>(entity: &Entity<T>, now: Utime) -> bool {
    entity.expiration.is_some_and(|end| end <= Timestamp::from(now))
}

/// One that has expired is gone at once, though its record waits for [`housekeeping`].
fn current<'s, T: Details>(ctx: &Ctx<'_>, state: &'s State, id: &str) -> Result<&'s Entity<T>, Fault> {
    let entity = T::table(&state.key_manager).get(id).filter(|entity| !has_expired(entity, ctx.now));
    entity.ok_or_else(|| Fault::not_found(format!("{} {id:.64} not found.", T::TITLE)))
}

/// One that the rule lets the caller see.
pub fn find<'s, T: Details>(
    ctx: &Ctx<'_>,
    state: &'s State,
    id: &str,
    rule: Rule,
) -> Result<&'s Entity<T>, Fault> {
    let entity = current(ctx, state, id)?;
    rule.check_on(ctx, &entity.target())?;
    Ok(entity)
}

/// The one in the path.
pub fn of_path<'s, T: Details>(ctx: &Ctx<'_>, state: &'s State, rule: Rule) -> Result<&'s Entity<T>, Fault> {
    find(ctx, state, ctx.param("id"), rule)
}

/// The one in the path, to change or to delete.
pub fn to_change<T: Details>(ctx: &Ctx<'_>, state: &State, rule: Rule) -> Result<Entity<T>, Fault> {
    current(ctx, state, ctx.param("id"))?.to_change(ctx, rule)
}

/// Those under an index key that the caller may see, the oldest first.
pub fn visible<'s, T: Details>(ctx: &Ctx<'_>, state: &'s State, key: By<'_>) -> Vec<&'s Entity<T>> {
    let all = T::table(&state.key_manager).by(key);
    let is_shown = |entity: &Entity<T>| policy::SHOW.admits(ctx.caller(), &entity.target());
    all.filter(|entity| !has_expired(entity, ctx.now) && is_shown(entity)).collect()
}

/// One of the caller's project, which is within its quota and not stored yet.
pub fn new<T: Details>(
    ctx: &Ctx<'_>,
    state: &State,
    name: Option<String>,
    details: T,
) -> Result<Entity<T>, Fault> {
    state.check_level(CloudLevel::V4, T::PLURAL)?;
    let project = policy::project(ctx)?;
    let count = T::table(&state.key_manager).totals(By::Project(project)).count;
    quotas::check(state, project, T::PLURAL, count as u64)?;

    Ok(Entity {
        id: ctx.new_uuid(),
        project: project.to_owned(),
        creator: ctx.caller().token.user.clone(),
        name,
        created: ctx.now.into(),
        updated: ctx.now.into(),
        expiration: None,
        acl: None,
        consumers: Vec::new(),
        details,
    })
}

pub fn store<T: Details>(state: &mut State, entity: Entity<T>) {
    T::table_mut(&mut state.key_manager).put(entity);
}

pub fn delete<T: Details>(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let entity = to_change::<T>(ctx, state, policy::MANAGE)?;
    T::table_mut(&mut state.key_manager).delete(entity);
    Ok(NoContent::EMPTY)
}

/// Removes the secrets that have expired.
pub fn housekeeping(state: &mut State, now: Utime) {
    let secrets = &mut state.key_manager.secrets;
    let expired = secrets.by(By::Expiration).take_while(|secret| has_expired(secret, now));
    for id in expired.map(|secret| secret.id.clone()).collect::<Vec<_>>() {
        secrets.remove_for_cloud(&id);
    }
}

fn remove_reader<T: Details>(table: &mut Table<Entity<T>>, user: &str) {
    for mut entity in table.by(By::Reader(user)).map(Owned::for_cloud).collect::<Vec<_>>() {
        if let Some(acl) = &mut entity.acl {
            acl.users.retain(|reader| reader != user);
        }
        table.put(entity);
    }
}

/// Takes the users that this change deletes out of all ACLs. A directory gives its next user of that name
/// the same id.
pub fn follow_users(state: &mut State) {
    let users = &state.identity.users;
    for user in users.changed_keys().filter(|id| users.get(id).is_none()) {
        remove_reader(&mut state.key_manager.secrets, user);
        remove_reader(&mut state.key_manager.containers, user);
    }
}

/// Removes all that belonged to the projects which this change deletes. Nobody could do that afterwards.
pub fn follow_projects(state: &mut State) {
    let projects = &state.identity.projects;
    for project in projects.changed_keys().filter(|id| projects.get(id).is_none()) {
        let all = &mut state.key_manager;
        all.secrets.remove_by_for_cloud(By::Project(project));
        all.containers.remove_by_for_cloud(By::Project(project));
        all.quotas.remove(project);
    }
}
