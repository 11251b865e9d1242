//! Volumes at servers: what the compute service does with them. Each of these is a part of a change of that
//! service, so a server never has a volume that does not know of it, and a volume never waits for a server
//! that is gone.
//!
//! The steps of an attachment: [`reserve`] or [`create_for`], then [`connect`] when the host opens it,
//! [`attached`] when the server has it, [`begin_detaching`] when the server is asked to give it up,
//! [`detach`] in the end.

use crate::attachments::{check_free, complete, end_for_cloud, front_end_qos};
use crate::common::lost;
use crate::volumes::{self, VolumeSpec};
use crate::{exports, find, moves, policy as rule};
use cloud_state::storage::Health;
use cloud_state::volume::status::settle;
use cloud_state::volume::{
    Attachment, AttachmentStatus, AttachmentsBy, CopyStatus, Metadata, Snapshot, SnapshotsBy, Status, Task,
    Volume,
};
use cloud_state::{Ctx, Owned, State, Timestamp, ToChange};
use http_core::Fault;
use levels::CloudLevel;

/// A volume that a server has, or will have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disk {
    /// The attachment, by which the other functions name it.
    pub attachment: String,
    pub volume: String,
    /// Its device name in the server: `/dev/vdb`.
    pub device: Option<String>,
    /// GiB. A host tells the server when it grows.
    pub size: u64,
    /// The server has it.
    pub is_attached: bool,
}

/// How far a volume is that a server waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// It can be opened.
    Ready,
    /// It is being made. The reason, if that takes longer than it should.
    Waits(Option<String>),
    /// It will never be ready, for this reason.
    Failed(String),
}

/// How a server may use a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// The volume was read-only when it was attached.
    pub read_only: bool,
    /// Other servers may have it, too.
    pub shared: bool,
    /// The QoS specs that the host keeps to.
    pub qos: Metadata,
    /// The volume's size, which some of them follow.
    pub gib: u64,
}

/// The access that an attachment gives. Hosts know none of it before format level 2.
pub fn access(state: &State, attachment: &str) -> Option<Access> {
    let all = &state.volume;
    let a = all.attachments.get(attachment).filter(|_| state.level() >= CloudLevel::V2)?;
    let v = all.volumes.get(&a.volume)?;
    let qos = front_end_qos(all, v).cloned().unwrap_or_default();
    Some(Access { read_only: a.mode.as_deref() == Some("ro"), shared: v.multiattach, qos, gib: v.size })
}

/// The volume has another device name in its server.
pub fn set_device(state: &mut State, attachment: &str, device: &str) {
    if let Some(a) = state.volume.attachments.get(attachment).map(Owned::for_cloud) {
        state.volume.attachments.put(Attachment { device: Some(device.to_owned()), ..a });
    }
}

fn bond(ctx: &Ctx<'_>, state: &State, v: &Volume, server: &str, device: Option<&str>) -> Attachment {
    let is_read_only = v.is_read_only() && state.level() >= CloudLevel::V2;
    Attachment {
        id: ctx.new_uuid(),
        volume: v.id.clone(),
        project: v.project.clone(),
        server: Some(server.to_owned()),
        host: None,
        device: device.map(str::to_owned),
        status: AttachmentStatus::Reserved,
        mode: Some(if is_read_only { "ro" } else { "rw" }.into()),
        attached: None,
        is_kept: true,
        created: ctx.now.into(),
    }
}

/// Keeps a volume for a server; gives the attachment. It must be one that the caller may see, and free.
pub fn reserve(
    ctx: &Ctx<'_>,
    state: &mut State,
    volume: &str,
    server: &str,
    device: Option<&str>,
) -> Result<String, Fault> {
    let v = find::volume(ctx, state, volume)?.to_change(ctx, rule::VOLUME_ATTACHMENT_CREATE)?;
    check_free(state, &v)?;

    // The host's libvirt would wait for that cluster, and has few calls for all of the host's servers.
    let backend = state.volume.backend(&v.placement).filter(|backend| backend.pool.account.cluster.is_some());
    if backend.is_some_and(|backend| matches!(ctx.local.backends.get(&backend.name), Some(Health::Down(_)))) {
        return Err(Fault::conflict(format!("The backend of volume {} is down. Try again later.", v.id)));
    }
    if state.volume.attachments.by(AttachmentsBy::Volume(&v.id)).any(|a| a.server.as_deref() == Some(server))
    {
        return Err(Fault::bad_request(format!("Invalid volume: volume {} already attached", v.id)));
    }

    let a = bond(ctx, state, &v, server, device);
    exports::reserve(ctx, &mut state.volume, &v, &a)?;
    let id = a.id.clone();
    state.volume.attachments.put(a);
    settle(&mut state.volume, ctx.now.into(), &v.id);
    Ok(id)
}

/// Makes a volume for a server (`block_device_mapping_v2`), within the project's limits, and keeps it for it.
pub fn create_for(
    ctx: &Ctx<'_>,
    state: &mut State,
    spec: VolumeSpec,
    server: &str,
    device: Option<&str>,
) -> Result<Disk, Fault> {
    let v = volumes::add(ctx, state, spec)?;
    let a = bond(ctx, state, &v, server, device);
    exports::reserve(ctx, &mut state.volume, &v, &a)?;

    let disk = Disk {
        attachment: a.id.clone(),
        volume: v.id,
        device: a.device.clone(),
        size: v.size,
        is_attached: false,
    };

    state.volume.attachments.put(a);
    Ok(disk)
}

/// Whether a volume can be opened yet.
pub fn readiness(state: &State, volume: &str) -> Readiness {
    let Some(v) = state.volume.volumes.get(volume) else {
        return Readiness::Failed(format!("volume {volume} is gone"));
    };

    match (&v.task, v.status) {
        (Some(Task::Create(_) | Task::Restore(_) | Task::Reimage(_)), _) => Readiness::Waits(v.why.clone()),
        _ if v.is_settling() => Readiness::Waits(v.why.clone()),
        (_, Status::Error | Status::Deleting | Status::ErrorRestoring) => {
            let why = v.why.clone().unwrap_or_else(|| v.status.word().to_owned());
            Readiness::Failed(format!("volume {volume}: {why}"))
        }
        _ => Readiness::Ready,
    }
}

/// The volumes of a server.
pub fn of_server(state: &State, server: &str) -> Vec<Disk> {
    let all = &state.volume;
    let disk = |a: &Attachment| Disk {
        attachment: a.id.clone(),
        volume: a.volume.clone(),
        device: a.device.clone(),
        size: all.volumes.get(&a.volume).map_or(0, |v| v.size),
        is_attached: matches!(a.status, AttachmentStatus::Attached | AttachmentStatus::Detaching),
    };
    all.attachments.by(AttachmentsBy::Server(server)).map(disk).collect()
}

fn change(
    state: &mut State,
    now: Timestamp,
    attachment: &str,
    f: impl FnOnce(&mut Attachment),
) -> Result<(), Fault> {
    let found = state.volume.attachments.get(attachment).map(Owned::for_cloud);
    let mut a = found.ok_or_else(|| lost("Volume attachment", attachment))?;
    f(&mut a);

    let volume = a.volume.clone();
    state.volume.attachments.put(a);
    settle(&mut state.volume, now, &volume);
    Ok(())
}

/// A host opens it.
pub fn connect(state: &mut State, now: Timestamp, attachment: &str, host: &str) -> Result<(), Fault> {
    change(state, now, attachment, |a| {
        a.host = Some(host.to_owned());
        // (A server that moves to another host keeps what it has.)
        if a.status == AttachmentStatus::Reserved {
            a.status = AttachmentStatus::Attaching;
        }
    })
}

/// The server has it.
pub fn attached(state: &mut State, now: Timestamp, attachment: &str) -> Result<(), Fault> {
    change(state, now, attachment, |a| complete(a, now))
}

/// The server is asked to give it up.
pub fn begin_detaching(state: &mut State, now: Timestamp, attachment: &str) -> Result<(), Fault> {
    change(state, now, attachment, |a| a.status = AttachmentStatus::Detaching)
}

/// The server does not have it (any more). `delete`: the volume goes with it (`delete_on_termination`).
pub fn detach(state: &mut State, now: Timestamp, attachment: &str, delete: bool) {
    let volume = state.volume.attachments.get(attachment).map(|a| a.volume.clone());
    if let Some(volume) = &volume {
        moves::abandon_swap(state, now, volume);
    }

    end_for_cloud(&mut state.volume, now, attachment);
    if delete && let Some(volume) = volume {
        delete_with_server(state, now, &volume);
    }
}

/// Deletes a volume whose server is gone. If its owner has other uses for it, it stays, with a message.
fn delete_with_server(state: &mut State, now: Timestamp, volume: &str) {
    let all = &state.volume;
    let Some(mut v) = all.volumes.get(volume).map(Owned::for_cloud) else { return };
    let is_going = |s: &Snapshot| s.is_busy && s.status == CopyStatus::Deleting;

    let reason = if v.group.is_some() {
        "it is in a group"
    } else if all.attachments.totals(AttachmentsBy::Volume(volume)).count > 0 {
        "it is also attached elsewhere"
    } else if !all.snapshots.by(SnapshotsBy::Volume(volume)).all(is_going) {
        "it has snapshots, which may belong to an image of that server"
    } else if volumes::begin_delete(now, state, v.duplicate(), true, true).is_err() {
        "other work was using it"
    } else {
        return;
    };

    // An earlier message may warn of half a revert.
    if v.why.is_none() {
        v.why = Some(format!("The volume was not deleted with its server, because {reason}."));
        v.updated = Some(now);
        state.volume.save(v);
    }
}
