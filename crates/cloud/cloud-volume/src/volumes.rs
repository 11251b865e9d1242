//! Volumes: making, showing, listing, changing, deleting.

use crate::common::{
    self, Body, CountedPage, check_zone, counted_page, invalid, links_of, listable, lost, project, service_id,
};
use crate::hints::Affinity;
use crate::quotas::{check, check_size};
use crate::{
    encryption, find, move_status, moves, policy as rule, scheduler, sealed, snapshots, volume_types, work,
    writers,
};
use cloud_api::compute::operator::PlannedVolume;
use cloud_api::volume::volumes::{self as api, NewVolume, VolumeResponse, VolumeUpdate};
use cloud_api::{Accepted, Success};
use cloud_image as image;
use cloud_route::Deferred;
use cloud_state::holders::{self, Action};
use cloud_state::list::Candidates;
use cloud_state::storage::Backend;
use cloud_state::volume::status::hold;
use cloud_state::volume::{
    Attachment, AttachmentStatus, AttachmentsBy, BootSettings, CopyStatus, Metadata, Origin, Placement,
    SnapshotsBy, Status, Task, TransfersBy, Volume, VolumeKey, VolumesBy,
};
use cloud_state::{Ctx, Halt, Owned, State, Timestamp, ToChange};
use http_core::Fault;
use levels::CloudLevel;
use std::collections::BTreeMap;

const GIB: u64 = 1 << 30;

/// One who has a volume, as the volume shows it. The names of hosts are for administrators.
fn attachment_view(a: &Attachment, admin: bool) -> api::Attachment {
    api::Attachment {
        id: a.volume.as_str().into(),
        attachment_id: a.id.clone(),
        volume_id: a.volume.as_str().into(),
        server_id: a.server.as_ref().map(Into::into),
        host_name: a.host.clone().filter(|_| admin),
        device: a.device.clone(),
        attached_at: a.attached.map(Timestamp::micros),
    }
}

/// As `POST` and `PUT` show a volume; `GET` has more.
pub fn view(ctx: &Ctx<'_>, state: &State, v: &Volume) -> api::Volume {
    let all = &state.volume;
    let admin = ctx.caller().is_admin();
    let has = |a: &&Attachment| matches!(a.status, AttachmentStatus::Attached | AttachmentStatus::Detaching);
    let attachments = all.attachments.by(AttachmentsBy::Volume(&v.id)).filter(has);
    let mut metadata: Metadata = v.metadata.clone();
    metadata.extend(v.own_metadata.clone());

    api::Volume {
        id: v.id.as_str().into(),
        status: v.status.word().to_owned(),
        size_gib: v.size,
        availability_zone: all.zone(&v.placement).to_owned(),
        created_at: v.created.micros(),
        updated_at: v.updated.map(Timestamp::micros),
        name: v.name.clone(),
        description: v.description.clone(),
        volume_type: all.types.get(&v.volume_type_id).map(|t| t.name.clone()),
        snapshot_id: v.snapshot.as_ref().map(Into::into),
        source_volid: v.source.as_ref().map(Into::into),
        metadata,
        links: links_of(ctx, &v.project, "volumes", &v.id),
        user_id: v.user.clone(),
        bootable: v.bootable.to_string(),
        encrypted: v.encryption.is_some(),
        replication_status: (),
        consistencygroup_id: (),
        multiattach: v.multiattach,
        attachments: attachments.map(|a| attachment_view(a, admin)).collect(),
        migration_status: admin.then(|| move_status::migration_status(all, &v.id).map(str::to_owned)),
        group_id: v.group.clone(),
        provider_id: admin.then_some(()),
        shared_targets: false,
        service_uuid: v.placement.backend.as_deref().map(service_id),
        cluster_name: admin.then_some(()),
        volume_type_id: v.volume_type_id.as_str().into(),
        encryption_key_id: v.encryption.as_ref().map(|key| key.id.clone()),
        consumes_quota: true,
        project: None,
        migstat: None,
        name_id: None,
        host: None,
        image_metadata: None,
    }
}

/// As `GET` shows it.
fn full_view(ctx: &Ctx<'_>, state: &State, v: &Volume) -> api::Volume {
    let admin = ctx.caller().is_admin();
    let short = view(ctx, state, v);
    let name_id = v.placement.image.as_deref().and_then(|image| image.strip_prefix("volume-"));

    api::Volume {
        project: Some(v.project.clone()),
        migstat: short.migration_status.clone(),
        name_id: admin.then(|| name_id.map(str::to_owned)),
        host: admin.then(|| state.volume.backend(&v.placement).map(Backend::host)),
        image_metadata: (!v.image_metadata.is_empty()).then(|| v.image_metadata.clone()),
        ..short
    }
}

/// `GET /v3/{project_id}/volumes/{volume_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<VolumeResponse>, Halt> {
    let volume = find::volume(ctx, state, ctx.param("volume_id"))?;
    Ok(Success::new(VolumeResponse { volume: full_view(ctx, state, volume) }))
}

fn listed<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<Candidates<'s, Volume>, Fault> {
    listable(ctx, &state.volume.volumes, VolumesBy::Project, VolumesBy::All)
}

/// `GET /v3/{project_id}/volumes`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::VolumeSummaries>, Halt> {
    let show = |v: &Volume| api::VolumeSummary {
        id: v.id.as_str().into(),
        name: v.name.clone(),
        links: links_of(ctx, &v.project, "volumes", &v.id),
    };
    let CountedPage { items, links, count } = counted_page(ctx, state, "Volume", &listed(ctx, state)?, show)?;
    Ok(Success::new(api::VolumeSummaries { volumes: items, links, count }))
}

/// `GET /v3/{project_id}/volumes/detail`.
pub fn details(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Volumes>, Halt> {
    let show = |v: &Volume| full_view(ctx, state, v);
    let CountedPage { items, links, count } = counted_page(ctx, state, "Volume", &listed(ctx, state)?, show)?;
    Ok(Success::new(api::Volumes { volumes: items, links, count }))
}

/// `GET /v3/{project_id}/volumes/summary`.
pub fn summary(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::VolumeTotalsResponse>, Halt> {
    let candidates = listed(ctx, state)?;
    let matches = crate::filters::parse::<Volume>(ctx, &state.volume)?;
    let all: Vec<&Volume> = candidates.iter().filter(|v| matches(v)).collect();

    let mut metadata = BTreeMap::<String, Vec<String>>::new();
    for (key, value) in all.iter().filter(|_| ctx.is_from(36)).flat_map(|v| &v.metadata) {
        let values = metadata.entry(key.clone()).or_default();
        if !values.contains(value) {
            values.push(value.clone());
        }
    }

    let total_size = all.iter().map(|v| v.size).sum();
    let totals = api::VolumeTotals { total_count: all.len() as u64, total_size, metadata };
    Ok(Success::new(api::VolumeTotalsResponse { totals }))
}

/// All that is asked of a new volume.
#[derive(Clone, Debug, Default)]
pub struct VolumeSpec {
    pub name: Option<String>,
    /// A free-form description.
    pub description: Option<String>,
    /// GiB; as much as its source has.
    pub size: Option<u64>,
    /// Name or id of a type.
    pub volume_type: Option<String>,
    /// Its availability zone, if it must be in one.
    pub zone: Option<String>,
    /// The volumes whose backends it must share, or avoid.
    pub affinity: Affinity,
    /// Keys and values of the user.
    pub metadata: Metadata,
    /// The image that it begins with; of this and the next three at most one is there.
    pub image: Option<String>,
    /// The snapshot that it begins with.
    pub snapshot: Option<String>,
    /// That snapshot may still be being taken. The volume's job waits for it.
    pub awaits_snapshot: bool,
    /// The volume that it begins as a copy of.
    pub source: Option<String>,
    /// The backup that it begins with.
    pub backup: Option<String>,
    /// The key of a saved volume, whose content it is to get.
    pub key: Option<VolumeKey>,
}

fn too_small(size: u64, what: &str, need: u64) -> Fault {
    invalid(format!("Volume size '{size}'GB cannot be smaller than the {what} {need}GB."))
}

/// The record of a new volume of the caller, which has no size and no type yet.
pub fn new(ctx: &Ctx<'_>) -> Result<Volume, Fault> {
    let project = project(ctx)?;
    let now = ctx.now.into();
    Ok(Volume {
        id: ctx.new_uuid(),
        user: ctx.caller().token.user.clone(),
        name: None,
        description: None,
        size: 0,
        status: Status::Creating,
        task: Some(Task::Create(Origin::Nothing)),
        since: now,
        why: None,
        volume_type_id: String::new(),
        placement: Placement::default(),
        snapshot: None,
        source: None,
        bootable: false,
        multiattach: false,
        metadata: Metadata::new(),
        own_metadata: Metadata::new(),
        is_tagged: false,
        found_id: None,
        undo_snapshot: None,
        image_metadata: Metadata::new(),
        encryption: None,
        group: None,
        created: now,
        updated: None,
        project,
    })
}

/// An image as the content of a volume of so many GiB, or of the least that hold it: the origin, the GiB, and
/// what the volume keeps of the image.
pub fn of_image(
    ctx: &Ctx<'_>,
    state: &State,
    id: &str,
    size: Option<u64>,
) -> Result<(Origin, u64, Metadata), Fault> {
    let disk = image::disk(ctx, state, id)?;
    let size = size.unwrap_or(disk.bytes.div_ceil(GIB).max(disk.min_disk).max(1));
    if size < disk.min_disk {
        return Err(too_small(size, "image minDisk size", disk.min_disk));
    }
    if size * GIB < disk.bytes {
        return Err(too_small(size, "image size", disk.bytes.div_ceil(GIB)));
    }

    let origin = match image::packing(state, id) {
        Some(format) => Origin::Packed { image: id.to_owned(), format },
        None => Origin::Image(id.to_owned()),
    };
    Ok((origin, size, disk.metadata))
}

/// Makes a volume's record, within the project's limits. The volume is made by its job.
pub fn add(ctx: &Ctx<'_>, state: &mut State, spec: VolumeSpec) -> Result<Volume, Fault> {
    let mut v =
        Volume { name: spec.name, description: spec.description, metadata: spec.metadata, ..new(ctx)? };
    let mut volume_type = None;
    let mut near = None;
    let mut source_key = None;
    let size = |least: u64| spec.size.unwrap_or(least);

    if let Some(id) = &spec.snapshot {
        let s = find::snapshot(ctx, state, id)?;
        let is_awaited = spec.awaits_snapshot && s.status == CopyStatus::Creating;
        if s.status != CopyStatus::Available && !is_awaited {
            return Err(Fault::bad_request(format!(
                "Invalid snapshot: Snapshot {id} is {}.",
                s.status.word()
            )));
        }

        v.size = size(s.size);
        if v.size < s.size {
            return Err(too_small(v.size, "snapshot size", s.size));
        }
        let of = state.volume.volumes.get(&s.volume).ok_or_else(|| lost("Volume", &s.volume))?;
        snapshots::check_kept_by(of)?;

        // The image that has the snapshot now may be gone before the copy ends.
        move_status::check_idle(state, &of.id)?;

        // The image metadata describe the snapshot's content.
        let boot = s.former_boot.clone().unwrap_or_else(|| BootSettings::of(of));
        v.image_metadata = boot.image_metadata;

        // As in Cinder, the flag is the volume's present one. But after a transfer, the volume's settings
        // are its new owner's, who may also have left the type.
        v.bootable = if of.project == s.project { of.bootable } else { boot.bootable };
        let kept_type = state.volume.types.get(&s.volume_type_id).map_or(&of.volume_type_id, |kept| &kept.id);
        (volume_type, near) = (Some(kept_type.clone()), of.placement.backend.as_deref());
        (v.snapshot, source_key) = (Some(id.clone()), Some(of.encryption.clone()));
        let origin = Origin::Snapshot { snapshot: id.clone(), volume: s.volume.clone() };
        v.task = Some(Task::Create(origin));
    } else if let Some(id) = &spec.source {
        let of = find::volume(ctx, state, id)?;
        move_status::check_idle(state, id)?;
        if !matches!(of.status, Status::Available | Status::InUse) {
            return Err(Fault::bad_request(format!("Invalid volume: Volume {id} is {}.", of.status.word())));
        }
        writers::check_settled(of)?;

        v.size = size(of.size);
        if v.size < of.size {
            return Err(too_small(v.size, "original volume size", of.size));
        }

        (v.bootable, v.image_metadata) = (of.bootable, of.image_metadata.clone());
        (volume_type, near) = (Some(of.volume_type_id.clone()), of.placement.backend.as_deref());
        (v.source, source_key) = (Some(id.clone()), Some(of.encryption.clone()));
        v.task = Some(Task::Create(Origin::Volume(id.clone())));
    } else if let Some(id) = &spec.image {
        let origin;
        (origin, v.size, v.image_metadata) = of_image(ctx, state, id, spec.size)?;
        v.task = Some(Task::Create(origin));
    } else if let Some(id) = &spec.backup {
        let of = find::backup(ctx, state, id)?;
        if of.status != CopyStatus::Available {
            return Err(Fault::bad_request(format!("Invalid backup: Backup {id} is {}.", of.status.word())));
        }

        v.size = size(of.size);
        if v.size < of.size {
            return Err(too_small(v.size, "backup size", of.size));
        }

        v.image_metadata = of.image_metadata.clone();
        volume_type = of.encryption.as_ref().map(|e| e.volume_type.clone());
        source_key = Some(of.encryption.as_ref().map(|e| e.key.clone()));
        v.task = Some(Task::Restore(id.clone()));
    } else {
        v.size = spec.size.ok_or_else(|| invalid("Volume size must be given"))?;
    }

    if let Some(key) = spec.key {
        if source_key.is_some() || spec.image.is_some() {
            return Err(invalid("loligo:sealed_key is only for a volume without a source"));
        }
        source_key = Some(Some(key));
    }

    let volume_type = volume_types::choose(ctx, state, spec.volume_type.as_deref(), volume_type.as_deref())?;
    (v.volume_type_id, v.multiattach) = (volume_type.id.clone(), volume_type.is_multiattach());
    v.encryption = encryption::key_for(ctx, &state.volume, volume_type, source_key)?;
    check_size(state, &v.project, v.size)?;
    check(state, &v.project, &v.volume_type_id, &[("volumes", 1), ("gigabytes", v.size)])?;

    match scheduler::choose(
        ctx.local,
        &state.volume,
        &scheduler::BackendRequest {
            specs: &volume_type.specs,
            gib: v.size,
            near,
            zone: spec.zone.as_deref(),
            affinity: Some(&spec.affinity),
        },
    ) {
        Ok(backend) => v.placement.backend = Some(backend.name.clone()),
        // cinder-csi does not wait for a new volume, and would bind its claim to one in `error`.
        Err(why) if !spec.affinity.is_empty() => return Err(Fault::bad_request(why)),
        // No record can say yet that a volume has no backend.
        Err(why) if state.level() < CloudLevel::V2 => return Err(Fault::bad_request(why)),
        Err(why) => (v.placement.backend, v.status, v.task, v.why) = (None, Status::Error, None, Some(why)),
    }

    if let Some(Task::Restore(backup)) = &v.task {
        hold(&mut state.volume, backup);
    }
    state.volume.save(v.duplicate());
    Ok(v)
}

/// Fails if an empty volume with this key, or without any, would be refused or would find no backend.
pub fn check_planned(
    ctx: &Ctx<'_>,
    state: &State,
    project: &str,
    planned: &PlannedVolume,
) -> Result<(), Fault> {
    let zone = planned.availability_zone.as_deref();
    check_zone(zone, state.storage().backends.values().map(|backend| backend.zone()))?;
    check_size(state, project, planned.size_gib)?;

    let volume_type = volume_types::choose(ctx, state, Some(&planned.volume_type_id), None)?;
    let key = planned.sealed_key.as_deref().map(|key| sealed::open_key(ctx, key)).transpose()?;
    encryption::key_for(ctx, &state.volume, volume_type, Some(key))?;

    let specs = &volume_type.specs;
    let request =
        scheduler::BackendRequest { specs, gib: planned.size_gib, near: None, zone, affinity: None };
    scheduler::choose(ctx.local, &state.volume, &request).map(drop).map_err(Fault::conflict)
}

/// `POST /v3/{project_id}/volumes`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    Body(new): Body<NewVolume>,
) -> Result<Accepted<VolumeResponse>, Halt> {
    let zone = new.availability_zone?.filter(|zone| !zone.is_empty());
    check_zone(zone.as_deref(), state.storage().backends.values().map(|backend| backend.zone()))?;

    if new.consistencygroup_id?.is_some() {
        return Err(Fault::absent("consistency groups").into());
    }

    // (A type decides it today. Older clients send false.)
    if new.multiattach?.unwrap_or(false) {
        return Err(invalid("multiattach is a property of the volume's type").into());
    }

    let spec = VolumeSpec {
        name: new.name?,
        description: new.description?,
        size: new.size_gib?,
        volume_type: new.volume_type?,
        zone,
        affinity: Affinity::of_request(ctx, state)?,
        metadata: new.metadata?.unwrap_or_default(),
        image: match new.image_ref? {
            Some(image) => Some(image),
            None => new.image_id?,
        },
        snapshot: new.snapshot_id?,
        awaits_snapshot: false,
        source: new.source_volid?,
        backup: new.backup_id?.filter(|_| ctx.is_from(47)),
        key: new.sealed_key.map(|key| sealed::open_key(ctx, &key)).transpose()?,
    };

    let mut volume = add(ctx, state, spec)?;
    if let Some(group) = new.group_id? {
        find::group(ctx, state, &group)?.check_member(&volume).map_err(invalid)?;
        volume.group = Some(group);
        state.volume.save(volume.duplicate());
    }

    // Cinder schedules after its response, so that shows no failure.
    volume.status = Status::Creating;
    Ok(Accepted::new(VolumeResponse { volume: view(ctx, state, &volume) }))
}

/// `PUT /v3/{project_id}/volumes/{volume_id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<VolumeUpdate>>,
) -> Result<Success<VolumeResponse>, Halt> {
    let mut v = find::volume(ctx, state, ctx.param("volume_id"))?.to_change(ctx, rule::VOLUME_UPDATE)?;
    let Body(update) = body?;
    if ctx.is_from(53) && common::body(ctx, "volume")?.is_empty() {
        return Err(Fault::bad_request("Invalid input for field/attribute volume: it is empty").into());
    }

    v.name = update.name?.unwrap_or(v.name);
    v.description = update.description?.unwrap_or(v.description);
    v.metadata = update.metadata?.unwrap_or(v.metadata);
    v.updated = Some(ctx.now.into());

    let volume = view(ctx, state, &v);
    state.volume.save(v);
    Ok(Success::new(VolumeResponse { volume }))
}

/// True for the statuses in which a volume may be deleted without force.
pub fn is_deletable(status: Status) -> bool {
    use Status::{Available, Error, ErrorDeleting, ErrorExtending, ErrorManaging, ErrorRestoring};
    matches!(status, Available | Error | ErrorDeleting | ErrorExtending | ErrorManaging | ErrorRestoring)
}

/// Begins to delete a volume. Volumes that were made of it stay whole. `force`: whatever its status says.
pub fn begin_delete(
    now: Timestamp,
    state: &mut State,
    v: Volume,
    cascade: bool,
    force: bool,
) -> Result<(), Fault> {
    // (To ask twice is no mistake: the volume goes.)
    if v.task == Some(Task::Delete) {
        return Ok(());
    }

    move_status::check_not_restoring(state, &v.id)?;
    let all = &state.volume;
    let is_moving = state.volume.moves.get(&v.id).is_some();
    let is_grouped =
        v.group.is_some() || all.snapshots.by(SnapshotsBy::Volume(&v.id)).any(|s| s.group_snapshot.is_some());
    let has_status = is_deletable(v.status) && !is_moving && !is_grouped;

    let is_held = holders::refusal(state, Action::DeleteVolume, &v.id, &[]).is_some();
    let snapshots = all.snapshots.by(SnapshotsBy::Volume(&v.id)).next().is_some();
    let keeps_others = all.snapshots.by(SnapshotsBy::Volume(&v.id)).any(|s| s.project != v.project);
    if is_held || !(has_status || force) || snapshots && !cascade || keeps_others {
        let message = "Invalid volume: Volume status must be available or error or error_restoring or \
                    error_extending or error_managing and must not be migrating, attached, belong to a \
                    group, have snapshots, awaiting a transfer, or be disassociated from snapshots after \
                    volume transfer.";
        return Err(Fault::bad_request(message));
    }
    if !force {
        for snapshot in all.snapshots.by(SnapshotsBy::Volume(&v.id)) {
            crate::dependents::check_none(state, snapshot)?;
        }
    }

    moves::abandon(state, now, &v.id);
    let all = &mut state.volume;

    // An image that has not become the volume's is still its maker's.
    let is_unmanaged = matches!(v.task, Some(Task::Manage(_))) || v.status == Status::ErrorManaging;
    if v.placement.backend.is_none() || is_unmanaged {
        work::forget(all, v);
        return Ok(());
    }

    let v = Volume {
        status: Status::Deleting,
        task: Some(Task::Delete),
        // A reset of the status may yet call the deletion off.
        undo_snapshot: crate::half_written::undo_snapshot(&v),
        since: now,
        why: None,
        updated: Some(now),
        ..v
    };

    all.transfers.remove_by_for_cloud(TransfersBy::Volume(&v.id));
    all.save(v);
    Ok(())
}

/// `DELETE /v3/{project_id}/volumes/{volume_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let volume = find::volume(ctx, state, ctx.param("volume_id"))?.to_change(ctx, rule::VOLUME_DELETE)?;
    let cascade = ctx.request.boolean("cascade")? == Some(true);
    let force = ctx.is_from(23) && ctx.request.boolean("force")? == Some(true);
    if force {
        rule::VOLUME_FORCE_DELETE.check(ctx)?;
    }

    begin_delete(ctx.now.into(), state, volume, cascade, force)?;
    Ok(Accepted::EMPTY)
}
