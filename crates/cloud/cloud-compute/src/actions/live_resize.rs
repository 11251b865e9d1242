//! A resize that gives a running guest more processors and memory, without a reboot.
//!
//! It touches neither the disks nor the profile, and ends in `VERIFY_RESIZE` like any other, which clients
//! wait for. Only a flavor with the specs `hw:hotplug_max_*` leads here.

use super::action_steps::{begin, root};
use crate::hardware;
use crate::hosts::scheduler::{self, RequestSpec, select_host};
use crate::migration::migrations;
use cloud_state::compute::{MigrationKind, Server, Size, Step, TaskState, VmState};
use cloud_state::{Ctx, State};
use host_state::Power;
use http_core::Fault;

/// Linux takes memory only in blocks of this size.
const MEMORY_STEP_MIB: u64 = 128;
const ADVICE: &str = "To resize it with a reboot, stop it first.";

/// True if the user expects no reboot: the guest runs, and the flavor has the same room and is no smaller.
pub fn is_expected(server: &Server, new: &Size) -> bool {
    let room = server.hardware.profile.machine.hotplug;
    let is_running = server.vm_state == VmState::Active && server.desired.power == Power::Running;
    let is_no_smaller = new.vcpus >= server.size.vcpus && new.ram_mib >= server.size.ram_mib;
    is_running && is_no_smaller && room.is_on() && room == hardware::hotplug(&new.specs)
}

/// What keeps a running guest from getting a size.
fn obstacle(server: &Server, new: &Size) -> Option<&'static str> {
    let old = &server.size;
    let room = server.hardware.profile.machine.hotplug;
    let has_other_root = root(server).is_some() && new.disk_gib != old.disk_gib;

    if new.vcpus > old.vcpus && room.max_vcpus.is_none() {
        Some("its flavor lacks hw:hotplug_max_vcpus")
    } else if new.ram_mib > old.ram_mib && room.max_memory_mib.is_none() {
        Some("its flavor lacks hw:hotplug_max_memory_mb")
    } else if !(new.ram_mib - old.ram_mib).is_multiple_of(MEMORY_STEP_MIB) {
        Some("its memory must grow by a multiple of 128 MiB")
    } else if has_other_root || new.ephemeral_gib != old.ephemeral_gib || new.swap_mib != old.swap_mib {
        Some("the new flavor has another root, ephemeral or swap disk")
    } else if !hardware::have_same_settings(&old.specs, &new.specs) || new.pci != old.pci {
        Some("the new flavor has other extra specs for hardware")
    } else {
        None
    }
}

/// True if the server's host has room for the difference.
fn has_room(state: &State, server: &Server, new: &Size) -> bool {
    let difference = RequestSpec {
        vcpus: new.vcpus - server.size.vcpus,
        ram_mib: new.ram_mib - server.size.ram_mib,
        host: server.host.clone(),
        pci: Default::default(),
        ..RequestSpec::of(new)
    };

    let host =
        select_host(&state.compute, &difference, 0).ok().and_then(|name| state.compute.hosts.get(&name));
    host.is_some_and(|host| {
        let others =
            if new.pci.is_empty() { 0 } else { state.compute.pinned_mib(&host.name, Some(&server.id)) };
        others + new.ram_mib <= scheduler::memory_mib(host)
    })
}

/// Begins the resize, or refuses it. It never falls back to a reboot.
pub fn resize(ctx: &Ctx<'_>, state: &mut State, mut server: Server, new: Size) -> Result<(), Fault> {
    hardware::check_flavor(&new.specs)?;
    hardware::check_hotplug(&new)?;

    let refusal = |why: &str| format!("The server cannot grow while it runs: {why}. {ADVICE}");
    if let Some(why) = obstacle(&server, &new) {
        return Err(Fault::bad_request(refusal(why)));
    }
    if !has_room(state, &server, &new) {
        return Err(Fault::conflict(refusal("its host cannot take the new flavor now")));
    }

    let by = migrations::initiator(ctx);
    let host = server.host.clone();
    migrations::record(state, &server, MigrationKind::Resize, host, ctx.new_uuid(), by, ctx.now.into());

    server.old_size = Some(std::mem::replace(&mut server.size, new));
    server.hardware.before_resize = None;
    server.hardware.is_resized_live = true;

    let steps = vec![(TaskState::ResizeFinish, Step::Host(Power::Running))];
    begin(ctx, state, server, "resize", steps, Some(VmState::Resized));
    Ok(())
}
