//! Volumes and ports of servers that are there: `os-volume_attachments` and `os-interface`.

use super::history;
use crate::actions::action_steps::check;
use crate::common::{check_lock, find};
use crate::guests::unchecked;
use crate::input::{self, Body};
use crate::other_services::{self, VolumeRequest, VolumeSource};
use crate::{hardware, policy as rule};
use cloud_api::compute::attachments::{
    NewVolumeAttachment, VolumeAttachment, VolumeAttachmentResponse, VolumeAttachments,
};
use cloud_api::compute::create::{NetworkRequest, Networks};
use cloud_api::{Accepted, Success};
use cloud_route::Deferred;
use cloud_state::compute::{Disk, Nic, Plug, Server, Source, VmState};
use cloud_state::{Ctx, Halt, Owned, Reply, State, Timestamp, ToChange};
use http_core::{Answer, Fault, Fields};
use serde_json::{Value, json};

const VOLUME_LIVES: &[VmState] = &[
    VmState::Active,
    VmState::Paused,
    VmState::Stopped,
    VmState::Resized,
    VmState::Suspended,
    VmState::Shelved,
    VmState::ShelvedOffloaded,
];
const PORT_LIVES: &[VmState] = &[VmState::Active, VmState::Paused, VmState::Stopped];

/// `None` for a disk that is no volume.
fn view(ctx: &Ctx<'_>, s: &Server, d: &Disk, is_new: bool) -> Option<VolumeAttachment> {
    let Source::Volume { volume, attachment, dies } = &d.source else { return None };
    Some(VolumeAttachment {
        volume_id: volume.into(),
        server_id: s.id.as_str().into(),
        device: format!("/dev/{}", d.target),
        id: (!ctx.is_from(89) || is_new).then(|| volume.into()),
        tag: d.tag.clone(),
        delete_on_termination: *dies,
        attachment_id: (!is_new).then(|| attachment.clone()),
        bdm_uuid: (!is_new).then(|| d.id.clone()),
    })
}

fn missing(volume: &str) -> Fault {
    Fault::not_found(format!("volume_id not found: {volume}"))
}

/// True for such names as `vdb`, `sdaa` and `xvdc1`.
fn is_disk_name(name: &str) -> bool {
    let rest = ["vd", "sd", "hd", "xvd"].iter().find_map(|prefix| name.strip_prefix(prefix));
    rest.is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|b| b.is_ascii_alphanumeric()))
}

/// `GET /servers/{server_id}/os-volume_attachments`.
pub fn volumes(ctx: &Ctx<'_>, state: &State) -> Result<Success<VolumeAttachments>, Halt> {
    let s = find(ctx, state)?;
    crate::query::only_keys(ctx, 75, &["limit", "offset"])?;
    let attachments = crate::query::by_offset(ctx, s.disks.iter().filter_map(|d| view(ctx, s, d, false)))?;
    Ok(Success::new(VolumeAttachments { attachments }))
}

/// `GET /servers/{server_id}/os-volume_attachments/{volume_id}`.
pub fn volume(ctx: &Ctx<'_>, state: &State) -> Result<Success<VolumeAttachmentResponse>, Halt> {
    let s = find(ctx, state)?;
    let volume = ctx.param("volume_id");
    let found = s.disks.iter().find(|d| d.volume() == Some(volume)).and_then(|d| view(ctx, s, d, false));
    Ok(Success::new(VolumeAttachmentResponse { attachment: found.ok_or_else(|| missing(volume))? }))
}

/// `POST /servers/{server_id}/os-volume_attachments`: the volume is the server's at once, and its host plugs
/// it in.
pub fn attach(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<NewVolumeAttachment>>,
) -> Result<Success<VolumeAttachmentResponse>, Halt> {
    let mut s = find(ctx, state)?.to_change(ctx, rule::VOLUMES_ATTACHMENTS_CREATE)?;
    check_lock(ctx, &s)?;

    let Body(new) = body?;
    let id = new.volume_id?;
    if !cloud_api::is_uuid(&id) {
        return Err(input::invalid("volumeId", &id.into(), "It is not a 'uuid'").into());
    }

    check(&s, "attach_volume", VOLUME_LIVES)?;
    let device = new.device?;
    let device = device.as_deref().map(|d| d.trim_start_matches("/dev/")).filter(|d| !d.is_empty());
    if device.is_some_and(|name| !is_disk_name(name)) {
        return Err(Fault::bad_request("The supplied device path is invalid.").into());
    }

    // (The guest's names follow the bus, so a request for one is a hint, as in stock with libvirt.)
    let target = hardware::next_target(state, &s)?;
    let request = VolumeRequest {
        origin: VolumeSource::Volume(id.clone()),
        gib: None,
        name: String::new(),
        volume_type: None,
    };

    let (volume, attachment) = other_services::reserve(ctx, state, &s.id, &request, &target)?;
    let disk = Disk {
        id: ctx.new_uuid(),
        target,
        source: Source::Volume {
            volume,
            attachment,
            dies: new.delete_on_termination.map_err(input::refusal)?.unwrap_or(false),
        },
        tag: new.tag?,
        plug: Plug::Coming,
        grown: None,
    };
    hardware::check_volume(state, &s, &disk)?;
    hardware::check_hot_plug(&s, &disk)?;

    let attachment = view(ctx, &s, &disk, true).ok_or_else(|| missing(&id))?;
    history::note(ctx, state, &s, "attach_volume");

    // A shelved server has no host that could say so.
    if s.host.is_none() {
        other_services::plugged(state, Timestamp::from(ctx.now), &disk);
    }

    s.disks.push(disk);
    other_services::bind(state, Timestamp::from(ctx.now), &s);
    s.desired.number += u64::from(s.desired.number > 0);
    state.compute.save(s);
    Ok(Success::new(VolumeAttachmentResponse { attachment }))
}

/// `PUT /servers/{server_id}/os-volume_attachments/{volume_id}`: a swap for another volume; from 2.85 also
/// whether it goes with the server.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut s = find(ctx, state)?.to_change(ctx, rule::VOLUMES_ATTACHMENTS_UPDATE)?;
    let id = ctx.param("volume_id");

    let body = input::body(ctx.request, "volumeAttachment")?;
    let f = Fields(&body);
    let new = f.need_text("volumeId", 1..=255)?;
    let is_swap = new != id || !ctx.is_from(85);
    if is_swap {
        rule::VOLUMES_ATTACHMENTS_SWAP.check(ctx)?;
        check_lock(ctx, &s)?;
    }

    if ctx.is_from(85) {
        set_fields(&mut s, id, f)?;
        state.compute.save(s.duplicate());
    } else {
        input::only(f, &["volumeId"])?;
    }

    if is_swap {
        swap(ctx, state, &s, id, new)?;
    }

    Ok(Answer::empty(202))
}

/// Sets `delete_on_termination`. The other fields of an attachment may only be repeated.
fn set_fields(s: &mut Server, id: &str, f: Fields<'_>) -> Result<(), Fault> {
    input::only(f, &["volumeId", "delete_on_termination", "id", "serverId", "device", "tag"])?;
    let flag = input::flag(f, "delete_on_termination")?;
    let disk = s.disks.iter_mut().find(|d| d.volume() == Some(id)).ok_or_else(|| missing(id))?;
    let fixed = [
        ("id", json!(id)),
        ("serverId", json!(s.id)),
        ("device", json!(format!("/dev/{}", disk.target))),
        ("tag", json!(disk.tag)),
    ];

    if let Some((name, _)) = fixed.iter().find(|(name, old)| f.0.get(*name).is_some_and(|new| new != old)) {
        return Err(Fault::bad_request(format!("The {name} property is not mutable")));
    }

    if let (Source::Volume { dies, .. }, Some(flag)) = (&mut disk.source, flag) {
        *dies = flag;
    }

    Ok(())
}

/// Begins a swap. The volume service ends it, and changes the server's disk then.
fn swap(ctx: &Ctx<'_>, state: &mut State, s: &Server, old: &str, new: &str) -> Result<(), Fault> {
    check(s, "swap_volume", &[VmState::Active, VmState::Paused, VmState::Resized])?;
    let action = history::begin(ctx, state, s, "swap_volume");
    let attachment = cloud_volume::begin_swap(ctx, state, &s.id, [old, new], action)?;
    let disk = s.disks.iter().find(|d| d.volume() == Some(old)).ok_or_else(|| missing(old))?;
    let source = Source::Volume { volume: new.to_owned(), attachment, dies: false };
    hardware::check_volume(state, s, &Disk { source, ..disk.clone() })
}

/// `DELETE /servers/{server_id}/os-volume_attachments/{volume_id}`. May be asked again while the guest keeps
/// it.
pub fn detach(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let mut s = find(ctx, state)?.to_change(ctx, rule::VOLUMES_ATTACHMENTS_DELETE)?;
    let id = ctx.param("volume_id");
    let Some(at) = s.disks.iter().position(|d| d.volume() == Some(id)) else {
        return Err(missing(id).into());
    };
    if other_services::is_foreign(ctx, state, id) {
        return Err(Fault::not_found(format!("Volume {id} could not be found.")).into());
    }
    if at == 0 {
        return Err(Fault::bad_request("Cannot detach a root device volume").into());
    }

    check_lock(ctx, &s)?;
    check(&s, "detach_volume", VOLUME_LIVES)?;
    if matches!(s.disks[at].plug, Plug::Leaving(_)) {
        return Ok(Accepted::EMPTY);
    }

    other_services::check_not_moving(state, id)?;
    hardware::check_hot_plug(&s, &s.disks[at])?;
    history::note(ctx, state, &s, "detach_volume");
    s.desired.number += 1;
    s.disks[at].plug = Plug::Leaving(s.desired.number);
    other_services::leaves(state, Timestamp::from(ctx.now), &s.disks[at]);
    unchecked::doubt_volumes(state, &s.id, &s.disks[at..=at]);

    if s.host.is_none() {
        other_services::detached(state, Timestamp::from(ctx.now), &s.disks[at]);
        s.disks.remove(at);
    }
    state.compute.save(s);
    Ok(Accepted::EMPTY)
}

/// `GET /servers/{server_id}/os-interface`.
pub fn interfaces(ctx: &Ctx<'_>, state: &State) -> Reply {
    let s = find(ctx, state)?;
    let all: Value = s.nics.iter().filter_map(|n| interface_json(ctx, state, s, n)).collect();
    Ok(Answer::json(200, &json!({"interfaceAttachments": all})))
}

fn interface_json(ctx: &Ctx<'_>, state: &State, s: &Server, n: &Nic) -> Option<Value> {
    let mut one = other_services::interface(state, &s.id, n)?;
    if ctx.is_from(70) {
        one["tag"] = n.tag.clone().into();
    }
    Some(one)
}

/// `GET /servers/{server_id}/os-interface/{port_id}`.
pub fn interface(ctx: &Ctx<'_>, state: &State) -> Reply {
    let s = find(ctx, state)?;
    let id = ctx.param("port_id");
    let found = s.nics.iter().find(|n| n.port == id).and_then(|n| interface_json(ctx, state, s, n));
    let found = found.ok_or_else(|| Fault::not_found(format!("Port id {id} could not be found.")))?;
    Ok(Answer::json(200, &json!({"interfaceAttachment": found})))
}

/// The address that a new interface shall have.
fn fixed_ip(f: Fields<'_>) -> Result<Option<String>, Fault> {
    let Some(item) = f.list("fixed_ips", 1)?.unwrap_or_default().first() else { return Ok(None) };
    let fields =
        item.as_object().ok_or_else(|| input::invalid("fixed_ips", item, "It is not of type 'object'"))?;

    // A `subnet_id` beside it adds nothing: the subnets of one network do not overlap.
    input::only(Fields(fields), &["ip_address", "subnet_id"])?;
    Ok(Some(Fields(fields).need_text("ip_address", 1..=255)?.to_owned()))
}

/// The scheduler chose the server's hosts for the interfaces that it had then.
fn check_wires(state: &State, s: &Server, nic: &Nic) -> Result<(), Fault> {
    let wires = other_services::wires_of(state, std::slice::from_ref(nic));
    for facts in s.hosts().filter_map(|name| state.compute.hosts.get(name)?.facts.as_ref()) {
        if wires.iter().any(|wire| !facts.bridges.contains_key(wire)) {
            let message =
                format!("The host of instance {} is not on this interface's physical network.", s.id);
            return Err(Fault::conflict(message));
        }
    }

    Ok(())
}

/// `POST /servers/{server_id}/os-interface`.
pub fn plug(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut s = find(ctx, state)?.to_change(ctx, rule::ATTACH_INTERFACES_CREATE)?;
    check_lock(ctx, &s)?;

    let body = match Fields::whole(ctx.request)?.contains_key("interfaceAttachment") {
        true => input::body(ctx.request, "interfaceAttachment")?,
        false => serde_json::Map::new(),
    };
    let f = Fields(&body);
    let mut known = vec!["net_id", "port_id", "fixed_ips"];
    known.extend(ctx.is_from(49).then_some("tag"));
    input::only(f, &known)?;

    let text = |name| Ok::<_, Fault>(f.text(name, 1..=255)?.map(str::to_owned));
    let network = text("net_id")?;
    let port = text("port_id")?;
    if network.is_some() && port.is_some() {
        return Err(Fault::bad_request("Must not input both network_id and port_id").into());
    }

    check(&s, "attach_interface", PORT_LIVES)?;
    let request = NetworkRequest { fixed_ip: fixed_ip(f)?, tag: text("tag")?, network, port };
    if request.fixed_ip.is_some() && request.network.is_none() {
        return Err(Fault::bad_request("Must input network_id when request IP address").into());
    }

    let nets = match request.network.is_none() && request.port.is_none() {
        true => Networks::Auto,
        false => Networks::These(vec![request]),
    };
    let new = other_services::ports_for(ctx, state, &s, &nets, &[])?;
    let Some(nic) = new.into_iter().next() else {
        return Err(Fault::bad_request("No network is there that the server could get.").into());
    };
    check_wires(state, &s, &nic)?;

    let shown = interface_json(ctx, state, &s, &nic);
    history::note(ctx, state, &s, "attach_interface");

    // The server still lists a port whose `device_id` was cleared at the network service.
    s.nics.retain(|former| former.port != nic.port);
    s.nics.push(nic);
    other_services::bind(state, Timestamp::from(ctx.now), &s);
    s.desired.number += 1;
    state.compute.save(s);
    Ok(Answer::json(200, &json!({"interfaceAttachment": shown})))
}

/// `DELETE /servers/{server_id}/os-interface/{port_id}`.
pub fn unplug(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut s = find(ctx, state)?.to_change(ctx, rule::ATTACH_INTERFACES_DELETE)?;
    let id = ctx.param("port_id");
    check_lock(ctx, &s)?;
    check(&s, "detach_interface", PORT_LIVES)?;

    let Some(at) = s.nics.iter().position(|n| n.port == id) else {
        return Err(Fault::not_found(format!("Port {id} is not attached")).into());
    };

    if !matches!(s.nics[at].plug, Plug::Leaving(_)) {
        history::note(ctx, state, &s, "detach_interface");
        s.desired.number += 1;
        s.nics[at].plug = Plug::Leaving(s.desired.number);
        state.compute.save(s);
    }

    Ok(Answer::empty(202))
}
