//! Aggregates: hosts that belong together. Those with a zone's name in their metadata make the zones.

use super::scheduler;
use crate::hardware::cpu;
use crate::input;
use cloud_state::compute::{Aggregate, ServersBy, Tables};
use cloud_state::table::Row;
use cloud_state::{Ctx, Reply, State, Timestamp};
use http_core::{Answer, Fault, Fields};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

fn json(ctx: &Ctx<'_>, a: &Aggregate, is_whole: bool) -> Value {
    let mut all = json!({"id": a.number});
    if ctx.is_from(41) {
        all["uuid"] = a.uuid.as_str().into();
    }

    all["name"] = a.name.as_str().into();
    if is_whole {
        all["hosts"] = json!(a.hosts);
        all["metadata"] = json!(a.metadata);
    }

    all["created_at"] = a.created.micros().into();
    all["updated_at"] = a.updated.map(Timestamp::micros).into();
    all["deleted_at"] = Value::Null;
    all["deleted"] = false.into();
    all["availability_zone"] = a.zone().into();
    all
}

fn shown(ctx: &Ctx<'_>, a: &Aggregate, is_whole: bool) -> Answer {
    Answer::json(200, &json!({"aggregate": json(ctx, a, is_whole)}))
}

fn find(ctx: &Ctx<'_>, all: &Tables) -> Result<Aggregate, Fault> {
    let id = ctx.param("id");
    let Ok(number) = id.parse::<i64>() else {
        return Err(Fault::bad_request("Invalid input received: id must be an integer"));
    };
    let found = u32::try_from(number).ok().and_then(|n| all.aggregates.get(&format!("{n:010}")));
    found.cloned().ok_or_else(|| Fault::not_found(format!("Aggregate {id} could not be found.")))
}

/// `GET /os-aggregates`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let all: Value = state.compute.aggregates.iter().map(|a| json(ctx, a, true)).collect();
    Ok(Answer::json(200, &json!({"aggregates": all})))
}

/// `GET /os-aggregates/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    Ok(shown(ctx, &find(ctx, &state.compute)?, true))
}

/// No host is in two zones.
fn check_zone(all: &Tables, a: &Aggregate) -> Result<(), Fault> {
    let Some(zone) = a.zone() else { return Ok(()) };
    let others = all.aggregates.iter().filter(|o| o.number != a.number);
    let other = others.filter(|o| o.zone().is_some_and(|z| z != zone));
    match other.flat_map(|o| &o.hosts).find(|h| a.hosts.contains(h)) {
        None => Ok(()),
        Some(host) => Err(Fault::conflict(format!("Host {host} is in another availability zone already."))),
    }
}

fn zone_name(f: Fields<'_>) -> Result<Option<String>, Fault> {
    match f.text("availability_zone", 1..=255)? {
        Some(z) if z.contains(':') => Err(Fault::bad_request("An availability zone's name has no colon.")),
        z => Ok(z.map(str::to_owned)),
    }
}

/// The hosts that a changed aggregate takes into another zone, each with that zone.
fn moved_hosts(all: &Tables, new: &Aggregate) -> Vec<(String, String)> {
    let mut after = all.clone();
    after.aggregates.put(new.clone());

    let old = all.aggregates.get(&new.key());
    let hosts: BTreeSet<&String> =
        old.into_iter().chain([new]).flat_map(|aggregate| &aggregate.hosts).collect();
    let zones = hosts.into_iter().map(|host| (host.clone(), scheduler::zone(&after, host)));
    zones.filter(|(host, zone)| *zone != scheduler::zone(all, host)).collect()
}

/// As in Nova, a zone keeps its name while its hosts have servers.
fn check_renaming(all: &Tables, new: &Aggregate) -> Result<(), Fault> {
    let refuse = |reason: &str| {
        Err(Fault::bad_request(format!("Cannot update aggregate {}. Reason: {reason}", new.number)))
    };
    if let Err(conflict) = check_zone(all, new) {
        return refuse(&conflict.message);
    }

    // Release 0.4 renamed zones under pinned servers, which cannot move until the zone has its name back.
    let has_pinned = |(host, zone): &(String, String)| {
        all.servers.by(ServersBy::Host(host)).any(|server| server.zone.as_ref() == Some(zone))
    };
    if moved_hosts(all, new).iter().any(has_pinned) {
        return check_pinned_servers(all, new);
    }

    let has_servers = |host: &str| all.servers.by(ServersBy::Host(host)).any(|server| !server.is_going());
    if moved_hosts(all, new).iter().any(|(host, _)| has_servers(host)) {
        return refuse("One or more hosts contain instances in this zone.");
    }
    Ok(())
}

/// A host does not leave the zone that one of its servers is pinned to.
fn check_pinned_servers(all: &Tables, new: &Aggregate) -> Result<(), Fault> {
    for (host, zone) in moved_hosts(all, new) {
        let present_zone = scheduler::zone(all, &host);
        for server in all.servers.by(ServersBy::Host(&host)).filter(|server| !server.is_going()) {
            if let Some(pinned) = server.zone.as_ref().filter(|pinned| **pinned == present_zone) {
                return Err(Fault::conflict(format!(
                    "Host {host} cannot move to zone {zone}: its instance {} is pinned to zone {pinned}. Migrate \
                     or shelve that first.",
                    server.id
                )));
            }
        }
    }

    Ok(())
}

fn check_name(all: &Tables, a: &Aggregate) -> Result<(), Fault> {
    match all.aggregates.iter().any(|o| o.name == a.name && o.number != a.number) {
        true => Err(Fault::conflict(format!("Aggregate {} already exists.", a.name))),
        false => Ok(()),
    }
}

/// `POST /os-aggregates`.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let body = input::body(ctx.request, "aggregate")?;
    let f = Fields(&body);
    input::only(f, &["name", "availability_zone"])?;

    let zone = zone_name(f)?.map(|z| ("availability_zone".to_owned(), z));
    let a = Aggregate {
        number: state.compute.number("aggregate"),
        uuid: ctx.new_uuid(),
        name: f.need_text("name", 1..=255)?.to_owned(),
        hosts: Vec::new(),
        metadata: zone.into_iter().collect(),
        created: Timestamp::from(ctx.now),
        updated: None,
    };
    check_name(&state.compute, &a)?;

    let answer = shown(ctx, &a, false);
    state.compute.aggregates.put(a);
    Ok(answer)
}

/// `PUT /os-aggregates/{id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut a = find(ctx, &state.compute)?;
    let body = input::body(ctx.request, "aggregate")?;
    let f = Fields(&body);
    input::only(f, &["name", "availability_zone"])?;
    if let Some(name) = f.text("name", 1..=255)? {
        name.clone_into(&mut a.name);
    }

    if let Some(zone) = zone_name(f)? {
        a.metadata.insert("availability_zone".into(), zone);
    } else if body.contains_key("availability_zone") && a.zone().is_some() {
        let message = "A zone's name cannot be null. Unset the property availability_zone instead.";
        return Err(Fault::bad_request(message).into());
    }

    a.updated = Some(Timestamp::from(ctx.now));
    check_name(&state.compute, &a)?;
    check_renaming(&state.compute, &a)?;

    let answer = shown(ctx, &a, true);
    state.compute.aggregates.put(a);
    Ok(answer)
}

/// `DELETE /os-aggregates/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let a = find(ctx, &state.compute)?;
    if !a.hosts.is_empty() {
        return Err(Fault::bad_request("Cannot remove an aggregate that has hosts.").into());
    }
    state.compute.aggregates.remove(&format!("{:010}", a.number));
    Ok(Answer::empty(200))
}

/// `POST /os-aggregates/{id}/action`: `add_host`, `remove_host`, `set_metadata`.
pub fn act(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut a = find(ctx, &state.compute)?;
    let whole = Fields::whole(ctx.request)?;
    let Some((action, _)) = whole.iter().next().filter(|_| whole.len() == 1) else {
        return Err(Fault::bad_request("There is no such action").into());
    };

    let f = Fields(&whole).need_object(action)?;
    match action.as_str() {
        "add_host" => {
            let host = f.need_text("host", 1..=255)?;
            if state.compute.hosts.get(host).is_none() {
                return Err(Fault::not_found(format!("Compute host {host} could not be found.")).into());
            }
            if a.hosts.iter().any(|h| h == host) {
                return Err(
                    Fault::conflict(format!("Aggregate {} already has host {host}.", a.number)).into()
                );
            }

            a.hosts.push(host.to_owned());
            check_zone(&state.compute, &a)?;
            check_pinned_servers(&state.compute, &a)?;
        }
        "remove_host" => {
            let host = f.need_text("host", 1..=255)?;
            if !a.hosts.iter().any(|h| h == host) {
                let message = format!("Cannot remove host {host} in aggregate {}", a.number);
                return Err(Fault::not_found(message).into());
            }
            a.hosts.retain(|h| h != host);
            check_pinned_servers(&state.compute, &a)?;
        }
        "set_metadata" => {
            let metadata = f.need_object("metadata")?;
            zone_name(metadata)?;
            for (k, v) in metadata.0 {
                match v {
                    Value::Null => drop(a.metadata.remove(k)),
                    Value::String(s) if s.chars().count() <= 255 => {
                        drop(a.metadata.insert(k.clone(), s.clone()))
                    }
                    _ => return Err(input::invalid(k, v, "It is not of type 'string'").into()),
                }
            }

            a.updated = Some(Timestamp::from(ctx.now));
            check_renaming(&state.compute, &a)?;
        }
        other => return Err(Fault::bad_request(format!("There is no such action: {other}")).into()),
    }

    cpu::check_aggregate(state, &a)?;
    let answer = shown(ctx, &a, true);
    state.compute.aggregates.put(a);
    Ok(answer)
}

/// Zones with their hosts.
fn zones(all: &Tables) -> BTreeMap<String, Vec<&cloud_state::compute::Host>> {
    let mut zones: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for h in all.hosts.iter() {
        zones.entry(scheduler::zone(all, &h.name)).or_default().push(h);
    }
    zones
}

fn zone_list(state: &State, with_hosts: bool) -> Answer {
    let zone = |(name, hosts): (String, Vec<&cloud_state::compute::Host>)| {
        let is_there = hosts.iter().any(|h| h.is_up() && h.enabled);
        let of = |h: &&cloud_state::compute::Host| {
            let service = json!({"nova-compute": {
                "available": h.is_up(), "active": h.enabled, "updated_at": h.since.micros(),
            }});
            (h.name.clone(), service)
        };
        let hosts: Value = if with_hosts { hosts.iter().map(of).collect() } else { Value::Null };
        json!({"zoneName": name, "zoneState": {"available": is_there}, "hosts": hosts})
    };
    let all: Value = zones(&state.compute).into_iter().map(zone).collect();
    Answer::json(200, &json!({"availabilityZoneInfo": all}))
}

/// `GET /os-availability-zone`.
pub fn zone_short(_: &Ctx<'_>, state: &State) -> Reply {
    Ok(zone_list(state, false))
}

/// `GET /os-availability-zone/detail`.
pub fn zone_detail(_: &Ctx<'_>, state: &State) -> Reply {
    Ok(zone_list(state, true))
}
