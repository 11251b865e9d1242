//! `/servers/{server_id}/cds`: a further CD drive, and another CD in one.
//!
//! A change takes the old CD out first, so that no host has the drive's image open while it is replaced.

use super::history;
use crate::actions::action_steps::{begin, check};
use crate::common::{check_lock, find};
use crate::hardware::media::{self, Iso};
use crate::input::Body;
use crate::snapshots::restores;
use crate::{hardware, other_services, policy as rule};
use cloud_api::Accepted;
use cloud_api::compute::hardware::Cd;
use cloud_state::compute::hardware::Medium;
use cloud_state::compute::{Disk, DiskJob, Plug, Server, Step, TaskState, VmState};
use cloud_state::{Ctx, Halt, State, ToChange};
use http_core::Fault;
use levels::CloudLevel;

const STATES: &[VmState] = &[VmState::Active, VmState::Paused, VmState::Stopped, VmState::ShelvedOffloaded];

/// The server of the path, if it can begin this action now.
fn idle_server(ctx: &Ctx<'_>, state: &State, action: &str) -> Result<Server, Fault> {
    let server = find(ctx, state)?.to_change(ctx, rule::SERVERS_CHANGE_CD)?;
    state.check_level(CloudLevel::V5, "changing CDs")?;
    check_lock(ctx, &server)?;
    check(&server, action, STATES)?;
    restores::check_not_imported(state, "server", &server.id)?;

    // `check` lets an action replace some tasks, and a reset of the state can hide the other two.
    let why = match &server.task {
        Some(_) => format!("is in task_state {}", server.task_state().map_or("late", TaskState::word)),
        None if server.rescue.is_some() => "has a rescue disk".to_owned(),
        None if server.desired.is_suspended => "has saved memory".to_owned(),
        None => return Ok(server),
    };
    Err(Fault::conflict(format!("Cannot '{action}' instance {} while it {why}", server.id)))
}

fn insertion(name: &str, iso: &Iso) -> [Step; 2] {
    let make = Step::Disks(DiskJob::Make(vec![iso.disk(name)]));
    [make, Step::Medium { disk: name.to_owned(), medium: iso.medium() }]
}

fn begin_change(ctx: &Ctx<'_>, state: &mut State, server: Server, action: &str, steps: Vec<Step>) {
    let steps = steps.into_iter().map(|step| (TaskState::ChangingCd, step)).collect();
    begin(ctx, state, server, action, steps, None);
}

/// `POST /servers/{server_id}/cds`.
pub fn add(ctx: &Ctx<'_>, state: &mut State, Body(cd): Body<Cd>) -> Result<Accepted, Halt> {
    const ACTION: &str = "add_cd_drive";
    let mut server = idle_server(ctx, state, ACTION)?;
    if restores::obstacle(&server).is_some() {
        return Err(
            Fault::conflict("A CD drive cannot be added while the server runs. Stop it first.").into()
        );
    }

    let iso = cd.image_id.map(|id| Iso::find(ctx, state, &id)).transpose()?;
    let name = hardware::add_cd_drive(state, &mut server)?;

    // The host defines the domain anew for a newer desired state.
    server.desired.number += 1;
    match iso {
        Some(iso) => begin_change(ctx, state, server, ACTION, insertion(&name, &iso).into()),
        None => {
            history::note(ctx, state, &server, ACTION);
            state.compute.save(server);
        }
    }
    Ok(Accepted::EMPTY)
}

/// Refuses to take a volume out of its drive, if it could not be detached.
fn check_volume(
    ctx: &Ctx<'_>,
    state: &State,
    server: &Server,
    disk: &Disk,
    volume: &str,
) -> Result<(), Fault> {
    if server.disks.first() == Some(disk) {
        return Err(Fault::conflict(format!("The CD in {} is the server's root volume.", disk.target)));
    }
    if other_services::is_foreign(ctx, state, volume) {
        return Err(Fault::forbidden(format!("The CD in {} is a volume of another project.", disk.target)));
    }
    if matches!(disk.plug, Plug::Leaving(_)) {
        return Err(Fault::conflict(format!("Volume {volume} is being detached.")));
    }
    other_services::check_not_moving(state, volume)
}

/// `PUT /servers/{server_id}/cds/{device}`.
pub fn change(ctx: &Ctx<'_>, state: &mut State, Body(cd): Body<Cd>) -> Result<Accepted, Halt> {
    let action = if cd.image_id.is_some() { "change_cd" } else { "eject_cd" };
    let server = idle_server(ctx, state, action)?;

    let device = ctx.param("device");
    let drive = server.disks.iter().find(|disk| disk.target == device && media::is_cd(&server, disk));
    let drive = drive.ok_or_else(|| Fault::not_found(format!("The server has no CD drive {device:.32}.")))?;
    let iso = cd.image_id.map(|id| Iso::find(ctx, state, &id)).transpose()?;

    let mut name = drive.id.clone();
    let mut steps = vec![Step::Medium { disk: name.clone(), medium: Medium::Empty }];
    if let Some(volume) = drive.volume() {
        check_volume(ctx, state, &server, drive, volume)?;
        name = media::free_name(&server);
        steps.push(Step::ReleaseCd { disk: drive.id.clone(), name: name.clone() });
    }

    match iso {
        Some(iso) => steps.extend(insertion(&name, &iso)),
        None => steps.push(Step::Disks(DiskJob::Remove(vec![name]))),
    }
    begin_change(ctx, state, server, action, steps);
    Ok(Accepted::EMPTY)
}
