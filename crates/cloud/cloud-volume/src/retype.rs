//! The actions `os-retype` and `os-migrate_volume`: where a volume goes, and whether it may. `moves` takes it
//! there.

use crate::common::invalid;
use crate::moves::{self, own_snapshots};
use crate::quotas::check_type;
use crate::{encryption, scheduler, volume_types, writers};
use cloud_api::Accepted;
use cloud_api::volume::actions::{Migrate, Retype};
use cloud_state::holders::Action;
use cloud_state::storage::Backend;
use cloud_state::volume::{
    AttachmentStatus, AttachmentsBy, Move, MovePhase, Placement, SnapshotsBy, Status, Volume, VolumeType,
};
use cloud_state::{Ctx, Halt, State, Timestamp};
use http_core::Fault;
use levels::CloudLevel;

/// Refuses a request because of a volume. `why` continues the sentence.
pub fn refuse(v: &Volume, why: &str) -> Fault {
    Fault::bad_request(format!("Invalid volume: Volume {} {why}", v.id))
}

/// The backend of a volume that may move or change its type.
pub fn source<'s>(state: &'s State, v: &Volume, what: &str) -> Result<&'s Backend, Fault> {
    writers::check_settled(v)?;

    let is_ready = matches!(v.status, Status::Available | Status::InUse) && v.task.is_none();
    state.volume.backend(&v.placement).filter(|_| is_ready).ok_or_else(|| {
        let status = v.status.word();
        refuse(v, &format!("status must be available or in-use to {what}, but current status is {status}."))
    })
}

/// Refuses to copy a volume whose writers the cloud cannot follow or stop. `verb` is `move` or `swap`.
pub fn check_attachments(state: &State, v: &Volume, verb: &str) -> Result<(), Fault> {
    let mut attachments = state.volume.attachments.by(AttachmentsBy::Volume(&v.id));
    let Some(a) = attachments.next() else { return Ok(()) };

    // QEMU would write the copy in the clear.
    encryption::need_plain(v, &format!("{verb} while it is attached"))?;
    if attachments.next().is_some() {
        return Err(refuse(v, &format!("has several attachments. Detach all but one to {verb} it.")));
    }
    let Some(s) = moves::server_of(state, &v.id) else {
        return Err(refuse(v, "is attached outside this cloud's servers. Detach it first."));
    };

    let is_cd = |disk: &String| s.hardware.drives.get(disk).is_some_and(|drive| drive.cdrom);
    if a.mode.as_deref() == Some("ro") || s.disks.iter().any(|d| d.volume() == Some(&v.id) && is_cd(&d.id)) {
        // libvirt would open the copy for writing.
        return Err(refuse(v, "is attached read-only, so its guest cannot copy it. Detach it first."));
    }

    if s.task.is_some() || a.status != AttachmentStatus::Attached {
        return Err(Fault::conflict(format!("Instance {} is busy. Try again afterwards.", s.id)));
    }
    if s.host.as_ref().and_then(|host| state.compute.hosts.get(host)).is_some_and(|host| !host.is_up()) {
        return Err(Fault::conflict(format!("The host of instance {} is down.", s.id)));
    }

    Ok(())
}

/// Refuses snapshots that cannot go to another pool with their volume.
fn check_snapshots(state: &State, v: &Volume) -> Result<(), Fault> {
    let has_snapshots = state.volume.snapshots.totals(SnapshotsBy::Volume(&v.id)).count > 0;
    // An older leader would not keep them from changing during the move.
    if has_snapshots && state.level() < CloudLevel::V3 {
        return Err(refuse(
            v,
            "has snapshots. To move it, delete them, or finalize the upgrade to format level 3.",
        ));
    }
    Ok(())
}

/// Takes a volume to another backend. It has the status `meanwhile` until it is there.
fn go(
    ctx: &Ctx<'_>,
    state: &mut State,
    v: Volume,
    to: &Backend,
    volume_type: Option<String>,
    meanwhile: Status,
) -> Result<Accepted, Halt> {
    let from = source(state, &v, "migrate")?;
    let now = Timestamp::from(ctx.now);

    // The gateways are the backend's, and have the image open.
    if state.volume.exports.get(&v.id).is_some() {
        return Err(refuse(&v, "has an iSCSI target. It can move when it is detached.").into());
    }

    if from.pool.is_same(&to.pool) {
        let placement = Placement { backend: Some(to.name.clone()), ..v.placement.clone() };
        moves::arrive(state, now, v, placement, volume_type.as_deref());
        return Ok(Accepted::EMPTY);
    }

    check_attachments(state, &v, "move")?;
    check_snapshots(state, &v)?;
    let server = moves::server_of(state, &v.id).map(|server| server.id.clone());
    writers::check_holders(state, Action::MoveVolume, &v.id, server.as_slice())?;

    let m = Move {
        volume: v.id.clone(),
        project: v.project.clone(),
        size: v.size,
        backend: to.name.clone(),
        volume_type,
        image: format!("volume-{}", ctx.new_uuid()),
        phase: MovePhase::Pending,
        failures: 0,
        failing_since: None,
        mark: None,
    };

    state.volume.save(Volume { status: meanwhile, since: now, why: None, updated: Some(now), ..v });
    moves::begin(state, m);
    Ok(Accepted::EMPTY)
}

fn check_retype(state: &State, v: &Volume, new: &VolumeType) -> Result<(), Fault> {
    if new.id == v.volume_type_id {
        return Err(invalid(format!("New volume_type same as original: {}.", new.name)));
    }
    if v.group.is_some() {
        return Err(refuse(v, "is in a group. Remove it from there to retype it."));
    }

    if encryption::is_encrypted(&state.volume, new)? != v.encryption.is_some() {
        return Err(refuse(v, "cannot gain or lose its encryption by a retype."));
    }
    if new.is_multiattach() != v.multiattach && v.status != Status::Available {
        return Err(invalid("Changing the 'multiattach' property of an in-use volume is not allowed."));
    }

    let snapshots = own_snapshots(&state.volume, v).filter(|s| s.volume_type_id != new.id);
    let (count, gib) = snapshots.fold((0, v.size), |(count, gib), s| (count + 1, gib + s.size));
    let more = [("volumes", 1), ("gigabytes", gib), ("snapshots", count)];
    check_type(state, &v.project, &new.id, &more[..if count > 0 { 3 } else { 2 }])
}

/// `os-retype`. The volume stays on its backend if that has what the new type asks for.
pub fn retype(ctx: &Ctx<'_>, state: &mut State, mut v: Volume, body: Retype) -> Result<Accepted, Halt> {
    let new = volume_types::choose(ctx, state, Some(&body.new_type?), None)?.clone();
    let may_move = match body.migration_policy?.as_deref() {
        None | Some("never") => false,
        Some("on-demand") => true,
        Some(_) => return Err(invalid("migration_policy must be 'never' or 'on-demand'.").into()),
    };

    let from = source(state, &v, "retype")?;
    let now = Timestamp::from(ctx.now);
    check_retype(state, &v, &new)?;

    if scheduler::check_specs(ctx.local, &state.volume, from, &new.specs).is_ok() {
        moves::set_type(state, &mut v, &new.id);
        state.volume.save(Volume { updated: Some(now), ..v });
        return Ok(Accepted::EMPTY);
    }

    // It stays in its zone, unless the type names zones.
    let zone = (!new.specs.contains_key(scheduler::ZONES_SPEC)).then(|| from.zone());
    let request =
        scheduler::BackendRequest { specs: &new.specs, gib: v.size, near: None, zone, affinity: None };
    let why = match scheduler::choose(ctx.local, &state.volume, &request).cloned() {
        Ok(to) if may_move => return go(ctx, state, v, &to, Some(new.id), Status::Retyping),
        Ok(_) => {
            "It needs another backend, and its migration_policy is 'never'. Ask for 'on-demand'.".to_owned()
        }
        Err(why) => why,
    };

    // Cinder answers 202 and leaves a message, which no client shows unasked.
    Err(refuse(&v, &format!("cannot be retyped to {}. {why}", new.name)).into())
}

/// The enabled backend that a request's `host` names.
pub fn backend_at<'s>(state: &'s State, host: Option<&str>) -> Result<&'s Backend, Fault> {
    let host = host.ok_or_else(|| invalid("'host' is missing. This cloud has no clusters of services."))?;
    let backend = state.storage().backend_at(host).filter(|backend| backend.disabled.is_none());
    backend.ok_or_else(|| Fault::bad_request(format!("Invalid host: No available service named '{host}'")))
}

/// Refuses a backend that an administrator has named, if the scheduler would not take it.
pub fn check_backend(
    ctx: &Ctx<'_>,
    state: &State,
    to: &Backend,
    volume_type: &str,
    gib: u64,
) -> Result<(), Fault> {
    let specs = state.volume.types.get(volume_type).map(|t| t.specs.clone()).unwrap_or_default();
    let fits = scheduler::check(
        ctx.local,
        &state.volume,
        to,
        &scheduler::BackendRequest { specs: &specs, gib, near: None, zone: None, affinity: None },
    );

    fits.map_err(|_| {
        Fault::bad_request(match scheduler::check_specs(ctx.local, &state.volume, to, &specs) {
            Ok(()) => format!("Invalid host: {} has no capacity for {gib} GiB.", to.host()),
            Err(_) => {
                format!("Invalid host: {} does not meet the extra specs of the volume's type.", to.host())
            }
        })
    })
}

/// `os-migrate_volume`.
pub fn migrate(ctx: &Ctx<'_>, state: &mut State, v: Volume, body: Migrate) -> Result<Accepted, Halt> {
    body.force_host_copy?;
    let is_locked = body.lock_volume? == Some(true) && v.status == Status::Available;
    let to = backend_at(state, body.host?.as_deref())?.clone();
    if source(state, &v, "migrate")?.name == to.name {
        return Err(refuse(&v, "is there already: the destination host must be different.").into());
    }

    check_backend(ctx, state, &to, &v.volume_type_id, v.size)?;
    let meanwhile = if is_locked { Status::Maintenance } else { v.status };
    go(ctx, state, v, &to, None, meanwhile)
}
