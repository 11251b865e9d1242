//! Hosts as administrators see them: `os-hypervisors` and `os-services`.

use crate::scheduler::{self, used};
use crate::{common, input, other_services, query, tasks};
use cloud_api::Success;
use cloud_api::compute::service::{Uptime, UptimeResponse};
use cloud_state::compute::{AggregatesBy, Host, HostsBy, ServersBy, Tables, Used};
use cloud_state::{Ctx, Halt, Reply, State, Timestamp};
use host_state::QuestionKind;
use http_core::{Answer, Fault, Fields};
use levels::CloudLevel;
use serde_json::{Value, json};

/// The number of old versions, or the id of newer ones.
fn id(ctx: &Ctx<'_>, number: u32, id: &str) -> Value {
    if ctx.is_from(53) { id.into() } else { number.into() }
}

fn short(ctx: &Ctx<'_>, h: &Host) -> Value {
    json!({
        "id": id(ctx, h.number, &h.uuid), "hypervisor_hostname": h.name,
        "state": if h.is_up() { "up" } else { "down" }, "status": if h.enabled { "enabled" } else { "disabled" },
    })
}

fn servers(all: &Tables, h: &Host) -> Value {
    let of = all.servers.by(ServersBy::Host(&h.name));
    of.map(|s| json!({"name": s.domain(), "uuid": s.id})).collect()
}

fn add(all: &mut Value, more: Value) {
    if let (Value::Object(all), Value::Object(more)) = (all, more) {
        all.extend(more);
    }
}

/// Sums, as details and statistics have them.
pub fn sums(h: &Host, u: &Used) -> [(&'static str, i64); 11] {
    let f = h.facts.clone().unwrap_or_default();
    let n = |v: u64| i64::try_from(v).unwrap_or(i64::MAX);
    let ram = u.ram_mib.saturating_add(h.reserved.memory_mib);
    [
        ("vcpus", f.vcpus.into()),
        ("memory_mb", n(f.memory_mib)),
        ("local_gb", n(f.disk_gib)),
        ("vcpus_used", i64::from(u.vcpus) + i64::from(h.reserved.cpus)),
        ("memory_mb_used", n(ram)),
        ("local_gb_used", n(u.disk_gib)),
        ("free_ram_mb", n(f.memory_mib) - n(ram)),
        ("free_disk_gb", n(f.disk_gib) - n(u.disk_gib)),
        ("current_workload", 0),
        ("running_vms", n(u.servers as u64)),
        ("disk_available_least", n(f.disk_gib) - n(u.disk_gib)),
    ]
}

fn long(ctx: &Ctx<'_>, all: &Tables, h: &Host) -> Value {
    let facts = h.facts.clone().unwrap_or_default();
    let mut one = short(ctx, h);
    let service = json!({
        "id": id(ctx, h.number, &h.service), "host": h.name, "disabled_reason": h.disabled_reason,
    });
    add(
        &mut one,
        json!({
            "hypervisor_type": facts.hypervisor, "hypervisor_version": facts.version, "host_ip": facts.address,
            "service": service,
        }),
    );

    if ctx.is_from(88) {
        one["uptime"] = Value::Null;
        return one;
    }

    add(
        &mut one,
        sums(h, &used(all, &h.name)).into_iter().map(|(k, v)| (k.to_owned(), Value::from(v))).collect(),
    );

    // (Before 2.28 it is text with JSON in it.)
    one["cpu_info"] = if ctx.is_from(28) { facts.cpu } else { facts.cpu.to_string().into() };
    one
}

/// Hosts whose name has this in it.
fn like<'s>(state: &'s State, name: &str) -> Result<Vec<&'s Host>, Fault> {
    let found: Vec<&Host> = state.compute.hosts.iter().filter(|h| h.name.contains(name)).collect();
    match found.is_empty() {
        true => Err(Fault::not_found(format!("No hypervisor matching '{name}' could be found."))),
        false => Ok(found),
    }
}

fn listed(ctx: &Ctx<'_>, state: &State, show: impl Fn(&Host) -> Value) -> Reply {
    query::only_keys(ctx, 53, &["hypervisor_hostname_pattern", "with_servers", "limit", "marker"])?;
    let hosts = match ctx.request.query("hypervisor_hostname_pattern").filter(|_| ctx.is_from(53)) {
        Some(pattern) => like(state, &pattern)?,
        None => state.compute.hosts.iter().collect(),
    };

    let with_servers = ctx.is_from(53) && ctx.request.switch("with_servers")?;
    let one = |h: &Host| {
        let mut one = show(h);
        if with_servers {
            one["servers"] = servers(&state.compute, h);
        }
        one
    };

    // (Those whose agent never came are no hypervisors yet.)
    let marker = |h: &Host| if ctx.is_from(53) { h.uuid.clone() } else { h.number.to_string() };
    let hosts = hosts.into_iter().filter(|h| h.facts.is_some()).map(|h| (marker(h), h)).collect();
    let cut = query::paging(ctx, 33)?.cut(hosts, |(id, _)| id).ok_or_else(|| query::unknown_marker(ctx))?;
    let mut body = json!({"hypervisors": cut.items.iter().map(|(_, h)| one(h)).collect::<Value>()});
    query::link_next(ctx, &mut body, "hypervisors_links", &cut, |(id, _)| id);
    Ok(Answer::json(200, &body))
}

/// `GET /os-hypervisors`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    listed(ctx, state, |h| short(ctx, h))
}

/// `GET /os-hypervisors/detail`.
pub fn detail(ctx: &Ctx<'_>, state: &State) -> Reply {
    listed(ctx, state, |h| long(ctx, &state.compute, h))
}

/// `GET /os-hypervisors/statistics`.
pub fn statistics(_: &Ctx<'_>, state: &State) -> Reply {
    let mut all = json!({"count": state.compute.hosts.len()});
    for h in state.compute.hosts.iter() {
        for (name, n) in sums(h, &used(&state.compute, &h.name)) {
            all[name] = (all[name].as_i64().unwrap_or(0) + n).into();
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
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    let h = find(ctx, state)?;
    let mut one = long(ctx, &state.compute, h);
    if ctx.is_from(53) && ctx.request.switch("with_servers")? {
        one["servers"] = servers(&state.compute, h);
    }
    Ok(Answer::json(200, &json!({"hypervisor": one})))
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
        status: if h.enabled { "enabled" } else { "disabled" }.to_owned(),
    };
    Ok(Success::new(UptimeResponse { hypervisor }))
}

/// `GET /os-hypervisors/{id}/search`: `id` is a part of the name.
pub fn search(ctx: &Ctx<'_>, state: &State) -> Reply {
    let all: Value = like(state, ctx.param("id"))?.into_iter().map(|h| short(ctx, h)).collect();
    Ok(Answer::json(200, &json!({"hypervisors": all})))
}

/// `GET /os-hypervisors/{id}/servers`: the same with their servers.
pub fn search_servers(ctx: &Ctx<'_>, state: &State) -> Reply {
    let one = |h: &Host| {
        let mut one = short(ctx, h);
        one["servers"] = servers(&state.compute, h);
        one
    };
    let all: Value = like(state, ctx.param("id"))?.into_iter().map(one).collect();
    Ok(Answer::json(200, &json!({"hypervisors": all})))
}

const BINARY: &str = "nova-compute";

fn service(ctx: &Ctx<'_>, all: &Tables, h: &Host) -> Value {
    let mut one = json!({
        "binary": BINARY, "host": h.name, "id": id(ctx, h.number, &h.service), "zone": scheduler::zone(all, &h.name),
        "status": if h.enabled { "enabled" } else { "disabled" }, "state": if h.is_up() { "up" } else { "down" },
        "updated_at": h.since.micros(), "disabled_reason": h.disabled_reason,
    });

    if ctx.is_from(11) {
        one["forced_down"] = h.forced_down.into();
    }

    one
}

/// `GET /os-services`. There is no scheduler or conductor: the cloud does their work in its own process.
pub fn services(ctx: &Ctx<'_>, state: &State) -> Reply {
    query::only_keys(ctx, 75, &["binary", "host"])?;
    let binary = ctx.request.query("binary");
    let host = ctx.request.query("host");
    let fits =
        |h: &&Host| host.as_ref().is_none_or(|w| *w == h.name) && binary.as_ref().is_none_or(|b| b == BINARY);
    let all = state.compute.hosts.iter().filter(fits).map(|h| service(ctx, &state.compute, h));
    Ok(Answer::json(200, &json!({"services": all.collect::<Value>()})))
}

fn changed(ctx: &Ctx<'_>, state: &mut State, h: Host, shown: Value) -> Answer {
    let name = h.name.clone();
    let is_down = h.forced_down;
    other_services::host_lives(state, &name, h.is_up());
    state.compute.hosts.put(Host { since: Timestamp::from(ctx.now), ..h });
    if is_down {
        cloud_network::fail_over(state, &name);
        tasks::without(state, &name, Timestamp::from(ctx.now));
    }

    Answer::json(200, &json!({"service": shown}))
}

/// `PUT /os-services/{id}`: from 2.53 by its id, before that `id` is what is to be done with a host.
pub fn update_service(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let id = ctx.param("id");
    let whole = Fields::whole(ctx.request)?;
    let f = Fields(&whole);
    let missing = |what: &str| Fault::not_found(format!("Service {what} could not be found."));
    if ctx.is_from(53) {
        let found = state.compute.hosts.by(HostsBy::Service(id)).next().cloned();
        let mut h = found.ok_or_else(|| missing(id))?;
        input::only(f, &["status", "disabled_reason", "forced_down"])?;

        let status = f.text("status", 1..=255)?;
        let reason = f.text("disabled_reason", 1..=255)?.map(str::to_owned);
        match status {
            Some("enabled") if reason.is_none() => (h.enabled, h.disabled_reason) = (true, None),
            Some("disabled") => (h.enabled, h.disabled_reason) = (false, reason),
            None if reason.is_none() => {}
            _ => {
                return Err(
                    Fault::bad_request("Specifying disabled_reason needs the status disabled.").into()
                );
            }
        }

        h.forced_down = input::flag(f, "forced_down")?.unwrap_or(h.forced_down);
        let shown = service(ctx, &state.compute, &h);
        return Ok(changed(ctx, state, h, shown));
    }

    let host = f.need_text("host", 1..=255)?;
    let found = state.compute.hosts.get(host).cloned();
    let mut h = found.ok_or_else(|| Fault::not_found(format!("Compute host {host} could not be found.")))?;
    let mut shown = json!({"binary": BINARY, "host": host});
    match id {
        "enable" => (h.enabled, h.disabled_reason) = (true, None),
        "disable" => (h.enabled, h.disabled_reason) = (false, None),
        "disable-log-reason" => {
            let reason = f.need_text("disabled_reason", 1..=255)?;
            (h.enabled, h.disabled_reason) = (false, Some(reason.to_owned()));
            shown["disabled_reason"] = reason.into();
        }
        "force-down" if ctx.is_from(11) => {
            h.forced_down = input::flag(f, "forced_down")?.unwrap_or(false);
            shown["forced_down"] = h.forced_down.into();
        }
        _ => return Err(Fault::not_found("Unknown action").into()),
    }

    if id != "force-down" {
        shown["status"] = if h.enabled { "enabled" } else { "disabled" }.into();
    }

    Ok(changed(ctx, state, h, shown))
}

/// `DELETE /os-services/{id}`: the host is no part of the cloud any more.
pub fn delete_service(ctx: &Ctx<'_>, state: &mut State) -> Reply {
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
    state.compute.ceph_addresses.remove(&h.name);
    state.compute.stamps.remove(&h.name);
    state.compute.host_cpus.remove(&h.name);
    state.compute.hosts.remove(&h.name);
    other_services::host_removed(state, &h.name);
    Ok(Answer::empty(204))
}

/// The zones that servers can ask for.
pub fn has_zone(all: &Tables, zone: &str) -> bool {
    all.hosts.iter().any(|h| scheduler::zone(all, &h.name) == zone)
}
