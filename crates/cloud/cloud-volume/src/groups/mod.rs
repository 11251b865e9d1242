//! Groups of volumes (from 3.13 on), with their [`types`] and their [`snapshots`].
//!
//! A group's work is that of its volumes. [`progress`] ends it when theirs has ended.

pub mod progress;
pub mod snapshots;
pub mod types;

use crate::common::{ZONE, check_zone, invalid, listable, page, project, refusal, whole};
use crate::quotas::check;
use crate::volumes::{self, VolumeSpec};
use crate::{find, move_status, policy as rule, volume_types};
use cloud_api::volume::groups::{
    self as api, CreateGroup, CreateGroupFromSource, DeleteGroup, GroupCreated, GroupDetails, GroupList,
    GroupQuery, GroupResponse, ResetStatus, Summary, UpdateGroup,
};
use cloud_api::{Accepted, Minor, Success};
use cloud_route::{Act, Query, no_route};
use cloud_state::list::Candidates;
use cloud_state::service::Signature;
use cloud_state::volume::{
    Group, GroupSnapshotsBy, GroupStatus, GroupsBy, SnapshotsBy, Status, Tables, Volume, VolumesBy,
};
use cloud_state::{Ctx, Halt, Owned, Reply, State, ToChange};
use http_core::Fault;
use levels::CloudLevel;
use std::collections::BTreeSet;

const STATUSES: [(GroupStatus, api::GroupStatus); 7] = [
    (GroupStatus::Creating, api::GroupStatus::Creating),
    (GroupStatus::Available, api::GroupStatus::Available),
    (GroupStatus::Updating, api::GroupStatus::Updating),
    (GroupStatus::InUse, api::GroupStatus::InUse),
    (GroupStatus::Deleting, api::GroupStatus::Deleting),
    (GroupStatus::Error, api::GroupStatus::Error),
    (GroupStatus::ErrorDeleting, api::GroupStatus::ErrorDeleting),
];

fn shown(status: GroupStatus) -> api::GroupStatus {
    STATUSES.into_iter().find(|pair| pair.0 == status).expect("each status is listed").1
}

fn stored(status: api::GroupStatus) -> GroupStatus {
    STATUSES.into_iter().find(|pair| pair.1 == status).expect("each status is listed").0
}

fn refuse(why: impl std::fmt::Display) -> Fault {
    Fault::bad_request(format!("Invalid Group: {why}"))
}

fn members<'s>(all: &'s Tables, group: &str) -> impl Iterator<Item = &'s Volume> + use<'s> {
    all.volumes.by(VolumesBy::Group(group))
}

fn available<'s>(ctx: &Ctx<'_>, state: &'s State, id: &str) -> Result<&'s Group, Fault> {
    let group = find::group(ctx, state, id)?;
    group.check_available().map_err(refuse)?;
    Ok(group)
}

fn summary(group: &Group) -> Summary {
    Summary { id: group.id.clone(), name: group.name.clone() }
}

fn view(ctx: &Ctx<'_>, all: &Tables, group: &Group, query: &GroupQuery) -> api::Group {
    api::Group {
        summary: summary(group),
        status: shown(group.status),
        availability_zone: ZONE.to_owned(),
        created_at: group.created.utime(),
        description: group.description.clone(),
        group_type: group.group_type.clone(),
        volume_types: group.volume_types.iter().cloned().collect(),
        group_snapshot_id: group.source_snapshot.clone(),
        source_group_id: group.source_group.clone(),
        volumes: query.list_volume.then(|| members(all, &group.id).map(|v| v.id.clone()).collect()),
        replication_status: "disabled".to_owned(),
        project_id: rule::GROUP_GROUP_PROJECT_ATTRIBUTE.allows(ctx).then(|| group.project.clone()),
    }
}

fn listed<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<Candidates<'s, Group>, Fault> {
    listable(ctx, &state.volume.groups, GroupsBy::Project, GroupsBy::All)
}

/// `GET .../groups`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<GroupList>, Halt> {
    let (groups, group_links) = page(ctx, state, "Group", &listed(ctx, state)?, summary)?;
    Ok(Success::new(GroupList { groups, group_links }))
}

/// `GET .../groups/detail`.
pub fn details(
    ctx: &Ctx<'_>,
    state: &State,
    Query(query): Query<GroupQuery>,
) -> Result<Success<GroupDetails>, Halt> {
    let show = |group: &Group| view(ctx, &state.volume, group, &query);
    let (groups, group_links) = page(ctx, state, "Group", &listed(ctx, state)?, show)?;
    Ok(Success::new(GroupDetails { groups, group_links }))
}

/// `GET .../groups/{group_id}`.
pub fn show(
    ctx: &Ctx<'_>,
    state: &State,
    Query(query): Query<GroupQuery>,
) -> Result<Success<GroupResponse>, Halt> {
    let group = find::group(ctx, state, ctx.param("group_id"))?;
    Ok(Success::new(GroupResponse { group: view(ctx, &state.volume, group, &query) }))
}

/// The record of an empty group of the caller, within the project's limit.
fn new(
    ctx: &Ctx<'_>,
    state: &State,
    group_type: &str,
    volume_types: BTreeSet<String>,
) -> Result<Group, Fault> {
    let project = project(ctx)?;
    check(state, &project, "", &[("groups", 1)])?;
    Ok(Group {
        id: ctx.new_uuid(),
        project,
        name: None,
        description: None,
        status: GroupStatus::Creating,
        is_busy: true,
        group_type: group_type.to_owned(),
        volume_types,
        source_snapshot: None,
        source_group: None,
        created: ctx.now.into(),
    })
}

fn created(state: &mut State, group: Group) -> Accepted<GroupCreated> {
    let response = Accepted::new(GroupCreated { group: summary(&group) });
    state.volume.save(group);
    response
}

/// `POST .../groups`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    CreateGroup { group: body }: CreateGroup,
) -> Result<Accepted<GroupCreated>, Halt> {
    state.check_level(CloudLevel::V2, "groups")?;
    check_zone(body.availability_zone.as_deref(), [ZONE])?;
    let group_type = types::named(ctx, state, &body.group_type)?;
    types::check_specs(group_type)?;

    let ids = body
        .volume_types
        .iter()
        .map(|name| Ok(volume_types::choose(ctx, state, Some(name), None)?.id.clone()));
    let volume_types: BTreeSet<String> = ids.collect::<Result<_, Fault>>()?;
    if volume_types.is_empty() {
        return Err(invalid("A group needs at least one volume type.").into());
    }

    let group = new(ctx, state, &group_type.id, volume_types)?;
    Ok(created(state, Group { name: body.name, description: body.description, ..group }))
}

/// `POST .../groups/action`: a group of clones of a group's volumes, or of a group snapshot.
pub fn create_from_source(
    ctx: &Ctx<'_>,
    state: &mut State,
    CreateGroupFromSource { source: body }: CreateGroupFromSource,
) -> Result<Accepted<GroupCreated>, Halt> {
    let all = &state.volume;
    let (like, spec): (_, Vec<VolumeSpec>) = match (&body.group_snapshot_id, &body.source_group_id) {
        (Some(id), None) => {
            let snapshot = find::group_snapshot(ctx, state, id)?;
            if snapshot.status != GroupStatus::Available {
                return Err(refuse(format!("Group snapshot {id} is {}.", snapshot.status.word())).into());
            }
            let parts = all.snapshots.by(SnapshotsBy::GroupSnapshot(id));
            let spec = parts.map(|s| VolumeSpec { snapshot: Some(s.id.clone()), ..VolumeSpec::default() });
            (find::group(ctx, state, &snapshot.group)?, spec.collect())
        }
        (None, Some(id)) => {
            let spec =
                members(all, id).map(|v| VolumeSpec { source: Some(v.id.clone()), ..VolumeSpec::default() });
            (available(ctx, state, id)?, spec.collect())
        }
        _ => return Err(invalid("Give either 'group_snapshot_id' or 'source_group_id'.").into()),
    };

    if spec.is_empty() {
        return Err(refuse("The source is empty. No group will be created.").into());
    }

    let mut group = Group {
        name: body.name,
        description: body.description,
        source_snapshot: body.group_snapshot_id,
        source_group: body.source_group_id,
        ..new(ctx, state, &like.group_type, like.volume_types.clone())?
    };

    for spec in spec {
        let v = volumes::add(ctx, state, spec)?;
        // A snapshot's volume may have left its group, and changed its type.
        group.volume_types.insert(v.volume_type_id.clone());
        state.volume.save(Volume { group: Some(group.id.clone()), ..v });
    }

    Ok(created(state, group))
}

fn volume_ids(text: &str) -> BTreeSet<&str> {
    text.split(',').map(str::trim).filter(|id| !id.is_empty()).collect()
}

/// `PUT .../groups/{group_id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    UpdateGroup { group: body }: UpdateGroup,
) -> Result<Accepted, Halt> {
    let group = find::group(ctx, state, ctx.param("group_id"))?.to_change(ctx, rule::GROUP_UPDATE)?;
    let added = volume_ids(&body.add_volumes);
    let removed = volume_ids(&body.remove_volumes);
    if body.name.is_none() && body.description.is_none() && added.is_empty() && removed.is_empty() {
        return Err(invalid("Give a name, a description, add_volumes or remove_volumes.").into());
    }
    if let Some(id) = added.intersection(&removed).next() {
        return Err(invalid(format!("Volume {id:.50} cannot be both added and removed.")).into());
    }

    // A 404 would be taken for the group's.
    let unknown = |fault: Fault| refuse(fault.message);
    let updated = Some(ctx.now.into());
    for id in added {
        let v = find::volume(ctx, state, id).map_err(unknown)?.to_change(ctx, rule::GROUP_UPDATE)?;
        move_status::check_idle(state, id)?;
        group.check_member(&v).map_err(refuse)?;
        if !matches!(v.status, Status::Available | Status::InUse) {
            return Err(refuse(format!("Volume {id} cannot be added: it is {}.", v.status.word())).into());
        }
        state.volume.save(Volume { group: Some(group.id.clone()), updated, ..v });
    }

    for id in removed {
        let v = find::volume(ctx, state, id).map_err(unknown)?.to_change(ctx, rule::GROUP_UPDATE)?;
        if v.group.as_ref() != Some(&group.id) {
            return Err(refuse(format!("Volume {id} is not in group {}.", group.id)).into());
        }
        state.volume.save(Volume { group: None, updated, ..v });
    }

    let name = body.name.or(group.name);
    let description = body.description.or(group.description);
    state.volume.save(Group { name, description, ..group });
    Ok(Accepted::EMPTY)
}

fn delete(ctx: &Ctx<'_>, state: &mut State, group: Group, body: DeleteGroup) -> Result<Accepted, Halt> {
    if state.volume.group_snapshots.totals(GroupSnapshotsBy::Group(&group.id)).count > 0 {
        return Err(refuse(format!("Group {} still has group snapshots.", group.id)).into());
    }

    for v in members(&state.volume, &group.id).map(Owned::for_cloud).collect::<Vec<_>>() {
        if !body.delete_volumes {
            let why =
                format!("Group {} still contains volumes. The delete-volumes flag is required.", group.id);
            return Err(refuse(why).into());
        }
        let stays = refuse(format!("Volume {} is attached, or has snapshots.", v.id));
        volumes::begin_delete(ctx.now.into(), state, v, false, true).map_err(|_| stays)?;
    }

    state.volume.save(Group { status: GroupStatus::Deleting, is_busy: true, ..group });
    Ok(Accepted::EMPTY)
}

fn reset_status(_: &Ctx<'_>, state: &mut State, group: Group, body: ResetStatus) -> Result<Accepted, Halt> {
    state.volume.save(Group { status: stored(body.status), is_busy: false, ..group });
    Ok(Accepted::EMPTY)
}

/// `POST .../groups/{group_id}/action`.
pub fn action(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    if !ctx.is_from(13) {
        return Err(no_route());
    }

    let group = find::group(ctx, state, ctx.param("group_id"))?;
    let mut body = whole(ctx)?.into_iter();
    let (Some((name, arguments)), None) = (body.next(), body.next()) else {
        return Err(Fault::bad_request("The body must name one action").into());
    };

    match name.as_str() {
        "delete" => {
            let group = group.to_change(ctx, rule::GROUP_DELETE)?;
            Act(delete).run(ctx, state, group, (&name, arguments), refusal)
        }
        "reset_status" if ctx.is_from(20) => {
            let group = group.to_change(ctx, rule::GROUP_RESET_STATUS)?;
            Act(reset_status).run(ctx, state, group, (&name, arguments), refusal)
        }
        "enable_replication"
        | "disable_replication"
        | "failover_replication"
        | "list_replication_targets" => Err(Fault::absent("replication of groups").into()),
        _ => Err(Fault::bad_request(format!("There is no such action: {name:.50}")).into()),
    }
}

/// Those of [`action`].
pub fn signatures(minor: Minor) -> Vec<Signature> {
    let all = [
        (13, Act(delete).signature("delete", minor)),
        (20, Act(reset_status).signature("reset_status", minor)),
    ];
    all.into_iter().filter(|(since, _)| minor >= *since).map(|(_, signature)| signature).collect()
}
