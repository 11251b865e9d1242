//! [`next`]: one server as it should be, beside its domain as it is, gives the next command.

use crate::describe::{Storage, disk, domain, id, interface};
use host_state::hardware::GuestSize;
use host_state::source::DiskSource;
use host_state::{Disk, Power, Server};
use libvirt_core::xml::Device;
use libvirt_core::{State, Stop, VirtCommand};
use std::collections::BTreeMap;
use std::time::Duration;

/// The agent's knowledge of a domain. It may be nothing: the agent has just begun.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Known {
    /// Its state; `None` when there is no domain.
    pub state: Option<State>,
    /// The last [`Server::start`] that the running guest began with.
    pub started: u64,
    /// The revision that its definition was made of.
    pub defined: u64,
    /// Devices by their ids. One that is not named may be plugged in or not.
    pub devices: BTreeMap<String, Plugged>,
    /// The running guest has at least this size.
    pub size: Option<GuestSize>,
}

/// The state of a device in a guest that runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plugged {
    /// The guest does not have it.
    Out,
    /// The guest has it.
    In,
    /// The guest has it, and was told that it has so many bytes now.
    Grown(u64),
}

/// The next command for a server.
#[derive(Clone, Debug)]
pub enum Next {
    /// All is as it should be.
    Nothing,
    /// This, which makes the server itself right.
    Power(VirtCommand),
    /// This, which changes a device: its id, and its state afterwards.
    Device(String, Plugged, VirtCommand),
}

/// True if a running guest may have less than its server's size.
fn may_be_too_small(server: &Server, known: &Known) -> bool {
    server.hardware.hotplug.is_on()
        && known.state == Some(State::Running)
        && known.size != Some(server.size())
}

/// The command that brings a domain closer to its desired power state, if there is one.
fn power(storage: &Storage, server: &Server, known: &Known) -> Option<VirtCommand> {
    let uuid = id(&server.id);
    let is_defined = known.state.is_some();
    let is_active = known.state.is_some_and(State::is_active);

    let define = || VirtCommand::Define(Box::new(domain(storage, server)));
    let grace = Duration::from_secs(if server.hard { 0 } else { server.hardware.shutdown_seconds });
    let stop = || VirtCommand::Stop(uuid, if grace.is_zero() { Stop::Now } else { Stop::Guest(grace) });

    match server.power {
        Power::Gone if is_defined => Some(VirtCommand::Remove(uuid)),
        Power::Gone => None,

        Power::Off if !is_defined => Some(define()),
        Power::Off if !is_active => None,
        Power::Off if server.is_suspended => Some(VirtCommand::Save(uuid)),
        Power::Off => Some(stop()),

        Power::Running | Power::Paused if !is_active => {
            // The domain is defined anew before a start, since monitors, ports and disks may have changed.
            if !is_defined || known.defined != server.revision {
                return Some(define());
            }
            if server.awaits_turn || !server.disk_sources().all(DiskSource::is_ready) {
                return None;
            }

            Some(if server.is_suspended { VirtCommand::Restore(uuid) } else { VirtCommand::Start(uuid) })
        }

        // A reboot is a stop. The next round then finds the domain off, and starts it.
        Power::Running | Power::Paused if known.started < server.start => Some(stop()),
        Power::Running if known.state == Some(State::Paused) => Some(VirtCommand::Resume(uuid)),
        Power::Paused if known.state == Some(State::Running) => Some(VirtCommand::Pause(uuid)),
        Power::Running if may_be_too_small(server, known) => Some(VirtCommand::Enlarge(uuid, server.size())),
        Power::Running | Power::Paused => None,
    }
}

/// Devices of a guest that is there; the definition has those of others. `skip`: ids that have to wait.
fn device(storage: &Storage, s: &Server, k: &Known, skip: &dyn Fn(&str) -> bool) -> Option<Next> {
    if s.is_suspended || !k.state.is_some_and(State::is_active) {
        return None;
    }

    let uuid = id(&s.id);
    let plug = |id: &String, leaves: bool, device: &dyn Fn() -> Device| match (k.devices.get(id), leaves) {
        _ if skip(id) => None,
        (Some(Plugged::Out), true) | (Some(Plugged::In | Plugged::Grown(_)), false) => None,
        (_, true) => Some(Next::Device(id.clone(), Plugged::Out, VirtCommand::Detach(uuid, device().name()))),
        (_, false) => {
            Some(Next::Device(id.clone(), Plugged::In, VirtCommand::Attach(uuid, Box::new(device()))))
        }
    };

    // The drive stays in the guest, and only its CD is out.
    let eject = |d: &Disk| {
        let is_due = !skip(&d.id) && k.devices.get(&d.id) != Some(&Plugged::Out);
        let empty_drive = || VirtCommand::Attach(uuid, Box::new(Device::Disk(disk(storage, d))));
        is_due.then(|| Next::Device(d.id.clone(), Plugged::Out, empty_drive()))
    };

    // Another guest may have the disk open, so the cloud only hears whether this one has it.
    let find = |d: &Disk| {
        let is_due = !skip(&d.id) && !k.devices.contains_key(&d.id);
        let command = || VirtCommand::FindDevice(uuid, Box::new(Device::Disk(disk(storage, d))));
        is_due.then(|| Next::Device(d.id.clone(), Plugged::In, command()))
    };

    let disks = s.disks.iter().filter_map(|d| match d.source.as_ref() {
        _ if d.options.is_empty && !d.leaves => eject(d),
        Some(source) if !d.leaves && !source.is_ready() => None,
        _ if s.awaits_turn && !d.leaves => find(d),
        _ => plug(&d.id, d.leaves, &|| Device::Disk(disk(storage, d))),
    });
    let ports = s.ports.iter().filter_map(|p| plug(&p.id, p.leaves, &|| Device::Interface(interface(s, p))));
    let is_withheld = |d: &Disk| s.awaits_turn && k.devices.get(&d.id) == Some(&Plugged::Out);
    let grown = s.disks.iter().filter(|d| !d.leaves && !skip(&d.id) && !is_withheld(d)).filter_map(|d| {
        let bytes = d.bytes.filter(|bytes| k.devices.get(&d.id) != Some(&Plugged::Grown(*bytes)))?;
        Some(Next::Device(
            d.id.clone(),
            Plugged::Grown(bytes),
            VirtCommand::Grow(uuid, d.target.clone(), bytes),
        ))
    });
    disks.chain(ports).chain(grown).next()
}

/// The next command for a server: its power comes first, and then its devices. The agent asks again after
/// each command, so it keeps no plan that a crash or a newer desired state could outdate.
pub fn next(storage: &Storage, server: &Server, known: &Known, skip: &dyn Fn(&str) -> bool) -> Next {
    match power(storage, server, known) {
        Some(command) => Next::Power(command),
        None => device(storage, server, known, skip).unwrap_or(Next::Nothing),
    }
}

/// True when the server itself is in its desired state. Its devices may still be on their way.
pub fn is_done(s: &Server, k: &Known) -> bool {
    match (s.power, k.state) {
        (Power::Gone, state) => state.is_none(),
        (Power::Off, state) => !state.is_some_and(State::is_active),
        (Power::Running, Some(State::Running | State::Asleep)) => {
            k.started >= s.start && !may_be_too_small(s, k)
        }
        (Power::Paused, Some(State::Paused)) => k.started >= s.start,
        _ => false,
    }
}

/// A state in the cloud's terms.
pub fn power_state(state: Option<State>) -> Power {
    match state {
        None => Power::Gone,
        Some(State::Paused) => Power::Paused,
        Some(s) if s.is_active() => Power::Running,
        Some(_) => Power::Off,
    }
}
