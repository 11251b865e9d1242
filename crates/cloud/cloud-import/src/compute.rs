//! Nova's records. A server comes shelved: with its disks and ports, and without a host.

use crate::record::{Import, Record, check_new, need, refuse};
use cloud_state::compute::hardware::{Bus, Drive, Properties};
use cloud_state::compute::{
    Aggregate, DesiredState, Disk, Flavor, FlavorsBy, Group, KeyPair, Nic, Number, Plug, Quota, Server, Size,
    Source, Tables, VmState,
};
use cloud_state::network::{Port, PortsBy};
use cloud_state::volume::AttachmentsBy;
use cloud_state::{Owned, State};
use host_state::{Key, Power};
use http_core::Fault;
use std::collections::BTreeSet;

/// Without `project_id` they are the defaults.
pub fn quota(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    // The last five are Neutron's to count. Nova only repeats them.
    const LIMITS: &str = "instances cores ram key_pairs metadata_items server_groups server_group_members \
        injected_files injected_file_content_bytes injected_file_path_bytes \
        fixed_ips floating_ips networks security_groups security_group_rules";

    let of = r.nonempty("project_id").unwrap_or_else(|| "default".to_owned());
    let limits = r.limits(|name| LIMITS.split_whitespace().any(|known| known == name));
    import.state.compute.quotas.put(Quota { of, limits });
    Ok(())
}

fn size(r: Record<'_>, name: &str, ephemeral: &str) -> Result<Size, Fault> {
    let number = |key| r.or_zero::<u32>(key).map(u64::from);
    Ok(Size {
        flavor: r.text("id"),
        name: r.text(name),
        vcpus: r.parse::<core::num::NonZeroU16>("vcpus")?.get().into(),
        ram_mib: number("ram")?,
        disk_gib: number("disk")?,
        ephemeral_gib: number(ephemeral)?,
        swap_mib: number("swap")?,
        specs: r.pairs("extra_specs"),
        pci: Default::default(),
    })
}

/// A server has a copy of its flavor. So one of this cloud with the same id or name can give way.
pub fn flavor(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let Size { flavor: id, name, vcpus, ram_mib, disk_gib, ephemeral_gib, swap_mib, specs, .. } =
        size(r, "name", "OS-FLV-EXT-DATA:ephemeral")?;
    let rxtx_factor: f64 = r.optional("rxtx_factor")?.unwrap_or(1.0);
    // JSON has no such numbers, so the stored flavor could never be read again.
    if !rxtx_factor.is_finite() {
        return Err(Fault::bad_request(format!("Its rxtx_factor {rxtx_factor} is not a finite number.")));
    }

    let flavors = &import.state.compute.flavors;
    let own =
        flavors.get(&id).into_iter().chain(flavors.by(FlavorsBy::Name(&name)).filter(|own| own.id != id));
    for (id, name) in own.map(|own| (own.id.clone(), own.name.clone())).collect::<Vec<_>>() {
        import.state.compute.flavors.remove(&id);
        import.note(format!("It replaces this cloud's flavor {name}."));
    }

    let mut is_public = r.flag("os-flavor-access:is_public", true);
    let mut projects = r.texts("projects");
    if r.flag("OS-FLV-DISABLED:disabled", false) {
        is_public = false;
        projects.clear();
        import.note("It is disabled at the source, so it comes private, and no project has access to it.");
    }

    import.state.compute.flavors.put(Flavor {
        id,
        name,
        description: r.nullable("description"),
        vcpus,
        ram_mib,
        disk_gib,
        ephemeral_gib,
        swap_mib,
        rxtx_factor,
        is_public,
        specs,
        projects,
        created: r.created()?,
    });
    Ok(())
}

pub fn key_pair(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let user = need(&import.state.identity.users, "user", r.str("user_id"))?.id.clone();
    let all = &mut import.state.compute;
    let name = r.text("name");
    check_new(&all.keys, &KeyPair::key_of(&user, &name))?;

    let kind = r.text("type");
    let public = r.text("public_key");
    let fingerprint = r.text("fingerprint");
    let number = all.number("keypair");
    let created = r.created()?;
    all.keys.put(KeyPair { user, name, kind, public, fingerprint, number, created });
    Ok(())
}

/// The source's number, unless this cloud may have given it already.
fn number(all: &mut Tables, of: &str, preferred: Option<u32>) -> u32 {
    let last = all.numbers.get(of).map_or(0, |number| number.last);
    match preferred.filter(|preferred| (last + 1..=u32::MAX / 2).contains(preferred)) {
        Some(last) => {
            all.numbers.put(Number { of: of.to_owned(), last });
            last
        }
        None => all.number(of),
    }
}

/// A host of this cloud is in it if it has the name of one of the source's.
pub fn aggregate(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.compute;
    let name = r.text("name");
    if all.aggregates.iter().any(|own| own.name == name) {
        return refuse("This cloud has one with its name. Rename one of them.");
    }

    let (hosts, absent): (Vec<_>, Vec<_>) =
        r.texts("hosts").into_iter().partition(|host| all.hosts.get(host).is_some());
    let row = Aggregate {
        number: number(all, "aggregate", r.optional("number")?),
        uuid: r.uuid("id")?,
        name,
        hosts,
        metadata: r.pairs("metadata"),
        created: r.created()?,
        updated: r.time("updated_at")?,
    };
    all.aggregates.put(row);

    if !absent.is_empty() {
        import.note(format!(
            "This cloud lacks its hosts {}. Add hosts to it before the handover.",
            absent.join(", ")
        ));
    }

    Ok(())
}

pub fn server_group(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    const POLICIES: [&str; 4] = ["affinity", "anti-affinity", "soft-affinity", "soft-anti-affinity"];
    let row = Group {
        id: r.uuid("id")?,
        name: r.text("name"),
        policy: r.choice("policy", |name| POLICIES.contains(&name).then(|| name.to_owned()))?,
        most: r.at("rules").optional("max_server_per_host")?,
        project: r.text("project_id"),
        user: r.text("user_id"),
        created: r.created()?,
    };

    check_new(&import.state.compute.groups, &row.id)?;
    import.state.compute.groups.put(row);
    Ok(())
}

fn target(device: &str) -> String {
    device.rsplit('/').next().unwrap_or_default().to_owned()
}

/// The root disk, the other local disks, the volumes, and the config drive. `rbd` names the server's images
/// in the pool of disks.
fn disks(state: &State, r: Record<'_>, id: &str, size: &Size) -> Result<Vec<Disk>, Fault> {
    let disk = |id: &str, target, source| Disk {
        id: id.to_owned(),
        target,
        source,
        tag: None,
        plug: Plug::There,
        grown: None,
    };

    let root = target(r.nonempty("OS-EXT-SRV-ATTR:root_device_name").as_deref().unwrap_or("vda"));
    let mut volumes = r.each("os-extended-volumes:volumes_attached", |v| {
        let volume = need(&state.volume.volumes, "volume", v.str("id"))?.id.clone();
        let attachment = state.volume.attachments.by(AttachmentsBy::Server(id)).find(|a| a.volume == volume);
        let Some(a) = attachment else {
            return refuse(format!("Cinder does not know that it has volume {volume}."));
        };
        let dies = v.flag("delete_on_termination", false);
        let source = Source::Volume { volume: volume.clone(), attachment: a.id.clone(), dies };
        Ok(disk(&volume, target(a.device.as_deref().unwrap_or_default()), source))
    })?;

    volumes.sort_by_key(|d| (d.target != root, d.target.len(), d.target.clone()));
    let mut images = r.texts("rbd");
    images.sort();

    let named = |ends: &[&str]| {
        let has_end = |name: &&String| {
            let end = name.strip_prefix(id).and_then(|rest| rest.strip_prefix("_disk"));
            end.is_some_and(|end| ends.contains(&end.trim_end_matches(|c: char| c.is_ascii_digit())))
        };
        let own = |name: &String| disk(name, String::new(), Source::Own(name.clone()));
        images.iter().filter(has_end).map(own).collect::<Vec<_>>()
    };

    let mut all = match volumes.first() {
        Some(first) if first.target == root => vec![volumes.remove(0)],
        _ => named(&[""]).into_iter().map(|own| Disk { target: root.clone(), ..own }).collect(),
    };
    let ephemeral = named(&[".local", ".eph"]);
    let swap = named(&[".swap"]);

    if all.is_empty() || size.ephemeral_gib > 0 && ephemeral.is_empty() && volumes.is_empty() {
        return refuse(
            "The pool of disks lacks its disks. Take a snapshot of it, and make a new server of that.",
        );
    }

    all.extend(ephemeral.into_iter().chain(swap).chain(volumes).chain(named(&[".config"])));
    Ok(all)
}

/// The cards in the order that the guest has them, which is that of `addresses`.
fn nics(state: &mut State, r: Record<'_>, s: &Server) -> Result<Vec<Nic>, Fault> {
    let networks = r.at("addresses").take().as_object().into_iter().flatten();
    let addresses = networks.flat_map(|(_, addresses)| addresses.as_array().into_iter().flatten());
    let macs = addresses.filter_map(|address| address["OS-EXT-IPS-MAC:mac_addr"].as_str());
    let macs: Vec<&str> = macs.filter(|mac| !mac.is_empty()).collect();

    let ports =
        state.network.ports.by(PortsBy::Device(&s.id)).filter(|port| port.owner.starts_with("compute:"));
    let mut ports: Vec<Port> = ports.map(Owned::for_cloud).collect();
    if let Some(mac) = macs.iter().find(|mac| ports.iter().all(|port| !port.mac.eq_ignore_ascii_case(mac))) {
        return refuse(format!("Its port with the address {mac:.17} has not come."));
    }

    let position =
        |port: &Port| macs.iter().position(|mac| port.mac.eq_ignore_ascii_case(mac)).unwrap_or(usize::MAX);
    ports.sort_by_key(|port| (position(port), port.meta.created));

    let nic = |port: Port| {
        let nic = Nic { port: port.id.clone(), tag: None, plug: Plug::There };
        // No API tells which ports Nova has made. Those have no name, and are no older than their server.
        let of_server =
            port.name.is_empty() && port.trunk.is_none() && port.meta.created >= s.created.utime().sec;
        state.network.ports.put(Port { of_server, ..port });
        nic
    };
    Ok(ports.into_iter().map(nic).collect())
}

/// The properties that have decided a server's hardware. Nova tells them from microversion 2.98 on.
fn image_properties(import: &mut Import<'_>, r: Record<'_>, root: &Disk) -> Properties {
    let state = &*import.state;
    let image = r.at("image");
    if image.at("properties").present().is_some() {
        return image.pairs("properties");
    }

    if let Some(volume) = root.volume().and_then(|id| state.volume.volumes.get(id)) {
        return volume.image_metadata.clone();
    }
    let Some(image) = state.image.images.get(image.str("id")) else {
        import.note("Its image is gone, so it gets the default hardware: BIOS, and virtio disks and cards.");
        return Properties::new();
    };

    image
        .properties
        .iter()
        .filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())))
        .collect()
}

/// `pc` or `q35`, if a machine type names a version of one.
fn machine_family(machine: &str) -> Option<&'static str> {
    let machine = machine.trim().to_lowercase();
    let families = [("pc-i440fx-", "pc"), ("pc-q35-", "q35")];
    families.into_iter().find(|(prefix, _)| machine.starts_with(prefix)).map(|(_, family)| family)
}

/// False for a version of a distribution's own, such as `pc-q35-rhel9.0.0` or `pc-i440fx-jammy`.
fn is_upstream_machine(machine: &str) -> bool {
    let version = machine.trim().rsplit('-').next().unwrap_or_default();
    version.bytes().all(|b| b.is_ascii_digit() || b == b'.')
}

/// An image or a volume keeps its machine type, although the hosts here may lack it.
pub fn note_machine_type(import: &mut Import<'_>, machine: &str) {
    if let Some(family) = machine_family(machine) {
        import.note(format!(
            "New servers of it need a QEMU that has hw_machine_type={machine:.50}. Check the hosts, or set {family}."
        ));
    }
}

/// A server with a machine type that QEMU lacks would fail only after its guest at the source has stopped.
fn fit_machine_type(import: &mut Import<'_>, properties: &mut Properties) {
    let Some(machine) = properties.get_mut("hw_machine_type") else { return };
    let Some(family) = machine_family(machine) else { return };

    if is_upstream_machine(machine) {
        import.note(format!("Its host needs a QEMU that has hw_machine_type={machine:.50}."));
    } else {
        import.note(format!(
            "It gets {family} for hw_machine_type={machine:.50}, which is one distribution's own."
        ));
        family.clone_into(machine);
    }
}

/// Refuses a port or a volume of a server that is here without it. No action could ever detach it.
pub fn check_server_is_absent(state: &State, server: &str) -> Result<(), Fault> {
    match state.compute.servers.get(server) {
        Some(s) => refuse(format!(
            "Its server {} ({server}) has come without it. Detach it at the source, and attach it here later.",
            s.name
        )),
        None => Ok(()),
    }
}

/// Refuses a server that has come before, if it has other volumes now. It may be another guest with that id.
pub fn check_same_volumes(state: &State, r: Record<'_>) -> Result<(), Fault> {
    let Some(server) = state.compute.servers.get(r.str("id")) else { return Ok(()) };
    let attached: BTreeSet<&str> = server.volumes().collect();
    let at_source: BTreeSet<&str> =
        r.list("os-extended-volumes:volumes_attached").map(|v| v.str("id")).collect();
    if attached == at_source {
        return Ok(());
    }

    refuse(format!(
        "The server {} has come with its id, and has other volumes. If this is a copy, give it an id of its own.",
        server.name
    ))
}

fn check_status(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    if let Some(task) = r.nonempty("OS-EXT-STS:task_state") {
        return refuse(format!("It is {task:.40}. Let that end, or reset its state."));
    }

    match r.str("status") {
        "ACTIVE" | "SHUTOFF" => {}
        status @ ("PAUSED" | "SUSPENDED" | "ERROR" | "SHELVED") => {
            import.note(format!("It is {status}, and comes stopped, without its memory."));
        }
        "SHELVED_OFFLOADED" if r.at("image").nonempty("id").is_none() => import.note("It comes stopped."),
        "SHELVED_OFFLOADED" => return refuse("It is shelved, and has no disk. Unshelve it."),
        "VERIFY_RESIZE" => return refuse("Its resize is not confirmed. Confirm it, or revert it."),
        "RESCUE" => return refuse("It runs on a rescue disk. Unrescue it."),
        other => return refuse(format!("It is {other:.30}. Let that end, or delete it.")),
    }

    Ok(())
}

/// `drives` may give the bus of each volume.
pub fn server(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    check_status(import, r)?;
    let id = r.uuid("id")?;
    let size = size(r.at("flavor"), "original_name", "ephemeral")?;
    check_new(&import.state.compute.servers, &id)?;

    let disks = disks(import.state, r, &id, &size)?;
    let mut image = image_properties(import, r, &disks[0]);
    fit_machine_type(import, &mut image);

    let state = &mut *import.state;
    let created = r.time("created")?.unwrap_or_default();
    let key = r
        .nonempty("key_name")
        .and_then(|name| state.compute.keys.get(&KeyPair::key_of(r.str("user_id"), &name)));
    let key =
        key.map(|key| Key { name: key.name.clone(), kind: key.kind.clone(), public: key.public.clone() });
    let lacks_key = key.is_none() && r.nonempty("key_name").is_some();

    let domain = r.str("OS-EXT-SRV-ATTR:instance_name").strip_prefix("instance-");
    let mut s = Server {
        number: number(
            &mut state.compute,
            "server",
            domain.and_then(|hex| u32::from_str_radix(hex, 16).ok()),
        ),
        name: r.text("name"),
        description: r.nullable("description"),
        hostname: r.text("OS-EXT-SRV-ATTR:hostname"),
        project: r.text("tenant_id"),
        user: r.text("user_id"),
        created,
        updated: created,
        launched: Some(r.time("OS-SRV-USG:launched_at")?.unwrap_or(created)),
        ended: None,
        size,
        old_size: None,
        image: r.at("image").nonempty("id").filter(|_| disks[0].volume().is_none()),
        key,
        user_data: r.nonempty("OS-EXT-SRV-ATTR:user_data"),
        metadata: r.pairs("metadata"),
        tags: r.texts("tags"),
        access_v4: r.text("accessIPv4"),
        access_v6: r.text("accessIPv6"),
        admin_pass: None,
        config_drive: disks.iter().any(|disk| disk.id.ends_with("_disk.config")),
        auto_disk: r.str("OS-DCF:diskConfig") == "AUTO",
        zone: r.nonempty("OS-EXT-AZ:availability_zone").filter(|zone| zone != "nova"),
        group: r.nonempty("server_group").filter(|group| state.compute.groups.get(group).is_some()),
        reservation: r.text("OS-EXT-SRV-ATTR:reservation_id"),
        launch_index: r.or_zero("OS-EXT-SRV-ATTR:launch_index")?,
        host: None,
        next_host: None,
        vm_state: VmState::ShelvedOffloaded,
        power: Power::Gone,
        started: 0,
        desired: DesiredState { number: 0, power: Power::Gone, start: 0, hard: false, is_suspended: false },
        task: None,
        fault: None,
        locked: r.flag("locked", false),
        // No API tells whose lock it is.
        locked_by_admin: r.flag("locked", false),
        locked_reason: r.nullable("locked_reason"),
        disks,
        rescue: None,
        nics: Vec::new(),
        hardware: Default::default(),
        id,
    };
    s.nics = nics(state, r, &s)?;

    let lacks_group = s.group.is_none() && r.nonempty("server_group").is_some();
    for (volume, bus) in r.pairs("drives") {
        s.hardware.drives.insert(volume, Drive { bus: Bus::parse(&bus), ..Drive::default() });
    }

    let has_tpm = cloud_compute::adopt::insert(state, s, &image)
        .or_else(|fault| refuse(format!("{} Change that at the source.", fault.message)))?;
    let notes = [
        (has_tpm, "It gets a new TPM. Suspend BitLocker, and unseal other secrets, before the handover."),
        (lacks_group, "Its server group has not come, so it is placed without that policy."),
        (lacks_key, "Its key pair is gone, so its metadata have none. The guest keeps the key that it has."),
        (
            r.flag("config_drive", false) && !r.texts("rbd").iter().any(|name| name.ends_with(".config")),
            "Its config drive is a file on its host. It gets its metadata over the network here.",
        ),
    ];
    notes.into_iter().filter(|(holds, _)| *holds).for_each(|(_, note)| import.note(note));
    Ok(())
}
