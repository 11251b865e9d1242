//! The actions by which clients attach a volume without the API of `attachments`: they reserve it, ask for
//! its connection, and then say that they have it.

use crate::actions::save;
use crate::attachments::{
    check_free, check_kept, clear_error, complete, connection, end, is_service, named_server,
};
use crate::common::{lost, required};
use crate::{encryption, exports, policy as rule, unchecked, writers};
use cloud_api::object::Object;
use cloud_api::volume::actions::{
    Attach, Connect, Connection, ConnectionResponse, Detach, ForceDetach, NoArguments,
};
use cloud_api::{Accepted, Success};
use cloud_state::volume::status::{free, settle};
use cloud_state::volume::{Attachment, AttachmentStatus, AttachmentsBy, Status, Volume};
use cloud_state::{Ctx, Halt, Owned, State, ToChange};
use http_core::{Fault, Fields};

fn attachments(state: &State, v: &Volume) -> Vec<Attachment> {
    state.volume.attachments.by(AttachmentsBy::Volume(&v.id)).map(Owned::for_cloud).collect()
}

/// Refuses to change or hide an attachment that the compute service has.
fn check_none_kept(ctx: &Ctx<'_>, state: &State, v: &Volume) -> Result<(), Fault> {
    attachments(state, v).iter().try_for_each(|a| check_kept(ctx, state, a))
}

fn is_complete(a: &Attachment) -> bool {
    matches!(a.status, AttachmentStatus::Attached | AttachmentStatus::Detaching)
}

fn new_attachment(ctx: &Ctx<'_>, v: &Volume, id: String) -> Attachment {
    Attachment {
        id,
        volume: v.id.clone(),
        project: v.project.clone(),
        server: None,
        host: None,
        device: None,
        status: AttachmentStatus::Attaching,
        mode: None,
        attached: None,
        is_kept: false,
        created: ctx.now.into(),
    }
}

/// `os-reserve`.
pub fn reserve(ctx: &Ctx<'_>, state: &mut State, v: Volume, _: NoArguments) -> Result<Accepted, Halt> {
    if v.status != Status::Available && !(v.multiattach && v.status == Status::InUse) {
        let message = format!(
            "Invalid volume: Volume status must be available to reserve, but the status is {}.",
            v.status.word()
        );
        return Err(Fault::bad_request(message).into());
    }
    writers::check_settled(&v)?;
    unchecked::check_closed(&state.volume, &v.id)?;

    save(ctx, state, Volume { status: Status::Attaching, ..v });
    Ok(Accepted::EMPTY)
}

/// A volume that has an attachment does not become available, since a host may have it open.
fn end_reservation(ctx: &Ctx<'_>, state: &mut State, v: Volume) {
    if v.status == Status::Attaching {
        let status = if attachments(state, &v).is_empty() { Status::Available } else { Status::InUse };
        save(ctx, state, Volume { status, ..v });
    }
}

/// `os-unreserve`.
pub fn unreserve(ctx: &Ctx<'_>, state: &mut State, v: Volume, _: NoArguments) -> Result<Accepted, Halt> {
    check_none_kept(ctx, state, &v)?;
    end_reservation(ctx, state, v);
    Ok(Accepted::EMPTY)
}

/// Gives all complete attachments of a volume this status.
fn set_complete_ones(ctx: &Ctx<'_>, state: &mut State, v: &Volume, status: AttachmentStatus) {
    for a in attachments(state, v).into_iter().filter(is_complete) {
        state.volume.attachments.put(Attachment { status, ..a });
    }
    settle(&mut state.volume, ctx.now.into(), &v.id);
}

/// `os-begin_detaching`.
pub fn begin_detaching(
    ctx: &Ctx<'_>,
    state: &mut State,
    v: Volume,
    _: NoArguments,
) -> Result<Accepted, Halt> {
    check_none_kept(ctx, state, &v)?;

    // After a reset to `in-use`, one that is detaching counts as attached again.
    let is_attached = |a: &&Attachment| match a.status {
        AttachmentStatus::Detaching => v.status == Status::InUse && !v.multiattach,
        status => status == AttachmentStatus::Attached,
    };
    match attachments(state, &v).iter().filter(is_attached).count() {
        0 => {
            let message = format!(
                "Invalid volume: Unable to detach volume. Volume status must be 'in-use', but it is {}.",
                v.status.word()
            );
            return Err(Fault::bad_request(message).into());
        }
        // A volume that several servers have stays in use while one of them gives it up.
        2.. if v.multiattach => {}
        _ => set_complete_ones(ctx, state, &v, AttachmentStatus::Detaching),
    }

    Ok(Accepted::EMPTY)
}

/// `os-roll_detaching`.
pub fn roll_detaching(ctx: &Ctx<'_>, state: &mut State, v: Volume, _: NoArguments) -> Result<Accepted, Halt> {
    check_none_kept(ctx, state, &v)?;

    // A reservation stays, and so does a status that an administrator has set.
    if matches!(v.status, Status::Detaching | Status::InUse)
        && attachments(state, &v).iter().any(|a| a.status == AttachmentStatus::Detaching)
    {
        set_complete_ones(ctx, state, &v, AttachmentStatus::Attached);
    }
    Ok(Accepted::EMPTY)
}

/// `os-initialize_connection`.
pub fn initialize(
    ctx: &Ctx<'_>,
    state: &mut State,
    v: Volume,
    body: Connect,
) -> Result<Success<ConnectionResponse>, Halt> {
    encryption::check_connectable(&v)?;
    writers::check_not_overwritten(state, &v)?;

    // A client may ask without a reservation. Whoever has an attachment may have the image open itself.
    if attachments(state, &v).is_empty() {
        unchecked::check_closed(&state.volume, &v.id)?;
    }

    let mut grant = String::new();
    if exports::is_chosen(&state.volume, &v) {
        check_none_kept(ctx, state, &v)?;
        let connector = required(body.connector?, "connector")?;
        grant = exports::connect_bare(ctx, &mut state.volume, &v, Fields(&connector))?;
        exports::wait(&state.volume, &v.id)?;
    }

    let first = attachments(state, &v).into_iter().next();
    let a = first.unwrap_or_else(|| new_attachment(ctx, &v, String::new()));
    let mut data = connection(ctx, state, &v, &a, &grant)?;
    let kind = data.as_object_mut().and_then(|data| data.shift_remove("driver_volume_type"));

    let connection_info = Connection { driver_volume_type: kind.unwrap_or_default(), data };
    Ok(Success::new(ConnectionResponse { connection_info }))
}

/// Without a connector it ends the connections of all.
fn disconnect(state: &mut State, v: &Volume, connector: Option<Object>) -> Result<(), Halt> {
    if state.volume.exports.get(&v.id).is_none() {
        return Ok(());
    }

    match connector.filter(|connector| !connector.is_empty()) {
        Some(connector) => {
            exports::revoke(&mut state.volume, &v.id, &exports::connector_key(Fields(&connector))?)
        }
        None => exports::revoke_connectors(&mut state.volume, &v.id),
    }
    exports::wait(&state.volume, &v.id)
}

/// `os-terminate_connection`. As in Cinder, it also ends a reservation.
pub fn terminate(ctx: &Ctx<'_>, state: &mut State, v: Volume, body: Connect) -> Result<Accepted, Halt> {
    check_none_kept(ctx, state, &v)?;
    disconnect(state, &v, body.connector?)?;
    end_reservation(ctx, state, v);
    Ok(Accepted::EMPTY)
}

/// `os-attach`.
pub fn attach(ctx: &Ctx<'_>, state: &mut State, mut v: Volume, body: Attach) -> Result<Accepted, Halt> {
    if v.status == Status::Attaching && !v.multiattach {
        check_none_kept(ctx, state, &v)?;
    }

    let mut a = new_attachment(ctx, &v, ctx.new_uuid());
    a.server = named_server(ctx, state, body.instance_uuid?.as_deref())?;
    a.host = body.host_name?;
    a.device = body.mountpoint?;
    if a.server.is_none() && a.host.is_none() {
        return Err(Fault::bad_request("Invalid request to attach volume to an invalid target").into());
    }

    a.mode = body.mode?;
    if a.mode.as_deref().is_some_and(|m| !matches!(m, "rw" | "ro")) {
        return Err(Fault::bad_request("Invalid request to attach volume with an invalid mode.").into());
    }
    if v.is_read_only() && a.mode.get_or_insert_with(|| "ro".into()) != "ro" {
        return Err(Fault::bad_request(format!("Invalid attaching mode 'rw' for volume {}.", v.id)).into());
    }
    v.own_metadata.entry("readonly".into()).or_insert_with(|| "False".into());

    // A client that has missed the answer may ask again.
    let others = attachments(state, &v);
    let is_first = others.is_empty();
    let is_same_target =
        |other: &Attachment| other.server == a.server && (a.server.is_some() || other.host == a.host);
    if let Some(same) = others.into_iter().find(is_same_target) {
        if a.mode.is_some() && same.mode.is_some() && a.mode != same.mode {
            return Err(Fault::bad_request("Invalid volume: It is attached there with another mode.").into());
        }
        return attach_again(ctx, state, v, same);
    }

    // A reservation is for one target, and the attachment that is under way has it.
    if v.status != Status::Attaching || !(v.multiattach || is_first) {
        check_free(state, &v)?;
    }

    a.is_kept = is_service(ctx, state);
    complete(&mut a, ctx.now.into());
    v.own_metadata.insert("attached_mode".into(), a.mode.clone().unwrap_or_default());

    let id = v.id.clone();
    state.volume.attachments.put(a);
    save(ctx, state, v);
    settle(&mut state.volume, ctx.now.into(), &id);
    Ok(Accepted::EMPTY)
}

/// `os-attach` for a server or host that has the attachment `a` already.
fn attach_again(ctx: &Ctx<'_>, state: &mut State, v: Volume, a: Attachment) -> Result<Accepted, Halt> {
    check_kept(ctx, state, &a)?;
    let is_at_rest =
        matches!(v.status, Status::Available | Status::Attaching | Status::InUse | Status::Detaching);
    if !is_at_rest || !is_complete(&a) {
        let message = format!(
            "Invalid volume: Volume {} is {}, and its attachment to this target is {}.",
            v.id,
            v.status.word(),
            a.status.word()
        );
        return Err(Fault::bad_request(message).into());
    }

    state.volume.attachments.put(Attachment { status: AttachmentStatus::Attached, ..a });
    save(ctx, state, Volume { status: Status::InUse, ..v });
    Ok(Accepted::EMPTY)
}

/// `os-detach`.
pub fn detach(ctx: &Ctx<'_>, state: &mut State, v: Volume, body: Detach) -> Result<Accepted, Halt> {
    let now = ctx.now.into();
    let all = attachments(state, &v);
    let a = match (body.attachment_id?, all.as_slice()) {
        (Some(id), _) => all.iter().find(|a| a.id == id).ok_or_else(|| lost("Volume attachment", &id))?,
        (None, [only]) => only,
        // Nobody has it, so it is free, as in Cinder. That ends a reservation, and an offer.
        (None, []) => {
            clear_error(&mut state.volume, &v.id);
            free(&mut state.volume, now, &v.id, Status::AwaitingTransfer, None);
            settle(&mut state.volume, now, &v.id);
            return Ok(Accepted::EMPTY);
        }
        (None, _) => {
            let message = "Invalid volume: Detach volume failed: More than one attachment, but no attachment_id provided.";
            return Err(Fault::bad_request(message).into());
        }
    };
    let a = a.to_change(ctx, rule::VOLUME_ACTIONS_DETACH)?;
    check_kept(ctx, state, &a)?;

    exports::revoke(&mut state.volume, &v.id, &a.id);
    if all.len() == 1 {
        exports::revoke_connectors(&mut state.volume, &v.id);
    }
    exports::wait(&state.volume, &v.id)?;

    clear_error(&mut state.volume, &v.id);
    end(&mut state.volume, now, a);
    Ok(Accepted::EMPTY)
}

/// `os-force_detach`.
pub fn force_detach(
    ctx: &Ctx<'_>,
    state: &mut State,
    v: Volume,
    body: ForceDetach,
) -> Result<Accepted, Halt> {
    disconnect(state, &v, body.connector?)?;
    detach(ctx, state, v, Detach { attachment_id: body.attachment_id })
}
