//! Emptying a host for maintenance. The operator's command repeats [`drain`] until nothing moves any more.
//! So the cloud stores nothing of it but the migrations, and the command can be interrupted and run again.

use super::{migrations, moves};
use cloud_state::compute::{
    Host, Leftover, Migration, MigrationStatus, MigrationsBy, Server, ServersBy, VmState,
};
use cloud_state::{Ctx, Owned, State, Timestamp};
use http_core::Fault;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The `disabled_reason` of a host that a drain has disabled.
const REASON: &str = "maintenance";

/// How far the drain of a host is.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct DrainReport {
    /// The number of the last migration before the drain. A server gets one try after it.
    pub since: u32,
    /// The name and the progress of each server that is or was there, by its id.
    pub servers: BTreeMap<String, (String, DrainProgress)>,
    /// The routers that stay, because no other host can take them.
    pub routers: usize,
    #[serde(default)]
    pub leaving_routers: usize,
    /// The load balancers that are leaving, and those that no other host can take.
    #[serde(default)]
    pub balancers: [usize; 2],
}

/// How far one server is.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum DrainProgress {
    /// It is on this host now.
    Moved(String),
    /// It moves, or must end something else first.
    Pending(String),
    /// It stays, for this reason.
    Stuck(String),
}

fn set_enabled(state: &mut State, name: &str, enabled: bool, now: Timestamp) -> Result<Host, Fault> {
    let host = state.compute.hosts.get(name).cloned();
    let host = host.ok_or_else(|| Fault::not_found(format!("There is no host {name}.")))?;
    if host.enabled != enabled {
        let disabled_reason = (!enabled).then(|| REASON.to_owned());
        state.compute.hosts.put(Host { enabled, disabled_reason, since: now, ..host.clone() });
    }

    Ok(host)
}

/// The host takes servers again. Those that have left come back only by rebalancing.
pub fn enable(ctx: &Ctx<'_>, state: &mut State, host: &str) -> Result<(), Fault> {
    set_enabled(state, host, true, Timestamp::from(ctx.now)).map(drop)
}

/// `None` while a host is down or fenced. Else true if a drain is why it is disabled.
pub fn is_back_from_drain(state: &State, name: &str) -> Option<bool> {
    let host = state
        .compute
        .hosts
        .get(name)
        .filter(|host| host.is_up() && state.compute.fences.get(name).is_none())?;
    Some(!host.enabled && host.disabled_reason.as_deref() == Some(REASON))
}

/// Begins to move a server, or says why not.
fn begin(ctx: &Ctx<'_>, state: &mut State, host: &Host, s: Server) -> DrainProgress {
    let begun = match s.vm_state {
        _ if !host.is_up() => Err("Its host is down.".to_owned()),
        VmState::Error => Err("It is in error. Repair or delete it.".to_owned()),
        _ if s.task.is_some() => {
            return DrainProgress::Pending(format!(
                "busy ({})",
                s.task_state().map_or("disks", |t| t.word())
            ));
        }
        VmState::Resized => Err("Its resize or migration must be confirmed or reverted first.".to_owned()),
        _ if s.is_saved() => {
            Err("It is suspended, and its memory outlasts a restart here. To move it, resume it.".to_owned())
        }
        VmState::Stopped => moves::begin_stopped(ctx, state, s),
        _ => moves::live_target(ctx, state, &s, moves::elsewhere(state, &s, None))
            .map(|target| moves::begin_live(ctx, state, s, Ok(target))),
    };
    begun.map_or_else(DrainProgress::Stuck, |()| DrainProgress::Pending("scheduled".to_owned()))
}

/// How far a migration of the drain is.
fn progress(state: &State, host: &Host, m: &Migration) -> DrainProgress {
    let target = m.target.clone().unwrap_or_default();
    let has_copy =
        host.is_up() && state.compute.leftovers.get(&Leftover::key_of(&host.name, &m.server)).is_some();
    match m.status {
        MigrationStatus::Failed | MigrationStatus::Cancelled | MigrationStatus::Error => {
            DrainProgress::Stuck(m.fault.clone().unwrap_or_default())
        }
        _ if m.live.is_none() && m.then.is_none() && !has_copy => DrainProgress::Moved(target),
        _ => DrainProgress::Pending(migrations::progress_text(m)),
    }
}

/// Disables a host, and begins to move each of its servers that can move and has had no try.
pub fn drain(ctx: &Ctx<'_>, state: &mut State, name: &str, since: Option<u32>) -> Result<DrainReport, Fault> {
    state.check_level(CloudLevel::V2, "live migration")?;
    let host = set_enabled(state, name, false, Timestamp::from(ctx.now))?;
    let all = &state.compute;
    let since = since.unwrap_or_else(|| all.numbers.get("migration").map_or(0, |n| n.last));
    let mut servers = BTreeMap::new();
    let leaving = all.migrations.select([MigrationsBy::Source(name)]);
    let tried = leaving.seek(Some((0, &Migration::key_of(since))), true);

    // A server that was resized on this host has not left it.
    for m in all.migrations.by(MigrationsBy::Queue(name)).chain(tried).filter(|m| m.target != m.source) {
        if let Some(s) = all.servers.get(&m.server).filter(|s| s.ended.is_none()) {
            servers.insert(s.id.clone(), (s.name.clone(), progress(state, &host, m)));
        }
    }

    let is_on_host = |s: &&Server| s.host.as_deref() == Some(name) || s.task.is_some();
    for s in
        all.servers.by(ServersBy::Host(name)).filter(is_on_host).map(Owned::for_cloud).collect::<Vec<_>>()
    {
        if matches!(servers.get(&s.id), None | Some((_, DrainProgress::Moved(_)))) {
            servers.insert(s.id.clone(), (s.name.clone(), begin(ctx, state, &host, s)));
        }
    }

    let [leaving_routers, routers] = cloud_network::drain_routers(state, name);
    let balancers = cloud_network::drain_balancers(state, name);
    Ok(DrainReport { since, servers, routers, leaving_routers, balancers })
}
