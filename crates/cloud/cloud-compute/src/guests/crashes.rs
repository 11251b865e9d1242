//! Crashes of guests. The host restarts the guest by itself; here a crash enters its server's history and the
//! cloud's health.

use crate::servers::history;
use cloud_api::compute::operator::HealthCheck;
use cloud_state::compute::{CrashesBy, LastCrash, Server};
use cloud_state::table::Row;
use cloud_state::vault::mac;
use cloud_state::{State, Timestamp, uuid_of};
use host_state::crash::Crash;
use std::time::Duration;

const ACTION: &str = "crash";
/// A guest that keeps crashing must not push all else out of its history.
const HISTORY_MAX: usize = 10;
/// A crash is a warning for so long.
const WARNING_TIME: Duration = Duration::from_secs(3600);
const WARNINGS_MAX: usize = 50;

/// Takes the last crash that a server's host reports.
pub fn handle_report(state: &mut State, server: &Server, host: &str, crash: Crash, now: Timestamp) {
    let is_known = state.compute.crashes.get(&server.id).is_some_and(|last| last.crash.id == crash.id);
    if is_known || state.level() < LastCrash::SINCE {
        return;
    }

    state.compute.crashes.put(LastCrash { server: server.id.clone(), host: host.to_owned(), at: now, crash });

    let actions = &mut state.compute.actions;
    let rows = actions.starting(&format!("{}/", server.id));
    let earlier: Vec<String> = rows.filter(|row| row.action == ACTION).map(Row::key).collect();
    for key in earlier.iter().rev().skip(HISTORY_MAX - 1) {
        actions.remove(key);
    }

    let digest = mac(ACTION.as_bytes(), &[server.id.as_bytes(), &crash.id.to_le_bytes()]);
    let action = history::record(state, server, ACTION, format!("req-{}", uuid_of(&digest)), None, now);
    history::end(state, &action, now, Some(crash.to_string()));
}

/// One line for each server that has crashed lately.
pub fn health_checks(state: &State, now: Timestamp) -> Vec<HealthCheck> {
    let recent =
        state.compute.crashes.by(CrashesBy::Age).take_while(|last| now.since(last.at) < WARNING_TIME);

    let mut checks = Vec::new();
    for last in recent.take(WARNINGS_MAX) {
        let Some(server) = state.compute.servers.get(&last.server) else { continue };
        let name = server.name.escape_debug().to_string();
        let message =
            format!("{} (server \"{name:.40}\") has crashed on {}. {}", server.id, last.host, last.crash);
        checks.push(HealthCheck { code: "CLOUD_SERVER_CRASHED".into(), message });
    }

    checks
}
