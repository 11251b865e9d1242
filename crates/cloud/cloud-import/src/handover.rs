//! Imported servers, routers and load balancers wait until the operator hands them over.

use cloud_api::Success;
use cloud_api::import::{Commit, Committed, Finding, Ids, Kind, Outcome, Selection, Severity, Unit, Units};
use cloud_compute::adopt;
use cloud_state::compute::{Imported, ImportedBy};
use cloud_state::network::{Port, PortsBy};
use cloud_state::table::Row;
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use std::collections::{BTreeMap, BTreeSet};

/// In the order in which they begin to run.
const KINDS: [Kind; 3] = [Kind::Router, Kind::Balancer, Kind::Server];
/// Notes that one commit removes: an entry of the log is bounded.
const COMMIT_MAX: usize = 10_000;

fn note<'s>(state: &'s State, id: &str) -> Option<(Kind, &'s Imported)> {
    KINDS
        .into_iter()
        .find_map(|kind| Some((kind, state.compute.imported.get(&Imported::key_of(kind.as_str(), id))?)))
}

fn unit(state: &State, kind: Kind, imported: &Imported) -> Option<Unit> {
    let id = &imported.id;
    // A router without ports has nothing to do on a host.
    let needs_host = !imported.is_waiting && state.network.ports.totals(PortsBy::Device(id)).count > 0;
    let no_host = |host: &str| (needs_host && host.is_empty()).then(|| "No host can take it.".to_owned());
    let (name, is_busy, reason) = match kind {
        Kind::Router => {
            state.network.routers.get(id).map(|router| (&router.name, false, no_host(&router.host)))?
        }
        Kind::Balancer => (
            &state.balancer.balancers.get(id)?.name,
            false,
            no_host(&state.balancer.placements.get(id)?.host),
        ),
        _ => {
            let s = state.compute.servers.get(id)?;
            let reason = s.task.as_ref().and_then(|task| task.last_error.clone());
            let is_busy = s.task.as_ref().is_some_and(|task| !task.late);
            (&s.name, is_busy, reason.or_else(|| Some(s.fault.as_ref()?.message.clone())))
        }
    };
    Some(Unit { kind, id: id.clone(), name: name.clone(), is_waiting: imported.is_waiting, is_busy, reason })
}

fn all_units(state: &State) -> impl Iterator<Item = Unit> {
    KINDS.into_iter().flat_map(move |kind| {
        state
            .compute
            .imported
            .by(ImportedBy::Kind(kind.as_str()))
            .filter_map(move |note| unit(state, kind, note))
    })
}

/// The port that a device has plugged in: this one, or its parent if it is a subport.
fn plugged_port<'s>(state: &'s State, port: &'s Port) -> &'s Port {
    port.subport().and_then(|(parent, _)| state.network.ports.get(parent)).unwrap_or(port)
}

/// The tunneled networks of a device. The source's tunnels and ours do not reach each other.
fn tunnels<'s>(state: &'s State, device: &str) -> Vec<&'s str> {
    let all = &state.network;
    let mut networks = Vec::new();
    for port in all.ports.by(PortsBy::Device(device)) {
        networks.push(port.network.as_str());
        networks.extend(all.ports.by(PortsBy::Parent(&port.id)).map(|subport| subport.network.as_str()));
    }

    networks.retain(|id| all.networks.get(id).is_some_and(|network| network.wire.physical().is_none()));
    networks
}

/// These devices, and all that share a tunneled network with them. On a flat network or a VLAN, each can go
/// alone.
fn connected(state: &State, mut next: Vec<String>) -> BTreeSet<String> {
    let mut devices = BTreeSet::new();
    let mut networks = BTreeSet::new();
    while let Some(device) = next.pop() {
        if note(state, &device).is_none() || !devices.insert(device.clone()) {
            continue;
        }
        for network in tunnels(state, &device) {
            if networks.insert(network) {
                let ports = state.network.ports.by(PortsBy::Network(network));
                next.extend(ports.map(|port| plugged_port(state, port).device.clone()));
            }
        }
    }

    devices
}

/// The units that a selection names, with all that must go with them.
fn select(state: &State, selection: &Selection) -> Result<Vec<Unit>, Fault> {
    let mut units: Vec<Unit> = all_units(state).collect();
    let mut named = Vec::new();
    for (kind, names) in [(Kind::Router, &selection.routers), (Kind::Server, &selection.servers)] {
        for name in names {
            let found =
                units.iter().filter(|unit| unit.kind == kind && [&unit.id, &unit.name].contains(&name));
            match found.collect::<Vec<_>>()[..] {
                [unit] => named.push(unit.id.clone()),
                [] => {
                    return Err(Fault::not_found(format!("No imported {} is called {name}.", kind.as_str())));
                }
                _ => return Err(Fault::conflict(format!("Several are called {name}. Give an id."))),
            }
        }
    }

    if !named.is_empty() {
        let devices = connected(state, named);
        units.retain(|unit| devices.contains(&unit.id));
    }
    Ok(units)
}

/// `POST /units`.
pub fn units(_: &Ctx<'_>, state: &State, selection: Selection) -> Result<Success<Units>, Halt> {
    Ok(Success::new(Units { units: select(state, &selection)? }))
}

/// Turns each of these to wait, or not to. One that is so already stays as it is.
fn turn(ctx: &Ctx<'_>, state: &mut State, ids: Vec<String>, is_waiting: bool) -> Outcome {
    let mut outcome = Outcome { new: 0, findings: Vec::new() };
    for id in ids {
        let Some((kind, note)) = note(state, &id).filter(|(_, note)| note.is_waiting != is_waiting) else {
            continue;
        };

        let mut next = state.clone();
        let note = Imported { is_waiting, ..note.clone() };
        let done = match (kind, is_waiting) {
            (Kind::Server, false) => adopt::start(ctx, &mut next, &id, note.runs),
            (Kind::Server, true) => adopt::give_back(ctx, &mut next, &id),
            _ => {
                cloud_network::withhold(&mut next, &id, is_waiting);
                Ok(())
            }
        };

        match done {
            Ok(()) => {
                next.compute.imported.put(note);
                (*state, outcome.new) = (next, outcome.new + 1);
            }
            Err(fault) => {
                outcome.findings.push(Finding { id, severity: Severity::Refused, message: fault.message })
            }
        }
    }

    cloud_network::schedule(state);
    outcome
}

/// `POST /hand-over`.
pub fn hand_over(ctx: &Ctx<'_>, state: &mut State, body: Ids) -> Result<Success<Outcome>, Halt> {
    Ok(Success::new(turn(ctx, state, body.ids, false)))
}

/// Notes about the servers that have stayed behind on a tunneled network of these units. Their ports have
/// come, which is how this cloud knows of them.
fn stranded_servers(state: &State, units: &[Unit]) -> Vec<Finding> {
    let networks: BTreeSet<&str> = units.iter().flat_map(|unit| tunnels(state, &unit.id)).collect();

    let mut servers = BTreeMap::new();
    for network in networks {
        for port in state.network.ports.by(PortsBy::Network(network)) {
            let port = plugged_port(state, port);
            let is_servers = port.owner.starts_with("compute:") && !port.device.is_empty();
            if is_servers && state.compute.servers.get(&port.device).is_none() {
                servers.insert(&port.device, network);
            }
        }
    }

    let finding = |(id, network): (&String, &str)| Finding {
        id: id.clone(),
        severity: Severity::Note,
        message: format!("It has not come, and loses its router and its neighbours on network {network}."),
    };
    servers.into_iter().map(finding).collect()
}

/// `POST /hand-over/dry-run`: hands a selection over in a copy of the state. A refusal is about a unit that
/// could not run here, and a note about a server that would be cut off at the source.
pub fn dry_run(ctx: &Ctx<'_>, state: &State, selection: Selection) -> Result<Success<Outcome>, Halt> {
    let mut units = select(state, &selection)?;
    units.retain(|unit| unit.is_waiting);

    let mut copy = state.clone();
    let mut outcome = turn(ctx, &mut copy, units.iter().map(|unit| unit.id.clone()).collect(), false);

    // Routers and balancers are not refused. They only find no host.
    for appliance in units.iter().filter(|unit| unit.kind != Kind::Server) {
        let placed = note(&copy, &appliance.id).and_then(|(kind, imported)| unit(&copy, kind, imported));
        if let Some(message) = placed.and_then(|unit| unit.reason) {
            outcome.findings.push(Finding { id: appliance.id.clone(), severity: Severity::Refused, message });
        }
    }

    outcome.findings.extend(stranded_servers(state, &units));
    Ok(Success::new(outcome))
}

/// `POST /hand-back`.
pub fn hand_back(ctx: &Ctx<'_>, state: &mut State, body: Ids) -> Result<Success<Outcome>, Halt> {
    Ok(Success::new(turn(ctx, state, body.ids, true)))
}

/// `POST /commit`.
pub fn commit(_: &Ctx<'_>, state: &mut State, body: Commit) -> Result<Success<Committed>, Halt> {
    // After the commit nothing looks for the source's guests any more.
    let is_late = |unit: &Unit| unit.is_waiting || adopt::awaits_disks(state, &unit.id);
    if let Some(unit) = all_units(state).find(is_late).filter(|_| body.force != Some(true)) {
        let Unit { kind, name, id, .. } = unit;
        return Err(
            Fault::conflict(format!("The {} {name} ({id}) is not handed over.", kind.as_str())).into()
        );
    }

    state.network.withheld.remove_all(|_| true);
    cloud_network::schedule(state);
    let imported = &mut state.compute.imported;
    for key in imported.iter().take(COMMIT_MAX).map(Row::key).collect::<Vec<_>>() {
        imported.remove(&key);
    }

    Ok(Success::new(Committed { left: imported.len() as u64 }))
}
