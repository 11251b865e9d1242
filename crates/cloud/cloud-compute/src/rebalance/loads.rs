//! How busy the guests are and how much memory is left, as the hosts report it. Nothing of it enters the log.

use crate::hosts::agents::host;
use cloud_api::NoContent;
use cloud_api::compute::operator::ReportLoad;
use cloud_route::Deferred;
use cloud_state::{Ctx, Halt, State};

/// `POST /agents/{host}/load`. It is no heartbeat.
pub fn post(ctx: &Ctx<'_>, state: &State, report: Deferred<ReportLoad>) -> Result<NoContent, Halt> {
    let host = host(ctx, state)?;
    let load = report.0?;
    if let Some(mib) = load.available_mib {
        ctx.local.loads.available_mib.record(ctx.now, host.name.clone(), mib);
    }

    for (id, millicores) in load.guests {
        let server = state.compute.servers.get(&id);
        if let Some(server) = server.filter(|server| server.host.as_ref() == Some(&host.name)) {
            let most = server.size.vcpus.saturating_mul(1000);
            let millicores = u32::try_from(millicores).map_or(most, |reported| reported.min(most));
            ctx.local.loads.millicores.record(ctx.now, id, millicores);
        }
    }

    Ok(NoContent::EMPTY)
}
