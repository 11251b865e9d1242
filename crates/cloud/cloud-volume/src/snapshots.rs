//! Snapshots of volumes.

use crate::common::{Body, CountedPage, counted_page, listable};
use crate::quotas::check;
use crate::{dependents, find, move_status, policy as rule, writers};
use cloud_api::volume::actions::SnapshotAction;
use cloud_api::volume::snapshots::{self as api, NewSnapshot, SnapshotResponse, SnapshotUpdate};
use cloud_api::{Accepted, Success};
use cloud_route::Deferred;
use cloud_state::holders::{self, Action};
use cloud_state::volume::{BootSettings, CopyStatus, Metadata, Snapshot, SnapshotsBy, Status, Task, Volume};
use cloud_state::{Ctx, Halt, State, Timestamp, ToChange};
use http_core::Fault;
use levels::CloudLevel;

fn view(s: &Snapshot) -> api::Snapshot {
    api::Snapshot {
        id: s.id.as_str().into(),
        created_at: s.created.micros(),
        updated_at: s.updated.map(Timestamp::micros),
        name: s.name.clone(),
        description: s.description.clone(),
        volume_id: s.volume.as_str().into(),
        status: s.status.word().to_owned(),
        size_gib: s.size,
        metadata: s.metadata.clone(),
        group_snapshot_id: s.group_snapshot.clone(),
        user_id: s.user.clone(),
        consumes_quota: true,
        project: None,
        progress: None,
    }
}

fn full_view(s: &Snapshot) -> api::Snapshot {
    api::Snapshot { project: Some(s.project.clone()), progress: Some(s.progress.clone()), ..view(s) }
}

fn page(
    ctx: &Ctx<'_>,
    state: &State,
    show: fn(&Snapshot) -> api::Snapshot,
) -> Result<Success<api::Snapshots>, Halt> {
    let all = listable(ctx, &state.volume.snapshots, SnapshotsBy::Project, SnapshotsBy::All)?;
    let CountedPage { items, links, count } = counted_page(ctx, state, "Snapshot", &all, show)?;
    Ok(Success::new(api::Snapshots { snapshots: items, links, count }))
}

/// `GET /v3/{project_id}/snapshots`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Snapshots>, Halt> {
    page(ctx, state, view)
}

/// `GET /v3/{project_id}/snapshots/detail`.
pub fn details(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Snapshots>, Halt> {
    page(ctx, state, full_view)
}

/// `GET /v3/{project_id}/snapshots/{snapshot_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<SnapshotResponse>, Halt> {
    let snapshot = find::snapshot(ctx, state, ctx.param("snapshot_id"))?;
    Ok(Success::new(SnapshotResponse { snapshot: full_view(snapshot) }))
}

/// Refuses a volume that cannot get a snapshot now. `force`: it may be in use.
pub fn check_volume(state: &State, v: &Volume, force: bool) -> Result<(), Fault> {
    if v.status != Status::Available && !(force && v.status == Status::InUse) {
        return Err(Fault::bad_request(format!(
            "Invalid volume: Volume {} status must be available, but current status is: {}.",
            v.id,
            v.status.word()
        )));
    }

    move_status::check_idle(state, &v.id)?;
    writers::check_settled(v)
}

/// Refuses to copy a snapshot of this volume if it goes, and takes its snapshots along.
pub fn check_kept_by(v: &Volume) -> Result<(), Fault> {
    match v.task {
        Some(Task::Delete) => {
            Err(Fault::bad_request("Invalid snapshot: It is being deleted with its volume."))
        }
        _ => Ok(()),
    }
}

/// The record of a new snapshot, without a name, a description or metadata.
pub fn new(ctx: &Ctx<'_>, state: &State, v: &Volume) -> Snapshot {
    let now = ctx.now.into();
    Snapshot {
        id: ctx.new_uuid(),
        volume: v.id.clone(),
        project: v.project.clone(),
        user: ctx.caller().token.user.clone(),
        name: None,
        description: None,
        size: v.size,
        volume_type_id: v.volume_type_id.clone(),
        status: CopyStatus::Creating,
        since: now,
        why: None,
        is_busy: true,
        metadata: Metadata::new(),
        progress: "0%".into(),
        found_as: None,
        group_snapshot: None,
        former_boot: (state.level() >= CloudLevel::V5).then(|| BootSettings::of(v)),
        created: now,
        updated: None,
    }
}

/// Stores it, within the project's limits.
pub fn add(state: &mut State, s: Snapshot) -> Result<Accepted<SnapshotResponse>, Fault> {
    check(state, &s.project, &s.volume_type_id, &[("snapshots", 1), ("gigabytes", s.size)])?;
    let snapshot = view(&s);
    state.volume.save(s);
    Ok(Accepted::new(SnapshotResponse { snapshot }))
}

/// `POST /v3/{project_id}/snapshots`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    Body(body): Body<NewSnapshot>,
) -> Result<Accepted<SnapshotResponse>, Halt> {
    let v = find::volume(ctx, state, body.volume_id?.as_deref().unwrap_or("None"))?;

    // (From 3.66 on nobody has to say that he means it.)
    check_volume(state, v, body.force?.unwrap_or(false) || ctx.is_from(66))?;

    let snapshot = Snapshot {
        name: body.name?,
        description: body.description?,
        metadata: body.metadata?.unwrap_or_default(),
        ..new(ctx, state, v)
    };
    Ok(add(state, snapshot)?)
}

/// `PUT /v3/{project_id}/snapshots/{snapshot_id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<SnapshotUpdate>>,
) -> Result<Success<SnapshotResponse>, Halt> {
    let mut s =
        find::snapshot(ctx, state, ctx.param("snapshot_id"))?.to_change(ctx, rule::VOLUME_UPDATE_SNAPSHOT)?;
    let Body(update) = body?;

    s.name = update.name?.unwrap_or(s.name);
    s.description = update.description?.unwrap_or(s.description);
    s.updated = Some(ctx.now.into());

    let snapshot = view(&s);
    state.volume.save(s);
    Ok(Success::new(SnapshotResponse { snapshot }))
}

/// `force`: whatever its status says, and also out of a group snapshot, an image or a server's snapshot.
pub fn begin_delete(ctx: &Ctx<'_>, state: &mut State, s: Snapshot, force: bool) -> Result<(), Fault> {
    if s.status == CopyStatus::Deleting && s.is_busy {
        return Ok(());
    }

    let may = matches!(s.status, CopyStatus::Available | CopyStatus::Error | CopyStatus::ErrorDeleting);
    if !(may && s.group_snapshot.is_none() || force) {
        let message = "Invalid snapshot: Snapshot status must be available or error or error_deleting and must not be part of a group.";
        return Err(Fault::bad_request(message));
    }
    if !force {
        dependents::check_none(state, &s)?;
    }

    state.volume.save(s.into_deleting(ctx.now.into()));
    Ok(())
}

/// `DELETE /v3/{project_id}/snapshots/{snapshot_id}`. Volumes that were made of it stay whole.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let snapshot =
        find::snapshot(ctx, state, ctx.param("snapshot_id"))?.to_change(ctx, rule::VOLUME_DELETE_SNAPSHOT)?;
    begin_delete(ctx, state, snapshot, false)?;
    Ok(Accepted::EMPTY)
}

/// `POST /v3/{project_id}/snapshots/{snapshot_id}/action`.
pub fn action(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<SnapshotAction>,
) -> Result<Accepted, Halt> {
    let s = find::snapshot(ctx, state, ctx.param("snapshot_id"))?;
    let body = body?;

    if body.force_delete.is_some() {
        let s = s.to_change(ctx, rule::SNAPSHOT_ADMIN_ACTIONS_FORCE_DELETE)?;
        begin_delete(ctx, state, s, true)?;
        return Ok(Accepted::EMPTY);
    }
    if body.unmanage.is_some() {
        let s = s.to_change(ctx, rule::SNAPSHOT_EXTENSION_SNAPSHOT_UNMANAGE)?;
        return unmanage(state, s);
    }

    let is_reset = body.reset.is_some();
    let Some(to) = body.reset.or(body.report) else {
        return Err(Fault::absent("this action of snapshots").into());
    };
    let status = CopyStatus::parse(&to.status?);
    let status = status.ok_or_else(|| Fault::bad_request("Must specify a valid status"))?;

    let rule =
        if is_reset { rule::SNAPSHOT_ADMIN_ACTIONS_RESET_STATUS } else { rule::UPDATE_SNAPSHOT_STATUS };
    let mut s = s.to_change(ctx, rule)?;
    if !ctx.caller().is_admin() {
        check_reported(&s, status)?;
    }

    s.status = status;
    if let Some(progress) = to.progress? {
        s.progress = progress;
    }

    // (The administrator's reset ends what was being done.)
    (s.is_busy, s.updated) = (false, Some(ctx.now.into()));
    state.volume.save(s);
    Ok(Accepted::EMPTY)
}

/// The owner may report the end of work that is done elsewhere, but not of the cloud's own.
fn check_reported(s: &Snapshot, status: CopyStatus) -> Result<(), Fault> {
    use CopyStatus::{Available, Creating, Deleting, Error, ErrorDeleting};
    let follows = matches!(
        (s.status, status),
        (Creating, Creating | Available | Error) | (Deleting, Deleting | ErrorDeleting)
    );
    if follows && !s.is_busy {
        return Ok(());
    }

    Err(Fault::bad_request(format!(
        "Provided snapshot status {} not allowed for snapshot with status {}.",
        status.word(),
        s.status.word()
    )))
}

/// The record goes, and the snapshot stays in its image.
fn unmanage(state: &mut State, s: Snapshot) -> Result<Accepted, Halt> {
    let is_at_rest = matches!(s.status, CopyStatus::Available | CopyStatus::Error) && !s.is_busy;
    let is_held = holders::refusal(state, Action::UnmanageSnapshot, &s.id, &[]).is_some();
    if !is_at_rest || s.group_snapshot.is_some() || is_held {
        let message = "Invalid snapshot: To be unmanaged, a snapshot must be available or in error, and must not \
                    be part of a group snapshot or the source of a copy.";
        return Err(Fault::bad_request(message).into());
    }
    dependents::check_none(state, &s)?;

    state.volume.drop_row(s);
    Ok(Accepted::EMPTY)
}
