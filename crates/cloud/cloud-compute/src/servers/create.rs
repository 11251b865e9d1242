//! `POST /servers`. [`create`] validates the request into a [`Plan`], asks the quotas how many servers fit,
//! and [`make`]s each: its host, ports, volumes, and the task that will build it.
//!
//! All of that is one change of the state, so a refusal halfway leaves nothing behind. Nothing here touches
//! Ceph or a host: [`crate::actions::tasks`] does that after the commit.

use super::mapping::{self, Destination, Mapping};
use super::{formats, history, image_volumes, view};
use crate::actions::tasks::{self, Steps};
use crate::common::{self, links};
use crate::guests::guest;
use crate::hardware::Choices;
use crate::hosts::hypervisors;
use crate::hosts::scheduler::{RequestSpec, select_host};
use crate::other_services::{self, ImageInfo, VolumeRequest, VolumeSource};
use crate::policy as rule;
use crate::rebalance::eligibility;
use crate::resources::{flavors, quotas};
use crate::snapshots::guest_state;
use cloud_api::Accepted;
use cloud_api::compute::create::{
    CreateServer, CreateServerResponse, CreatedServer, Networks, NewServer, SchedulerHints,
};
use cloud_api::compute::fields::DiskConfig;
use cloud_api::compute::servers::SecurityGroup;
use cloud_state::compute::{
    DesiredState, Disk, DiskJob, KeyPair, NewDisk, Plug, Server, ServerFault, ServersBy, Size, Source, Step,
    TaskState, VmState,
};
use cloud_state::rights::Rule;
use cloud_state::{Ctx, Halt, Owned, State, Timestamp};
use host_state::restart::RestartPolicy;
use host_state::{Key, Power};
use http_core::Fault;
use std::collections::BTreeMap;

const GIB: u64 = 1 << 30;
/// Servers that one request may make.
const COUNT_MAX: u64 = 1000;

/// All that is the same for each server of one request.
struct Plan {
    name: String,
    size: Size,
    image: Option<(String, ImageInfo)>,
    /// The image that the root disk is made of, also if that disk is a volume.
    root_image: Option<String>,
    disks: Vec<Mapping>,
    hardware: Choices,
    networks: Networks,
    groups: Vec<String>,
    need: RequestSpec,
    /// The servers that the hints `same_host` and `different_host` name.
    hinted: Vec<String>,
    is_stopped: bool,
    /// The record without what each server has for itself.
    template: Server,
}

/// A new password for a guest's administrator.
pub fn password(ctx: &Ctx<'_>) -> String {
    const SIGNS: &[u8] = b"abcdefghijkmnopqrstuvwxyzABCDEFGHJKLMNPQRSTUVWXYZ23456789";
    ctx.random().iter().take(12).map(|b| char::from(SIGNS[usize::from(*b) % SIGNS.len()])).collect()
}

/// The key pair with this name, as a server keeps it.
pub fn key(ctx: &Ctx<'_>, state: &State, name: &str) -> Result<Key, Fault> {
    let found = state.compute.keys.get(&KeyPair::key_of(&ctx.caller().token.user, name));
    let key = |k: &KeyPair| Key { name: k.name.clone(), kind: k.kind.clone(), public: k.public.clone() };
    found.map(key).ok_or_else(|| Fault::bad_request("Invalid key_name provided."))
}

/// Only administrators choose a host.
pub fn check_destination(ctx: &Ctx<'_>, state: &State, host: &str, rule: Rule) -> Result<(), Fault> {
    rule.check(ctx)?;
    if state.compute.hosts.get(host).is_none() {
        return Err(Fault::bad_request(format!("Compute host {host} could not be found.")));
    }

    Ok(())
}

/// Nothing checks an image's signature, so nobody may believe that it was checked.
pub fn check_certificates(trusted: &[String]) -> Result<(), Fault> {
    if !trusted.is_empty() {
        return Err(Fault::absent("checks of images' signatures (trusted_image_certificates)"));
    }
    Ok(())
}

/// No file is injected into a guest's disk.
pub fn check_no_files(personality: &[()]) -> Result<(), Fault> {
    match personality {
        [] => Ok(()),
        _ => Err(Fault::absent("injected files (personality); user_data can write files")),
    }
}

/// What the scheduler must heed: flavor, zone, host and hints. Also returns the id of the server's group.
fn need(
    ctx: &Ctx<'_>,
    state: &State,
    request: &NewServer,
    hints: &SchedulerHints,
    size: &Size,
) -> Result<(RequestSpec, Option<String>), Fault> {
    let mut need = RequestSpec::of(size);

    if let Some(availability_zone) = &request.availability_zone {
        // Administrators may write `zone:host`, `zone:host:node` or `zone::node`.
        let mut parts = availability_zone.split(':');
        let zone = parts.next().unwrap_or_default();
        let host = parts.next();
        let node = parts.next().filter(|node| !node.is_empty());

        if host.is_some() {
            rule::FORCED_HOST.check(ctx)?;
        }
        if !zone.is_empty() {
            if !hypervisors::has_zone(&state.compute, zone) {
                return Err(Fault::bad_request("The requested availability zone is not available"));
            }
            need.zone = Some(zone.to_owned());
        }

        // Each host has one node, of its own name.
        let host = host.filter(|host| !host.is_empty());
        if let (Some(host), Some(node)) = (host, node)
            && host != node
        {
            return Err(Fault::bad_request(format!("Compute host {host} has no node {node}.")));
        }
        need.host = host.or(node).map(str::to_owned);
    }

    for host in request.host.iter().chain(&request.hypervisor_hostname) {
        check_destination(ctx, state, host, rule::REQUESTED_DESTINATION)?;
        need.host = Some(host.clone());
    }

    let hosts_of =
        |ids: &[String]| ids.iter().filter_map(|id| state.compute.servers.get(id)?.host.clone()).collect();
    need.same = hosts_of(&hints.same_host);
    need.not = hosts_of(&hints.different_host);

    let Some(group_id) = &hints.group else { return Ok((need, None)) };
    match state.compute.groups.get(group_id) {
        Some(group) if ctx.caller().project() == Some(&group.project) => Ok((need, Some(group.id.clone()))),
        _ => Err(Fault::bad_request(format!("Instance group {group_id} could not be found."))),
    }
}

/// Adds the needs that change with time: those of a server's ports, and of its group's other members.
pub fn completed(state: &State, mut need: RequestSpec, server: &Server) -> RequestSpec {
    need.wires.extend(other_services::wires_of(state, &server.nics));
    need.pci_owner = (!need.pci.is_empty()).then(|| server.id.clone());

    if let Some(group_id) = &server.group
        && let Some(group) = state.compute.groups.get(group_id)
    {
        let members = state.compute.servers.by(ServersBy::Group(&group.id));
        let other_members = members.filter(|member| member.id != server.id);
        let their_hosts = other_members.flat_map(Server::hosts).cloned().collect();
        need.group = Some((group.policy.clone(), group.most.unwrap_or(1), their_hosts));
    }
    need
}

/// The flavor must be large enough for the image.
pub fn check_image(size: &Size, image: &ImageInfo, has_disk: bool) -> Result<(), Fault> {
    if size.ram_mib < image.min_ram_mib {
        return Err(Fault::bad_request("Flavor's memory is too small for requested image."));
    }

    // With a flavor of 0 GiB, the disk gets the size of the image.
    let flavor_bytes = size.disk_gib * GIB;
    if has_disk && size.disk_gib > 0 {
        let image_bytes = image.bytes.max(image.min_disk_gib * GIB);
        if flavor_bytes < image_bytes {
            return Err(Fault::bad_request(format!(
                "Flavor's disk is too small for requested image. Flavor disk is {flavor_bytes} bytes, image \
                 is {image_bytes} bytes."
            )));
        }
    }
    Ok(())
}

/// The size of a flavor that a request's body names.
pub fn size_of(ctx: &Ctx<'_>, state: &State, flavor: &str) -> Result<Size, Fault> {
    let flavor = flavors::find(ctx, state, flavor).map_err(|fault| Fault { status: 400, ..fault })?;
    Ok(Size { pci: crate::pci::requests::of_flavor(state, &flavor.specs)?, ..flavor.size() })
}

/// A server that the caller begins to build. It has no id, name, host, disks or cards yet.
pub fn new_record(ctx: &Ctx<'_>, project: &str, size: Size) -> Server {
    let now = Timestamp::from(ctx.now);
    Server {
        id: String::new(),
        number: 0,
        name: String::new(),
        description: None,
        hostname: String::new(),
        project: project.to_owned(),
        user: ctx.caller().token.user.clone(),
        created: now,
        updated: now,
        launched: None,
        ended: None,
        size,
        old_size: None,
        image: None,
        key: None,
        user_data: None,
        metadata: BTreeMap::new(),
        tags: Vec::new(),
        access_v4: String::new(),
        access_v6: String::new(),
        admin_pass: None,
        config_drive: false,
        auto_disk: false,
        zone: None,
        group: None,
        reservation: format!("r-{}", &ctx.new_id()[..8]),
        launch_index: 0,
        host: None,
        next_host: None,
        vm_state: VmState::Building,
        power: Power::Gone,
        started: 0,
        desired: DesiredState { number: 0, power: Power::Off, start: 0, hard: false, is_suspended: false },
        task: None,
        fault: None,
        locked: false,
        locked_by_admin: false,
        locked_reason: None,
        disks: Vec::new(),
        rescue: None,
        nics: Vec::new(),
        hardware: Default::default(),
    }
}

/// Validates a request, and works out what its servers have in common. It changes nothing.
fn plan(ctx: &Ctx<'_>, state: &State, mut request: NewServer, hints: &SchedulerHints) -> Result<Plan, Halt> {
    check_certificates(&request.trusted_image_certificates)?;
    check_no_files(&request.personality)?;
    let size = size_of(ctx, state, &request.flavor)?;

    let root_image = image_volumes::root_image(&request);
    if let Some(image) = image_volumes::add(ctx, state, &mut request)? {
        check_image(&size, &image, false)?;
    }

    let mut disks = mapping::disks(&request)?;
    if let Some(Mapping { origin: VolumeSource::Image(id), destination: Destination::Volume, .. }) =
        disks.first()
    {
        check_image(&size, &other_services::image(ctx, state, id)?, false)?;
    }

    mapping::check_sizes(&disks, &size)?;
    let ephemeral_gib = if request.skips_ephemeral_disk { 0 } else { size.ephemeral_gib };
    mapping::add_flavor_disks(&mut disks, &Size { ephemeral_gib, ..size.clone() });

    // The first disk may name an image without `imageRef`. The caller must be allowed to see that one, too.
    let image_id = match disks.first() {
        Some(Mapping { origin: VolumeSource::Image(id), destination: Destination::Own, .. }) => {
            Some(id.as_str())
        }
        _ => request.image.as_deref(),
    };
    let has_local_root = disks.first().is_some_and(|disk| disk.destination == Destination::Own);
    let image = match image_id {
        Some(id) => {
            let image = other_services::image(ctx, state, id)?;
            check_image(&size, &image, has_local_root)?;
            Some((id.to_owned(), image))
        }
        None => None,
    };

    // Such a disk would be as large as the image, which no flavor bounds.
    if has_local_root && size.disk_gib == 0 && !rule::ZERO_DISK_FLAVOR.allows(ctx) {
        let message = "Only volume-backed servers are allowed for flavors with zero disk.";
        return Err(Fault::forbidden(message).into());
    }

    let hardware = Choices::of(ctx, state, &request, &size, disks.first())?;
    let (need, group) = need(ctx, state, &request, hints, &size)?;
    let security_groups = request.security_groups.into_iter().filter_map(|group| group.name).collect();

    let Some(project) = ctx.caller().project() else {
        return Err(Fault::forbidden("The token is for no project.").into());
    };

    let key_pair = match (&request.key_name, request.key_pair) {
        (Some(_), Some(_)) => {
            return Err(Fault::bad_request("Give key_name or loligo:key_pair, not both.").into());
        }
        (Some(name), None) => Some(key(ctx, state, name)?),
        (None, inline) => inline.map(crate::resources::keys::inline).transpose()?,
    };
    if request.is_stopped {
        state.check_level(levels::CloudLevel::V4, "creating a stopped server")?;
    }

    // A server that boots from a volume shows no image.
    let shown_image = match &image {
        Some((id, _)) if has_local_root => Some(id.clone()),
        _ => None,
    };

    let template = Server {
        description: request.description,
        hostname: request.hostname.unwrap_or_default(),
        image: shown_image,
        key: key_pair,
        user_data: request.user_data.filter(|data| !data.is_empty()),
        metadata: request.metadata,
        tags: request.tags,
        access_v4: request.access_v4,
        access_v6: request.access_v6,
        admin_pass: Some(request.admin_pass.unwrap_or_else(|| password(ctx))),
        config_drive: request.config_drive,
        auto_disk: request.disk_config == Some(DiskConfig::Auto),
        zone: need.zone.clone(),
        group,
        ..new_record(ctx, project, size.clone())
    };

    Ok(Plan {
        hinted: [&hints.same_host[..], &hints.different_host[..]].concat(),
        name: request.name.trim().to_owned(),
        size,
        image,
        root_image,
        disks,
        hardware,
        networks: request.networks,
        groups: security_groups,
        need,
        is_stopped: request.is_stopped,
        template,
    })
}

/// No server has more metadata than its project allows, or a restart policy that would be ignored.
pub fn check_metadata(
    ctx: &Ctx<'_>,
    state: &State,
    metadata: &BTreeMap<String, String>,
) -> Result<(), Fault> {
    for (key, value) in metadata {
        RestartPolicy::check(key, value).map_err(Fault::bad_request)?;
    }

    let project = ctx.caller().project().unwrap_or_default();
    let most = quotas::limit(&state.compute, project, &ctx.caller().token.user, "metadata_items");
    match most {
        Some(most) if metadata.len() as i64 > most => {
            Err(Fault::forbidden(format!("Maximum number of metadata items exceeds {most}")))
        }
        _ => Ok(()),
    }
}

/// Gives a server its disks and reserves its volumes. Returns the steps that make them.
fn disks(ctx: &Ctx<'_>, state: &mut State, plan: &Plan, server: &mut Server) -> Result<Steps, Halt> {
    // From format level 2 on, `hardware::create` renames the disks for their buses.
    if plan.disks.len() > 26 {
        state.check_level(levels::CloudLevel::V2, "more than 26 disks")?;
    }
    let mut device_names = ('a'..='z').map(|letter| format!("vd{letter}"));

    let mut local_disks = Vec::new();
    let mut ephemeral_count = 0;
    for (index, mapping) in plan.disks.iter().enumerate() {
        let target = device_names.next().unwrap_or_default();

        let (id, source) = if mapping.destination == Destination::Own {
            // The RBD images have the names that Nova gives them.
            let is_root = index == 0;
            let name = if is_root {
                format!("{}_disk", server.id)
            } else if mapping.is_swap {
                format!("{}_disk.swap", server.id)
            } else {
                let name = format!("{}_disk.eph{ephemeral_count}", server.id);
                ephemeral_count += 1;
                name
            };

            if !is_root && let Some(format) = mapping.format {
                formats::choose(state, server, &name, format)?;
            }
            local_disks.push(local_disk(plan, mapping, &name, is_root));
            (name.clone(), Source::Own(name))
        } else {
            let id = ctx.new_uuid();
            (id, reserve_volume(ctx, state, plan, mapping, &server.id, &target)?)
        };

        server.disks.push(Disk {
            id,
            target,
            source,
            tag: mapping.tag.clone(),
            plug: Plug::Coming,
            grown: None,
        });
    }
    formats::check_sizes(state, server, &local_disks)?;

    let mut steps: Steps = Vec::new();
    if !local_disks.is_empty() {
        steps.push((TaskState::BlockDeviceMapping, Step::Disks(DiskJob::Make(local_disks))));
    }

    guest::add_config_drive(state, server);
    steps.extend(guest::write_config_drive(server).map(|step| (TaskState::BlockDeviceMapping, step)));

    // The volume service makes the volumes. This step only waits for them.
    if server.volumes().next().is_some() {
        steps.push((TaskState::BlockDeviceMapping, Step::Volumes));
    }
    Ok(steps)
}

/// A root, swap or ephemeral disk: an RBD image that goes with its server.
fn local_disk(plan: &Plan, mapping: &Mapping, name: &str, is_root: bool) -> NewDisk {
    let requested_bytes = if is_root {
        mapping.gib.unwrap_or(plan.size.disk_gib) * GIB
    } else if mapping.is_swap {
        // As in Nova, the size of swap is in MiB.
        mapping.gib.unwrap_or(plan.size.swap_mib) << 20
    } else {
        mapping.gib.unwrap_or(plan.size.ephemeral_gib) * GIB
    };

    let (from, image_bytes) = match &mapping.origin {
        VolumeSource::Image(id) => {
            (Some(id.clone()), plan.image.as_ref().map_or(0, |(_, image)| image.bytes))
        }
        _ => (None, 0),
    };

    let bytes = requested_bytes.max(image_bytes);
    NewDisk { name: name.to_owned(), from, bytes, ..NewDisk::default() }
}

/// Reserves a volume for a server. Unless the mapping names an existing one, it is created first.
fn reserve_volume(
    ctx: &Ctx<'_>,
    state: &mut State,
    plan: &Plan,
    mapping: &Mapping,
    server_id: &str,
    target: &str,
) -> Result<Source, Halt> {
    let name =
        if mapping.origin == VolumeSource::Blank { format!("{server_id}-blank-vol") } else { String::new() };
    let request = VolumeRequest {
        origin: mapping.origin.clone(),
        gib: mapping.gib,
        name,
        volume_type: mapping.volume_type.clone(),
    };
    let (volume, attachment) =
        other_services::reserve(ctx, state, server_id, &request, target).map_err(named)?;

    // Nova looks at the flag only if the request names no image.
    let must_boot =
        mapping.boot == Some(0) && matches!(mapping.origin, VolumeSource::Volume(_)) && plan.image.is_none();
    let is_bootable = state.volume.volumes.get(&volume).is_some_and(|volume| volume.bootable);
    if must_boot && !is_bootable {
        return Err(Fault::bad_request(format!("Block Device {volume} is not bootable.")).into());
    }

    Ok(Source::Volume { volume, attachment, dies: mapping.dies })
}

/// Turns 404 into 400: the absent resource is named in the request's body, and not by its URL.
fn named(halt: Halt) -> Halt {
    match halt {
        Halt::Fault(fault) if fault.status == 404 => Halt::Fault(Fault { status: 400, ..fault }),
        other => other,
    }
}

/// Makes server number `index` of a request for up to `max_count`.
fn make(ctx: &Ctx<'_>, state: &mut State, plan: &Plan, index: u64, max_count: u64) -> Result<Server, Halt> {
    let now = Timestamp::from(ctx.now);

    let mut server = plan.template.for_cloud();
    server.id = ctx.new_uuid();
    server.number = state.compute.number("server");
    server.launch_index = u32::try_from(index).unwrap_or(0);

    let is_one_of_several = max_count > 1;
    let suffix = if is_one_of_several { format!("-{}", index + 1) } else { String::new() };
    server.name = format!("{}{suffix}", plan.name);
    if server.hostname.is_empty() || is_one_of_several {
        server.hostname = guest::default_hostname(&plan.name, &suffix, &server.id);
    }

    // The request's earlier servers are in the state already, so the scheduler counts them too.
    let wires = other_services::wires_for(state, &server.project, &plan.networks);
    let need = completed(state, RequestSpec { wires, ..plan.need.clone() }, &server);
    let scheduled = select_host(&state.compute, &need, ctx.random_u64());

    let action = history::begin(ctx, state, &server, "create");
    let host = match scheduled {
        Ok(host) => host,
        Err(reason) => {
            check_networks(ctx, state, plan)?;

            // As in Nova, the request succeeds. The server exists, is in error, and says why.
            history::end(state, &action, now, Some(reason.clone()));
            server.vm_state = VmState::Error;
            server.fault = Some(ServerFault { code: 500, message: reason, at: now });
            state.compute.save(server.duplicate());
            return Ok(server);
        }
    };

    server.host = Some(host);
    server.nics =
        other_services::ports_for(ctx, state, &server, &plan.networks, &plan.groups).map_err(named)?;
    guest::begin(state, &server);
    eligibility::note_hints(state, &server, &plan.hinted);

    let mut steps = disks(ctx, state, plan, &mut server)?;
    crate::hardware::create(ctx, state, &mut server, &plan.disks, &plan.hardware, &mut steps)?;
    if let Some(image) = &plan.root_image {
        guest_state::inherit_from_image(state, &server, image);
    }
    other_services::bind(state, now, &server);

    // The host learns of the server only with this last step, when all its disks exist.
    let power = if plan.is_stopped { Power::Off } else { Power::Running };
    steps.push((TaskState::Spawning, Step::Host(power)));
    tasks::begin(state, server.duplicate(), now, steps, plan.is_stopped.then_some(VmState::Stopped), action);
    Ok(server)
}

/// Refuses wrong networks, ports and security groups for a server that will not get them.
fn check_networks(ctx: &Ctx<'_>, state: &State, plan: &Plan) -> Result<(), Halt> {
    let server = Server { id: ctx.new_uuid(), ..plan.template.for_cloud() };
    let mut scratch = state.clone();
    other_services::ports_for(ctx, &mut scratch, &server, &plan.networks, &plan.groups).map_err(named)?;
    Ok(())
}

/// Fails unless the quotas of project, user and server group allow `count` more servers.
fn check_quotas(state: &State, plan: &Plan, count: u64) -> Result<(), Fault> {
    let Server { project, user, group, .. } = &plan.template;
    let wanted = [
        ("instances", count),
        ("cores", count * u64::from(plan.size.vcpus)),
        ("ram", count * plan.size.ram_mib),
    ];
    quotas::check(state, project, user, &wanted)?;

    if let Some(group) = group {
        quotas::check_group(&state.compute, project, user, group, count)?;
    }
    Ok(())
}

/// The most servers, from `min_count` to `max_count`, that the quotas allow.
fn allowed_count(state: &State, plan: &Plan, min_count: u64, max_count: u64) -> Result<u64, Fault> {
    let mut count = max_count;
    loop {
        match check_quotas(state, plan, count) {
            Ok(()) => return Ok(count),
            Err(fault) if count <= min_count => return Err(fault),
            Err(_) => count -= 1,
        }
    }
}

/// `POST /servers`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: CreateServer,
) -> Result<Accepted<CreateServerResponse>, Halt> {
    let NewServer { min_count, max_count, return_reservation_id, .. } = body.server;
    let hints = body.hints.or(body.legacy_hints).unwrap_or_default();
    let plan = plan(ctx, state, body.server, &hints)?;

    let min_count = min_count.unwrap_or(1);
    let max_count = max_count.unwrap_or(min_count).min(COUNT_MAX);
    if min_count > max_count {
        return Err(Fault::bad_request("min_count must be <= max_count").into());
    }
    if max_count > 1 && !plan.template.hostname.is_empty() {
        return Err(Fault::bad_request("One hostname cannot be given to several instances.").into());
    }

    let allowed = check_metadata(ctx, state, &plan.template.metadata)
        .and_then(|()| allowed_count(state, &plan, min_count, max_count));
    // As in Nova, what is wrong with the request is named before a quota.
    if allowed.is_err() {
        check_networks(ctx, state, &plan)?;
    }
    let count = allowed?;

    // The response describes only the first server.
    let mut first = None;
    for index in 0..count {
        let server = make(ctx, state, &plan, index, max_count)?;
        first.get_or_insert(server);
    }
    let Some(server) = first else { return Err(Fault::new(500, "No server was made.").into()) };

    if return_reservation_id {
        let response = CreateServerResponse { server: None, reservation_id: Some(server.reservation) };
        return Ok(Accepted::new(response));
    }

    let group_names = if plan.groups.is_empty() { vec!["default".to_owned()] } else { plan.groups };
    let location = common::url(ctx, "servers", &server.id);
    let created = CreatedServer {
        links: links(ctx, "servers", &server.id),
        disk_config: view::disk_config(&server),
        security_groups: group_names.into_iter().map(|name| SecurityGroup { name }).collect(),
        admin_pass: server.admin_pass,
        id: server.id,
    };
    Ok(Accepted::new(CreateServerResponse { server: Some(created), reservation_id: None }).at(location))
}
