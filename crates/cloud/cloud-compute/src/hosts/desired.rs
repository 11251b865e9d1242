//! A host's desired state: whole for agents of release adac8ea, and in parts ([`host_state::sync`]).

use super::agents::{self, body, host};
use super::{fence, identity, logins};
use crate::hardware::cpu;
use crate::migration::live_migration;
use crate::other_services;
use cloud_network::PlanParts;
use cloud_state::compute::{ConsoleToken, ConsolesBy, Host, Leftover, Server, ServersBy};
use cloud_state::feed::{Topic, digest};
use cloud_state::members::owner_object;
use cloud_state::storage::{HOST_USER, Location};
use cloud_state::{Ctx, Halt, Reply, State};
use host_state::pci::PciAssignment;
use host_state::record::RadosObject;
use host_state::sync::{Has, Local, Part, SyncRequest, SyncResponse, Update};
use host_state::{DesiredHostState, Guest, Power, Storage};
use hostnet_core::Plan;
use http_core::Answer;
use levels::{CloudLevel, Level};
use serde::Serialize;

/// A domain that shall go, and of which nothing else is known.
fn gone(l: &Leftover) -> host_state::Server {
    host_state::Server {
        id: l.server.clone(),
        number: l.number,
        revision: u64::MAX,
        power: Power::Gone,
        start: 0,
        started: 0,
        hard: true,
        is_suspended: false,
        memory_key: None,
        vcpus: 0,
        memory_mib: 0,
        hardware: Default::default(),
        disks: Vec::new(),
        ports: Vec::new(),
        guest: Guest::default(),
        migration: None,
        tpm_state: None,
        uefi_variables: None,
        awaits_turn: false,
    }
}

/// The cloud's own cluster, as this member sees it now.
fn storage(ctx: &Ctx<'_>, state: &State, host: &Host) -> Option<Storage> {
    let ceph = ctx.local.ceph.as_ref()?;
    let object = |at: Location| RadosObject { pool: at.pool.name, name: at.image };
    let owner = || state.storage().images.pool.locate(owner_object(ctx.local.secrets.first()));

    Some(Storage {
        fsid: ceph.fsid.clone(),
        monitors: ceph.monitors.clone(),
        user: HOST_USER.to_owned(),
        host_record: fence::record_object(state, host).map(object),
        owner_record: (state.level() >= CloudLevel::V5).then(owner).map(object),
        identity: identity::of(state, host),
    })
}

fn has_one_host(state: &State) -> bool {
    state.level() >= CloudLevel::V5 && state.compute.hosts.len() == 1
}

/// The servers that a host should have, followed by the domains that it should remove.
fn servers(state: &State, host: &str) -> impl Iterator<Item = host_state::Server> {
    let compute = &state.compute;
    let custom_cpu = cpu::of_host(compute, host);

    let desired_state = move |server: &Server| {
        let migration =
            if server.next_host.is_some() { live_migration::part(state, server, host) } else { None };

        // Until its first step on a host, a server waits for its disks.
        let is_assigned = server.host.as_deref() == Some(host) && server.desired.number > 0;
        if !is_assigned && migration.is_none() {
            return None;
        }

        // A server that comes back waits until its old copy is gone.
        let has_old_copy = compute.leftovers.get(&Leftover::key_of(host, &server.id)).is_some();
        let is_withheld = compute.is_fenced(host) || compute.holds.get(&server.id).is_some();
        if has_old_copy || is_withheld {
            return None;
        }

        let tpm_state = crate::guests::tpm::of(state, server);
        let uefi_variables = crate::guests::uefi::of(state, server);
        let mut desired = host_state::Server {
            migration,
            tpm_state,
            uefi_variables,
            memory_key: compute.memory_keys.get(&server.id).map(|row| row.secret.clone()),
            ..agents::desired_server(state, server)
        };
        cpu::customize(&mut desired.hardware, custom_cpu.as_ref());
        logins::add_sources(state, server, host, &mut desired.disks);
        Some(desired)
    };

    let servers = compute.servers.by(ServersBy::Host(host)).filter_map(desired_state);
    servers.chain(compute.leftovers.starting(&format!("{host}/")).map(gone))
}

fn consoles(state: &State, host: &str) -> Vec<host_state::ConsoleAccess> {
    let console = |s: &ConsoleToken| host_state::ConsoleAccess {
        server: s.server.clone(),
        token: s.token.clone(),
        until: s.until.as_micros(),
        is_serial: s.kind == crate::guests::consoles::SERIAL,
    };
    state.compute.consoles.by(ConsolesBy::Host(host)).map(console).collect()
}

fn pci_claims(state: &State, host: &str) -> Option<Vec<PciAssignment>> {
    let claimed = state.compute.pci_offers_of(host).filter(|offer| offer.claim.is_some());
    let assignments =
        claimed.map(|offer| PciAssignment { alias: offer.alias.clone(), functions: offer.functions.clone() });
    (state.level() >= CloudLevel::V5).then(|| assignments.collect())
}

fn local(state: &State, host: &str, has: Has<'_>) -> Local {
    Local {
        servers: servers(state, host).map(|s| Part::new(digest(&s), has, || s)).collect(),
        consoles: consoles(state, host),
        plan: other_services::with_queues(state, cloud_network::local_plan(state, host)),
        reports_cpus: state.level() >= CloudLevel::V3,
        reports_crashes: state.level() >= CloudLevel::V5,
        reports_uefi: state.level() >= CloudLevel::V5,
        reports_load: state.level() >= CloudLevel::V5,
        pci_claims: pci_claims(state, host),
        is_only_host: has_one_host(state),
        router_withdrawals: cloud_network::router_withdrawals(state, host),
    }
}

/// With the host's id, because a host that is removed and added again counts its changes anew. And with
/// the id of a restored cloud, which counts on from an older number.
fn local_generation(state: &State, host: &Host, parts: &PlanParts<'_>) -> u64 {
    let name = if has_one_host(state) { "only" } else { "local" };
    let generation = digest(&(name, &host.uuid, state.level().number(), parts.local_generation()));

    let restored = state.members.incarnation().filter(|incarnation| !incarnation.former.is_empty());
    generation ^ restored.map_or(0, |incarnation| incarnation.id)
}

fn version(ctx: &Ctx<'_>, state: &State, host: &Host, parts: &PlanParts<'_>) -> String {
    format!(
        "{:016x}",
        digest(&(storage(ctx, state, host), local_generation(state, host, parts), parts.remote_generation()))
    )
}

fn respond(body: &impl Serialize) -> Reply {
    Ok(Answer::text(200, "application/json", serde_json::to_vec(body).expect("a response is JSON")))
}

/// `POST /agents/{host}/sync`: an agent's long poll. It runs at the leader, which has the questions.
pub fn sync(ctx: &Ctx<'_>, state: &State) -> Reply {
    let host = host(ctx, state)?;
    let request: SyncRequest = body(ctx)?;
    let questions = ctx.local.hosts.exchange(&host.name, request.replies);

    let parts = PlanParts::new(ctx.local, state, &host.name);
    let version = version(ctx, state, &host, &parts);
    let is_current = request.version == version;

    // Nothing has changed. The request waits, and runs again when a commit changes one of these topics.
    if is_current && questions.is_empty() {
        let mut topics = parts.topics();
        topics.push(Topic::Questions(&host.name).id());
        return Err(Halt::Wait(topics));
    }
    if is_current {
        return respond(&SyncResponse { update: None, questions });
    }

    // The agent names the parts that it has. So only the others are sent, and the cloud keeps no session.
    let has = |generation| request.generations.contains(&generation);
    let update = Update {
        version,
        storage: storage(ctx, state, &host),
        local: Part::new(local_generation(state, &host, &parts), &has, || local(state, &host.name, &has)),
        peers: parts.peers(&has),
        networks: parts.networks(&has),
        groups: parts.groups(&has),
        balancers: cloud_balancer::parts(ctx.local, state, &host.name, &has),
    };
    respond(&SyncResponse { update: Some(update), questions })
}

/// `GET /agents/{host}/state?version=X`: the whole state, once it has another version.
pub fn state(ctx: &Ctx<'_>, state: &State) -> Reply {
    let host = host(ctx, state)?;
    let parts = PlanParts::new(ctx.local, state, &host.name);
    let version = version(ctx, state, &host, &parts);
    if ctx.request.query("version").as_ref() == Some(&version) {
        return Err(Halt::Wait(parts.topics()));
    }

    let plan = other_services::with_queues(state, cloud_network::plan(state, &host.name));
    let balancers = cloud_balancer::parts(ctx.local, state, &host.name, &|_| false);
    respond(&DesiredHostState {
        version,
        servers: servers(state, &host.name).collect(),
        consoles: consoles(state, &host.name),
        storage: storage(ctx, state, &host),
        network: Plan { balancers: balancers.into_iter().filter_map(|part| part.content).collect(), ..plan },
        reports_cpus: state.level() >= CloudLevel::V3,
        reports_crashes: state.level() >= CloudLevel::V5,
        reports_uefi: state.level() >= CloudLevel::V5,
        reports_load: state.level() >= CloudLevel::V5,
        pci_claims: pci_claims(state, &host.name),
        is_only_host: has_one_host(state),
        router_withdrawals: cloud_network::router_withdrawals(state, &host.name),
    })
}

/// `POST /agents/{host}/questions`: replies to the last ones; waits for the next.
pub fn questions(ctx: &Ctx<'_>, state: &State) -> Reply {
    let host = host(ctx, state)?;
    let questions = ctx.local.hosts.exchange(&host.name, body(ctx)?);
    if questions.is_empty() {
        return Err(Halt::Wait(vec![Topic::Questions(&host.name).id()]));
    }
    respond(&questions)
}
