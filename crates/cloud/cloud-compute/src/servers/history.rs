//! The history of servers: `os-instance-actions`.

use crate::migration::migrations;
use crate::{common, policy as rule, query};
use cloud_api::Success;
use cloud_api::compute::history as api;
use cloud_state::compute::{Action, Server};
use cloud_state::table::Row;
use cloud_state::{Ctx, Halt, State, Timestamp};
use http_core::Fault;
use std::time::Duration;
use types::Utime;

/// A server's record holds no more than this.
const MAX: usize = 100;
/// The clock of an OSD, which dates snapshots, may be so far behind the cloud's.
const CLOCK_SKEW: Duration = Duration::from_secs(600);

/// Something begins. Gives the row's key for [`end`].
pub fn begin(ctx: &Ctx<'_>, state: &mut State, s: &Server, action: &str) -> String {
    let initiator = migrations::initiator(ctx);
    // An operator's command has no id.
    let request =
        if initiator.is_none() { format!("req-{}", ctx.new_uuid()) } else { ctx.request.id.clone() };
    record(state, s, action, request, initiator, Timestamp::from(ctx.now))
}

/// Something that ends within its request.
pub fn note(ctx: &Ctx<'_>, state: &mut State, s: &Server, action: &str) {
    let key = begin(ctx, state, s, action);
    end(state, &key, Timestamp::from(ctx.now), None);
}

/// As [`begin`], without a request. `initiator` is a user and a project.
pub fn record(
    state: &mut State,
    s: &Server,
    action: &str,
    request: String,
    initiator: Option<(String, String)>,
    now: Timestamp,
) -> String {
    let (user, project) = initiator.unwrap_or_default();
    let row = Action {
        server: s.id.clone(),
        request,
        action: action.to_owned(),
        user,
        project,
        begun: now,
        ended: None,
        failed: None,
        host: s.host.clone(),
    };

    let rows = &mut state.compute.actions;
    let keys: Vec<String> = rows.starting(&format!("{}/", s.id)).map(Row::key).collect();
    for old in keys.iter().take((keys.len() + 1).saturating_sub(MAX)) {
        rows.remove(old);
    }

    let key = row.key();
    rows.put(row);
    key
}

/// It has ended, or failed for this reason.
pub fn end(state: &mut State, key: &str, now: Timestamp, failed: Option<String>) {
    if let Some(row) = state.compute.actions.get(key).cloned() {
        state.compute.actions.put(Action { ended: Some(now), failed, ..row });
    }
}

/// The time before which a snapshot is too old for a server's last revert.
///
/// Release 0.3 could begin a resize with the snapshot of an earlier move that nobody had confirmed. After
/// such a move, no skew is allowed for: a disk that is wrongly not rolled back loses nothing.
pub fn revert_limit(state: &State, server: &str) -> Timestamp {
    let prefix = format!("{server}/");
    let rows: Vec<&Action> = state.compute.actions.starting(&prefix).collect();
    let is_move = |row: &Action| matches!(row.action.as_str(), "resize" | "migrate");
    let is_end = |row: &Action| matches!(row.action.as_str(), "create" | "confirmResize" | "revertResize");
    let mut earlier = rows.into_iter().rev().skip_while(|row| row.action != "revertResize");
    let Some(resize) = earlier.find(|row| is_move(row)) else { return Timestamp::MAX };

    match earlier.find(|row| is_move(row) || is_end(row)) {
        Some(row) if is_end(row) && row.failed.is_none() => {
            let begun = Duration::from_micros(resize.begun.as_micros());
            (Utime::default() + begun.saturating_sub(CLOCK_SKEW)).into()
        }
        _ => resize.begun,
    }
}

fn summary(a: &Action) -> api::ActionSummary {
    api::ActionSummary {
        action: a.action.clone(),
        instance_uuid: a.server.clone(),
        request_id: a.request.clone(),
        user_id: a.user.clone(),
        project_id: a.project.clone(),
        start_time: a.begun.micros(),
        message: a.failed.as_ref().map(|_| "Error".to_owned()),
        updated_at: a.ended.unwrap_or(a.begun).micros(),
    }
}

/// From 2.21 a deleted server still has its history.
fn find<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s Server, Fault> {
    common::find_if(ctx, state, |s| s.ended.is_none() || ctx.is_from(21))
}

/// `GET /servers/{server_id}/os-instance-actions`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Actions>, Halt> {
    let s = find(ctx, state)?;
    let mut rows: Vec<&Action> = state.compute.actions.starting(&format!("{}/", s.id)).collect();
    rows.reverse();

    let mut keys = vec!["limit", "marker", "changes-since"];
    keys.extend(ctx.is_from(66).then_some("changes-before"));
    query::only_keys(ctx, 58, &keys)?;

    let paging = query::paging(ctx, 58)?;
    if ctx.is_from(58)
        && let Some(span) = query::changes(ctx)?
    {
        rows.retain(|a| {
            span.contains(&a.ended.unwrap_or(a.begun)) || paging.marker.as_ref() == Some(&a.request)
        });
    }

    let cut = paging.cut(rows, |a| &a.request).ok_or_else(|| query::unknown_marker(ctx))?;
    let actions = cut.items.iter().map(|a| summary(a)).collect();
    Ok(Success::new(api::Actions { actions, links: query::next_link(ctx, &cut, |a| &a.request) }))
}

/// `GET /servers/{server_id}/history`.
pub fn with_names(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::History>, Halt> {
    let prefix = format!("{}/", common::find(ctx, state)?.id);
    let entry = |action: &Action| api::HistoryEntry {
        action: action.action.clone(),
        started_at: action.begun.micros(),
        ended_at: action.ended.map(Timestamp::micros),
        user_id: Some(action.user.clone()).filter(|id| !id.is_empty()),
        user_name: state.identity.users.get(&action.user).map(|user| user.name.clone()),
        failure: action.failed.clone(),
    };

    let mut history = Vec::from_iter(state.compute.actions.starting(&prefix).map(entry));
    history.reverse();
    Ok(Success::new(api::History { history }))
}

/// `GET /servers/{server_id}/os-instance-actions/{request_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::ActionResponse>, Halt> {
    let s = find(ctx, state)?;
    let request = ctx.param("request_id");
    let row = state.compute.actions.starting(&format!("{}/", s.id)).find(|a| a.request == request);
    let Some(a) = row else {
        return Err(Fault::not_found(format!(
            "Action for request_id {request} on instance {} not found",
            s.id
        ))
        .into());
    };

    let sees_details = rule::INSTANCE_ACTIONS_EVENTS.allows(ctx);
    let event = api::ActionEvent {
        event: format!("compute_{}", a.action),
        start_time: a.begun.micros(),
        finish_time: a.ended.map(Timestamp::micros),
        result: a.ended.map(|_| if a.failed.is_some() { "Error" } else { "Success" }.to_owned()),
        traceback: sees_details.then(|| a.failed.clone()),
        host_id: common::host_id(&a.project, a.host.as_deref()),
        host: sees_details.then(|| a.host.clone()),
        details: a.failed.clone(),
    };

    let action =
        api::Action { summary: summary(a), events: (sees_details || ctx.is_from(51)).then(|| vec![event]) };
    Ok(Success::new(api::ActionResponse { action }))
}
