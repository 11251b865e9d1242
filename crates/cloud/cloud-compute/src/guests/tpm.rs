//! The state of guests' TPMs. It lies in a file on a server's host, and this copy leads it to the next one.

use crate::hosts::agents::host;
use crate::operator::saved::replaces_guest_state;
use cloud_api::NoContent;
use cloud_api::compute::operator::ReportTpm;
use cloud_route::Deferred;
use cloud_state::compute::{Server, TpmState};
use cloud_state::{Ctx, Halt, State};
use host_state::source::Credential;
use levels::CloudLevel;

/// For the server's host.
pub fn of(state: &State, s: &Server) -> Option<Credential> {
    state.compute.tpms.get(&s.id).map(|tpm| tpm.state.clone())
}

/// `POST /agents/{host}/tpm`. The report of a host that has lost the server is dropped, and so is one about
/// a state that a restore has replaced.
pub fn post(ctx: &Ctx<'_>, state: &mut State, report: Deferred<ReportTpm>) -> Result<NoContent, Halt> {
    let host = host(ctx, state)?.name;
    let report = report.0?;
    state.check_level(CloudLevel::V3, "TPMs")?;

    let all = &mut state.compute;
    let new = TpmState { server: report.server, state: Credential(report.state) };
    let server = all.servers.get(&new.server).filter(|s| s.ended.is_none() && s.host.as_ref() == Some(&host));
    let is_current = server.is_some_and(|s| !replaces_guest_state(s));
    if is_current && !all.is_fencing(&host) && all.tpms.get(&new.server) != Some(&new) {
        all.tpms.put(new);
        all.touch(&host);
    }

    Ok(NoContent::EMPTY)
}
