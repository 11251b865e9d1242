//! Hosts' agents: each proves itself with a secret of its own, and reports what the hypervisor says.
//! `desired` has what it waits for.
//!
//! The paths are loligo's own, and any member serves them. A host learns committed state only. Its reports go
//! to the leader, and into the log if they change anything.

use super::{identity, scheduler};
use crate::actions::tasks;
use crate::guests::{crashes, guest, start_order, unchecked};
use crate::hardware::cpu;
use crate::input::LaxBody;
use crate::migration::live_migration;
use crate::other_services;
use cloud_api::Created;
use cloud_api::compute::operator::{Agent, AgentResponse, NewAgent};
use cloud_state::compute::hardware::Medium;
use cloud_state::compute::{Disk, Host, HostFaultKind, Leftover, Plug, Reserved, Server, Step, VmState};
use cloud_state::{Ctx, Halt, Owned, Reply, State, Timestamp};
use data_encoding::HEXLOWER;
use host_state::{AgentReport, Guest, ObservedServer, Power};
use http_core::{Answer, Fault};
use levels::CloudLevel;
use levels::Level;
use serde::de::DeserializeOwned;
use serde_json::json;
use subtle::ConstantTimeEq;
use tls_core::token;

/// `POST /agents`: an administrator lets a host in, or gives it a new secret. The secret is returned only
/// once.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    LaxBody(new): LaxBody<NewAgent>,
) -> Result<Created<AgentResponse>, Halt> {
    let name = new.host?;
    let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    if !name.chars().all(is_name) {
        return Err(Fault::bad_request("A host's name has letters, digits, dots and dashes.").into());
    }

    let secret = HEXLOWER.encode(&ctx.random());
    let ca = state.tls_roots().map(|roots| roots.pins());
    let secret = token::new(&secret, ca.as_ref());
    let all = &mut state.compute;
    let host = match all.hosts.get(&name).cloned() {
        Some(old) => Host { secret: token::hash(&secret), ..old },
        None => Host {
            name: name.clone(),
            uuid: ctx.new_uuid(),
            service: ctx.new_uuid(),
            number: all.number("host"),
            secret: token::hash(&secret),
            facts: None,
            enabled: true,
            disabled_reason: None,
            forced_down: false,
            up: false,
            since: Timestamp::from(ctx.now),
            generation: 0,
            reserved: Reserved::default(),
            ratios: Default::default(),
        },
    };

    all.hosts.put(host);
    unchecked::doubt_servers_of(state, &name);
    Ok(Created::new(AgentResponse { agent: Agent { host: name, secret } }))
}

/// The host that asks. Its agent must read the format level in use.
pub fn host(ctx: &Ctx<'_>, state: &State) -> Result<Host, Fault> {
    let secret = token::hash(ctx.request.header("x-auth-token").unwrap_or_default());
    let host = state.compute.hosts.get(ctx.param("host")).ok_or_else(Fault::unauthorized)?;
    if !bool::from(host.secret.as_bytes().ct_eq(secret.as_bytes())) {
        ctx.local.hosts.record_refusal(ctx.now, &host.name);
        return Err(Fault::unauthorized());
    }

    let level = state.level();
    let reads = levels::announced(ctx.request.header(levels::HEADER));
    if reads < level.number() {
        return Err(Fault::conflict(format!(
            "Format level {level} is in use, and this agent reads up to level {reads}. Start it with the new \
             program."
        )));
    }

    // A request that has waited may be one of a process that has been rolled back since.
    if ctx.is_new {
        let pins = ctx.request.header(tls_core::OFFER_HEADER).and_then(|pins| pins.parse().ok());
        ctx.local.announced.record_agent(&host.name, reads, pins);
    }

    Ok(host.clone())
}

/// The whole body.
pub fn body<T: DeserializeOwned>(ctx: &Ctx<'_>) -> Result<T, Fault> {
    serde_json::from_slice(&ctx.request.body).map_err(|e| Fault::bad_request(format!("The body: {e}")))
}

/// A server as its host should have it.
pub fn desired_server(state: &State, s: &Server) -> host_state::Server {
    let named = |id: &str, name: Option<&String>| (id.to_owned(), name.cloned().unwrap_or_default());
    let identity = &state.identity;
    let (mut hardware, disks) = crate::hardware::host_disks(state, s);
    hardware.pci_devices = state.compute.pci_assignments(s);

    let zone =
        s.host.as_deref().map_or_else(|| scheduler::ZONE.to_owned(), |h| scheduler::zone(&state.compute, h));
    host_state::Server {
        id: s.id.clone(),
        number: s.number,
        revision: s.desired.number,
        power: s.desired.power,
        start: s.desired.start,
        started: s.started,
        hard: s.desired.hard,
        is_suspended: s.desired.is_suspended,
        memory_key: None,
        vcpus: s.size.vcpus,
        memory_mib: s.size.ram_mib,
        hardware,
        disks,
        ports: other_services::ports(state, s),
        guest: Guest {
            name: s.name.clone(),
            hostname: s.hostname.clone(),
            project: named(&s.project, identity.projects.get(&s.project).map(|p| &p.name)),
            user: named(&s.user, identity.users.get(&s.user).map(|u| &u.name)),
            flavor: s.size.name.clone(),
            image: s.image.clone(),
            created: s.created.micros().split('.').next().unwrap_or_default().replace('T', " "),
            zone,
            launch_index: s.launch_index,
            key: s.key.clone(),
            user_data: s.user_data.clone(),
            metadata: s.metadata.clone(),
            ..guest::metadata(state, s)
        },
        migration: None,
        tpm_state: None,
        uefi_variables: None,
        awaits_turn: start_order::awaits_turn(&state.compute, s)
            || unchecked::is_unchecked(&state.compute, &s.id),
    }
}

/// The answer to a report that only says that a host still lives.
pub fn heartbeat(ctx: &Ctx<'_>, state: &State) -> Option<Answer> {
    let host = host(ctx, state).ok().filter(|host| host.up)?;
    body::<AgentReport>(ctx).ok().filter(|report| *report == AgentReport::default())?;
    ctx.local.hosts.record_heartbeat(ctx.now, &host.name);
    Some(Answer::empty(204))
}

/// `POST /agents/{host}/told`: the agent's report of changes. An empty one is a heartbeat.
pub fn handle_report(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut host = host(ctx, state)?;
    let report: AgentReport = body(ctx)?;
    handle_signs_of_life(ctx, state, &host.name, &report);

    let session = || ctx.random_u64();
    if let Some(Err(grant)) = report.sequence.map(|s| ctx.local.hosts.admit(&host.name, s, session)) {
        return Ok(Answer::json(200, &json!(grant)));
    }

    cpu::handle_report(state, &host.name, &report);
    if let Some(devices) = &report.pci_devices {
        crate::pci::offers::handle_report(state, &host.name, devices);
    }
    if let Some(stage) = report.identity_stage {
        identity::handle_report(state, &host, stage);
    }

    let now = Timestamp::from(ctx.now);
    if report.has_booted {
        start_order::handle_boot(state, &host.name, now);
    }

    let is_fencing = state.compute.is_fencing(&host.name);
    let has_changed = report.host.is_some() && report.host != host.facts;
    let is_back = !host.up && !is_fencing;
    if has_changed {
        (host.facts, host.generation) = (report.host, host.generation + 1);
    }

    if is_back {
        (host.up, host.since) = (true, now);
    }

    if has_changed && !is_fencing || is_back {
        other_services::host_is(state, now, &host);
    }

    if let Some(ports) = report.wired.as_ref().filter(|_| !is_fencing) {
        other_services::wired(state, now, &host.name, ports);
        cloud_network::set_faults(state, &host.name, &report.faults);
        live_migration::handle_port_faults(state, &host.name, &report.faults, now);
    }

    cloud_network::handle_withdrawals(state, &host.name, &report.router_withdrawals);
    cloud_balancer::handle_reports(state, &host.name, &report.balancers);
    if state.compute.hosts.get(&host.name) != Some(&host) {
        state.compute.hosts.put(host.clone());
    }

    for observed in &report.servers {
        // A fence's job may still look for the clients of the disks. The agent reports again afterwards.
        if !is_fencing || state.compute.is_fenced(&host.name) {
            handle_leftover_report(state, &host.name, observed);
        }

        // What a fenced guest does says nothing about its server.
        if is_fencing {
            continue;
        }

        handle_server_report(state, &host.name, now, observed);
        other_services::handle_copy_reports(state, now, &host.name, observed);
        if let Some(report) = &observed.migration {
            live_migration::handle_report(state, &host.name, &observed.id, report, now);
        }
    }

    Ok(Answer::empty(204))
}

/// Takes what a report says about its host. The report is acknowledged only when this is committed.
fn handle_signs_of_life(ctx: &Ctx<'_>, state: &mut State, host: &str, report: &AgentReport) {
    let hosts = &ctx.local.hosts;
    hosts.record_heartbeat(ctx.now, host);
    if report.has_booted {
        hosts.record_boot(ctx.now, host);
    }

    if report.has_lost_storage && state.level() >= CloudLevel::V5 {
        state.compute.set_host_fault(host, HostFaultKind::NoStorage, ctx.now.into());
    } else {
        state.compute.host_faults.remove(host);
    }

    if state.compute.fences.get(host).is_some() {
        hosts.check_at(ctx.now);
    }
}

/// A device that the host does not have, though it knows for long enough that it should go.
fn has_left(plug: Plug, id: &str, observed: &ObservedServer) -> bool {
    let is_there = observed.devices.iter().any(|d| d == id);
    matches!(plug, Plug::Leaving(since) if observed.revision >= since && !is_there)
}

/// Volumes and ports follow what the host says.
fn devices(state: &mut State, now: Timestamp, s: &mut Server, observed: &ObservedServer) {
    let is_there = |id: &str| observed.devices.iter().any(|d| d == id);
    for d in s.disks.clone() {
        let Some(volume) = d.volume() else { continue };
        if d.plug == Plug::Coming && is_there(volume) {
            other_services::plugged(state, now, &d);
            s.disks.iter_mut().filter(|o| o.id == d.id).for_each(|o| o.plug = Plug::There);
        } else if has_left(d.plug, volume, observed) {
            other_services::detached(state, now, &d);
            s.disks.retain(|o| o.id != d.id);
        }
    }

    for n in s.nics.clone() {
        if n.plug == Plug::Coming && is_there(&n.port) {
            s.nics.iter_mut().filter(|o| o.port == n.port).for_each(|o| o.plug = Plug::There);
        } else if has_left(n.plug, &n.port, observed) {
            other_services::unplugged(state, now, &n);
            s.nics.retain(|o| o.port != n.port);
        }
    }
}

/// A host may say that a domain is gone whose server went on without it.
fn handle_leftover_report(state: &mut State, host: &str, observed: &ObservedServer) {
    let is_gone = observed.power == Power::Gone && observed.done && observed.revision == u64::MAX;
    if is_gone && state.compute.leftovers.remove(&Leftover::key_of(host, &observed.id)) {
        state.compute.touch(host);
        state.compute.release_hold(&observed.id, host);
    }
}

/// Takes a host's report about one server. This is what makes a new server `ACTIVE`.
fn handle_server_report(state: &mut State, host: &str, now: Timestamp, report: &ObservedServer) {
    let Some(mut server) = state.compute.servers.get(&report.id).map(Owned::for_cloud) else { return };

    // Only a living server's own host counts, and only for a desired state that we have given out.
    if server.ended.is_some()
        || server.host.as_deref() != Some(host)
        || report.revision > server.desired.number
    {
        return;
    }

    if let Some(crash) = report.crash {
        crashes::handle_report(state, &server, host, crash, now);
    }

    if report.power == Power::Running {
        start_order::handle_running(&mut state.compute, &server, now);
    }

    unchecked::handle_report(&mut state.compute, &server, report);
    devices(state, now, &mut server, report);
    server.power = report.power;
    server.started = server.started.max(report.started);

    // A report about an older desired state shows the guest's power, but ends no step.
    let is_current = report.revision == server.desired.number;
    let has_arrived = is_current && (report.done || report.ended);

    if is_current && report.ended {
        // The guest has shut itself down or is exempt from restarts, and must not be started again.
        server.desired.number += 1;
        server.desired.power = Power::Off;
        server.desired.is_suspended = false;
    }

    if let Some(Step::Medium { disk, medium }) = server.step() {
        // A host knows a disk by its volume.
        let id = server.disks.iter().find(|d| d.id == *disk).and_then(Disk::volume).unwrap_or(disk);
        let has_cd = report.devices.iter().any(|device| device == id);

        return match is_current {
            true if has_cd == (*medium != Medium::Empty) => tasks::advance(state, server, now),
            true => tasks::record_error(state, server, now, report.last_error.as_deref(), report.tries),
            false => state.compute.save(server),
        };
    }

    let waits_for_host =
        matches!(server.step(), Some(Step::Host(_) | Step::Restart { .. } | Step::Save | Step::Restore));
    if waits_for_host {
        if has_arrived {
            tasks::advance(state, server, now);
        } else if is_current && report.last_error.is_some() {
            tasks::record_error(state, server, now, report.last_error.as_deref(), report.tries);
        } else {
            state.compute.save(server);
        }
        return;
    }

    // A host that has lost its power passes through states that nobody asked for. So the server's state
    // follows only once the host has arrived, or keeps failing.
    let is_stuck = report.tries >= tasks::TRIES && server.vm_state != VmState::Suspended;
    if server.task.is_none() && (has_arrived || is_stuck) {
        let vm_state = tasks::vm_state(&server, server.vm_state);
        // An error stays, since an administrator may have set it.
        if server.vm_state != VmState::Error && vm_state != server.vm_state {
            server.vm_state = vm_state;
            server.updated = now;
        }
    }
    state.compute.save(server);
}
