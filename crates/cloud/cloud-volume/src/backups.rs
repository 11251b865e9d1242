//! Backups of volumes: full ones, and ones that have only the differences to the one before.

use crate::common::{
    Body, CountedPage, ZONE, check_zone, counted_page, invalid, links_of, listable, project,
};
use crate::quotas::check;
use crate::{backup_metadata, find, policy as rule, snapshots, volumes, writers};
use cloud_api::volume::actions::BackupAction;
use cloud_api::volume::backups::{
    self as api, BackupResponse, BackupSummaryResponse, BackupUpdate, NewBackup,
};
use cloud_api::{Accepted, Success};
use cloud_route::Deferred;
use cloud_state::holders::{self, Action};
use cloud_state::list::Candidates;
use cloud_state::volume::status::{free, hold};
use cloud_state::volume::{
    Backup, BackupEncryption, BackupsBy, CopyStatus, SnapshotsBy, Status, Tables, Task, Volume,
};
use cloud_state::{Ctx, Halt, State, Timestamp, ToChange};
use http_core::Fault;
use std::cmp::Reverse;

fn children<'s>(all: &'s Tables, id: &str) -> impl Iterator<Item = &'s Backup> + use<'s> {
    all.backups.by(BackupsBy::Parent(id))
}

fn summary(ctx: &Ctx<'_>, b: &Backup) -> api::BackupSummary {
    let links = links_of(ctx, &b.project, "backups", &b.id);
    api::BackupSummary { id: b.id.as_str().into(), name: b.name.clone(), links }
}

fn view(ctx: &Ctx<'_>, state: &State, b: &Backup) -> api::Backup {
    api::Backup {
        id: b.id.as_str().into(),
        status: b.status.word().to_owned(),
        size_gib: b.size,
        object_count: 0,
        availability_zone: ZONE.to_owned(),
        container: state.storage().backups.name.clone(),
        created_at: b.created.micros(),
        updated_at: b.updated.map(Timestamp::micros),
        name: b.name.clone(),
        description: b.description.clone(),
        fail_reason: b.why.clone(),
        volume_id: b.volume.as_str().into(),
        links: links_of(ctx, &b.project, "backups", &b.id),
        is_incremental: b.parent.is_some(),
        has_dependent_backups: children(&state.volume, &b.id).next().is_some(),
        snapshot_id: b.snapshot.as_ref().map(Into::into),
        data_timestamp: data_time(&state.volume, b).micros(),
        project: rule::BACKUP_BACKUP_PROJECT_ATTRIBUTE.allows(ctx).then(|| b.project.clone()),
        metadata: b.metadata.clone(),
        user_id: b.user.clone(),
        encryption_key_id: b.encryption.as_ref().map(|e| e.key.id.clone()),
    }
}

fn listed<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<Candidates<'s, Backup>, Fault> {
    listable(ctx, &state.volume.backups, BackupsBy::Project, BackupsBy::All)
}

/// `GET /v3/{project_id}/backups`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::BackupSummaries>, Halt> {
    let show = |b: &Backup| summary(ctx, b);
    let CountedPage { items, links, count } = counted_page(ctx, state, "Backup", &listed(ctx, state)?, show)?;
    Ok(Success::new(api::BackupSummaries { backups: items, links, count }))
}

/// `GET /v3/{project_id}/backups/detail`.
pub fn details(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Backups>, Halt> {
    let show = |b: &Backup| view(ctx, state, b);
    let CountedPage { items, links, count } = counted_page(ctx, state, "Backup", &listed(ctx, state)?, show)?;
    Ok(Success::new(api::Backups { backups: items, links, count }))
}

/// `GET /v3/{project_id}/backups/{backup_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<BackupResponse>, Halt> {
    let backup = find::backup(ctx, state, ctx.param("backup_id"))?;
    Ok(Success::new(BackupResponse { backup: view(ctx, state, backup) }))
}

/// When a backup's bytes were those of its volume, at the latest.
fn data_time(all: &Tables, b: &Backup) -> Timestamp {
    let snapshot = b.snapshot.as_ref().and_then(|id| all.snapshots.get(id));
    snapshot.map_or(b.created, |s| s.created)
}

/// The newest backup that one of the volume, or of its snapshot, can follow. Those from before a transfer
/// are another project's.
fn newest<'s>(all: &'s Tables, v: &Volume, snapshot: Option<&str>) -> Option<&'s Backup> {
    let taken = snapshot.and_then(|id| all.snapshots.get(id)).map(|s| s.created);
    all.backups
        .by(BackupsBy::Volume(&v.id))
        .filter(|b| b.status == CopyStatus::Available && b.project == v.project)
        .filter(|b| taken.is_none_or(|taken| data_time(all, b) <= taken))
        .max_by_key(|b| (data_time(all, b), Reverse(b.created)))
}

/// `POST /v3/{project_id}/backups`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    Body(new): Body<NewBackup>,
) -> Result<Accepted<BackupSummaryResponse>, Halt> {
    let force = new.force?.unwrap_or(false);
    let incremental = new.incremental?.unwrap_or(false);
    let v = find::volume(ctx, state, &new.volume_id?)?.to_change(ctx, rule::BACKUP_CREATE)?;
    crate::move_status::check_idle(state, &v.id)?;

    let zones = state.storage().backends.values().map(|backend| backend.zone());
    check_zone(new.availability_zone?.as_deref(), zones.chain([ZONE]))?;

    let pool = &state.storage().backups.name;
    if let Some(other) = new.container?.filter(|c| !c.is_empty() && c != pool) {
        return Err(invalid(format!("backups are in the container {pool}, and not in {other}")).into());
    }

    let snapshot = match new.snapshot_id? {
        None => None,
        Some(id) => {
            let s = find::snapshot(ctx, state, &id)?;
            if s.volume != v.id || s.status != CopyStatus::Available {
                let message = format!("Invalid snapshot: {id} is no available snapshot of volume {}", v.id);
                return Err(Fault::bad_request(message).into());
            }

            snapshots::check_kept_by(&v)?;
            Some(id)
        }
    };

    let is_free = matches!(v.status, Status::Available) || force && v.status == Status::InUse;
    if snapshot.is_none() && !is_free {
        let message = format!(
            "Invalid volume: Backing up an in-use volume must use the force flag, and others must be available. \
             The volume is {}.",
            v.status.word()
        );
        return Err(Fault::bad_request(message).into());
    }
    if snapshot.is_none() {
        writers::check_settled(&v)?;
    }

    check(state, &v.project, &v.volume_type_id, &[("backups", 1), ("backup_gigabytes", v.size)])?;
    let id = ctx.new_uuid();
    let mut parent = None;
    let mut base = format!("volume-{}.backup.{id}", v.id);
    if incremental {
        let none = || Fault::bad_request("Invalid backup: No backups available to do an incremental backup.");
        let before = newest(&state.volume, &v, snapshot.as_deref()).ok_or_else(none)?;
        // After a reset of the volume's status: both would write to one image.
        if state.volume.backups.by(BackupsBy::Source(&v.id)).any(|b| b.base == before.base) {
            return Err(
                Fault::bad_request("Invalid backup: The backup before it is still being made.").into()
            );
        }
        (parent, base) = (Some(before.id.clone()), before.base.clone());
    }

    let now = ctx.now.into();
    let backup = Backup {
        mark: format!("backup.{id}.snap.{}.{:02}", ctx.now.sec, ctx.now.nsec / 10_000_000),
        id,
        volume: v.id.clone(),
        project: v.project.clone(),
        user: ctx.caller().token.user.clone(),
        name: new.name?,
        description: new.description?,
        size: v.size,
        status: CopyStatus::Creating,
        since: now,
        why: None,
        is_busy: true,
        parent,
        snapshot,
        base,
        metadata: new.metadata?.filter(|_| ctx.is_from(43)).unwrap_or_default(),
        meta: backup_metadata::save(&v),
        image_metadata: v.image_metadata.clone(),
        encryption: v
            .encryption
            .clone()
            .map(|key| BackupEncryption { key, volume_type: v.volume_type_id.clone() }),
        created: now,
        updated: None,
    };

    let response = BackupSummaryResponse { backup: summary(ctx, &backup) };
    if backup.snapshot.is_none() {
        state.volume.save(Volume { status: Status::BackingUp, updated: Some(now), ..v });
    }
    state.volume.save(backup);
    Ok(Accepted::new(response))
}

/// `PUT /v3/{project_id}/backups/{backup_id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<BackupUpdate>>,
) -> Result<Success<BackupSummaryResponse>, Halt> {
    let mut b = find::backup(ctx, state, ctx.param("backup_id"))?.to_change(ctx, rule::BACKUP_UPDATE)?;
    let Body(update) = body?;

    b.name = update.name?.unwrap_or(b.name);
    b.description = update.description?.unwrap_or(b.description);
    b.metadata = update.metadata?.filter(|_| ctx.is_from(43)).unwrap_or(b.metadata);
    b.updated = Some(ctx.now.into());

    let backup = summary(ctx, &b);
    state.volume.save(b);
    Ok(Success::new(BackupSummaryResponse { backup }))
}

/// A backup that is broken off holds its volume no longer.
fn release_volume(ctx: &Ctx<'_>, state: &mut State, b: &Backup) {
    if b.is_busy && b.status == CopyStatus::Creating && b.snapshot.is_none() {
        free(&mut state.volume, ctx.now.into(), &b.volume, Status::BackingUp, None);
    }
}

fn begin_delete(ctx: &Ctx<'_>, state: &mut State, b: Backup, force: bool) -> Result<(), Fault> {
    if b.status == CopyStatus::Deleting && b.is_busy {
        return Ok(());
    }

    // (Later ones have only the differences to it.)
    if children(&state.volume, &b.id).next().is_some() {
        return Err(Fault::bad_request("Invalid backup: Incremental backups exist for this backup."));
    }
    if !matches!(b.status, CopyStatus::Available | CopyStatus::Error | CopyStatus::ErrorDeleting) && !force {
        return Err(Fault::bad_request("Invalid backup: Backup status must be available or error"));
    }

    // The data go with the last record that names them.
    if state.volume.backups.totals(BackupsBy::Data(&b.base, &b.mark)).count > 1 {
        if holders::must_wait(state, Action::DeleteBackup, &b.id) {
            return Err(Fault::bad_request("Invalid backup: It is being restored."));
        }
        state.volume.drop_row(b);
        return Ok(());
    }

    let now = ctx.now.into();
    release_volume(ctx, state, &b);
    let status = CopyStatus::Deleting;
    state.volume.save(Backup { status, is_busy: true, since: now, why: None, updated: Some(now), ..b });
    Ok(())
}

/// `DELETE /v3/{project_id}/backups/{backup_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let backup = find::backup(ctx, state, ctx.param("backup_id"))?.to_change(ctx, rule::BACKUP_DELETE)?;
    begin_delete(ctx, state, backup, false)?;
    Ok(Accepted::EMPTY)
}

/// `POST /v3/{project_id}/backups/{backup_id}/action`.
pub fn action(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<BackupAction>,
) -> Result<Accepted, Halt> {
    let b = find::backup(ctx, state, ctx.param("backup_id"))?.to_change(ctx, rule::BACKUP_ADMIN_ACTIONS)?;
    let body = body?;

    if body.force_delete.is_some() {
        begin_delete(ctx, state, b, true)?;
        return Ok(Accepted::EMPTY);
    }

    let Some(to) = body.reset else {
        return Err(Fault::absent("this action of backups").into());
    };
    let status = CopyStatus::parse(&to.status?);
    let status = status.ok_or_else(|| Fault::bad_request("Must specify a valid status"))?;
    release_volume(ctx, state, &b);
    state.volume.save(Backup { status, is_busy: false, updated: Some(ctx.now.into()), ..b });
    Ok(Accepted::EMPTY)
}

/// A restore writes the bytes as they were stored. The volume keeps its key, unless a leader of release 0.4
/// ends the restore during an upgrade: that gives it the backup's key, which would not open its snapshots.
fn check_keys(all: &Tables, b: &Backup, v: &Volume) -> Result<(), Fault> {
    let why = match (&b.encryption, &v.encryption) {
        (Some(_), None) | (None, Some(_)) => "Either both it and the backup must be encrypted, or neither.",
        (Some(saved), Some(key))
            if saved.key != *key && all.snapshots.totals(SnapshotsBy::Volume(&v.id)).count > 0 =>
        {
            "It has snapshots, and the backup has another key."
        }
        _ => return Ok(()),
    };
    Err(Fault::bad_request(format!("Invalid volume: {why}")))
}

/// `POST /v3/{project_id}/backups/{backup_id}/restore`: into a volume, or into a new one.
pub fn restore(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<api::RestoreBackup>>,
) -> Result<Accepted<api::RestoreResponse>, Halt> {
    let b = find::backup(ctx, state, ctx.param("backup_id"))?.to_change(ctx, rule::BACKUP_RESTORE)?;
    let Body(body) = body?;
    project(ctx)?;
    if b.status != CopyStatus::Available {
        return Err(Fault::bad_request("Invalid backup: Backup status must be available").into());
    }

    let v = match body.volume_id?.as_deref() {
        None => {
            let name = body.name?.unwrap_or_else(|| format!("{}{}", backup_metadata::NAME_PREFIX, b.id));
            let spec = volumes::VolumeSpec {
                name: Some(name),
                description: Some("auto-created_from_restore_from_backup".to_owned()),
                backup: Some(b.id.clone()),
                ..Default::default()
            };
            let v = volumes::add(ctx, state, spec)?;
            if let Some(why) = v.why {
                return Err(Fault::bad_request(why).into());
            }
            v
        }
        Some(id) => {
            let v = find::volume(ctx, state, id)?.to_change(ctx, rule::BACKUP_RESTORE)?;
            crate::move_status::check_idle(state, id)?;
            if v.status != Status::Available {
                return Err(
                    Fault::bad_request("Invalid volume: Volume to be restored to must be available").into()
                );
            }

            if v.size < b.size {
                let message = format!(
                    "Invalid volume: volume size {} is too small to restore backup of size {}.",
                    v.size, b.size
                );
                return Err(Fault::bad_request(message).into());
            }

            writers::check_settled(&v)?;
            writers::check_holders(state, Action::RestoreVolume, id, &[])?;
            check_keys(&state.volume, &b, &v)?;
            hold(&mut state.volume, &b.id);
            v
        }
    };

    let now = ctx.now.into();
    let task = Some(Task::Restore(b.id.clone()));
    let restore = api::Restore {
        backup_id: b.id.as_str().into(),
        volume_id: v.id.as_str().into(),
        volume_name: v.name.clone(),
    };
    let v = Volume { status: Status::Restoring, task, since: now, why: None, updated: Some(now), ..v };
    state.volume.save(v);
    Ok(Accepted::new(api::RestoreResponse { restore }))
}
