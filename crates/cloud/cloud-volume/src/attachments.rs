//! Attachments: who has a volume, and what a host needs to open it (from 3.27 on). `connections` has the
//! older forms.
//!
//! An attachment that the compute service made belongs to it: the server has the disk open, and a user who
//! ended it here could give the volume to somebody else meanwhile (CVE-2023-2088).

use crate::common::{Body, CountedPage, counted_page, listable, lost, required};
use crate::scheduler::secret_for_nova;
use crate::{encryption, exports, find, policy as rule, writers};
use cloud_api::volume::attachments::{
    AttachmentAction, AttachmentDetails, AttachmentResponse, AttachmentSummaries, AttachmentSummary,
    AttachmentUpdate, Attachments, NewAttachment,
};
use cloud_api::{Minor, NoContent, Success};
use cloud_route::{Deferred, Output};
use cloud_state::identity::Token;
use cloud_state::list::Candidates;
use cloud_state::service::Signature;
use cloud_state::volume::status::settle;
use cloud_state::volume::{Attachment, AttachmentStatus, AttachmentsBy, Metadata, Status, Tables, Volume};
use cloud_state::{Ctx, Halt, LocalState, Owned, State, Timestamp, ToChange, rights};
use http_core::{Answer, Fault, Fields, Form};
use serde_json::{Value, json};
use std::time::Duration;

/// A new attachment waits so long for the iSCSI gateways. It is less than a request may wait.
const GATEWAY_TIMEOUT: Duration = Duration::from_secs(12);

/// The QoS specs that hosts keep to for a volume.
pub fn front_end_qos<'s>(all: &'s Tables, v: &Volume) -> Option<&'s Metadata> {
    let qos = all.qos.get(all.types.get(&v.volume_type_id)?.qos.as_ref()?)?;
    (qos.consumer != "back-end" && !qos.specs.is_empty()).then_some(&qos.specs)
}

/// The connection details of a volume's image: where the monitors are now, and which secret of libvirt has
/// the key.
fn rbd_connection(local: &LocalState, all: &Tables, v: &Volume) -> Result<Value, Fault> {
    let (backend, image) =
        all.backend(&v.placement).zip(all.location(&v.id)).ok_or_else(|| lost("Volume", &v.id))?;
    let (fsid, monitors) = match image.cluster() {
        Some(fsid) => Some((fsid, &all.storage().clusters[fsid].monitors)),
        None => local.ceph.as_ref().map(|ceph| (&ceph.fsid, &ceph.monitors)),
    }
    .ok_or_else(|| Fault::busy("The Ceph cluster that has the volume was not reached yet."))?;

    let (hosts, ports): (Vec<&String>, Vec<String>) =
        monitors.iter().map(|(h, p)| (h, p.to_string())).unzip();
    Ok(json!({
        "name": image.to_string(), "hosts": hosts, "ports": ports, "cluster_name": "ceph",
        "auth_enabled": true, "auth_username": image.pool.account.user, "secret_type": "ceph",
        "secret_uuid": secret_for_nova(backend, fsid), "driver_volume_type": "rbd",
    }))
}

/// The connection details for a host to open a volume. It goes by iSCSI if there is a grant under the key
/// `grant`.
pub fn connection(
    ctx: &Ctx<'_>,
    state: &State,
    v: &Volume,
    a: &Attachment,
    grant: &str,
) -> Result<Value, Fault> {
    let all = &state.volume;

    // With the secret, a reader could write, and a user could keep what a server has.
    let may_log_in = !rights::only_reads(ctx.caller()) && check_kept(ctx, state, a).is_ok();
    let mut info = match exports::connection(all, &v.id, grant, may_log_in) {
        Some(info) => info,
        None => rbd_connection(ctx.local, all, v)?,
    };

    let mode = if v.is_read_only() { "ro" } else { a.mode.as_deref().unwrap_or("rw") };
    let common = [
        ("volume_id", json!(v.id)),
        ("discard", json!(true)),
        ("qos_specs", json!(front_end_qos(all, v))),
        ("access_mode", json!(mode)),
        ("encrypted", json!(v.encryption.is_some())),
        ("cacheable", json!(false)),
        ("attachment_id", json!(a.id)),
    ];
    common.into_iter().for_each(|(name, value)| info[name] = value);
    Ok(info)
}

/// Refuses unless somebody else may have the volume.
pub fn check_free(state: &State, v: &Volume) -> Result<(), Fault> {
    crate::move_status::check_idle(state, &v.id)?;
    crate::unchecked::check_closed(&state.volume, &v.id)?;
    let shares = v.multiattach && matches!(v.status, Status::InUse | Status::Reserved | Status::Attaching);
    if v.status == Status::Available || shares {
        // Release 0.3 let an administrator call a volume available that a server has.
        if !v.multiattach {
            writers::check_unused(state, &v.id)?;
        }
        return writers::check_settled(v);
    }

    Err(Fault::bad_request(format!(
        "Invalid volume: Volume {} status must be available or in-use or downloading to reserve, but the current \
         status is {}.",
        v.id,
        v.status.word()
    )))
}

/// True when a service asks for the user: its own token says so.
pub fn is_service(ctx: &Ctx<'_>, state: &State) -> bool {
    let token = ctx.request.header("x-service-token");
    let token = token.and_then(|t| Token::open(&state.identity.keys, t));
    let caller = token.and_then(|t| state.identity.caller(&t, ctx.now));
    let caller = caller.map(|caller| ctx.local.options.roles.confine(&state.identity, caller));
    caller.is_some_and(|c| c.is_service() || c.is_admin())
}

/// Refuses to end what the compute service still uses.
pub fn check_kept(ctx: &Ctx<'_>, state: &State, a: &Attachment) -> Result<(), Fault> {
    if !a.is_kept || is_service(ctx, state) {
        return Ok(());
    }
    let server = a.server.as_deref().unwrap_or_default();
    if state.compute.servers.get(server).is_some_and(|server| server.ended.is_some()) {
        return Err(Fault::conflict(format!(
            "The volume stays reserved until the host of the deleted instance {server} answers, or is fenced."
        )));
    }
    Err(Fault::conflict(format!("Detach volume from instance {server} using the Compute API")))
}

/// The server that a request for an attachment names. One of another project is refused. An unknown one may
/// belong to a compute service outside this cloud.
pub fn named_server(ctx: &Ctx<'_>, state: &State, id: Option<&str>) -> Result<Option<String>, Fault> {
    match id.and_then(|id| state.compute.servers.get(&id.to_ascii_lowercase())) {
        Some(server) if !ctx.caller().sees(&server.project) => Err(lost("Instance", &server.id)),
        _ => Ok(id.map(str::to_owned)),
    }
}

fn find<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s Attachment, Fault> {
    let id = ctx.param("attachment_id");
    let found = state.volume.attachments.get(id).filter(|a| ctx.caller().sees(&a.project));
    found.ok_or_else(|| lost("Volume attachment could not be found with filter: attachment_id =", id))
}

fn summary(a: &Attachment) -> AttachmentSummary {
    AttachmentSummary {
        id: a.id.clone(),
        status: a.status.word().to_owned(),
        instance: a.server.clone(),
        volume_id: a.volume.as_str().into(),
    }
}

fn view(a: &Attachment, connection: Option<Value>) -> AttachmentDetails {
    AttachmentDetails {
        summary: summary(a),
        attached_at: a.attached.map_or(String::new(), |t| t.micros()),
        detached_at: String::new(),
        attach_mode: a.mode.as_deref().unwrap_or("null").to_owned(),
        connection_info: connection.unwrap_or_else(|| json!({})),
    }
}

fn shown(a: &Attachment, connection: Option<Value>) -> Success<AttachmentResponse> {
    Success::new(AttachmentResponse { attachment: view(a, connection) })
}

fn listed<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<Candidates<'s, Attachment>, Fault> {
    listable(ctx, &state.volume.attachments, AttachmentsBy::Project, AttachmentsBy::All)
}

/// `GET /v3/{project_id}/attachments`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<AttachmentSummaries>, Halt> {
    let CountedPage { items, links, count } =
        counted_page(ctx, state, "Volume attachment", &listed(ctx, state)?, summary)?;
    Ok(Success::new(AttachmentSummaries { attachments: items, links, count }))
}

/// `GET /v3/{project_id}/attachments/detail`.
pub fn details(ctx: &Ctx<'_>, state: &State) -> Result<Success<Attachments>, Halt> {
    let CountedPage { items, links, count } =
        counted_page(ctx, state, "Volume attachment", &listed(ctx, state)?, |a| view(a, None))?;
    Ok(Success::new(Attachments { attachments: items, links, count }))
}

/// `GET /v3/{project_id}/attachments/{attachment_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<AttachmentResponse>, Halt> {
    let a = find(ctx, state)?;
    let is_connected = a.host.is_some();
    let volume = state.volume.volumes.get(&a.volume).filter(|_| is_connected);
    let info = volume.map(|v| connection(ctx, state, v, a, &a.id)).transpose()?;
    Ok(shown(a, info))
}

/// Takes over who will have the volume, and where.
fn connect(a: &mut Attachment, connector: Fields<'_>) -> Result<(), Fault> {
    let text = |name: &str| Ok::<_, Fault>(connector.text(name, 0..=1000)?.map(str::to_owned));
    a.host = Some(text("host")?.unwrap_or_default());
    a.device = text("mountpoint")?.or(a.device.take());
    a.mode = text("mode")?.or(a.mode.take());
    a.status = AttachmentStatus::Attaching;
    Ok(())
}

/// The end of an attachment's creation.
pub enum Creation {
    Made(Box<Success<AttachmentResponse>>),
    /// The answer to a failure. A `Halt` would not commit the attachment's end.
    Ended(Answer),
}

impl Output for Creation {
    fn into_answer(self, minor: Minor) -> Answer {
        match self {
            Creation::Made(response) => (*response).into_answer(minor),
            Creation::Ended(answer) => answer,
        }
    }

    fn describe(minor: Minor, signature: &mut Signature) {
        <Success<AttachmentResponse> as Output>::describe(minor, signature);
    }
}

/// `POST /v3/{project_id}/attachments`.
pub fn create(ctx: &Ctx<'_>, state: &mut State, Body(new): Body<NewAttachment>) -> Result<Creation, Halt> {
    let v = find::volume(ctx, state, &new.volume_uuid?)?.to_change(ctx, rule::VOLUME_ATTACHMENT_CREATE)?;
    encryption::check_connectable(&v)?;
    let id = ctx.new_uuid();

    // The request has made it, and has waited for the gateways.
    if let Some(a) = state.volume.attachments.get(&id).map(Owned::for_cloud) {
        return created(ctx, state, &v, a);
    }
    check_free(state, &v)?;

    let mut a = Attachment {
        id,
        volume: v.id.clone(),
        project: v.project.clone(),
        server: named_server(ctx, state, new.instance_uuid?.as_deref())?,
        host: None,
        device: None,
        status: AttachmentStatus::Reserved,
        mode: new.mode?.filter(|_| ctx.is_from(54)),
        attached: None,
        is_kept: is_service(ctx, state),
        created: ctx.now.into(),
    };

    if v.is_read_only() {
        a.mode = Some("ro".into());
    }

    if let Some(connector) = new.connector?.filter(|connector| !connector.is_empty()) {
        let connector = Fields(&connector);
        connect(&mut a, connector)?;
        exports::connect(ctx, &mut state.volume, &v, &a, connector)?;
    }

    state.volume.attachments.put(a.duplicate());
    settle(&mut state.volume, ctx.now.into(), &v.id);
    created(ctx, state, &v, a)
}

/// The answer to the creation of an attachment. One that the gateways do not take is ended again, because its
/// client never learns its id.
fn created(ctx: &Ctx<'_>, state: &mut State, v: &Volume, a: Attachment) -> Result<Creation, Halt> {
    if a.host.is_none() {
        return Ok(Creation::Made(shown(&a, None).into()));
    }

    let fault = match exports::wait(&state.volume, &v.id) {
        Ok(()) => return Ok(Creation::Made(shown(&a, Some(connection(ctx, state, v, &a, &a.id)?)).into())),
        Err(Halt::Fault(fault)) => fault,
        Err(_) if Timestamp::from(ctx.now).since(a.created) > GATEWAY_TIMEOUT => {
            Fault::busy("The volume's iSCSI target was not changed in time.")
        }
        Err(pending) => return Err(pending),
    };

    end(&mut state.volume, ctx.now.into(), a);
    Ok(Creation::Ended(Form::Keyed.answer(&fault, ctx.request, "")))
}

/// `PUT /v3/{project_id}/attachments/{attachment_id}`: a host opens the volume.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<AttachmentUpdate>>,
) -> Result<Success<AttachmentResponse>, Halt> {
    let mut a = find(ctx, state)?.to_change(ctx, rule::VOLUME_ATTACHMENT_UPDATE)?;
    check_kept(ctx, state, &a)?;
    crate::move_status::check_idle(state, &a.volume)?;

    let Body(update) = body?;
    let connector = required(update.connector?, "connector")?;
    let connector = Fields(&connector);
    connect(&mut a, connector)?;

    let v = state
        .volume
        .volumes
        .get(&a.volume)
        .ok_or_else(|| lost("Volume", &a.volume))?
        .to_change(ctx, rule::VOLUME_ATTACHMENT_UPDATE)?;
    encryption::check_connectable(&v)?;
    writers::check_not_overwritten(state, &v)?;
    exports::connect(ctx, &mut state.volume, &v, &a, connector)?;
    state.volume.attachments.put(a.duplicate());
    settle(&mut state.volume, ctx.now.into(), &v.id);
    exports::wait(&state.volume, &v.id)?;
    Ok(shown(&a, Some(connection(ctx, state, &v, &a, &a.id)?)))
}

/// `POST /v3/{project_id}/attachments/{attachment_id}/action`: the server has it.
pub fn action(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<AttachmentAction>,
) -> Result<NoContent, Halt> {
    let mut a = find(ctx, state)?.to_change(ctx, rule::VOLUME_ATTACHMENT_COMPLETE)?;
    check_kept(ctx, state, &a)?;
    if body?.complete.is_none() {
        return Err(Fault::bad_request("There is no such action").into());
    }
    if a.status == AttachmentStatus::Reserved {
        return Err(Fault::bad_request(format!("Invalid volume: attachment {} has no host yet", a.id)).into());
    }

    complete(&mut a, ctx.now.into());
    let volume = a.volume.clone();
    state.volume.attachments.put(a);
    clear_error(&mut state.volume, &volume);
    settle(&mut state.volume, ctx.now.into(), &volume);
    Ok(NoContent::EMPTY)
}

/// As in Cinder, a client that completes or ends an attachment ends an `error` that an administrator has set.
/// One of the cloud's own work has a reason, and stays. The caller settles the volume.
pub fn clear_error(all: &mut Tables, volume: &str) {
    let Some(v) = all.volumes.get(volume).filter(|v| v.status == Status::Error) else { return };
    if v.why.is_none() && v.task.is_none() && v.placement.backend.is_some() {
        let v = Volume { status: Status::Available, ..v.for_cloud() };
        all.save(v);
    }
}

pub fn complete(a: &mut Attachment, now: Timestamp) {
    (a.status, a.attached) = (AttachmentStatus::Attached, Some(now));
    a.mode.get_or_insert_with(|| "rw".into());
}

/// Ends an attachment.
pub fn end(all: &mut Tables, now: Timestamp, a: Attachment) {
    let volume = a.volume.clone();
    all.attachments.delete(a);
    let is_last = all.attachments.by(AttachmentsBy::Volume(&volume)).next().is_none();
    if let Some(v) =
        all.volumes.get(&volume).filter(|v| is_last && v.own_metadata.contains_key("attached_mode"))
    {
        let mut v = v.for_cloud();
        v.own_metadata.remove("attached_mode");
        all.save(v);
    }

    settle(all, now, &volume);
}

/// The same for one that a job or a server no longer needs.
pub fn end_for_cloud(all: &mut Tables, now: Timestamp, id: &str) {
    if let Some(a) = all.attachments.get(id).map(Owned::for_cloud) {
        end(all, now, a);
    }
}

/// `DELETE /v3/{project_id}/attachments/{attachment_id}`: answers with those that the volume still has.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Success<AttachmentSummaries>, Halt> {
    let a = find(ctx, state)?.to_change(ctx, rule::VOLUME_ATTACHMENT_DELETE)?;
    check_kept(ctx, state, &a)?;
    crate::move_status::check_idle(state, &a.volume)?;
    exports::revoke(&mut state.volume, &a.volume, &a.id);
    exports::wait(&state.volume, &a.volume)?;

    let volume = a.volume.clone();
    clear_error(&mut state.volume, &volume);
    end(&mut state.volume, ctx.now.into(), a);

    let attachments = state.volume.attachments.by(AttachmentsBy::Volume(&volume)).map(summary).collect();
    Ok(Success::new(AttachmentSummaries { attachments, links: None, count: None }))
}
