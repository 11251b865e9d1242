//! How busy the guests are and how much memory is left, as the hosts report it. Nothing of it enters the log.

use crate::hosts::agents::host;
use cloud_api::NoContent;
use cloud_api::compute::operator::ReportLoad;
use cloud_route::Deferred;
use cloud_state::{Ctx, Halt, State};
use host_state::usage::{HostStatus, Point};

/// `POST /agents/{host}/load`. It is no heartbeat.
pub fn post(ctx: &Ctx<'_>, state: &State, report: Deferred<ReportLoad>) -> Result<NoContent, Halt> {
    let host = host(ctx, state)?;
    let load = report.0?;
    if let Some(mib) = load.available_mib {
        ctx.local.loads.available_mib.record(ctx.now, host.name.clone(), mib);
    }

    if let Some(status) = load.status {
        let status = HostStatus {
            version: status.version,
            kernel: status.kernel,
            cpu_percent: status.cpu_percent,
            memory_used: status.memory_used.unsigned_abs(),
            updates: status.updates,
            security_updates: status.security_updates,
            needs_reboot: status.needs_reboot,
        };
        ctx.local.loads.statuses.record(ctx.now, host.name.clone(), status);
    }

    for (id, figures) in load.usage {
        let server = state.compute.servers.get(&id);
        let is_here = server.is_some_and(|server| server.host.as_ref() == Some(&host.name));
        let figures = Vec::from_iter(figures.into_iter().map(i64::unsigned_abs));
        if let Some(point) = Point::try_from(figures).ok().filter(|_| is_here) {
            ctx.local.loads.usage.record(ctx.now, id, point);
        }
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
