//! What servers and hosts really use. The hosts keep the history, and report the present to the leader.

use crate::common::{self, find};
use cloud_api::Success;
use cloud_api::compute::operator::{HostStatus, HostStatuses, Usage, UsagePoint, UsageQuery};
use cloud_route::Query;
use cloud_state::compute::{Host, MigrationsBy, Server};
use cloud_state::{Ctx, Halt, State, Timestamp};
use host_state::QuestionKind;
use host_state::usage::Point;
use http_core::Fault;
use levels::CloudLevel;
use serde_json::Value;

/// Of the hosts that a server has left, a request asks only the latest.
const FORMER_HOSTS_MAX: usize = 8;

fn seconds(query: &UsageQuery) -> u32 {
    query.seconds.map_or(3600, |seconds| seconds as u32)
}

fn parse(reply: Value) -> Result<Vec<Point>, Fault> {
    serde_json::from_value(reply)
        .map_err(|e| Fault::conflict(format!("The host's samples cannot be read: {e}")))
}

fn view(points: Vec<Point>) -> Success<Usage> {
    let point = |[time, cpu_percent, memory, read, written, received, sent]: Point| UsagePoint {
        time,
        cpu_percent,
        memory,
        read,
        written,
        received,
        sent,
    };
    Success::new(Usage { usage: points.into_iter().map(point).collect() })
}

/// The other hosts that are up, and have had the server in the last seconds.
fn former_hosts<'s>(ctx: &Ctx<'_>, state: &'s State, server: &Server, seconds: u32) -> Vec<&'s str> {
    let now = Timestamp::from(ctx.now);
    let mut moves = Vec::from_iter(state.compute.migrations.by(MigrationsBy::Server(&server.id)));
    moves.retain(|migration| now.since(migration.updated).as_secs() <= seconds.into());
    moves.sort_by_key(|migration| core::cmp::Reverse(migration.number));

    // A resize that was reverted has run on its target.
    let mut hosts = Vec::new();
    for name in moves.into_iter().flat_map(|migration| [&migration.source, &migration.target]).flatten() {
        let is_up = state.compute.hosts.get(name).is_some_and(Host::is_up);
        if is_up && server.host.as_ref() != Some(name) && !hosts.contains(&name.as_str()) {
            hosts.push(name.as_str());
        }
    }

    hosts.truncate(FORMER_HOSTS_MAX);
    hosts
}

/// `GET /servers/{server_id}/usage`. A former host that does not answer leaves a gap.
pub fn of_server(
    ctx: &Ctx<'_>,
    state: &State,
    Query(query): Query<UsageQuery>,
) -> Result<Success<Usage>, Halt> {
    let server = find(ctx, state)?;
    state.check_level(CloudLevel::V3, "a server's usage")?;
    let seconds = seconds(&query);

    let mut hosts = Vec::from_iter(server.host.as_deref());
    hosts.extend(former_hosts(ctx, state, server, seconds));
    let replies = common::query_hosts(ctx, &hosts, &server.id, &QuestionKind::Usage(seconds))?;

    let mut points = Vec::new();
    for (host, reply) in hosts.into_iter().zip(replies) {
        match reply.and_then(parse) {
            Ok(some) => points.extend(some),
            Err(fault) if server.host.as_deref() == Some(host) => return Err(fault.into()),
            Err(_) => {}
        }
    }

    points.sort_unstable();
    Ok(view(points))
}

/// `GET /operator/hosts/{host}/usage`.
pub fn of_host(
    ctx: &Ctx<'_>,
    state: &State,
    Query(query): Query<UsageQuery>,
) -> Result<Success<Usage>, Halt> {
    let name = ctx.param("host");
    let host = state.compute.hosts.get(name);
    let host = host.ok_or_else(|| Fault::not_found(format!("Compute host {name} could not be found.")))?;

    // An older agent cannot read the question.
    state.check_level(CloudLevel::V5, "a host's usage")?;
    if !host.is_up() {
        return Err(Fault::conflict(format!("Host {name} is down, and it keeps its graphs itself.")).into());
    }

    let reply = common::query_host(ctx, name, "", QuestionKind::HostUsage(seconds(&query)))?;
    Ok(view(parse(reply)?))
}

/// `GET /operator/hosts`.
pub fn statuses(ctx: &Ctx<'_>, state: &State) -> Result<Success<HostStatuses>, Halt> {
    let mut hosts = Vec::new();
    for (name, status) in ctx.local.loads.statuses.recent(ctx.now) {
        if state.compute.hosts.get(&name).is_some_and(Host::is_up) {
            hosts.push(HostStatus {
                name,
                version: status.version,
                kernel: status.kernel,
                cpu_percent: status.cpu_percent,
                memory_used: status.memory_used,
                updates: status.updates,
                security_updates: status.security_updates,
                needs_reboot: status.needs_reboot,
            });
        }
    }
    Ok(Success::new(HostStatuses { hosts }))
}
