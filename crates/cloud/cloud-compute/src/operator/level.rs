//! The cloud's format level: its status, and finalizing an upgrade. The paths are loligo's own. They lie
//! beside those of the agents, whose levels they go by.

use cloud_state::members::Incarnation;
use cloud_state::table::Row;
use cloud_state::{Ctx, Reply, State};
use http_core::{Answer, Fault};
use levels::{CloudLevel, Status};
use serde_json::json;

fn status(ctx: &Ctx<'_>, state: &State) -> Status {
    let announced = &ctx.local.announced;
    let view = &ctx.local.members;
    let members = view.in_log.iter().map(|name| (format!("cloud.{name}"), view.level(name)));

    // A host whose agent has never come runs nothing.
    let hosts = state.compute.hosts.iter().filter(|h| h.facts.is_some());
    let agents = hosts.map(|h| (format!("agent.{}", h.name), announced.agent(&h.name)));
    Status::new(state.level(), members.chain(agents))
}

/// `GET /format-level`. It is routed as a change, because only the leader hears all agents.
pub fn show(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    Ok(Answer::json(200, &json!({"format_level": status(ctx, state)})))
}

/// `POST /format-level/finalize`.
pub fn finalize(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let level = status(ctx, state).finalize().map_err(|lagging| Fault::conflict(lagging.to_string()))?;
    if state.level() < CloudLevel::V3 && level >= CloudLevel::V3 {
        cloud_identity::register(&mut state.identity, &ctx.random(), &cloud_balancer::SERVICE);
    }
    if state.level() < CloudLevel::V4 && level >= CloudLevel::V4 {
        cloud_identity::register(&mut state.identity, &ctx.random(), &cloud_secret::SERVICE);
    }

    state.raise_level(level);
    if level >= Incarnation::SINCE && state.members.incarnation().is_none() {
        state.members.incarnation.put(Incarnation::first(ctx.random()));
    }

    show(ctx, state)
}
