//! What balancers and all their parts share: making, changing and storing one.

use crate::kind::{ResourceKind, find, invalid, of_path, render};
use crate::policy::WRITE;
use crate::{lists, quotas, tree};
use cloud_api::balancer::{Common, IdOnly};
use cloud_api::network::One;
use cloud_api::{NoContent, Response, Success};
use cloud_state::balancer::{By, Resource};
use cloud_state::{Ctx, Halt, State, Timestamp, ToChange};
use http_core::Fault;

pub fn required<T>(name: &str, value: Option<T>) -> Result<T, Fault> {
    value.ok_or_else(|| invalid(format!("{name} is missing.")))
}

/// A number whose form in the request has bounded it.
pub fn narrow<T: TryFrom<i64> + Default>(number: i64) -> T {
    T::try_from(number).unwrap_or_default()
}

/// Takes a field of an update. Null gives it its default.
pub fn set<T>(field: &mut T, value: Option<Option<T>>, default: T) {
    if let Some(value) = value {
        *field = value.unwrap_or(default);
    }
}

/// The same for a number.
pub fn set_number<T: TryFrom<i64> + Default>(field: &mut T, value: Option<Option<i64>>, default: T) {
    set(field, value.map(|value| value.map(narrow)), default);
}

pub fn ids<'t, T: 't>(rows: impl Iterator<Item = &'t Resource<T>>) -> Vec<IdOnly> {
    rows.map(|row| IdOnly { id: row.id.clone() }).collect()
}

/// The one that a body names, to get a new part.
pub fn of_body<T: ResourceKind>(
    ctx: &Ctx<'_>,
    state: &State,
    name: &str,
    id: Option<&str>,
) -> Result<Resource<T>, Fault> {
    find::<T>(state, required(name, id)?)?.to_change(ctx, WRITE)
}

/// A resource with this id that is not stored yet, as if it were a balancer.
pub fn blank<T>(ctx: &Ctx<'_>, id: String, project: &str, settings: T) -> Resource<T> {
    let now = Timestamp::from(ctx.now);
    Resource {
        project: project.to_owned(),
        balancer: id.clone(),
        parent: id.clone(),
        id,
        name: String::new(),
        description: String::new(),
        tags: Vec::new(),
        is_up: true,
        created: now,
        updated: now,
        revisions: [0; 2],
        settings,
    }
}

/// A part that is not stored yet.
pub fn new<T, P>(ctx: &Ctx<'_>, parent: &Resource<P>, settings: T) -> Resource<T> {
    let row = blank(ctx, ctx.new_uuid(), &parent.project, settings);
    Resource { balancer: parent.balancer.clone(), parent: parent.id.clone(), ..row }
}

pub fn set_common<T>(row: &mut Resource<T>, common: Common) {
    set(&mut row.name, common.name, String::new());
    set(&mut row.description, common.description, String::new());
    set(&mut row.is_up, common.admin_state_up, true);
    set(&mut row.tags, common.tags, Vec::new());
}

/// Stores a resource if it is new or has changed, and gives its id. [`tree::commit`] must follow.
pub fn store<T: ResourceKind>(
    ctx: &Ctx<'_>,
    state: &mut State,
    mut row: Resource<T>,
) -> Result<String, Fault> {
    let all = &mut state.balancer;
    let id = row.id.clone();
    let revision = all.placements.get(&row.balancer).map_or(0, |placement| placement.revision) + 1;
    match T::table(all).get(&id) {
        Some(old) if *old == row => return Ok(id),
        Some(_) => (row.updated, row.revisions[1]) = (ctx.now.into(), revision),
        None if T::table(all).totals(By::Balancer(&row.balancer)).count >= T::MAX => {
            return Err(invalid(format!("A load balancer has at most {} of the kind {}.", T::MAX, T::TITLE)));
        }
        None => {
            quotas::check::<T>(all, &row.project)?;
            row.revisions = [revision; 2];
        }
    }

    T::table_mut(all).put(row);
    Ok(id)
}

/// The answer to a creation or an update.
pub type Answer<const STATUS: u16, T> = Result<Response<STATUS, One<<T as ResourceKind>::View>>, Halt>;

/// Ends a change, and shows the resource that it was about.
pub fn conclude<const STATUS: u16, T: ResourceKind>(
    ctx: &Ctx<'_>,
    state: &mut State,
    id: &str,
) -> Answer<STATUS, T> {
    let balancer = find::<T>(state, id)?.balancer.clone();
    tree::commit(ctx, state, &balancer)?;
    Ok(Response::new(render(ctx, state, find::<T>(state, id)?)))
}

pub fn show<T: ResourceKind>(ctx: &Ctx<'_>, state: &State) -> Answer<200, T> {
    let json = render(ctx, state, of_path::<T>(ctx, state)?);
    Ok(Success::new(lists::selected(&lists::fields(ctx), json)))
}

/// For a kind that has no parts, and that nothing refers to.
pub fn delete<T: ResourceKind>(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let row = of_path::<T>(ctx, state)?.to_change(ctx, WRITE)?;
    let balancer = row.balancer.clone();
    T::table_mut(&mut state.balancer).delete(row);
    tree::commit(ctx, state, &balancer)?;
    Ok(NoContent::EMPTY)
}
