//! What compute wants of the image, volume and network services.
//!
//! Each of these is a part of compute's own change: a server, its volumes and its ports appear together, or
//! not at all.

use cloud_api::compute::create::{NetworkRequest, Networks};
use cloud_api::compute::servers::{self as api, AddressType, Addresses};
use cloud_image::{self as image, of_servers};
use cloud_network as network;
use cloud_state::compute::{Disk, Host, ImageProperties, Nic, Plug, Server, ServersBy, Source};
use cloud_state::jobs::{Job, JobSpec};
use cloud_state::storage::Location;
use cloud_state::volume::{Reimage, Snapshot};
use cloud_state::{Ctx, Halt, Owned, State, Timestamp};
use cloud_volume as volume;
use host_state::source::{Credential, DiskSource};
use host_state::{Address, HostRoute};
use hostnet_core::Plan;
use http_core::Fault;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// An image, as far as a server has to know it.
#[derive(Clone, Debug, Default)]
pub struct ImageInfo {
    pub min_disk_gib: u64,
    pub min_ram_mib: u64,
    /// The size of the disk in it.
    pub bytes: u64,
}

/// The content that a volume begins with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeSource {
    /// One that is there.
    Volume(String),
    Image(String),
    Snapshot(String),
    Blank,
}

/// A volume that a server wants.
#[derive(Clone, Debug)]
pub struct VolumeRequest {
    pub origin: VolumeSource,
    pub gib: Option<u64>,
    pub name: String,
    pub volume_type: Option<String>,
}

/// An image that the caller may use.
pub fn image(ctx: &Ctx<'_>, state: &State, id: &str) -> Result<ImageInfo, Halt> {
    let disk = image::disk(ctx, state, id)?;

    // Its bytes are those of another cloud's encrypted volume, so no guest can start from them.
    if disk.metadata.get("cinder_encryption_key_id").is_some_and(|key| !key.is_empty()) {
        let reason = "Direct booting of an image uploaded from an encrypted volume is unsupported.";
        return Err(Fault::bad_request(format!("Image {id} is unacceptable: {reason}")).into());
    }

    let ram = disk.metadata.get("min_ram").and_then(|n| n.parse().ok()).unwrap_or(0);
    Ok(ImageInfo { min_disk_gib: disk.min_disk, min_ram_mib: ram, bytes: disk.bytes })
}

/// True for a property that an image of a server inherits.
fn is_inherited(key: &str) -> bool {
    const PREFIXES: &[&str] = &["os_glance", "img_signature", "cinder_encryption_key_"];
    const NAMES: &[&str] = &[
        "cache_in_nova",
        "bittorrent",
        "mappings",
        "block_device_mapping",
        "img_mappings",
        "img_block_device_mapping",
    ];

    !NAMES.contains(&key) && !PREFIXES.iter().any(|p| key.starts_with(p))
}

/// An image's properties, without those that describe its file. Values are cut as Nova cuts them.
pub fn image_properties(state: &State, id: &str) -> Option<ImageProperties> {
    let image = state.image.images.get(id)?;
    let inherited = image.properties.iter().filter(|(key, _)| is_inherited(key));
    let properties =
        inherited.filter_map(|(k, v)| Some((k.clone(), format!("{:.255}", v.as_str()?)))).collect();
    Some(ImageProperties { min_disk_gib: image.min_disk, min_ram_mib: image.min_ram, properties })
}

/// The same of the image that a volume began as.
pub fn volume_properties(state: &State, volume: &str) -> ImageProperties {
    const OF_FILE: &[&str] =
        &["image_id", "image_name", "checksum", "container_format", "disk_format", "size"];

    let mut properties = volume_image(state, volume);
    let mut take = |key| properties.remove(key).and_then(|n| n.parse().ok()).unwrap_or(0);
    let min_disk_gib = take("min_disk");
    let min_ram_mib = take("min_ram");
    properties.retain(|key, _| is_inherited(key) && !OF_FILE.contains(&key.as_str()));
    ImageProperties { min_disk_gib, min_ram_mib, properties }
}

/// Begins a private image of the caller. Gives its id.
pub fn new_image(
    ctx: &Ctx<'_>,
    state: &mut State,
    of: image::Writer,
    name: &str,
    properties: ImageProperties,
) -> Result<String, Halt> {
    let copied = image::Copied {
        of,
        name: name.to_owned(),
        visibility: image::Visibility::Private,
        protected: false,
        min_disk: properties.min_disk_gib,
        min_ram: properties.min_ram_mib,
        properties: properties.properties.into_iter().map(|(k, v)| (k, v.into())).collect(),
    };
    Ok(image::begin_copy(ctx, state, copied)?.id)
}

/// Begins a snapshot of a volume of a server.
pub fn snapshot_volume(ctx: &Ctx<'_>, state: &mut State, id: &str, name: String) -> Result<Snapshot, Fault> {
    // Nova's status for a quota.
    let as_nova = |fault: Fault| if fault.status == 413 { Fault::forbidden(fault.message) } else { fault };
    volume::snapshot_for(ctx, state, id, name).map_err(as_nova)
}

/// Deletes all but the newest backups, with their snapshots. Protected ones stay.
pub fn rotate_backups(
    state: &mut State,
    now: Timestamp,
    s: &Server,
    project: &str,
    backup_type: &str,
    keep: u64,
) {
    let backups = of_servers::backups(state, project, &s.id, backup_type).into_iter().rev();
    let old = backups.skip(usize::try_from(keep).unwrap_or(usize::MAX));
    for (image, snapshots) in old.map(|i| (i.id.clone(), i.snapshots())).collect::<Vec<_>>() {
        if of_servers::delete(state, now, &image) {
            for snapshot in snapshots {
                volume::delete_snapshot_of(state, now, &s.project, &snapshot);
            }
        }
    }
}

/// Deletes the image that shelving has made of a server.
pub fn delete_shelved_image(state: &mut State, now: Timestamp, s: &Server) {
    let mut record = state.compute.guest_record(&s.id);
    if let Some(image) = record.shelved_image.take() {
        of_servers::delete(state, now, &image);
        state.compute.guests.put(record);
    }
}

/// Whether an image of a server is complete; or why it never will be.
pub fn is_saved(state: &State, id: &str) -> Result<bool, String> {
    image::is_copied(state, id)
}

/// Reserves a volume for a server, or makes one. Gives the ids of volume and attachment.
pub fn reserve(
    ctx: &Ctx<'_>,
    state: &mut State,
    server: &str,
    request: &VolumeRequest,
    target: &str,
) -> Result<(String, String), Halt> {
    let device = format!("/dev/{target}");
    let (image, snapshot) = match &request.origin {
        VolumeSource::Volume(id) => {
            let attachment = volume::reserve(ctx, state, id, server, Some(&device))?;
            check_shared(ctx, state, id)?;
            return Ok((id.clone(), attachment));
        }
        VolumeSource::Image(id) => (Some(id.clone()), None),
        VolumeSource::Snapshot(id) => (None, Some(id.clone())),
        VolumeSource::Blank => (None, None),
    };

    let requested = volume::VolumeSpec {
        name: Some(request.name.clone()),
        description: Some(String::new()),
        size: request.gib,
        volume_type: request.volume_type.clone(),
        image,
        snapshot,
        ..volume::VolumeSpec::default()
    };
    let disk = volume::create_for(ctx, state, requested, server, Some(&device))?;
    Ok((disk.volume, disk.attachment))
}

/// Makes a volume for a server of a snapshot that is still being taken. It goes with the server.
pub fn copy_volume(
    ctx: &Ctx<'_>,
    state: &mut State,
    server: &Server,
    snapshot: &str,
    target: &str,
) -> Result<Source, Fault> {
    let spec = volume::VolumeSpec {
        name: Some(format!("{:.240}-{target}", server.name)),
        snapshot: Some(snapshot.to_owned()),
        awaits_snapshot: true,
        ..volume::VolumeSpec::default()
    };

    let disk = volume::create_for(ctx, state, spec, &server.id, Some(&format!("/dev/{target}")))?;
    Ok(Source::Volume { volume: disk.volume, attachment: disk.attachment, dies: true })
}

/// Makes a new server's own new volume bootable, and changes the properties that it has of its image.
pub fn prepare_root_volume(state: &mut State, id: &str, change: impl FnOnce(&mut BTreeMap<String, String>)) {
    let Some(mut volume) = state.volume.volumes.get(id).map(Owned::for_cloud) else { return };
    volume.bootable = true;
    change(&mut volume.image_metadata);
    state.volume.save(volume);
}

fn check_shared(ctx: &Ctx<'_>, state: &State, volume: &str) -> Result<(), Fault> {
    if is_shared(state, volume) && !ctx.is_from(60) {
        let message = "Multiattach volumes are only supported starting with compute API version 2.60.";
        return Err(Fault::bad_request(message));
    }
    Ok(())
}

/// Whether all volumes that a server waits for are ready; or why one never will be.
pub fn volumes(state: &State, s: &Server) -> Result<bool, String> {
    let mut are_ready = true;
    for v in s.volumes() {
        match volume::readiness(state, v) {
            volume::Readiness::Ready => {}
            volume::Readiness::Waits(_) => are_ready = false,
            volume::Readiness::Failed(why) => return Err(why),
        }
    }

    Ok(are_ready)
}

fn attachment(d: &Disk) -> Option<&str> {
    match &d.source {
        Source::Volume { attachment, .. } => Some(attachment),
        Source::Own(_) => None,
    }
}

/// The host says that a volume is plugged in.
pub fn plugged(state: &mut State, now: Timestamp, d: &Disk) {
    if let Some(a) = attachment(d) {
        // (An attachment that somebody has removed by force can be no more than that.)
        let _ = volume::attached(state, now, a);
    }
}

/// A job has ended. If it made a volume larger, the guests that have it are told. Gives their servers.
pub fn grown(state: &mut State, job: &Job) -> Vec<Server> {
    let JobSpec::Volume(volume::VolumeJob::Extend { size, .. }) = &job.spec else { return Vec::new() };
    let volume = job.key.strip_prefix("volume/").unwrap_or_default();
    if state.volume.volumes.get(volume).is_none_or(|v| v.size != *size) {
        return Vec::new();
    }

    let mut servers: Vec<Server> =
        state.compute.servers.by(ServersBy::Volume(volume)).map(Owned::for_cloud).collect();
    for s in &mut servers {
        s.disks.iter_mut().filter(|d| d.volume() == Some(volume)).for_each(|d| d.grown = Some(size << 30));
        state.compute.save(s.duplicate());
    }

    servers
}

/// A volume shall be unplugged.
pub fn leaves(state: &mut State, now: Timestamp, d: &Disk) {
    if let Some(a) = attachment(d) {
        let _ = volume::begin_detaching(state, now, a);
    }
}

/// The host says that a volume is plugged in no more, or it never was.
pub fn detached(state: &mut State, now: Timestamp, d: &Disk) {
    if let Some(a) = attachment(d) {
        volume::detach(state, now, a, false);
    }
}

/// Makes ports for a server that has its id and project, or takes those that are there.
pub fn ports_for(
    ctx: &Ctx<'_>,
    state: &mut State,
    s: &Server,
    nets: &Networks,
    groups: &[String],
) -> Result<Vec<Nic>, Halt> {
    let requests = match nets {
        Networks::None => Vec::new(),
        Networks::These(all) => all.clone(),
        Networks::Auto => match network::networks_of(state, &s.project).as_slice() {
            [] => Vec::new(),
            [one] => vec![NetworkRequest { network: Some(one.clone()), ..NetworkRequest::default() }],
            _ => {
                let message = "Multiple possible networks found, use a Network ID to be more specific.";
                return Err(Fault::conflict(message).into());
            }
        },
    };

    if requests.is_empty() {
        return Ok(Vec::new());
    }

    check_groups_apply(state, &requests, groups)?;
    let groups = network::groups_of(ctx, state, &s.project, groups)?;
    let mut nics = Vec::new();
    for NetworkRequest { network, port, fixed_ip, tag } in requests {
        let requested = match (port, network) {
            (Some(port), _) => network::NetworkRequest::Port(port),
            (None, Some(id)) => {
                let wrong = |_| Fault::bad_request("Invalid fixed IP address");
                let ip = fixed_ip.map(|ip| ip.parse::<core::net::IpAddr>().map_err(wrong)).transpose()?;
                network::NetworkRequest::Network(id, ip)
            }
            (None, None) => {
                return Err(Fault::bad_request("Bad networks format: missing uuid or port").into());
            }
        };
        let port = network::plug(ctx, state, &s.project, &s.id, &requested, &groups)?;
        nics.push(Nic { port, tag, plug: Plug::Coming });
    }

    name_ports(ctx, state, s);
    Ok(nics)
}

/// Gives a clone a new port like each of its source's.
pub fn ports_like(ctx: &Ctx<'_>, state: &mut State, clone: &Server, nics: &[Nic]) -> Result<Vec<Nic>, Fault> {
    let mut new_nics = Vec::new();
    for nic in nics {
        let Some(original) = state.network.ports.get(&nic.port).map(Owned::for_cloud) else { continue };
        let id = network::plug_like(ctx, state, &clone.project, &clone.id, &original)?;
        new_nics.push(Nic { port: id, tag: nic.tag.clone(), plug: Plug::Coming });
    }

    name_ports(ctx, state, clone);
    Ok(new_nics)
}

/// Refuses groups if all the new ports would be without port security: the server would be open, though its
/// user has asked for filters. Clients send `default` without being told to.
fn check_groups_apply(state: &State, requests: &[NetworkRequest], groups: &[String]) -> Result<(), Fault> {
    let new_ports = requests.iter().filter(|request| request.port.is_none());
    let networks: Vec<_> =
        new_ports.filter_map(|request| state.network.networks.get(request.network.as_ref()?)).collect();

    let is_open = !networks.is_empty() && networks.iter().all(|network| !network.port_security);
    if is_open && groups.iter().any(|name| name != "default") {
        return Err(Fault::bad_request(
            "Network requires port_security_enabled in order to apply security groups.",
        ));
    }
    Ok(())
}

/// The ports of a server get its host name in DNS.
pub fn name_ports(ctx: &Ctx<'_>, state: &mut State, s: &Server) {
    network::name_ports(state, ctx.now, &s.id, &s.hostname);
}

/// A port is no server's any more; one that was made for the server goes.
pub fn unplugged(state: &mut State, now: Timestamp, n: &Nic) {
    network::unplug(state, now.utime(), &n.port);
}

/// Volumes and ports of a server are bound to its host now, and nowhere else.
pub fn bind(state: &mut State, now: Timestamp, s: &Server) {
    network::bind(state, now.utime(), &s.id, s.host.as_deref().unwrap_or_default());
    if let Some(host) = &s.host {
        for a in s.disks.iter().filter_map(attachment) {
            let _ = volume::connect(state, now, a, host);
        }
    }
}

/// The ports of a server are bound to the target of its live migration, too; without one no longer.
pub fn bind_target(state: &mut State, now: Timestamp, server: &str, target: Option<&str>) {
    network::bind_target(state, now.utime(), server, target);
}

/// The server is gone: its ports are free again, and those that were made for it go.
pub fn release_ports(state: &mut State, now: Timestamp, s: &Server) {
    network::unplug_all(state, now.utime(), &s.id);
}

/// The ports of a server, as its host wants them.
pub fn ports(state: &State, s: &Server) -> Vec<host_state::Port> {
    let all = network::interfaces(state, &s.id);
    let port = |n: &Nic| {
        let i = all.iter().find(|i| i.port == n.port)?;
        let address = |(subnet, ip): &(String, core::net::IpAddr)| {
            let subnet = state.network.subnets.get(subnet)?;
            let ipv6_mode = subnet.address_mode.or(subnet.ra_mode.filter(|_| subnet.is_auto()));
            let routes = subnet.host_routes.iter().map(|route| HostRoute {
                network: route.destination.network().to_string(),
                prefix: route.destination.prefix_len(),
                gateway: route.nexthop.to_string(),
            });

            Some(Address {
                ip: ip.to_string(),
                prefix: subnet.cidr.prefix_len(),
                gateway: subnet.gateway.map(|g| g.to_string()),
                // Nobody serves DHCPv6 on a subnet that has no mode.
                dhcp: subnet.dhcp && (!subnet.is_v6() || subnet.address_mode.or(subnet.ra_mode).is_some()),
                dns: subnet.dns.iter().map(ToString::to_string).collect(),
                routes: routes.collect(),
                ipv6_mode: ipv6_mode.map(|mode| mode.name().to_owned()),
            })
        };

        Some(host_state::Port {
            id: i.port.clone(),
            mac: i.mac.clone(),
            tap: i.tap.clone(),
            mtu: u16::try_from(i.mtu).unwrap_or(u16::MAX),
            addresses: i.fixed.iter().filter_map(address).collect(),
            network: i.network.clone(),
            leaves: matches!(n.plug, Plug::Leaving(_)),
            tag: n.tag.clone(),
        })
    };
    s.nics.iter().filter_map(port).collect()
}

/// A port of a server, as `os-interface` shows it.
pub fn interface(state: &State, server: &str, n: &Nic) -> Option<Value> {
    let i = network::interfaces(state, server).into_iter().find(|i| i.port == n.port)?;
    let ips = i.fixed.iter().map(|(subnet, ip)| json!({"subnet_id": subnet, "ip_address": ip}));
    Some(json!({
        "port_id": i.port, "net_id": i.network, "mac_addr": i.mac, "fixed_ips": ips.collect::<Value>(),
        "port_state": if i.is_wired { "ACTIVE" } else { "DOWN" },
    }))
}

/// `addresses` of a server. The long form has their types and MAC addresses.
pub fn addresses(state: &State, s: &Server, is_long: bool) -> Addresses {
    let mut all = Addresses::new();
    for i in network::interfaces(state, &s.id) {
        let fixed = i.fixed.iter().map(|(_, ip)| (ip, AddressType::Fixed));
        let floating = i.floating.iter().map(|ip| (ip, AddressType::Floating));
        let addresses = fixed.chain(floating).map(|(ip, kind)| api::Address {
            version: if ip.is_ipv4() { 4 } else { 6 },
            addr: ip.to_string(),
            kind: is_long.then_some(kind),
            mac: is_long.then(|| i.mac.clone()),
        });
        all.entry(i.name.clone()).or_default().extend(addresses);
    }

    all
}

/// All ports of a server join a security group, or leave it.
pub fn set_group(ctx: &Ctx<'_>, state: &mut State, s: &Server, name: &str, joins: bool) -> Result<(), Fault> {
    network::set_group(ctx, state, &s.project, &s.id, name, joins)
}

/// Names of the security groups of a server's ports.
pub fn groups(state: &State, s: &Server) -> Vec<String> {
    let all = network::interfaces(state, &s.id).into_iter().flat_map(|i| i.groups);
    all.collect::<BTreeSet<String>>().into_iter().collect()
}

/// The physical networks that a host needs for these cards.
pub fn wires_of(state: &State, nics: &[Nic]) -> BTreeSet<String> {
    network::physical_networks(state, nics.iter().map(|nic| network::NetworkRequest::Port(nic.port.clone())))
}

/// The same for the cards that a new server asks for.
pub fn wires_for(state: &State, project: &str, nets: &Networks) -> BTreeSet<String> {
    let new = |id: String| network::NetworkRequest::Network(id, None);
    let one = |r: &NetworkRequest| {
        r.port.clone().map(network::NetworkRequest::Port).or_else(|| r.network.clone().map(new))
    };
    let requested: Vec<_> = match nets {
        Networks::None => Vec::new(),
        Networks::These(all) => all.iter().filter_map(one).collect(),
        Networks::Auto => network::networks_of(state, project).into_iter().map(new).collect(),
    };
    network::physical_networks(state, requested)
}

/// A server's first floating address, and the names of its security groups.
pub fn exposure(state: &State, s: &Server) -> (Option<String>, Vec<String>) {
    let mut all = network::interfaces(state, &s.id);
    // A port that only names the server as its device is not on the host, which would miss its changes.
    all.retain(|i| s.nics.iter().any(|nic| nic.port == i.port));
    let floating = all.iter().find_map(|i| i.floating.first()).map(ToString::to_string);
    let groups: BTreeSet<String> = all.into_iter().flat_map(|i| i.groups).collect();
    (floating, groups.into_iter().collect())
}

/// A host's plan, with the ports whose cards have several queues.
pub fn with_queues(state: &State, mut plan: Plan) -> Plan {
    let has_queues = |port: &String| {
        state.compute.servers.by(ServersBy::Port(port)).any(|s| s.hardware.nic_queues(s.rescue.is_some()) > 1)
    };
    plan.multi_queue = plan.ports.iter().map(|p| &p.id).filter(|id| has_queues(id)).cloned().collect();
    plan
}

/// A host has reported its facts.
pub fn host_is(state: &mut State, now: Timestamp, h: &Host) {
    let facts = h.facts.as_ref();
    if let Some((facts, Ok(address))) = facts.map(|f| (f, f.address.parse())) {
        network::host_is(state, now.utime(), &h.name, address, facts.bridges.clone());
        // (An administrator may have said that it is down.)
        network::host_lives(state, &h.name, h.is_up());
    }
}

/// A host is down, or up again.
pub fn host_lives(state: &mut State, name: &str, is_up: bool) {
    network::host_lives(state, name, is_up);
}

/// A host is no part of the cloud any more.
pub fn host_removed(state: &mut State, name: &str) {
    network::host_removed(state, name);
}

/// A host says which of its ports are connected.
pub fn wired(state: &mut State, now: Timestamp, host: &str, ports: &BTreeSet<String>) {
    network::wired(state, now.utime(), host, ports);
}

/// True for a volume that several servers may have at once.
pub fn is_shared(state: &State, volume: &str) -> bool {
    state.volume.volumes.get(volume).is_some_and(|v| v.multiattach)
}

/// A guest that the cloud does not know may have this volume open.
pub fn doubt_volume(state: &mut State, id: &str) {
    volume::doubt_volume(&mut state.volume, id);
}

/// True for a volume of a project that the caller does not see.
pub fn is_foreign(ctx: &Ctx<'_>, state: &State, volume: &str) -> bool {
    state.volume.volumes.get(volume).is_some_and(|v| !ctx.caller().sees(&v.project))
}

/// A disk's image. `None` for a volume that is gone, or has no backend.
pub fn location(state: &State, d: &Disk) -> Option<Location> {
    match &d.source {
        Source::Own(name) => Some(state.storage().disks.pool.locate(name)),
        Source::Volume { volume, .. } => state.volume.location(volume),
    }
}

/// The part of a server's host in the move of a disk's volume.
pub fn disk_copy(state: &State, s: &Server, d: &Disk) -> Option<host_state::disk_copy::DiskCopy> {
    volume::moves::disk_copy(state, d.volume()?, s.host.as_ref()?)
}

/// The image to which a disk may have switched before the cloud has heard of it.
pub fn pivot_target(state: &State, d: &Disk) -> Option<Location> {
    volume::moves::pivot_target(state, d.volume()?)
}

/// Refuses a volume that moves to another pool.
pub fn check_not_moving(state: &State, volume: &str) -> Result<(), Fault> {
    volume::move_status::check_idle(state, volume)
}

/// Refuses a server if one of its volumes settles after a reset of its status.
pub fn check_volumes_settled(state: &State, s: &Server) -> Result<(), Fault> {
    s.volumes().filter_map(|id| state.volume.volumes.get(id)).try_for_each(volume::check_settled)
}

/// The moves of a server's volumes follow what a host says of it.
pub fn handle_copy_reports(
    state: &mut State,
    now: Timestamp,
    host: &str,
    observed: &host_state::ObservedServer,
) {
    let volumes = state.compute.servers.get(&observed.id).into_iter().flat_map(Server::volumes);
    for id in volumes.map(str::to_owned).collect::<Vec<_>>() {
        volume::moves::handle_copy_report(state, now, &id, host, observed);
    }
}

/// The moves of all volumes follow what has become of their servers.
pub fn follow_moves(state: &mut State, now: Timestamp) {
    volume::moves::follow_servers(state, now);
}

/// What opens a disk that is an encrypted volume.
pub fn passphrase(state: &State, d: &Disk) -> Option<Credential> {
    volume::passphrase(state, d.volume()?)
}

/// Checks that the caller may write an image to a volume.
pub fn check_reimage(ctx: &Ctx<'_>, state: &State, volume: &str, image: &str) -> Result<Reimage, Fault> {
    if is_shared(state, volume) {
        return Err(Fault::bad_request(format!("Volume {volume} is multiattach: other servers may use it.")));
    }
    volume::check_reimage(ctx, state, volume, image)
}

/// Begins that with a server's root volume. Its guest is off.
pub fn begin_reimage(state: &mut State, now: Timestamp, s: &Server, reimage: Reimage) -> Result<(), Fault> {
    volume::begin_reimage(state, now, s.volumes().next().unwrap_or_default(), reimage)
}

/// How a server may use a disk that is a volume.
pub fn access(state: &State, d: &Disk) -> volume::Access {
    attachment(d).and_then(|a| volume::access(state, a)).unwrap_or_default()
}

/// A host's connection details for a disk that is attached by iSCSI.
pub fn iscsi_source(state: &State, d: &Disk, host: &str) -> Option<DiskSource> {
    volume::exports::source(&state.volume, d.volume()?, attachment(d)?, host)
}

/// True for a disk that the guest reaches through an iSCSI gateway.
pub fn is_exported(state: &State, d: &Disk) -> bool {
    d.volume().zip(attachment(d)).is_some_and(|(v, a)| volume::exports::grant(&state.volume, v, a).is_some())
}

/// These hosts may log in to such a disk, and no others.
pub fn admit_hosts(state: &mut State, d: &Disk, hosts: &BTreeSet<String>) {
    if let Some((volume, attachment)) = d.volume().zip(attachment(d)) {
        volume::exports::set_hosts(&mut state.volume, volume, attachment, hosts);
    }
}

/// A disk has another name in its server.
pub fn renamed(state: &mut State, d: &Disk) {
    if let Some(a) = attachment(d) {
        volume::set_device(state, a, &format!("/dev/{}", d.target));
    }
}

/// The properties of the image that a volume began as.
pub fn volume_image(state: &State, volume: &str) -> BTreeMap<String, String> {
    state.volume.volumes.get(volume).map(|v| v.image_metadata.clone()).unwrap_or_default()
}

/// The properties of an image that the caller may use, and the size of the disk in it.
pub fn boot_image(ctx: &Ctx<'_>, state: &State, id: &str) -> Result<(BTreeMap<String, String>, u64), Fault> {
    image::disk(ctx, state, id).map(|disk| (disk.metadata, disk.bytes))
}
