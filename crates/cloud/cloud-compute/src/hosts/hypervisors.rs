//! Hosts as administrators see them: `os-hypervisors` and `os-services`.

use super::scheduler::{self, used};
use crate::actions::tasks;
use crate::{common, input, other_services, query};
use cloud_api::compute::hosts::{
    self as api, ComputeServiceResponse, HypervisorItems, HypervisorResponse, Load, ServiceChangeResponse,
    ServiceUpdate,
};
use cloud_api::compute::service::{Uptime, UptimeResponse};
use cloud_api::{Link, NoContent, Render, Success};
use cloud_route::Either;
use cloud_state::compute::{AggregatesBy, Host, HostsBy, ServersBy, Tables};
use cloud_state::{Ctx, Halt, Reply, State, Timestamp};
use host_state::QuestionKind;
use http_core::{Answer, Fault, Fields};
use levels::CloudLevel;
use serde_json::json;

fn state_of(h: &Host) -> String {
    if h.is_up() { "up" } else { "down" }.to_owned()
}

fn status_of(h: &Host) -> String {
    if h.enabled { "enabled" } else { "disabled" }.to_owned()
}

fn summary(h: &Host) -> api::HypervisorSummary {
    api::HypervisorSummary {
        number: h.number,
        id: h.uuid.as_str().into(),
        name: h.name.clone(),
        state: state_of(h),
        status: status_of(h),
    }
}

fn servers(all: &Tables, h: &Host) -> Vec<api::HostedServer> {
    let of = all.servers.by(ServersBy::Host(&h.name));
    of.map(|s| api::HostedServer { name: s.domain(), uuid: s.id.as_str().into() }).collect()
}

/// A host's numbers, as details, statistics and metrics have them.
pub fn load(all: &Tables, h: &Host) -> Load {
    let facts = h.facts.clone().unwrap_or_default();
    let used = used(all, &h.name);
    let signed = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
    let memory_mib_used = signed(used.ram_mib.saturating_add(h.reserved.memory_mib));
    let disk_gib_free = signed(facts.disk_gib) - signed(used.disk_gib);

    Load {
        vcpus: facts.vcpus.into(),
        memory_mib: signed(facts.memory_mib),
        disk_gib: signed(facts.disk_gib),
        vcpus_used: i64::from(used.vcpus) + i64::from(h.reserved.cpus),
        memory_mib_used,
        disk_gib_used: signed(used.disk_gib),
        memory_mib_free: signed(facts.memory_mib) - memory_mib_used,
        disk_gib_free,
        current_workload: 0,
        running_vms: signed(used.servers as u64),
        disk_available_least: disk_gib_free,
    }
}

fn short_view(all: &Tables, h: &Host, with_servers: bool) -> api::HypervisorItem {
    api::HypervisorItem { summary: summary(h), servers: with_servers.then(|| servers(all, h)) }
}

fn full_view(all: &Tables, h: &Host, with_servers: bool) -> api::Hypervisor {
    let facts = h.facts.clone().unwrap_or_default();
    api::Hypervisor {
        summary: summary(h),
        hypervisor_type: facts.hypervisor,
        hypervisor_version: facts.version,
        host_ip: facts.address,
        service: api::HypervisorService {
            number: h.number,
            id: h.service.as_str().into(),
            host: h.name.clone(),
            disabled_reason: h.disabled_reason.clone(),
        },
        uptime: (),
        load: load(all, h),
        cpu_info_text: facts.cpu.to_string(),
        cpu_info: facts.cpu,
        servers: with_servers.then(|| servers(all, h)),
    }
}

/// Hosts whose name has this in it.
fn like<'s>(state: &'s State, name: &str) -> Result<Vec<&'s Host>, Fault> {
    let found: Vec<&Host> = state.compute.hosts.iter().filter(|h| h.name.contains(name)).collect();
    match found.is_empty() {
        true => Err(Fault::not_found(format!("No hypervisor matching '{name}' could be found."))),
        false => Ok(found),
    }
}

/// The page that the query wants, and the link to the next one.
fn page<V>(
    ctx: &Ctx<'_>,
    state: &State,
    show: fn(&Tables, &Host, bool) -> V,
) -> Result<(Vec<V>, Option<Vec<Link>>), Fault> {
    query::only_keys(ctx, 53, &["hypervisor_hostname_pattern", "with_servers", "limit", "marker"])?;
    let hosts = match ctx.request.query("hypervisor_hostname_pattern").filter(|_| ctx.is_from(53)) {
        Some(pattern) => like(state, &pattern)?,
        None => state.compute.hosts.iter().collect(),
    };

    let with_servers = ctx.is_from(53) && ctx.request.switch("with_servers")?;

    // (Those whose agent never came are no hypervisors yet.)
    let marker = |h: &Host| if ctx.is_from(53) { h.uuid.clone() } else { h.number.to_string() };
    let hosts = hosts.into_iter().filter(|h| h.facts.is_some()).map(|h| (marker(h), h)).collect();
    let cut = query::paging(ctx, 33)?.cut(hosts, |(id, _)| id).ok_or_else(|| query::unknown_marker(ctx))?;

    let items = cut.items.iter().map(|(_, h)| show(&state.compute, h, with_servers)).collect();
    Ok((items, query::next_link(ctx, &cut, |(id, _)| id)))
}

/// `GET /os-hypervisors`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<HypervisorItems>, Halt> {
    let (hypervisors, links) = page(ctx, state, short_view)?;
    Ok(Success::new(HypervisorItems { hypervisors, links }))
}

/// `GET /os-hypervisors/detail`.
pub fn detail(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Hypervisors>, Halt> {
    let (hypervisors, links) = page(ctx, state, full_view)?;
    Ok(Success::new(api::Hypervisors { hypervisors, links }))
}

/// `GET /os-hypervisors/statistics`.
pub fn statistics(ctx: &Ctx<'_>, state: &State) -> Reply {
    let mut all = json!({"count": state.compute.hosts.len()});
    for h in state.compute.hosts.iter() {
        let numbers = Load::render(load(&state.compute, h), ctx.minor());
        for (name, n) in numbers.as_object().into_iter().flatten() {
            all[name] = (all[name].as_i64().unwrap_or(0) + n.as_i64().unwrap_or(0)).into();
        }
    }

    Ok(Answer::json(200, &json!({"hypervisor_statistics": all})))
}

fn find<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s Host, Fault> {
    let wanted = ctx.param("id");
    let key = if ctx.is_from(53) { HostsBy::Uuid(wanted) } else { HostsBy::Number(wanted) };
    let found = state.compute.hosts.by(key).next();
    found.ok_or_else(|| Fault::not_found(format!("Hypervisor with ID '{wanted}' could not be found.")))
}

/// `GET /os-hypervisors/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<HypervisorResponse>, Halt> {
    let h = find(ctx, state)?;
    let with_servers = ctx.is_from(53) && ctx.request.switch("with_servers")?;
    Ok(Success::new(HypervisorResponse { hypervisor: full_view(&state.compute, h, with_servers) }))
}

/// `GET /os-hypervisors/{id}/uptime`: the host is asked.
pub fn uptime(ctx: &Ctx<'_>, state: &State) -> Result<Success<UptimeResponse>, Halt> {
    let h = find(ctx, state)?;

    // An older agent cannot read the question.
    state.check_level(CloudLevel::V2, "a host's uptime")?;
    if !h.is_up() {
        return Err(Fault::bad_request(format!("Compute service of {} is unavailable.", h.name)).into());
    }

    let hypervisor = Uptime {
        uptime: common::query_host(ctx, &h.name, "", QuestionKind::Uptime)?
            .as_str()
            .unwrap_or_default()
            .to_owned(),
        number: h.number,
        uuid: h.uuid.clone(),
        hypervisor_hostname: h.name.clone(),
        state: "up".to_owned(),
        status: status_of(h),
    };
    Ok(Success::new(UptimeResponse { hypervisor }))
}

fn matching(ctx: &Ctx<'_>, state: &State, with_servers: bool) -> Result<Success<HypervisorItems>, Halt> {
    let hosts = like(state, ctx.param("id"))?;
    let hypervisors = hosts.into_iter().map(|h| short_view(&state.compute, h, with_servers)).collect();
    Ok(Success::new(HypervisorItems { hypervisors, links: None }))
}

/// `GET /os-hypervisors/{id}/search`: `id` is a part of the name.
pub fn search(ctx: &Ctx<'_>, state: &State) -> Result<Success<HypervisorItems>, Halt> {
    matching(ctx, state, false)
}

/// `GET /os-hypervisors/{id}/servers`: the same with their servers.
pub fn search_servers(ctx: &Ctx<'_>, state: &State) -> Result<Success<HypervisorItems>, Halt> {
    matching(ctx, state, true)
}

const BINARY: &str = "nova-compute";

fn service(all: &Tables, h: &Host) -> api::ComputeService {
    api::ComputeService {
        binary: BINARY.to_owned(),
        host: h.name.clone(),
        number: h.number,
        id: h.service.as_str().into(),
        zone: scheduler::zone(all, &h.name),
        status: status_of(h),
        state: state_of(h),
        updated_at: Some(h.since.micros()),
        disabled_reason: h.disabled_reason.clone(),
        forced_down: h.forced_down,
    }
}

/// `GET /os-services`. There is no scheduler or conductor: the cloud does their work in its own process.
pub fn services(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::ComputeServices>, Halt> {
    query::only_keys(ctx, 75, &["binary", "host"])?;
    let binary = ctx.request.query("binary");
    let host = ctx.request.query("host");
    let fits =
        |h: &&Host| host.as_ref().is_none_or(|w| *w == h.name) && binary.as_ref().is_none_or(|b| b == BINARY);
    let all = state.compute.hosts.iter().filter(fits).map(|h| service(&state.compute, h));
    Ok(Success::new(api::ComputeServices { services: all.collect() }))
}

fn store(ctx: &Ctx<'_>, state: &mut State, h: Host) {
    let name = h.name.clone();
    let is_down = h.forced_down;
    other_services::host_lives(state, &name, h.is_up());
    state.compute.hosts.put(Host { since: Timestamp::from(ctx.now), ..h });
    if is_down {
        cloud_network::fail_over(state, &name);
        tasks::without(state, &name, Timestamp::from(ctx.now));
    }
}

fn update_by_id(
    ctx: &Ctx<'_>,
    state: &mut State,
    update: ServiceUpdate,
) -> Result<api::ComputeService, Fault> {
    let id = ctx.param("id");
    let found = state.compute.hosts.by(HostsBy::Service(id)).next().cloned();
    let mut h = found.ok_or_else(|| Fault::not_found(format!("Service {id} could not be found.")))?;
    input::only(Fields(&update.unknown), &[])?;

    let status = update.status?;
    let reason = update.disabled_reason?;
    match status.as_deref() {
        Some("enabled") if reason.is_none() => (h.enabled, h.disabled_reason) = (true, None),
        Some("disabled") => (h.enabled, h.disabled_reason) = (false, reason),
        None if reason.is_none() => {}
        _ => return Err(Fault::bad_request("Specifying disabled_reason needs the status disabled.")),
    }
    h.forced_down = update.forced_down.map_err(input::refusal)?.unwrap_or(h.forced_down);

    let shown = service(&state.compute, &h);
    store(ctx, state, h);
    Ok(shown)
}

fn update_by_action(
    ctx: &Ctx<'_>,
    state: &mut State,
    update: ServiceUpdate,
) -> Result<api::ServiceChange, Fault> {
    let host = update.host?;
    let found = state.compute.hosts.get(&host).cloned();
    let mut h = found.ok_or_else(|| Fault::not_found(format!("Compute host {host} could not be found.")))?;

    let action = ctx.param("id");
    match action {
        "enable" => (h.enabled, h.disabled_reason) = (true, None),
        "disable" => (h.enabled, h.disabled_reason) = (false, None),
        "disable-log-reason" => {
            let missing = || Fault::bad_request("'disabled_reason' is a required property");
            h.disabled_reason = Some(update.disabled_reason?.ok_or_else(missing)?);
            h.enabled = false;
        }
        "force-down" if ctx.is_from(11) => {
            h.forced_down = update.forced_down.map_err(input::refusal)?.unwrap_or(false);
        }
        _ => return Err(Fault::not_found("Unknown action")),
    }

    let is_force_down = action == "force-down";
    let shown = api::ServiceChange {
        binary: BINARY.to_owned(),
        host,
        disabled_reason: h.disabled_reason.clone().filter(|_| !is_force_down),
        forced_down: is_force_down.then_some(h.forced_down),
        status: (!is_force_down).then(|| status_of(&h)),
    };
    store(ctx, state, h);
    Ok(shown)
}

/// `PUT /os-services/{id}`: from 2.53 by its id, before that `id` is what is to be done with a host.
pub fn update_service(
    ctx: &Ctx<'_>,
    state: &mut State,
    update: ServiceUpdate,
) -> Result<Either<Success<ComputeServiceResponse>, Success<ServiceChangeResponse>>, Halt> {
    if ctx.is_from(53) {
        let service = update_by_id(ctx, state, update)?;
        return Ok(Either::Left(Success::new(ComputeServiceResponse { service })));
    }

    let service = update_by_action(ctx, state, update)?;
    Ok(Either::Right(Success::new(ServiceChangeResponse { service })))
}

/// `DELETE /os-services/{id}`: the host is no part of the cloud any more.
pub fn delete_service(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let id = ctx.param("id");
    let key = if ctx.is_from(53) { HostsBy::Service(id) } else { HostsBy::Number(id) };
    let Some(h) = state.compute.hosts.by(key).next().cloned() else {
        return Err(Fault::not_found(format!("Service {id} could not be found.")).into());
    };
    if state.compute.servers.by(ServersBy::Host(&h.name)).next().is_some() {
        let message = "Unable to delete compute service that is hosting instances. Migrate or delete the instances \
                    first.";
        return Err(Fault::conflict(message).into());
    }

    if state.compute.is_fence_awaited(&h.name) {
        return Err(
            Fault::conflict("Unable to delete compute service while an evacuation waits for it.").into()
        );
    }

    for mut a in state.compute.aggregates.by(AggregatesBy::Host(&h.name)).cloned().collect::<Vec<_>>() {
        a.hosts.retain(|name| *name != h.name);
        state.compute.aggregates.put(a);
    }

    state.compute.leftovers.remove_all(|l| l.host == h.name);
    state.compute.fences.remove(&h.name);
    state.compute.host_faults.remove(&h.name);
    state.compute.ceph_addresses.remove(&h.name);
    state.compute.ceph_identities.remove(&h.name);
    state.compute.stamps.remove(&h.name);
    state.compute.host_cpus.remove(&h.name);
    crate::pci::offers::forget_host(&mut state.compute, &h.name);
    state.compute.hosts.remove(&h.name);
    other_services::host_removed(state, &h.name);
    Ok(NoContent::EMPTY)
}

/// The zones that servers can ask for.
pub fn has_zone(all: &Tables, zone: &str) -> bool {
    all.hosts.iter().any(|h| scheduler::zone(all, &h.name) == zone)
}
