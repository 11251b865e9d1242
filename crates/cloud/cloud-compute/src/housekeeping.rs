//! Housekeeping: hosts that are silent, tasks that take too long, records that are of no
//! use any more.

use crate::actions::tasks;
use crate::guests::consoles;
use crate::hosts::failure;
use crate::migration::live_migration;
use crate::other_services;
use crate::snapshots::restores;
use cloud_state::compute::{ConsolesBy, Hosts, MigrationsBy, Server, ServersBy};
use cloud_state::table::Row;
use cloud_state::{Options, State, Timestamp};
use std::time::Duration;
use types::Utime;

/// The record of a deleted server stays for so long: usage is counted by month.
const KEPT: Duration = Duration::from_secs(35 * 86_400);
/// So many of them at most, the youngest.
const KEPT_MAX: usize = 20_000;

/// The leader calls this every few seconds.
pub fn housekeeping(state: &mut State, hosts: &Hosts, options: &Options, now: Utime) {
    failure::check(state, hosts, options.host_failure, now);
    consoles::withdraw_tokens(state, &options.roles, now);

    let now = Timestamp::from(now);
    tasks::check_timeouts(state, now);
    live_migration::check_timeouts(state, now);
    other_services::follow_moves(state, now);
    restores::expire(state, now);

    let over: Vec<String> = state
        .compute
        .consoles
        .by(ConsolesBy::Expiry)
        .take_while(|s| s.until < now)
        .map(|s| s.token.clone())
        .collect();

    for token in over {
        state.compute.consoles.remove(&token);
    }

    forget(state, now);
}

fn forget(state: &mut State, now: Timestamp) {
    let servers = &state.compute.servers;
    let too_many = servers.totals(ServersBy::Expiry).count.saturating_sub(KEPT_MAX);
    let is_old = |s: &Server| s.ended.is_some_and(|at| now.since(at) >= KEPT);
    let expired = servers.by(ServersBy::Expiry).enumerate().take_while(|(n, s)| *n < too_many || is_old(s));
    for id in expired.map(|(_, s)| s.id.clone()).collect::<Vec<_>>() {
        state.compute.servers.remove_for_cloud(&id);
        state.compute.migrations.remove_by(MigrationsBy::Server(&id));
        let of_it = state.compute.actions.starting(&format!("{id}/"));
        for key in of_it.map(Row::key).collect::<Vec<_>>() {
            state.compute.actions.remove(&key);
        }
    }
}
