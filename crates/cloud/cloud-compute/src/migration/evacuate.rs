//! Evacuation: a server of a failed host starts on another one, with the disks that it has. An administrator
//! asks for it, or it follows from a fence (`fence.rs`).

use super::migrations;
use crate::actions::action_steps::check;
use crate::actions::tasks;
use crate::guests::start_order;
use crate::hosts::fence;
use crate::hosts::scheduler::{RequestSpec, select_host};
use crate::other_services;
use crate::servers::{create, history};
use cloud_api::Success;
use cloud_api::compute::actions::{Evacuate, EvacuateResponse};
use cloud_state::compute::{
    ConsolesBy, Hold, HoldsBy, Leftover, MigrationKind, Server, ServersBy, Step, TaskState, VmState,
};
use cloud_state::feed::digest;
use cloud_state::vault::mac;
use cloud_state::{Ctx, Halt, Owned, State, Timestamp, uuid_of};
use host_state::Power;
use host_state::restart::RestartPolicy;
use http_core::Fault;
use levels::CloudLevel;

const ACTION: &str = "evacuate";

/// The action `evacuate`.
pub fn evacuate(
    ctx: &Ctx<'_>,
    state: &mut State,
    mut s: Server,
    args: Evacuate,
) -> Result<Success<Option<EvacuateResponse>>, Halt> {
    let refuse = |message: String| Err(Fault::bad_request(message).into());
    if args.on_shared_storage == Some(false) {
        return refuse("onSharedStorage must be true: all disks are in Ceph, and are kept.".into());
    }
    if args.admin_pass.is_some() {
        return refuse("admin password can't be changed on existing disk".into());
    }
    if args.force == Some(true) && args.host.is_none() {
        return refuse("Can't force to a non-provided destination".into());
    }
    if let Some(host) = args.host.as_ref().filter(|host| state.compute.hosts.get(host).is_none()) {
        return Err(Fault::not_found(format!("Compute host {host} could not be found.")).into());
    }
    if args.host.is_some() && args.host == s.host {
        return refuse("The target host can't be the same one.".into());
    }
    check(&s, ACTION, &[VmState::Active, VmState::Stopped, VmState::Error])?;
    let source = s.host.as_ref().and_then(|host| state.compute.hosts.get(host)).cloned();
    let source = source.ok_or_else(|| Fault::conflict(format!("Instance {} is not ready", s.id)))?;
    if source.is_up() {
        return refuse(format!("Compute service of {} is still in use.", source.name));
    }
    state.check_level(CloudLevel::V2, "an evacuation")?;
    // Before 2.29 a host that is named passes the scheduler by.
    let is_forced = args.host.is_some() && args.force.unwrap_or(!ctx.is_from(29));
    let need = if is_forced {
        RequestSpec { specs: Vec::new(), ..RequestSpec::of(&s.size) }
    } else {
        need(state, &s)
    };
    let turn = digest(&ctx.random());
    let target = select_host(&state.compute, &RequestSpec { host: args.host, ..need }, turn)
        .map_err(Fault::bad_request)?;

    let now = Timestamp::from(ctx.now);
    let is_fenced = state.compute.is_fenced_for(&source.name, &s.id);
    // A server that is held already has never reached this host.
    let needs_hold = !is_fenced && state.compute.holds.get(&s.id).is_none();
    if needs_hold {
        let server = s.id.clone();
        let host = source.name.clone();
        state.compute.holds.put(Hold { server: server.clone(), source: host.clone(), since: now });
        state.compute.leftovers.put(Leftover { host, server, number: s.number, is_inert: false });
    }
    let kind = MigrationKind::Evacuation;
    let initiator = migrations::initiator(ctx);
    migrations::record(state, &s, kind, Some(target.clone()), ctx.new_uuid(), initiator, now);
    let action = history::begin(ctx, state, &s, ACTION);
    let (power, then) = match s.vm_state == VmState::Stopped || ctx.is_from(95) {
        true => (Power::Off, VmState::Stopped),
        false => (Power::Running, VmState::Active),
    };
    rehome(state, &mut s, target, now);
    tasks::begin(state, s, now, vec![(TaskState::RebuildSpawning, Step::Host(power))], Some(then), action);
    if needs_hold && !source.up {
        fence::request(state, &source, now);
    }
    Ok(Success::new((!ctx.is_from(14)).then_some(EvacuateResponse { admin_pass: None })))
}

/// What a server needs of its next host. Servers of its group that are down, too, do not bind it.
pub fn need(state: &State, s: &Server) -> RequestSpec {
    let need = RequestSpec {
        zone: s.zone.clone(),
        not: s.host.iter().cloned().collect(),
        ..RequestSpec::of(&s.size)
    };

    let mut need = create::completed(state, need, s);
    if let Some((_, _, hosts)) = &mut need.group {
        hosts.retain(|host| state.compute.hosts.get(host).is_some_and(|host| host.is_up()));
    }

    need
}

fn rehome(state: &mut State, s: &mut Server, target: String, now: Timestamp) {
    // The fence has left the domain of a server alone that was suspended then.
    let all = &mut state.compute;
    if let Some(host) = s.host.clone().filter(|host| all.is_fenced_for(host, &s.id))
        && all.leftovers.get(&Leftover::key_of(&host, &s.id)).is_none()
    {
        all.touch(&host);
        all.leftovers.put(Leftover { host, server: s.id.clone(), number: s.number, is_inert: true });
    }

    (s.host, s.power, s.updated) = (Some(target), Power::Off, now);
    state.compute.consoles.remove_by(ConsolesBy::Server(&s.id));
    other_services::bind(state, now, s);
}

/// Gives the evacuations that wait for a host's fence the reason, which they show when they are late.
pub fn explain_wait(state: &mut State, source: &str, why: &str, now: Timestamp) {
    let all = &state.compute;
    let held = all.holds.by(HoldsBy::Source(source)).filter_map(|hold| all.servers.get(&hold.server));
    let why = format!("Host {source} cannot be fenced: {why}.");
    for s in held.map(Owned::for_cloud).collect::<Vec<_>>() {
        tasks::record_error(state, s, now, Some(&why), 0);
    }
}

/// True if a server is to restart on another host when `source` is fenced.
pub fn restarts_by_itself(s: &Server, source: &str) -> bool {
    // Elsewhere it would come up with blank drives.
    let is_exempt = !RestartPolicy::of(&s.metadata).is_enabled || s.has_pci_storage();

    // A live migration's other host may have the guest.
    let is_migrating = s.step() == Some(&Step::Migration);
    // A suspended one runs nowhere, and would lose its memory.
    s.host.as_deref() == Some(source) && !(s.is_saved() || is_exempt || is_migrating || s.is_going())
}

/// The host on which a server of `source` would restart by itself now.
fn restart_target(state: &State, s: &Server, source: &str, now: Timestamp) -> Option<String> {
    if !restarts_by_itself(s, source) {
        return None;
    }

    select_host(&state.compute, &need(state, s), digest(&(&s.id, now.as_micros()))).ok()
}

/// True if a server of this host would restart by itself now.
pub fn can_restart_any(state: &State, host: &str) -> bool {
    let mut servers = state.compute.servers.by(ServersBy::Host(host));
    servers.any(|s| restart_target(state, s, host, Timestamp::default()).is_some())
}

/// Gives the servers of all fenced hosts other ones, by their priority, while there is capacity. Each keeps
/// its desired state, and a task that is in progress goes on there.
pub fn restart_all(state: &mut State, now: Timestamp) {
    let all = &state.compute;
    let sources = all.fences.iter().filter(|fence| fence.restarts).map(|fence| &fence.host);
    let mut stranded: Vec<(String, Server)> = Vec::new();
    for source in sources {
        let fenced = all.servers.by(ServersBy::Host(source)).filter(|s| all.is_fenced_for(source, &s.id));
        stranded.extend(fenced.map(|s| (source.clone(), s.for_cloud())));
    }

    // A stopped server must not take the room of one that should run.
    stranded.sort_by_cached_key(|(_, s)| {
        (s.desired.power == Power::Off, RestartPolicy::of(&s.metadata).priority)
    });

    for (source, mut s) in stranded {
        let Some(target) = restart_target(state, &s, &source, now) else { continue };
        let id = s.id.clone();
        let uuid = uuid_of(&mac(ACTION.as_bytes(), &[s.id.as_bytes(), &now.as_micros().to_le_bytes()]));
        migrations::record(
            state,
            &s,
            MigrationKind::Evacuation,
            Some(target.clone()),
            uuid.clone(),
            None,
            now,
        );

        let action = history::record(state, &s, ACTION, format!("req-{uuid}"), None, now);
        rehome(state, &mut s, target, now);
        if let Some(task) = &mut s.task {
            task.since = now;
            history::end(state, &action, now, None);
            state.compute.save(s);
        } else {
            let steps = vec![(TaskState::RebuildSpawning, Step::Host(s.desired.power))];
            // A restart that is late shows as an error, and must not lose a state such as suspended.
            let then = Some(s.vm_state).filter(|state| *state != VmState::Error);
            tasks::begin(state, s, now, steps, then, action);
        }

        start_order::enqueue(state, &id, now);
    }
}
