//! Servers that come from another cloud, with disks that its guests may still have open.

use super::{create, history};
use crate::actions::tasks::{self, AWAIT_DISKS};
use crate::guests::guest;
use crate::hosts::scheduler::{RequestSpec, select_host};
use crate::{hardware, other_services};
use cloud_state::compute::hardware::Properties;
use cloud_state::compute::{DiskJob, Server, Step, TaskState, VmState};
use cloud_state::{Ctx, Owned, State, Timestamp};
use host_state::Power;
use http_core::Fault;

/// Stores a server with the hardware that these properties and its flavor give. True if that has a TPM.
pub fn insert(state: &mut State, mut s: Server, image: &Properties) -> Result<bool, Fault> {
    hardware::adopt(state, &mut s, image)?;
    guest::begin(state, &s);
    let has_tpm = s.hardware.profile.machine.tpm.is_some();
    state.compute.save(s);
    Ok(has_tpm)
}

fn find(state: &State, id: &str) -> Result<Server, Fault> {
    state.compute.servers.get(id).map(Owned::for_cloud).ok_or_else(|| Fault::not_found("It is gone."))
}

/// Gives an imported server a host, where it runs or stands as soon as its disks are closed.
pub fn start(ctx: &Ctx<'_>, state: &mut State, id: &str, runs: bool) -> Result<(), Fault> {
    let mut s = find(state, id)?;
    let now = Timestamp::from(ctx.now);
    if s.host.is_some() {
        return Err(Fault::conflict("It is still being handed back. Try again when it has stopped."));
    }

    let need = create::completed(state, RequestSpec { zone: s.zone.clone(), ..RequestSpec::of(&s.size) }, &s);
    let turn = ctx.random_u64();
    s.host = Some(select_host(&state.compute, &need, turn).map_err(Fault::conflict)?);
    other_services::bind(state, now, &s);

    let (power, then) = if runs { (Power::Running, VmState::Active) } else { (Power::Off, VmState::Stopped) };
    let steps = [AWAIT_DISKS, Step::Host(power)].map(|step| (TaskState::Spawning, step));
    let action = history::begin(ctx, state, &s, "unshelve");
    tasks::begin(state, s, now, steps.into(), Some(then), action);
    Ok(())
}

/// Shuts an imported server down, and takes it off its host.
pub fn give_back(ctx: &Ctx<'_>, state: &mut State, id: &str) -> Result<(), Fault> {
    let s = find(state, id)?;
    let is_starting = matches!(
        s.step(),
        Some(Step::Host(_) | Step::Disks(DiskJob::AwaitClosed { .. } | DiskJob::Verify { .. }))
    );
    if s.next_host.is_some() || s.rescue.is_some() || s.task.is_some() && !is_starting {
        return Err(Fault::conflict("It is busy, moves or is rescued. Let that end."));
    }

    let stop = [Step::Host(Power::Off), Step::Host(Power::Gone), Step::Leave];
    let steps =
        stop.into_iter().filter(|_| s.host.is_some()).map(|step| (TaskState::ShelvingOffloading, step));
    let steps = steps.collect();
    let action = history::begin(ctx, state, &s, "shelveOffload");
    tasks::begin(state, s, ctx.now.into(), steps, Some(VmState::ShelvedOffloaded), action);
    Ok(())
}

/// True while a server waits for others to close its disks.
pub fn awaits_disks(state: &State, id: &str) -> bool {
    state.compute.servers.get(id).and_then(Server::step) == Some(&AWAIT_DISKS)
}
