//! Imported servers, routers and load balancers wait until the operator hands them over.

use cloud_api::Success;
use cloud_api::import::{Commit, Committed, Finding, Ids, Kind, Outcome, Selection, Severity, Unit, Units};
use cloud_compute::adopt;
use cloud_state::compute::{Imported, ImportedBy};
use cloud_state::network::PortsBy;
use cloud_state::table::Row;
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use std::collections::BTreeSet;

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
    let no_host =
        |host: &str| (!imported.is_waiting && host.is_empty()).then(|| "No host can take it.".to_owned());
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
            let reason = s.task.as_ref().and_then(|task| task.trouble.clone());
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

/// These devices, and all that share a tunneled network with them: the source's tunnels and ours do not reach
/// each other. On a flat network or a VLAN, each can go alone.
fn connected(state: &State, mut next: Vec<String>) -> BTreeSet<String> {
    let all = &state.network;
    let (mut devices, mut networks) = (BTreeSet::new(), BTreeSet::new());
    while let Some(device) = next.pop() {
        if note(state, &device).is_none() || !devices.insert(device.clone()) {
            continue;
        }
        let ports = all.ports.by(PortsBy::Device(&device));
        for port in ports.flat_map(|port| all.ports.by(PortsBy::Parent(&port.id)).chain([port])) {
            let is_tunneled = all.networks.get(&port.network).is_some_and(|n| n.wire.physical().is_none());
            if is_tunneled && networks.insert(&port.network) {
                let parent = |id: &String| all.ports.get(id);
                let others = all.ports.by(PortsBy::Network(&port.network));
                next.extend(
                    others.map(|p| p.subport().and_then(|(id, _)| parent(id)).unwrap_or(p).device.clone()),
                );
            }
        }
    }
    devices
}

/// `POST /units`.
pub fn units(_: &Ctx<'_>, state: &State, selection: Selection) -> Result<Success<Units>, Halt> {
    let mut units: Vec<Unit> = all_units(state).collect();
    let mut named = Vec::new();
    for (kind, words) in [(Kind::Router, &selection.routers), (Kind::Server, &selection.servers)] {
        for word in words {
            let found =
                units.iter().filter(|unit| unit.kind == kind && [&unit.id, &unit.name].contains(&word));
            match found.collect::<Vec<_>>()[..] {
                [unit] => named.push(unit.id.clone()),
                [] => {
                    return Err(
                        Fault::not_found(format!("No imported {} is called {word}.", kind.as_str())).into()
                    );
                }
                _ => return Err(Fault::conflict(format!("Several are called {word}. Give an id.")).into()),
            }
        }
    }
    if !named.is_empty() {
        let devices = connected(state, named);
        units.retain(|unit| devices.contains(&unit.id));
    }
    Ok(Success::new(Units { units }))
}

/// Turns each of these to wait, or not to. One that is so already stays as it is.
fn turn(ctx: &Ctx<'_>, state: &mut State, ids: Vec<String>, is_waiting: bool) -> Outcome {
    let mut outcome = Outcome { new: 0, findings: Vec::new() };
    for id in ids {
        let Some((kind, note)) = note(state, &id).filter(|(_, note)| note.is_waiting != is_waiting) else {
            continue;
        };
        let (mut next, note) = (state.clone(), Imported { is_waiting, ..note.clone() });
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
    cloud_network::place(state);
    outcome
}

/// `POST /hand-over`.
pub fn hand_over(ctx: &Ctx<'_>, state: &mut State, body: Ids) -> Result<Success<Outcome>, Halt> {
    Ok(Success::new(turn(ctx, state, body.ids, false)))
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
    cloud_network::place(state);
    let imported = &mut state.compute.imported;
    for key in imported.iter().take(COMMIT_MAX).map(Row::key).collect::<Vec<_>>() {
        imported.remove(&key);
    }
    Ok(Success::new(Committed { left: imported.len() as u64 }))
}
