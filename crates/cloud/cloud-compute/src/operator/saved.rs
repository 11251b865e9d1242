//! What a backup keeps of a server and a volume beside OpenStack's responses, and how a server gets it back.
//!
//! The records are taken apart here without `..`. So a new field does not compile until it is saved, is known
//! to be in a response that the steward saves and compares, or is known to end with its record.

use crate::actions::tasks::{self, Steps};
use crate::guests::{guest, open_disks};
use crate::snapshots::restores;
use crate::{common, hardware, policy as rule};
use backup_api::saved::{self, Card, DriveSource, Machine, Sealed, VolumeSettings};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cloud_api::compute::operator::{SavedRecord, SetMachine};
use cloud_api::{NoContent, Success};
use cloud_route::Deferred;
use cloud_state::compute::hardware::{Bus, Drive, Profile, ServerHardware};
use cloud_state::compute::{
    Disk, GuestRecord, ImageProperties, Nic, Server, Source, Step, TaskState, TpmState, UefiVariables,
};
use cloud_state::network::{FloatingBy, ForwardingsBy, Port, PortAttributes, PortForwarding};
use cloud_state::table::Row;
use cloud_state::volume::Volume;
use cloud_state::{Ctx, Halt, Owned, State, ToChange};
use cloud_volume::sealed;
use host_state::Power;
use host_state::hardware::Firmware;
use host_state::source::Credential;
use http_core::Fault;
use levels::CloudLevel;
use serde_json::json;

const ADMIN_PASSWORD: &str = "admin-password";
pub(super) const TPM_STATE: &str = "tpm-state";
pub(super) const UEFI_VARIABLES: &str = "uefi-variables";

/// The host removes the domain, and with it its own files of the TPM and the firmware.
const DROP_DOMAIN: (TaskState, Step) = (TaskState::RestoringBackup, Step::Host(Power::Gone));

/// True while the host's files of a server's TPM and firmware are older than the cloud's copies.
pub fn replaces_guest_state(server: &Server) -> bool {
    server.task.as_ref().is_some_and(|task| task.steps.first() == Some(&DROP_DOMAIN))
}

fn seal(ctx: &Ctx<'_>, purpose: &str, secret: &[u8]) -> Sealed {
    Sealed { digest: sealed::digest(ctx, purpose, secret), data: sealed::seal(ctx, purpose, secret) }
}

/// The file's bytes are sealed and not their base64, so that the largest still fits a request.
fn seal_file(ctx: &Ctx<'_>, purpose: &str, file: &Credential) -> Option<Sealed> {
    Some(seal(ctx, purpose, &STANDARD.decode(&file.0).ok()?))
}

fn open_file(ctx: &Ctx<'_>, purpose: &str, file: Option<&Sealed>) -> Option<Credential> {
    Some(Credential(STANDARD.encode(sealed::open(ctx, purpose, &file?.data)?)))
}

fn drive_source(server: &Server, disk: &Disk) -> DriveSource {
    match &disk.source {
        Source::Own(name) => DriveSource::Local(name.strip_prefix(&server.id).unwrap_or(name).to_owned()),
        Source::Volume { volume, .. } => DriveSource::Volume(volume.clone()),
    }
}

fn saved_drive(server: &Server, disk: &Disk) -> saved::Drive {
    let Disk { target, source, tag, id: _, plug: _, grown: _ } = disk;
    let Drive { bus, cdrom, bootable } = hardware::drive(server, disk);

    saved::Drive {
        source: drive_source(server, disk),
        device: target.clone(),
        bus: bus.map(|bus| bus.word().to_owned()),
        is_cdrom: cdrom,
        is_bootable: bootable,
        tag: tag.clone(),
        delete_on_termination: matches!(source, Source::Volume { dies: true, .. }),
        medium: server.hardware.media.get(&disk.id).map(|_| match open_disks::has_image(server, disk) {
            true => saved::Medium::Loaded,
            false => saved::Medium::Empty,
        }),
    }
}

fn saved_forwarding(forwarding: &PortForwarding) -> saved::PortForwarding {
    let PortForwarding { floating, is_udp, external, internal, description, id: _, port: _, router: _ } =
        forwarding;

    saved::PortForwarding {
        floating_ip: floating.clone(),
        protocol: if *is_udp { "udp" } else { "tcp" }.to_owned(),
        external_port: external.port(),
        internal_address: internal.ip().to_string(),
        internal_port: internal.port(),
        description: description.clone(),
    }
}

fn saved_card(state: &State, nic: &Nic) -> Option<Card> {
    let all = &state.network;
    let Nic { port, tag, plug: _ } = nic;
    let Port {
        of_server,
        // Neutron's response has these.
        id: _,
        project: _,
        network: _,
        name: _,
        mac: _,
        up: _,
        ips: _,
        pairs: _,
        security: _,
        groups: _,
        vnic: _,
        profile: _,
        qos_policy: _,
        dhcp_options: _,
        trunk: _,
        dns_name: _,
        meta: _,
        // These follow the server.
        device: _,
        owner: _,
        host: _,
        migrating_to: _,
        wired: _,
    } = all.ports.get(port)?;
    let PortAttributes { is_named_after_server, port: _, propagate_uplink_status: _, pair_addresses: _ } =
        all.port_attributes.get(port).cloned().unwrap_or_default();

    let floating_ips = all.floating.by(FloatingBy::Port(port)).filter_map(|floating| {
        Some(saved::FloatingIp {
            address: floating.address.to_string(),
            id: floating.id.clone(),
            fixed_address: floating.target.as_ref()?.fixed.to_string(),
        })
    });

    // Their ids are new after a restore, and so cannot give the order.
    let mut forwardings = Vec::from_iter(all.forwardings.by(ForwardingsBy::Port(port)));
    forwardings.sort_by_key(|forwarding| (forwarding.external, forwarding.is_udp));

    Some(Card {
        port: port.clone(),
        tag: tag.clone(),
        goes_with_server: *of_server,
        is_named_after_server,
        floating_ips: floating_ips.collect(),
        port_forwardings: forwardings.into_iter().map(saved_forwarding).collect(),
    })
}

fn machine_of(ctx: &Ctx<'_>, state: &State, server: &Server) -> Machine {
    let Server {
        id,
        image,
        admin_pass,
        disks,
        nics,
        hardware,
        // Nova's response has these, and the inventory has the key.
        name: _,
        description: _,
        hostname: _,
        project: _,
        user: _,
        size: _,
        key: _,
        user_data: _,
        metadata: _,
        tags: _,
        access_v4: _,
        access_v6: _,
        config_drive: _,
        auto_disk: _,
        zone: _,
        group: _,
        locked: _,
        locked_by_admin: _,
        locked_reason: _,
        // These end with the record: its identity, its place, and what it is busy with.
        number: _,
        created: _,
        updated: _,
        launched: _,
        ended: _,
        reservation: _,
        launch_index: _,
        host: _,
        next_host: _,
        old_size: _,
        vm_state: _,
        power: _,
        started: _,
        desired: _,
        task: _,
        fault: _,
        rescue: _,
    } = server;
    let ServerHardware {
        image: settings,
        profile,
        drives: _,
        media: _,
        before_resize: _,
        rescue: _,
        is_resized_live: _,
    } = hardware;
    let GuestRecord {
        password,
        // `guest::image` reads it.
        image: _,
        // A blank disk gets its format once, and the backup has its content.
        guest_formats: _,
        // These end with the record.
        server: _,
        ec2_id: _,
        shelved_image: _,
        cpu_features: _,
    } = state.compute.guest_record(id);

    let image = image.as_ref().map(|id| {
        let ImageProperties { min_disk_gib, min_ram_mib, properties } =
            guest::image(state, server).unwrap_or_default();
        saved::Image { id: id.clone(), min_disk_gib, min_ram_mib, properties }
    });
    let tpm = state.compute.tpms.get(id);
    let uefi = state.compute.uefi_variables.get(id);

    Machine {
        hardware: settings.clone(),
        profile: json!(profile),
        image,
        disks: disks.iter().map(|disk| saved_drive(server, disk)).collect(),
        cards: nics.iter().filter_map(|nic| saved_card(state, nic)).collect(),
        posted_password: password,
        admin_password: admin_pass.as_ref().map(|text| seal(ctx, ADMIN_PASSWORD, text.as_bytes())),
        tpm_state: tpm.and_then(|row| seal_file(ctx, TPM_STATE, &row.state)),
        uefi_variables: uefi.and_then(|row| seal_file(ctx, UEFI_VARIABLES, &row.variables)),
    }
}

/// `GET /operator/servers/{server_id}/machine`.
pub fn show_machine(ctx: &Ctx<'_>, state: &State) -> Result<Success<SavedRecord>, Halt> {
    let machine = machine_of(ctx, state, common::find(ctx, state)?);
    Ok(Success::new(SavedRecord { record: json!(machine) }))
}

/// `GET /operator/volumes/{volume_id}/settings`.
pub fn show_volume(ctx: &Ctx<'_>, state: &State) -> Result<Success<SavedRecord>, Halt> {
    let id = ctx.param("volume_id");
    let missing = || Fault::not_found(format!("Volume {id} could not be found."));
    let Volume {
        metadata,
        own_metadata,
        encryption,
        // Cinder's response has these.
        project: _,
        user: _,
        name: _,
        description: _,
        size: _,
        volume_type_id: _,
        placement: _,
        snapshot: _,
        source: _,
        bootable: _,
        multiattach: _,
        image_metadata: _,
        group: _,
        // These end with the record.
        id: _,
        status: _,
        task: _,
        since: _,
        why: _,
        is_tagged: _,
        found_id: _,
        undo_snapshot: _,
        created: _,
        updated: _,
    } = state.volume.volumes.get(id).ok_or_else(missing)?;

    let settings = VolumeSettings {
        metadata: metadata.clone(),
        readonly: own_metadata.get("readonly").map(|flag| flag == "True"),
        key: encryption.as_ref().map(|key| sealed::seal_key(ctx, key)),
    };
    Ok(Success::new(SavedRecord { record: json!(settings) }))
}

/// Gives the server's disks their saved order, names and buses. Those that the machine lacks come last.
fn arrange_disks(server: &mut Server, drives: &[saved::Drive]) -> Result<(), Fault> {
    let mut others = server.disks.clone();
    let mut disks: Vec<Disk> = Vec::new();

    for drive in drives {
        let saved::Drive {
            source,
            device,
            bus,
            is_cdrom,
            is_bootable,
            tag,
            delete_on_termination: _,
            medium: _,
        } = drive;
        let Some(index) = others.iter().position(|disk| drive_source(server, disk) == *source) else {
            continue;
        };
        let disk = Disk { target: device.clone(), tag: tag.clone(), ..others.remove(index) };

        let parse = |bus: &str| Bus::parse(bus).ok_or_else(|| Fault::bad_request("A disk's bus is unknown."));
        let bus = bus.as_deref().map(parse).transpose()?;
        let drive = Drive { bus, cdrom: *is_cdrom, bootable: *is_bootable };
        if drive != hardware::drive(server, &disk) {
            server.hardware.drives.insert(disk.id.clone(), drive);
        }
        disks.push(disk);
    }
    disks.extend(others);

    if disks.first().map(|disk| &disk.id) != server.disks.first().map(|disk| &disk.id) {
        return Err(Fault::conflict("The server has another root disk than the saved one."));
    }

    // A disk without a name gets a free one.
    for index in 1..disks.len() {
        if disks[..index].iter().any(|earlier| earlier.target == disks[index].target) {
            disks[index].target.clear();
        }
    }
    server.disks = disks;
    Ok(())
}

/// The same for its cards. The steward has made their ports, and what leads to those.
fn arrange_cards(state: &mut State, server: &mut Server, cards: &[Card]) {
    let position = |nic: &Nic| cards.iter().position(|card| card.port == nic.port);
    server.nics.sort_by_key(|nic| position(nic).unwrap_or(usize::MAX));

    for nic in &mut server.nics {
        let Some(card) = position(nic).map(|index| &cards[index]) else { continue };
        nic.tag.clone_from(&card.tag);

        let port = state.network.ports.get(&nic.port).filter(|port| port.of_server != card.goes_with_server);
        if let Some(port) = port.map(Owned::for_cloud) {
            state.network.ports.put(Port { of_server: card.goes_with_server, ..port });
        }
    }
}

/// Stores what the TPM and the saved `firmware` have kept. True if either has changed.
fn set_guest_state(
    ctx: &Ctx<'_>,
    state: &mut State,
    server: &Server,
    machine: &Machine,
    firmware: Firmware,
) -> bool {
    let hardware = &server.hardware.profile.machine;
    let keeps_variables = hardware.firmware == firmware && state.level() >= UefiVariables::SINCE;
    let all = &mut state.compute;
    let mut has_changed = false;

    let tpm = open_file(ctx, TPM_STATE, machine.tpm_state.as_ref()).filter(|_| hardware.tpm.is_some());
    if let Some(row) = tpm.map(|state| TpmState { server: server.id.clone(), state })
        && all.tpms.get(&server.id) != Some(&row)
    {
        all.tpms.put(row);
        has_changed = true;
    }

    let uefi = open_file(ctx, UEFI_VARIABLES, machine.uefi_variables.as_ref()).filter(|_| keeps_variables);
    if let Some(row) = uefi.map(|variables| UefiVariables { server: server.id.clone(), variables })
        && all.uefi_variables.get(&server.id) != Some(&row)
    {
        all.uefi_variables.put(row);
        has_changed = true;
    }
    has_changed
}

/// `PUT /operator/servers/{server_id}/machine`: a stopped server becomes the saved machine, as far as it has
/// that one's disks and ports. A secret that does not open is left out. The steward reads the result back.
pub fn set_machine(ctx: &Ctx<'_>, state: &mut State, body: Deferred<SetMachine>) -> Result<NoContent, Halt> {
    let before = common::find(ctx, state)?.to_change(ctx, rule::OPERATOR_RESTORE)?;
    state.check_level(CloudLevel::V4, "restoring a server's hardware")?;
    restores::check_not_imported(state, "server", &before.id)?;
    if let Some(why) = restores::obstacle(&before) {
        return Err(Fault::conflict(format!("Cannot restore instance {} while it {why}.", before.id)).into());
    }

    let malformed = |error| Fault::bad_request(format!("The machine is malformed: {error}."));
    let machine: Machine = serde_json::from_value(body.0?.record.into()).map_err(malformed)?;
    let Machine {
        hardware: settings,
        profile,
        image,
        disks,
        cards,
        posted_password,
        admin_password,
        // `set_guest_state` takes these.
        tpm_state: _,
        uefi_variables: _,
    } = &machine;
    let profile: Profile = serde_json::from_value(profile.clone()).map_err(malformed)?;

    let mut server = before.for_cloud();
    arrange_disks(&mut server, disks)?;
    arrange_cards(state, &mut server, cards);
    hardware::restore(state, &mut server, settings, &profile)?;

    let password = admin_password.as_ref().and_then(|it| sealed::open(ctx, ADMIN_PASSWORD, &it.data));
    if let Some(password) = password.and_then(|bytes| String::from_utf8(bytes).ok()) {
        server.admin_pass = Some(password);
    }

    let mut record =
        GuestRecord { password: posted_password.clone(), ..state.compute.guest_record(&server.id) };
    if let Some(image) = image.clone().filter(|_| server.image.is_some()) {
        let saved::Image { id, min_disk_gib, min_ram_mib, properties } = image;
        server.image = Some(id);
        record.image = Some(ImageProperties { min_disk_gib, min_ram_mib, properties });
    }
    state.compute.guests.put(record);

    // The variables of one firmware do not fit another.
    let has_other_firmware =
        server.hardware.profile.machine.firmware != before.hardware.profile.machine.firmware;
    if has_other_firmware {
        state.compute.uefi_variables.remove(&server.id);
    }
    let has_other_state = set_guest_state(ctx, state, &server, &machine, profile.machine.firmware);

    let mut steps = Steps::new();
    if server.host.is_some() {
        if has_other_state || has_other_firmware {
            steps.push(DROP_DOMAIN);
            steps.push((TaskState::RestoringBackup, Step::Host(server.desired.power)));
        }
        if server != before {
            steps.extend(guest::write_config_drive(&server).map(|step| (TaskState::RestoringBackup, step)));
        }
    }

    // The server's action list has the restore of its disks, or its creation.
    let then = Some(server.vm_state);
    tasks::begin(state, server, ctx.now.into(), steps, then, String::new());
    Ok(NoContent::EMPTY)
}
