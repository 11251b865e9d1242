//! What a restore's dry run asks the cloud. The schedulers decide as they would for the real requests.

use super::saved::{TPM_STATE, UEFI_VARIABLES};
use crate::hosts::scheduler::{RequestSpec, select_host};
use crate::other_services;
use crate::resources::quotas;
use crate::servers::create;
use cloud_api::Success;
use cloud_api::compute::create::{NetworkRequest, Networks};
use cloud_api::compute::operator::{CheckRestore, PlannedServer, RestoreCheck};
use cloud_state::compute::Server;
use cloud_state::{Ctx, Halt, State};
use cloud_volume::sealed;
use http_core::Fault;

fn check_server(ctx: &Ctx<'_>, state: &State, project: &str, planned: PlannedServer) -> Result<(), Fault> {
    let size = create::size_of(ctx, state, &planned.flavor_id)?;

    if let Some(id) = &planned.group_id {
        if state.compute.groups.get(id).is_none_or(|group| group.project != project) {
            return Err(Fault::bad_request(format!("Instance group {id} could not be found.")));
        }
        quotas::check_group(&state.compute, project, &planned.user_id, id, 1)?;
    }

    let card = |id| NetworkRequest { network: Some(id), port: None, fixed_ip: None, tag: None };
    let networks = Networks::These(planned.network_ids.into_iter().map(card).collect());
    let wires = other_services::wires_for(state, project, &networks);
    let need = RequestSpec { zone: planned.availability_zone, wires, ..RequestSpec::of(&size) };

    let server =
        Server { id: ctx.new_uuid(), group: planned.group_id, ..create::new_record(ctx, project, size) };
    let need = create::completed(state, need, &server);
    select_host(&state.compute, &need, 0).map(drop).map_err(Fault::conflict)
}

fn check_all(ctx: &Ctx<'_>, state: &State, request: CheckRestore) -> Result<(), Fault> {
    let CheckRestore { project_id, server, volume, tpm_state, uefi_variables } = request;
    if let Some(server) = server {
        check_server(ctx, state, &project_id, server)?;
    }
    if let Some(volume) = volume {
        cloud_volume::check_planned(ctx, state, &project_id, &volume)?;
    }

    for (purpose, secret) in [(TPM_STATE, tpm_state), (UEFI_VARIABLES, uefi_variables)] {
        if secret.is_some_and(|secret| sealed::open(ctx, purpose, &secret).is_none()) {
            return Err(Fault::bad_request("Another cloud has sealed it."));
        }
    }
    Ok(())
}

/// `POST /operator/restore-checks`.
pub fn check(ctx: &Ctx<'_>, state: &State, request: CheckRestore) -> Result<Success<RestoreCheck>, Halt> {
    let obstacle = check_all(ctx, state, request).err().map(|fault| fault.message);
    Ok(Success::new(RestoreCheck { obstacle }))
}
