//! Snapshots of groups (from 3.14 on). All volumes are taken at one instant ([`crate::snapshot_sets`]).

use crate::common::{listable, page};
use crate::{find, policy as rule, snapshots};
use cloud_api::volume::groups::{
    self as api, CreateGroupSnapshot, GroupSnapshotAction, GroupSnapshotCreated, GroupSnapshotDetails,
    GroupSnapshotList, GroupSnapshotResponse, NewGroupSnapshotSummary, Summary,
};
use cloud_api::{Accepted, Success};
use cloud_state::list::Candidates;
use cloud_state::volume::{GroupSnapshot, GroupSnapshotsBy, GroupStatus, Snapshot, SnapshotsBy};
use cloud_state::{Ctx, Halt, Owned, State, ToChange};
use http_core::Fault;

fn summary(s: &GroupSnapshot) -> Summary {
    Summary { id: s.id.clone(), name: s.name.clone() }
}

fn view(ctx: &Ctx<'_>, s: &GroupSnapshot) -> api::GroupSnapshot {
    api::GroupSnapshot {
        summary: summary(s),
        group_id: s.group.clone(),
        group_type_id: s.group_type.clone(),
        status: super::shown(s.status),
        created_at: s.created.utime(),
        description: s.description.clone(),
        project_id: rule::GROUP_GROUP_SNAPSHOT_PROJECT_ATTRIBUTE.allows(ctx).then(|| s.project.clone()),
    }
}

fn named<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s GroupSnapshot, Fault> {
    find::group_snapshot(ctx, state, ctx.param("group_snapshot_id"))
}

fn listed<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<Candidates<'s, GroupSnapshot>, Fault> {
    listable(ctx, &state.volume.group_snapshots, GroupSnapshotsBy::Project, GroupSnapshotsBy::All)
}

/// `GET .../group_snapshots`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<GroupSnapshotList>, Halt> {
    let (group_snapshots, group_snapshot_links) =
        page(ctx, state, "GroupSnapshot", &listed(ctx, state)?, summary)?;
    Ok(Success::new(GroupSnapshotList { group_snapshots, group_snapshot_links }))
}

/// `GET .../group_snapshots/detail`.
pub fn details(ctx: &Ctx<'_>, state: &State) -> Result<Success<GroupSnapshotDetails>, Halt> {
    let (group_snapshots, group_snapshot_links) =
        page(ctx, state, "GroupSnapshot", &listed(ctx, state)?, |s| view(ctx, s))?;
    Ok(Success::new(GroupSnapshotDetails { group_snapshots, group_snapshot_links }))
}

/// `GET .../group_snapshots/{group_snapshot_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<GroupSnapshotResponse>, Halt> {
    Ok(Success::new(GroupSnapshotResponse { group_snapshot: view(ctx, named(ctx, state)?) }))
}

/// `POST .../group_snapshots`. It has at least one snapshot, so the quota of those bounds it.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    CreateGroupSnapshot { group_snapshot: body }: CreateGroupSnapshot,
) -> Result<Accepted<GroupSnapshotCreated>, Halt> {
    let group = super::available(ctx, state, &body.group_id)?;
    super::types::check_specs(super::types::of_group(state, group)?)?;

    let whole = GroupSnapshot {
        id: ctx.new_uuid(),
        group: group.id.clone(),
        project: group.project.clone(),
        name: body.name,
        description: body.description,
        status: GroupStatus::Creating,
        is_busy: true,
        group_type: group.group_type.clone(),
        created: ctx.now.into(),
    };

    let volumes: Vec<_> = super::members(&state.volume, &group.id).map(|v| v.id.clone()).collect();
    if volumes.is_empty() {
        return Err(super::refuse("The group is empty. No group snapshot will be created.").into());
    }

    for id in volumes {
        let v = find::volume(ctx, state, &id)?;
        snapshots::check_volume(state, v, true)?;
        let part = Snapshot {
            name: whole.name.clone(),
            description: whole.description.clone(),
            group_snapshot: Some(whole.id.clone()),
            ..snapshots::new(ctx, state, v)
        };
        snapshots::add(state, part)?;
    }

    let group_snapshot =
        NewGroupSnapshotSummary { summary: summary(&whole), group_type_id: whole.group_type.clone() };
    state.volume.group_snapshots.put(whole);
    Ok(Accepted::new(GroupSnapshotCreated { group_snapshot }))
}

/// `DELETE .../group_snapshots/{group_snapshot_id}`, with its snapshots.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let whole = named(ctx, state)?.to_change(ctx, rule::GROUP_DELETE_GROUP_SNAPSHOT)?;
    for part in state
        .volume
        .snapshots
        .by(SnapshotsBy::GroupSnapshot(&whole.id))
        .map(Owned::for_cloud)
        .collect::<Vec<_>>()
    {
        snapshots::begin_delete(ctx, state, part, true)?;
    }
    state.volume.group_snapshots.put(GroupSnapshot { status: GroupStatus::Deleting, is_busy: true, ..whole });
    Ok(Accepted::EMPTY)
}

/// `POST .../group_snapshots/{group_snapshot_id}/action`.
pub fn reset_status(ctx: &Ctx<'_>, state: &mut State, body: GroupSnapshotAction) -> Result<Accepted, Halt> {
    rule::GROUP_RESET_GROUP_SNAPSHOT_STATUS.check(ctx)?;
    let whole = named(ctx, state)?.to_change(ctx, rule::GROUP_RESET_GROUP_SNAPSHOT_STATUS)?;
    let status = super::stored(body.reset_status.status);
    state.volume.group_snapshots.put(GroupSnapshot { status, is_busy: false, ..whole });
    Ok(Accepted::EMPTY)
}
