//! Guests' UEFI variables. They lie in a file on a server's host, and this copy leads them to the next one.

use crate::hosts::agents::host;
use crate::operator::saved::replaces_guest_state;
use cloud_api::NoContent;
use cloud_api::compute::operator::ReportUefi;
use cloud_route::Deferred;
use cloud_state::compute::{Server, UefiVariables};
use cloud_state::table::Row;
use cloud_state::{Ctx, Halt, State};
use host_state::hardware::Firmware;
use host_state::source::Credential;

/// For the server's host.
pub fn of(state: &State, s: &Server) -> Option<Credential> {
    state.compute.uefi_variables.get(&s.id).map(|row| row.variables.clone())
}

/// `POST /agents/{host}/uefi`. The report of a host that has lost the server is dropped, and so is one about
/// the firmware of a rescue image, or about variables that a restore has replaced.
pub fn post(ctx: &Ctx<'_>, state: &mut State, report: Deferred<ReportUefi>) -> Result<NoContent, Halt> {
    let host = host(ctx, state)?.name;
    let report = report.0?;
    state.check_level(UefiVariables::SINCE, "keeping UEFI variables")?;

    let all = &mut state.compute;
    let new = UefiVariables { server: report.server, variables: Credential(report.variables) };
    let server = all.servers.get(&new.server).filter(|s| s.ended.is_none() && s.host.as_ref() == Some(&host));
    let server = server.filter(|s| !replaces_guest_state(s));
    let has_uefi = server.is_some_and(|s| s.hardware.profile.machine.firmware != Firmware::Bios);
    if has_uefi && !all.is_fencing(&host) && all.uefi_variables.get(&new.server) != Some(&new) {
        all.uefi_variables.put(new);
        all.touch(&host);
    }

    Ok(NoContent::EMPTY)
}
