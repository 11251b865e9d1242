//! Types of groups, and their specs (from 3.11 on).

use crate::common::{invalid, lost, page};
use crate::policy as rule;
use crate::scheduler::satisfies;
use cloud_api::volume::groups::{
    self as api, AddGroupSpecs, CreateGroupType, GroupSpecs, GroupTypeList, GroupTypeResponse, SetGroupSpec,
    UpdateGroupType,
};
use cloud_api::{Accepted, Success};
use cloud_state::list::Candidates;
use cloud_state::volume::{Group, GroupType, GroupTypesBy, GroupsBy, Metadata};
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use levels::CloudLevel;

/// Specs by which a type asks for what no backend does.
const UNSUPPORTED: [&str; 3] = [
    "consistent_group_snapshot_enabled",
    "group_replication_enabled",
    "consistent_group_replication_enabled",
];
const SPECS_MAX: usize = 128;

/// Refuses a type whose groups would not get what its specs promise.
pub(super) fn check_specs(group_type: &GroupType) -> Result<(), Fault> {
    let is_wanted =
        |key: &&str| group_type.specs.get(*key).is_some_and(|spec| !satisfies(&false.into(), spec));
    match UNSUPPORTED.into_iter().find(is_wanted) {
        Some(key) => Err(invalid(format!("No backend has {key}, which type {} asks for.", group_type.name))),
        None => Ok(()),
    }
}

/// The type with this id or name, if the caller may see it.
pub(super) fn named<'s>(ctx: &Ctx<'_>, state: &'s State, name: &str) -> Result<&'s GroupType, Fault> {
    let all = &state.volume.group_types;
    let found = all.get(name).or_else(|| all.by(GroupTypesBy::Name(name)).next());
    found.filter(|t| t.is_public || ctx.caller().is_admin()).ok_or_else(|| lost("Group type", name))
}

pub(super) fn of_group<'s>(state: &'s State, group: &Group) -> Result<&'s GroupType, Fault> {
    state.volume.group_types.get(&group.group_type).ok_or_else(|| lost("Group type", &group.group_type))
}

/// The path's type, for an administrator.
fn managed(ctx: &Ctx<'_>, state: &State) -> Result<GroupType, Fault> {
    rule::GROUP_GROUP_TYPES_MANAGE.check(ctx)?;
    named(ctx, state, ctx.param("group_type_id")).cloned()
}

fn view(ctx: &Ctx<'_>, t: &GroupType) -> api::GroupType {
    api::GroupType {
        id: t.id.clone(),
        name: t.name.clone(),
        description: t.description.clone(),
        is_public: t.is_public,
        group_specs: rule::GROUP_ACCESS_GROUP_TYPES_SPECS.allows(ctx).then(|| t.specs.clone()),
    }
}

/// Stores a type, unless another one has its name.
fn save(ctx: &Ctx<'_>, state: &mut State, t: GroupType) -> Result<GroupTypeResponse, Fault> {
    if state.volume.group_types.by(GroupTypesBy::Name(&t.name)).any(|other| other.id != t.id) {
        return Err(Fault::conflict(format!("Group Type {} already exists.", t.name)));
    }
    if t.specs.len() > SPECS_MAX {
        return Err(invalid(format!("A group type has at most {SPECS_MAX} specs.")));
    }

    let group_type = view(ctx, &t);
    state.volume.group_types.put(t);
    Ok(GroupTypeResponse { group_type })
}

/// `GET .../group_types`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<GroupTypeList>, Halt> {
    let is_public = ctx.public_filter()?;
    let all =
        state.volume.group_types.iter().filter(|t| is_public.is_none_or(|wanted| t.is_public == wanted));
    let (group_types, group_type_links) =
        page(ctx, state, "Group type", &Candidates::Unordered(all.collect()), |t| view(ctx, t))?;
    Ok(Success::new(GroupTypeList { group_types, group_type_links }))
}

/// `GET .../group_types/{group_type_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<GroupTypeResponse>, Halt> {
    Ok(Success::new(GroupTypeResponse {
        group_type: view(ctx, named(ctx, state, ctx.param("group_type_id"))?),
    }))
}

/// `POST .../group_types`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    CreateGroupType { group_type: body }: CreateGroupType,
) -> Result<Accepted<GroupTypeResponse>, Halt> {
    rule::GROUP_GROUP_TYPES_CREATE.check(ctx)?;
    state.check_level(CloudLevel::V2, "group types")?;

    let group_type = GroupType {
        id: ctx.new_uuid(),
        name: body.name,
        description: body.description,
        is_public: body.is_public.unwrap_or(true),
        specs: body.group_specs,
        created: ctx.now.into(),
    };
    Ok(Accepted::new(save(ctx, state, group_type)?))
}

/// `PUT .../group_types/{group_type_id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    UpdateGroupType { group_type: body }: UpdateGroupType,
) -> Result<Success<GroupTypeResponse>, Halt> {
    let old = managed(ctx, state)?;
    let group_type = GroupType {
        name: body.name.unwrap_or(old.name),
        description: body.description.or(old.description),
        is_public: body.is_public.unwrap_or(old.is_public),
        ..old
    };
    Ok(Success::new(save(ctx, state, group_type)?))
}

/// `DELETE .../group_types/{group_type_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let id = managed(ctx, state)?.id;
    if state.volume.groups.totals(GroupsBy::Type(&id)).count > 0 {
        return Err(Fault::bad_request(format!("Target group type is still in use. {id} has groups.")).into());
    }
    state.volume.group_types.remove(&id);
    Ok(Accepted::EMPTY)
}

/// `GET .../group_specs`.
pub fn specs(ctx: &Ctx<'_>, state: &State) -> Result<Success<GroupSpecs>, Halt> {
    Ok(Success::new(GroupSpecs { group_specs: managed(ctx, state)?.specs }))
}

/// `POST .../group_specs`.
pub fn add_specs(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: AddGroupSpecs,
) -> Result<Accepted<GroupSpecs>, Halt> {
    let mut group_type = managed(ctx, state)?;
    group_type.specs.extend(body.group_specs.clone());
    save(ctx, state, group_type)?;
    Ok(Accepted::new(GroupSpecs { group_specs: body.group_specs }))
}

/// Takes the path's spec out of a type.
fn take_spec(ctx: &Ctx<'_>, t: &mut GroupType) -> Result<(String, String), Fault> {
    let key = ctx.param("key");
    let none = || Fault::not_found(format!("Group Type {} has no specs with key {key:.255}.", t.id));
    t.specs.remove_entry(key).ok_or_else(none)
}

/// `GET .../group_specs/{key}`.
pub fn spec(ctx: &Ctx<'_>, state: &State) -> Result<Success<Metadata>, Halt> {
    Ok(Success::new([take_spec(ctx, &mut managed(ctx, state)?)?].into()))
}

/// `PUT .../group_specs/{key}`.
pub fn set_spec(
    ctx: &Ctx<'_>,
    state: &mut State,
    SetGroupSpec { spec }: SetGroupSpec,
) -> Result<Success<Metadata>, Halt> {
    let mut group_type = managed(ctx, state)?;
    if spec.len() != 1 || !spec.contains_key(ctx.param("key")) {
        return Err(Fault::bad_request("Request body and URI mismatch").into());
    }

    group_type.specs.extend(spec.clone());
    save(ctx, state, group_type)?;
    Ok(Success::new(spec))
}

/// `DELETE .../group_specs/{key}`.
pub fn remove_spec(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let mut group_type = managed(ctx, state)?;
    take_spec(ctx, &mut group_type)?;
    save(ctx, state, group_type)?;
    Ok(Accepted::EMPTY)
}
