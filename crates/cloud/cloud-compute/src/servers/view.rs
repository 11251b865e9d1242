//! A server as clients see it.

use crate::common::{bookmark, host_id, links};
use crate::hosts::scheduler;
use crate::other_services;
use crate::policy as rule;
use cloud_api::compute::fields::DiskConfig;
use cloud_api::compute::servers::{self as api, HostStatus, ServerStatus};
use cloud_state::compute::{Disk, Server, Source, TaskState, VmState};
use cloud_state::{Ctx, State, Timestamp};

/// The response that a server is part of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum View {
    Show,
    List,
    Update,
    Rebuild,
}

/// Nova's `status`.
pub fn status(s: &Server) -> ServerStatus {
    use {TaskState as Task, VmState as Vm};

    match (s.vm_state, s.task_state()) {
        (
            Vm::Active | Vm::Stopped | Vm::Error,
            Some(Task::Rebuilding | Task::RebuildBlockDeviceMapping | Task::RebuildSpawning),
        ) => ServerStatus::Rebuild,
        (
            Vm::Active | Vm::Stopped,
            Some(Task::ResizePrep | Task::ResizeMigrating | Task::ResizeMigrated | Task::ResizeFinish),
        ) => ServerStatus::Resize,
        (Vm::Active | Vm::Paused, Some(Task::Migrating)) => ServerStatus::Migrating,
        (Vm::Active, Some(Task::Rebooting)) => ServerStatus::Reboot,
        (Vm::Active, Some(Task::RebootingHard)) => ServerStatus::HardReboot,
        (Vm::Active, _) => ServerStatus::Active,
        (Vm::Building, _) => ServerStatus::Build,
        (Vm::Stopped, _) => ServerStatus::Shutoff,
        (Vm::Resized, Some(Task::ResizeReverting)) => ServerStatus::RevertResize,
        (Vm::Resized, _) => ServerStatus::VerifyResize,
        (Vm::Paused, _) => ServerStatus::Paused,
        (Vm::Suspended, _) => ServerStatus::Suspended,
        (Vm::Rescued, _) => ServerStatus::Rescue,
        (Vm::Error, _) => ServerStatus::Error,
        (Vm::Deleted, _) => ServerStatus::Deleted,
        (Vm::Shelved, _) => ServerStatus::Shelved,
        (Vm::ShelvedOffloaded, _) => ServerStatus::ShelvedOffloaded,
    }
}

pub fn disk_config(s: &Server) -> DiskConfig {
    if s.auto_disk { DiskConfig::Auto } else { DiskConfig::Manual }
}

fn admin_details(ctx: &Ctx<'_>, state: &State, s: &Server, view: View) -> api::AdminDetails {
    let is_unplaced = s.host.is_none() && s.vm_state == VmState::Building;
    api::AdminDetails {
        host: s.host.clone(),
        instance_name: if is_unplaced { String::new() } else { s.domain() },
        hypervisor_hostname: s.host.clone(),
        reservation_id: s.reservation.clone(),
        launch_index: s.launch_index.into(),
        hostname: s.hostname.clone(),
        kernel_id: String::new(),
        ramdisk_id: String::new(),
        root_device_name: s
            .disks
            .first()
            .filter(|_| s.host.is_some() || s.vm_state == VmState::ShelvedOffloaded)
            .map(|d| format!("/dev/{}", d.target)),
        user_data: (view != View::Rebuild || !ctx.is_from(57)).then(|| s.user_data.clone()),
        host_status: match s.host.as_ref().and_then(|host| state.compute.hosts.get(host)) {
            None => HostStatus::NoHost,
            Some(host) if !host.enabled => HostStatus::Maintenance,
            Some(host) if host.is_up() => HostStatus::Up,
            Some(_) => HostStatus::Down,
        },
    }
}

fn attached_volume(disk: &Disk) -> Option<api::AttachedVolume> {
    let Source::Volume { volume, dies, .. } = &disk.source else { return None };
    Some(api::AttachedVolume { id: volume.clone(), delete_on_termination: *dies })
}

fn details(ctx: &Ctx<'_>, state: &State, s: &Server, view: View) -> api::ServerDetails {
    let groups: Vec<_> =
        other_services::groups(state, s).into_iter().map(|name| api::SecurityGroup { name }).collect();
    api::ServerDetails {
        zone: match &s.host {
            Some(host) => scheduler::zone(&state.compute, host),
            None => s.zone.clone().unwrap_or_default(),
        },
        config_drive: if s.config_drive { "True" } else { "" }.to_owned(),
        key_name: s.key.as_ref().map(|key| key.name.clone()),
        launched_at: s.launched.map(Timestamp::micros),
        terminated_at: s.ended.map(Timestamp::micros),
        task_state: s.task_state().map(|task| task.word().to_owned()),
        vm_state: s.vm_state.word().to_owned(),
        power_state: s.power_state().into(),
        volumes: s.disks.iter().filter_map(attached_volume).collect(),
        security_groups: (!groups.is_empty()).then_some(groups),
        admin: rule::EXTENDED_SERVER_ATTRIBUTES.allows(ctx).then(|| admin_details(ctx, state, s, view)),
        hostname: s.hostname.clone(),
        server_groups: (view != View::List).then(|| s.group.iter().cloned().collect()),
        pinned_availability_zone: s.zone.clone(),
    }
}

/// A server in full.
pub fn server(ctx: &Ctx<'_>, state: &State, s: &Server, view: View) -> api::Server {
    use ServerStatus::{Active, Build, Deleted, Error, Migrating, Rebuild, Resize, VerifyResize};
    let is_long = matches!(view, View::Show | View::List) || ctx.is_from(75);
    let reference = |collection, id: &String| api::Reference {
        id: id.clone(),
        links: vec![bookmark(ctx, collection, id)],
    };

    let status = status(s);
    api::Server {
        id: s.id.as_str().into(),
        name: s.name.clone(),
        status,
        project: s.project.clone(),
        user: s.user.clone(),
        metadata: s.metadata.clone(),
        host_id: host_id(&s.project, s.host.as_deref()),
        image: s.image.as_ref().map(|id| reference("images", id)),
        flavor_link: reference("flavors", &s.size.flavor),
        flavor: api::ServerFlavor {
            vcpus: s.size.vcpus.into(),
            ram_mib: s.size.ram_mib,
            disk_gib: s.size.disk_gib,
            ephemeral_gib: s.size.ephemeral_gib,
            swap_mib: s.size.swap_mib,
            original_name: s.size.name.clone(),
            extra_specs: s.size.specs.clone(),
        },
        created: s.created.seconds(),
        updated: s.updated.seconds(),
        addresses: other_services::addresses(state, s, is_long),
        access_v4: s.access_v4.clone(),
        access_v6: s.access_v6.clone(),
        links: links(ctx, "servers", &s.id),
        disk_config: disk_config(s),
        progress: matches!(status, Active | Build | Migrating | Rebuild | Resize | VerifyResize).then_some(0),
        fault: s.fault.as_ref().filter(|_| matches!(status, Error | Deleted)).map(|fault| api::ServerFault {
            code: fault.code.into(),
            created: fault.at.seconds(),
            message: fault.message.clone(),
            details: (fault.code != 500 || ctx.caller().is_admin()).then(String::new),
        }),
        details: is_long.then(|| details(ctx, state, s, view)),
        locked: s.locked,
        description: s.description.clone(),
        tags: s.tags.clone(),
        trusted_image_certificates: None,
        locked_reason: s.locked_reason.clone(),
    }
}

/// Its id, name and links.
pub fn summary(ctx: &Ctx<'_>, s: &Server) -> api::ServerSummary {
    api::ServerSummary { id: s.id.clone(), name: s.name.clone(), links: links(ctx, "servers", &s.id) }
}
